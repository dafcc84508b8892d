//! Each response that haptic makes itself has a reason, and the metrics count requests whether or not they are logged.

use std::net::SocketAddr;

use anyhow::Result;
use haptic_e2e::{CONFIG, HaproxyBuild, Haptic, RunOptions, Scrape, Shop, eventually, ingress, on_haproxy, service};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream, UdpSocket},
};

use super::logged;

const METERED: (&str, &str) = ("haptic.rs/bandwidth-limit", "1m");
const TIMEOUT: (&str, &str) = ("haptic.rs/response-timeout", "200ms");
const UNLOGGED: (&str, &str) = ("haptic.rs/access-log", "false");

/// The name of an Ingress, its annotations and its Service, and then the status and the reason of its response.
type Outage<'a> = (&'a str, &'a [(&'a str, &'a str)], &'a str, u16, &'a str);

#[rustfmt::skip]
const OUTAGES: [Outage<'_>; 16] = [
    ("good", &[], "web", 200, "-"),
    ("good-hop", &[METERED], "web", 200, "-"),
    ("empty", &[], "empty", 503, "no_endpoints"),
    ("empty-hop", &[METERED], "empty", 503, "no_endpoints"),
    ("dead", &[], "dead", 503, "backend_unreachable"),
    ("dead-hop", &[METERED], "dead", 503, "backend_unreachable"),
    ("slow", &[TIMEOUT], "slow", 504, "backend_timeout"),
    ("slow-hop", &[TIMEOUT, METERED], "slow", 504, "backend_timeout"),
    ("crashing", &[], "crashing", 502, "backend_closed"),
    ("sso", &[("haptic.rs/auth-url", "http://empty.shop.svc/")], "web", 500, "auth_unavailable"),
    ("closed", &[("haptic.rs/basic-auth-secret", "deleted")], "web", 403, "route_closed"),
    ("listed", &[("haptic.rs/allow-list", "192.0.2.0/24")], "web", 403, "address_denied"),
    ("limited", &[("haptic.rs/rate-limit", "1/h")], "web", 429, "rate_limit"),
    ("moved", &[("haptic.rs/https-redirect", "true")], "web", 308, "redirect"),
    ("fixed", &[("haptic.rs/fixed-response-status", "410")], "web", 410, "fixed_response"),
    ("own", &[], "web", 451, "rule"),
];

fn metrics_address(shop: &Shop) -> SocketAddr {
    SocketAddr::new(shop.http().ip(), 9090)
}

async fn serve(shop: &Shop, haproxy: &HaproxyBuild) -> Result<Haptic> {
    let options = RunOptions {
        arguments: vec![format!("--metrics-listen={}", metrics_address(shop))],
        ..RunOptions::default()
    };
    let mut haptic = Haptic::start(shop, haproxy, options)?;
    haptic.wait_until_served(shop).await;
    Ok(haptic)
}

fn set_snippet(shop: &Shop, name: &str, template: &str) -> Result<()> {
    let mut config: Value = serde_norway::from_str(&shop.read(CONFIG)?)?;
    config["spec"]["templateSnippets"][name] = json!({ "template": template });
    shop.write(CONFIG, &serde_norway::to_string(&config)?)
}

async fn wait_for_count(shop: &Shop, labels: &[(&str, &str)], count: f64) {
    eventually(&format!("{count} responses with {labels:?}"), async || {
        let scrape = Scrape::fetch(metrics_address(shop)).await.ok()?;
        ((scrape.sum("haptic_http_responses_total", labels) - count).abs() < 0.5).then_some(())
    })
    .await;
}

fn service_without_endpoints() -> Value {
    json!({
        "apiVersion": "v1", "kind": "Service", "metadata": { "name": "empty", "namespace": "shop" },
        "spec": { "ports": [{ "name": "http", "port": 80 }] },
    })
}

async fn outages(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations"])?;
    let rule = "http-request return status 451 if { var(txn.host) -m str own.test }\n";
    set_snippet(&shop, "routed/25-own", rule)?;

    let slow = TcpListener::bind((shop.address(40), 9100)).await?;
    let crashing = TcpListener::bind((shop.address(40), 9101)).await?;
    let mut objects = vec![
        service_without_endpoints().to_string(),
        service("slow", slow.local_addr()?, None),
        service("crashing", crashing.local_addr()?, None),
        service("dead", SocketAddr::new(slow.local_addr()?.ip(), 9102), None),
    ];
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = crashing.accept().await {
            let _ = stream.read(&mut [0; 4096]).await;
        }
    });
    for (name, annotations, backend, ..) in OUTAGES {
        objects.push(ingress(name, &format!("{name}.test"), "/", annotations, backend));
    }
    shop.apply("outages", &objects)?;
    let haptic = serve(&shop, &haproxy).await?;
    shop.curl("limited.test", "/").until(429).await;

    for (name, _, _, status, reason) in OUTAGES {
        let path = format!("/{name}/probe");
        let curl = if reason == "redirect" {
            Shop::curl
        } else {
            Shop::curl_tls
        };
        let response = curl(&shop, &format!("{name}.test"), &path).send().await?;
        let line = logged(&haptic, &path).await?;

        let shown = ["status", "reason", "namespace", "ingress"].map(|field| line[field].clone());
        let expected = [json!(status), json!(reason), json!("shop"), json!(name)];
        assert_eq!((response.status, shown), (status, expected), "{line}");

        let reason = if reason == "-" { "backend" } else { reason };
        let count = if name == "limited" { 2.0 } else { 1.0 };
        wait_for_count(&shop, &[("ingress", name), ("reason", reason)], count).await;
    }
    wait_for_count(&shop, &[("ingress", "closed"), ("status", "403")], 1.0).await;

    shop.curl("unknown.test", "/unknown/probe").send().await?;
    assert_eq!(logged(&haptic, "/unknown/probe").await?["reason"], "no_route");

    let mut stream = TcpStream::connect(shop.http()).await?;
    stream.write_all(b"GET /a b HTTP/1.1\r\n\r\n").await?;
    assert_eq!(logged(&haptic, "unreadable").await?["status"], 400);
    wait_for_count(&shop, &[("reason", "unreadable"), ("status", "400")], 1.0).await;
    Ok(())
}

on_haproxy!(outages:
    #[ignore = "make test-proxy"]
    one_log_line_names_the_cause_and_the_object_on_3_2 = "3.2",
    #[ignore = "make test"]
    one_log_line_names_the_cause_and_the_object_on_3_4 = "3.4",
);

async fn closed_gateway_route(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations", "gateway"])?;
    shop.add_gateway(9080)?;
    let route = |name: &str, annotations: Value, backend: &str| {
        json!({
            "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
            "metadata": { "name": name, "namespace": "shop", "annotations": annotations },
            "spec": {
                "parentRefs": [{ "name": "edge" }], "hostnames": [format!("{name}.test")],
                "rules": [{ "backendRefs": [{ "name": backend, "port": 80 }] }],
            },
        })
    };
    let closed = route("closed", json!({ "haptic.rs/route-policy": "deleted" }), "web");
    shop.apply("routes", &[closed, route("lost", json!({}), "deleted")])?;
    let haptic = serve(&shop, &haproxy).await?;

    for (name, reason) in [("closed", "route_closed"), ("lost", "route_invalid")] {
        let path = format!("/{name}/probe");
        haptic_e2e::get(SocketAddr::new(shop.http().ip(), 9080), &format!("{name}.test"), &path).await?;

        let line = logged(&haptic, &path).await?;
        let shown = ["reason", "namespace", "route"].map(|field| line[field].clone());
        assert_eq!(shown, [reason, "shop", &format!("HTTPRoute/shop/{name}")], "{line}");
        wait_for_count(&shop, &[("namespace", "shop"), ("reason", reason)], 1.0).await;
    }
    Ok(())
}

on_haproxy!(closed_gateway_route:
    #[ignore = "make test-proxy"]
    the_line_of_a_gateway_route_names_it = "3.4",
);

/// Sends a request to an unlogged route, a good one and a failing one, in this order.
async fn send_three_kinds(haproxy: &HaproxyBuild, shop: &Shop, rules: &str) -> Result<Haptic> {
    shop.add_libraries(&["annotations"])?;
    set_snippet(shop, "frontend/40-logging", rules)?;
    let objects = [
        service_without_endpoints().to_string(),
        ingress("unlogged", "unlogged.test", "/", &[UNLOGGED], "empty"),
        ingress("good", "good.test", "/", &[], "web"),
        ingress("failing", "failing.test", "/", &[], "empty"),
    ];
    shop.apply("routes", &objects)?;
    let haptic = serve(shop, haproxy).await?;

    for name in ["unlogged", "good", "failing"] {
        shop.curl(&format!("{name}.test"), &format!("/{name}")).send().await?;
    }
    logged(&haptic, "/failing").await?;
    assert_eq!(haptic.lines_with(0, &["/unlogged\""]), [""; 0]);
    Ok(haptic)
}

async fn errors_only(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let haptic = send_three_kinds(&haproxy, &shop, "option dontlog-normal\n").await?;

    for name in ["unlogged", "good", "failing"] {
        wait_for_count(&shop, &[("ingress", name)], 1.0).await;
    }
    assert_eq!(haptic.lines_with(0, &["/good\""]), [""; 0]);
    assert_eq!(haptic.lines_with(0, &["traffic metrics"]), [""; 0]);
    Ok(())
}

on_haproxy!(errors_only:
    #[ignore = "make test-proxy"]
    metrics_count_what_is_not_logged_on_3_2 = "3.2",
    #[ignore = "make test"]
    metrics_count_what_is_not_logged_on_3_4 = "3.4",
);

async fn own_target(haproxy: HaproxyBuild) -> Result<()> {
    for level in ["info", ""] {
        let shop = Shop::open().await?;
        let syslog = UdpSocket::bind((shop.http().ip(), 5514)).await?;
        let rules = format!("log {} len 4096 format raw local0 {level}\n", syslog.local_addr()?);
        let haptic = send_three_kinds(&haproxy, &shop, &rules).await?;

        let mut received = String::new();
        while !received.contains("/failing") {
            let mut message = [0; 4096];
            let length = eventually("a syslog message", async || syslog.try_recv(&mut message).ok()).await;
            received += std::str::from_utf8(&message[..length])?;
        }
        assert!(received.contains("no_endpoints"), "{received}");
        assert!(!received.contains("/unlogged"), "{received}");

        if level.is_empty() {
            haptic.wait_for_message(0, &["traffic metrics lack"]).await;
        } else {
            wait_for_count(&shop, &[("ingress", "unlogged")], 1.0).await;
        }
    }
    Ok(())
}

on_haproxy!(own_target:
    #[ignore = "make test-proxy"]
    a_syslog_server_gets_no_line_of_an_unlogged_route = "3.4",
);
