#![allow(clippy::unwrap_used, reason = "tests")]

use std::time::Duration;

use haptic_model::FindingCode;
use haptic_stages::{
    events::Correlation,
    pod::PodOutcome,
    testing::{pod, pod_report, rejected_verdict, render},
};

use super::*;
use crate::fleet::RejectionKind;

fn completed(render: &Arc<Render>, pods: &[(&str, PodOutcome)]) -> Event {
    let report = |(name, outcome): &(&str, PodOutcome)| pod_report(name, render.plan(), *outcome);
    let reports = pods.iter().map(report).collect();
    Event::DeploymentCompleted {
        correlation: Correlation(1),
        render: render.clone(),
        reports,
    }
}

#[tokio::test]
async fn settled_render_is_the_newest_that_every_pod_acknowledged() {
    let first = render(1, "a");
    let second = render(2, "b");
    let mut inputs = StatusInputs::default();
    let mut settled = |events: Vec<Event>| {
        for event in events {
            inputs.apply_event(event, Timestamp(0));
        }
        inputs.settled.as_ref().map(|render| render.seq)
    };
    let rendered = |render: &Arc<Render>| Event::TemplateRendered {
        correlation: Correlation(1),
        render: render.clone(),
    };
    let found = |names: &[&str]| Event::HAProxyPodsDiscovered {
        correlation: Correlation(1),
        pods: names.iter().map(|name| pod(name)).collect(),
    };
    let serving = PodOutcome::Serving;
    assert_eq!(
        settled(vec![
            found(&["a", "b"]),
            rendered(&first),
            completed(&first, &[("a", serving)])
        ]),
        None
    );
    assert_eq!(settled(vec![completed(&first, &[("b", PodOutcome::Scheduled)])]), None);
    assert_eq!(settled(vec![completed(&first, &[("b", serving)])]), Some(1));
    assert_eq!(
        settled(vec![rendered(&second), completed(&second, &[("a", serving)])]),
        Some(1)
    );
    // The pod that had not applied it is deleted.
    assert_eq!(settled(vec![found(&["a"])]), Some(2));
}

#[tokio::test]
async fn no_render_settles_while_a_pod_is_rejected() {
    let first = render(1, "a");
    let correlation = Correlation(1);
    let mut inputs = StatusInputs::default();
    inputs.reject(
        [RejectedPod {
            kind: RejectionKind::Incompatible,
            name: "old".into(),
            reason: "its agent is old".into(),
        }]
        .into(),
    );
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
    inputs.apply_event(completed(&first, &[("a", PodOutcome::Serving)]), Timestamp(0));
    assert!(inputs.settled.is_none());
    // Deleting the rejected pod is enough to settle the render.
    inputs.reject([].into());
    assert!(inputs.settled.is_some());
}

#[tokio::test]
async fn findings_contain_only_current_problems() {
    let mut inputs = StatusInputs::default();
    let broken = Arc::new({
        let mut render = haptic_stages::testing::test_render(1, "a", haptic_stages::testing::trigger());
        render.output.findings = vec![Finding::error(FindingCode::InvalidValue, "no such port")];
        render
    });
    let gate_completed = |seq, verdict| {
        let passed_by = std::collections::BTreeSet::new();
        let checked_by = Vec::new();
        let plan = render(seq, "a").plan();
        let duration = Duration::ZERO;
        let outcome = Arc::new(GateOutcome {
            seq,
            plan,
            verdict,
            passed_by,
            checked_by,
            duration,
            quarantined: 0,
        });
        Event::RenderGateCompleted {
            correlation: Correlation(1),
            outcome,
            render: render(seq, "a"),
        }
    };
    let correlation = Correlation(1);
    inputs.apply_event(
        Event::TemplateRendered {
            correlation,
            render: broken,
        },
        Timestamp(0),
    );
    inputs.apply_event(gate_completed(1, rejected_verdict()), Timestamp(0));
    let codes: Vec<_> = inputs.findings().map(|finding| finding.code).collect();
    assert_eq!(codes, [FindingCode::InvalidValue, FindingCode::RefusedByHAProxy]);
    inputs.apply_event(
        Event::TemplateRendered {
            correlation,
            render: render(2, "b"),
        },
        Timestamp(0),
    );
    inputs.apply_event(gate_completed(2, GateVerdict::Passed), Timestamp(0));
    assert_eq!(inputs.findings().count(), 0);
}

#[tokio::test]
async fn nothing_counts_as_deployed_without_a_pod() {
    let first = render(1, "a");
    let correlation = Correlation(1);
    let mut inputs = StatusInputs::default();
    let mut is_deployed_after = |event| {
        inputs.apply_event(event, Timestamp(0));
        inputs.settled.is_some() && !inputs.is_unserved
    };
    let found = |names: &[&str]| Event::HAProxyPodsDiscovered {
        correlation,
        pods: names.iter().map(|name| pod(name)).collect(),
    };
    assert!(!is_deployed_after(found(&[])));
    assert!(!is_deployed_after(Event::TemplateRendered {
        correlation,
        render: first.clone()
    }));
    for name in ["first", "replacement"] {
        assert!(!is_deployed_after(found(&[name])));
        assert!(is_deployed_after(completed(&first, &[(name, PodOutcome::Serving)])));
        assert!(!is_deployed_after(found(&[])));
    }
}
