//! Request tracing: the headers that backends receive, and the spans that a collector receives.

use std::net::SocketAddr;

use anyhow::Result;
use haptic_e2e::{
    Curl, HaproxyBuild, Haptic, OtlpSink, ReceivedSpan, RunOptions, Scrape, Shop, eventually, get, ingress, on_haproxy,
    service,
};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

const TRACE: &str = "5d1f0c7be2a94836b07c41d9a3e6f258";
const PARENT: &str = "7c30e9a1d45b82f6";
const STATE: &str = "vendor=a,other=b";
const GATEWAY_PORT: u16 = 18080;
/// The last byte of the address whose sampling decisions are followed.
const TRUSTED: u8 = 50;
const SPANS: &str = "haptic_request_spans_total";

/// The trace context that a backend received.
#[derive(Debug)]
struct Forwarded {
    trace: String,
    span: String,
    flags: String,
    state: Option<String>,
}

async fn forwarded(request: Curl) -> Result<Forwarded> {
    let received = request.header(&format!("tracestate: {STATE}")).reflect().await?;
    let values: Vec<_> = received
        .headers
        .iter()
        .filter(|(name, _)| name == "traceparent")
        .collect();
    let [(_, value)] = values[..] else {
        panic!("not one traceparent: {received:?}")
    };
    let ["00", trace, span, flags] = value.split('-').collect::<Vec<_>>()[..] else {
        panic!("{value}")
    };
    assert_eq!([trace.len(), span.len(), flags.len()], [32, 16, 2], "{value}");
    assert!(
        u128::from_str_radix(trace, 16)? != 0 && u64::from_str_radix(span, 16)? != 0 && span != PARENT,
        "{value}"
    );
    let state = received.header("tracestate").map(str::to_owned);
    Ok(Forwarded {
        trace: trace.to_owned(),
        span: span.to_owned(),
        flags: flags.to_owned(),
        state,
    })
}

fn traceparent(flags: &str) -> String {
    format!("traceparent: 00-{TRACE}-{PARENT}-{flags}")
}

fn metrics_address(shop: &Shop) -> SocketAddr {
    SocketAddr::new(shop.http().ip(), 9090)
}

async fn start(shop: &Shop, haproxy: &HaproxyBuild, variables: &[(&'static str, &str)]) -> Result<Haptic> {
    let environment = variables
        .iter()
        .map(|(name, value)| (*name, (*value).to_owned()))
        .collect();
    let arguments = vec![format!("--metrics-listen={}", metrics_address(shop))];
    let run = RunOptions {
        arguments,
        environment,
        ..RunOptions::default()
    };
    let mut haptic = Haptic::start(shop, haproxy, run)?;
    haptic.wait_until_served(shop).await;
    Ok(haptic)
}

async fn span_for(sink: &OtlpSink, path: &str) -> ReceivedSpan {
    let is_wanted = |span: &ReceivedSpan| span.attribute("url.path").is_some_and(|own| own.starts_with(path));
    eventually(&format!("the span of {path}"), async || {
        sink.received().spans.into_iter().find(is_wanted)
    })
    .await
}

fn assert_attributes(span: &ReceivedSpan, expected: &[(&str, &str)]) {
    for (key, value) in expected {
        assert_eq!(span.attribute(key).unwrap_or("missing"), *value, "{key} in {span:?}");
    }
}

async fn send(address: SocketAddr, requests: &[u8]) -> Result<String> {
    let (mut reader, mut writer) = TcpStream::connect(address).await?.into_split();
    let mut responses = String::new();
    tokio::try_join!(writer.write_all(requests), reader.read_to_string(&mut responses))?;
    Ok(responses)
}

async fn traces(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let sink = OtlpSink::start().await?;
    shop.add_libraries(&["gateway"])?;
    shop.add_gateway(GATEWAY_PORT)?;
    // The timeout makes the request take a hop inside HAProxy, which must not show.
    let rule = json!({ "backendRefs": [{ "name": "web", "port": 80 }], "timeouts": { "request": "30s" } });
    let route = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
        "metadata": { "name": "store", "namespace": "shop" },
        "spec": { "parentRefs": [{ "name": "edge" }], "rules": [rule] },
    });
    let down = service("down", SocketAddr::new(shop.address(60).parse()?, 9), None);
    let site = ingress("site", "a.test", "/", &[], "web");
    let broken = ingress("broken", "b.test", "/", &[], "down");
    shop.apply("routes", &[route.to_string(), site, broken, down])?;
    shop.configure(&json!({
        "request_tracing": { "enabled": true, "sample_percent": 0, "trusted_sources": [shop.address(TRUSTED)] },
        "access_log": { "fields": ["path", "trace_id", "span_id"] },
    }))?;
    let endpoint = sink.endpoint();
    let variables = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint.as_str()),
        ("OTEL_EXPORTER_OTLP_HEADERS", "x-tenant=blue"),
        ("OTEL_SERVICE_NAME", "edge"),
    ];
    let mut haptic = start(&shop, &haproxy, &variables).await?;
    let trusted = |request: Curl| request.source(&shop.address(TRUSTED));

    // Only a trusted source can force a span, and only with a valid header.
    let unsampled = || shop.curl("a.test", "/unsampled");
    for (request, flags) in [
        (unsampled().header(&traceparent("01")), "00"),
        (unsampled().header(&traceparent("ff")), "02"),
        (
            unsampled().header(&format!("traceparent: cc-{TRACE}-{PARENT}-01-future")),
            "00",
        ),
        (trusted(unsampled()).header(&traceparent("00")), "00"),
    ] {
        let context = forwarded(request).await?;
        assert_eq!(
            (&*context.trace, &*context.flags, context.state.as_deref()),
            (TRACE, flags, Some(STATE))
        );
    }
    let invalid = [
        format!("ff-{TRACE}-{PARENT}-01"),
        format!("00-{TRACE}-{PARENT}-01-more"),
        format!("cc-{TRACE}-{PARENT}-01x"),
        format!("00-{}-{PARENT}-01", TRACE.to_uppercase()),
        format!("00-{:032}-{PARENT}-01", 0),
        format!("00-{TRACE}-{:016}-01", 0),
    ];
    let invalid = invalid
        .iter()
        .map(|value| unsampled().header(&format!("traceparent: {value}")));
    for request in invalid.chain([
        unsampled(),
        unsampled().header(&traceparent("01")).header(&traceparent("01")),
    ]) {
        let context = forwarded(trusted(request)).await?;
        assert!(
            context.trace != TRACE && context.flags == "00" && context.state.is_none(),
            "{context:?}"
        );
    }

    let request = shop
        .curl_tls("a.test:8443", "/cart?token=secret")
        .arguments(&["--user", "user:secret"]);
    let context = forwarded(trusted(request).header("Cookie: id=secret").header(&traceparent("01"))).await?;
    assert_eq!((&*context.trace, &*context.flags), (TRACE, "01"));
    let span = span_for(&sink, "/cart").await;
    assert_eq!(
        (&*span.trace, &span.id, span.parent.as_deref()),
        (TRACE, &context.span, Some(PARENT))
    );
    assert_eq!((&*span.name, &*span.service, &*span.state), ("GET", "edge", STATE));
    assert!(
        span.server && !span.failed && span.start > 0 && span.start < span.end,
        "{span:?}"
    );
    let expected = [
        ("http.request.method", "GET"),
        ("http.response.status_code", "200"),
        ("url.scheme", "https"),
        ("url.path", "/cart"),
        ("server.address", "a.test"),
        ("server.port", "8443"),
        ("network.protocol.version", "2"),
        ("client.address", &shop.address(TRUSTED)),
        ("haptic.namespace", "shop"),
        ("haptic.ingress", "site"),
        ("haptic.service", "web"),
        ("error.type", "missing"),
    ];
    assert_attributes(&span, &expected);
    let line: Value = serde_json::from_str(&haptic.wait_for_message(0, &["/cart"]).await)?;
    assert_eq!((&line["trace_id"], &line["span_id"]), (&json!(TRACE), &json!(span.id)));
    assert_eq!(sink.received().spans.len(), 1);

    // Everything is sampled, and the access log is off.
    shop.configure(&json!({
        "request_tracing": { "enabled": true }, "access_log": { "enabled": false }, "server_header": "second",
    }))?;
    let health = shop.curl("a.test", "/haptic/healthz");
    let is_active = async || (health.send().await.ok()?.header("server") == Some("second")).then_some(());
    eventually("the second configuration", is_active).await;

    let gateway = SocketAddr::new(shop.http().ip(), GATEWAY_PORT);
    let context = forwarded(Curl::new(gateway, "http://store.test/gateway")).await?;
    let span = span_for(&sink, "/gateway").await;
    assert_eq!(
        (&span.trace, &span.id, &span.parent, &*context.flags),
        (&context.trace, &context.span, &None, "01")
    );
    assert_attributes(
        &span,
        &[
            ("haptic.route", "HTTPRoute/shop/store"),
            ("network.protocol.version", "1.1"),
        ],
    );
    assert_attributes(&span, &[("haproxy.backend", "shop__web_80"), ("haproxy.retries", "0")]);

    for (host, status, error) in [("b.test", "503", "503"), ("unknown.test", "404", "missing")] {
        shop.curl(host, &format!("/{status}")).send().await?;
        let span = span_for(&sink, &format!("/{status}")).await;
        assert_attributes(&span, &[("http.response.status_code", status), ("error.type", error)]);
        assert_eq!(span.failed, error != "missing");
    }

    // Separators, the record marker and invalid UTF-8 stay inside their attributes.
    let agent = "é,status=500 %41\x1e- span trace=1";
    let head = format!("PURGE /text,a=%2C HTTP/1.1\r\nHost: a.test\r\nConnection: close\r\nUser-Agent: {agent}");
    send(shop.http(), &[head.as_bytes(), b"\xff\r\n\r\n"].concat()).await?;
    let span = span_for(&sink, "/text").await;
    let expected = [
        ("user_agent.original", &*format!("{agent}\u{fffd}")),
        ("url.path", "/text,a=%2C"),
        ("http.response.status_code", "200"),
        ("http.request.method", "_OTHER"),
        ("http.request.method_original", "PURGE"),
    ];
    assert_attributes(&span, &expected);
    assert_eq!(span.name, "HTTP");

    // Span records are no requests.
    let metrics = Scrape::fetch(metrics_address(&shop)).await?;
    assert_eq!(
        metrics
            .sum("haptic_http_requests_total", &[("ingress", "site")])
            .to_string(),
        "14"
    );
    assert_eq!(
        metrics.sum("haptic_agent_log_lines_dropped_total", &[]).to_string(),
        "0"
    );
    assert!(metrics.sum(SPANS, &[("result", "sent")]) >= 1.0);

    // A shutdown sends the last spans.
    get(shop.http(), "a.test", "/last").await?;
    assert_eq!(haptic.stop().await.code(), Some(0));
    let received = sink.received();
    assert_eq!(
        (received.spans.len(), &received.errors),
        (6, &Vec::new()),
        "{:#?}",
        received.spans
    );
    for request in &received.raw {
        assert!(
            request.contains("application/x-protobuf") && request.contains("x-tenant: blue"),
            "{request}"
        );
        assert!(
            !request.contains("secret") && !request.contains("dXNlcjpzZWNyZXQ"),
            "{request}"
        );
    }
    assert_eq!(
        [haptic.lines_with(0, &["end_us"]), haptic.lines_with(0, &["/gateway\""])].concat(),
        [""; 0]
    );
    Ok(())
}

on_haproxy!(traces:
    #[ignore = "make test-proxy, long"]
    requests_become_spans_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    requests_become_spans_on_3_4 = "3.4",
);

async fn stalled_collector(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    // The kernel accepts connections, and nothing reads them.
    let collector = TcpListener::bind((shop.http().ip(), 0)).await?;
    let endpoint = format!("http://{}", collector.local_addr()?);
    shop.configure(&json!({ "request_tracing": { "enabled": true }, "access_log": { "fields": ["path"] } }))?;
    let mut haptic = start(&shop, &haproxy, &[("OTEL_EXPORTER_OTLP_ENDPOINT", &endpoint)]).await?;

    // More than the queue holds, in portions that fit into HAProxy's pipe.
    let request = "GET /flood HTTP/1.1\r\nHost: shop.localhost\r\n";
    let portion = format!(
        "{}{request}Connection: close\r\n\r\n",
        format!("{request}\r\n").repeat(999)
    );
    for sent in (1000..=5000).step_by(1000) {
        assert_eq!(
            send(shop.http(), portion.as_bytes())
                .await?
                .matches("HTTP/1.1 200")
                .count(),
            1000
        );
        eventually("a log line per request", async || {
            (haptic.lines_with(0, &["/flood"]).len() == sent).then_some(())
        })
        .await;
    }
    let metrics = Scrape::fetch(metrics_address(&shop)).await?;
    assert!(metrics.sum(SPANS, &[("result", "dropped")]) > 0.0 && metrics.sum(SPANS, &[("result", "sent")]) < 1.0);
    assert_eq!(haptic.stop().await.code(), Some(0));
    Ok(())
}

on_haproxy!(stalled_collector:
    #[ignore = "make test-proxy"]
    a_stalled_collector_costs_only_spans = "3.4",
);

async fn without_export(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let haptic = start(
        &shop,
        &haproxy,
        &[("OTEL_EXPORTER_OTLP_ENDPOINT", "grpc://user:hunter2@collector")],
    )
    .await?;
    haptic.wait_for_message(0, &["request spans cannot be exported"]).await;

    // Tracing is off by default, which leaves the headers as they are.
    let received = shop
        .curl("shop.localhost", "/")
        .header("traceparent: any")
        .header("tracestate: a")
        .reflect()
        .await?;
    assert_eq!(
        (received.header("traceparent"), received.header("tracestate")),
        (Some("any"), Some("a"))
    );
    assert!(!haptic.config()?.contains("span"));

    shop.configure(&json!({ "request_tracing": { "enabled": true, "sample_percent": 99.99 } }))?;
    let warning = eventually("a warning about the missing endpoint", async || {
        get(shop.http(), "shop.localhost", "/").await.ok()?;
        Some(haptic.lines_with(0, &["spans are not exported"])).filter(|lines| !lines.is_empty())
    });
    assert!(warning.await[0].contains("OTEL_EXPORTER_OTLP_ENDPOINT"));
    forwarded(shop.curl("shop.localhost", "/")).await?;
    assert_eq!(haptic.lines_with(0, &["hunter2"]), [""; 0]);
    Ok(())
}

on_haproxy!(without_export:
    #[ignore = "make test-proxy"]
    serves_with_an_invalid_endpoint = "3.4",
);
