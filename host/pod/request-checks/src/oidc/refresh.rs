//! Decides when a session is refreshed, and uses each refresh token once.
//!
//! A provider that rotates refresh tokens can end the session if it receives one twice. The requests of a pod share one
//! refresh, and so do all pods if they have a store. Without a store, each pod refreshes at a different time, and the
//! others receive the new tokens in the browser's cookies.

use std::{
    hash::{BuildHasher as _, RandomState},
    sync::{Arc, LazyLock},
    time::Duration,
};

use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use super::{
    Client, LoginError,
    cookies::Cipher,
    session::{Session, now_ms},
    storage::{SessionStorage, StoreEntry},
};
use crate::cache::cache_key;

/// How long a result is kept at least. It is also kept until its tokens expire, because its response may get lost.
const MIN_RESULT_LIFETIME: Duration = Duration::from_mins(1);
const MAX_RESULT_LIFETIME: Duration = Duration::from_hours(24);
const ERROR_LIFETIME: Duration = Duration::from_secs(5);
/// How long a request waits for the provider while its tokens are still valid. After one timeout, requests stop waiting
/// until a refresh is fast again.
const MAX_EARLY_WAIT: Duration = Duration::from_secs(2);
/// A cached refresh result may have expired too, and then leads to the next one. This limits the length of that chain.
const MAX_STEPS: usize = 64;
/// How long other pods wait for the one that has begun a refresh. It exceeds the timeout of a request to the provider.
const LOCK_LIFETIME: Duration = Duration::from_secs(12);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The markers that the store holds in place of a refreshed session.
const RUNNING: &[u8] = b"running";
const ENDED: &[u8] = b"ended";

static POD: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// A channel that receives the result of a refresh and the time until which it is cached.
pub(super) type Refresh = watch::Receiver<Option<(Instant, RefreshResult)>>;
type RefreshResult = Result<Option<Session>, LoginError>;

pub(super) enum Freshness {
    Current(Session),
    Refreshed(Session),
    Ended,
}

pub(super) async fn keep_fresh(
    client: &Arc<Client>,
    storage: &SessionStorage,
    cipher: &Cipher,
    mut session: Session,
) -> Result<Freshness, LoginError> {
    let now = now_ms();
    let forwards_id_token = client.needs.id_token;
    let lacks_token = |session: &Session| {
        (client.needs.access_token && session.access_token.is_empty())
            || (forwards_id_token && session.id_token.is_empty())
    };
    let is_valid = |session: &Session| now < session.expires_at && !lacks_token(session);
    if session.refresh_token.is_empty() {
        let continues = is_valid(&session) || !(client.needs.access_token || forwards_id_token);
        return Ok(if continues {
            Freshness::Current(session)
        } else {
            Freshness::Ended
        });
    }
    if is_valid(&session) {
        if now >= refresh_time(&session)
            && let Some(newer) = refresh_early(client, storage, cipher, &session).await
        {
            return Ok(Freshness::Refreshed(newer));
        }
        return Ok(Freshness::Current(session));
    }
    for _ in 0..MAX_STEPS {
        match refresh_once(client, storage, cipher, &session).await? {
            Some(newer) if is_valid(&newer) => return Ok(Freshness::Refreshed(newer)),
            Some(newer) => session = newer,
            None => break,
        }
    }
    Ok(Freshness::Ended)
}

/// Refreshes a session that is still valid. If the provider is slow, a later request gets the result.
async fn refresh_early(
    client: &Arc<Client>,
    storage: &SessionStorage,
    cipher: &Cipher,
    session: &Session,
) -> Option<Session> {
    let mut is_slow = client.provider.is_slow.subscribe();
    tokio::select! {
        biased;
        result = refresh_once(client, storage, cipher, session) => result.ok().flatten(),
        () = async { drop(is_slow.wait_for(|is_slow| *is_slow).await) } => None,
        () = sleep(MAX_EARLY_WAIT) => {
            client.provider.is_slow.send_replace(true);
            None
        }
    }
}

/// Returns a time between 50 and 90 % of the tokens' lifetime, which differs between pods.
fn refresh_time(session: &Session) -> u64 {
    let thousandth = session.expires_at.saturating_sub(session.issued_at) / 1000;
    session.issued_at + thousandth * (500 + POD.hash_one(session.issued_at) % 400)
}

async fn refresh_once(
    client: &Arc<Client>,
    storage: &SessionStorage,
    cipher: &Cipher,
    session: &Session,
) -> RefreshResult {
    let times = [session.logged_in_at, session.issued_at].map(u64::to_be_bytes).concat();
    let key = cache_key(&[
        client.session_owner.as_bytes(),
        session.refresh_token.as_bytes(),
        &times,
        cipher.scope.as_bytes(),
    ]);
    let is_kept = |refresh: &Refresh| {
        refresh
            .borrow()
            .as_ref()
            .is_none_or(|(expiry, _)| Instant::now() < *expiry)
    };
    let mut refresh = {
        let mut recent = storage.caches.refreshes.lock();
        recent.get(&key).filter(is_kept).unwrap_or_else(|| {
            let (sender, refresh) = watch::channel(None);
            recent.insert(key, refresh.clone(), 1024);
            let client = client.clone();
            let storage = storage.clone();
            let cipher = cipher.clone();
            let session = session.clone();
            // The new refresh token must not get lost when the request is cancelled.
            tokio::spawn(async move {
                let began = Instant::now();
                let result = refresh_among_pods(&client, &storage.entry("refresh", &key, &cipher), &session).await;
                client.provider.is_slow.send_replace(began.elapsed() >= MAX_EARLY_WAIT);
                if let Err(error) = &result {
                    tracing::debug!(policy = %client.policy, %error, "cannot refresh a session");
                }
                let bytes = result.iter().flatten().map(Session::memory_bytes).sum::<usize>();
                sender.send_replace(Some((Instant::now() + result_lifetime(&result), result)));
                storage
                    .caches
                    .refreshes
                    .lock()
                    .insert(key, sender.subscribe(), 1024 + bytes);
            });
            refresh
        })
    };
    let result = refresh
        .wait_for(Option::is_some)
        .await
        .ok()
        .and_then(|result| result.clone());
    result.map_or_else(
        || Err(LoginError::Failed("the refresh was cancelled".to_owned())),
        |(_, result)| result,
    )
}

/// Refreshes, unless the store shows that another pod does.
async fn refresh_among_pods(client: &Client, entry: &StoreEntry<'_>, session: &Session) -> RefreshResult {
    let deadline = Instant::now() + LOCK_LIFETIME;
    while matches!(entry.set(RUNNING, LOCK_LIFETIME, Some("NX")).await, Ok(false)) && Instant::now() < deadline {
        match entry.get().await {
            Ok(Some(result)) if result != RUNNING => return Ok(Session::from_bytes(&result)),
            _ => sleep(POLL_INTERVAL).await,
        }
    }
    let result = client.refresh(session.clone()).await;
    match &result {
        Ok(newer) => {
            let bytes = newer.as_ref().map_or(ENDED.to_vec(), Session::to_bytes);
            let _ = entry.set(&bytes, result_lifetime(&result), None).await;
        }
        Err(_) => entry.delete().await.unwrap_or_default(),
    }
    result
}

/// Returns how long a result is cached. The cookies of an ended session still contain the used refresh token, so that
/// result is cached longest.
fn result_lifetime(result: &RefreshResult) -> Duration {
    match result {
        Ok(Some(newer)) => Duration::from_millis(newer.expires_at.saturating_sub(now_ms()))
            .clamp(MIN_RESULT_LIFETIME, MAX_RESULT_LIFETIME),
        Ok(None) => MAX_RESULT_LIFETIME,
        Err(_) => ERROR_LIFETIME,
    }
}
