//! What the agent knows beyond its own life: a line of JSON that is appended to a file before each step. The last
//! whole line counts.
//!
//! The list of files is not in it: the tree itself is the authority, and the record holds one digest of it. So an
//! apply writes a few hundred bytes, however many files the set has.

use std::{
    collections::BTreeMap,
    fs::OpenOptions,
    io::Write as _,
    path::{Path, PathBuf},
};

use haptic_model::{Digest, FilePath, Framer, PlanId};
use haptic_wire::{Token, WorkerIdentity};
use serde::{Deserialize, Serialize};

use crate::{AgentError, tree::replace};

/// Raised when a field changes its meaning; a record of another format means that the plan is unknown.
const FORMAT: u32 = 1;
/// Bytes that are appended before the file is begun anew, which costs many times as much as a line.
const ROOM: usize = 64 << 10;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) format: u32,
    /// Greatest that was accepted.
    pub(crate) token: Token,
    /// The set on disk, unless `step` says otherwise.
    pub(crate) applied: Option<KnownSet>,
    /// What the worker serves.
    pub(crate) running: Option<PlanId>,
    /// What HAProxy is started from.
    pub(crate) lkg: Option<KnownSet>,
    /// The worker that `running` is about.
    pub(crate) worker: Option<WorkerIdentity>,
    pub(crate) step: Step,
    /// Leads from the set on disk back to the set that the worker serves. Empty when both are the same.
    pub(crate) undo: Journal,
    /// Leads from the set that the worker serves back to the last known good.
    pub(crate) to_lkg: Journal,
    /// A reload is scheduled.
    pub(crate) reload_pending: bool,
    /// Operations ran in the worker, or may have, that belong to a set which it has not loaded and which is not committed.
    pub(crate) worker_ahead: bool,
}

/// A set by its plan, and the digest of all its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KnownSet {
    pub(crate) plan: PlanId,
    pub(crate) tree: Digest,
}

/// Where an apply stands on disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Step {
    #[default]
    Idle,
    /// Renames may have happened. If the tree has the digest of the target, all of them have.
    Writing { target: KnownSet },
    /// Backups are being put back; doing it again does no harm.
    Restoring { lkg: bool },
}

/// Per path, what stood there before its first change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Journal {
    /// The set that the entries lead back to; `None` = unknown.
    pub(crate) base: Option<KnownSet>,
    pub(crate) entries: BTreeMap<FilePath, Before>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Before {
    Absent,
    /// The number of a backup file.
    Kept(u64),
}

/// The record's file.
#[derive(Debug)]
pub(crate) struct RecordFile {
    path: PathBuf,
    temporary: PathBuf,
    /// Bytes that may still be appended; none to a file that may end in half a line.
    room: usize,
}

// === impl RecordFile ===

impl RecordFile {
    pub(crate) fn new(state_dir: &Path) -> Self {
        Self { path: state_dir.join("agent.json"), temporary: state_dir.join("agent.json.new"), room: 0 }
    }

    /// `None` = there is none, a power loss took its content, or it is of another format.
    pub(crate) fn read(&self) -> Result<Option<Record>, AgentError> {
        let text = match std::fs::read(&self.path) {
            Ok(text) if text.iter().all(|byte| *byte == 0) => return Ok(None),
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(AgentError::File { action: "read", path: self.path.clone(), source }),
        };
        let mut lines = text.split(|byte| *byte == b'\n').map(serde_json::from_slice::<Record>);
        let first = lines.next().expect("a split has a first part");
        let first = first.map_err(|source| AgentError::Record { path: self.path.clone(), source })?;
        let record = lines.rev().find_map(Result::ok).unwrap_or(first);
        Ok((record.format == FORMAT).then_some(record))
    }

    pub(crate) fn write(&mut self, record: &mut Record) -> Result<(), AgentError> {
        record.format = FORMAT;
        let mut line = serde_json::to_vec(record).expect("a record has only string keys");
        line.push(b'\n');
        // No fsync: what must survive is a killed process, not a power loss.
        if let Some(left) = std::mem::take(&mut self.room).checked_sub(line.len())
            && OpenOptions::new().append(true).open(&self.path).and_then(|mut file| file.write_all(&line)).is_ok()
        {
            self.room = left;
            return Ok(());
        }
        let failed = |source| AgentError::File { action: "write", path: self.path.clone(), source };
        std::fs::write(&self.temporary, line).map_err(failed)?;
        replace(&self.temporary, &self.path).map_err(failed)?;
        self.room = ROOM;
        Ok(())
    }
}

// === impl Journal ===

impl Journal {
    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(crate) fn backups(&self) -> impl Iterator<Item = u64> + '_ {
        self.entries.values().filter_map(|before| match before {
            Before::Kept(number) => Some(*number),
            Before::Absent => None,
        })
    }

    /// Appends a journal that starts where this one's set is left: for each path the older entry counts.
    pub(crate) fn fold(&mut self, later: Journal) {
        if self.is_empty() {
            self.base = later.base;
        }
        for (path, before) in later.entries {
            self.entries.entry(path).or_insert(before);
        }
    }
}

/// One digest of a whole tree.
pub(crate) fn tree_digest(files: &BTreeMap<FilePath, Digest>) -> Digest {
    let mut framer = Framer::default();
    for (path, digest) in files {
        framer.field(path.as_str()).field(digest.as_bytes());
    }
    framer.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn journal(entries: &[(&str, Before)]) -> Journal {
        let entries = entries.iter().map(|(path, before)| (FilePath::new(path).expect("a path"), *before)).collect();
        Journal { base: None, entries }
    }

    fn record(render_seq: u64) -> Record {
        Record { format: FORMAT, token: Token { leader_epoch: 1, render_seq }, ..Record::default() }
    }

    #[test]
    fn the_last_record_counts_and_the_file_stays_small() {
        let folder = tempfile::tempdir().unwrap();
        let mut file = RecordFile::new(folder.path());
        for seq in 0..1_000 {
            file.write(&mut record(seq)).unwrap();
            assert_eq!(file.read().unwrap(), Some(record(seq)));
        }
        assert!(std::fs::read(&file.path).unwrap().len() < 2 * ROOM);
    }

    #[test]
    fn a_line_that_was_cut_short_spoils_neither_the_one_before_nor_the_next() {
        let folder = tempfile::tempdir().unwrap();
        let mut file = RecordFile::new(folder.path());
        for seq in 1..=3 {
            file.write(&mut record(seq)).unwrap();
        }
        let text = std::fs::read(&file.path).unwrap();
        for length in text.len() / 3 * 2..text.len() - 1 {
            std::fs::write(&file.path, &text[..length]).unwrap();
            let mut next = RecordFile::new(folder.path());
            assert_eq!(next.read().unwrap(), Some(record(2)));
            next.write(&mut record(4)).unwrap();
            assert_eq!(next.read().unwrap(), Some(record(4)));
        }
    }

    #[test]
    fn the_first_change_of_a_path_counts() {
        let mut to_lkg = journal(&[("a", Before::Kept(1)), ("b", Before::Absent)]);
        to_lkg.fold(journal(&[("a", Before::Kept(2)), ("b", Before::Kept(3)), ("c", Before::Kept(4))]));
        assert_eq!(to_lkg, journal(&[("a", Before::Kept(1)), ("b", Before::Absent), ("c", Before::Kept(4))]));
    }
}
