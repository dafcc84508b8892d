//! The metrics reference, from scrapes of the binary and the notes in `metrics.yaml`.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::Metric;
use serde::Deserialize;

use super::{assert_listed, code, expect_page, sentences, table};
use crate::product::listeners::all_metrics;

/// A part of the page, with one table.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Section {
    /// The Markdown before the table.
    text: String,
    metrics: Vec<MetricRow>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct MetricRow {
    name: String,
    /// Facts in addition to the metric's help text.
    #[serde(default)]
    note: String,
    /// The labels of a family that may have no sample in this test.
    labels: Option<BTreeSet<String>>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test"]
async fn page_matches_the_exported_metrics() -> Result<()> {
    let sections: Vec<Section> = serde_norway::from_str(include_str!("../../../../../docs/reference/src/metrics.yaml"))
        .context("parse metrics.yaml")?;
    let families = all_metrics().await?.families;
    let listed = sections.iter().flat_map(|section| &section.metrics).map(|entry| entry.name.as_str());
    assert_listed("docs/reference/src/metrics.yaml", listed, families.keys().map(String::as_str));

    let mut parts = Vec::new();
    for section in &sections {
        let rows = section.metrics.iter().map(|entry| row(entry, &families[&entry.name]));
        let rows = rows.collect::<Result<Vec<_>>>()?;
        parts.push(format!("{}{}", section.text, table(["Metric", "Type", "Labels", "Description"], rows)));
    }
    expect_page("metrics.md", "Metrics", &parts.join("\n"))
}

fn row(entry: &MetricRow, metric: &Metric) -> Result<[String; 4]> {
    let name = &entry.name;
    let labels = if metric.samples.is_empty() {
        entry.labels.clone().with_context(|| format!("{name} has no sample: list its labels in metrics.yaml"))?
    } else {
        metric.labels()
    };
    ensure!(entry.labels.as_ref().is_none_or(|listed| *listed == labels), "{name} has the labels {labels:?}");
    let labels = labels.into_iter().collect::<Vec<_>>().join(", ");
    Ok([code(name), metric.kind.clone(), labels, sentences([&metric.help, &entry.note])])
}
