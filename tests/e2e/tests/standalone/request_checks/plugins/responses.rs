//! The response phase.

use anyhow::Result;
use haptic_e2e::{HaproxyBuild, on_haproxy, service};
use serde_json::{Value, json};

use super::{Site, both_routes, ingress_with, policy, random_bytes, route_with, select, with_body};

on_haproxy!(plugins_see_responses:
    #[ignore = "make test-proxy, long"]
    plugins_see_responses_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    plugins_see_responses_on_3_4 = "3.4",
);

async fn plugins_see_responses(haproxy: HaproxyBuild) -> Result<()> {
    let site = Site::open().await?;
    site.install(
        "guest",
        &json!({ "bodyBytes": 1 << 20, "grants": { "responses": true } }),
    )?;
    site.install("bare", &json!({}))?;
    let phase = |settings: Value| {
        select(
            "guest",
            &json!({ "steps": [{ "context": "kept" }], "on_response": settings }),
        )
    };
    let sees = phase(json!({ "response": [{ "remove": "x-received" }] }));
    let replaces = phase(json!({ "respond": { "status": 418, "headers": [["x-tea", "1"]], "body": "line\nbreak" } }));
    let mark =
        |value| json!({ "when": "/nested", "response": [{ "set": ["x-last", value] }, { "add": ["x-order", value] }] });
    let mut ignored = phase(json!({ "fault": "trap" }));
    ignored[0]["failurePolicy"] = json!("Ignore");
    let outer = json!([
        { "name": "guest", "settings": { "when": "/nested/denied", "respond": { "status": 451 } } },
        { "name": "guest", "settings": { "on_response": mark("gateway") } },
    ]);
    let own_header = ("haptic.rs/response-headers", "X-Own: 1");
    let objects = [
        both_routes("sees", &sees),
        both_routes("replaces", &replaces),
        ingress_with("edits", &replaces, &[own_header]),
        ingress_with("denied", &sees, &[("haptic.rs/allow-list", "192.0.2.1")]),
        ingress_with("redirect", &sees, &[("haptic.rs/redirect", "https://elsewhere.test/")]),
        ingress_with(
            "hidden",
            &replaces,
            &[("haptic.rs/allow-list", "192.0.2.1"), own_header],
        ),
        ingress_with("down", &sees, &[]).replace(r#""app""#, r#""down""#),
        service("down", format!("{}:1", site.shop.address(42)).parse()?, None),
        ingress_with("trap", &phase(json!({ "fault": "trap" })), &[]),
        ingress_with("ignored", &ignored, &[]),
        ingress_with("ungranted", &select("bare", &json!({ "on_response": {} })), &[]),
        route_with(
            "nested",
            &json!({ "plugins": phase(mark("route")), "responseHeaders": [{ "name": "X-Last", "value": "own" }] }),
        ),
        policy("edge", &["Gateway/edge"], &json!({ "plugins": outer })),
    ];
    site.shop.apply("routes", &objects)?;
    site.shop
        .configure(&json!({ "error_pages": { "429": { "body": "own page", "replace_backend_responses": true } } }))?;
    let haptic = site.serve(&haproxy, Vec::new()).await?;
    site.gateway("sees", "/").until(200).await;

    let client = site.shop.address(77);
    let large = random_bytes(200_000);
    for (request, scheme) in site
        .every_way("sees", "/a?b")
        .into_iter()
        .zip(["http", "https", "http", "http"])
    {
        let request = request.source(&client).header("X-Status: 404");
        for (request, method) in [(request.clone(), "GET"), (with_body(&site, request, &large)?, "POST")] {
            let response = request.send().await?;
            let expected = format!("404 {method} {scheme}://sees.test/a?b {client} [kept] x-received,");
            assert!(
                response
                    .header("x-seen")
                    .is_some_and(|seen| seen.starts_with(&expected)),
                "{response:?}"
            );
            assert!(
                response.status == 404 && response.header("x-received").is_none() && response.body.starts_with(method)
            );
        }
    }
    for request in site.every_way("replaces", "/") {
        for request in [request.clone(), with_body(&site, request, &large)?] {
            let response = request.send().await?;
            let parts = (
                response.status,
                response.header("x-tea"),
                response.header("x-received"),
                &*response.body,
            );
            assert_eq!(parts, (418, Some("1"), None, "line\nbreak"));
        }
    }
    for name in ["edits", "hidden"] {
        let response = site.ingress(name, "/").send().await?;
        assert_eq!(
            (response.status, response.header("x-own"), &*response.body),
            (418, Some("1"), "line\nbreak"),
            "{name}"
        );
    }
    // haptic gives these responses itself, the first two before the plugin's turn.
    for (name, status, context) in [("denied", 403, "[]"), ("redirect", 302, "[]"), ("down", 503, "[kept]")] {
        let response = site.ingress(name, "/").send().await?;
        let seen = response.header("x-seen").unwrap_or_default();
        assert!(
            response.status == status && seen.starts_with(&status.to_string()) && seen.contains(context),
            "{response:?}"
        );
    }
    // The configuration's page replaces a response only after the plugins have seen it.
    for (name, status, body) in [("sees", 429, "own page"), ("replaces", 418, "line")] {
        let response = site.ingress(name, "/").header("X-Status: 429").send().await?;
        assert!(
            response.status == status && response.body.contains(body) && response.header("x-seen").is_some(),
            "{response:?}"
        );
    }
    for (name, status) in [("trap", 503), ("ignored", 200), ("ungranted", 403)] {
        assert_eq!(site.ingress(name, "/").send().await?.status, status, "{name}");
    }
    haptic.wait_for_message(0, &["shop/ungranted", "responses: true"]).await;
    haptic
        .wait_for_message(0, &["trap.test", "guest=continue,guest:response=failed"])
        .await;

    // The outer plugin comes last, and the inner one does not see what the outer one has denied.
    for (path, expected) in [("/nested", &["route", "gateway"][..]), ("/nested/denied", &["gateway"])] {
        let response = site.gateway("nested", path).send().await?;
        let order: Vec<_> = response
            .headers
            .iter()
            .filter(|(name, _)| name == "x-order")
            .map(|header| &*header.1)
            .collect();
        assert_eq!(
            (&order[..], response.header("x-last")),
            (expected, Some("gateway")),
            "{response:?}"
        );
    }
    Ok(())
}
