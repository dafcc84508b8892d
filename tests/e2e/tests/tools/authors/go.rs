//! Tests Go plugins. Each build takes seconds, so only the long run builds every template and follows the guide.

use std::{fs, process::Command};

use anyhow::{Context, Result, ensure};
use haptic_e2e::{CommandOutput, is_long_run};

use super::{Author, other_contracts, run_guide};

const RUNTIME: &str = include_str!("go/runtime.go");
const NATIVE_TEST: [&str; 3] = [
    "sh",
    "-ec",
    r#"test -z "$(gofmt -l .)"; GOOS=wasip1 GOARCH=wasm go vet; go test ./..."#,
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn go_plugins_work() -> Result<()> {
    runtime_works_in_the_sandbox()?;
    if is_long_run() {
        other_contracts("go", &NATIVE_TEST)?;
        run_guide("Go").await?;
        request_template_works()?;
    }
    Ok(())
}

/// Builds one plugin with two contracts: the filter template, and a validator that uses much of the runtime.
fn runtime_works_in_the_sandbox() -> Result<()> {
    let author = Author::new()?;
    author.run_ok(&["new", "runtime", "--language", "go", "--contract", "filters", "."])?;
    fs::write(author.at("runtime.go"), RUNTIME)?;
    let replace = |path: &str, from: &str, to: &str| -> Result<()> {
        Ok(fs::write(
            author.at(path),
            fs::read_to_string(author.at(path))?.replace(from, to),
        )?)
    };
    replace(
        "wit/world.wit",
        "    include",
        "    include haptic:plugin/auxiliary-file@1.0.0;\n    include",
    )?;
    replace("plugin.yaml", "timeout: 1s", "timeout: 60s")?;
    author.run_ok(&["build"])?;
    author.run_ok(&["test", "--quick"])?;

    let line = RUNTIME
        .lines()
        .position(|line| line.contains("DataFiles[7]"))
        .context("no panic")?
        + 1;
    let panic = format!("panicked at example.com/runtime/runtime.go:{line}: runtime error: index out of range [7]");
    fs::write(author.at("data"), " word ")?;
    for (file, code, expected) in [
        ("panic", 1, panic.as_str()),
        ("crash", 1, "panic: in another goroutine"),
        ("collect", 0, "32000 lines, collected: true"),
        ("library", 0, "word at 42, clock 0, files false, \u{fffd}"),
    ] {
        fs::write(author.at(file), format!("{}\n", "x".repeat(999)).repeat(4000))?;
        let ran = author.run(&["run", ".", file, "--data", "data", "--now", "42", "--output", "json"])?;
        ensure!(
            ran.code == code && ran.out.contains(expected),
            "{file}: {}: {}{}",
            ran.code,
            ran.out,
            ran.err
        );
    }
    Ok(())
}

#[test]
#[ignore = "make test-tools"]
fn go_request_handler_uses_the_whole_contract() -> Result<()> {
    let author = Author::new()?;
    author.run_ok(&["new", "handler", "--language", "go", "--contract", "request", "."])?;
    fs::write(author.at("plugin.go"), include_str!("go/handler.go"))?;
    fs::remove_dir_all(author.at("cases"))?;
    fs::create_dir_all(author.at("cases/all"))?;
    fs::write(author.at("cases/all/case.json"), include_str!("go/handler.json"))?;
    let manifest = fs::read_to_string(author.at("plugin.yaml"))?.replace("timeout: 1s", "timeout: 60s");
    fs::write(
        author.at("plugin.yaml"),
        manifest.replace("100ms", "5s").replace("bodyBytes: 0", "bodyBytes: 64"),
    )?;
    author.run_ok(&["build"])?;
    author.run_ok(&["test", "--quick"])?;
    if is_long_run() {
        let native = CommandOutput::capture(author.configure(Command::new(NATIVE_TEST[0]).args(&NATIVE_TEST[1..])))?;
        ensure!(native.code == 0, "{}{}", native.out, native.err);
    }

    let run = |path: &str, arguments: &[&str]| -> Result<String> {
        let url = format!("https://shop.example/{path}");
        Ok(author
            .run_ok(&[&["run", ".", "--request", &url], arguments].concat())?
            .out)
    };
    let plain = [run("sources", &[])?, run("sources", &[])?];
    let with_clock = run("sources", &["--grant", "clock"])?;
    ensure!(
        plain[0] != plain[1] && plain[0].contains("after 2025: false, hours: 1,"),
        "{plain:?}"
    );
    ensure!(with_clock.contains("after 2025: true, hours: 1,"), "{with_clock}");
    fs::write(author.at("large"), "x".repeat(500_000))?;
    let collected = run("collect", &["--grant", "clock", "--secret", "keys/large=@large"])?;
    ensure!(collected.contains("collected: true"), "{collected}");
    Ok(())
}

fn request_template_works() -> Result<()> {
    let author = Author::new()?;
    author.run_ok(&["new", "min-version", "--language", "go", "--contract", "request", "."])?;
    author.run_ok(&["build"])?;
    let request = [
        "--request",
        "https://shop.example/cart",
        "--header",
        "x-client-version: 3",
    ];
    let ran = author.run_ok(&[&["run", ".", "--settings", r#"{"minVersion": 2}"#], &request[..]].concat())?;
    ensure!(ran.out.contains("request: set x-verified-version: 3"), "{}", ran.out);
    author.run_ok(&["test"])?;
    Ok(())
}
