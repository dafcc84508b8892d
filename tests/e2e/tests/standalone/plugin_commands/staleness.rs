//! The warning about a module that is older than its source.

use std::{
    fs::{self, File},
    os::unix::fs::symlink,
    path::Path,
    time::{Duration, SystemTime},
};

use anyhow::{Context as _, Result, ensure};

use super::{plugin, project};

/// Creates or keeps a file, and sets its modification time to this many hours from now.
fn touch(path: &Path, hours: u64) -> Result<()> {
    fs::create_dir_all(path.parent().context("the path has no parent")?)?;
    let file = File::options().create(true).append(true).open(path)?;
    Ok(file.set_modified(SystemTime::now() + Duration::from_hours(hours))?)
}

#[test]
#[ignore = "make test-proxy"]
fn only_a_source_of_the_language_makes_the_module_stale() -> Result<()> {
    let languages: [(&str, &[&str], &[&str]); 4] = [
        (
            "rust",
            &["src/lib.rs", "Cargo.toml", "vendor/sdk/src/a.rs"],
            &["target/out.rs", "tests/a.rs", "src/.a.swp"],
        ),
        (
            "go",
            &["plugin.go", "haptic/file.go", "go.mod", "wit/world.wit"],
            &["plugin_test.go", "motd.txt"],
        ),
        (
            "python",
            &["src/plugin.py", "wit/world.wit"],
            &["src/__pycache__/a.pyc", "tests/a.py", "venv/a.py"],
        ),
        (
            "javascript",
            &["src/data.json"],
            &["node_modules/a.js", "src/plugin.js~"],
        ),
    ];
    for (language, sources, others) in languages {
        let directory = tempfile::tempdir()?;
        let at = |path: &str| directory.path().join("p").join(path);
        // The warning does not depend on the module's content, and an empty one needs no compilation.
        touch(&at("dist/a.wasm"), 1)?;
        fs::write(at("plugin.yaml"), format!("name: a\nlanguage: {language}\n"))?;
        for path in others.iter().chain(&["plugin.yaml", "README.md", "cases/a/files/a.go"]) {
            touch(&at(path), 2)?;
        }
        fs::create_dir_all(at("src"))?;
        symlink(".", at("src/loop"))?;
        let fresh = plugin(&directory, &["inspect", "p"])?;
        ensure!(
            fresh.err.contains("is not a plugin") && !fresh.err.contains("older"),
            "{language}: {fresh:?}"
        );
        for (source, hours) in sources.iter().zip(3..) {
            touch(&at(source), hours)?;
            let stale = plugin(&directory, &["inspect", "p"])?;
            let expected = format!("warning: p/dist/a.wasm is older than p/{source}; run `haptic plugin build p`");
            ensure!(stale.err.contains(&expected), "{language}: {stale:?}");
        }
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn commands_warn_once_and_keep_their_result() -> Result<()> {
    let project = project()?;
    touch(&project.path().join("src/lib.rs"), 1)?;
    fs::write(project.path().join("empty.http"), "")?;
    let commands: [(&[&str], i32); 5] = [
        (&["test", "--filter", "complete-response", "--output", "json"], 0),
        (&["run", ".", "empty.http", "--limits=timeout=30s"], 1),
        (
            &["run", "dist/error-file.wasm", "empty.http", "--limits=timeout=30s"],
            1,
        ),
        // These two stop early, after they have read the module.
        (&["bench", "--input", "gone"], 2),
        (
            &[
                "serve",
                ".",
                "--socket",
                "gone/socket",
                "--cache",
                "cache/haptic/plugin-cache",
            ],
            2,
        ),
    ];
    for (command, code) in commands {
        let ran = plugin(&project, command)?;
        let warnings = ran.err.matches("src/lib.rs; run `haptic plugin build`").count();
        ensure!(
            ran.code == code && warnings == 1 && !ran.out.contains("older"),
            "{command:?}: {ran:?}"
        );
    }
    Ok(())
}
