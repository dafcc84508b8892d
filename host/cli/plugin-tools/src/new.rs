//! `haptic plugin new`, which creates a project from a template.

mod template;

use std::{
    fs,
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context as _, bail, ensure};
use clap::{Args, ValueEnum};
use haptic_command::output::OutputOption;
use haptic_plugin_testing::manifest::check_name;
use serde_json::json;

use crate::new::template::{ProjectFile, Template};

#[derive(Args, Debug)]
pub struct NewOptions {
    /// Plugin name: lower-case letters, digits and `-`, starting with a letter
    name: String,
    /// Source language
    #[arg(long, value_enum)]
    language: NewLanguage,
    /// Initial contract of the plugin; more can be added later
    #[arg(long, value_enum, default_value_t)]
    contract: NewContract,
    /// Target directory, which must be new or empty [default: ./NAME]
    dir: Option<PathBuf>,
    #[command(flatten)]
    output: OutputOption,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum NewLanguage {
    /// Needs rustup
    Rust,
    /// Needs Python with venv
    Python,
    /// Needs Node.js with npm
    #[value(name = "javascript")]
    JavaScript,
    /// Needs Go
    Go,
    /// Rules for haproxy.cfg or routes, which need no compiler and no --contract
    Cel,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum NewContract {
    /// Validate individual rendered files, such as error pages, maps and certificates
    #[default]
    AuxiliaryFile,
    /// Validate haproxy.cfg together with all rendered files
    RenderedOutput,
    /// Validate each route with its owner and its effective policy
    Routes,
    /// Provide template filters
    Filters,
    /// Decide on the HTTP requests of the routes that select the plugin
    Request,
}

/// Package names that cargo rejects, or that would shadow a dependency of the plugin.
const RESERVED_RUST_NAMES: [&str; 62] = [
    "abstract",
    "alloc",
    "as",
    "async",
    "await",
    "become",
    "box",
    "break",
    "build",
    "const",
    "continue",
    "core",
    "crate",
    "deps",
    "do",
    "dyn",
    "else",
    "enum",
    "examples",
    "extern",
    "false",
    "final",
    "fn",
    "for",
    "gen",
    "if",
    "impl",
    "in",
    "incremental",
    "let",
    "loop",
    "macro",
    "match",
    "mod",
    "move",
    "mut",
    "override",
    "priv",
    "proc-macro",
    "pub",
    "ref",
    "return",
    "schemars",
    "self",
    "serde",
    "serde-json",
    "static",
    "std",
    "struct",
    "super",
    "test",
    "trait",
    "true",
    "try",
    "type",
    "typeof",
    "unsafe",
    "unsized",
    "use",
    "virtual",
    "where",
    "while",
];

// === impl NewOptions ===

impl NewOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let Self {
            name,
            language,
            contract,
            dir,
            output,
        } = self;
        check_name(&name).with_context(|| format!("invalid plugin name `{name}`"))?;
        ensure!(
            language != NewLanguage::Rust
                || !(RESERVED_RUST_NAMES.contains(&name.as_str()) || name == "haptic-plugin-sdk" || name == "yield"),
            "`{name}` is reserved by Rust or cargo and cannot be a crate name; choose another name, e.g. \
             `{name}-check`"
        );
        ensure!(
            language != NewLanguage::Cel || !matches!(contract, NewContract::Filters | NewContract::Request),
            "rules in CEL validate haproxy.cfg and routes; remove --contract"
        );
        let dir = dir.unwrap_or_else(|| PathBuf::from(&name));
        ensure_empty(&dir)?;
        let template = Template {
            name: &name,
            language,
            contract,
        };
        let parts = template.parts();
        for ProjectFile { path, content } in &parts {
            let path = dir.join(path);
            let parent = path.parent().expect("the path is inside the project");
            fs::create_dir_all(parent).with_context(|| format!("creating {}", parent.display()))?;
            fs::write(&path, content).with_context(|| format!("writing {}", path.display()))?;
        }
        let dir = dir.display().to_string();
        let files: Vec<_> = parts.iter().map(|part| &part.path).collect();
        output.print(&json!({ "name": name, "directory": dir, "files": files }), || {
            format!(
                "wrote the plugin `{name}` to {dir}\nnext:\n  cd {dir}\n  haptic plugin build\n  haptic plugin test\n"
            )
        })?;
        Ok(ExitCode::SUCCESS)
    }
}

/// Fails unless the directory is missing or empty, so that no file is overwritten.
fn ensure_empty(dir: &Path) -> anyhow::Result<()> {
    match fs::read_dir(dir) {
        Ok(mut entries) => {
            ensure!(
                entries.next().is_none(),
                "{} is not empty; choose another directory, or move its contents",
                dir.display()
            );
            Ok(())
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        Err(error) if error.kind() == std::io::ErrorKind::NotADirectory => {
            bail!(
                "{} is a file; choose another directory, or move the file",
                dir.display()
            )
        }
        Err(error) => Err(error).with_context(|| format!("listing {}", dir.display())),
    }
}
