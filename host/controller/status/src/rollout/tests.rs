#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_model::{Mode, Reason, ReasonCode};
use haptic_stages::testing::{pod, pod_report, render};

use super::*;

fn report(name: &str, plan: PlanId, outcome: PodOutcome) -> PodReport {
    PodReport {
        mode: (outcome != PodOutcome::Failed).then_some(Mode::Reload),
        reasons: vec![Reason {
            code: ReasonCode::SectionChanged,
            message: "section global changed".to_owned(),
        }],
        error: (outcome == PodOutcome::Failed).then(|| "no route to host".to_owned()),
        ..pod_report(name, plan, outcome)
    }
}

#[test]
fn render_is_rolled_out_only_when_every_pod_runs_it() {
    let old = render(1, "old").plan();
    let new = render(2, "new").plan();
    let mut rollout = Rollout::default();
    assert_eq!(rollout.plan_state(new), RolloutState::Unknown);
    rollout.discovered(&[]);
    assert_eq!(rollout.plan_state(new), RolloutState::NoPods);
    rollout.discovered(&[pod("a"), pod("b")]);
    rollout.reported(&report("a", new, PodOutcome::Serving), Timestamp(1));
    rollout.reported(&report("b", old, PodOutcome::Serving), Timestamp(1));
    assert_eq!(
        rollout.plan_state(new),
        RolloutState::OutOfSync(vec![OutOfSyncPod {
            pod: "b".into(),
            reason: OutOfSyncReason::NoReport
        }])
    );
    rollout.reported(&report("b", new, PodOutcome::Scheduled), Timestamp(1));
    assert_eq!(
        rollout.plan_state(new),
        RolloutState::OutOfSync(vec![OutOfSyncPod {
            pod: "b".into(),
            reason: OutOfSyncReason::Scheduled
        }])
    );
    rollout.reported(&report("b", new, PodOutcome::Failed), Timestamp(1));
    let reason = OutOfSyncReason::Failed("no route to host".to_owned());
    assert_eq!(
        rollout.plan_state(new),
        RolloutState::OutOfSync(vec![OutOfSyncPod {
            pod: "b".into(),
            reason
        }])
    );
    rollout.discovered(&[pod("a")]);
    assert_eq!(rollout.plan_state(new), RolloutState::InSync { pods: 1 });
}

#[test]
fn rejected_pod_is_out_of_sync_and_keeps_its_previous_plan() {
    let old = render(1, "old").plan();
    let new = render(2, "new").plan();
    let reason = "its agent is old";
    let mut rollout = Rollout::default();
    assert!(
        rollout.reject(
            [RejectedPod {
                kind: RejectionKind::Incompatible,
                name: "b".into(),
                reason: reason.into()
            }]
            .into()
        )
    );
    let out_of_sync = RolloutState::OutOfSync(vec![OutOfSyncPod {
        pod: "b".into(),
        reason: OutOfSyncReason::Rejected(reason.into()),
    }]);
    assert_eq!(
        rollout.plan_state(new),
        out_of_sync,
        "even before discovery has reported"
    );
    rollout.discovered(&[]);
    assert_eq!(rollout.plan_state(new), out_of_sync, "a rejected pod counts as a pod");
    rollout.discovered(&[pod("a")]);
    rollout.reported(&report("a", new, PodOutcome::Serving), Timestamp(1));
    assert_eq!(rollout.plan_state(new), out_of_sync);
    let before = PodDeploymentStatus {
        applied_plan: Some(old.to_string()),
        ..PodDeploymentStatus::default()
    };
    let entry = rollout.entries(&BTreeMap::from([("b".to_owned(), before)])).remove(1);
    assert_eq!(
        (entry.pod_name.as_str(), entry.applied_plan),
        ("b", Some(old.to_string()))
    );
    assert_eq!(
        (entry.last_error.as_deref(), entry.consecutive_errors),
        (Some(reason), 1)
    );
    // Admitting the pod takes two updates, and this is the first.
    rollout.discovered(&[pod("a"), pod("b")]);
    assert_eq!(rollout.entries(&BTreeMap::new()).len(), 2);
    assert_eq!(
        rollout.plan_state(new),
        RolloutState::OutOfSync(vec![OutOfSyncPod {
            pod: "b".into(),
            reason: OutOfSyncReason::NoReport
        }])
    );
}

#[test]
fn failure_keeps_the_last_success_and_its_first_seen_time() {
    let old = render(1, "old").plan();
    let new = render(2, "new").plan();
    let mut rollout = Rollout::default();
    rollout.discovered(&[pod("a")]);
    rollout.reported(&report("a", old, PodOutcome::Serving), Timestamp(1));
    rollout.reported(&report("a", new, PodOutcome::Failed), Timestamp(2));
    rollout.reported(&report("a", new, PodOutcome::Failed), Timestamp(3));
    let entry = rollout.entries(&BTreeMap::new()).remove(0);
    assert_eq!(entry.applied_plan, Some(old.to_string()));
    assert_eq!(entry.deployed_at.as_deref(), Some("1970-01-01T00:00:01Z"));
    assert_eq!((entry.mode.as_deref(), entry.consecutive_errors), (Some("reload"), 2));
    assert_eq!(entry.reload_reasons, ["section global changed"]);
    assert_eq!(entry.last_error.as_deref(), Some("no route to host"));
    assert_eq!(entry.last_error_first_seen_at.as_deref(), Some("1970-01-01T00:00:02Z"));

    rollout.reported(&report("a", new, PodOutcome::Serving), Timestamp(4));
    let entry = rollout.entries(&BTreeMap::new()).remove(0);
    assert_eq!(
        (
            entry.last_error,
            entry.last_error_first_seen_at,
            entry.consecutive_errors
        ),
        (None, None, 0)
    );
    assert_eq!(entry.applied_plan, Some(new.to_string()));
}

#[test]
fn keeps_the_previous_leaders_entry_until_the_pod_reports() {
    let plan = render(1, "old").plan();
    let before = PodDeploymentStatus {
        pod_name: "a".to_owned(),
        applied_plan: Some(plan.to_string()),
        deployed_at: Some("2020-01-01T00:00:00Z".to_owned()),
        last_error: Some("no route to host".to_owned()),
        last_error_first_seen_at: Some("2021-01-01T00:00:00Z".to_owned()),
        consecutive_errors: 7,
        ..PodDeploymentStatus::default()
    };
    let known = BTreeMap::from([("a".to_owned(), before.clone()), ("gone".to_owned(), before.clone())]);
    let mut rollout = Rollout::default();
    rollout.discovered(&[pod("a")]);
    assert_eq!(rollout.entries(&known), std::slice::from_ref(&before));
    rollout.reported(&report("a", plan, PodOutcome::Failed), Timestamp(9));
    let failing = rollout.entries(&known).remove(0);
    assert_eq!(failing.last_error_first_seen_at, before.last_error_first_seen_at);
    assert_eq!(
        (failing.applied_plan, failing.consecutive_errors),
        (before.applied_plan.clone(), 1)
    );
    rollout.reported(&report("a", plan, PodOutcome::Serving), Timestamp(10));
    assert_eq!(rollout.entries(&known).remove(0).deployed_at, before.deployed_at);
}

#[test]
fn report_before_discovery_is_kept_but_hidden() {
    let plan = render(1, "a").plan();
    let mut rollout = Rollout::default();
    rollout.discovered(&[]);
    rollout.reported(&report("a", plan, PodOutcome::Serving), Timestamp(1));
    assert_eq!(rollout.plan_state(plan), RolloutState::NoPods);
    rollout.discovered(&[pod("a")]);
    assert_eq!(rollout.plan_state(plan), RolloutState::InSync { pods: 1 });
}

#[test]
fn distinguishes_failing_pods_from_pods_that_never_responded() {
    let plan = render(1, "a").plan();
    let mut rollout = Rollout::default();
    rollout.discovered(&[pod("a"), pod("b")]);
    rollout.reported(&report("a", plan, PodOutcome::Serving), Timestamp(1));
    for _ in 0..2 {
        rollout.reported(&report("a", plan, PodOutcome::Failed), Timestamp(1));
        rollout.reported(&report("b", plan, PodOutcome::Failed), Timestamp(1));
    }
    assert_eq!(rollout.failing_pods(), []);
    rollout.reported(&report("a", plan, PodOutcome::Failed), Timestamp(1));
    rollout.reported(&report("b", plan, PodOutcome::Failed), Timestamp(1));
    let answered: Vec<_> = rollout
        .failing_pods()
        .into_iter()
        .map(|pod| (pod.pod.to_string(), pod.has_responded))
        .collect();
    assert_eq!(answered, [("a".to_owned(), true), ("b".to_owned(), false)]);
}

/// Returns a fleet in which all pods have run the first render, and only `working` run the second.
fn partly_deployed(pods: &[&str], working: &[&str]) -> (Rollout, PlanId) {
    let mut rollout = Rollout::default();
    rollout.discovered(&pods.iter().map(|name| pod(name)).collect::<Vec<_>>());
    for (render, names) in [(render(1, "old"), pods), (render(2, "new"), working)] {
        let reports: Vec<_> = names
            .iter()
            .map(|name| report(name, render.plan(), PodOutcome::Serving))
            .collect();
        rollout.completed(&render, &reports, Timestamp(1));
    }
    (rollout, render(2, "new").plan())
}

#[tokio::test(start_paused = true)]
async fn a_silent_pod_stops_delaying_statuses_and_then_leaves_the_service() {
    let (mut rollout, plan) = partly_deployed(&["a", "b"], &["a"]);
    assert!(!rollout.is_run_by_reachable_pods(plan));
    tokio::time::sleep_until(rollout.next_deadline().unwrap()).await;
    assert!(rollout.is_run_by_reachable_pods(plan) && rollout.out_of_date(&[].into()).is_empty());
    assert!(
        matches!(rollout.plan_state(plan), RolloutState::OutOfSync(_)),
        "the status still names it"
    );
    tokio::time::sleep_until(rollout.next_deadline().unwrap()).await;
    let marked = rollout.out_of_date(&[].into());
    assert_eq!(marked, ["b".into()].into());

    let mut alone = rollout.clone();
    alone.discovered(&[pod("b")]);
    assert!(alone.out_of_date(&marked).is_empty(), "the last pod must serve");
    rollout.reported(&report("b", plan, PodOutcome::Serving), Timestamp(2));
    assert!(rollout.out_of_date(&marked).is_empty());
}

#[tokio::test(start_paused = true)]
async fn at_most_half_of_the_pods_leave_the_service() {
    for (working, leaving) in [(&[][..], 0), (&["a"], 1), (&["a", "b"], 2), (&["a", "b", "c", "d"], 0)] {
        let (rollout, _) = partly_deployed(&["a", "b", "c", "d"], working);
        tokio::time::advance(std::time::Duration::from_mins(5)).await;
        assert_eq!(rollout.out_of_date(&[].into()).len(), leaving, "{working:?}");
    }
}
