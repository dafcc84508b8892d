//! Everything that is known about a module: its type, its own description and its filters.

use std::fmt::Write as _;

use haptic_api::PluginRequest;
use haptic_command::{failure::NegativeResult, plugin_host};
use haptic_model::traits::Contract;
use haptic_plugin_host::{Inspection, PluginHost, PluginSettings, printable};
use haptic_plugin_metadata::{Metadata, Schema, call_limits, printable_text};
use serde::Serialize;
use serde_json::{Value, json};

use crate::module;

const MAX_LINE_BYTES: usize = 2048;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ModuleReport {
    #[serde(flatten)]
    pub(crate) inspection: Inspection,
    pub(crate) metadata: Metadata,
    /// The filters that it declares with its example config.
    filters: Vec<Filter>,
    /// The reason that they are not known.
    #[serde(skip_serializing_if = "Option::is_none")]
    filters_error: Option<String>,
}

#[derive(Serialize)]
struct Filter {
    name: String,
    doc: String,
}

/// Lines with a title in the first column.
#[derive(Default)]
struct Table(String);

// === impl ModuleReport ===

impl ModuleReport {
    /// Describes a component. `label` names it in the error if it is not one. Only filters run, in the sandbox.
    pub(crate) fn new(label: &str, bytes: &[u8]) -> anyhow::Result<Self> {
        let metadata = module::metadata(label, bytes)?;
        let host = plugin_host::create()?;
        module::announce_compilation(&host, bytes);
        let inspection = host
            .inspect(bytes)
            .map_err(|reason| NegativeResult::new(format!("{label} is not a plugin: {reason}")))?;

        let mut report = Self {
            inspection,
            metadata,
            filters: Vec::new(),
            filters_error: None,
        };
        if report.inspection.contracts.contains(&Contract::TemplateFilter) {
            report.add_filters(&host, bytes);
        }
        Ok(report)
    }

    fn add_filters(&mut self, host: &PluginHost, bytes: &[u8]) {
        // A module that states no limits may still be an interpreter.
        let ceiling = haptic_api::PluginLimitCeiling::default();
        let generous = haptic_api::PluginLimits {
            timeout: Some(ceiling.timeout),
            memory: Some(ceiling.memory),
            output_bytes: Some(ceiling.output_bytes),
        };
        let settings = PluginSettings {
            config: Value::Object(self.metadata.manifest.config.clone()),
            limits: call_limits(generous),
            ..PluginSettings::default()
        };

        match host.load("inspected", bytes, None, &settings) {
            Ok(plugin) => self.filters.extend(plugin.filters().iter().map(|filter| Filter {
                name: filter.name.clone(),
                doc: printable_text(&filter.doc),
            })),
            Err(error) => self.filters_error = Some(error.reason.to_string()),
        }
    }

    pub(crate) fn loads(&self) -> bool {
        self.inspection.refused_imports.is_empty() && self.inspection.generation.is_some()
    }

    /// Returns one fact in each line, and then the README.
    pub(crate) fn text(&self) -> String {
        let mut table = Table::default();
        self.add_identity(&mut table);
        self.add_needs(&mut table);
        self.add_interface(&mut table);
        table.add_all("imports", &self.inspection.imports);
        table.add_all("refused", &self.inspection.refused_imports);

        match &self.metadata.readme {
            Some(readme) => format!("{}\n{}\n", table.0, indented(readme)),
            None => table.0,
        }
    }

    fn add_identity(&self, table: &mut Table) {
        let Self {
            inspection, metadata, ..
        } = self;
        table.add_all("description", &metadata.description);
        table.add_all("version", &metadata.version);
        table.add_all("license", &metadata.license);
        table.add_all("source", &metadata.source);
        table.add("size", format!("{} bytes", inspection.size));
        table.add("sha256", inspection.sha256.to_string());

        let generation = inspection.generation.as_deref();
        table.add(
            "generation",
            generation.unwrap_or("none: it exports no haptic:plugin contract"),
        );
        table.add("contracts", haptic_util::join(&inspection.contracts, ", "));
        if inspection.pure {
            table.add("pure", "yes: it imports only haptic:plugin/*");
        } else {
            table.add("pure", "no: it imports WASI");
        }
    }

    fn add_needs(&self, table: &mut Table) {
        let manifest = &self.metadata.manifest;
        table.add_fields("limit", &json!(manifest.limits), &Value::Null);
        if manifest.routes.is_some() {
            table.add("reads", "the route list");
        }
        if self.metadata.config_view {
            table.add("reads", "the view of haproxy.cfg");
        }

        if let Some(request) = &manifest.request {
            let mut request = json!(request);
            let default = json!(PluginRequest::default());
            table.add_fields("grant", &request["grants"].take(), &default["grants"]);
            table.add_fields("request", &request, &default);
        }
    }

    fn add_interface(&self, table: &mut Table) {
        let metadata = &self.metadata;
        table.add_all("config", metadata.config_schema.iter().flat_map(Schema::describe));
        table.add_all("settings", metadata.settings_schema.iter().flat_map(Schema::describe));
        if !metadata.manifest.config.is_empty() {
            table.add("example", json!({ "config": metadata.manifest.config }).to_string());
        }

        for rule in &metadata.manifest.rules {
            table.add("rule", format!("{}: {}", rule.name, rule.description));
        }
        for filter in &self.filters {
            table.add("filter", format!("{}: {}", filter.name, filter.doc));
        }
        table.add_all(
            "filter",
            self.filters_error
                .iter()
                .map(|error| format!("unknown, because {error}")),
        );
    }
}

/// Keeps a README from passing for a line of the table.
fn indented(text: &str) -> String {
    let lines = text.lines().map(|line| format!("    {line}").trim_end().to_owned());
    haptic_util::join(lines, "\n")
}

// === impl Table ===

impl Table {
    fn add(&mut self, title: &str, text: impl AsRef<str>) {
        let _ = writeln!(self.0, "{title:<11} {}", printable(text.as_ref(), MAX_LINE_BYTES));
    }

    fn add_all(&mut self, title: &str, texts: impl IntoIterator<Item = impl AsRef<str>>) {
        for text in texts {
            self.add(title, text);
        }
    }

    /// Adds each field that differs from its default, and each item of a list separately.
    fn add_fields(&mut self, title: &str, fields: &Value, defaults: &Value) {
        for (name, value) in fields.as_object().into_iter().flatten() {
            if value.is_null() || *value == defaults[name] {
                continue;
            }
            for item in value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice) {
                let text = item.as_str().map_or_else(|| item.to_string(), str::to_owned);
                self.add(title, format!("{name}: {text}"));
            }
        }
    }
}
