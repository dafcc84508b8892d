//! The paths of the sensitive files, whose content must not reach the agent's log or responses.

use std::{collections::BTreeSet, sync::Arc};

use haptic_haproxy::sensitive::{withhold, withhold_lines};
use haptic_model::FilePath;
use haptic_wire::ManifestFile;
use parking_lot::RwLock;

/// The sensitive paths of the latest apply. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct SensitiveFiles(Arc<RwLock<BTreeSet<FilePath>>>);

impl SensitiveFiles {
    /// Replaces the paths with those of a manifest, and returns the ones that were not sensitive before.
    pub(crate) fn replace(&self, files: &[ManifestFile]) -> Vec<FilePath> {
        let now: BTreeSet<_> = files.iter().filter(|file| file.sensitive).map(|file| file.path.clone()).collect();
        let mut paths = self.0.write();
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
