//! Limits request rates across all pods, with the generic cell rate algorithm.
//!
//! A client's state for one rate is its backlog: the time until its whole burst is available again. Each pod has a copy
//! that counts only admitted requests, so it can reject a request on its own, and it decides while the store is down.

mod local;
mod settings;

use std::time::{Duration, Instant};

use async_trait::async_trait;
use aws_lc_rs::digest::{Context, SHA256};
use haptic_request_api::{Check, CheckError, CheckRequest, CheckSpec, Decision, Response};
use parking_lot::Mutex;

pub(crate) use self::{local::Budgets, settings::Rate};
use self::{
    local::LocalLimit,
    settings::{Key, RateLimitSettings},
};
use crate::store::Store;

pub struct RateLimit {
    tenant: String,
    owner: String,
    key: Key,
    rates: Vec<Rate>,
    status: u16,
    local: Mutex<LocalLimit>,
    store: Store,
    /// Shorter than the check's deadline, so that the local limit can still decide.
    store_timeout: Duration,
}

// === impl RateLimit ===

impl RateLimit {
    pub fn new(spec: &CheckSpec, store: Store) -> Result<Self, CheckError> {
        let RateLimitSettings { rates, key, status } =
            RateLimitSettings::parse(&spec.settings).map_err(CheckError::Settings)?;
        store.start();
        Ok(Self {
            tenant: spec.tenant.clone(),
            owner: spec.owner.clone(),
            local: Mutex::new(LocalLimit::new(
                &rates,
                &store.local_budgets.tenant_budget(&spec.tenant),
            )),
            store_timeout: Duration::from_millis(spec.timeout_ms) / 2,
            key,
            rates,
            status,
            store,
        })
    }

    /// Identifies the client by a digest, because a header may be a credential and may be long.
    fn client(&self, request: &CheckRequest) -> u128 {
        let mut context = Context::new(&SHA256);
        let (source, value) = self.key.extract(request);
        for part in [self.owner.as_bytes(), source.as_bytes(), &value] {
            context.update(&(part.len() as u64).to_be_bytes());
            context.update(part);
        }
        u128::from_be_bytes(
            *context
                .finish()
                .as_ref()
                .first_chunk()
                .expect("the digest has 32 bytes"),
        )
    }

    /// Counts the request, or returns the microseconds after which the client may send the next one.
    async fn admit(&self, client: u128) -> Result<(), u64> {
        let now = Instant::now();
        let local = self.local.lock().admit(client, now);
        if local.is_err() {
            self.store.skip();
            return local;
        }
        let name = format!("{}:{client:032x}", self.tenant);
        let Some(mut backlogs) = self.store.admit(&name, &self.rates, self.store_timeout).await else {
            return Ok(());
        };
        let shared = Rate::admit(&self.rates, &mut backlogs);
        match shared {
            Ok(()) => self.local.lock().raise(client, &backlogs, now),
            // This also takes back the local count of the request.
            Err(_) => self.local.lock().set(client, &backlogs, now),
        }
        shared
    }
}

#[async_trait]
impl Check for RateLimit {
    async fn check(&self, request: &CheckRequest) -> Result<Decision, CheckError> {
        let Err(wait) = self.admit(self.client(request)).await else {
            return Ok(Decision::UNCHANGED);
        };
        let headers = vec![
            (
                "retry-after".to_owned(),
                wait.div_ceil(1_000_000).to_string().into_bytes(),
            ),
            ("cache-control".to_owned(), b"no-store".to_vec()),
            ("content-type".to_owned(), b"text/plain".to_vec()),
        ];
        Ok(Decision::Respond(Response {
            status: self.status,
            headers,
            body: b"Too many requests\n".to_vec(),
        }))
    }
}
