//! The platform's policies in the offline commands. `gateway/platform.yaml` of the request cases has their effect.

use std::fs;

use anyhow::{Context as _, Result};
use haptic_e2e::Guide;
use serde_json::{Value, json};

use crate::{
    first_use::Directory,
    product::root,
    site::{Site, ingress},
};

fn values(policies: &Value) -> Value {
    json!({ "config": { "extraContext": { "platform_policies": policies } } })
}

fn namespace(labels: &Value) -> Value {
    json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "shop", "labels": labels } })
}

/// Returns the action of each route, and the networks that reach it.
fn access(site: &Site) -> Result<Value> {
    let output = site.run("routes", &["--output", "json"])?;
    let report: Value = serde_json::from_str(&output.out)?;
    let routes = report["routes"].as_array().into_iter().flatten();
    Ok(routes
        .map(|route| json!([route["action"], route["access"]["networks"]]))
        .collect())
}

#[test]
#[ignore = "make test"]
fn an_invalid_policy_is_rejected_with_its_name() -> Result<()> {
    let policy = |mode: &str, spec: Value| json!({ "name": "office", "mode": mode, "spec": spec });
    let list = json!({ "allowList": ["192.0.2.0/24"] });
    let mut by_own_labels = policy("enforced", list.clone());
    by_own_labels["route_selector"] = json!({ "matchLabels": { "office": "true" } });

    for (policies, problem) in [
        (
            json!([policy("default", json!({ "allowList": ["office"] }))]),
            "allowList",
        ),
        (
            json!([policy("default", json!({ "allowLists": ["192.0.2.1"] }))]),
            "allowLists",
        ),
        (json!([policy("default", json!({}))]), "spec"),
        (
            json!([policy("default", list.clone()), policy("enforced", list)]),
            "same name",
        ),
        (json!([by_own_labels]), "route_selector"),
        (
            json!([policy("enforced", json!({ "authUrl": "https://$host/auth" }))]),
            "authUrl",
        ),
    ] {
        let output = Site::new(&values(&policies), &[])?.run("validate", &[])?;

        let text = output.out + &output.err;
        assert_eq!(output.code, 1, "{policies}: {text}");
        for part in ["`office`", problem, "values.haptic.yaml"] {
            assert!(text.contains(part), "{policies}: no {part} in {text}");
        }
    }
    Ok(())
}

#[test]
#[ignore = "make test"]
fn a_route_is_closed_until_the_labels_of_its_namespace_are_known() -> Result<()> {
    let policy = json!({
        "name": "office", "mode": "enforced", "namespace_selector": { "matchLabels": { "internal": "true" } },
        "spec": { "allowList": ["192.0.2.0/24"] },
    });
    let site = Site::new(
        &values(&json!([policy])),
        &[ingress("shop/web", "/", "Prefix", &json!({}))],
    )?;
    assert_eq!(access(&site)?[0][0], "closed");

    site.write("namespace.yaml", &[namespace(&json!({ "internal": "true" }))])?;
    assert_eq!(access(&site)?, json!([["forward", ["192.0.2.0/24"]]]));

    site.write("namespace.yaml", &[namespace(&json!({}))])?;
    assert_eq!(access(&site)?, json!([["forward", null]]));
    Ok(())
}

#[test]
#[ignore = "make test"]
fn explain_names_the_origin_of_each_value() -> Result<()> {
    let mut values = values(&json!([
        { "name": "office", "mode": "enforced", "namespaces": ["sh*"], "spec": { "allowList": ["192.0.2.0/24"] } },
        { "name": "slow", "mode": "default", "spec": { "responseTimeout": "5m", "maxBodySize": "8m" } },
        { "name": "zipped", "mode": "default", "route_selector": { "matchLabels": { "text": "true" } }, "spec": { "compression": true } },
    ]));
    values["config"]["extraContext"]["default_annotations"] = json!({ "haptic.rs/cors": "true" });
    let mut web = ingress("shop/web", "/", "Prefix", &json!({ "haptic.rs/max-body-size": "1m" }));
    web["metadata"]["labels"] = json!({ "text": "true" });

    let output = Site::new(&values, &[web])?.run("explain", &["--host", "shop.example"])?;

    for (field, origin) in [
        ("allowList", "the platform policy office"),
        ("responseTimeout", "the platform policy slow"),
        ("compression", "the platform policy zipped"),
        ("cors", "the setting default_annotations"),
        ("maxBodySize", "an annotation of the Ingress"),
    ] {
        let line = output.out.lines().find(|line| line.contains(&format!(" {field}: ")));
        assert!(
            line.is_some_and(|line| line.contains(origin)),
            "{field}: {}{}",
            output.out,
            output.err
        );
    }
    Ok(())
}

#[test]
#[ignore = "make test"]
fn a_default_ca_that_does_not_apply_is_reported() -> Result<()> {
    let defaults = json!({ "default_annotations": { "haptic.rs/auth-ca-secret": "shop/ca" } });
    let web = ingress(
        "shop/web",
        "/",
        "Prefix",
        &json!({ "haptic.rs/auth-url": "https://login.example/" }),
    );

    let output = Site::new(&json!({ "config": { "extraContext": defaults } }), &[web])?.run("validate", &[])?;

    let text = output.out + &output.err;
    assert!(
        text.contains("auth-ca-secret") && text.contains("trusted_cas"),
        "{text}"
    );
    Ok(())
}

#[test]
#[ignore = "make test"]
fn the_page_on_many_teams_runs_as_printed() -> Result<()> {
    let page = root().join("docs/operations/many-teams.md");
    let directory = Directory::new()?;
    let shell = directory.shell("")?;

    // The fragment of values is no command.
    let text = fs::read_to_string(&page)?;
    let (start, rest) = text.split_once("```yaml").context("the page has no fragment")?;
    let (_, end) = rest.split_once("```").context("the fragment has no end")?;

    Guide::parse(&page, &format!("{start}{end}"))?.run(|guide| {
        let variables = shell.get_envs().filter_map(|(name, value)| Some((name, value?)));
        guide.current_dir(&directory.0).envs(variables);
    })
}
