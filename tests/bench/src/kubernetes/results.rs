//! Turns the measurements into tables, and into ratios with their targets.

use std::{path::Path, time::Duration};

use anyhow::Result;

use super::{
    changes::{ChangeKind, ChangeTimes, Measurement},
    options::{Product, Scenario},
};
use crate::report::{Table, Target, print_ratio, ratio, thousands};

#[derive(Default)]
pub(super) struct Results {
    pub(super) creations: Vec<(Scenario, Duration)>,
    pub(super) changes: Vec<(Scenario, Measurement)>,
}

fn find<'a, T>(results: &'a [(Scenario, T)], name: &str) -> Option<&'a T> {
    results
        .iter()
        .find(|(scenario, _)| scenario.name == name)
        .map(|(_, result)| result)
}

/// Returns `None` for the median of no samples.
fn milliseconds(time: Duration) -> Option<String> {
    (!time.is_zero()).then(|| format!("{} ms", thousands((time.as_micros() + 500) / 1_000)))
}

fn seconds(time: Duration) -> String {
    format!("{:.0} s", time.as_secs_f64())
}

// === impl Results ===

impl Results {
    pub(super) fn print(&self) {
        self.tables().iter().for_each(Table::print);
        println!();
        self.print_ratios();
        for (scenario, time) in &self.creations {
            println!("{}: {} for {}", scenario.name, seconds(*time), scenario.label());
        }
        for (Scenario { name, .. }, measurement) in &self.changes {
            println!(
                "{name}: {} reloads, {} failed requests",
                measurement.reloads, measurement.failed_requests
            );
            if let Some(time) = measurement.cpu.and_then(milliseconds) {
                println!("{name}: {time} of the controller's CPU time per change");
            }
        }
    }

    pub(super) fn write_to(&self, page: &Path) -> Result<()> {
        self.tables().iter().try_for_each(|table| table.write_to(page))
    }

    /// The previous release is only in the ratios.
    fn tables(&self) -> [Table; 2] {
        let headings = [
            "Routes",
            "New route",
            "Endpoint change",
            "Certificate renewal",
            "Writing a route",
        ];
        let mut changes = Table::new("changes", &headings);
        let mut sizing = Table::new(
            "sizing",
            &[
                "Routes",
                "Controller",
                "HAProxy master and worker",
                "Agent",
                "Cold start",
            ],
        );
        for (scenario, measurement) in self
            .changes
            .iter()
            .filter(|(scenario, _)| scenario.product != Product::Baseline)
        {
            let cell =
                |kind, figure: fn(&ChangeTimes) -> Duration| milliseconds(figure(measurement.changes.get(&kind)?));
            let latencies = ChangeKind::ALL.map(|kind| cell(kind, |times| times.latency.median()));
            let write = cell(ChangeKind::NewRoute, |times| times.write.median());
            changes.push(&scenario.label(), latencies.into_iter().chain([write]));
            if scenario.product == Product::Haptic {
                let memory = measurement
                    .memory_kib
                    .map(|kib| kib.map(|kib| format!("{} MiB", kib / 1024)));
                sizing.push(
                    &scenario.label(),
                    memory.into_iter().chain([Some(seconds(measurement.cold_start))]),
                );
            }
        }
        [changes, sizing]
    }

    fn print_ratios(&self) {
        let times = |name, kind| find(&self.changes, name)?.changes.get(&kind);
        let latency = |name, kind| times(name, kind).map(|times| times.latency.median());
        let own_share = |name, kind| times(name, kind).map(|times| times.own_share.median());
        for kind in [ChangeKind::NewRoute, ChangeKind::Endpoint] {
            let value = ratio(own_share("large", kind), own_share("plain", kind));
            print_ratio(
                &format!("{}, haptic's share: large against plain", kind.label()),
                value,
                Target::AtMost(1.5),
            );
        }
        for (kind, limit) in [(ChangeKind::NewRoute, 2.0), (ChangeKind::Endpoint, 1.3)] {
            let value = ratio(latency("tls", kind), latency("plain", kind));
            print_ratio(
                &format!("{}: tls against plain", kind.label()),
                value,
                Target::AtMost(limit),
            );
        }
        for (with, without, target) in [
            ("validator", "plain", Target::AtMost(2.0)),
            ("large-validator", "large", Target::None),
        ] {
            let value = ratio(
                latency(with, ChangeKind::NewRoute),
                latency(without, ChangeKind::NewRoute),
            );
            print_ratio(
                &format!("{}: {with} against {without}", ChangeKind::NewRoute.label()),
                value,
                target,
            );
        }
        let cpu = |name| find(&self.changes, name)?.cpu;
        let value = ratio(cpu("tls"), cpu("tls-baseline"));
        print_ratio(
            "controller CPU per change: tls against tls-baseline",
            value,
            Target::AtMost(1.0),
        );
        let creation = |name| find(&self.creations, name).copied();
        let value = ratio(creation("create"), creation("create-no-webhook"));
        print_ratio(
            "creating the routes: with the webhook against without",
            value,
            Target::AtMost(1.5),
        );
        let memory = |name| find(&self.changes, name)?.memory_kib[0].map(f64::from);
        let value = memory("large")
            .zip(memory("large-baseline"))
            .map(|(large, baseline)| large / baseline);
        print_ratio(
            "controller memory: large against large-baseline",
            value,
            Target::AtMost(0.73),
        );
        for kind in ChangeKind::ALL {
            let value = ratio(latency("traefik", kind), latency("tls", kind));
            print_ratio(&format!("{}: traefik against tls", kind.label()), value, Target::None);
        }
    }
}
