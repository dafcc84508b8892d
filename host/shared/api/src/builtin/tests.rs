#![allow(clippy::unwrap_used, reason = "tests")]

use super::*;
use crate::yaml;

const INGRESS: &str = "apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: a, annotations: {check: 'true'}, creationTimestamp: null}
spec:
  rules:
    - host: a.example
      http:
        paths: [{path: /, pathType: Prefix, backend: {service: {name: a, port: {number: 80}}}}]
status: {loadBalancer: {}}
";

const SLICE: &str = "apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: a, creationTimestamp: 2026-01-31T12:00:00Z}
addressType: IPv4
endpoints: [{addresses: [192.0.2.1], conditions: {ready: true}}]
";

const SERVICE: &str = "apiVersion: v1
kind: Service
metadata: {name: a}
spec: {clusterIP: None, ipFamilies: [IPv4], ports: [{port: 80, targetPort: http}]}
";

const SECRET: &str = "apiVersion: v1\nkind: Secret\nmetadata: {name: a}\ndata: {key: \"aGVs\\nbG8=\"}\n";

const DEPLOYMENT: &str = "apiVersion: apps/v1
kind: Deployment
metadata: {name: a}
spec:
  selector: {matchLabels: {app: a}}
  template:
    spec:
      containers: [{name: a, resources: {limits: {cpu: 0.5, memory: 1Gi}}}]
      volumes: [{name: a, secret: {secretName: a, defaultMode: 0400}}, {name: b, emptyDir: {}}]
";

const ROUTE: &str = "apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: a, generation: 1}
spec:
  parentRefs: [{name: edge, sectionName: http}]
  hostnames: [a.example]
  rules:
    - backendRefs: [{name: a, port: 80}]
      filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]
status: {anything: 1}
";

const CUSTOM: &str = "apiVersion: example.com/v1\nkind: Service\nmetadata: {name: a, labels: {tier: a}}\nanything: 1\n";

fn violations(text: &str) -> Vec<Violation> {
    validate(&yaml::read(text).unwrap().remove(0).into_value())
}

fn edited(text: &str, from: &str, to: &str) -> Vec<Violation> {
    assert!(text.contains(from), "{from}");
    violations(&text.replace(from, to))
}

#[test]
fn accepts_manifests_that_the_api_server_accepts() {
    for text in [INGRESS, SLICE, SERVICE, SECRET, DEPLOYMENT, ROUTE, CUSTOM] {
        assert_eq!(violations(text), []);
    }
    assert_eq!(edited(SLICE, "endpoints: [", "endpoints: null #"), []);
}

#[test]
fn rejects_wrong_types_values_and_names_at_their_path() {
    const PATH: &str = "spec.rules[0].http.paths[0]";
    let cases = [
        (
            INGRESS,
            "'true'",
            "true",
            "metadata.annotations.check",
            "unquoted Boolean",
        ),
        (
            INGRESS,
            "80",
            "'80'",
            &format!("{PATH}.backend.service.port.number"),
            "quoted",
        ),
        (
            INGRESS,
            "80",
            "4294967296",
            &format!("{PATH}.backend.service.port.number"),
            "32-bit",
        ),
        (
            INGRESS,
            "{number: 80}",
            "80",
            &format!("{PATH}.backend.service.port"),
            "an object",
        ),
        (
            INGRESS,
            "{number: 80}",
            "{}",
            &format!("{PATH}.backend.service.port"),
            "either",
        ),
        (INGRESS, "Prefix", "prefix", &format!("{PATH}.pathType"), "one of Exact"),
        (
            INGRESS,
            "pathType: Prefix, ",
            "",
            &format!("{PATH}.pathType"),
            "required",
        ),
        (
            INGRESS,
            "{service:",
            "{serviceName: a, service:",
            &format!("{PATH}.backend.serviceName"),
            "service.name",
        ),
        (INGRESS, "host:", "hosts:", "spec.rules[0].hosts", "did you mean `host`"),
        (INGRESS, "host:", "domain:", "spec.rules[0].domain", "every host"),
        (
            INGRESS,
            "status:",
            "annotations: {}\nstatus:",
            "annotations",
            "belongs in `metadata`",
        ),
        (
            INGRESS,
            "      http:",
            "      tls: []\n      http:",
            "spec.rules[0].tls",
            "one level up",
        ),
        (INGRESS, "kind: Ingress", "kind: Ingres", "kind", "does not have"),
        (SLICE, "true", "'true'", "endpoints[0].conditions.ready", "quoted"),
        (SLICE, "addressType: IPv4\n", "", "addressType", "required"),
        (SLICE, "[192.0.2.1]", "192.0.2.1", "endpoints[0].addresses", "a list"),
        (SLICE, "T12:00:00Z", "", "metadata.creationTimestamp", "RFC 3339"),
        (SERVICE, "[IPv4]", "[ipv4]", "spec.ipFamilies[0]", "IPv6"),
        (
            SERVICE,
            "name: a",
            "name: a, namspace: b",
            "metadata.namspace",
            "`namespace`",
        ),
        (
            DEPLOYMENT,
            "0.5",
            "[1]",
            "spec.template.spec.containers[0].resources.limits.cpu",
            "a number or a string",
        ),
        (
            ROUTE,
            "hostnames",
            "hostname",
            "spec.hostname",
            "did you mean `hostnames`",
        ),
        (
            ROUTE,
            "filters",
            "filter",
            "spec.rules[0].filter",
            "did you mean `filters`",
        ),
        (
            ROUTE,
            "scheme",
            "schema",
            "spec.rules[0].filters[0].requestRedirect.schema",
            "`scheme`",
        ),
        (
            ROUTE,
            "status:",
            "annotations: {}\nstatus:",
            "annotations",
            "belongs in `metadata`",
        ),
        (
            ROUTE,
            "  rules:",
            "  matches: []\n  rules:",
            "spec.matches",
            "belongs in `rules`",
        ),
        (ROUTE, "HTTPRoute", "HttpRoute", "kind", "does not have"),
        (CUSTOM, "tier: a", "tier: 1", "metadata.labels.tier", "unquoted number"),
    ];
    for (text, from, to, path, expected) in cases {
        let found = edited(text, from, to);
        let [violation] = found.as_slice() else {
            panic!("{to}: {found:?}")
        };
        assert_eq!(
            (violation.severity, display_path(&violation.path).as_str()),
            (Severity::Error, path)
        );
        assert!(violation.message.contains(expected), "{violation:?}");
    }
}

#[test]
fn warns_about_unknown_field_that_may_be_newer() {
    for found in [
        edited(SERVICE, "clusterIP:", "drainPolicy: Slow, clusterIP:"),
        edited(INGRESS, "      http:", "      hosts: []\n      http:"),
        edited(ROUTE, "  rules:", "  drainPolicy: Slow\n  rules:"),
        edited(INGRESS, "loadBalancer", "loadBalancers"),
    ] {
        assert_eq!(
            found.iter().map(|violation| violation.severity).collect::<Vec<_>>(),
            [Severity::Warning]
        );
    }
}

#[test]
fn never_prints_secret_values() {
    for value in ["hunter2!", "271828", "[hunter2]"] {
        let found = format!("{:?}", edited(SECRET, "\"aGVs\\nbG8=\"", value));
        assert!(
            found.contains("data.key") && !found.contains("hunter2") && !found.contains("271828"),
            "{found}"
        );
    }
}
