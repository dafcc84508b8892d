//! Writes a canary as header matches and weights.

use route_model::{Canary, pattern};

use super::{ConvertedRule, RuleAction};
use crate::api::{BackendRef, HeaderMatch};

/// The largest weight of a backend.
const MAX_WEIGHT: u64 = 1_000_000;

/// Returns the rules that replace that of the main Service. Those with a header come in the order of their precedence.
pub(super) fn split(mut main: ConvertedRule, canary: &Canary, backend: Option<BackendRef>) -> Vec<ConvertedRule> {
    let own = main.action.backends.clone();
    let other = Vec::from_iter(backend);
    let exact = |name: &str, value: &str| HeaderMatch::Exact {
        name: name.to_owned(),
        value: value.to_owned(),
    };
    let regex = |name: &str, value: String| HeaderMatch::RegularExpression {
        name: name.to_owned(),
        value,
    };
    let mut choices = match (&canary.header, &canary.value, &canary.pattern) {
        (None, ..) => Vec::new(),
        (Some(name), Some(value), _) => vec![(exact(name, value), &other)],
        (Some(name), None, Some(pattern)) => vec![(regex(name, format!(".*(?:{pattern}).*")), &other)],
        (Some(name), None, None) => vec![(exact(name, "always"), &other), (exact(name, "never"), &own)],
    };
    if let Some(name) = &canary.cookie {
        let cookie = |value| {
            regex(
                "Cookie",
                format!("(?:.*; *)?{}={value}(?:;.*)?", pattern::escape(name, "-_")),
            )
        };
        choices.extend([(cookie("always"), &other), (cookie("never"), &own)]);
    }
    if canary.weight == 0 && choices.last().is_some_and(|(_, backends)| *backends == &own) {
        choices.pop();
    }
    let choose = |(header, backends): (HeaderMatch, &Vec<BackendRef>)| ConvertedRule {
        header: Some(header),
        action: RuleAction {
            backends: backends.clone(),
            ..main.action.clone()
        },
        ..main.clone()
    };
    let mut rules: Vec<_> = choices.into_iter().map(choose).collect();
    if canary.weight > 0 {
        let weight = canary.weight.min(canary.total);
        let divisor = canary.total.div_ceil(MAX_WEIGHT);
        main.action.backends.extend(other);
        for (backend, weight) in main.action.backends.iter_mut().zip([canary.total - weight, weight]) {
            backend.weight = weight.div_ceil(divisor);
        }
    }
    rules.push(main);
    rules
}
