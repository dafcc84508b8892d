//! Checks source conventions: file size, unfinished code, licences, lints and versions.

use std::{fs, path::Path, process::Command};

use anyhow::{Context, Result, ensure};
use haptic_test_support::scratch_path;
use haptic_tidy::{packages, root, sources};

const MAX_LINES: usize = 800;
const WORKSPACES: [&str; 4] = [".", "plugins", "sdk", "tests/fuzz"];

#[test]
fn no_source_file_is_longer_than_800_lines() -> Result<()> {
    let found = sources()?;
    assert!(found.len() > 50, "too few source files found: {}", found.len());
    let violations: Vec<_> = found
        .iter()
        .map(|source| (source.text.lines().count(), &source.path))
        .filter(|(lines, _)| *lines > MAX_LINES)
        .map(|(lines, path)| {
            format!(
                "{} has {lines} lines: split it into self-contained modules",
                path.display()
            )
        })
        .collect();
    assert!(violations.is_empty(), "{}", violations.join("\n"));
    Ok(())
}

/// A layer's tests reach only its programs. This also covers the layers that CI does not run.
#[test]
fn every_program_that_a_test_starts_is_declared() -> Result<()> {
    let declarations = fs::read_to_string(root().join("tests/tools/programs.txt"))?;
    let rows = declarations.lines().filter(|line| !line.starts_with(['#', '[']));
    let declared: Vec<_> = rows
        .flat_map(|row| row.split_whitespace().skip(1))
        .flat_map(|name| name.split('|'))
        .collect();
    let mut violations = Vec::new();
    for source in sources()?
        .iter()
        .filter(|source| source.is_test() && !source.path.starts_with("tests/bench"))
    {
        for call in [
            concat!("Command::", "new(\""),
            concat!("spawn", "(\""),
            concat!("tools::", "program(\""),
        ] {
            let arguments = source.text.split(call).skip(1).filter_map(|rest| rest.split_once('"'));
            let names = arguments.filter(|(_, rest)| !call.starts_with("spawn") || rest.starts_with(')'));
            for (name, _) in names.filter(|(name, _)| !name.starts_with('/') && !declared.contains(name)) {
                violations.push(format!(
                    "{}: add `{name}` to tests/tools/programs.txt",
                    source.path.display()
                ));
            }
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));
    Ok(())
}

/// The patterns are split with `concat!` so that this file does not match them.
#[test]
fn sources_have_no_unfinished_code_ignored_tests_or_sleeps() -> Result<()> {
    let rules = [
        (
            concat!("todo", "!("),
            false,
            "finish it, or remove it and open an issue",
        ),
        (
            concat!("unimpl", "emented!("),
            false,
            "finish it, or remove it and open an issue",
        ),
        (
            concat!("#[ign", "ore]"),
            false,
            "name the make target that runs the test: see docs/development/testing.md",
        ),
        (
            concat!("thread::", "sleep"),
            false,
            "wait for the condition, with a timeout",
        ),
        (
            concat!("time::", "sleep("),
            true,
            "wait for the condition, with a timeout",
        ),
    ];
    let mut violations = Vec::new();
    for source in sources()?.iter().filter(|source| source.is_rust()) {
        if source.path.file_name().is_some_and(|name| name == "mod.rs") {
            violations.push(format!(
                "{}: use `foo.rs` next to `foo/` instead of `mod.rs`",
                source.path.display()
            ));
        }
        // Sleeping is one of the guest faults that the host is tested against.
        let guest = source.path.starts_with("tests/guests");
        for (number, line) in source.text.lines().enumerate() {
            let code = line.split("//").next().unwrap_or_default();
            for (word, only_tests, reason) in rules {
                if code.contains(word) && !(guest && word.contains("sleep")) && (!only_tests || source.is_test()) {
                    violations.push(format!("{}:{}: `{word}`: {reason}", source.path.display(), number + 1));
                }
            }
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));
    Ok(())
}

#[test]
fn every_package_has_the_workspace_licence_and_lints() -> Result<()> {
    let mut violations = Vec::new();
    for directory in ["", "plugins", "sdk"] {
        let directory = root().join(directory);
        if !directory.join("Cargo.toml").exists() {
            continue;
        }
        for package in packages(&directory)? {
            if package.license.as_deref() != Some("Apache-2.0") {
                violations.push(format!(
                    "`{}` has the wrong licence or none: set `license.workspace = true` or \"Apache-2.0\"",
                    package.name
                ));
            }
            let manifest = fs::read_to_string(&package.manifest_path)
                .with_context(|| format!("read {}", package.manifest_path.display()))?;
            let inherits = manifest.contains("[lints]\nworkspace = true");
            if !inherits && !explains_its_lints(&package.manifest_path, &manifest)? {
                violations.push(format!(
                    "`{}` does not inherit the workspace lints: add `[lints]` with `workspace = true`, or define \
                     `[lints.rust]` and give the reason in the crate documentation",
                    package.name
                ));
            }
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));
    Ok(())
}

/// Returns whether a crate defines its own lints and its crate documentation explains why it needs `unsafe`.
fn explains_its_lints(manifest_path: &Path, manifest: &str) -> Result<bool> {
    if !manifest.contains("[lints.") {
        return Ok(false);
    }
    let directory = manifest_path.parent().context("the manifest has no parent directory")?;
    for file in ["src/lib.rs", "src/main.rs"] {
        if let Ok(text) = fs::read_to_string(directory.join(file)) {
            return Ok(text
                .lines()
                .any(|line| line.starts_with("//!") && line.contains("unsafe")));
        }
    }
    Ok(false)
}

#[test]
fn crates_lock_files_and_charts_have_one_version() -> Result<()> {
    check_versions(&root(), env!("CARGO_PKG_VERSION"))
}

#[test]
fn one_command_sets_every_version() -> Result<()> {
    let copy = scratch_path("set-version");
    if copy.exists() {
        fs::remove_dir_all(&copy)?;
    }
    fs::create_dir_all(&copy)?;
    let script = "tar -c --exclude=target Cargo.* charts host plugins sdk tests xtask | tar -x -C \"$0\"";
    ensure!(
        Command::new("sh")
            .args(["-c", script])
            .arg(&copy)
            .current_dir(root())
            .status()?
            .success()
    );
    let set = |version| {
        Command::new(copy.join("host/haptic/packaging/set-version.sh"))
            .arg(version)
            .output()
    };
    for invalid in ["", "v1.2.3", "1.2", "1.2.3+build", "1.02.3"] {
        assert!(!set(invalid)?.status.success(), "{invalid}");
    }
    assert!(set("9.8.7-rc.1")?.status.success());
    check_versions(&copy, "9.8.7-rc.1")?;

    // Nothing but the versions changed.
    assert!(set(env!("CARGO_PKG_VERSION"))?.status.success());
    for workspace in WORKSPACES {
        for file in ["Cargo.toml", "Cargo.lock"].map(|name| Path::new(workspace).join(name)) {
            assert!(
                fs::read(copy.join(&file))? == fs::read(root().join(&file))?,
                "{} changed",
                file.display()
            );
        }
    }
    Ok(fs::remove_dir_all(copy)?)
}

fn check_versions(root: &Path, version: &str) -> Result<()> {
    let hint = format!("does not have version {version}: run `make version VERSION={version}`");
    for workspace in WORKSPACES.map(|name| root.join(name)) {
        let is_released = |name: &str| !name.starts_with("example-");
        for package in packages(&workspace)?
            .iter()
            .filter(|package| is_released(&package.name))
        {
            ensure!(package.version == version, "{} {hint}", package.manifest_path.display());
        }
        let lock = fs::read_to_string(workspace.join("Cargo.lock"))?;
        for entry in lock.split("[[package]]\nname = \"").skip(1) {
            let is_current = entry.contains(&format!("\nversion = \"{version}\"\n"));
            let name = entry.split('"').next().unwrap_or_default();
            let is_ours = is_released(name) && !entry.contains("\nsource = ");
            ensure!(
                is_current || !is_ours,
                "`{name}` in {}/Cargo.lock {hint}",
                workspace.display()
            );
        }
    }
    for chart in ["haptic", "haptic-crds"] {
        let text = fs::read_to_string(root.join("charts").join(chart).join("Chart.yaml"))?;
        for line in [format!("version: {version}"), format!("appVersion: \"{version}\"")] {
            ensure!(text.lines().any(|found| found == line), "the chart {chart} {hint}");
        }
    }
    Ok(())
}
