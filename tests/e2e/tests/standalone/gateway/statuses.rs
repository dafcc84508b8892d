//! The conditions of routes that haptic knows cannot serve some requests, and rules that it serves in part.

use anyhow::Result;
use haptic_e2e::{Haptic, builds};
use serde_json::json;

use super::{PORT, backends, curl, expect_condition, label, object, open, route};
use crate::misspellings::{findings, gateway_workspace};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn a_route_reports_what_it_does_not_serve() -> Result<()> {
    let listeners = json!([
        { "name": "http", "protocol": "HTTP", "port": PORT },
        { "name": "own", "protocol": "HTTP", "port": PORT, "hostname": "taken.test" },
        { "name": "tls", "protocol": "HTTPS", "port": PORT + 1, "tls": { "certificateRefs": [{ "name": "not-yet" }] } },
    ]);
    let shop = open(listeners).await?;
    let on = |listener: &str, name: &str, rule| {
        let mut route = route(name, json!([rule]));
        route["spec"]["parentRefs"][0]["sectionName"] = listener.into();
        route
    };
    let plain = || json!({ "backendRefs": backends("web-1") });
    let edits = json!({ "add": [{ "name": "Connection", "value": "keep-alive" }, { "name": "X-Kept", "value": "1" }] });
    let filters = json!([{ "type": "ResponseHeaderModifier", "responseHeaderModifier": edits }]);
    let validation =
        json!({ "hostname": "a.test", "caCertificateRefs": [{ "group": "", "kind": "ConfigMap", "name": "gone" }] });
    let targets = json!([{ "group": "", "kind": "Service", "name": "new-1" }]);
    shop.apply(
        "routes",
        &[
            on("http", "taken", plain()),
            on("tls", "pending", plain()),
            on(
                "http",
                "events",
                json!({ "filters": filters, "backendRefs": backends("web-1") }),
            ),
            on("http", "verified", json!({ "backendRefs": backends("new-1") })),
            object(
                "BackendTLSPolicy",
                "verified",
                json!({ "targetRefs": targets, "validation": validation }),
            ),
        ],
    )?;
    let haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    let condition = async |name: &str, expected| {
        expect_condition(&haptic, &format!("httproutes/shop/{name}"), "/parents/0", expected).await
    };

    assert_eq!(curl(&shop, "taken.test", "/").send().await?.status, 404);
    condition("taken", "Programmed=False/ListenerNotUsable").await;
    condition("pending", "Programmed=False/ListenerNotUsable").await;

    assert_eq!(curl(&shop, "verified.test", "/").send().await?.status, 503);
    condition("verified", "ResolvedRefs=False/NoValidCACertificate").await;

    let response = curl(&shop, "events.test", "/").send().await?;
    assert_eq!((response.status, response.header("x-kept")), (200, Some("1")));
    let partial = condition("events", "PartiallyInvalid=True/UnsupportedValue").await;
    assert!(
        partial["message"]
            .as_str()
            .is_some_and(|message| message.starts_with("Fall Back")),
        "{partial}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn an_http_route_and_an_older_grpc_route_share_a_host() -> Result<()> {
    let shop = open(super::http_listener()).await?;
    let labelled = |name: &str| {
        route(
            name,
            json!([{ "filters": [label(name)], "backendRefs": backends("web-1") }]),
        )
    };
    let grpc = |name: &str, host: &str| {
        let mut route = labelled(name);
        route["kind"] = "GRPCRoute".into();
        route["spec"]["hostnames"] = json!([host]);
        route["metadata"]["creationTimestamp"] = "2026-01-01T00:00:00Z".into();
        route
    };
    shop.apply(
        "routes",
        &[
            labelled("page"),
            grpc("calls", "page.test"),
            grpc("alone", "alone.test"),
        ],
    )?;
    let _haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    for (host, content_type, expected) in [
        ("page.test", "text/html", "page"),
        ("page.test", "application/grpc", "calls"),
        ("page.test", "application/grpc-web+proto", "calls"),
        ("alone.test", "application/json", "alone"),
    ] {
        let header = format!("Content-Type: {content_type}");
        let response = curl(&shop, host, "/a.B/C")
            .arguments(&["--header", &header])
            .send()
            .await?;
        assert_eq!(response.header("x-rule"), Some(expected), "{host} {content_type}");
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_route_is_reported_unless_a_route_with_its_login_takes_the_callback() -> Result<()> {
    for (targets, expected) in [
        (vec![("Gateway", "edge")], vec!["alone"]),
        (vec![("HTTPRoute", "app"), ("HTTPRoute", "callback")], vec![]),
        (vec![("HTTPRoute", "app")], vec!["app"]),
    ] {
        let issuer = "http://127.0.0.1:1";
        let workspace = gateway_workspace(json!({ "request_checks": { "allowed_urls": [issuer] } }))?;
        let target = |&(kind, name)| json!({ "group": "gateway.networking.k8s.io", "kind": kind, "name": name });
        let targets: Vec<_> = targets.iter().map(target).collect();
        let policy = json!({
            "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": { "name": "login" },
            "spec": { "targetRefs": targets, "oidcIssuer": issuer, "oidcClientId": "edge", "oidcSecret": "login" },
        });
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "login" },
            "stringData": { "client-secret": "x".repeat(32) },
        });
        workspace.write_manifest("policy.json", &policy.to_string())?;
        workspace.write_manifest("secret.json", &secret.to_string())?;
        for (name, host, path) in [
            ("alone", "a.test", "/app"),
            ("app", "b.test", "/app"),
            ("callback", "b.test", "/oauth2"),
        ] {
            let mut route = route(name, json!([{ "matches": [{ "path": { "value": path } }] }]));
            route["metadata"] = json!({ "name": name });
            route["spec"]["hostnames"] = json!([host]);
            workspace.write_manifest(&format!("{name}.json"), &route.to_string())?;
        }
        let (code, findings) = findings(&workspace)?;
        let warned = findings
            .iter()
            .filter(|finding| finding.contains("redirect path /oauth2/callback"));
        let routes: Vec<_> = warned
            .filter_map(|finding| finding.strip_prefix("warning ")?.split('.').next())
            .collect();
        assert_eq!((code, routes), (Some(0), expected), "{findings:#?}");
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_cookie_domain_without_a_host_of_the_route_gets_a_warning() -> Result<()> {
    let issuer = "http://127.0.0.1:1";
    let workspace = gateway_workspace(json!({ "request_checks": { "allowed_urls": [issuer] } }))?;
    let routes = [
        ("inside", "a.shop.test"),
        ("outside", "workshop.test"),
        ("wide", "*.test"),
    ];
    let targets =
        routes.map(|(name, _)| json!({ "group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": name }));
    let policy = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": { "name": "login" },
        "spec": {
            "targetRefs": targets, "oidcIssuer": issuer, "oidcClientId": "edge", "oidcSecret": "login",
            "oidcCookieDomain": "shop.test",
        },
    });
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "login" },
        "stringData": { "client-secret": "x".repeat(32) },
    });
    workspace.write_manifest("policy.json", &policy.to_string())?;
    workspace.write_manifest("secret.json", &secret.to_string())?;
    for (name, host) in routes {
        let mut route = route(name, json!([{}]));
        route["metadata"] = json!({ "name": name });
        route["spec"]["hostnames"] = json!([host]);
        workspace.write_manifest(&format!("{name}.json"), &route.to_string())?;
    }
    let (_, findings) = findings(&workspace)?;
    let warned: Vec<_> = findings
        .iter()
        .filter(|finding| finding.contains("cookie domain shop.test"))
        .collect();
    assert!(
        matches!(warned[..], [finding] if finding.starts_with("warning outside")),
        "{findings:#?}"
    );
    Ok(())
}
