//! Reports the user's settings and templates that would have no effect, because of their names.

use std::collections::{BTreeMap, BTreeSet};

use haptic_api::{FieldError, WatchedResource, nearest};
use haptic_model::Finding;
use haptic_render::{Template, usage::Usage};
use haptic_store::{RawObject, config_error, config_warning};
use serde_json::Value;

use super::{
    BUNDLED_LIBRARIES, TemplateSources,
    layers::{Layers, setting_path, value_at},
};

/// The settings that the Helm chart sets, whichever libraries are loaded.
const CHART_SETTINGS: [&str; 4] = ["http_port", "ingress_controller", "metrics_port", "public_https_port"];

/// What the templates of a configuration use.
pub(crate) struct Uses<'a> {
    layers: &'a Layers,
    sources: &'a TemplateSources,
    bundled: Vec<Usage<'a>>,
    own: Vec<Usage<'a>>,
}

// === impl Uses ===

impl<'a> Uses<'a> {
    pub(crate) fn new(layers: &'a Layers, templates: &[&'a Template], sources: &'a TemplateSources) -> Self {
        let mut uses = Self {
            layers,
            sources,
            bundled: Vec::new(),
            own: Vec::new(),
        };
        for template in templates {
            let is_own = sources
                .origin(template)
                .is_some_and(|(raw, _)| layers.own.contains(raw));
            if is_own {
                uses.own.push(Usage::scan(&template.source));
            } else {
                uses.bundled.push(Usage::scan(&template.source));
            }
        }
        uses
    }

    fn all(&self) -> impl Iterator<Item = &Usage<'a>> {
        self.bundled.iter().chain(&self.own)
    }

    /// Rejects the keys of `extraContext` that have the name of a built-in, or of a private variable of the libraries.
    pub(crate) fn reserved_settings(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for name in self.layers.own.settings.keys() {
            let is_private = name.starts_with('_') && self.bundled.iter().any(|usage| usage.settings.contains(&**name));
            if !is_private && !haptic_render::is_builtin(name) {
                continue;
            }

            let path = setting_path(name);
            let Some((raw, _)) = self.layers.own.last_with(&path) else {
                continue;
            };
            let message = format!("spec.extraContext.{name} has the same name as a built-in function or variable");
            let hint = Some("rename the key, or move it below the key `own`".to_owned());
            findings.push(config_error(raw, FieldError { path, message, hint }));
        }
        findings
    }

    /// Reports the keys of `extraContext` that no library declares and no template reads.
    pub(crate) fn unused_settings(&self, watched: &BTreeMap<String, WatchedResource>) -> Vec<Finding> {
        let Layers { bundled, own } = self.layers;
        let declared = bundled
            .settings
            .keys()
            .chain(bundled.schemas.keys())
            .chain(own.schemas.keys());
        let entries = watched
            .values()
            .filter_map(|resource| resource.status.as_ref())
            .flat_map(|status| &status.own_entries);
        let mut known: Vec<&str> = declared
            .chain(entries.flat_map(|entry| &entry.setting))
            .map(String::as_str)
            .collect();
        known.extend(self.own.iter().flat_map(|usage| &usage.settings));
        let is_used = |name: &str| {
            // A bundled template computes the name of a setting only if a library declares it.
            known.contains(&name)
                || CHART_SETTINGS.contains(&name)
                || self.bundled.iter().any(|usage| usage.settings.contains(name))
                || self.own.iter().any(|usage| usage.reads(name))
        };
        let mut findings = Vec::new();
        for name in own.settings.keys().filter(|name| !is_used(name)) {
            let path = setting_path(name);
            let Some((raw, _)) = own.last_with(&path) else { continue };
            let problem = format!("no template reads spec.extraContext.{name}");
            let library = BUNDLED_LIBRARIES.iter().find(|library| {
                library.text().contains(&format!("\n    {name}:")) && value_at(library.object(), &path).is_some()
            });
            let (message, hint) = match (library, nearest(name, &known)) {
                (Some(library), _) => (
                    problem,
                    format!("add the library `{}`, or remove the setting", library.name),
                ),
                (None, _)
                    if let Some((outer, inner)) = name.split_once('.')
                        && known.contains(&outer) =>
                {
                    (problem, format!("nest the keys, as in `{outer}: {{{inner}: …}}`"))
                }
                (None, Some(near)) => (
                    format!("{problem}: did you mean `{near}`?"),
                    "correct the name".to_owned(),
                ),
                (None, None) if is_library(raw) => continue,
                (None, None) => (problem, "correct the name, or remove the setting".to_owned()),
            };
            findings.push(config_warning(
                raw,
                FieldError {
                    path,
                    message,
                    hint: Some(hint),
                },
            ));
        }
        findings
    }

    /// Reports the user's snippets that no hook renders and no template names.
    pub(crate) fn unused_snippets(&self, snippets: &BTreeMap<String, Template>) -> Vec<Finding> {
        let possible = self
            .all()
            .filter(|usage| usage.computes_hook)
            .flat_map(|usage| &usage.strings);
        let hooks: Vec<&str> = self
            .all()
            .flat_map(|usage| &usage.hooks)
            .chain(possible)
            .copied()
            .collect();
        // A name may be passed to a macro, or come from a setting.
        let mut strings: BTreeSet<&str> = self.all().flat_map(|usage| &usage.strings).copied().collect();
        for value in self
            .layers
            .bundled
            .settings
            .values()
            .chain(self.layers.own.settings.values())
        {
            add_strings(value, &mut strings);
        }
        let computed = || self.own.iter().flat_map(|usage| &usage.computed_names);
        let computes_any_name = computed().any(|start| start.is_empty());
        let is_used = |name: &str| {
            let mut parents = name.match_indices('/').map(|(index, _)| &name[..index]);
            strings.contains(name)
                || parents.any(|hook| hooks.contains(&hook) || (computes_any_name && strings.contains(hook)))
                || computed().any(|start| !start.is_empty() && name.starts_with(start))
        };
        let mut findings = Vec::new();
        for (name, template) in snippets {
            let origin = self
                .sources
                .origin(template)
                .filter(|(raw, _)| self.layers.own.contains(raw));
            let Some((raw, path)) = origin.filter(|_| !is_used(name)) else {
                continue;
            };

            let used: Vec<&str> = snippets
                .keys()
                .map(String::as_str)
                .filter(|other| is_used(other))
                .collect();
            let problem = format!("no hook or template renders the snippet `{name}`");
            let message = match intended_snippet(name, &hooks, &used) {
                // A library may offer snippets that a configuration does not need.
                _ if !name.contains('/') && (computes_any_name || is_library(raw)) => continue,
                Some(near) => format!("{problem}: did you mean `{near}`?"),
                None if computes_any_name => continue,
                None => problem,
            };
            let hint = "name it HOOK/NAME after a hook of the loaded libraries, include it in a template, or remove it";
            let path = path[..path.len() - 1].to_vec();
            findings.push(config_warning(
                raw,
                FieldError {
                    path,
                    message,
                    hint: Some(hint.to_owned()),
                },
            ));
        }
        findings
    }
}

fn intended_snippet(name: &str, hooks: &[&str], snippets: &[&str]) -> Option<String> {
    if let Some((hook, rest)) = name.split_once('/') {
        return nearest(hook, hooks).map(|hook| format!("{hook}/{rest}"));
    }
    let with_slash = hooks
        .iter()
        .filter_map(|hook| Some((hook, name.strip_prefix(hook)?.strip_prefix(['-', '_', '.'])?)));
    let with_slash = with_slash
        .max_by_key(|(hook, _)| hook.len())
        .map(|(hook, rest)| format!("{hook}/{rest}"));
    nearest(name, snippets).map(str::to_owned).or(with_slash)
}

fn add_strings<'a>(value: &'a Value, strings: &mut BTreeSet<&'a str>) {
    match value {
        Value::String(text) => _ = strings.insert(text),
        Value::Array(items) => items.iter().for_each(|item| add_strings(item, strings)),
        Value::Object(fields) => fields.values().for_each(|field| add_strings(field, strings)),
        _ => {}
    }
}

fn is_library(raw: &RawObject) -> bool {
    &*raw.kind == "HAProxyTemplateLibrary"
}
