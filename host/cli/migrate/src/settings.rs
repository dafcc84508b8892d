//! Translates the ConfigMap and the flags of a controller into chart values, by the tables in `settings/`.

mod form;
mod shutdown;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_config::BundledLibrary;
use haptic_model::{Finding, Severity};
use haptic_store::RawObject;
use haptic_util::json::items;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use self::{form::SettingForm, shutdown::ShutdownValue};
use super::{
    controller::NginxInstallation,
    findings::{NOT_PERMITTED, finding_key, is_rejection, referenced},
    input::{MigrationInput, boolean, table},
    objects::object,
    selection::IngressSelection,
    vocabulary::{KeyReport, SupportClass, Vocabularies},
};

/// The headers in which an authenticating proxy in front, such as oauth2-proxy, names the user.
const IDENTITY_HEADERS: [&str; 5] = [
    "X-Forwarded-User",
    "X-Forwarded-Email",
    "X-Forwarded-Groups",
    "X-Forwarded-Preferred-Username",
    "X-Forwarded-Access-Token",
];

/// The global settings for haptic, and the class of each original one.
pub(crate) struct GlobalSettings {
    pub(crate) reports: Vec<KeyReport>,
    /// `extraContext`, without `default_annotations`.
    context: Value,
    annotations: BTreeMap<String, DefaultAnnotation>,
    /// Invalid default annotations that restrict access. Without them the routes would be open, so they stay in the
    /// chart values, which the load gate then rejects.
    blocking: BTreeMap<String, String>,
    shutdown: Vec<ShutdownValue>,
}

struct DefaultAnnotation {
    text: String,
    /// The original settings that the text comes from.
    sources: Vec<String>,
}

/// The rows for one kind of controller, and the schemas of the settings that they refer to.
pub(crate) struct SettingsTable {
    rows: Vec<SettingRow>,
    schemas: Map<String, Value>,
}

/// A row of the table. `settings/table.yaml` describes the fields.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SettingRow {
    keys: Vec<String>,
    #[serde(default)]
    settings: Vec<String>,
    annotation: Option<String>,
    #[serde(default)]
    form: SettingForm,
    #[serde(default)]
    class: SupportClass,
    note: Option<String>,
    #[serde(default)]
    same: Vec<String>,
}

// === impl GlobalSettings ===

impl GlobalSettings {
    pub(crate) fn translate(
        input: &MigrationInput,
        controller: &NginxInstallation,
        vocabularies: &Vocabularies,
    ) -> Self {
        let table = SettingsTable::nginx();
        let mut settings = Self {
            reports: Vec::new(),
            context: json!({}),
            annotations: BTreeMap::new(),
            blocking: BTreeMap::new(),
            shutdown: shutdown::values(controller),
        };
        // The keys of the ConfigMap come before the flags.
        let mut keys: Vec<_> = controller.settings.iter().collect();
        keys.sort_by_key(|(key, _)| key.starts_with("--"));
        for (key, text) in keys {
            if !settings.add(&table, key, text, controller, input, vocabularies) {
                let detail = "haptic does not know this setting.".to_owned();
                settings
                    .reports
                    .push(KeyReport::new(key, SupportClass::Unknown, Some(detail)));
            }
        }
        settings.keep_forwarded_headers();
        for value in &settings.shutdown {
            if let Some(report) = settings.reports.iter_mut().find(|report| report.key == value.source) {
                report.values.push(format!("haproxy.{}", value.name));
            }
        }
        settings
    }

    /// Keeps the host and the identity headers of the proxies that ingress-nginx trusts with forwarding headers.
    fn keep_forwarded_headers(&mut self) {
        let is_cause = |report: &&mut KeyReport| report.key == "use-forwarded-headers" && !report.values.is_empty();
        if let Some(report) = self.reports.iter_mut().find(is_cause) {
            report.values.push("trusted_proxy_headers".to_owned());
            self.context["trusted_proxy_headers"] = json!(IDENTITY_HEADERS);
            report.values.push("nginx_defaults.forwarded_host".to_owned());
            self.context["nginx_defaults"]["forwarded_host"] = true.into();
        }
    }

    /// Translates and reports one key. Returns whether the table has it.
    pub(crate) fn add(
        &mut self,
        table: &SettingsTable,
        key: &str,
        text: &str,
        controller: &NginxInstallation,
        input: &MigrationInput,
        vocabularies: &Vocabularies,
    ) -> bool {
        let Some(row) = table.rows.iter().find(|row| row.has(key)) else {
            return false;
        };
        let text = text.trim();
        let report = if text.is_empty() || row.is_same(text) {
            KeyReport::new(key, SupportClass::Supported, None)
        } else {
            let value = row.form.convert(text, controller, input);
            let applied = value.and_then(|value| self.apply(row, key, value, &table.schemas, vocabularies));
            applied.unwrap_or_else(|reason| KeyReport::new(key, SupportClass::Unsupported, Some(reason)))
        };
        self.reports.push(report);
        true
    }

    /// Adds the default annotation `target` for the global key `source` of an HAProxy controller.
    pub(crate) fn add_default(&mut self, source: &str, target: String, text: &str, vocabularies: &Vocabularies) {
        let classed = vocabularies.classify(&target, &[(target.clone(), text.to_owned())].into());
        let mut report = KeyReport::new(source, SupportClass::Supported, None);
        if let Some(classed) = classed {
            report.class = classed.class;
            report.detail = classed.detail;
        }
        report.values.push(format!("default_annotations[{target}]"));
        self.reports.push(report);
        let annotation = DefaultAnnotation {
            text: text.to_owned(),
            sources: vec![source.to_owned()],
        };
        self.annotations.insert(target, annotation);
    }

    /// Returns the text of a default annotation in the chart values.
    pub(crate) fn default_text(&self, key: &str) -> Option<&str> {
        self.annotations
            .get(key)
            .map(|annotation| &annotation.text)
            .or(self.blocking.get(key))
            .map(String::as_str)
    }

    /// Returns an Ingress that has the default annotations as its own, so that a render validates them.
    pub(crate) fn probe(&self) -> Option<Arc<RawObject>> {
        let backend = json!({ "service": { "name": "probe", "port": { "number": 80 } } });
        let paths = json!([{ "path": "/", "pathType": "Prefix", "backend": backend }]);
        let probe = json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
            "metadata": { "name": "probe", "namespace": "haptic", "annotations": self.annotation_texts() },
            "spec": { "rules": [{ "host": "probe.invalid", "http": { "paths": paths } }] },
        });
        object(&probe).filter(|_| !self.annotations.is_empty())
    }

    /// Marks the settings that the render of [`Self::probe`] rejected as unsupported.
    pub(crate) fn apply_probe(&mut self, findings: &[Finding], vocabularies: &Vocabularies) {
        let rejections = || findings.iter().filter(|finding| is_rejection(finding));
        for (key, annotation) in std::mem::take(&mut self.annotations) {
            let found: Vec<_> = rejections()
                .filter(|finding| finding_key(finding) == Some(&*key))
                .collect();
            let is_invalid = found.iter().any(|finding| finding.severity == Severity::Error);
            let is_blocking = is_invalid && vocabularies.restricts_access(&key);
            let mut reasons: Vec<_> = found.iter().map(|finding| finding.message.as_str()).collect();
            reasons.extend(is_blocking.then_some("haptic rejects the values until you correct it"));
            for report in self
                .reports
                .iter_mut()
                .filter(|report| !found.is_empty() && annotation.sources.contains(&report.key))
            {
                report.class = SupportClass::Unsupported;
                report.detail = Some(reasons.join("; "));
                report.values.retain(|_| is_blocking || !is_invalid);
            }
            if is_blocking {
                self.blocking.insert(key, annotation.text);
            } else if !is_invalid {
                self.annotations.insert(key, annotation);
            }
        }
    }

    /// Enables TLS passthrough if an Ingress uses it.
    pub(crate) fn allow_passthrough(
        &mut self,
        selection: &IngressSelection,
        controller: &NginxInstallation,
        vocabularies: &Vocabularies,
        notes: &mut Vec<String>,
    ) {
        let is_on =
            |text: &str| boolean(text) == Some(true) || ["on", "enabled"].contains(&&*text.trim().to_lowercase());
        let passes_through = |all: &BTreeMap<String, String>| {
            all.iter()
                .any(|(key, text)| vocabularies.option(key, all) == Some("tls-passthrough") && is_on(text))
        };
        if selection
            .ingresses
            .iter()
            .any(|ingress| passes_through(&ingress.annotations))
        {
            self.context["tls_passthrough"] = true.into();
            if controller.workload.is_some() && controller.switch("--enable-ssl-passthrough") != Some(true) {
                notes.push(
                    "ingress-nginx runs without --enable-ssl-passthrough and ignores ssl-passthrough, but haptic applies \
                     it. Remove the annotation to keep terminating TLS."
                        .to_owned(),
                );
            }
        }
    }

    /// Shares the Secrets and Services that annotations in other namespaces refer to. Returns whether any is new.
    pub(crate) fn share_references(
        &mut self,
        findings: &[Finding],
        controller: &NginxInstallation,
        notes: &mut Vec<String>,
    ) -> bool {
        let mut is_changed = false;
        for (kind, setting) in [("Secret", "shared_secrets"), ("Service", "shared_services")] {
            // The operator has already denied these references.
            if kind == "Secret" && controller.switch("allow-cross-namespace-resources") == Some(false) {
                continue;
            }
            let denied = findings.iter().filter(|finding| finding.reason() == NOT_PERMITTED);
            let mut names: BTreeSet<_> = items(&self.context[setting])
                .iter()
                .filter_map(Value::as_str)
                .map(str::to_owned)
                .collect();
            let before = names.len();
            names.extend(denied.filter_map(|finding| referenced(finding, kind)));
            if names.len() > before {
                self.context[setting] = json!(names);
                notes.extend((before == 0).then(|| format!("Review {setting}: every namespace may use its {kind}s.")));
                is_changed = true;
            }
        }
        is_changed
    }

    /// Adds the settings with which namespaces keep their shared hosts and their private destinations.
    pub(crate) fn keep_traffic(&mut self, values: &Value, notes: &mut Vec<String>) {
        for (setting, lists) in values.as_object().into_iter().flatten() {
            for (key, list) in lists.as_object().into_iter().flatten() {
                self.context[setting][key] = list.clone();
            }

            let note = if setting == "shared_hosts" {
                "several namespaces use the hosts in shared_hosts, and can take each other's paths; remove those that you do not trust"
            } else {
                "external_names allows the private addresses and the names in URLs and ExternalNames; remove the public names, and what tenants must not reach"
            };
            notes.push(note.to_owned());
        }
    }

    pub(crate) fn context_without_annotations(&self) -> Value {
        self.context.clone()
    }

    /// Returns `extraContext`.
    pub(crate) fn context(&self) -> Value {
        let mut context = self.context.clone();
        if !self.annotations.is_empty() {
            context["default_annotations"] = self.annotation_texts();
        }
        context
    }

    /// Returns the chart values, followed by the entries of `others`.
    pub(crate) fn chart_values(&self, vocabularies: &Vocabularies, others: Value) -> Value {
        let mut values = json!({ "libraries": vocabularies.libraries() });
        for (name, value) in self.context().as_object().into_iter().flatten() {
            if name == "tcp_services" {
                values["haproxy"]["tcpServices"] = form::chart_tcp_services(value);
            } else {
                values["config"]["extraContext"][name] = value.clone();
            }
        }
        for value in &self.shutdown {
            values["haproxy"][value.name] = value.seconds.into();
        }
        for (key, text) in &self.blocking {
            values["config"]["extraContext"]["default_annotations"][key] = text.as_str().into();
        }
        for (name, value) in others.as_object().into_iter().flatten() {
            values[name] = value.clone();
        }
        values
    }

    fn annotation_texts(&self) -> Value {
        self.annotations
            .iter()
            .map(|(key, annotation)| (key.clone(), annotation.text.clone()))
            .collect()
    }

    /// Stores a converted value in the targets of its row. `Null` sets nothing.
    fn apply(
        &mut self,
        row: &SettingRow,
        key: &str,
        value: Value,
        schemas: &Map<String, Value>,
        vocabularies: &Vocabularies,
    ) -> Result<KeyReport, String> {
        let mut report = KeyReport::new(key, row.class, row.note.clone());
        if value.is_null() {
            return Ok(report);
        }
        for path in &row.settings {
            let mut context = self.context.clone();
            let slot = path.split('.').fold(&mut context, |parent, name| &mut parent[name]);
            // Where two keys set one limit, the larger value wins.
            if slot.as_u64() <= value.as_u64() {
                slot.clone_from(&value);
            }
            let errors = haptic_api::settings::check(schemas, context.as_object().expect("the context is an object"));
            if let Some(error) = errors.first() {
                return Err(format!(
                    "haptic rejects the value: {}",
                    error.message.trim_start_matches("spec.")
                ));
            }
            self.context = context;
            report.values.push(if path == "tcp_services" {
                "haproxy.tcpServices".to_owned()
            } else {
                path.clone()
            });
        }
        if let (Some(name), Value::String(text)) = (&row.annotation, value) {
            let name = if name == "same" {
                key.trim_start_matches("global-")
            } else {
                name
            };
            let prefix = vocabularies
                .nginx_prefix()
                .filter(|_| !name.contains('/'))
                .unwrap_or_default();
            let target = format!("{prefix}{name}");
            let classed = vocabularies.classify(&target, &[(target.clone(), text.clone())].into());
            if let Some(classed) = classed.filter(|classed| classed.class > report.class) {
                report.class = classed.class;
                report.detail = classed.detail;
            }
            if matches!(report.class, SupportClass::Supported | SupportClass::Approximated) {
                report.values.push(format!("default_annotations[{target}]"));
                let empty = DefaultAnnotation {
                    text: String::new(),
                    sources: Vec::new(),
                };
                let annotation = self.annotations.entry(target).or_insert(empty);
                // Several keys can add to one list.
                if annotation.text != text {
                    let separator = if annotation.text.is_empty() { "" } else { "," };
                    annotation.text = format!("{}{separator}{text}", annotation.text);
                }
                annotation.sources.push(key.to_owned());
            }
        }
        Ok(report)
    }
}

// === impl SettingRow ===

impl SettingRow {
    fn has(&self, key: &str) -> bool {
        self.keys.iter().any(|pattern| match pattern.split_once('*') {
            Some((start, end)) => key.starts_with(start) && key.ends_with(end),
            None => pattern == key,
        })
    }

    fn is_same(&self, text: &str) -> bool {
        self.same
            .iter()
            .any(|same| same == text || (boolean(same).is_some() && boolean(same) == boolean(text)))
    }
}

// === impl SettingsTable ===

impl SettingsTable {
    pub(crate) fn haproxy() -> Self {
        Self::new(include_str!("settings/haproxy.yaml"))
    }

    fn nginx() -> Self {
        Self::new(include_str!("settings/table.yaml"))
    }

    fn new(yaml: &str) -> Self {
        let libraries = ["base", "ssl", "tcp", "ingress-nginx"]
            .into_iter()
            .filter_map(BundledLibrary::find);
        let schemas = libraries.filter_map(|library| {
            library.object().value()["spec"]["extraContextSchema"]
                .as_object()
                .cloned()
        });
        Self {
            rows: table(yaml),
            schemas: schemas.flatten().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_of_the_table_has_one_reachable_row_with_existing_targets() {
        [SettingsTable::nginx(), SettingsTable::haproxy()]
            .into_iter()
            .for_each(check);
    }

    fn check(SettingsTable { rows: table, schemas }: SettingsTable) {
        let read_keys = |library: &str, vocabulary: &str| {
            let manifest = BundledLibrary::find(library)
                .expect("the library is bundled")
                .object()
                .value();
            manifest["spec"]["extraContext"]["annotation_vocabularies"][vocabulary]["keys"].clone()
        };
        let native = read_keys("annotations", "haptic");
        let nginx = read_keys("ingress-nginx", "ingress-nginx");
        for (index, row) in table.iter().enumerate() {
            for key in &row.keys {
                assert_eq!(
                    table.iter().position(|other| other.has(key)),
                    Some(index),
                    "{key} is hidden"
                );
                assert!(
                    row.class == SupportClass::Supported || row.note.is_some(),
                    "{key} has no note"
                );
                for path in &row.settings {
                    let exists = |name| schemas.contains_key(name) || name == "annotation_vocabularies";
                    assert!(path.split('.').next().is_some_and(exists), "{key}: {path}");
                }
                let entry = row
                    .annotation
                    .as_deref()
                    .map(|name| match name.strip_prefix("haptic.rs/") {
                        Some(name) => &native[name],
                        None if name == "same" => &nginx[key.trim_start_matches("global-")],
                        None => &nginx[name],
                    });
                assert!(entry.is_none_or(Value::is_object), "{key} names no annotation");
            }
        }
    }
}
