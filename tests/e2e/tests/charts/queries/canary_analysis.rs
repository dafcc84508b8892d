//! Evaluates the queries of the recipe for Flagger and Argo Rollouts.

use std::{collections::BTreeSet, fs};

use anyhow::{Context as _, Result};
use haptic_e2e::{artifacts::read, helm::documents};
use serde_json::{Value, json};

use super::{WrittenQuery, promtool};

const RECIPE: &str = "docs/recipes/canary-analysis.md";
/// The placeholders of both tools, with their values for the Service `shop/web-canary`.
const PLACEHOLDERS: [(&str, &str); 5] = [
    ("{{ namespace }}", "shop"),
    ("{{ service }}", "web"),
    ("{{ interval }}", "1m"),
    ("{{args.namespace}}", "shop"),
    ("{{args.service}}", "web-canary"),
];
const CANARY: &str = r#"namespace="shop",service="web-canary""#;

#[test]
#[ignore = "make test-cluster"]
fn the_success_rate_is_that_of_the_canary_on_all_pods() -> Result<()> {
    let requests = |labels: &str, step: u32| series(&format!("haptic_http_requests_total{{{labels}}}"), step);
    let others = [
        requests(r#"namespace="shop",service="web",code="5xx""#, 300),
        requests(r#"namespace="other",service="web-canary",code="5xx""#, 300),
    ];
    let good = requests(&format!(r#"{CANARY},pod="a",code="2xx""#), 60);
    let denied = requests(&format!(r#"{CANARY},pod="b",code="4xx""#), 30);
    let failed = requests(&format!(r#"{CANARY},pod="b",code="5xx""#), 30);

    for (own, expected) in [
        (vec![good.clone(), denied, failed.clone()], Some(75)),
        (vec![good], Some(100)),
        (vec![failed], Some(0)),
        (Vec::new(), None),
    ] {
        evaluate("success-rate", &[&others[..], &own].concat(), expected)?;
    }
    Ok(())
}

#[test]
#[ignore = "make test-cluster"]
fn the_latency_is_that_of_the_canary_in_milliseconds() -> Result<()> {
    let histogram = |labels: &str, steps: [u32; 3]| -> Vec<Value> {
        let buckets = ["0.25", "0.5", "+Inf"].into_iter().zip(steps);
        let name = "haptic_http_request_duration_seconds_bucket";
        buckets
            .map(|(bound, step)| series(&format!(r#"{name}{{{labels},le="{bound}"}}"#), step))
            .collect()
    };
    let stable = histogram(r#"namespace="shop",service="web""#, [0, 0, 3000]);

    // Two of 100 requests are in the second bucket, so the percentile is in its middle.
    let canary = histogram(CANARY, [2940, 3000, 3000]);
    evaluate("latency", &[&stable[..], &canary].concat(), Some(375))?;
    evaluate("latency", &stable, None)
}

/// Returns the queries of the recipe, with values in place of the placeholders.
pub(super) fn queries() -> Result<Vec<WrittenQuery>> {
    let mut all = Vec::new();
    let mut add = |name: &Value, query: &Value| {
        let mut text = query.as_str().context("a template has no query")?.to_owned();
        for (placeholder, value) in PLACEHOLDERS {
            text = text.replace(placeholder, value);
        }
        let name = name.as_str().context("a query has no name")?;
        all.push(WrittenQuery::new(format!("{RECIPE}, {name}"), &text, BTreeSet::new()));
        anyhow::Ok(())
    };

    for block in read(RECIPE)?.split("```yaml").skip(1) {
        let (manifests, _) = block.split_once("```").context("a block has no end")?;
        for template in documents(manifests)? {
            if template["kind"] == "MetricTemplate" {
                add(&template["metadata"]["name"], &template["spec"]["query"])?;
            }
            for metric in template["spec"]["metrics"].as_array().into_iter().flatten() {
                add(&metric["name"], &metric["provider"]["prometheus"]["query"])?;
            }
        }
    }
    Ok(all)
}

/// Returns a counter that rises by `step` with each scrape.
fn series(name: &str, step: u32) -> Value {
    json!({ "series": name, "values": format!("0+{step}x10") })
}

/// Checks the result of both tools' queries with this name.
fn evaluate(name: &str, input: &[Value], expected: Option<u32>) -> Result<()> {
    let samples = Vec::from_iter(expected.map(|value| json!({ "labels": "{}", "value": value })));
    let mut cases = Vec::new();
    for query in queries()?.iter().filter(|query| query.place.ends_with(name)) {
        cases.push(json!({ "expr": format!("round({})", query.text), "eval_time": "4m10s", "exp_samples": samples }));
    }
    assert_eq!(cases.len(), 2, "each tool must have one query `{name}`");

    let test = json!({ "interval": "30s", "input_series": input, "promql_expr_test": cases });
    let file = tempfile::NamedTempFile::new().context("create a temporary file")?;
    fs::write(&file, json!({ "tests": [test] }).to_string())?;
    promtool(&["test", "rules"], file.path())
}
