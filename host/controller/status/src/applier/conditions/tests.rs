#![allow(clippy::unwrap_used, reason = "tests")]

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use haptic_api::ConditionStatus;
use haptic_model::FindingCode;
use haptic_pipeline::{clock::Timestamp, execute::PipelineError};
use haptic_stages::{
    events::{Correlation, Event, GateOutcome},
    testing::{pod, rejected_verdict, render, trigger},
};

use super::*;
use crate::{
    config_state::{ActiveGeneration, RejectedGeneration},
    fleet::{RejectedPod, RejectionKind},
};

fn status_and_reason(draft: &ConditionDraft) -> (ConditionStatus, &str) {
    (draft.status, draft.reason.as_str())
}

fn serving(generation: i64) -> ActiveGeneration {
    ActiveGeneration {
        generation,
        ..ActiveGeneration::default()
    }
}

#[test]
fn rejection_names_the_active_generation_the_validator_and_the_fix() {
    let finding = Finding::error(FindingCode::RefusedByValidator, "plugin `policy`: TLS 1.0 is allowed")
        .at("ssl.yaml", 7, 0)
        .hint("raise the minimum");
    let rejected = Some(RejectedGeneration {
        generation: 4,
        inputs: crate::config_inputs::ConfigInputs::default(),
        findings: Arc::new([finding]),
    });
    let draft = accepted(&ConfigState {
        active: Some(serving(3)),
        rejected,
        ..ConfigState::default()
    });
    assert_eq!(status_and_reason(&draft), (False, "ValidatorRefused"));
    assert_eq!(draft.generation, Some(4));
    for expected in [
        "generation 4 was rejected",
        "generation 3 stays active",
        "ssl.yaml:7",
        "`policy`",
        "raise the minimum",
    ] {
        assert!(draft.message.contains(expected), "{}", draft.message);
    }
    let draft = accepted(&ConfigState {
        active: Some(serving(4)),
        ..ConfigState::default()
    });
    assert_eq!(
        (status_and_reason(&draft), draft.generation),
        ((True, "Accepted"), Some(4))
    );
    let warnings: Arc<[Finding]> = Arc::new([Finding::warning(FindingCode::TemplateWarning, "old field")]);
    let config_state = ConfigState {
        active: Some(ActiveGeneration { warnings, ..serving(4) }),
        ..ConfigState::default()
    };
    assert_eq!(
        status_and_reason(&accepted(&config_state)),
        (True, "AcceptedWithWarnings")
    );
    assert_eq!(
        status_and_reason(&accepted(&ConfigState::default())),
        (ConditionStatus::Unknown, "Pending")
    );
}

#[test]
fn each_kind_of_rejection_has_its_own_reason() {
    let cases = [
        (FindingCode::RefusedByHAProxy, "HAProxyValidationFailed"),
        (FindingCode::RefusedByValidator, "ValidatorRefused"),
        (FindingCode::PluginFailed, "PluginFailed"),
        (FindingCode::TemplateFailed, "TemplateInvalid"),
        (FindingCode::ConfigInvalid, "ConfigInvalid"),
    ];
    for (code, reason) in cases {
        let warning = Finding::warning(FindingCode::TemplateWarning, "not this one");
        let findings = [warning, Finding::error(code, "this one")];
        assert_eq!(Reason::from_rejection(&findings).to_string(), reason);
    }
}

fn outcome(seq: u64, verdict: GateVerdict) -> Event {
    let outcome = GateOutcome {
        seq,
        plan: render(seq, "a").plan(),
        verdict,
        passed_by: BTreeSet::new(),
        checked_by: vec!["3.2.26".to_owned()],
        duration: Duration::ZERO,
        quarantined: 0,
    };
    Event::RenderGateCompleted {
        correlation: Correlation(seq),
        outcome: Arc::new(outcome),
        render: render(seq, "a"),
    }
}

#[tokio::test]
async fn next_pass_clears_a_haproxy_rejection_and_late_verdicts_are_ignored() {
    let mut inputs = StatusInputs::default();
    let mut after = |event| {
        inputs.apply_event(event, Timestamp(0));
        status_and_reason(&validated(&inputs, Gate::On, Some(1))).0
    };
    assert_eq!(after(outcome(2, rejected_verdict())), False);
    assert_eq!(
        after(outcome(1, GateVerdict::Passed)),
        False,
        "an older verdict is ignored"
    );
    assert_eq!(after(outcome(3, GateVerdict::Passed)), True);
    let error = PipelineError {
        phase: Phase::Render,
        findings: vec![Finding::error(FindingCode::TemplateFailed, "no")],
    };
    let failed = Event::ReconciliationFailed {
        correlation: Correlation(4),
        error: Arc::new(error),
        trigger: trigger(),
    };
    assert_eq!(after(failed), False);
    assert_eq!(
        after(Event::TemplateRendered {
            correlation: Correlation(5),
            render: render(5, "a")
        }),
        True
    );
    assert_eq!(
        status_and_reason(&validated(&inputs, Gate::Off, None)),
        (ConditionStatus::Unknown, "CheckDisabled")
    );
}

#[tokio::test]
async fn rejection_message_is_stable_when_the_rendered_line_moves() {
    let mut inputs = StatusInputs::default();
    let mut after = |seq, line| {
        let message = format!("HAProxy: unknown keyword (rendered as haproxy.cfg:{line})");
        let findings = vec![Finding::error(FindingCode::RefusedByHAProxy, message).at("ssl.yaml", 7, 0)];
        inputs.apply_event(outcome(seq, GateVerdict::Rejected { findings }), Timestamp(0));
        validated(&inputs, Gate::On, Some(1))
    };
    let first = after(1, 1234);
    assert!(
        first.message.contains("ssl.yaml:7: HAProxy: unknown keyword"),
        "{}",
        first.message
    );
    assert_eq!(first, after(2, 1240));
}

#[tokio::test]
async fn deployed_condition_names_the_out_of_sync_pod() {
    let mut inputs = StatusInputs::default();
    assert_eq!(deployed(&inputs, None).status, ConditionStatus::Unknown);
    inputs.apply_event(
        Event::TemplateRendered {
            correlation: Correlation(1),
            render: render(1, "a"),
        },
        Timestamp(0),
    );
    let found = |pods| Event::HAProxyPodsDiscovered {
        correlation: Correlation(1),
        pods,
    };
    inputs.apply_event(found([].into()), Timestamp(0));
    assert_eq!(status_and_reason(&deployed(&inputs, None)), (False, "NoPods"));
    inputs.apply_event(found([pod("a")].into()), Timestamp(0));
    let draft = deployed(&inputs, Some(3));
    assert_eq!(
        (status_and_reason(&draft), draft.generation),
        ((False, "Deploying"), Some(3))
    );
    assert!(draft.message.contains("pod a"), "{}", draft.message);
    assert_eq!(status_and_reason(&degraded(&inputs, None)), (False, "AllPodsAnswer"));
}

#[tokio::test]
async fn rejected_pod_is_reported_regardless_of_the_other_pods() {
    let mut inputs = StatusInputs::default();
    let newest = render(1, "a");
    let correlation = Correlation(1);
    inputs.apply_event(
        Event::TemplateRendered {
            correlation,
            render: newest.clone(),
        },
        Timestamp(0),
    );
    let reason = "its agent uses API version 0; run the same release of agent and controller";
    inputs.reject(
        [RejectedPod {
            kind: RejectionKind::Incompatible,
            name: "old".into(),
            reason: reason.into(),
        }]
        .into(),
    );
    for pods in [vec![], vec![pod("a")]] {
        inputs.apply_event(
            Event::HAProxyPodsDiscovered {
                correlation,
                pods: pods.into(),
            },
            Timestamp(0),
        );
        let draft = deployed(&inputs, None);
        assert_eq!(status_and_reason(&draft), (False, "PodRejected"));
        assert!(
            draft.message.contains("pod old") && draft.message.contains(reason),
            "{}",
            draft.message
        );
    }
}

/// Keeps the documented table of reasons in sync with the code.
#[test]
fn documentation_lists_exactly_the_condition_reasons() {
    let text = include_str!("../../../../../../docs/reference/conditions.md");
    let table_rows = |head: &str| -> BTreeSet<String> {
        let (_, table) = text.split_once(head).unwrap();
        let rows = table.lines().skip(2).take_while(|line| line.starts_with('|'));
        rows.filter_map(|row| Some(row.split('`').nth(1)?.to_owned())).collect()
    };
    let known: BTreeSet<String> = Reason::ALL.iter().map(ToString::to_string).collect();
    assert_eq!(table_rows("| Reason | Condition | Meaning | Action |"), known);
    let known: BTreeSet<String> = haptic_api::OutputReason::ALL.iter().map(ToString::to_string).collect();
    assert_eq!(table_rows("| HAProxyCfg reason | Condition | Meaning |"), known);
}

#[test]
fn pod_that_waits_for_its_certificate_is_no_failure() {
    let mut inputs = StatusInputs::default();
    let correlation = Correlation(1);
    let waiting = RejectedPod {
        name: "new".into(),
        reason: "it is waiting".into(),
        kind: RejectionKind::AwaitsCertificate,
    };

    let render = render(1, "a");
    inputs.apply_event(Event::TemplateRendered { correlation, render }, Timestamp(0));
    inputs.reject([waiting].into());
    let pods = [].into();
    inputs.apply_event(Event::HAProxyPodsDiscovered { correlation, pods }, Timestamp(0));

    let draft = deployed(&inputs, None);
    assert_eq!(status_and_reason(&draft), (False, "Deploying"));
    assert!(draft.message.contains("pod new"), "{}", draft.message);
    assert_eq!(degraded(&inputs, None).status, False);

    let entries = inputs.rollout.entries(&[].into());
    assert_eq!(entries[0].last_error, None);
}
