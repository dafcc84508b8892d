#![allow(clippy::unwrap_used, reason = "tests")]

use std::{sync::Arc, time::Duration};

use haptic_model::{Finding, FindingCode, MinorVersion, Mode, ObjectRef, Reason, ReasonCode, Verdict};
use haptic_pipeline::{
    clock::WallClock,
    execute::{Phase, PipelineError},
};
use prometheus_client::{encoding::text, registry::Registry};

use crate::{
    bus::{BusTotals, EventBus},
    events::{Event, Render},
    pod::{Endpoint, Pod, PodOutcome, PodReport},
    telemetry::metrics::{Metrics, MetricsObserver},
    testing::{pod_report, test_render, trigger},
};

struct Fixture {
    bus: Arc<EventBus>,
    registry: Registry,
    metrics: Metrics,
}

impl Fixture {
    fn new() -> Self {
        let mut registry = Registry::default();
        let metrics = Metrics::register(&mut registry);
        metrics.set_leader(true);
        let totals = BusTotals::default();
        registry.register_collector(Box::new(totals.clone()));
        Self {
            bus: EventBus::with_totals(&totals),
            registry,
            metrics,
        }
    }

    /// Publishes these events and returns the encoded metrics.
    async fn after(&self, events: impl IntoIterator<Item = Event>) -> String {
        let observer = MetricsObserver::new(&self.bus, self.metrics.clone(), WallClock::fixed(1_800_000_000));
        self.bus.start();
        events.into_iter().for_each(|event| self.bus.publish(event));
        self.bus.close();
        observer.run().await;
        self.text()
    }

    fn text(&self) -> String {
        let mut encoded = String::new();
        text::encode(&mut encoded, &self.registry).unwrap();
        encoded
    }
}

fn pods(names: &[&str]) -> Event {
    let pod = |name: &&str| Pod {
        name: (*name).into(),
        uid: (*name).into(),
        endpoint: Endpoint::Unix("/run/agent.sock".into()),
        haproxy: Some(MinorVersion::new(3, 4)),
    };
    let correlation = crate::events::Correlation(1);
    Event::HAProxyPodsDiscovered {
        correlation,
        pods: names.iter().map(pod).collect(),
    }
}

fn report(render: &Render, pod: &str, outcome: PodOutcome, mode: Mode) -> PodReport {
    PodReport {
        verdict: Some(Verdict::Reload),
        mode: Some(mode),
        reasons: vec![
            Reason::new(ReasonCode::Note, "seen"),
            Reason::new(ReasonCode::ProfileAdded, "new"),
        ],
        diff: Duration::from_millis(1),
        apply: Duration::from_millis(20),
        ..pod_report(pod, render.plan(), outcome)
    }
}

fn deployed(render: &Arc<Render>, reports: Vec<PodReport>) -> Event {
    Event::DeploymentCompleted {
        correlation: render.correlation,
        render: render.clone(),
        reports: reports.into(),
    }
}

fn rendered(render: &Arc<Render>) -> Event {
    Event::TemplateRendered {
        correlation: render.correlation,
        render: render.clone(),
    }
}

fn assert_line(text: &str, line: &str) {
    assert!(text.lines().any(|found| found == line), "no line `{line}` in:\n{text}");
}

#[tokio::test]
async fn fleet_converges_when_all_pods_run_latest_render() {
    let fixture = Fixture::new();
    let render = Arc::new(test_render(1, "a", trigger()));
    let serving = |pod| report(&render, pod, PodOutcome::Serving, Mode::Runtime);
    let text = fixture
        .after([
            pods(&["one", "two"]),
            rendered(&render),
            deployed(
                &render,
                vec![
                    serving("one"),
                    report(&render, "two", PodOutcome::Failed, Mode::Rejected),
                ],
            ),
            deployed(
                &render,
                vec![report(&render, "two", PodOutcome::Failed, Mode::Rejected)],
            ),
        ])
        .await;
    assert_line(&text, "haptic_haproxy_fleet_size 2");
    assert_line(&text, "haptic_haproxy_fleet_converged 1");
    assert_line(&text, "haptic_deployment_consecutive_failures 2");
    assert_line(&text, "haptic_deployment_errors_total{pod=\"two\"} 2");
    assert_line(&text, "haptic_last_full_sync_timestamp_seconds 0");
    assert_line(&text, "haptic_deployment_total 2");

    let fixture = Fixture::new();
    let text = fixture
        .after([
            pods(&["one"]),
            rendered(&render),
            deployed(&render, vec![serving("one")]),
        ])
        .await;
    assert_line(&text, "haptic_haproxy_fleet_converged 1");
    assert_line(&text, "haptic_last_full_sync_timestamp_seconds 1800000000");
    // A follower does not report the state of the fleet.
    fixture.metrics.set_leader(false);
    assert_line(&fixture.text(), "haptic_haproxy_fleet_converged 0");
}

#[tokio::test]
async fn removes_series_of_deleted_pods() {
    let fixture = Fixture::new();
    let render = Arc::new(test_render(1, "a", trigger()));
    let failed = report(&render, "two", PodOutcome::Failed, Mode::Rejected);
    let text = fixture
        .after([
            pods(&["one", "two"]),
            rendered(&render),
            deployed(&render, vec![failed]),
            pods(&["one"]),
        ])
        .await;
    assert!(!text.contains("pod=\"two\""), "{text}");
    assert_line(&text, "haptic_haproxy_fleet_size 1");
}

#[tokio::test]
async fn counts_reload_by_cause_and_ignores_notes() {
    let fixture = Fixture::new();
    let render = Arc::new(test_render(1, "a", trigger()));
    let text = fixture
        .after([
            pods(&["one"]),
            deployed(&render, vec![report(&render, "one", PodOutcome::Serving, Mode::Reload)]),
        ])
        .await;
    assert_line(&text, "haptic_haproxy_reloads_total{reason=\"profile_added\"} 1");
    assert_line(&text, "haptic_haproxy_reloads_total{reason=\"note\"} 0");
    assert_line(&text, "haptic_deploy_apply_total{pod=\"one\",mode=\"reload\"} 1");
}

#[tokio::test]
async fn counts_object_with_two_errors_once() {
    let fixture = Fixture::new();
    let mut render = test_render(1, "a", trigger());
    let object = ObjectRef {
        kind: "Ingress".into(),
        namespace: "shop".into(),
        name: "web".into(),
    };
    let error = |message: &str| Finding::error(FindingCode::InvalidValue, message).about(Some(object.clone()));
    render.output.findings = vec![
        error("one"),
        error("two"),
        Finding::warning(FindingCode::RouteConflict, "three"),
    ];
    let text = fixture.after([rendered(&Arc::new(render))]).await;
    assert_line(&text, "haptic_rejected_watched_inputs 1");
    assert_line(&text, "haptic_findings{code=\"InvalidValue\"} 2");
    assert_line(&text, "haptic_findings{code=\"RouteConflict\"} 1");
    assert_line(&text, "haptic_renders_in_flight 0");
}

#[tokio::test]
async fn counts_the_violations_of_the_newest_render_by_rule_and_namespace() {
    let violation = |name: &str, finding: Finding| Finding {
        rule: Some("login".into()),
        ..finding.about(Some(ObjectRef {
            kind: "Ingress".into(),
            namespace: "shop".into(),
            name: name.into(),
        }))
    };
    let tolerated = Finding {
        detail: Some(haptic_model::detail::TOLERATED.into()),
        ..Finding::warning(FindingCode::RefusedByValidator, "open")
    };
    let mut first = test_render(1, "a", trigger());
    first.output.findings = vec![
        violation("old", tolerated.clone()),
        violation("older", tolerated),
        violation("new", Finding::error(FindingCode::RefusedByValidator, "open")),
    ];

    let text = Fixture::new().after([rendered(&Arc::new(first))]).await;
    let series = "haptic_rule_violations{rule=\"login\",namespace=\"shop\",outcome=";
    assert_line(&text, &format!("{series}\"tolerated\"}} 2"));
    assert_line(&text, &format!("{series}\"skipped\"}} 1"));
}

#[tokio::test]
async fn counts_failures_by_phase_and_condition_reason() {
    let fixture = Fixture::new();
    let correlation = fixture.bus.correlate();
    let findings = vec![Finding::error(FindingCode::TemplateFailed, "no")];
    let error = PipelineError {
        phase: Phase::Auxiliary,
        findings: findings.clone(),
    };
    let text = fixture
        .after([
            Event::ReconciliationStarted { correlation },
            Event::ReconciliationFailed {
                correlation,
                error: Arc::new(error),
                trigger: trigger(),
            },
            Event::ConfigInvalid {
                correlation,
                name: "shop".into(),
                findings: findings.into(),
            },
        ])
        .await;
    assert_line(&text, "haptic_reconciliation_errors_total{phase=\"auxiliary\"} 1");
    assert_line(&text, "haptic_config_rejected_total{reason=\"TemplateInvalid\"} 1");
    assert_line(&text, "haptic_config_validation_total{result=\"rejected\"} 1");
    assert_line(
        &text,
        "haptic_events_published_total{event=\"ReconciliationFailedEvent\"} 1",
    );
    assert_line(&text, "haptic_events_dropped_critical_total 0");
}

#[test]
fn initializes_all_known_series() {
    let text = Fixture::new().text();
    for line in [
        "haptic_reconciliation_errors_total{phase=\"render\"} 0",
        "haptic_render_total{cache_state=\"replay\"} 0",
        "haptic_haproxy_reloads_total{reason=\"no_baseline\"} 0",
        "haptic_haproxy_checks_total{verdict=\"refused\"} 0",
        "haptic_config_rejected_total{reason=\"HAProxyValidationFailed\"} 0",
        "haptic_limit{name=\"mailbox_events\"} 4096",
    ] {
        assert_line(&text, line);
    }
}
