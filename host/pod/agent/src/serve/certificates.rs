//! Loads the agent's certificate, key and client CA, and reloads them on rotation. Invalid or mismatched files never
//! replace the current ones.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use haptic_agent_api::tls::{CertificateReloader, Expiry, NotAfter, PeerName, Reload, TlsFilesError};
use haptic_util::ErrorChain;
use notify::{
    Event, EventKind, RecommendedWatcher, RecursiveMode, Watcher as _,
    event::{AccessKind, AccessMode},
};
use rustls::{ServerConfig, pki_types::CertificateDer};
use tokio::{
    sync::{mpsc, watch},
    time::{MissedTickBehavior, interval},
};
use tokio_util::sync::CancellationToken;
use tracing::{debug, error, info, warn};

/// Interval at which the files are polled in addition to inotify, which has limits and is not supported by every file
/// system.
const POLL_INTERVAL: Duration = Duration::from_secs(10);

/// Paths of the agent's TLS files. A mounted Secret holds all three.
#[derive(Clone, Debug)]
pub struct TlsFiles {
    /// The PEM certificate chain, leaf first.
    pub certificate: PathBuf,
    pub key: PathBuf,
    /// One or more CAs that sign the controller's certificate.
    pub client_ca: PathBuf,
}

/// The TLS configuration for new handshakes. An invalid or partially written file leaves the current one in place.
#[derive(Debug)]
pub struct ServerCertificates {
    files: TlsFiles,
    reloader: Arc<CertificateReloader>,
    reloads: watch::Sender<()>,
}

/// A view of the client CAs, with which an open connection notices that its client is no longer trusted.
pub(super) struct ClientTrust {
    reloader: Arc<CertificateReloader>,
    reloads: watch::Receiver<()>,
}

/// The outcome of reloading the TLS files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefreshOutcome {
    /// The files have not changed.
    Unchanged,
    /// The new files are used from the next handshake on.
    Reloaded,
    /// The files are invalid, so the current certificate stays in use.
    Rejected,
}

// === impl ServerCertificates ===

impl ServerCertificates {
    /// Loads the TLS files. `client_name` is the identity that the controller must present.
    pub fn load(files: TlsFiles, client_name: PeerName) -> Result<Self, TlsFilesError> {
        let reloader = CertificateReloader::new(files.certificate.clone(), files.key.clone())
            .with_client_auth(files.client_ca.clone(), client_name.clone());
        if let Reload::Failed { error, .. } = reloader.reload() {
            return Err(error);
        }
        let loaded = Self {
            files,
            reloader: Arc::new(reloader),
            reloads: watch::Sender::new(()),
        };
        let file = loaded.files.certificate.display();
        let not_after = loaded.not_after();
        info!(%file, %not_after, %client_name, "loaded the server certificate");
        Ok(loaded)
    }

    /// Waits until the files exist and are valid together. Returns `None` if `shutdown` is cancelled first.
    pub async fn await_files(files: TlsFiles, client_name: PeerName, shutdown: &CancellationToken) -> Option<Self> {
        let (changed, mut changes) = mpsc::channel(1);
        let _watcher = files.watch(changed);
        let mut poll = interval(POLL_INTERVAL);
        poll.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut watched = true;
        let started = Instant::now();
        let mut last_logged = String::new();
        let mut announced = false;
        loop {
            match Self::load(files.clone(), client_name.clone()) {
                Ok(certificates) => return Some(certificates),
                Err(error) if error.is_expected_at(started.elapsed()) => {
                    if !std::mem::replace(&mut announced, true) {
                        info!(file = %files.certificate.display(), "waiting for the certificate to be mounted");
                    }
                }
                Err(error) => {
                    let message = ErrorChain(&error).to_string();
                    if message != last_logged {
                        warn!(error = %message, "waiting for the certificate; the API is unavailable until it is loaded");
                        last_logged = message;
                    }
                }
            }
            tokio::select! {
                () = shutdown.cancelled() => return None,
                change = changes.recv(), if watched => watched = change.is_some(),
                _ = poll.tick() => {}
            }
        }
    }

    /// Returns the expiry time of the current certificate.
    pub fn not_after(&self) -> NotAfter {
        self.reloader.not_after().expect("`load` has loaded a certificate")
    }

    pub(super) fn current(&self) -> Arc<ServerConfig> {
        self.reloader.config().expect("`load` has loaded a certificate")
    }

    /// Returns a view that notices all later reloads. Call it before [`Self::current`].
    pub(super) fn client_trust(&self) -> ClientTrust {
        ClientTrust {
            reloader: self.reloader.clone(),
            reloads: self.reloads.subscribe(),
        }
    }

    /// Reloads the files whenever they change, until `shutdown`.
    pub(super) async fn reload_on_change(&self, shutdown: &CancellationToken) {
        let (changed, mut changes) = mpsc::channel(1);
        let _watcher = self.files.watch(changed);
        let mut poll = interval(POLL_INTERVAL);
        poll.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut watched = true;
        loop {
            tokio::select! {
                () = shutdown.cancelled() => return,
                change = changes.recv(), if watched => watched = change.is_some(),
                _ = poll.tick() => {}
            }
            self.refresh();
        }
    }

    /// Reads the files now, and uses them if they have changed and are valid.
    pub fn refresh(&self) -> RefreshOutcome {
        let outcome = match self.reloader.reload() {
            Reload::Unchanged => RefreshOutcome::Unchanged,
            Reload::Loaded(not_after) => {
                info!(file = %self.files.certificate.display(), %not_after, "reloaded the server certificate");
                self.reloads.send_replace(());
                RefreshOutcome::Reloaded
            }
            Reload::Failed { error, repeated } => {
                if !repeated {
                    let error = ErrorChain(&error);
                    let end = self.not_after();
                    warn!(%error, %end, "failed to reload the TLS files; keeping the current certificate");
                }
                RefreshOutcome::Rejected
            }
        };
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_secs();
        match self.reloader.unreported_expiry(now) {
            Some((Expiry::Soon, not_after)) => warn!(%not_after, "the certificate expires soon; renew it"),
            Some((Expiry::Expired, not_after)) => {
                error!(%not_after, "the certificate has expired and clients will reject it; renew it");
            }
            None => {}
        }
        outcome
    }
}

// === impl ClientTrust ===

impl ClientTrust {
    /// Waits for a reload after which a client with this certificate chain is rejected.
    pub(super) async fn revoked(mut self, chain: &[CertificateDer<'_>]) {
        while self.reloads.changed().await.is_ok() {
            if !self.reloader.accepts_client(chain) {
                return;
            }
        }
        std::future::pending::<()>().await;
    }
}

// === impl TlsFiles ===

impl TlsFiles {
    /// Watches the parent directories, because a mounted Secret is updated by swapping its `..data` symlink. Returns
    /// `None` if the watch fails, in which case only polling detects changes.
    fn watch(&self, changed: mpsc::Sender<()>) -> Option<RecommendedWatcher> {
        let on_event = move |event: notify::Result<Event>| {
            if event.is_ok_and(|event| is_read_event(event.kind)) {
                return;
            }
            // If the channel is full, the reload that is already queued will see this change too.
            let _ = changed.try_send(());
        };
        let directories: BTreeSet<&Path> = [&self.certificate, &self.key, &self.client_ca]
            .map(|file| parent_dir(file))
            .into_iter()
            .collect();
        let watching = notify::recommended_watcher(on_event).and_then(|mut watcher| {
            directories
                .iter()
                .try_for_each(|parent_dir| watcher.watch(parent_dir, RecursiveMode::NonRecursive))?;
            Ok(watcher)
        });
        match watching {
            Ok(watcher) => {
                debug!(?directories, "watching the certificate files");
                Some(watcher)
            }
            Err(error) => {
                warn!(%error, every = ?POLL_INTERVAL, "failed to watch the certificate files; falling back to polling");
                None
            }
        }
    }
}

fn is_read_event(kind: EventKind) -> bool {
    matches!(kind, EventKind::Access(access) if access != AccessKind::Close(AccessMode::Write))
}

fn parent_dir(file: &Path) -> &Path {
    match file.parent() {
        Some(parent_dir) if !parent_dir.as_os_str().is_empty() => parent_dir,
        _ => Path::new("."),
    }
}
