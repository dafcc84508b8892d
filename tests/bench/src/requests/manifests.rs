//! Writes haptic's configuration, with all bundled libraries, and a route of each kind.

use std::{
    fs,
    net::{Ipv4Addr, SocketAddr},
};

use anyhow::{Context as _, Result, ensure};
use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use haptic_e2e::{helm::chart, ingress, request_plugin::RequestPlugin, service};
use serde_json::{Value, json};

use super::{
    kinds::{API_KEY, DOMAIN, JWT_ISSUER, JWT_KEY, Kind, LOCATION, NETWORKS, ORIGIN, PLUGIN_PROBE, password_file},
    variants::{TRUSTED_NETWORK, Variant},
};

pub(super) const PORTS: [u16; 2] = [8080, 8443];
/// A Gateway has its own ports, as with the chart.
pub(super) const GATEWAY_PORTS: [u16; 2] = [9080, 9443];
const LIBRARIES: &str = "base ssl ingress tcp routing route-policies route-access route-rules annotation-routes \
    annotations ingress-nginx haproxytech haproxy-ingress gateway-listeners gateway-routes gateway metrics";
/// The libraries that only provide macros for an operator's own configuration.
const UNUSED_LIBRARIES: [&str; 1] = ["service-servers"];

/// The servers behind every proxy.
pub(super) struct Backends {
    pub(super) web: SocketAddr,
    pub(super) canary: SocketAddr,
    pub(super) auth: SocketAddr,
    pub(super) transfers: SocketAddr,
    /// HTTP/1.1 over TLS.
    pub(super) tls: SocketAddr,
    /// HTTP/2 over TLS.
    pub(super) grpc: SocketAddr,
}

/// Returns two ordinary snippets of an operator, which deny crawlers and a closed host.
pub(super) fn hook_rules() -> Value {
    json!({
        "frontend/40-crawlers": { "template": "http-request deny if { req.fhdr(user-agent) -m sub -i examplebot }\n" },
        "routed/25-maintenance": { "template": "http-request deny if { var(txn.host) -m str closed.test }\n" },
    })
}

pub(super) fn config(address: Ipv4Addr, snippets: &Value, variant: Variant) -> Result<String> {
    let references: Vec<_> = LIBRARIES
        .split(' ')
        .map(|name| json!({ "name": name, "bundled": true }))
        .collect();
    let files = fs::read_dir(chart("libraries"))
        .context("listing charts/libraries")?
        .count();
    let known = references.len() + UNUSED_LIBRARIES.len();
    ensure!(files == known, "charts/libraries has a new file: add it to LIBRARIES");
    let trusted_proxies = if variant == Variant::Proxied {
        vec![TRUSTED_NETWORK]
    } else {
        Vec::new()
    };
    let spec = json!({
        "libraryRefs": references, "plugins": [{ "name": "guest" }], "templateSnippets": snippets,
        "extraContext": {
            "bind_address": address, "http_port": PORTS[0], "https_port": PORTS[1], "threads": 1,
            "default_certificate": { "namespace": "shop", "name": "tls" }, "access_log": { "enabled": true },
            "trusted_proxies": trusted_proxies,
        },
    });
    let config = object("haptic.rs/v1alpha1", "HAProxyTemplateConfig", "bench", spec);
    let guest = RequestPlugin::new("guest")?.request(&json!({ "grants": { "responses": true } }));
    let plugin = object("haptic.rs/v1alpha1", "HAProxyPlugin", "guest", guest.spec);
    Ok(format!("{config}---\n{plugin}"))
}

/// Returns the routes of all kinds, and `further` plain Ingresses.
pub(super) fn routes(backends: &Backends, [certificate, key]: [&str; 2], further: usize) -> Result<String> {
    let keys = json!({ "keys": [{ "kty": "oct", "k": BASE64_URL_SAFE_NO_PAD.encode(JWT_KEY) }] });
    let class = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "metadata": { "name": "haptic" },
        "spec": { "controller": "haptic.rs/ingress" },
    });
    let mut objects = vec![
        format!("{class}\n"),
        secret(
            "tls",
            "kubernetes.io/tls",
            json!({ "tls.crt": certificate, "tls.key": key }),
        ),
        secret(
            "keys",
            "Opaque",
            json!({ "jwks.json": keys.to_string(), "auth": password_file() }),
        ),
        secret("consumers", "Opaque", json!({ "ann": API_KEY })),
        service("web", backends.web, None),
        service("canary", backends.canary, None),
        service("auth", backends.auth, None),
        service("transfers", backends.transfers, None),
        service("tls", backends.tls, None),
        service("grpc", backends.grpc, None),
    ];
    objects.extend(gateway());
    for kind in Kind::ALL
        .into_iter()
        .filter(|kind| *kind != Kind::HttpRoute && kind.route() == *kind)
    {
        let backend = match kind {
            Kind::Download => "transfers",
            Kind::TlsPost => "tls",
            Kind::Grpc => "grpc",
            _ => "web",
        };
        let mut route: Value = serde_json::from_str(&ingress(kind.name(), &kind.host(), "/", &[], backend))?;
        route["metadata"]["annotations"] = annotations(kind);
        // A route with a credential would redirect the requests over HTTP/1.1 to HTTPS.
        if matches!(
            kind,
            Kind::AuthUrl | Kind::AuthCache | Kind::Password | Kind::ApiKey | Kind::Jwt
        ) {
            route["metadata"]["annotations"]["haptic.rs/https-redirect"] = "false".into();
        }
        if kind == Kind::Rewrite {
            let path = &mut route["spec"]["rules"][0]["http"]["paths"][0];
            path["path"] = "/app(/|$)(.*)".into();
            path["pathType"] = "ImplementationSpecific".into();
        }
        objects.push(format!("{route}\n"));
    }
    let canary = [
        ("nginx.ingress.kubernetes.io/canary", "true"),
        ("nginx.ingress.kubernetes.io/canary-weight", "50"),
    ];
    objects.push(ingress("canary", &Kind::Weights.host(), "/", &canary, "canary"));
    for name in (0..further).map(|number| format!("app-{number}")) {
        objects.extend([
            ingress(&name, &format!("{name}.{DOMAIN}"), "/", &[], &name),
            service(&name, backends.web, None),
        ]);
    }
    Ok(objects.join("---\n"))
}

/// Uses the keys of ingress-nginx where they exist, so that the route has the same defaults as a plain one.
fn annotations(kind: Kind) -> Value {
    match kind {
        Kind::Plain | Kind::HttpRoute | Kind::Weights | Kind::Post | Kind::Handshake => json!({}),
        Kind::Download | Kind::Upload => json!({ "nginx.ingress.kubernetes.io/proxy-body-size": "0" }),
        Kind::TlsPost => json!({ "nginx.ingress.kubernetes.io/backend-protocol": "HTTPS" }),
        Kind::Grpc => json!({ "nginx.ingress.kubernetes.io/backend-protocol": "GRPCS" }),
        Kind::AddressList => json!({ "nginx.ingress.kubernetes.io/whitelist-source-range": NETWORKS.join(",") }),
        Kind::Rewrite => json!({
            "nginx.ingress.kubernetes.io/use-regex": "true", "nginx.ingress.kubernetes.io/rewrite-target": "/$2",
        }),
        Kind::Redirect => json!({ "nginx.ingress.kubernetes.io/temporal-redirect": LOCATION }),
        Kind::Cors => json!({
            "nginx.ingress.kubernetes.io/enable-cors": "true", "nginx.ingress.kubernetes.io/cors-allow-origin": ORIGIN,
        }),
        Kind::AuthUrl => json!({ "nginx.ingress.kubernetes.io/auth-url": "http://auth.shop.svc/" }),
        Kind::AuthCache => json!({
            "nginx.ingress.kubernetes.io/auth-url": "http://auth.shop.svc/",
            "nginx.ingress.kubernetes.io/auth-cache-key": "$http_authorization",
        }),
        Kind::Password => json!({
            "nginx.ingress.kubernetes.io/auth-type": "basic", "nginx.ingress.kubernetes.io/auth-secret": "keys",
        }),
        Kind::ApiKey => json!({ "haptic.rs/api-key-secret": "consumers" }),
        Kind::Jwt => json!({
            "haptic.rs/jwt-issuer": JWT_ISSUER, "haptic.rs/jwt-audiences": "shop", "haptic.rs/jwt-algorithms": "HS256",
            "haptic.rs/jwt-jwks-secret": "keys", "haptic.rs/jwt-claim-headers": "X-User: sub",
        }),
        Kind::BothPhases => {
            let settings = json!({ "when": PLUGIN_PROBE, "on_response": { "when": PLUGIN_PROBE } });
            json!({ "haptic.rs/plugins": json!([{ "name": "guest", "settings": settings }]).to_string() })
        }
        Kind::Plugin => {
            let plugins = json!([{ "name": "guest", "settings": { "when": PLUGIN_PROBE, "count": true } }]);
            json!({ "haptic.rs/plugins": plugins.to_string() })
        }
    }
}

fn gateway() -> [String; 3] {
    let version = "gateway.networking.k8s.io/v1";
    let class = json!({
        "apiVersion": version, "kind": "GatewayClass", "metadata": { "name": "haptic" },
        "spec": { "controllerName": "haptic.rs/gateway" },
    });
    let listeners = json!([
        { "name": "http", "protocol": "HTTP", "port": GATEWAY_PORTS[0] },
        { "name": "https", "protocol": "HTTPS", "port": GATEWAY_PORTS[1], "tls": { "certificateRefs": [{ "name": "tls" }] } },
    ]);
    let route = json!({
        "parentRefs": [{ "name": "edge" }], "hostnames": [Kind::HttpRoute.host()],
        "rules": [{ "backendRefs": [{ "name": "web", "port": 80 }] }],
    });
    [
        format!("{class}\n"),
        object(
            version,
            "Gateway",
            "edge",
            json!({ "gatewayClassName": "haptic", "listeners": listeners }),
        ),
        object(version, "HTTPRoute", Kind::HttpRoute.name(), route),
    ]
}

fn object(version: &str, kind: &str, name: &str, spec: Value) -> String {
    let metadata = json!({ "name": name, "namespace": "shop" });
    format!(
        "{}\n",
        json!({ "apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec })
    )
}

fn secret(name: &str, kind: &str, data: Value) -> String {
    let metadata = json!({ "name": name, "namespace": "shop" });
    format!(
        "{}\n",
        json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": kind, "stringData": data })
    )
}
