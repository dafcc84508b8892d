//! Compares the documented values of the annotations for backends with their effect.

use anyhow::{Context as _, Result};
use haptic_generate::{libraries::libraries, names::ensure_listed};
use serde_json::{Value, json};

use crate::product::{between, libraries::render, root};

const TABLE: &str = "the native table in charts/libraries/annotations.yaml";
/// The keys that change a backend without another object. `traffic::responses` and the suite `e2e/tools` test the others.
const KEYS: [&str; 7] = [
    "load-balance",
    "timeout-server",
    "timeout-connect",
    "request-header",
    "backend-snippet",
    "check",
    "backend-skip-tls-verify",
];

fn library(name: &str) -> Result<Value> {
    let mut all = libraries(&root())?.into_iter();
    all.find(|library| library["metadata"]["name"] == name)
        .with_context(|| format!("no library {name}"))
}

/// Returns the entry of a native key without its prefix.
fn table_entry(key: &str) -> Result<Value> {
    let library = library("annotations")?;
    let keys = &library["spec"]["extraContext"]["annotation_vocabularies"]["haptic"]["keys"];
    keys.get(key).cloned().with_context(|| format!("no key {key}"))
}

#[test]
#[ignore = "make test-proxy"]
fn table_lists_exactly_the_balancing_algorithms() -> Result<()> {
    let entry = table_entry("load-balance")?;
    let pattern = entry["pattern"].as_str().context("no pattern")?;
    let documented = entry["expected"]
        .as_str()
        .context("no expected text")?
        .replace(" or ", ", ");
    ensure_listed(TABLE, documented.split(", "), pattern.split('|'))?;
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn documented_values_change_the_output_unless_they_are_the_default() -> Result<()> {
    let plain = render(&root(), json!({}), &[])?;
    for key in KEYS {
        let entry = table_entry(key)?;
        let text = entry["text"].as_str().context("no text")?;
        let default = between(text, "The default is `", "`").next().unwrap_or("false");
        let values: Vec<_> = match entry["form"].as_str() {
            Some("boolean") => vec!["true", "false"],
            Some("lines") => vec!["retries 7"],
            _ if key.starts_with("timeout-") => vec!["7s"],
            Some("text") => vec!["some text"],
            _ => entry["pattern"]
                .as_str()
                .with_context(|| format!("add an example for {key}"))?
                .split('|')
                .collect(),
        };
        for value in values {
            let output = render(&root(), json!({}), &[(&format!("haptic.rs/{key}"), value)])?;
            assert_eq!(output == plain, value == default, "{key}: {value}");
        }
    }
    Ok(())
}
