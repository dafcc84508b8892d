//! The HAProxy pods of the fleet, and per-pod deployment reports.

use std::{fmt, net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};

use haptic_agent_api::Timing;
use haptic_model::{BindRecord, Finding, MinorVersion, Mode, PlanId, Reason, Verdict};
use serde::Serialize;
use tokio::time::Instant;

/// A pod that runs HAProxy and its agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pod {
    /// Unique in the fleet, because all pods are in one namespace.
    pub name: Arc<str>,
    /// Distinguishes a pod from a later one with the same name. Empty in standalone mode.
    pub uid: Arc<str>,
    pub endpoint: Endpoint,
    /// The major and minor version of its HAProxy, or `None` if not known yet.
    pub haproxy: Option<MinorVersion>,
}

/// The address of a pod's agent.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Endpoint {
    Unix(PathBuf),
    /// mTLS with TLS 1.3.
    Tls(SocketAddr),
}

/// The result of one deployment to one pod. It holds no render data, because reports are retained for a long time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PodReport {
    pub pod: Arc<str>,
    /// The render that this report is about.
    pub plan: PlanId,
    pub outcome: PodOutcome,
    /// The verdict of the diff, or `None` if the deployment failed before it.
    pub verdict: Option<Verdict>,
    /// The mode in which the agent applied the render.
    pub mode: Option<Mode>,
    pub applied_plan: Option<PlanId>,
    pub running_plan: Option<PlanId>,
    pub haproxy: Option<String>,
    /// The reasons for a reload, and any notes.
    pub reasons: Vec<Reason>,
    pub ops_run: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The addresses that the pod could not bind, if that caused the error.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unbound: Vec<BindRecord>,
    /// The checks that the pod's request host does not run. The rest of the render is not affected.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failed_checks: Vec<Finding>,
    /// The time taken to diff against the baseline.
    #[serde(skip)]
    pub diff: Duration,
    /// The round-trip time of the apply request.
    #[serde(skip)]
    pub apply: Duration,
    /// `None` if the deployment failed before the diff.
    #[serde(skip)]
    pub timing: Option<ApplyTiming>,
}

/// The start times of the last attempt's steps, and the agent's own timing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ApplyTiming {
    pub diff_started: Instant,
    /// `None` if there was nothing to send.
    pub apply_started: Option<Instant>,
    pub agent: Timing,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum PodOutcome {
    /// The pod runs the render.
    Serving,
    /// The files are written, and the reload follows when the reload interval has elapsed.
    Scheduled,
    /// The pod does not run the render. The report has the error, and the deployment is retried.
    Failed,
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unix(socket) => write!(f, "{}", socket.display()),
            Self::Tls(address) => write!(f, "{address}"),
        }
    }
}

// === impl PodReport ===

impl PodReport {
    /// Takes over what an earlier deployment has done to the pod, if that was more. A no-op must not hide a reload.
    pub(crate) fn absorb(&mut self, earlier: &Self) {
        let have_succeeded = self.outcome == PodOutcome::Serving && earlier.outcome == PodOutcome::Serving;
        if !have_succeeded {
            return;
        }

        self.ops_run += earlier.ops_run;
        self.apply += earlier.apply;
        if earlier.mode > self.mode {
            self.mode = earlier.mode;
            self.verdict = earlier.verdict;
            self.reasons.clone_from(&earlier.reasons);
        }
    }

    /// Returns HAProxy's output if it failed to load the render, unless a busy port was the cause.
    pub fn load_error(&self) -> Option<&str> {
        self.error
            .as_deref()
            .filter(|_| self.mode == Some(Mode::Rejected) && self.unbound.is_empty())
    }
}

impl fmt::Display for PodReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let outcome = match self.outcome {
            PodOutcome::Serving => "runs",
            PodOutcome::Scheduled => "has scheduled a reload for",
            PodOutcome::Failed => "failed to apply",
        };
        write!(f, "pod {} {outcome} plan {}", self.pod, self.plan.0.short())?;
        if let Some(mode) = self.mode {
            write!(f, " ({mode}, {} operations)", self.ops_run)?;
        }
        for (index, reason) in self.reasons.iter().enumerate() {
            write!(f, "{} {reason}", if index == 0 { " because" } else { ";" })?;
        }
        if let Some(first) = self.failed_checks.first() {
            write!(
                f,
                ", except for {} of its checks or routes: {first}",
                self.failed_checks.len()
            )?;
        }
        match &self.error {
            Some(error) => write!(f, ": {error}"),
            None => Ok(()),
        }
    }
}
