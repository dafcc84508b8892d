//! A per-session cache of filter results, keyed by filter and canonical arguments.
//!
//! All keys share one buffer and all results another, because allocating per entry would cost as much as the call that
//! it saves.

use std::{hash::BuildHasher as _, ops::Range};

use foldhash::quality::RandomState;
use hashbrown::HashTable;

/// Maximum size of the cached keys and results. Further results are returned but not cached.
const MAX_BYTES: usize = 64 << 20;

#[derive(Default)]
pub(crate) struct ResultCache {
    entries: HashTable<CachedCall>,
    keys: Vec<u8>,
    texts: String,
    /// Randomly seeded to resist hash flooding, because the arguments come from untrusted objects.
    hasher: RandomState,
}

/// The byte ranges of one call's key and result.
struct CachedCall {
    key: [u32; 2],
    text: [u32; 2],
    rejected: bool,
}

// === impl ResultCache ===

impl ResultCache {
    pub(crate) fn hash(&self, key: &[u8]) -> u64 {
        self.hasher.hash_one(key)
    }

    /// Returns the cached result, or the filter's rejection message.
    pub(crate) fn get(&self, hash: u64, key: &[u8]) -> Option<Result<&str, &str>> {
        let entry = self.entries.find(hash, |entry| &self.keys[range(entry.key)] == key)?;
        let text = &self.texts[range(entry.text)];
        Some(if entry.rejected { Err(text) } else { Ok(text) })
    }

    /// Caches the result for a key that is not present yet.
    pub(crate) fn put(&mut self, hash: u64, key: &[u8], result: Result<&str, &str>) {
        let (Ok(text) | Err(text)) = result;
        if self.keys.len() + self.texts.len() + key.len() + text.len() > MAX_BYTES {
            return;
        }
        let entry = CachedCall {
            key: place(self.keys.len(), key.len()),
            text: place(self.texts.len(), text.len()),
            rejected: result.is_err(),
        };
        self.keys.extend_from_slice(key);
        self.texts.push_str(text);
        let keys = &self.keys;
        let hasher = &self.hasher;
        self.entries.insert_unique(hash, entry, |entry| hasher.hash_one(&keys[range(entry.key)]));
    }
}

fn place(start: usize, length: usize) -> [u32; 2] {
    [start, start + length].map(|place| u32::try_from(place).expect("the buffers are smaller than 4 GiB"))
}

fn range([start, end]: [u32; 2]) -> Range<usize> {
    start as usize..end as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(cache: &mut ResultCache, key: &str, result: Result<&str, &str>) {
        let hash = cache.hash(key.as_bytes());
        assert_eq!(cache.get(hash, key.as_bytes()), None, "{key}");
        cache.put(hash, key.as_bytes(), result);
    }

    fn get<'a>(cache: &'a ResultCache, key: &str) -> Option<Result<&'a str, &'a str>> {
        cache.get(cache.hash(key.as_bytes()), key.as_bytes())
    }

    #[test]
    fn returns_the_result_stored_for_each_key() {
        let mut cache = ResultCache::default();
        let text = |number: usize| format!("{number}").repeat(number % 5);
        for number in 0..5000 {
            let result = text(number);
            let result = if number % 3 == 0 { Err(result.as_str()) } else { Ok(result.as_str()) };
            put(&mut cache, &format!("key {number}"), result);
        }
        for number in 0..5000 {
            let result = text(number);
            let expected = if number % 3 == 0 { Err(result.as_str()) } else { Ok(result.as_str()) };
            assert_eq!(get(&cache, &format!("key {number}")), Some(expected), "{number}");
        }
        assert_eq!(get(&cache, ""), None);
    }

    #[test]
    fn skips_oversized_entry_and_keeps_the_others() {
        let mut cache = ResultCache::default();
        put(&mut cache, "a", Ok("1"));
        put(&mut cache, "b", Ok(&" ".repeat(MAX_BYTES)));
        put(&mut cache, "c", Err(""));
        assert_eq!(["a", "b", "c"].map(|key| get(&cache, key)), [Some(Ok("1")), None, Some(Err(""))]);
    }
}
