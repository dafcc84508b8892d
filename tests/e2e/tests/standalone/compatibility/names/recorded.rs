//! The checks that also run against a release. `record.sh` runs them with that release's binary, its checkout in
//! `HAPTIC_RECORD_FROM`, and a directory in `HAPTIC_RECORD_TO`, where they then write the lists of names.

use std::{collections::BTreeSet, env, fs, path::PathBuf};

use anyhow::{Context as _, Result};
use haptic_e2e::binary;
use haptic_generate::{
    help, libraries,
    pages::snippets::public_names,
    schema::{self, strings, text},
};
use haptic_test_support::releases;
use serde_json::{Map, Value, json};

use super::assert_kept;
use crate::misspellings::{findings, gateway_workspace};
use crate::product::{between, libraries::render, listeners::Listeners, read, root, templates};

const RECORD_FROM: &str = "HAPTIC_RECORD_FROM";
const RECORD_TO: &str = "HAPTIC_RECORD_TO";
/// Labels whose values are not part of the interface: the release, bucket bounds and the names of internal components.
const UNSTABLE_LABELS: [&str; 3] = ["version", "le", "component"];

/// Returns the checkout that the binary under test was built from.
fn checkout() -> PathBuf {
    env::var_os(RECORD_FROM).map_or_else(root, PathBuf::from)
}

fn check(list: &str, current: BTreeSet<String>) -> Result<()> {
    assert_kept(list, &current);
    let Some(directory) = env::var_os(RECORD_TO) else {
        return Ok(());
    };
    let text: String = current.iter().map(|name| format!("{name}\n")).collect();
    fs::write(PathBuf::from(directory).join(list), text).with_context(|| format!("write {list}"))
}

/// Returns the path of each field, and `PATH=VALUE` for each value of an enumeration.
fn field_names(prefix: &str, schema: &Value) -> Vec<String> {
    let mut names = Vec::new();
    for field in schema::fields(schema) {
        let values = strings(&field.schema["enum"]);
        names.extend(values.map(|value| format!("{prefix} {}={value}", field.path)));
        names.push(format!("{prefix} {}", field.path));
    }
    names
}

/// Returns the recorded values of RoutePolicies that the translator accepts. Their CRD has only types.
fn accepted_policy_values() -> Result<Vec<String>> {
    let mut names: Vec<String> = releases::names("crds.txt").into_iter().map(|(_, name)| name).collect();
    names.retain(|name| name.starts_with("RoutePolicy v1alpha1 spec.") && name.contains('='));

    let mut manifests = String::new();
    for (number, name) in names.iter().enumerate() {
        let (path, value) = name
            .split_once(" spec.")
            .and_then(|(_, rest)| rest.split_once('='))
            .context("no value")?;
        let spec = match path {
            "plugins[].failurePolicy" => json!({ "plugins": [{ "name": "ban", "failurePolicy": value }] }),
            "targetRefs[].group" | "targetRefs[].kind" => {
                let (group, kind) = match value {
                    "Ingress" | "networking.k8s.io" => ("networking.k8s.io", "Ingress"),
                    "gateway.networking.k8s.io" => (value, "Gateway"),
                    kind => ("gateway.networking.k8s.io", kind),
                };
                json!({ "targetRefs": [{ "group": group, "kind": kind, "name": "web" }] })
            }
            _ => match path.strip_suffix("[]") {
                Some(list) => json!({ list: [value] }),
                None => json!({ path: value }),
            },
        };
        manifests += &policy_manifest(number, &spec);
    }
    manifests += &policy_manifest(names.len(), &json!({ "satisfy": "some" }));

    let workspace = gateway_workspace(json!({}))?;
    workspace.write_manifest("policies.yaml", &manifests)?;
    let (_, findings) = findings(&workspace)?;
    let is_invalid = |number: usize| {
        let name = format!("\"policy-{number}\"");
        let is_about_value = |text: &String| text.contains("invalid value") || text.contains("targetRefs[0] ");
        findings
            .iter()
            .any(|text| text.starts_with("error") && text.contains(&name) && is_about_value(text))
    };
    assert!(is_invalid(names.len()), "{findings:#?}");
    let accepted = names.iter().enumerate().filter(|(number, _)| !is_invalid(*number));
    Ok(accepted.map(|(_, name)| name.clone()).collect())
}

fn policy_manifest(number: usize, spec: &Value) -> String {
    let metadata = json!({ "name": format!("policy-{number}") });
    let policy =
        json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": metadata, "spec": spec });
    format!(
        "---
{policy}
"
    )
}

#[test]
#[ignore = "make test-proxy, core"]
fn commands_and_flags_are_kept() -> Result<()> {
    let mut names = BTreeSet::new();
    for command in help::commands(&binary())? {
        for argument in &command.arguments {
            let flags: Vec<_> = argument
                .flags()
                .map(|flag| format!("{} {flag}", command.name))
                .collect();
            let owner = flags.last().unwrap_or(&command.name);
            names.extend(argument.values.iter().map(|(value, _)| format!("{owner} {value}")));
            names.extend(flags);
        }
        names.insert(command.name);
    }
    check("cli.txt", names)
}

#[test]
#[ignore = "make test-proxy, core"]
fn crd_fields_are_kept() -> Result<()> {
    let mut names = BTreeSet::from_iter(accepted_policy_values()?);
    for crd in schema::crds(&binary())? {
        let kind = text(&crd["spec"]["names"]["kind"]);
        let resources = strings(&crd["spec"]["names"]["shortNames"]).chain([text(&crd["metadata"]["name"])]);
        names.extend(resources.map(|name| format!("{kind} resource {name}")));
        for version in crd["spec"]["versions"].as_array().context("the CRD has no versions")? {
            let prefix = format!("{kind} {}", text(&version["name"]));
            names.extend(field_names(&prefix, &version["schema"]["openAPIV3Schema"]));
        }
    }
    check("crds.txt", names)
}

/// Helm rejects any value that is not in the chart's schema.
#[test]
#[ignore = "make test-proxy, core"]
fn chart_values_are_kept() -> Result<()> {
    let mut names = BTreeSet::new();
    for chart in ["haptic", "haptic-crds"] {
        let path = checkout().join("charts").join(chart).join("values.schema.json");
        names.extend(field_names(chart, &serde_json::from_str(&read(&path)?)?));
    }
    check("chart-values.txt", names)
}

#[test]
#[ignore = "make test-proxy, core"]
fn template_functions_are_kept() -> Result<()> {
    let found = templates::names()?;
    let kinds = [
        ("global", found.globals),
        ("filter", found.filters),
        ("test", found.tests),
    ];
    let names = kinds
        .iter()
        .flat_map(|(kind, names)| names.iter().map(move |name| format!("{kind} {name}")));
    check("templates.txt", names.collect())
}

#[test]
#[ignore = "make test-proxy, core"]
fn library_revisions_snippets_settings_and_hooks_are_kept() -> Result<()> {
    let mut names = BTreeSet::new();
    let mut hooks = BTreeSet::new();
    for library in libraries::libraries(&checkout())? {
        let name = text(&library["metadata"]["name"]);
        let spec = &library["spec"];
        names.insert(format!("{name} revision {}", text(&spec["revision"])));
        for (kind, field) in [
            ("snippet", "templateSnippets"),
            ("resource", "watchedResources"),
            ("setting", "extraContext"),
            ("file", "files"),
        ] {
            let keys = spec[field].as_object().into_iter().flat_map(Map::keys);
            names.extend(keys.map(|key| format!("{name} {kind} {key}")));
        }
        for (setting, value) in spec["extraContext"].as_object().into_iter().flatten() {
            let keys = value.as_object().into_iter().flat_map(Map::keys);
            // A setting without a default is only in the schema.
            let schema = &spec["extraContextSchema"][setting];
            let declared = schema["properties"].as_object().into_iter().flat_map(Map::keys);
            names.extend(
                keys.chain(declared)
                    .map(|key| format!("{name} setting {setting}.{key}")),
            );
        }
        for vocabulary in spec["extraContext"]["annotation_vocabularies"]
            .as_object()
            .into_iter()
            .flat_map(Map::values)
        {
            for prefix in strings(&vocabulary["prefixes"]) {
                let keys = vocabulary["keys"].as_object().into_iter().flat_map(Map::keys);
                names.extend(keys.map(|key| format!("annotation {prefix}{key}")));
            }
        }
        hooks.extend(between(&libraries::template_text(&library), "hook(\"", "\"").map(str::to_owned));
    }

    let public = public_names(&checkout())?;
    names.extend(
        public
            .replaceable
            .iter()
            .chain(&public.includable)
            .map(|name| format!("public {name}")),
    );

    // A hook counts only if a snippet that is added to it reaches haproxy.cfg.
    hooks.retain(|hook| !hook.starts_with('_'));
    let marker = |hook: &str| format!("# added to {hook}\n");
    let snippets = hooks
        .iter()
        .map(|hook| (format!("{hook}/99-test"), json!({ "template": marker(hook) })));
    let output = render(&checkout(), snippets.collect(), &[])?;
    names.extend(
        hooks
            .iter()
            .filter(|hook| output.contains(&marker(hook)))
            .map(|hook| format!("hook {hook}")),
    );
    check("libraries.txt", names)
}

/// Each line of the list is `KEY: VALUE => TEXT`, where the annotation adds the text to haproxy.cfg.
#[test]
#[ignore = "make test-proxy, core"]
fn annotations_keep_their_effect() -> Result<()> {
    let plain = render(&checkout(), json!({}), &[])?;
    for (_, line) in releases::names("annotations.txt") {
        let (annotation, effect) = line
            .split_once(" => ")
            .with_context(|| format!("`{line}` has no effect"))?;
        let annotation = annotation
            .split_once(": ")
            .with_context(|| format!("`{line}` has no value"))?;
        let output = render(&checkout(), json!({}), &[annotation])?;
        assert!(
            output.matches(effect).count() > plain.matches(effect).count(),
            "{line}\n{output}"
        );
    }
    Ok(())
}

/// Covers the label values that exist from the start, which dashboards and alerts match on.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn metric_label_values_are_kept() -> Result<()> {
    let listeners = Listeners::start().await?;
    let mut scrape = listeners.controller_metrics().await?;
    scrape.add(listeners.agent_metrics().await?);
    let mut names = BTreeSet::new();
    for (name, metric) in &scrape.families {
        let labels = metric.samples.iter().flat_map(|sample| &sample.labels);
        let stable = labels.filter(|(label, _)| !UNSTABLE_LABELS.contains(&label.as_str()));
        names.extend(stable.map(|(label, value)| format!("{name}{{{label}=\"{value}\"}}")));
    }
    check("metric-label-values.txt", names)
}

/// Each line of the list is `LISTENER METHOD PATH`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy, core"]
async fn http_routes_are_kept() -> Result<()> {
    let listeners = Listeners::start().await?;
    for (_, line) in releases::names("routes.txt") {
        let [listener, method, path] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("invalid route: {line}")
        };
        // Without this check, a listener that responds to every path would pass.
        assert_eq!(
            listeners.get(listener, "/no-such-route").await?.status,
            404,
            "{listener}"
        );
        let response = listeners.get(listener, path).await.with_context(|| line.clone())?;
        if method == "GET" {
            assert!(![404, 405].contains(&response.status), "{line}: {response:?}");
        } else {
            // The response to a GET request lists the methods that the route accepts.
            assert!(
                response.header("allow").is_some_and(|allowed| allowed.contains(method)),
                "{line}: {response:?}"
            );
        }
    }
    Ok(())
}
