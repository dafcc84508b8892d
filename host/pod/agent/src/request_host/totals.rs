//! Reads the totals of each check from the request host's metrics.

use std::collections::BTreeMap;

use haptic_agent_api::CheckTotals;

const DECISIONS: &str = "haptic_request_checks_total";
const SECONDS: &str = "haptic_request_check_duration_seconds_sum";

pub(crate) fn check_totals(metrics: &str) -> Vec<CheckTotals> {
    let mut totals = BTreeMap::new();
    for line in metrics.lines() {
        let Some((name @ (DECISIONS | SECONDS), rest)) = line.split_once('{') else {
            continue;
        };
        let Some((labels, value)) = rest.rsplit_once("} ") else {
            continue;
        };
        // The values are names of objects, which contain no commas or quotes.
        let label = |name: &str| {
            let value = labels
                .split(',')
                .find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
            value.unwrap_or_default().trim_matches('"').to_owned()
        };
        let namespace = label("namespace");
        let check = label("check");
        let new = CheckTotals {
            namespace: namespace.clone(),
            check: check.clone(),
            ..CheckTotals::default()
        };
        let row = totals.entry((namespace, check)).or_insert(new);
        if name == DECISIONS {
            row.outcomes.insert(label("outcome"), value.parse().unwrap_or(0));
        } else {
            row.seconds = value
                .parse()
                .ok()
                .filter(|seconds: &f64| seconds.is_finite())
                .unwrap_or(0.0);
        }
    }
    totals.into_values().collect()
}
