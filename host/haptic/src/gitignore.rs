//! Keeps the files that haptic writes out of Git, because they can contain private keys and credentials.

use std::{
    collections::HashSet,
    fs::{self, File},
    io::{self, Write as _},
    path::Path,
};

use anyhow::Context as _;

const FILE: &str = ".gitignore";
const COMMENT: &str = "# Written by haptic. These can contain private keys and credentials.";

/// Appends paths below `directory` to its `.gitignore`, unless that already has them, with or without `!`.
///
/// Each path is named, because the directory and the file may be the user's own.
pub(crate) fn add<'a>(directory: &Path, paths: impl IntoIterator<Item = &'a str>) -> anyhow::Result<()> {
    let file = directory.join(FILE);
    let existing = match fs::read(&file) {
        Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        Err(error) => return Err(error).with_context(|| format!("reading {}", file.display())),
    };
    let listed: HashSet<&str> = existing.lines().map(|line| line.trim_start_matches('!')).collect();
    let mut lines: Vec<String> = paths
        .into_iter()
        .map(pattern)
        .filter(|line| !listed.contains(line.as_str()))
        .collect();
    if lines.is_empty() {
        return Ok(());
    }

    if !listed.contains(COMMENT) {
        lines.insert(0, COMMENT.to_owned());
    }
    let separator = if existing.is_empty() || existing.ends_with('\n') {
        ""
    } else {
        "\n"
    };
    let text = format!("{separator}{}\n", lines.join("\n"));
    let opened = File::options().create(true).append(true).open(&file);
    opened
        .and_then(|mut file| file.write_all(text.as_bytes()))
        .with_context(|| format!("writing {}", file.display()))
}

/// Returns the pattern that matches only this path.
fn pattern(path: &str) -> String {
    let mut pattern = String::from("/");
    for character in path.chars() {
        if matches!(character, '\\' | '*' | '?' | '[' | ' ') {
            pattern.push('\\');
        }
        pattern.push(character);
    }
    pattern
}
