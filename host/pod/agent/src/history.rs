//! The file sets that the worker has run since the last known good one.
//!
//! The render gate's verdict on a plan can arrive after later plans have been applied. The history keeps the backups
//! needed to restore each of those plans, so that any of them can still be promoted. It is held in memory only: after a
//! restart, the record's journal restores the last known good set, and promotion resumes with the next verdict.

use std::collections::{BTreeSet, VecDeque};

use haptic_model::PlanId;

use crate::record::Journal;

/// Limits on the history. Beyond them, the oldest sets can no longer be promoted.
const MAX_STEPS: usize = 1024;
const MAX_BYTES: u64 = 256 << 20;
/// The size of the backups from which further ones are kept as patches. Promoting these costs a write of the file.
const MAX_WHOLE_BYTES: u64 = 32 << 20;

#[derive(Debug, Default)]
pub(crate) struct History {
    /// Oldest first.
    steps: VecDeque<Step>,
}

/// One committed runtime apply.
#[derive(Debug)]
struct Step {
    /// The journal that restores the set from before the apply.
    undo: Journal,
    /// Total size of the journal's backups.
    bytes: u64,
}

// === impl History ===

impl History {
    /// Records an apply and folds it into `to_lkg`. Returns the backups that are no longer needed.
    pub(crate) fn push(&mut self, undo: Journal, bytes: u64, to_lkg: &mut Journal) -> Vec<u64> {
        if undo.is_empty() {
            return Vec::new();
        }
        to_lkg.fold(undo.clone());
        self.steps.push_back(Step { undo, bytes });
        let mut total = self.bytes();
        let mut dropped = Vec::new();
        while (self.steps.len() > MAX_STEPS || total > MAX_BYTES)
            && let Some(oldest) = self.steps.pop_front()
        {
            total -= oldest.bytes;
            dropped.extend(oldest.undo.backups());
        }
        if !dropped.is_empty() {
            let needed: BTreeSet<u64> = to_lkg.backups().collect();
            dropped.retain(|backup| !needed.contains(backup));
        }
        dropped
    }

    /// Rebuilds `to_lkg` so that it restores the newest set of `plan`, and returns the backups that are no longer
    /// needed. Returns `None` and changes nothing if the plan is not in the history.
    pub(crate) fn promote(&mut self, plan: PlanId, to_lkg: &mut Journal) -> Option<Vec<u64>> {
        let position = self.position(plan)?;
        let mut unneeded: BTreeSet<u64> = std::mem::take(to_lkg).backups().collect();
        for step in self.steps.drain(..position) {
            unneeded.extend(step.undo.backups());
        }
        for step in &self.steps {
            for backup in step.undo.backups() {
                unneeded.remove(&backup);
            }
            to_lkg.fold(step.undo.clone());
        }
        Some(unneeded.into_iter().collect())
    }

    /// Empties the history and `to_lkg`, and returns all their backups.
    pub(crate) fn clear(&mut self, to_lkg: &mut Journal) -> Vec<u64> {
        let mut unneeded: Vec<u64> = std::mem::take(to_lkg).backups().collect();
        for step in self.steps.drain(..) {
            unneeded.extend(step.undo.backups());
        }
        unneeded
    }

    /// Returns the journals of the applies since the newest set of `plan`, if it is in the history.
    pub(crate) fn since(&self, plan: PlanId) -> Option<impl Iterator<Item = &Journal>> {
        Some(self.steps.range(self.position(plan)?..).map(|step| &step.undo))
    }

    /// Returns whether further backups should be kept as patches.
    pub(crate) fn is_large(&self) -> bool {
        self.bytes() >= MAX_WHOLE_BYTES
    }

    fn position(&self, plan: PlanId) -> Option<usize> {
        self.steps
            .iter()
            .rposition(|step| step.undo.base.is_some_and(|set| set.plan == plan))
    }

    fn bytes(&self) -> u64 {
        self.steps.iter().map(|step| step.bytes).sum()
    }
}

#[cfg(test)]
mod tests {
    use haptic_model::{Digest, FilePath};

    use super::*;
    use crate::record::{KnownSet, PreviousFile};

    fn set(number: u64) -> KnownSet {
        let tree = Digest::compute(&number.to_be_bytes());
        KnownSet {
            plan: PlanId(tree),
            tree,
        }
    }

    /// Builds the journal of an apply that replaced set `number` and saved the old `file` as backup `number`.
    fn undo(number: u64, file: &str) -> Journal {
        let path = FilePath::new(file).expect("valid path");
        Journal {
            base: Some(set(number)),
            entries: [(path, PreviousFile::Kept(number))].into(),
            ..Journal::default()
        }
    }

    #[test]
    fn promotion_releases_only_the_backups_of_older_sets() {
        let mut history = History::default();
        let mut to_lkg = Journal::default();
        for (number, file) in [(0, "a"), (1, "a"), (2, "a"), (3, "b"), (4, "a")] {
            assert_eq!(history.push(undo(number, file), 1, &mut to_lkg), [] as [u64; 0]);
        }
        assert_eq!(history.promote(set(2).plan, &mut to_lkg), Some(vec![0, 1]));
        assert_eq!(
            (to_lkg.base, to_lkg.backups().collect::<Vec<_>>()),
            (Some(set(2)), vec![2, 3])
        );
        assert_eq!(
            history.promote(set(1).plan, &mut to_lkg),
            None,
            "promotion never goes backwards"
        );
        assert_eq!(history.promote(set(4).plan, &mut to_lkg), Some(vec![2, 3]));
    }

    #[test]
    fn a_full_history_keeps_the_backups_of_the_last_known_good_set() {
        let mut history = History::default();
        let mut to_lkg = Journal::default();
        let released: Vec<_> = (0..5)
            .flat_map(|number| history.push(undo(number, "a"), MAX_BYTES / 2, &mut to_lkg))
            .collect();
        assert_eq!((released, to_lkg.backups().collect::<Vec<_>>()), (vec![1, 2], vec![0]));
        assert_eq!(history.promote(set(3).plan, &mut to_lkg), Some(vec![0]));
    }
}
