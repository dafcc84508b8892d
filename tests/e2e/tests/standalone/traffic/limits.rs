//! Header sizes, timeouts, retries and process limits.

use std::time::Duration;

use anyhow::Result;
use haptic_e2e::{Connection, Curl, HaproxyBuild, Haptic, Shop, eventually, is_long_run, on_haproxy};
use serde_json::json;
use tokio::time::{Instant, interval};

use super::{
    SHOP,
    backend::{self, HOST},
    reconfigure,
};

const REQUEST: &str = "GET / HTTP/1.1\r\nHost: shop.localhost\r\n\r\n";
const UPGRADE: &str = "GET / HTTP/1.1\r\nHost: shop.localhost\r\nConnection: upgrade\r\nUpgrade: echo\r\n\r\n";

fn with_cookies(request: Curl, count: usize) -> Curl {
    (0..count).fold(request, |request, number| {
        request.header(&format!("Cookie: s{number}={}", "c".repeat(4070)))
    })
}

async fn sizes_and_retries(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let _backend = backend::start(&shop).await?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    for request in [shop.curl(HOST, "/cookies/8"), shop.curl_tls(HOST, "/cookies/8")] {
        let response = with_cookies(request, 8).send().await?;
        assert_eq!(
            (
                response.status,
                response.headers.iter().filter(|(name, _)| name == "set-cookie").count()
            ),
            (200, 8)
        );
    }
    assert!([400, 431].contains(&with_cookies(shop.curl(HOST, "/"), 12).send().await?.status));
    assert_eq!(shop.curl(HOST, "/cookies/12").send().await?.status, 502);
    assert_eq!(shop.curl(HOST, "/drop-once/get").send().await?.status, 200);
    assert_eq!(
        shop.curl(HOST, "/drop-once/post")
            .arguments(&["-X", "POST"])
            .send()
            .await?
            .status,
        502
    );

    let settings =
        json!({ "max_header_bytes": 65536, "retry_safe_requests": false, "threads": 3, "max_connections": 77 });
    reconfigure(&shop, settings).await?;
    assert_eq!(
        with_cookies(shop.curl(HOST, "/cookies/12"), 12).send().await?.status,
        200
    );
    assert_eq!(shop.curl(HOST, "/drop-once/no-retry").send().await?.status, 502);
    let info = haptic.worker("show info")?;
    assert!(
        info.contains("\nNbthread: 3\n") && info.contains("\nMaxconn: 77\n"),
        "{info}"
    );
    Ok(())
}

on_haproxy!(sizes_and_retries:
    #[ignore = "make test-proxy, long"]
    large_headers_pass_and_safe_requests_are_retried_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    large_headers_pass_and_safe_requests_are_retried_on_3_4 = "3.4",
);

async fn idle_connections(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    // Without a timeout of its own, an idle connection would be closed after `request_timeout`.
    shop.configure(&json!({ "request_timeout": "1s" }))?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let mut stream = Connection::open(shop.http()).await?;
    assert_eq!(stream.request(UPGRADE).await?.status, 101);
    reconfigure(&shop, json!({ "health_path": "/haptic/healthz" })).await?;
    let mut idle = Connection::open(shop.http()).await?;
    idle.request(REQUEST).await?;
    let end = Instant::now() + Duration::from_secs(if is_long_run() { 65 } else { 2 });
    let mut ticks = interval(Duration::from_millis(250));
    while ticks.tick().await < end {
        assert!(!idle.closed_while_idle() && !stream.closed_while_idle());
    }
    assert_eq!(
        (
            idle.request(REQUEST).await?.status,
            stream.request(REQUEST).await?.status
        ),
        (200, 200)
    );
    assert!(haptic.config()?.contains("timeout http-keep-alive 75s\n"));

    reconfigure(
        &shop,
        json!({ "keep_alive_timeout": "200ms", "hard_stop_after": "200ms" }),
    )
    .await?;
    let mut idle = Connection::open(shop.http()).await?;
    let mut stream = Connection::open(shop.http()).await?;
    idle.request(REQUEST).await?;
    stream.request(UPGRADE).await?;
    eventually("the idle connection to close", async || {
        idle.closed_while_idle().then_some(())
    })
    .await;
    shop.configure(&json!({ "health_path": "/up" }))?;
    eventually("the old worker to stop", async || {
        stream.closed_while_idle().then_some(())
    })
    .await;
    assert_eq!(shop.curl("unknown.test", "/up").send().await?.body, "ok\n");
    // The agent sets this variable when the pod starts to shut down.
    haptic.worker("experimental-mode on; set var proc.haptic_draining bool(true); show version")?;
    assert_eq!(shop.curl_tls(SHOP, "/up").send().await?.status, 503);
    assert!(shop.curl(SHOP, "/haptic/healthz").send().await?.served_by().is_some());
    Ok(())
}

on_haproxy!(idle_connections:
    #[ignore = "make test-proxy, long"]
    idle_connections_stay_open_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    idle_connections_stay_open_on_3_4 = "3.4",
);
