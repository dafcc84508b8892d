//! Reads the metrics that the dashboards, the alerts and the documentation refer to, and compares golden files
//! with the output of a test.

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use haptic_test_support::repository_path;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The selectors of all queries. A test of the charts keeps the file up to date.
pub const SELECTORS_FILE: &str = "tests/e2e/tests/charts/queries/selectors.json";

/// The selectors of one dashboard or alert query.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Query {
    /// The file and panel, or the alert name.
    pub place: String,
    pub selectors: Vec<Selector>,
}

/// One selector of a query, with the labels that the query uses.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Selector {
    pub metric: String,
    pub labels: BTreeSet<String>,
    /// The values of the equality matchers, by label.
    pub values: BTreeMap<String, String>,
}

/// A row of a metrics table in the documentation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DocumentedMetric {
    pub kind: String,
    pub labels: BTreeSet<String>,
}

/// Returns every query of both dashboards and of all alerts.
pub fn queries() -> Result<Vec<Query>> {
    serde_json::from_str(&read(SELECTORS_FILE)?).context("read selectors.json")
}

/// Returns the alert names, and checks that each alert has a severity and a runbook link.
pub fn alerts() -> Result<BTreeSet<String>> {
    let rules: Value = serde_norway::from_str(&read("charts/haptic/alerts/haptic.yaml")?)?;
    let mut names = BTreeSet::new();
    for group in rules["groups"].as_array().context("the rules have no groups")? {
        for rule in group["rules"].as_array().context("a group has no rules")? {
            let name = rule["alert"].as_str().context("an alert has no name")?;
            let anchor = format!("docs/operations/runbooks.md#{}", name.to_lowercase());
            ensure!(
                rule["annotations"]["runbook"] == anchor,
                "the runbook of {name} must be {anchor}"
            );
            ensure!(rule["labels"]["severity"].is_string(), "{name} has no severity");
            ensure!(names.insert(name.to_owned()), "{name} is listed twice");
        }
    }
    Ok(names)
}

/// Parses the metrics table under `heading`.
pub fn documented(heading: &str) -> Result<BTreeMap<String, DocumentedMetric>> {
    let page = read("docs/reference/metrics.md")?;
    let (_, rest) = page
        .split_once(&format!("\n## {heading}\n"))
        .with_context(|| format!("no heading {heading}"))?;
    metrics_table(rest)
}

/// Parses the table of the request host's metrics, which the agent serves only while a route has a check.
pub fn documented_for_request_host() -> Result<BTreeMap<String, DocumentedMetric>> {
    documented("Metrics of the request host")
}

/// Parses the table at the start of `rest`, up to the next heading.
fn metrics_table(rest: &str) -> Result<BTreeMap<String, DocumentedMetric>> {
    let section = rest.split("\n## ").next().unwrap_or_default();
    let mut rows = BTreeMap::new();
    for line in section.lines().filter(|line| line.starts_with("| `")) {
        let cells: Vec<_> = line.trim_matches('|').split('|').map(str::trim).collect();
        let [name, kind, labels, ..] = cells.as_slice() else {
            anyhow::bail!("`{line}` has too few cells")
        };
        let labels = labels
            .split(", ")
            .filter(|label| !label.is_empty())
            .map(str::to_owned)
            .collect();
        let row = DocumentedMetric {
            kind: (*kind).to_owned(),
            labels,
        };
        ensure!(
            rows.insert(name.trim_matches('`').to_owned(), row).is_none(),
            "{name} is listed twice"
        );
    }
    Ok(rows)
}

/// Reads the page that documents the metrics.
pub fn page() -> Result<String> {
    read("docs/operations/runbooks.md")
}

/// Compares `text` with a golden file, or updates the file if `HAPTIC_BLESS` is set.
pub fn expect(path: &Path, text: &str) -> Result<()> {
    if env::var_os("HAPTIC_BLESS").is_some() {
        return fs::write(path, text).with_context(|| format!("write {}", path.display()));
    }
    let expected = fs::read_to_string(path).unwrap_or_default();
    assert!(
        text == expected,
        "{} is out of date; run the tests with HAPTIC_BLESS=1 and review the changes\n{}",
        path.display(),
        first_difference(&expected, text)
    );
    Ok(())
}

fn first_difference(expected: &str, found: &str) -> String {
    let lines = expected.lines().chain([""]).zip(found.lines().chain([""])).enumerate();
    let difference = lines.into_iter().find(|(_, (expected, found))| expected != found);
    difference.map_or_else(
        || "the number of lines differs".to_owned(),
        |(number, (expected, found))| format!("line {}:\n  expected: {expected}\n  found:    {found}", number + 1),
    )
}

/// Reads a file relative to the repository root.
pub fn read(path: &str) -> Result<String> {
    let path: PathBuf = repository_path(path);
    fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))
}
