//! Metrics that exist only in cluster mode: leadership, configuration state, watched objects and reinitializations.

use std::{
    fmt::{self, Debug, Formatter},
    sync::Arc,
    time::Duration,
};

use haptic_pipeline::compiled::ActiveConfig;
use haptic_stages::{bus::BusTotals, telemetry::metrics::Metrics};
use haptic_status::{applier::accepted, config_state::ConfigState};
use haptic_store::Snapshot;
use parking_lot::Mutex;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeLabelSet, NoLabelSet},
    metrics::{MetricType, counter::Counter, family::Family},
    registry::Registry,
};
use tokio::{sync::watch, time::Instant};

/// Cluster metrics, registered once per process and updated by every iteration. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ClusterMetrics {
    pub buses: BusTotals,
    stages: Metrics,
    state: Arc<Mutex<ClusterState>>,
    reinitializations: Family<ResultLabel, Counter>,
}

/// The outcome of building an iteration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReinitResult {
    Served,
    Failed,
    /// Cancelled in favour of a newer configuration.
    Cancelled,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ResultLabel {
    result: &'static str,
}

#[derive(Default)]
struct ClusterState {
    /// When this replica became leader.
    leading: Option<Instant>,
    time_as_leader: Duration,
    epoch: u64,
    terms: u64,
    serving: Option<(u64, ActiveConfig)>,
}

/// Reads the current values at scrape time.
struct ClusterCollector {
    state: Arc<Mutex<ClusterState>>,
    config_state: watch::Receiver<Arc<ConfigState>>,
}

// === impl ClusterMetrics ===

impl ClusterMetrics {
    pub(crate) fn register(
        registry: &mut Registry,
        stages: Metrics,
        config_state: watch::Receiver<Arc<ConfigState>>,
    ) -> Self {
        let state = Arc::new(Mutex::new(ClusterState::default()));
        let buses = BusTotals::default();
        registry.register_collector(Box::new(ClusterCollector {
            state: state.clone(),
            config_state,
        }));
        registry.register_collector(Box::new(buses.clone()));
        let reinitializations: Family<ResultLabel, Counter> = Family::default();
        for result in ReinitResult::ALL {
            drop(reinitializations.get_or_create(&ResultLabel { result: result.label() }));
        }
        registry.register(
            "haptic_controller_reinitializations",
            "Attempts to build an iteration, including the first, by result",
            reinitializations.clone(),
        );
        Self {
            buses,
            stages,
            state,
            reinitializations,
        }
    }

    pub(crate) fn reinitialized(&self, result: ReinitResult) {
        self.reinitializations
            .get_or_create(&ResultLabel { result: result.label() })
            .inc();
    }

    /// Sets the iteration whose objects are counted.
    pub(crate) fn set_active(&self, iteration: u64, compiled: ActiveConfig) {
        self.state.lock().serving = Some((iteration, compiled));
    }

    /// Stops counting this iteration's objects, unless a later iteration has replaced it.
    pub(crate) fn withdraw(&self, iteration: u64) {
        self.state.lock().serving.take_if(|(serving, _)| *serving == iteration);
    }

    /// Records that a term started or continues with a higher epoch.
    pub(crate) fn leading(&self, epoch: u64) {
        let mut state = self.state.lock();
        state.epoch = epoch;
        if state.leading.is_none() {
            state.leading = Some(Instant::now());
            state.terms += 1;
        }
        drop(state);
        self.stages.set_leader(true);
    }

    pub(crate) fn stop_leading(&self) {
        let mut state = self.state.lock();
        if let Some(since) = state.leading.take() {
            state.time_as_leader += since.elapsed();
        }
        drop(state);
        self.stages.set_leader(false);
    }
}

// === impl ReinitResult ===

impl ReinitResult {
    const ALL: [Self; 3] = [Self::Served, Self::Failed, Self::Cancelled];

    fn label(self) -> &'static str {
        match self {
            Self::Served => "served",
            Self::Failed => "failed",
            Self::Cancelled => "given_up",
        }
    }
}

/// Measures one resource in a snapshot.
type Size = fn(&Snapshot, &str) -> usize;

// === impl ClusterCollector ===

impl Collector for ClusterCollector {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let (leading, time_as_leader, epoch, terms, serving) = {
            let state = self.state.lock();
            let time_as_leader = state.time_as_leader + state.leading.map_or(Duration::ZERO, |since| since.elapsed());
            let serving = state.serving.as_ref().map(|(_, compiled)| compiled.clone());
            (
                state.leading.is_some(),
                time_as_leader,
                state.epoch,
                state.terms,
                serving,
            )
        };
        let accepted = accepted(&self.config_state.borrow());
        for (name, help, value) in [
            (
                "haptic_leader_election_is_leader",
                "Whether this replica is the leader",
                u64::from(leading),
            ),
            (
                "haptic_leader_election_epoch",
                "Fencing epoch of this replica's last term",
                epoch,
            ),
        ] {
            encoder
                .encode_descriptor(name, help, None, MetricType::Gauge)?
                .encode_gauge(&value)?;
        }
        encoder
            .encode_descriptor(
                "haptic_leader_election_transitions",
                "Number of times this replica became the leader",
                None,
                MetricType::Counter,
            )?
            .encode_counter::<NoLabelSet, _, u64>(&terms, None)?;
        encoder
            .encode_descriptor(
                "haptic_leader_election_time_as_leader_seconds",
                "Total time this replica has been the leader",
                None,
                MetricType::Counter,
            )?
            .encode_counter::<NoLabelSet, _, u64>(&time_as_leader.as_secs_f64(), None)?;
        encoder
            .encode_descriptor(
                "haptic_config_validated",
                "Status and reason of the configuration's Accepted condition; always 1",
                None,
                MetricType::Gauge,
            )?
            .encode_family(&[
                ("status", format!("{:?}", accepted.status)),
                ("reason", accepted.reason),
            ])?
            .encode_gauge(&1_u64)?;
        let snapshot = serving.map(|compiled| compiled.get().store.lock().snapshot());
        let sizes: [(&str, &str, Size); 2] = [
            (
                "haptic_resource_count",
                "Number of objects per watched resource",
                Snapshot::count,
            ),
            (
                "haptic_resource_bytes",
                "Memory used by the objects of each watched resource",
                Snapshot::bytes,
            ),
        ];
        for (name, help, size) in sizes {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for resource in snapshot.iter().flat_map(|snapshot| snapshot.resources()) {
                let size = snapshot.as_ref().map_or(0, |snapshot| size(snapshot, resource));
                family
                    .encode_family(&[("type", resource.as_ref())])?
                    .encode_gauge(&(size as u64))?;
            }
        }
        Ok(())
    }
}

impl Debug for ClusterCollector {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterCollector").finish_non_exhaustive()
    }
}

impl Debug for ClusterMetrics {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterMetrics").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
