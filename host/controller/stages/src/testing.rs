//! Shared helpers for the stages' unit tests.
#![allow(clippy::unwrap_used, reason = "tests")]

mod fake_agent;

use std::{sync::Arc, time::Duration};

use haptic_config::Pacing;
use haptic_model::{Finding, FindingCode, MinorVersion, ObjectRef, PlanId};
use haptic_pipeline::{
    execute::{Output, PipelineTiming},
    testing::{rendered, rendered_with_note},
};
use haptic_store::Store;
use tokio::time::Instant;

use crate::{
    bus::Subscription,
    events::{Cause, Change, ChangedObject, Correlation, Event, GateVerdict, Render, ResourceChange, Trigger},
    pod::{Endpoint, Pod, PodOutcome, PodReport},
};
pub use fake_agent::{FakeAgent, Fault, ResponseMode};

/// Builds a render whose configuration is `text`. Equal texts yield equal plans.
pub fn render(seq: u64, text: &str) -> Arc<Render> {
    Arc::new(test_render(seq, text, trigger()))
}

pub fn test_render(seq: u64, text: &str, trigger: Trigger) -> Render {
    Render {
        seq,
        correlation: Correlation(seq),
        trigger,
        output: Output {
            rendered: rendered(text),
            findings: Vec::new(),
            rejected: Vec::new(),
            last_good: haptic_pipeline::load_gate::LastGood::default(),
            next_change: None,
            timing: PipelineTiming::default(),
        },
        started: Instant::now(),
        snapshot: Store::new(Vec::new()).snapshot(),
        deferred: Vec::new(),
        pacing: Pacing::default(),
    }
}

/// Like [`render`], but adds a file that HAProxy does not read, so changing it needs no reload.
pub fn with_note(seq: u64, text: &str, note: &str) -> Arc<Render> {
    let mut render = test_render(seq, text, trigger());
    render.output.rendered = rendered_with_note(text, note);
    Arc::new(render)
}

pub fn trigger() -> Trigger {
    Trigger::new(Cause::Synchronized, Instant::now())
}

pub fn rejected_verdict() -> GateVerdict {
    GateVerdict::Rejected {
        findings: vec![Finding::error(FindingCode::RefusedByHAProxy, "unknown keyword `bogus`")],
    }
}

pub fn pod(name: &str) -> Pod {
    let endpoint = Endpoint::Unix(format!("/{name}").into());
    Pod {
        name: name.into(),
        uid: "".into(),
        endpoint,
        haproxy: Some(MinorVersion::new(3, 2)),
    }
}

/// Builds a minimal pod report, which tests extend as needed.
pub fn pod_report(pod: &str, plan: PlanId, outcome: PodOutcome) -> PodReport {
    let running = (outcome != PodOutcome::Failed).then_some(plan);
    PodReport {
        pod: pod.into(),
        plan,
        outcome,
        verdict: None,
        mode: None,
        applied_plan: running,
        running_plan: running,
        haproxy: None,
        reasons: Vec::new(),
        ops_run: 0,
        error: None,
        unbound: Vec::new(),
        failed_checks: Vec::new(),
        diff: Duration::ZERO,
        apply: Duration::ZERO,
        timing: None,
    }
}

pub fn change(resource: &str, name: &str) -> ResourceChange {
    let object = ChangedObject {
        object: ObjectRef::new("Service", "shop", name),
        change: Change::Changed,
    };
    ResourceChange::one(resource.into(), object, Instant::now())
}

pub fn index_updated(correlation: u64, resource: &str, name: &str) -> Event {
    Event::ResourceIndexUpdated {
        correlation: Correlation(correlation),
        change: change(resource, name),
    }
}

/// Returns the next event, with a timeout on Tokio's clock, which may be paused.
pub async fn next(events: &mut Subscription) -> Event {
    tokio::time::timeout(Duration::from_mins(2), events.next())
        .await
        .expect("timed out waiting for an event")
        .expect("the bus is open")
}
