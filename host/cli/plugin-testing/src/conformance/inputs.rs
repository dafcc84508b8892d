//! Checks with malformed input. The plugin must return a report or an error, and must not trap, exceed a limit or
//! violate the contract.

use std::collections::BTreeSet;

use haptic_model::{File, traits::PluginFailureKind};
use haptic_protocol_v1::Subject;

use crate::{
    case::file,
    conformance::{CheckContext, mutate, problem, summarize_problems},
    probe,
    report::TestOutcome,
    sample::Sample,
};

/// Maximum number of variants per check, across all cases, in a full run.
const MAX_VARIANTS: usize = 512;
const MAX_VARIANTS_QUICK: usize = 96;

pub(super) fn empty(ctx: &CheckContext<'_>) -> TestOutcome {
    run_variants(ctx, |sample, _| {
        let nothing = |other: &File| Some(file(&other.path, &bytes::Bytes::new()));
        vec![
            ("with an empty file".to_owned(), sample.with_content(Vec::new())),
            (
                "with all files empty".to_owned(),
                sample.subject.with_content(Vec::new()).with_data(nothing),
            ),
        ]
    })
}

pub(super) fn one_byte(ctx: &CheckContext<'_>) -> TestOutcome {
    let step = ctx.pick(1, 16);
    run_variants(ctx, |sample, quota| {
        let bytes = generate_bytes(quota, step);
        bytes
            .map(|byte| {
                (
                    format!("replaced by the single byte 0x{byte:02x}"),
                    sample.with_content(vec![byte]),
                )
            })
            .collect()
    })
}

/// Returns the bytes to test with one sample, at least `step` apart. They fit the sample's share, and each sample
/// starts at a different offset.
fn generate_bytes(quota: SampleQuota, step: usize) -> impl Iterator<Item = u8> {
    let step = step.max(256_usize.div_ceil(quota.share));
    (0..=u8::MAX).skip(quota.index % step).step_by(step)
}

pub(super) fn not_utf8(ctx: &CheckContext<'_>) -> TestOutcome {
    run_variants(ctx, |sample, _| changed(sample, mutate::not_utf8(sample.content())))
}

pub(super) fn control_characters(ctx: &CheckContext<'_>) -> TestOutcome {
    run_variants(ctx, |sample, _| {
        changed(sample, mutate::control_characters(sample.content()))
    })
}

pub(super) fn long_line(ctx: &CheckContext<'_>) -> TestOutcome {
    let samples = ctx.pick(4, 1);
    run_variants_limited(ctx, samples, |sample, _| {
        changed(sample, mutate::long_lines(sample.content()))
    })
}

pub(super) fn truncated(ctx: &CheckContext<'_>) -> TestOutcome {
    run_variants(ctx, |sample, quota| {
        changed(sample, mutate::truncated(sample.content(), quota.share))
    })
}

pub(super) fn bit_flips(ctx: &CheckContext<'_>) -> TestOutcome {
    run_variants(ctx, |sample, quota| {
        changed(sample, mutate::bit_flips(sample.content(), quota.share))
    })
}

pub(super) fn line_ends(ctx: &CheckContext<'_>) -> TestOutcome {
    run_variants(ctx, |sample, _| changed(sample, mutate::line_ends(sample.content())))
}

pub(super) fn duplicated(ctx: &CheckContext<'_>) -> TestOutcome {
    run_variants(ctx, |sample, _| changed(sample, mutate::duplicated(sample.content())))
}

pub(super) fn data_files_absent(ctx: &CheckContext<'_>) -> TestOutcome {
    if ctx
        .fixture()
        .samples
        .iter()
        .all(|sample| sample.subject.data().is_empty())
    {
        return TestOutcome::skip("no case has data files");
    }
    run_variants(ctx, |sample, _| {
        let data: Vec<String> = sample.subject.data().iter().map(|file| file.path.to_string()).collect();
        if data.is_empty() {
            return Vec::new();
        }
        let mut variants = vec![(
            "without any of its data files".to_owned(),
            sample.subject.with_data(|_| None),
        )];
        for path in &data {
            let without = sample
                .subject
                .with_data(|file| (file.path.as_str() != path.as_str()).then(|| file.clone()));
            variants.push((format!("without `{path}`"), without));
        }
        variants
    })
}

fn changed(sample: &Sample, variants: Vec<mutate::Variant>) -> Vec<(String, Subject)> {
    variants
        .into_iter()
        .map(|(description, content)| (description, sample.with_content(content)))
        .collect()
}

/// One sample's portion of the variants of a check.
#[derive(Clone, Copy)]
struct SampleQuota {
    /// Zero-based index of the sample.
    index: usize,
    /// Maximum number of variants for this sample. At least 4.
    share: usize,
}

/// Runs the variants of every sample and fails if any of them breaks the plugin.
fn run_variants(
    ctx: &CheckContext<'_>,
    variants: impl Fn(&Sample, SampleQuota) -> Vec<(String, Subject)>,
) -> TestOutcome {
    run_variants_limited(ctx, usize::MAX, variants)
}

fn run_variants_limited(
    ctx: &CheckContext<'_>,
    max_samples: usize,
    variants: impl Fn(&Sample, SampleQuota) -> Vec<(String, Subject)>,
) -> TestOutcome {
    let samples: Vec<&Sample> = distinct(&ctx.fixture().samples).into_iter().take(max_samples).collect();
    let share = share(ctx.pick(MAX_VARIANTS, MAX_VARIANTS_QUICK), samples.len());
    let mut calls = 0;
    let mut plugin_errors = 0;
    let mut problems = Vec::new();
    for (index, sample) in samples.iter().enumerate() {
        for (description, subject) in variants(sample, SampleQuota { index, share }) {
            let result = probe::validate(&sample.plugin, &subject.validator_request(sample.now));
            calls += 1;
            if let Some(problem) = problem(&result) {
                problems.push(format!("case `{}` {description}: the plugin {problem}", sample.name));
            } else if let Some(failure) = &result.report.failure {
                plugin_errors += usize::from(matches!(failure.kind, PluginFailureKind::Reported { .. }));
            }
        }
    }
    if !problems.is_empty() {
        return TestOutcome::fail(format!(
            "{}; report the problem in the file as a finding, or return an error",
            summarize_problems(&problems)
        ));
    }
    let errors = if plugin_errors == 0 {
        String::new()
    } else {
        format!(" ({plugin_errors} with a plugin error)")
    };
    TestOutcome::pass(format!(
        "{calls} inputs generated from {} cases, all handled{errors}",
        samples.len()
    ))
}

fn share(max_variants: usize, samples: usize) -> usize {
    max_variants.div_ceil(samples.max(1)).clamp(4, 256)
}

/// Removes samples with the same config and content, so that no input is mutated twice.
fn distinct(samples: &[Sample]) -> Vec<&Sample> {
    let mut seen = BTreeSet::new();
    samples
        .iter()
        .filter(|sample| seen.insert((sample.config.to_string(), sample.content().clone())))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_cover_every_byte_within_their_shares() {
        for samples in 1..600 {
            let share = share(MAX_VARIANTS, samples);
            let mut tried = BTreeSet::new();
            for index in 0..samples {
                let bytes: Vec<u8> = generate_bytes(SampleQuota { index, share }, 1).collect();
                assert!(
                    !bytes.is_empty() && bytes.len() <= share,
                    "{samples} samples: {} bytes",
                    bytes.len()
                );
                tried.extend(bytes);
            }
            assert_eq!(tried.len(), 256, "{samples} samples");
        }
    }
}
