//! An Ingress that is skipped because of its class is reported, but gets no status.

use std::fs;

use anyhow::Result;
use serde_json::{Value, json};

use super::{Running, line_with, with_manifests, with_own_address};
use crate::first_use::Directory;

/// Writes Ingresses with the given names and classes to `m/FILE.json`.
fn write(directory: &Directory, file: &str, ingresses: &[(&str, &str)]) -> Result<()> {
    let ingress = |(name, class): &(&str, &str)| {
        let backend = json!({ "service": { "name": "app", "port": { "number": 80 } } });
        let paths = json!([{ "path": "/", "pathType": "Prefix", "backend": backend }]);
        let spec = json!({ "ingressClassName": class, "rules": [{ "host": name, "http": { "paths": paths } }] });
        json!({ "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": { "name": name }, "spec": spec })
    };
    let lines: Vec<_> = ingresses.iter().map(|spec| ingress(spec).to_string()).collect();
    Ok(fs::write(
        directory.0.path().join(format!("m/{file}.json")),
        lines.join("\n"),
    )?)
}

#[test]
#[ignore = "make test-proxy"]
fn offline_commands_warn() -> Result<()> {
    let directory = with_manifests()?;
    directory.ok("sed -i 's/default-class: \"true/default-class: \"false/' m/config.yaml")?;
    write(&directory, "more", &[("ours", "haptic"), ("typo", "hpatic")])?;
    let findings = |command: &str| {
        let outcome = directory.run(&format!("haptic {command} -o json"))?;
        assert_eq!(outcome.code, 0, "{command}: {outcome:?}");
        let findings = serde_json::from_str::<Value>(&outcome.out)?["findings"].take();
        let findings = findings.as_array().cloned().unwrap_or_default();
        assert!(
            findings.iter().all(|finding| finding["reason"] == "IgnoredClass"),
            "{command}: {}",
            outcome.out
        );
        assert_eq!(
            outcome.err.matches("ingressClassName: haptic").count(),
            findings.len(),
            "{}",
            outcome.err
        );
        anyhow::Ok(findings)
    };
    for command in [
        "validate m --requests never --test ingress-renders-the-same-twice",
        "render m",
        "diff m --from m",
    ] {
        let findings = findings(command)?;
        let mut places: Vec<_> = findings
            .iter()
            .map(|finding| json!([finding["object"]["name"], finding["location"]["file"]]))
            .collect();
        places.sort_by_key(Value::to_string);
        assert_eq!(
            places,
            [json!(["app", "m/example.yaml"]), json!(["typo", "m/more.json"])],
            "{command}"
        );
    }
    write(&directory, "many", &[("a", "hpatic"), ("b", "hpatic")])?;
    assert_eq!(findings("preflight m --resources m")?.len(), 2, "one for each class");

    let all = "{% macro each_ingress(snippet, field=none) %}{{ render_each(snippet, resources.ingresses.list()) }}{% endmacro %}";
    let config = directory.read("m/config.yaml");
    let snippet = format!("  templateSnippets:\n    ingress-classes: {{template: '{all}'}}\n");
    fs::write(
        directory.0.path().join("m/config.yaml"),
        config.replace("  templateSnippets:\n", &snippet),
    )?;
    assert!(findings("render m")?.is_empty(), "the override serves every class");
    Ok(())
}

#[tokio::test]
#[ignore = "make test-proxy"]
async fn run_logs_each_ingress_once() -> Result<()> {
    let (directory, _network) = with_own_address()?;
    let names: Vec<_> = (10..60).map(|number| format!("old-{number}")).collect();
    write(
        &directory,
        "old",
        &names.iter().map(|name| (&**name, "nginx")).collect::<Vec<_>>(),
    )?;
    let _haptic = Running::start(directory.shell("exec haptic run m --state \"$PWD/a\" &>log")?)?;
    let line = line_with(&directory, "log", "ignoring").await;
    assert!(
        line.contains("default/old-10") && line.contains("and 45 more") && line.contains("`nginx`"),
        "{line}"
    );

    // Neither of the first two changes affects the configuration.
    directory.ok("sed -i 's/\"number\":80/\"number\":81/' m/old.json")?;
    write(&directory, "new", &[("new", "nginx")])?;
    directory.ok("sed -i 's/default-class: \"true/default-class: \"false/' m/config.yaml")?;
    let line = line_with(&directory, "log", "ignoring Ingress default/new").await;
    assert!(!line.contains("old-"), "{line}");
    line_with(&directory, "log", "ignoring Ingress default/app: no class").await;
    assert_eq!(
        directory.read("log").matches("ignoring").count(),
        3,
        "{}",
        directory.read("log")
    );
    assert_eq!(directory.run("grep -r old-10 a/status")?.out, "");
    Ok(())
}
