//! `haptic migrate convert`. `annotations::cases_pass_after_conversion` sends requests through its output.

mod moves;
mod orders;
mod output;

use std::{fs, path::Path, process::Command};

use anyhow::{Context as _, Result};
use haptic_e2e::{CommandOutput, artifacts, binary, modules};
use serde::Deserialize as _;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::{ingress, items, object, on_own_host, service};

fn run(path: &Path, arguments: &[&str]) -> Result<CommandOutput> {
    CommandOutput::capture(
        Command::new(binary())
            .args(["migrate", "convert"])
            .arg(path)
            .args(arguments)
            .env("PATH", ""),
    )
}

fn convert(objects: &[Value], arguments: &[&str]) -> Result<CommandOutput> {
    let file = tempfile::Builder::new().suffix(".json").tempfile()?;
    fs::write(
        &file,
        json!({ "apiVersion": "v1", "kind": "List", "items": objects }).to_string(),
    )?;
    run(file.path(), arguments)
}

/// Returns the result for the Ingress with this name in `shop`, after checking the exit code.
fn result_for(name: &str, objects: &[Value], code: i32) -> Result<Value> {
    let output = convert(objects, &["--output", "json"])?;
    assert_eq!(output.code, code, "{}{}", output.out, output.err);
    let document: Value = serde_json::from_str(&output.out)?;
    let mut all = document["converted"].as_array().context("nothing is converted")?.iter();
    all.find(|converted| converted["source"] == format!("Ingress shop/{name}"))
        .cloned()
        .context("the Ingress is missing")
}

/// Returns an object of haptic's configuration.
fn own(kind: &str, name: &str, spec: Value) -> Value {
    let metadata = json!({ "name": name, "namespace": "haptic" });
    json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec })
}

fn is_kept(result: &Value) -> bool {
    result["kept"] == true && result["objects"] == json!([])
}

/// Returns the object of this kind that an Ingress has become.
fn written<'a>(result: &'a Value, kind: &str) -> &'a Value {
    items(&result["objects"])
        .find(|object| object["kind"] == kind)
        .unwrap_or(&Value::Null)
}

fn with_tls(mut ingress: Value, host: &str) -> Value {
    ingress["spec"]["tls"] = json!([{ "hosts": [host], "secretName": "tls" }]);
    ingress
}

#[test]
#[ignore = "make test-proxy"]
fn the_examples_give_their_expected_output() -> Result<()> {
    for (name, code) in [("ingresses", 0), ("remarks", 1), ("envoy-gateway", 1)] {
        let directory = crate::product::root().join("tests/cases/convert");
        let output = run(&directory.join(format!("{name}.yaml")), &[])?;
        assert_eq!(output.code, code, "{name}: {}{}", output.out, output.err);
        artifacts::expect(&directory.join(format!("{name}.converted.yaml")), &output.out)?;
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_selector_with_expressions_leaves_out_the_exempt_routes() -> Result<()> {
    let route = |name: &str, labels: Value| {
        let metadata = json!({ "name": name, "namespace": "shop", "labels": labels });
        json!({ "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": metadata, "spec": {} })
    };
    let selector = json!({
        "kind": "HTTPRoute", "matchLabels": { "app": "shop" },
        "matchExpressions": [{ "key": "public", "operator": "DoesNotExist" }],
    });
    let login =
        json!({ "http": { "backendRefs": [{ "name": "porter", "port": 9000 }] }, "headersToExtAuth": ["Cookie"] });
    let policy = json!({
        "apiVersion": "gateway.envoyproxy.io/v1alpha1", "kind": "SecurityPolicy",
        "metadata": { "name": "login", "namespace": "shop" },
        "spec": { "targetSelectors": [selector], "extAuth": login },
    });
    let objects = [
        route("admin", json!({ "app": "shop" })),
        route("api", json!({ "app": "shop", "public": "true" })),
        policy,
    ];

    let output = convert(&objects, &["--output", "json"])?;

    assert_eq!(output.code, 0, "{}{}", output.out, output.err);
    let document: Value = serde_json::from_str(&output.out)?;
    let spec = &written(&document["converted"][0], "RoutePolicy")["spec"];
    assert_eq!(super::column(&spec["targetRefs"], "name"), "admin");
    assert_eq!(spec["authSentHeaders"], json!(["Cookie"]));
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn the_order_of_the_input_does_not_matter() -> Result<()> {
    let directory = crate::product::root().join("tests/cases/convert");
    let text = fs::read_to_string(directory.join("ingresses.yaml"))?;
    let mut objects = serde_norway::Deserializer::from_str(&text)
        .map(Value::deserialize)
        .collect::<Result<Vec<_>, _>>()?;
    objects.reverse();
    assert_eq!(
        convert(&objects, &[])?.out,
        fs::read_to_string(directory.join("ingresses.converted.yaml"))?
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn the_older_of_two_ingresses_keeps_a_path_whatever_their_names() -> Result<()> {
    let mut objects = [
        ingress("a-open", "shop.example", "/admin", &[]),
        ingress(
            "z-protected",
            "shop.example",
            "/admin",
            &[("allowlist-source-range", "10.0.0.0/8")],
        ),
    ];
    objects[0]["metadata"]["creationTimestamp"] = json!("2026-02-01T00:00:00Z");
    objects[1]["metadata"]["creationTimestamp"] = json!("2026-01-01T00:00:00Z");
    assert!(is_kept(&result_for("z-protected", &objects, 1)?));
    let ordered: Value = serde_json::from_str(&convert(&objects, &["--ordered", "--output", "json"])?.out)?;
    let counts: Vec<_> = items(&ordered["converted"])
        .skip(1)
        .map(|converted| items(&converted["objects"]).count())
        .collect();
    assert_eq!(counts, [0, 2], "{ordered:#}");
    Ok(())
}

/// The newer Ingress is closed, because the host has another CA. Only the comparison of the decisions shows that.
#[test]
#[ignore = "make test-proxy"]
fn the_check_keeps_an_ingress_whose_route_admits_a_denied_request() -> Result<()> {
    let mut older = ingress("older", "shop.example", "/a", &[("auth-tls-secret", "team/ca")]);
    older["metadata"]["namespace"] = json!("team");
    older["metadata"]["creationTimestamp"] = json!("2026-01-01T00:00:00Z");
    let mut objects = [
        older,
        ingress("newer", "shop.example", "/b", &[("auth-tls-secret", "shop/ca")]),
    ];
    objects[1]["metadata"]["creationTimestamp"] = json!("2026-02-01T00:00:00Z");
    for object in &mut objects {
        object["spec"]["tls"] = json!([{ "hosts": ["shop.example"], "secretName": "tls" }]);
    }
    let result = result_for("newer", &objects, 1)?;
    assert!(
        is_kept(&result) && result["unconverted"].to_string().contains("would admit"),
        "{result:#}"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_closed_ingress_stays_closed_and_names_its_cause() -> Result<()> {
    let protected = on_own_host("web", &[("auth-type", "basic"), ("auth-secret", "empty")]);
    let result = result_for(
        "web",
        &[protected, object("Secret", "shop", "empty", "data", json!({}))],
        1,
    )?;
    assert!(
        is_kept(&result) && result["unconverted"].to_string().contains("Secret shop/empty"),
        "{result:#}"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn an_access_key_on_the_class_or_the_namespace_keeps_the_ingress() -> Result<()> {
    let listed = json!({ "haptic.rs/allow-list": "192.0.2.1" });
    let class = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass",
        "metadata": { "name": "nginx", "annotations": listed }, "spec": { "controller": "haptic.rs/ingress" },
    });
    let namespace =
        json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "shop", "annotations": listed } });

    // The class closes the Ingress but not its route. The Namespace closes the route, even of an Ingress with a copy of the key.
    for (enclosing, annotations) in [
        (&class, &[][..]),
        (&namespace, &[]),
        (&namespace, &[("haptic.rs/allow-list", "192.0.2.1")]),
    ] {
        let objects = [
            on_own_host("web", annotations),
            service("shop", "web"),
            enclosing.clone(),
        ];
        let result = result_for("web", &objects, 1)?;
        assert!(is_kept(&result), "{enclosing}: {result:#}");
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_plugin_that_cannot_be_loaded_keeps_only_its_ingresses() -> Result<()> {
    let libraries = ["base", "ssl", "ingress", "annotations"].map(|name| json!({ "name": name, "bundled": true }));
    let config = json!({
        "libraryRefs": libraries,
        "plugins": [{ "name": "lint" }, { "name": "handler" }],
        "validators": [{ "plugin": "lint", "files": ["*.map"] }],
    });
    let in_cluster = json!({ "configMap": { "name": "lint", "key": "plugin.wasm" } });
    let sha256 = "0".repeat(64);
    let unreachable = json!({ "http": { "url": "http://127.0.0.1:1/plugin.wasm" } });
    let mut objects = [
        on_own_host("plain", &[]),
        on_own_host("handled", &[("haptic.rs/plugins", "[{name: handler}]")]),
        own("HAProxyTemplateConfig", "haptic", config),
        own(
            "HAProxyPlugin",
            "lint",
            json!({ "module": in_cluster, "sha256": sha256 }),
        ),
        own(
            "HAProxyPlugin",
            "handler",
            json!({ "module": unreachable, "sha256": sha256, "request": {} }),
        ),
    ];
    for ingress in &mut objects[..2] {
        ingress["spec"]["ingressClassName"] = json!("haptic");
    }
    assert!(is_kept(&result_for("handled", &objects, 1)?));
    objects.swap(0, 1);
    let output = convert(&objects[1..], &[])?;
    assert!(output.code == 0 && output.out.contains("kind: HTTPRoute"), "{output:?}");
    assert!(
        ["`lint`", "`handler`"].iter().all(|name| output.out.contains(name)),
        "{}",
        output.out
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_validator_that_fails_during_a_call_is_named() -> Result<()> {
    let path = modules::guest("fault");
    let sha256 = hex::encode(Sha256::digest(fs::read(&path)?));
    let plugin = json!({
        "module": { "file": { "path": path } }, "sha256": sha256,
        "config": { "on_call": "panic" }, "limits": { "timeout": "5s" },
    });
    let config = json!({
        "libraryRefs": [{ "name": "annotations", "bundled": true }],
        "plugins": [{ "name": "lint" }],
        "validators": [{ "plugin": "lint", "files": ["maps/path-prefix.map"] }],
    });
    let mut objects = [
        on_own_host("plain", &[]),
        own("HAProxyTemplateConfig", "haptic", config),
        own("HAProxyPlugin", "lint", plugin),
    ];
    objects[0]["spec"]["ingressClassName"] = json!("haptic");
    let output = convert(&objects, &[])?;
    assert!(output.code == 0 && output.out.contains("kind: HTTPRoute"), "{output:?}");
    let notes = output
        .out
        .lines()
        .filter(|line| line.contains("`lint`") && line.contains("path-prefix.map"));
    assert_eq!(notes.count(), 1, "{}", output.out);
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_named_port_needs_its_service() -> Result<()> {
    let mut named = on_own_host("web", &[]);
    let mut web = service("shop", "web");
    named["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"]["port"] = json!({ "name": "http" });
    web["spec"]["ports"] = json!([{ "name": "http", "port": 8080 }]);
    assert!(is_kept(&result_for("web", std::slice::from_ref(&named), 1)?));
    let result = result_for("web", &[named, web], 0)?;
    assert_eq!(
        written(&result, "HTTPRoute")["spec"]["rules"][0]["backendRefs"][0]["port"],
        8080
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_value_cannot_end_its_comment() -> Result<()> {
    let output = convert(
        &[on_own_host("web", &[("limit-rps", "x\n---\nkind: Injected\u{1b}[2J")])],
        &[],
    )?;
    assert_eq!(output.code, 1, "{}", output.err);
    let mentions: Vec<_> = output.out.lines().filter(|line| line.contains("Injected")).collect();
    assert!(
        !mentions.is_empty()
            && mentions
                .iter()
                .all(|line| line.starts_with('#') && !line.contains('\u{1b}')),
        "{}",
        output.out
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn an_invalid_file_gives_no_output() -> Result<()> {
    let directory = tempfile::tempdir()?;
    fs::write(directory.path().join("open.json"), on_own_host("web", &[]).to_string())?;
    fs::write(directory.path().join("protected.yaml"), "kind: [Ingress")?;
    let output = run(directory.path(), &[])?;
    assert_eq!((output.code, &*output.out), (2, ""), "{}", output.err);
    assert!(output.err.contains("protected.yaml"), "{}", output.err);
    Ok(())
}
