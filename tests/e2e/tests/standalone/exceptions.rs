//! Offline commands on a directory from Git: shared hosts, the exceptions of rules, and ACME challenges.

use std::fs;

use anyhow::Result;
use serde_json::{Value, json};

use crate::site::{Site, ingress};

const TOKEN: &str = "/.well-known/acme-challenge/LoqXcYV8q5ONbJQxbmR7SCTNo3tiAXDfowyjxAjEuX0";

fn open(id: &str, path: &str) -> Value {
    ingress(id, path, "Prefix", &json!({}))
}

fn login_rule() -> Value {
    json!({ "routeRules": { "rules": [{ "name": "login", "expression": "!route.public", "message": "needs a login" }] } })
}

#[test]
#[ignore = "make test"]
fn a_shared_host_passes_without_ages_and_its_owner_is_that_of_the_rules() -> Result<()> {
    let owner = ingress(
        "shop/web",
        "/",
        "Prefix",
        &json!({ "haptic.rs/share-hosts-with": "blog, search" }),
    );
    let rule = json!({ "name": "owner", "expression": "hostOwner.namespace == 'shop'", "message": "is elsewhere" });
    let mut values = json!({ "routeRules": { "rules": [rule] } });
    let site = Site::new(
        &values,
        &[owner, open("blog/web", "/blog"), open("search/web", "/search")],
    )?;
    assert_eq!(site.objects_with_errors("validate", &[])?, [] as [&str; 0]);

    site.write(
        "objects.yaml",
        &[open("blog/web", "/blog"), open("search/web", "/search")],
    )?;
    assert_eq!(site.objects_with_errors("validate", &[])?, ["blog/web", "search/web"]);

    values["config"]["extraContext"]["host_owners"] = json!({ "shop.*": { "owner": "shop" } });
    site.set_values(&values)?;
    assert!(
        site.run("validate", &[])?
            .err
            .contains("host_owners has the key `shop.*`")
    );

    values["config"]["extraContext"]["host_owners"] =
        json!({ "*.example": { "owner": "shop", "guests": ["blog", "se*"] } });
    site.set_values(&values)?;
    assert_eq!(site.objects_with_errors("validate", &[])?, [] as [&str; 0]);
    Ok(())
}

#[test]
#[ignore = "make test"]
fn diff_takes_the_owners_from_the_old_tree() -> Result<()> {
    let old = Site::new(&json!({}), &[open("shop/web", "/")])?;
    let new = Site::new(&json!({}), &[open("shop/web", "/"), open("blog/web", "/blog")])?;
    let flags = ["--from", &old.path().to_string_lossy()];
    assert_eq!(new.objects_with_errors("diff", &flags)?, ["blog/web"]);
    assert!(!new.run("diff", &flags)?.out.contains("del "));
    Ok(())
}

#[test]
#[ignore = "make test"]
fn the_printed_exceptions_admit_the_existing_violations_and_no_new_path() -> Result<()> {
    let mut values = login_rule();
    let site = Site::new(&values, &[open("shop/old", "/old")])?;
    let expected =
        json!([{ "rule": "login", "object": "Ingress/shop/old", "host": "shop.example", "match": "prefix /old" }]);
    let printed: Value = serde_norway::from_str(&site.run("exceptions", &[])?.out)?;
    assert_eq!(printed, json!({ "routeRules": { "exceptions": expected } }));

    let directory = site.path().to_string_lossy();
    let preflight: Value = serde_json::from_str(
        &site
            .run("preflight", &["--resources", &directory, "--output", "json"])?
            .out,
    )?;
    assert_eq!(
        (&preflight["valid"], &preflight["exceptions"]),
        (&json!(false), &printed)
    );
    let migrated: Value = serde_norway::from_str(&site.run("migrate", &["--output", "values"])?.out)?;
    assert_eq!(migrated["routeRules"], printed["routeRules"]);

    values["routeRules"]["exceptions"] = expected;
    site.set_values(&values)?;
    assert_eq!(site.objects_with_errors("validate", &[])?, [] as [&str; 0]);

    site.write("objects.yaml", &[open("shop/old", "/new")])?;
    assert_eq!(site.objects_with_errors("validate", &[])?, ["shop/old"]);
    let report = site.run("validate", &[])?.err;
    let values = fs::read_to_string(site.path().join("values.haptic.yaml"))?;
    let line = values.lines().position(|line| line.contains("- rule: login")).unwrap() + 1;
    assert!(
        report.contains("covers no violation") && report.contains(&format!("values.haptic.yaml:{line}")),
        "{report}"
    );
    Ok(())
}

#[test]
#[ignore = "make test"]
fn an_exception_for_a_section_outlasts_its_pods() -> Result<()> {
    let template = "{% from \"service-servers\" import service_servers %}\n\
        defaults\n  mode http\n  timeout connect 5s\n  timeout client 5s\n  timeout server 5s\n\
        frontend web\n  bind 127.0.0.1:8080\n  default_backend legacy\n\
        backend legacy\n  {{ service_servers(\"shop/web\", 80, \"ssl verify none\") }}\n";
    let rule = json!({
        "name": "verified", "for": "servers", "expression": "!server.ssl || server.verify == 'required'", "message": "is unverified",
    });
    let mut values = json!({
        "libraries": ["service-servers"], "ingressClass": { "create": false }, "routeRules": { "configRules": [rule] },
        "config": { "haproxyConfig": { "template": template } },
    });
    let pod = |name: &str| {
        json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
            "metadata": { "name": "web", "namespace": "shop", "labels": { "kubernetes.io/service-name": "web" } },
            "ports": [{ "name": "http", "port": 9443 }], "endpoints": [{ "addresses": ["10.0.0.5"], "targetRef": { "name": name } }],
        })
    };
    let site = Site::new(&values, &[pod("legacy-1")])?;
    let skipped = site.run("render", &[])?;
    assert!(skipped.code == 1 && skipped.out.contains("backend legacy") && !skipped.out.contains("10.0.0.5"));

    let printed: Value = serde_norway::from_str(&site.run("exceptions", &[])?.out)?;
    assert_eq!(
        printed["routeRules"]["exceptions"],
        json!([{ "rule": "verified", "section": "backend legacy" }])
    );

    values["routeRules"]["exceptions"] = printed["routeRules"]["exceptions"].clone();
    site.set_values(&values)?;
    site.write("objects.yaml", &[pod("legacy-2")])?;
    let served = site.run("render", &[])?;
    assert!(
        served.code == 0 && served.out.contains("server legacy-2 10.0.0.5"),
        "{}",
        served.err
    );
    Ok(())
}

#[test]
#[ignore = "make test"]
fn the_shortest_rule_admits_each_solver_of_cert_manager_and_no_imitation() -> Result<()> {
    let mut values = login_rule();
    values["libraries"] = json!(["base", "ssl", "ingress", "annotations", "ingress-nginx"]);
    values["gateway"]["enabled"] = true.into();
    values["config"]["extraContext"]["host_owners"] =
        json!({ "*": { "paths": { "/.well-known/acme-challenge": "cert-manager" } } });

    let for_everyone = json!({ "nginx.ingress.kubernetes.io/whitelist-source-range": "0.0.0.0/0,::/0" });
    let solver = |id: &str, path_type| ingress(id, &format!("{TOKEN}{}", id.len()), path_type, &for_everyone);
    let annotations = json!({
        "haptic.rs/basic-auth-secret": "users", "nginx.ingress.kubernetes.io/rewrite-target": "/",
        "nginx.ingress.kubernetes.io/configuration-snippet": "more_set_headers \"X-Team: shop\";",
    });
    let mut edited_in_place = ingress("shop/admin", TOKEN, "ImplementationSpecific", &annotations);
    let root = open("shop/admin", "/")["spec"]["rules"][0]["http"]["paths"][0].clone();
    edited_in_place["spec"]["rules"][0]["http"]["paths"]
        .as_array_mut()
        .expect("a list")
        .push(root);

    let route = |name: &str, match_type: &str, filters: &Value| {
        let matches = [json!({ "path": { "type": match_type, "value": format!("{TOKEN}-{name}") } })];
        json!({
            "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": { "name": name, "namespace": "shop" },
            "spec": {
                "parentRefs": [{ "name": "edge" }], "hostnames": ["edge.example"],
                "rules": [{ "matches": matches, "filters": filters, "backendRefs": [{ "name": "web", "port": 80 }] }],
            },
        })
    };
    let rewrite = json!([{ "type": "URLRewrite", "urlRewrite": { "path": { "type": "ReplaceFullPath", "replaceFullPath": "/admin" } } }]);
    let objects = [
        json!({
            "apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway", "metadata": { "name": "edge", "namespace": "shop" },
            "spec": { "gatewayClassName": "haptic", "listeners": [{ "name": "http", "protocol": "HTTP", "port": 9080 }] },
        }),
        json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "users", "namespace": "shop" },
            "stringData": { "auth": "ann:{SHA}GpHWL3ymc5liWkNopqtdSjuqYHM=" },
        }),
        edited_in_place,
        solver("shop/exact", "Exact"),
        solver("shop/older-solver", "ImplementationSpecific"),
        solver("cert-manager/central", "Exact"),
        route("solver", "Exact", &json!([])),
        solver("shop/prefix", "Prefix"),
        ingress(
            "shop/directory",
            "/.well-known/acme-challenge/",
            "ImplementationSpecific",
            &json!({}),
        ),
        route("route-prefix", "PathPrefix", &json!([])),
        route("route-rewrite", "Exact", &rewrite),
    ];

    let site = Site::new(&values, &objects)?;
    let imitations = [
        "shop/directory",
        "shop/prefix",
        "shop/route-prefix",
        "shop/route-rewrite",
    ];
    assert_eq!(site.objects_with_errors("validate", &[])?, imitations);
    Ok(())
}
