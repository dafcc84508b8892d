//! `haptic plugin build`, which builds the component named in `plugin.yaml`.

mod go;
mod javascript;
mod python;
mod rust;
mod tool;

use std::{
    fs,
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context as _, ensure};
use clap::{Args, ValueEnum};
use haptic_api::PluginModule;
use haptic_plugin_testing::manifest::{Language, MANIFEST, Manifest};
use haptic_util::AtomicFile;

use crate::{
    exit, output,
    plugin::{self, snippet::Snippet, tools_dir},
};

#[derive(Args, Debug)]
pub(crate) struct BuildOptions {
    /// Project directory, containing plugin.yaml
    #[arg(default_value = ".")]
    dir: PathBuf,
    /// Build a component that imports only haptic's own interfaces, like `pure: true` in plugin.yaml
    #[arg(long)]
    pure: bool,
}

#[derive(Args, Debug)]
pub(crate) struct ToolchainOptions {
    /// Languages to install tools for
    #[arg(value_enum, default_values_t = [Toolchain::Python, Toolchain::JavaScript])]
    languages: Vec<Toolchain>,
}

/// A language whose build tools haptic installs.
#[derive(Clone, Copy, Debug, ValueEnum)]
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
        let Project { dir, manifest } = Project::open(&self.dir)?;
        let pure = self.pure || manifest.pure;
        let grants = manifest.request.clone().unwrap_or_default().grants;
        if grants.clock || grants.random {
            ensure!(
                manifest.language != Language::Python,
                "Python plugins have no clock and no random numbers; remove these grants from {MANIFEST}"
            );
            ensure!(!pure, "the grants `clock` and `random` need WASI; set `pure: false` in {MANIFEST}");
        }
        let outcome = match manifest.language {
            Language::Rust => rust::build(&dir, pure)?,
            Language::Python => python::build(&dir, &tools()?)?,
            Language::Go => go::build(&dir)?,
            Language::JavaScript => javascript::build(&dir, &tools()?, &grants)?,
        };
        let BuildOutcome::Built(bytes) = outcome else {
            output::print_error(&format!("error: failed to build {}; see the errors above", manifest.name));
            return Ok(ExitCode::from(exit::CHECK_FAILED));
        };
        let path = dir.join(manifest.module());
        let host = plugin::host()?;
        let inspection = match host.inspect(&bytes) {
            Ok(inspection) if inspection.contracts.is_empty() => {
                output::print_error(
                    "error: the built component exports no haptic:plugin contract; export at least one",
                );
                return Ok(ExitCode::from(exit::CHECK_FAILED));
            }
            Ok(inspection) => inspection,
            Err(reason) => {
                output::print_error(&format!("error: the built module is not a plugin: {reason}"));
                return Ok(ExitCode::from(exit::CHECK_FAILED));
            }
        };
        write(&path, &bytes)?;
        let path = path.canonicalize().with_context(|| format!("resolving {}", path.display()))?;
        let file = haptic_api::FileModule { path: path.display().to_string() };
        let module = PluginModule { file: Some(file), ..PluginModule::default() };
        output::print_error(&format!("built {}", path.display()));
        output::print(&Snippet { manifest: &manifest, inspection: &inspection, module, cosign_key: None }.text()?);
        Ok(ExitCode::SUCCESS)
    }
}

// === impl ToolchainOptions ===

impl ToolchainOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let tools = tools()?;
        for language in self.languages {
            let install_dir = match language {
                Toolchain::Python => python::install(&tools)?,
                Toolchain::JavaScript => javascript::install(&tools)?,
            };
            output::print_error(&format!("ready: {}", install_dir.display()));
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// A project without its cases, which `build` and `push` do not need.
pub(crate) struct Project {
    /// An absolute path.
    pub(crate) dir: PathBuf,
    pub(crate) manifest: Manifest,
}

// === impl Project ===

impl Project {
    pub(crate) fn open(dir: &Path) -> anyhow::Result<Self> {
        let manifest = Manifest::read(dir)?.with_context(|| {
            format!(
                "{} contains no {MANIFEST}; specify a project directory, or create one with `haptic plugin new`",
                dir.display()
            )
        })?;
        let directory = dir.canonicalize().with_context(|| format!("resolving {}", dir.display()))?;
        Ok(Self { dir: directory, manifest })
    }
}

/// Returns the directory for build tools.
fn tools() -> anyhow::Result<PathBuf> {
    tools_dir().context("no home directory to install build tools in; set HAPTIC_CACHE to a directory")
}

/// Writes a file atomically.
fn write(path: &Path, bytes: &[u8]) -> anyhow::Result<()> {
    let dir = path.parent().expect("the module path is inside the project");
    fs::create_dir_all(dir).with_context(|| format!("creating {}", dir.display()))?;
    AtomicFile::new(path).mode(0o644).write(bytes).with_context(|| format!("writing {}", path.display()))
}
