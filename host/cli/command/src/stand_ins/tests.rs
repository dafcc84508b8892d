#![allow(clippy::unwrap_used, reason = "tests")]

use std::fs;

use haptic_config::BundledLibrary;
use haptic_store::DirectorySource;
use tempfile::TempDir;

use super::*;

const ROUTES: &str = "
{apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: {name: haptic}, spec: {controllerName: a.test/b}}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: edge, namespace: infra},
 spec: {gatewayClassName: haptic, listeners: [{name: http, protocol: HTTP, port: 80}]}}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: web, namespace: shop},
 spec: {parentRefs: [{name: edge, namespace: infra}], rules: [{backendRefs: [{name: app, port: 80}]}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: app, namespace: shop}, spec: {ports: [{port: 80}]}}
";

const ROUTE_POLICY: &str = "apiVersion: haptic.rs/v1alpha1
kind: RoutePolicy
metadata:
  name: office
  namespace: shop
spec:
  targetRefs:
  - group: gateway.networking.k8s.io
    kind: HTTPRoute
    name: web
  allowList: [192.0.2.0/24]
";

const TLS_POLICY: &str = "apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {name: app, namespace: shop}
spec:
  targetRefs: [{group: '', kind: Service, name: app}]
  validation: {hostname: app.test, wellKnownCACertificates: System}
";

const CLOSED_ROUTE: [&str; 1] = ["RoutePolicy HTTPRoute shop/web"];

struct Manifests {
    directory: TempDir,
    source: DirectorySource,
    stand_ins: StandIns,
}

impl Manifests {
    fn new(settings: &Value) -> Self {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("routes.yaml"), ROUTES).unwrap();
        let libraries = ["ingress", "gateway"].map(|name| BundledLibrary::find(name).unwrap().spec());
        let watched = libraries.iter().flat_map(|library| &library.watched_resources);
        let resources: Vec<_> = watched
            .map(|(name, spec)| WatchedResource::new(name, spec, &[]).unwrap())
            .collect();
        let source = DirectorySource::open([directory.path()]).unwrap();
        Self {
            directory,
            source,
            stand_ins: StandIns::new(&resources, settings),
        }
    }

    /// Replaces the policy's file, and returns the kind and the target of each stand-in.
    fn closed_by(&mut self, policy: &str) -> Vec<String> {
        let staged = self.directory.path().join("staged");
        fs::write(&staged, policy).unwrap();
        fs::rename(staged, self.directory.path().join("policy.yaml")).unwrap();
        self.stand_ins.update(&self.source.scan());

        let mut closed = Vec::new();
        for object in self.stand_ins.active.values() {
            for target in object.value()["spec"]["targetRefs"].as_array().unwrap() {
                let [kind, name] = ["kind", "name"].map(|field| target[field].as_str().unwrap());
                closed.push(format!("{} {kind} {}/{name}", object.kind, object.namespace));
            }
        }
        closed
    }
}

#[test]
fn first_version_of_a_route_policy_closes_its_target_until_it_is_fixed() {
    for (correct, wrong) in [
        ("haptic.rs/", "haptic.io/"),
        ("v1alpha1", "v1"),
        ("apiVersion", "apiversion"),
        ("RoutePolicy", "RoutPolicy"),
        ("kind: RoutePolicy\n", ""),
        ("  name: office\n", ""),
        ("namespace", "namepsace"),
        ("spec", "sepc"),
        ("targetRefs", "tragetRefs"),
        ("kind: HTTPRoute", "kind: HTPRoute"),
        ("kind: HTTPRoute\n    name: web", "kind: Service\n    name: app"),
        ("  allowList", "\tallowList"),
        ("  targetRefs", "\ttargetRefs"),
        ("    name: web", "\tname: web"),
        ("/24]", "/24"),
    ] {
        let mut manifests = Manifests::new(&json!({}));
        assert_eq!(
            manifests.closed_by(&ROUTE_POLICY.replace(correct, wrong)),
            CLOSED_ROUTE,
            "{wrong}"
        );
        assert!(manifests.closed_by(ROUTE_POLICY).is_empty(), "{wrong}");
    }
}

#[test]
fn first_version_of_a_tls_policy_closes_its_service_until_it_is_fixed() {
    for (correct, wrong) in [
        ("k8s.io/v1", "k8s.io/v1alpha2"),
        ("gateway.networking", "networking"),
        ("BackendTLSPolicy", "BackendTlsPolicy"),
        ("BackendTLSPolicy", "BackendTLSPolcy"),
        ("hostname", "hostnme"),
        ("group: ''", "group: core"),
        ("  validation", "\tvalidation"),
    ] {
        let mut manifests = Manifests::new(&json!({}));
        let closed = manifests.closed_by(&TLS_POLICY.replace(correct, wrong));
        assert_eq!(closed, ["BackendTLSPolicy Service shop/app"], "{wrong}");
        assert!(manifests.closed_by(TLS_POLICY).is_empty(), "{wrong}");
    }
}

#[test]
fn last_good_version_needs_no_stand_in() {
    let mut manifests = Manifests::new(&json!({}));
    assert_eq!(manifests.closed_by(ROUTE_POLICY), [] as [String; 0]);
    assert_eq!(
        manifests.closed_by(&ROUTE_POLICY.replace("  allowList", "\tallowList")),
        [] as [String; 0]
    );
}

#[test]
fn foreign_policy_closes_its_routes_only_if_it_may_restrict_access() {
    let policy = |spec: &str| {
        format!("{{apiVersion: a.test/v1, kind: Policy, metadata: {{name: a, namespace: shop}}, spec: {{{spec}}}}}")
    };
    for (spec, expected) in [
        ("targetRef: {kind: HTTPRoute, name: web}, jwt: {}", &CLOSED_ROUTE[..]),
        ("targetRef: {kind: Service, name: app}, jwt: {}", &CLOSED_ROUTE),
        ("targetSelectors: [{kind: HTTPRoute}], jwt: {}", &CLOSED_ROUTE),
        (
            "targetRef: {kind: GatewayClass, name: haptic}, jwt: {}",
            &["RoutePolicy Gateway infra/edge"],
        ),
        ("targetRef: {kind: HTTPRoute, name: other}, jwt: {}", &[]),
        ("targetRef: {kind: HTTPRoute, name: web}, timeout: {}", &[]),
    ] {
        assert_eq!(Manifests::new(&json!({})).closed_by(&policy(spec)), expected, "{spec}");
        let mut serving = Manifests::new(&json!({ "unenforced_access_control": "serve" }));
        assert!(serving.closed_by(&policy(spec)).is_empty(), "{spec}");
    }
}
