//! Computes the difference between two versions of a file as one contiguous range. A large configuration usually
//! changes in one place at a time, and sending it costs both sides more than finding that place.

use std::{collections::VecDeque, sync::Arc};

use bytes::Bytes;
use haptic_agent_api::FilePatch;
use haptic_model::{Digest, File};
use parking_lot::Mutex;

/// Contents are first compared in chunks of this size, which is many times faster than byte by byte.
const CHUNK: usize = 4096;
/// Smaller files are cheap to compare once per pod.
const MIN_SHARED_BYTES: usize = 16 * CHUNK;
/// Number of comparisons that are remembered.
const MAX_SHARED: usize = 64;

/// The latest comparisons of large files, so that pods with the same previous render share one. Clones share them.
#[derive(Clone, Default)]
pub(super) struct SharedPatches(Arc<Mutex<VecDeque<Comparison>>>);

struct Comparison {
    old: Digest,
    new: Digest,
    patch: Option<FilePatch>,
}

// === impl SharedPatches ===

impl SharedPatches {
    /// Returns the result of [`patch`].
    pub(super) fn patch(&self, old: &File, new: &File) -> Option<(FilePatch, Bytes)> {
        if new.content.len() < MIN_SHARED_BYTES {
            return patch(old, new);
        }
        // The lock is held during the comparison, because the other pods need its result at the same moment.
        let mut recent = self.0.lock();
        if let Some(known) = recent.iter().find(|known| (known.old, known.new) == (old.digest, new.digest)) {
            let patch = known.patch?;
            let (offset, length) = (usize::try_from(patch.offset).ok()?, usize::try_from(patch.length).ok()?);
            return Some((patch, new.content.slice(offset..offset + length)));
        }
        let found = patch(old, new);
        recent.truncate(MAX_SHARED - 1);
        recent.push_front(Comparison {
            old: old.digest,
            new: new.digest,
            patch: found.as_ref().map(|(patch, _)| *patch),
        });
        found
    }
}

/// Returns the patch from `old` to `new` and its content, if that is smaller than half of `new`.
fn patch(old: &File, new: &File) -> Option<(FilePatch, Bytes)> {
    let (before, after) = (&*old.content, &*new.content);
    let offset = common_prefix_len(before, after);
    let tail = common_suffix_len(&before[offset..], &after[offset..]);
    let part = new.content.slice(offset..after.len() - tail);
    let patch = FilePatch {
        base: old.digest,
        offset: offset as u64,
        replaced: (before.len() - offset - tail) as u64,
        length: part.len() as u64,
    };
    (part.len() < after.len() / 2).then_some((patch, part))
}

fn common_prefix_len(a: &[u8], b: &[u8]) -> usize {
    let chunked: usize = a.chunks(CHUNK).zip(b.chunks(CHUNK)).take_while(|(a, b)| a == b).map(|(a, _)| a.len()).sum();
    chunked + a[chunked..].iter().zip(&b[chunked..]).take_while(|(a, b)| a == b).count()
}

fn common_suffix_len(a: &[u8], b: &[u8]) -> usize {
    let chunked: usize = a.rchunks(CHUNK).zip(b.rchunks(CHUNK)).take_while(|(a, b)| a == b).map(|(a, _)| a.len()).sum();
    let (a, b) = (&a[..a.len() - chunked], &b[..b.len() - chunked]);
    chunked + a.iter().rev().zip(b.iter().rev()).take_while(|(a, b)| a == b).count()
}

#[cfg(test)]
mod tests;
