//! Routes that select a web application firewall, which is an external SPOE agent.

mod agent;

use std::net::SocketAddr;

use agent::{Agent, BLOCKED, LENIENT, SILENT};
use anyhow::Result;
use haptic_e2e::{Curl, HaproxyBuild, Haptic, Shop, ingress, on_haproxy};
use serde_json::{Value, json};

const GATEWAY_PORT: u16 = 9200;
const AGENT_PORT: u16 = 9300;

on_haproxy!(inspects_requests:
    #[ignore = "make test-proxy"]
    firewall_inspects_selected_routes_and_fails_closed_on_3_4 = "3.4",
    #[ignore = "make test-proxy, long"]
    firewall_inspects_selected_routes_and_fails_closed_on_3_2 = "3.2",
);

async fn inspects_requests(haproxy: HaproxyBuild) -> Result<()> {
    let (shop, agent) = open().await?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let processes = haptic.processes()?;
    let route = |path: &str| {
        Curl::new(
            SocketAddr::new(shop.http().ip(), GATEWAY_PORT),
            &format!("http://route.test{path}"),
        )
    };

    let order = shop
        .curl("strict.test", "/orders?page=2")
        .source(&shop.address(40))
        .header("X-Note: gift");
    assert_eq!(order.arguments(&["--data", "item=1"]).send().await?.status, 200);
    let message = agent.take_messages().remove(0);
    let names: Vec<_> = message.iter().map(|(name, _)| name.as_str()).collect();
    assert_eq!(
        names.join(" "),
        "app src-ip src-port dst-ip dst-port method path query version headers body"
    );
    let values = [0, 1, 4, 5, 6, 7, 8, 10].map(|index| message[index].1.as_str());
    assert_eq!(
        values,
        [
            "strict",
            &shop.address(40),
            "8080",
            "POST",
            "/orders",
            "page=2",
            "1.1",
            "item=1"
        ]
    );
    assert!(message[9].1.contains("host: strict.test\r\n") && message[9].1.contains("x-note: gift\r\n"));

    let post = |host, body: &str| shop.curl(host, "/").arguments(&["--data", body]);
    let padding = "a".repeat(30_000);
    let blocked = format!("/?{BLOCKED}");
    let chunked = |curl: Curl| curl.header("Transfer-Encoding: chunked");
    for (index, (request, status, applications)) in [
        (shop.curl("strict.test", &blocked), 403, "strict"),
        (post("strict.test", &format!("{padding}{BLOCKED}")), 403, "strict"),
        (
            chunked(post("strict.test", &format!("{padding}{BLOCKED}"))),
            403,
            "strict",
        ),
        (post("strict.test", &padding.repeat(2)), 413, ""),
        (chunked(post("strict.test", &padding.repeat(2))), 413, ""),
        (post("uploads.test", &padding.repeat(2)), 200, "uploads"),
        (
            post("uploads.test", &format!("{BLOCKED}{}", padding.repeat(2))),
            403,
            "uploads",
        ),
        (shop.curl("strict.test", &format!("/?{SILENT}")), 503, "strict"),
        (shop.curl("open.test", &blocked), 200, ""),
        (
            shop.curl("open.test", &format!("/x/..%2Fadmin?{BLOCKED}")),
            403,
            "strict",
        ),
        (shop.curl("unknown.test", "/"), 403, ""),
        (route("/"), 200, "lenient strict"),
        (route(&blocked), 403, "lenient strict"),
        // The first application's result must not count for the second.
        (route(&format!("/?{SILENT}")), 503, "lenient strict"),
    ]
    .into_iter()
    .enumerate()
    {
        let served = shop.served();
        let actual = request.send().await?.status;
        let called: Vec<_> = agent
            .take_messages()
            .into_iter()
            .map(|mut message| message.remove(0).1)
            .collect();
        assert_eq!(
            (actual, called.join(" ").as_str()),
            (status, applications),
            "request {index}"
        );
        assert_eq!(shop.served() - served, u64::from(status == 200), "request {index}");
    }
    haptic.wait_for_message(0, &["shop/unknown", "firewall"]).await;

    shop.apply("strict", &[protected("strict", LENIENT)])?;
    shop.curl("strict.test", &blocked).until(200).await;
    shop.apply("open", &[protected("open", "strict")])?;
    shop.curl("open.test", &blocked).until(403).await;
    if haproxy.has_dynamic_backends() {
        assert_eq!(haptic.processes()?, processes);
    }

    let address = agent.stop().await;
    assert_eq!(shop.curl("strict.test", "/").send().await?.status, 503);
    assert_eq!(shop.curl("shop.localhost", "/").send().await?.status, 200);
    let _agent = Agent::start(address).await?;
    shop.curl("strict.test", "/").until(200).await;
    Ok(())
}

async fn open() -> Result<(Shop, Agent)> {
    let shop = Shop::open().await?;
    let address = SocketAddr::new(shop.http().ip(), AGENT_PORT);
    shop.add_libraries(&["annotations", "gateway"])?;
    shop.add_gateway(GATEWAY_PORT)?;
    shop.configure(&json!({ "firewall_agents": {
        "main": { "address": address, "applications": [LENIENT, "strict"], "timeout": "3s" },
        "partial": { "address": address, "applications": ["uploads"], "timeout": "3s", "partial_body": "Inspect" },
    } }))?;
    shop.apply("strict", &[protected("strict", "strict")])?;
    shop.apply("open", &[ingress("open", "open.test", "/", &[], "web")])?;
    let route = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
        "metadata": { "name": "web", "namespace": "shop" },
        "spec": { "parentRefs": [{ "name": "edge" }], "rules": [{ "backendRefs": [{ "name": "web", "port": 80 }] }] },
    });
    let routes = [
        protected("uploads", "uploads"),
        protected("unknown", "missing"),
        ingress(
            "admin",
            "open.test",
            "/admin",
            &[("haptic.rs/firewall", "strict")],
            "web",
        ),
        route.to_string(),
        policy("Gateway", "edge", LENIENT).to_string(),
        policy("HTTPRoute", "web", "strict").to_string(),
    ];
    shop.apply("routes", &routes)?;
    Ok((shop, Agent::start(address).await?))
}

fn protected(name: &str, application: &str) -> String {
    ingress(
        name,
        &format!("{name}.test"),
        "/",
        &[("haptic.rs/firewall", application)],
        "web",
    )
}

fn policy(kind: &str, name: &str, application: &str) -> Value {
    let target = json!({ "group": "gateway.networking.k8s.io", "kind": kind, "name": name });
    json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": { "name": name, "namespace": "shop" },
        "spec": { "targetRefs": [target], "firewall": application },
    })
}
