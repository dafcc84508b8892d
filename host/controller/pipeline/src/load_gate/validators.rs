//! The four config validators.

use haptic_model::{Finding, FindingCode};

use crate::{
    load_gate::ConfigValidationRequest,
    validation_tests::{TestRun, TestSelection, request::Requests},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigValidator {
    Basic,
    Template,
    JsonPath,
    ValidationTests,
}

// === impl ConfigValidator ===

impl ConfigValidator {
    /// All validators, in the order in which their findings are reported.
    pub const ALL: [Self; 4] = [Self::Basic, Self::Template, Self::JsonPath, Self::ValidationTests];

    /// Returns the name that findings use.
    pub fn name(self) -> &'static str {
        match self {
            Self::Basic => "basic",
            Self::Template => "template",
            Self::JsonPath => "jsonpath",
            Self::ValidationTests => "validationtests",
        }
    }

    /// Returns the finding for a validator that panicked or was shut down.
    pub fn stopped(self) -> Finding {
        Finding::error(
            FindingCode::ConfigInvalid,
            format!("the validator {} stopped without a result", self.name()),
        )
        .hint("report this as a bug, and include the configuration that causes it")
    }

    /// Returns the errors that this validator finds in the request. Blocks.
    pub fn validate(self, request: &ConfigValidationRequest) -> Vec<Finding> {
        match self {
            Self::Basic => request.candidate.check_basics(),
            Self::Template => request.renderer().as_ref().err().cloned().unwrap_or_default(),
            Self::JsonPath => request.resources().as_ref().err().cloned().unwrap_or_default(),
            Self::ValidationTests => run_tests(request),
        }
    }
}

/// Skips the tests of a candidate that another validator rejects, because they would only repeat its findings.
fn run_tests(request: &ConfigValidationRequest) -> Vec<Finding> {
    let (Ok(renderer), Ok(resources)) = (request.renderer(), request.resources()) else {
        return Vec::new();
    };
    if !request.candidate.check_basics().is_empty() {
        return Vec::new();
    }
    let run = TestRun {
        candidate: &request.candidate,
        renderer: renderer.clone(),
        resources,
        plugins: request.plugins.clone(),
        checker: &*request.checker,
        // A pod cannot create the namespaces that isolate a running HAProxy from the controller's network.
        requests: Requests::Skip("the load gate sends no requests"),
        haproxy: request.haproxy,
        now: request.now,
        cancelled: &request.cancelled,
    };
    let results = run.run(&TestSelection::All);
    if results.skipped_assertions > 0 {
        tracing::info!(
            target: "haptic::config", skipped = results.skipped_assertions,
            "the load gate skips request assertions; run them with `haptic validate`"
        );
    }
    results.failures().collect()
}
