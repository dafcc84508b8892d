//! Builds a configuration candidate from one `HAProxyTemplateConfig`, the libraries it references by name and revision,
//! and its plugins. Later libraries override earlier ones, and the configuration overrides them all. If a library is
//! missing or has the wrong revision, there is no candidate and the last good configuration stays active.

mod basic;
mod bundled;
mod changed_lines;
mod check_budget;
mod copies;
mod exceptions;
mod layers;
mod locate;
mod merge;
mod min_haproxy;
mod own_templates;
mod pod;
mod private;
mod requirements;
mod settings;
mod shared_caches;
mod spoe_conflicts;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod unused;
mod write_access;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_api::{
    FieldError, HAProxyPlugin, HAProxyTemplateConfig, HAProxyTemplateLibrary, LeaderElection, LibraryEdition,
    LibraryRef, ValidationTest, Validator, WatchedResource, yaml::Step,
};
use haptic_http_sources::HttpSources;
use haptic_model::{Finding, FindingCode, MinorVersion};
pub use haptic_render::LineBreaks;
use haptic_render::TemplateSet;
use haptic_store::{RawChange, RawKey, RawObject, config_error};

use crate::{copies::LoadedLibrary, min_haproxy::MinHaproxy};
pub use bundled::{BUNDLED_LIBRARIES, BundledLibrary, Library};
pub use changed_lines::{ChangedLine, LineChange};
pub use check_budget::ConfigCheckBudget;
pub use locate::TemplateSources;
pub use merge::merge_values;
pub use private::{Access, INCLUDABLE_SNIPPETS, REPLACEABLE_SNIPPETS};
pub use settings::{AddressList, Pacing, PipelineSettings, Reporting};

/// The test whose fixtures and assertions are added to every other test. Layers extend it instead of replacing it.
pub const GLOBAL_TEST: &str = "_global";

/// The undecoded objects of haptic's API group.
#[derive(Clone, Debug, Default)]
pub struct ConfigObjects {
    pub configs: Vec<Arc<RawObject>>,
    pub libraries: Vec<Arc<RawObject>>,
    pub plugins: Vec<Arc<RawObject>>,
    /// The existing ConfigMaps and Secrets that plugins reference.
    pub attached: Vec<Arc<RawObject>>,
    /// All objects that plugins reference, including missing ones. Creating or changing one reloads the configuration.
    references: BTreeSet<RawKey>,
    pub line_breaks: LineBreaks,
}

/// A decoded and merged configuration that has yet to pass the load gate.
#[derive(Clone, Debug)]
pub struct Candidate {
    /// The display name, such as `HAProxyTemplateConfig default/shop`.
    pub name: Arc<str>,
    /// The `HAProxyTemplateConfig`.
    pub object: Arc<RawObject>,
    pub templates: TemplateSet,
    pub watched: BTreeMap<String, WatchedResource>,
    pub ignore_fields: Vec<String>,
    pub http_sources: Arc<HttpSources>,
    pub tests: BTreeMap<String, ValidationTest>,
    /// The watched resources for which a test of the user's has fixtures.
    pub own_fixtures: BTreeSet<String>,
    /// In the order of the configuration's `plugins`.
    pub plugins: Vec<NamedPlugin>,
    /// The built-in plugins that only libraries name. They have no object, and therefore no status.
    pub required_plugins: Vec<NamedPlugin>,
    /// ConfigMaps and Secrets that plugins reference.
    pub attached: Vec<Arc<RawObject>>,
    pub validators: Vec<Validator>,
    pub settings: PipelineSettings,
    pub reporting: Arc<Reporting>,
    /// Plugins may import `haptic:plugin/*` only.
    pub pure_plugins: bool,
    pub plugin_limit_ceiling: haptic_api::PluginLimitCeiling,
    pub cluster: ClusterSettings,
    pub sources: TemplateSources,
    /// Findings about unused and ambiguous names, located in their manifests.
    pub warnings: Vec<Finding>,
    /// The lines of the user's templates that had another meaning in release 0.6.
    pub changed_lines: Vec<ChangedLine>,
    min_haproxy: Option<MinHaproxy>,
}

/// Settings that apply only in cluster mode.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClusterSettings {
    /// Labels of the HAProxy pods.
    pub pod_labels: BTreeMap<String, String>,
    pub leader_election: LeaderElection,
}

#[derive(Clone, Debug)]
pub struct NamedPlugin {
    pub plugin: HAProxyPlugin,
    /// The base directory for relative module paths.
    pub directory: Arc<str>,
    pub raw: Arc<RawObject>,
}

/// Returns the decoding errors of all objects in haptic's API group. It includes unreferenced objects, whose errors
/// would otherwise go unnoticed until they are needed.
pub fn decode_errors<'a>(objects: impl IntoIterator<Item = &'a Arc<RawObject>>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for object in objects.into_iter().filter(|object| object.group() == haptic_api::GROUP) {
        let decoded = match object.kind.as_ref() {
            "HAProxyTemplateConfig" => object.decode::<HAProxyTemplateConfig>().map(|_| ()),
            "HAProxyTemplateLibrary" => object.decode::<HAProxyTemplateLibrary>().map(|_| ()),
            "HAProxyPlugin" => object.decode::<HAProxyPlugin>().map(|_| ()),
            kind if library_kinds().any(|known| known == kind) => Ok(()),
            kind => {
                let message = format!("`{kind}` is not a kind of {}", haptic_api::GROUP);
                let known: Vec<_> = USER_KINDS.into_iter().chain(library_kinds()).collect();
                Err(vec![
                    invalid_config(object, message).hint(format!("use one of {}", known.join(", "))),
                ])
            }
        };
        findings.extend(decoded.err().into_iter().flatten());
    }
    findings.sort();
    findings
}

/// Returns the kinds of haptic's API group that the bundled libraries watch. Their templates validate the objects.
fn library_kinds() -> impl Iterator<Item = &'static str> {
    let is_own = |version: &str| version.split('/').next() == Some(haptic_api::GROUP);
    let watched = BUNDLED_LIBRARIES
        .iter()
        .flat_map(|library| library.spec().watched_resources.values());
    watched
        .filter(move |resource| resource.versions().any(is_own))
        .filter_map(|resource| resource.kind.as_deref())
}

/// The kinds of a configuration. haptic writes the published kinds itself.
const USER_KINDS: [&str; 3] = ["HAProxyTemplateConfig", "HAProxyTemplateLibrary", "HAProxyPlugin"];

// === impl ConfigObjects ===

impl ConfigObjects {
    /// Selects haptic's own kinds, and the objects their plugins reference, from all objects of a source.
    pub fn select(objects: impl IntoIterator<Item = Arc<RawObject>>) -> Self {
        let mut selected = Self::default();
        for object in objects {
            match (object.group(), object.kind.as_ref()) {
                (haptic_api::GROUP, "HAProxyTemplateConfig") => selected.configs.push(object),
                (haptic_api::GROUP, "HAProxyTemplateLibrary") => selected.libraries.push(object),
                (haptic_api::GROUP, "HAProxyPlugin") => selected.plugins.push(object),
                ("", "ConfigMap" | "Secret") => selected.attached.push(object),
                _ => {}
            }
        }
        selected.references = selected.plugins.iter().flat_map(|plugin| references(plugin)).collect();
        let references = &selected.references;
        selected.attached.retain(|object| references.contains(&object.key()));
        for kind in [
            &mut selected.configs,
            &mut selected.libraries,
            &mut selected.plugins,
            &mut selected.attached,
        ] {
            kind.sort_by(|a, b| (&a.namespace, &a.name).cmp(&(&b.namespace, &b.name)));
        }
        selected
    }

    /// Returns whether both sets hold the same objects, in which case no reload is needed.
    pub fn is_same(&self, other: &Self) -> bool {
        let serials = self.all().map(|object| object.serial());
        self.line_breaks == other.line_breaks && serials.eq(other.all().map(|object| object.serial()))
    }

    /// Gives the templates of a configuration that release 0.6 has retained the line breaks that they had there.
    pub fn keep_joined_lines(&mut self) {
        let changed_lines = self.candidate().map_or_default(|candidate| candidate.changed_lines);
        if changed_lines.iter().any(|line| line.change == LineChange::Joined) {
            self.line_breaks = LineBreaks::Dropped;
        }
    }

    pub fn all(&self) -> impl Iterator<Item = &Arc<RawObject>> {
        self.configs
            .iter()
            .chain(&self.libraries)
            .chain(&self.plugins)
            .chain(&self.attached)
    }

    /// Returns whether `change` can affect the configuration.
    pub fn is_affected_by(&self, change: &RawChange) -> bool {
        let key = match change {
            RawChange::Upsert(object) => object.key(),
            RawChange::Delete(key) => key.clone(),
        };
        (*key.group == *haptic_api::GROUP && USER_KINDS.contains(&&*key.kind)) || self.references.contains(&key)
    }

    /// Returns the display name.
    pub fn name(&self) -> Arc<str> {
        self.configs.first().map_or_else(
            || "the configuration".into(),
            |config| config.reference().to_string().into(),
        )
    }

    /// Decodes and merges the objects.
    ///
    /// # Errors
    /// Returns all errors in the objects, each with its file and line.
    pub fn candidate(&self) -> Result<Candidate, Vec<Finding>> {
        let raw = match self.configs.as_slice() {
            [] => {
                let finding = Finding::error(FindingCode::ConfigInvalid, "no HAProxyTemplateConfig found")
                    .hint("also pass the file or directory that has it, or create one with `haptic init`");
                return Err(vec![finding]);
            }
            [one] => one,
            [_, second, ..] => {
                let finding = Finding::error(
                    FindingCode::ConfigInvalid,
                    "there is more than one HAProxyTemplateConfig",
                )
                .about(Some(second.reference()))
                .at(second.source.file.clone(), second.source.line, 0)
                .hint("keep only one in the manifest directories");
                return Err(vec![finding]);
            }
        };
        let config: HAProxyTemplateConfig = raw.decode()?;

        let mut findings = Vec::from_iter(check_edition(raw, &config));
        let mut listed = Vec::new();
        for reference in &config.spec.library_refs {
            match self.resolve_library(reference, raw) {
                Ok(library) => listed.push(library),
                Err(errors) => findings.extend(errors),
            }
        }
        let plugins = self.resolve_plugins(&config, raw, &mut findings);
        if !findings.is_empty() {
            return Err(findings);
        }

        let dependencies = requirements::Dependencies::new(raw, &config.spec, &listed);
        let libraries = dependencies.libraries(&listed)?;
        let required_plugins = dependencies.plugins(&libraries, &plugins);

        let templates = own_templates::list(&libraries, raw, &config.spec);
        findings.extend(private::check(&libraries, &templates));
        findings.extend(spoe_conflicts::check(&libraries, &templates));
        if !findings.is_empty() {
            return Err(findings);
        }

        let mut warnings = self.unused_libraries(&config);
        warnings.extend(shared_caches::check(&libraries, &templates));
        let own_texts = templates.iter().map(|template| template.text.to_owned()).collect();
        let mut candidate = merge::candidate(raw, config, libraries, plugins)?;
        candidate.templates.line_breaks = self.line_breaks;
        candidate.changed_lines = changed_lines::find(&candidate.templates, &own_texts);
        warnings.append(&mut candidate.warnings);
        Ok(Candidate {
            required_plugins,
            attached: self.attached.clone(),
            warnings,
            ..candidate
        })
    }

    /// Reports the user's libraries that the configuration does not name. Copies of bundled ones may be for reference.
    fn unused_libraries(&self, config: &HAProxyTemplateConfig) -> Vec<Finding> {
        let is_used = |name: &str| {
            BundledLibrary::find(name).is_some()
                || config.spec.library_refs.iter().any(|reference| reference.name == name)
        };
        let warning = |library: &Arc<RawObject>| {
            let finding = invalid_config(
                library,
                "the library has no effect, because the configuration does not name it".to_owned(),
            );
            let hint = format!(
                "add `{{name: {}}}` to spec.libraryRefs, or remove the library",
                library.name
            );
            Finding {
                severity: haptic_model::Severity::Warning,
                ..finding.hint(hint)
            }
        };
        self.libraries
            .iter()
            .filter(|library| !is_used(&library.name))
            .map(warning)
            .collect()
    }

    fn resolve_library(&self, reference: &LibraryRef, config: &RawObject) -> Result<LoadedLibrary, Vec<Finding>> {
        let LibraryRef { name, revision, .. } = reference;
        let bundled = BundledLibrary::find(name);
        let object = self.libraries.iter().find(|library| *library.name == **name);
        let library = match (bundled, object) {
            (Some(bundled), _) if reference.bundled => LoadedLibrary::from_bundled(bundled),
            (_, Some(raw)) if !reference.bundled => {
                LoadedLibrary::from_object((raw.clone(), raw.decode()?)).map_err(|finding| vec![finding])?
            }
            _ => {
                let hint = match bundled {
                    Some(_) => "add its manifest, or add `bundled: true` to its entry in libraryRefs".to_owned(),
                    None if reference.bundled => format!("use a bundled library: {}", BundledLibrary::names()),
                    None => "add its manifest, or fix libraryRefs".to_owned(),
                };
                return Err(vec![
                    invalid_config(config, format!("the library `{name}` is missing")).hint(hint),
                ]);
            }
        };

        let found = &library.spec.revision;
        if let Some(revision) = revision.as_ref().filter(|revision| *revision != found) {
            let message = format!("the library `{name}` has revision {found}, but revision {revision} is required");
            let hint = "apply the library and the configuration from the same release";
            return Err(vec![invalid_config(config, message).hint(hint)]);
        }
        Ok(library)
    }

    fn resolve_plugins(
        &self,
        config: &HAProxyTemplateConfig,
        raw: &RawObject,
        findings: &mut Vec<Finding>,
    ) -> Vec<NamedPlugin> {
        let mut plugins = Vec::new();
        for reference in &config.spec.plugins {
            let Some(plugin) = self.plugins.iter().find(|plugin| *plugin.name == *reference.name) else {
                let message = format!("the plugin `{}` is missing", reference.name);
                findings.push(
                    invalid_config(raw, message).hint("add a manifest of kind HAProxyPlugin, or fix spec.plugins"),
                );
                continue;
            };
            match plugin.decode::<HAProxyPlugin>() {
                Err(decode_errors) => findings.extend(decode_errors),
                Ok(mut decoded) => {
                    // An audit blocks nothing, even if its module cannot be loaded. A built-in one fails only for its config.
                    if is_only_audit(config, &reference.name)
                        && decoded.spec.module.builtin.is_none()
                        && decoded.spec.request.is_none()
                    {
                        decoded.spec.failure_policy = haptic_api::FailurePolicy::Ignore;
                    }
                    let directory = plugin
                        .source
                        .file
                        .rsplit_once('/')
                        .map_or(".", |(directory, _)| directory);
                    plugins.push(NamedPlugin {
                        plugin: decoded,
                        directory: directory.into(),
                        raw: plugin.clone(),
                    });
                }
            }
        }
        plugins
    }
}

/// Rejects a request for rules that this release does not have.
fn check_edition(raw: &RawObject, config: &HAProxyTemplateConfig) -> Option<Finding> {
    if matches!(config.spec.templating.library_edition, None | Some(LibraryEdition::V3)) {
        return None;
    }

    let error = FieldError {
        path: ["spec", "templating", "libraryEdition"]
            .map(|field| Step::Field(field.to_owned()))
            .into(),
        message: "spec.templating.libraryEdition names libraries that this release does not have".to_owned(),
        hint: Some("remove the field, and see `haptic docs templates#private-snippets` for your overrides".to_owned()),
    };
    Some(config_error(raw, error))
}

/// Returns whether a plugin is a validator, and has the mode `Audit` in each of its entries.
fn is_only_audit(config: &HAProxyTemplateConfig, plugin: &str) -> bool {
    let mut entries = config
        .spec
        .validators
        .iter()
        .filter(|validator| validator.plugin == plugin)
        .peekable();
    let is_audit = |mode: &haptic_api::ValidatorMode| *mode == haptic_api::ValidatorMode::Audit;
    entries.peek().is_some()
        && entries.all(|validator| is_audit(&validator.mode) && validator.rules.values().all(is_audit))
}

/// Returns the objects that a plugin references. It reads the raw manifest, so it also works if decoding fails.
pub fn references(plugin: &RawObject) -> Vec<RawKey> {
    let value = plugin.value();
    let data = value
        .pointer("/spec/request/data")
        .and_then(|files| files.as_array())
        .into_iter()
        .flatten();
    let sources = value.pointer("/spec/module").into_iter().chain(data);
    let key = |kind: &str, name: Option<&serde_json::Value>| {
        Some(RawKey {
            group: "".into(),
            kind: kind.into(),
            namespace: plugin.namespace.clone(),
            name: name?.as_str()?.into(),
        })
    };
    let keys = sources.flat_map(|source| {
        [
            key("ConfigMap", source.pointer("/configMap/name")),
            key("Secret", source.pointer("/oci/pullSecret")),
            key("Secret", source.get("credentialsSecret")),
        ]
    });
    keys.flatten().collect()
}

fn invalid_config(raw: &RawObject, message: String) -> Finding {
    Finding::error(FindingCode::ConfigInvalid, message)
        .about(Some(raw.reference()))
        .at(raw.source.file.clone(), raw.source.line, 0)
}

// === impl Candidate ===

impl Candidate {
    /// Returns the oldest HAProxy version that the libraries support, if one of them names it.
    pub fn min_haproxy(&self) -> Option<MinorVersion> {
        self.min_haproxy.as_ref().map(|minimum| minimum.version)
    }

    /// Checks that the libraries support this version of HAProxy.
    ///
    /// # Errors
    /// Returns a finding that names the library and the version that it needs.
    pub fn check_haproxy_version(&self, haproxy: MinorVersion) -> Result<(), Vec<Finding>> {
        match &self.min_haproxy {
            Some(minimum) => minimum.check(haproxy).map_err(|finding| vec![finding]),
            None => Ok(()),
        }
    }

    /// Runs the validations that need no compilation or execution.
    pub fn check_basics(&self) -> Vec<Finding> {
        basic::check(self)
    }

    /// Returns every watched resource with its parsed selectors, index and ignored fields.
    ///
    /// # Errors
    /// Returns one finding per expression that fails to parse.
    pub fn resources(&self) -> Result<Vec<haptic_store::WatchedResource>, Vec<Finding>> {
        let mut resources = Vec::new();
        let mut findings = Vec::new();
        for (name, spec) in &self.watched {
            match haptic_store::WatchedResource::new(name, spec, &self.ignore_fields) {
                Ok(resource) => resources.push(resource),
                Err(decode_errors) => findings.extend(decode_errors),
            }
        }
        if findings.is_empty() {
            Ok(resources)
        } else {
            Err(findings)
        }
    }
}

#[cfg(test)]
mod library_tests;
#[cfg(test)]
mod tests;
