//! Embeds a project's description in its module.

use std::{io, path::Path};

use anyhow::Context as _;
use haptic_plugin_metadata::{EmbeddedManifest, Metadata, Schema};
use haptic_plugin_testing::{manifest::ManifestRequest, read_file};

use crate::project::ProjectDirectory;

/// Returns the module with the description from `plugin.yaml`, the README and the schemas.
pub(crate) fn embed(project: &ProjectDirectory, module: &[u8]) -> anyhow::Result<Vec<u8>> {
    let ProjectDirectory { dir, manifest } = project;
    let metadata = Metadata {
        description: manifest.description.clone(),
        version: manifest.version.clone(),
        license: manifest.license.clone(),
        source: manifest.source.clone(),
        readme: read_if_present(&dir.join("README.md"))?,
        config_schema: read_schema(&dir.join("config.schema.json"))?,
        settings_schema: read_schema(&dir.join("settings.schema.json"))?,
        config_view: manifest.config_view.is_some(),
        manifest: EmbeddedManifest {
            limits: manifest.limits.into(),
            config: manifest.config.clone(),
            pure: manifest.pure,
            routes: manifest.routes,
            request: manifest.request.as_ref().map(ManifestRequest::to_spec),
            rules: manifest.rules.clone(),
        },
    };
    metadata
        .embed(module)
        .with_context(|| format!("describing the plugin {}", manifest.name))
}

fn read_schema(path: &Path) -> anyhow::Result<Option<Schema>> {
    let schema = read_if_present(path)?.map(|text| Schema::parse(text.as_bytes()));
    schema
        .transpose()
        .map_err(|error| anyhow::anyhow!("{}: {error}; correct the JSON Schema", path.display()))
}

fn read_if_present(path: &Path) -> anyhow::Result<Option<String>> {
    match read_file(path) {
        Ok(text) => Ok(Some(text.replace("\r\n", "\n"))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error).with_context(|| format!("reading {}", path.display())),
    }
}
