//! One check with its deadline and its queue.

use std::{
    panic::AssertUnwindSafe,
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::FutureExt as _;
use haptic_plugin_host::request::validate_decision;
use haptic_request_api::{Check, CheckKind, CheckRequest, CheckSpec, Decision, Effects, HeaderEdit};
use haptic_request_checks::oidc::SESSIONS_HEADER;
use tokio::{sync::Semaphore, time::timeout_at};

use crate::{
    failure::Failure,
    metered,
    plugin::PluginCheck,
    report::CheckReport,
    tenant::{CHECK_QUEUE_BYTES, MIN_REQUEST_BYTES, Tenant},
};

pub(crate) struct LoadedCheck {
    pub(crate) spec: Arc<CheckSpec>,
    pub(crate) report: Arc<CheckReport>,
    /// An error if the check was rejected.
    pub(crate) runner: Result<Runner, Failure>,
    tenant: Arc<Tenant>,
    /// One permit for each byte of the requests that wait or run.
    queue: Semaphore,
}

pub(crate) struct CheckOutput {
    pub(crate) decision: Decision,
    pub(crate) effects: Effects,
}

pub(crate) enum Runner {
    Builtin(Arc<dyn Check>),
    Plugin(Arc<PluginCheck>),
}

// === impl LoadedCheck ===

impl LoadedCheck {
    pub(crate) fn new(
        spec: Arc<CheckSpec>,
        report: Arc<CheckReport>,
        runner: Result<Runner, Failure>,
        tenant: Arc<Tenant>,
    ) -> Self {
        Self {
            spec,
            report,
            runner,
            tenant,
            queue: Semaphore::new(CHECK_QUEUE_BYTES),
        }
    }

    pub(crate) fn has_response_phase(&self) -> bool {
        matches!(&self.spec.kind, CheckKind::Plugin(plugin) if plugin.grants.responses)
    }

    pub(crate) async fn decide(
        &self,
        request: &Arc<CheckRequest>,
        bytes: usize,
        now: Instant,
    ) -> Result<CheckOutput, Failure> {
        let runner = self.runner.as_ref().map_err(Failure::clone)?;
        let tenant_queue = match runner {
            Runner::Builtin(_) => &self.tenant.builtin.queue,
            Runner::Plugin(_) => &self.tenant.plugins.queue,
        };
        let permits = |bytes: usize| u32::try_from(bytes.max(MIN_REQUEST_BYTES)).unwrap_or(u32::MAX);
        let _in_check = self
            .queue
            .try_acquire_many(permits(bytes))
            .map_err(|_| Failure::Overloaded)?;
        // An uploaded body is not part of the frame. Two of the largest would fill the queue of a check.
        let _in_tenant = tenant_queue
            .try_acquire_many(permits(bytes.max(request.body.len())))
            .map_err(|_| Failure::Overloaded)?;
        let deadline = now + Duration::from_millis(self.spec.timeout_ms);
        match runner {
            Runner::Plugin(plugin) => plugin.decide(request, deadline).await,
            Runner::Builtin(check) => {
                let checking = AssertUnwindSafe(self.run_builtin(check, request)).catch_unwind();
                let result = timeout_at(deadline.into(), checking)
                    .await
                    .map_err(|_| Failure::Timeout)?;
                Ok(validated(result.map_err(|_| Failure::Panic)??)?.into())
            }
        }
    }

    async fn run_builtin(&self, check: &Arc<dyn Check>, request: &Arc<CheckRequest>) -> Result<Decision, Failure> {
        // A limit is always cheap, and must not wait behind the flood that it stops.
        if self.spec.kind == CheckKind::RateLimit {
            return check.check(request).await.map_err(Failure::from_error);
        }
        let check = Arc::clone(check);
        let request = Arc::clone(request);
        let checking = Box::pin(async move { check.check(&request).await });
        metered::run(&self.tenant.builtin, checking)
            .await?
            .map_err(Failure::from)
    }
}

// === impl CheckOutput ===

impl From<Decision> for CheckOutput {
    fn from(decision: Decision) -> Self {
        Self {
            decision,
            effects: Effects::default(),
        }
    }
}

/// Validates the decision of a built-in check. Unlike a plugin, a login may remove the header with its cookies.
fn validated(mut decision: Decision) -> Result<Decision, Failure> {
    let is_removal = |edit: &mut HeaderEdit| matches!(edit, HeaderEdit::Remove(name) if name == SESSIONS_HEADER);
    let removals: Vec<_> = match &mut decision {
        Decision::Continue { request_edits, .. } => request_edits.extract_if(.., is_removal).collect(),
        Decision::Respond(_) => Vec::new(),
    };
    validate_decision(&decision).map_err(|error| Failure::Error(error.to_string()))?;
    if let Decision::Continue { request_edits, .. } = &mut decision {
        request_edits.extend(removals);
    }
    Ok(decision)
}
