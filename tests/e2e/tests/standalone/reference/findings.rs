//! Generates `docs/reference/findings.md` from `findings.yaml`, and compares its codes with those in the sources.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, ensure};
use haptic_model::FindingCode;
use regex::Regex;
use serde::Deserialize;

use super::{assert_listed, code, expect_page, table};
use crate::product::{
    read, root,
    sources::{is_command_source, shipped_sources},
};

/// The CamelCase texts in the sources of findings that are not codes.
const OTHER_WORDS: [&str; 7] =
    ["ConfigMap", "DaemonSet", "ExtensionRef", "GatewayClass", "IngressClass", "ListenerSet", "RoutePolicy"];

/// A part of the page, with one table.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Section {
    /// The Markdown before the table.
    text: String,
    codes: BTreeMap<String, Explanation>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Explanation {
    cause: String,
    fix: String,
}

#[test]
#[ignore = "make test"]
fn page_explains_exactly_the_codes_in_the_sources() -> Result<()> {
    let sections: Vec<Section> =
        serde_norway::from_str(include_str!("../../../../../docs/reference/src/findings.yaml"))
            .context("parse findings.yaml")?;
    let listed = || sections.iter().flat_map(|section| section.codes.keys()).map(String::as_str);
    ensure!(listed().count() == listed().collect::<BTreeSet<_>>().len(), "findings.yaml has a code twice");
    let general = sections.first().context("findings.yaml is empty")?.codes.keys().map(String::as_str);
    assert_listed(
        "the first section of docs/reference/src/findings.yaml",
        general,
        FindingCode::ALL.map(FindingCode::label),
    );
    assert_listed("docs/reference/src/findings.yaml (or OTHER_WORDS)", listed(), codes()?.iter().map(String::as_str));

    let mut parts = Vec::new();
    for Section { text, codes } in &sections {
        ensure!(codes.values().all(|it| it.cause.ends_with('.') && it.fix.ends_with('.')), "write whole sentences");
        let rows = codes.iter().map(|(name, it)| [code(name), it.cause.clone(), it.fix.clone()]);
        parts.push(format!("{text}{}", table(["Code", "Cause", "Fix"], rows)));
    }
    expect_page("findings.md", "Finding codes", &parts.join("\n"))
}

/// Returns the codes of the core, and the reasons that the plugins, the libraries and the commands give.
fn codes() -> Result<BTreeSet<String>> {
    let mut codes = BTreeSet::from(FindingCode::ALL.map(|it| it.label().to_owned()));
    let mut add = |pattern: &Regex, text: &str| codes.extend(pattern.captures_iter(text).map(|it| it[1].to_owned()));

    let plugins = read(&root().join("plugins/routing/translation/src/finding.rs"))?;
    let variants = plugins.split_once("pub enum Reason {").and_then(|(_, rest)| rest.split_once('}'));
    add(&Regex::new(r"(?m)^ +(\w+),$")?, variants.context("the plugins have no enum Reason")?.0);

    // The argument of `warn` or `fail` in a template, and a row in the tables of `haptic migrate`.
    let (argument, row) = (Regex::new(r#"\breason=["'](\w+)"#)?, Regex::new(r"(?m)^ *reason: (\w+)$")?);
    // The host's reasons are plain texts, so every text of that form counts.
    let literal = Regex::new(r#""((?:[A-Z][a-z]+){2,})""#)?;
    for (path, text) in shipped_sources()? {
        if path.extension().is_some_and(|extension| extension != "rs") {
            add(&argument, &text);
            add(&row, &text);
        } else if text.contains("Finding") && (is_command_source(&path) || text.contains("reason: Some(")) {
            add(&literal, &text);
        }
    }
    codes.retain(|code| !OTHER_WORDS.contains(&code.as_str()));
    Ok(codes)
}
