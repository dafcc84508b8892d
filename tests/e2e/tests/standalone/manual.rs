//! `haptic docs`, and the messages that point to it.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
    process::{Command, Output},
};

use anyhow::{Context as _, Result};
use haptic_e2e::binary;
use regex::Regex;
use serde_json::Value;

use crate::product::{haptic, read, root, sources::shipped_sources, workspace::files};

/// Runs outside of the repository, so that only the embedded pages are available.
fn docs(arguments: &[&str]) -> Result<Output> {
    Command::new(binary())
        .arg("docs")
        .args(arguments)
        .current_dir("/")
        .output()
        .context("run haptic")
}

fn text(topic: &str) -> Result<String> {
    let output = docs(&[topic])?;
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

fn json(arguments: &[&str]) -> Result<Value> {
    Ok(serde_json::from_slice(
        &docs(&[arguments, &["--output", "json"]].concat())?.stdout,
    )?)
}

fn pages() -> Result<Vec<String>> {
    let all = files(&root().join("docs"))?
        .into_iter()
        .filter(|file| file.extension().is_some_and(|extension| extension == "md"));
    Ok(all.map(|file| format!("docs/{}", file.display())).collect())
}

#[test]
#[ignore = "make test"]
fn the_list_has_every_page_once_with_its_own_topic() -> Result<()> {
    let list = json(&[])?;
    let listed = list["pages"].as_array().context("no pages")?;
    let column = |name: &str| {
        listed
            .iter()
            .filter_map(|page| page[name].as_str())
            .collect::<BTreeSet<_>>()
    };
    assert_eq!(
        (column("topic").len(), column("path").len()),
        (listed.len(), listed.len())
    );
    let outside = [
        "CHANGELOG.md",
        "CONTRIBUTING.md",
        "SECURITY.md",
        "charts/haptic/README.md",
        "plugins/validators/maps/README.md",
        "wit/README.md",
    ];
    for path in pages()?.iter().map(String::as_str).chain(outside) {
        assert!(column("path").contains(path), "{path} is not listed");
    }
    // Only a page that the index lacks comes after its groups.
    let last_group = &listed.last().context("no pages")?["group"];
    let index = read(&root().join("docs/README.md"))?;
    let outside_in_index = index.matches("](../").count();
    let grouped = listed.iter().filter(|page| page["group"] != *last_group).count();
    assert_eq!(
        grouped,
        pages()?.len() - 1 + outside_in_index,
        "the index and the binary have different pages"
    );
    assert!(
        haptic(&["docs"])?
            .lines()
            .any(|line| line.starts_with("  recipes/oidc "))
    );
    Ok(())
}

#[test]
#[ignore = "make test"]
fn a_page_is_found_by_topic_path_or_last_part() -> Result<()> {
    for (name, path) in [
        ("annotations", "docs/routing/annotations.md"),
        ("reference/annotations", "docs/reference/annotations.md"),
        ("docs/recipes/oidc.md", "docs/recipes/oidc.md"),
        ("OIDC", "docs/recipes/oidc.md"),
        ("plugins", "docs/plugins/README.md"),
        ("plugins/README.md", "plugins/README.md"),
        ("plugins/builtin/maps", "plugins/validators/maps/README.md"),
        ("values", "charts/haptic/README.md"),
        ("routing/ingress", "docs/routing/ingress.md"),
        ("rate-limits", "docs/routing/rate-limits.md"),
        ("changelog", "CHANGELOG.md"),
    ] {
        let page = json(&[name])?;
        assert_eq!(page["path"], path, "{name}");
        assert!(
            page["markdown"] == read(&root().join(path))?,
            "{name} differs from {path}"
        );
    }
    Ok(())
}

#[test]
#[ignore = "make test"]
fn an_anchor_or_an_alert_selects_one_section() -> Result<()> {
    let section = text("docs/routing/ingress.md#backends")?;
    assert!(
        section.starts_with("## Backends\n") && section.contains("\n### Protocols\n"),
        "{section}"
    );
    assert!(!section.contains("\n## "), "{section}");
    assert_eq!(
        json(&["HapticNoLeader"])?["topic"],
        "operations/runbooks#hapticnoleader"
    );
    assert_eq!(json(&["ingress#class"])?["topic"], "routing/ingress#class");
    let with_links = text("troubleshooting")?;
    assert!(
        with_links.contains("(haptic docs routing/ingress#class)") && !with_links.contains("]("),
        "{with_links}"
    );
    Ok(())
}

#[test]
#[ignore = "make test"]
fn a_code_or_reason_prints_only_its_entries() -> Result<()> {
    let closed = text("routeclosed")?;
    assert!(closed.starts_with("RouteClosed ") && closed.contains("\n  Cause: ") && closed.contains("\n  Fix: "));
    assert_eq!(closed.lines().count(), 3, "{closed}");
    let both = json(&["PluginFailed"])?;
    assert!(
        both["entries"][0]["fix"].is_string() && both["entries"][1]["action"].is_string(),
        "{both}"
    );
    Ok(())
}

#[test]
#[ignore = "make test"]
fn an_unknown_topic_fails_with_suggestions() -> Result<()> {
    for (topic, expected) in [
        ("anotations", "\n  haptic docs routing/annotations\n"),
        ("RouteClosd", "\n  haptic docs RouteClosed\n"),
        ("ingress#clas", "\n  haptic docs routing/ingress#class\n"),
        ("docs/recipes/oidcc.md", "\n  haptic docs recipes/oidc\n"),
        (
            "KeepLast",
            "\n  haptic docs operations/validation#keeping-the-last-good-version\n",
        ),
        ("routes", "\n  haptic docs reference/routes\n"),
        ("", "run `haptic docs`"),
        ("\u{1b}[2Jqqqqqq", "`\\u{1b}[2Jqqqqqq`"),
    ] {
        let output = docs(&[topic])?;
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.code() == Some(2) && output.stdout.is_empty(),
            "{topic}: {output:?}"
        );
        assert!(error.contains(expected), "{topic}: {error}");
    }
    assert!(json(&["anotations"])?["error"].is_string());
    Ok(())
}

#[test]
#[ignore = "make test"]
fn a_printed_finding_points_to_its_code() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let site = directory.path().join("site");
    let run = |command: &str| Command::new(binary()).arg(command).arg(&site).output();
    assert!(run("init")?.status.success());
    fs::write(
        site.join("denied.yaml"),
        "apiVersion: networking.k8s.io/v1\nkind: Ingress\nmetadata:\n  name: denied\n  namespace: default\n  \
         annotations: {haptic.rs/allow-list: nonsense}\nspec:\n  ingressClassName: haptic\n  rules:\n  \
         - host: denied.localhost\n    http:\n      paths:\n      \
         - {path: /, pathType: Prefix, backend: {service: {name: app, port: {number: 80}}}}\n",
    )?;
    let error = String::from_utf8(run("render")?.stderr)?;
    for code in ["InvalidValue", "RouteClosed"] {
        assert!(error.contains(&format!("= more: haptic docs {code}\n")), "{error}");
    }
    Ok(())
}

#[test]
#[ignore = "make test"]
fn every_pointer_to_the_manual_resolves() -> Result<()> {
    // A topic has a lower-case letter, which a placeholder such as TOPIC has not.
    let command = Regex::new(r"(?:`|= more: |\(|/)haptic docs ([\w/#.-]*[a-z][\w/#-]*)")?;
    let path = Regex::new(r"\bdocs/[\w/-]+\.md(?:#[\w-]+)?")?;
    let mut pointers = BTreeMap::new();
    for (file, text) in shipped_sources()? {
        let commands = command.captures_iter(&text).map(|found| found[1].to_owned());
        let paths = path.find_iter(&text).map(|found| found.as_str().to_owned());
        pointers.extend(commands.chain(paths).map(|topic| (topic, file.clone())));
    }
    assert!(
        pointers.contains_key("docs/operations/runbooks.md#hapticnoleader"),
        "{pointers:?}"
    );
    assert!(pointers.contains_key("authentication#passwords"), "{pointers:?}");
    for page in pages()?.into_iter().chain(["README.md".to_owned()]) {
        let text = read(&root().join(&page))?;
        pointers.extend(
            command
                .captures_iter(&text)
                .map(|found| (found[1].to_owned(), page.clone().into())),
        );
    }
    let mut broken = Vec::new();
    for (topic, file) in &pointers {
        if !docs(&[topic.as_str()])?.status.success() {
            broken.push(format!("{}: haptic docs {topic}", file.display()));
        }
    }
    assert!(broken.is_empty(), "these topics do not exist:\n{}", broken.join("\n"));
    Ok(())
}

/// Users of the binary or the chart have no `docs/`.
#[test]
#[ignore = "make test"]
fn messages_name_the_command_instead_of_a_file() -> Result<()> {
    // These have the paths as data.
    let exempt = ["host/haptic/src/docs", "charts/haptic/alerts"];
    let is_checked = |file: &Path| !exempt.iter().any(|prefix| file.starts_with(prefix));
    // A path after a slash or a dot is part of a link or of `include_str!`.
    let path = Regex::new(r#"[ "'(]docs/[\w/-]+\.md"#)?;
    let is_comment = |line: &str| {
        ["//", "#", "{#", "--", "{{/*", "{{- /*"]
            .iter()
            .any(|marker| line.trim().starts_with(marker))
    };
    let mut found = Vec::new();
    for (file, text) in shipped_sources()?.iter().filter(|(file, _)| is_checked(file)) {
        let lines = text.lines().filter(|line| path.is_match(line) && !is_comment(line));
        found.extend(lines.map(|line| format!("{}: {}", file.display(), line.trim())));
    }
    assert!(
        found.is_empty(),
        "write `haptic docs TOPIC` in these messages:\n{}",
        found.join("\n")
    );
    Ok(())
}
