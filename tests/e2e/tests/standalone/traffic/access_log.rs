//! The access log and the traffic metrics.

use std::net::SocketAddr;

use anyhow::Result;
use haptic_e2e::{CONFIG, HaproxyBuild, Haptic, RunOptions, Shop, eventually, get, ingress, on_haproxy};
use serde_json::json;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpStream, UdpSocket},
};

use super::{SHOP, logged, reconfigure};

async fn send(address: SocketAddr, request: &[u8]) -> Result<()> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(request).await?;
    stream.read_to_end(&mut Vec::new()).await?;
    Ok(())
}

async fn default_format(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let long_name = "n".repeat(253);
    shop.apply(
        "sites",
        &[
            ingress("site", "a.test", "/", &[], "web"),
            ingress(&long_name, "b.test", "/", &[], "api"),
        ],
    )?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;

    let received = shop
        .curl_tls("a.test", "/a/b?token=secret")
        .source(&shop.address(50))
        .reflect()
        .await?;
    let line = logged(&haptic, "\"/a/b\"").await?;
    let expected = json!({
        "client": shop.address(50), "method": "GET", "scheme": "https", "host": "a.test", "protocol": "HTTP/2.0",
        "status": 200, "namespace": "shop", "ingress": "site", "service": "web", "termination_state": "--",
        "request_id": received.header("x-request-id"),
    });
    for (name, value) in expected.as_object().into_iter().flatten() {
        assert_eq!(&line[name], value, "{name} in {line}");
    }
    for name in [
        "duration_ms",
        "request_ms",
        "queue_ms",
        "connect_ms",
        "response_ms",
        "bytes_sent",
        "bytes_received",
    ] {
        assert!(line[name].is_u64(), "{name} in {line}");
    }
    assert!(
        line["time"]
            .as_str()
            .is_some_and(|time| time.len() == 24 && time.ends_with('Z')),
        "{line}"
    );
    assert_eq!(haptic.lines_with(0, &["token=secret"]), [""; 0]);

    shop.curl("b.test", "/long-name").send().await?;
    let line = logged(&haptic, "/long-name").await?;
    assert_eq!((&line["namespace"], &line["service"]), (&json!("shop"), &json!("api")));
    shop.curl("unknown.test", "/no-route").send().await?;
    let line = logged(&haptic, "/no-route").await?;
    assert_eq!((&line["status"], &line["namespace"]), (&json!(404), &json!("-")));

    // Quotes, backslashes, the record marker and invalid UTF-8 stay inside their fields.
    let agent = "x\",\"status\":1,\\/\x1e200 0 namespace=forged {}\té\\";
    let head = format!(
        "GET /forge\"\\ HTTP/1.1\r\nHost: a.test\r\nConnection: close\r\nX-Request-ID: a\"b\r\nUser-Agent: {agent}"
    );
    send(shop.http(), &[head.as_bytes(), b"\xff\r\n\r\n"].concat()).await?;
    let line = logged(&haptic, "/forge").await?;
    assert_eq!(
        (&line["user_agent"], &line["path"], &line["status"]),
        (&json!(agent), &json!("/forge\"\\"), &json!(200))
    );
    assert_eq!(line["request_id"].as_str().map(str::len), Some(36));

    // The longest possible line is still complete.
    let quotes = "\"".repeat(9000);
    let controls = "\x02".repeat(9000);
    let head =
        format!("GET /huge{quotes} HTTP/1.1\r\nHost: a.test\r\nConnection: close\r\nUser-Agent: {controls}\r\n\r\n");
    send(shop.http(), head.as_bytes()).await?;
    assert_eq!(logged(&haptic, "/huge").await?["status"], 200);

    let _ = send(shop.https(), b"this is not TLS\r\n\r\n").await;
    assert_eq!(logged(&haptic, "handshake").await?["frontend"], "https");
    Ok(())
}

on_haproxy!(default_format:
    #[ignore = "make test-proxy, long"]
    logs_each_request_as_json_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    logs_each_request_as_json_on_3_4 = "3.4",
);

async fn other_formats(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.apply("site", &[ingress("site", "a.test", "/", &[], "web")])?;
    let fields = ["status", "path", "query", "tls_version", "backend", "server_address"];
    shop.configure(&json!({ "access_log": { "format": "text", "fields": fields, "request_headers": ["X-Note"] } }))?;
    let metrics = SocketAddr::new(shop.http().ip(), 9090);
    let options = RunOptions {
        arguments: vec![format!("--metrics-listen={metrics}")],
        ..RunOptions::default()
    };
    let mut haptic = Haptic::start(&shop, &haproxy, options)?;
    haptic.wait_until_served(&shop).await;

    shop.curl_tls("a.test", "/text?q=1")
        .header("X-Note: a\" status=1")
        .send()
        .await?;
    let line = haptic.wait_for_message(0, &["/text"]).await;
    let start = format!(
        "status=200 path=\"/text\" query=\"q=1\" tls_version=TLSv1.3 backend=shop_site_web_80 server_address={}",
        shop.address(1)
    );
    assert!(
        line.starts_with(&start) && line.ends_with(r#":9001 checks=- checks_us=0 x_note="a\" status=1""#),
        "{line}"
    );

    reconfigure(
        &shop,
        json!({ "access_log": { "log_format": "custom %ST %HM %[var(txn.path),json(utf8s)]" } }),
    )
    .await?;
    shop.curl("a.test", "/own").send().await?;
    assert_eq!(
        haptic.wait_for_message(0, &["own", "custom"]).await,
        r"custom 200 GET \/own"
    );

    reconfigure(&shop, json!({ "access_log": { "enabled": false } })).await?;
    shop.curl("a.test", "/silent").send().await?;
    eventually("three counted requests", async || {
        let body = get(metrics, "localhost", "/metrics").await.ok()?.body;
        let labels = [
            "requests_total",
            "namespace=\"shop\"",
            "ingress=\"site\"",
            "service=\"web\"",
            "2xx",
        ];
        body.lines()
            .any(|line| labels.iter().all(|label| line.contains(label)) && line.ends_with(" 3"))
            .then_some(())
    })
    .await;
    reconfigure(&shop, json!({ "access_log": {} })).await?;
    shop.curl(SHOP, "/last").send().await?;
    logged(&haptic, "/last").await?;
    assert_eq!(
        [haptic.lines_with(0, &["/silent"]), haptic.lines_with(0, &["healthz"])].concat(),
        [""; 0]
    );
    Ok(())
}

on_haproxy!(other_formats:
    #[ignore = "make test-proxy, long"]
    log_format_is_configurable_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    log_format_is_configurable_on_3_4 = "3.4",
);

async fn own_logging(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let syslog = UdpSocket::bind((shop.http().ip(), 5514)).await?;
    let snippet =
        json!({ "template": format!("log {} format raw local0\nlog-format 'own %ST'\n", syslog.local_addr()?) });
    shop.edit(
        CONFIG,
        "  templateSnippets:\n",
        &format!("  templateSnippets:\n    defaults/50-log: {snippet}\n"),
    )?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let mut line = [0; 100];
    let length = eventually("a syslog message", async || syslog.try_recv(&mut line).ok()).await;
    assert_eq!(&line[..length], b"own 200\n");
    assert_eq!(haptic.lines_with(0, &["traffic metrics", "are off"]), [""; 0]);
    Ok(())
}

on_haproxy!(own_logging:
    #[ignore = "make test-proxy"]
    logging_snippets_keep_their_format = "3.4",
);
