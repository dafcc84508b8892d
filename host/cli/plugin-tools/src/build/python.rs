//! Builds Python plugins with componentize-py, pinned by version and hash in its own virtual environment.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, bail};
use haptic_command::output;

use crate::build::{
    BuildOutcome,
    tool::{self, ToolError},
};

/// Includes the wheel hash for every platform.
const REQUIREMENTS: &str = include_str!("python/requirements.txt");
/// The package that replaces Python's system calls, which would trap.
const RUNTIME: [(&str, &str); 7] = [
    ("__init__.py", include_str!("python/haptic_runtime/__init__.py")),
    ("entry.py", include_str!("python/haptic_runtime/entry.py")),
    ("files.py", include_str!("python/haptic_runtime/files.py")),
    ("output.py", include_str!("python/haptic_runtime/output.py")),
    ("phase.py", include_str!("python/haptic_runtime/phase.py")),
    ("sources.py", include_str!("python/haptic_runtime/sources.py")),
    ("unavailable.py", include_str!("python/haptic_runtime/unavailable.py")),
];
const VERSION: &str = "0.25.1";
const MIN_VERSION: (u32, u32) = (3, 15);

const NO_PYTHON: &str = "install Python 3.15 or newer, e.g. from python.org, and try again";
const NO_VENV: &str = "install Python's venv module, e.g. apt-get install python3-venv, and try again";
const NO_PACKAGE: &str = "see the pip output above, check access to the package index, and try again";
const BROKEN: &str = "see the output above and try again, with another Python version if it keeps failing";

/// Builds the project's `src/` for the world in its `wit/`.
pub(super) fn build(project: &Path, tools: &Path) -> anyhow::Result<BuildOutcome> {
    for part in ["src/component.py", "wit/world.wit"] {
        if !project.join(part).is_file() {
            bail!(
                "{} has no {part}; run `haptic plugin new` to see the expected layout",
                project.display()
            );
        }
    }
    let environment = install(tools)?;
    // Build from a copy: componentize-py bundles everything next to the source, and Python writes bytecode there.
    let scratch = tempfile::tempdir().context("creating a build directory")?;
    tool::copy(&project.join("src"), &scratch.path().join("src"), &["__pycache__"])?;
    tool::copy(&project.join("wit"), &scratch.path().join("wit"), &[])?;
    write_runtime(&scratch.path().join("src/haptic_runtime"))?;
    output::print_error(&format!(
        "building with componentize-py {VERSION}; this takes a few seconds"
    ));
    let mut command = Command::new(environment.join("bin/componentize-py"));
    command.args(["-d", "wit", "-w", "component", "componentize", "haptic_runtime.entry"]);
    command.args(["-p", "src", "--stub-wasi", "-o", "built.wasm"]);
    command
        .current_dir(scratch.path())
        .env("VIRTUAL_ENV", &environment)
        .env_remove("PYTHONPATH");
    let built = tool::run(&mut command, "remove its installation directory and try again")?;
    if !built.status.success() {
        return Ok(BuildOutcome::CompileFailed);
    }
    let module = scratch.path().join("built.wasm");
    fs::read(module)
        .map(BuildOutcome::Built)
        .context("reading the output of componentize-py")
}

fn write_runtime(dir: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(dir).with_context(|| format!("creating {}", dir.display()))?;
    for (name, content) in RUNTIME {
        let path = dir.join(name);
        fs::write(&path, content).with_context(|| format!("writing {}", path.display()))?;
    }
    Ok(())
}

/// Creates the virtual environment if necessary and returns its directory.
pub(super) fn install(tools: &Path) -> anyhow::Result<PathBuf> {
    let mut python = Command::new("python3");
    let found = tool::run(python.arg("--version"), NO_PYTHON)?;
    let found = String::from_utf8_lossy(&found.stdout).trim().to_owned();
    if tool::version(&found).is_none_or(|version| version < MIN_VERSION) {
        let found = found.replace("Python ", "");
        return Err(ToolError::TooOld {
            program: "python3",
            found,
            wanted: "3.15",
            next_step: NO_PYTHON,
        }
        .into());
    }
    let install_dir = tool::install_path(
        &tools.join("python"),
        &format!("componentize-py-{VERSION}"),
        [REQUIREMENTS],
    );
    tool::install_once(&install_dir, |dir| {
        let mut venv = Command::new("python3");
        let created = tool::run(venv.args(["-m", "venv"]).arg(dir), NO_PYTHON)?;
        if !created.status.success() {
            let action = format!("creating a virtual environment in {}", dir.display());
            return Err(ToolError::Failed {
                action,
                next_step: NO_VENV,
            }
            .into());
        }
        let requirements = dir.join("requirements.txt");
        fs::write(&requirements, REQUIREMENTS).with_context(|| format!("writing {}", requirements.display()))?;
        let mut pip = Command::new(dir.join("bin/python3"));
        pip.args([
            "-m",
            "pip",
            "install",
            "--disable-pip-version-check",
            "--quiet",
            "--only-binary",
            ":all:",
        ]);
        let done = tool::run(
            pip.args(["--no-deps", "--require-hashes", "-r"]).arg(&requirements),
            NO_PYTHON,
        )?;
        if !done.status.success() {
            let action = format!("installing componentize-py {VERSION}");
            return Err(ToolError::Failed {
                action,
                next_step: NO_PACKAGE,
            }
            .into());
        }
        let mut componentize = Command::new(dir.join("bin/componentize-py"));
        tool::smoke_test(
            componentize.arg("--version"),
            &format!("verifying componentize-py {VERSION}"),
            BROKEN,
        )
    })
}
