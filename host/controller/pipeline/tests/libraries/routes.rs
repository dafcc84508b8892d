//! The route list, and what a validator's findings in it and in shared lines do.

mod facts;
mod history;
mod hosts;
mod modes;
mod rejections;
mod servers;

use std::collections::BTreeSet;

use haptic_admission::{Admission, AdmissionDecision, FreshObjects, Proposal};
use haptic_http_sources::FirstFetches;
use haptic_model::{
    CONFIG_PATH, FileSet, Finding, ROUTES_PATH, Severity,
    traits::{Contract, Diagnostic, FailurePolicy, Now, OutputValidators, PluginReport, RouteListOptions},
};
use haptic_pipeline::{
    clock::WallClock,
    compiled::{ActiveConfig, CompiledConfig},
    config_check::Cancellation,
    execute::{Output, Pipeline},
    quarantine::Exclusions,
    routes::RouteLister,
    testing::{ScriptedChecker, passed},
};
use haptic_render::LastGood;
use haptic_store::{RawChange, Read};

use super::*;

const HAPROXY: MinorVersion = MinorVersion::new(3, 4);
const INSTALLATION: &str = r"
- {apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: haptic}, spec: {controller: haptic.rs/ingress}}
- {apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: {name: haptic}, spec: {controllerName: haptic.rs/gateway}}
- {apiVersion: v1, kind: Service, metadata: {name: web, namespace: shop}, spec: {ports: [{name: http, port: 80}]}}
- {apiVersion: v1, kind: Secret, metadata: {name: users, namespace: shop}, data: {auth: YW5uOntTSEF9R3BIV0wzeW1jNWxpV2tOb3BxdGRTanVxWUhNPQ==}}
- {apiVersion: haptic.rs/v1alpha1, kind: RoutePolicy, metadata: {name: login, namespace: shop}, spec: {basicAuthSecret: users}}
";
const PASSWORD: (&str, &str) = ("haptic.rs/basic-auth-secret", "users");

/// A validator that reports the line and the column of each match in one file.
struct Rule {
    path: &'static str,
    find: fn(&str) -> Vec<usize>,
}

struct NoObjects;

/// A configuration with Ingresses and Gateway API, and its objects.
struct Installation(Arc<CompiledConfig>);

impl Rule {
    /// Requires a login of every route that forwards, unless its owner has the label `public`.
    const LOGIN: Self = Self {
        path: ROUTES_PATH,
        find: |line| {
            let route: Value = serde_json::from_str(line).unwrap();
            let is_open = route["action"] == "forward" && route["access"]["login"] != true;
            Vec::from_iter((is_open && route["owner"]["labels"]["public"].is_null()).then_some(0))
        },
    };
}

impl OutputValidators for Rule {
    fn validate_auxiliary(&self, _: &FileSet, _: Now) -> Vec<PluginReport> {
        Vec::new()
    }

    fn validate_output(&self, files: &FileSet, _: Now) -> Vec<PluginReport> {
        let mut errors = Vec::new();
        for (line, text) in (1..).zip(str::from_utf8(&files[self.path].content).unwrap().lines()) {
            for offset in (self.find)(text) {
                let column = u32::try_from(offset).unwrap() + 1;
                errors.push(Diagnostic {
                    path: self.path.to_owned(),
                    line,
                    column,
                    message: "no login".to_owned(),
                });
            }
        }
        vec![PluginReport {
            plugin: "rule".into(),
            contract: Contract::RenderedOutput,
            path: CONFIG_PATH.to_owned(),
            warnings: Vec::new(),
            errors,
            failure: None,
            failure_policy: FailurePolicy::Fail,
            elapsed: std::time::Duration::ZERO,
        }]
    }

    fn reads_routes(&self) -> bool {
        self.path == ROUTES_PATH
    }
}

impl FreshObjects for NoObjects {
    fn read(&self, _: &[Read]) -> Result<Vec<(Arc<str>, RawChange)>, Box<Finding>> {
        Ok(Vec::new())
    }
}

impl Installation {
    fn new(rule: impl OutputValidators + 'static) -> Self {
        let libraries =
            ["ssl", "annotations", "ingress-nginx", "gateway"].map(|name| json!({ "name": name, "bundled": true }));
        Self::with_rule(&Fixture(json!({ "libraryRefs": libraries })), rule)
    }

    fn with_rule(fixture: &Fixture, rule: impl OutputValidators + 'static) -> Self {
        let candidate = fixture.candidate();
        let installation = Self(Arc::new(CompiledConfig {
            name: candidate.name.clone(),
            pipeline: Pipeline::new(
                Arc::new(fixture.renderer()),
                Arc::new(rule),
                candidate.settings.check_budget,
            ),
            plugins: LOADER.load(&candidate).set.unwrap(),
            memo: Memo::default().into(),
            store: Store::new(candidate.resources().unwrap()).into(),
            http_sources: candidate.http_sources.clone(),
            first_fetches: FirstFetches::default(),
            settings: candidate.settings,
            reporting: candidate.reporting.clone(),
            template_warnings: Vec::new(),
            sources: candidate.sources.clone(),
        }));
        installation.apply(serde_norway::from_str::<Vec<Value>>(INSTALLATION).unwrap());
        installation
    }

    fn apply(&self, objects: impl IntoIterator<Item = Value>) {
        self.change(
            &objects
                .into_iter()
                .map(|object| RawChange::Upsert(raw(&object)))
                .collect::<Vec<_>>(),
        );
    }

    fn change(&self, changes: &[RawChange]) {
        self.0.store.lock().sync(changes);
    }

    /// Lists the routes without validating them.
    fn list_with(&self, lister: &RouteLister) -> String {
        let snapshot = self.0.store.lock().snapshot();
        let renderer = &self.0.pipeline.renderer;
        let inputs = Inputs {
            snapshot: snapshot.clone(),
            quarantined: Quarantined::default(),
            haproxy: HAPROXY,
        };
        let rendered = renderer.render(&inputs, &mut self.0.memo.lock()).unwrap();
        String::from_utf8(
            lister
                .list(&rendered, &snapshot, renderer)
                .unwrap()
                .file()
                .content
                .to_vec(),
        )
        .unwrap()
    }

    fn listed_routes(&self, name: &str) -> Vec<Value> {
        let text = self.list_with(&RouteLister::new(RouteListOptions::default()));
        let routes = text.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        routes.filter(|route| route["owner"]["name"] == name).collect()
    }

    fn execute(&self) -> Output {
        self.execute_at(Now(0))
    }

    fn execute_at(&self, now: Now) -> Output {
        let snapshot = self.0.store.lock().snapshot();
        self.0
            .pipeline
            .execute(&snapshot, HAPROXY, Exclusions::default(), &mut self.0.memo.lock(), now)
            .unwrap()
    }

    /// Returns the memo of a new process with the stored state of this one.
    fn stored_memo(&self) -> Memo {
        let stored = self.0.memo.lock().last_good().to_files();
        Memo::restore(LastGood::from_files(stored, &BTreeSet::new()).unwrap())
    }

    fn delete(&self, object: &Value) {
        self.change(&[RawChange::Delete(raw(object).key())]);
    }

    /// Returns the objects of the errors that deny a write.
    fn review(&self, resource: &str, object: &Value) -> Vec<String> {
        self.review_change(resource, object, RawChange::Upsert(raw(object)))
    }

    fn review_change(&self, resource: &str, object: &Value, change: RawChange) -> Vec<String> {
        review_with(&self.admission(), resource, object, change)
    }

    fn admission(&self) -> Admission {
        Admission::new(
            ActiveConfig::new(self.0.clone()),
            Arc::default(),
            ScriptedChecker::new([passed(), passed()]),
            WallClock::fixed(0),
            || HAPROXY,
            Arc::new(NoObjects),
        )
    }
}

fn review_with(admission: &Admission, resource: &str, object: &Value, change: RawChange) -> Vec<String> {
    let proposal = Proposal {
        object: raw(object).reference(),
        changes: vec![(resource.into(), change)],
        lenient: None,
    };
    match admission.review(&[proposal], &Cancellation::new()).remove(0) {
        AdmissionDecision::Allowed { .. } => Vec::new(),
        AdmissionDecision::Denied { causes } => objects_with_errors(&causes),
        AdmissionDecision::Undetermined(finding) => panic!("{finding}"),
    }
}

fn objects_with_errors(findings: &[Finding]) -> Vec<String> {
    let errors = findings.iter().filter(|finding| finding.severity == Severity::Error);
    let mut objects: Vec<_> = errors
        .map(|finding| finding.object.as_ref().unwrap().to_string())
        .collect();
    objects.dedup();
    objects
}

fn ingress(name: &str, path: &str, annotations: &[(&str, &str)]) -> Value {
    let path = json!({
        "path": path, "pathType": if path.contains('(') { "ImplementationSpecific" } else { "Prefix" },
        "backend": { "service": { "name": "web", "port": { "number": 80 } } },
    });
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
        "metadata": { "name": name, "namespace": "shop", "annotations": annotations.iter().copied().collect::<BTreeMap<_, _>>() },
        "spec": { "ingressClassName": "haptic", "rules": [{ "host": "shop.test", "http": { "paths": [path] } }] },
    })
}

fn on_host(name: &str) -> Value {
    let mut object = ingress(name, "/", &[]);
    object["spec"]["rules"][0]["host"] = format!("{name}.test").into();
    object
}

fn labelled(mut object: Value, label: &str) -> Value {
    object["metadata"]["labels"] = json!({ label: "true" });
    object
}

fn gateway(port: usize) -> Value {
    json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway", "metadata": { "name": "edge", "namespace": "shop" },
        "spec": { "gatewayClassName": "haptic", "listeners": [{ "name": "http", "protocol": "HTTP", "port": port }] },
    })
}

fn gateway_policy(spec: Value) -> Value {
    let mut policy = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": { "name": "edge", "namespace": "shop" }, "spec": spec,
    });
    policy["spec"]["targetRefs"] = json!([{ "group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "edge" }]);
    policy
}

/// Returns a route for one method, so that all share a line of `routes.map`.
fn http_route(name: &str, method: &str, policy: Option<&str>) -> Value {
    let filter = |name| json!({ "type": "ExtensionRef", "extensionRef": { "group": "haptic.rs", "kind": "RoutePolicy", "name": name } });
    let rule = json!({
        "matches": [{ "method": method }], "filters": Vec::from_iter(policy.map(filter)), "backendRefs": [{ "name": "web", "port": 80 }],
    });
    json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": { "name": name, "namespace": "shop" },
        "spec": { "parentRefs": [{ "name": "edge" }], "hostnames": ["edge.test"], "rules": [rule] },
    })
}

fn tls_secret() -> Value {
    use base64::{Engine as _, prelude::BASE64_STANDARD};
    let pair = rcgen::generate_simple_self_signed(["shop.test".to_owned()]).unwrap();
    let [certificate, key] = [pair.cert.pem(), pair.signing_key.serialize_pem()].map(|pem| BASE64_STANDARD.encode(pem));
    json!({
        "apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls", "metadata": { "name": "tls", "namespace": "shop" },
        "data": { "tls.crt": certificate, "tls.key": key },
    })
}

fn with_tls(mut ingress: Value) -> Value {
    ingress["spec"]["tls"] = json!([{ "hosts": ["shop.test"], "secretName": "tls" }]);
    ingress
}

#[test]
fn a_line_has_the_documented_fields_and_no_secret() {
    let installation = Installation::new(Rule::LOGIN);
    let limits = [
        PASSWORD,
        ("haptic.rs/rate-limit", "10/s burst 20"),
        ("haptic.rs/request-headers", "X-Token: hunter2"),
    ];
    installation.apply([
        tls_secret(),
        labelled(with_tls(ingress("admin", "/admin", &limits)), "team"),
    ]);
    let [route] = &installation.listed_routes("admin")[..] else {
        panic!("a prefix is one route")
    };
    let expected = json!({
        "owner": { "kind": "Ingress", "namespace": "shop", "name": "admin", "labels": { "team": "true" }, "namespaceLabels": {} },
        "class": "haptic",
        "tls": { "certificate": "own", "valid": true, "required": true },
        "host": "shop.test", "protocol": "http", "match": { "type": "prefix", "path": "/admin" }, "action": "forward",
        "backends": [{ "name": "shop_admin_web_80", "namespace": "shop", "service": "web", "port": "80", "portNumber": 80 }],
        "access": { "login": true, "methods": ["password"] },
        "limits": { "rates": [{ "perSecond": 10.0, "burst": 20 }], "bodyBytes": 1_048_576 },
    });
    assert_eq!(*route, expected);
}

#[test]
fn every_kind_of_route_has_its_effective_policy() {
    let installation = Installation::new(Rule::LOGIN);
    installation.apply([
        ingress(
            "regex",
            "/items/(a|b)",
            &[("nginx.ingress.kubernetes.io/use-regex", "true")],
        ),
        ingress(
            "office",
            "/office",
            &[("nginx.ingress.kubernetes.io/whitelist-source-range", "10.0.0.0/8")],
        ),
        ingress("moved", "/old", &[("haptic.rs/redirect", "https://new.test")]),
        ingress(
            "snippet",
            "/gone",
            &[(
                "nginx.ingress.kubernetes.io/configuration-snippet",
                "return 301 https://new.test;",
            )],
        ),
        ingress("broken", "/broken", &[("haptic.rs/basic-auth-secret", "missing")]),
        gateway(8000),
        gateway_policy(json!({ "basicAuthSecret": "users" })),
        http_route("inner", "POST", None),
    ]);
    for (name, pointer, expected) in [
        (
            "regex",
            "/match",
            json!({ "type": "regex", "path": "/items/(a|b)", "ignoreCase": true }),
        ),
        ("office", "/access", json!({ "networks": ["10.0.0.0/8"] })),
        ("moved", "/action", json!("redirect")),
        ("snippet", "/action", json!("redirect")),
        ("broken", "/action", json!("closed")),
        ("inner", "/access/login", json!(true)),
        (
            "inner",
            "/listener",
            json!({ "name": "shop/edge/http", "gateway": "shop/edge", "port": "8000" }),
        ),
        ("inner", "/match/conditions", json!(["method POST"])),
    ] {
        let routes = installation.listed_routes(name);
        assert!(!routes.is_empty(), "{name}");
        assert!(
            routes.iter().all(|route| route.pointer(pointer) == Some(&expected)),
            "{name}: {routes:?}"
        );
    }
}

#[test]
fn routes_of_a_users_library_are_listed() {
    let unit = "{% from 'route-declarations' import declare_route, declare_backend %}\
        {{ declare_backend('site', {'namespace': 'shop', 'name': item.metadata.name, 'port': 80}) }}\
        {{ declare_route({'hosts': ['site.test'], 'targets': [{'backend': 'site'}]}) }}";
    let fixture = Fixture::libraries()
        .snippet("site", unit)
        .snippet("units/60-sites", "{{ render_each('site', resources.services.list()) }}");
    let routes = Installation::with_rule(&fixture, Rule::LOGIN).listed_routes("web");
    assert_eq!(
        routes
            .iter()
            .map(|route| (&route["owner"]["kind"], &route["host"]))
            .collect::<Vec<_>>(),
        [(&json!("Service"), &json!("site.test"))]
    );
}

#[test]
fn an_updated_list_equals_a_new_one() {
    let installation = Installation::new(Rule::LOGIN);
    let lister = RouteLister::new(RouteListOptions::default());
    let mut changes = random_changes(1);
    for step in 0..120 {
        installation.change(&[changes()]);
        let new_lister = RouteLister::new(RouteListOptions::default());
        assert_eq!(
            installation.list_with(&lister),
            installation.list_with(&new_lister),
            "step {step}"
        );
    }
    assert!(installation.list_with(&lister).lines().count() > 2);
}

/// Returns a seeded source of changes to a few objects that compete for hosts and paths.
fn random_changes(mut state: u64) -> impl FnMut() -> RawChange {
    let secret = tls_secret();
    let mut draw = move |limit: usize| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(state >> 33).unwrap() % limit
    };
    move || {
        let name = ["a", "b", "c", "d"][draw(4)];
        let path = ["/", "/a", "/m", "/z/(x|y)"][draw(4)];
        let mut object = match draw(9) {
            0 => secret.clone(),
            1 => gateway(8000 + draw(2)),
            2 => {
                gateway_policy([json!({ "basicAuthSecret": "users" }), json!({ "maxBodySize": "1k" })][draw(2)].clone())
            }
            3 | 4 => http_route(name, ["GET", "PUT", "POST"][draw(3)], [None, Some("login")][draw(2)]),
            5 => with_tls(ingress(name, path, &[])),
            6 => json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "shop" } }),
            _ => ingress(
                name,
                path,
                &[("nginx.ingress.kubernetes.io/use-regex", "true"), PASSWORD][..draw(3)],
            ),
        };
        if object["kind"] == "Ingress" && draw(2) == 0 {
            object["spec"]["rules"][0]["host"] = format!("{name}.test").into();
        }
        let object = raw(&labelled(object, ["one", "public"][draw(2)]));
        if draw(5) == 0 {
            RawChange::Delete(object.key())
        } else {
            RawChange::Upsert(object)
        }
    }
}

#[test]
fn a_rejected_route_costs_only_itself() {
    let installation = Installation::new(Rule::LOGIN);
    installation.apply([
        ingress("good", "/good", &[PASSWORD]),
        ingress("open", "/open/(a|b)", &[("haptic.rs/use-regex", "true")]),
        gateway(8000),
        http_route("first", "GET", Some("login")),
        http_route("open", "POST", None),
        http_route("second", "PUT", Some("login")),
    ]);
    let output = installation.execute();
    assert_eq!(
        objects_with_errors(&output.findings),
        ["HTTPRoute shop/open", "Ingress shop/open"]
    );
    assert!(
        !output.rendered.files.contains_key(ROUTES_PATH),
        "the list never goes to the pods"
    );
    let maps = ["path-prefix", "path-regex-targets", "routes"]
        .map(|map| text(&output.rendered, &format!("maps/{map}.map")))
        .concat();
    assert!(
        ["shop/good", "shop/first", "shop/second"]
            .iter()
            .all(|name| maps.contains(name)),
        "{maps}"
    );
    assert!(
        !maps.contains("shop_open_web") && !maps.contains("shop__web_80|HTTPRoute/shop/open"),
        "{maps}"
    );
}

#[test]
fn a_finding_in_a_shared_line_lands_on_the_part_at_its_column() {
    let find = |line: &str| Vec::from_iter(line.find("shop__web_80|HTTPRoute/shop/open"));
    // The second case has so many parts that they are on pages.
    for neighbours in [2, 80] {
        let installation = Installation::new(Rule {
            path: "maps/routes.map",
            find,
        });
        let neighbour = |number: usize| {
            let mut route = http_route(&format!("route-{number}"), "GET", Some("login"));
            route["spec"]["rules"][0]["matches"][0]["headers"] =
                json!([{ "name": "x-id", "value": format!("{number:0>99}") }]);
            route
        };
        installation.apply(
            (0..neighbours)
                .map(neighbour)
                .chain([gateway(8000), http_route("open", "POST", None)]),
        );
        let output = installation.execute();
        assert_eq!(objects_with_errors(&output.findings), ["HTTPRoute shop/open"]);
        assert_eq!(
            text(&output.rendered, "maps/routes.map")
                .matches("HTTPRoute/shop/route-")
                .count(),
            neighbours
        );
        assert_eq!(installation.review("httproutes", &neighbour(100)), [""; 0]);
    }
}

#[test]
fn the_webhook_denies_only_the_write_that_causes_a_violation() {
    let installation = Installation::new(Rule::LOGIN);
    let exempt = ingress("exempt", "/exempt", &[]);
    installation.apply([
        tls_secret(),
        labelled(exempt.clone(), "public"),
        ingress("old", "/old", &[]),
        gateway(8000),
        http_route("old", "GET", None),
    ]);
    assert_eq!(
        installation.review("ingresses", &ingress("new", "/new", &[])),
        ["Ingress shop/new"]
    );
    assert_eq!(
        installation.review("ingresses", &exempt),
        ["Ingress shop/exempt"],
        "only a label differs"
    );
    // These writes change the lines of the existing violations.
    assert_eq!(
        installation.review("ingresses", &with_tls(ingress("new", "/new", &[PASSWORD]))),
        [""; 0]
    );
    assert_eq!(
        installation.review("haptic_routepolicies", &gateway_policy(json!({ "maxBodySize": "1k" }))),
        [""; 0]
    );
}

#[test]
fn an_uncovered_route_does_not_deny_a_deletion() {
    let installation = Installation::new(Rule::LOGIN);
    let path_owner = ingress("a", "/shared", &[PASSWORD]);
    installation.apply([path_owner.clone(), ingress("b", "/shared", &[])]);
    let deletion = RawChange::Delete(raw(&path_owner).key());
    assert_eq!(
        installation.review_change("ingresses", &path_owner, deletion.clone()),
        [""; 0]
    );
    installation.change(&[deletion]);
    assert_eq!(
        objects_with_errors(&installation.execute().findings),
        ["Ingress shop/b"]
    );
}

#[test]
fn a_mirror_is_a_backend_even_if_the_routes_own_is_missing() {
    let installation = Installation::new(Rule::LOGIN);
    let mut route = http_route("mirrored", "GET", None);
    let rule = &mut route["spec"]["rules"][0];
    rule["filters"] =
        json!([{ "type": "RequestMirror", "requestMirror": { "backendRef": { "name": "web", "port": 80 } } }]);
    rule["backendRefs"][0]["name"] = "missing".into();
    installation.apply([gateway(8000), route]);
    let route = installation.listed_routes("mirrored").remove(0);
    assert_eq!(
        (&route["action"], &route["backends"][1]["weight"]),
        (&json!("forward"), &json!(0)),
        "{route}"
    );
}

#[test]
fn a_listeners_required_client_certificate_is_a_login() {
    let installation = Installation::new(Rule::LOGIN);
    let lister = RouteLister::new(RouteListOptions::default());
    let ca = rcgen::generate_simple_self_signed(["ca.test".to_owned()])
        .unwrap()
        .cert
        .pem();
    let ca = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "ca", "namespace": "shop" }, "data": { "ca.crt": ca } });
    installation.apply([ca, tls_secret(), http_route("inner", "GET", None)]);
    for (mode, has_login) in [("AllowValidOnly", true), ("AllowInsecureFallback", false)] {
        let mut gateway = gateway(8444);
        let validation =
            json!({ "mode": mode, "caCertificateRefs": [{ "group": "", "kind": "ConfigMap", "name": "ca" }] });
        gateway["spec"]["tls"] = json!({ "frontend": { "default": { "validation": validation } } });
        gateway["spec"]["listeners"][0]["protocol"] = "HTTPS".into();
        gateway["spec"]["listeners"][0]["tls"] = json!({ "certificateRefs": [{ "name": "tls" }] });
        installation.apply([gateway]);
        let route: Value = serde_json::from_str(&installation.list_with(&lister)).unwrap();
        assert_eq!(
            (route["access"]["login"] == true, &route["tls"]["required"]),
            (has_login, &json!(true)),
            "{route}"
        );
    }
}

#[test]
fn a_new_route_edits_its_own_maps_and_merges_no_others_again() {
    let installation = Installation::new(Rule {
        path: CONFIG_PATH,
        find: |_| Vec::new(),
    });
    installation.apply([
        gateway(8000),
        http_route("first", "GET", None),
        ingress("first", "/first", &[]),
    ]);
    let listeners = || Arc::clone(&installation.execute().rendered.sources.files["maps/listeners.map"]);
    let before = listeners();
    let mut other_backend = http_route("third", "PUT", None);
    other_backend["spec"]["rules"][0]["timeouts"] = json!({ "request": "5s" });
    for object in [
        ingress("second", "/second", &[]),
        ingress("login", "/login", &[PASSWORD]),
        other_backend,
    ] {
        installation.apply([object.clone()]);
        assert!(Arc::ptr_eq(&before, &listeners()), "{object}");
    }
}
