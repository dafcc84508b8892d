//! The form of the converted objects, and what other tools read from them.

use anyhow::Result;
use serde_json::{Value, json};

use super::{convert, ingress, items, object, on_own_host, result_for, with_tls, written};

const ISSUER: (&str, &str) = ("cert-manager.io/cluster-issuer", "acme");

fn prefix(mut ingress: Value) -> Value {
    ingress["spec"]["rules"][0]["http"]["paths"][0]["pathType"] = json!("Prefix");
    ingress
}

fn kinds(result: &Value) -> Vec<&str> {
    items(&result["objects"])
        .filter_map(|object| object["kind"].as_str())
        .collect()
}

#[test]
#[ignore = "make test-proxy"]
fn a_plain_ingress_needs_no_policy_with_or_without_tls() -> Result<()> {
    let plain = prefix(ingress("web", "shop.example", "/app", &[]));
    for (ingress, expected) in [
        (plain.clone(), &["HTTPRoute"][..]),
        (with_tls(plain, "shop.example"), &["ListenerSet", "HTTPRoute"]),
    ] {
        let result = result_for("web", &[ingress], 0)?;
        assert_eq!(kinds(&result), expected);
        let rules = &written(&result, "HTTPRoute")["spec"]["rules"];
        let backend = json!({ "group": "", "kind": "Service", "name": "web", "port": 80, "weight": 1 });
        let matching = json!({ "path": { "type": "PathPrefix", "value": "/app" } });
        assert_eq!(*rules, json!([{ "matches": [matching], "backendRefs": [backend] }]));
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_certificate_that_is_not_issued_yet_does_not_keep_its_ingress() -> Result<()> {
    let objects = [
        with_tls(prefix(ingress("api", "shop.example", "/api", &[])), "shop.example"),
        with_tls(ingress("web", "shop.example", "/", &[ISSUER]), "shop.example"),
        // The input has Secrets, but not that of the certificate.
        object("Secret", "shop", "settings", "data", json!({})),
    ];
    assert!(kinds(&result_for("web", &objects, 0)?).contains(&"ListenerSet"));
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_manifest_without_a_namespace_gives_objects_without_one() -> Result<()> {
    let mut web = with_tls(on_own_host("web", &[("proxy-body-size", "2m")]), "web.example");
    web["metadata"].as_object_mut().expect("an object").remove("namespace");
    let output = convert(&[web], &["--output", "json"])?;
    let document: Value = serde_json::from_str(&output.out)?;
    let objects = &document["converted"][1]["objects"];
    assert_eq!(
        items(objects)
            .filter(|object| object["metadata"]["namespace"].is_null())
            .count(),
        3,
        "{objects:#}"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn snippets_keep_their_effect() -> Result<()> {
    let auth = ("auth-url", "http://auth.infra.svc.cluster.local/check");
    let identity = "auth_request_set $name $upstream_http_x_name;\nproxy_set_header X-User $name;\n";
    for (annotations, field) in [
        (
            &[("configuration-snippet", "add_header X-Frame-Options DENY always;")][..],
            "nginxLocationSnippet",
        ),
        (
            &[("configuration-snippet", "return 302 https://new.example/;")],
            "nginxLocationSnippet",
        ),
        (&[("configuration-snippet", identity), auth], "nginxLocationSnippet"),
        (
            &[("server-snippet", "location ^~ /metrics { deny all; }")],
            "nginxServerSnippet",
        ),
        (
            &[("auth-snippet", "proxy_set_header X-Method $request_method;"), auth],
            "nginxAuthSnippet",
        ),
    ] {
        let result = result_for("web", &[on_own_host("web", annotations)], 0)?;
        assert_eq!(
            written(&result, "RoutePolicy")["spec"][field],
            annotations[0].1,
            "{result:#}"
        );
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn prefer_standard_reports_the_differences_of_standard_fields() -> Result<()> {
    let options = [
        ("enable-cors", "true"),
        ("proxy-read-timeout", "300"),
        ("rewrite-target", "/$2"),
    ];
    let open = with_tls(
        ingress("open", "open.example", "/api(/|$)(.*)", &options),
        "open.example",
    );
    let output = convert(&[open], &["--prefer-standard", "--output", "json"])?;
    assert_eq!(output.code, 1, "{}", output.err);
    let document: Value = serde_json::from_str(&output.out)?;
    let result = &document["converted"][1];
    assert_eq!(kinds(result), ["ListenerSet", "HTTPRoute", "HTTPRoute"], "{result:#}");
    assert!(items(&result["differences"]).next().is_some(), "{result:#}");
    Ok(())
}
