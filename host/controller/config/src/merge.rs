//! Merges libraries and the configuration. Later layers override earlier ones, and the configuration is the last.

use std::{collections::BTreeMap, sync::Arc};

use haptic_api::{
    Bytes, FieldError, HAProxyTemplateConfig, HAProxyTemplateConfigSpec, OwnedResource, TemplateText, UnitFailure,
    ValidationTest, WatchedResource, settings, yaml::Step,
};
use haptic_http_sources::HttpSources;
use haptic_model::{Finding, FindingCode, Severity};
use haptic_render::{FileTemplate, MapTemplate, RawText, Template, TemplateSet};
use haptic_store::{RawObject, config_error};
use serde_json::{Map, Value};

use crate::{
    AddressList, Candidate, ClusterSettings, ConfigCheckBudget, GLOBAL_TEST, NamedPlugin, Pacing, PipelineSettings,
    Reporting, TemplateSources,
    copies::LoadedLibrary,
    layers::{Layers, setting_path, value_at},
    min_haproxy::MinHaproxy,
    pod,
    unused::Uses,
    write_access::write_access,
};

#[derive(Default)]
struct Merged {
    config: Option<Template>,
    snippets: BTreeMap<String, Template>,
    maps: BTreeMap<String, MapTemplate>,
    files: BTreeMap<String, FileTemplate>,
    certificates: BTreeMap<String, Template>,
    crt_lists: BTreeMap<String, Template>,
    extra_context: Map<String, Value>,
    watched: BTreeMap<String, WatchedResource>,
    owned: BTreeMap<String, OwnedResource>,
    /// Each test with the name of the object that defines it.
    tests: BTreeMap<String, (Arc<str>, ValidationTest)>,
    sources: TemplateSources,
    findings: Vec<Finding>,
}

/// The setting that is true if the bundled libraries write all of HAProxy's configuration. They then omit the variables
/// that they do not read.
const BUNDLED_ONLY_SETTING: &str = "_is_bundled_only";

/// The minimum memory that HAProxy needs to start.
const MIN_CHECK_MEMORY: u64 = 64 << 20;

/// Reports settings that the schema allows but that cannot work, so that they are not silently ignored.
fn invalid_settings(raw: &RawObject, spec: &HAProxyTemplateConfigSpec) -> Vec<Finding> {
    let deployment = &spec.deployment;
    let gate = &spec.render_gate;
    let problems = [
        deployment.deployment_timeout.get().is_zero().then_some((
            "deployment.deploymentTimeout is 0, so every deployment would time out",
            "set a longer timeout",
        )),
        gate.timeout.get().is_zero().then_some((
            "renderGate.timeout is 0, so every check would time out",
            "set a longer timeout",
        )),
        (gate.memory.get() < MIN_CHECK_MEMORY).then_some((
            "renderGate.memory is less than HAProxy needs to start",
            "set it to 64Mi or more",
        )),
    ];
    let finding = |(message, hint): (&str, &str)| {
        Finding::error(FindingCode::ConfigInvalid, format!("spec.{message}"))
            .about(Some(raw.reference()))
            .at(raw.source.file.clone(), raw.source.line, 0)
            .hint(hint)
    };
    problems.into_iter().flatten().map(finding).collect()
}

/// Returns whether a configuration's templates, settings or objects may add a rule, a format or a script.
fn has_own_text(spec: &HAProxyTemplateConfigSpec) -> bool {
    let has_templates = spec.haproxy_config.is_some() || !spec.template_snippets.is_empty() || !spec.files.is_empty();
    let names_variable = |setting: &Value| setting.to_string().contains("txn.");

    has_templates
        || spec.templating.raw_text == haptic_api::RawText::Allowed
        || spec.extra_context.values().any(names_variable)
}

/// An object that contributes templates.
struct Layer<'a> {
    raw: &'a Arc<RawObject>,
    name: Arc<str>,
}

pub(crate) fn candidate(
    raw: &Arc<RawObject>,
    config: HAProxyTemplateConfig,
    libraries: Vec<LoadedLibrary>,
    plugins: Vec<NamedPlugin>,
) -> Result<Candidate, Vec<Finding>> {
    let mut merged = Merged::default();
    let min_haproxy = MinHaproxy::from_libraries(&libraries, raw);
    let is_bundled_only = libraries.iter().all(LoadedLibrary::is_unedited) && !has_own_text(&config.spec);
    let own_libraries = libraries.iter().filter(|library| library.original.is_none());
    let own_fixtures = own_libraries
        .flat_map(|library| library.spec.validation_tests.values())
        .chain(config.spec.validation_tests.values())
        .flat_map(|test| test.fixtures.keys().cloned())
        .collect();
    let mut layers = Vec::new();
    let mut authors = Layers::default();
    for library in libraries {
        authors.add_library(&library);
        let LoadedLibrary { raw, spec, .. } = library;
        layers.push(Arc::clone(&raw));
        let layer = Layer::from_raw(&raw);
        merged.findings.extend(
            settings::check_schemas(&spec.extra_context_schema)
                .into_iter()
                .map(|error| config_error(&raw, error)),
        );
        merged.config(&layer, spec.haproxy_config);
        merged.templates(&layer, spec.template_snippets, spec.ssl_certificates, spec.crt_lists);
        merged.files(&layer, spec.maps, spec.files);
        merged.watched.extend(spec.watched_resources);
        merged.owned.extend(spec.owned_resources);
        merge_values(&mut merged.extra_context, spec.extra_context);
        merged.tests(&layer, spec.validation_tests);
    }
    let spec = config.spec;
    let invalid_settings = invalid_settings(raw, &spec);
    if !invalid_settings.is_empty() {
        return Err(invalid_settings);
    }
    let http_sources = HttpSources::new(&spec.http_sources).map_err(|(index, message)| {
        let path = vec![
            Step::Field("spec".to_owned()),
            Step::Field("httpSources".to_owned()),
            Step::Item(index),
        ];
        let message = format!("spec.httpSources[{index}].{message}");
        let hint = Some("correct the entry".to_owned());
        vec![config_error(raw, FieldError { path, message, hint })]
    })?;
    let layer = Layer::from_raw(raw);
    merged.config(&layer, spec.haproxy_config);
    merged.templates(&layer, spec.template_snippets, spec.ssl_certificates, spec.crt_lists);
    merged.files(&layer, spec.maps, spec.files);
    merged.watched.extend(spec.watched_resources);
    merged.owned.extend(spec.owned_resources);
    merged.files.extend(
        spec.haproxy_pod
            .map(|declared| pod::declarations_file(&layer.name, declared)),
    );
    authors.own.add(raw, &spec.extra_context);
    merge_values(&mut merged.extra_context, spec.extra_context);
    merged.tests(&layer, spec.validation_tests);
    let warnings = merged.check_names(&authors);
    merged.locate_settings(&authors, raw);
    // A user's schema for a bundled setting must not admit a value that the bundled templates would misread.
    for schemas in [&authors.bundled.schemas, &authors.own.schemas] {
        settings::normalize(schemas, &mut merged.extra_context);
        for error in settings::check(schemas, &merged.extra_context) {
            // The last layer that has the value is the one to correct.
            let layer = layers
                .iter()
                .chain([raw])
                .rfind(|layer| value_at(layer, &error.path).is_some());
            merged.findings.push(config_error(layer.unwrap_or(raw), error));
        }
    }
    let Some(config_template) = merged.config.take() else {
        let finding = Finding::error(
            FindingCode::ConfigInvalid,
            "haproxyConfig is not set in the configuration or in any of its libraries",
        )
        .about(Some(raw.reference()))
        .at(raw.source.file.clone(), raw.source.line, 0)
        .hint("set spec.haproxyConfig.template, or reference a library that provides it");
        return Err(vec![finding]);
    };
    if !merged.findings.is_empty() {
        return Err(merged.findings);
    }
    crate::exceptions::add_sources(&mut merged.sources, raw, &spec.validators);
    let address_lists = merged.watched.iter().filter_map(AddressList::from_watch).collect();
    if spec.validators.iter().any(|validator| validator.routes.is_some()) {
        merged
            .extra_context
            .insert(haptic_model::LISTS_ROUTES_SETTING.to_owned(), true.into());
    }
    merged
        .extra_context
        .insert(BUNDLED_ONLY_SETTING.to_owned(), is_bundled_only.into());
    let templates = TemplateSet {
        config: config_template,
        snippets: merged.snippets,
        maps: merged.maps,
        files: merged.files,
        certificates: merged.certificates,
        crt_lists: merged.crt_lists,
        extra_context: Value::Object(merged.extra_context),
        tracer: None,
        line_breaks: haptic_render::LineBreaks::Kept,
        write_access: write_access(
            raw,
            &merged.watched,
            &spec.watched_resources_ignore_fields,
            &merged.owned,
            spec.controller.ingress_status.as_ref(),
        )?,
        raw_text: match spec.templating.raw_text {
            haptic_api::RawText::Refused => RawText::Refused,
            haptic_api::RawText::Allowed => RawText::Allowed,
        },
        unit_failure: match spec.templating.unit_failure {
            UnitFailure::LeaveOut => haptic_render::UnitFailure::LeaveOut,
            UnitFailure::KeepLast => haptic_render::UnitFailure::KeepLast,
        },
    };
    Ok(Candidate {
        name: layer.name,
        object: Arc::clone(raw),
        templates,
        watched: merged.watched,
        ignore_fields: spec.watched_resources_ignore_fields,
        http_sources: Arc::new(http_sources),
        tests: merged.tests.into_iter().map(|(name, (_, test))| (name, test)).collect(),
        own_fixtures,
        plugins,
        required_plugins: Vec::new(),
        attached: Vec::new(),
        validators: spec.validators,
        settings: PipelineSettings {
            pacing: Pacing {
                reload_interval: spec.deployment.min_deployment_interval.get(),
                timeout: spec.deployment.deployment_timeout.get(),
                max_parallel: spec.deployment.max_parallel,
            },
            drift_prevention_interval: spec.deployment.drift_prevention_interval.get(),
            gate_enabled: spec.render_gate.enabled,
            check_budget: ConfigCheckBudget {
                time: spec.render_gate.timeout.get(),
                memory: spec.render_gate.memory.get(),
            },
            ..PipelineSettings::default()
        },
        reporting: Arc::new(Reporting {
            compression_threshold: spec.controller.compression_threshold.map(Bytes::get),
            ingress_status: spec.controller.ingress_status,
            address_lists,
            pod_selector: haptic_util::join(
                spec.pod_selector
                    .match_labels
                    .iter()
                    .map(|(label, value)| format!("{label}={value}")),
                ",",
            ),
        }),
        pure_plugins: spec.templating.pure_plugins,
        plugin_limit_ceiling: spec.plugin_limit_ceiling.unwrap_or_default(),
        cluster: ClusterSettings {
            pod_labels: spec.pod_selector.match_labels,
            leader_election: spec.controller.leader_election,
        },
        sources: merged.sources,
        warnings,
        changed_lines: Vec::new(),
        min_haproxy,
    })
}

/// Merges JSON objects recursively. Other values are replaced.
pub fn merge_values(into: &mut Map<String, Value>, from: Map<String, Value>) {
    for (key, value) in from {
        match (into.get_mut(&key), value) {
            (Some(Value::Object(known)), Value::Object(value)) => merge_values(known, value),
            (_, value) => {
                into.insert(key, value);
            }
        }
    }
}

// === impl Layer ===

impl<'a> Layer<'a> {
    fn from_raw(raw: &'a Arc<RawObject>) -> Self {
        Self {
            raw,
            name: raw.reference().to_string().into(),
        }
    }

    /// Registers and returns a template. `path` leads from `spec` to the field that holds the text.
    fn template(&self, text: String, label: &str, path: &[&str], sources: &mut TemplateSources) -> Template {
        let name: Arc<str> = format!("{}, {label}", self.name).into();
        let mut steps = vec![Step::Field("spec".to_owned())];
        steps.extend(path.iter().map(|step| Step::Field((*step).to_owned())));
        steps.push(Step::Field("template".to_owned()));
        sources.add(name.clone(), self.raw, steps);
        Template {
            name,
            source: text.into(),
        }
    }
}

// === impl Merged ===

impl Merged {
    /// Checks the names of the user's settings and templates. Records the errors, and returns the warnings.
    fn check_names(&mut self, layers: &Layers) -> Vec<Finding> {
        let plain = self.config.iter().chain(
            [&self.snippets, &self.certificates, &self.crt_lists]
                .into_iter()
                .flat_map(BTreeMap::values),
        );
        let maps = self.maps.values().map(|map| &map.template);
        let templates: Vec<_> = plain
            .chain(maps)
            .chain(self.files.values().map(|file| &file.template))
            .collect();
        let uses = Uses::new(layers, &templates, &self.sources);

        let findings = [
            uses.reserved_settings(),
            uses.unused_settings(&self.watched),
            uses.unused_snippets(&self.snippets),
        ];
        let (errors, warnings): (Vec<_>, Vec<_>) = findings
            .into_iter()
            .flatten()
            .partition(|finding| finding.severity == Severity::Error);
        self.findings.extend(errors);
        warnings
    }

    /// Lets the renderer's findings about a port point at the user's setting, or else at the configuration.
    fn locate_settings(&mut self, layers: &Layers, config: &Arc<RawObject>) {
        for (name, value) in &self.extra_context {
            // Only a port can be wrong although the operator has not set it.
            if !name.ends_with("port") && !layers.own.settings.contains_key(name) {
                continue;
            }
            let path = setting_path(name);
            let raw = layers.own.last_with(&path).map_or(config, |(raw, _)| raw);

            let items = value.as_array().into_iter().flatten().enumerate();
            for (index, _) in items.filter(|(_, item)| item.is_object()) {
                let item = [&path[..], &[Step::Item(index)]].concat();
                self.sources
                    .add(format!("extraContext.{name}[{index}]").into(), raw, item);
            }
            self.sources.add(format!("extraContext.{name}").into(), raw, path);
        }
    }

    fn config(&mut self, layer: &Layer<'_>, text: Option<TemplateText>) {
        if let Some(text) = text {
            let template = layer.template(text.template, "haproxyConfig", &["haproxyConfig"], &mut self.sources);
            self.config = Some(template);
        }
    }

    fn templates(
        &mut self,
        layer: &Layer<'_>,
        snippets: BTreeMap<String, TemplateText>,
        certificates: BTreeMap<String, TemplateText>,
        crt_lists: BTreeMap<String, TemplateText>,
    ) {
        let groups = [
            ("snippet", "templateSnippets", snippets, &mut self.snippets),
            ("certificate", "sslCertificates", certificates, &mut self.certificates),
            ("crt-list", "crtLists", crt_lists, &mut self.crt_lists),
        ];
        for (label, field, texts, into) in groups {
            for (name, text) in texts {
                let path = [field, name.as_str()];
                let template = layer.template(text.template, &format!("{label} {name}"), &path, &mut self.sources);
                into.insert(name, template);
            }
        }
    }

    fn files(
        &mut self,
        layer: &Layer<'_>,
        maps: BTreeMap<String, haptic_api::MapTemplate>,
        files: BTreeMap<String, haptic_api::FileTemplate>,
    ) {
        for (name, map) in maps {
            let label = format!("map {name}");
            let template = layer.template(map.template, &label, &["maps", &name], &mut self.sources);
            self.maps.insert(
                name,
                MapTemplate {
                    template,
                    ordered: map.ordered,
                    sensitive: map.sensitive,
                },
            );
        }
        for (name, file) in files {
            let label = format!("file {name}");
            let template = layer.template(file.template, &label, &["files", &name], &mut self.sources);
            let reload_on_change = file.reload_on_change.unwrap_or(true);
            self.files.insert(
                name,
                FileTemplate {
                    template,
                    reload_on_change,
                    sensitive: file.sensitive,
                },
            );
        }
    }

    /// Merges a layer's tests. A duplicate name is an error, because merging would mix two unrelated tests.
    fn tests(&mut self, layer: &Layer<'_>, tests: BTreeMap<String, ValidationTest>) {
        for (name, test) in tests {
            match self.tests.get_mut(&name) {
                None => {
                    self.tests.insert(name, (layer.name.clone(), test));
                }
                Some((_, known)) if name == GLOBAL_TEST => {
                    for (resource, mut objects) in test.fixtures {
                        known.fixtures.entry(resource).or_default().append(&mut objects);
                    }
                    known.http_resources.extend(test.http_resources);
                    known.use_deployment_watch_scopes |= test.use_deployment_watch_scopes;
                    known.current_config = test.current_config.or(known.current_config.take());
                    known.assertions.extend(test.assertions);
                    merge_values(&mut known.extra_context, test.extra_context);
                }
                Some((first, _)) => {
                    let message = format!(
                        "the validation test `{name}` is defined in both {first} and {}",
                        layer.name
                    );
                    let finding = Finding::error(FindingCode::ConfigInvalid, message)
                        .about(Some(layer.raw.reference()))
                        .at(layer.raw.source.file.clone(), layer.raw.source.line, 0)
                        .hint("rename one of them");
                    self.findings.push(finding);
                }
            }
        }
    }
}
