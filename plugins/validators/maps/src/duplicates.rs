//! Detects duplicate keys. HAProxy uses the first occurrence.

use hashbrown::{HashTable, hash_table};

use crate::{
    Inspection,
    config::{FileFormat, Severity},
    entries::{Entries, Entry},
};

/// Reports every key that repeats an earlier one.
pub(crate) fn check(inspection: &mut Inspection<'_>) {
    let entries = inspection.entries;
    if is_strictly_ascending(entries) {
        return;
    }
    let key = |index: &u32| entries.key(entries.list()[*index as usize]);
    // Store four-byte indices instead of keys, which matters with a million entries.
    let mut seen: HashTable<u32> = HashTable::with_capacity(entries.list().len());
    for (index, entry) in (0..).zip(entries.list()) {
        let this = key(&index);
        match seen.entry(hash(this), |known| key(known) == this, |known| hash(key(known))) {
            hash_table::Entry::Occupied(first) => report(inspection, *entry, entries.list()[*first.get() as usize]),
            hash_table::Entry::Vacant(place) => _ = place.insert(index),
        }
    }
}

/// Returns whether the keys are strictly ascending, as is common in generated files. That rules out duplicates at a
/// fraction of the cost of a hash table.
fn is_strictly_ascending(entries: &Entries<'_>) -> bool {
    entries
        .list()
        .windows(2)
        .all(|pair| is_less(entries.key(pair[0]), entries.key(pair[1])))
}

/// Compares like `<` on slices, but eight bytes at a time. The built-in comparison is bytewise on WebAssembly.
fn is_less(mut one: &[u8], mut other: &[u8]) -> bool {
    while let (Some((first, one_rest)), Some((second, other_rest))) =
        (one.split_first_chunk::<8>(), other.split_first_chunk::<8>())
        && first == second
    {
        one = one_rest;
        other = other_rest;
    }
    match (one.first_chunk(), other.first_chunk()) {
        (Some(first), Some(second)) => u64::from_be_bytes(*first) < u64::from_be_bytes(*second),
        _ => one < other,
    }
}

/// Hashes eight bytes at a time with 64-bit multiplication. Most fast hashes need 128-bit multiplication, which
/// WebAssembly lacks. The hash is unseeded: crafted collisions only cost time, which the host limits.
fn hash(key: &[u8]) -> u64 {
    const FACTOR: u64 = 0x9e37_79b9_7f4a_7c15;
    let mix = |hash: u64, bytes: u64| {
        let mixed = (hash ^ bytes).wrapping_mul(FACTOR);
        mixed ^ (mixed >> 32)
    };
    let (pieces, rest) = key.as_chunks::<8>();
    let hash = pieces
        .iter()
        .fold(key.len() as u64, |hash, piece| mix(hash, u64::from_le_bytes(*piece)));
    let last = match key.last_chunk::<8>() {
        Some(last) if !rest.is_empty() => u64::from_le_bytes(*last),
        _ => rest.iter().fold(0, |bytes, byte| (bytes << 8) | u64::from(*byte)),
    };
    mix(hash, last).wrapping_mul(FACTOR)
}

/// Reports a duplicate key. If both values are equal, the severity is at most a warning.
pub(crate) fn report(inspection: &mut Inspection<'_>, second: Entry, first: Entry) {
    let list = inspection.usage.kind == FileFormat::List;
    let same = list || inspection.entries.value(second) == inspection.entries.value(first);
    let severity = match inspection.config.unreachable {
        Severity::Error if same => Severity::Warning,
        severity => severity,
    };
    inspection.report(severity, second, |inspection| {
        let key = inspection.key_text(second);
        let line = first.line();
        if same {
            return format!("`{key}` duplicates line {line}; remove one of them");
        }
        format!("`{key}` has a different value on line {line}, which HAProxy uses; remove one of them")
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn is_less_matches_slice_ordering() {
        let keys: Vec<Vec<u8>> = [
            "",
            "a",
            "b",
            "abcdefgh",
            "abcdefgi",
            "abcdefghi",
            "abcdefgh\u{80}",
            "abcdefghabcdefgh",
        ]
        .map(|key| key.as_bytes().to_vec())
        .to_vec();
        for one in &keys {
            for other in &keys {
                assert_eq!(is_less(one, other), one < other, "{one:?} {other:?}");
            }
        }
    }

    #[test]
    fn distinct_keys_have_distinct_hashes() {
        let keys = (0..100_000).map(|number| format!("{}{number}", "x".repeat(number % 20)));
        let hashes: std::collections::BTreeSet<u64> = keys.map(|key| hash(key.as_bytes())).collect();
        assert_eq!(hashes.len(), 100_000);
    }
}
