use std::{
    env,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, bail};
use haptic_test_support::repository;
use serde::Deserialize;

/// A workspace package and its direct dependencies.
#[derive(Debug, Deserialize)]
pub struct Package {
    pub name: String,
    pub version: String,
    pub license: Option<String>,
    pub manifest_path: PathBuf,
    pub dependencies: Vec<Dependency>,
}

#[derive(Debug, Deserialize)]
pub struct Dependency {
    pub name: String,
    /// `dev` or `build`, or `None` for a normal dependency.
    pub kind: Option<String>,
    pub optional: bool,
}

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
}

/// Returns the repository root.
pub fn root() -> PathBuf {
    repository()
}

/// Returns the members of the workspace whose root manifest is `directory/Cargo.toml`.
pub fn packages(directory: &Path) -> Result<Vec<Package>> {
    let text = cargo(
        directory,
        &["metadata", "--no-deps", "--format-version", "1", "--offline"],
    )?;
    let metadata: Metadata = serde_json::from_str(&text).context("read the output of cargo metadata")?;
    Ok(metadata.packages)
}

/// Returns the names of `package` and all its transitive normal dependencies.
pub fn cargo_tree(package: &str) -> Result<Vec<String>> {
    let arguments = [
        "tree",
        "-p",
        package,
        "-e",
        "normal",
        "--prefix",
        "none",
        "--format",
        "{p}",
        "--offline",
    ];
    let text = cargo(&root(), &arguments)?;
    Ok(text
        .lines()
        .filter_map(|line| line.split(' ').next())
        .map(str::to_owned)
        .collect())
}

fn cargo(directory: &Path, arguments: &[&str]) -> Result<String> {
    let program = env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(program)
        .args(arguments)
        .current_dir(directory)
        .output()
        .context("run cargo")?;
    if !output.status.success() {
        let directory = directory.display();
        bail!(
            "cargo {} in {directory}: {}",
            arguments.join(" "),
            String::from_utf8_lossy(&output.stderr)
        );
    }
    String::from_utf8(output.stdout).context("read the output of cargo")
}

// === impl Package ===

impl Package {
    /// Returns the names of this package's dependencies, excluding dev and build dependencies.
    pub fn normal_dependencies(&self) -> impl Iterator<Item = &str> {
        self.dependencies
            .iter()
            .filter(|dependency| dependency.kind.is_none())
            .map(|found| found.name.as_str())
    }
}
