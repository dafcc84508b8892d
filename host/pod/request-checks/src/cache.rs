//! A cache with a limit in bytes.

use std::{collections::HashMap, mem};

use aws_lc_rs::digest::{Context, SHA256};

/// A digest, so that a lookup neither stores nor compares a credential.
pub(crate) type CacheKey = [u8; 32];

/// Keeps the values that were used most recently. When the young half is full, it replaces the old half.
pub(crate) struct Cache<V> {
    young: HashMap<CacheKey, (V, usize)>,
    old: HashMap<CacheKey, (V, usize)>,
    young_bytes: usize,
    max_bytes: usize,
}

pub(crate) fn cache_key(parts: &[&[u8]]) -> CacheKey {
    let mut context = Context::new(&SHA256);
    for part in parts {
        context.update(&part.len().to_le_bytes());
        context.update(part);
    }
    let mut key = [0; 32];
    key.copy_from_slice(context.finish().as_ref());
    key
}

// === impl Cache ===

impl<V: Clone> Cache<V> {
    pub(crate) fn new(max_bytes: usize) -> Self {
        Self {
            young: HashMap::new(),
            old: HashMap::new(),
            young_bytes: 0,
            max_bytes,
        }
    }

    pub(crate) fn get(&mut self, key: &CacheKey) -> Option<V> {
        if let Some((value, _)) = self.young.get(key) {
            return Some(value.clone());
        }
        let (value, bytes) = self.old.remove(key)?;
        self.insert(*key, value.clone(), bytes);
        Some(value)
    }

    pub(crate) fn insert(&mut self, key: CacheKey, value: V, bytes: usize) {
        if self.young_bytes + bytes > self.max_bytes / 2 {
            self.old = mem::take(&mut self.young);
            self.young_bytes = 0;
        }
        self.young_bytes += bytes;
        self.young.insert(key, (value, bytes));
    }
}
