//! The runner for `spec.validationTests`: renders fixtures and evaluates assertions on the output. The load gate and
//! `haptic validate` share it, so their results agree.
//!
//! Tests run in parallel, and results are sorted by name. `_global` is not run itself: its fixtures and assertions are
//! added to every other test. The runner blocks.

mod assertion;
mod declared;
mod fixtures;
pub mod request;
mod rules;

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
    time::Duration,
};

use haptic_api::{Assertion, AssertionType, ValidationTest};
use haptic_config::{Candidate, GLOBAL_TEST};
use haptic_model::{Finding, FindingCode, MinorVersion, traits::Now};
use haptic_plugin_host::PluginSet;
use haptic_render::{Installation, Renderer};
use haptic_store::WatchedResource;
use parking_lot::Mutex;
use serde::Serialize;
use tokio::time::Instant;

use crate::{
    config_check::{Cancellation, ConfigCheck},
    validation_tests::{assertion::Subject, fixtures::merge_global, request::Requests},
};

/// Maximum number of tests that run in parallel.
const MAX_WORKERS: usize = 8;

/// The inputs for running the tests of one candidate.
pub struct TestRun<'a> {
    pub candidate: &'a Candidate,
    pub renderer: Arc<Renderer>,
    pub resources: &'a [WatchedResource],
    pub plugins: Arc<PluginSet>,
    pub checker: &'a dyn ConfigCheck,
    pub requests: Requests<'a>,
    pub haproxy: MinorVersion,
    pub now: Now,
    pub cancelled: &'a Cancellation,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TestSelection {
    All,
    Named(Vec<String>),
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TestResults {
    pub total_tests: usize,
    pub passed_tests: usize,
    pub failed_tests: usize,
    /// The number of `request` assertions that did not run.
    pub skipped_assertions: usize,
    #[serde(serialize_with = "seconds")]
    pub duration: Duration,
    /// Sorted by name.
    pub tests: Vec<TestResult>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TestResult {
    pub test_name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    pub passed: bool,
    #[serde(serialize_with = "seconds")]
    pub duration: Duration,
    /// The error message, if the render failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub render_error: Option<String>,
    pub assertions: Vec<AssertionResult>,
    /// The rendered files by path, excluding certificates.
    #[serde(skip)]
    pub rendered: BTreeMap<String, String>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AssertionResult {
    #[serde(rename = "type")]
    pub kind: AssertionType,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    pub passed: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The reason why the assertion did not run. It then does not fail its test.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skipped: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// The size of the target in bytes, if it is rendered text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target_size: Option<usize>,
    /// The first characters of the target.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target_preview: Option<String>,
}

// === impl TestRun ===

impl TestRun<'_> {
    /// Runs the tests with a fixed value of `installation`, so that they have the same result wherever they run.
    pub fn run(&self, selection: &TestSelection) -> TestResults {
        let mut candidate = self.candidate.clone();
        candidate.templates.write_access.move_to(Installation::default());
        fixtures::replace_certificates(&mut candidate);
        // The same templates have already compiled, and the installation cannot change that.
        let renderer = Renderer::compile(candidate.templates.clone(), self.plugins.clone());
        let renderer = renderer.map_or_else(|_| self.renderer.clone(), Arc::new);
        TestRun {
            candidate: &candidate,
            renderer,
            plugins: self.plugins.clone(),
            ..*self
        }
        .run_selected(selection)
    }

    fn run_selected(&self, selection: &TestSelection) -> TestResults {
        let started = Instant::now();
        let global = self.candidate.tests.get(GLOBAL_TEST);
        let selected: Vec<_> = self
            .candidate
            .tests
            .iter()
            .filter(|(name, _)| *name != GLOBAL_TEST && selection.includes(name))
            .map(|(name, test)| (name.as_str(), merge_global(test, global)))
            .collect();
        let mut tests = self.run_all(&selected);
        tests.extend(self.run_rule_tests(selection));
        tests.extend(selection.unknown(&tests));
        tests.sort_by(|a, b| a.test_name.cmp(&b.test_name));
        let passed_tests = tests.iter().filter(|test| test.passed).count();
        TestResults {
            total_tests: tests.len(),
            passed_tests,
            failed_tests: tests.len() - passed_tests,
            skipped_assertions: tests.iter().flat_map(TestResult::skip_reasons).count(),
            duration: started.elapsed(),
            tests,
        }
    }

    /// Renders the fixtures of one test once, without evaluating its assertions.
    pub fn render_fixtures(&self, name: &str) {
        if let Some(test) = self.candidate.tests.get(name) {
            Subject::render(self, &merge_global(test, self.candidate.tests.get(GLOBAL_TEST)));
        }
    }

    fn run_all(&self, tests: &[(&str, ValidationTest)]) -> Vec<TestResult> {
        let cores = haptic_util::cgroup::threads();
        let next = AtomicUsize::new(0);
        let results = Mutex::new(Vec::with_capacity(tests.len()));
        let work = || {
            while let Some((name, test)) = tests.get(next.fetch_add(1, Ordering::Relaxed)) {
                let result = self.run_one(name, test);
                results.lock().push(result);
            }
        };
        thread::scope(|scope| {
            for _ in 1..tests.len().min(cores).min(MAX_WORKERS) {
                scope.spawn(work);
            }
            work();
        });
        results.into_inner()
    }

    fn run_one(&self, name: &str, test: &ValidationTest) -> TestResult {
        let started = Instant::now();
        let subject = Subject::render(self, test);
        let mut requests = request::evaluate(self, subject.rendered(), &test.assertions);
        let evaluate = |(index, assertion)| requests.remove(&index).unwrap_or_else(|| subject.evaluate(assertion));
        let assertions: Vec<_> = test.assertions.iter().enumerate().map(evaluate).collect();
        let render_error = subject.render_error();
        // A test that targets `rendering_error` expects the render to fail, and passes if all its assertions do.
        let expected = test
            .assertions
            .iter()
            .any(|assertion| assertion.target.as_deref() == Some("rendering_error"));
        let failed_render = render_error.is_some() && !expected;
        TestResult {
            test_name: name.to_owned(),
            description: test.description.clone(),
            passed: !failed_render && !assertions.is_empty() && assertions.iter().all(|result| result.passed),
            duration: started.elapsed(),
            render_error: render_error
                .or_else(|| assertions.is_empty().then(|| "the test has no assertions".to_owned())),
            assertions,
            rendered: subject.texts(),
        }
    }
}

// === impl TestSelection ===

impl TestSelection {
    fn includes(&self, name: &str) -> bool {
        match self {
            Self::All => true,
            Self::Named(names) => names.iter().any(|wanted| wanted == name),
        }
    }

    /// Returns a failure for each selected name that matches no test, so that a mistyped `--test` does not pass.
    fn unknown(&self, tests: &[TestResult]) -> Vec<TestResult> {
        let Self::Named(names) = self else { return Vec::new() };
        let unknown = names
            .iter()
            .filter(|name| tests.iter().all(|test| test.test_name != **name));
        unknown
            .map(|name| TestResult {
                test_name: name.clone(),
                description: None,
                passed: false,
                duration: Duration::ZERO,
                render_error: Some("there is no test with this name".to_owned()),
                assertions: Vec::new(),
                rendered: BTreeMap::new(),
            })
            .collect()
    }
}

// === impl AssertionResult ===

impl AssertionResult {
    /// Creates the result of an assertion that has no target.
    fn from_outcome(assertion: &Assertion, outcome: Result<(), String>) -> Self {
        Self {
            kind: assertion.kind,
            description: assertion.description.clone(),
            passed: outcome.is_ok(),
            error: outcome.err(),
            skipped: None,
            target: None,
            target_size: None,
            target_preview: None,
        }
    }
}

// === impl TestResult ===

impl TestResult {
    /// Returns the reason for each assertion that did not run.
    pub fn skip_reasons(&self) -> impl Iterator<Item = &str> {
        self.assertions
            .iter()
            .filter_map(|assertion| assertion.skipped.as_deref())
    }
}

// === impl TestResults ===

impl TestResults {
    /// Returns one finding per failed test.
    pub fn failures(&self) -> impl Iterator<Item = Finding> {
        self.tests.iter().filter(|test| !test.passed).map(|test| {
            let first = test.assertions.iter().find(|assertion| !assertion.passed);
            let cause = match (first, &test.render_error) {
                (Some(assertion), _) => assertion.error.clone().unwrap_or_default(),
                (None, Some(error)) => error.clone(),
                (None, None) => String::new(),
            };
            // HAProxy rejects a template's line whichever test renders it, so the line is what the reader needs first.
            let message = match cause.strip_prefix("semantic: ") {
                Some(rejection) => {
                    format!(
                        "{rejection}; the validation test `{}` failed for that reason",
                        test.test_name
                    )
                }
                None => format!("the validation test `{}` failed: {cause}", test.test_name),
            };
            Finding::error(FindingCode::ConfigInvalid, message)
                .hint("reproduce it with `haptic validate --test`, and fix the template or the test")
        })
    }
}

fn seconds<S: serde::Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_f64(duration.as_secs_f64())
}

#[cfg(test)]
mod tests;
