//! The Commentator: logs one line per reconciliation and keeps a history of recent events.
//!
//! It is a passive observer. The history holds only scalars and short strings, so it never keeps a render in memory.
//! Each line is a `tracing` event that repeats its values as fields, for both text and JSON logs.

use std::{
    collections::{HashSet, VecDeque},
    fmt::Write as _,
    hash::BuildHasher as _,
    sync::Arc,
    time::Duration,
};

use haptic_model::{Finding, Mode, Severity};
use haptic_pipeline::clock::{Timestamp, WallClock};
use haptic_util::truncate;
use parking_lot::Mutex;
use serde::Serialize;

use crate::{
    bus::{EventBus, Subscription},
    events::{Cause, Correlation, Event, EventKind, GateVerdict, Render, Trigger},
    pod::{PodOutcome, PodReport},
};

/// Number of events kept in the history.
pub const HISTORY_CAPACITY: usize = 1_000;
/// Maximum length in bytes of a history entry's detail.
const MAX_DETAIL_BYTES: usize = 500;
/// Maximum number of reload reasons listed in one line.
const MAX_LISTED_REASONS: usize = 3;
/// Maximum number of new warnings logged for one reconciliation.
const MAX_NEW_WARNINGS: usize = 20;

/// The most recent events, oldest first.
#[derive(Clone, Debug, Default)]
pub struct History(Arc<Mutex<VecDeque<HistoryEntry>>>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct HistoryEntry {
    pub at: Timestamp,
    pub event: &'static str,
    pub correlation: Correlation,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub detail: String,
}

pub struct Commentator {
    events: Subscription,
    clock: WallClock,
    history: History,
    /// The hashes of the warnings of the last completed reconciliation.
    warnings: HashSet<u64>,
}

// === impl Commentator ===

impl Commentator {
    pub fn new(bus: &Arc<EventBus>, clock: WallClock, history: History) -> Self {
        let events = bus.observe("Commentator", &EventKind::ALL);
        Self {
            events,
            clock,
            history,
            warnings: HashSet::new(),
        }
    }

    /// Runs until the bus is closed.
    pub async fn run(mut self) {
        while let Some(event) = self.events.next().await {
            self.history.push(HistoryEntry {
                at: self.clock.timestamp(),
                event: event.kind().name(),
                correlation: event.correlation(),
                detail: detail(&event),
            });
            self.comment(event);
        }
    }

    fn comment(&mut self, event: Event) {
        let correlation = event.correlation();
        match event {
            Event::ReconciliationCompleted {
                duration,
                render,
                trigger,
                reports,
                ..
            } => {
                log_completed(correlation, duration, &render, &trigger, &reports);
                self.log_findings(correlation, &render.output.findings);
            }
            Event::ReconciliationFailed { error, trigger, .. } => {
                tracing::error!(
                    target: "haptic::reconciliation", %correlation, phase = %error.phase,
                    findings = error.findings.len(),
                    "reconciliation failed: {trigger} → {error}; nothing was deployed"
                );
            }
            Event::RenderGateCompleted { outcome, .. } => match &outcome.verdict {
                GateVerdict::Passed => {
                    tracing::debug!(%correlation, plan = %outcome.plan.0.short(), "haproxy -c accepted the render");
                }
                GateVerdict::Rejected { findings } => {
                    let messages = haptic_util::join(findings.iter(), "; ");
                    tracing::error!(
                        target: "haptic::reconciliation", %correlation, plan = %outcome.plan.0.short(),
                        quarantined = outcome.quarantined, "haproxy -c rejected the render: {messages}"
                    );
                }
                GateVerdict::Unknown { reason } | GateVerdict::Unfinished { reason } => {
                    tracing::warn!(%correlation, plan = %outcome.plan.0.short(), %reason, "the render was not checked");
                }
            },
            Event::ConfigInvalid { name, findings, .. } => {
                let messages = haptic_util::join(findings.iter(), "; ");
                tracing::error!(
                    target: "haptic::config", %correlation,
                    "{name} was rejected: {messages}; the active configuration is unchanged"
                );
            }
            Event::ConfigValidated { name, warnings, .. } => {
                for warning in warnings.iter() {
                    tracing::warn!(target: "haptic::config", %correlation, code = %warning.code, "{warning}");
                }
                tracing::info!(target: "haptic::config", %correlation, "{name} passed the load gate");
            }
            _ => {}
        }
    }

    /// Logs every error, and each warning when it appears. A warning can be the only sign that a route is closed.
    fn log_findings(&mut self, correlation: Correlation, findings: &[Finding]) {
        let mut warnings = HashSet::with_hasher(self.warnings.hasher().clone());
        let mut new = 0;
        for finding in findings {
            let is_logged = finding.severity == Severity::Error || {
                let hash = self.warnings.hasher().hash_one((&finding.object, &finding.message));
                let is_new = warnings.insert(hash) && !self.warnings.contains(&hash);
                new += usize::from(is_new);
                is_new && new <= MAX_NEW_WARNINGS
            };
            if is_logged {
                tracing::warn!(target: "haptic::finding", %correlation, code = %finding.code, "{finding}");
            } else {
                tracing::debug!(target: "haptic::finding", %correlation, code = %finding.code, "{finding}");
            }
        }
        if new > MAX_NEW_WARNINGS {
            let more = new - MAX_NEW_WARNINGS;
            tracing::warn!(target: "haptic::finding", %correlation, more, "{more} more new warnings; HAPTIC_LOG=debug logs all");
        }
        self.warnings = warnings;
    }
}

// === impl History ===

impl History {
    pub fn entries(&self) -> Vec<HistoryEntry> {
        self.0.lock().iter().cloned().collect()
    }

    fn push(&self, entry: HistoryEntry) {
        let mut history = self.0.lock();
        if history.len() == HISTORY_CAPACITY {
            history.pop_front();
        }
        history.push_back(entry);
    }
}

fn log_completed(
    correlation: Correlation,
    duration: Duration,
    render: &Render,
    trigger: &Trigger,
    reports: &[PodReport],
) {
    let line = line(duration, render, trigger, reports);
    let verdict = reports.iter().filter_map(|report| report.mode).max();
    let findings = &render.output.findings;
    let failed = reports
        .iter()
        .filter(|report| report.outcome == PodOutcome::Failed)
        .count();
    let fields = tracing::field::display(verdict.map_or_else(|| "none".to_owned(), |mode| mode.to_string()));
    let plan = render.plan().0.short();
    let seq = render.seq;
    let total_ms = millis(duration);
    let render_ms = millis(render.output.timing.render);
    if failed > 0 {
        tracing::error!(
            target: "haptic::reconciliation", %correlation, plan, seq, mode = fields, total_ms, render_ms,
            findings = findings.len(), failed, "{line}"
        );
    } else if is_irrelevant_change(trigger, reports) {
        tracing::debug!(target: "haptic::reconciliation", %correlation, plan, seq, mode = fields, total_ms, render_ms, "{line}");
    } else {
        tracing::info!(
            target: "haptic::reconciliation", %correlation, plan, seq, mode = fields, total_ms, render_ms,
            units_rendered = render.output.timing.units_rendered, findings = findings.len(), "{line}"
        );
    }
}

/// Returns whether only objects changed, and no pod did. Most objects of a watched kind are not haptic's.
fn is_irrelevant_change(trigger: &Trigger, reports: &[PodReport]) -> bool {
    let only_objects = trigger.causes.iter().all(|cause| matches!(cause, Cause::Resource(_)));
    let no_pod_changed = reports.iter().all(|report| report.mode == Some(Mode::Noop));

    only_objects && no_pod_changed && !reports.is_empty()
}

/// Formats the summary line, such as `reconciled: EndpointSlice shop/web changed → runtime (2 ops) in 6.1 ms (render
/// 1.2, check async, apply 2.4), 0 findings`.
fn line(duration: Duration, render: &Render, trigger: &Trigger, reports: &[PodReport]) -> String {
    let mut line = format!("reconciled: {trigger} → {}", describe_result(reports));
    let timing = &render.output.timing;
    let apply = reports.iter().map(|report| report.apply).max().unwrap_or_default();
    let _ = write!(line, " in {} ms (render {}", tenths(duration), tenths(timing.render));
    let validators = timing.auxiliary + timing.external;
    if !validators.is_zero() {
        let _ = write!(line, ", validators {}", tenths(validators));
    }
    let _ = write!(line, ", check async, apply {}), ", tenths(apply));
    match render.output.findings.len() {
        1 => line.push_str("1 finding"),
        many => {
            let _ = write!(line, "{many} findings");
        }
    }
    for report in reports {
        if let Some(error) = &report.error {
            let _ = write!(line, "; pod {}: {error}", report.pod);
        }
    }
    line
}

/// Describes the most disruptive outcome among the pods, with the reasons for a reload.
pub(crate) fn describe_result(reports: &[PodReport]) -> String {
    let mut text = describe_action(reports);
    let reload = most_disruptive(reports).filter(|worst| matches!(worst.mode, Some(Mode::Reload | Mode::Scheduled)));
    let reasons = reload.map_or(&[][..], |report| &report.reasons);
    if !reasons.is_empty() {
        let listed = haptic_util::join(reasons.iter().take(MAX_LISTED_REASONS), "; ");
        let _ = write!(text, " because {listed}");
    }
    if reasons.len() > MAX_LISTED_REASONS {
        let _ = write!(text, " and {} more reasons", reasons.len() - MAX_LISTED_REASONS);
    }
    text
}

/// Describes the most disruptive outcome among the pods.
pub fn describe_action(reports: &[PodReport]) -> String {
    let Some(worst) = most_disruptive(reports) else {
        return "no pod".to_owned();
    };
    let mut text = match (worst.outcome, worst.mode) {
        (PodOutcome::Failed, _) => "failed".to_owned(),
        (_, Some(Mode::Runtime)) if worst.ops_run == 1 => "runtime (1 op)".to_owned(),
        (_, Some(Mode::Runtime)) => format!("runtime ({} ops)", worst.ops_run),
        (_, Some(Mode::Scheduled)) => "reload scheduled".to_owned(),
        (_, Some(mode)) => mode.to_string(),
        (_, None) => "nothing".to_owned(),
    };
    if reports.len() > 1 {
        let _ = write!(text, " on {} pods", reports.len());
    }
    text
}

fn most_disruptive(reports: &[PodReport]) -> Option<&PodReport> {
    let disruption = |report: &&PodReport| (report.outcome == PodOutcome::Failed, report.mode);
    reports.iter().max_by_key(disruption)
}

fn detail(event: &Event) -> String {
    match event {
        Event::ReconciliationTriggered { trigger, .. } => trigger.to_string(),
        Event::ResourceIndexUpdated { change, .. } => change.to_string(),
        Event::TemplateRendered { render, .. } => format!("plan {}", render.plan().0.short()),
        Event::ReconciliationFailed { error, .. } => truncate(&format!("phase {error}"), MAX_DETAIL_BYTES),
        Event::BecameLeader { epoch, .. } => format!("epoch {epoch}"),
        Event::RenderGateCompleted { outcome, .. } => {
            format!("{} plan {}", outcome.verdict.label(), outcome.plan.0.short())
        }
        Event::ConfigValidationRequest { request, .. } => request.candidate.name.to_string(),
        Event::ConfigValidationResponse {
            validator, findings, ..
        } => {
            format!("validator {}, findings: {}", validator.name(), findings.len())
        }
        Event::InstanceDeploymentFailed { report, .. } => format!("pod {}", report.pod),
        Event::ConfigParsed { name, .. } | Event::ConfigValidated { name, .. } | Event::ConfigInvalid { name, .. } => {
            name.to_string()
        }
        _ => String::new(),
    }
}

fn millis(duration: Duration) -> f64 {
    (duration.as_secs_f64() * 1e6).round() / 1e3
}

fn tenths(duration: Duration) -> String {
    format!("{:.1}", duration.as_secs_f64() * 1e3)
}

#[cfg(test)]
mod tests;
