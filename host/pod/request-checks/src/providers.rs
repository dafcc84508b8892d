//! Shares providers between checks, fetches their keys before a request needs them, and reports these to the agent.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{Arc, Weak},
};

use haptic_request_api::{CheckError, CheckSpec, FetchedKeys, KeyReport, KeySource, SourceId};

use crate::{
    cache::CacheKey,
    provider::{Provider, Source},
};

/// The number of a tenant's running fetches at which no further one starts in the background.
const MAX_FETCHES_PER_TENANT: usize = 8;
/// Spreads the fetches of many tenants over time.
const MAX_FETCHES_PER_POLL: usize = 32;
/// The size of the keys after which the others wait for the next report.
const MAX_REPORT_BYTES: usize = 4 << 20;
const MAX_REPORTED_MISSING: usize = 10_000;

/// The providers of all checks.
#[derive(Default)]
pub struct Providers {
    /// By source, and by a digest of the allowed URLs, the CA and the credential for it.
    providers: BTreeMap<(SourceId, CacheKey), Weak<Provider>>,
    /// The keys for the checks that are created before the next poll.
    offered: HashMap<SourceId, FetchedKeys>,
}

// === impl Providers ===

impl Providers {
    /// Gives keys of an earlier process or another pod to the checks of their source that have none.
    pub fn seed_keys(&mut self, keys: FetchedKeys) {
        let following = self.providers.range((keys.source, CacheKey::default())..);
        let source_providers = following.take_while(|((source, _), _)| *source == keys.source);
        for provider in source_providers.filter_map(|(_, provider)| provider.upgrade()) {
            provider.adopt(&keys);
        }
        self.offered.insert(keys.source, keys);
    }

    /// Starts the fetches that are due, and reports the results of earlier ones.
    pub fn poll(&mut self) -> KeyReport {
        self.offered.clear();
        self.providers.retain(|_, provider| provider.strong_count() > 0);
        let providers: Vec<_> = self.providers.values().filter_map(Weak::upgrade).collect();
        start_due_fetches(&providers);

        let mut report = KeyReport::default();
        let mut bytes = 0;
        for provider in &providers {
            if bytes < MAX_REPORT_BYTES
                && let Some(keys) = provider.take_unreported()
            {
                bytes += keys.key_set.len() + keys.discovery.as_ref().map_or(0, String::len);
                report.fetched.push(keys);
            }
            report.missing.extend(provider.missing_keys());
        }
        report.missing.truncate(MAX_REPORTED_MISSING);
        report
    }

    /// Returns the provider for one of a check's sources. It does no I/O.
    pub(crate) fn get_or_create(
        &mut self,
        spec: &CheckSpec,
        source: KeySource<'_>,
    ) -> Result<Arc<Provider>, CheckError> {
        let source = Source::new(spec, source)?;
        let known = self.providers.entry((source.id, source.access)).or_default();
        let provider = known.upgrade().unwrap_or_else(|| Arc::new(Provider::new(source)));
        *known = Arc::downgrade(&provider);
        if let Some(keys) = self.offered.get(&provider.source.id) {
            provider.adopt(keys);
        }
        Ok(provider)
    }
}

fn start_due_fetches(providers: &[Arc<Provider>]) {
    let mut running: HashMap<&str, usize> = HashMap::new();
    for provider in providers.iter().filter(|provider| provider.is_fetching()) {
        *running.entry(&provider.source.tenant).or_default() += 1;
    }
    let mut due: Vec<_> = providers.iter().filter(|provider| provider.is_due()).collect();
    // Retries of dead providers must not keep the others waiting.
    due.sort_by_cached_key(|provider| provider.attempted_at());
    let mut started = 0;
    for provider in due {
        let tenant_fetches = running.entry(&provider.source.tenant).or_default();
        if *tenant_fetches < MAX_FETCHES_PER_TENANT && started < MAX_FETCHES_PER_POLL {
            provider.start_fetch();
            *tenant_fetches += 1;
            started += 1;
        }
    }
}
