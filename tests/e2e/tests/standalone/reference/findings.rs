//! Compares the codes in `findings.yaml` with those in the sources.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result};
use haptic_generate::{
    names::ensure_listed,
    pages::findings::{SOURCE, Section, sections},
};
use haptic_model::FindingCode;
use regex::Regex;

use crate::product::{
    read, root,
    sources::{is_command_source, shipped_sources},
};

/// The CamelCase texts in the sources of findings that are not codes.
const OTHER_WORDS: [&str; 10] = [
    "ConfigMap",
    "DaemonSet",
    "DenyNew",
    "ExtensionRef",
    "GatewayClass",
    "IngressClass",
    "ListenerSet",
    "NoReadyEndpoints",
    "OtherNamespace",
    "RoutePolicy",
];

#[test]
#[ignore = "make test"]
fn page_explains_exactly_the_codes_in_the_sources() -> Result<()> {
    let sections = sections(&root())?;
    let general = sections.first().context("findings.yaml is empty")?.codes();
    ensure_listed(
        &format!("the first section of {SOURCE}"),
        general,
        FindingCode::ALL.map(FindingCode::label),
    )?;
    let found = codes()?;
    let listed = sections.iter().flat_map(Section::codes);
    ensure_listed(
        &format!("{SOURCE} (or OTHER_WORDS)"),
        listed,
        found.iter().map(String::as_str),
    )
}

/// Returns the codes of the core, and the reasons that the plugins, the libraries and the commands give.
fn codes() -> Result<BTreeSet<String>> {
    let mut codes = BTreeSet::from(FindingCode::ALL.map(|code| code.label().to_owned()));
    let mut add =
        |pattern: &Regex, text: &str| codes.extend(pattern.captures_iter(text).map(|groups| groups[1].to_owned()));

    let plugins = read(&root().join("host/controller/translator/src/translation/finding.rs"))?;
    let variants = plugins
        .split_once("enum Reason {")
        .and_then(|(_, rest)| rest.split_once('}'));
    add(
        &Regex::new(r"(?m)^ +(\w+),$")?,
        variants.context("the translator has no enum Reason")?.0,
    );

    // The argument of `warn` or `fail` in a template, and a row in the tables of `haptic migrate`.
    let argument = Regex::new(r#"\breason=["'](\w+)"#)?;
    let row = Regex::new(r"(?m)^ *reason: (\w+)$")?;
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
