use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};

use crate::root;

/// One hand-written source file.
pub struct Source {
    /// Path relative to the repository root.
    pub path: PathBuf,
    pub text: String,
}

/// Directories that contain sources. Generated files and build output are elsewhere or listed in `SKIPPED`.
const SOURCE_DIRECTORIES: [&str; 6] = ["host", "plugins", "sdk", "tests", "xtask", ".ci"];
const EXTENSIONS: [&str; 4] = ["rs", "sh", "wit", "toml"];
const SKIPPED: [&str; 3] = ["target", "node_modules", "generated"];

/// Returns every hand-written source file in the repository.
pub fn sources() -> Result<Vec<Source>> {
    let mut found = Vec::new();
    for name in SOURCE_DIRECTORIES {
        let directory = root().join(name);
        if directory.is_dir() {
            collect(&directory, &mut found)?;
        }
    }
    found.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(found)
}

// === impl Source ===

impl Source {
    pub fn is_rust(&self) -> bool {
        self.path.extension().is_some_and(|extension| extension == "rs")
    }

    /// Returns whether the whole file is test code, based on its path.
    pub fn is_test(&self) -> bool {
        self.path
            .components()
            .any(|part| matches!(part.as_os_str().to_str(), Some("tests" | "tests.rs" | "benches")))
    }
}

fn collect(directory: &Path, found: &mut Vec<Source>) -> Result<()> {
    let entries = fs::read_dir(directory).with_context(|| format!("list {}", directory.display()))?;
    for entry in entries {
        let path = entry.with_context(|| format!("list {}", directory.display()))?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        if SKIPPED.contains(&name) || path.is_symlink() {
            continue;
        }
        if path.is_dir() {
            collect(&path, found)?;
        } else if path
            .extension()
            .and_then(|extension| extension.to_str())
            .is_some_and(|e| EXTENSIONS.contains(&e))
        {
            let text = fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
            let path = path
                .strip_prefix(root())
                .expect("the path is under the repository root")
                .to_owned();
            found.push(Source { path, text });
        }
    }
    Ok(())
}
