//! Moves in steps, and from input that lacks parts of the cluster.

use anyhow::Result;
use serde_json::{Value, json};

use super::{
    super::config_map, convert, ingress, is_kept, items, on_own_host, orders::Installation, result_for, with_tls,
    written,
};

const OFFICE: (&str, &str) = ("allowlist-source-range", "10.0.0.0/8");

fn document(objects: &[Value], arguments: &[&str]) -> Result<Value> {
    let output = convert(objects, &[arguments, &["--output", "json"]].concat())?;
    assert!(output.code < 2, "{}", output.err);
    Ok(serde_json::from_str(&output.out)?)
}

fn converted_objects(document: &Value) -> Vec<Value> {
    items(&document["converted"])
        .flat_map(|converted| items(&converted["objects"]))
        .cloned()
        .collect()
}

fn sources(document: &Value) -> Vec<&str> {
    items(&document["converted"])
        .filter_map(|converted| converted["source"].as_str())
        .filter(|source| !source.is_empty())
        .collect()
}

fn ingress_with_class(name: &str, class: &str) -> Value {
    let mut ingress = on_own_host(name, &[]);
    ingress["spec"]["ingressClassName"] = json!(class);
    ingress
}

#[test]
#[ignore = "make test-proxy"]
fn the_ingresses_of_another_class_are_converted_only_on_request() -> Result<()> {
    let objects = [
        ingress_with_class("web", "nginx"),
        ingress_with_class("payroll", "internal"),
        ingress_with_class("wiki", "internal"),
    ];
    assert_eq!(sources(&document(&objects, &[])?), ["Ingress shop/web"]);
    assert_eq!(
        sources(&document(&objects, &["--class", "internal"])?),
        ["Ingress shop/payroll", "Ingress shop/wiki"]
    );
    let ambiguous = convert(
        &[
            ingress_with_class("web", "public"),
            ingress_with_class("payroll", "internal"),
        ],
        &[],
    )?;
    assert!(
        ambiguous.code == 2 && ambiguous.err.contains("--class"),
        "{ambiguous:?}"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn an_ingress_that_a_controller_owns_is_skipped() -> Result<()> {
    let mut solver = ingress("solver", "web.example", "/.well-known/acme-challenge/token", &[]);
    solver["spec"]["rules"][0]["http"]["paths"][0]["pathType"] = json!("Exact");
    solver["metadata"]["ownerReferences"] = json!([{ "apiVersion": "acme.cert-manager.io/v1", "kind": "Challenge", "name": "c", "uid": "1", "controller": true }]);
    let objects = [on_own_host("web", &[]), solver];
    assert_eq!(sources(&document(&objects, &[])?), ["Ingress shop/web"]);
    assert!(!is_kept(&result_for("web", &objects, 0)?));
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn partial_input_is_not_called_exact() -> Result<()> {
    let output = convert(&[with_tls(on_own_host("web", &[]), "web.example")], &[])?;
    assert!(output.code == 0 && !output.err.contains("exactly"), "{output:?}");
    for part in [
        "ConfigMap",
        "RoutePolicies",
        "IngressClass",
        "routes",
        "shop/tls",
        "shop/web",
    ] {
        assert!(
            output
                .out
                .lines()
                .any(|line| line.starts_with("# NOT CHECKED") && line.contains(part)),
            "{part}"
        );
    }
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_policy_that_the_converter_has_not_seen_protects_the_route() -> Result<()> {
    let mut objects = converted_objects(&document(&[on_own_host("web", &[])], &[])?);
    let request = [("http://web.example".to_owned(), "/", None)];
    assert_eq!(Installation::new()?.forwards(&objects, &request)?, [true]);
    objects.push(json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": { "name": "office", "namespace": "shop" },
        "spec": { "targetRefs": [{ "group": "networking.k8s.io", "kind": "Ingress", "name": "web" }], "allowList": [OFFICE.1] },
    }));
    assert_eq!(Installation::new()?.forwards(&objects, &request)?, [false]);
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn a_second_run_updates_its_own_objects_and_yields_to_others() -> Result<()> {
    let mut objects = converted_objects(&document(&[on_own_host("web", &[])], &[])?);
    objects.push(on_own_host("web", &[OFFICE]));
    let result = result_for("web", &objects, 0)?;
    assert_eq!(written(&result, "HTTPRoute")["metadata"]["name"], "web");
    // Without its annotation, the open route is someone else's, and would win by its age.
    objects[1]["metadata"]["annotations"] = json!({});
    assert!(is_kept(&result_for("web", &objects, 1)?));
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn namespaces_with_one_wildcard_certificate_move_one_after_the_other() -> Result<()> {
    let mut blog = with_tls(ingress("web", "blog.corp.example", "/", &[]), "*.corp.example");
    blog["metadata"]["namespace"] = json!("blog");
    let mut objects = converted_objects(&document(&[blog], &[])?);
    objects.push(with_tls(
        ingress("web", "shop.corp.example", "/", &[]),
        "*.corp.example",
    ));
    let result = result_for("web", &objects, 0)?;
    assert_eq!(
        written(&result, "ListenerSet")["spec"]["listeners"][0]["hostname"],
        "shop.corp.example"
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn the_header_of_a_canary_does_not_win_over_a_protected_pattern() -> Result<()> {
    let rewrite = ("rewrite-target", "/$1");
    let objects = [
        ingress("api", "shop.example", "/api/(.*)", &[rewrite]),
        ingress(
            "next",
            "shop.example",
            "/api/(.*)",
            &[("canary", "true"), ("canary-by-header", "X-Canary")],
        ),
        ingress("admin", "shop.example", "/api/(admin.*)", &[rewrite, OFFICE]),
    ];
    let request = |path| ("http://shop.example".to_owned(), path, Some("x-canary: always"));
    let routes = converted_objects(&document(&objects, &[])?);
    assert_eq!(
        Installation::new()?.forwards(&routes, &[request("/api/a"), request("/api/admin/a")])?,
        [true, false]
    );
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn an_exception_from_the_global_address_list_keeps_its_ingress() -> Result<()> {
    let settings = config_map(
        "edge",
        "ingress-nginx-controller",
        json!({ "whitelist-source-range": OFFICE.1 }),
    );
    let objects = [
        on_own_host("web", &[(OFFICE.0, "0.0.0.0/0")]),
        on_own_host("wiki", &[]),
        settings,
    ];
    assert!(is_kept(&result_for("web", &objects, 1)?));
    assert!(!is_kept(&result_for("wiki", &objects, 1)?));
    Ok(())
}

#[test]
#[ignore = "make test-proxy"]
fn an_ingress_stays_while_one_with_a_weaker_login_repeats_its_path() -> Result<()> {
    let token = [
        ("haptic.rs/jwt-issuer", "https://id.example"),
        ("haptic.rs/jwt-audiences", "shop"),
    ];
    let admin_token = [&token[..], &[("haptic.rs/jwt-required-claims", "groups=admins")]].concat();
    let mut objects = Installation::new()?.objects;
    objects.extend([
        ingress("a-strict", "shop.example", "/", &admin_token),
        ingress("b-lax", "shop.example", "/", &token),
    ]);
    assert!(is_kept(&result_for("a-strict", &objects, 1)?));
    objects.pop();
    assert!(!is_kept(&result_for("a-strict", &objects, 0)?));
    Ok(())
}

/// No derived request has the header, or an address that only one of the lists admits.
#[test]
#[ignore = "make test-proxy"]
fn an_ingress_stays_while_one_that_denies_less_repeats_its_path() -> Result<()> {
    let against_bots = ("configuration-snippet", "if ($http_x_bot) { return 403; }");
    for (strict, lax) in [(against_bots, &[][..]), ((OFFICE.0, "10.0.0.0/24"), &[OFFICE])] {
        let objects = [
            ingress("a-strict", "shop.example", "/", &[strict]),
            ingress("b-lax", "shop.example", "/", lax),
        ];
        assert!(is_kept(&result_for("a-strict", &objects, 1)?), "{strict:?}");
        assert!(!is_kept(&result_for("a-strict", &objects[..1], 0)?), "{strict:?}");
    }
    Ok(())
}

/// The server snippet protects a path of the other Ingress, which keeps that path until it is deleted.
#[test]
#[ignore = "make test-proxy"]
fn a_host_that_is_safe_in_only_one_order_needs_the_flag() -> Result<()> {
    let snippet = ("server-snippet", "location ^~ /api/metrics { deny all; }");
    let objects = [
        ingress("api", "shop.example", "/api", &[]),
        ingress("web", "shop.example", "/", &[snippet]),
    ];
    assert!(!is_kept(&result_for("api", &objects, 1)?) && is_kept(&result_for("web", &objects, 1)?));
    let ordered = document(&objects, &["--ordered"])?;
    let is_last =
        |index: usize| items(&ordered["converted"][index]["notes"]).any(|note| note.to_string().contains("delete"));
    assert_eq!([is_last(1), is_last(2)], [false, true], "{ordered:#}");
    Ok(())
}
