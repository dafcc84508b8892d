//! Bodies that exceed HAProxy's buffer.

use anyhow::Result;
use haptic_e2e::{CONFIG, HaproxyBuild, eventually, on_haproxy};
use serde_json::{Value, json};

use super::{Site, both_routes, ingress_with, policy, random_bytes, select, summary, with_body};

const LIMIT: usize = 1 << 20;
const CHUNKED: &str = "Transfer-Encoding: chunked";

on_haproxy!(plugins_read_whole_bodies:
    #[ignore = "make test-proxy, long"]
    plugins_read_whole_bodies_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    plugins_read_whole_bodies_on_3_4 = "3.4",
);

async fn plugins_read_whole_bodies(haproxy: HaproxyBuild) -> Result<()> {
    let site = Site::open().await?;
    site.install(
        "whole",
        &json!({ "bodyBytes": LIMIT, "grants": { "logFields": ["note"] } }),
    )?;
    site.install("small", &json!({ "bodyBytes": 32768 }))?;
    site.install("start", &json!({ "bodyBytes": 100_000, "partialBody": "Inspect" }))?;
    let reads = json!({ "steps": ["body"] });
    let outer = select(
        "whole",
        &json!({ "when": "/outer", "request": [{ "set": ["x-outer", "1"] }] }),
    );
    let objects = [
        both_routes("whole", &select("whole", &reads)),
        ingress_with("small", &select("small", &reads), &[]),
        ingress_with("start", &select("start", &reads), &[]),
        ingress_with(
            "echo",
            &select(
                "whole",
                &json!({ "echo": true, "steps": [{ "log": ["note", "seen"] }] }),
            ),
            &[],
        ),
        ingress_with(
            "closed",
            &select("whole", &reads),
            &[("haptic.rs/allow-list", "192.0.2.1")],
        ),
        ingress_with(
            "rewritten",
            &select("whole", &reads),
            &[
                ("haptic.rs/rewrite-target", "/new"),
                ("haptic.rs/response-headers", "X-Own: 1"),
            ],
        ),
        policy("edge", &["Gateway/edge"], &json!({ "plugins": outer })),
    ];
    site.shop.apply("routes", &objects)?;
    let mut config: Value = serde_norway::from_str(&site.shop.read(CONFIG)?)?;
    let own_rule = "use_backend %[var(txn.backend)] if { req.hdr(x-direct) -m found }\n";
    config["spec"]["templateSnippets"]["routed/90-direct"] = json!({ "template": own_rule });
    site.shop.write(CONFIG, &serde_norway::to_string(&config)?)?;
    let haptic = site.serve(&haproxy, Vec::new()).await?;
    site.gateway("whole", "/").until(200).await;

    let cookie = format!("Cookie: a={}", "b".repeat(24_000));
    for request in site.every_way("whole", "/outer") {
        for (length, header) in [
            (5, CHUNKED),
            (160_000, &cookie),
            (LIMIT, "Expect: 100-continue"),
            (LIMIT, CHUNKED),
        ] {
            let body = random_bytes(length);
            // curl shows the interim response of HTTP/2 in another form.
            let is_http2 = format!("{request:?}").contains("--http2");
            let request = request.clone().header(if is_http2 && header.starts_with("Expect") {
                "Expect:"
            } else {
                header
            });
            let response = with_body(&site, request.clone(), &body)?.send().await?;
            let seen = [response.header("x-steps"), response.header("x-received")].map(Option::unwrap_or_default);
            assert_eq!(
                seen,
                [format!("{} true", summary(&body)), summary(&body)],
                "{length} {:.600}",
                format!("{response:?} {request:?}")
            );
            assert!(
                !response.body.contains("x-haptic") && !format!("{:?}", response.headers).contains("x-haptic"),
                "{response:?}"
            );
        }
        let served = site.backend.requests();
        for header in ["Expect:", CHUNKED] {
            let request = with_body(
                &site,
                request.clone().header(header).header("Expect:"),
                &random_bytes(LIMIT + 1),
            )?;
            // curl 7 sometimes discards a complete HTTP/2 response that arrives while it is still sending.
            let response = eventually("a response", async || request.send().await.ok()).await;
            assert_eq!(response.status, 413, "{request:?}");
        }
        assert_eq!(site.backend.requests(), served);
    }

    let large = random_bytes(300_000);
    let send = async |request| with_body(&site, request, &large)?.send().await;
    let small = with_body(&site, site.ingress("small", "/").header(&cookie), &large[..32_000])?
        .send()
        .await?;
    assert_eq!(
        small.header("x-steps"),
        Some(&*format!("{} true", summary(&large[..32_000])))
    );
    for header in ["Expect:", CHUNKED] {
        let response = send(site.ingress("start", "/").header(header)).await?;
        assert_eq!(
            response.header("x-steps"),
            Some(&*format!("{} false", summary(&large[..100_000])))
        );
        assert_eq!(response.header("x-received"), Some(&*summary(&large)));
    }
    assert!(send(site.gateway("whole", "/outer")).await?.body.contains("x-outer: 1"));
    let rewritten = send(site.ingress("rewritten", "/old")).await?;
    assert!(
        rewritten.body.starts_with("POST /new ") && rewritten.header("x-own") == Some("1"),
        "{rewritten:?}"
    );

    // The policy behind the hop knows the client, and no rule of the operator can skip it.
    let served = site.backend.requests();
    let client = site.shop.address(77);
    let echo = send(
        site.shop
            .curl_tls("echo.test", "/a?b")
            .source(&client)
            .header("X-Direct: 1"),
    )
    .await?;
    let echo: Value = serde_json::from_str(&echo.body)?;
    assert_eq!(
        [&echo["client"], &echo["scheme"], &echo["target"], &echo["route"]],
        [&*client, "https", "/a?b", "shop/echo"]
    );
    assert_eq!(
        send(site.ingress("closed", "/").header("X-Direct: 1")).await?.status,
        403
    );
    assert_eq!(site.backend.requests(), served);
    haptic
        .wait_for_message(0, &["echo.test", "whole=respond", r#""plugin_note":"seen""#])
        .await;
    assert_eq!(
        send(site.ingress("whole", "/").arguments(&["--http2"])).await?.status,
        200,
        "with an offer of h2c"
    );

    // A rule after the decision must never see a request whose checks have not run.
    let late_rule = "http-request return status 299 if { req.hdr(x-late) -m found }\n";
    config["spec"]["templateSnippets"]["filters/70-late"] = json!({ "template": late_rule });
    site.shop.write(CONFIG, &serde_norway::to_string(&config)?)?;
    site.ingress("whole", "/").header("X-Late: 1").until(299).await;
    with_body(&site, site.ingress("whole", "/").header("X-Late: 1"), &large)?
        .until(413)
        .await;
    assert_eq!(send(site.ingress("closed", "/").header("X-Late: 1")).await?.status, 403);
    haptic
        .wait_for_message(0, &["plugins cannot read a body that exceeds a buffer"])
        .await;
    Ok(())
}
