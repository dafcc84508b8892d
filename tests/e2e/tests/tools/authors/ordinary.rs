//! Tests that ordinary code runs in a pure plugin. One plugin per language has a filter for each exercise.

use std::{fs, process::Command};

use anyhow::{Result, ensure};
use haptic_e2e::CommandOutput;
use serde_json::{Value, json};

use super::Author;

#[test]
#[ignore = "make test-tools"]
fn ordinary_python_code_runs() -> Result<()> {
    let setup = "printf data > src/data.txt
        python3 -m pip install --quiet --target src fastjsonschema==2.21.1 phonenumberslite==9.0.10";
    let plugin = Plugin::build("python", "src/plugin.py", include_str!("ordinary/plugin.py"), setup)?;
    plugin.logs(&[
        ("INFO", "printed ä 1"),
        ("WARN", "shop says warned 2"),
        ("DEBUG", "root says detail"),
        ("ERROR", "SyntaxError"),
        ("INFO", "unfinished"),
    ])?;
    plugin.libraries_return(&json!([
        "+4930123456",
        "required",
        "2024-05-03",
        "0.3",
        "xn--bcher-kva.example",
        "2.21.1",
        "data"
    ]))?;
    plugin.has_fixed_sources()?;
    plugin.names_unavailable(&["/etc/hostname", "os.mkdir", "socket.socket", "no_such_module"])
}

#[test]
#[ignore = "make test-tools"]
fn ordinary_javascript_code_runs() -> Result<()> {
    let setup = "npm install --ignore-scripts --no-audit --no-fund ajv@8.17.1 yaml@2.8.1";
    let plugin = Plugin::build("javascript", "src/plugin.js", include_str!("ordinary/plugin.js"), setup)?;
    plugin.logs(&[
        ("INFO", "printed ä 1"),
        ("WARN", "warned 2"),
        ("DEBUG", r#"{"detail":["1"]}"#),
    ])?;
    plugin.libraries_return(&json!(["required", [1, "two"], 5]))?;
    plugin.has_fixed_sources()?;
    plugin.names_unavailable(&["fetch", "setTimeout", "process"])?;

    fs::write(
        plugin.0.at("src/plugin.js"),
        "import 'node:fs'; export class Filters {}",
    )?;
    let built = plugin.0.run(&["build"])?;
    ensure!(built.code == 1 && built.err.contains("node:fs"), "{built:?}");
    Ok(())
}

#[test]
#[ignore = "make test-tools"]
fn ordinary_go_code_runs() -> Result<()> {
    let setup = "go get github.com/google/uuid@v1.6.0 gopkg.in/yaml.v3@v3.0.1";
    let plugin = Plugin::build("go", "plugin.go", include_str!("ordinary/plugin.go"), setup)?;
    plugin.logs(&[
        ("INFO", "printed ä 1"),
        ("INFO", "logged 2"),
        ("INFO", "valid €😀, invalid ? ?? ??? ??? ???? ??"),
        ("INFO", "unfinished"),
    ])?;
    plugin.libraries_return(&json!([[1, "two"], 4, 1]))?;
    plugin.has_fixed_sources()?;
    plugin.names_unavailable(&["/etc/hostname", "shop.example", "os.Exit"])
}

/// A built project. Its manifest has `pure: true`, so it loads only if it imports no WASI.
struct Plugin(Author);

impl Plugin {
    /// Builds the filter template with another source file, after the shell script `setup` has added the dependencies.
    fn build(language: &str, path: &str, source: &str, setup: &str) -> Result<Self> {
        let author = Author::new()?;
        author.run_ok(&["new", "ordinary", "--language", language, "--contract", "filters", "."])?;
        fs::write(author.at(path), source)?;
        let installed = CommandOutput::capture(author.configure(Command::new("sh").args(["-ec", setup])))?;
        ensure!(installed.code == 0, "{installed:?}");
        author.run_ok(&["build", "--pure"])?;
        // This fills the compilation cache. `run` compiles under a CPU limit, which a debug binary can exceed.
        fs::remove_dir_all(author.at("cases"))?;
        fs::create_dir_all(author.at("cases/sources"))?;
        fs::write(author.at("cases/sources/case.json"), include_str!("ordinary/case.json"))?;
        author.run_ok(&["test", "--bless"])?;
        Ok(Self(author))
    }

    fn call(&self, filter: &str, value: &str) -> Result<CommandOutput> {
        self.0.run(&[
            "run",
            ".",
            "--filter",
            filter,
            "--value",
            value,
            "--limits",
            "timeout=60s",
        ])
    }

    fn result(&self, filter: &str) -> Result<Value> {
        let called = self.call(filter, "null")?;
        ensure!(called.code == 0, "{filter}: {called:?}");
        Ok(serde_json::from_str(&called.out)?)
    }

    fn logs(&self, messages: &[(&str, &str)]) -> Result<()> {
        let called = self.call("log", "null")?;
        ensure!(called.code == 0, "{called:?}");
        for (level, message) in messages {
            let is_logged = called
                .err
                .lines()
                .any(|line| line.contains(level) && line.contains(message));
            ensure!(is_logged, "no {level} message `{message}` in:\n{}", called.err);
        }
        Ok(())
    }

    fn libraries_return(&self, expected: &Value) -> Result<()> {
        let result = self.result("libraries")?;
        ensure!(result == *expected, "{result}");
        Ok(())
    }

    /// Compares the time and the random values of two instances.
    fn has_fixed_sources(&self) -> Result<()> {
        let first = self.result("sources")?;
        let second = self.result("sources")?;
        ensure!(first == second, "{first} and {second}");
        Ok(())
    }

    fn names_unavailable(&self, names: &[&str]) -> Result<()> {
        for name in names {
            let called = self.call("unavailable", name)?;
            let text = format!("{}{}", called.out, called.err);
            ensure!(
                called.code == 1 && text.contains(name) && !text.contains("unreachable"),
                "{name}: {called:?}"
            );
        }
        Ok(())
    }
}
