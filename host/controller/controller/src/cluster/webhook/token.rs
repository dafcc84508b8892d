//! Authenticates API servers by a random token in the webhook's path.
//!
//! A deployment tool reverts every field that it has set, and cannot keep a random value. It therefore applies two
//! ValidatingWebhookConfigurations: the *source* with the webhooks, and an empty *copy*. The controllers fill the copy
//! with the same webhooks, whose paths have the token. API servers call both, and only the copy's calls are reviewed.
//!
//! The copy is the only place that stores the token. It is read again for each call without the token, so that no write
//! goes unreviewed when a rollback deletes it. Concurrent calls share one read.

use std::{sync::Arc, time::Duration};

use aws_lc_rs::rand::{SecureRandom as _, SystemRandom};
use haptic_kubernetes::{Api, ApiError, Objects};
use haptic_util::{
    ErrorChain,
    json::{items, text},
};
use serde_json::{Value, json};
use subtle::ConstantTimeEq as _;
use tokio::{
    sync::{Notify, watch},
    time::{Instant, timeout},
};

use crate::cluster::ConfigName;

const TOKEN_BYTES: usize = 16;
/// The time within which every API server loads a changed copy.
const PROPAGATION_DELAY: Duration = Duration::from_secs(3);
const RESYNC_INTERVAL: Duration = Duration::from_secs(10);
/// The interval while the source lacks a `caBundle`, because the copy's calls fail until it has one too.
const CA_RESYNC_INTERVAL: Duration = Duration::from_secs(1);
const MAX_ATTEMPTS: usize = 3;

/// The task that keeps the copy up to date. Every replica runs one.
pub struct WebhookCopier {
    api: Api,
    config: ConfigName,
    source: String,
    state: watch::Sender<CopyState>,
    requests: Arc<Notify>,
}

/// The handle that decides how a call is answered. Cheap to clone.
#[derive(Clone)]
pub(super) struct TokenCheck {
    state: watch::Receiver<CopyState>,
    requests: Arc<Notify>,
}

/// What a caller gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    /// The decision and its findings.
    Findings,
    /// Only the decision. The caller has no token, but may be an API server, because the copy is unusable.
    Decision,
    /// An approval without a review, because an API server also calls with the token.
    Nothing,
}

/// The result of the last read. It has no `Debug`, so that the token cannot be logged.
#[derive(Clone, Default)]
struct CopyState {
    /// When the read started.
    read_at: Option<Instant>,
    token: Option<String>,
    /// From when on API servers call the copy for every write that the source selects.
    complete_from: Option<Instant>,
}

/// A copy that matches its source.
struct CurrentCopy {
    webhooks: Vec<Value>,
    was_written: bool,
}

#[derive(Debug, thiserror::Error)]
enum CopyError {
    #[error("the webhook configuration or its copy is inaccessible; apply the output of `haptic rbac`")]
    Api(#[from] ApiError),
    #[error("the copy of the webhook configuration is missing; apply the output of `haptic webhook-configuration`")]
    Missing,
    #[error("the pod {0} serves the webhook without a token; finish the rollout")]
    TokenlessReplica(String),
    #[error("the system has no random numbers")]
    NoRandomNumbers,
}

/// Returns the name of the copy of a ValidatingWebhookConfiguration.
pub fn token_configuration_name(source: &str) -> String {
    format!("{source}-token")
}

// === impl WebhookCopier ===

impl WebhookCopier {
    /// Creates the task for the ValidatingWebhookConfiguration `source`, which calls the controllers of `config`.
    pub fn new(api: Api, config: ConfigName, source: String) -> Self {
        Self {
            api,
            config,
            source,
            state: watch::Sender::default(),
            requests: Arc::default(),
        }
    }

    pub(super) fn token_check(&self) -> TokenCheck {
        TokenCheck {
            state: self.state.subscribe(),
            requests: self.requests.clone(),
        }
    }

    /// Runs until it is dropped.
    pub(super) async fn run(self) {
        let mut known = Vec::new();
        let mut last_error = String::new();
        loop {
            let started = Instant::now();
            let mut state = self.state.borrow().clone();
            match self.synchronize().await {
                Ok(copy) => {
                    state.record(&copy, &known, Instant::now());
                    known = copy.webhooks;
                    last_error.clear();
                }
                Err(error) => {
                    state.complete_from = None;
                    let message = ErrorChain(&error).to_string();
                    if message != last_error {
                        error.log(&self.source);
                    }
                    last_error = message;
                }
            }
            state.read_at = Some(started);
            self.state.send_replace(state);

            let lacks_ca = known
                .iter()
                .any(|webhook| webhook["clientConfig"]["caBundle"].is_null());
            let interval = if lacks_ca { CA_RESYNC_INTERVAL } else { RESYNC_INTERVAL };
            // Either a call or the interval starts the next read.
            let _ = timeout(interval, self.requests.notified()).await;
        }
    }

    /// Updates the copy, and reads it again if another replica wrote first.
    async fn synchronize(&self) -> Result<CurrentCopy, CopyError> {
        for _ in 1..MAX_ATTEMPTS {
            match self.update_copy().await {
                Err(CopyError::Api(error)) if error.is_conflict() => {}
                result => return result,
            }
        }
        self.update_copy().await
    }

    async fn update_copy(&self) -> Result<CurrentCopy, CopyError> {
        let name = token_configuration_name(&self.source);
        let objects = Objects::in_cluster(
            &self.api,
            "admissionregistration.k8s.io/v1",
            "validatingwebhookconfigurations",
        );
        let (source, copy) = tokio::try_join!(objects.get(&self.source), objects.get(&name))?;
        let source = source.unwrap_or_default();
        let copy = copy.unwrap_or_default();

        let stored = items(&copy["webhooks"]);
        let token = find_token(stored).map_or_else(generate_token, Ok)?;
        let webhooks = with_token(items(&source["webhooks"]), &token);
        if webhooks == stored {
            return Ok(CurrentCopy {
                webhooks,
                was_written: false,
            });
        }
        if copy.is_null() {
            return Err(CopyError::Missing);
        }
        if stored.is_empty() {
            self.check_replicas().await?;
        }

        let metadata = json!({ "resourceVersion": copy["metadata"]["resourceVersion"] });
        objects
            .merge(&name, &json!({ "metadata": metadata, "webhooks": webhooks }))
            .await?;
        tracing::info!(copy = %name, "updated the copy of the webhook configuration");
        Ok(CurrentCopy {
            webhooks,
            was_written: true,
        })
    }

    /// Fails if a replica would respond to the copy's calls with 404.
    async fn check_replicas(&self) -> Result<(), CopyError> {
        let mut tokenless = None;
        let pods = Objects::in_namespace(&self.api, "v1", "pods", &self.config.namespace);
        let visit = |pod: Value| {
            if serves_without_token(&pod, &self.config.name) {
                tokenless = Some(text(&pod["metadata"]["name"]).to_owned());
            }
        };
        pods.for_each("", "status.phase!=Succeeded,status.phase!=Failed", visit)
            .await?;
        tokenless.map_or(Ok(()), |pod| Err(CopyError::TokenlessReplica(pod)))
    }
}

// === impl TokenCheck ===

impl TokenCheck {
    /// Returns what a caller gets, or `None` if its token is wrong. Waits up to `limit` for a read of the copy.
    pub(super) async fn access(&self, token: Option<&str>, limit: Duration) -> Option<Access> {
        let Some(token) = token else {
            return Some(
                self.read(limit)
                    .await
                    .map_or(Access::Decision, |state| state.tokenless_access()),
            );
        };
        if self.state.borrow().has_token(token) {
            return Some(Access::Findings);
        }

        // Another replica may just have created the token.
        self.read(limit).await?.has_token(token).then_some(Access::Findings)
    }

    /// Returns the result of a read that starts after this call.
    async fn read(&self, limit: Duration) -> Option<CopyState> {
        let requested = Some(Instant::now());
        self.requests.notify_one();
        let mut states = self.state.clone();
        let state = timeout(limit, states.wait_for(|state| state.read_at >= requested))
            .await
            .ok()?
            .ok()?;
        Some(CopyState::clone(&state))
    }
}

// === impl CopyState ===

impl CopyState {
    /// Records a successful read. `known` has the webhooks of the previous one.
    fn record(&mut self, copy: &CurrentCopy, known: &[Value], now: Instant) {
        let Some(token) = find_token(&copy.webhooks) else {
            // The token stays valid for the calls that are under way.
            self.complete_from = None;
            return;
        };
        self.token = Some(token);

        // A restart is no change, and neither is a write that only undoes someone's edit.
        let has_changed = copy.webhooks != known && (copy.was_written || self.read_at.is_some());
        if has_changed {
            self.complete_from = Some(now + PROPAGATION_DELAY);
        } else {
            self.complete_from.get_or_insert(now);
        }
    }

    fn has_token(&self, given: &str) -> bool {
        self.token
            .as_ref()
            .is_some_and(|token| token.as_bytes().ct_eq(given.as_bytes()).into())
    }

    fn tokenless_access(&self) -> Access {
        match self.complete_from {
            None => Access::Decision,
            // An API server that already calls both shows whichever denial comes first, so they must be the same.
            Some(from) if from > Instant::now() => Access::Findings,
            Some(_) => Access::Nothing,
        }
    }
}

// === impl CopyError ===

impl CopyError {
    fn log(&self, source: &str) {
        let error = ErrorChain(self);
        if matches!(self, Self::TokenlessReplica(_)) {
            tracing::info!(source, "the webhook withholds its findings: {error}");
        } else {
            tracing::warn!(source, "the webhook withholds its findings: {error}");
        }
    }
}

fn generate_token() -> Result<String, CopyError> {
    let mut bytes = [0; TOKEN_BYTES];
    SystemRandom::new()
        .fill(&mut bytes)
        .map_err(|_| CopyError::NoRandomNumbers)?;
    Ok(format!("{:032x}", u128::from_be_bytes(bytes)))
}

/// Returns the JSON pointer to the field that has a webhook's path.
fn path_pointer(webhook: &Value) -> &'static str {
    if webhook["clientConfig"]["url"].is_string() {
        "/clientConfig/url"
    } else {
        "/clientConfig/service/path"
    }
}

fn find_token(webhooks: &[Value]) -> Option<String> {
    let webhook = webhooks.first()?;
    let (_, token) = webhook.pointer(path_pointer(webhook))?.as_str()?.rsplit_once('/')?;
    (token.len() == 2 * TOKEN_BYTES).then(|| token.to_owned())
}

fn with_token(webhooks: &[Value], token: &str) -> Vec<Value> {
    let mut copies = webhooks.to_vec();
    for webhook in &mut copies {
        let pointer = path_pointer(webhook);
        if let Some(Value::String(path)) = webhook.pointer_mut(pointer) {
            path.extend(["/", token]);
        }
    }
    copies
}

/// Returns whether a pod is a controller of `config` that can get webhook calls, but knows no token.
fn serves_without_token(pod: &Value, config: &str) -> bool {
    let is_ready = |condition: &Value| condition["type"] == "Ready" && condition["status"] == "True";
    if pod["metadata"]["deletionTimestamp"].is_string() && !items(&pod["status"]["conditions"]).iter().any(is_ready) {
        return false;
    }

    items(&pod["spec"]["containers"]).iter().any(|container| {
        let arguments = items(&container["command"]).iter().chain(items(&container["args"]));
        let words: Vec<&str> = arguments
            .flat_map(|argument| text(argument).split(['=', ' ']))
            .collect();
        words.windows(2).any(|pair| pair == ["--config", config])
            && words.contains(&"--webhook-listen")
            && !words.contains(&"--webhook-token-for")
    })
}

#[cfg(test)]
mod tests;
