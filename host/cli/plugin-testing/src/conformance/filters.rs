//! Checks that filters are pure, are declared correctly, and handle any value that a template may pass.

use haptic_model::traits::{FilterCall, FilterError, PluginFailureKind};
use haptic_plugin_host::DirectFilters;
use serde_json::json;

use crate::{
    case::Call,
    conformance::{CheckContext, mutate, summarize_problems},
    probe,
    report::TestOutcome,
    sample::FilterSample,
};

/// A name that no plugin declares.
const UNKNOWN: &str = "no_such_filter_in_any_plugin";

/// Maximum length of a filter name.
const MAX_NAME_BYTES: usize = 64;

/// A nesting depth beyond any real template value and beyond the recursion limit of JSON parsers.
const DEPTH: usize = 2000;

/// Size of a large argument whose result still fits the output limit.
const LONG_BYTES: usize = 256 << 10;

/// The result of a filter call, in comparable form.
#[derive(Clone, Debug, PartialEq, Eq)]
enum CallResult {
    Returned(String),
    Rejected(String),
    /// An error returned by the plugin.
    Failed(String),
    /// A trap, an exceeded limit or a contract violation.
    Broken(String),
}

pub(super) fn declarations(ctx: &CheckContext<'_>) -> TestOutcome {
    let filters = ctx.fixture().base.filters();
    if filters.is_empty() {
        return TestOutcome::fail(
            "the plugin exports template-filters but declares no filter; declare one, or remove the export",
        );
    }
    let mut problems = Vec::new();
    for (index, filter) in filters.iter().enumerate() {
        let name = &filter.name;
        let plain = name
            .bytes()
            .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_');
        if !plain || !name.starts_with(|first: char| first.is_ascii_lowercase()) || name.len() > MAX_NAME_BYTES {
            problems.push(format!(
                "`{name}` must consist of lower-case letters, digits and `_`, and start with a letter"
            ));
        }
        if filters[..index].iter().any(|other| other.name == *name) {
            problems.push(format!("`{name}` is declared twice"));
        }
        if filter.doc.trim().is_empty() {
            problems.push(format!(
                "`{name}` has an empty `doc`; describe the filter, its arguments and its result"
            ));
        }
    }
    let names: Vec<&str> = filters.iter().map(|filter| filter.name.as_str()).collect();
    summarize(&problems, "", || names.join(", "))
}

pub(super) fn purity(ctx: &CheckContext<'_>) -> TestOutcome {
    let samples = &ctx.fixture().filters;
    let mut problems = Vec::new();
    let first: Vec<CallResult> = samples
        .iter()
        .map(|sample| call_in_new_instance(sample, sample.call.json().borrowed()))
        .collect();
    let mut compare = |index: usize, result: CallResult, how: &str| {
        if let CallResult::Broken(problem) = &result {
            problems.push(format!("{}: the plugin {problem}", describe_sample(&samples[index])));
        } else if result != first[index] {
            problems.push(format!(
                "{} {how} returned a different result:\n- {:?}\n+ {result:?}",
                describe_sample(&samples[index]),
                first[index]
            ));
        }
    };
    for (index, result) in first.iter().enumerate() {
        compare(index, result.clone(), "");
    }
    for (index, sample) in samples.iter().enumerate() {
        // In one instance: repeat the call, then repeat it again after other samples with the same config.
        let Some(mut filters) = sample.plugin.direct_filters() else {
            continue;
        };
        let call = sample.call.json();
        call_once(&mut filters, call.borrowed());
        compare(
            index,
            call_once(&mut filters, call.borrowed()),
            "called twice in one instance",
        );
        let others = samples.iter().rev().filter(|other| other.config == sample.config);
        for other in others.take(ctx.pick(8, 2)) {
            call_once(&mut filters, other.call.json().borrowed());
        }
        call_once(
            &mut filters,
            Call::plain(&sample.call.filter, json!([0, "noise"])).json().borrowed(),
        );
        compare(
            index,
            call_once(&mut filters, call.borrowed()),
            "called after other calls",
        );
        compare(
            index,
            call_in_new_instance(sample, call.borrowed()),
            "called in another instance",
        );
    }
    if let Some(sample) = samples.first() {
        match ctx
            .probe
            .load_in_new_host(&sample.config)
            .map(|plugin| plugin.direct_filters())
        {
            Ok(Some(mut filters)) => {
                for (index, other) in samples
                    .iter()
                    .enumerate()
                    .filter(|(_, other)| other.config == sample.config)
                {
                    compare(
                        index,
                        call_once(&mut filters, other.call.json().borrowed()),
                        "called in another host",
                    );
                }
            }
            Ok(None) => {}
            Err(error) => problems.push(format!("the plugin failed to load in another host: {error}")),
        }
    }
    summarize(
        &problems,
        "; haptic caches filter results, so keep no state between calls and use only the arguments",
        || {
            format!(
                "{} calls, each repeated in the same instance, in other instances and in another host",
                samples.len()
            )
        },
    )
}

pub(super) fn unknown_name(ctx: &CheckContext<'_>) -> TestOutcome {
    let base = &ctx.fixture().base;
    let Some(mut filters) = base.direct_filters() else {
        return TestOutcome::skip("the plugin exports no filters");
    };
    for value in [json!("10.0.0.1"), json!(null)] {
        match call_once(&mut filters, Call::plain(UNKNOWN, value).json().borrowed()) {
            CallResult::Returned(response) => {
                return TestOutcome::fail(format!(
                    "`{UNKNOWN}` returned {response}; return `failed` for undeclared names"
                ));
            }
            CallResult::Broken(problem) => {
                return TestOutcome::fail(format!(
                    "`{UNKNOWN}`: the plugin {problem}; return `failed` for undeclared names"
                ));
            }
            CallResult::Rejected(_) | CallResult::Failed(_) => {}
        }
    }
    TestOutcome::pass("refused")
}

pub(super) fn arguments(ctx: &CheckContext<'_>) -> TestOutcome {
    let mut problems = Vec::new();
    let mut lenient = Vec::new();
    let mut rejected = 0;
    let mut accepted = 0;
    for sample in one_of_each(&ctx.fixture().filters) {
        let accepts = matches!(
            call_in_new_instance(sample, sample.call.json().borrowed()),
            CallResult::Returned(_)
        );
        for (description, surplus, call) in invalid_calls(&sample.call) {
            let describe = |problem: &str| format!("`{}` with {description}: the plugin {problem}", call.filter);
            match call_in_new_instance(sample, call.json().borrowed()) {
                CallResult::Returned(_) if surplus && accepts => {
                    lenient.push(format!("`{}` silently accepts {description}", call.filter));
                }
                CallResult::Returned(_) => accepted += 1,
                CallResult::Rejected(message) if message.trim().is_empty() => {
                    problems.push(describe("rejects the call with an empty message"));
                }
                CallResult::Rejected(_) => rejected += 1,
                CallResult::Failed(message) => problems.push(describe(&format!("fails the whole render: {message}"))),
                CallResult::Broken(problem) => problems.push(describe(&problem)),
            }
        }
    }
    if problems.is_empty() && !lenient.is_empty() {
        return TestOutcome::warn(format!(
            "{}; reject unknown arguments, or typos will go unnoticed",
            summarize_problems(&lenient)
        ));
    }
    summarize(
        &problems,
        "; return `refused` with a description of the valid arguments, so that only the affected unit is skipped",
        || format!("{rejected} invalid calls rejected, {accepted} accepted"),
    )
}

pub(super) fn not_json(ctx: &CheckContext<'_>) -> TestOutcome {
    let mut problems = Vec::new();
    for sample in one_of_each(&ctx.fixture().filters) {
        let call = sample.call.json().borrowed().filter.to_owned();
        let value = sample.call.value.to_string();
        let text = "{no json".to_owned();
        let positional = [text.clone()];
        let named = [("name".to_owned(), text.clone())];
        for (description, call) in [
            (
                "value",
                FilterCall {
                    filter: &call,
                    value: &text,
                    positional: &[],
                    named: &[],
                },
            ),
            (
                "zero-length value",
                FilterCall {
                    filter: &call,
                    value: "",
                    positional: &[],
                    named: &[],
                },
            ),
            (
                "positional argument",
                FilterCall {
                    filter: &call,
                    value: &value,
                    positional: &positional,
                    named: &[],
                },
            ),
            (
                "named argument",
                FilterCall {
                    filter: &call,
                    value: &value,
                    positional: &[],
                    named: &named,
                },
            ),
        ] {
            if let CallResult::Broken(problem) = call_in_new_instance(sample, call) {
                problems.push(format!(
                    "`{}` with a {description} that is not JSON: the plugin {problem}",
                    call.filter
                ));
            }
        }
    }
    summarize(&problems, "; return `failed` or `refused`", || {
        "never trapped".to_owned()
    })
}

pub(super) fn deep_json(ctx: &CheckContext<'_>) -> TestOutcome {
    let nested = |open: &str, inner: &str, close: &str| format!("{}{inner}{}", open.repeat(DEPTH), close.repeat(DEPTH));
    let values = [
        ("deeply nested lists", nested("[", "1", "]")),
        ("deeply nested objects", nested("{\"a\":", "1", "}")),
        ("a 256 KiB string", format!("\"{}\"", "x".repeat(LONG_BYTES))),
        ("a list of 100,000 numbers", format!("[{}1]", "1,".repeat(99_999))),
        ("a number of 10,000 digits", "9".repeat(10_000)),
    ];
    let mut problems = Vec::new();
    for sample in one_of_each(&ctx.fixture().filters) {
        for (description, value) in &values {
            let call = FilterCall {
                filter: &sample.call.filter,
                value,
                positional: &[],
                named: &[],
            };
            if let CallResult::Broken(problem) = call_in_new_instance(sample, call) {
                problems.push(format!("`{}` with {description}: the plugin {problem}", call.filter));
            }
        }
    }
    summarize(&problems, "; reject arguments that are too deep or too large", || {
        "never trapped".to_owned()
    })
}

/// Generates invalid calls. Each comes with a description and a flag that is set if surplus arguments are its only
/// fault.
fn invalid_calls(good: &Call) -> Vec<(String, bool, Call)> {
    let values = [
        json!(null),
        json!(true),
        json!(0),
        json!(-1),
        json!(1.5),
        json!(1e308),
        json!(u64::MAX),
        json!(""),
        json!("\u{0}\u{1b}[31m\u{feff}"),
        json!("ü"),
        json!([]),
        json!([[null], {}, 1, "a"]),
        json!({}),
        json!({ "a": { "b": null } }),
    ];
    let mut calls = Vec::new();
    let mut add = |description: String, surplus, change: &dyn Fn(&mut Call)| {
        let mut call = good.clone();
        change(&mut call);
        calls.push((description, surplus, call));
    };
    for value in &values {
        add(format!("the value {value}"), false, &|call| call.value = value.clone());
        add(format!("the value {value} and no arguments"), false, &|call| {
            *call = Call::plain(&good.filter, value.clone());
        });
        add(format!("the argument {value}"), false, &|call| {
            *call = Call::plain(&good.filter, good.value.clone());
            call.positional.push(value.clone());
        });
        for name in good.named.keys() {
            add(format!("{name}={value}"), false, &|call| {
                call.named.insert(name.clone(), value.clone());
            });
        }
    }
    for value in mutate::near_misses(&good.value) {
        add(format!("the value {value}"), false, &|call| call.value = value.clone());
    }
    for (index, argument) in good.positional.iter().enumerate() {
        for value in mutate::near_misses(argument) {
            add(format!("the argument {value}"), false, &|call| {
                call.positional[index] = value.clone();
            });
        }
    }
    for (name, argument) in &good.named {
        for value in mutate::near_misses(argument) {
            add(format!("{name}={value}"), false, &|call| {
                call.named[name] = value.clone();
            });
        }
    }
    add("nine extra arguments".to_owned(), true, &|call| {
        call.positional.extend(vec![json!(1); 9]);
    });
    add("an argument `no_such_argument`".to_owned(), true, &|call| {
        call.named.insert("no_such_argument".to_owned(), json!(1));
    });
    calls
}

/// Selects one representative sample per declared filter.
fn one_of_each(samples: &[FilterSample]) -> Vec<&FilterSample> {
    let mut chosen: Vec<&FilterSample> = Vec::new();
    for sample in samples {
        match chosen.iter_mut().find(|other| other.call.filter == sample.call.filter) {
            // Prefer the call with the most arguments, which allows the most mutations.
            Some(other) if count_arguments(&other.call) < count_arguments(&sample.call) => *other = sample,
            Some(_) => {}
            None => chosen.push(sample),
        }
    }
    // A case may call an undeclared filter to test that it is rejected.
    chosen.retain(|sample| {
        sample
            .plugin
            .filters()
            .iter()
            .any(|filter| filter.name == sample.call.filter)
    });
    chosen
}

fn count_arguments(call: &Call) -> usize {
    call.positional.len() + call.named.len()
}

fn describe_sample(sample: &FilterSample) -> String {
    format!(
        "case `{}`: `{}` of {}",
        sample.name, sample.call.filter, sample.call.value
    )
}

/// Runs the call in a fresh instance.
fn call_in_new_instance(sample: &FilterSample, call: FilterCall<'_>) -> CallResult {
    match sample.plugin.direct_filters() {
        Some(mut filters) => call_once(&mut filters, call),
        None => CallResult::Broken("exports no filters".to_owned()),
    }
}

fn call_once(filters: &mut DirectFilters, call: FilterCall<'_>) -> CallResult {
    match probe::call(filters, call).0 {
        Ok(response) => CallResult::Returned(response),
        Err(FilterError::Rejected { message, .. }) => CallResult::Rejected(message),
        Err(FilterError::Failed(failure)) => match failure.kind {
            PluginFailureKind::Reported { message } => CallResult::Failed(message),
            kind => CallResult::Broken(kind.to_string()),
        },
    }
}

fn summarize(problems: &[String], hint: &str, summary: impl FnOnce() -> String) -> TestOutcome {
    match problems {
        [] => TestOutcome::pass(summary()),
        problems => TestOutcome::fail(format!("{}{hint}", summarize_problems(problems))),
    }
}
