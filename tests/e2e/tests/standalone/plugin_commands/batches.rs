//! One bad input is reported once, and the others are still processed.

use std::fs;

use anyhow::{Result, ensure};
use serde_json::Value;

use super::{plugin, project};

#[test]
#[ignore = "make test-proxy"]
fn run_validates_the_files_after_a_bad_one() -> Result<()> {
    let project = project()?;
    for name in ["good.http", ".hidden.http"] {
        fs::write(
            project.path().join(name),
            "HTTP/1.1 503 Busy\r\nContent-Length: 2\r\n\r\nno",
        )?;
    }
    fs::write(project.path().join("empty.http"), "")?;
    let arguments = [
        "run",
        ".",
        "gone.http",
        ".hidden.http",
        "cases",
        "good.http",
        "empty.http",
        "--limits=timeout=30s",
    ];
    let ran = plugin(&project, &arguments)?;
    let skipped = "gone.http: not validated\n.hidden.http: not validated\ncases: not validated\n";
    ensure!(
        ran.code == 2 && ran.out == format!("{skipped}good.http: valid\nempty.http: 1 error, 0 warnings\n"),
        "{ran:?}"
    );
    ensure!(ran.err.matches("reading gone.http").count() == 1, "{ran:?}");

    let ran = plugin(
        &project,
        &[
            "run",
            ".",
            "gone.http",
            "good.http",
            "--limits=timeout=30s",
            "--output",
            "json",
        ],
    )?;
    let report: Value = serde_json::from_str(&ran.out)?;
    ensure!(
        ran.code == 2 && report["passed"] == false && report["skipped"][0]["file"] == "gone.http",
        "{ran:?}"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn test_runs_the_cases_beside_an_unreadable_one() -> Result<()> {
    let project = project()?;
    fs::create_dir(project.path().join("cases/complete-nonsense"))?;
    fs::write(
        project.path().join("cases/complete-nonsense/case.json"),
        r#"{"descripton": ""}"#,
    )?;
    let tested = plugin(&project, &["test", "--filter", "complete-"])?;
    ensure!(
        tested.code == 2 && tested.out.contains("FAIL  complete-nonsense"),
        "{tested:?}"
    );
    ensure!(tested.out.contains("ok    complete-response"), "{tested:?}");
    ensure!((tested.out + &tested.err).matches("unknown field `descripton`").count() == 1);
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn every_command_reports_a_broken_manifest_once() -> Result<()> {
    let directory = tempfile::tempdir()?;
    fs::write(
        directory.path().join("plugin.yaml"),
        "name: a\nlanguage: rust\ntypo: 1\n",
    )?;
    let commands: [&[&str]; 7] = [
        &["build"],
        &["test"],
        &["bench"],
        &["inspect"],
        &["run", ".", "file"],
        &["push", "localhost/a:1"],
        &["serve", ".", "--socket", "socket"],
    ];
    for command in commands {
        let ran = plugin(&directory, command)?;
        ensure!(
            ran.code == 2 && ran.err.matches("unknown field `typo`").count() == 1,
            "{command:?}: {ran:?}"
        );
    }
    Ok(())
}
