//! Reads the sources whose text can reach a user.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::{list, read, root};

const DIRECTORIES: [&str; 6] = [
    "host",
    "plugins",
    "sdk",
    "charts/haptic",
    "charts/haptic-crds",
    "charts/library-sources",
];
const EXTENSIONS: [&str; 10] = ["rs", "j2", "lua", "yaml", "tpl", "txt", "js", "html", "sh", "service"];
const SKIPPED: [&str; 6] = ["target", "node_modules", "tests", "tests.rs", "testing.rs", "cases"];

/// Returns the path in the repository and the text of each source file, without tests.
pub(crate) fn shipped_sources() -> Result<Vec<(PathBuf, String)>> {
    let mut found = Vec::new();
    for directory in DIRECTORIES {
        collect(&root().join(directory), &mut found)?;
    }
    Ok(found)
}

/// Returns whether a file is a Rust source of the binary's commands.
pub(crate) fn is_command_source(file: &Path) -> bool {
    let crates = [
        "host/haptic/src",
        "host/cli/command/src",
        "host/cli/migrate/src",
        "host/cli/plugin-tools/src",
    ];
    crates.iter().any(|directory| file.starts_with(directory))
        && file.extension().is_some_and(|extension| extension == "rs")
}

fn collect(directory: &Path, found: &mut Vec<(PathBuf, String)>) -> Result<()> {
    for path in list(directory)? {
        if path.is_symlink() || SKIPPED.iter().any(|name| path.ends_with(name)) {
            continue;
        }
        if path.is_dir() {
            collect(&path, found)?;
        } else if path
            .extension()
            .is_some_and(|extension| EXTENSIONS.iter().any(|known| extension == *known))
        {
            let text = read(&path)?;
            let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
            found.push((path.strip_prefix(root())?.to_owned(), code.to_owned()));
        }
    }
    Ok(())
}
