//! Prints the ratios between scenarios with their targets.

use std::{collections::BTreeMap, time::Duration};

use super::changes::{ChangeCost, ChangeKind, Measurement};
use crate::stats;

/// The measurements by scenario name.
type Results = BTreeMap<&'static str, Measurement>;

#[derive(Clone, Copy)]
enum Limit {
    AtLeast(f64),
    AtMost(f64),
}

pub(super) fn print(results: &Results) {
    let cost = |name: &str, kind: ChangeKind| -> Option<&ChangeCost> { results.get(name)?.changes.get(&kind) };
    let latency = |name, kind| cost(name, kind).map(|cost| cost.latency.median());
    let own_share = |name, kind| cost(name, kind).map(|cost| cost.own_share.median());
    let cpu = |name, kind| cost(name, kind).map(|cost| cost.cpu);
    let plain_kinds = [ChangeKind::NewRoute, ChangeKind::Endpoint];

    for kind in ChangeKind::ALL {
        let value = ratio(latency("traefik", kind), latency("tls", kind));
        print_ratio(&format!("{}: traefik against tls", kind.label()), value, Limit::AtLeast(100.0));
    }
    let value = ratio(latency("tls", ChangeKind::Endpoint), latency("plain", ChangeKind::Endpoint));
    print_ratio("endpoint change: tls against plain", value, Limit::AtMost(1.2));
    for kind in plain_kinds {
        let value = ratio(own_share("large", kind), own_share("plain", kind));
        print_ratio(&format!("{}, haptic's share: large against plain", kind.label()), value, Limit::AtMost(1.5));
    }
    let own_results = || results.iter().filter(|(name, _)| !["traefik", "baseline"].contains(*name));
    for (name, measurement) in own_results() {
        for (kind, cost) in &measurement.changes {
            let value = ratio(Some(cost.latency.p99()), Some(cost.latency.median()));
            print_ratio(&format!("{}: p99 against the median in {name}", kind.label()), value, Limit::AtMost(4.0));
        }
    }
    let memory = |name: &str| results.get(name).map(|measurement| f64::from(measurement.memory_kib));
    let value = memory("large").zip(memory("baseline")).map(|(large, baseline)| large / baseline);
    print_ratio("controller memory: large against baseline", value, Limit::AtMost(0.7));
    let cold_start = |name: &str| results.get(name).map(|measurement| measurement.cold_start);
    print_ratio(
        "cold start: large against plain",
        ratio(cold_start("large"), cold_start("plain")),
        Limit::AtMost(11.0),
    );
    for kind in plain_kinds {
        let value = ratio(cpu("fleet", kind), cpu("single", kind));
        print_ratio(&format!("{}, controller CPU: fleet against single", kind.label()), value, Limit::AtMost(5.0));
    }
    for (name, measurement) in own_results() {
        let value = format!("{} / {}", measurement.reloads, measurement.failed_requests);
        stats::print(&format!("reloads / failed requests in {name}"), &value, "0 / 0");
    }
    println!("`make bench-admission` measures the admission target.");
}

/// Returns `None` if either time is missing or has no samples.
fn ratio(time: Option<Duration>, reference: Option<Duration>) -> Option<f64> {
    let (time, reference) = (time?, reference?);
    (!time.is_zero() && !reference.is_zero()).then(|| time.div_duration_f64(reference))
}

fn print_ratio(label: &str, ratio: Option<f64>, limit: Limit) {
    let (target, is_met) = match limit {
        Limit::AtLeast(limit) => (format!("≥ {limit}×"), ratio.map(|ratio| ratio >= limit)),
        Limit::AtMost(limit) => (format!("≤ {limit}×"), ratio.map(|ratio| ratio <= limit)),
    };
    let value = ratio.map_or_else(|| "-".to_owned(), |ratio| format!("{ratio:.2}×"));
    let verdict = is_met.map_or("not measured", |is_met| if is_met { "met" } else { "MISSED" });
    println!("{label:<62} {value:>10} {:>10} {target:>10} {verdict}", "");
}
