//! Runs a case in the Wasm host.

use haptic_model::{
    Finding,
    traits::{Contract, FilterCall, Now, PluginFailureKind},
};
use haptic_plugin_host::{LoadErrorReason, LoadedPlugin, request::StartError};
use haptic_protocol_v1::{Response, ValidationRequest};
use haptic_request_api::ResponseHead;
use serde_json::Value;

use crate::{
    case::{
        Call, Case, CaseDocument, CaseError, CaseFiles, CaseKind, RequestDocument, Transcript,
        expected::{EffectLines, Expectation, ExpectedResult},
        requests::Rejection,
        write_text,
    },
    probe::{self, PluginUnderTest},
    report::{CaseCost, Status, TestOutcome},
    request::{Handler, HandlerResult, PendingContexts},
};

/// The result of running a case.
pub(crate) struct CaseRun {
    pub(crate) outcome: TestOutcome,
    /// `None` if the plugin was never called.
    pub(crate) cost: Option<CaseCost>,
}

/// The result of one request, or the description of a failure that a case cannot expect.
type RequestOutcome = Result<ExpectedResult, String>;

/// Whether results are compared with the expectations or overwrite them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expectations {
    Compare,
    Write,
}

// === impl Case ===

impl Case {
    /// Runs the case. With [`Expectations::Write`], saves the results as the new expectations. Fails only if that write
    /// fails.
    pub(crate) fn run(&self, probe: &PluginUnderTest<'_>, expectations: Expectations) -> Result<CaseRun, CaseError> {
        let mut cost = CostRecorder {
            case: &self.name,
            cost: None,
        };
        let contract = match self.contract(&probe.contracts()) {
            Ok(contract) => contract,
            Err(reason) => {
                return Ok(CaseRun {
                    outcome: TestOutcome::fail(reason),
                    cost: None,
                });
            }
        };
        let mut comparison = CaseComparison {
            expectations,
            mismatches: Vec::new(),
            matched: 0,
        };
        let blessed = match &self.kind {
            CaseKind::Document { document, files } => {
                let mut document = document.clone();
                if contract == Contract::TemplateFilter {
                    calls(probe, &mut document, &mut comparison, &mut cost);
                } else {
                    let outcome = validate(probe, &document, files, contract, &mut cost);
                    comparison.record(String::new(), &mut document.expect, outcome);
                }
                serde_json::to_string_pretty(&document).expect("a parsed case serializes to JSON") + "\n"
            }
            CaseKind::Transcript(transcript) => {
                let mut transcript = transcript.clone();
                exchanges(probe, &mut transcript, contract, &mut comparison, &mut cost);
                transcript.to_text()
            }
            CaseKind::Requests(document) => {
                let mut document = document.clone();
                if let Err(reason) = requests(probe, &mut document, &mut comparison, &mut cost) {
                    comparison.mismatches.push(reason);
                }
                serde_json::to_string_pretty(&document).expect("a parsed case serializes to JSON") + "\n"
            }
        };
        if expectations == Expectations::Write && comparison.mismatches.is_empty() {
            write_text(&self.path, &blessed)?;
        }
        let mut outcome = comparison.outcome();
        // The render may have skipped or closed the route that the case is about.
        for warning in self.render_warnings() {
            outcome.says.push_str(&format!("\nthe render warns: {warning}"));
            if outcome.status == Status::Passed {
                outcome.status = Status::Warned;
            }
        }
        Ok(CaseRun {
            outcome,
            cost: cost.cost,
        })
    }

    fn render_warnings(&self) -> &[Finding] {
        match &self.kind {
            CaseKind::Document {
                files: CaseFiles::Rendered(rendered),
                ..
            } => &rendered.warnings,
            _ => &[],
        }
    }
}

/// Collects the mismatches of one case.
struct CaseComparison {
    expectations: Expectations,
    mismatches: Vec<String>,
    matched: usize,
}

/// Collects the cost of the calls in one case.
struct CostRecorder<'a> {
    case: &'a str,
    cost: Option<CaseCost>,
}

fn validate(
    probe: &PluginUnderTest<'_>,
    document: &CaseDocument,
    files: &CaseFiles,
    contract: Contract,
    cost: &mut CostRecorder<'_>,
) -> RequestOutcome {
    let subject = document.subject(files, contract)?;
    let plugin = match probe.load(&document.config) {
        Ok(plugin) => plugin,
        Err(error) => {
            return match &error.reason {
                LoadErrorReason::Config { message } => Ok(ExpectedResult::config_refused(message.clone())),
                reason => Err(format!("the plugin failed to load with this config: {reason}")),
            };
        }
    };
    let result = probe::measure(&plugin, &subject.validator_request(document.clock()));
    cost.add(result.report.elapsed, result.memory_bytes, result.input_bytes);
    match (
        result.report.failure.map(|failure| (failure.kind, failure.backtrace)),
        result.raw,
    ) {
        (None, Some(raw)) => Ok(ExpectedResult::report(&raw, files.rendered())),
        (Some((PluginFailureKind::Reported { message }, _)), _) => Ok(ExpectedResult::failed(message)),
        (Some((kind, backtrace)), _) => Err(format!("the plugin {kind}{backtrace}")),
        (None, None) => unreachable!("a call without a failure has a report"),
    }
}

fn calls(
    probe: &PluginUnderTest<'_>,
    document: &mut CaseDocument,
    comparison: &mut CaseComparison,
    cost: &mut CostRecorder<'_>,
) {
    let loaded = probe.load(&document.config);
    let mut filters = loaded.as_ref().ok().and_then(LoadedPlugin::direct_filters);
    for (index, call) in document.calls.iter_mut().enumerate() {
        let place = format!("call {} of `{}`: ", index + 1, call.filter);
        let outcome = match (&mut filters, &loaded) {
            (Some(filters), _) => {
                let call = call.json();
                let (response, elapsed) = probe::call(filters, call.borrowed());
                cost.add(elapsed, filters.memory_bytes(), 0);
                ExpectedResult::filter(response)
            }
            (None, Err(error)) => match &error.reason {
                // The wording must match the SDK's unit tests, which run the same cases.
                LoadErrorReason::Config { message } => Ok(ExpectedResult::failed(format!(
                    "the plugin rejected its config: {message}"
                ))),
                reason => Err(format!("the plugin failed to load with this config: {reason}")),
            },
            (None, Ok(_)) => Err("the plugin exports no filters".to_owned()),
        };
        comparison.record(place, &mut call.expect, outcome);
    }
}

fn requests(
    probe: &PluginUnderTest<'_>,
    document: &mut RequestDocument,
    comparison: &mut CaseComparison,
    cost: &mut CostRecorder<'_>,
) -> Result<(), String> {
    let (environment, requests) = document.inputs(&probe.project.request)?;
    let plugin = probe
        .base()
        .map_err(|error| format!("the plugin failed to load: {}", error.reason))?
        .plugin;
    let mut handler = match Handler::start(&plugin, &environment) {
        Ok(handler) => handler,
        Err(StartError::Settings(config_refused))
            if document.expect.is_some() || comparison.expectations == Expectations::Write =>
        {
            comparison.record(String::new(), &mut document.expect, Ok(Rejection { config_refused }));
            return Ok(());
        }
        Err(error) => return Err(error.to_string()),
    };
    if document.expect.take().is_some() && comparison.expectations == Expectations::Compare {
        return Err("the case expects `config_refused`, but the plugin accepted its config and settings".to_owned());
    }
    let mut contexts = PendingContexts::default();
    for ((text, mut request), number) in document.requests.iter_mut().zip(requests).zip(1..) {
        let place = format!("request {number}: ");
        if request.response.is_some() && !handler.has_response_phase() {
            return Err(format!(
                "{place}the plugin has no response phase; enable it, or remove `response`"
            ));
        }
        if let Some(head) = &text.response {
            let kept = contexts.take(&request);
            let context = head.context.clone().map_or(kept, String::into_bytes);
            request.response = Some(ResponseHead {
                context,
                ..head.to_head()
            });
        }
        let HandlerResult {
            result,
            effects,
            context,
            elapsed,
            unlisted_call,
        } = handler.handle(&request, probe.project.request.timeout());
        if request.response.is_none() {
            contexts.keep(&request, context);
        }
        cost.add(elapsed, handler.memory_bytes(), request.body.len() as u64);
        if let Some(call) = unlisted_call {
            return Err(format!(
                "{place}the plugin sent `{call}`; add its response to `http` in the case"
            ));
        }
        let decision = result.map_err(|kind| format!("{place}the plugin {kind}{}", handler.backtrace()))?;
        comparison.record(place.clone(), &mut text.expect, Ok(decision));
        let [expected, actual] = [&text.effects, &effects].map(|lines| EffectLines(lines.iter().cloned().collect()));
        if expected != actual {
            comparison.record(place, &mut Some(expected), Ok(actual));
        }
        text.effects = effects;
    }
    Ok(())
}

fn exchanges(
    probe: &PluginUnderTest<'_>,
    transcript: &mut Transcript,
    contract: Contract,
    comparison: &mut CaseComparison,
    cost: &mut CostRecorder<'_>,
) {
    let count = transcript.exchanges.len();
    for (index, exchange) in transcript.exchanges.iter_mut().enumerate() {
        let place = if count == 1 {
            String::new()
        } else {
            format!("exchange {}: ", index + 1)
        };
        let body = exchange.request.to_string();
        let subject = ValidationRequest::decode(body.as_bytes()).and_then(|request| request.subject(contract));
        let response = match subject {
            Err(rejection) => Ok(Response::from_error(rejection.to_string())),
            Ok(subject) => probe
                .load(&exchange.config)
                .map_err(|error| format!("the plugin failed to load with this config: {}", error.reason))
                .map(|plugin| {
                    let result = probe::measure(&plugin, &subject.validator_request(Now(exchange.now)));
                    cost.add(result.report.elapsed, result.memory_bytes, result.input_bytes);
                    Response::from_report(&result.report)
                }),
        };
        let blessed = response.as_ref().ok().cloned();
        let mut expected = exchange.response.clone().map(ExpectedResult::response);
        comparison.record(place, &mut expected, response.map(ExpectedResult::response));
        if comparison.expectations == Expectations::Write {
            exchange.response = blessed;
        }
    }
}

/// A filter call with its values encoded as JSON text, as the contract requires.
pub(crate) struct JsonCall {
    filter: String,
    value: String,
    positional: Vec<String>,
    named: Vec<(String, String)>,
}

// === impl Call ===

impl Call {
    /// Creates a call without arguments.
    pub(crate) fn plain(filter: &str, value: Value) -> Self {
        Self {
            filter: filter.to_owned(),
            value,
            positional: Vec::new(),
            named: serde_json::Map::new(),
            expect: None,
        }
    }

    pub(crate) fn json(&self) -> JsonCall {
        JsonCall {
            filter: self.filter.clone(),
            value: self.value.to_string(),
            positional: self.positional.iter().map(Value::to_string).collect(),
            named: self
                .named
                .iter()
                .map(|(name, value)| (name.clone(), value.to_string()))
                .collect(),
        }
    }
}

// === impl JsonCall ===

impl JsonCall {
    pub(crate) fn borrowed(&self) -> FilterCall<'_> {
        let Self {
            filter,
            value,
            positional,
            named,
        } = self;
        FilterCall {
            filter,
            value,
            positional,
            named,
        }
    }
}

// === impl CaseComparison ===

impl CaseComparison {
    fn record<E: Expectation>(&mut self, place: String, expect: &mut Option<E>, outcome: Result<E, String>) {
        let actual = match outcome {
            Ok(actual) => actual,
            Err(reason) => return self.mismatches.push(format!("{place}{reason}")),
        };
        match (self.expectations, &expect) {
            (Expectations::Write, _) => {
                *expect = Some(actual);
                self.matched += 1;
            }
            (Expectations::Compare, Some(expected)) if *expected == actual => self.matched += 1,
            (Expectations::Compare, Some(expected)) => {
                let lines = expected.difference(&actual).join("\n");
                self.mismatches.push(format!(
                    "{place}unexpected result (- expected, + actual); fix the plugin, or update the expectation \
                     with --bless:\n{lines}"
                ));
            }
            (Expectations::Compare, None) => {
                self.mismatches.push(format!(
                    "{place}no expectation is set; record the result with --bless, then review it"
                ));
            }
        }
    }

    fn outcome(self) -> TestOutcome {
        if !self.mismatches.is_empty() {
            return TestOutcome::fail(self.mismatches.join("\n"));
        }
        let count = if self.matched == 1 {
            "result".to_owned()
        } else {
            format!("all {} results", self.matched)
        };
        TestOutcome::pass(match self.expectations {
            Expectations::Compare => format!("{count} as expected"),
            Expectations::Write => format!("{count} recorded as the expectation; review the diff"),
        })
    }
}

// === impl CostRecorder ===

impl CostRecorder<'_> {
    /// Records a call. The cost of a case is the maximum over its calls.
    fn add(&mut self, elapsed: std::time::Duration, memory_bytes: u64, input_bytes: u64) {
        let cost = self.cost.get_or_insert_with(|| CaseCost {
            case: self.case.to_owned(),
            elapsed: std::time::Duration::ZERO,
            memory_bytes: 0,
            input_bytes: 0,
        });
        cost.elapsed = cost.elapsed.max(elapsed);
        cost.memory_bytes = cost.memory_bytes.max(memory_bytes);
        cost.input_bytes = cost.input_bytes.max(input_bytes);
    }
}
