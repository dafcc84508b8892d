//! Checks that every public name of each release still exists. New names are allowed.

mod recorded;

use std::collections::BTreeSet;

use anyhow::Result;
use haptic_api::{
    ConfigConditionType, ConfigReason, OutputConditionType, OutputReason, PluginConditionType, PluginReason,
    WithheldReason,
};
use haptic_e2e::artifacts::{documented, documented_for_request_host};
use haptic_model::FindingCode;
use haptic_test_support::releases;

use crate::product::listeners::all_metrics;

const WITHHELD_REASONS: [WithheldReason; 5] = [
    WithheldReason::Certificate,
    WithheldReason::PrivateKey,
    WithheldReason::Binary,
    WithheldReason::TooLarge,
    WithheldReason::Sensitive,
];

fn assert_kept(list: &str, current: &BTreeSet<String>) {
    let mut missing = releases::names(list);
    missing.retain(|(_, name)| !current.contains(name) && !is_private(list, name));
    assert!(
        missing.is_empty(),
        "restore these public names, which users of those releases rely on: {missing:#?}"
    );
}

/// Returns whether a recorded name may disappear. Each public snippet has a further line, `public NAME`.
fn is_private(list: &str, name: &str) -> bool {
    match list {
        "libraries.txt" => matches!(name.split(' ').nth(1), Some("snippet" | "file")),
        "templates.txt" => name.starts_with("filter haptic_"),
        _ => false,
    }
}

#[test]
#[ignore = "make test-proxy, core"]
fn conditions_and_event_reasons_are_kept() {
    fn names<T: ToString>(kind: &str, all: &[T]) -> Vec<String> {
        all.iter().map(|name| format!("{kind} {}", name.to_string())).collect()
    }
    let current = [
        names("ConfigConditionType", &ConfigConditionType::ALL),
        names("ConfigReason", &ConfigReason::ALL),
        names(
            "OutputConditionType",
            &[OutputConditionType::Synced, OutputConditionType::Published],
        ),
        names("OutputReason", &OutputReason::ALL),
        names("PluginConditionType", &PluginConditionType::ALL),
        names("PluginReason", &PluginReason::ALL),
        names("FindingCode", &FindingCode::ALL),
        WITHHELD_REASONS
            .iter()
            .map(|reason| format!("WithheldReason {reason:?}"))
            .collect(),
    ];
    assert_kept("conditions.txt", &current.into_iter().flatten().collect());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn metrics_keep_their_types_and_labels() -> Result<()> {
    let mut page = documented("Metrics of the controller")?;
    page.extend(documented("Metrics of certificates")?);
    let mut current = BTreeSet::new();
    for (name, metric) in all_metrics().await?.families {
        // A scrape shows no labels for a family without samples, so those come from the reference.
        let row = page.remove(&name).filter(|_| metric.samples.is_empty());
        let labels = row.map_or_else(|| metric.labels(), |row| row.labels);
        current.extend(labels.iter().map(|label| format!("{name}{{{label}}}")));
        current.insert(format!("{name} {}", metric.kind));
    }
    // The agent serves these only while a route has a check. The tests of the checks compare them with their table.
    for (name, row) in documented_for_request_host()? {
        current.extend(row.labels.iter().map(|label| format!("{name}{{{label}}}")));
        current.extend([format!("{name} {}", row.kind), name]);
    }
    assert_kept("metrics.txt", &current);
    Ok(())
}
