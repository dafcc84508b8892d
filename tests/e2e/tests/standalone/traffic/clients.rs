//! The client's address and scheme behind proxies.

use std::net::{Ipv4Addr, SocketAddr};

use anyhow::{Context as _, Result};
use haptic_e2e::{CONFIG, HaproxyBuild, Haptic, Shop, eventually, on_haproxy};
use serde_json::json;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpSocket,
};

use super::{SHOP, logged, reconfigure};

async fn forwarding_headers(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let proxy = shop.address(60);
    let direct = shop.address(61);
    shop.configure(&json!({ "trusted_proxies": [proxy, "10.0.0.0/8", "2001:db8:1::/48"] }))?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;

    let ten_proxies = format!("6.6.6.6{}", ", 10.0.0.1".repeat(10));
    for (peer, lines, client) in [
        (&direct, &["192.0.2.1"][..], &*direct),
        (&proxy, &[], &proxy),
        (&proxy, &["6.6.6.6, 192.0.2.1"], "192.0.2.1"),
        (&proxy, &["10.0.0.9, 192.0.2.1, 10.0.0.1, 2001:db8:1::5"], "192.0.2.1"),
        (&proxy, &["6.6.6.6", "192.0.2.1", "10.0.0.1"], "192.0.2.1"),
        (&proxy, &["6.6.6.6, 2001:db8:2::1"], "2001:db8:2::1"),
        (&proxy, &["192.0.2.1:4711"], "192.0.2.1"),
        (&proxy, &["6.6.6.6, [2001:db8:2::1]:4711"], "2001:db8:2::1"),
        (&proxy, &["6.6.6.6, unknown, 10.0.0.1"], "10.0.0.1"),
        (&proxy, &["6.6.6.6:1\", 192.0.2.1"], "192.0.2.1"),
        (&proxy, &[&ten_proxies], "10.0.0.1"),
    ] {
        let request = shop.curl(SHOP, "/").source(peer).header("X-Real-IP: 6.6.6.6");
        let request = lines.iter().fold(request, |request, line| {
            request.header(&format!("X-Forwarded-For: {line}"))
        });
        let received = request.reflect().await?;
        assert_eq!(
            [received.header("x-forwarded-for"), received.header("x-real-ip")],
            [Some(client); 2],
            "{lines:?}"
        );
    }

    for (peer, host, proto, scheme, port) in [
        (&proxy, SHOP, "HTTPS", "https", "443"),
        (&proxy, SHOP, "javascript", "http", "80"),
        (&direct, SHOP, "https", "http", "80"),
        (&direct, "shop.localhost:8080", "https", "http", "8080"),
    ] {
        let request = shop
            .curl(host, "/")
            .source(peer)
            .header(&format!("X-Forwarded-Proto: {proto}"));
        let received = request
            .header("X-Forwarded-Port: 4444")
            .header("X-Request-ID: trace-1")
            .reflect()
            .await?;
        let actual = ["x-forwarded-proto", "x-forwarded-port", "x-request-id"].map(|name| received.header(name));
        assert_eq!(
            actual,
            [Some(scheme), Some(port), Some("trace-1")],
            "{peer} {host} {proto}"
        );
    }

    // The log and the shop's own rule on `src` use the client's address.
    let received = shop
        .curl(SHOP, "/logged")
        .source(&proxy)
        .header("X-Forwarded-For: 192.0.2.1")
        .reflect()
        .await?;
    assert_eq!(received.header("x-shop-network"), Some("outside"));
    assert_eq!(logged(&haptic, "/logged").await?["client"], "192.0.2.1");

    // A change of the networks needs no reload.
    let processes = haptic.processes()?;
    shop.configure(&json!({ "trusted_proxies": [direct] }))?;
    eventually("the new trusted proxy", async || {
        let received = shop
            .curl(SHOP, "/")
            .source(&direct)
            .header("X-Forwarded-For: 192.0.2.1")
            .reflect()
            .await
            .ok()?;
        (received.header("x-real-ip") == Some("192.0.2.1")).then_some(())
    })
    .await;
    assert_eq!(haptic.processes()?, processes);

    reconfigure(&shop, json!({ "client_address_header": "CF-Connecting-IP" })).await?;
    let request = shop.curl(SHOP, "/").source(&direct).header("X-Forwarded-For: 6.6.6.6");
    assert_eq!(
        request
            .header("CF-Connecting-IP: 192.0.2.7")
            .reflect()
            .await?
            .header("x-real-ip"),
        Some("192.0.2.7")
    );
    Ok(())
}

on_haproxy!(forwarding_headers:
    #[ignore = "make test-proxy, long"]
    only_trusted_proxies_name_the_client_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    only_trusted_proxies_name_the_client_on_3_4 = "3.4",
);

/// Sends `header` and then a request from `source`, and returns everything that comes back.
async fn send_after(shop: &Shop, source: &str, header: &[u8], extra: &str) -> Result<String> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(SocketAddr::new(source.parse::<Ipv4Addr>()?.into(), 0))?;
    let mut stream = socket.connect(shop.http()).await?;
    let request = format!("GET / HTTP/1.1\r\nHost: {SHOP}\r\nX-Reflect: 1\r\n{extra}Connection: close\r\n\r\n");
    stream.write_all(&[header, request.as_bytes()].concat()).await?;
    let mut response = String::new();
    stream
        .read_to_string(&mut response)
        .await
        .context("read the response")?;
    Ok(response)
}

async fn proxy_protocol(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let balancer = shop.address(60);
    let direct = shop.address(61);
    shop.configure(&json!({ "proxy_protocol_sources": [balancer], "trusted_proxies": ["198.51.100.0/24"] }))?;
    // A rule that denies by address sees the client, not the balancer.
    let deny = "  templateSnippets:\n    frontend/45: {template: 'http-request deny if { src 192.0.2.66 }'}\n";
    shop.edit(CONFIG, "  templateSnippets:\n", deny)?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;

    let v1 = |client: &str| format!("PROXY TCP4 {client} 203.0.113.1 4711 80\r\n").into_bytes();
    let v2 = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c\xc0\0\x02\x02\xcb\0\x71\x01\x12\x67\0\x50";
    for (header, extra, expected) in [
        (
            &v1("192.0.2.1")[..],
            "X-Forwarded-For: 6.6.6.6\r\n",
            "x-real-ip: 192.0.2.1\r\n",
        ),
        (v2, "", "x-real-ip: 192.0.2.2\r\n"),
        (
            b"PROXY TCP6 2001:db8::1 2001:db8::2 4711 80\r\n",
            "",
            "x-real-ip: 2001:db8::1\r\n",
        ),
        (
            &v1("198.51.100.1"),
            "X-Forwarded-For: 192.0.2.3\r\n",
            "x-real-ip: 192.0.2.3\r\n",
        ),
        (&v1("192.0.2.66"), "", "HTTP/1.1 403"),
    ] {
        let response = send_after(&shop, &balancer, header, extra).await?;
        assert!(response.contains(expected), "{expected}: {response}");
    }
    assert_eq!(
        shop.curl_tls(SHOP, "/")
            .source(&balancer)
            .arguments(&["--haproxy-protocol"])
            .send()
            .await?
            .status,
        200
    );
    assert!(shop.curl(SHOP, "/").source(&balancer).send().await.is_err());
    assert!(
        send_after(&shop, &direct, &v1("192.0.2.1"), "")
            .await?
            .starts_with("HTTP/1.1 400")
    );
    assert_eq!(
        shop.curl(SHOP, "/")
            .source(&direct)
            .reflect()
            .await?
            .header("x-real-ip"),
        Some(&*direct)
    );
    Ok(())
}

on_haproxy!(proxy_protocol:
    #[ignore = "make test-proxy, long"]
    only_listed_networks_use_the_proxy_protocol_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    only_listed_networks_use_the_proxy_protocol_on_3_4 = "3.4",
);
