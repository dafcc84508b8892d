//! The hooks and settings that reach every kind of frontend and backend, and a copy of the main template.

use anyhow::Result;
use haptic_e2e::{Curl, eventually, ingress, service};
use serde_json::{Value, json};

use super::site::{Site, gateway_object, http_route};
use crate::product::haptic;

const TCP_SERVICE: u16 = 9100;
const GATEWAY_HTTPS: u16 = 8091;
const GATEWAY_TCP: u16 = 8092;
const GATEWAY_TLS: u16 = 8093;

/// Declares one route to the Service `api`, and one to a backend with a server of its own.
const DECLARED_ROUTES: &str = r#"{% from "route-declarations" import declare_route, declare_backend %}
{% macro route(name) %}
  {% set targets = [{"backend": "shop_" ~ name}] %}
  {{ declare_route({"name": "shop/" ~ name, "hosts": [name ~ ".test"], "match": {"path": "/"}, "targets": targets}) }}
{% endmacro %}
{% if item.metadata.name == "api" %}
  {{ declare_backend("shop_declared", {"namespace": "shop", "name": "api", "port": 80}) }}
  {{ route("declared") }}
  {% call declare_backend("shop_fixed") %}{{ server("one", own.address, 9003) }}{% endcall %}
  {{ route("fixed") }}
{% endif %}
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test"]
async fn hooks_and_bind_options_reach_every_kind_of_listener_and_backend() -> Result<()> {
    let mut site = Site::open().await?;
    add_listeners(&site)?;
    let outsider = site.shop.address(98);
    let tcp_service = json!({ "port": TCP_SERVICE, "namespace": "shop", "service": "web", "service_port": 80 });
    let spec = json!({
        "extraContext": {
            "tls_passthrough": true,
            "tcp_services": { "web": tcp_service },
            "bind_options": { "tcp": "defer-accept", "tls": "ssl-max-ver TLSv1.2" },
            "own": { "address": site.shop.address(31) },
        },
        "templateSnippets": {
            "frontend-tcp/50-own": { "template": format!("tcp-request content reject if {{ src {outsider} }}\n") },
            "route-backend/50-own": { "template": "http-response set-header X-Service {{ backend.service or 'own' }}\n" },
            "units/70-own": { "template": "{{ render_each('declared-routes', resources.services.list()) }}" },
            "declared-routes": { "template": DECLARED_ROUTES },
        },
    });
    site.load(&spec).await?;

    check_tcp_frontends(&site, &outsider).await;
    check_bind_options(&site).await?;
    check_backends(&site).await;
    site.check_guards().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test"]
async fn a_copy_of_the_bundled_main_template_serves() -> Result<()> {
    let base: Value = serde_json::from_str(&haptic(&["library", "show", "base", "--output", "json"])?)?;
    let main = &base["spec"]["haproxyConfig"];
    assert!(main["template"].is_string(), "{base}");

    let mut site = Site::open().await?;
    site.load(&json!({ "haproxyConfig": main })).await?;
    assert!(
        site.send(&site.shop.curl_tls("shop.localhost", "/"))
            .await
            .served_by()
            .is_some()
    );
    site.check_guards().await
}

/// Adds a Gateway with a listener of each other protocol, and an Ingress that passes TLS through to that Gateway.
fn add_listeners(site: &Site) -> Result<()> {
    let tls = json!({ "mode": "Terminate", "certificateRefs": [{ "name": "shop-tls" }] });
    let listeners = json!([
        { "name": "https", "protocol": "HTTPS", "port": GATEWAY_HTTPS, "tls": tls },
        { "name": "tcp", "protocol": "TCP", "port": GATEWAY_TCP },
        { "name": "tls", "protocol": "TLS", "port": GATEWAY_TLS, "hostname": "shop.localhost", "tls": tls },
    ]);
    let route = |kind: &str, listener: &str| {
        let parent = json!({ "name": "streams", "sectionName": listener });
        let rule = json!({ "backendRefs": [{ "name": "web", "port": 80 }] });
        gateway_object(kind, listener, &json!({ "parentRefs": [parent], "rules": [rule] }))
    };

    let objects = [
        gateway_object(
            "Gateway",
            "streams",
            &json!({ "gatewayClassName": "haptic", "listeners": listeners }),
        ),
        route("TCPRoute", "tcp"),
        route("TLSRoute", "tls"),
        http_route("route", &[]),
        service("inner", site.port(GATEWAY_HTTPS), None),
        ingress(
            "through",
            "through.test",
            "/",
            &[("haptic.rs/tls-passthrough", "true")],
            "inner",
        ),
    ];
    site.shop.apply("listeners", &objects)
}

async fn check_tcp_frontends(site: &Site, outsider: &str) {
    for (request, status) in [
        (Curl::new(site.port(TCP_SERVICE), "http://any.test/"), 200),
        (Curl::new(site.port(GATEWAY_TCP), "http://any.test/"), 200),
        (
            Curl::new(site.port(GATEWAY_TLS), "https://shop.localhost/").arguments(&["--http1.1"]),
            200,
        ),
        // The Gateway behind it has no route for this host.
        (site.shop.curl_tls("through.test", "/"), 404),
    ] {
        request.until(status).await;
        let denied = request.source(outsider);
        eventually(&format!("the rejection of {denied:?}"), async || {
            denied.send().await.err()
        })
        .await;
    }
}

async fn check_bind_options(site: &Site) -> Result<()> {
    let config = site.haptic.config()?;
    let binds: Vec<_> = config
        .lines()
        .map(str::trim)
        .filter(|line| line.starts_with("bind "))
        .collect();
    for port in [
        site.shop.http().port(),
        site.shop.https().port(),
        TCP_SERVICE,
        GATEWAY_HTTPS,
        GATEWAY_TCP,
        GATEWAY_TLS,
    ] {
        let address = site.port(port).to_string();
        let has_option = binds
            .iter()
            .any(|line| line.contains(&address) && line.contains(" defer-accept"));
        assert!(has_option, "{address}: {binds:#?}");
    }

    for port in [site.shop.https().port(), GATEWAY_HTTPS, GATEWAY_TLS] {
        let request = Curl::new(site.port(port), "https://shop.localhost/").arguments(&["--http1.1"]);
        request.send().await?;
        assert!(
            request.arguments(&["--tlsv1.3"]).send().await.is_err(),
            "port {port} accepts TLS 1.3"
        );
    }
    Ok(())
}

async fn check_backends(site: &Site) {
    for (request, expected) in [
        (site.shop.curl("shop.localhost", "/"), "web"),
        (site.gateway("route.test", "/"), "web"),
        (site.shop.curl("declared.test", "/"), "api"),
        (site.shop.curl("fixed.test", "/"), "own"),
    ] {
        let response = site.send(&request).await;
        assert_eq!(
            (response.status, response.header("x-service")),
            (200, Some(expected)),
            "{request:?}"
        );
    }
}
