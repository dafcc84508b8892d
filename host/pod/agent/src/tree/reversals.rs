//! Replaces backups of large files by the patches that restore them from the next version.
//!
//! Only the history refers to such a backup, and it is held in memory too. The file is written again before the record
//! refers to it.

use std::{collections::BTreeMap, fs, io};

use haptic_model::{Content, Digest, FilePath, Splice};

use super::{Tree, file_error, patch_cache, remove_if_exists, write_file};
use crate::{
    AgentError,
    record::{Journal, PreviousFile},
};

/// Maximum memory for all patches. Further backups stay on disk.
const MAX_BYTES: usize = 8 << 20;

#[derive(Debug, Default)]
pub(super) struct Reversals {
    /// The content of the backups that the current apply made of large files, and the content that replaced it.
    pub(super) candidates: BTreeMap<u64, (Content, Content)>,
    patches: BTreeMap<u64, Reversal>,
    bytes: usize,
}

#[derive(Debug)]
struct Reversal {
    splices: Vec<Splice>,
    digest: Digest,
    mode: u32,
}

// === impl Tree ===

impl Tree {
    /// Replaces backups in `undo` with patches, but only for paths that `to_lkg` already has a backup for. Returns the
    /// total size of the other backups. The files remain until [`Self::release_replaced`].
    pub(crate) fn replace_backups(&mut self, undo: &Journal, to_lkg: &Journal) -> u64 {
        for (path, before) in &undo.entries {
            if let PreviousFile::Kept(number) = before
                && to_lkg.entries.contains_key(path)
                && let Some((old, new)) = self.reversals.candidates.remove(number)
                && let Ok(metadata) = fs::metadata(self.backup_path(*number))
            {
                let mode = std::os::unix::fs::MetadataExt::mode(&metadata) & 0o777;
                let reversal = Reversal {
                    splices: new.diff(&old),
                    digest: old.digest(),
                    mode,
                };
                if self.reversals.bytes + reversal.bytes() <= MAX_BYTES {
                    self.reversals.bytes += reversal.bytes();
                    self.reversals.patches.insert(*number, reversal);
                }
            }
        }
        self.backup_bytes(
            undo.backups()
                .filter(|number| !self.reversals.patches.contains_key(number)),
        )
    }

    /// Marks the files of replaced backups for deletion. Call this once the record no longer refers to them.
    pub(crate) fn release_replaced(&mut self, backups: impl Iterator<Item = u64>) {
        self.reversals.candidates.clear();
        self.released
            .extend(backups.filter(|number| self.reversals.patches.contains_key(number)));
    }

    /// Writes the first backup of each path in `journals` again if it was replaced. The journals must be those of
    /// consecutive applies, up to the latest one.
    pub(crate) fn rebuild_backups<'a>(
        &mut self,
        journals: impl Iterator<Item = &'a Journal>,
    ) -> Result<(), AgentError> {
        let mut versions = BTreeMap::<&FilePath, Vec<PreviousFile>>::new();
        for (path, before) in journals.flat_map(|journal| &journal.entries) {
            versions.entry(path).or_default().push(*before);
        }
        versions
            .iter()
            .try_for_each(|(path, versions)| self.rebuild_backup(path, versions))
    }

    fn rebuild_backup(&mut self, path: &FilePath, versions: &[PreviousFile]) -> Result<(), AgentError> {
        let find_patch = |before: &PreviousFile| match before {
            PreviousFile::Kept(number) => Some((*number, self.reversals.patches.get(number)?)),
            PreviousFile::Absent => None,
        };
        let patches: Vec<_> = versions.iter().map_while(find_patch).collect();
        let Some(&(number, oldest)) = patches.first() else {
            return Ok(());
        };
        let staged = self.stage.join("backup");
        let target = self.backup_path(number);
        let newest = match versions.get(patches.len()) {
            Some(PreviousFile::Kept(number)) => patch_cache::read(&self.backup_path(*number)),
            _ => self.patches.read(&self.base, path),
        };
        let newest = newest.map_err(file_error("rebuild", &target))?;
        let content = patches
            .iter()
            .rev()
            .try_fold(newest, |content, (_, patch)| content.spliced(&patch.splices));
        let content = content.filter(|content| content.digest() == oldest.digest);
        let content = content.ok_or_else(|| file_error("rebuild", &target)(io::ErrorKind::InvalidData.into()))?;
        remove_if_exists(&staged)?;
        write_file(&staged, oldest.mode, &content)?;
        // ext4 flushes a file that is renamed over another, so that a power loss does not leave it empty.
        let created = fs::OpenOptions::new().append(true).create(true).open(&target);
        created
            .and_then(|_| fs::rename(&staged, &target))
            .map_err(file_error("rebuild", &target))?;
        self.reversals.forget(number);
        self.released.retain(|released| *released != number);
        Ok(())
    }
}

// === impl Reversals ===

impl Reversals {
    pub(super) fn forget(&mut self, backup: u64) {
        self.candidates.remove(&backup);
        self.bytes -= self.patches.remove(&backup).map_or(0, |reversal| reversal.bytes());
    }
}

// === impl Reversal ===

impl Reversal {
    fn bytes(&self) -> usize {
        self.splices
            .iter()
            .map(|splice| size_of::<Splice>() + splice.text.len())
            .sum()
    }
}
