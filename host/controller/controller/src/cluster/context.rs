//! The state that all iterations of a process share.

use std::sync::Arc;

use haptic_admin::{DebugState, Health};
use haptic_kubernetes::{Api, States};
use haptic_pipeline::{clock::WallClock, load_gate::LoadContext};
use haptic_stages::wiring::Observers;
use haptic_status::{
    config_state::{ConfigOwner, ConfigState, RejectedGeneration},
    manifests::ManifestFindings,
    own_writes::OwnWrites,
};
use haptic_store::RawKey;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::cluster::{
    config::watch::{ConfigName, ConfigUpdates, ObservedConfig},
    discovery::DiscoveryMetrics,
    metrics::ClusterMetrics,
    term::TermState,
    webhook::WebhookHandle,
};

/// State shared by all iterations of the process.
pub(super) struct ProcessContext {
    pub api: Api,
    pub config: ConfigName,
    pub identity: Arc<str>,
    pub agent_port: u16,
    pub gate: LoadContext,
    pub clock: WallClock,
    pub observers: Observers,
    pub cluster_metrics: ClusterMetrics,
    pub discovery_metrics: DiscoveryMetrics,
    pub health: Health,
    pub debug_state: DebugState,
    pub webhook: Option<WebhookHandle>,
    pub config_updates: ConfigUpdates,
    /// The credentials Secret of the active iteration. It stays watched even if a newer configuration names another
    /// one.
    pub credentials_in_use: watch::Sender<Option<RawKey>>,
    pub config_state: Arc<watch::Sender<Arc<ConfigState>>>,
    /// The state of the configuration watches.
    pub config_states: watch::Receiver<States>,
    pub findings: watch::Receiver<ManifestFindings>,
    /// Whether an iteration is active.
    pub active: watch::Sender<bool>,
    /// The input of the retained configuration's writer and recovery.
    pub term: watch::Sender<TermState>,
    pub own_writes: OwnWrites,
    #[cfg(debug_assertions)]
    pub fault: Option<super::HandOverFault>,
    pub stop: CancellationToken,
}

// === impl ProcessContext ===

impl ProcessContext {
    /// Waits for the first complete read of the configuration and returns the newest state.
    pub(super) async fn observed(&self) -> Arc<ObservedConfig> {
        let mut config_updates = self.config_updates.clone();
        let observed = match config_updates.wait_for(Option::is_some).await {
            Ok(observed) => observed.clone(),
            Err(_) => None,
        };
        match observed {
            Some(observed) => observed,
            // The configuration watch stopped, so the process is about to exit.
            None => std::future::pending().await,
        }
    }

    /// Records why no configuration is active, for the status of the current configuration object.
    pub(super) fn reject(&self, rejected: RejectedGeneration) {
        self.config_state
            .send_modify(|config_state| Arc::make_mut(config_state).rejected = Some(rejected));
    }

    /// Returns the current configuration object.
    pub(super) fn owner(&self) -> Option<ConfigOwner> {
        self.config_updates.borrow().as_ref()?.owner.clone()
    }
}
