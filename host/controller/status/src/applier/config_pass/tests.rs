#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_api::ConfigReason;
use haptic_kubernetes::{ClusterAccess, Limits, connect};
use haptic_pipeline::{clock::Timestamp, testing::compile};
use haptic_stages::{
    events::{Correlation, Event, Render},
    pod::{PodOutcome, PodReport},
    testing::{pod, pod_report, render},
};

use super::*;

/// Returns a client that never sends a request.
async fn api() -> Api {
    let access = ClusterAccess::Plain {
        url: "http://127.0.0.1:1".to_owned(),
    };
    Api::new(
        connect(&access, Duration::from_secs(1)).await.unwrap(),
        Limits::default(),
    )
}

fn deployed(drafts: &[ConditionDraft]) -> Option<&str> {
    let kind = ConfigConditionType::Deployed.to_string();
    drafts
        .iter()
        .find(|draft| draft.kind == kind)
        .map(|draft| draft.reason.as_str())
}

fn completed(render: &Arc<Render>, pods: &[&str], outcome: PodOutcome) -> Event {
    let report = |pod: &&str| PodReport {
        error: Some("no route to host".to_owned()),
        ..pod_report(pod, render.plan(), outcome)
    };
    let reports = pods.iter().map(report).collect();
    Event::DeploymentCompleted {
        correlation: Correlation(1),
        render: render.clone(),
        reports,
    }
}

fn written(drafts: Vec<ConditionDraft>) -> LastWritten {
    LastWritten {
        uid: "".into(),
        drafts,
        progress: Progress::Current,
        rollout: None,
        resync_count: 0,
    }
}

#[tokio::test(start_paused = true)]
async fn timely_rollout_is_not_reported_but_a_failure_is_reported_at_once() {
    let grace = Duration::from_secs(2);
    let compiled = ActiveConfig::new(Arc::new(compile("global\n")));
    let mut pass = ConfigPass::new(api().await, compiled, OwnWrites::default(), WallClock::fixed(0), grace);
    let mut inputs = StatusInputs::default();
    let first = render(1, "a");
    let correlation = Correlation(1);
    inputs.apply_event(
        Event::HAProxyPodsDiscovered {
            correlation,
            pods: [pod("a")].into(),
        },
        Timestamp(0),
    );
    inputs.apply_event(
        Event::TemplateRendered {
            correlation,
            render: first.clone(),
        },
        Timestamp(0),
    );
    let (drafts, recheck_after) = pass.drafts(&inputs);
    assert_eq!((deployed(&drafts), recheck_after), (None, Some(grace)));
    let completed = |outcome| completed(&first, &["a"], outcome);
    inputs.apply_event(completed(PodOutcome::Serving), Timestamp(0));
    let (drafts, recheck_after) = pass.drafts(&inputs);
    assert_eq!((deployed(&drafts), recheck_after), (Some("AllPodsServe"), None));
    pass.last_written = Some(written(drafts));

    inputs.apply_event(
        Event::TemplateRendered {
            correlation,
            render: render(2, "b"),
        },
        Timestamp(0),
    );
    assert_eq!(deployed(&pass.drafts(&inputs).0), Some("AllPodsServe"));
    tokio::time::advance(grace).await;
    assert_eq!(
        deployed(&pass.drafts(&inputs).0),
        Some(ConfigReason::Deploying.to_string().as_str())
    );

    inputs.apply_event(
        Event::TemplateRendered {
            correlation,
            render: render(3, "c"),
        },
        Timestamp(0),
    );
    inputs.apply_event(completed(PodOutcome::Failed), Timestamp(0));
    let (drafts, recheck_after) = pass.drafts(&inputs);
    assert_eq!((deployed(&drafts), recheck_after), (Some("DeploymentFailed"), None));
}

#[tokio::test(start_paused = true)]
async fn reports_a_lagging_pod_under_continuous_change_but_not_pods_that_keep_up() {
    let grace = Duration::from_secs(3);
    let compiled = ActiveConfig::new(Arc::new(compile("global\n")));
    let mut pass = ConfigPass::new(api().await, compiled, OwnWrites::default(), WallClock::fixed(0), grace);
    let mut inputs = StatusInputs::default();
    let correlation = Correlation(1);
    let mut newest = render(1, "1");
    inputs.apply_event(
        Event::HAProxyPodsDiscovered {
            correlation,
            pods: [pod("a"), pod("b")].into(),
        },
        Timestamp(0),
    );
    inputs.apply_event(
        Event::TemplateRendered {
            correlation,
            render: newest.clone(),
        },
        Timestamp(0),
    );
    inputs.apply_event(completed(&newest, &["a", "b"], PodOutcome::Serving), Timestamp(0));
    let (drafts, _) = pass.drafts(&inputs);
    pass.last_written = Some(written(drafts));
    let mut reasons = Vec::new();
    for second in 1..10 {
        tokio::time::advance(Duration::from_secs(1)).await;
        // Each render arrives before the previous one is deployed, and pod b eventually stops keeping up.
        let next = render(second + 1, &format!("{}", second + 1));
        inputs.apply_event(
            Event::TemplateRendered {
                correlation,
                render: next.clone(),
            },
            Timestamp(0),
        );
        let pods: &[&str] = if second < 6 { &["a", "b"] } else { &["a"] };
        inputs.apply_event(completed(&newest, pods, PodOutcome::Serving), Timestamp(0));
        newest = next;
        reasons.push(deployed(&pass.drafts(&inputs).0).map(str::to_owned).unwrap());
    }
    assert!(
        reasons[..5].iter().all(|reason| reason == "AllPodsServe"),
        "{reasons:?}"
    );
    assert!(reasons[7..].iter().all(|reason| reason == "Deploying"), "{reasons:?}");
}
