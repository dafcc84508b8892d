//! Redirects, HSTS, compression, error pages and the `Server` header.

use anyhow::Result;
use haptic_e2e::{HaproxyBuild, Haptic, Shop, ingress, on_haproxy};
use serde_json::json;

use super::{
    SHOP,
    backend::{self, HOST},
    reconfigure,
};

const HSTS: &str = "strict-transport-security";

async fn redirects(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let site =
        |name: &str, annotations: &[(&str, &str)]| ingress(name, &format!("{name}.test"), "/", annotations, "web");
    let off = site(
        "off",
        &[("haptic.rs/https-redirect", "false"), ("haptic.rs/hsts", "false")],
    );
    shop.apply("sites", &[&site("on", &[]), &off])?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    assert_eq!(shop.curl("on.test", "/").send().await?.status, 200);
    assert_eq!(shop.curl_tls("on.test", "/").send().await?.header(HSTS), None);

    let processes = haptic.processes()?;
    let policy = "max-age=60; includeSubDomains";
    shop.apply(
        "sites",
        &[
            &site(
                "on",
                &[("haptic.rs/https-redirect", "true"), ("haptic.rs/hsts", policy)],
            ),
            &off,
        ],
    )?;
    let response = shop.curl("on.test:8080", "/a%20b/?c=d").until(308).await;
    assert_eq!(
        (response.header("location"), response.header(HSTS)),
        (Some("https://on.test/a%20b/?c=d"), None)
    );
    assert_eq!(shop.curl_tls("on.test", "/").send().await?.header(HSTS), Some(policy));
    assert_eq!(
        shop.curl("on.test", "/.well-known/acme-challenge/token")
            .send()
            .await?
            .status,
        200
    );
    assert_eq!(
        shop.curl("on.test", "/.well-known/acme-challenge/../../admin")
            .send()
            .await?
            .status,
        308
    );
    assert_eq!(shop.curl(SHOP, "/").send().await?.status, 200);
    assert_eq!(haptic.processes()?, processes);

    let proxy = shop.address(60);
    let global =
        json!({ "https_redirect": true, "hsts": "max-age=5", "public_https_port": 8443, "trusted_proxies": [proxy] });
    reconfigure(&shop, global).await?;
    assert_eq!(
        shop.curl(SHOP, "/x").send().await?.header("location"),
        Some("https://shop.localhost:8443/x")
    );
    assert_eq!(
        shop.curl(SHOP, "/.well-known/acme-challenge/token")
            .send()
            .await?
            .status,
        200
    );
    assert_eq!(shop.curl("off.test", "/").send().await?.status, 200);
    for (host, expected) in [(SHOP, Some("max-age=5")), ("on.test", Some(policy)), ("off.test", None)] {
        assert_eq!(shop.curl_tls(host, "/").send().await?.header(HSTS), expected, "{host}");
    }
    // A proxy that terminates TLS causes no redirect loop.
    let forwarded = shop.curl(SHOP, "/").header("X-Forwarded-Proto: https");
    assert_eq!(forwarded.send().await?.status, 308);
    let response = forwarded.source(&proxy).send().await?;
    assert_eq!((response.status, response.header(HSTS)), (200, Some("max-age=5")));

    shop.apply("bad", &[site("bad", &[("haptic.rs/hsts", "max-age=1\r\nX-Forged: 1")])])?;
    haptic
        .wait_for_message(0, &["shop/bad", "annotation haptic.rs/hsts has the invalid value"])
        .await;
    Ok(())
}

on_haproxy!(redirects:
    #[ignore = "make test-proxy, long"]
    redirect_and_hsts_are_opt_in_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    redirect_and_hsts_are_opt_in_on_3_4 = "3.4",
);

async fn bodies(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let _backend = backend::start(&shop).await?;
    let closed = ingress(
        "closed",
        "closed.test",
        "/",
        &[("nginx.ingress.kubernetes.io/auth-type", "basic")],
        "web",
    );
    shop.apply("closed", &[closed])?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    let compressed = |path| shop.curl(HOST, path).arguments(&["--compressed"]);
    let plain = compressed("/type/text/html").send().await?;
    assert_eq!(
        (plain.header("content-encoding"), plain.header("server")),
        (None, Some("backend"))
    );

    let pages = json!({
        "403": { "body": "closed" },
        "404": { "body": "<p>100% not \"here\" $HOME %[src]</p>\n" },
        "502": { "body": "{}", "content_type": "application/json", "replace_backend_responses": true },
    });
    reconfigure(
        &shop,
        json!({ "compression": { "enabled": true }, "error_pages": pages }),
    )
    .await?;
    let response = compressed("/type/text/html").send().await?;
    assert_eq!(
        (response.header("content-encoding"), &response.body),
        (Some("gzip"), &plain.body)
    );
    for request in [
        compressed("/type/image/png"),
        compressed("/type/text/event-stream"),
        shop.curl(HOST, "/type/text/html"),
    ] {
        assert_eq!(request.send().await?.header("content-encoding"), None, "{request:?}");
    }
    for (host, path, status, body, content_type) in [
        ("closed.test", "/", 403, "closed", Some("text/html; charset=utf-8")),
        (
            "unknown.test",
            "/",
            404,
            "<p>100% not \"here\" $HOME %[src]</p>\n",
            Some("text/html; charset=utf-8"),
        ),
        (HOST, "/status/404", 404, &plain.body, None),
        (HOST, "/status/502", 502, "{}", Some("application/json")),
        (HOST, "/cookies/12", 502, "{}", Some("application/json")),
    ] {
        let response = shop.curl(host, path).send().await?;
        assert_eq!(
            (response.status, &*response.body, response.header("content-type")),
            (status, body, content_type)
        );
        assert!(
            response
                .header("server")
                .is_some_and(|server| server.starts_with("config-")),
            "{response:?}"
        );
    }

    // A route that is added at run time has the same settings.
    shop.apply("later", &[ingress("later", "later.test", "/", &[], "scripted")])?;
    let response = shop
        .curl("later.test", "/type/text/css")
        .arguments(&["--compressed"])
        .until(200)
        .await;
    assert_eq!(response.header("content-encoding"), Some("gzip"));
    assert_eq!(shop.curl("later.test", "/cookies/12").send().await?.body, "{}");

    reconfigure(
        &shop,
        json!({ "compression": { "enabled": true, "types": ["image/png"] } }),
    )
    .await?;
    assert_eq!(
        compressed("/type/image/png").send().await?.header("content-encoding"),
        Some("gzip")
    );
    Ok(())
}

on_haproxy!(bodies:
    #[ignore = "make test-proxy, long"]
    compresses_and_serves_error_pages_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    compresses_and_serves_error_pages_on_3_4 = "3.4",
);
