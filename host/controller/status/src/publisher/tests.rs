#![allow(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeMap;

use axum::http::StatusCode;
use haptic_kubernetes::testing::FakeApi;
use haptic_stages::{
    events::Correlation,
    pod::PodReport,
    testing::{pod, pod_report, render},
};

use super::*;

fn completed(render: &Arc<Render>, name: &str, outcome: PodOutcome) -> Event {
    let report = PodReport {
        error: (outcome == PodOutcome::Failed).then(|| "no route to host".to_owned()),
        ..pod_report(name, render.plan(), outcome)
    };
    Event::DeploymentCompleted {
        correlation: Correlation(1),
        render: render.clone(),
        reports: [report].into(),
    }
}

#[tokio::test]
async fn publishes_only_renders_that_a_pod_runs_and_never_goes_back() {
    let first = render(1, "a");
    let second = render(2, "b");
    let mut desired = DesiredState::default();
    let mut after = |event| {
        desired.apply_event(event, Timestamp(0));
        desired.render.as_ref().map(|render| render.seq)
    };
    assert_eq!(after(completed(&first, "a", PodOutcome::Failed)), None);
    assert_eq!(after(completed(&first, "a", PodOutcome::Scheduled)), None);
    assert_eq!(after(completed(&second, "a", PodOutcome::Serving)), Some(2));
    assert_eq!(after(completed(&first, "b", PodOutcome::Serving)), Some(2));
}

#[tokio::test]
async fn coalesced_deployment_events_keep_their_reports() {
    let render = render(1, "a");
    let bus = EventBus::new();
    let mut events = bus.subscribe("test", &[EventKind::DeploymentCompleted]);
    bus.start();
    bus.publish(completed(&render, "a", PodOutcome::Serving));
    bus.publish(completed(&render, "b", PodOutcome::Failed));
    bus.publish(completed(&render, "b", PodOutcome::Serving));
    let mut rollout = Rollout::default();
    rollout.discovered(&[pod("a"), pod("b")]);
    let Some(Event::DeploymentCompleted { reports, .. }) = events.next().await else {
        panic!("expected a DeploymentCompleted event")
    };
    rollout.completed(&render, &reports, Timestamp(0));
    let entries = rollout.entries(&BTreeMap::new());
    let plan = render.plan().to_string();
    assert!(
        entries
            .iter()
            .all(|entry| entry.applied_plan.as_ref() == Some(&plan) && entry.consecutive_errors == 0)
    );
    assert_eq!(entries.len(), 2);
}

#[tokio::test]
async fn deletes_unused_objects_even_if_the_status_write_fails() {
    let server = FakeApi::start().await;
    server.reject_writes(
        "/status",
        StatusCode::INTERNAL_SERVER_ERROR,
        "etcdserver: request is too large",
    );
    let settings = PublisherSettings::new(&Reporting::default(), Jitter::new(|| 0.5));
    let owner = ConfigOwner {
        namespace: "shop".into(),
        name: "main".into(),
        uid: "uid-1".into(),
    };
    let mut desired = DesiredState {
        owner: Some(owner),
        ..DesiredState::default()
    };
    desired.rollout.discovered(&[pod("a")]);
    let mut cache = None;
    for (seq, text) in [(1, "a"), (2, "b"), (3, "c")] {
        let render = render(seq, text);
        desired.apply_event(completed(&render, "a", PodOutcome::Serving), Timestamp(0));
        let result = publish_once(&server.api, &mut cache, &desired, &settings, Timestamp(0)).await;
        assert!(result.is_err_and(|error| error.is_too_large()));
        let published = server.list("/apis/haptic.rs/v1alpha1/namespaces/shop/haproxycfgs");
        assert_eq!(published.len(), 1);
        assert_eq!(published[0]["spec"]["plan"], render.plan().to_string());
    }
}

#[test]
fn publishing_takes_at_most_a_twentieth_of_the_time() {
    let settings = PublisherSettings::new(&Reporting::default(), Jitter::new(|| 0.5));
    let delay = |took| settings.delay_after(Duration::from_millis(took), 6_000_000);
    assert_eq!(delay(10), Duration::from_secs(1), "the minimum interval");
    assert_eq!(delay(500), Duration::from_secs(10));
    assert_eq!(delay(60_000), Duration::from_secs(30), "the maximum delay");
}

#[test]
fn a_slow_api_server_does_not_postpone_small_publications() {
    let settings = PublisherSettings::new(&Reporting::default(), Jitter::new(|| 0.5));
    let delay = |bytes| settings.delay_after(Duration::from_secs(2), bytes);
    assert_eq!(delay(0), Duration::from_secs(1), "nothing has been rendered yet");
    assert_eq!(delay(300_000), Duration::from_secs(3));
}
