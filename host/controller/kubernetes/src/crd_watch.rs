//! Watches CustomResourceDefinitions, so that changes to the served resources are noticed without polling.

use std::{sync::Arc, time::Duration};

use haptic_util::RetryHints;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

use crate::{
    Api, ApiError, Backoff, BackoffState, Content, WatchRequest,
    decode::{Event, read_event, read_page},
    discovery::ServedResource,
    request::WatchScope,
};

/// A counter that increments whenever the served resources may have changed.
pub(crate) type Revision = watch::Sender<u64>;

/// Watches CRDs forever. If RBAC forbids that, discovery falls back to polling and the watch is retried with backoff.
/// Retries start quickly, because a starting server may not have loaded its roles yet.
pub(crate) async fn watch_definitions(api: Api, mut backoff: BackoffState, revision: Arc<Revision>) {
    let scope = scope();
    let mut forbidden_backoff = BackoffState::new(FORBIDDEN_BACKOFF, backoff.jitter().clone());
    let mut logged = false;
    loop {
        let delay = match watch(&api, &scope, &mut backoff, &revision).await {
            Err(error) if error.is_forbidden() => {
                if !logged {
                    logged = true;
                    tracing::info!(
                        %error, "not permitted to watch custom resource definitions; falling back to polling"
                    );
                }
                forbidden_backoff.next_delay(Some(&error))
            }
            other => {
                logged = false;
                forbidden_backoff.reset();
                let error = other.err();
                if let Some(error) = &error {
                    tracing::debug!(%error, "failed to watch custom resource definitions");
                }
                backoff.next_delay(error.as_ref().map(|error| error as &dyn RetryHints))
            }
        };
        sleep(delay).await;
    }
}

/// Runs one watch until it closes.
async fn watch(api: &Api, scope: &WatchScope, backoff: &mut BackoffState, revision: &Revision) -> Result<(), ApiError> {
    let limits = api.limits();
    let unknown = crate::ResourceVersion::unknown();
    // Only the resource version is needed. Discovery determines what is served.
    let page = api
        .get(&scope.page(&unknown, Some(1), None), scope.accept_page())
        .await?;
    let version = read_page(&page, &scope.served)?.version;
    let mut lines = api
        .lines(&scope.watch(&version, limits.watch), scope.accept_watch())
        .await?;
    // Something may have changed since the last watch.
    revision.send_modify(|revision| *revision += 1);
    loop {
        let line = timeout(limits.idle, lines.next())
            .await
            .map_err(|_| ApiError::TimedOut(limits.idle))??;
        let Some(line) = line else { return Ok(()) };
        backoff.reset();
        match read_event(&line, &scope.served)? {
            Event::Upsert(_) | Event::Delete(_) => revision.send_modify(|revision| *revision += 1),
            Event::Bookmark { .. } => {}
            Event::Error(status) => return Err(ApiError::Rejected(status.into())),
        }
    }
}

fn scope() -> WatchScope {
    let spec = haptic_api::WatchedResource {
        api_version: Some("apiextensions.k8s.io/v1".to_owned()),
        resources: "customresourcedefinitions".to_owned(),
        ..haptic_api::WatchedResource::default()
    };
    let spec = haptic_store::WatchedResource::new("definitions", &spec, &[])
        .expect("a spec without selectors or paths is valid");
    let served = Arc::new(ServedResource {
        api_version: "apiextensions.k8s.io/v1".into(),
        resources: "customresourcedefinitions".into(),
        kind: "CustomResourceDefinition".into(),
        namespaced: false,
    });
    let request = WatchRequest {
        spec,
        content: Content::Metadata,
    };
    request.scopes(&served).remove(0)
}

/// The backoff after RBAC has denied the watch.
const FORBIDDEN_BACKOFF: Backoff = Backoff {
    initial: Duration::from_secs(2),
    max: Duration::from_mins(5),
    max_unreachable: Duration::from_secs(4),
};

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ErrorResponse, Jitter};

    #[test]
    fn forbidden_watch_backs_off_from_seconds_to_minutes() {
        let error = ApiError::Rejected(ErrorResponse {
            code: 403,
            ..ErrorResponse::default()
        });
        assert!(error.is_forbidden());
        for (random, first, last) in [(1.0, 2, 300), (0.0, 1, 150)] {
            let mut forbidden_backoff = BackoffState::new(FORBIDDEN_BACKOFF, Jitter::new(move || random));
            let delays: Vec<_> = (0..12)
                .map(|_| forbidden_backoff.next_delay(Some(&error)).as_secs())
                .collect();
            assert_eq!((delays[0], delays[11]), (first, last), "{delays:?}");
            assert!(delays.windows(2).all(|pair| pair[1] >= pair[0]), "{delays:?}");
        }
    }
}
