//! Builds Rust plugins with cargo. Pure components are encoded from the core module by haptic itself.

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, bail};
use haptic_command::output;
use serde_json::Value;
use wit_component::ComponentEncoder;

use crate::build::{
    BuildOutcome,
    tool::{self, ToolError},
};

const NO_RUST: &str = "install Rust with rustup, or add its bin directory to PATH, and try again";

/// Builds the project's component. With `pure`, targets `wasm32-unknown-unknown` to avoid WASI imports.
pub(super) fn build(project: &Path, pure: bool, debug: bool) -> anyhow::Result<BuildOutcome> {
    // Cargo would otherwise build a project in a parent directory.
    if !project.join("Cargo.toml").is_file() {
        bail!(
            "{} has no Cargo.toml; run `haptic plugin new` to see the expected layout",
            project.display()
        );
    }
    let target = if pure {
        "wasm32-unknown-unknown"
    } else {
        "wasm32-wasip2"
    };
    let mut probe = Command::new("rustc");
    probe
        .args(["--print", "target-libdir", "--target", target])
        .current_dir(project);
    let libraries = tool::run(&mut probe, NO_RUST)?;
    if !Path::new(String::from_utf8_lossy(&libraries.stdout).trim()).is_dir() {
        bail!(
            "the Rust target `{target}` is not installed; run `rustup target add {target}` in {}",
            project.display()
        );
    }
    let target_dir = env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into());
    if !project.join(target_dir).join(target).is_dir() {
        output::print_error("the first build compiles the SDK and its dependencies; this usually takes up to a minute");
    }
    let mut cargo = Command::new("cargo");
    cargo.args([
        "build",
        "--release",
        "--lib",
        "--target",
        target,
        "--message-format",
        "json-render-diagnostics",
    ]);
    // Keep local paths out of the component, and drop RUSTFLAGS meant for other targets.
    let remap = [(project.to_owned(), "/plugin"), (cargo_home()?, "/cargo")];
    let flags = remap.map(|(from, to)| format!("--remap-path-prefix={}={to}", from.display()));
    cargo
        .current_dir(project)
        .env_remove("RUSTFLAGS")
        .env("CARGO_ENCODED_RUSTFLAGS", flags.join("\x1f"));
    if debug {
        cargo
            .env("CARGO_PROFILE_RELEASE_DEBUG", "line-tables-only")
            .env("CARGO_PROFILE_RELEASE_STRIP", "none");
    }

    let built = tool::run(&mut cargo, NO_RUST)?;
    if !built.status.success() {
        return Ok(BuildOutcome::CompileFailed);
    }
    let messages: Vec<Value> = String::from_utf8_lossy(&built.stdout)
        .lines()
        .filter_map(|line| serde_json::from_str(line).ok())
        .collect();
    if derives_schemas(&messages) && !write_schemas(project)? {
        return Ok(BuildOutcome::CompileFailed);
    }

    let module = module(&messages, project).context(
        "cargo produced no WebAssembly module for this project; add `crate-type = [\"cdylib\", \"rlib\"]` under \
         `[lib]` in Cargo.toml",
    )?;
    let bytes = fs::read(&module).with_context(|| format!("reading {}", module.display()))?;
    if !pure {
        return Ok(BuildOutcome::Built(bytes));
    }
    let component = ComponentEncoder::default()
        .validate(true)
        .module(&bytes)
        .and_then(ComponentEncoder::encode);
    component.map(BuildOutcome::Built).map_err(|error| {
        let action = format!("converting {} to a component: {error:#}", module.display());
        let next_step = "a pure plugin cannot use WASI; set `pure: false` in plugin.yaml if this one needs it";
        ToolError::Failed { action, next_step }.into()
    })
}

/// Returns whether the project uses the SDK's feature `schema`.
fn derives_schemas(messages: &[Value]) -> bool {
    let sdk = messages
        .iter()
        .filter(|message| message["target"]["name"] == "haptic_plugin_sdk");
    let mut features = sdk.filter_map(|message| message["features"].as_array()).flatten();
    features.any(|feature| feature == "schema")
}

/// Runs the unit test that the SDK's macro `schemas!` adds. Returns whether it has succeeded.
fn write_schemas(project: &Path) -> anyhow::Result<bool> {
    let mut cargo = Command::new("cargo");
    cargo
        .args(["test", "--quiet", "--lib", "haptic_schemas"])
        .env("HAPTIC_WRITE_SCHEMAS", "1")
        .current_dir(project);

    let tested = tool::run(&mut cargo, NO_RUST)?;
    if !tested.status.success() {
        output::print_error(&String::from_utf8_lossy(&tested.stdout));
    }
    Ok(tested.status.success())
}

/// Finds the project's Wasm artifact in cargo's JSON messages.
fn module(messages: &[Value], project: &Path) -> Option<PathBuf> {
    let manifest = project.join("Cargo.toml");
    let ours = messages.iter().filter(|message| {
        message["reason"] == "compiler-artifact" && message["manifest_path"].as_str().map(Path::new) == Some(&manifest)
    });
    let files = ours.flat_map(|message| message["filenames"].as_array().cloned().unwrap_or_default());
    let files = files.filter_map(|file| file.as_str().map(PathBuf::from));
    files
        .into_iter()
        .rfind(|file| file.extension().is_some_and(|extension| extension == "wasm"))
}

fn cargo_home() -> anyhow::Result<PathBuf> {
    let set = env::var_os("CARGO_HOME").map(PathBuf::from);
    set.or_else(|| Some(PathBuf::from(env::var_os("HOME")?).join(".cargo")))
        .context("no home directory; set CARGO_HOME")
}
