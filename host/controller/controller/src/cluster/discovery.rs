//! Discovers the HAProxy pods, the HAProxy version each one runs, and the highest leader epoch that any of them has
//! seen.
//!
//! Pods come from an API server watch; versions and epochs come from their agents. Each pod is probed by its own task,
//! so an unresponsive pod delays no other. No pod is removed while the API server is unavailable. A terminating pod
//! stays in the fleet for as long as its agent is reachable and runs HAProxy.
//!
//! ```text
//! pods (watch) ─▶ candidates ─▶ one AgentProbe each ─▶ PodRegistry ─▶ HAProxyPodsDiscovered, Fleet
//! ```

mod candidate;
mod metrics;
mod probe;
mod registry;
mod rejection;
mod terminating;

use std::{collections::BTreeMap, sync::Arc};

pub(super) use candidate::{agent_address, decode_pod};
use haptic_api as api;
use haptic_kubernetes::{Api, Source, SourceSettings, Update, WatchRequest, WatchTaskFailed};
use haptic_model::{Finding, FindingCode, MinorVersion};
use haptic_pipeline::clock::sleep_until_due;
use haptic_stages::{
    agent::Connect,
    bus::{EventBus, Subscription},
    events::{Event, EventKind},
    pod::{Endpoint, Pod, PodOutcome},
};
use haptic_status::fleet::{Fleet, RejectedPod};
use haptic_store::WatchedResource;
pub use metrics::DiscoveryMetrics;
pub(super) use rejection::Rejection;
pub(super) use terminating::delay_shutdown_errors;
use thiserror::Error;
use tokio::{
    sync::{mpsc, watch},
    task::JoinError,
    time::Instant,
};
use tokio_util::sync::CancellationToken;

use crate::cluster::discovery::{probe::ProbeResult, registry::PodRegistry};

/// Capacity of the probe result channel. Probes block while it is full.
const RESULT_CAPACITY: usize = 64;

/// The discovery stage. Every replica runs one per iteration.
pub struct Discovery {
    bus: Arc<EventBus>,
    events: Subscription,
    api: Api,
    wanted: WatchRequest,
    source: SourceSettings,
    stop: CancellationToken,
    registry: PodRegistry,
    results: mpsc::Receiver<ProbeResult>,
    rounds: watch::Receiver<u64>,
    senders: FleetSenders,
    /// The pods last published, or `None` before the first event.
    published: Option<Arc<[Pod]>>,
}

/// Selects the pods to discover and how to reach them.
#[derive(Clone, Debug)]
pub struct DiscoverySettings {
    wanted: WatchRequest,
    agent_port: u16,
    source: SourceSettings,
    metrics: DiscoveryMetrics,
    min_haproxy: Option<MinorVersion>,
}

#[derive(Debug, Error)]
pub enum DiscoveryError {
    #[error("the watch of the HAProxy pods failed")]
    Source(#[from] WatchTaskFailed),
    #[error("an agent probe stopped unexpectedly")]
    Probe(#[source] JoinError),
}

/// A source of pod updates.
trait PodUpdates: Send {
    /// Waits for the next update. Cancel-safe.
    fn next(&mut self) -> impl Future<Output = Result<Update, WatchTaskFailed>> + Send;
}

/// The sending halves of a [`Fleet`].
struct FleetSenders {
    pods: watch::Sender<Arc<[Pod]>>,
    rejected: watch::Sender<Arc<[RejectedPod]>>,
    terminating: watch::Sender<Vec<Endpoint>>,
    seen_epoch: watch::Sender<u64>,
    synced: watch::Sender<bool>,
    settled: watch::Sender<u64>,
}

// === impl DiscoverySettings ===

impl DiscoverySettings {
    /// Selects the pods in `namespace` that have all of `match_labels`. Their agents listen on `agent_port`.
    /// `min_haproxy` is the version that the loaded libraries need.
    ///
    /// # Errors
    /// Returns findings if a label is invalid, or if there are no labels, which would select every pod in the
    /// namespace.
    pub fn new(
        namespace: &str,
        match_labels: &BTreeMap<String, String>,
        agent_port: u16,
        source: SourceSettings,
        metrics: DiscoveryMetrics,
        min_haproxy: Option<MinorVersion>,
    ) -> Result<Self, Vec<Finding>> {
        if match_labels.is_empty() {
            let message = "spec.podSelector.matchLabels is empty, so the HAProxy pods cannot be identified";
            let finding = Finding::error(FindingCode::ConfigInvalid, message);
            return Err(vec![
                finding.hint("set spec.podSelector.matchLabels to the labels of the HAProxy pods"),
            ]);
        }
        let labels: Vec<_> = match_labels
            .iter()
            .map(|(label, value)| format!("{label}={value}"))
            .collect();
        let spec = api::WatchedResource {
            api_version: Some("v1".to_owned()),
            resources: "pods".to_owned(),
            kind: Some("Pod".to_owned()),
            namespaces: vec![namespace.to_owned()],
            label_selector: Some(labels.join(",")),
            ..api::WatchedResource::default()
        };
        let wanted = WatchRequest::whole(WatchedResource::new("spec.podSelector", &spec, &[])?);
        Ok(Self {
            wanted,
            agent_port,
            source,
            metrics,
            min_haproxy,
        })
    }
}

// === impl Discovery ===

impl Discovery {
    /// Creates the stage. It sends no requests before [`Self::run`].
    pub fn new(
        bus: &Arc<EventBus>,
        api: Api,
        settings: DiscoverySettings,
        connect: Connect,
        stop: CancellationToken,
    ) -> (Self, Fleet) {
        let DiscoverySettings {
            wanted,
            agent_port,
            source,
            metrics,
            min_haproxy,
        } = settings;
        let rounds = watch::Sender::new(1);
        let results = mpsc::channel(RESULT_CAPACITY);
        let senders = FleetSenders {
            pods: watch::Sender::new([].into()),
            rejected: watch::Sender::new([].into()),
            terminating: watch::Sender::new(Vec::new()),
            seen_epoch: watch::Sender::new(0),
            synced: watch::Sender::new(false),
            settled: watch::Sender::new(0),
        };
        let fleet = Fleet {
            pods: senders.pods.subscribe(),
            rejected: senders.rejected.subscribe(),
            terminating: senders.terminating.subscribe(),
            seen_epoch: senders.seen_epoch.subscribe(),
            synced: senders.synced.subscribe(),
            wanted: rounds.clone(),
            settled: senders.settled.subscribe(),
        };
        let kinds = [EventKind::DriftPreventionTriggered, EventKind::DeploymentCompleted];
        let discovery = Self {
            bus: bus.clone(),
            events: bus.subscribe("Discovery", &kinds),
            api,
            wanted,
            source,
            stop,
            rounds: rounds.subscribe(),
            registry: PodRegistry::new(agent_port, connect, metrics, min_haproxy, rounds, results.0),
            results: results.1,
            senders,
            published: None,
        };
        (discovery, fleet)
    }

    /// Runs until it is stopped or the bus is closed.
    ///
    /// # Errors
    /// Returns an error if one of its own tasks stopped unexpectedly. API server and agent failures are not errors.
    pub async fn run(self) -> Result<(), DiscoveryError> {
        let source = Source::start(self.api.clone(), [self.wanted.clone()], self.source.clone());
        self.run_with(source).await
    }

    async fn run_with(mut self, mut updates: impl PodUpdates) -> Result<(), DiscoveryError> {
        loop {
            tokio::select! {
                biased;
                () = self.stop.cancelled() => return Ok(()),
                event = self.events.next() => match event {
                    Some(event) => self.probe_after(&event),
                    None => return Ok(()),
                },
                update = updates.next() => self.registry.apply_update(&update?),
                Some(result) = self.results.recv() => self.registry.record_result(result),
                () = sleep_until_due(self.registry.next_deadline()) => self.registry.time_out(Instant::now()),
                // With an empty fleet, every round completes immediately.
                Ok(()) = self.rounds.changed() => {}
            }
            // Batch results that arrive together into one event.
            while let Ok(result) = self.results.try_recv() {
                self.registry.record_result(result);
            }
            self.registry.reap().map_err(DiscoveryError::Probe)?;
            self.publish();
        }
    }

    fn probe_after(&self, event: &Event) {
        let Event::DeploymentCompleted { reports, .. } = event else {
            return self.registry.probe_all();
        };

        // The controller can load a new CA after its last probe of a pod that still has the old one.
        let has_failed = reports.iter().any(|report| report.outcome == PodOutcome::Failed);
        if has_failed && self.registry.expects_certificate() {
            self.registry.probe_all();
        }
    }

    fn publish(&mut self) {
        self.senders
            .seen_epoch
            .send_if_modified(|seen| update(seen, self.registry.seen_epoch()));
        self.senders
            .rejected
            .send_if_modified(|rejected| update(rejected, self.registry.rejected().into()));
        self.senders.terminating.send_replace(self.registry.terminating());
        if let Some(pods) = self.registry.fleet()
            && self.published.as_deref() != Some(&pods[..])
            // Do not publish an empty fleet as the first event while probes are still pending.
            && !(self.published.is_none() && pods.is_empty() && self.registry.is_waiting())
        {
            let pods: Arc<[Pod]> = pods.into();
            self.published = Some(pods.clone());
            self.senders.pods.send_replace(pods.clone());
            self.bus.publish(Event::HAProxyPodsDiscovered {
                correlation: self.bus.correlate(),
                pods,
            });
        }
        self.senders
            .settled
            .send_if_modified(|settled| update(settled, self.registry.settled_round()));
        // Set last, so that waiters find the pods. It never goes back to false.
        self.senders
            .synced
            .send_if_modified(|synced| !*synced && update(synced, self.registry.is_synced()));
    }
}

// === impl Source ===

impl PodUpdates for Source {
    async fn next(&mut self) -> Result<Update, WatchTaskFailed> {
        Self::next(self).await
    }
}

fn update<T: PartialEq>(current: &mut T, new: T) -> bool {
    let modified = *current != new;
    *current = new;
    modified
}

#[cfg(test)]
mod tests;
