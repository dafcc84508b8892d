//! Reads the conditions and the targets of a route from the value of its entry.

use route_list::{Match, MatchType};
use route_model::{
    Block, CandidateText, DEFAULT_BACKEND, Operator, Subject, Target, TargetText, TestText, WeightedText,
};

use crate::{
    RenderLookups,
    display::{INVALID_TEST, decode},
};

/// One of the targets of a route.
pub struct WeightedTarget {
    /// Has only a backend if its settings are unknown.
    pub target: Target,
    /// `None` if the route has no other target.
    pub weight: Option<u64>,
    /// The target's text, with its fragments expanded.
    pub(crate) text: String,
    /// The name of its route. `None` if its settings are unknown.
    pub route_name: Option<String>,
}

/// Returns whether the target has rules that may respond to a request.
pub fn has_rules(target: &Target) -> bool {
    let policy = &target.policy;
    !policy.rules.is_empty()
        || [&policy.server, &policy.location]
            .iter()
            .any(|block| **block != Block::default())
}

/// Adds the tests of a value to the match, and returns its targets. A value that is not a route has none.
pub(crate) fn read(render: &mut RenderLookups<'_>, matching: &mut Match, value: &str) -> Vec<WeightedTarget> {
    let texts = split(render, matching, value);
    let is_split = texts.len() > 1;

    let mut targets = Vec::new();
    for (weight, text) in texts {
        let (target, route_name) = match Target::decode(&text) {
            Some((target, name)) => (target, Some(name)),
            None => (Target::new(TargetText::split(&text).backend), None),
        };
        // Such a target only keeps a host's unmatched paths from falling through to a wildcard host.
        if target.backend == DEFAULT_BACKEND && matching.path.is_empty() && !has_rules(&target) {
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

/// Returns the weights and the texts of the targets. A pointer to a pattern has none.
fn split(render: &mut RenderLookups<'_>, matching: &mut Match, value: &str) -> Vec<(Option<u64>, String)> {
    let conditional = match CandidateText::parse(value) {
        Some(CandidateText::Target(target)) => return vec![(None, render.expand(target))],
        Some(CandidateText::Conditional(conditional)) => conditional,
        Some(CandidateText::Page(_)) | None => return Vec::new(),
    };

    for test in conditional.tests() {
        add_test(matching, &render.expand(test));
    }

    let list = render.expand_list(conditional.targets);
    WeightedText::parse_all(&list)
        .flatten()
        .map(|weighted| (Some(u64::from(weighted.weight)), render.expand(weighted.target)))
        .collect()
}

/// Describes a test. The values of headers and query parameters are omitted, because they may be credentials.
fn add_test(matching: &mut Match, text: &str) {
    let Some(test) = TestText::parse(text) else {
        matching.conditions.push(INVALID_TEST.to_owned());
        return;
    };

    if test.subject == Subject::Path && test.operator == Operator::Matches && matching.path == "/" {
        matching.path = decode(test.value);
        matching.kind = MatchType::Regex;
        matching.ignore_case = false;
        return;
    }

    let shown = match test.subject {
        Subject::Path | Subject::Method => test.value,
        Subject::Header | Subject::Query => test.name,
    };
    matching
        .conditions
        .push(format!("{} {}", test.subject.name(), decode(shown)));
}

impl WeightedTarget {
    /// Returns the names and the weights of its own backend and of its canary.
    pub fn backends(&self) -> Vec<(&str, Option<u64>)> {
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
