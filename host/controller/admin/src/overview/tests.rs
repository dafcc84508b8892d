#![allow(clippy::unwrap_used, reason = "tests")]

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use haptic_model::{Finding, FindingCode, Mode, ObjectRef, Reason, ReasonCode, Verdict};
use haptic_pipeline::{
    execute::{Phase, PipelineError},
    testing::compile,
};
use haptic_stages::{
    events::{Correlation, GateOutcome, GateVerdict},
    pod::{PodOutcome, PodReport},
    testing::{pod, pod_report, rejected_verdict, render, test_render, trigger},
};
use serde_json::Value;

use super::*;
use crate::Health;

fn overview(cluster: Option<ClusterInfo>) -> Overview {
    let overview = Overview::default();
    overview.init(ProcessInfo {
        identity: "standalone".into(),
        clock: WallClock::fixed(60),
        manifests: watch::Sender::default().subscribe(),
        plugins: watch::Sender::default().subscribe(),
        config_state: None,
    });
    let compiled = ActiveConfig::new(Arc::new(compile("global\n")));
    overview.set_active(IterationInfo {
        number: 1,
        compiled,
        cluster,
    });
    overview
}

fn document(overview: &Overview) -> Value {
    serde_json::to_value(overview.document(Health::default().healthz())).unwrap()
}

fn report(render: &Render, outcome: PodOutcome) -> PodReport {
    PodReport {
        verdict: Some(Verdict::Reload),
        mode: (outcome != PodOutcome::Failed).then_some(Mode::Reload),
        haproxy: Some("3.2.26".to_owned()),
        reasons: vec![Reason::new(ReasonCode::ProfileAdded, "profile `p1` is new")],
        error: (outcome == PodOutcome::Failed).then(|| "connection refused".to_owned()),
        apply: Duration::from_millis(3),
        ..pod_report("one", render.plan(), outcome)
    }
}

/// Records the events of one reconciliation that ends with `outcome`.
fn deployed(overview: &Overview, seq: u64, text: &str, outcome: PodOutcome, seconds: u64) {
    let clock = WallClock::fixed(seconds);
    let correlation = Correlation(seq);
    let render = render(seq, text);
    let reports: Arc<[PodReport]> = [report(&render, outcome)].into();
    overview.record_event(
        Event::TemplateRendered {
            correlation,
            render: render.clone(),
        },
        &clock,
    );
    overview.record_event(
        Event::DeploymentCompleted {
            correlation,
            render: render.clone(),
            reports: reports.clone(),
        },
        &clock,
    );
    let duration = Duration::from_micros(6_100);
    overview.record_event(
        Event::ReconciliationCompleted {
            correlation,
            duration,
            trigger: render.trigger.clone(),
            render,
            reports,
        },
        &clock,
    );
}

#[test]
fn reports_active_plan_and_reload_reason() {
    let overview = overview(None);
    let clock = WallClock::fixed(60);
    let pods = [pod("one"), pod("two")].into();
    overview.record_event(
        Event::HAProxyPodsDiscovered {
            correlation: Correlation(1),
            pods,
        },
        &clock,
    );
    deployed(&overview, 1, "a", PodOutcome::Serving, 60);
    deployed(&overview, 2, "a", PodOutcome::Serving, 120);
    let status = document(&overview);
    assert_eq!(status["leadership"]["role"], "standalone");
    assert_eq!(status["serving"]["plan"], render(1, "a").plan().to_string());
    assert_eq!(
        status["serving"]["since"], "1970-01-01T00:01:00Z",
        "the plan is the same"
    );
    let one = &status["pods"]["shown"][0];
    assert_eq!(
        (&one["name"], &one["outcome"], &one["haproxy"]),
        (&"one".into(), &"serving".into(), &"3.2.26".into())
    );
    assert_eq!(one["lastReload"]["reasons"][0], "profile `p1` is new");
    assert_eq!(
        status["pods"]["shown"][1]["outcome"],
        Value::Null,
        "the other pod has not reported"
    );
    let newest = &status["reconciliations"][0];
    assert_eq!(
        (&newest["correlation"], &newest["verdict"]),
        (&2.into(), &"reload".into())
    );
    assert_eq!(
        (&newest["milliseconds"], &newest["applyMilliseconds"]),
        (&6.1.into(), &3.0.into())
    );
    assert_eq!(status["resources"][0]["name"], "services");

    deployed(&overview, 3, "b", PodOutcome::Failed, 180);
    let status = document(&overview);
    assert_eq!(
        status["serving"]["plan"],
        render(1, "a").plan().to_string(),
        "a plan that no pod runs is not active"
    );
    assert_eq!(status["rendered"], render(3, "b").plan().to_string());
    assert_eq!(status["pods"]["shown"][0]["lastError"]["message"], "connection refused");
    assert_eq!(status["reconciliations"][0]["outcome"], "failed");
}

#[test]
fn render_error_persists_until_next_render() {
    let overview = overview(None);
    let clock = WallClock::fixed(60);
    let findings = vec![Finding::error(FindingCode::TemplateFailed, "undefined value").at("ingress", 7, 0)];
    let error = Arc::new(PipelineError {
        phase: Phase::Render,
        findings,
    });
    let failed = Event::ReconciliationFailed {
        correlation: Correlation(1),
        error,
        trigger: trigger(),
    };
    overview.record_event(failed, &clock);
    let status = document(&overview);
    assert_eq!(
        (
            &status["renderError"]["phase"],
            &status["renderError"]["findings"]["total"]
        ),
        (&"render".into(), &1.into())
    );
    assert_eq!(status["reconciliations"][0]["verdict"], "failed in phase render");
    deployed(&overview, 2, "a", PodOutcome::Serving, 61);
    assert_eq!(document(&overview)["renderError"], Value::Null);
}

#[test]
fn counts_all_objects_with_findings_and_truncates_list() {
    let overview = overview(None);
    let mut render = test_render(1, "a", trigger());
    for number in 0..5_000 {
        let object = ObjectRef::new("Ingress", "shop", &format!("web-{number:04}"));
        let finding = match number % 2 {
            0 => Finding::warning(FindingCode::UnresolvedReference, "a Service is missing"),
            _ => Finding::error(FindingCode::InvalidValue, "x".repeat(5_000)).hint("fix it"),
        };
        render
            .output
            .findings
            .push(finding.about(Some(object)).at("ingress", 7, 0));
    }
    let correlation = Correlation(1);
    overview.record_event(
        Event::TemplateRendered {
            correlation,
            render: Arc::new(render),
        },
        &WallClock::fixed(60),
    );
    let status = document(&overview);
    let objects = &status["objects"];
    assert_eq!(
        (&objects["errors"], &objects["warnings"]),
        (&2_500.into(), &2_500.into())
    );
    let shown = objects["shown"].as_array().unwrap();
    assert_eq!(shown.len(), 100);
    assert_eq!(shown[0]["name"], "Ingress shop/web-0001", "errors come first");
    assert_eq!(shown[0]["findings"][0]["nextStep"], "fix it");
    assert!(status.to_string().len() < 200_000, "{}", status.to_string().len());
}

#[test]
fn reports_gate_verdict_and_rejected_configuration() {
    let overview = overview(None);
    let clock = WallClock::fixed(60);
    let outcome = |verdict| {
        Arc::new(GateOutcome {
            seq: 1,
            plan: render(1, "a").plan(),
            verdict,
            passed_by: BTreeSet::new(),
            checked_by: vec!["3.2.26".to_owned()],
            duration: Duration::from_millis(20),
            quarantined: 0,
        })
    };
    let correlation = Correlation(1);
    let gate_completed = |verdict| Event::RenderGateCompleted {
        correlation,
        outcome: outcome(verdict),
        render: render(1, "a"),
    };
    overview.record_event(gate_completed(rejected_verdict()), &clock);
    let findings: Arc<[Finding]> = [Finding::error(FindingCode::ConfigInvalid, "no such snippet")].into();
    overview.record_event(
        Event::ConfigInvalid {
            correlation,
            name: "shop".into(),
            findings,
        },
        &clock,
    );
    let status = document(&overview);
    assert_eq!(status["check"]["verdict"], "refused");
    assert_eq!(
        status["objects"]["shown"][0]["findings"][0]["message"],
        "unknown keyword `bogus`"
    );
    assert_eq!(
        status["config"]["refused"]["findings"]["shown"][0]["message"],
        "no such snippet"
    );
    overview.record_event(gate_completed(GateVerdict::Passed), &clock);
    let name: Arc<str> = "shop".into();
    overview.record_event(
        Event::ConfigValidated {
            correlation,
            name,
            warnings: [].into(),
        },
        &clock,
    );
    let status = document(&overview);
    assert_eq!(
        (&status["objects"]["errors"], &status["config"]["refused"]),
        (&0.into(), &Value::Null)
    );
}

#[test]
fn reports_rejection_before_first_configuration_is_active() {
    let overview = Overview::default();
    assert_eq!(document(&overview)["leadership"]["role"], "starting");
    overview.init(ProcessInfo {
        identity: "standalone".into(),
        clock: WallClock::fixed(60),
        manifests: watch::Sender::default().subscribe(),
        plugins: watch::Sender::default().subscribe(),
        config_state: None,
    });
    overview.record_initial_rejection(&[Finding::error(
        FindingCode::ConfigInvalid,
        "no HAProxyTemplateConfig is there",
    )]);
    let status = document(&overview);
    assert_eq!(status["config"]["refused"]["since"], "1970-01-01T00:01:00Z");
    assert!(overview.explain(|_| ()).is_none(), "nothing is rendered");
    overview.set_active(IterationInfo {
        number: 1,
        compiled: ActiveConfig::new(Arc::new(compile("global\n"))),
        cluster: None,
    });
    assert_eq!(
        document(&overview)["config"]["refused"],
        Value::Null,
        "a configuration was accepted"
    );
    overview.clear_active(2);
    assert_eq!(
        document(&overview)["leadership"]["role"],
        "standalone",
        "a different iteration stopped"
    );
    overview.clear_active(1);
    assert_eq!(document(&overview)["leadership"]["role"], "starting");
}

#[test]
fn searches_deployed_render_not_failed_one() {
    let overview = overview(None);
    deployed(&overview, 1, "first\n", PodOutcome::Serving, 60);
    deployed(&overview, 2, "second\n", PodOutcome::Failed, 61);
    let found = |text: &str| overview.explain(|explainer| explainer.lines(text).total).unwrap();
    assert_eq!((found("first"), found("second")), (1, 0));
}

#[test]
fn reports_plan_as_active_only_while_a_pod_runs_it() {
    let overview = overview(None);
    let clock = WallClock::fixed(60);
    let discover = |pod| {
        overview.record_event(
            Event::HAProxyPodsDiscovered {
                correlation: Correlation(1),
                pods: [pod].into(),
            },
            &clock,
        );
    };
    discover(pod("one"));
    deployed(&overview, 1, "a", PodOutcome::Scheduled, 60);
    assert_eq!(
        document(&overview)["serving"],
        Value::Null,
        "the reload is only scheduled"
    );
    deployed(&overview, 1, "a", PodOutcome::Serving, 60);
    assert_eq!(document(&overview)["serving"]["pods"], 1);
    discover(haptic_stages::pod::Pod {
        uid: "replacement".into(),
        ..pod("one")
    });
    assert_eq!(
        document(&overview)["serving"],
        Value::Null,
        "the pod that ran it is gone"
    );
}
