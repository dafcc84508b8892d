//! Translates the ConfigMap and the flags of a controller into chart values, by the tables in `settings/`.

mod converted;
mod defaults;
mod form;
mod log_format;
mod shutdown;
mod table;
mod tcp_services;

use std::collections::{BTreeMap, BTreeSet};

use haptic_model::Finding;
use haptic_util::json::items;
use serde_json::{Map, Value, json};

pub(crate) use self::table::SettingsTable;
use self::{converted::Converted, defaults::DefaultAnnotations, shutdown::ShutdownValue, table::SettingRow};
use super::{
    controller::NginxInstallation,
    findings::{NOT_PERMITTED, referenced},
    firewall,
    input::{MigrationInput, boolean},
    render::PreviewRenderer,
    selection::IngressSelection,
    vocabulary::{KeyReport, SupportClass, Vocabularies},
};

/// The value of `max_header_bytes` with which a Service's error page may have 50 KB.
const ERROR_PAGE_HEADER_BYTES: u64 = 48 << 10;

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
    annotations: DefaultAnnotations,
    /// The chart values that are not in `extraContext`.
    chart: Value,
    /// The keys whose HAProxy directives are in the chart values, with their texts.
    snippets: BTreeMap<String, String>,
    shutdown: Vec<ShutdownValue>,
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
            annotations: DefaultAnnotations::default(),
            chart: json!({}),
            snippets: BTreeMap::new(),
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
        settings.keep_backend_tls();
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

    /// Keeps TLS 1.2 for backends, to which `ssl-protocols` does not apply.
    fn keep_backend_tls(&mut self) {
        if self.context["minimum_tls_version"] == "TLSv1.3" {
            self.chart["config"]["templateSnippets"]["global/60-backend-tls"]["template"] =
                "ssl-default-server-options ssl-min-ver TLSv1.2\n".into();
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
        let mut report = if text.is_empty() || row.is_same(text) {
            KeyReport::new(key, SupportClass::Supported, None)
        } else {
            let converted = row.form.convert(text, controller, input);
            let applied = converted.and_then(|converted| self.apply(row, key, converted, &table.schemas, vocabularies));
            applied.unwrap_or_else(|reason| KeyReport::new(key, SupportClass::Unsupported, Some(reason)))
        };
        if row.snippet.is_some() && !report.values.is_empty() {
            self.snippets.insert(key.to_owned(), text.to_owned());
        }
        report.affects = row.affects;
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
        self.annotations.add(target, text, source, None);
    }

    /// Returns the text of a default annotation in the chart values.
    pub(crate) fn default_text(&self, key: &str) -> Option<String> {
        self.annotations.text(key)
    }

    /// Returns whether the chart values have the HAProxy directives of a key.
    pub(crate) fn has_snippet(&self, key: &str, text: &str) -> bool {
        self.snippets.get(key).is_some_and(|own| own == text.trim())
    }

    /// Removes the default annotations that haptic rejects, and marks their settings as unsupported.
    pub(crate) fn validate(
        &mut self,
        preview: &mut PreviewRenderer,
        vocabularies: &Vocabularies,
    ) -> anyhow::Result<()> {
        self.annotations
            .validate(preview, &self.context, &mut self.reports, vocabularies)
    }

    /// Declares the firewall agent, and makes it the default if ModSecurity protects all Ingresses.
    pub(crate) fn add_firewall(&mut self, address: &str, selection: &IngressSelection, controller: &NginxInstallation) {
        let selected = selection
            .ingresses
            .iter()
            .filter_map(|ingress| ingress.annotations.get(firewall::KEY));
        let mut applications: BTreeSet<_> = selected
            .map(|name| name.trim())
            .filter(|name| !name.is_empty())
            .collect();

        let global = self
            .reports
            .iter_mut()
            .find(|report| report.key == firewall::GLOBAL_KEY);
        if let Some(report) = global.filter(|_| firewall::may_block(controller, None)) {
            applications.insert(firewall::DEFAULT_APPLICATION);
            report.values.push(format!("default_annotations[{}]", firewall::KEY));
            self.annotations.add(
                firewall::KEY.to_owned(),
                firewall::DEFAULT_APPLICATION,
                &report.key,
                None,
            );
        }
        if !applications.is_empty() {
            self.context["firewall_agents"]["firewall"] = json!({ "address": address, "applications": applications });
        }
    }

    /// Enlarges HAProxy's buffers if a Service has error pages, each of which must fit into one.
    pub(crate) fn fit_error_pages(&mut self, selection: &IngressSelection, controller: &NginxInstallation) {
        let is_key = |key: &String| key.ends_with("custom-http-errors");
        let mut own_keys = selection
            .ingresses
            .iter()
            .flat_map(|ingress| ingress.annotations.keys());
        let is_used = controller.get("custom-http-errors").is_some() || own_keys.any(is_key);
        if is_used && self.context["max_header_bytes"].as_u64() < Some(ERROR_PAGE_HEADER_BYTES) {
            self.context["max_header_bytes"] = ERROR_PAGE_HEADER_BYTES.into();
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
                let known = items(&self.context[setting][key]).iter().chain(items(list));
                let all: BTreeSet<_> = known.filter_map(Value::as_str).map(str::to_owned).collect();
                self.context[setting][key] = json!(all);
            }

            let note = if setting == "shared_hosts" {
                "several namespaces use the hosts in shared_hosts, and can take each other's paths; remove those that you do not trust"
            } else {
                "external_names allows the private addresses and the names in URLs and ExternalNames; remove the public names, and what tenants must not reach"
            };
            if !notes.iter().any(|known| known == note) {
                notes.push(note.to_owned());
            }
        }
    }

    /// Allows the ExternalNames that lead into other namespaces, if there are any. Returns whether that is new.
    pub(crate) fn allow_external_names(&mut self, findings: &[Finding], notes: &mut Vec<String>) -> bool {
        let is_needed = findings.iter().any(|finding| finding.has_detail("OtherNamespace"));
        if !is_needed || self.context["external_names"]["cross_namespace"] == true {
            return false;
        }

        self.context["external_names"]["cross_namespace"] = true.into();
        let note = "external_names.cross_namespace lets every namespace reach the Services of all others, \
            because an ExternalName does";
        notes.push(note.to_owned());
        true
    }

    /// Returns `extraContext`.
    pub(crate) fn context(&self) -> Value {
        let mut context = self.context.clone();
        for (key, text) in self.annotations.valid_texts() {
            context["default_annotations"][key] = text.into();
        }
        context
    }

    /// Returns the chart values, followed by the entries of `others`.
    pub(crate) fn chart_values(&self, vocabularies: &Vocabularies, others: Value) -> Value {
        let mut values = json!({ "libraries": vocabularies.libraries() });
        merge(&mut values, &self.chart);
        for (name, value) in self.context().as_object().into_iter().flatten() {
            if name == "tcp_services" {
                values["haproxy"]["tcpServices"] = tcp_services::chart_value(value);
            } else {
                values["config"]["extraContext"][name] = value.clone();
            }
        }
        for value in &self.shutdown {
            values["haproxy"][value.name] = value.seconds.into();
        }
        for (key, text) in &self.annotations.blocking {
            values["config"]["extraContext"]["default_annotations"][key] = text.as_str().into();
        }
        for (name, value) in others.as_object().into_iter().flatten() {
            values[name] = value.clone();
        }
        values
    }

    /// Stores a converted value in the targets of its row. `Null` sets nothing.
    fn apply(
        &mut self,
        row: &SettingRow,
        key: &str,
        Converted { value, skipped }: Converted,
        schemas: &Map<String, Value>,
        vocabularies: &Vocabularies,
    ) -> Result<KeyReport, String> {
        let mut report = KeyReport::new(key, row.class, row.note.clone());
        if !value.is_null() {
            for path in &row.settings {
                self.set(path, &value, schemas)?;
                report.values.push(path.replace("tcp_services", "haproxy.tcpServices"));
            }
            if let Some(path) = &row.chart {
                slot(&mut self.chart, path).clone_from(&value);
                report.values.push(path.clone());
            }
            if let Some(snippet) = &row.snippet {
                let template = snippet.template.as_deref().or(value.as_str());
                self.chart["config"]["templateSnippets"][&snippet.name]["template"] = template.into();
                report.values.push(format!("templateSnippets[{}]", snippet.name));
            }
            if let (Some(name), Some(text)) = (&row.annotation, value.as_str()) {
                self.add_annotation(name, text, row, &mut report, vocabularies);
            }
        }

        if !skipped.is_empty() {
            report.class = report.class.max(row.form.class_of_skipped());
            report.detail = Some(skipped.join(" "));
        }
        Ok(report)
    }

    /// Sets a path of `extraContext`, unless the libraries reject the value.
    fn set(&mut self, path: &str, value: &Value, schemas: &Map<String, Value>) -> Result<(), String> {
        let mut context = self.context.clone();
        let slot = slot(&mut context, path);
        // Where two keys set one limit, the larger value wins.
        if slot.as_u64() <= value.as_u64() {
            merge(slot, value);
        }

        let errors = haptic_api::settings::check(schemas, context.as_object().expect("the context is an object"));
        if let Some(error) = errors.first() {
            return Err(format!(
                "haptic rejects the value: {}",
                error.message.trim_start_matches("spec.")
            ));
        }
        self.context = context;
        Ok(())
    }

    fn add_annotation(
        &mut self,
        name: &str,
        text: &str,
        row: &SettingRow,
        report: &mut KeyReport,
        vocabularies: &Vocabularies,
    ) {
        let name = if name == "same" {
            report.key.trim_start_matches("global-")
        } else {
            name
        };
        let prefix = vocabularies.nginx_prefix().filter(|_| !name.contains('/'));
        let target = format!("{}{name}", prefix.unwrap_or_default());

        let classed = vocabularies.classify(&target, &[(target.clone(), text.to_owned())].into());
        if let Some(classed) = classed.filter(|classed| classed.class > report.class) {
            report.class = classed.class;
            report.detail = classed.detail;
        }
        if matches!(report.class, SupportClass::Supported | SupportClass::Approximated) {
            report.values.push(format!("default_annotations[{target}]"));
            self.annotations.add(target, text, &report.key, row.separator);
        }
    }
}

fn slot<'a>(root: &'a mut Value, path: &str) -> &'a mut Value {
    path.split('.').fold(root, |parent, name| &mut parent[name])
}

/// Sets the fields of an object, or else the whole value.
fn merge(target: &mut Value, value: &Value) {
    match (target.as_object_mut(), value.as_object()) {
        (Some(fields), Some(added)) => fields.extend(added.clone()),
        _ => target.clone_from(value),
    }
}
