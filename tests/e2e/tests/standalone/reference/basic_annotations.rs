//! Compares the keys that the native table marks as `basic` with those that the library `ingress` reads.

use anyhow::{Context as _, Result};
use haptic_generate::{libraries::libraries, names::ensure_listed};
use serde_json::{Value, json};

use crate::product::{between, libraries::render, read, root};

const TABLE: &str = "the basic keys in charts/libraries/annotations.yaml";

fn library(name: &str) -> Result<Value> {
    let mut all = libraries(&root())?.into_iter();
    all.find(|library| library["metadata"]["name"] == name)
        .with_context(|| format!("no library {name}"))
}

/// Returns the basic keys, without their prefix, and their entries.
fn basic_keys() -> Result<Vec<(String, Value)>> {
    let library = library("annotations")?;
    let keys = &library["spec"]["extraContext"]["annotation_vocabularies"]["haptic"]["keys"];
    let keys = keys.as_object().context("no native table")?.clone();
    Ok(keys.into_iter().filter(|(_, entry)| entry["basic"] == true).collect())
}

/// These annotations change maps or need other objects. `traffic::responses` and the suite `e2e/tools` test them.
fn is_tested_with_requests(key: &str) -> bool {
    [
        "https-redirect",
        "hsts",
        "-secret",
        "server-name",
        "protocol",
        "passthrough",
    ]
    .iter()
    .any(|end| key.ends_with(end))
}

#[test]
#[ignore = "make test-proxy"]
fn table_marks_exactly_the_annotations_that_the_library_reads() -> Result<()> {
    let keys = basic_keys()?;
    let source = read(&root().join("host/controller/translator/src/annotations/basic.rs"))?;
    let constant = |start| {
        between(&source, start, "];\n")
            .next()
            .context("basic.rs lacks a list of annotations")
    };
    let backend = constant("const BACKEND")?.split('"').skip(1).step_by(2);
    let policy = constant("const POLICY")?
        .split("),\n")
        .filter_map(|row| row.split('"').nth(3));
    ensure_listed(TABLE, keys.iter().map(|(key, _)| key.as_str()), backend.chain(policy))?;
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn table_lists_exactly_the_balancing_algorithms() -> Result<()> {
    let keys = basic_keys()?;
    let source = read(&root().join("host/controller/translator/src/annotations/basic.rs"))?;
    let (_, entry) = keys
        .iter()
        .find(|(key, _)| key == "load-balance")
        .context("no load-balance key")?;
    let pattern = between(&source, "checked(\"load-balance\", text, \"", "\"")
        .next()
        .context("no load-balance pattern")?;
    ensure_listed(
        TABLE,
        entry["pattern"].as_str().context("no pattern")?.split('|'),
        pattern.split('|'),
    )?;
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
    for (key, entry) in basic_keys()?
        .into_iter()
        .filter(|(key, _)| !is_tested_with_requests(key))
    {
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
