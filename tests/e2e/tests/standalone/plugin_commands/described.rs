//! Tests the descriptions of modules, rule sets, and the cases of failed checks.

use std::{fs, process::Command};

use anyhow::{Context, Result, ensure};
use haptic_e2e::{CommandOutput, binary, modules};
use haptic_test_support::repository_path;
use serde_json::Value;
use tempfile::TempDir;

use super::{copy, plugin};

fn succeed(directory: &TempDir, arguments: &[&str]) -> Result<String> {
    let ran = plugin(directory, arguments)?;
    ensure!(ran.code == 0, "{arguments:?}: {ran:?}");
    Ok(ran.out)
}

#[test]
#[ignore = "make test-proxy"]
fn each_built_in_plugin_describes_itself() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let listed: Value = serde_json::from_str(&succeed(&directory, &["list", "--output", "json"])?)?;
    let plugins = listed["plugins"].as_array().context("no plugins")?;
    ensure!(plugins.len() == modules::builtin_plugins().len(), "{listed}");

    for listed in plugins {
        let name = listed["name"].as_str().context("no name")?;
        let inspected: Value = serde_json::from_str(&succeed(&directory, &["inspect", name, "--output", "json"])?)?;
        let metadata = &inspected["metadata"];
        ensure!(metadata["description"] == listed["description"], "{name}");
        ensure!(metadata["version"] == env!("CARGO_PKG_VERSION"), "{name}");
        ensure!(metadata["readme"].is_string(), "{name}");
        ensure!(
            metadata["configSchema"].is_object() || metadata["rules"].is_array(),
            "{name}"
        );
    }

    for (name, line) in [
        ("semver", "filter      semver_"),
        ("ban", "grant       state: true"),
        ("ban", "settings    failures (integer"),
        ("certificates", "config      warnDays (integer"),
        ("hardening", "rule        verified-servers: "),
    ] {
        let text = succeed(&directory, &["inspect", name])?;
        ensure!(text.contains(line), "{line} is not in\n{text}");
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn an_environment_variable_of_wasmtime_stops_no_plugin() -> Result<()> {
    let directory = tempfile::tempdir()?;
    for value in ["0", "1"] {
        let mut command = Command::new(binary());
        command
            .args(["plugin", "run", "network", "--filter", "ip_version", "--value", "::1"])
            .args(["--limits", "timeout=10s"])
            .env("XDG_CACHE_HOME", directory.path())
            .env("WASMTIME_BACKTRACE_DETAILS", value);
        let ran = CommandOutput::capture(&mut command)?;
        ensure!(ran.code == 0 && ran.err.is_empty(), "{ran:?}");
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_rule_set_is_built_and_tested_without_a_compiler() -> Result<()> {
    let project = tempfile::tempdir()?;
    succeed(&project, &["new", "checks", "--language", "cel", "checks"])?;
    succeed(&project, &["build", "checks"])?;
    ensure!(fs::metadata(project.path().join("checks/dist/checks.wasm"))?.len() < 2000);
    let tested = succeed(&project, &["test", "checks", "--filter", "checked"])?;
    ensure!(tested.contains("ok    unchecked"), "{tested}");

    let rules = project.path().join("checks/rules.yaml");
    fs::write(
        &rules,
        fs::read_to_string(&rules)?.replace("server.options", "server.option"),
    )?;
    let built = plugin(&project, &["build", "checks"])?;
    ensure!(
        built.code == 1 && built.err.contains("rules.yaml") && built.err.contains("checked-servers"),
        "{built:?}"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn the_hardening_rules_pass_their_cases() -> Result<()> {
    let project = tempfile::tempdir()?;
    copy(&repository_path("plugins/rules/hardening"), project.path())?;
    succeed(&project, &["build"])?;
    for case in ["complies", "violates", "own-variable"] {
        succeed(&project, &["test", "--filter", case])?;
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn the_input_of_a_failed_check_becomes_a_case() -> Result<()> {
    let project = tempfile::tempdir()?;
    fs::copy(modules::guest("fault"), project.path().join("pages.wasm"))?;
    let manifest = r#"{name: pages, language: other, module: pages.wasm, limits: {timeout: 10s}, config: {on_call: panic, when: "\0"}}"#;
    fs::write(project.path().join("plugin.yaml"), manifest)?;

    let checked = plugin(&project, &["test", "--filter", "control-characters"])?;
    ensure!(
        checked.code == 1 && checked.out.contains("--check control-characters"),
        "{checked:?}"
    );
    succeed(&project, &["capture", "nul", "--check", "control-characters"])?;

    let replayed = plugin(&project, &["test", "--filter", "nul"])?;
    ensure!(
        replayed.code == 1 && replayed.out.contains("FAIL  nul") && replayed.out.contains("backtrace: "),
        "{replayed:?}"
    );
    let passing = plugin(&project, &["capture", "other", "--check", "empty-input"])?;
    ensure!(
        passing.code == 1 && !project.path().join("cases/other").exists(),
        "{passing:?}"
    );
    Ok(())
}
