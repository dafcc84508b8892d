//! Tests `haptic plugin test`, `bench` and `run` as a plugin author runs them.

mod batches;
mod config_view;
mod described;
mod manifests;
mod run;
mod staleness;

use std::{fs, path::Path, process::Command};

use anyhow::{Context, Result, ensure};
use haptic_e2e::{CommandOutput, binary, modules};
use haptic_test_support::repository_path;
use serde_json::Value;
use tempfile::TempDir;

/// Runs `haptic plugin …` in `directory`, which also holds the cache.
fn plugin(directory: &TempDir, arguments: &[&str]) -> Result<CommandOutput> {
    let mut command = Command::new(binary());
    command
        .arg("plugin")
        .args(arguments)
        .current_dir(directory)
        .env("XDG_CACHE_HOME", directory.path().join("cache"));
    CommandOutput::capture(&mut command)
}

fn module() -> String {
    modules::plugin("error-file").to_string_lossy().into_owned()
}

/// Creates a project with a `plugin.yaml` and a copy of a first-party plugin's cases.
fn project() -> Result<TempDir> {
    let directory = tempfile::tempdir()?;
    let cases = repository_path("plugins/validators/error-file/cases");
    copy(&cases, &directory.path().join("cases"))?;
    fs::create_dir(directory.path().join("dist"))?;
    fs::copy(module(), directory.path().join("dist/error-file.wasm"))?;
    fs::write(
        directory.path().join("plugin.yaml"),
        "name: error-file\nlanguage: rust\n",
    )?;
    Ok(directory)
}

fn copy(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn runs_all_checks_in_the_current_project() -> Result<()> {
    let project = project()?;
    // With an empty custom section, the module differs from the built-in one, which needs no compilation.
    fs::write(
        project.path().join("dist/error-file.wasm"),
        [&fs::read(module())?[..], b"\0\x02\x01x"].concat(),
    )?;
    let tested = plugin(&project, &["test"])?;
    let failed: Vec<_> = tested.out.lines().filter(|line| line.starts_with("  FAIL")).collect();
    ensure!(tested.code == 0, "{failed:#?}\n{}{}", tested.out, tested.err);
    ensure!(tested.out.contains("ok    complete-response"), "{}", tested.out);
    ensure!(tested.out.contains("ok    bit-flips"), "{}", tested.out);
    ensure!(tested.out.contains(" 0 failed, "), "{}", tested.out);
    let mut cached = fs::read_dir(project.path().join("cache/haptic/plugin-cache/compiled"))?;
    ensure!(cached.next().is_some(), "the compiled module must be cached");
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn tests_a_directory_without_a_manifest_if_a_module_is_given() -> Result<()> {
    let project = project()?;
    fs::remove_file(project.path().join("plugin.yaml"))?;
    let rejected = plugin(&project, &["test", "--quick"])?;
    ensure!(
        rejected.code == 2 && rejected.err.contains("contains no `plugin.yaml`"),
        "{}",
        rejected.err
    );
    let tested = plugin(
        &project,
        &["test", ".", "--quick", "--module", &module(), "--output", "json"],
    )?;
    ensure!(tested.code == 0, "{}{}", tested.out, tested.err);
    let report: Value = serde_json::from_str(&tested.out)?;
    ensure!(
        report["summary"]["failed"] == 0 && report["module"]["generation"] == "1.2.0",
        "{report}"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn failing_case_exits_with_1_in_every_output_format() -> Result<()> {
    let project = project()?;
    let case = project.path().join("cases/empty/case.json");
    let text = fs::read_to_string(&case)?;
    let changed = text.replacen("\"line\": ", "\"line\": 9", 1);
    ensure!(text != changed, "the case must have a finding");
    fs::write(&case, changed)?;
    let only = ["test", "--filter", "empty"];
    let tested = plugin(&project, &only)?;
    ensure!(
        tested.code == 1 && tested.out.contains("FAIL  empty"),
        "{}{}",
        tested.out,
        tested.err
    );
    ensure!(
        tested.out.contains("- error general/errors/503.http:9"),
        "{}",
        tested.out
    );
    let report = project.path().join("report.xml");
    let junit = ["--output", "junit", "--report", "report.xml"];
    let tested = plugin(&project, &[&only[..], &junit[..]].concat())?;
    ensure!(
        tested.code == 1 && tested.out.contains("FAIL  empty"),
        "stdout must have the text report: {}",
        tested.out
    );
    let xml = fs::read_to_string(report)?;
    ensure!(
        xml.contains("<testsuite name=\"error-file cases\"") && xml.contains("<failure"),
        "{xml}"
    );

    let blessed = plugin(&project, &["test", "--bless"])?;
    ensure!(blessed.code == 0, "{}{}", blessed.out, blessed.err);
    ensure!(plugin(&project, &only)?.code == 0, "a blessed case must pass");
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn setup_errors_exit_with_2_and_give_the_next_step() -> Result<()> {
    let project = project()?;
    fs::write(
        project.path().join("plugin.yaml"),
        "name: error-file\nlanguage: rust\nlimits:\n  tmeout: 1s\n",
    )?;
    let rejected = plugin(&project, &["test"])?;
    ensure!(rejected.code == 2, "{}", rejected.err);
    ensure!(
        rejected.err.contains("plugin.yaml: unknown field `tmeout`"),
        "{}",
        rejected.err
    );
    fs::write(project.path().join("plugin.yaml"), "name: other\nlanguage: rust\n")?;
    let rejected = plugin(&project, &["test"])?;
    ensure!(
        rejected.code == 2 && rejected.err.contains("haptic plugin build"),
        "{}",
        rejected.err
    );
    let rejected = plugin(&project, &["test", "nowhere"])?;
    ensure!(
        rejected.code == 2 && rejected.err.contains("nowhere is not a directory"),
        "{}",
        rejected.err
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn new_pull_and_inspect_print_json() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let json = |arguments: &[&str]| -> Result<Value> {
        let ran = plugin(&directory, &[arguments, &["--output", "json"]].concat())?;
        serde_json::from_str(&ran.out).with_context(|| format!("{arguments:?}: {ran:?}"))
    };
    let created = json(&["new", "pages", "--language", "go"])?;
    let files = created["files"].as_array().context("the result has no files")?;
    ensure!(
        created["directory"] == "pages" && files.contains(&"plugin.yaml".into()),
        "{created}"
    );
    let unbuilt = json(&["inspect", "pages"])?;
    ensure!(
        unbuilt["error"]
            .as_str()
            .is_some_and(|error| error.contains("`haptic plugin build pages`")),
        "{unbuilt}"
    );
    fs::create_dir(directory.path().join("pages/dist"))?;
    let pulled = json(&["pull", "error-file", "--out", "pages/dist/pages.wasm"])?;
    ensure!(
        pulled["manifest"]["kind"] == "HAProxyPlugin" && pulled["signatureVerified"] == false,
        "{pulled}"
    );
    ensure!(json(&["inspect", "pages"])? == pulled["module"], "{pulled}");
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_builtin_handler_has_its_own_grants() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let ran = plugin(
        &directory,
        &["run", "ban", "--request", "http://a/", "--limits", "timeout=5s"],
    )?;
    ensure!(ran.code == 0 && ran.out.starts_with("continue"), "{ran:?}");
    let pulled = plugin(&directory, &["pull", "ban"])?;
    ensure!(pulled.out.contains("state: true"), "{pulled:?}");
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn bench_prints_a_table_or_json() -> Result<()> {
    let project = project()?;
    let benched = plugin(&project, &["bench"])?;
    ensure!(benched.code == 0, "{}", benched.err);
    for row in [
        "compile ",
        "load from the cache ",
        "start, auxiliary file ",
        "check a file, 5 MiB ",
    ] {
        ensure!(benched.out.contains(row), "{}", benched.out);
    }
    ensure!(
        benched.out.contains("wasmtime"),
        "the versions must be printed: {}",
        benched.out
    );
    let input = project
        .path()
        .join("cases/complete-response/files/general/errors/503.http");
    let one = [
        "bench",
        &module(),
        "--output",
        "json",
        "--input",
        &input.to_string_lossy(),
    ];
    let benched = plugin(&project, &one)?;
    let costs: Value = serde_json::from_str(&benched.out)?;
    let last = costs["rows"]
        .as_array()
        .and_then(|rows| rows.last())
        .context("the report has no rows")?;
    ensure!(
        last["ended"] == "valid" && last["medianMicros"].as_f64() > Some(0.0),
        "{costs}"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_large_module_is_announced_only_before_it_is_compiled() -> Result<()> {
    let project = project()?;
    let module = project.path().join("dist/error-file.wasm");
    ensure!(
        !plugin(&project, &["inspect"])?.err.contains("compiling"),
        "a small module needs no hint"
    );
    // A custom section of 4 MiB with an empty name adds no code.
    fs::write(
        &module,
        [fs::read(&module)?, vec![0, 0x80, 0x80, 0x80, 2], vec![0; 4 << 20]].concat(),
    )?;
    let first = plugin(&project, &["inspect"])?;
    let second = plugin(&project, &["inspect"])?;
    ensure!(
        first.code == 0 && first.err.contains("compiling a module of 4 MB"),
        "{first:?}"
    );
    ensure!(second.code == 0 && second.err.is_empty(), "{second:?}");
    Ok(())
}
