//! Checks the route list v1 against that of a release, and runs that release's route validator.

use std::fs;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::{FIFTH_RELEASE, SEVENTH_RELEASE, SIXTH_RELEASE, fixture};
use crate::product::{read, templates::manifest, workspace::Workspace};

/// The releases that have a route list.
const RELEASES: [&str; 3] = [FIFTH_RELEASE, SIXTH_RELEASE, SEVENTH_RELEASE];

fn with_recorded_manifests(release: &str) -> Result<Workspace> {
    let workspace = Workspace::new()?;
    for name in ["config.yaml", "policies.yaml", "shop.yaml"] {
        workspace.write_manifest(name, &read(&fixture(release, "manifests").join(name))?)?;
    }
    for name in ["base.yaml", "ingress.yaml"] {
        workspace.write_manifest(name, &read(&fixture(release, "libraries").join(name))?)?;
    }
    fs::copy(
        fixture(release, "request-plugin.wasm"),
        workspace.path("request-plugin.wasm"),
    )?;
    Ok(workspace)
}

/// Returns whether `current` has every field of `recorded` with its value. The list may gain fields.
fn has_fields(current: &Value, recorded: &Value) -> bool {
    match (current, recorded) {
        (Value::Object(_), Value::Object(fields)) => {
            fields.iter().all(|(name, value)| has_fields(&current[name], value))
        }
        (Value::Array(items), Value::Array(others)) => {
            items.len() == others.len() && items.iter().zip(others).all(|(item, other)| has_fields(item, other))
        }
        _ => current == recorded,
    }
}

#[test]
#[ignore = "make test-proxy, core"]
fn route_list_keeps_the_released_fields() -> Result<()> {
    RELEASES.into_iter().try_for_each(compare_route_list)
}

fn compare_route_list(release: &str) -> Result<()> {
    let parse = |text: &str| {
        text.lines()
            .map(serde_json::from_str::<Value>)
            .collect::<Result<Value, _>>()
    };
    let (_, current) = with_recorded_manifests(release)?.run(&["render", "--routes"])?;
    let recorded = read(&fixture(release, "routes.v1.jsonl"))?;
    assert!(
        has_fields(&parse(&current)?, &parse(&recorded)?),
        "{current}\nlacks a part of\n{recorded}"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy, core"]
fn released_route_validators_reject_only_routes_without_a_login() -> Result<()> {
    RELEASES.into_iter().try_for_each(run_route_validator)
}

fn run_route_validator(release: &str) -> Result<()> {
    let workspace = with_recorded_manifests(release)?;
    let path = fixture(release, "route-validator.wasm");
    let digest = hex::encode(Sha256::digest(fs::read(&path)?));
    let plugin = json!({ "module": { "file": { "path": path } }, "sha256": digest, "limits": { "timeout": "5s" } });
    workspace.write_manifest("validator.json", &manifest("HAProxyPlugin", "require-login", plugin))?;
    let mut config: Value = serde_norway::from_str(&read(&fixture(release, "manifests/config.yaml"))?)?;
    config["spec"]["plugins"]
        .as_array_mut()
        .context("the plugins are missing")?
        .push(json!({ "name": "require-login" }));
    config["spec"]["validators"] = json!([{ "plugin": "require-login", "routes": "v1", "mode": "Audit" }]);
    workspace.write_manifest("config.yaml", &config.to_string())?;

    let (_, output) = workspace.run(&["validate", "--output", "json"])?;
    let report: Value = serde_json::from_str(&output)?;
    let findings = report["findings"].as_array().with_context(|| output.clone())?;
    let is_rejected = |name: &str| {
        findings
            .iter()
            .any(|finding| finding["code"] == "RefusedByValidator" && finding["object"]["name"] == name)
    };
    assert!(is_rejected("plugin") && !is_rejected("account"), "{output}");
    Ok(())
}
