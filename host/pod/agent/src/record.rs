//! The agent's persistent state. A line of JSON is appended to a file before each step, and the last complete line is
//! authoritative.
//!
//! The record holds one digest of the file tree rather than a list of files. An apply therefore writes a few hundred
//! bytes, regardless of the number of files.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::OpenOptions,
    io::Write as _,
    path::{Path, PathBuf},
};

use haptic_agent_api::{Token, WorkerIdentity};
use haptic_model::{Digest, FilePath, PlanId};
use serde::{Deserialize, Serialize};

use crate::{AgentError, tree::replace};

/// Incremented when a field changes its meaning. A record in any other format is ignored, so the plan is unknown.
const FORMAT: u32 = 1;
/// Number of bytes to append before the file is rewritten. Rewriting costs many times more than appending a line.
const MAX_APPEND_BYTES: usize = 64 << 10;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) format: u32,
    /// The highest token accepted so far.
    pub(crate) token: Token,
    /// The set on disk, unless `step` shows an unfinished change.
    pub(crate) applied: Option<KnownSet>,
    /// The plan that the worker runs.
    pub(crate) running: Option<PlanId>,
    /// The last known good set, which is the fallback if HAProxy rejects the applied one.
    pub(crate) lkg: Option<KnownSet>,
    /// The worker that `running` refers to.
    pub(crate) worker: Option<WorkerIdentity>,
    pub(crate) step: Step,
    /// Restores the set that the worker runs, starting from the set on disk. Empty when both are the same.
    pub(crate) undo: Journal,
    /// Restores the last known good set, starting from the set that the worker runs.
    pub(crate) to_lkg: Journal,
    /// Whether a reload is scheduled.
    pub(crate) reload_pending: bool,
    /// Whether the worker may have run operations of a set that is neither loaded nor committed.
    pub(crate) worker_ahead: bool,
}

/// A file set, identified by its plan and the digest of all its files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KnownSet {
    pub(crate) plan: PlanId,
    pub(crate) tree: Digest,
}

/// The on-disk progress of an apply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Step {
    #[default]
    Idle,
    /// Some files may have been renamed. All of them have if the tree's digest matches the target.
    Writing { target: KnownSet },
    /// Backups are being restored. This step is idempotent.
    Restoring { lkg: bool },
}

/// An undo log with the state of each path before its first change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Journal {
    /// The set that the entries restore. `None` means unknown.
    pub(crate) base: Option<KnownSet>,
    pub(crate) entries: BTreeMap<FilePath, PreviousFile>,
    /// The changed files that took effect without a reload, such as maps. A fallback keeps them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) runtime_files: BTreeSet<FilePath>,
    /// Whether the apply is acknowledged before its commit, because it writes large files after its response.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_late: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PreviousFile {
    Absent,
    /// The number of the backup file that holds the previous content.
    Kept(u64),
}

/// The append-only file that stores the record.
#[derive(Debug)]
pub(crate) struct RecordFile {
    path: PathBuf,
    temporary: PathBuf,
    /// Number of bytes that may still be appended. Zero if the file may end in a partial line.
    remaining: usize,
}

// === impl RecordFile ===

impl RecordFile {
    pub(crate) fn new(state_dir: &Path) -> Self {
        Self {
            path: state_dir.join("agent.json"),
            temporary: state_dir.join("agent.json.new"),
            remaining: 0,
        }
    }

    /// Reads the latest record. Returns `None` if the file is missing, was emptied by a power loss, or has another
    /// format.
    pub(crate) fn read(&self) -> Result<Option<Record>, AgentError> {
        let text = match std::fs::read(&self.path) {
            Ok(text) if text.iter().all(|byte| *byte == 0) => return Ok(None),
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(source) => {
                return Err(AgentError::File {
                    action: "read",
                    path: self.path.clone(),
                    source,
                });
            }
        };
        let mut lines = text.split(|byte| *byte == b'\n').map(serde_json::from_slice::<Record>);
        let first = lines.next().expect("split yields at least one item");
        let first = first.map_err(|source| AgentError::Record {
            path: self.path.clone(),
            source,
        })?;
        let record = lines.rev().find_map(Result::ok).unwrap_or(first);
        Ok((record.format == FORMAT).then_some(record))
    }

    pub(crate) fn write(&mut self, record: &mut Record) -> Result<(), AgentError> {
        record.format = FORMAT;
        let mut line = serde_json::to_vec(record).expect("a record has only string keys");
        line.push(b'\n');
        // No fsync: the record must survive a killed process, not a power loss.
        if let Some(left) = std::mem::take(&mut self.remaining).checked_sub(line.len())
            && OpenOptions::new()
                .append(true)
                .open(&self.path)
                .and_then(|mut file| file.write_all(&line))
                .is_ok()
        {
            self.remaining = left;
            return Ok(());
        }
        let failed = |source| AgentError::File {
            action: "write",
            path: self.path.clone(),
            source,
        };
        std::fs::write(&self.temporary, line).map_err(failed)?;
        replace(&self.temporary, &self.path).map_err(failed)?;
        self.remaining = MAX_APPEND_BYTES;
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
            PreviousFile::Kept(number) => Some(*number),
            PreviousFile::Absent => None,
        })
    }

    /// Merges the journal of a later change into this one. For each path, the older entry wins.
    pub(crate) fn fold(&mut self, later: Journal) {
        if self.is_empty() {
            self.base = later.base;
        }
        for (path, before) in later.entries {
            self.entries.entry(path).or_insert(before);
        }
        self.runtime_files.extend(later.runtime_files);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn journal(entries: &[(&str, PreviousFile)]) -> Journal {
        let entries = entries
            .iter()
            .map(|(path, before)| (FilePath::new(path).expect("valid path"), *before))
            .collect();
        Journal {
            entries,
            ..Journal::default()
        }
    }

    fn record(render_seq: u64) -> Record {
        Record {
            format: FORMAT,
            token: Token {
                leader_epoch: 1,
                render_seq,
            },
            ..Record::default()
        }
    }

    #[test]
    fn reads_the_last_record_and_keeps_the_file_small() {
        let dir = tempfile::tempdir().unwrap();
        let mut file = RecordFile::new(dir.path());
        for seq in 0..1_000 {
            file.write(&mut record(seq)).unwrap();
            assert_eq!(file.read().unwrap(), Some(record(seq)));
        }
        assert!(std::fs::read(&file.path).unwrap().len() < 2 * MAX_APPEND_BYTES);
    }

    #[test]
    fn truncated_line_corrupts_neither_the_previous_nor_the_next_record() {
        let dir = tempfile::tempdir().unwrap();
        let mut file = RecordFile::new(dir.path());
        for seq in 1..=3 {
            file.write(&mut record(seq)).unwrap();
        }
        let text = std::fs::read(&file.path).unwrap();
        for length in text.len() / 3 * 2..text.len() - 1 {
            std::fs::write(&file.path, &text[..length]).unwrap();
            let mut next = RecordFile::new(dir.path());
            assert_eq!(next.read().unwrap(), Some(record(2)));
            next.write(&mut record(4)).unwrap();
            assert_eq!(next.read().unwrap(), Some(record(4)));
        }
    }

    #[test]
    fn fold_keeps_the_oldest_entry_of_each_path() {
        let mut to_lkg = journal(&[("a", PreviousFile::Kept(1)), ("b", PreviousFile::Absent)]);
        to_lkg.fold(journal(&[
            ("a", PreviousFile::Kept(2)),
            ("b", PreviousFile::Kept(3)),
            ("c", PreviousFile::Kept(4)),
        ]));
        assert_eq!(
            to_lkg,
            journal(&[
                ("a", PreviousFile::Kept(1)),
                ("b", PreviousFile::Absent),
                ("c", PreviousFile::Kept(4))
            ])
        );
    }
}
