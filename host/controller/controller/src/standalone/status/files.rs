//! Writes status files atomically, and only when their content changes.

use std::{
    collections::{HashMap, HashSet},
    fs, io,
    path::{Path, PathBuf},
};

use haptic_util::AtomicFile;
use serde::Serialize;

pub(super) struct StatusFiles {
    directory: PathBuf,
    written: HashMap<&'static str, String>,
    /// The files whose last write has failed.
    failed: HashSet<&'static str>,
}

// === impl StatusFiles ===

impl StatusFiles {
    pub(super) fn new(directory: PathBuf) -> Self {
        Self {
            directory,
            written: HashMap::new(),
            failed: HashSet::new(),
        }
    }

    /// Writes one file. A failure is only logged, because a full disk must not stop traffic. Returns whether the file is
    /// current.
    pub(super) async fn write(&mut self, name: &'static str, document: &impl Serialize) -> bool {
        let text = match serde_norway::to_string(document) {
            Ok(text) => text,
            Err(error) => {
                tracing::error!(%error, file = name, "failed to serialize the status as YAML");
                return false;
            }
        };
        if self.written.get(name) == Some(&text) {
            return true;
        }

        let path = self.directory.join(name);
        let content = text.clone();
        let replaced = tokio::task::spawn_blocking(move || replace(&path, content.as_bytes(), AtomicFile::new)).await;
        if let Err(error) = replaced.unwrap_or_else(|error| Err(error.into())) {
            self.written.remove(name);
            if self.failed.insert(name) {
                tracing::warn!(%error, directory = %self.directory.display(), file = name, "failed to write the status file");
            }
            return false;
        }
        self.failed.remove(name);
        self.written.insert(name, text);
        true
    }

    pub(super) fn has_failures(&self) -> bool {
        !self.failed.is_empty()
    }
}

/// Replaces a file. If that fails, the file is removed, because its outdated content may report a deployment. On a full
/// disk, that usually makes room for the new content.
pub(super) fn replace(path: &Path, content: &[u8], open: impl Fn(PathBuf) -> AtomicFile) -> io::Result<()> {
    let write = || {
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        open(path.to_owned()).write(content)
    };
    match write() {
        Err(_) if fs::remove_file(path).is_ok() => write(),
        result => result,
    }
}
