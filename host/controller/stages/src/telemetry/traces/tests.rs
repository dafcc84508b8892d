#![allow(clippy::unwrap_used, reason = "tests")]

use std::{
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use haptic_agent_api::Timing;
use haptic_model::{Finding, FindingCode, MinorVersion, Mode, Verdict};
use haptic_otlp::{Attribute, Span, SpanQueue};
use haptic_pipeline::{
    clock::WallClock,
    execute::{Phase, PipelineError},
};
use prometheus_client::{encoding::text, registry::Registry};
use tokio::{
    sync::mpsc,
    time::{Instant, advance},
};

use crate::{
    bus::EventBus,
    events::{Event, GateOutcome, GateVerdict, Render},
    pod::{ApplyTiming, PodOutcome, PodReport},
    telemetry::traces::{QUEUE_CAPACITY, Traces, register},
    testing::{pod_report, test_render, trigger},
};

fn receiver(registry: &mut Registry) -> (Traces, mpsc::Receiver<Vec<Span>>) {
    let (queue, receiver) = SpanQueue::new(QUEUE_CAPACITY, register(registry));
    (
        Traces {
            queue: Some(queue),
            process: "test".into(),
        },
        receiver,
    )
}

/// Publishes these events and returns the resulting spans.
async fn collect_spans(events: impl IntoIterator<Item = Event>) -> Vec<Span> {
    let (traces, mut receiver) = receiver(&mut Registry::default());
    let bus = EventBus::new();
    let observer = traces.observe(&bus, 3, WallClock::fixed(1_800_000_000)).unwrap();
    bus.start();
    events.into_iter().for_each(|event| bus.publish(event));
    bus.close();
    observer.run().await;
    drop(traces);
    let mut all = Vec::new();
    while let Some(spans) = receiver.recv().await {
        all.extend(spans);
    }
    all
}

fn named<'a>(spans: &'a [Span], name: &str) -> &'a Span {
    spans
        .iter()
        .find(|span| span.name == name)
        .unwrap_or_else(|| panic!("no span `{name}` in {spans:#?}"))
}

fn attribute(span: &Span, key: &str) -> String {
    match span.attributes.iter().find(|(name, _)| *name == key) {
        Some((_, Attribute::Text(text))) => text.clone(),
        Some((_, Attribute::Number(number))) => number.to_string(),
        None => panic!("no `{key}` in {span:?}"),
    }
}

fn report(render: &Render, timing: ApplyTiming) -> PodReport {
    PodReport {
        verdict: Some(Verdict::Runtime),
        mode: Some(Mode::Runtime),
        ops_run: 2,
        unbound: Vec::new(),
        diff: Duration::from_millis(1),
        apply: Duration::from_millis(4),
        timing: Some(timing),
        ..pod_report("haproxy-0", render.plan(), PodOutcome::Serving)
    }
}

#[tokio::test(start_paused = true)]
async fn change_is_one_trace_from_cause_to_acknowledgement() {
    let since = Instant::now();
    advance(Duration::from_millis(100)).await;
    let mut render = test_render(7, "a", trigger());
    render.trigger.since = since;
    render.started = Instant::now();
    render.output.timing.render = Duration::from_millis(2);
    render.output.timing.external = Duration::from_millis(3);
    advance(Duration::from_millis(5)).await;
    let diff_started = Instant::now();
    let agent = Timing {
        ops_us: 900,
        ..Timing::default()
    };
    let reports = vec![report(
        &render,
        ApplyTiming {
            diff_started,
            apply_started: Some(diff_started + Duration::from_millis(1)),
            agent,
        },
    )];
    advance(Duration::from_millis(5)).await;
    let render = Arc::new(render);
    let correlation = render.correlation;
    let outcome = GateOutcome {
        seq: 7,
        plan: render.plan(),
        verdict: GateVerdict::Passed,
        passed_by: [MinorVersion::new(3, 4)].into(),
        checked_by: Vec::new(),
        duration: Duration::from_millis(1),
        quarantined: 0,
    };
    let spans = collect_spans([
        Event::TemplateRendered {
            correlation,
            render: render.clone(),
        },
        Event::RenderGateCompleted {
            correlation,
            outcome: Arc::new(outcome),
            render: render.clone(),
        },
        Event::DeploymentCompleted {
            correlation,
            render: render.clone(),
            reports: reports.into(),
        },
        Event::ReconciliationCompleted {
            correlation,
            duration: since.elapsed(),
            trigger: render.trigger.clone(),
            reports: [].into(),
            render,
        },
    ])
    .await;

    let change = named(&spans, "change");
    assert_eq!(change.parent, None);
    assert_eq!(attribute(change, "haptic.correlation"), correlation.to_string());
    assert_eq!(attribute(change, "haptic.outcome"), "acknowledged");
    let length = |span: &Span| span.end - span.start;
    for (name, parent, millis) in [
        ("watch", "change", 100),
        ("render", "change", 2),
        ("validate rendered output", "change", 3),
        ("deploy", "change", 5),
        ("diff", "deploy", 1),
        ("apply", "deploy", 4),
        ("check", "change", 1),
    ] {
        let span = named(&spans, name);
        assert_eq!(span.parent, Some(named(&spans, parent).id), "{name}");
        assert_eq!(span.trace, change.trace, "{name}");
        assert_eq!(length(span), millis * 1_000_000, "{name}: {span:?}");
    }
    assert_eq!(length(change), 110_000_000);
    assert_eq!(change.end, 1_800_000_000 * 1_000_000_000, "both clocks agree");
    assert_eq!(named(&spans, "render").start, named(&spans, "watch").end);
    let apply = named(&spans, "apply");
    assert_eq!(
        (attribute(apply, "haptic.agent.ops_us"), attribute(apply, "haptic.mode")),
        ("900".into(), "runtime".into())
    );
}

#[tokio::test]
async fn traces_superseded_and_failed_changes() {
    let error = PipelineError {
        phase: Phase::External,
        findings: vec![Finding::error(FindingCode::RefusedByValidator, "no TLS 1.0")],
    };
    let [first, second, failing] = [1, 2, 3].map(crate::events::Correlation);
    let correlated = |seq, correlation| {
        Arc::new(Render {
            correlation,
            ..test_render(seq, "a", trigger())
        })
    };
    let older = correlated(1, first);
    let newer = correlated(2, second);
    let spans = collect_spans([
        Event::TemplateRendered {
            correlation: first,
            render: older,
        },
        Event::TemplateRendered {
            correlation: second,
            render: newer.clone(),
        },
        Event::ReconciliationCompleted {
            correlation: second,
            duration: Duration::ZERO,
            trigger: newer.trigger.clone(),
            reports: [].into(),
            render: newer,
        },
        Event::ReconciliationFailed {
            correlation: failing,
            error: Arc::new(error),
            trigger: trigger(),
        },
    ])
    .await;
    let outcomes: Vec<_> = spans
        .iter()
        .filter(|span| span.name == "change")
        .map(|span| (attribute(span, "haptic.correlation"), attribute(span, "haptic.outcome")))
        .collect();
    let expected = [("r1", "superseded"), ("r2", "acknowledged"), ("r3", "failed")];
    assert_eq!(outcomes, expected.map(|(a, b)| (a.to_owned(), b.to_owned())));
    let failed = spans.last().unwrap();
    assert_eq!(attribute(failed, "haptic.phase"), "external");
    assert!(failed.error.as_ref().unwrap().contains("no TLS 1.0"));
}

#[tokio::test]
async fn full_queue_drops_and_counts_spans() {
    let mut registry = Registry::default();
    let (traces, _waiting) = receiver(&mut registry);
    for _ in 0..=QUEUE_CAPACITY {
        traces.send(Vec::new());
    }
    let render = Arc::new(test_render(1, "a", trigger()));
    let bus = EventBus::new();
    let observer = traces.observe(&bus, 1, WallClock::new(|| UNIX_EPOCH)).unwrap();
    bus.start();
    let correlation = render.correlation;
    bus.publish(Event::TemplateRendered {
        correlation,
        render: render.clone(),
    });
    bus.publish(Event::ReconciliationCompleted {
        correlation,
        duration: Duration::ZERO,
        trigger: render.trigger.clone(),
        reports: [].into(),
        render,
    });
    bus.close();
    observer.run().await;
    let mut encoded = String::new();
    text::encode(&mut encoded, &registry).unwrap();
    assert!(
        encoded.contains("haptic_trace_spans_total{result=\"dropped\"} 3"),
        "{encoded}"
    );
}

#[test]
fn no_observer_without_endpoint() {
    let traces = Traces::disabled(&mut Registry::default());
    assert!(traces.observe(&EventBus::new(), 1, WallClock::fixed(0)).is_none());
}
