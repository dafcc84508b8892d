//! Checks that `haptic migrate` reports every request that the cases mark as answered differently.

use std::{fs, process::Command};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{CommandOutput, binary};
use serde_json::{Value, json};

use super::{
    case::{self, Case},
    client::Request,
    manifests,
    stage::Stage,
};

/// The controller of a case's IngressClass, by the prefix of its keys.
const CONTROLLERS: [(&str, &str); 2] = [
    ("haproxy.org/", "haproxy.org/ingress-controller/haproxy"),
    ("haproxy-ingress.github.io/", "haproxy-ingress.github.io/controller"),
];
const DEFAULT_CONTROLLER: &str = "k8s.io/ingress-nginx";

/// `cases_pass` fails for a request that nginx answers differently unless it has `differs`, so these are all of them.
#[tokio::test]
#[ignore = "make test-proxy"]
async fn no_ingress_works_where_a_response_differs() -> Result<()> {
    let mut sources = case::load(case::ANNOTATION_CASES, "")?;
    sources.retain(|source| source.case.requests.iter().any(|request| request.differs.is_some()));
    ensure!(!sources.is_empty(), "no request has `differs`");
    let stage = Stage::open().await?;
    let mut failures = Vec::new();
    for source in &sources {
        let case = source.expand(&stage.placeholders)?;
        let objects = [controller(&case), manifests::objects(&stage, source, &case)?].concat();
        let report = migrate(&objects).with_context(|| source.label.clone())?;
        for (number, request) in (1..).zip(&case.requests) {
            let Some(reason) = &request.differs else { continue };
            if let Err(error) = check(&report, request) {
                failures.push(format!("{}: request {number}: {error}. {reason}", source.label));
            }
        }
    }
    ensure!(
        failures.is_empty(),
        "{} differences are not reported:\n{}",
        failures.len(),
        failures.join("\n")
    );
    Ok(())
}

fn check(report: &Value, request: &Request) -> Result<()> {
    if let Some(id) = &request.general {
        let count = items(&report["differences"])
            .filter(|difference| difference["id"] == **id)
            .count();
        ensure!(count == 1, "the general difference {id} is listed {count} times");
        return Ok(());
    }
    let name = request.concerns.as_deref().unwrap_or("ingress-1");
    let ingress = items(&report["ingresses"]).find(|ingress| ingress["name"] == name);
    let ingress = ingress.with_context(|| format!("the report has no Ingress {name}"))?;
    ensure!(ingress["verdict"] != "works", "the verdict for {name} is \"works\"");
    let names_a_request = items(&ingress["differences"]).any(|difference| !difference["request"].is_null());
    ensure!(
        ingress["verdict"] != "differs" || names_a_request,
        "{name} differs, but the report names no request"
    );
    Ok(())
}

/// Returns the objects of the old controller. ingress-nginx allows snippets, as in the comparison with nginx.
fn controller(case: &Case) -> Vec<Value> {
    let found = CONTROLLERS
        .iter()
        .find(|(prefix, _)| case.keys().any(|key| key.starts_with(prefix)));
    let class = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "metadata": { "name": "haptic" },
        "spec": { "controller": found.map_or(DEFAULT_CONTROLLER, |(_, controller)| controller) },
    });
    let settings = json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": { "name": "ingress-nginx-controller", "namespace": "ingress-nginx" },
        "data": { "allow-snippet-annotations": "true", "annotations-risk-level": "Critical" },
    });
    [class].into_iter().chain(found.is_none().then_some(settings)).collect()
}

fn migrate(objects: &[Value]) -> Result<Value> {
    let directory = tempfile::tempdir()?;
    let list = json!({ "apiVersion": "v1", "kind": "List", "items": objects });
    fs::write(directory.path().join("dump.json"), list.to_string())?;
    let mut command = Command::new(binary());
    let output = CommandOutput::capture(
        command
            .args(["migrate", "--output", "json", "--resources"])
            .arg(directory.path()),
    )?;
    serde_json::from_str(&output.out).with_context(|| format!("parse the report: {}", output.err))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
