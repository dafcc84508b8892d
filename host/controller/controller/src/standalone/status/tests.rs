#![allow(clippy::unwrap_used, reason = "tests")]

use std::{collections::BTreeSet, path::Path, sync::Arc, time::Duration};

use haptic_model::{Finding, FindingCode, Mode, ObjectRef, Verdict};
use haptic_pipeline::{clock::WallClock, compiled::ActiveConfig, testing::compile};
use haptic_stages::{
    bus::EventBus,
    events::{Correlation, Event, GateOutcome, Render},
    pod::{PodOutcome, PodReport},
    testing::{pod_report, rejected_verdict, render},
};
use haptic_status::manifests::ManifestFindings;
use tokio::sync::watch;

use crate::standalone::status::StatusApplier;

#[tokio::test]
async fn writes_status_files_with_findings_and_error_timestamps() {
    let directory = tempfile::tempdir().unwrap();
    let bus = EventBus::new();
    let manifests = watch::Sender::<ManifestFindings>::default();
    let compiled = ActiveConfig::new(Arc::new(compile("global\n")));
    let applier = StatusApplier::new(
        &bus,
        compiled,
        manifests.subscribe(),
        watch::Sender::default().subscribe(),
        WallClock::fixed(0),
        directory.path().to_owned(),
    );
    let running = tokio::spawn(applier.run());
    bus.start();
    let render = render(1, "a");
    let correlation = Correlation(1);
    let finding = Finding::error(FindingCode::InvalidManifest, "not valid YAML")
        .about(Some(ObjectRef::new("Ingress", "shop", "web")))
        .at("shop.yaml", 7, 0)
        .hint("close the bracket");
    manifests.send_replace(ManifestFindings {
        manifests: vec![finding],
        own: Vec::new(),
    });
    bus.publish(Event::TemplateRendered {
        correlation,
        render: render.clone(),
    });
    let outcome = GateOutcome {
        seq: 1,
        plan: render.plan(),
        verdict: rejected_verdict(),
        passed_by: BTreeSet::new(),
        checked_by: vec!["3.2.26".to_owned()],
        duration: Duration::ZERO,
        quarantined: 0,
    };
    bus.publish(Event::RenderGateCompleted {
        correlation,
        outcome: Arc::new(outcome),
        render: render.clone(),
    });
    let report = PodReport {
        verdict: Some(Verdict::Reload),
        mode: Some(Mode::Reload),
        error: Some("unknown keyword".to_owned()),
        ..pod_report("local", render.plan(), PodOutcome::Failed)
    };
    bus.publish(Event::DeploymentCompleted {
        correlation,
        render,
        reports: [report].into(),
    });
    bus.close();
    running.await.unwrap();

    let config = read(directory.path(), "config.yaml").await;
    assert!(config.contains("reason: HAProxyValidationFailed"), "{config}");
    assert!(config.contains("observedPlan"), "{config}");
    let objects = read(directory.path(), "objects.yaml").await;
    for expected_text in ["Ingress shop/web", "shop.yaml:7", "close the bracket"] {
        assert!(objects.contains(expected_text), "{objects}");
    }
    let pods = read(directory.path(), "pods.yaml").await;
    for expected_text in [
        "local:",
        "outcome: failed",
        "unknown keyword",
        "firstSeen: 1970-01-01T00:00:00Z",
    ] {
        assert!(pods.contains(expected_text), "{pods}");
    }
    assert_eq!(read(directory.path(), "plugins.yaml").await.trim(), "[]");
}

#[tokio::test]
async fn deployed_is_true_only_when_pod_runs_newest_render() {
    let old = render(1, "a");
    let newest = render(2, "b");
    let partial = Arc::new(Render {
        deferred: vec!["shop".into()],
        ..Render::clone(&newest)
    });
    for (newest, reported, expected) in [
        (&newest, None, ["False", "Deploying"]),
        (&newest, Some((&old, PodOutcome::Serving)), ["False", "Deploying"]),
        (
            &newest,
            Some((&newest, PodOutcome::Failed)),
            ["False", "DeploymentFailed"],
        ),
        (
            &newest,
            Some((&newest, PodOutcome::Scheduled)),
            ["False", "ReloadScheduled"],
        ),
        (&newest, Some((&newest, PodOutcome::Serving)), ["True", "AllPodsServe"]),
        (&partial, Some((&partial, PodOutcome::Serving)), ["Unknown", "Pending"]),
        (
            &partial,
            Some((&partial, PodOutcome::Failed)),
            ["False", "DeploymentFailed"],
        ),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let bus = EventBus::new();
        let correlation = Correlation(1);
        let applier = StatusApplier::new(
            &bus,
            ActiveConfig::new(Arc::new(compile("global\n"))),
            watch::Sender::default().subscribe(),
            watch::Sender::default().subscribe(),
            WallClock::fixed(0),
            directory.path().to_owned(),
        );
        bus.start();
        bus.publish(Event::TemplateRendered {
            correlation,
            render: newest.clone(),
        });
        if let Some((render, outcome)) = reported {
            let reports = [pod_report("local", render.plan(), outcome)].into();
            bus.publish(Event::DeploymentCompleted {
                correlation,
                render: render.clone(),
                reports,
            });
        }
        bus.close();
        applier.run().await;
        let config: serde_json::Value = serde_norway::from_str(&read(directory.path(), "config.yaml").await).unwrap();
        assert_eq!(config["accepted"]["status"], "True");
        assert_eq!([&config["deployed"]["status"], &config["deployed"]["reason"]], expected);
        assert_eq!(config["observedPlan"].is_null(), !newest.deferred.is_empty());
    }
}

async fn read(directory: &Path, name: &str) -> String {
    tokio::fs::read_to_string(directory.join(name)).await.unwrap()
}
