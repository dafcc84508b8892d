//! The HAProxyPlugin manifest that `build`, `push` and `pull` print.

use std::fmt::Write as _;

use anyhow::Context as _;
use haptic_api::{HAProxyPlugin, HAProxyPluginSpec, PluginModule, PluginRequest, RouteListVersion};
use haptic_command::output::{self, OutputOption};
use haptic_model::traits::Contract;
use serde_json::{Value, json};

use crate::report::ModuleReport;

/// A component and the source from which the controller loads it.
pub(crate) struct PluginManifestSnippet<'a> {
    pub(crate) name: &'a str,
    pub(crate) report: &'a ModuleReport,
    pub(crate) module: PluginModule,
    pub(crate) cosign_key: Option<String>,
}

// === impl PluginManifestSnippet ===

impl PluginManifestSnippet<'_> {
    /// Prints the HAProxyPlugin as YAML below `heading`, or as JSON together with the fields of `result`.
    pub(crate) fn print(self, format: OutputOption, heading: &str, mut result: Value) -> anyhow::Result<()> {
        let hints = self.hints()?;
        let report = self.report;
        let object = self.object();
        if format.is_json() {
            result["module"] = json!(report);
            result["manifest"] = json!(object);
            return output::print_json(&result);
        }
        let object = haptic_api::yaml::write(&object).context("writing the manifest")?;
        output::print(&format!("{heading}{hints}{}\n", object.trim_end()));
        Ok(())
    }

    /// Returns YAML comments that show how a configuration uses the plugin.
    fn hints(&self) -> anyhow::Result<String> {
        let name = self.name;
        let inspection = &self.report.inspection;
        let manifest = &self.report.metadata.manifest;
        let quoted = haptic_api::yaml::write(&name).context("writing the name")?;
        let quoted = quoted.trim_end();
        let contracts: Vec<String> = inspection.contracts.iter().map(ToString::to_string).collect();
        let mut text = format!(
            "# {name}: {}, {} bytes\n# sha256 {}\n# In the HAProxyTemplateConfig:\n#   plugins: [{{name: {quoted}}}]\n",
            contracts.join(", "),
            inspection.size,
            inspection.sha256
        );
        let routes = manifest.routes.map_or("", |RouteListVersion::V1| ", routes: v1");
        if manifest.routes.is_some() && !inspection.contracts.contains(&Contract::RenderedOutput) {
            output::print_error(
                "warning: `routes` in plugin.yaml is ignored, because it is for a rendered-output validator",
            );
        }
        for contract in &inspection.contracts {
            let _ = match contract {
                Contract::AuxiliaryFile => {
                    writeln!(text, "#   validators: [{{plugin: {quoted}, files: [\"general/*\"]}}]")
                }
                Contract::RenderedOutput => writeln!(text, "#   validators: [{{plugin: {quoted}{routes}}}]"),
                Contract::TemplateFilter => writeln!(text, "#   and in a template: {{{{ value | filter_name }}}}"),
                Contract::Request => writeln!(text, "#   and in a RoutePolicy: plugins: [{{name: {quoted}}}]"),
            };
        }
        Ok(text)
    }

    fn object(self) -> HAProxyPlugin {
        let inspection = &self.report.inspection;
        let manifest = &self.report.metadata.manifest;
        // The operator supplies data files. A module must not point the controller at a file or a Secret.
        let request = PluginRequest {
            data: Vec::new(),
            ..manifest.request.clone().unwrap_or_default()
        };

        let spec = HAProxyPluginSpec {
            module: self.module,
            sha256: Some(inspection.sha256.to_string()),
            cosign_key: self.cosign_key,
            config: manifest.config.clone(),
            limits: manifest.limits,
            pure: manifest.pure,
            request: inspection.contracts.contains(&Contract::Request).then_some(request),
            ..HAProxyPluginSpec::default()
        };
        HAProxyPlugin::new(self.name, spec)
    }
}
