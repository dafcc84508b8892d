//! Decides when a session is refreshed, and uses each refresh token once.
//!
//! A provider that rotates refresh tokens can end the session if it gets one twice. Within a pod, requests share one
//! refresh. Pods share nothing, so each refreshes at another time, and the browser brings the result to the others.

use std::{
    collections::BTreeMap,
    hash::{BuildHasher as _, RandomState},
    sync::{Arc, LazyLock, Weak},
    time::Duration,
};

use haptic_request::CheckError;
use parking_lot::Mutex;
use tokio::{
    sync::watch,
    time::{Instant, timeout},
};

use super::{
    client::Client,
    session::{Session, now_ms},
};
use crate::cache::{Cache, cache_key};

/// How long requests with the previous cookies get the result of a refresh.
const RESULT_LIFETIME: Duration = Duration::from_mins(1);
const ERROR_LIFETIME: Duration = Duration::from_secs(5);
/// How long a request waits for the provider while its tokens are still valid.
const MAX_EARLY_WAIT: Duration = Duration::from_secs(2);
/// Limits how many remembered results, which have expired in turn, one request follows.
const MAX_STEPS: usize = 64;
const TENANT_BYTES: usize = 4 << 20;

/// Each tenant has its own refreshes, so that it cannot evict those of another. They outlast a change of a check.
static TENANTS: Mutex<BTreeMap<String, Weak<Refreshes>>> = Mutex::new(BTreeMap::new());
static POD: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// The running and the recent refreshes of one tenant.
pub(super) type Refreshes = Mutex<Cache<Refresh>>;
/// Has the time and the result once the provider has responded.
type Refresh = watch::Receiver<Option<(Instant, RefreshResult)>>;
type RefreshResult = Result<Option<Session>, CheckError>;

pub(super) enum Freshness {
    Current(Session),
    Refreshed(Session),
    Ended,
}

pub(super) fn refreshes_of(tenant: &str) -> Arc<Refreshes> {
    let mut tenants = TENANTS.lock();
    tenants.get(tenant).and_then(Weak::upgrade).unwrap_or_else(|| {
        let refreshes = Arc::new(Mutex::new(Cache::new(TENANT_BYTES)));
        tenants.retain(|_, it| it.strong_count() > 0);
        tenants.insert(tenant.to_owned(), Arc::downgrade(&refreshes));
        refreshes
    })
}

pub(super) async fn keep_fresh(
    client: &Arc<Client>,
    refreshes: &Arc<Refreshes>,
    mut session: Session,
) -> Result<Freshness, CheckError> {
    let now = now_ms();
    let is_valid = |it: &Session| now < it.expires_at && !(client.forwards_token && it.access_token.is_empty());
    if session.refresh_token.is_empty() {
        let continues = is_valid(&session) || !client.forwards_token;
        return Ok(if continues { Freshness::Current(session) } else { Freshness::Ended });
    }
    if is_valid(&session) {
        if now >= refresh_time(&session)
            && let Ok(Ok(Some(newer))) = timeout(MAX_EARLY_WAIT, refresh_once(client, refreshes, &session)).await
        {
            return Ok(Freshness::Refreshed(newer));
        }
        return Ok(Freshness::Current(session));
    }
    for _ in 0..MAX_STEPS {
        match refresh_once(client, refreshes, &session).await? {
            Some(newer) if is_valid(&newer) => return Ok(Freshness::Refreshed(newer)),
            Some(newer) => session = newer,
            None => break,
        }
    }
    Ok(Freshness::Ended)
}

/// Returns a time between 50 and 90 % of the tokens' lifetime, which differs between pods.
fn refresh_time(session: &Session) -> u64 {
    let thousandth = session.expires_at.saturating_sub(session.issued_at) / 1000;
    session.issued_at + thousandth * (500 + POD.hash_one(session.issued_at) % 400)
}

async fn refresh_once(client: &Arc<Client>, refreshes: &Arc<Refreshes>, session: &Session) -> RefreshResult {
    let key = cache_key(&[client.policy.as_bytes(), &session.to_bytes()]);
    let mut refresh = {
        let mut recent = refreshes.lock();
        recent.get(&key).filter(is_recent).unwrap_or_else(|| {
            let (sender, refresh) = watch::channel(None);
            recent.insert(key, refresh.clone(), 1024);
            let (client, refreshes, session) = (client.clone(), refreshes.clone(), session.clone());
            // The new refresh token must not get lost when the request is cancelled.
            tokio::spawn(async move {
                let result = client.refresh(session).await;
                if let Err(error) = &result {
                    tracing::debug!(policy = %client.policy, %error, "cannot refresh a session");
                }
                let bytes = result.iter().flatten().map(|it| it.to_bytes().len() * 4 / 3).sum::<usize>();
                sender.send_replace(Some((Instant::now(), result)));
                refreshes.lock().insert(key, sender.subscribe(), 1024 + bytes);
            });
            refresh
        })
    };
    let result = refresh.wait_for(Option::is_some).await.ok().and_then(|it| it.clone());
    result.map_or_else(|| Err(CheckError::Unavailable("the refresh was cancelled".to_owned())), |(_, result)| result)
}

fn is_recent(refresh: &Refresh) -> bool {
    match &*refresh.borrow() {
        None => true,
        Some((at, Ok(_))) => at.elapsed() < RESULT_LIFETIME,
        Some((at, Err(_))) => at.elapsed() < ERROR_LIFETIME,
    }
}
