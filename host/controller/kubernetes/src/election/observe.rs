//! Reads the Lease and watches it for changes.

use k8s_openapi::api::coordination::v1::Lease;
use serde::Deserialize;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::{
    Api, ApiError, MalformedResponse,
    election::ElectionSettings,
    request::escaped,
    transport::{JSON, Lines},
};

/// A stream of Lease states. It falls back to polling when the watch fails or goes silent.
pub(super) struct Observer {
    api: Api,
    settings: ElectionSettings,
    lines: Option<Lines>,
    /// The resource version to watch from.
    from: Option<String>,
    /// When the last watch was opened. Prevents a busy loop if watches close immediately.
    opened: Option<Instant>,
}

#[derive(Deserialize)]
struct Line {
    r#type: String,
    object: serde_json::Value,
}

// === impl Observer ===

impl Observer {
    pub(super) fn new(api: &Api, settings: &ElectionSettings) -> Self {
        Self {
            api: api.clone(),
            settings: settings.clone(),
            lines: None,
            from: None,
            opened: None,
        }
    }

    /// Drops the watch, so that the next call reads the Lease again.
    pub(super) fn reset(&mut self) {
        self.lines = None;
        self.from = None;
    }

    /// Returns the next state of the Lease, or `None` if it does not exist. The first call, and any call after an
    /// error, returns the current state. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<Option<Lease>, ApiError> {
        let next_event = self.next_event().await;
        match next_event {
            Some(lease) => Ok(lease),
            None => {
                self.reset();
                let lease = read(&self.api, &self.settings).await?;
                self.from = lease.as_ref().and_then(|lease| lease.metadata.resource_version.clone());
                Ok(lease)
            }
        }
    }

    /// Waits for the next watch event. Returns `None` if the watch ended or was silent for longer than a live holder
    /// would be.
    async fn next_event(&mut self) -> Option<Option<Lease>> {
        if self.lines.is_none() {
            let uri = self.watch_uri(self.from.as_deref()?);
            if let Some(opened) = self.opened {
                sleep_until(opened + self.settings.retry_period).await;
            }
            match self.api.lines(&uri, JSON).await {
                Ok(lines) => {
                    self.lines = Some(lines);
                    self.opened = Some(Instant::now());
                }
                Err(error) => {
                    tracing::debug!(%error, "failed to watch the lease");
                    // Poll at the holder's renewal interval instead.
                    sleep(self.settings.retry_period).await;
                    return None;
                }
            }
        }
        let lines = self.lines.as_mut()?;
        let idle_timeout = self.settings.retry_period * 2;
        let line = timeout(idle_timeout, lines.next()).await.ok()?.ok()??;
        let line: Line = serde_json::from_slice(&line).ok()?;
        match line.r#type.as_str() {
            "ADDED" | "MODIFIED" => serde_json::from_value(line.object).ok().map(Some),
            "DELETED" => {
                self.reset();
                Some(None)
            }
            _ => None,
        }
    }

    fn watch_uri(&self, from: &str) -> String {
        let leases = leases(&self.settings);
        let name = escaped(&self.settings.name);
        let watch_timeout = 300;
        format!(
            "{leases}?watch=true&fieldSelector=metadata.name%3D{name}&resourceVersion={from}&timeoutSeconds={watch_timeout}"
        )
    }
}

/// Reads the current Lease.
pub(super) async fn read(api: &Api, settings: &ElectionSettings) -> Result<Option<Lease>, ApiError> {
    let attempt = settings.request_timeout();
    let response = timeout(attempt, api.get(&path(settings), JSON)).await;
    match response.unwrap_or(Err(ApiError::TimedOut(attempt))) {
        Ok(body) => Ok(Some(serde_json::from_slice(&body).map_err(MalformedResponse::Json)?)),
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) => Err(error),
    }
}

pub(super) fn path(settings: &ElectionSettings) -> String {
    format!("{}/{}", leases(settings), escaped(&settings.name))
}

pub(super) fn leases(settings: &ElectionSettings) -> String {
    format!(
        "/apis/coordination.k8s.io/v1/namespaces/{}/leases",
        escaped(&settings.namespace)
    )
}
