//! The result of a comparison, with one entry for each cause.

mod text;

use std::collections::{BTreeMap, BTreeSet};

use haptic_util::join;
use serde::Serialize;

use crate::{
    Aspect, ComparisonSettings, RequestPlan,
    difference::{AspectDifference, RepeatedResponses, values},
    plan::SkippedPath,
    request::{ComparisonRequest, Scheme},
};

#[derive(Debug, Default, Serialize)]
pub struct ComparisonReport {
    old: String,
    new: String,
    pub(crate) summary: ComparisonSummary,
    differences: Vec<DifferenceGroup>,
    /// The aspects in which the controllers agreed in some repetitions only.
    unstable: Vec<DifferenceGroup>,
    /// The requests to which neither controller responded.
    unanswered: Vec<DifferenceGroup>,
    skipped: Vec<SkippedPath>,
    notes: Vec<String>,
    #[serde(skip)]
    groups: BTreeMap<(RequestVerdict, AspectDifference), DifferenceGroup>,
}

/// Numbers of requests, without their repetitions.
#[derive(Debug, Default, Serialize)]
pub(crate) struct ComparisonSummary {
    ingresses: usize,
    pub(crate) requests: usize,
    pub(crate) same: usize,
    pub(crate) different: usize,
    unstable: usize,
    unanswered: usize,
    same_by_status: BTreeMap<u16, usize>,
}

/// The requests that differ in the same way. The values are those of the first request.
#[derive(Debug, Serialize)]
struct DifferenceGroup {
    aspect: Aspect,
    old: Option<String>,
    new: Option<String>,
    /// The redirect targets, if the status differs.
    old_location: Option<String>,
    new_location: Option<String>,
    ingresses: BTreeSet<String>,
    requests: Vec<ReportedRequest>,
}

#[derive(Debug, Serialize)]
struct ReportedRequest {
    #[serde(flatten)]
    request: ComparisonRequest,
    ingresses: BTreeSet<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum RequestVerdict {
    Different,
    Unstable,
    Unanswered,
}

// === impl ComparisonReport ===

impl ComparisonReport {
    pub fn has_differences(&self) -> bool {
        !self.differences.is_empty()
    }

    pub fn add_note(&mut self, note: String) {
        self.notes.push(note);
    }

    pub(crate) fn new(plan: &RequestPlan, settings: &ComparisonSettings, excluded: &[Scheme]) -> Self {
        let mut notes: Vec<_> = excluded
            .iter()
            .map(|method| format!("No {} requests were sent.", method.name()))
            .collect();
        if settings.old == settings.new {
            notes.push("The two addresses are the same.".to_owned());
        }
        if !settings.ignored.is_empty() {
            notes.push(format!("Ignored: {}.", join(&settings.ignored, ", ")));
        }
        Self {
            old: settings.old.to_string(),
            new: settings.new.to_string(),
            summary: ComparisonSummary {
                ingresses: plan.ingresses,
                ..ComparisonSummary::default()
            },
            skipped: plan.skipped.iter().cloned().collect(),
            notes,
            ..Self::default()
        }
    }

    pub(crate) fn add(
        &mut self,
        request: &ComparisonRequest,
        ingresses: &BTreeSet<String>,
        rounds: &RepeatedResponses,
        differences: Vec<AspectDifference>,
    ) {
        let verdict = |difference: &AspectDifference| {
            if difference.is_consistent() {
                RequestVerdict::Different
            } else {
                RequestVerdict::Unstable
            }
        };
        let mut found: Vec<_> = differences
            .into_iter()
            .map(|difference| (verdict(&difference), difference))
            .collect();
        let status = rounds
            .old
            .iter()
            .chain(&rounds.new)
            .find_map(|observation| observation.status);
        self.summary.requests += 1;
        match (found.iter().map(|(verdict, _)| *verdict).min(), status) {
            (Some(RequestVerdict::Different), _) => self.summary.different += 1,
            (Some(_), _) => self.summary.unstable += 1,
            (None, Some(status)) => {
                self.summary.same += 1;
                *self.summary.same_by_status.entry(status).or_default() += 1;
            }
            (None, None) => {
                self.summary.unanswered += 1;
                let old = values(&rounds.old, &Aspect::Status);
                let new = values(&rounds.new, &Aspect::Status);
                found.push((
                    RequestVerdict::Unanswered,
                    AspectDifference {
                        aspect: Aspect::Status,
                        old,
                        new,
                    },
                ));
            }
        }
        for (verdict, difference) in found {
            let group = self.groups.entry((verdict, cause(&difference, request)));
            let group = group.or_insert_with(|| DifferenceGroup::new(&difference, rounds));
            group.ingresses.extend(ingresses.iter().cloned());
            group.requests.push(ReportedRequest {
                request: request.clone(),
                ingresses: ingresses.clone(),
            });
        }
    }

    pub(crate) fn finish(mut self) -> Self {
        for ((verdict, _), group) in std::mem::take(&mut self.groups) {
            match verdict {
                RequestVerdict::Different => self.differences.push(group),
                RequestVerdict::Unstable => self.unstable.push(group),
                RequestVerdict::Unanswered => self.unanswered.push(group),
            }
        }
        if self.summary.different == 0 && self.summary.same_by_status.keys().all(|status| *status >= 400) {
            self.add_note("Every response was an error. Check that both addresses serve these Ingresses.".to_owned());
        }
        self
    }
}

// === impl DifferenceGroup ===

impl DifferenceGroup {
    fn new(difference: &AspectDifference, rounds: &RepeatedResponses) -> Self {
        let is_status = difference.aspect == Aspect::Status;
        let location = |observations| alternatives(&values(observations, &Aspect::Location)).filter(|_| is_status);
        Self {
            aspect: difference.aspect.clone(),
            old: alternatives(&difference.old),
            new: alternatives(&difference.new),
            old_location: location(&rounds.old),
            new_location: location(&rounds.new),
            ingresses: BTreeSet::new(),
            requests: Vec::new(),
        }
    }
}

/// Reduces a difference to what all requests with its cause share. Redirect targets tend to repeat parts of the
/// request, so only the part in which they differ remains.
fn cause(difference: &AspectDifference, request: &ComparisonRequest) -> AspectDifference {
    let mut cause = difference.clone();
    if let (Aspect::Location, Some(old), Some(new)) =
        (&cause.aspect, alternatives(&cause.old), alternatives(&cause.new))
    {
        let words = |text: &str| -> Vec<String> {
            let text = text.replace(&request.host, "HOST");
            let text = if request.path == "/" {
                text
            } else {
                text.replace(&request.path, "/")
            };
            text.split(['/', '?', '&']).map(str::to_owned).collect()
        };
        let old = words(&old);
        let new = words(&new);
        let only_in = |one: &[String], other: &[String]| join(one.iter().filter(|word| !other.contains(word)), " ");
        let only_old = only_in(&old, &new);
        let only_new = only_in(&new, &old);
        if only_old != only_new {
            cause.old = [Some(only_old)].into();
            cause.new = [Some(only_new)].into();
        }
    }
    cause
}

/// Returns the values as one text, or `None` if the header was always absent.
fn alternatives(values: &BTreeSet<Option<String>>) -> Option<String> {
    let texts = values.iter().map(|value| value.as_deref().unwrap_or(text::ABSENT));
    values.iter().any(Option::is_some).then(|| join(texts, " or "))
}
