//! Builds Go plugins with the standard Go compiler. haptic itself encodes the component from the core module.

use std::{fs, path::Path, process::Command};

use anyhow::{Context as _, bail};
use haptic_command::output;
use wit_component::{ComponentEncoder, StringEncoding, embed_component_metadata};
use wit_parser::Resolve;

use crate::build::{
    BuildOutcome,
    tool::{self, ToolError},
};

/// Implements WASI preview 1 inside the component. The standard adapter cannot be used, because Go's runtime does not
/// start if the monotonic clock is zero, as it is in the sandbox.
const WASI_STUB: &str = include_str!("go/wasi.wat");
const FIXED_SOURCES: &str = include_str!("go/fixed.wat");
const GRANTED_SOURCES: &str = include_str!("go/granted.wat");
const GRANTED_IMPORTS: &str = include_str!("go/granted.wit");

/// The first version with `go:wasmexport`.
const MIN_VERSION: (u32, u32) = (1, 24);

const NO_GO: &str = "install Go 1.24 or newer, e.g. from go.dev/dl (Debian 12 ships 1.19), and try again";

/// Builds the project's main package for the world in its `wit/`. The component is pure unless it is a request
/// handler.
pub(super) fn build(project: &Path) -> anyhow::Result<BuildOutcome> {
    for part in ["go.mod", "wit/world.wit"] {
        if !project.join(part).is_file() {
            bail!("{} has no {part}; run `haptic plugin new` to see the expected layout", project.display());
        }
    }
    // In the project, because `go.mod` can select a newer toolchain.
    let found = tool::run(Command::new("go").args(["env", "GOVERSION"]).current_dir(project), NO_GO)?;
    if !found.status.success() {
        return Ok(BuildOutcome::CompileFailed);
    }
    let found = String::from_utf8_lossy(&found.stdout).trim().to_owned();
    if tool::version(&found).is_none_or(|version| version < MIN_VERSION) {
        return Err(ToolError::TooOld { program: "go", found, wanted: "1.24", next_step: NO_GO }.into());
    }
    let scratch = tempfile::tempdir().context("creating a build directory")?;
    let module = scratch.path().join("built.wasm");
    let is_stale = go("list", project).args(["-f", "{{.Stale}}", "runtime"]).output();
    if is_stale.is_ok_and(|listed| listed.stdout.starts_with(b"true")) {
        output::print_error("the first build compiles Go's standard library; this usually takes up to 15 seconds");
    }
    if !tool::run(go("build", project).args(["-ldflags=-s -w -buildid=", "-o"]).arg(&module), NO_GO)?.status.success() {
        return Ok(BuildOutcome::CompileFailed);
    }
    let module = fs::read(module).context("reading the output of go build")?;
    encode(module, &project.join("wit")).map(BuildOutcome::Built)
}

/// Returns a command with the settings that select the entries in Go's build cache.
fn go(subcommand: &str, project: &Path) -> Command {
    let mut go = Command::new("go");
    // Keep local paths and the state of the repository out of the component.
    go.args([subcommand, "-buildmode=c-shared", "-trimpath", "-buildvcs=false"]);
    go.current_dir(project).env("GOOS", "wasip1").env("GOARCH", "wasm").env("CGO_ENABLED", "0");
    go
}

fn encode(mut module: Vec<u8>, wit: &Path) -> anyhow::Result<Vec<u8>> {
    let mut resolve = Resolve::default();
    let (package, _) = resolve.push_dir(wit).with_context(|| format!("reading {}", wit.display()))?;
    let world = resolve.select_world(&[package], Some("component")).context("reading wit/world.wit")?;
    embed_component_metadata(&mut module, &resolve, world, StringEncoding::UTF8).context("embedding the world")?;
    let mut exports = resolve.worlds[world].exports.keys().map(|key| resolve.name_world_key(key));
    let stub = if exports.any(|name| name.starts_with("haptic:plugin/request-handler@")) {
        stub_with_grants()
    } else {
        wasi_stub(FIXED_SOURCES)
    };
    let encoder = ComponentEncoder::default().validate(true).module(&module);
    let encoder = encoder.and_then(|encoder| encoder.adapter("wasi_snapshot_preview1", &stub));
    encoder.and_then(|mut encoder| encoder.encode()).map_err(|error| {
        let action = format!("converting the module to a component: {error:#}");
        let next_step = "the main package must import the project's `haptic` package, and use no `go:wasmimport`";
        ToolError::Failed { action, next_step }.into()
    })
}

fn wasi_stub(sources: &str) -> Vec<u8> {
    wat::parse_str(format!("(module (import \"env\" \"memory\" (memory 0))\n{sources}{WASI_STUB})"))
        .expect("the WASI stub is well-formed")
}

fn stub_with_grants() -> Vec<u8> {
    let (mut stub, mut resolve) = (wasi_stub(GRANTED_SOURCES), Resolve::default());
    resolve
        .push_str("granted.wit", GRANTED_IMPORTS)
        .and_then(|package| resolve.select_world(&[package], None))
        .and_then(|world| embed_component_metadata(&mut stub, &resolve, world, StringEncoding::UTF8))
        .expect("the WASI stub's world is well-formed");
    stub
}
