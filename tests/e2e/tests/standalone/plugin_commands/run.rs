//! Tests `haptic plugin run` with modules that need no registry.

use std::fs;

use anyhow::{Result, ensure};
use haptic_test_support::repository_path;
use serde_json::{Value, json};

use super::{copy, module, plugin, project};

const VALID: &str = "HTTP/1.1 503 Busy\r\nContent-Length: 2\r\n\r\nno";
const WRONG_LENGTH: &str = "HTTP/1.1 503 Busy\r\nContent-Length: 9\r\n\r\nno";

#[test]
#[ignore = "make test-proxy"]
fn validates_files_with_a_project_a_component_or_a_built_in_plugin() -> Result<()> {
    let project = project()?;
    fs::write(project.path().join("good.http"), VALID)?;
    fs::write(project.path().join("bad.http"), WRONG_LENGTH)?;
    // A directory that is not a project does not hide the built-in plugin.
    fs::create_dir(project.path().join("error-file"))?;
    for source in [".", &module(), "error-file"] {
        let valid = plugin(&project, &["run", source, "good.http", "--limits", "timeout=30s"])?;
        ensure!(
            valid.code == 0 && valid.out == "good.http: valid\n",
            "{source}: {}{}",
            valid.out,
            valid.err
        );
        let invalid = plugin(
            &project,
            &["run", source, "./bad.http", "good.http", "--limits", "timeout=30s"],
        )?;
        ensure!(
            invalid.code == 1 && invalid.err.contains("bad.http:2:"),
            "{source}: {}",
            invalid.err
        );
        ensure!(
            invalid.out == "./bad.http: 1 error, 0 warnings\ngood.http: valid\n",
            "{source}: {}",
            invalid.out
        );
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn passes_any_file_as_the_configuration_and_reports_it_by_its_own_name() -> Result<()> {
    let directory = tempfile::tempdir()?;
    fs::write(directory.path().join("mine.cfg"), "defaults\n  stats enable\n")?;
    let config = r#"{"forbidden": [{"directive": "stats enable", "reason": "it is public"}]}"#;
    let arguments = [
        "run",
        "policy",
        "mine.cfg",
        "--config",
        config,
        "--limits",
        "timeout=30s",
        "--output",
        "json",
    ];
    let ran = plugin(&directory, &arguments)?;
    let report: Value = serde_json::from_str(&ran.out)?;
    ensure!(ran.code == 1 && report["passed"] == false, "{report}");
    ensure!(
        report["findings"][0]["location"] == json!({ "file": "mine.cfg", "line": 2, "column": 3 }),
        "{report}"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn passes_the_files_of_a_rendered_directory_under_their_rendered_paths() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let files = repository_path("plugins/validators/policy/cases/old-tls-in-a-certificate-list/files");
    copy(&files, &directory.path().join("out"))?;
    let run = [
        "run",
        "policy",
        "--config",
        r#"{"minTlsVersion": "TLSv1.2"}"#,
        "--limits",
        "timeout=30s",
    ];
    let inputs: [&[&str]; 3] = [
        &["out"],
        &["out/haproxy.cfg", "--data", "out"],
        &["out/haproxy.cfg", "--data", "out/ssl/list.txt"],
    ];
    for input in inputs {
        let ran = plugin(&directory, &[&run[..], input].concat())?;
        ensure!(
            ran.code == 1 && ran.err.contains("out/ssl/list.txt:2:"),
            "{input:?}: {ran:?}"
        );
    }
    let alone = plugin(&directory, &[&run[..], &["out/haproxy.cfg"]].concat())?;
    ensure!(alone.err.contains("pass the directory out"), "{alone:?}");
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn calls_a_filter_with_json_or_plain_arguments() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let call = [
        "run",
        "pick",
        "--limits",
        "timeout=30s",
        "--filter",
        "json_pointer",
        "--value",
        r#"{"a": [1, "x"]}"#,
    ];
    for arguments in [["--arg", "/a/1"], ["--arg", r#""/a/1""#], ["--named", "pointer=/a/1"]] {
        let ran = plugin(&directory, &[&call[..], &arguments].concat())?;
        ensure!(
            ran.code == 0 && ran.out == "\"x\"\n",
            "{arguments:?}: {}{}",
            ran.out,
            ran.err
        );
    }
    let rejected = plugin(&directory, &[&call[..], &["--arg", "a"]].concat())?;
    ensure!(
        rejected.code == 1 && rejected.out.is_empty() && rejected.err.contains("`pointer`"),
        "{}",
        rejected.err
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn errors_give_the_next_step() -> Result<()> {
    let project = project()?;
    fs::write(project.path().join("a.http"), VALID)?;
    fs::create_dir(project.path().join("other"))?;
    fs::write(project.path().join("other/a.http"), VALID)?;
    let zeros = "0".repeat(64);
    let cases: [(&[&str], i32, &str); 10] = [
        (&["eror-file", "a.http"], 2, "or a built-in plugin: "),
        (&["other", "a.http"], 2, "contains no plugin.yaml"),
        (&[".", "gone.http"], 2, "reading gone.http"),
        (&[".", "-", "-"], 2, "specify `-` once"),
        (
            &[".", "a.http", "--data", "other/a.http", "--base", "other"],
            2,
            "set --base",
        ),
        (
            &[".", "a.http", "--contract", "rendered-output"],
            2,
            "remove --contract",
        ),
        (&[".", "--filter", "f", "--value", "1"], 2, "exports no filters"),
        (&[".", "a.http", "--cosign-key", "cosign.pub"], 2, "remove --cosign-key"),
        (&[".", "a.http", "--sha256", &zeros], 1, "check the module"),
        (
            &[".", "a.http", "--config", r#"{"typo": 1}"#, "--limits", "timeout=30s"],
            1,
            "unknown field `typo`",
        ),
    ];
    for (arguments, code, expected) in cases {
        let ran = plugin(&project, &[&["run"], arguments].concat())?;
        ensure!(
            ran.code == code && ran.err.contains(expected),
            "{arguments:?}: {}: {}",
            ran.code,
            ran.err
        );
    }
    Ok(())
}
