//! New targets, counters, log fields, state and data files.

use std::fs;

use anyhow::Result;
use haptic_e2e::{HaproxyBuild, Scrape, artifacts::documented_for_request_host, eventually, ingress, on_haproxy};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::{Site, both_routes, ingress_with, policy, random_bytes, route, route_with, select, with_body};

const EVENTS: &str = "haptic_request_plugin_events_total";

on_haproxy!(plugins_have_effects:
    #[ignore = "make test-proxy, long"]
    plugins_have_effects_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    plugins_have_effects_on_3_4 = "3.4",
);

async fn plugins_have_effects(haproxy: HaproxyBuild) -> Result<()> {
    let site = Site::open().await?;
    let install = |content: &[u8], text: &str| {
        let path = site.shop.manifests().with_file_name("large");
        let digest = |bytes: &[u8]| hex::encode(Sha256::digest(bytes));
        fs::write(&path, content)?;
        let metadata = json!({ "name": "texts", "namespace": "haptic" });
        site.shop.apply(
            "texts",
            &[json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": { "a": text } })],
        )?;
        let data = json!([
            { "name": "large", "sha256": digest(content), "file": { "path": path } },
            { "name": "text", "sha256": digest(b"hello"), "configMap": { "name": "texts", "key": "a" } },
        ]);
        let grants = json!({ "target": true, "state": true, "counters": 2, "logFields": ["note"] });
        site.install("guest", &json!({ "grants": grants, "data": data }))
    };
    install(b"first", "hello")?;
    site.install("bare", &json!({}))?;
    let steps = |steps: Value| select("guest", &json!({ "steps": steps }));
    let moves = steps(json!([{ "path": "$" }, { "query": "new=1" }]));
    let counts = steps(json!([{ "increment": ["n", 1, 600] }]));
    let all = json!([{ "path": "/a" }, { "get": "a" }, { "size": "large" }, { "count": ["a", ""] }, { "log": ["note", ""] }, { "context": "a" }]);
    let guard = [("haptic.rs/allow-list", "192.0.2.1")];
    let objects = [
        both_routes("moves", &moves),
        ingress("admin", "moves.test", "/admin", &guard, "app"),
        ingress("open", "moves.test", "/open", &[], "web"),
        route("admin", "/admin").replace("admin.test", "moves.test"),
        policy("admin", &["HTTPRoute/admin"], &json!({ "allowList": ["192.0.2.1"] })),
        ingress_with(
            "rewrites",
            &steps(json!([{ "query": "" }])),
            &[("haptic.rs/rewrite-target", "/new")],
        ),
        ingress_with("one", &counts, &[]),
        ingress_with("two", &counts, &[]),
        ingress_with(
            "reports",
            &steps(json!([{ "count": ["seen", "$"] }, { "log": ["note", "a \"b\"&$"] }])),
            &[],
        ),
        ingress_with(
            "reads",
            &steps(json!([{ "size": "large" }, { "read": ["large", 2, 3] }, { "read": ["text", 1, 99] }])),
            &[],
        ),
        ingress_with("bare", &select("bare", &json!({ "steps": all })), &[]),
    ];
    site.shop.apply("routes", &objects)?;
    let haptic = site.serve(&haproxy, Vec::new()).await?;
    site.gateway("moves", "/?/").until(200).await;

    // The request stays on its route, also if another one has the new path.
    for request in site.every_way("moves", "/old?/open/a%20b") {
        assert!(
            request.send().await?.body.starts_with("GET /open/a%20b?new=1 "),
            "{request:?}"
        );
    }
    for path in ["/admin", "/admin/a", "/%61dmin", "/admin;a", "/./admin"] {
        for request in [
            site.ingress("moves", &format!("/?{path}")),
            site.gateway("moves", &format!("/?{path}")),
        ] {
            assert_eq!(request.send().await?.status, 403, "{request:?}");
        }
    }
    for path in ["/a/../admin", "/a/%2e%2e/admin", "//admin", "admin"] {
        let response = site.ingress("moves", &format!("/old?{path}")).send().await?;
        assert!(
            response.body.starts_with("GET /old?new=1 ") && response.body.contains("x-steps: error"),
            "{response:?}"
        );
    }
    assert!(
        site.ingress("rewrites", "/old?a")
            .send()
            .await?
            .body
            .starts_with("GET /new ")
    );

    let result = async |name, path: &str| {
        let response = site.ingress(name, path).send().await.ok()?;
        response.header("x-steps").map(str::to_owned)
    };
    for (name, sum) in [("one", "1"), ("one", "2"), ("two", "1")] {
        assert_eq!(result(name, "/").await.as_deref(), Some(sum));
    }
    let denied = result("bare", "/").await.unwrap_or_default();
    assert!(
        denied
            .split('|')
            .filter(|line| line.starts_with("error: ") && line.contains("spec.request"))
            .count()
            == 6,
        "{denied}"
    );

    for label in ["a", "b", "a", "c", "d"] {
        assert_eq!(result("reports", &format!("/?{label}")).await.as_deref(), Some("ok|ok"));
    }
    haptic
        .wait_for_message(0, &["reports.test", r#""plugin_note":"a \"b\"&d""#])
        .await;
    let counted = async || {
        Scrape::fetch(site.metrics())
            .await
            .ok()
            .filter(|scrape| scrape.sum(EVENTS, &[]) >= 5.0)
    };
    let metrics = eventually("the counters", counted).await;
    let sums =
        [("label", "a"), ("label", "b"), ("event", "(other)")].map(|label| metrics.sum(EVENTS, &[label]).to_string());
    assert_eq!(
        (sums, metrics.samples(EVENTS).count()),
        (["2", "1", "2"].map(str::to_owned), 3)
    );
    assert_eq!(
        metrics.families[EVENTS].labels(),
        documented_for_request_host()?[EVENTS].labels
    );

    // A new data file needs no reload, and the policy keeps its state.
    assert_eq!(result("reads", "/").await.as_deref(), Some("5|rst|ello"));
    let reloads = haptic.processes()?.reloads;
    let size = if haptic_e2e::is_long_run() {
        100_000_000
    } else {
        3_000_000
    };
    install(&vec![b'x'; size], "hello")?;
    let expected = format!("{size}|xxx|ello");
    eventually("the new file", async || {
        result("reads", "/").await.filter(|result| *result == expected)
    })
    .await;
    assert_eq!(
        (result("one", "/").await.as_deref(), haptic.processes()?.reloads),
        (Some("3"), reloads)
    );
    // A file that does not match its pin is not used, and the last good version stays.
    install(b"first", "forged")?;
    eventually("the other file", async || {
        result("reads", "/").await.filter(|result| result == "5|rst|ello")
    })
    .await;
    haptic
        .wait_for_message(0, &["the data file `text`", "DigestMismatch"])
        .await;
    Ok(())
}

on_haproxy!(new_targets_respect_remaining_ingresses:
    #[ignore = "make test-proxy, long"]
    new_targets_respect_remaining_ingresses_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    new_targets_respect_remaining_ingresses_on_3_4 = "3.4",
);

async fn new_targets_respect_remaining_ingresses(haproxy: HaproxyBuild) -> Result<()> {
    let site = Site::open().await?;
    site.shop.add_gateway(80)?;
    site.shop.configure(&json!({ "shared_gateways": ["shop/edge"] }))?;
    site.install("guest", &json!({ "bodyBytes": 200_000, "grants": { "target": true } }))?;
    let plugins = select("guest", &json!({ "steps": [{ "path": "$" }] }));
    let admin = ingress(
        "admin",
        "half.test",
        "/admin",
        &[("haptic.rs/allow-list", "192.0.2.1")],
        "app",
    );
    site.shop
        .apply("routes", &[route_with("half", &json!({ "plugins": plugins })), admin])?;
    let _haptic = site.serve(&haproxy, Vec::new()).await?;
    site.ingress("half", "/?/open").until(200).await;
    assert_eq!(site.ingress("half", "/admin").send().await?.status, 403);

    // With the larger body, the plugin runs behind the hop for uploads.
    for length in [10, 100_000] {
        for (target, status) in [("/?/open", 200), ("/?/admin", 403), ("/?/%61dmin", 403)] {
            let request = with_body(&site, site.ingress("half", target), &random_bytes(length))?;
            assert_eq!(request.send().await?.status, status, "{target} with {length} bytes");
        }
    }
    Ok(())
}
