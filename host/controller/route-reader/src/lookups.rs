//! The lookups in a render. The code that makes them has no sandbox, so they count towards a budget.

use std::{
    cmp::Reverse,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use haptic_model::BackendRecord;
use route_model::Fragments;
use serde_json::Value;

use crate::{EntryMatch, FoundEntry, ROUTES, RenderSource};

/// The budget for one traced request, or for the routes of one entry.
const MAX_READ_BYTES: usize = 128 << 20;
/// The size that a lookup and each of its results count as, apart from their texts.
const ITEM_BYTES: usize = 128;
/// The size that a server of a backend counts as.
const SERVER_BYTES: usize = 16;

/// A render, and the budget that is left for reading it. Once that is spent, no entry and no backend is found.
pub struct RenderLookups<'a> {
    source: &'a dyn RenderSource,
    /// `None` once the budget is spent.
    remaining_bytes: Option<usize>,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    #[error("the routes need more than {} MiB of lookups; split them", MAX_READ_BYTES >> 20)]
    OverBudget,
    /// The message of the panic is omitted, because it may quote a credential.
    #[error("reading the routes has failed; this is a bug in haptic, so report it")]
    Panicked,
}

/// Runs `read` with a new budget. Its result is discarded if it has exceeded that, because lookups have then failed.
pub fn read_bounded<T>(
    source: &dyn RenderSource,
    read: impl FnOnce(&mut RenderLookups<'_>) -> T,
) -> Result<T, ReadError> {
    let mut render = RenderLookups {
        source,
        remaining_bytes: Some(MAX_READ_BYTES),
    };

    let result = catch_panic(|| read(&mut render));
    if render.remaining_bytes.is_none() {
        return Err(ReadError::OverBudget);
    }
    result
}

pub(crate) fn catch_panic<T>(run: impl FnOnce() -> T) -> Result<T, ReadError> {
    catch_unwind(AssertUnwindSafe(run)).map_err(|_| ReadError::Panicked)
}

// === impl RenderLookups ===

impl RenderLookups<'_> {
    /// Charges the budget for work that equals reading this many bytes.
    pub fn spend(&mut self, bytes: usize) {
        self.remaining_bytes = self.remaining_bytes.and_then(|remaining| remaining.checked_sub(bytes));
    }

    pub fn is_over_budget(&self) -> bool {
        self.remaining_bytes.is_none()
    }

    pub fn has_map(&self, map: &str) -> bool {
        self.source.has_map(map)
    }

    pub fn has_entries(&self, map: &str) -> bool {
        self.source.has_entries(map)
    }

    pub fn config_contains(&self, text: &str) -> bool {
        self.source.config_contains(text)
    }

    pub fn setting(&self, name: &str) -> Value {
        self.source.setting(name)
    }

    pub fn entry(&mut self, map: &str, key: &str) -> Option<FoundEntry> {
        self.entries(map, EntryMatch::KeyEquals, key).into_iter().next()
    }

    /// Returns the entries whose key is a prefix of `text`. The first is the one that `map_beg` selects.
    pub fn prefixes(&mut self, map: &str, text: &str) -> Vec<FoundEntry> {
        let mut entries = self.entries(map, EntryMatch::KeyIsPrefix, text);
        entries.sort_by_key(|entry| Reverse(entry.key.len()));
        entries
    }

    pub fn ending_with(&mut self, map: &str, end: &str) -> Vec<FoundEntry> {
        self.entries(map, EntryMatch::KeyEndsWith, end)
    }

    pub fn starting_with(&mut self, map: &str, start: &str) -> Vec<FoundEntry> {
        self.entries(map, EntryMatch::KeyStartsWith, start)
    }

    pub fn backend(&mut self, name: &str) -> Option<Arc<BackendRecord>> {
        if self.is_over_budget() {
            return None;
        }

        let record = self.source.backend(name)?;
        self.spend(ITEM_BYTES + record.servers.len() * SERVER_BYTES);
        Some(record)
    }

    /// Replaces each key of a fragment with its text. That of a missing fragment is empty.
    pub fn expand(&mut self, text: &str) -> String {
        Fragments::expand(text, |key| self.entry(ROUTES, key).map_or_default(|entry| entry.value))
    }

    /// Returns the weighted targets of a candidate. The fragments in their parameters are not expanded.
    pub fn expand_list(&mut self, targets: &str) -> String {
        if targets.starts_with('@') {
            self.expand(targets)
        } else {
            targets.to_owned()
        }
    }

    pub(crate) fn with_value(&mut self, map: &str, value: &str) -> Vec<FoundEntry> {
        self.entries(map, EntryMatch::ValueEquals, value)
    }

    /// Returns the frontends whose name has this start, with their ports.
    pub(crate) fn binds(&self, start: &str) -> Vec<(String, u16)> {
        let binds = self.source.binds().iter();
        let mut ports: Vec<_> = binds
            .filter(|bind| bind.frontend.starts_with(start))
            .map(|bind| (bind.frontend.to_string(), bind.port))
            .collect();
        ports.dedup();
        ports
    }

    pub(crate) fn field_by_object(&self, kind: &str, path: &[&str]) -> Vec<(String, String)> {
        self.source.field_by_object(kind, path)
    }

    fn entries(&mut self, map: &str, by: EntryMatch, text: &str) -> Vec<FoundEntry> {
        self.spend(ITEM_BYTES + text.len());
        if self.is_over_budget() {
            return Vec::new();
        }

        let entries = self.source.entries(map, by, text);
        for entry in &entries {
            self.spend(ITEM_BYTES + entry.key.len() + entry.value.len());
        }
        entries
    }
}
