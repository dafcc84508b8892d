//! `haptic plugin pull`, which fetches and verifies a published module.

use std::{path::PathBuf, process::ExitCode};

use anyhow::{Context as _, bail};
use clap::Args;
use haptic_api::{FileModule, OciModule, PluginModule};
use haptic_command::{
    failure::NegativeResult,
    output::{self, OutputOption},
};
use haptic_plugin_testing::manifest::check_name;
use haptic_util::AtomicFile;
use serde_json::json;

use crate::{
    login,
    report::ModuleReport,
    snippet::PluginManifestSnippet,
    source::{Module, ModuleOrigin, Verification},
};

#[derive(Args, Debug)]
#[command(after_help = login::HELP)]
pub struct PullOptions {
    /// OCI reference, e.g. ghcr.io/acme/my-check:1.0.0, or the name of a built-in plugin
    plugin: String,
    /// File to write the module to [default: ./NAME.wasm]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten)]
    verification: Verification,
    #[command(flatten)]
    output: OutputOption,
}

// === impl PullOptions ===

impl PullOptions {
    pub(crate) async fn run(self) -> anyhow::Result<ExitCode> {
        let Self {
            plugin,
            out,
            verification,
            output: format,
        } = self;
        let Module { name, bytes, origin } = Module::open(&plugin, &verification).await?;
        let path = out.unwrap_or_else(|| format!("{name}.wasm").into());
        let mut report = ModuleReport::new(&plugin, &bytes)?;
        origin.complete(&mut report.metadata)?;
        let (module, cosign_key) = match origin {
            ModuleOrigin::Image { image, cosign_key, .. } => {
                let oci = OciModule {
                    image: image.to_string(),
                    pull_secret: None,
                };
                (
                    PluginModule {
                        oci: Some(oci),
                        ..PluginModule::default()
                    },
                    cosign_key,
                )
            }
            ModuleOrigin::BuiltIn => {
                let absolute = std::path::absolute(&path).with_context(|| format!("resolving {}", path.display()))?;
                let file = FileModule {
                    path: absolute.display().to_string(),
                };
                (
                    PluginModule {
                        file: Some(file),
                        ..PluginModule::default()
                    },
                    None,
                )
            }
            ModuleOrigin::Project(_) | ModuleOrigin::File => {
                bail!("{plugin} is already on this machine; specify an OCI reference or a built-in plugin")
            }
        };
        if report.inspection.contracts.is_empty() {
            bail!(NegativeResult::new(format!(
                "{plugin} exports no haptic:plugin contract; check the reference"
            )));
        }
        AtomicFile::new(&path)
            .mode(0o644)
            .write(&bytes)
            .with_context(|| format!("writing {}", path.display()))?;
        let digest = if verification.sha256.is_some() {
            "matches --sha256"
        } else {
            "not pinned (see --sha256)"
        };
        let signature = if cosign_key.is_some() {
            "verified"
        } else {
            "not checked (see --cosign-key)"
        };
        output::print_error(&format!(
            "wrote {}\n  digest     {digest}\n  signature  {signature}",
            path.display()
        ));
        // A repository name may contain `.` and `_`, which a plugin name may not.
        let name = Some(name.replace(['.', '_'], "-")).filter(|name| check_name(name).is_ok());
        let name = name.unwrap_or_else(|| "plugin".to_owned());
        let heading = report.metadata.manifest.request.as_ref().map_or(
            "",
            |_| "# The grants are those that the publisher asks for. Review them.\n",
        );
        let result = json!({ "path": path.display().to_string(), "signatureVerified": cosign_key.is_some() });
        PluginManifestSnippet {
            name: &name,
            report: &report,
            module,
            cosign_key,
        }
        .print(format, heading, result)?;
        Ok(ExitCode::SUCCESS)
    }
}
