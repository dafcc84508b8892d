//! Reads the conditions and the targets of a route from the value of its entry.

use route_list::{Match, MatchType};
use route_model::Target;

use super::labels;
use crate::{
    render::RenderLookups,
    tables::{self, expand},
};

pub(super) const NO_ROUTE: &str = "haptic-default";

pub(crate) struct WeightedTarget {
    /// Has only a backend if its settings are unknown.
    pub(crate) target: Target,
    /// `None` if the route has no other target.
    pub(super) weight: Option<u64>,
    /// The target's text, with its fragments expanded.
    pub(crate) text: String,
    /// The name of its route. `None` if its settings are unknown.
    pub(super) route_name: Option<String>,
}

/// Adds the tests of a value to the match, and returns its targets. A value that is not a route has none.
pub(super) fn read(render: &mut RenderLookups<'_>, matching: &mut Match, value: &str) -> Vec<WeightedTarget> {
    let texts = split(render, matching, value).unwrap_or_default();
    let is_split = texts.len() > 1;

    let mut targets = Vec::new();
    for (weight, text) in texts {
        let (target, route_name) = match Target::decode(&text) {
            Some((target, name)) => (target, Some(name)),
            None => (Target::new(text.split('|').next().unwrap_or_default()), None),
        };
        // Such a target only keeps a host's unmatched paths from falling through to a wildcard host.
        if target.backend == NO_ROUTE && matching.path.is_empty() && !labels::responds(&target) {
            continue;
        }
        targets.push(WeightedTarget {
            target,
            weight: weight.filter(|_| is_split),
            text,
            route_name,
        });
    }
    targets
}

/// Returns the weights and the texts of the targets, or `None` for a pointer to a pattern.
fn split(render: &mut RenderLookups<'_>, matching: &mut Match, value: &str) -> Option<Vec<(Option<u64>, String)>> {
    if !value.starts_with('?') {
        return Some(vec![(None, expand(render, value))]);
    }

    let (tests, targets) = value.split_once('>')?;
    for test in tests.split('&').skip(1) {
        add_test(matching, &expand(render, test));
    }

    let list = if targets.starts_with('@') {
        expand(render, targets.split('|').next()?)
    } else {
        targets.into()
    };
    let pairs = list.split('!').filter_map(|text| text.split_once('*'));
    Some(
        pairs
            .map(|(weight, target)| (weight.parse().ok(), expand(render, target)))
            .collect(),
    )
}

/// Describes a test. The values of headers and query parameters are omitted, because they may be credentials.
fn add_test(matching: &mut Match, test: &str) {
    match test.split(':').collect::<Vec<_>>()[..] {
        ["path", _, "matches", pattern, ..] if matching.path == "/" => {
            matching.path = tables::decode(pattern);
            matching.kind = MatchType::Regex;
            matching.ignore_case = false;
        }
        [subject @ ("path" | "method"), _, _, value, ..] => {
            matching.conditions.push(format!("{subject} {}", tables::decode(value)));
        }
        [subject, name, ..] => matching.conditions.push(format!("{subject} {}", tables::decode(name))),
        _ => {}
    }
}

impl WeightedTarget {
    /// Returns the names and the weights of its own backend and of its canary.
    pub(crate) fn backends(&self) -> Vec<(&str, Option<u64>)> {
        let own = self.target.backend.as_str();
        let Some(canary) = &self.target.policy.canary else {
            return vec![(own, self.weight)];
        };
        let rest = canary.total.saturating_sub(canary.weight);
        vec![
            (own, self.weight.or(Some(rest))),
            (canary.backend.as_str(), Some(canary.weight)),
        ]
    }
}
