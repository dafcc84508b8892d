#![allow(clippy::unwrap_used, reason = "tests")]

use std::{sync::Arc, time::Duration};

use haptic_model::{Finding, FindingCode};
use haptic_pipeline::{compiled::ActiveConfig, testing::compile};
use haptic_stages::{
    bus::EventBus,
    events::{Event, EventKind},
    telemetry::metrics::Metrics,
};
use haptic_status::config_state::{ActiveGeneration, ConfigState, RejectedGeneration};
use prometheus_client::{encoding::text, registry::Registry};
use tokio::{sync::watch, time::advance};

use crate::cluster::metrics::{ClusterMetrics, ReinitResult};

struct Fixture {
    registry: Registry,
    metrics: ClusterMetrics,
    config_state: watch::Sender<Arc<ConfigState>>,
}

impl Fixture {
    fn new() -> Self {
        let mut registry = Registry::default();
        let config_state: watch::Sender<Arc<ConfigState>> = watch::Sender::default();
        let stages = Metrics::register(&mut registry);
        let metrics = ClusterMetrics::register(&mut registry, stages, config_state.subscribe());
        Self {
            registry,
            metrics,
            config_state,
        }
    }

    fn assert_line(&self, line: &str) {
        let mut encoded = String::new();
        text::encode(&mut encoded, &self.registry).unwrap();
        assert!(
            encoded.lines().any(|found| found == line),
            "no line `{line}` in:\n{encoded}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn counts_terms_and_accumulates_time_as_leader() {
    let fixture = Fixture::new();
    fixture.assert_line("haptic_leader_election_is_leader 0");
    fixture.assert_line("haptic_leader_election_time_as_leader_seconds_total 0.0");
    fixture.metrics.leading(7);
    advance(Duration::from_secs(3)).await;
    // A higher epoch within a term does not count as a new term.
    fixture.metrics.leading(8);
    fixture.assert_line("haptic_leader_election_is_leader 1");
    fixture.assert_line("haptic_leader_election_time_as_leader_seconds_total 3.0");
    fixture.metrics.stop_leading();
    advance(Duration::from_secs(100)).await;
    fixture.metrics.leading(9);
    advance(Duration::from_secs(1)).await;
    fixture.metrics.stop_leading();
    fixture.metrics.stop_leading();
    fixture.assert_line("haptic_leader_election_is_leader 0");
    fixture.assert_line("haptic_leader_election_transitions_total 2");
    fixture.assert_line("haptic_leader_election_time_as_leader_seconds_total 4.0");
    fixture.assert_line("haptic_leader_election_epoch 9");
}

#[test]
fn config_metric_mirrors_the_accepted_condition() {
    let fixture = Fixture::new();
    fixture.assert_line("haptic_config_validated{status=\"Unknown\",reason=\"Pending\"} 1");
    let serving = Some(ActiveGeneration {
        generation: 1,
        ..ActiveGeneration::default()
    });
    fixture.config_state.send_replace(Arc::new(ConfigState {
        active: serving,
        ..ConfigState::default()
    }));
    fixture.assert_line("haptic_config_validated{status=\"True\",reason=\"Accepted\"} 1");
    let findings = [Finding::error(FindingCode::RefusedByHAProxy, "unknown keyword")].into();
    let rejected = Some(RejectedGeneration {
        generation: 2,
        inputs: haptic_status::config_inputs::ConfigInputs::default(),
        findings,
    });
    fixture
        .config_state
        .send_modify(|config_state| Arc::make_mut(config_state).rejected = rejected);
    fixture.assert_line("haptic_config_validated{status=\"False\",reason=\"HAProxyValidationFailed\"} 1");
}

#[test]
fn counts_the_objects_of_the_active_iteration() {
    let fixture = Fixture::new();
    fixture
        .metrics
        .set_active(2, ActiveConfig::new(Arc::new(compile("global\n"))));
    fixture.assert_line("haptic_resource_count{type=\"services\"} 0");
    fixture.assert_line("haptic_resource_bytes{type=\"services\"} 0");
    // An iteration that stops late does not clear its successor's metrics.
    fixture.metrics.withdraw(1);
    fixture.assert_line("haptic_resource_count{type=\"services\"} 0");
    fixture.metrics.withdraw(2);
    fixture.assert_line("# TYPE haptic_resource_count gauge");
    fixture.assert_line("# TYPE haptic_resource_bytes gauge");
    fixture.metrics.reinitialized(ReinitResult::Cancelled);
    fixture.assert_line("haptic_controller_reinitializations_total{result=\"given_up\"} 1");
}

#[tokio::test]
async fn sums_queues_across_iterations_and_keeps_counters_after_they_stop() {
    let fixture = Fixture::new();
    let [first, second] = [(); 2].map(|()| EventBus::with_totals(&fixture.metrics.buses));
    let kinds = [EventKind::IndexSynchronized];
    let waiting = [&first, &second].map(|bus| {
        bus.start();
        let subscription = bus.subscribe("Reconciler", &kinds);
        bus.publish(Event::IndexSynchronized {
            correlation: bus.correlate(),
        });
        subscription
    });
    fixture.assert_line("haptic_component_mailbox_depth{component=\"Reconciler\"} 2");
    fixture.assert_line("haptic_event_subscribers 2");
    drop(waiting);
    second.close();
    drop(second);
    fixture.assert_line("haptic_event_subscribers 1");
    fixture.assert_line("haptic_events_published_total{event=\"IndexSynchronizedEvent\"} 2");
}
