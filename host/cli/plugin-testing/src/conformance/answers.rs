//! Checks that a validator's reports follow the contract and are deterministic.

use std::{thread, time::Instant};

use haptic_model::traits::{Diagnostic, Now};
use haptic_plugin_host::{ProbeResult, ProbeVerdict, RawReport};
use haptic_protocol_v1::Subject;

use crate::{
    conformance::{CheckContext, fingerprint, problem, summarize_problems},
    probe,
    report::TestOutcome,
    sample::Sample,
};

/// Number of concurrent callers.
const THREADS: usize = 4;

pub(super) fn verdict(ctx: &CheckContext<'_>) -> TestOutcome {
    check_reports(
        ctx,
        "derive the verdict from the errors and warnings, or build the report with the SDK",
        |report, _| {
            let expected = match (report.errors.as_slice(), report.warnings.as_slice()) {
                ([], []) => ProbeVerdict::Valid,
                ([], _) => ProbeVerdict::Warning,
                _ => ProbeVerdict::Error,
            };
            (report.verdict != expected).then(|| {
                format!(
                    "the verdict is `{}`, but {} errors and {} warnings require `{}`",
                    report.verdict.as_str(),
                    report.errors.len(),
                    report.warnings.len(),
                    expected.as_str()
                )
            })
        },
    )
}

pub(super) fn positions(ctx: &CheckContext<'_>) -> TestOutcome {
    check_reports(
        ctx,
        "count lines by LF and columns in bytes, both starting at 1, or use 0 for an unknown position",
        |report, subject| findings(report).find_map(|finding| position_error(finding, subject)),
    )
}

pub(super) fn messages(ctx: &CheckContext<'_>) -> TestOutcome {
    check_reports(
        ctx,
        "describe the problem and its fix, and escape any bytes quoted from the file",
        |report, _| {
            findings(report).find_map(
                |Diagnostic {
                     path,
                     line,
                     column,
                     message,
                 }| {
                    let place = format!("the finding at {path}:{line}:{column}");
                    if message.trim().is_empty() {
                        return Some(format!("{place} has no message"));
                    }
                    let control = message.chars().find(|character| character.is_control())?;
                    Some(format!(
                        "{place} contains the control character {control:?} in its message"
                    ))
                },
            )
        },
    )
}

pub(super) fn repeat(ctx: &CheckContext<'_>) -> TestOutcome {
    let times = ctx.pick(10, 3);
    let fixture = ctx.fixture();
    let mut problems = Vec::new();
    for (sample, response) in fixture.samples.iter().zip(&fixture.results) {
        let again = (0..times).map(|_| probe::validate(&sample.plugin, &sample.validator_request()));
        problems.extend(differs(sample, response, again, "repeated in a fresh instance"));
        match ctx.probe.load_in_new_host(&sample.config) {
            Ok(plugin) => {
                let elsewhere = std::iter::once(probe::validate(&plugin, &sample.validator_request()));
                problems.extend(differs(sample, response, elsewhere, "repeated in another host"));
            }
            Err(error) => {
                problems.push(format!(
                    "case `{}`: the plugin failed to load in another host: {error}",
                    sample.name
                ));
            }
        }
    }
    determinism_outcome(&problems, || {
        format!(
            "{} requests, each {times} times in this host and once in another",
            fixture.samples.len()
        )
    })
}

pub(super) fn order(ctx: &CheckContext<'_>) -> TestOutcome {
    let fixture = ctx.fixture();
    let mut problems = Vec::new();
    for (sample, response) in fixture.samples.iter().zip(&fixture.results).rev() {
        // Interleave unrelated requests: an empty file, then the same module with another config.
        let nothing = sample.with_content(Vec::new());
        probe::validate(&sample.plugin, &nothing.validator_request(sample.now));
        if let Some(other) = fixture.samples.iter().find(|other| other.config != sample.config) {
            probe::validate(&other.plugin, &other.validator_request());
        }
        let again = std::iter::once(probe::validate(&sample.plugin, &sample.validator_request()));
        problems.extend(differs(sample, response, again, "repeated after other requests"));
    }
    determinism_outcome(&problems, || {
        format!(
            "{} requests in reverse order, interleaved with others",
            fixture.samples.len()
        )
    })
}

pub(super) fn parallel(ctx: &CheckContext<'_>) -> TestOutcome {
    let fixture = ctx.fixture();
    let rounds = ctx.pick(4, 1);
    let run_all = |offset: usize| {
        let mut problems = Vec::new();
        for round in 0..rounds {
            for index in 0..fixture.samples.len() {
                let index = (index + offset + round) % fixture.samples.len();
                let sample = &fixture.samples[index];
                let again = std::iter::once(probe::validate(&sample.plugin, &sample.validator_request()));
                problems.extend(differs(
                    sample,
                    &fixture.results[index],
                    again,
                    "run concurrently with other calls",
                ));
            }
        }
        problems
    };
    let problems: Vec<String> = thread::scope(|scope| {
        let threads: Vec<_> = (0..THREADS)
            .map(|thread| scope.spawn(move || run_all(thread)))
            .collect();
        threads
            .into_iter()
            .flat_map(|thread| thread.join().expect("a caller thread panicked"))
            .collect()
    });
    determinism_outcome(&problems, || {
        format!(
            "{} calls in {THREADS} threads",
            fixture.samples.len() * rounds * THREADS
        )
    })
}

pub(super) fn clock(ctx: &CheckContext<'_>) -> TestOutcome {
    const DAY: u64 = 86_400;
    let fixture = ctx.fixture();
    let mut problems = Vec::new();
    let mut depends_on_now = false;
    let started = Instant::now();
    for (sample, response) in fixture.samples.iter().zip(&fixture.results) {
        // The wall clock has advanced since the first result.
        let later = std::iter::once(probe::validate(&sample.plugin, &sample.validator_request()));
        problems.extend(differs(sample, response, later, "repeated later with the same `now`"));
        for now in [0, DAY, 1 << 31, 1 << 32, 253_402_300_800, 1 << 53, u64::MAX] {
            let result = probe::validate(&sample.plugin, &sample.subject.validator_request(Now(now)));
            if let Some(problem) = problem(&result) {
                problems.push(format!("case `{}` with `now` {now}: the plugin {problem}", sample.name));
            }
            depends_on_now |= fingerprint(&result) != fingerprint(response);
        }
    }
    let elapsed_ms = started.elapsed().as_millis();
    let how = if depends_on_now {
        "reports depend on `now`"
    } else {
        "no report depends on `now`"
    };
    determinism_outcome(&problems, || {
        format!("{how}; the same `now` produced the same report over {elapsed_ms} ms")
    })
}

/// Applies a check to the raw report of every case and of its small mutations.
fn check_reports(
    ctx: &CheckContext<'_>,
    hint: &str,
    wrong: impl Fn(&RawReport, &Subject) -> Option<String>,
) -> TestOutcome {
    let fixture = ctx.fixture();
    let cases = fixture.samples.iter().zip(&fixture.results);
    let cases = cases.map(|(sample, result)| (format!("case `{}`", sample.name), &sample.subject, result));
    let near = fixture
        .mutations
        .iter()
        .map(|(description, subject, result)| (description.clone(), subject, result));
    let mut reports = 0;
    let mut problems = Vec::new();
    for (description, subject, result) in cases.chain(near) {
        let Some(raw) = &result.raw else { continue };
        reports += 1;
        problems.extend(wrong(raw, subject).map(|wrong| format!("{description}: {wrong}")));
    }
    match (problems.as_slice(), reports) {
        ([], 0) => TestOutcome::skip("no request produced a report"),
        ([], _) => TestOutcome::pass(format!("{reports} reports")),
        (problems, _) => TestOutcome::fail(format!("{}; {hint}", summarize_problems(problems))),
    }
}

fn findings(report: &RawReport) -> impl Iterator<Item = &Diagnostic> {
    report.errors.iter().chain(&report.warnings)
}

/// Describes why a finding's position is invalid. Implements the contract independently of the host's line index.
fn position_error(finding: &Diagnostic, subject: &Subject) -> Option<String> {
    let Diagnostic {
        path,
        line,
        column,
        message,
    } = finding;
    let place = format!("the finding {path}:{line}:{column} ({message})");
    let Some(file) = subject.file(path) else {
        return Some(format!("{place} names a file that was not in the request"));
    };
    match (*line, *column) {
        (0, 0) => return None,
        (0, _) => return Some(format!("{place} has a column but no line")),
        _ => {}
    }
    let lines = file.content.split(|byte| *byte == b'\n');
    let Some(text) = usize::try_from(*line).ok().and_then(|line| lines.clone().nth(line - 1)) else {
        return Some(format!("{place} is past the last line, {}", lines.count()));
    };
    let columns = text.len() + 1;
    (usize::try_from(*column).map_or(true, |column| column > columns))
        .then(|| format!("{place} is past the last column, {columns}"))
}

fn differs(
    sample: &Sample,
    first: &ProbeResult,
    again: impl Iterator<Item = ProbeResult>,
    how: &str,
) -> Option<String> {
    let first = fingerprint(first);
    let mut again = again.map(|result| fingerprint(&result));
    let other = again.find(|other| *other != first)?;
    Some(format!(
        "case `{}` {how} returned a different result:\n- {first}\n+ {other}",
        sample.name
    ))
}

fn determinism_outcome(problems: &[String], summary: impl FnOnce() -> String) -> TestOutcome {
    match problems {
        [] => TestOutcome::pass(summary()),
        problems => TestOutcome::fail(format!(
            "a result must depend only on the request and the config: {}; avoid address hashes, random ordering, \
             counters and clocks other than `now`",
            summarize_problems(problems)
        )),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use haptic_model::{
        FilePath,
        traits::{Contract, FailurePolicy, PluginFailureKind, PluginReport},
    };

    use crate::case::file;

    use super::*;

    fn subject(content: &'static [u8]) -> Option<Subject> {
        let path = FilePath::new("a.map").ok()?;
        Some(Subject::AuxiliaryFile {
            file: file(&path, &content.into()),
            data_files: Vec::new(),
        })
    }

    fn at(line: u32, column: u32) -> Diagnostic {
        Diagnostic {
            path: "a.map".to_owned(),
            line,
            column,
            message: "wrong".to_owned(),
        }
    }

    #[test]
    fn reports_position_outside_the_file() {
        let subject = subject(b"one\r\ntwo\n").unwrap_or_else(|| unreachable!("the path is valid"));
        for (line, column) in [(0, 0), (1, 0), (1, 5), (2, 4), (3, 0), (3, 1)] {
            assert_eq!(position_error(&at(line, column), &subject), None, "{line}:{column}");
        }
        for (line, column, expected) in [
            (0, 1, "a column but no line"),
            (1, 6, "past the last column, 5"),
            (2, 5, "past the last column, 4"),
            (4, 0, "past the last line, 3"),
            (u32::MAX, u32::MAX, "past the last line"),
        ] {
            let message = position_error(&at(line, column), &subject).unwrap_or_default();
            assert!(message.contains(expected), "{line}:{column}: {message}");
        }
        let elsewhere = Diagnostic {
            path: "b.map".to_owned(),
            ..at(1, 1)
        };
        assert!(position_error(&elsewhere, &subject).is_some_and(|message| message.contains("not in the request")));
    }

    fn result(errors: Vec<Diagnostic>, failure: Option<PluginFailureKind>) -> ProbeResult {
        let plugin: Arc<str> = "p".into();
        let raw = RawReport {
            verdict: ProbeVerdict::Error,
            warnings: Vec::new(),
            errors,
        };
        let report = PluginReport {
            plugin: Arc::clone(&plugin),
            contract: Contract::AuxiliaryFile,
            path: "a.map".to_owned(),
            warnings: Vec::new(),
            errors: raw.errors.clone(),
            failure: failure.map(|kind| haptic_model::traits::PluginFailure::new(plugin, kind)),
            failure_policy: FailurePolicy::Fail,
            elapsed: std::time::Duration::ZERO,
        };
        ProbeResult {
            report,
            raw: Some(raw),
            memory_bytes: 0,
            input_bytes: 0,
        }
    }

    /// No guest can fail the determinism checks, because instances are fresh and their clocks and random numbers are
    /// fixed. This test shows that the comparison would detect a difference.
    #[test]
    fn fingerprint_detects_different_order_message_or_failure() {
        let one = result(vec![at(1, 1), at(2, 1)], None);
        assert_eq!(fingerprint(&one), fingerprint(&result(vec![at(1, 1), at(2, 1)], None)));
        let other_order = result(vec![at(2, 1), at(1, 1)], None);
        let other_message = result(
            vec![
                at(1, 1),
                Diagnostic {
                    message: "other".to_owned(),
                    ..at(2, 1)
                },
            ],
            None,
        );
        let failed = result(vec![at(1, 1), at(2, 1)], Some(PluginFailureKind::StackLimit));
        for other in [other_order, other_message, failed] {
            assert_ne!(fingerprint(&one), fingerprint(&other));
        }
    }
}
