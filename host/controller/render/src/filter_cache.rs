//! A per-render cache of plugin filter results, stored as template values.
//!
//! Filters are pure, and templates call them repeatedly with the same few arguments.

use std::collections::HashMap;

use foldhash::quality::RandomState;
use minijinja::{Error, Value, value::ValueKind};

use crate::filters::json_into;

/// The size limit for one render's keys and results. Once it is reached, new calls are not cached.
const MAX_BYTES: usize = 16 << 20;

/// The overhead of an entry, in addition to its key and text.
const ENTRY_BYTES: usize = 128;

#[derive(Default)]
pub(crate) struct FilterCache {
    /// Uses a randomized hasher, because the authors of objects control the arguments.
    entries: HashMap<Box<[u8]>, Value, RandomState>,
    bytes: usize,
    /// A reusable buffer for building keys, so that most calls do not allocate.
    buffer: Vec<u8>,
}

/// The cache key of one call: the filter and its arguments. Each part is prefixed with its type and length, so that
/// different calls never share a key. Equivalent arguments may have different keys.
pub(crate) struct Key(Vec<u8>);

// === impl FilterCache ===

impl FilterCache {
    pub(crate) fn take_buffer(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.buffer)
    }

    /// Returns the cached result, or gives the key back on a miss.
    pub(crate) fn get(&mut self, key: Key) -> Result<Value, Key> {
        match self.entries.get(key.0.as_slice()) {
            Some(result) => {
                let result = result.clone();
                self.buffer = key.0;
                Ok(result)
            }
            None => Err(key),
        }
    }

    /// Caches `result`, which was parsed from `text`.
    pub(crate) fn put(&mut self, key: Key, result: Value, text: &str) {
        let cost = ENTRY_BYTES + key.0.len() + size(&result, text);
        if self.bytes + cost <= MAX_BYTES {
            self.bytes += cost;
            self.entries.insert(key.0.as_slice().into(), result);
        }
        self.buffer = key.0;
    }
}

// === impl Key ===

impl Key {
    /// Starts a key. `filter` is a number that uniquely identifies the filter.
    pub(crate) fn new(mut buffer: Vec<u8>, filter: u32) -> Self {
        buffer.clear();
        buffer.extend_from_slice(&filter.to_le_bytes());
        Self(buffer)
    }

    pub(crate) fn size(&self) -> usize {
        self.0.len()
    }

    /// Returns the first argument if the key holds it as JSON, so that it is serialized only once.
    pub(crate) fn first_json(&self) -> Option<&str> {
        let (length, rest) = self.0[size_of::<u32>()..].strip_prefix(b"j")?.split_first_chunk()?;
        str::from_utf8(rest.get(..usize::try_from(u64::from_le_bytes(*length)).ok()?)?).ok()
    }

    pub(crate) fn name(&mut self, name: &str) {
        self.part(b'n', name.as_bytes());
    }

    pub(crate) fn value(&mut self, value: &Value) -> Result<(), Error> {
        match value.kind() {
            ValueKind::String => {
                if let Some(text) = value.as_str() {
                    self.part(b's', text.as_bytes());
                    return Ok(());
                }
            }
            ValueKind::Number if value.is_integer() => {
                if let Some(number) = value.as_i64() {
                    self.0.push(b'i');
                    self.0.extend_from_slice(&number.to_le_bytes());
                    return Ok(());
                }
            }
            _ => {}
        }
        let start = self.0.len();
        self.part(b'j', &[]);
        json_into(&mut self.0, value)?;
        let length = (self.0.len() - start - PREFIX_BYTES) as u64;
        self.0[start + 1..start + PREFIX_BYTES].copy_from_slice(&length.to_le_bytes());
        Ok(())
    }

    fn part(&mut self, kind: u8, bytes: &[u8]) {
        self.0.push(kind);
        self.0.extend_from_slice(&(bytes.len() as u64).to_le_bytes());
        self.0.extend_from_slice(bytes);
    }
}

/// Estimates the memory use of `result`. A list takes far more than its text, because each item is a value and may be
/// an allocation. An object with one entry has capacity for eleven.
fn size(result: &Value, text: &str) -> usize {
    if !matches!(result.kind(), ValueKind::Seq | ValueKind::Map) {
        return text.len();
    }
    let parts = text.bytes().map(|byte| match byte {
        b'{' => 640,
        b'[' | b',' => 128,
        _ => 1,
    });
    parts.sum()
}

/// The size of a part's type and length prefix.
const PREFIX_BYTES: usize = 1 + size_of::<u64>();

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn key(values: &[Value]) -> Vec<u8> {
        let mut key = Key::new(Vec::new(), 7);
        for value in values {
            key.value(value).unwrap();
        }
        key.0
    }

    #[test]
    fn different_calls_have_different_keys() {
        let keys = [
            key(&[]),
            key(&["".into()]),
            key(&["ab".into()]),
            key(&["a".into(), "b".into()]),
            key(&["1".into()]),
            key(&[1.into()]),
            key(&[1.0.into()]),
            key(&[true.into()]),
            key(&[().into()]),
            key(&[vec![1, 2].into()]),
            key(&[vec![1].into(), 2.into()]),
            key(&["[1,2]".into()]),
            key(&[Value::from_bytes(b"ab".to_vec())]),
        ];
        for (index, one) in keys.iter().enumerate() {
            for other in &keys[..index] {
                assert_ne!(one, other);
            }
        }
    }

    #[test]
    fn caches_results_per_filter() {
        let mut cache = FilterCache::default();
        cache.put(Key::new(Vec::new(), 1), "one".into(), "one");
        let buffer = cache.take_buffer();
        assert_eq!(cache.get(Key::new(buffer, 1)).ok(), Some("one".into()));
        assert!(cache.get(Key::new(Vec::new(), 2)).is_err());
    }

    #[test]
    fn does_not_cache_beyond_the_size_limit() {
        let mut cache = FilterCache::default();
        cache.put(Key::new(Vec::new(), 1), "one".into(), &" ".repeat(MAX_BYTES));
        assert!(cache.get(Key::new(Vec::new(), 1)).is_err());
    }

    #[test]
    fn accounts_for_memory_of_lists_and_objects() {
        for (item, bytes) in [("[]", 64), ("{}", 64), ("0", 24), (r#"{"":0}"#, 600)] {
            let text = format!("[{}]", vec![item; 1000].join(","));
            let result: Value = serde_json::from_str(&text).unwrap();
            assert!(size(&result, &text) >= 1000 * bytes, "{item}");
        }
        // A few long lists fill the cache, although their JSON is short.
        let text = format!("[{}]", vec!["[]"; 20_000].join(","));
        let result: Value = serde_json::from_str(&text).unwrap();
        let mut cache = FilterCache::default();
        (0..10).for_each(|filter| cache.put(Key::new(Vec::new(), filter), result.clone(), &text));
        let entries = (0..10)
            .filter(|filter| cache.get(Key::new(Vec::new(), *filter)).is_ok())
            .count();
        assert_eq!(entries, 3);
    }

    #[test]
    fn accounts_for_overhead_of_every_entry() {
        let mut cache = FilterCache::default();
        (0..200_000).for_each(|filter| cache.put(Key::new(Vec::new(), filter), true.into(), "true"));
        assert_eq!(cache.entries.len(), MAX_BYTES / (ENTRY_BYTES + 4 + 4));
    }
}
