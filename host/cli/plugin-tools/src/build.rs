//! `haptic plugin build`, which builds the component named in `plugin.yaml`.

mod cel;
mod go;
mod javascript;
mod python;
mod rust;
mod tool;
mod world;

use std::{path::PathBuf, process::ExitCode};

use anyhow::{Context as _, bail, ensure};
use clap::{Args, ValueEnum};
use haptic_api::PluginModule;
use haptic_command::{
    exit,
    failure::{self, NegativeResult},
    output::{self, OutputOption},
};
use haptic_plugin_testing::manifest::{Language, MANIFEST};
use serde::Serialize;
use serde_json::json;

use crate::{
    describe, module, project::ProjectDirectory, report::ModuleReport, snippet::PluginManifestSnippet, tools_dir,
};

#[derive(Args, Debug)]
pub struct BuildOptions {
    /// Project directory, containing plugin.yaml
    #[arg(default_value = ".")]
    dir: PathBuf,
    /// Build a component that imports only haptic's own interfaces, like `pure: true` in plugin.yaml
    #[arg(long)]
    pure: bool,
    /// Keep the line numbers of a Rust plugin, for its backtraces; the module is several times larger
    #[arg(long)]
    debug: bool,
    #[command(flatten)]
    output: OutputOption,
}

#[derive(Args, Debug)]
pub struct ToolchainOptions {
    /// Languages to install tools for
    #[arg(value_enum, default_values_t = [Toolchain::Python, Toolchain::JavaScript])]
    languages: Vec<Toolchain>,
    #[command(flatten)]
    output: OutputOption,
}

/// A language whose build tools haptic installs.
#[derive(Clone, Copy, Debug, Serialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
enum Toolchain {
    Python,
    #[value(name = "javascript")]
    JavaScript,
}

/// The result of a build.
enum BuildOutcome {
    Built(Vec<u8>),
    /// Compilation failed, and the compiler has printed its errors.
    CompileFailed,
}

// === impl BuildOptions ===

impl BuildOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let mut project = ProjectDirectory::open(&self.dir)?;
        project.manifest.pure |= self.pure;
        let manifest = &project.manifest;
        let dir = project
            .dir
            .canonicalize()
            .with_context(|| format!("resolving {}", project.dir.display()))?;
        let path = dir.join(manifest.module());

        ensure!(
            !self.debug || manifest.language == Language::Rust,
            "only Rust writes line numbers into a module; remove --debug"
        );
        let pure = manifest.pure;
        let grants = manifest.request.clone().unwrap_or_default().grants;
        if grants.clock || grants.random {
            ensure!(
                manifest.language != Language::Python,
                "Python plugins have no clock and no random numbers; remove these grants from {MANIFEST}"
            );
            ensure!(
                !pure,
                "the grants `clock` and `random` need WASI; set `pure: false` in {MANIFEST}"
            );
        }
        let outcome = match manifest.language {
            Language::Rust => rust::build(&dir, pure, self.debug)?,
            Language::Python => python::build(&dir, &tools()?)?,
            Language::Go => go::build(&dir)?,
            Language::JavaScript => javascript::build(&dir, &tools()?, &grants, pure)?,
            Language::Cel => BuildOutcome::Built(cel::build(&project)?),
            Language::Other => BuildOutcome::Built(module::read_without_warning(&path)?),
        };
        let BuildOutcome::Built(bytes) = outcome else {
            bail!(NegativeResult::new(format!(
                "failed to build {}; see the errors above",
                manifest.name
            )));
        };

        let bytes = describe::embed(&project, &bytes)?;
        let report = ModuleReport::new("the built module", &bytes)?;
        if report.inspection.contracts.is_empty() {
            bail!(NegativeResult::new(
                "the built component exports no haptic:plugin contract; export at least one"
            ));
        }
        module::write(&path, &bytes)?;
        let path = path
            .canonicalize()
            .with_context(|| format!("resolving {}", path.display()))?;
        let path = path.display().to_string();
        output::print_error(&format!("built {path}"));
        let result = json!({ "path": path });
        let module = PluginModule {
            file: Some(haptic_api::FileModule { path }),
            ..PluginModule::default()
        };
        let snippet = PluginManifestSnippet {
            name: &manifest.name,
            report: &report,
            module,
            cosign_key: None,
        };
        snippet.print(self.output, "", result)?;
        Ok(ExitCode::SUCCESS)
    }
}

// === impl ToolchainOptions ===

impl ToolchainOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let tools = tools()?;
        let mut toolchains = Vec::new();
        let mut code = ExitCode::SUCCESS;
        for language in self.languages {
            let installed = match language {
                Toolchain::Python => python::install(&tools),
                Toolchain::JavaScript => javascript::install(&tools),
            };
            match installed {
                Ok(dir) => {
                    output::print_error(&format!("ready: {}", dir.display()));
                    toolchains.push(json!({ "language": language, "directory": dir.display().to_string() }));
                }
                Err(error) => {
                    let error = failure::without_repeats(&format!("{error:#}"));
                    output::print_error(&format!("error: {error}"));
                    toolchains.push(json!({ "language": language, "error": error }));
                    code = ExitCode::from(exit::FAILED);
                }
            }
        }
        if self.output.is_json() {
            output::print_json(&json!({ "toolchains": toolchains }))?;
        }
        Ok(code)
    }
}

/// Returns the directory for build tools.
fn tools() -> anyhow::Result<PathBuf> {
    tools_dir().context("no home directory to install build tools in; set HAPTIC_CACHE to a directory")
}
