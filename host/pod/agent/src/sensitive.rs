//! The paths of the sensitive files, whose content must not reach the agent's log or responses.

use std::{collections::BTreeSet, sync::Arc};

use haptic_agent_api::ApplyManifest;
use haptic_haproxy::sensitive::{withhold, withhold_lines};
use haptic_model::FilePath;
use parking_lot::RwLock;

/// The sensitive paths of the latest apply. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct SensitiveFiles(Arc<RwLock<BTreeSet<FilePath>>>);

impl SensitiveFiles {
    /// Updates the paths to those of a manifest's set, and returns the ones that were not sensitive before.
    pub(crate) fn update(&self, manifest: &ApplyManifest) -> Vec<FilePath> {
        let sensitive = manifest
            .listed_files()
            .iter()
            .filter(|file| file.sensitive)
            .map(|file| file.path.clone());
        let mut paths = self.0.write();
        if let Some(delta) = &manifest.delta {
            for path in delta
                .changed
                .iter()
                .filter(|file| !file.sensitive)
                .map(|file| &file.path)
                .chain(&delta.removed)
            {
                paths.remove(path);
            }
            return sensitive.filter(|path| paths.insert(path.clone())).collect();
        }
        let now: BTreeSet<_> = sensitive.collect();
        let added = now.difference(&paths).cloned().collect();
        *paths = now;
        added
    }

    /// Withholds an error as a whole if it names a sensitive file.
    pub(crate) fn message(&self, message: String) -> String {
        withhold(&message, |path| self.0.read().contains(path)).unwrap_or(message)
    }

    /// Withholds the lines of HAProxy's output that name a sensitive file.
    pub(crate) fn output(&self, output: &str) -> String {
        withhold_lines(output, |path| self.0.read().contains(path))
    }
}
