#![allow(clippy::unwrap_used, reason = "tests")]

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use bytes::Bytes;
use haptic_model::{CONFIG_PATH, FileSet, MinorVersion, Reason, ReasonCode};
use haptic_pipeline::{
    compiled::ActiveConfig,
    config_check::{Cancellation, ConfigCheck, ConfigCheckRequest, ConfigCheckResult},
    testing::{ScriptedChecker, compile, passed},
};
use parking_lot::Mutex;
use tokio::{sync::mpsc, task::yield_now, time::Instant};
use tokio_util::sync::CancellationToken;

use crate::{
    bus::{EventBus, Subscription},
    events::{Correlation, Event, EventKind, GateOutcome, GateVerdict, Render},
    pod::PodOutcome,
    render_gate::RenderGate,
    scheduler::DeploymentScheduler,
    testing::{next, pod, pod_report, rejected_verdict, render},
};

#[tokio::test(start_paused = true)]
async fn schedules_once_render_has_passed_and_pods_exist() {
    let (bus, mut scheduled) = fixture();
    let first = render(1, "a");
    rendered(&bus, &first);
    checked(&bus, &first, GateVerdict::Passed);
    settle().await;
    assert_eq!(scheduled.depth(), 0, "no pods yet");
    discovered(&bus, &["a"]);
    let Event::DeploymentScheduled { render, pods, .. } = next(&mut scheduled).await else {
        panic!()
    };
    assert_eq!((render.seq, pods.len()), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn pod_joining_after_rejection_gets_last_passed_render() {
    let (bus, mut scheduled) = fixture();
    let first = render(1, "a");
    let bad = render(2, "bad");
    discovered(&bus, &["a"]);
    rendered(&bus, &first);
    checked(&bus, &first, GateVerdict::Passed);
    assert_eq!(next_scheduled(&mut scheduled).await, (1, vec!["a".to_owned()]));
    deployed(&bus, &first, "a");
    rendered(&bus, &bad);
    assert_eq!(next_scheduled(&mut scheduled).await.0, 2);
    checked(&bus, &bad, rejected_verdict());
    settle().await;
    assert_eq!(scheduled.depth(), 0, "configured pods receive nothing");
    discovered(&bus, &["a", "b"]);
    assert_eq!(next_scheduled(&mut scheduled).await, (1, vec!["b".to_owned()]));
    deployed(&bus, &first, "b");
    settle().await;
    discovered(&bus, &["a", "b"]);
    settle().await;
    assert_eq!(scheduled.depth(), 0);
}

#[tokio::test(start_paused = true)]
async fn pod_whose_first_render_is_rejected_gets_last_passed_render() {
    let (bus, mut scheduled) = fixture();
    let first = render(1, "a");
    let bad = render(2, "bad");
    discovered(&bus, &["a"]);
    rendered(&bus, &first);
    checked(&bus, &first, GateVerdict::Passed);
    next(&mut scheduled).await;
    deployed(&bus, &first, "a");
    rendered(&bus, &bad);
    next(&mut scheduled).await;
    discovered(&bus, &["a", "b"]);
    assert_eq!(
        next_scheduled(&mut scheduled).await,
        (2, vec!["a".to_owned(), "b".to_owned()]),
        "the render has not been rejected yet"
    );
    checked(&bus, &bad, rejected_verdict());
    assert_eq!(next_scheduled(&mut scheduled).await, (1, vec!["b".to_owned()]));
}

#[tokio::test(start_paused = true)]
async fn schedules_only_passed_renders_until_latch_opens() {
    let (bus, mut scheduled) = fixture();
    let (requests, mut received) = mpsc::channel(8);
    let (respond, results) = std::sync::mpsc::channel();
    let checker = Arc::new(SlowChecker {
        requests,
        results: Mutex::new(results),
    });
    let compiled = ActiveConfig::new(Arc::new(compile("global\n")));
    tokio::spawn(
        RenderGate::new(
            &bus,
            compiled,
            checker,
            Arc::default(),
            MinorVersion::new(3, 2),
            CancellationToken::new(),
        )
        .run(),
    );
    discovered(&bus, &["a"]);
    let started = Instant::now();
    let mut renders = (1..).map(|seq| render(seq, &format!("text {seq}")));
    let mut change = || rendered(&bus, &renders.next().unwrap());
    change();
    let mut last = 0;
    for round in 0..6 {
        let text = received.recv().await.unwrap();
        // Several renders arrive during every check except the last.
        for _ in 0..if round < 5 { 3 } else { 0 } {
            change();
            settle().await;
        }
        respond.send(passed()).unwrap();
        let Event::DeploymentScheduled { render, .. } = next(&mut scheduled).await else {
            panic!()
        };
        let scheduled = render.output.rendered.files[CONFIG_PATH].content.bytes();
        assert_eq!(*scheduled, text, "the checked render is scheduled");
        assert!(render.seq > last, "{} after {last}", render.seq);
        last = render.seq;
    }
    assert_eq!(
        (last, started.elapsed()),
        (16, Duration::ZERO),
        "the checks run back to back"
    );
    settle().await;
    change();
    assert_eq!(
        next_scheduled(&mut scheduled).await.0,
        17,
        "scheduled in parallel with its check"
    );
}

#[tokio::test(start_paused = true)]
async fn verdict_releases_held_render_with_same_content() {
    let (bus, mut scheduled) = fixture();
    let first = render(1, "a");
    let same = render(2, "a");
    discovered(&bus, &["a"]);
    rendered(&bus, &first);
    rendered(&bus, &same);
    checked(&bus, &first, GateVerdict::Passed);
    assert_eq!(next_scheduled(&mut scheduled).await.0, 2);
    checked(&bus, &same, GateVerdict::Passed);
    settle().await;
    assert_eq!(scheduled.depth(), 0, "the render is already scheduled");
}

#[tokio::test(start_paused = true)]
async fn unfinished_check_releases_nothing_and_is_retried() {
    let (bus, mut scheduled) = fixture();
    let mut verdicts = bus.observe("test", &[EventKind::RenderGateCompleted]);
    let checker = ScriptedChecker::new([
        ConfigCheckResult::Unfinished {
            reason: Reason::new(ReasonCode::Note, "too long"),
        },
        passed(),
    ]);
    let compiled = ActiveConfig::new(Arc::new(compile("global\n")));
    tokio::spawn(
        RenderGate::new(
            &bus,
            compiled,
            checker,
            Arc::default(),
            MinorVersion::new(3, 2),
            CancellationToken::new(),
        )
        .run(),
    );
    discovered(&bus, &["a"]);
    rendered(&bus, &render(1, "a"));
    next(&mut verdicts).await;
    settle().await;
    assert_eq!(scheduled.depth(), 0);
    assert_eq!(next_scheduled(&mut scheduled).await.0, 1);
}

/// A checker that reports each configuration it receives and blocks until the test supplies a result.
struct SlowChecker {
    requests: mpsc::Sender<Bytes>,
    results: Mutex<std::sync::mpsc::Receiver<ConfigCheckResult>>,
}

impl ConfigCheck for SlowChecker {
    fn check(&self, files: &FileSet, _: ConfigCheckRequest, _: &Cancellation) -> ConfigCheckResult {
        // The other end of either channel is dropped when the test finishes.
        let _ = self.requests.try_send(files[CONFIG_PATH].content.bytes().clone());
        self.results.lock().recv().unwrap_or_else(|_| passed())
    }
}

fn fixture() -> (Arc<EventBus>, Subscription) {
    let bus = EventBus::new();
    let scheduled = bus.subscribe("test", &[EventKind::DeploymentScheduled]);
    tokio::spawn(DeploymentScheduler::new(&bus).run());
    bus.start();
    (bus, scheduled)
}

fn rendered(bus: &EventBus, render: &Arc<Render>) {
    bus.publish(Event::TemplateRendered {
        correlation: render.correlation,
        render: render.clone(),
    });
}

fn discovered(bus: &EventBus, pods: &[&str]) {
    let pods = pods.iter().map(|name| pod(name)).collect();
    bus.publish(Event::HAProxyPodsDiscovered {
        correlation: Correlation(9),
        pods,
    });
}

fn deployed(bus: &EventBus, render: &Arc<Render>, pod: &str) {
    let report = pod_report(pod, render.plan(), PodOutcome::Serving);
    let correlation = render.correlation;
    let render = render.clone();
    bus.publish(Event::DeploymentCompleted {
        correlation,
        render,
        reports: [report].into(),
    });
}

/// Returns the sequence number and pods of the next scheduled render.
async fn next_scheduled(scheduled: &mut Subscription) -> (u64, Vec<String>) {
    let Event::DeploymentScheduled { render, pods, .. } = next(scheduled).await else {
        panic!()
    };
    (render.seq, pods.iter().map(|pod| pod.name.to_string()).collect())
}

fn checked(bus: &EventBus, render: &Arc<Render>, verdict: GateVerdict) {
    let outcome = GateOutcome {
        seq: render.seq,
        plan: render.plan(),
        verdict,
        passed_by: BTreeSet::new(),
        checked_by: Vec::new(),
        duration: Duration::ZERO,
        quarantined: 0,
    };
    let correlation = render.correlation;
    let outcome = Arc::new(outcome);
    let render = render.clone();
    bus.publish(Event::RenderGateCompleted {
        correlation,
        outcome,
        render,
    });
}

/// Lets all ready tasks run without advancing the clock.
async fn settle() {
    for _ in 0..32 {
        yield_now().await;
    }
}
