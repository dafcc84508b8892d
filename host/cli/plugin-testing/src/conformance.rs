//! Conformance checks of the plugin contract.
//!
//! A check is a named function from a [`CheckContext`] to an outcome with a message. [`CONFORMANCE_CHECKS`] lists them.

mod answers;
mod config;
mod description;
mod filters;
mod inputs;
mod limits;
mod module;
mod mutate;
mod requests;

use std::sync::Arc;

use haptic_model::traits::{Contract, PluginFailureKind};
use haptic_plugin_host::{LoadedPlugin, ProbeResult, request::StartError};
use haptic_protocol_v1::Subject;

pub(crate) use mutate::filled;

use crate::{
    Thoroughness,
    probe::{self, ConfiguredPlugin, PluginUnderTest},
    report::{CaseCost, TestOutcome},
    sample::{self, FilterSample, RequestSample, Sample},
};

/// A named conformance check.
pub struct ConformanceCheck {
    pub name: &'static str,
    /// The property that the check verifies.
    pub claim: &'static str,
    applies: Applicability,
    run: fn(&CheckContext<'_>) -> TestOutcome,
}

/// The plugins that a check applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Applicability {
    /// Every module, even one that fails to load.
    Module,
    Plugin,
    /// A validator or filters, whose `configure` gets only a config.
    RenderTime,
    Validator,
    Filters,
    Handler,
    /// A request handler that accepts the settings of at least one sample.
    ConfiguredHandler,
}

/// The input of every check.
pub(crate) struct CheckContext<'p> {
    probe: &'p PluginUnderTest<'p>,
    thoroughness: Thoroughness,
    /// The measured costs of the author's cases.
    costs: &'p [CaseCost],
    loaded: Result<CheckFixture, String>,
}

/// A loaded plugin, with the sample requests that the checks start from.
struct CheckFixture {
    /// The plugin with the project's config, or else with the first case config that it accepts.
    base: Arc<LoadedPlugin>,
    samples: Vec<Sample>,
    /// The result for each sample.
    results: Vec<ProbeResult>,
    /// Small mutations of the samples, with their results.
    mutations: Vec<(String, Subject, ProbeResult)>,
    filters: Vec<FilterSample>,
    requests: Result<Vec<RequestSample>, StartError>,
}

/// All checks, in the order in which they run.
pub const CONFORMANCE_CHECKS: &[ConformanceCheck] = &[
    ConformanceCheck::new(
        "loads",
        "The component compiles, links, starts and accepts its config.",
        Applicability::Module,
        module::loads,
    ),
    ConformanceCheck::new(
        "imports",
        "The component imports only allowed interfaces.",
        Applicability::Module,
        module::imports,
    ),
    ConformanceCheck::new(
        "generation",
        "The component targets a supported generation of `haptic:plugin`.",
        Applicability::Module,
        module::generation,
    ),
    ConformanceCheck::new(
        "cases",
        "Every exported contract has a test case.",
        Applicability::Plugin,
        module::cases,
    ),
    ConformanceCheck::new(
        "description",
        "The module's description is valid, and its schemas accept what the plugin accepts in the cases.",
        Applicability::Plugin,
        description::agrees_with_cases,
    ),
    ConformanceCheck::new(
        "config-unknown-field",
        "An unknown config field is rejected.",
        Applicability::RenderTime,
        config::unknown_field,
    ),
    ConformanceCheck::new(
        "config-wrong-types",
        "Config values of the wrong type are rejected without a trap.",
        Applicability::RenderTime,
        config::wrong_types,
    ),
    ConformanceCheck::new(
        "verdict",
        "The verdict matches the reported errors and warnings.",
        Applicability::Validator,
        answers::verdict,
    ),
    ConformanceCheck::new(
        "positions",
        "Every finding points into a file of the request.",
        Applicability::Validator,
        answers::positions,
    ),
    ConformanceCheck::new(
        "messages",
        "Every message is non-empty, printable text.",
        Applicability::Validator,
        answers::messages,
    ),
    ConformanceCheck::new(
        "repeat",
        "The same request produces the same report, in this host and in another.",
        Applicability::Validator,
        answers::repeat,
    ),
    ConformanceCheck::new(
        "order",
        "Earlier requests and other configs do not affect a report.",
        Applicability::Validator,
        answers::order,
    ),
    ConformanceCheck::new(
        "parallel",
        "Concurrent calls produce the same reports as sequential calls.",
        Applicability::Validator,
        answers::parallel,
    ),
    ConformanceCheck::new(
        "clock",
        "The request's `now` is the only clock, and any value of it is handled.",
        Applicability::Validator,
        answers::clock,
    ),
    ConformanceCheck::new(
        "empty-input",
        "An empty file is handled.",
        Applicability::Validator,
        inputs::empty,
    ),
    ConformanceCheck::new(
        "one-byte",
        "A one-byte file is handled.",
        Applicability::Validator,
        inputs::one_byte,
    ),
    ConformanceCheck::new(
        "not-utf8",
        "A file that is not UTF-8 is handled.",
        Applicability::Validator,
        inputs::not_utf8,
    ),
    ConformanceCheck::new(
        "control-characters",
        "NUL and control characters are handled.",
        Applicability::Validator,
        inputs::control_characters,
    ),
    ConformanceCheck::new(
        "long-line",
        "A very long line is handled.",
        Applicability::Validator,
        inputs::long_line,
    ),
    ConformanceCheck::new(
        "truncated",
        "A truncated file is handled.",
        Applicability::Validator,
        inputs::truncated,
    ),
    ConformanceCheck::new(
        "bit-flips",
        "A file with flipped bits is handled.",
        Applicability::Validator,
        inputs::bit_flips,
    ),
    ConformanceCheck::new(
        "line-ends",
        "Other line endings are handled.",
        Applicability::Validator,
        inputs::line_ends,
    ),
    ConformanceCheck::new(
        "duplicated",
        "Duplicated content is handled.",
        Applicability::Validator,
        inputs::duplicated,
    ),
    ConformanceCheck::new(
        "data-files-absent",
        "A request without its data files is handled.",
        Applicability::Validator,
        inputs::data_files_absent,
    ),
    ConformanceCheck::new(
        "huge-input",
        "Input at the size limit is handled, or stopped by a named limit.",
        Applicability::Validator,
        limits::huge_input,
    ),
    ConformanceCheck::new(
        "over-input-limit",
        "Input over the size limit is never treated as fully read.",
        Applicability::Validator,
        limits::over_input_limit,
    ),
    ConformanceCheck::new(
        "cancellation",
        "A call that exceeds its deadline is stopped, and the next call is unaffected.",
        Applicability::Validator,
        limits::cancellation,
    ),
    ConformanceCheck::new(
        "filter-declarations",
        "Every filter has a valid name and documentation.",
        Applicability::Filters,
        filters::declarations,
    ),
    ConformanceCheck::new(
        "filter-purity",
        "A filter's result depends only on its arguments.",
        Applicability::Filters,
        filters::purity,
    ),
    ConformanceCheck::new(
        "filter-unknown-name",
        "A call to an undeclared filter is rejected.",
        Applicability::Filters,
        filters::unknown_name,
    ),
    ConformanceCheck::new(
        "filter-arguments",
        "Arguments of the wrong type or number, or with one wrong word, are rejected without failing the render.",
        Applicability::Filters,
        filters::arguments,
    ),
    ConformanceCheck::new(
        "filter-not-json",
        "An argument that is not JSON never causes a trap.",
        Applicability::Filters,
        filters::not_json,
    ),
    ConformanceCheck::new(
        "filter-deep-json",
        "Deeply nested and large arguments never cause a trap.",
        Applicability::Filters,
        filters::deep_json,
    ),
    ConformanceCheck::new(
        "request-configure",
        "The handler accepts the settings of a case, also without its grants.",
        Applicability::Handler,
        requests::configure,
    ),
    ConformanceCheck::new(
        "request-unknown-field",
        "An unknown field in the config or the settings is rejected.",
        Applicability::ConfiguredHandler,
        requests::unknown_field,
    ),
    ConformanceCheck::new(
        "request-wrong-types",
        "Config and settings of the wrong type are rejected without a trap.",
        Applicability::ConfiguredHandler,
        requests::wrong_types,
    ),
    ConformanceCheck::new(
        "request-targets",
        "Unusual methods, targets, hosts and clients are handled.",
        Applicability::ConfiguredHandler,
        requests::targets,
    ),
    ConformanceCheck::new(
        "request-headers",
        "Missing, repeated and malformed headers are handled.",
        Applicability::ConfiguredHandler,
        requests::headers,
    ),
    ConformanceCheck::new(
        "request-bodies",
        "Malformed and incomplete bodies are handled.",
        Applicability::ConfiguredHandler,
        requests::bodies,
    ),
    ConformanceCheck::new(
        "request-claims",
        "Missing claims and claims of any type are handled.",
        Applicability::ConfiguredHandler,
        requests::claims,
    ),
    ConformanceCheck::new(
        "request-responses",
        "Any status, malformed response headers and a missing context are handled.",
        Applicability::ConfiguredHandler,
        requests::responses,
    ),
    ConformanceCheck::new(
        "request-grants",
        "A missing Secret or data file, a full state and a failing HTTP call are handled.",
        Applicability::ConfiguredHandler,
        requests::grants,
    ),
    ConformanceCheck::new(
        "request-state",
        "Earlier requests do not affect a decision.",
        Applicability::ConfiguredHandler,
        requests::state,
    ),
    ConformanceCheck::new(
        "request-leak",
        "An instance stops growing.",
        Applicability::ConfiguredHandler,
        requests::leak,
    ),
    ConformanceCheck::new(
        "time",
        "Every case finishes well within the timeout.",
        Applicability::Plugin,
        limits::time,
    ),
    ConformanceCheck::new(
        "memory",
        "Every case stays well within the memory limit.",
        Applicability::Plugin,
        limits::memory,
    ),
];

// === impl ConformanceCheck ===

impl ConformanceCheck {
    const fn new(
        name: &'static str,
        claim: &'static str,
        applies: Applicability,
        run: fn(&CheckContext<'_>) -> TestOutcome,
    ) -> Self {
        Self {
            name,
            claim,
            applies,
            run,
        }
    }

    /// Returns whether a report lists the check. It omits those for the other kind of plugin, because request
    /// handlers share few checks with validators and filters.
    pub(crate) fn is_listed_for(&self, contracts: &[Contract]) -> bool {
        match self.applies {
            Applicability::Module | Applicability::Plugin => true,
            Applicability::RenderTime | Applicability::Validator | Applicability::Filters => {
                contracts != [Contract::Request]
            }
            Applicability::Handler | Applicability::ConfiguredHandler => contracts.contains(&Contract::Request),
        }
    }

    pub(crate) fn run(&self, ctx: &CheckContext<'_>) -> TestOutcome {
        let contracts = ctx.probe.contracts();
        let filters = contracts.contains(&Contract::TemplateFilter);
        let validator = contracts.iter().any(|contract| contract.is_validator());
        let handler = contracts.contains(&Contract::Request);
        match (self.applies, &ctx.loaded) {
            (Applicability::Module, _) => (self.run)(ctx),
            (_, Err(_)) => TestOutcome::skip("the plugin failed to load"),
            (Applicability::Validator, _) if !validator => TestOutcome::skip("the plugin exports no validator"),
            (Applicability::Filters, _) if !filters => TestOutcome::skip("the plugin exports no filters"),
            (Applicability::RenderTime, _) if !validator && !filters => {
                TestOutcome::skip("the plugin exports no validator and no filters")
            }
            (Applicability::Handler | Applicability::ConfiguredHandler, _) if !handler => {
                TestOutcome::skip("the plugin exports no request handler")
            }
            (Applicability::ConfiguredHandler, Ok(CheckFixture { requests: Err(_), .. })) => {
                TestOutcome::skip("the plugin accepts the settings of no case")
            }
            _ => (self.run)(ctx),
        }
    }
}

// === impl CheckContext ===

impl<'p> CheckContext<'p> {
    pub(crate) fn new(probe: &'p PluginUnderTest<'p>, thoroughness: Thoroughness, costs: &'p [CaseCost]) -> Self {
        let loaded = probe
            .base()
            .map(|base| CheckFixture::new(probe, &base))
            .map_err(|error| error.reason.to_string());
        Self {
            probe,
            thoroughness,
            costs,
            loaded,
        }
    }

    /// Returns the loaded plugin. Panics in a check that also applies to modules that fail to load.
    fn fixture(&self) -> &CheckFixture {
        self.loaded.as_ref().expect("this check only runs on a loaded plugin")
    }

    /// Returns `many` in a full run and `few` in a quick run.
    fn pick(&self, many: usize, few: usize) -> usize {
        if self.thoroughness == Thoroughness::Full {
            many
        } else {
            few
        }
    }
}

// === impl CheckFixture ===

impl CheckFixture {
    fn new(probe: &PluginUnderTest<'_>, base: &ConfiguredPlugin<'_>) -> Self {
        let samples = sample::samples(probe, base);
        let filters = sample::filter_samples(probe, base);
        let results = samples
            .iter()
            .map(|sample| probe::validate(&sample.plugin, &sample.validator_request()))
            .collect();
        let mutations = samples
            .iter()
            .flat_map(|sample| {
                mutate::small_mutations(sample.content())
                    .into_iter()
                    .map(|(description, content)| {
                        let subject = sample.with_content(content);
                        let result = probe::validate(&sample.plugin, &subject.validator_request(sample.now));
                        (format!("case `{}` {description}", sample.name), subject, result)
                    })
            })
            .collect();
        let requests = sample::request_samples(probe, base);
        Self {
            base: Arc::clone(&base.plugin),
            samples,
            results,
            mutations,
            filters,
            requests,
        }
    }
}

/// Describes how a call on malformed input broke. Returns `None` for a report or an error that the plugin returned
/// itself.
fn problem(result: &ProbeResult) -> Option<String> {
    let failure = result.report.failure.as_ref()?;
    match &failure.kind {
        PluginFailureKind::Reported { .. } => None,
        kind => Some(format!("{kind}{}", failure.backtrace)),
    }
}

/// Returns the part of a result that must be equal for identical requests.
fn fingerprint(result: &ProbeResult) -> String {
    match (&result.raw, result.report.failure.as_ref().map(|failure| &failure.kind)) {
        // The details of a timed-out call depend on when it was interrupted.
        (_, Some(PluginFailureKind::Timeout { .. })) => "timeout".to_owned(),
        (raw, failure) => format!("{raw:?} {failure:?}"),
    }
}

/// Formats the first problem and the number of remaining ones.
fn summarize_problems(problems: &[String]) -> String {
    match problems {
        [] => String::new(),
        [only] => only.clone(),
        [first, rest @ ..] => format!("{first} (and {} more)", rest.len()),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::CONFORMANCE_CHECKS;

    #[test]
    fn names_are_unique_and_claims_are_sentences() {
        let names: BTreeSet<_> = CONFORMANCE_CHECKS.iter().map(|check| check.name).collect();
        assert_eq!(names.len(), CONFORMANCE_CHECKS.len());
        for check in CONFORMANCE_CHECKS {
            assert!(
                check.claim.ends_with('.')
                    && check
                        .name
                        .bytes()
                        .all(|b| b.is_ascii_lowercase() || b == b'-' || b == b'8')
            );
        }
    }
}
