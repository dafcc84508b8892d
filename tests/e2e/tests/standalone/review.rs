//! `haptic routes`, and the routes in `haptic diff`.

use anyhow::Result;
use haptic_e2e::CommandOutput;
use serde_json::{Value, json};

use crate::site::{Site, ingress};

fn site(admin: &Value) -> Result<Site> {
    let users = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "users", "namespace": "shop" },
        "stringData": { "auth": "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=" },
    });
    let objects = [
        ingress("shop/web", "/", "Prefix", &json!({})),
        ingress("shop/admin", "/admin", "Prefix", admin),
        users,
    ];
    Site::new(&json!({}), &objects)
}

fn password() -> Value {
    json!({ "haptic.rs/basic-auth-secret": "users" })
}

fn diff(from: &Site, to: &Site, flags: &[&str]) -> Result<CommandOutput> {
    to.run("diff", &[&["--from", &from.path().to_string_lossy()], flags].concat())
}

fn cells(line: &str) -> Vec<&str> {
    line.split("  ")
        .map(str::trim)
        .filter(|cell| !cell.is_empty())
        .collect()
}

#[test]
#[ignore = "make test"]
fn routes_prints_a_row_for_each_route() -> Result<()> {
    let output = site(&password())?.run("routes", &[])?;

    let rows: Vec<_> = output.out.lines().map(cells).collect();
    let expected = [
        ["HOST", "MATCH", "OWNER", "BACKEND", "TLS", "ACCESS", "STATE"],
        [
            "shop.example",
            "prefix /",
            "Ingress shop/web",
            "shop/web:80",
            "-",
            "public",
            "forward",
        ],
        [
            "shop.example",
            "prefix /admin",
            "Ingress shop/admin",
            "shop/web:80",
            "-",
            "password",
            "forward",
        ],
    ];
    assert_eq!(rows, expected, "{}", output.err);
    Ok(())
}

#[test]
#[ignore = "make test"]
fn routes_takes_the_expression_of_a_route_rule() -> Result<()> {
    let site = site(&password())?;

    for (filter, names) in [
        ("route.public", json!(["web"])),
        ("!route.public && route.owner.namespace == 'shop'", json!(["admin"])),
        ("route.host == 'blog.example'", json!([])),
    ] {
        let output = site.run("routes", &["--filter", filter, "--output", "json"])?;
        let report: Value = serde_json::from_str(&output.out)?;
        let routes = report["routes"].as_array().into_iter().flatten();
        let found: Value = routes.map(|route| route["owner"]["name"].clone()).collect();
        assert_eq!(found, names, "{filter}");
    }

    let output = site.run("routes", &["--filter", "route.publik"])?;
    assert_eq!(output.code, 2, "{}{}", output.out, output.err);
    assert!(output.err.contains("publik"), "{}", output.err);
    Ok(())
}

#[test]
#[ignore = "make test"]
fn diff_begins_with_a_lost_password_and_can_fail_on_it() -> Result<()> {
    let guarded = site(&password())?;
    let open = site(&json!({}))?;

    let output = diff(&guarded, &open, &[])?;
    assert!(
        output.out.starts_with("~ shop.example/admin: password → public;"),
        "{}",
        output.out
    );
    assert_eq!(output.code, 0);

    let output = diff(&guarded, &open, &["--fail-on-lost-protection", "--output", "markdown"])?;
    assert!(output.out.contains("| `shop.example/admin` |"), "{}", output.out);
    assert_eq!(output.code, 1);

    assert_eq!(diff(&open, &guarded, &["--fail-on-lost-protection"])?.code, 0);
    Ok(())
}

#[test]
#[ignore = "make test"]
fn diff_fails_if_a_public_route_inherits_the_requests_of_a_removed_one() -> Result<()> {
    let remaining = Site::new(&json!({}), &[ingress("shop/web", "/", "Prefix", &json!({}))])?;

    let output = diff(&site(&password())?, &remaining, &["--fail-on-lost-protection"])?;

    assert!(output.out.starts_with("- shop.example/admin"), "{}", output.out);
    assert_eq!(output.code, 1, "{}", output.out);
    Ok(())
}
