//! Keeps the responses of authentication services, within a limit for each tenant.

use std::{
    mem::take,
    time::{Duration, Instant},
};

use crate::{HashMap, Subresponse};

/// The size of one generation of a tenant's responses.
const GENERATION_BYTES: usize = 4 << 20;
const TOTAL_BYTES: usize = 64 << 20;
/// The size that an entry, and each of its headers, has besides its texts.
const ENTRY_BYTES: usize = 256;
const HEADER_BYTES: usize = 80;
const SWEEP_INTERVAL: Duration = Duration::from_mins(1);

/// The digest of a route and of everything in a request that its cache distinguishes.
pub type AuthCacheKey = [u8; 32];

#[derive(Default)]
pub struct AuthCache {
    tenants: HashMap<String, TenantResponses>,
    bytes: usize,
    swept_at: Option<Instant>,
}

/// Two generations. The older one is dropped when the newer one is full.
#[derive(Default)]
struct TenantResponses {
    current: Generation,
    previous: Generation,
}

#[derive(Default)]
struct Generation {
    responses: HashMap<AuthCacheKey, (Subresponse, Instant)>,
    bytes: usize,
    /// The latest expiry of its responses.
    expires_at: Option<Instant>,
}

// === impl AuthCache ===

impl AuthCache {
    pub fn get(&self, tenant: &str, key: &AuthCacheKey, now: Instant) -> Option<&Subresponse> {
        let TenantResponses { current, previous } = self.tenants.get(tenant)?;
        let (response, expiry) = current.responses.get(key).or_else(|| previous.responses.get(key))?;
        (*expiry > now).then_some(response)
    }

    /// Keeps a response until `expiry`, unless the key has one that is still valid.
    pub fn insert(&mut self, tenant: &str, key: AuthCacheKey, response: &Subresponse, expiry: Instant, now: Instant) {
        if self.get(tenant, &key, now).is_some() {
            return;
        }
        self.sweep(now);

        let own = self.tenants.entry(tenant.to_owned()).or_default();
        if own.current.bytes >= GENERATION_BYTES {
            self.bytes -= own.age();
        }

        let bytes = size(response);
        own.current.responses.insert(key, (response.clone(), expiry));
        own.current.expires_at = own.current.expires_at.max(Some(expiry));
        own.current.bytes += bytes;
        self.bytes += bytes;

        // The largest tenant makes room, so that it cannot displace a small one.
        while self.bytes > TOTAL_BYTES
            && let Some(largest) = self.tenants.values_mut().max_by_key(|responses| responses.bytes())
        {
            self.bytes -= largest.age();
        }
    }

    /// Frees the responses of the tenants that have no valid one.
    fn sweep(&mut self, now: Instant) {
        if self.swept_at.is_some_and(|time| now - time < SWEEP_INTERVAL) {
            return;
        }

        self.swept_at = Some(now);
        self.tenants
            .retain(|_, own| own.current.expires_at.max(own.previous.expires_at) > Some(now));
        self.bytes = self.tenants.values().map(TenantResponses::bytes).sum();
    }
}

fn size(response: &Subresponse) -> usize {
    let headers = response.headers.iter();
    let header_bytes: usize = headers
        .map(|(name, value)| HEADER_BYTES + name.len() + value.len())
        .sum();
    ENTRY_BYTES + header_bytes + response.body.as_ref().map_or(0, Vec::len)
}

// === impl TenantResponses ===

impl TenantResponses {
    fn bytes(&self) -> usize {
        self.current.bytes + self.previous.bytes
    }

    /// Drops the older generation, and returns its size.
    fn age(&mut self) -> usize {
        let freed = self.previous.bytes;
        self.previous = take(&mut self.current);
        freed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_mins(1);

    fn key(number: u32) -> AuthCacheKey {
        let mut key = [0; 32];
        key[..4].copy_from_slice(&number.to_le_bytes());
        key
    }

    fn response(body_bytes: usize) -> Subresponse {
        Subresponse {
            status: 200,
            headers: Vec::new(),
            body: Some(vec![0; body_bytes]),
            refusal: None,
        }
    }

    #[test]
    fn a_response_expires_even_if_it_is_inserted_again() {
        let mut cache = AuthCache::default();
        let start = Instant::now();
        cache.insert("shop", key(1), &response(0), start + MINUTE, start);
        cache.insert("shop", key(1), &response(0), start + 2 * MINUTE, start + MINUTE / 2);

        assert!(cache.get("shop", &key(1), start + MINUTE / 2).is_some());
        assert!(cache.get("blog", &key(1), start).is_none());
        assert!(cache.get("shop", &key(1), start + MINUTE).is_none());

        cache.insert("blog", key(1), &response(0), start + 3 * MINUTE, start + 2 * MINUTE);
        assert_eq!(cache.bytes, ENTRY_BYTES);
    }

    #[test]
    fn busy_tenants_stay_within_the_limits_and_displace_no_quiet_one() {
        let mut cache = AuthCache::default();
        let now = Instant::now();
        cache.insert("quiet", key(0), &response(0), now + MINUTE, now);

        let large = response(30_000);
        for number in 0..8000 {
            let tenant = format!("busy-{}", number / 400);
            cache.insert(&tenant, key(number), &large, now + MINUTE, now);
            assert!(cache.tenants[&tenant].bytes() <= 2 * (GENERATION_BYTES + size(&large)));
            assert!(cache.bytes <= TOTAL_BYTES);
        }

        assert!(cache.get("quiet", &key(0), now).is_some());
        assert_eq!(
            cache.bytes,
            cache.tenants.values().map(TenantResponses::bytes).sum::<usize>()
        );
    }
}
