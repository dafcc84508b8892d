//! Generates `docs/reference/metrics.md` from `metrics.yaml`.
//!
//! The end-to-end tests and the script that records a release read the first three columns of the tables.

use std::{collections::BTreeSet, path::Path};

use anyhow::Result;
use serde::Deserialize;

use crate::{
    Inputs,
    files::read_yaml,
    markdown::{code, page, sentences, table},
};

pub const SOURCE: &str = "docs/reference/src/metrics.yaml";

/// A part of the page, with one table.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Section {
    /// The Markdown before the table.
    text: String,
    /// Whether the metrics exist only while a route has a check.
    #[serde(default)]
    pub needs_request_host: bool,
    pub metrics: Vec<MetricRow>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MetricRow {
    pub name: String,
    #[serde(rename = "type")]
    pub kind: String,
    #[serde(default)]
    pub labels: BTreeSet<String>,
    /// The exported help text, as a sentence.
    #[serde(default)]
    pub help: String,
    /// Facts in addition to the help text.
    #[serde(default)]
    note: String,
}

pub fn sections(root: &Path) -> Result<Vec<Section>> {
    read_yaml(&root.join(SOURCE))
}

pub(crate) fn generate(inputs: &Inputs) -> Result<String> {
    let parts = sections(&inputs.root)?.into_iter().map(|section| {
        section.text
            + &table(
                ["Metric", "Type", "Labels", "Description"],
                section.metrics.into_iter().map(row),
            )
    });
    Ok(page("Metrics", &parts.collect::<Vec<_>>().join("\n")))
}

fn row(metric: MetricRow) -> [String; 4] {
    let labels = Vec::from_iter(metric.labels).join(", ");
    [
        code(&metric.name),
        metric.kind,
        labels,
        sentences([metric.help, metric.note]),
    ]
}
