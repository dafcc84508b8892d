//! Compares the render of each input in `tests/cases/golden` with its snapshot. That directory's README describes them.

use std::{
    collections::{BTreeMap, BTreeSet},
    panic,
    path::Path,
};

use anyhow::{Context as _, Result, ensure};
use haptic_model::{CONFIG_PATH, Finding, Rendered};
use haptic_test_support::repository_path;
use similar::{ChangeTag, TextDiff};

use crate::{offline::render, product::list};

const CASES: &str = "tests/cases/golden";
const BASE: &str = "base";
/// The backend of an Ingress without annotations.
const USUAL_BACKEND: &str = "backend shop_existing_app_80 ";

/// The text of each file, of each section of haproxy.cfg and of the findings.
type Parts = BTreeMap<String, String>;

#[test]
fn renders_match_their_snapshots() -> Result<()> {
    let directory = repository_path(CASES);
    let base = directory.join(BASE).with_extension("yaml");
    let base_render = render(vec![base.clone()])?.rendered;
    assert_eq!(base_render.findings, []);
    let base_parts = split_parts(&base_render);
    let mut changed = Vec::new();
    for path in list(&directory)? {
        let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        let snapshot = match path.extension().and_then(|extension| extension.to_str()) {
            Some("yaml") if name == BASE => {
                String::from_utf8_lossy(&base_render.files[CONFIG_PATH].content).into_owned()
            }
            Some("yaml") => {
                let rendered = render(vec![path, base.clone()]).with_context(|| name.clone())?.rendered;
                differences(&base_parts, &split_parts(&rendered))
            }
            Some("snap") => {
                ensure!(
                    path.with_extension("yaml").exists(),
                    "{name}.snap has no input: remove it"
                );
                continue;
            }
            _ => continue,
        };
        ensure!(!snapshot.is_empty(), "{name}.yaml changes nothing");
        if panic::catch_unwind(|| assert_snapshot(&directory, &name, &snapshot)).is_err() {
            changed.push(name);
        }
    }
    ensure!(
        changed.is_empty(),
        "the renders of {changed:?} differ: to accept them, set INSTA_UPDATE=always"
    );
    Ok(())
}

fn assert_snapshot(directory: &Path, name: &str, snapshot: &str) {
    insta::with_settings!({ snapshot_path => directory, prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!(name, snapshot);
    });
}

fn split_parts(rendered: &Rendered) -> Parts {
    let mut parts = Parts::new();
    for file in rendered.files.values() {
        let text = String::from_utf8_lossy(&file.content);
        if file.path.as_str() == CONFIG_PATH {
            add_sections(&mut parts, &text);
        } else {
            parts.insert(
                file.path.to_string(),
                text.lines().map(|line| format!("{line}\n")).collect(),
            );
        }
    }
    parts.insert("findings".to_owned(), rendered.findings.iter().map(describe).collect());
    parts
}

/// A backend gets the unusual lines of its profile in place of the profile's name, which changes with any shared line.
fn add_sections(parts: &mut Parts, config: &str) {
    let sections = split_sections(config);
    let profile_lines = |header: &str| {
        let parent = header
            .split_once(" from ")
            .map(|(_, parent)| format!("defaults {parent} "));
        let profile = parent.filter(|parent| parent.starts_with("defaults profile-"));
        let found = profile.and_then(|profile| sections.iter().find(|(header, _)| header.starts_with(&profile)));
        found.map_or(&[][..], |(_, lines)| lines)
    };
    let usual = sections
        .keys()
        .find(|header| header.starts_with(USUAL_BACKEND))
        .expect("the base has this backend");
    let usual = profile_lines(usual);
    for (header, lines) in &sections {
        let name = header.split(" from profile-").next().unwrap_or_default();
        let inherited = profile_lines(header).iter().filter(|line| !usual.contains(line));
        parts.insert(
            format!("{CONFIG_PATH}: {name}"),
            inherited.chain(lines).map(|line| format!("{line}\n")).collect(),
        );
    }
}

/// Returns the lines below each section header, without comments.
fn split_sections(config: &str) -> BTreeMap<&str, Vec<&str>> {
    let mut sections = BTreeMap::<_, Vec<_>>::new();
    let mut header = "";
    for line in config
        .lines()
        .filter(|line| !line.trim().is_empty() && !line.trim_start().starts_with('#'))
    {
        if line.starts_with(char::is_alphabetic) {
            header = line;
        } else {
            sections.entry(header).or_default().push(line.trim());
        }
    }
    sections
}

/// Omits the location, because that of a template moves with every edit.
fn describe(finding: &Finding) -> String {
    let reason = finding
        .reason
        .as_deref()
        .map_or_else(|| format!("{:?}", finding.code), str::to_owned);
    let object = finding.object.as_ref().map_or_default(ToString::to_string);
    let hint = finding.hint.as_ref().map_or_default(|hint| format!("  hint: {hint}\n"));
    format!("{:?} {reason} {object}: {}\n{hint}", finding.severity, finding.message)
}

/// Lists the added and removed lines without their context, which an unrelated edit would change.
fn differences(before: &Parts, after: &Parts) -> String {
    let mut text = String::new();
    for name in before.keys().chain(after.keys()).collect::<BTreeSet<_>>() {
        let [before, after] = [before, after].map(|parts| parts.get(name).map_or("", String::as_str));
        if before != after {
            text += &format!("\n# {name}\n");
            let diff = TextDiff::from_lines(before, after);
            let changes = diff
                .iter_all_changes()
                .filter(|change| change.tag() != ChangeTag::Equal);
            text.extend(changes.map(|change| format!("{} {change}", change.tag())));
        }
    }
    text.trim_start().to_owned()
}
