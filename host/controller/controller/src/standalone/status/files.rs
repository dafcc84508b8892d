//! Writes status files atomically, and only when their content changes.

use std::{collections::HashMap, path::PathBuf};

use haptic_util::AtomicFile;
use serde::Serialize;

pub(super) struct StatusFiles {
    directory: PathBuf,
    written: HashMap<&'static str, String>,
}

// === impl StatusFiles ===

impl StatusFiles {
    pub(super) fn new(directory: PathBuf) -> Self {
        Self {
            directory,
            written: HashMap::new(),
        }
    }

    /// Writes one file. A failure is logged and retried on the next update, because a full disk must not stop traffic.
    /// Returns whether the file is current.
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
        match self.replace(name, &text).await {
            Ok(()) => {
                self.written.insert(name, text);
                true
            }
            Err(error) => {
                tracing::warn!(%error, directory = %self.directory.display(), file = name, "failed to write the status file");
                false
            }
        }
    }

    async fn replace(&self, name: &str, text: &str) -> std::io::Result<()> {
        tokio::fs::create_dir_all(&self.directory).await?;
        AtomicFile::new(self.directory.join(name))
            .write_async(text.into())
            .await
    }
}
