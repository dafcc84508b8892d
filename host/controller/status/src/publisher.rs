//! The ConfigPublisher (leader-only), which publishes the deployed configuration as Kubernetes objects for operators to
//! inspect.
//!
//! Once at least one pod runs a render, it is published as one `HAProxyCfg` named after the plan, plus one object per
//! publishable file. File objects are named after their content, so an unchanged file keeps its object. The
//! `HAProxyTemplateConfig` owns them all, because several `HAProxyCfg`s share files and deleting one must not remove
//! files that another references. Once the newest set is complete, older sets that no pod reports are deleted.
//!
//! Only the latest render is published, at most once per [`PublisherSettings::min_interval`], and no deployment waits
//! for it. The stage stops immediately, without further writes, when the bus or its scope is closed.

mod cache;
mod encode;
mod output;
mod pace;
mod published_status;

use std::{convert::Infallible, sync::Arc, time::Duration};

use haptic_config::Reporting;
use haptic_kubernetes::{Api, ApiError, Backoff, BackoffState, Jitter};
use haptic_pipeline::clock::{Timestamp, WallClock};
use haptic_stages::{
    bus::{EventBus, Subscription},
    events::{Event, EventKind, Render},
    pod::PodOutcome,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use crate::{
    config_state::{ConfigOwner, ConfigState},
    fleet::RejectedPod,
    publisher::{cache::PublishedCache, pace::Publication},
    rollout::Rollout,
};

/// Settings of the [`ConfigPublisher`].
#[derive(Clone, Debug)]
pub struct PublisherSettings {
    /// Text larger than this many bytes is compressed. Default: 1 MiB.
    pub compression_threshold: usize,
    /// Text larger than this many bytes as JSON is split across objects. Default: 1 MiB, because etcd's limit is 1.5
    /// MiB.
    pub object_limit: usize,
    /// Minimum time between two publications. Default: 1 s.
    pub min_interval: Duration,
    pub backoff: Backoff,
    pub jitter: Jitter,
}

pub struct ConfigPublisher {
    events: Subscription,
    api: Api,
    config_state: watch::Receiver<Arc<ConfigState>>,
    rejected: watch::Receiver<Arc<[RejectedPod]>>,
    clock: WallClock,
    settings: PublisherSettings,
}

/// The desired state of the published objects.
#[derive(Clone, Debug, Default)]
struct DesiredState {
    /// The newest render that a pod runs.
    render: Option<Arc<Render>>,
    rollout: Rollout,
    owner: Option<ConfigOwner>,
    /// Increases when the existing objects should be listed again.
    resync_count: u64,
}

// === impl PublisherSettings ===

impl PublisherSettings {
    /// Returns the defaults, overridden by the configuration.
    pub fn new(reporting: &Reporting, jitter: Jitter) -> Self {
        let threshold = reporting
            .compression_threshold
            .map_or(MIB, |bytes| usize::try_from(bytes).unwrap_or(usize::MAX));
        let min_interval = Duration::from_secs(1);
        Self {
            compression_threshold: threshold,
            object_limit: MIB,
            min_interval,
            backoff: Backoff::default(),
            jitter,
        }
    }

    /// Returns how long to wait after publishing a render of `bytes` lasted `took`. A small publication that took long
    /// was only waiting for a busy API server.
    fn delay_after(&self, took: Duration, bytes: u64) -> Duration {
        let limit = Duration::from_micros(bytes.saturating_mul(MAX_DELAY_MICROS_PER_BYTE)).min(MAX_DELAY);
        self.min_interval.max(took.saturating_mul(DELAY_FACTOR).min(limit))
    }
}

const MIB: usize = 1 << 20;
/// The delay after a publication is this multiple of its duration, because every publication writes the full text
/// however little changed.
const DELAY_FACTOR: u32 = 20;
/// Upper limit of that delay.
const MAX_DELAY: Duration = Duration::from_secs(30);
const MAX_DELAY_MICROS_PER_BYTE: u64 = 10;

// === impl ConfigPublisher ===

impl ConfigPublisher {
    pub fn new(
        bus: &Arc<EventBus>,
        api: &Api,
        config_state: watch::Receiver<Arc<ConfigState>>,
        rejected: watch::Receiver<Arc<[RejectedPod]>>,
        clock: WallClock,
        settings: PublisherSettings,
    ) -> Self {
        let kinds = [
            EventKind::HAProxyPodsDiscovered,
            EventKind::DeploymentCompleted,
            EventKind::DriftPreventionTriggered,
        ];
        Self {
            events: bus.subscribe("ConfigPublisher", &kinds),
            api: api.clone(),
            config_state,
            rejected,
            clock,
            settings,
        }
    }

    /// Runs until the bus, or the scope it subscribed to, is closed.
    pub async fn run(self) {
        let Self {
            mut events,
            api,
            mut config_state,
            mut rejected,
            clock,
            settings,
        } = self;
        let desired = watch::Sender::new(DesiredState::default());
        let publisher = publish(api, desired.subscribe(), clock.clone(), settings);
        let collector = async {
            let mut config_state_open = true;
            let mut rejected_open = true;
            loop {
                let owner = config_state.borrow_and_update().owner.clone();
                let pods = rejected.borrow_and_update().clone();
                desired.send_if_modified(|desired| {
                    let differs = desired.owner != owner;
                    desired.owner = owner;
                    desired.rollout.reject(pods) || differs
                });
                tokio::select! {
                    event = events.next() => match event {
                        Some(event) => desired.send_modify(|desired| desired.apply_event(event, clock.timestamp())),
                        None => return,
                    },
                    changed = config_state.changed(), if config_state_open => config_state_open = changed.is_ok(),
                    changed = rejected.changed(), if rejected_open => rejected_open = changed.is_ok(),
                }
            }
        };
        tokio::select! {
            // Poll the collector first, so that nothing is written after the term has ended.
            biased;
            () = collector => {}
            never = publisher => match never {},
        }
    }
}

// === impl DesiredState ===

impl DesiredState {
    fn apply_event(&mut self, event: Event, now: Timestamp) {
        match event {
            Event::HAProxyPodsDiscovered { pods, .. } => self.rollout.discovered(&pods),
            Event::DeploymentCompleted { render, reports, .. } => {
                self.rollout.completed(&render, &reports, now);
                let plan = render.plan();
                let is_running = reports
                    .iter()
                    .any(|report| report.outcome == PodOutcome::Serving && report.plan == plan);
                if is_running && self.render.as_ref().is_none_or(|known| known.seq <= render.seq) {
                    self.render = Some(render);
                }
            }
            Event::DriftPreventionTriggered { .. } => self.resync_count += 1,
            _ => {}
        }
    }
}

async fn publish(
    api: Api,
    mut desired: watch::Receiver<DesiredState>,
    clock: WallClock,
    settings: PublisherSettings,
) -> Infallible {
    let mut failures = BackoffState::new(settings.backoff, settings.jitter.clone());
    let mut cache: Option<PublishedCache> = None;
    loop {
        let newest = desired.borrow_and_update().clone();
        let started = Instant::now();
        match publish_once(&api, &mut cache, &newest, &settings, clock.timestamp()).await {
            Ok(()) => {
                failures.reset();
                let files = newest
                    .render
                    .iter()
                    .flat_map(|render| render.output.rendered.plan.files.values());
                let bytes = files.map(|file| file.size).sum();
                let publication = Publication::new(&newest);
                // The render may be outdated long before the delay ends.
                drop(newest);
                sleep(settings.delay_after(started.elapsed(), bytes)).await;
                if desired.changed().await.is_err() {
                    std::future::pending::<()>().await;
                }
                publication.wait_until_next_is_due(&mut desired).await;
            }
            Err(error) => {
                let backoff = failures.next_delay(Some(&error));
                tracing::warn!(%error, ?backoff, "failed to publish the configuration; retrying");
                // The cache may no longer match the cluster.
                cache = None;
                sleep(backoff.max(settings.min_interval)).await;
            }
        }
    }
}

/// Publishes once: writes the files, the configuration and the status, then deletes obsolete objects.
async fn publish_once(
    api: &Api,
    cache: &mut Option<PublishedCache>,
    desired: &DesiredState,
    settings: &PublisherSettings,
    now: Timestamp,
) -> Result<(), ApiError> {
    let Some(owner) = &desired.owner else { return Ok(()) };
    if cache.as_ref().is_none_or(|cache| cache.owner() != owner) {
        *cache = Some(PublishedCache::read(api, owner, desired.resync_count).await?);
    }
    let cache = cache.as_mut().expect("the cache was filled above");
    cache.resync(desired.resync_count).await?;
    let Some(render) = &desired.render else {
        // No pod runs a render of this term yet, so report failures on the previously published configuration.
        return cache.write_status(&desired.rollout, now).await;
    };
    cache.put(render, settings).await?;
    let status_result = cache.write_status(&desired.rollout, now).await;
    // Clean up even if the status write failed. Otherwise every later render would leak its objects.
    cache.delete_unused(&desired.rollout).await?;
    status_result
}

#[cfg(test)]
mod tests;
