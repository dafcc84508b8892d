//! Instrumented plugin calls for conformance checks and benchmarks.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use haptic_model::traits::{
    Contract, Diagnostic, FilterCall, FilterError, FilterSession, PluginFailure, PluginFailureKind, PluginReport,
};

use crate::{
    last_failure::FailedInput,
    limits::Limits,
    plugin::LoadedPlugin,
    report::validate_report,
    session::{self, Instance},
    stack,
    v1::types::{self, Finding},
    validate::{self, ValidatorRequest},
};

/// The result and resource use of a validator call.
#[derive(Clone, Debug)]
pub struct ProbeResult {
    /// The report that the pipeline would receive.
    pub report: PluginReport,
    /// The guest's report before validation, if it returned one.
    pub raw: Option<RawReport>,
    /// The final size of the instance's memories and tables, which is also the peak.
    pub memory_bytes: u64,
    /// Bytes read from the request's files.
    pub input_bytes: u64,
}

/// An unvalidated report from a guest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RawReport {
    pub verdict: ProbeVerdict,
    pub warnings: Vec<Diagnostic>,
    pub errors: Vec<Diagnostic>,
}

/// The verdict that a guest reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeVerdict {
    Valid,
    Warning,
    Error,
}

/// Direct access to one plugin's filters. Results are not cached, and undeclared names also reach the plugin. As in a
/// render, one instance is reused until it fails.
pub struct DirectFilters {
    plugin: Arc<LoadedPlugin>,
    instance: Option<Instance>,
}

// === impl LoadedPlugin ===

impl LoadedPlugin {
    /// Calls a validator as the pipeline would, but with custom `limits`. Blocks.
    pub fn probe(&self, request: &ValidatorRequest<'_>, limits: Limits) -> ProbeResult {
        let started = Instant::now();
        let _in_flight = self.ticker.enter();
        let mut store = self.store_within(limits);
        let guest_result = validate::guest_report(self, &mut store, request);
        let elapsed = started.elapsed();
        let raw = guest_result.as_ref().ok().map(RawReport::from);
        let outcome = guest_result.and_then(|report| {
            validate_report(report, &request.files()).map_err(|message| PluginFailureKind::Contract { message }.into())
        });
        let call = store.data();
        let memory_bytes = call.limiter.held();
        let input_bytes = call.input_read;

        let report = validate::report(self, request, elapsed, outcome);
        if let Some(failure) = report.failure.as_ref().filter(|failure| is_unhandled(failure)) {
            self.record_failure(failure, FailedInput::from_request(request, Arc::default()));
        }
        ProbeResult {
            report,
            raw,
            memory_bytes,
            input_bytes,
        }
    }

    /// Measures the fixed overhead of a call: starting an instance and dropping it. Returns `None` if the
    /// plugin does not export `contract` or fails.
    pub fn try_start(&self, contract: Contract) -> Option<Duration> {
        let started = Instant::now();
        let _in_flight = self.ticker.enter();
        stack::with_guest_stack(|| self.start(&mut self.store(), contract).ok()?.ok())?;
        Some(started.elapsed())
    }

    /// Returns direct access to the plugin's filters, or `None` if it exports none.
    pub fn direct_filters(self: &Arc<Self>) -> Option<DirectFilters> {
        self.exports.template_filters.as_ref()?;
        Some(DirectFilters {
            plugin: Arc::clone(self),
            instance: None,
        })
    }
}

/// The checks allow a plugin to return an error for their malformed inputs, so only other failures are recorded.
fn is_unhandled(failure: &PluginFailure) -> bool {
    !matches!(failure.kind, PluginFailureKind::Reported { .. })
}

// === impl DirectFilters ===

impl DirectFilters {
    /// Returns the size of the instance's memories and tables, or 0 before the first call and after a failure.
    pub fn memory_bytes(&self) -> u64 {
        self.instance
            .as_ref()
            .map_or(0, |instance| instance.store.data().limiter.held())
    }

    /// Returns the plugin's timeout per call.
    pub fn timeout(&self) -> Duration {
        self.plugin.limits.timeout
    }

    /// Calls a filter with a custom `timeout`. Blocks.
    pub fn call_within(&mut self, call: FilterCall<'_>, timeout: Duration) -> Result<String, FilterError> {
        let started = Instant::now();
        let outcome = session::apply(&mut self.instance, &self.plugin, call, started, timeout);
        let result = self.plugin.count(Contract::TemplateFilter, started.elapsed(), outcome);
        if let Err(failure) = &result
            && is_unhandled(failure)
        {
            self.plugin.record_failure(failure, FailedInput::from_filter_call(call));
        }

        result?.map_err(|message| FilterError::Rejected {
            filter: call.filter.to_owned(),
            message,
        })
    }
}

impl FilterSession for DirectFilters {
    fn call(&mut self, call: FilterCall<'_>) -> Result<String, FilterError> {
        self.call_within(call, self.timeout())
    }
}

// === impl RawReport ===

impl From<&types::Report> for RawReport {
    fn from(report: &types::Report) -> Self {
        let verdict = match report.verdict {
            types::Verdict::Valid => ProbeVerdict::Valid,
            types::Verdict::Warning => ProbeVerdict::Warning,
            types::Verdict::Error => ProbeVerdict::Error,
        };
        let diagnostics = |findings: &[Finding]| findings.iter().map(diagnostic).collect();
        Self {
            verdict,
            warnings: diagnostics(&report.warnings),
            errors: diagnostics(&report.errors),
        }
    }
}

fn diagnostic(finding: &Finding) -> Diagnostic {
    let Finding {
        path,
        line,
        column,
        message,
    } = finding;
    Diagnostic {
        path: path.clone(),
        line: *line,
        column: *column,
        message: message.clone(),
    }
}

// === impl ProbeVerdict ===

impl ProbeVerdict {
    /// Returns the name used in reports.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Valid => "valid",
            Self::Warning => "warning",
            Self::Error => "error",
        }
    }
}
