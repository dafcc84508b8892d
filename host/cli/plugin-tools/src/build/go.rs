//! Builds Go plugins with the standard Go compiler. haptic itself encodes the component from the core module.

use std::{fs, path::Path, process::Command};

use anyhow::{Context as _, bail};
use haptic_command::output;
use wit_component::{ComponentEncoder, StringEncoding, embed_component_metadata};
use wit_parser::Resolve;

use crate::build::{
    BuildOutcome,
    tool::{self, ToolError},
    world::World,
};

/// Implements WASI preview 1 inside the component. With the standard adapter, a validator would not be pure, and would
/// hold handles to its streams, which rule out a snapshot.
const WASI_STUB: &str = include_str!("go/wasi.wat");
const OUTPUT: &str = include_str!("go/output.wat");
const FIXED_SOURCES: &str = include_str!("go/fixed.wat");
const GRANTED_SOURCES: &str = include_str!("go/granted.wat");
const GRANTED_IMPORTS: &str = include_str!("go/granted.wit");

/// Keeps the full version in the names of interfaces, where the host reads it.
const CANONICAL_NAMES: bool = false;

const MIN_VERSION: (u32, u32) = (1, 27);

const NO_GO: &str = "install Go 1.27 or newer, e.g. from go.dev/dl, and try again";

/// Builds the project's main package for the world in its `wit/`. The component is pure unless it is a request
/// handler.
pub(super) fn build(project: &Path) -> anyhow::Result<BuildOutcome> {
    for part in ["go.mod", "wit/world.wit"] {
        if !project.join(part).is_file() {
            bail!(
                "{} has no {part}; run `haptic plugin new` to see the expected layout",
                project.display()
            );
        }
    }
    // In the project, because `go.mod` can select a newer toolchain.
    let found = tool::run(
        Command::new("go").args(["env", "GOVERSION"]).current_dir(project),
        NO_GO,
    )?;
    if !found.status.success() {
        return Ok(BuildOutcome::CompileFailed);
    }
    let found = String::from_utf8_lossy(&found.stdout).trim().to_owned();
    if tool::version(&found).is_none_or(|version| version < MIN_VERSION) {
        return Err(ToolError::TooOld {
            program: "go",
            found,
            wanted: "1.27",
            next_step: NO_GO,
        }
        .into());
    }
    let scratch = tempfile::tempdir().context("creating a build directory")?;
    let module = scratch.path().join("built.wasm");
    let is_stale = go("list", project).args(["-f", "{{.Stale}}", "runtime"]).output();
    if is_stale.is_ok_and(|listed| listed.stdout.starts_with(b"true")) {
        output::print_error("the first build compiles Go's standard library; this usually takes up to 15 seconds");
    }
    if !tool::run(
        go("build", project)
            // `-s` would remove the function names, which a backtrace needs.
            .args(["-ldflags=-w -buildid=", "-o"])
            .arg(&module),
        NO_GO,
    )?
    .status
    .success()
    {
        return Ok(BuildOutcome::CompileFailed);
    }
    let module = fs::read(module).context("reading the output of go build")?;
    encode(module, &World::read(project)?).map(BuildOutcome::Built)
}

/// Returns a command with the settings that select the entries in Go's build cache.
fn go(subcommand: &str, project: &Path) -> Command {
    let mut go = Command::new("go");
    // Keep local paths and the state of the repository out of the component.
    go.args([subcommand, "-buildmode=c-shared", "-trimpath", "-buildvcs=false"]);
    go.current_dir(project)
        .env("GOOS", "wasip1")
        .env("GOARCH", "wasm")
        .env("CGO_ENABLED", "0");
    go
}

fn encode(mut module: Vec<u8>, world: &World) -> anyhow::Result<Vec<u8>> {
    embed_component_metadata(
        &mut module,
        &world.resolve,
        world.id,
        StringEncoding::UTF8,
        CANONICAL_NAMES,
    )
    .context("embedding the world")?;
    let stub = wasi_stub(world)?;
    let mut encoder = ComponentEncoder::default();
    let encoder = encoder.validate(true).module(&module);
    let encoder = encoder.and_then(|encoder| encoder.adapter("wasi_snapshot_preview1", &stub));
    encoder.and_then(ComponentEncoder::encode).map_err(|error| {
        let action = format!("converting the module to a component: {error:#}");
        let next_step = "the main package must import the project's `haptic` package, and use no `go:wasmimport`";
        ToolError::Failed { action, next_step }.into()
    })
}

fn wasi_stub(world: &World) -> anyhow::Result<Vec<u8>> {
    let logging = world
        .logging_import()
        .context("wit/world.wit does not import haptic:plugin/logging; include one of haptic's worlds")?;
    let sources = if world.is_request_handler() {
        GRANTED_SOURCES
    } else {
        FIXED_SOURCES
    };
    let imports =
        format!(r#"(import "env" "memory" (memory 0)) (import "{logging}" "log" (func $log (param i32 i32 i32)))"#);
    let mut stub = wat::parse_str(format!("(module {imports}\n{sources}{OUTPUT}{WASI_STUB})"))
        .expect("the WASI stub is well-formed");
    let output_imports = format!("package haptic:go-output; world output {{ import {logging}; }}");
    declare_imports(&mut stub, world.resolve.clone(), &output_imports)?;
    if world.is_request_handler() {
        declare_imports(&mut stub, Resolve::default(), GRANTED_IMPORTS)?;
    }
    Ok(stub)
}

/// Adds the only world of `wit` to the stub's metadata. `resolve` has the packages that it depends on.
fn declare_imports(stub: &mut Vec<u8>, mut resolve: Resolve, wit: &str) -> anyhow::Result<()> {
    resolve
        .push_str("stub.wit", wit)
        .and_then(|package| resolve.select_world(&[package], None))
        .and_then(|world| embed_component_metadata(stub, &resolve, world, StringEncoding::UTF8, CANONICAL_NAMES))
        .context("declaring the imports of the WASI stub")
}
