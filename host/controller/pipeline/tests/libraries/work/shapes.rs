//! The inputs whose work is counted. Most functions return the objects of the tenant with one number.

use serde_json::{Value, json};

const GATEWAY_API: &str = "gateway.networking.k8s.io/v1";
const INSTALLATION: &str = r"
- {apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: haptic}, spec: {controller: haptic.rs/ingress}}
- {apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: {name: haptic}, spec: {controllerName: haptic.rs/gateway}}
- apiVersion: gateway.networking.k8s.io/v1
  kind: Gateway
  metadata: {name: edge, namespace: shop}
  spec:
    gatewayClassName: haptic
    allowedListeners: {namespaces: {from: All}}
    listeners: [{name: http, protocol: HTTP, port: 8000, allowedRoutes: {namespaces: {from: All}}}]
- {apiVersion: v1, kind: Service, metadata: {name: web, namespace: shop}, spec: {ports: [{port: 80}]}}
- {apiVersion: v1, kind: Service, metadata: {name: other, namespace: shop}, spec: {ports: [{port: 80}]}}
- apiVersion: discovery.k8s.io/v1
  kind: EndpointSlice
  metadata: {name: web, namespace: shop, labels: {kubernetes.io/service-name: web}}
  addressType: IPv4
  ports: [{port: 8080}]
  endpoints: [{addresses: [192.0.2.1]}]
- apiVersion: discovery.k8s.io/v1
  kind: EndpointSlice
  metadata: {name: other, namespace: shop, labels: {kubernetes.io/service-name: other}}
  addressType: IPv4
  ports: [{port: 8080}]
  endpoints: [{addresses: [192.0.2.1]}]
";

pub(super) fn installation() -> Vec<Value> {
    serde_norway::from_str(INSTALLATION).unwrap()
}

pub(super) fn plain_ingress(number: usize) -> Vec<Value> {
    vec![ingress("main", number, "/", "web")]
}

pub(super) fn canary(number: usize) -> Vec<Value> {
    let mut canary = ingress("canary", number, "/", "other");
    canary["metadata"]["annotations"] = json!({ "haptic.rs/canary": "true", "haptic.rs/canary-weight": "10" });
    vec![ingress("main", number, "/", "web"), canary]
}

/// Returns an Ingress with a client CA, whose host has its certificate in another Ingress.
pub(super) fn borrowed_certificate(number: usize) -> Vec<Value> {
    let mut lender = ingress("lender", number, "/", "web");
    lender["spec"]["tls"] = json!([tls(number)]);

    let mut borrower = ingress("borrower", number, "/admin", "web");
    borrower["metadata"]["annotations"] = json!({ "haptic.rs/client-ca-secret": name(number) });
    vec![secret(number), lender, borrower]
}

/// Returns an Ingress whose oauth2-proxy is the Service of a path in another Ingress.
pub(super) fn oauth_path(number: usize) -> Vec<Value> {
    let path = format!("/oauth2-{number:03}");
    let mut protected = ingress("protected", number, "/", "web");
    protected["metadata"]["annotations"] = json!({
        "haproxy-ingress.github.io/oauth": "oauth2_proxy",
        "haproxy-ingress.github.io/oauth-uri-prefix": path,
    });
    vec![ingress("proxy", number, &path, "other"), protected]
}

/// Returns a route in its own namespace, and the grant for its Service in `shop`.
pub(super) fn reference_grant(number: usize) -> Vec<Value> {
    let namespace = name(number);
    let grant = json!({
        "from": [{ "group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "namespace": namespace }],
        "to": [{ "group": "", "kind": "Service" }],
    });
    vec![
        object(GATEWAY_API, "ReferenceGrant", "shop", &namespace, &grant),
        route(&namespace, number, &gateway()),
    ]
}

/// Returns a Namespace with a route.
pub(super) fn team(number: usize) -> Vec<Value> {
    let mut objects = reference_grant(number);
    objects.push(namespace(&name(number), &json!({})));
    objects
}

pub(super) fn namespace(name: &str, labels: &Value) -> Value {
    json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name, "labels": labels } })
}

pub(super) fn listener_set(number: usize) -> Vec<Value> {
    let name = name(number);
    let listener = json!({
        "name": "https", "protocol": "HTTPS", "port": 9443, "hostname": host(number),
        "tls": { "certificateRefs": [{ "name": name }] },
    });
    let spec = json!({ "parentRef": gateway(), "listeners": [listener] });
    vec![
        secret(number),
        object(GATEWAY_API, "ListenerSet", "shop", &name, &spec),
        route("shop", number, &json!({ "kind": "ListenerSet", "name": name })),
    ]
}

pub(super) fn http_route(number: usize) -> Vec<Value> {
    vec![route("shop", number, &gateway())]
}

/// Returns one annotated Ingress with this many hosts, and a Secret for each.
pub(super) fn ingress_with_certificates(hosts: usize) -> Vec<Value> {
    let mut ingress = ingress("shops", 0, "/", "web");
    ingress["metadata"]["annotations"] = json!({ "haptic.rs/cors": "true" });
    ingress["spec"]["rules"] = (0..hosts).map(|number| rule(number, "/", "web")).collect();
    ingress["spec"]["tls"] = (0..hosts).map(tls).collect();

    let secrets = (0..hosts).map(secret);
    secrets.chain([ingress]).collect()
}

/// Returns a Secret with a new certificate, which is also its CA.
pub(super) fn secret(number: usize) -> Value {
    let pair = rcgen::generate_simple_self_signed([host(number)]).unwrap();
    json!({
        "apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls",
        "metadata": { "name": name(number), "namespace": "shop" },
        "stringData": { "tls.crt": pair.cert.pem(), "tls.key": pair.signing_key.serialize_pem(), "ca.crt": pair.cert.pem() },
    })
}

fn ingress(role: &str, number: usize, path: &str, service: &str) -> Value {
    let name = format!("{role}-{number:03}");
    let spec = json!({ "ingressClassName": "haptic", "rules": [rule(number, path, service)] });
    object("networking.k8s.io/v1", "Ingress", "shop", &name, &spec)
}

fn rule(number: usize, path: &str, service: &str) -> Value {
    let backend = json!({ "service": { "name": service, "port": { "number": 80 } } });
    json!({ "host": host(number), "http": { "paths": [{ "path": path, "pathType": "Prefix", "backend": backend }] } })
}

fn tls(number: usize) -> Value {
    json!({ "hosts": [host(number)], "secretName": name(number) })
}

fn route(namespace: &str, number: usize, parent: &Value) -> Value {
    let rule = json!({ "backendRefs": [{ "name": "web", "namespace": "shop", "port": 80 }] });
    let spec = json!({ "parentRefs": [parent], "hostnames": [host(number)], "rules": [rule] });
    object(GATEWAY_API, "HTTPRoute", namespace, &name(number), &spec)
}

fn gateway() -> Value {
    json!({ "name": "edge", "namespace": "shop" })
}

fn object(version: &str, kind: &str, namespace: &str, name: &str, spec: &Value) -> Value {
    json!({ "apiVersion": version, "kind": kind, "metadata": { "name": name, "namespace": namespace }, "spec": spec })
}

fn name(number: usize) -> String {
    format!("tenant-{number:03}")
}

fn host(number: usize) -> String {
    format!("tenant-{number:03}.test")
}
