#![allow(clippy::unwrap_used, reason = "tests")]

mod rejections;
mod transfers;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use haptic_agent_api::{ApplyMode, FailedCheck, RequestEngine, WorkerAudit};
use haptic_config::Pacing;
use haptic_haproxy::engine::SCRIPT_PATH;
use haptic_model::{Digest, File, FileKind, FilePath, FileRecord, MapEntry, MinorVersion, Op, Plan};
use tokio::{task::JoinHandle, time::Instant};

use crate::{
    bus::{EventBus, Subscription},
    deployer::{Deployer, DeployerError},
    events::{Correlation, Event, EventKind, GateOutcome, GateVerdict, Render},
    pod::{PodOutcome, PodReport},
    testing::{FakeAgent, Fault, next, pod, render, with_note},
};

struct Fixture {
    bus: Arc<EventBus>,
    completed: Subscription,
    failed: Subscription,
    agent: FakeAgent,
    deployer: JoinHandle<Result<(), DeployerError>>,
}

#[tokio::test(start_paused = true)]
async fn first_apply_sends_full_set_and_later_ones_name_baseline() {
    let mut fixture = Fixture::new();
    let first = render(1, "a");
    let second = render(2, "b");
    fixture.schedule(&first);
    assert_eq!(fixture.report().await.outcome, PodOutcome::Serving);
    fixture.schedule(&second);
    fixture.report().await;
    let applies = fixture.agent.applies();
    assert_eq!((applies[0].mode, applies[0].expected_plan), (ApplyMode::Reload, None));
    assert_eq!(applies[0].parts.len(), 1, "the agent lacks one file");
    assert_eq!(
        (applies[1].expected_plan, applies[1].token.render_seq),
        (Some(first.plan()), 2)
    );
}

#[tokio::test(start_paused = true)]
async fn every_apply_carries_reload_interval() {
    let mut fixture = Fixture::new();
    for (seq, seconds) in [(1, 2), (2, 7)] {
        let pacing = Pacing {
            reload_interval: Duration::from_secs(seconds),
            ..Pacing::default()
        };
        let render = Render {
            pacing,
            ..Render::clone(&render(seq, &seq.to_string()))
        };
        fixture.schedule(&Arc::new(render));
        fixture.report().await;
    }
    let intervals: Vec<_> = fixture
        .agent
        .applies()
        .iter()
        .map(|apply| apply.reload_interval_ms)
        .collect();
    assert_eq!(intervals, [Some(2_000), Some(7_000)]);
}

#[tokio::test(start_paused = true)]
async fn checks_are_reported_while_they_fail() {
    let mut fixture = Fixture::new();
    let mut checked = Render::clone(&render(1, "a"));
    let file = File::new(
        FilePath::new("general/request-checks/1.json").unwrap(),
        FileKind::General,
        "{}",
    );
    Arc::make_mut(&mut checked.output.rendered.files).insert(file.path.clone(), file);

    let tenant = "shop".to_owned();
    let owner = "Ingress/web".to_owned();
    fixture.agent.modify_state(|state| {
        let check = FailedCheck {
            id: "1".to_owned(),
            tenant,
            owner,
            error: "trap".to_owned(),
            ..FailedCheck::default()
        };
        state.failed_checks.push(check);
    });

    fixture.schedule(&Arc::new(checked));
    let report = fixture.report().await;
    assert_eq!(report.outcome, PodOutcome::Serving);
    assert_eq!(
        report.failed_checks[0].object.as_ref().unwrap().to_string(),
        "Ingress shop/web"
    );
    fixture.agent.modify_state(|state| state.failed_checks.clear());
    assert_eq!(fixture.report().await.failed_checks, []);
}

#[tokio::test(start_paused = true)]
async fn files_that_need_the_request_engine_reach_only_an_agent_that_has_it() {
    let mut fixture = Fixture::new();
    let mut needing = Render::clone(&render(1, "a"));
    let file = File::new(FilePath::new(SCRIPT_PATH).unwrap(), FileKind::General, "");
    Arc::make_mut(&mut needing.output.rendered.files).insert(file.path.clone(), file);
    let needing = Arc::new(needing);
    for probed in [
        None,
        Some(RequestEngine::Interface(2)),
        Some(RequestEngine::Error("no Lua".into())),
    ] {
        fixture.agent.modify_state(|state| state.request_engine = probed);
        fixture.schedule(&needing);
        assert_eq!(fixture.report().await.outcome, PodOutcome::Failed);
        assert_eq!(fixture.agent.applies(), []);
    }
    fixture.schedule(&render(2, "b"));
    assert_eq!(fixture.report().await.outcome, PodOutcome::Serving);
}

#[tokio::test(start_paused = true)]
async fn skips_unchanged_plan() {
    let mut fixture = Fixture::new();
    fixture.schedule(&render(1, "a"));
    fixture.report().await;
    fixture.schedule(&render(2, "a"));
    assert_eq!(fixture.report().await.outcome, PodOutcome::Serving);
    assert_eq!(fixture.agent.applies().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn new_leader_writes_epoch_for_unchanged_plan() {
    let mut fixture = Fixture::new();
    fixture.schedule(&render(1, "a"));
    fixture.report().await;
    fixture.bus.close();
    fixture.deployer.await.unwrap().unwrap();
    let mut successor = Fixture::with_agent(fixture.agent, 4);
    for seq in [2, 3] {
        successor.schedule(&render(seq, "a"));
        assert_eq!(successor.report().await.outcome, PodOutcome::Serving);
    }
    let applies = successor.agent.applies();
    assert_eq!(
        (applies.len(), applies[1].mode, applies[1].token.leader_epoch),
        (2, ApplyMode::Auto, 4)
    );
}

#[tokio::test(start_paused = true)]
async fn rereads_state_after_lost_response() {
    let mut fixture = Fixture::new();
    fixture.agent.fail_next(Fault::LoseResponse);
    fixture.schedule(&render(1, "a"));
    assert_eq!(fixture.report().await.outcome, PodOutcome::Failed);
    let Event::InstanceDeploymentFailed { report, .. } = next(&mut fixture.failed).await else {
        panic!()
    };
    assert!(
        report.error.as_ref().unwrap().contains("connection refused"),
        "{:?}",
        report.error
    );
    // The retry finds the plan applied. Its document is missing, so the pod is reloaded to be safe.
    let retried = fixture.report().await;
    assert_eq!(retried.outcome, PodOutcome::Serving);
}

#[tokio::test(start_paused = true)]
async fn redeploys_after_pod_falls_back() {
    let mut fixture = Fixture::new();
    let first = render(1, "a");
    let second = render(2, "b");
    for one in [&first, &second] {
        fixture.schedule(one);
        fixture.report().await;
    }
    fixture.agent.fall_back(first.plan());
    let lost = fixture.report().await;
    assert_eq!(
        (lost.outcome, lost.running_plan),
        (PodOutcome::Failed, Some(first.plan()))
    );
    let again = fixture.report().await;
    assert_eq!(
        (again.outcome, again.applied_plan),
        (PodOutcome::Serving, Some(second.plan()))
    );
}

#[tokio::test(start_paused = true)]
async fn retries_with_exponential_backoff() {
    let mut fixture = Fixture::new();
    for _ in 0..3 {
        fixture.agent.fail_next(Fault::Unreachable);
    }
    let started = Instant::now();
    fixture.schedule(&render(1, "a"));
    for _ in 0..3 {
        assert_eq!(fixture.report().await.outcome, PodOutcome::Failed);
    }
    assert_eq!(fixture.report().await.outcome, PodOutcome::Serving);
    assert_eq!(started.elapsed(), Duration::from_millis(250 + 500 + 1_000));
}

#[tokio::test(start_paused = true)]
async fn diffs_again_after_concurrent_apply() {
    let mut fixture = Fixture::new();
    fixture.schedule(&render(1, "a"));
    fixture.report().await;
    let foreign = haptic_model::PlanId(Digest::compute(b"foreign"));
    fixture.agent.fail_next(Fault::ConcurrentApply(foreign));
    fixture.schedule(&render(2, "b"));
    assert_eq!(fixture.report().await.outcome, PodOutcome::Serving);
    let applies = fixture.agent.applies();
    assert_eq!(applies.last().unwrap().expected_plan, Some(foreign));
    assert_eq!(
        applies.last().unwrap().mode,
        ApplyMode::Reload,
        "the foreign plan has no document"
    );
}

#[tokio::test(start_paused = true)]
async fn sends_files_the_agent_reports_missing() {
    let mut fixture = Fixture::new();
    fixture.schedule(&render(1, "a"));
    fixture.report().await;
    fixture.agent.fail_next(Fault::LoseFiles);
    fixture.schedule(&render(2, "b"));
    assert_eq!(fixture.report().await.outcome, PodOutcome::Serving);
}

#[tokio::test(start_paused = true)]
async fn steps_down_for_newer_leader() {
    let fixture = Fixture::new();
    fixture.agent.fail_next(Fault::NewerLeader);
    fixture.schedule(&render(1, "a"));
    let ended = fixture.deployer.await.unwrap();
    assert!(matches!(ended, Err(DeployerError::Fenced { .. })), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn rejected_reload_reports_haproxy_output_and_backs_off() {
    let mut fixture = Fixture::new();
    fixture
        .agent
        .fail_next(Fault::RejectReload("[ALERT] unknown keyword 'bogus'"));
    fixture.schedule(&render(1, "a"));
    let report = fixture.report().await;
    assert_eq!(
        (report.outcome, report.error.as_deref()),
        (PodOutcome::Failed, Some("[ALERT] unknown keyword 'bogus'"))
    );
    let started = Instant::now();
    assert_eq!(fixture.report().await.outcome, PodOutcome::Serving);
    assert_eq!(started.elapsed(), Duration::from_secs(5));
}

#[tokio::test(start_paused = true)]
async fn redacts_password_in_haproxy_output() {
    let mut fixture = Fixture::new();
    fixture.agent.fail_next(Fault::RejectReload(
        "unmatched quote:\n  user ann insecure-password \"hunter2\n      ^",
    ));
    fixture.schedule(&render(1, "a"));
    let error = fixture.report().await.error.unwrap();
    assert_eq!(error, "unmatched quote:\n  user ann insecure-password ***\n      ^");
}

#[tokio::test(start_paused = true)]
async fn reports_scheduled_reload_again_on_completion() {
    let mut fixture = Fixture::new();
    fixture.agent.fail_next(Fault::Schedule);
    fixture.schedule(&render(1, "a"));
    assert_eq!(fixture.report().await.outcome, PodOutcome::Scheduled);
    fixture.agent.reload_now();
    assert_eq!(fixture.report().await.outcome, PodOutcome::Serving);
}

#[tokio::test(start_paused = true)]
async fn finished_scheduled_reload_does_not_force_another() {
    let mut fixture = Fixture::new();
    fixture.agent.fail_next(Fault::Schedule);
    fixture.schedule(&render(1, "a"));
    assert_eq!(fixture.report().await.outcome, PodOutcome::Scheduled);
    // The reload finishes before the next poll.
    fixture.agent.reload_now();
    fixture.schedule(&runtime_render(2, "a"));
    assert_eq!(fixture.report().await.outcome, PodOutcome::Serving);
    let modes: Vec<_> = fixture.agent.applies().iter().map(|apply| apply.mode).collect();
    assert_eq!(modes, [ApplyMode::Reload, ApplyMode::Auto]);
}

#[tokio::test(start_paused = true)]
async fn reload_request_names_expected_worker() {
    let mut fixture = Fixture::new();
    fixture.schedule(&render(1, "a"));
    fixture.report().await;
    let worker = fixture.agent.state_now().haproxy.unwrap().worker;
    fixture.schedule(&render(2, "b"));
    fixture.report().await;
    let second = fixture.agent.applies().pop().unwrap();
    assert_eq!((second.mode, second.expected_worker), (ApplyMode::Reload, Some(worker)));
}

#[tokio::test(start_paused = true)]
async fn redeploys_scheduled_reload_lost_in_crash() {
    let mut fixture = Fixture::new();
    let first = render(1, "a");
    let second = render(2, "b");
    fixture.schedule(&first);
    fixture.report().await;
    fixture.agent.fail_next(Fault::Schedule);
    fixture.schedule(&second);
    assert_eq!(fixture.report().await.outcome, PodOutcome::Scheduled);
    fixture.agent.fall_back(first.plan());
    assert_eq!(fixture.report().await.outcome, PodOutcome::Failed);
    let again = fixture.report().await;
    assert_eq!(
        (again.outcome, again.applied_plan),
        (PodOutcome::Serving, Some(second.plan()))
    );
}

#[tokio::test(start_paused = true)]
async fn promotes_only_on_pass_by_the_pods_version() {
    let mut fixture = Fixture::new();
    fixture.schedule(&render(1, "a"));
    fixture.report().await;
    let second = runtime_render(2, "a");
    fixture.schedule(&second);
    fixture.report().await;
    fixture.publish_verdict(&second, GateVerdict::Passed, MinorVersion::new(3, 4));
    let before = fixture.agent.applies().len();
    assert!(
        fixture.no_apply_after(before).await,
        "a pass on 3.4 does not apply to 3.2"
    );
    fixture.publish_verdict(&second, GateVerdict::Passed, MinorVersion::new(3, 2));
    let applies = fixture.agent.applied(before + 1).await;
    assert_eq!(applies.last().unwrap().validated_plan, Some(second.plan()));
    assert_eq!(fixture.agent.state_now().lkg_plan, Some(second.plan()));
}

#[tokio::test(start_paused = true)]
async fn newest_render_supersedes_those_queued_for_busy_pod() {
    let mut fixture = Fixture::new();
    let busy = fixture.agent.gate.clone().acquire_owned().await.unwrap();
    fixture.schedule(&render(1, "a"));
    fixture.idle().await;
    for seq in 2..10 {
        fixture.schedule(&render(seq, &format!("text {seq}")));
    }
    fixture.idle().await;
    drop(busy);
    fixture.report().await;
    assert_eq!(fixture.report().await.plan, render(9, "text 9").plan());
    assert_eq!(fixture.agent.applies().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn uploads_plan_document_after_apply_and_on_shutdown() {
    let mut fixture = Fixture::new();
    let first = render(1, "a");
    fixture.schedule(&first);
    fixture.report().await;
    assert_eq!(fixture.agent.document(), None, "the upload does not delay the apply");
    assert!(fixture.no_apply_after(1).await, "nothing is sent");
    assert_eq!(fixture.agent.document(), Some(first.plan()));
    let second = render(2, "b");
    fixture.schedule(&second);
    fixture.report().await;
    fixture.bus.close();
    fixture.deployer.await.unwrap().unwrap();
    assert_eq!(fixture.agent.document(), Some(second.plan()));
}

#[tokio::test(start_paused = true)]
async fn max_parallel_limits_concurrent_applies() {
    for (max_parallel, expected) in [(2, 2), (0, 5)] {
        let mut fixture = Fixture::new();
        // Every agent blocks in its first apply.
        fixture.agent.gate.forget_permits(1);
        let pacing = Pacing {
            max_parallel,
            ..Pacing::default()
        };
        let render = Arc::new(Render {
            pacing,
            ..Render::clone(&render(1, "a"))
        });
        fixture.schedule_to(&render, &["a", "b", "c", "d", "e"]);
        fixture.idle().await;
        assert_eq!(fixture.agent.blocked_applies(), expected);
        fixture.agent.gate.add_permits(1);
        let Event::DeploymentCompleted { reports, .. } = next(&mut fixture.completed).await else {
            panic!()
        };
        assert!(
            reports.iter().all(|report| report.outcome == PodOutcome::Serving),
            "{reports:?}"
        );
        assert_eq!(reports.len(), 5);
    }
}

#[tokio::test(start_paused = true)]
async fn reports_and_retries_timed_out_deployment() {
    let mut fixture = Fixture::new();
    let busy = fixture.agent.gate.clone().acquire_owned().await.unwrap();
    let pacing = Pacing {
        timeout: Duration::from_secs(5),
        ..Pacing::default()
    };
    let started = Instant::now();
    fixture.schedule(&Arc::new(Render {
        pacing,
        ..Render::clone(&render(1, "a"))
    }));
    let failed = fixture.report().await;
    assert_eq!(
        (failed.outcome, started.elapsed()),
        (PodOutcome::Failed, Duration::from_secs(5))
    );
    assert!(
        failed
            .error
            .as_ref()
            .unwrap()
            .contains("timed out after 5s (deployment.deploymentTimeout)"),
        "{failed:?}"
    );
    drop(busy);
    assert_eq!(fixture.report().await.outcome, PodOutcome::Serving);
}

#[tokio::test(start_paused = true)]
async fn promotes_passed_plan_after_later_renders_were_applied() {
    let mut fixture = Fixture::new();
    let renders = [
        render(1, "a"),
        with_note(2, "a", "2"),
        with_note(3, "a", "3"),
        with_note(4, "a", "4"),
    ];
    fixture.deploy_all(&renders).await;
    fixture.publish_verdict(&renders[2], GateVerdict::Passed, MinorVersion::new(3, 2));
    fixture.agent.applied(5).await;
    assert!(fixture.no_apply_after(5).await, "a promotion is sent once");
    let state = fixture.agent.state_now();
    assert_eq!(
        (state.lkg_plan, state.applied_plan),
        (Some(renders[2].plan()), Some(renders[3].plan()))
    );

    // A restart from that plan catches up without a reload.
    fixture.agent.fall_back(renders[2].plan());
    let again = fixture.agent.applied(6).await.pop().unwrap();
    assert_eq!((again.plan_id, again.mode), (renders[3].plan(), ApplyMode::Auto));
}

#[tokio::test(start_paused = true)]
async fn promotes_plan_that_passed_before_it_was_applied() {
    let mut fixture = Fixture::new();
    fixture.deploy_all(&[render(1, "a")]).await;
    let second = with_note(2, "a", "2");
    fixture.publish_verdict(&second, GateVerdict::Passed, MinorVersion::new(3, 2));
    fixture.deploy_all(std::slice::from_ref(&second)).await;
    assert!(fixture.no_apply_after(2).await, "the apply carries the promotion");
    assert_eq!(fixture.agent.state_now().lkg_plan, Some(second.plan()));
}

#[tokio::test(start_paused = true)]
async fn detects_restart_while_deletion_is_pending() {
    let mut fixture = Fixture::new();
    fixture
        .agent
        .modify_state(|state| state.pending_deletes.push("web/old".to_owned()));
    let renders = [render(1, "a"), with_note(2, "a", "2")];
    fixture.deploy_all(&renders[..1]).await;
    fixture.bus.publish(Event::DriftPreventionTriggered {
        correlation: Correlation(0),
    });
    fixture.deploy_all(&renders[1..]).await;
    fixture.agent.fall_back(renders[0].plan());
    assert_eq!(fixture.report().await.outcome, PodOutcome::Failed);
    assert_eq!(fixture.report().await.running_plan, Some(renders[1].plan()));
}

#[tokio::test(start_paused = true)]
async fn reloads_drifted_worker_without_new_render() {
    let mut fixture = Fixture::new();
    fixture.deploy_all(&[render(1, "a")]).await;
    let differing = vec![FilePath::new(haptic_model::CONFIG_PATH).unwrap()];
    fixture.agent.modify_state(|state| {
        state.audit = Some(WorkerAudit {
            differing,
            ..WorkerAudit::default()
        });
    });
    fixture.bus.publish(Event::DriftPreventionTriggered {
        correlation: Correlation(0),
    });
    fixture.agent.fail_next(Fault::Unreachable);
    assert_eq!(fixture.report().await.outcome, PodOutcome::Failed);
    assert_eq!(fixture.report().await.outcome, PodOutcome::Serving);
    assert_eq!(
        fixture.agent.state_now().reloads,
        2,
        "the drift is remembered across the failed attempt"
    );
}

/// Builds a render with a map of these keys, each with whether it is a guard.
fn with_map(seq: u64, path: &FilePath, keys: &[(&str, bool)]) -> Arc<Render> {
    let mut render = Render::clone(&render(seq, "a"));
    let rendered = &mut render.output.rendered;
    let plan = Arc::make_mut(&mut rendered.plan);
    let files = Arc::make_mut(&mut rendered.files);
    let file = File::new(
        path.clone(),
        FileKind::Map,
        keys.iter().flat_map(|(key, _)| [*key, " v\n"]).collect::<String>(),
    );
    let entry = |&(key, guard): &(&str, bool)| MapEntry {
        key: key.into(),
        value: "v".into(),
        backends: None,
        guard,
    };
    let entries = haptic_model::Entries::Map {
        ordered: false,
        entries: keys.iter().map(entry).collect(),
    };
    let digest = file.digest;
    let size = file.content.len() as u64;
    let kind = file.kind;
    let record = FileRecord {
        digest,
        size,
        kind,
        reload_on_change: false,
        sensitive: false,
        entries,
    };
    plan.files.insert(path.clone(), Arc::new(record));
    files.insert(path.clone(), file);
    plan.id = Plan::identify(&plan.files);
    Arc::new(render)
}

impl Fixture {
    async fn deploy_all(&mut self, renders: &[Arc<Render>]) {
        for render in renders {
            self.schedule(render);
            assert_eq!(self.report().await.outcome, PodOutcome::Serving);
        }
    }

    /// Waits until all tasks are idle, which is when the paused clock advances.
    async fn idle(&self) {
        let _ = tokio::time::timeout(Duration::from_millis(1), std::future::pending::<()>()).await;
    }

    /// Returns whether no apply follows the first `count` within 10 s.
    async fn no_apply_after(&self, count: usize) -> bool {
        tokio::time::timeout(Duration::from_secs(10), self.agent.applied(count + 1))
            .await
            .is_err()
    }

    fn new() -> Self {
        Self::with_agent(FakeAgent::new(), 3)
    }

    fn with_agent(agent: FakeAgent, epoch: u64) -> Self {
        let bus = EventBus::new();
        let completed = bus.observe("test", &[EventKind::DeploymentCompleted]);
        let failed = bus.observe("test", &[EventKind::InstanceDeploymentFailed]);
        let deployer = tokio::spawn(Deployer::new(&bus, agent.connect()).run());
        bus.start();
        bus.publish(Event::BecameLeader {
            correlation: Correlation(0),
            epoch,
        });
        Self {
            bus,
            completed,
            failed,
            agent,
            deployer,
        }
    }

    fn schedule(&self, render: &Arc<Render>) {
        self.schedule_to(render, &["local"]);
    }

    fn schedule_to(&self, render: &Arc<Render>, pods: &[&str]) {
        let correlation = render.correlation;
        let render = render.clone();
        let pods = pods.iter().map(|name| pod(name)).collect();
        self.bus.publish(Event::DeploymentScheduled {
            correlation,
            render,
            pods,
        });
    }

    fn publish_verdict(&self, render: &Arc<Render>, verdict: GateVerdict, version: MinorVersion) {
        let passed = matches!(verdict, GateVerdict::Passed);
        let outcome = GateOutcome {
            seq: render.seq,
            plan: render.plan(),
            verdict,
            passed_by: if passed {
                BTreeSet::from([version])
            } else {
                BTreeSet::new()
            },
            checked_by: Vec::new(),
            duration: Duration::ZERO,
            quarantined: 0,
        };
        let correlation = render.correlation;
        let outcome = Arc::new(outcome);
        let render = render.clone();
        self.bus.publish(Event::RenderGateCompleted {
            correlation,
            outcome,
            render,
        });
    }

    async fn report(&mut self) -> PodReport {
        let Event::DeploymentCompleted { reports, .. } = next(&mut self.completed).await else {
            panic!()
        };
        reports[0].clone()
    }
}

/// Builds a render with the sections of `text` and an extra file that no worker loads.
fn runtime_render(seq: u64, text: &str) -> Arc<Render> {
    with_note(seq, text, "note")
}
