//! `--once`: observes one reconciliation until both the acknowledgement and the gate's verdict have arrived.

use std::{sync::Arc, time::Duration};

use haptic_model::{Finding, PlanId, Reason};
use haptic_pipeline::execute::PipelineError;
use haptic_stages::{
    bus::{EventBus, Subscription},
    events::{Event, EventKind, GateVerdict, Render},
    pod::{PodOutcome, PodReport},
};
use thiserror::Error;

/// The result of a successful `--once` run.
#[derive(Clone, Debug)]
pub struct OnceReport {
    pub render: Arc<Render>,
    pub pods: Vec<PodReport>,
    pub duration: Duration,
}

/// The reason a `--once` run failed. The previous configuration stays active.
#[derive(Debug, Error)]
pub enum OnceError {
    #[error("the pipeline failed")]
    Pipeline(#[source] Arc<PipelineError>),
    #[error("HAProxy rejected the render: {}", haptic_util::join(.0.iter(), "; "))]
    Rejected(Vec<Finding>),
    #[error("HAProxy's check of the render did not finish: {0}")]
    Unfinished(Reason),
    #[error("the deployment to pod {pod} failed: {message}")]
    Deployment { pod: Arc<str>, message: String },
    #[error("the event bus was closed before the reconciliation completed")]
    Closed,
}

pub(super) struct OncePass {
    events: Subscription,
    started: tokio::time::Instant,
    checked: Option<PlanId>,
    applied: Option<(Arc<Render>, Vec<PodReport>)>,
}

// === impl OncePass ===

impl OncePass {
    pub(super) fn observe(bus: &EventBus) -> Self {
        let kinds = [
            EventKind::ReconciliationFailed,
            EventKind::RenderGateCompleted,
            EventKind::DeploymentCompleted,
        ];
        let events = bus.observe("Once", &kinds);
        Self {
            events,
            started: tokio::time::Instant::now(),
            checked: None,
            applied: None,
        }
    }

    /// Waits until the same plan has been both deployed and checked.
    pub(super) async fn complete(mut self) -> Result<OnceReport, OnceError> {
        while let Some(event) = self.events.next().await {
            match event {
                Event::ReconciliationFailed { error, .. } => return Err(OnceError::Pipeline(error)),
                Event::RenderGateCompleted { outcome, .. } => match &outcome.verdict {
                    // The next render excludes the rejected units.
                    GateVerdict::Rejected { .. } if outcome.quarantined > 0 => {}
                    GateVerdict::Rejected { findings } => return Err(OnceError::Rejected(findings.clone())),
                    GateVerdict::Unfinished { reason } => return Err(OnceError::Unfinished(reason.clone())),
                    GateVerdict::Passed | GateVerdict::Unknown { .. } => self.checked = Some(outcome.plan),
                },
                Event::DeploymentCompleted { render, reports, .. } => self.deployed(render, &reports)?,
                _ => {}
            }
            if let Some((render, pods)) = self.applied.take_if(|(render, _)| self.checked == Some(render.plan())) {
                return Ok(OnceReport {
                    render,
                    pods,
                    duration: self.started.elapsed(),
                });
            }
        }
        Err(OnceError::Closed)
    }

    fn deployed(&mut self, render: Arc<Render>, reports: &[PodReport]) -> Result<(), OnceError> {
        if let Some(failed) = reports.iter().find(|report| report.outcome == PodOutcome::Failed) {
            let message = failed.error.clone().unwrap_or_default();
            return Err(OnceError::Deployment {
                pod: failed.pod.clone(),
                message,
            });
        }
        // A scheduled reload is reported again when it completes.
        if reports.iter().all(|report| report.outcome == PodOutcome::Serving) {
            self.applied = Some((render, reports.to_vec()));
        }
        Ok(())
    }
}
