//! The decisions of `haptic explain` and of the status page, against the responses of HAProxy.

use std::process::Command;

use anyhow::Result;
use haptic_e2e::{CommandOutput, Connection, Curl, Haptic, RunOptions, Shop, binary, builds, get, ingress};
use serde_json::{Value, json};

use super::{PORT, address, backends, http_listener, open, route};

/// A method, a host and target, a header, the last byte of the client's address, and the expected status.
type Case = (&'static str, &'static str, &'static str, u8, u16);

const CASES: [Case; 11] = [
    ("GET", "site.test/admin/x", "X-A: b", 7, 200),
    ("GET", "site.test/admin/x", "X-A: b", 8, 403),
    ("GET", "site.test/admin;x/y", "X-A: b", 8, 403),
    ("GET", "site.test/x/..%2Fadmin", "X-A: b", 8, 403),
    ("GET", "site.test/moved", "X-A: b", 8, 302),
    ("GET", "items.test/items//7?a=b", "X-A: b", 8, 200),
    ("GET", "items.test/items/private", "X-A: b", 8, 404),
    ("GET", "match.test/", "X-Canary: yes", 8, 200),
    ("GET", "match.test/", "X-Canary: no", 8, 200),
    ("DELETE", "match.test/", "X-Canary: no", 8, 404),
    ("GET", "nobody.test/", "X-A: b", 8, 404),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn explain_predicts_the_response_of_haproxy() -> Result<()> {
    let shop = open(http_listener()).await?;
    shop.add_libraries(&["annotations"])?;
    let rewrite = [("haptic.rs/use-regex", "true"), ("haptic.rs/rewrite-target", "/v2/$1")];
    let by_header = json!({ "headers": [{ "name": "X-Canary", "value": "yes" }] });
    let rules = json!([
        { "matches": [by_header], "backendRefs": backends("new-1") },
        { "matches": [{ "method": "GET", "headers": [{ "name": "X-Canary", "value": "no" }] }], "backendRefs": backends("web-2") },
    ]);
    let objects = [
        ingress("site", "site.test", "/", &[], "web-1"),
        ingress(
            "admin",
            "site.test",
            "/admin",
            &[("haptic.rs/allow-list", &shop.address(7))],
            "web-2",
        ),
        ingress(
            "moved",
            "site.test",
            "/moved",
            &[("haptic.rs/redirect", "https://other.test/here")],
            "web-1",
        ),
        ingress("items", "items.test", "/items/(?!private)(.+)", &rewrite, "new-2")
            .replace("Prefix", "ImplementationSpecific"),
        route("match", rules).to_string(),
    ];
    shop.apply("routes", &objects)?;
    let run = RunOptions {
        debug: Some(shop.debug()),
        ..RunOptions::default()
    };
    let mut haptic = Haptic::start(&shop, &builds(&["3.4"])[0], run)?;
    haptic.wait_until_served(&shop).await;
    for case in CASES {
        compare(&shop, case).await?;
    }
    compare_unusual_requests(&shop).await
}

/// Sends requests that curl would correct, and requests for a host on the port of another kind of route.
async fn compare_unusual_requests(shop: &Shop) -> Result<()> {
    let ingress_port = shop.http().port();
    for (method, host, port, path, status) in [
        ("GET", "site.test", ingress_port, "/a b", 400),
        ("GET", "site.test", ingress_port, "/%zz", 400),
        ("CONNECT", "site.test", ingress_port, "/", 400),
        ("GET", "nobody.test", ingress_port, "/%zz", 400),
        ("GET", "match.test", PORT, "/a b", 400),
        ("GET", "match.test", PORT, "/%zz", 400),
        ("CONNECT", "match.test", PORT, "/", 400),
        ("GET", "site.test", PORT, "/", 404),
        ("GET", "site.test", PORT, "/%zz", 400),
    ] {
        let request = format!("{method} {path} HTTP/1.1\r\nHost: {host}:{port}\r\n\r\n");
        let response = Connection::open(address(shop, port)).await?.request(&request).await?;
        assert_eq!(response.status, status, "{request}");

        let path = path.replace('%', "%25").replace(' ', "%20");
        let query = format!("/debug/explain?method={method}&host={host}:{port}&path={path}");
        let trace: Value = serde_json::from_str(&get(shop.debug(), "localhost", &query).await?.body)?;
        let trace = &trace["route"];
        let decision = trace.get("decision").unwrap_or(&trace["listeners"][0]["decision"]);
        assert_eq!(decision["status"], status, "{request}{trace}");
        let summary = trace["summary"].as_str().unwrap_or_default();
        assert_eq!(summary.contains("400"), status == 400, "{request}{trace}");
    }
    Ok(())
}

async fn compare(shop: &Shop, (method, url, header, client, status): Case) -> Result<()> {
    let is_gateway = url.starts_with("match.");
    let url = format!("http://{url}");
    let client = shop.address(client);
    let request = Curl::new(if is_gateway { address(shop, PORT) } else { shop.http() }, &url);
    let request = request
        .arguments(&["--request", method])
        .header(header)
        .header("X-Reflect: 1")
        .source(&client);
    let response = request.until(status).await;

    let mut explain = Command::new(binary());
    explain.args([
        "explain", "--host", &url, "--method", method, "--header", header, "--client", &client, "-o", "json",
    ]);
    let output = CommandOutput::capture(
        explain
            .arg("--haproxy")
            .arg(&builds(&["3.4"])[0].path)
            .arg(shop.manifests()),
    )?;
    let trace: Value = serde_json::from_str(&output.out)?;
    let pointer = if is_gateway {
        "/listeners/0/decision"
    } else {
        "/decision"
    };
    let decision = trace.pointer(pointer).unwrap_or(&Value::Null);
    if status == 200 {
        // Each Service is named after its only server.
        let backend = decision["backend"].as_str().unwrap_or_default();
        assert!(
            response
                .header("x-served-by")
                .is_some_and(|name| backend.contains(name)),
            "{response:?}\n{trace}"
        );
        assert_eq!(decision["target"].as_str(), response.body.split(' ').nth(1), "{trace}");
    } else {
        assert_eq!(decision["status"], status, "{trace}");
        assert_eq!(decision["location"].as_str(), response.header("location"), "{trace}");
    }

    let fields = [
        ("host", url.as_str()),
        ("method", method),
        ("headers", header),
        ("client", &client),
    ];
    let page = |path: &str| {
        let page = Curl::new(shop.debug(), &format!("http://localhost{path}")).arguments(&["--get"]);
        fields.iter().fold(page, |page, (name, value)| {
            page.arguments(&["--data-urlencode", &format!("{name}={value}")])
        })
    };
    let live: Value = serde_json::from_str(&page("/debug/explain").send().await?.body)?;
    assert_eq!(live["route"].pointer(pointer), Some(decision));
    let html = page("/").send().await?.body;
    assert!(html.contains(&format!("arrives from {client}")), "{html}");
    Ok(())
}
