//! The HAProxyPlugin manifest that `build`, `push` and `pull` print.

use std::{collections::BTreeMap, fmt::Write as _};

use anyhow::Context as _;
use haptic_api::{HAProxyPlugin, HAProxyPluginSpec, PluginLimits, PluginModule, RouteListVersion};
use haptic_command::output::{self, OutputOption};
use haptic_model::traits::Contract;
use haptic_plugin_host::Inspection;
use haptic_plugin_testing::manifest::{Language, Manifest, ManifestLimits, ManifestRequest};
use serde_json::{Value, json};

/// A component and the source from which the controller loads it.
pub(crate) struct PluginManifestSnippet<'a> {
    pub(crate) manifest: &'a Manifest,
    pub(crate) inspection: &'a Inspection,
    pub(crate) module: PluginModule,
    pub(crate) cosign_key: Option<String>,
}

/// The annotation of an image with the parts of `plugin.yaml` that a request handler or a validator of routes needs.
const NEEDS: &str = "rs.haptic.plugin.needs";

/// Returns the annotations for the image of a project.
pub(crate) fn manifest_annotations(manifest: &Manifest) -> BTreeMap<String, String> {
    let Manifest {
        request,
        limits,
        routes,
        ..
    } = manifest;
    if request.is_none() && routes.is_none() {
        return BTreeMap::new();
    }
    let mut needs = json!({ "request": request, "limits": limits });
    if routes.is_some() {
        needs["routes"] = json!(routes);
    }
    BTreeMap::from([(NEEDS.to_owned(), needs.to_string())])
}

/// Returns the manifest for a pulled image.
pub(crate) fn manifest_from_annotations(
    name: String,
    annotations: &BTreeMap<String, String>,
) -> anyhow::Result<Manifest> {
    let Some(text) = annotations.get(NEEDS) else {
        return Ok(default_manifest(name));
    };
    let read = || {
        let mut needs: serde_json::Map<String, Value> = serde_json::from_str(text)?;
        let mut take = |name| needs.remove(name).unwrap_or_default();
        let request = serde_json::from_value(take("request"))?;
        let limits = serde_json::from_value(take("limits"))?;
        let routes = serde_json::from_value(take("routes"))?;
        serde_json::Result::Ok(Manifest {
            limits,
            routes,
            request,
            ..default_manifest(name)
        })
    };
    read().with_context(|| format!("reading the image's annotation {NEEDS}, which a newer haptic may have written"))
}

/// Returns the manifest for a built-in plugin. That of a request handler has its grants.
pub(crate) fn builtin_manifest(name: String) -> anyhow::Result<Manifest> {
    let text = match name.as_str() {
        "ban" => include_str!("../../../../plugins/handlers/ban/plugin.yaml"),
        "country" => include_str!("../../../../plugins/handlers/country/plugin.yaml"),
        "webhook-signature" => include_str!("../../../../plugins/handlers/webhook-signature/plugin.yaml"),
        _ => return Ok(default_manifest(name)),
    };
    serde_norway::from_str(text).with_context(|| format!("reading the manifest of the built-in plugin {name}"))
}

/// Returns the manifest for a component that has no project.
pub(crate) fn default_manifest(name: String) -> Manifest {
    Manifest {
        name,
        language: Language::Rust,
        module: None,
        config: serde_json::Map::new(),
        limits: ManifestLimits::default(),
        pure: false,
        routes: None,
        request: None,
    }
}

// === impl PluginManifestSnippet ===

impl PluginManifestSnippet<'_> {
    /// Prints the HAProxyPlugin as YAML below `heading`, or as JSON together with the fields of `result`.
    pub(crate) fn print(self, format: OutputOption, heading: &str, mut result: Value) -> anyhow::Result<()> {
        let hints = self.hints()?;
        let inspection = self.inspection;
        let object = self.object();
        if format.is_json() {
            result["module"] = json!(inspection);
            result["manifest"] = json!(object);
            return output::print_json(&result);
        }
        let object = haptic_api::yaml::write(&object).context("writing the manifest")?;
        output::print(&format!("{heading}{hints}{}\n", object.trim_end()));
        Ok(())
    }

    /// Returns YAML comments that show how a configuration uses the plugin.
    fn hints(&self) -> anyhow::Result<String> {
        let Self {
            manifest, inspection, ..
        } = self;
        let name = &manifest.name;
        let quoted = haptic_api::yaml::write(name).context("writing the name")?;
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
        let Self {
            manifest,
            inspection,
            module,
            cosign_key,
        } = self;
        let default = PluginLimits::default();
        let limits = PluginLimits {
            timeout: manifest.limits.timeout.unwrap_or(default.timeout),
            memory: manifest.limits.memory.unwrap_or(default.memory),
            output_bytes: manifest.limits.output_bytes.unwrap_or(default.output_bytes),
        };
        let is_handler = inspection.contracts.contains(&Contract::Request);
        let request = is_handler.then(|| manifest.request.as_ref().map_or_default(ManifestRequest::to_spec));
        let spec = HAProxyPluginSpec {
            module,
            sha256: Some(inspection.sha256.to_string()),
            cosign_key,
            config: manifest.config.clone(),
            limits,
            pure: manifest.pure,
            request,
            ..HAProxyPluginSpec::default()
        };
        HAProxyPlugin::new(&manifest.name, spec)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_built_in_handler_has_the_grants_of_its_project() -> anyhow::Result<()> {
        for entry in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../plugins/handlers"))? {
            let Some(project) = Manifest::read(&entry?.path())? else {
                continue;
            };
            let request = |manifest: &Manifest| manifest.request.as_ref().map(ManifestRequest::to_spec);
            assert_eq!(
                request(&builtin_manifest(project.name.clone())?),
                request(&project),
                "{}",
                project.name
            );
        }
        Ok(())
    }

    #[test]
    fn an_image_keeps_the_route_list_of_its_project() -> anyhow::Result<()> {
        let project: Manifest = serde_json::from_value(json!({ "name": "p", "language": "rust", "routes": "v1" }))?;
        assert_eq!(
            manifest_from_annotations("p".to_owned(), &manifest_annotations(&project))?,
            project
        );
        Ok(())
    }

    #[test]
    fn an_image_keeps_the_grants_and_limits_of_its_project() -> anyhow::Result<()> {
        let request = json!({ "bodyBytes": 9, "grants": { "clock": true, "secrets": ["a"] } });
        let project = json!({ "name": "p", "language": "rust", "limits": { "memory": "8Mi" }, "request": request });
        let project: Manifest = serde_json::from_value(project)?;
        assert_eq!(
            manifest_from_annotations("p".to_owned(), &manifest_annotations(&project))?,
            project
        );
        assert!(manifest_annotations(&default_manifest("p".to_owned())).is_empty());
        Ok(())
    }
}
