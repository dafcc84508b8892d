//! The webhook's serving certificate. It is read from a mounted Secret, reloaded when it changes, and awaited while it
//! is missing.

use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use haptic_admin::Health;
use haptic_agent_api::tls::{CertificateReloader, Expiry, Reload};
use haptic_pipeline::clock::WallClock;
use haptic_util::ErrorChain;
use tokio::time::{MissedTickBehavior, interval};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

/// Polling interval for the files. A renewed Secret takes about a minute to reach its pods anyway.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The component name in readiness reports.
const COMPONENT: &str = "webhook certificate";

/// The certificate for new handshakes. If the files do not match each other, the current certificate stays in use.
pub(super) struct WebhookCertificate {
    directory: PathBuf,
    health: Health,
    clock: WallClock,
    reloader: Arc<CertificateReloader>,
    started: Instant,
    /// The files are missing, which has not been logged as a warning yet.
    awaits_mount: AtomicBool,
}

// === impl WebhookCertificate ===

impl WebhookCertificate {
    /// Creates the loader. The process is not ready until a certificate is loaded.
    pub(super) fn new(directory: PathBuf, health: Health, clock: WallClock) -> Self {
        health.require(
            COMPONENT,
            Some(format!("{} has not been read yet", directory.display())),
        );
        let reloader = Arc::new(CertificateReloader::new(
            directory.join("tls.crt"),
            directory.join("tls.key"),
        ));
        Self {
            directory,
            health,
            clock,
            reloader,
            started: Instant::now(),
            awaits_mount: AtomicBool::new(false),
        }
    }

    /// Returns the TLS acceptor, or `None` if there is no certificate yet.
    pub(super) fn acceptor(&self) -> Option<TlsAcceptor> {
        self.reloader.config().map(TlsAcceptor::from)
    }

    /// Reloads the files whenever they change, until `shutdown` is cancelled.
    pub(super) async fn watch(&self, shutdown: &CancellationToken) {
        let mut ticks = interval(POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = shutdown.cancelled() => return,
                _ = ticks.tick() => self.poll().await,
            }
        }
    }

    async fn poll(&self) {
        let reloader = self.reloader.clone();
        let Ok(reload) = tokio::task::spawn_blocking(move || reloader.reload()).await else {
            return;
        };
        match reload {
            Reload::Unchanged => {}
            Reload::Loaded(not_after) => {
                self.health.require(COMPONENT, None);
                tracing::info!(directory = %self.directory.display(), %not_after, "loaded the webhook certificate");
            }
            Reload::Failed { error, repeated } => {
                let is_first = self.reloader.config().is_none();
                if is_first && !repeated {
                    self.health.require(COMPONENT, Some(ErrorChain(&error).to_string()));
                }
                let is_expected = is_first && error.is_expected_at(self.started.elapsed());
                let was_expected = self.awaits_mount.swap(is_expected, Ordering::Relaxed);
                if is_expected && !was_expected {
                    tracing::info!(directory = %self.directory.display(), "waiting for the webhook certificate to be mounted");
                } else if !is_expected && (was_expected || !repeated) {
                    tracing::warn!("failed to load the webhook certificate: {}", ErrorChain(&error));
                }
            }
        }
        match self.reloader.unreported_expiry(self.clock.now().0) {
            Some((Expiry::Soon, not_after)) => {
                tracing::error!(%not_after, "the webhook certificate expires soon, after which API servers reject it; renew it");
            }
            Some((Expiry::Expired, not_after)) => {
                tracing::error!(%not_after, "the webhook certificate has expired and API servers reject it; renew it");
            }
            None => {}
        }
    }
}

#[cfg(test)]
mod tests;
