#![allow(clippy::unwrap_used, reason = "tests")]

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use haptic_agent_api::AgentState;
use haptic_kubernetes::testing::FakeApi;
use haptic_model::{Digest, File, FileKind, FilePath, FileSet};
use haptic_pipeline::execute::{Phase, PipelineError};
use haptic_plugin_loader::create_fetcher;
use haptic_stages::{
    agent::{Agent as _, StateQuery},
    events::{Correlation, Event, GateOutcome, GateVerdict, Render},
    pod::PodOutcome,
    testing::{FakeAgent, pod, pod_report, rejected_verdict, render, trigger},
};
use haptic_status::config_state::ConfigOwner;
use serde_json::json;
use tokio::sync::watch;

use super::{
    head::{Head, Secrets},
    recovery::{Unavailable, agrees, read_files, read_modules},
    *,
};
use crate::{
    accepted::RetainedConfigWriter,
    archive::{Encoder, decode},
    cluster::{
        config::watch::ObservedConfig,
        term::{TermSettings, TermState},
    },
};

const SECRETS: &str = "/api/v1/namespaces/edge/secrets";
const ID: Correlation = Correlation(1);

/// A writer with the state of its term.
struct Leader {
    state: watch::Sender<TermState>,
    writer: Writer,
}

impl Leader {
    fn new(server: &FakeApi, epoch: u64) -> Self {
        let observed = Arc::new(ObservedConfig {
            owner: Some(owner()),
            ..ObservedConfig::default()
        });
        let state = watch::Sender::new(TermState::default());
        let config_writer = RetainedConfigWriter::new(create_fetcher(tempfile::tempdir().unwrap().path()).unwrap());
        let writer = Writer::new(
            server.api.clone(),
            watch::channel(Some(observed)).1,
            state.subscribe(),
            config_writer,
            Arc::default(),
        );
        state.send_modify(|state| {
            state.settings = Arc::new(TermSettings {
                lease: "leader".to_owned(),
                ..TermSettings::default()
            });
            state.apply_event(&Event::BecameLeader { correlation: ID, epoch });
        });
        Self { state, writer }
    }

    fn take(&self, event: Event) {
        self.state.send_modify(|state| state.apply_event(&event));
    }

    /// Deploys the render and writes its checkpoint without the usual interval.
    async fn retain(&mut self, render: &Arc<Render>) {
        self.take(scheduled(render));
        self.take(completed(render, PodOutcome::Serving));
        self.writer.flush().await;
    }
}

fn owner() -> ConfigOwner {
    ConfigOwner {
        namespace: "edge".into(),
        name: "shop".into(),
        uid: "uid-1".into(),
    }
}

async fn head(server: &FakeApi) -> Head {
    Secrets::new(&server.api, &owner()).head().await.unwrap().head
}

async fn restore(server: &FakeApi) -> Result<Arc<FileSet>, Unavailable> {
    read_files(
        &Secrets::new(&server.api, &owner()),
        &owner(),
        head(server).await.current().unwrap(),
    )
    .await
}

fn scheduled(render: &Arc<Render>) -> Event {
    Event::DeploymentScheduled {
        correlation: ID,
        render: render.clone(),
        pods: [pod("one")].into(),
    }
}

fn completed(render: &Arc<Render>, outcome: PodOutcome) -> Event {
    let reports = [pod_report("one", render.plan(), outcome)].into();
    Event::DeploymentCompleted {
        correlation: ID,
        render: render.clone(),
        reports,
    }
}

fn checked(render: &Arc<Render>, verdict: GateVerdict) -> Event {
    let outcome = GateOutcome {
        seq: render.seq,
        plan: render.plan(),
        verdict,
        passed_by: BTreeSet::new(),
        checked_by: Vec::new(),
        duration: Duration::ZERO,
        quarantined: 0,
    };
    Event::RenderGateCompleted {
        correlation: ID,
        outcome: Arc::new(outcome),
        render: render.clone(),
    }
}

/// Returns a render with a certificate of `bytes` bytes that do not compress.
fn with_certificate(seq: u64, text: &str, bytes: usize) -> Arc<Render> {
    let content: Vec<u8> = (0..bytes / 32)
        .flat_map(|block| *Digest::compute(&block.to_le_bytes()).as_bytes())
        .collect();
    let mut render = (*render(seq, text)).clone();
    let path = FilePath::new("ssl/site.pem").unwrap();
    Arc::make_mut(&mut render.output.rendered.files).insert(path.clone(), File::new(path, FileKind::Cert, content));
    Arc::new(render)
}

#[test]
fn archive_round_trips_and_truncation_is_an_error() {
    let mut files = with_certificate(1, "global\n", 1_200_000).output.rendered.files.clone();
    let map = File::new(FilePath::new("maps/keys.map").unwrap(), FileKind::Map, "key value\n");
    Arc::make_mut(&mut files).insert(map.path.clone(), File { sensitive: true, ..map });
    let parts = Encoder::default().encode(&files);
    assert_eq!(parts.len(), 3, "two for the certificate, one for the rest");
    let archive: Vec<u8> = parts.iter().flat_map(|part| part.content.clone()).collect();
    assert!(decode(&archive).unwrap() == *files, "the decoded files differ");
    assert!(decode(&archive[..archive.len() - 1]).is_err());
}

#[tokio::test]
async fn retains_the_modules_that_checks_use() {
    let server = FakeApi::start().await;
    let used = Digest::compute(b"used");
    let unused = Digest::compute(b"unused");
    let plugin = json!({
        "name": "gate", "module": used, "config": "{}", "memory_bytes": 1, "body_bytes": 0,
        "grants": { "clock": false, "random": false, "urls": [] }, "accepts_partial_body": false,
    });
    let check = json!({
        "tenant": "shop", "owner": "Ingress/web", "kind": { "plugin": plugin }, "settings": {}, "secrets": {},
        "timeout_ms": 1, "on_failure": "deny",
    });
    let file = File::new(
        FilePath::new("general/request-checks/1.json").unwrap(),
        FileKind::General,
        check.to_string(),
    );
    let mut checked = (*render(1, "a")).clone();
    Arc::make_mut(&mut checked.output.rendered.files).insert(file.path.clone(), file);
    checked.output.rendered.modules = Arc::new(
        [(used, "used"), (unused, "unused")]
            .map(|(digest, wasm)| (digest, haptic_model::ModuleCode::uncompiled(wasm)))
            .into(),
    );
    let checked = Arc::new(checked);
    Leader::new(&server, 1).retain(&checked).await;

    assert_eq!(restore(&server).await.unwrap(), checked.output.rendered.files);
    let secrets = Secrets::new(&server.api, &owner());
    let head = head(&server).await;
    let modules = read_modules(&secrets, &owner(), head.current().unwrap()).await.unwrap();
    assert_eq!(modules.keys().collect::<Vec<_>>(), [&used]);
}

#[tokio::test]
async fn only_the_newest_acknowledged_plan_is_eligible() {
    let server = FakeApi::start().await;
    let mut leader = Leader::new(&server, 1);
    let first = render(1, "a");
    let second = render(2, "b");
    leader.retain(&first).await;
    assert_eq!(restore(&server).await.unwrap(), first.output.rendered.files);

    for event in [
        scheduled(&second),
        completed(&second, PodOutcome::Scheduled),
        completed(&second, PodOutcome::Failed),
    ] {
        leader.take(event);
        leader.writer.flush().await;
        assert_eq!(head(&server).await.current(), None);
    }
    leader.retain(&second).await;
    assert_eq!(restore(&server).await.unwrap(), second.output.rendered.files);
}

#[tokio::test]
async fn plan_rejected_by_the_gate_does_not_supersede_the_checkpoint() {
    let server = FakeApi::start().await;
    let mut leader = Leader::new(&server, 1);
    let good = render(1, "a");
    let bad = render(2, "b");
    leader.retain(&good).await;
    leader.retain(&bad).await;
    leader.take(checked(&bad, rejected_verdict()));
    leader.take(completed(&good, PodOutcome::Serving));
    leader.writer.flush().await;
    assert_eq!(restore(&server).await.unwrap(), good.output.rendered.files);
}

#[tokio::test]
async fn burst_of_changes_costs_one_write_and_checkpoint_skips_unchanged_certificates() {
    let server = FakeApi::start().await;
    let mut leader = Leader::new(&server, 1);
    leader.retain(&with_certificate(1, "a", 64)).await;
    let before = server.writes("");
    for seq in 2..50 {
        leader.take(scheduled(&with_certificate(seq, &seq.to_string(), 64)));
        leader.writer.sync().await.unwrap();
    }
    assert_eq!(server.writes("") - before, 1);
    leader.retain(&with_certificate(50, "b", 64)).await;
    assert_eq!(
        (server.writes("shop-retained-0"), server.writes("shop-retained-1")),
        (1, 2)
    );

    leader.retain(&render(51, "no certificate")).await;
    let leftover = Secrets::new(&server.api, &owner()).part(1).await.unwrap();
    assert_eq!(leftover, Some(Vec::new()), "an unused part is emptied");
}

#[tokio::test]
async fn damaged_part_is_reported_and_the_next_drift_check_repairs_it() {
    let server = FakeApi::start().await;
    let mut leader = Leader::new(&server, 1);
    leader.retain(&render(1, "a")).await;
    server.put(
        &format!("{SECRETS}/shop-retained-0"),
        &json!({ "data": { "part.v1.zst": "AAAA" } }),
    );
    assert!(matches!(restore(&server).await, Err(Unavailable::Damaged(name)) if name == "shop-retained-0"));
    leader.take(Event::DriftPreventionTriggered { correlation: ID });
    leader.writer.flush().await;
    assert!(restore(&server).await.is_ok());

    let recreated = ConfigOwner {
        uid: "uid-2".into(),
        ..owner()
    };
    assert_eq!(
        Secrets::new(&server.api, &recreated).head().await.unwrap().head,
        Head::default()
    );
}

#[tokio::test]
async fn lower_epoch_overwrites_a_higher_one_only_if_it_is_the_leases_epoch() {
    let server = FakeApi::start().await;
    let old = render(1, "old");
    let new = render(1, "new");
    Leader::new(&server, 5).retain(&new).await;
    for (lease_epoch, expected) in [("5", &new), ("1", &old)] {
        let lease = json!({ "metadata": { "annotations": { haptic_kubernetes::FENCING_EPOCH: lease_epoch } } });
        server.put("/apis/coordination.k8s.io/v1/namespaces/edge/leases/leader", &lease);
        Leader::new(&server, 1).retain(&old).await;
        assert_eq!(head(&server).await.current().unwrap().plan, expected.plan());
    }
}

#[test]
fn recovery_is_needed_only_until_a_render_of_the_term_passes() {
    let error = Arc::new(PipelineError {
        phase: Phase::Render,
        findings: Vec::new(),
    });
    let failed = Event::ReconciliationFailed {
        correlation: ID,
        error,
        trigger: trigger(),
    };
    for failure in [failed, checked(&render(1, "a"), rejected_verdict())] {
        let mut state = TermState::default();
        state.apply_event(&failure);
        assert!(state.render_error.is_some());
        state.apply_event(&checked(&render(2, "b"), GateVerdict::Passed));
        state.apply_event(&failure);
        assert_eq!(
            state.render_error, None,
            "the scheduler gives new pods the render that passed"
        );
    }
}

#[tokio::test]
async fn pod_agrees_if_it_is_new_or_runs_exactly_the_retained_plan() {
    let plan = render(1, "a").plan();
    let other = Some(render(2, "b").plan());
    let new = FakeAgent::new().state(StateQuery::Recorded).await.unwrap();
    let runs = AgentState {
        applied_plan: Some(plan),
        running_plan: Some(plan),
        ..new.clone()
    };
    assert!(agrees(&new, plan) && agrees(&runs, plan));
    for state in [
        AgentState {
            applied_plan: other,
            running_plan: other,
            ..new.clone()
        },
        AgentState {
            running_plan: other,
            ..runs.clone()
        },
        AgentState {
            reload_pending: true,
            ..runs.clone()
        },
        AgentState {
            lkg_plan: other,
            ..new.clone()
        },
        AgentState { api_version: 2, ..new },
    ] {
        assert!(!agrees(&state, plan), "{state:?}");
    }
}
