//! The keys of identity providers, which the controller passes from pod to pod with `POST /v1/keys`.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use haptic_model::Digest;
use serde::{Deserialize, Serialize};

/// Maximum size of a [`KeyExchange`] as JSON, in bytes.
pub const MAX_KEY_EXCHANGE_BYTES: usize = 32 << 20;
/// The size of the keys after which the others wait for the next exchange.
const BATCH_BYTES: usize = 4 << 20;
const MAX_TENANT_BYTES: usize = 1 << 20;
/// The size that smaller keys count as.
const MIN_BYTES: usize = 1 << 10;
/// The age at which no request host uses keys any more.
const MAX_AGE: Duration = Duration::from_hours(24);
/// How far another pod's clock may be ahead. Keys from further in the future would outlive their limit.
const MAX_CLOCK_SKEW: Duration = Duration::from_secs(30);

/// The documents that a pod has fetched from an identity provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProviderKeys {
    /// The digest of the tenant and of the key set's URL or the issuer.
    pub source: Digest,
    /// The namespace whose budget the keys use.
    pub tenant: String,
    /// The start of the fetch, in Unix milliseconds.
    pub fetched_at_ms: u64,
    /// The JSON Web Key Set.
    pub key_set: String,
    /// The discovery document, if the source is an issuer.
    pub discovery: Option<String>,
}

/// The request and the response of `POST /v1/keys`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct KeyExchange {
    /// The [`ProviderKeys::fetched_at_ms`] of all keys that the sender has, by source.
    pub known: BTreeMap<Digest, u64>,
    /// In a request, keys that the agent lacks. In a response, keys that are newer than the controller's.
    pub keys: Vec<Arc<ProviderKeys>>,
}

/// The newest keys of each source, up to 1 MiB for each tenant.
#[derive(Clone, Debug, Default)]
pub struct KeyRing(BTreeMap<Digest, Arc<ProviderKeys>>);

// === impl ProviderKeys ===

impl ProviderKeys {
    fn bytes(&self) -> usize {
        (self.key_set.len() + self.discovery.as_ref().map_or(0, String::len)).max(MIN_BYTES)
    }

    fn is_current(&self) -> bool {
        let now = SystemTime::now();
        let fetched_at = UNIX_EPOCH.checked_add(Duration::from_millis(self.fetched_at_ms));
        fetched_at.is_some_and(|at| now - MAX_AGE < at && at <= now + MAX_CLOCK_SKEW)
    }
}

// === impl KeyRing ===

impl KeyRing {
    /// Returns the keys of a source.
    pub fn get(&self, source: Digest) -> Option<&Arc<ProviderKeys>> {
        self.0.get(&source)
    }

    /// Returns the keys of all sources.
    pub fn all(&self) -> impl Iterator<Item = &Arc<ProviderKeys>> {
        self.0.values()
    }

    /// Adds the keys that are newer, and removes those that have expired. A tenant over its limit loses its oldest keys,
    /// which no check refreshes any more. Returns whether anything has changed.
    pub fn merge(&mut self, added: Vec<Arc<ProviderKeys>>) -> bool {
        let before = self.known();
        let mut candidates: Vec<_> = std::mem::take(&mut self.0).into_values().chain(added).collect();
        candidates.sort_by_key(|keys| Reverse(keys.fetched_at_ms));
        let mut used: BTreeMap<&str, usize> = BTreeMap::new();
        for keys in candidates.iter().filter(|keys| keys.is_current()) {
            let used = used.entry(&keys.tenant).or_default();
            if *used + keys.bytes() <= MAX_TENANT_BYTES && !self.0.contains_key(&keys.source) {
                *used += keys.bytes();
                self.0.insert(keys.source, keys.clone());
            }
        }
        self.known() != before
    }

    /// Builds a message with the first 4 MiB of the keys that the receiver needs.
    pub fn message(&self, is_needed: impl Fn(&ProviderKeys) -> bool) -> KeyExchange {
        let mut bytes = 0;
        let batch = self.all().filter(|keys| is_needed(keys)).take_while(|keys| {
            bytes += keys.bytes();
            bytes <= BATCH_BYTES
        });
        KeyExchange {
            keys: batch.cloned().collect(),
            known: self.known(),
        }
    }

    fn known(&self) -> BTreeMap<Digest, u64> {
        self.all().map(|keys| (keys.source, keys.fetched_at_ms)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(tenant: &str, source: u8, age_seconds: i64, bytes: usize) -> Arc<ProviderKeys> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
        Arc::new(ProviderKeys {
            source: Digest::from_bytes([source; 32]),
            tenant: tenant.to_owned(),
            fetched_at_ms: now.saturating_add_signed(-age_seconds) * 1000,
            key_set: " ".repeat(bytes),
            discovery: None,
        })
    }

    #[test]
    fn keeps_the_newest_keys_unless_they_are_expired_or_from_the_future() {
        let mut ring = KeyRing::default();
        let newest = keys("shop", 1, 60, 0);
        assert!(ring.merge(vec![keys("shop", 1, 600, 0)]) && ring.merge(vec![newest.clone()]));
        assert!(!ring.merge(vec![
            keys("shop", 1, 120, 0),
            keys("shop", 1, -120, 0),
            keys("shop", 2, 25 * 3600, 0)
        ]));
        assert_eq!(ring.message(|_| true).keys, [newest]);
    }

    #[test]
    fn a_tenant_displaces_only_its_own_oldest_keys() {
        let mut ring = KeyRing::default();
        ring.merge(vec![keys("shop", 0, 3600, 10)]);
        ring.merge(
            (1..10)
                .map(|source| keys("noisy", source, 60 * i64::from(source), 400 << 10))
                .collect(),
        );
        assert_eq!(
            ring.all().map(|keys| keys.source.as_bytes()[0]).collect::<Vec<_>>(),
            [0, 1, 2]
        );
    }
}
