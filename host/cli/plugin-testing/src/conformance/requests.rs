//! Checks of a request handler. Clients choose its input, and its instances live long.

mod variants;

use std::net::Ipv4Addr;

use haptic_plugin_host::request::StartError;
use haptic_request_api::{CheckRequest, Grants};
use serde_json::{Map, Value};

use crate::{
    case::RequestDocument,
    conformance::{CheckContext, config, summarize_problems},
    manifest::Language,
    report::TestOutcome,
    request::{DecisionText, Handler, HandlerEnvironment, HandlerResult},
    sample::RequestSample,
};

/// The number of requests after which an instance that still grows is reported.
const MAX_LEAK_REQUESTS: usize = 32_000;

const MIN_JAVASCRIPT_MEMORY_BYTES: u64 = 128 << 20;

type Argument = fn(&mut HandlerEnvironment) -> &mut Value;

/// The two JSON arguments of `configure`.
const ARGUMENTS: [(&str, Argument); 2] = [
    ("config", |environment| &mut environment.config),
    ("settings", |environment| &mut environment.settings),
];

pub(super) fn configure(ctx: &CheckContext<'_>) -> TestOutcome {
    let samples = match &ctx.fixture().requests {
        Ok(samples) => samples,
        Err(error) => return TestOutcome::fail(format!("{error}; add a case with a valid `config` and `settings`")),
    };
    for RequestSample { name, environment, .. } in samples {
        let grants = Grants {
            responses: environment.grants.responses,
            ..Grants::default()
        };
        if let Err(error) = start(
            ctx,
            &HandlerEnvironment {
                grants,
                ..environment.clone()
            },
        ) {
            return TestOutcome::fail(format!(
                "case `{name}` without grants: {error}; use the clock and random numbers only in `handle`"
            ));
        }
    }
    TestOutcome::pass(format!("{} cases", samples.len()))
}

pub(super) fn unknown_field(ctx: &CheckContext<'_>) -> TestOutcome {
    let mut ignored = Vec::new();
    for (name, argument) in ARGUMENTS {
        let mut environment = samples(ctx)[0].environment.clone();
        let mut fields = object(argument(&mut environment));
        fields.insert(config::UNKNOWN.to_owned(), true.into());
        *argument(&mut environment) = fields.into();
        match start(ctx, &environment) {
            Ok(_) => ignored.push(name),
            Err(StartError::Settings(message)) if !message.trim().is_empty() => {}
            Err(error) => {
                return TestOutcome::fail(format!(
                    "an unknown field in the {name}: {error}; return an error from `configure` that names the field"
                ));
            }
        }
    }
    if ignored.is_empty() {
        return TestOutcome::pass("rejected in the config and in the settings");
    }
    TestOutcome::warn(format!(
        "the plugin ignores unknown fields in its {}, so a typo would go unnoticed; reject them in `configure`",
        ignored.join(" and ")
    ))
}

pub(super) fn wrong_types(ctx: &CheckContext<'_>) -> TestOutcome {
    let mut rejected = 0;
    let mut accepted = 0;
    for (name, argument) in ARGUMENTS {
        let valid: Vec<_> = samples(ctx)
            .iter()
            .map(|sample| object(argument(&mut sample.environment.clone())))
            .collect();
        for invalid in config::invalid_configs(&valid).variants {
            let mut environment = samples(ctx)[0].environment.clone();
            *argument(&mut environment) = invalid.clone();
            match start(ctx, &environment) {
                Ok(_) => accepted += 1,
                Err(StartError::Settings(_)) => rejected += 1,
                Err(error) => {
                    return TestOutcome::fail(format!(
                        "the {name} {invalid}: {error}; return an error from `configure` that names the invalid field"
                    ));
                }
            }
        }
    }
    TestOutcome::pass(format!(
        "{rejected} invalid values rejected, {accepted} accepted, none trapped"
    ))
}

pub(super) fn targets(ctx: &CheckContext<'_>) -> TestOutcome {
    handle_variants(ctx, variants::targets)
}

pub(super) fn headers(ctx: &CheckContext<'_>) -> TestOutcome {
    handle_variants(ctx, variants::headers)
}

pub(super) fn bodies(ctx: &CheckContext<'_>) -> TestOutcome {
    match ctx.probe.project.request.body_bytes {
        0 => TestOutcome::skip("the plugin reads no body"),
        limit => handle_variants(ctx, |request| variants::bodies(request, limit as usize)),
    }
}

pub(super) fn claims(ctx: &CheckContext<'_>) -> TestOutcome {
    handle_variants(ctx, variants::claims)
}

pub(super) fn responses(ctx: &CheckContext<'_>) -> TestOutcome {
    if !start(ctx, &samples(ctx)[0].environment).is_ok_and(|handler| handler.has_response_phase()) {
        return TestOutcome::skip("the plugin has no response phase");
    }
    handle_variants(ctx, variants::responses)
}

pub(super) fn grants(ctx: &CheckContext<'_>) -> TestOutcome {
    let mut problems = Vec::new();
    let mut opened = Vec::new();
    let mut count = 0;
    for sample in samples(ctx) {
        let usual = in_order(ctx, &sample.environment, &sample.requests);
        for (description, environment) in variants::environments(&sample.environment) {
            count += 1;
            let place = format!("case `{}` {description}", sample.name);
            match (in_order(ctx, &environment, &sample.requests), &usual) {
                (Err(problem), _) => problems.push(format!("{place}: {problem}")),
                (Ok(decisions), Ok(usual)) => {
                    let is_opened = |pair| matches!(pair, (&DecisionText::Respond(_), &DecisionText::Continue(_)));
                    if usual.iter().zip(&decisions).any(is_opened) {
                        opened.push(format!("{place}: a request continues that otherwise gets a response"));
                    }
                }
                (Ok(_), Err(_)) => {}
            }
        }
    }
    if count == 0 {
        return TestOutcome::skip("no case has `secrets`, `http`, data files or state");
    }
    let hint = "return a plugin error instead, so that the policy's `failurePolicy` decides";
    summarize(&problems, &opened, hint, format!("{count} failures handled"))
}

pub(super) fn state(ctx: &CheckContext<'_>) -> TestOutcome {
    let is_repeatable = |sample: &&RequestSample| {
        let Grants {
            clock, random, state, ..
        } = sample.environment.grants;
        !clock && !random && !state
    };
    let mut problems = Vec::new();
    let mut differences = Vec::new();
    let mut count = 0;
    for RequestSample {
        name,
        environment,
        requests,
    } in samples(ctx).iter().filter(is_repeatable)
    {
        count += requests.len();
        let indices: Vec<usize> = (0..requests.len()).chain((0..requests.len()).rev()).collect();
        let compare = || -> Result<Option<usize>, String> {
            let shared = in_order(ctx, environment, indices.iter().map(|index| &requests[*index]))?;
            for (index, decision) in indices.iter().zip(shared) {
                if in_order(ctx, environment, [&requests[*index]])? != [decision] {
                    return Ok(Some(index + 1));
                }
            }
            Ok(None)
        };
        match compare() {
            Ok(None) => {}
            Ok(Some(number)) => {
                differences.push(format!(
                    "case `{name}`: earlier requests change the decision on request {number}"
                ));
            }
            Err(problem) => problems.push(format!("case `{name}` repeated: {problem}")),
        }
    }
    if count == 0 {
        return TestOutcome::skip("every case has a clock, random numbers or shared state");
    }
    let hint = "a policy has several short-lived instances, so use state only as a cache";
    summarize(
        &problems,
        &differences,
        hint,
        format!("{count} requests, in a used and in a new instance"),
    )
}

pub(super) fn leak(ctx: &CheckContext<'_>) -> TestOutcome {
    if ctx.probe.project.language == Some(Language::JavaScript) {
        let reason = "the JavaScript engine grows to about 80 MiB before it reuses memory";
        if ctx.probe.limits().memory_bytes < MIN_JAVASCRIPT_MEMORY_BYTES {
            return TestOutcome::warn(format!("{reason}; set `limits.memory` to at least 128Mi"));
        }
        return TestOutcome::skip(reason);
    }
    let mut warnings = Vec::new();
    for sample in samples(ctx).iter().take(ctx.pick(4, 1)) {
        match lasting_growth(ctx, sample) {
            Ok(None) => {}
            Ok(Some(bytes)) => warnings.push(format!(
                "case `{}`: the memory still grew by {} KiB in the second half of {MAX_LEAK_REQUESTS} requests",
                sample.name,
                bytes >> 10
            )),
            Err(problem) => return TestOutcome::fail(format!("case `{}` {problem}", sample.name)),
        }
    }
    let hint = "a request fails whenever an instance reaches its limit, so limit what the plugin keeps";
    summarize(&[], &warnings, hint, "the memory stopped growing".to_owned())
}

/// Sends requests from distinct clients to one instance, and doubles their number while its memory grows. Caches and
/// garbage-collected heaps grow only at first. Returns the growth during the last doubling, if it never stops.
fn lasting_growth(ctx: &CheckContext<'_>, sample: &RequestSample) -> Result<Option<u64>, String> {
    let mut handler = start(ctx, &sample.environment).map_err(|error| format!("did not start: {error}"))?;
    let mut requests = sample.requests.iter().cycle().zip(1_u32..);
    let mut size_after = |count| -> Result<u64, String> {
        for (request, number) in requests.by_ref().take(count) {
            let request = CheckRequest {
                client: Ipv4Addr::from((10 << 24) + number).into(),
                ..request.clone()
            };
            let handled = handler.handle(&request, ctx.probe.project.request.timeout());
            handled
                .result
                .map_err(|kind| format!("after {number} requests: the plugin {kind}"))?;
        }
        Ok(handler.memory_bytes())
    };
    let mut sent = ctx.pick(2000, 500);
    let mut before = size_after(sent)?;
    loop {
        let after = size_after(sent)?;
        sent *= 2;
        if after == before || sent >= MAX_LEAK_REQUESTS {
            return Ok((after > before).then(|| after - before));
        }
        before = after;
    }
}

/// Sends the variants of each case's requests to one instance, as a client could.
fn handle_variants(
    ctx: &CheckContext<'_>,
    variants: impl Fn(&CheckRequest) -> Vec<(String, CheckRequest)>,
) -> TestOutcome {
    let timeout = ctx.probe.project.request.timeout();
    let mut problems = Vec::new();
    let mut errors = Vec::new();
    let mut count = 0;
    for RequestSample {
        name,
        environment,
        requests,
    } in samples(ctx)
    {
        for (request, number) in requests.iter().zip(1..).take(ctx.pick(10, 2)) {
            let mut handler = match start(ctx, environment) {
                Ok(handler) => handler,
                Err(error) => return TestOutcome::fail(format!("case `{name}`: {error}")),
            };
            let usual = handler.handle(request, timeout).result;
            for (description, variant) in variants(request) {
                count += 1;
                let place = format!("case `{name}`, request {number} {description}");
                let HandlerResult {
                    result, unlisted_call, ..
                } = handler.handle(&variant, timeout);
                match (&usual, result) {
                    (Err(kind), _) => problems.push(format!("case `{name}`, request {number}: the plugin {kind}")),
                    (_, Err(kind)) => {
                        problems.push(format!("{place}: the plugin {kind}{}", handler.backtrace()));
                        let case = ctx.probe.project.cases.iter().find(|case| case.name == *name);
                        let document = RequestDocument::with_request(case, &variant, &format!("{place}: {kind}"));
                        *ctx.probe.failed_request.lock() = Some(document);
                    }
                    (Ok(usual), Ok(DecisionText::Failed(message))) => {
                        if unlisted_call.is_none() && !matches!(usual, DecisionText::Failed(_)) {
                            errors.push(format!("{place}: the plugin failed: {message}"));
                        }
                        continue;
                    }
                    (_, Ok(_)) => continue,
                }
                break;
            }
        }
    }
    let hint = "respond instead, because `failurePolicy: Ignore` lets such a request pass";
    summarize(&problems, &errors, hint, format!("{count} variants handled"))
}

/// Returns the decisions of a new instance.
fn in_order<'r>(
    ctx: &CheckContext<'_>,
    environment: &HandlerEnvironment,
    requests: impl IntoIterator<Item = &'r CheckRequest>,
) -> Result<Vec<DecisionText>, String> {
    let mut handler = start(ctx, environment).map_err(|error| error.to_string())?;
    let timeout = ctx.probe.project.request.timeout();
    let decide = |request| {
        handler
            .handle(request, timeout)
            .result
            .map_err(|kind| format!("the plugin {kind}"))
    };
    requests.into_iter().map(decide).collect()
}

fn start(ctx: &CheckContext<'_>, environment: &HandlerEnvironment) -> Result<Handler, StartError> {
    Handler::start(&ctx.fixture().base, environment)
}

/// Returns at least one sample.
fn samples<'c>(ctx: &'c CheckContext<'_>) -> &'c [RequestSample] {
    ctx.fixture()
        .requests
        .as_ref()
        .expect("this check only runs on a configured handler")
}

fn object(value: &Value) -> Map<String, Value> {
    value.as_object().cloned().unwrap_or_default()
}

fn summarize(problems: &[String], warnings: &[String], warning_hint: &str, summary: String) -> TestOutcome {
    match (problems, warnings) {
        ([], []) => TestOutcome::pass(summary),
        ([], warnings) => TestOutcome::warn(format!("{}; {warning_hint}", summarize_problems(warnings))),
        (problems, _) => TestOutcome::fail(summarize_problems(problems)),
    }
}
