//! Builds JavaScript plugins with componentize-js, installed from a lock file into its own directory.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, bail};
use haptic_command::output;
use haptic_plugin_testing::manifest::ManifestGrants;

use crate::build::{
    BuildOutcome,
    tool::{self, ToolError},
    world::World,
};

const FILES: [(&str, &str); 4] = [
    ("package.json", include_str!("javascript/package.json")),
    ("package-lock.json", include_str!("javascript/package-lock.json")),
    ("componentize.js", include_str!("javascript/componentize.js")),
    ("runtime.js", include_str!("javascript/runtime.js")),
];
const VERSION: &str = "0.23.0";
const MIN_VERSION: (u32, u32) = (26, 0);

const NO_NODE: &str = "install Node.js 26 or newer, e.g. from nodejs.org, and try again";
const NO_NPM: &str = "install npm, which comes with Node.js, and try again";
const NO_PACKAGE: &str = "see the npm output above, check access to the package registry, and try again";
const BROKEN: &str = "see the node output above and try again, with another Node.js version if it keeps failing";

/// Builds `src/component.js` and its imports, including npm packages, for the world in the project's `wit/`.
pub(super) fn build(project: &Path, tools: &Path, grants: &ManifestGrants, pure: bool) -> anyhow::Result<BuildOutcome> {
    for part in ["src/component.js", "wit/world.wit"] {
        if !project.join(part).is_file() {
            bail!(
                "{} has no {part}; run `haptic plugin new` to see the expected layout",
                project.display()
            );
        }
    }
    let installed = install(tools)?;
    let scratch = tempfile::tempdir().context("creating a build directory")?;
    tool::copy(&project.join("src"), &scratch.path().join("src"), &[])?;
    tool::copy(&project.join("wit"), &scratch.path().join("wit"), &[])?;
    output::print_error(&format!(
        "building with componentize-js {VERSION}; this takes a few seconds"
    ));
    let module = scratch.path().join("built.wasm");
    let mut node = Command::new("node");
    node.arg(installed.join("componentize.js")).arg(project).arg(&module);
    let world = World::read(project)?;
    node.arg(world.logging_import().unwrap_or_default())
        .current_dir(scratch.path());
    node.args(grants.clock.then_some("clocks"));
    if world.is_request_handler() {
        // A handler must never take fixed numbers for random ones.
        node.arg(if pure { "reject-random" } else { "random" });
    }

    // componentize-js also writes diagnostics to stdout, so print them on failure.
    let built = tool::run(&mut node, NO_NODE)?;
    if !built.status.success() {
        output::print_error(String::from_utf8_lossy(&built.stdout).trim_end());
        return Ok(BuildOutcome::CompileFailed);
    }
    fs::read(module)
        .map(BuildOutcome::Built)
        .context("reading the output of componentize-js")
}

/// Installs componentize-js if necessary and returns its directory.
pub(super) fn install(tools: &Path) -> anyhow::Result<PathBuf> {
    let mut node = Command::new("node");
    let found = tool::run(node.arg("--version"), NO_NODE)?;
    let found = String::from_utf8_lossy(&found.stdout)
        .trim()
        .trim_start_matches('v')
        .to_owned();
    if tool::version(&found).is_none_or(|version| version < MIN_VERSION) {
        return Err(ToolError::TooOld {
            program: "node",
            found,
            wanted: "26",
            next_step: NO_NODE,
        }
        .into());
    }
    let inputs = FILES.iter().flat_map(|(name, content)| [*name, *content]);
    let install_dir = tool::install_path(&tools.join("node"), &format!("componentize-js-{VERSION}"), inputs);
    tool::install_once(&install_dir, |dir| {
        for (name, content) in FILES {
            let path = dir.join(name);
            fs::write(&path, content).with_context(|| format!("writing {}", path.display()))?;
        }
        let mut npm = Command::new("npm");
        npm.args([
            "ci",
            "--ignore-scripts",
            "--no-audit",
            "--no-fund",
            "--loglevel",
            "error",
        ])
        .current_dir(dir);
        if !tool::run(&mut npm, NO_NPM)?.status.success() {
            let action = format!("installing componentize-js {VERSION}");
            return Err(ToolError::Failed {
                action,
                next_step: NO_PACKAGE,
            }
            .into());
        }
        let mut node = Command::new("node");
        node.args(["-e", "import('@bytecodealliance/componentize-js')"])
            .current_dir(dir);
        tool::smoke_test(&mut node, &format!("verifying componentize-js {VERSION}"), BROKEN)
    })
}
