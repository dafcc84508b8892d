//! Checks that the queries of the dashboards, alerts and recipes are valid PromQL, and keeps `queries/selectors.json` up to date.
//!
//! Other tests read that file to check that the metrics and labels exist.

mod canary_analysis;
mod selectors;

use std::{collections::BTreeSet, fs, path::Path, process::Command};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::artifacts::{self, SELECTORS_FILE, expect, read};
use haptic_test_support::{repository_path, tools};
use serde_json::{Value, json};

const DASHBOARDS: [&str; 2] = ["haptic.json", "haptic-traffic.json"];

/// A query from a dashboard, an alert or a recipe.
struct WrittenQuery {
    /// The file and panel, or the alert name.
    place: String,
    text: String,
    /// The labels that the legend or the alert summary displays.
    displayed_labels: BTreeSet<String>,
}

#[test]
#[ignore = "make test-cluster"]
fn every_query_is_valid_promql() -> Result<()> {
    validate(&all_queries()?)
}

#[test]
#[ignore = "make test-cluster"]
fn invalid_query_is_rejected_with_its_place() {
    for broken in ["sum by (a (x)", "rate(x)", "x{a=1}"] {
        let error = validate(&[WrittenQuery::new("a panel".to_owned(), broken, BTreeSet::new())]).expect_err(broken);
        assert!(error.to_string().contains("a panel"), "{error}");
    }
}

#[test]
fn selectors_json_is_up_to_date() -> Result<()> {
    let mut all = Vec::new();
    for WrittenQuery {
        place,
        text,
        displayed_labels,
    } in all_queries()?
    {
        let found = selectors::parse(&text, &displayed_labels).with_context(|| format!("{place}: `{text}`"))?;
        all.push(artifacts::Query {
            place,
            selectors: found.into_iter().collect(),
        });
    }
    ensure!(all.len() > 60, "too few queries found: {}", all.len());
    expect(
        &repository_path(SELECTORS_FILE),
        &(serde_json::to_string_pretty(&all)? + "\n"),
    )
}

#[test]
fn selectors_have_the_labels_of_matchers_grouping_and_vector_matching() -> Result<()> {
    let found = selectors::parse(
        r#"sum by (a) (rate(x_total{b="1"}[5m])) / on (c) y{d=~"z"}"#,
        &BTreeSet::new(),
    )?;
    let expected = json!([
        { "metric": "x_total", "labels": ["a", "b", "c"], "values": { "b": "1" } },
        { "metric": "y", "labels": ["c", "d"], "values": {} },
    ]);
    assert_eq!(json!(found), expected);
    Ok(())
}

#[test]
fn query_without_a_metric_or_of_an_unknown_form_is_rejected() {
    for query in ["1 + 1", "sum by (a (x)", "x / on (a) group_left y"] {
        assert!(selectors::parse(query, &BTreeSet::new()).is_err(), "{query}");
    }
}

/// Passes the queries to promtool as alerts, whose names appear in its errors.
fn validate(queries: &[WrittenQuery]) -> Result<()> {
    let rules: Vec<_> = queries
        .iter()
        .map(|query| json!({ "alert": query.place, "expr": query.text }))
        .collect();
    let file = tempfile::NamedTempFile::new().context("create a temporary file")?;
    fs::write(
        &file,
        json!({ "groups": [{ "name": "queries", "rules": rules }] }).to_string(),
    )?;
    promtool(&["check", "rules", "--lint=none"], file.path())
}

pub(crate) fn promtool(arguments: &[&str], file: &Path) -> Result<()> {
    let output = Command::new(tools::program("promtool", "promtool"))
        .args(arguments)
        .arg(file)
        .output()
        .context("run promtool")?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
    );
    Ok(())
}

fn all_queries() -> Result<Vec<WrittenQuery>> {
    let mut all = Vec::new();
    for name in DASHBOARDS {
        all.extend(dashboard_queries(name).with_context(|| format!("read the dashboard {name}"))?);
    }
    all.extend(alert_queries()?);
    all.extend(canary_analysis::queries()?);
    Ok(all)
}

fn dashboard_queries(name: &str) -> Result<Vec<WrittenQuery>> {
    let dashboard: Value = serde_json::from_str(&read(&format!("charts/haptic/dashboards/{name}"))?)?;
    let mut all = Vec::new();
    for panel in dashboard["panels"].as_array().context("there are no panels")? {
        let title = panel["title"].as_str().context("a panel has no title")?;
        for target in panel["targets"].as_array().into_iter().flatten() {
            let text = target["expr"].as_str().context("a target has no expression")?;
            let displayed_labels = between(target["legendFormat"].as_str().unwrap_or_default(), "{{", "}}");
            all.push(WrittenQuery::new(format!("{name}, {title}"), text, displayed_labels));
        }
    }
    for variable in dashboard["templating"]["list"].as_array().into_iter().flatten() {
        let Some(query) = variable["query"]["query"].as_str() else {
            continue;
        };
        let arguments = query
            .strip_prefix("label_values(")
            .and_then(|rest| rest.strip_suffix(')'));
        let (metric, label) = arguments
            .and_then(|arguments| arguments.split_once(", "))
            .with_context(|| format!("`{query}` is not label_values(metric, label)"))?;
        all.push(WrittenQuery::new(
            format!("{name}, a variable"),
            metric,
            BTreeSet::from([label.to_owned()]),
        ));
    }
    Ok(all)
}

fn alert_queries() -> Result<Vec<WrittenQuery>> {
    let rules: Value = serde_norway::from_str(&read("charts/haptic/alerts/haptic.yaml")?)?;
    let mut all = Vec::new();
    for group in rules["groups"].as_array().context("the rules have no groups")? {
        for rule in group["rules"].as_array().context("a group has no rules")? {
            let name = rule["alert"].as_str().context("an alert has no name")?;
            let text = rule["expr"]
                .as_str()
                .with_context(|| format!("{name} has no expression"))?;
            let summary = rule["annotations"]["summary"]
                .as_str()
                .with_context(|| format!("{name} has no summary"))?;
            all.push(WrittenQuery::new(
                format!("alert {name}"),
                text,
                between(summary, "$labels.", " "),
            ));
        }
    }
    Ok(all)
}

/// Returns the words between each `begin` and the next `end`.
fn between(text: &str, begin: &str, end: &str) -> BTreeSet<String> {
    let parts = text.split(begin).skip(1).filter_map(|rest| rest.split(end).next());
    parts
        .map(|part| {
            part.trim_matches(|letter: char| !letter.is_ascii_alphanumeric())
                .to_owned()
        })
        .collect()
}

// === impl WrittenQuery ===

impl WrittenQuery {
    /// Creates a query, with values in place of Grafana's variables.
    fn new(place: String, text: &str, displayed_labels: BTreeSet<String>) -> Self {
        Self {
            place,
            text: text.replace("$__rate_interval", "5m").replace("$job", "any"),
            displayed_labels,
        }
    }
}
