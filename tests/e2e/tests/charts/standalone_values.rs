//! Compares the objects that Helm renders from a values file with those that standalone mode reads from it.

use std::{collections::BTreeMap, fs, path::Path};

use anyhow::{Context as _, Result, ensure};
use haptic_store::{DirectorySource, RawObject, VALUES_FILE, parse_manifest};
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use crate::{
    cases::Case,
    helm::{Helm, root},
};

/// The parts of a configuration's `spec` that describe pods, Services, credentials or permissions.
const CLUSTER_FIELDS: [&str; 12] = [
    "/podSelector",
    "/credentialsSecretRef",
    "/controller/leaderElection",
    "/controller/ingressStatus",
    "/haproxyPod/ports",
    "/ownedResources/services",
    "/watchedResources/haptic_pods",
    "/watchedResources/haptic_routepolicies",
    "/extraContext/gateway_services",
    "/extraContext/gateway_ports",
    "/extraContext/metrics_address",
    "/watchedResources/services/namespaces",
];

/// Values for the branches that no example reaches.
const VARIANTS: [&str; 10] = [
    "libraries: [base, ssl, ingress]",
    "nativeAnnotations: false",
    "config: {haproxyConfig: {template: global}}",
    "libraries: [base, ssl, routing]",
    "config: {libraryRefs: [{name: annotations}]}",
    "libraries: [metrics, routing, tcp, base, ingress]",
    "{libraries: [ingress-nginx, base, ingress], plugins: {nginx: {enabled: false}}}",
    "{libraries: [base, ingress, ingress-nginx], plugins: null}",
    "{nativeAnnotations: false, gateway: {enabled: true, className: edge, controller: example.com/edge}}",
    "{routeRules: {rules: [{name: login, expression: '!route.public', message: needs a login}]},
      plugins: {spoe: {enabled: true}, route-rules: {spec: {limits: {timeout: 20s}}}}}",
];

#[test]
#[ignore = "make test-cluster"]
fn standalone_mode_reads_each_case_as_helm_does() -> Result<()> {
    let helm = Helm::four()?;
    for case in Case::all()? {
        let values = fs::read_to_string(case.values())?;
        compare(&values, render(&helm, &values)?).with_context(|| case.name.clone())?;
    }

    for values in VARIANTS {
        compare(values, render(&helm, values)?).context(values)?;
    }
    Ok(())
}

#[test]
#[ignore = "make test-cluster"]
fn standalone_mode_reads_each_example_of_the_manual_as_helm_does() -> Result<()> {
    let defaults: Value = serde_norway::from_str(&fs::read_to_string(root().join("charts/haptic/values.yaml"))?)?;
    let mut examples = yaml_blocks(&root().join("docs"))?;
    examples.retain(|example| has_only_chart_values(example, &defaults));
    ensure!(examples.len() > 10, "too few examples found");

    let helm = Helm::four()?;
    for example in examples {
        // Some examples are fragments, which both must report.
        match render(&helm, &example) {
            Ok(rendered) => compare(&example, rendered).with_context(|| example.clone())?,
            Err(error) => ensure!(has_findings(&example)?, "only Helm rejects {example}: {error}"),
        }
    }
    Ok(())
}

fn render(helm: &Helm, values: &str) -> Result<Vec<Value>> {
    let file = NamedTempFile::new()?;
    fs::write(&file, values)?;
    let flags = ["--api-versions", "gateway.networking.k8s.io/v1/GatewayClass"];
    helm.render_with(file.path(), &flags)
}

fn has_findings(values: &str) -> Result<bool> {
    let directory = tempfile::tempdir()?;
    fs::write(directory.path().join(VALUES_FILE), values)?;

    let scan = DirectorySource::open([directory.path()])?.scan();
    Ok(!scan.findings.is_empty())
}

fn compare(values: &str, mut rendered: Vec<Value>) -> Result<()> {
    // Standalone mode reports `extraObjects` instead of reading it.
    let given: Value = serde_norway::from_str(values)?;
    for extra in given["extraObjects"].as_array().into_iter().flatten() {
        rendered.retain(|object| {
            object["kind"] != extra["kind"] || object["metadata"]["name"] != extra["metadata"]["name"]
        });
    }

    let read: Vec<Value> = parse_manifest(VALUES_FILE, values)
        .iter()
        .map(RawObject::value)
        .collect();
    let from_helm = comparable(&rendered);
    let standalone = comparable(&read);
    ensure!(
        from_helm == standalone,
        "Helm renders:\n{}\nStandalone mode reads:\n{}",
        serde_norway::to_string(&from_helm)?,
        serde_norway::to_string(&standalone)?
    );
    Ok(())
}

/// Returns what decides the routes, by kind and name.
fn comparable(objects: &[Value]) -> BTreeMap<String, Value> {
    let mut parts = BTreeMap::new();
    for object in objects {
        let kind = object["kind"].as_str().unwrap_or_default();
        let metadata = &object["metadata"];
        if kind == "HAProxyTemplateConfig" {
            parts.insert(kind.to_owned(), without_cluster_fields(object["spec"].clone()));
        } else if ["HAProxyPlugin", "IngressClass", "GatewayClass"].contains(&kind) {
            let is_default = &metadata["annotations"]["ingressclass.kubernetes.io/is-default-class"];
            let part = json!({ "spec": object["spec"], "default": is_default });
            parts.insert(format!("{kind} {}", metadata["name"]), part);
        }
    }
    parts
}

fn without_cluster_fields(mut spec: Value) -> Value {
    for pointer in CLUSTER_FIELDS {
        let (parent, field) = pointer.rsplit_once('/').unwrap_or_default();
        if let Some(Value::Object(fields)) = spec.pointer_mut(parent) {
            fields.shift_remove(field);
        }
    }

    if let Value::Object(fields) = &mut spec {
        fields.retain(|_, value| *value != json!({}));
    }
    spec
}

fn yaml_blocks(directory: &Path) -> Result<Vec<String>> {
    let mut blocks = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            blocks.extend(yaml_blocks(&path)?);
        } else if path.extension().is_some_and(|extension| extension == "md") {
            let page = fs::read_to_string(&path)?;
            for rest in page.split("\n```yaml\n").skip(1) {
                blocks.extend(rest.split("```").next().map(str::to_owned));
            }
        }
    }
    Ok(blocks)
}

/// Returns whether an example is a values file. A configuration's `spec` has `plugins` too, but as a list.
fn has_only_chart_values(example: &str, defaults: &Value) -> bool {
    let Ok(Value::Object(fields)) = serde_norway::from_str::<Value>(example) else {
        return false;
    };

    fields.iter().all(|(key, value)| {
        let default = defaults.get(key);
        default.is_some_and(|default| default.is_object() == value.is_object())
    })
}
