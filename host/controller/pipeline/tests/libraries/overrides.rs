//! A documented override applies to plain and annotated Ingresses alike, and never removes their access control.

use serde_json::json;

use super::{
    Fixture, findings,
    ingress::{SHOP, ingress, rule},
    text,
};

/// Returns the configuration for a plain Ingress and for one with an address list.
fn render(snippet: &str, template: &str) -> String {
    let listed = ingress("listed", &rule("listed.example", "/a", "Prefix")).replace(
        "namespace: shop}",
        "namespace: shop, annotations: {haptic.rs/allow-list: 192.0.2.1, haptic.rs/retries: '1'}}",
    );
    let objects = format!(
        "{SHOP}ingresses:\n{listed}{}",
        ingress("plain", &rule("plain.example", "/a", "Prefix"))
    );
    let fixture = Fixture::with_library("annotations").snippet(snippet, template);
    assert_eq!(fixture.candidate().warnings, []);
    let rendered = fixture.render(&objects);
    assert_eq!(findings(&rendered), [] as [&str; 0]);
    let routes: Vec<_> = text(&rendered, "maps/path-prefix.map")
        .lines()
        .map(str::to_owned)
        .collect();
    let [listed, plain]: [String; 2] = routes.try_into().unwrap();
    assert!(
        listed.contains("192.0.2.1") && listed.contains("guard=1") && !plain.contains("guard"),
        "{listed}\n{plain}"
    );
    text(&rendered, "haproxy.cfg")
}

#[test]
fn own_rules_reach_both_backends() {
    let config = render(
        "ingress-backend-rules",
        "http-request set-header X-{{ item.metadata.name }} {{ backend.service }}",
    );
    assert!(
        ["X-listed web\n", "X-plain web\n", "retries 1\n"]
            .iter()
            .all(|line| config.contains(line)),
        "{config}"
    );
}

#[test]
fn protected_ingress_is_closed_whichever_step_fails() {
    let listed = ingress("listed", &rule("listed.example", "/a", "Prefix")).replace(
        "namespace: shop}",
        "namespace: shop, annotations: {haptic.rs/allow-list: 192.0.2.1}}",
    );
    for step in [
        "handled-annotations/own",
        "ingress-backend-rules",
        "ingress-backend-lines/own",
    ] {
        let fixture = Fixture::with_library("annotations").snippet(step, "{{ fail('broken') }}");
        let routes = text(
            &fixture.render(&format!("{SHOP}ingresses:\n{listed}")),
            "maps/path-prefix.map",
        );
        assert!(
            routes.starts_with("listed.example/a/ haptic-closed"),
            "{step}: {routes}"
        );
    }
}

#[test]
fn only_later_rules_disable_a_shortcut() {
    let allows = |snippet, template| {
        let fixture =
            Fixture::with_library("annotations").snippet("filters/50-own", "http-request deny\nhttp-response deny");
        let config = text(&fixture.snippet(snippet, template).render(SHOP), "haproxy.cfg");
        ["request", "response"].map(|kind| {
            config
                .matches(&format!("http-{kind} allow unless {{ var(txn.decision)"))
                .count()
        })
    };
    assert_eq!(allows("frontend/40-own", "http-request deny"), [2, 2]);
    assert_eq!(allows("frontend/60-own", "# http-request deny"), [2, 2]);
    assert_eq!(
        allows("frontend/60-own", "http-request deny\n#end-of-shortcuts"),
        [0, 2]
    );
    assert_eq!(allows("routed/70-own", "http-response deny"), [2, 0]);
    assert_eq!(allows("frontend-https/own", "http-request deny"), [1, 2]);
}

/// Returns the rules and ACLs of the frontend `http`.
fn rules_of_http(fixture: &Fixture) -> Vec<String> {
    let config = text(&fixture.render(SHOP), "haproxy.cfg");
    let (_, frontend) = config.split_once("\nfrontend http ").expect("the frontend is rendered");
    let lines = frontend
        .lines()
        .map(str::trim)
        .take_while(|line| !line.starts_with("default_backend"));
    let is_rule = |line: &&str| {
        ["http-", "tcp-", "acl ", "use_backend "]
            .iter()
            .any(|keyword| line.starts_with(keyword))
    };
    lines.filter(is_rule).map(str::to_owned).collect()
}

#[test]
fn a_call_of_the_engine_ends_only_before_request_rules() {
    let calls = |snippet, template| {
        let rules = rules_of_http(&Fixture::with_library("annotations").snippet(snippet, template));
        let stages = rules
            .iter()
            .filter_map(|rule| rule.strip_prefix("http-request set-var-fmt(req.facts) \""));
        stages
            .map(|facts| facts.split(' ').take(2).collect::<Vec<_>>().join("-"))
            .collect::<Vec<_>>()
            .join(" ")
    };
    for (snippet, expected) in [
        ("frontend/00-a", "client-decision"),
        ("frontend/00-deny", "client-client identity-decision"),
        ("frontend/05-own", "client-target forwarding-decision"),
        ("frontend/40-own", "client-forwarding key-decision"),
        ("routing-path/10-own", "client-key slashes-decision"),
        ("routing-path/own", "client-slashes route-decision"),
        ("routed/10-own", "client-route defaults-decision"),
        ("routed/40-own", "client-hsts decision-decision"),
        ("filters/50-own", "client-hsts decision-decision"),
        ("routed/70-own", "client-decision"),
        ("frontend-http/own", "client-decision"),
    ] {
        assert_eq!(
            calls(snippet, "http-request deny if { path /a }"),
            expected,
            "{snippet}"
        );
        assert_eq!(
            calls(snippet, "acl own path /a\nhttp-response deny"),
            "client-decision",
            "{snippet}"
        );
    }
}

#[test]
fn a_frontend_has_few_rules_and_few_long_ones() {
    let libraries = ["annotations", "ingress-nginx", "gateway"].map(|name| json!({ "name": name, "bundled": true }));
    let rules = rules_of_http(&Fixture(json!({ "libraryRefs": libraries })));
    let position = |start| rules.iter().position(|rule| rule.starts_with(start)).unwrap();
    let direct =
        (position("http-request set-var(req.direct)")..=position("http-request allow if haptic_direct")).count();
    assert!(direct <= 33, "{direct}");
    assert!((20..=51).contains(&(rules.len() - direct)), "{}", rules.len());

    let long: Vec<_> = rules
        .iter()
        .filter(|rule| rule.len() > 160)
        .filter_map(|rule| rule.split(' ').nth(1))
        .collect();
    assert_eq!(
        long,
        [
            "set-var-fmt(txn.haptic_log)",
            "haptic_plain_headers",
            "set-var(req.key)",
            "set-var-fmt(req.facts)"
        ]
    );
}

#[test]
fn the_documented_variables_are_set_if_any_text_of_the_users_can_read_them() {
    let sets = |own: serde_json::Value, variable: &str| {
        let mut spec = json!({ "libraryRefs": [{ "name": "annotations", "bundled": true }] });
        spec.as_object_mut().unwrap().extend(own.as_object().unwrap().clone());
        let setter = format!("http-request set-var(txn.{variable},");
        rules_of_http(&Fixture(spec))
            .iter()
            .any(|rule| rule.starts_with(&setter))
    };

    for variable in ["scheme", "host", "path"] {
        assert!(!sets(json!({}), variable), "{variable}");
        for own in [
            json!({ "templateSnippets": { "backends/own": { "template": "backend own" } } }),
            json!({ "files": { "own.lua": { "template": "" } } }),
            json!({ "templating": { "rawText": "Allowed" } }),
            json!({ "extraContext": { "access_log": { "log_format": "%[var(txn.path)]" } } }),
        ] {
            assert!(sets(own.clone(), variable), "{variable} with {own}");
        }
    }
    assert!(sets(json!({}), "request_id"));
    assert!(sets(
        json!({ "extraContext": { "trusted_proxies": ["10.0.0.0/8"] } }),
        "scheme"
    ));
}

#[test]
fn spare_profiles_come_last_and_name_their_purpose() {
    let route = ingress("web", &rule("shop.localhost", "/", "Prefix"));
    let config = text(
        &Fixture::with_library("annotations").render(&format!("{SHOP}ingresses:\n{route}")),
        "haproxy.cfg",
    );
    let (used, spare) = config
        .split_once("\nbackend shop_web_web_http ")
        .expect("the backend is rendered");
    assert_eq!(used.matches("\ndefaults profile-").count(), 1);
    assert_eq!(
        spare.matches("\ndefaults profile-").count(),
        spare.matches("no reload is needed for a").count()
    );
    assert!(
        spare.contains("leastconn and affinity") && !spare.contains("an Ingress without options"),
        "{spare}"
    );
}
