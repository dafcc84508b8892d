//! The results of a test run.

use std::{fmt, sync::Arc, time::Duration};

use haptic_plugin_host::{FailedCall, Inspection};
use serde::Serialize;

/// The results of a test run, in presentation order.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TestReport {
    pub plugin: String,
    /// The haptic version that ran the plugin.
    pub haptic: &'static str,
    /// `None` if the module is not a component.
    pub module: Option<ModuleFacts>,
    pub summary: TestSummary,
    /// The author's cases, then the checks.
    pub results: Vec<PluginTestResult>,
    /// One row per case. Empty if the plugin fails to load.
    pub costs: Vec<CaseCost>,
    /// Whether a case failed because its file could not be read or written.
    #[serde(skip)]
    pub has_file_errors: bool,
    /// The input on which the plugin was last stopped in a check that failed.
    #[serde(skip)]
    pub failed_input: Option<CheckInput>,
}

/// An input that a conformance check has generated.
#[derive(Clone)]
pub enum CheckInput {
    Call(Arc<FailedCall>),
    /// The `case.json` of a request.
    Request(serde_json::Value),
}

/// Metadata of the component.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ModuleFacts {
    pub bytes: u64,
    /// The digest to pin in the plugin's `module.sha256`.
    pub sha256: String,
    pub generation: Option<String>,
    pub contracts: Vec<String>,
    pub pure: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct TestSummary {
    pub passed: usize,
    pub warned: usize,
    pub failed: usize,
    pub skipped: usize,
}

/// The result of one case or check.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PluginTestResult {
    pub group: TestGroup,
    pub name: String,
    pub status: Status,
    /// A description of the result, including the fix for a failure. May span several lines.
    pub says: String,
    #[serde(rename = "millis", serialize_with = "millis")]
    pub elapsed: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum TestGroup {
    /// A case written by the plugin author.
    Case,
    /// A conformance check.
    Check,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    Passed,
    /// Allowed by the contract, but worth reviewing.
    Warned,
    Failed,
    /// Not applicable. The message gives the reason.
    Skipped,
}

/// The resource use of one case.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CaseCost {
    pub case: String,
    /// The fastest of several calls, to exclude noise from other load on the machine.
    #[serde(rename = "micros", serialize_with = "micros")]
    pub elapsed: Duration,
    /// Size of the instance's memories and tables after the call. They never shrink, so this is the peak.
    pub memory_bytes: u64,
    /// Bytes read from the request's files. 0 for filters.
    pub input_bytes: u64,
}

/// The status and message of a case or check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TestOutcome {
    pub(crate) status: Status,
    pub(crate) says: String,
}

// === impl TestReport ===

impl TestReport {
    /// Returns whether no case or check failed.
    pub fn passed(&self) -> bool {
        self.summary.failed == 0
    }
}

// === impl CheckInput ===

impl fmt::Debug for CheckInput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CheckInput").finish_non_exhaustive()
    }
}

// === impl ModuleFacts ===

impl From<&Inspection> for ModuleFacts {
    fn from(inspection: &Inspection) -> Self {
        Self {
            bytes: inspection.size,
            sha256: inspection.sha256.to_string(),
            generation: inspection.generation.clone(),
            contracts: inspection.contracts.iter().map(ToString::to_string).collect(),
            pure: inspection.pure,
        }
    }
}

// === impl TestSummary ===

impl TestSummary {
    pub(crate) fn from_results(results: &[PluginTestResult]) -> Self {
        let count = |status| results.iter().filter(|result| result.status == status).count();
        Self {
            passed: count(Status::Passed),
            warned: count(Status::Warned),
            failed: count(Status::Failed),
            skipped: count(Status::Skipped),
        }
    }
}

// === impl TestOutcome ===

impl TestOutcome {
    pub(crate) fn pass(says: impl Into<String>) -> Self {
        Self {
            status: Status::Passed,
            says: says.into(),
        }
    }

    pub(crate) fn warn(says: impl Into<String>) -> Self {
        Self {
            status: Status::Warned,
            says: says.into(),
        }
    }

    pub(crate) fn fail(says: impl Into<String>) -> Self {
        Self {
            status: Status::Failed,
            says: says.into(),
        }
    }

    pub(crate) fn skip(reason: impl Into<String>) -> Self {
        Self {
            status: Status::Skipped,
            says: reason.into(),
        }
    }
}

fn millis<S: serde::Serializer>(elapsed: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_f64(rounded(elapsed.as_secs_f64() * 1e3))
}

pub(crate) fn micros<S: serde::Serializer>(elapsed: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_f64(rounded(elapsed.as_secs_f64() * 1e6))
}

/// Rounds to one decimal place.
fn rounded(number: f64) -> f64 {
    (number * 10.0).round() / 10.0
}
