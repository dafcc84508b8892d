//! One handler in each language uses the additions of `haptic:plugin@1.2.0`. The built-in handlers do that for Rust.

use std::{fs, process::Command};

use anyhow::{Result, ensure};
use haptic_e2e::CommandOutput;

use super::Author;

const GRANTS: &str = "grants: {responses: true, state: true, target: true, counters: 1, logFields: [note]}";

#[test]
#[ignore = "make test-tools"]
fn python_handler_uses_every_grant() -> Result<()> {
    uses_every_grant(
        "python",
        "src/plugin.py",
        include_str!("grants/plugin.py"),
        "python3 -m unittest discover -s tests",
    )
}

#[test]
#[ignore = "make test-tools"]
fn javascript_handler_uses_every_grant() -> Result<()> {
    uses_every_grant(
        "javascript",
        "src/plugin.js",
        include_str!("grants/plugin.js"),
        "node --test",
    )
}

#[test]
#[ignore = "make test-tools"]
fn go_handler_uses_every_grant() -> Result<()> {
    uses_every_grant(
        "go",
        "plugin.go",
        include_str!("grants/plugin.go"),
        "GOOS=wasip1 GOARCH=wasm go vet ./... && go test ./...",
    )
}

fn uses_every_grant(language: &str, path: &str, source: &str, native_test: &str) -> Result<()> {
    let author = Author::new()?;
    author.run_ok(&["new", "grants", "--language", language, "--contract", "request", "."])?;
    fs::remove_dir_all(author.at("cases"))?;
    ["cases/all", "data"]
        .into_iter()
        .try_for_each(|directory| fs::create_dir_all(author.at(directory)))?;
    let manifest = fs::read_to_string(author.at("plugin.yaml"))?
        .replace("grants: {}", GRANTS)
        .replace("100ms", "5s");
    let case = include_str!("grants/case.json");
    for (path, content) in [
        (path, source),
        ("cases/all/case.json", case),
        ("data/file", "abcd"),
        ("plugin.yaml", &manifest),
    ] {
        fs::write(author.at(path), content)?;
    }
    let native = CommandOutput::capture(Command::new("sh").args(["-ec", native_test]).current_dir(author.at("")))?;
    ensure!(native.code == 0, "{}{}", native.out, native.err);
    author.run_ok(&["build"])?;
    author.run_ok(&["test", "--quick"])?;
    let ran = author.run(&["run", ".", "--request", "http://a/", "--response-status", "500"])?;
    ensure!(
        ran.out.contains("path: /bc\n") && ran.out.ends_with("500:\nrespond 503\nbody: \"text\"\n"),
        "{ran:?}"
    );
    Ok(())
}

#[test]
#[ignore = "make test-tools"]
fn a_javascript_handler_gets_real_random_numbers_or_none() -> Result<()> {
    let author = Author::new()?;
    author.run_ok(&[
        "new",
        "random",
        "--language",
        "javascript",
        "--contract",
        "request",
        ".",
    ])?;
    let source = "import { respond } from './haptic-request.js';
        export class Handler { handle() { return respond(200, { body: crypto.randomUUID() }); } }";
    fs::write(author.at("src/plugin.js"), source)?;
    let request = ["run", ".", "--request", "http://a/", "--limits", "timeout=60s"];

    author.run_ok(&["build"])?;
    let first = author.run(&request)?;
    let second = author.run(&request)?;
    ensure!(
        first.out.contains("respond 200") && first.out != second.out,
        "{first:?} {second:?}"
    );

    author.run_ok(&["build", "--pure"])?;
    let pure = author.run(&request)?;
    ensure!(
        pure.code != 0 && format!("{pure:?}").contains("pure: false"),
        "{pure:?}"
    );
    Ok(())
}
