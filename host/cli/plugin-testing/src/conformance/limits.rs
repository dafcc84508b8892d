//! Checks that limits are enforced and that the plugin has headroom below them.

use std::time::Duration;

use haptic_model::traits::PluginFailureKind;
use haptic_plugin_host::{Limits, ProbeResult};

use crate::{
    case::CaseKind,
    conformance::{CheckContext, fingerprint, mutate, summarize_problems},
    probe,
    report::{CaseCost, TestOutcome},
    sample::{Sample, largest_of_each},
};

/// Percentage of the timeout above which the check warns.
const TIME_WARN_PERCENT: u64 = 50;

/// Percentage of the memory limit above which the check warns. It is higher because memory use does not vary with
/// machine load.
const MEMORY_WARN_PERCENT: u64 = 80;

/// Input size for the cancellation check, large enough that the call can be interrupted at several points.
const CANCELLATION_INPUT_BYTES: usize = 256 << 10;

pub(super) fn huge_input(ctx: &CheckContext<'_>) -> TestOutcome {
    let mut summary = Vec::new();
    for sample in largest_of_each(&ctx.fixture().samples) {
        let length = max_content_len(sample, ctx.probe.limits().input_bytes);
        let subject = sample.with_content(mutate::filled(sample.content(), length));
        let result = sample
            .plugin
            .probe(&subject.validator_request(sample.now), ctx.probe.limits());
        match named_limit(&result) {
            Ok(None) => summary.push(format!(
                "{} MiB in {} ms",
                length >> 20,
                result.report.elapsed.as_millis()
            )),
            Ok(Some(PluginFailureKind::InputLimit { .. })) => summary.push(format!(
                "the plugin reads a {} MiB file more than once, and each read counts against its input limit",
                length >> 20
            )),
            Ok(Some(kind)) => summary.push(format!("with {} MiB the plugin {kind}", length >> 20)),
            Err(problem) => {
                return TestOutcome::fail(format!(
                    "case `{}` repeated to {length} bytes: the plugin {problem}; read files in chunks, or return an \
                     error for oversized input",
                    sample.name
                ));
            }
        }
    }
    TestOutcome::pass(summary.join("; "))
}

pub(super) fn over_input_limit(ctx: &CheckContext<'_>) -> TestOutcome {
    let limit = ctx.probe.limits().input_bytes;
    let mut summary = Vec::new();
    for sample in largest_of_each(&ctx.fixture().samples) {
        let length = usize::try_from(limit).unwrap_or(usize::MAX).saturating_add(1);
        let subject = sample.with_content(mutate::filled(sample.content(), length));
        let result = sample
            .plugin
            .probe(&subject.validator_request(sample.now), ctx.probe.limits());
        let description = match named_limit(&result) {
            Err(problem) => Err(format!("the plugin {problem}")),
            Ok(Some(kind)) => Ok(format!("the plugin {kind}")),
            Ok(None) if result.report.failure.is_some() => Ok("the plugin rejected the file with an error".to_owned()),
            Ok(None) if result.input_bytes > limit => Err(format!(
                "the plugin read {} bytes and was not stopped",
                result.input_bytes
            )),
            Ok(None) => Ok(format!(
                "the plugin returned a report after reading {} bytes",
                result.input_bytes
            )),
        };
        match description {
            Ok(description) => summary.push(description),
            Err(problem) => {
                return TestOutcome::fail(format!("case `{}` repeated to {length} bytes: {problem}", sample.name));
            }
        }
    }
    TestOutcome::pass(summary.join("; "))
}

pub(super) fn cancellation(ctx: &CheckContext<'_>) -> TestOutcome {
    let fixture = ctx.fixture();
    let mut problems = Vec::new();
    let mut stopped = 0;
    let mut in_time = 0;
    for (sample, response) in fixture.samples.iter().zip(&fixture.results).take(ctx.pick(4, 1)) {
        let mut subject = sample.with_content(mutate::filled(sample.content(), CANCELLATION_INPUT_BYTES));
        let mut baseline = probe::validate(&sample.plugin, &subject.validator_request(sample.now));
        if baseline.report.failure.is_some() {
            // The view of haproxy.cfg can reject the large input before the plugin runs.
            subject = sample.with_content(sample.content().to_vec());
            baseline = probe::validate(&sample.plugin, &subject.validator_request(sample.now));
        }

        // A zero timeout expires before the plugin's code runs. The others expire during the call.
        for part in [0, 1, 2, 4, 6] {
            let limits = Limits {
                timeout: baseline.report.elapsed * part / 8,
                ..ctx.probe.limits()
            };
            let cut = sample.plugin.probe(&subject.validator_request(sample.now), limits);
            match cut.report.failure.as_ref().map(|failure| &failure.kind) {
                Some(PluginFailureKind::Timeout { .. }) => stopped += 1,
                _ if fingerprint(&cut) == fingerprint(&baseline) => in_time += 1,
                _ => problems.push(format!(
                    "case `{}` with a timeout of {:?} returned neither its usual result nor a timeout: {}",
                    sample.name,
                    limits.timeout,
                    fingerprint(&cut)
                )),
            }
            if fingerprint(&probe::validate(&sample.plugin, &sample.validator_request())) != fingerprint(response) {
                problems.push(format!(
                    "case `{}` returned a different result after a cancelled call",
                    sample.name
                ));
            }
        }
    }
    if stopped == 0 {
        problems.push(format!("none of the {in_time} calls with a short timeout was stopped"));
    }
    match problems.as_slice() {
        [] => TestOutcome::pass(format!(
            "{stopped} calls stopped, {in_time} finished before their deadline, all later calls unaffected"
        )),
        problems => TestOutcome::fail(summarize_problems(problems)),
    }
}

pub(super) fn time(ctx: &CheckContext<'_>) -> TestOutcome {
    let project = ctx.probe.project;
    let limit = |cost: &CaseCost| match project
        .cases
        .iter()
        .find(|case| case.name == cost.case)
        .map(crate::Case::kind)
    {
        Some(CaseKind::Requests(_)) => project.request.timeout(),
        _ => project.limits.timeout,
    };
    headroom(
        ctx,
        TIME_WARN_PERCENT,
        |cost| nanos(cost.elapsed),
        |cost| nanos(limit(cost)),
        |cost| format!("{} of {:?}", millis(cost.elapsed), limit(cost)),
    )
}

pub(super) fn memory(ctx: &CheckContext<'_>) -> TestOutcome {
    let limit = ctx.probe.limits().memory_bytes;
    headroom(
        ctx,
        MEMORY_WARN_PERCENT,
        |cost| cost.memory_bytes,
        |_| limit,
        |cost| format!("{} of {} KiB", cost.memory_bytes >> 10, limit >> 10),
    )
}

fn headroom(
    ctx: &CheckContext<'_>,
    warn_percent: u64,
    used: impl Fn(&CaseCost) -> u64,
    limit: impl Fn(&CaseCost) -> u64,
    text: impl Fn(&CaseCost) -> String,
) -> TestOutcome {
    let costs = costs(ctx);
    let percent = |cost: &CaseCost| used(cost).saturating_mul(100).checked_div(limit(cost)).unwrap_or(100);
    let Some(peak) = costs.iter().max_by_key(|cost| (percent(cost), used(cost))) else {
        return TestOutcome::skip("no case produced a result");
    };
    let percent = percent(peak);
    let summary = format!("peak of {} ({percent} %) in case `{}`", text(peak), peak.case);
    if percent > 100 {
        return TestOutcome::fail(format!(
            "{summary}; raise the limit in plugin.yaml, or optimize the plugin"
        ));
    }
    if percent > warn_percent {
        return TestOutcome::warn(format!(
            "{summary}; a larger file or a busier machine will hit the limit: raise it, or optimize the plugin"
        ));
    }
    TestOutcome::pass(summary)
}

/// Returns the costs of the cases, or of the samples if no case ran.
fn costs(ctx: &CheckContext<'_>) -> Vec<CaseCost> {
    if !ctx.costs.is_empty() {
        return ctx.costs.to_vec();
    }
    let fixture = ctx.fixture();
    let sample_costs = fixture
        .samples
        .iter()
        .zip(&fixture.results)
        .map(|(sample, response)| CaseCost {
            case: sample.name.clone(),
            elapsed: response.report.elapsed,
            memory_bytes: response.memory_bytes,
            input_bytes: response.input_bytes,
        });
    sample_costs.collect()
}

/// Returns the limit that stopped the call, if any. Returns an error if the call broke for another reason, such as a
/// trap.
fn named_limit(result: &ProbeResult) -> Result<Option<&PluginFailureKind>, String> {
    match result.report.failure.as_ref().map(|failure| &failure.kind) {
        None | Some(PluginFailureKind::Reported { .. }) => Ok(None),
        Some(
            kind @ (PluginFailureKind::Timeout { .. }
            | PluginFailureKind::MemoryLimit { .. }
            | PluginFailureKind::OutputLimit { .. }
            | PluginFailureKind::InputLimit { .. }
            | PluginFailureKind::StackLimit),
        ) => Ok(Some(kind)),
        Some(kind) => Err(kind.to_string()),
    }
}

/// Returns the largest size of the varied file at which reading every file once stays within `limit`.
fn max_content_len(sample: &Sample, limit: u64) -> usize {
    let data: usize = sample.subject.data().iter().map(|file| file.content.len()).sum();
    let others = sample.subject.content().len() + data - sample.content().len();
    usize::try_from(limit).unwrap_or(usize::MAX).saturating_sub(others)
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

fn millis(duration: Duration) -> String {
    format!("{:.2} ms", duration.as_secs_f64() * 1e3)
}
