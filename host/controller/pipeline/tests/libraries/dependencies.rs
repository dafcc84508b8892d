//! The findings about the Services that routes need besides their backends.

use haptic_model::{Finding, FindingCode, Severity};
use haptic_store::RawChange;

use super::*;

const INSTALLATION: &str = r"
- {apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: haptic}, spec: {controller: haptic.rs/ingress}}
- {apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: {name: haptic}, spec: {controllerName: haptic.rs/gateway}}
- apiVersion: gateway.networking.k8s.io/v1
  kind: Gateway
  metadata: {name: edge, namespace: shop}
  spec: {gatewayClassName: haptic, listeners: [{name: http, protocol: HTTP, port: 8000}]}
- {apiVersion: v1, kind: Service, metadata: {name: web, namespace: shop}, spec: {ports: [{port: 80}]}}
- {apiVersion: v1, kind: Service, metadata: {name: helper, namespace: shop}, spec: {selector: {app: helper}, ports: [{port: 80}]}}
- apiVersion: v1
  kind: Secret
  metadata: {name: client, namespace: shop}
  stringData: {client-secret: the-secret-of-the-client, session-secret: qZ7vR2mX9kLp4Tn8Wc3Yb6Hd1Jf5Gs0AeUo}
";
const URL: &str = "http://helper.shop.svc/check";
const PROVIDER: &str = "https://helper.shop.svc.cluster.local";

/// A configuration and its objects. `shop/helper` is the dependency, and has no EndpointSlice at first.
struct Cluster {
    renderer: Renderer,
    store: Store,
    memo: Memo,
}

impl Cluster {
    fn new(default_annotations: &Value, objects: &[Value]) -> Self {
        let libraries = ["ssl", "annotations", "ingress-nginx", "haproxy-ingress", "gateway"];
        let libraries = libraries.map(|name| json!({ "name": name, "bundled": true }));
        let fixture = Fixture(json!({ "libraryRefs": libraries })).context(json!({
            "default_annotations": default_annotations,
            "request_checks": { "allowed_urls": [PROVIDER, "https://helper.shop", "https://id.example"] },
            "firewall_agents": {
                "first": { "address": "helper.shop.svc.cluster.local:9000", "applications": ["shop"] },
                "second": { "address": "web.shop.svc.cluster.local:9000", "applications": ["shop"] },
            },
        }));
        let mut cluster = Self {
            renderer: fixture.renderer(),
            store: Store::new(fixture.candidate().resources().unwrap()),
            memo: Memo::default(),
        };
        cluster.apply(&serde_norway::from_str::<Vec<Value>>(INSTALLATION).unwrap());
        cluster.apply(objects);
        cluster
    }

    fn apply(&mut self, objects: &[Value]) {
        let changes: Vec<_> = objects.iter().map(|object| RawChange::Upsert(raw(object))).collect();
        self.store.sync(&changes);
    }

    /// Renders with an endpoint of `helper` for each of these values of `ready`.
    fn render_with_endpoints(&mut self, readiness: &[bool]) -> Rendered {
        let endpoints: Vec<_> = (1..)
            .zip(readiness)
            .map(|(number, ready)| json!({ "addresses": [format!("10.0.0.{number}")], "conditions": { "ready": ready } }))
            .collect();
        self.apply(&[json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
            "metadata": { "name": "helper-1", "namespace": "shop", "labels": { "kubernetes.io/service-name": "helper" } },
            "ports": [{ "port": 8080 }], "endpoints": endpoints,
        })]);
        self.render()
    }

    fn render(&mut self) -> Rendered {
        let inputs = Inputs {
            snapshot: self.store.snapshot(),
            quarantined: Quarantined::default(),
            haproxy: MinorVersion::new(3, 4),
        };
        self.renderer.render(&inputs, &mut self.memo).unwrap()
    }
}

fn ingress(name: &str, annotations: &Value) -> Value {
    let path = json!({ "path": "/", "pathType": "Prefix", "backend": { "service": { "name": "web", "port": { "number": 80 } } } });
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
        "metadata": { "name": name, "namespace": "shop", "annotations": annotations },
        "spec": { "ingressClassName": "haptic", "rules": [{ "host": format!("{name}.test"), "http": { "paths": [path] } }] },
    })
}

/// Returns a route whose second rule has the filters.
fn http_route(name: &str, filters: &Value) -> Value {
    let backends = json!([{ "name": "web", "port": 80 }]);
    let filtered = json!({ "matches": [{ "path": { "value": "/a" } }], "filters": filters, "backendRefs": backends });
    json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": { "name": name, "namespace": "shop" },
        "spec": {
            "parentRefs": [{ "name": "edge" }], "hostnames": [format!("{name}.test")],
            "rules": [{ "backendRefs": backends }, filtered],
        },
    })
}

fn policy(name: &str, spec: &Value) -> Value {
    json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": { "name": name, "namespace": "shop" }, "spec": spec })
}

fn policy_filter(name: &str) -> Value {
    json!({ "type": "ExtensionRef", "extensionRef": { "group": "haptic.rs", "kind": "RoutePolicy", "name": name } })
}

/// Returns the findings with this detail as `OBJECT FIELD`, and checks what all of them have in common.
fn outages(rendered: &Rendered, detail: &str, service: &str) -> Vec<String> {
    let describe = |finding: &Finding| {
        assert_eq!(finding.code, FindingCode::UnresolvedReference, "{finding}");
        assert_eq!(finding.severity, Severity::Warning, "{finding}");
        assert_eq!(finding.referenced("Service").unwrap().to_string(), service, "{finding}");
        let object = finding.object.as_ref().map_or("-".to_owned(), ToString::to_string);
        format!("{object} {}", finding.field.as_deref().unwrap_or("-"))
    };
    let findings = rendered.findings.iter().filter(|finding| finding.has_detail(detail));
    let mut described: Vec<_> = findings.map(describe).collect();
    described.sort();
    described
}

/// Checks that the findings come and go with the endpoints, and that no map entry changes with them.
fn assert_reported_while_down(cluster: &mut Cluster, expected: &[String]) {
    let up = cluster.render_with_endpoints(&[true, false]);
    assert_eq!(findings(&up), [] as [&str; 0]);

    let mut expected = expected.to_vec();
    expected.sort();
    for readiness in [&[false][..], &[]] {
        let down = cluster.render_with_endpoints(readiness);
        assert_eq!(outages(&down, "NoReadyEndpoints", "Service shop/helper"), expected);
        assert_eq!(down.findings.len(), expected.len(), "{:#?}", findings(&down));
        for (path, file) in up.files.iter().filter(|(path, _)| path.as_str() != "haproxy.cfg") {
            assert_eq!(down.files[path].digest, file.digest, "{path}");
        }
    }

    assert_eq!(findings(&cluster.render_with_endpoints(&[true])), [] as [&str; 0]);
}

#[test]
fn an_ingress_has_a_finding_at_each_annotation_whose_service_is_down() {
    let jwt = json!({ "haptic.rs/jwt-issuer": "https://id.example", "haptic.rs/jwt-audiences": "shop" });
    let oidc = json!({
        "haptic.rs/oidc-issuer": "https://id.example", "haptic.rs/oidc-client-id": "shop", "haptic.rs/oidc-secret": "client",
    });
    let none = json!({});
    let cases = [
        ("haptic.rs/auth-url", URL, &none),
        ("haptic.rs/auth-url", "http://helper/check", &none),
        (
            "haptic.rs/auth-url",
            "http://helper.shop.svc.cluster.local:80/check",
            &none,
        ),
        ("haptic.rs/auth-url", "http://pod-0.helper.shop.svc:8080/check", &none),
        ("nginx.ingress.kubernetes.io/auth-url", URL, &none),
        ("haproxy-ingress.github.io/auth-url", "svc://helper:80/check", &none),
        ("haptic.rs/mirror-url", URL, &none),
        ("haptic.rs/fallback-service", "helper:80", &none),
        ("haptic.rs/firewall", "shop", &none),
        ("haptic.rs/jwt-issuer", PROVIDER, &jwt),
        ("haptic.rs/jwt-jwks-url", "https://helper.shop/keys", &jwt),
        ("haptic.rs/oidc-issuer", PROVIDER, &oidc),
        ("haptic.rs/oidc-discovery-url", PROVIDER, &oidc),
    ];

    let mut objects = vec![ingress("public-provider", &jwt)];
    let mut expected = Vec::new();
    for (number, (key, value, others)) in cases.into_iter().enumerate() {
        let mut annotations = others.clone();
        annotations[key] = value.into();
        objects.push(ingress(&format!("case-{number}"), &annotations));
        expected.push(format!("Ingress shop/case-{number} metadata.annotations['{key}']"));
    }
    assert_reported_while_down(&mut Cluster::new(&none, &objects), &expected);
}

#[test]
fn filters_and_policies_give_findings_to_the_routes_that_use_them() {
    let backend = json!({ "name": "helper", "port": 80 });
    let auth = json!({ "type": "ExternalAuth", "externalAuth": { "protocol": "HTTP", "backendRef": backend } });
    let mirror = json!({ "type": "RequestMirror", "requestMirror": { "backendRef": backend } });
    let objects = [
        policy("login", &json!({ "authUrl": URL })),
        policy("firewall", &json!({ "firewall": "shop" })),
        http_route("auth", &json!([auth])),
        http_route("mirror", &json!([mirror])),
        http_route("login", &json!([policy_filter("login")])),
        http_route("firewall", &json!([policy_filter("firewall")])),
        http_route("plain", &json!([])),
        ingress("web", &json!({ "haptic.rs/route-policy": "login" })),
    ];
    let expected = [
        "HTTPRoute shop/auth spec.rules[1]",
        "HTTPRoute shop/firewall spec.rules[1]",
        "HTTPRoute shop/login spec.rules[1]",
        "HTTPRoute shop/mirror spec.rules[1]",
        "Ingress shop/web metadata.annotations['haptic.rs/auth-url']",
        "RoutePolicy shop/firewall spec.firewall",
        "RoutePolicy shop/login spec.authUrl",
    ];
    assert_reported_while_down(&mut Cluster::new(&json!({}), &objects), &expected.map(str::to_owned));
}

#[test]
fn a_route_needs_the_authentication_of_its_gateway_but_not_a_fallback_that_it_replaces() {
    let target = json!([{ "group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "edge" }]);
    let mut route = http_route("web", &json!([policy_filter("own")]));
    route["spec"]["rules"].as_array_mut().unwrap().remove(0);
    for (field, value, expected) in [
        (
            "authUrl",
            URL,
            &["HTTPRoute shop/web spec.rules[0]", "RoutePolicy shop/edge spec.authUrl"][..],
        ),
        (
            "fallbackService",
            "helper",
            &["RoutePolicy shop/edge spec.fallbackService"],
        ),
    ] {
        let external = json!({ "type": "ExternalName", "externalName": "errors.example", "ports": [{ "port": 80 }] });
        let objects = [
            json!({ "apiVersion": "v1", "kind": "Service", "metadata": { "name": "errors", "namespace": "shop" }, "spec": external }),
            policy("edge", &json!({ "targetRefs": target, field: value })),
            policy("own", &json!({ "fallbackService": "errors" })),
            route.clone(),
        ];
        let expected: Vec<_> = expected.iter().map(ToString::to_string).collect();
        assert_reported_while_down(&mut Cluster::new(&json!({}), &objects), &expected);
    }
}

#[test]
fn a_default_gives_a_finding_to_the_configuration_and_to_the_routes_that_it_covers() {
    let objects = [ingress("web", &json!({})), http_route("web", &json!([]))];
    let expected = ["- -", "HTTPRoute shop/web spec.rules[0]", "Ingress shop/web -"].map(str::to_owned);
    for defaults in [
        json!({ "haptic.rs/auth-url": URL }),
        json!({ "haptic.rs/firewall": "shop" }),
    ] {
        assert_reported_while_down(&mut Cluster::new(&defaults, &objects), &expected);
    }
}

#[test]
fn manifests_without_the_objects_that_a_cluster_adds_have_no_finding() {
    let objects = [
        ingress("auth", &json!({ "haptic.rs/auth-url": URL })),
        ingress(
            "pod",
            &json!({ "haptic.rs/auth-url": "http://pod-0.gone.shop.svc/check" }),
        ),
    ];
    let mut cluster = Cluster::new(&json!({}), &objects);
    assert_eq!(findings(&cluster.render()), [] as [&str; 0]);

    let metadata = json!({ "name": "kubernetes", "namespace": "default" });
    cluster.apply(&[json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {} })]);
    assert_eq!(
        outages(&cluster.render(), "NotFound", "Service shop/gone"),
        ["Ingress shop/pod metadata.annotations['haptic.rs/auth-url']"]
    );
}

#[test]
fn an_endpoint_change_renders_no_route_again() {
    let rendered_units = |users: u64| {
        let annotations = json!({ "haptic.rs/auth-url": URL });
        let objects: Vec<_> = (0..users)
            .map(|number| ingress(&format!("app-{number}"), &annotations))
            .collect();
        let mut cluster = Cluster::new(&json!({}), &objects);
        cluster.render_with_endpoints(&[true]);

        [&[true, true][..], &[false], &[false, false], &[true]].map(|readiness| {
            cluster.render_with_endpoints(readiness);
            cluster.memo.hits_and_misses().1
        })
    };

    let [scaled, down, still_down, recovered] = rendered_units(1);
    // Only the start of the outage costs a unit for each user, which reports its finding.
    assert_eq!(rendered_units(21), [scaled, down + 20, still_down, recovered]);
}
