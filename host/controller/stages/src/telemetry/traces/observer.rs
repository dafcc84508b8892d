//! Builds spans from events. For a change in progress it keeps only times and short strings, never a render.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use haptic_otlp::{Attribute, Span, SpanId, SpanKind, TraceId, TraceState};
use haptic_pipeline::{clock::WallClock, execute::PipelineError};
use tokio::time::Instant;

use crate::{
    bus::{EventBus, Subscription},
    events::{Correlation, Event, EventKind, GateOutcome, GateVerdict, Render, Trigger},
    pod::{ApplyTiming, PodOutcome, PodReport},
    telemetry::traces::{
        Traces,
        ids::{span_id, trace_id},
    },
};

/// Maximum number of changes tracked at once. On overflow, the oldest is closed as superseded.
const MAX_IN_FLIGHT: usize = 64;

/// A task that builds spans from the events of one bus.
pub struct TraceObserver {
    events: Subscription,
    traces: Traces,
    iteration: u64,
    clock: WallClock,
    open: BTreeMap<Correlation, OpenTrace>,
    /// A counter that distinguishes repeated spans for the same change and pod.
    attempts: u64,
}

/// A change in progress.
struct OpenTrace {
    since: Instant,
    seq: u64,
    /// The reference for all timestamps of this change. Using a single one keeps them consistent, because the two
    /// clocks cannot be read at exactly the same time.
    reference: ClockReading,
    root: Vec<(&'static str, Attribute)>,
    spans: Vec<Span>,
}

/// A simultaneous reading of the monotonic clock and the wall clock.
#[derive(Clone, Copy)]
struct ClockReading {
    instant: Instant,
    nanos: u64,
}

// === impl TraceObserver ===

impl TraceObserver {
    pub(super) fn new(bus: &Arc<EventBus>, traces: Traces, iteration: u64, clock: WallClock) -> Self {
        let kinds = [
            EventKind::TemplateRendered,
            EventKind::ReconciliationFailed,
            EventKind::DeploymentCompleted,
            EventKind::ReconciliationCompleted,
            EventKind::RenderGateCompleted,
        ];
        Self {
            events: bus.observe("Traces", &kinds),
            traces,
            iteration,
            clock,
            open: BTreeMap::new(),
            attempts: 0,
        }
    }

    /// Runs until the bus is closed.
    pub async fn run(mut self) {
        while let Some(event) = self.events.next().await {
            self.handle(event);
        }
    }

    fn handle(&mut self, event: Event) {
        let now = ClockReading {
            instant: Instant::now(),
            nanos: unix_nanos(&self.clock),
        };
        let trace = trace_id(&self.traces.process, self.iteration, event.correlation());
        match event {
            Event::TemplateRendered { correlation, render } => {
                if self.open.len() == MAX_IN_FLIGHT
                    && let Some((oldest, open)) = self.open.pop_first()
                {
                    self.close(oldest, open, "superseded", now.instant);
                }
                self.open
                    .insert(correlation, start_trace(trace, correlation, &render, now));
            }
            Event::ReconciliationFailed {
                correlation,
                error,
                trigger,
            } => {
                self.traces
                    .send(vec![failure_span(trace, correlation, &error, &trigger, now)]);
            }
            Event::DeploymentCompleted {
                correlation, reports, ..
            } => {
                self.attempts += 1;
                let reference = self.open.get(&correlation).map_or(now, |open| open.reference);
                let spans = reports
                    .iter()
                    .flat_map(|report| deployment_spans(trace, report, self.attempts, reference));
                match self.open.get_mut(&correlation) {
                    Some(open) => open.spans.extend(spans),
                    // This is a retry or the completion of a scheduled reload.
                    None => self.traces.send(spans.collect()),
                }
            }
            Event::ReconciliationCompleted {
                correlation,
                duration,
                render,
                ..
            } => {
                let superseded: Vec<_> = self
                    .open
                    .iter()
                    .filter(|(_, open)| open.seq < render.seq)
                    .map(|(key, _)| *key)
                    .collect();
                for key in superseded {
                    if let Some(open) = self.open.remove(&key) {
                        self.close(key, open, "superseded", now.instant);
                    }
                }
                if let Some(open) = self.open.remove(&correlation) {
                    // A superseded change is measured from its own cause and ends with this one.
                    let end = (open.since + duration).min(now.instant);
                    self.close(correlation, open, "acknowledged", end);
                }
            }
            Event::RenderGateCompleted { outcome, .. } => self.traces.send(vec![check_span(trace, &outcome, now)]),
            _ => {}
        }
    }

    fn close(&self, correlation: Correlation, open: OpenTrace, outcome: &'static str, end: Instant) {
        let now = open.reference;
        let trace = trace_id(&self.traces.process, self.iteration, correlation);
        let mut root = Span {
            parent: None,
            id: root_span_id(trace),
            ..span(trace, "change", now.at(open.since), now.at(end), open.root)
        };
        root.attributes.push(("haptic.outcome", Attribute::text(outcome)));
        let mut spans = open.spans;
        spans.push(root);
        self.traces.send(spans);
    }
}

// === impl ClockReading ===

impl ClockReading {
    fn at(self, instant: Instant) -> u64 {
        let ago = self.instant.saturating_duration_since(instant);
        let later = instant.saturating_duration_since(self.instant);
        self.nanos
            .saturating_sub(whole_nanos(ago))
            .saturating_add(whole_nanos(later))
    }
}

/// Starts a trace with the spans up to the end of the pipeline.
fn start_trace(trace: TraceId, correlation: Correlation, render: &Render, now: ClockReading) -> OpenTrace {
    let timing = &render.output.timing;
    let started = now.at(render.started);
    let mut spans = vec![
        span(trace, "watch", now.at(render.trigger.since), started, Vec::new()),
        span(
            trace,
            "render",
            started,
            started + whole_nanos(timing.render),
            vec![
                ("haptic.cache_state", Attribute::text(timing.cache_state().label())),
                ("haptic.units_rendered", Attribute::Number(timing.units_rendered)),
                (
                    "haptic.findings",
                    Attribute::Number(render.output.findings.len() as u64),
                ),
            ],
        ),
    ];
    let mut end = started + whole_nanos(timing.render);
    for (name, duration) in [
        ("validate auxiliary files", timing.auxiliary),
        ("validate rendered output", timing.external),
    ] {
        if !duration.is_zero() {
            let start = end;
            end += whole_nanos(duration);
            spans.push(span(trace, name, start, end, Vec::new()));
        }
    }
    let mut root = common_attributes(correlation, &render.trigger);
    root.push(("haptic.plan", Attribute::text(render.plan().0.short())));
    root.push(("haptic.render_seq", Attribute::Number(render.seq)));
    OpenTrace {
        since: render.trigger.since,
        seq: render.seq,
        reference: now,
        root,
        spans,
    }
}

fn failure_span(
    trace: TraceId,
    correlation: Correlation,
    error: &PipelineError,
    trigger: &Trigger,
    now: ClockReading,
) -> Span {
    let mut attributes = common_attributes(correlation, trigger);
    attributes.push(("haptic.outcome", Attribute::text("failed")));
    attributes.push(("haptic.phase", Attribute::text(error.phase)));
    Span {
        parent: None,
        id: root_span_id(trace),
        error: Some(error.to_string()),
        ..span(trace, "change", now.at(trigger.since), now.nanos, attributes)
    }
}

/// Builds the deploy, diff and apply spans of one pod.
fn deployment_spans(trace: TraceId, report: &PodReport, attempt: u64, now: ClockReading) -> Vec<Span> {
    let pod = || ("haptic.pod", Attribute::text(&report.pod));
    let Some(ApplyTiming {
        diff_started: diffed,
        apply_started: sent,
        agent,
    }) = report.timing
    else {
        return Vec::new();
    };
    let start = now.at(diffed);
    let mut attributes = vec![pod()];
    if let Some(verdict) = report.verdict {
        attributes.push(("haptic.verdict", Attribute::text(verdict)));
    }
    let id = span_id(trace, "deploy", &report.pod, attempt);
    let diff_end = start + whole_nanos(report.diff);
    let diff = Span {
        parent: Some(id),
        id: span_id(trace, "diff", &report.pod, attempt),
        ..span(trace, "diff", start, diff_end, Vec::new())
    };
    let mut spans = vec![diff];
    let mut end = diff_end;
    if let Some(sent) = sent {
        end = now.at(sent) + whole_nanos(report.apply);
        let steps = [
            ("haptic.agent.stage_us", agent.stage_us),
            ("haptic.agent.write_us", agent.write_us),
            ("haptic.agent.ops_us", agent.ops_us),
            ("haptic.agent.reload_us", agent.reload_us),
        ];
        let mut apply_attributes: Vec<_> = steps.map(|(name, micros)| (name, Attribute::Number(micros))).into();
        apply_attributes.push(("haptic.ops", Attribute::Number(report.ops_run as u64)));
        if let Some(mode) = report.mode {
            apply_attributes.push(("haptic.mode", Attribute::text(mode)));
        }
        spans.push(Span {
            parent: Some(id),
            id: span_id(trace, "apply", &report.pod, attempt),
            kind: SpanKind::Client,
            ..span(trace, "apply", now.at(sent), end, apply_attributes)
        });
    }
    if let Some(reason) = report.reasons.first() {
        attributes.push(("haptic.reason", Attribute::text(reason.code.label())));
    }
    let error = (report.outcome == PodOutcome::Failed).then(|| report.error.clone().unwrap_or_default());
    spans.push(Span {
        id,
        error,
        ..span(trace, "deploy", start, end, attributes)
    });
    spans
}

/// Builds the span for `haproxy -c`, which runs in parallel with the deployment.
fn check_span(trace: TraceId, outcome: &GateOutcome, now: ClockReading) -> Span {
    let attributes = vec![
        ("haptic.verdict", Attribute::text(outcome.verdict.label())),
        ("haptic.plan", Attribute::text(outcome.plan.0.short())),
    ];
    let start = now.nanos.saturating_sub(whole_nanos(outcome.duration));
    let rejected = matches!(outcome.verdict, GateVerdict::Rejected { .. });
    Span {
        id: span_id(trace, "check", "", outcome.seq),
        error: rejected.then(|| "HAProxy rejected the render".to_owned()),
        ..span(trace, "check", start, now.nanos, attributes)
    }
}

fn common_attributes(correlation: Correlation, trigger: &Trigger) -> Vec<(&'static str, Attribute)> {
    vec![
        ("haptic.correlation", Attribute::text(correlation)),
        ("haptic.cause", Attribute::text(trigger)),
    ]
}

/// Builds a child of the change's root span.
fn span(trace: TraceId, name: &'static str, start: u64, end: u64, attributes: Vec<(&'static str, Attribute)>) -> Span {
    Span {
        trace,
        id: span_id(trace, name, "", 0),
        parent: Some(root_span_id(trace)),
        state: TraceState::NONE,
        name,
        kind: SpanKind::Internal,
        start,
        end: end.max(start),
        attributes,
        error: None,
    }
}

fn root_span_id(trace: TraceId) -> SpanId {
    span_id(trace, "change", "", 0)
}

pub(super) fn unix_nanos(clock: &WallClock) -> u64 {
    clock.reader()().duration_since(UNIX_EPOCH).map_or(0, whole_nanos)
}

fn whole_nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
