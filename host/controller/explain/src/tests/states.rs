//! The states of routes, and the search in their list.

use haptic_model::ServerFault;
use haptic_pipeline::clock::Timestamp;
use serde_json::{Value, json};

use super::{CONFIG, Fixture, OBJECTS};
use crate::{
    BackendFaults,
    CauseCode::{self, *},
    CurrentFacts, FaultsByBackend, RouteList, RouteQuery,
    RouteState::{self, *},
    RouteStatus,
};

const NOW: Timestamp = Timestamp(1_800_000_000);
/// After the end of the fixture's certificate.
const YEAR_5000: Timestamp = Timestamp(95_617_584_000);
const IDLE: &str =
    "---\n{apiVersion: v1, kind: Service, metadata: {name: idle, namespace: shop}, spec: {ports: [{port: 80}]}}\n";

/// Returns an Ingress with a prefix. `url` is its host and path.
fn ingress(name: &str, url: &str, service: &str, annotations: &Value) -> Value {
    let (host, path) = url.split_once('/').unwrap_or((url, ""));
    let backend = json!({ "service": { "name": service, "port": { "number": 80 } } });
    let path = json!({ "path": format!("/{path}"), "pathType": "Prefix", "backend": backend });
    json!({
        "apiVersion": "networking.k8s.io/v1",
        "kind": "Ingress",
        "metadata": { "name": name, "namespace": "shop", "annotations": annotations },
        "spec": { "ingressClassName": "haptic", "rules": [{ "host": host, "http": { "paths": [path] } }] },
    })
}

fn plain(name: &str, url: &str, service: &str) -> Value {
    ingress(name, url, service, &json!({}))
}

fn annotated(name: &str, service: &str, option: &str, value: &str) -> Value {
    let annotations = json!({ format!("haptic.rs/{option}"): value });
    ingress(name, &format!("{name}.test"), service, &annotations)
}

fn with_tls(mut ingress: Value, secret: &str) -> Value {
    ingress["spec"]["tls"] = json!([{ "hosts": [ingress["spec"]["rules"][0]["host"]], "secretName": secret }]);
    ingress
}

fn render(objects: &str, ingresses: &[Value]) -> Fixture {
    let libraries = [
        "routing",
        "route-policies",
        "route-access",
        "route-rules",
        "annotation-routes",
        "annotations",
    ];
    let references = libraries.map(|name| format!("    - {{name: {name}, revision: \"1\"}}\n"));
    let config = CONFIG.replace("  templateSnippets:", &(references.concat() + "  templateSnippets:"));
    let ingresses: Vec<_> = ingresses.iter().map(|ingress| format!("---\n{ingress}\n")).collect();
    Fixture::new(&config, &format!("{objects}{IDLE}{}", ingresses.concat()))
}

fn list(fixture: &Fixture) -> RouteList {
    let rendered = &fixture.rendered;
    let list = RouteList::build(rendered, &fixture.snapshot, &rendered.findings);
    assert_eq!(list.error, None);
    list
}

/// Returns the names of the matching routes' objects, with their status.
fn search(fixture: &Fixture, list: &RouteList, query: &str, facts: CurrentFacts<'_>) -> Vec<(String, RouteStatus)> {
    let routes = list.search(query, fixture.explainer(), facts).routes.into_iter();
    routes
        .map(|(route, status)| (route.object.as_ref().unwrap().name.to_string(), status))
        .collect()
}

fn facts<'a>(fixture: &'a Fixture, faults: &'a FaultsByBackend) -> CurrentFacts<'a> {
    CurrentFacts {
        plan: &fixture.rendered.plan,
        now: NOW,
        faults,
        pod_findings: &[],
    }
}

fn summary(status: &RouteStatus) -> (RouteState, Vec<(CauseCode, &str)>) {
    let causes = status.causes.iter();
    let causes = causes.map(|cause| (cause.code, cause.subject.as_deref().unwrap_or_default()));
    (status.state, causes.collect())
}

/// Returns the status of a URL's route, on which the list and the trace must agree.
fn status(fixture: &Fixture, list: &RouteList, url: &str, facts: CurrentFacts<'_>) -> RouteStatus {
    let (_, listed) = search(fixture, list, url, facts).remove(0);
    let query = RouteQuery::new(url, "");
    let traced = fixture
        .explainer()
        .trace(&query, facts.now, facts.faults, facts.pod_findings);

    let statuses: Vec<_> = traced.routes.iter().map(|route| summary(&route.status)).collect();
    assert_eq!(statuses, [summary(&listed)], "{url}");
    for cause in &listed.causes {
        assert!(traced.to_string().contains(&cause.message), "{traced}");
    }
    listed
}

#[test]
fn list_and_trace_name_the_cause_and_its_object() {
    let mut regex = ingress(
        "regex",
        "regex.test/items/[0-9]+",
        "idle",
        &json!({ "haptic.rs/use-regex": "true" }),
    );
    regex["spec"]["rules"][0]["http"]["paths"][0]["pathType"] = "ImplementationSpecific".into();
    let fixture = render(
        OBJECTS,
        &[
            plain("good", "good.test", "web"),
            plain("empty", "empty.test/cart", "idle"),
            plain("lost", "lost.test", "gone"),
            regex,
            annotated("sso", "web", "auth-url", "http://idle.shop.svc/check"),
            annotated("remote", "web", "auth-url", "http://login.example/check"),
            annotated("closed", "web", "basic-auth-secret", "gone"),
            annotated("moved", "idle", "redirect", "https://good.test/"),
            with_tls(plain("bare", "bare.test", "web"), "gone"),
        ],
    );
    let list = list(&fixture);
    let faults = FaultsByBackend::new();
    let facts = facts(&fixture, &faults);

    let cases = [
        ("good.test/", Active, vec![]),
        ("empty.test/cart", Failing, vec![(NoEndpoints, "Service shop/idle")]),
        ("empty.test/cart/1", Failing, vec![(NoEndpoints, "Service shop/idle")]),
        ("regex.test/items/7", Failing, vec![(NoEndpoints, "Service shop/idle")]),
        ("lost.test/", Failing, vec![(MissingService, "Service shop/gone")]),
        (
            "sso.test/",
            Failing,
            vec![(DependencyWithoutEndpoints, "Service shop/idle")],
        ),
        ("remote.test/", Active, vec![]),
        (
            "closed.test/",
            Closed,
            vec![(AccessNotEnforced, ""), (MissingObject, "Secret shop/gone")],
        ),
        ("moved.test/", Active, vec![]),
        ("bare.test/", Degraded, vec![(MissingObject, "Secret shop/gone")]),
    ];
    for (url, state, causes) in cases {
        assert_eq!(summary(&status(&fixture, &list, url, facts)), (state, causes), "{url}");
    }

    let counts = list.search("good.test", fixture.explainer(), facts).states;
    assert_eq!(counts, [(Closed, 1), (Failing, 4), (Degraded, 1), (Active, 3)].into());
}

#[test]
fn state_follows_the_endpoints_the_servers_and_the_time_without_a_new_list() {
    let ingresses = [with_tls(plain("web", "shop.example", "web"), "tls")];
    let fixture = render(OBJECTS, &ingresses);
    let list = list(&fixture);
    let none = FaultsByBackend::new();
    let state = |facts: CurrentFacts<'_>| {
        let status = status(&fixture, &list, "https://shop.example/", facts);
        (status.state, status.causes.first().map(|cause| cause.code))
    };
    assert_eq!(state(facts(&fixture, &none)), (Active, None));

    let later = CurrentFacts {
        now: YEAR_5000,
        ..facts(&fixture, &none)
    };
    assert_eq!(state(later), (Failing, Some(ExpiredCertificate)));
    assert_eq!(search(&fixture, &list, "expired", later).len(), 1);

    for (is_total, expected) in [
        (false, (Degraded, Some(FailingServers))),
        (true, (Failing, Some(NoHealthyServer))),
    ] {
        let servers = [("web-a".to_owned(), ServerFault::Down)].into();
        let faults = [("shop_web_web_80".to_owned(), BackendFaults { servers, is_total })].into();
        assert_eq!(state(facts(&fixture, &faults)), expected);
    }

    let emptied = render(&OBJECTS.replace("ready: true", "ready: false"), &ingresses);
    let found = search(&fixture, &list, "failing", facts(&emptied, &none));
    assert_eq!(summary(&found[0].1), (Failing, vec![(NoEndpoints, "Service shop/web")]));
}

#[test]
fn ingress_is_listed_if_its_class_is_missing_but_not_if_another_controller_has_it() {
    let none = FaultsByBackend::new();
    let ingresses = [plain("web", "shop.example", "web")];

    let foreign = render(&OBJECTS.replace("haptic.rs/ingress", "example.com/other"), &ingresses);
    let foreign_list = list(&foreign);
    assert_eq!(foreign_list.total(), 0);

    let deleted = render(&OBJECTS.replace("{name: haptic}", "{name: other}"), &ingresses);
    assert!(!foreign_list.is_current(&deleted.rendered, &deleted.snapshot, &deleted.rendered.findings));
    let found = search(&deleted, &list(&deleted), "shop.example/x", facts(&deleted, &none));
    assert_eq!(
        summary(&found[0].1),
        (Skipped, vec![(MissingClass, "IngressClass haptic")])
    );
}

#[test]
fn search_finds_urls_ports_tags_and_canaries_with_the_exact_host_first() {
    let canary = json!({ "haptic.rs/canary": "true", "haptic.rs/canary-weight": "10" });
    let fixture = render(
        OBJECTS,
        &[
            plain("api", "api.shop.test", "web"),
            plain("root", "shop.test", "web"),
            plain("cart", "shop.test/cart", "web"),
            ingress("next", "api.shop.test", "web", &canary),
            plain("wild", "*.wild.test", "web"),
            plain("lost", "z.test", "gone"),
        ],
    );
    let list = list(&fixture);
    let none = FaultsByBackend::new();

    let cases: [(&str, &[&str]); 14] = [
        ("", &["lost", "wild", "api", "root", "cart"]),
        ("shop.test", &["root", "cart", "api"]),
        ("shop.test:8443", &["root", "cart"]),
        ("https://SHOP.test:8443/cart/7?size=2#top", &["cart"]),
        ("http://shop.test/cartoon", &["root"]),
        ("http://eu.wild.test:8080/a/b", &["wild"]),
        ("http://nobody.test/", &[]),
        ("failing", &["lost"]),
        ("MissingService", &["lost"]),
        ("UnresolvedReference", &["lost"]),
        ("shop/gone", &["lost"]),
        ("canary", &["api"]),
        ("next", &["api"]),
        ("Ingress shop/next", &["api"]),
    ];
    for (query, expected) in cases {
        let found = search(&fixture, &list, query, facts(&fixture, &none));
        let names: Vec<_> = found.iter().map(|(name, _)| name.as_str()).collect();
        assert_eq!(names, expected, "{query}");
    }
}
