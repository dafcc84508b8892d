//! Keeps a user's own `extraContext` key working when a newer release has a setting or a built-in of that name.
//!
//! The key's value moves to an alias, and the user's templates are rewritten to read the alias. The bundled libraries
//! keep their default or the built-in. The engine has one set of globals, so the name cannot have two values.

use std::{collections::BTreeMap, sync::Arc};

use haptic_api::{FieldError, ValidationTest, settings};
use haptic_model::{Finding, Severity};
use haptic_render::{
    Template,
    usage::{ALL_SETTINGS, Usage},
};
use haptic_store::config_error;
use serde_json::{Map, Value};

use super::{
    TemplateSources,
    layers::{Layers, setting_path},
    merge_values,
};

const ALIAS_SUFFIX: &str = "__own";

/// The settings that have always been the libraries', so that an invalid value is an error whoever reads it.
const FIRST_SETTINGS: [&str; 18] = [
    "alpn",
    "bind_address",
    "client_timeout",
    "connect_timeout",
    "default_certificate",
    "dns_servers",
    "hard_stop_after",
    "http_port",
    "https_port",
    "ingress_controller",
    "max_connections",
    "metrics_address",
    "metrics_port",
    "minimum_tls_version",
    "request_timeout",
    "server_timeout",
    "server_weight",
    "tunnel_timeout",
];

/// The keys that mean one thing to the user's templates and another to the bundled libraries.
pub(crate) struct OwnKeys<'a> {
    layers: &'a Layers,
    names: Vec<&'a str>,
    /// The display names of the templates that see the user's values.
    templates: Vec<Arc<str>>,
    /// Warnings about ambiguous keys, and violations of the user's own schemas.
    pub(crate) findings: Vec<Finding>,
}

// === impl OwnKeys ===

impl<'a> OwnKeys<'a> {
    /// Finds the keys that have the name of a newer built-in, and those that the user's templates read and whose value
    /// a bundled library cannot use.
    pub(crate) fn find(layers: &'a Layers, templates: &[&Template], sources: &TemplateSources) -> Self {
        let mut keys = Self { layers, names: Vec::new(), templates: Vec::new(), findings: Vec::new() };
        let is_own = |template: &&&Template| sources.origin(template).is_some_and(|(raw, _)| layers.own.contains(raw));
        let own: Vec<&Template> = templates.iter().filter(is_own).copied().collect();
        for (name, value) in &layers.own.settings {
            if haptic_render::is_newer_builtin(name) {
                keys.names.push(name);
            } else if let Some(violation) = keys.violation(name, value) {
                let readers = own.iter().filter(|template| !keys.copies_library(template, name, sources));
                let readers = readers.map(|template| Usage::scan(&template.source)).filter(|usage| usage.reads(name));
                keys.add_setting(name, violation, &readers.collect::<Vec<_>>());
            }
        }
        for name in &keys.names {
            let Some((raw, _)) = layers.own.last_with(&setting_path(name)) else { continue };
            let errors = settings::check(&only(&layers.own.schemas, name), &layers.own.settings);
            keys.findings.extend(errors.into_iter().map(|error| config_error(raw, error)));
        }
        let is_copy = |template: &Template| keys.names.iter().all(|name| keys.copies_library(template, name, sources));
        let rewritten =
            own.iter().filter(|template| !is_copy(template) || Usage::scan(&template.source).reads_any_setting);
        keys.templates = rewritten.map(|template| Arc::clone(&template.name)).collect();
        keys
    }

    /// Returns why the bundled libraries cannot use the user's value of a setting.
    fn violation(&self, name: &str, value: &Value) -> Option<FieldError> {
        let bundled = &self.layers.bundled;
        if FIRST_SETTINGS.contains(&name) {
            return None;
        }
        let mut merged = only(&bundled.settings, name);
        merge_values(&mut merged, Map::from_iter([(name.to_owned(), value.clone())]));
        settings::check(&only(&bundled.schemas, name), &merged).into_iter().next()
    }

    /// Returns whether `template` overrides a bundled one without changing the lines that mention `name`.
    fn copies_library(&self, template: &Template, name: &str, sources: &TemplateSources) -> bool {
        let lines = |text: &str| -> Vec<String> {
            text.lines().filter(|line| line.contains(name)).map(|line| line.trim().to_owned()).collect()
        };
        let replaced = sources.origin(template).and_then(|(_, path)| self.layers.bundled.last_with(path));
        replaced.is_some_and(|(_, text)| lines(text.as_str().unwrap_or_default()) == lines(&template.source))
    }

    fn add_setting(&mut self, name: &'a str, violation: FieldError, readers: &[Usage<'_>]) {
        let Layers { bundled, own } = self.layers;
        let is_used =
            |field: &str| readers.iter().any(|usage| usage.attributes.contains(field) || usage.strings.contains(field));
        let has_typo =
            settings::misspelt_fields(&bundled.schemas[name], &own.settings[name]).any(|field| !is_used(field));
        let Some((raw, _)) = own.last_with(&setting_path(name)).filter(|_| !readers.is_empty() && !has_typo) else {
            return;
        };
        self.names.push(name);
        let message = format!(
            "your templates read `{name}`, which is also a setting of the bundled libraries; they use their default, \
             because {}",
            violation.message
        );
        let hint = Some("rename your key; if the value is meant for the libraries, correct it".to_owned());
        let finding = config_error(raw, FieldError { path: violation.path, message, hint });
        self.findings.push(Finding { severity: Severity::Warning, ..finding });
    }

    /// Makes the user's templates read the aliases.
    pub(crate) fn rewrite<'t>(&self, templates: impl Iterator<Item = &'t mut Template>) {
        if self.names.is_empty() {
            return;
        }
        let names = [&self.names[..], &[ALL_SETTINGS]].concat();
        for template in templates.filter(|template| self.templates.contains(&template.name)) {
            template.source = Usage::scan(&template.source).rename(&template.source, &names, ALIAS_SUFFIX).into();
        }
    }

    /// Restores the bundled libraries' defaults and schemas, and adds the aliases.
    pub(crate) fn separate(&self, settings: &mut Map<String, Value>, schemas: &mut Map<String, Value>) {
        let Layers { bundled, own } = self.layers;
        for name in &self.names {
            settings.extend(only(&own.settings, name));
        }
        self.move_to_aliases(settings);
        for name in &self.names {
            settings.extend(only(&bundled.settings, name));
            schemas.extend(only(&bundled.schemas, name));
        }
    }

    /// Gives the values that a validation test sets to the templates of the test's author.
    pub(crate) fn separate_tests(&self, tests: &mut BTreeMap<String, (Arc<str>, ValidationTest)>) {
        for (name, (author, test)) in tests {
            if name == super::GLOBAL_TEST || self.layers.own.has_name(author) {
                self.move_to_aliases(&mut test.extra_context);
            } else if !self.names.is_empty() {
                let mut shared = test.extra_context.clone();
                shared.retain(|name, _| !self.names.contains(&name.as_str()));
                test.extra_context.insert(alias(ALL_SETTINGS), shared.into());
            }
        }
    }

    fn move_to_aliases(&self, settings: &mut Map<String, Value>) {
        if self.names.is_empty() || settings.is_empty() {
            return;
        }
        settings.insert(alias(ALL_SETTINGS), settings.clone().into());
        for name in &self.names {
            if let Some(value) = settings.remove(*name) {
                settings.insert(alias(name), value);
            }
        }
    }
}

fn alias(name: &str) -> String {
    format!("{name}{ALIAS_SUFFIX}")
}

/// Returns the entry `name` of a map as a map of its own.
fn only(map: &Map<String, Value>, name: &str) -> Map<String, Value> {
    map.get(name).map(|value| (name.to_owned(), value.clone())).into_iter().collect()
}
