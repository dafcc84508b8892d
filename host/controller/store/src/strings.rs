//! Shares equal strings, because thousands of objects and units keep the same names.

use std::{
    hash::BuildHasher as _,
    sync::{Arc, LazyLock},
};

use foldhash::fast::RandomState;
use parking_lot::Mutex;

const SLOTS: usize = 2048;
const MAX_BYTES: usize = 512;

/// Recent strings by hash. A fixed number of slots needs no entry for each unique string, and no eviction.
static RECENT: Mutex<[Option<Arc<str>>; SLOTS]> = Mutex::new([const { None }; SLOTS]);

/// Returns a recent string that equals `text`, or a new one.
pub fn shared(text: &str) -> Arc<str> {
    if text.len() > MAX_BYTES {
        return text.into();
    }
    match &mut RECENT.lock()[slot(text)] {
        Some(recent) if **recent == *text => Arc::clone(recent),
        other => Arc::clone(other.insert(text.into())),
    }
}

/// Caches a string that is already allocated, so that [`shared`] returns it instead of a copy.
pub fn remember(text: &Arc<str>) {
    RECENT.lock()[slot(text)] = Some(Arc::clone(text));
}

#[allow(clippy::cast_possible_truncation, reason = "part of a hash is a hash")]
fn slot(text: &str) -> usize {
    static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::default);
    HASHER.hash_one(text) as usize % SLOTS
}
