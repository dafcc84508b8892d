//! Describes a changed file by its differences from the version that the agent has.

use bytes::Bytes;
use haptic_agent_api::{FilePatch, PatchRange};
use haptic_model::{Content, Digest, Splice};

pub(super) struct Patch {
    pub(super) first: FilePatch,
    pub(super) further_ranges: Vec<PatchRange>,
    pub(super) part: Bytes,
}

/// Returns the patch from `old`, which the agent knows as `base`, if its part is smaller than half of `new`.
pub(super) fn patch(base: Digest, old: &Content, new: &Content) -> Option<Patch> {
    let splices = old.diff(new);
    let texts: Vec<&[u8]> = splices.iter().map(|splice| &splice.text[..]).collect();
    if texts.iter().map(|text| text.len()).sum::<usize>() >= new.len() / 2 {
        return None;
    }
    let mut ranges = splices.iter().map(|Splice { range, text }| PatchRange {
        offset: range.start as u64,
        replaced: range.len() as u64,
        length: text.len() as u64,
    });
    let PatchRange {
        offset,
        replaced,
        length,
    } = ranges.next()?;
    let first = FilePatch {
        base,
        offset,
        replaced,
        length,
    };
    Some(Patch {
        first,
        further_ranges: ranges.collect(),
        part: texts.concat().into(),
    })
}

#[cfg(test)]
mod tests;
