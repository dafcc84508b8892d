#![allow(clippy::unwrap_used, reason = "tests")]

use std::time::Duration;

use haptic_model::{Mode, Reason, ReasonCode, Verdict};

use crate::{
    events::{Cause, Trigger},
    pod::{PodOutcome, PodReport},
    telemetry::commentator::{is_irrelevant_change, line},
    testing::{change, pod_report, test_render},
};

#[tokio::test]
async fn summarizes_change_and_timing_in_one_line() {
    let change = change("services", "web");
    let mut render = test_render(
        1,
        "a",
        Trigger::new(Cause::Resource(change), tokio::time::Instant::now()),
    );
    render.output.timing.render = Duration::from_micros(1_200);
    let report = report(&render, Mode::Runtime, 2);
    let text = line(Duration::from_micros(6_100), &render, &render.trigger, &[report]);
    assert_eq!(
        text,
        "reconciled: Service shop/web changed → runtime (2 ops) in 6.1 ms (render 1.2, check async, apply 2.4), 0 findings"
    );
}

#[tokio::test]
async fn summary_includes_reload_reason_and_pod_error() {
    let render = test_render(1, "a", crate::testing::trigger());
    let mut reload = report(&render, Mode::Reload, 0);
    reload
        .reasons
        .push(Reason::new(ReasonCode::ProfileAdded, "profile `p1` is new"));
    let text = line(Duration::from_millis(40), &render, &render.trigger, &[reload.clone()]);
    assert!(
        text.contains("→ reload because profile `p1` is new in 40.0 ms"),
        "{text}"
    );
    reload.outcome = PodOutcome::Failed;
    reload.error = Some("connection refused".to_owned());
    let text = line(Duration::from_millis(40), &render, &render.trigger, &[reload]);
    assert!(
        text.contains("→ failed") && text.ends_with("pod local: connection refused"),
        "{text}"
    );
}

#[tokio::test]
async fn only_a_change_of_objects_that_changes_no_pod_is_irrelevant() {
    let now = tokio::time::Instant::now();
    let object = Trigger::new(Cause::Resource(change("services", "other")), now);
    let leadership = Trigger::new(Cause::Leadership { epoch: 1 }, now);
    let render = test_render(1, "a", object.clone());
    let noop = [report(&render, Mode::Noop, 0)];
    let mixed = [report(&render, Mode::Noop, 0), report(&render, Mode::Runtime, 1)];

    assert!(is_irrelevant_change(&object, &noop));
    assert!(!is_irrelevant_change(&object, &mixed));
    assert!(!is_irrelevant_change(&leadership, &noop));
}

fn report(render: &crate::events::Render, mode: Mode, ops_run: usize) -> PodReport {
    PodReport {
        verdict: Some(Verdict::Runtime),
        mode: Some(mode),
        ops_run,
        apply: Duration::from_micros(2_400),
        ..pod_report("local", render.plan(), PodOutcome::Serving)
    }
}
