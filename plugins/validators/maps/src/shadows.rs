//! Detects shadowed entries: those that can never match because an earlier entry matches all the same input.
//!
//! HAProxy tries `dir`, `dom`, `end`, `reg` and `sub` patterns in order. It uses the longest match for `beg` and an
//! exact match for `str`, so with those methods only duplicates can be shadowed.

use hashbrown::HashTable;

use crate::{
    Inspection,
    config::{FileFormat, Match},
    entries::{Entries, Entry},
};

/// The budget of substring lookups per file. Once it is spent, the remaining entries are not checked, because a list of
/// a million patterns would take seconds.
const MAX_LOOKUPS: u32 = 30_000_000;

/// Bits per entry in the Bloom filter in front of the hash table.
const FILTER_BITS: usize = 8;

/// Longer keys are not checked.
const MAX_KEY_BYTES: usize = 512;

/// Regular expressions that match any input.
const MATCH_ALL: [&[u8]; 12] = [
    b"", b"^", b"$", b".*", b"^.*", b".*$", b"^.*$", b"(.*)", b"^(.*)", b"(.*)$", b"^(.*)$", b".*?",
];

/// The keys seen so far, hashed forwards, or backwards for suffix matching.
struct SeenKeys<'a> {
    entries: &'a Entries<'a>,
    matching: Match,
    /// Indices into the entry list.
    table: HashTable<u32>,
    /// A Bloom filter with one bit per hash in `table`. Almost all lookups miss, and the filter detects that from a
    /// much smaller block of memory.
    filter: Vec<u64>,
    pieces: u32,
}

/// An incremental hash, so that hashing all prefixes of a key takes linear time.
#[derive(Clone, Copy)]
struct IncrementalHash(u64);

/// Reports entries that an earlier entry shadows. Of identical keys, only the first is considered.
pub(crate) fn check(inspection: &mut Inspection<'_>, matching: Match) {
    match matching {
        Match::Reg | Match::Regm => match_all(inspection),
        Match::Dir | Match::Dom | Match::End | Match::Sub => pieces(inspection, matching),
        _ => {}
    }
}

fn match_all(inspection: &mut Inspection<'_>) {
    let entries = inspection.entries;
    let Some(index) = entries
        .list()
        .iter()
        .position(|entry| MATCH_ALL.contains(&entries.key(*entry)))
    else {
        return;
    };
    let first = entries.list()[index];
    if let Some(next) = entries.list().get(index + 1) {
        inspection.unreachable(*next, first, "matches any input");
    }
}

fn pieces(inspection: &mut Inspection<'_>, matching: Match) {
    let entries = inspection.entries;
    let mut seen = SeenKeys {
        entries,
        matching,
        table: HashTable::with_capacity(entries.list().len()),
        filter: vec![0; (entries.list().len() * FILTER_BITS / 64 + 1).next_power_of_two()],
        pieces: 0,
    };
    for (index, entry) in (0..)
        .zip(entries.list())
        .filter(|(_, entry)| entries.key(**entry).len() <= MAX_KEY_BYTES)
    {
        if seen.pieces > MAX_LOOKUPS {
            return;
        }
        match seen.find_shadowing(*entry) {
            // Identical keys are reported as duplicates.
            Some(first) if entries.key(first) == entries.key(*entry) => {}
            Some(first)
                if inspection.usage.kind == FileFormat::List || has_different_value(inspection, *entry, first) =>
            {
                inspection.unreachable(*entry, first, "matches the same input");
            }
            Some(_) => {}
            None => seen.add(index),
        }
    }
}

fn has_different_value(inspection: &Inspection<'_>, entry: Entry, first: Entry) -> bool {
    inspection.entries.value(entry) != inspection.entries.value(first)
}

// === impl SeenKeys ===

impl<'a> SeenKeys<'a> {
    fn add(&mut self, index: u32) {
        let entries = self.entries;
        let matching = self.matching;
        let key = |index: &u32| compared(entries.key(entries.list()[*index as usize]), matching);
        let digest = hash(key(&index), matching);
        let (word, bit) = self.bit(digest);
        self.filter[word] |= bit;
        self.table
            .insert_unique(digest, index, |known| hash(key(known), matching));
    }

    /// Returns an earlier entry that matches all the input that `entry` matches.
    fn find_shadowing(&mut self, entry: Entry) -> Option<Entry> {
        let key = self.compared(entry);
        let starts: Vec<usize> = match self.matching {
            Match::End => vec![0],
            Match::Sub => (0..key.len()).collect(),
            _ => {
                let after = key
                    .iter()
                    .enumerate()
                    .filter(|(_, byte)| is_delimiter(**byte, self.matching));
                std::iter::once(0).chain(after.map(|(index, _)| index + 1)).collect()
            }
        };
        for start in starts {
            let rest = &key[start..];
            let mut hasher = IncrementalHash::new();
            for length in 1..=rest.len() {
                // Suffixes are hashed from the end.
                let (byte, piece) = match self.matching {
                    Match::End => (rest[rest.len() - length], &rest[rest.len() - length..]),
                    _ => (rest[length - 1], &rest[..length]),
                };
                hasher = hasher.with(byte);
                let whole = !matches!(self.matching, Match::Dir | Match::Dom)
                    || rest.get(length).is_none_or(|next| is_delimiter(*next, self.matching));
                self.pieces += 1;
                let digest = hasher.hash();
                let (word, bit) = self.bit(digest);
                if !whole || self.filter[word] & bit == 0 {
                    continue;
                }
                let entries = self.entries;
                let matching = self.matching;
                let same = |known: &u32| compared(entries.key(entries.list()[*known as usize]), matching) == piece;
                if let Some(known) = self.table.find(digest, same) {
                    return Some(entries.list()[*known as usize]);
                }
            }
        }
        None
    }

    /// Returns the word index and bit mask of a hash in the filter.
    fn bit(&self, hash: u64) -> (usize, u64) {
        // Use the bits that the hash table uses for neither its bucket index nor its tag.
        let middle = usize::try_from((hash >> 24) & 0x7fff_ffff).unwrap_or(0);
        ((middle / 64) & (self.filter.len() - 1), 1 << (middle % 64))
    }

    fn compared(&self, entry: Entry) -> &'a [u8] {
        compared(self.entries.key(entry), self.matching)
    }
}

/// Returns the part of a key that HAProxy compares. For `dir` and `dom`, surrounding delimiters are trimmed.
fn compared(key: &[u8], matching: Match) -> &[u8] {
    if !matches!(matching, Match::Dir | Match::Dom) {
        return key;
    }
    let leading = key.iter().take_while(|byte| is_delimiter(**byte, matching)).count();
    let trailing = key[leading..]
        .iter()
        .rev()
        .take_while(|byte| is_delimiter(**byte, matching))
        .count();
    &key[leading..key.len() - trailing]
}

fn hash(key: &[u8], matching: Match) -> u64 {
    let grow = |hasher: IncrementalHash, byte: &u8| hasher.with(*byte);
    match matching {
        Match::End => key.iter().rev().fold(IncrementalHash::new(), grow),
        _ => key.iter().fold(IncrementalHash::new(), grow),
    }
    .hash()
}

fn is_delimiter(byte: u8, matching: Match) -> bool {
    match matching {
        Match::Dir => matches!(byte, b'/' | b'?'),
        _ => matches!(byte, b'/' | b'?' | b'.' | b':'),
    }
}

// === impl IncrementalHash ===

impl IncrementalHash {
    fn new() -> Self {
        Self(0xcbf2_9ce4_8422_2325)
    }

    fn with(self, byte: u8) -> Self {
        Self((self.0 ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3))
    }

    /// Returns the hash, mixed because the table uses its highest and lowest bits.
    fn hash(self) -> u64 {
        let mixed = (self.0 ^ (self.0 >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        mixed ^ (mixed >> 29)
    }
}
