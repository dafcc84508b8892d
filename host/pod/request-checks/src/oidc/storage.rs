//! Keeps sessions in the shared store, or else in cookies.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use haptic_request_api::Headers;
use parking_lot::Mutex;
use redis::Cmd;
use tokio::time::sleep;

use super::{
    Client, LoginError,
    cookies::{Cipher, Cookies, MAX_SESSION_BYTES, random},
    refresh::Refresh,
    session::Session,
};
use crate::{
    cache::{Cache, CacheKey, cache_key},
    claims::{self, MAX_UNUSED_BYTES},
    store::{Store, StoreUnavailable},
};

/// The first byte of a cookie that has only the ID of a stored session.
const STORED: u8 = 2;
const MAX_STORED_BYTES: usize = 60 << 10;
const STORE_TIMEOUT: Duration = Duration::from_millis(500);
/// A logout during an outage of the store is repeated for an hour.
const DELETE_RETRIES: usize = 720;
const DELETE_BACKOFF: Duration = Duration::from_secs(5);
const CACHE_BYTES: usize = 4 << 20;

/// Each tenant has its own caches, so that it cannot evict the entries of another. They outlast a change of a check.
static TENANTS: Mutex<BTreeMap<String, Weak<TenantCaches>>> = Mutex::new(BTreeMap::new());

#[derive(Clone)]
pub(super) struct SessionStorage {
    tenant: Arc<str>,
    store: Store,
    pub(super) caches: Arc<TenantCaches>,
}

pub(super) struct TenantCaches {
    pub(super) refreshes: Mutex<Cache<Refresh>>,
    /// The stored sessions that this pod last read or wrote, used while the store is down.
    sessions: Mutex<Cache<Option<Vec<u8>>>>,
}

/// Where a session is stored.
pub(super) enum SessionLocation {
    Cookies,
    Store(CacheKey),
}

/// One encrypted value in the store.
pub(super) struct StoreEntry<'a> {
    store: &'a Store,
    cipher: &'a Cipher,
    key: String,
}

// === impl SessionStorage ===

impl SessionStorage {
    pub(super) fn new(tenant: &str, store: Store) -> Self {
        store.start();
        let mut tenants = TENANTS.lock();
        let caches = tenants.get(tenant).and_then(Weak::upgrade).unwrap_or_else(|| {
            let caches = Arc::new(TenantCaches {
                refreshes: Cache::new(CACHE_BYTES).into(),
                sessions: Cache::new(CACHE_BYTES).into(),
            });
            tenants.retain(|_, tenant| tenant.strong_count() > 0);
            tenants.insert(tenant.to_owned(), Arc::downgrade(&caches));
            caches
        });
        Self {
            tenant: tenant.into(),
            store,
            caches,
        }
    }

    pub(super) async fn load(&self, cookies: &Cookies<'_>) -> Result<Option<(Session, SessionLocation)>, LoginError> {
        let Some(content) = cookies.session() else {
            return Ok(None);
        };
        if content.first() != Some(&STORED) {
            return Ok(Session::from_bytes(&content).map(|session| (session, SessionLocation::Cookies)));
        }
        let id = cache_key(&[&content]);
        let remembered = self.caches.sessions.lock().get(&id);
        // The store may have missed the logout.
        if remembered == Some(None) {
            return Ok(None);
        }
        let bytes = if let Ok(bytes) = self.entry("session", &id, &cookies.cipher).get().await {
            self.remember(&id, bytes.as_deref());
            bytes
        } else {
            remembered.ok_or_else(|| LoginError::Failed("the store of the sessions is unavailable".to_owned()))?
        };
        Ok(bytes
            .and_then(|bytes| Session::from_bytes(&bytes))
            .map(|session| (session, SessionLocation::Store(id))))
    }

    /// Saves a session and returns the cookies to set. A new session goes to the store if that is available. A session
    /// that is in cookies stays there.
    pub(super) async fn save(
        &self,
        cookies: &Cookies<'_>,
        client: &Client,
        session: &Session,
        location: Option<&SessionLocation>,
        lifetime: Duration,
    ) -> Result<Headers, LoginError> {
        let stored = || fit(session, client, MAX_STORED_BYTES);
        if let Some(SessionLocation::Store(id)) = location {
            let bytes = stored()?;
            self.remember(id, Some(&bytes));
            // A refresh must not undo a logout. Without the store, only cookies bring the new tokens to other pods.
            let is_saved = self
                .entry("session", id, &cookies.cipher)
                .set(&bytes, lifetime, Some("XX"))
                .await
                .is_ok();
            if is_saved || fit(session, client, MAX_SESSION_BYTES).is_err() {
                return Ok(Vec::new());
            }
        }
        if location.is_none() {
            let content = [&[STORED], &random::<32>()?[..]].concat();
            let bytes = stored()?;
            let id = cache_key(&[&content]);
            if self
                .entry("session", &id, &cookies.cipher)
                .set(&bytes, lifetime, None)
                .await
                .is_ok()
            {
                self.remember(&id, Some(&bytes));
                return Ok(cookies.set_session(&content, lifetime)?);
            }
        }
        Ok(cookies.set_session(&fit(session, client, MAX_SESSION_BYTES)?, lifetime)?)
    }

    /// Returns the request's session, and removes it if it is in the store.
    pub(super) async fn remove(&self, cookies: &Cookies<'_>) -> Option<Session> {
        let loaded = self.load(cookies).await.transpose()?;
        if let Some(content) = cookies.session().filter(|content| content.first() == Some(&STORED)) {
            let id = cache_key(&[&content]);
            let storage = self.clone();
            let cipher = cookies.cipher.clone();
            self.caches.sessions.lock().insert(id, None, 128);
            if self.entry("session", &id, &cipher).delete().await.is_err() {
                tokio::spawn(async move { storage.entry("session", &id, &cipher).delete_later().await });
            }
        }
        Some(loaded.ok()?.0)
    }

    pub(super) fn entry<'a>(&'a self, kind: &str, id: &CacheKey, cipher: &'a Cipher) -> StoreEntry<'a> {
        StoreEntry {
            store: &self.store,
            cipher,
            key: format!("haptic:{kind}:{}:{}", self.tenant, URL_SAFE_NO_PAD.encode(id)),
        }
    }

    fn remember(&self, id: &CacheKey, bytes: Option<&[u8]>) {
        let mut sessions = self.caches.sessions.lock();
        if sessions.get(id).flatten().as_deref() != bytes {
            sessions.insert(*id, bytes.map(<[u8]>::to_vec), 128 + bytes.map_or(0, <[u8]>::len));
        }
    }
}

/// Encodes a session within a size limit. If it is too large, the ID token is replaced with those of its claims that
/// are needed or short. If it is still too large, long claims are reduced to what this policy's rules use.
fn fit(session: &Session, client: &Client, limit: usize) -> Result<Vec<u8>, LoginError> {
    let mut bytes = session.to_bytes();
    let needs = session.details.needs.as_ref().unwrap_or(&client.needs);
    if bytes.len() > limit && !needs.id_token {
        let mut reduced = Session {
            id_token: String::new(),
            ..session.clone()
        };
        reduced.details.claims = session.claims();
        let is_needed = |claim: &str| claim == "sub" || needs.reads(claim);
        reduced
            .details
            .claims
            .retain(|claim, value| is_needed(claim) || claims::text(value).len() <= MAX_UNUSED_BYTES);
        bytes = reduced.to_bytes();
        // On a shared `redirect_host`, this policy may not be the one that started the login, and lacks its claim
        // rules.
        if bytes.len() > limit && needs.rules == client.needs.rules {
            client.claim_rules.reduce(&mut reduced.details.claims);
            reduced.details.reduced_for = Some(needs.rules.clone());
            bytes = reduced.to_bytes();
        }
    }
    if bytes.len() <= limit {
        return Ok(bytes);
    }
    let remedy = if limit == MAX_SESSION_BYTES {
        ", or use a shared store"
    } else {
        ""
    };
    let size = bytes.len();
    Err(LoginError::Failed(format!(
        "the session needs {size} bytes, and the limit is {limit}; request fewer claims{remedy}"
    )))
}

// === impl StoreEntry ===

impl StoreEntry<'_> {
    /// A value that cannot be decrypted counts as missing.
    pub(super) async fn get(&self) -> Result<Option<Vec<u8>>, StoreUnavailable> {
        let sealed: Option<String> = self.store.query(&Cmd::get(&self.key), STORE_TIMEOUT).await?;
        Ok(sealed.and_then(|text| self.cipher.open(&self.key, &text)))
    }

    /// Returns whether the condition, which is `NX` or `XX`, has held.
    pub(super) async fn set(
        &self,
        value: &[u8],
        lifetime: Duration,
        condition: Option<&str>,
    ) -> Result<bool, StoreUnavailable> {
        let sealed = self.cipher.seal(&self.key, value).map_err(|_| StoreUnavailable)?;
        let mut command = redis::cmd("SET");
        command
            .arg(&self.key)
            .arg(sealed)
            .arg("PX")
            .arg(lifetime.as_millis().to_string())
            .arg(condition);
        Ok(self
            .store
            .query::<Option<String>>(&command, STORE_TIMEOUT)
            .await?
            .is_some())
    }

    pub(super) async fn delete(&self) -> Result<(), StoreUnavailable> {
        self.store.query(&Cmd::del(&self.key), STORE_TIMEOUT).await
    }

    async fn delete_later(&self) {
        for _ in 0..DELETE_RETRIES {
            sleep(DELETE_BACKOFF).await;
            if self.delete().await.is_ok() {
                return;
            }
        }
    }
}
