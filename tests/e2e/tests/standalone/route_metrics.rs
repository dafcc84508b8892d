//! The signs of an outage that need no traffic: the metrics of closed routes and of certificates, and the finding about a
//! dependency without endpoints.

use std::{collections::BTreeMap, fmt::Debug};

use anyhow::Result;
use haptic_e2e::{
    Certificate, Echo, Haptic, RunOptions, Scrape, Shop, artifacts::documented, builds, eventually, get, ingress,
    service,
};
use serde_json::{Value, json};

const CLOSED_ROUTES: &str = "haptic_closed_routes";
const EXPIRY: &str = "haptic_tls_certificate_expiry_timestamp_seconds";

async fn start(shop: &Shop) -> Result<Haptic> {
    let options = RunOptions {
        debug: Some(shop.debug()),
        ..RunOptions::default()
    };
    let mut haptic = Haptic::start(shop, &builds(&["3.4"])[0], options)?;
    haptic.wait_until_served(shop).await;
    Ok(haptic)
}

/// Waits until the series of a metric satisfy a condition. Their keys are the values of their labels, by label name.
async fn wait_for_series(
    shop: &Shop,
    metric: &str,
    expected: impl Debug,
    is_met: impl Fn(&BTreeMap<String, f64>) -> bool,
) {
    eventually(&format!("{metric} to have {expected:?}"), async || {
        let scrape = Scrape::fetch(shop.debug()).await.ok()?;
        let mut series = BTreeMap::new();
        for sample in scrape.samples(metric) {
            let labels = &documented("Metrics of the controller").ok()?[metric].labels;
            assert!(sample.labels.keys().eq(labels), "{sample:?}");
            let values: Vec<_> = sample.labels.values().cloned().collect();
            series.insert(values.join(" "), sample.value);
        }
        is_met(&series).then_some(())
    })
    .await;
}

/// Waits until the metric names these objects, and checks that the status page has the same routes.
async fn wait_for_closed(shop: &Shop, expected: &[&str]) -> Result<()> {
    wait_for_series(shop, CLOSED_ROUTES, expected, |series| series.keys().eq(expected)).await;

    let page: Value = serde_json::from_str(&get(shop.debug(), "localhost", "/debug/routes").await?.body)?;
    let routes = page["shown"].as_array().into_iter().flatten();
    let listed = routes.filter(|route| route["state"] == "closed").map(|_| 1.0);
    let counted = Scrape::fetch(shop.debug()).await?.sum(CLOSED_ROUTES, &[]);
    assert!((counted - listed.sum::<f64>()).abs() < 0.5, "{counted} in {page:#}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn closed_routes_have_a_series_for_their_object_until_they_open() -> Result<()> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations", "gateway"])?;
    shop.add_gateway(9200)?;
    let _haptic = start(&shop).await?;
    wait_for_closed(&shop, &[]).await?;

    let filter = json!({ "type": "ExtensionRef", "extensionRef": { "group": "haptic.rs", "kind": "RoutePolicy", "name": "login" } });
    let route = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": { "name": "staff", "namespace": "shop" },
        "spec": {
            "parentRefs": [{ "name": "edge" }], "hostnames": ["staff.test"],
            "rules": [{ "filters": [filter], "backendRefs": [{ "name": "web", "port": 80 }] }],
        },
    });
    let policy = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": { "name": "login", "namespace": "shop" },
        "spec": { "basicAuthSecret": "users" },
    });
    let password = ingress(
        "admin",
        "admin.test",
        "/",
        &[("haptic.rs/basic-auth-secret", "users")],
        "web",
    );
    let misspelt = ingress(
        "office",
        "office.test",
        "/",
        &[("haptic.rs/allowlist", "10.0.0.0/8")],
        "web",
    );

    // Each cause comes alone, so that the findings of another do not select its namespace.
    shop.apply("closed", &[&misspelt])?;
    wait_for_closed(&shop, &["Ingress office shop"]).await?;
    shop.apply("closed", &[route, policy])?;
    wait_for_closed(&shop, &["HTTPRoute staff shop"]).await?;
    shop.apply("closed", &[&password])?;
    wait_for_closed(&shop, &["Ingress admin shop"]).await?;
    assert_eq!(get(shop.http(), "admin.test", "/").await?.status, 403);

    let users = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "users", "namespace": "shop" },
        "stringData": { "auth": "ann:{PLAIN}password" },
    });
    shop.apply("users", &[users])?;
    wait_for_closed(&shop, &[]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn a_certificate_has_a_series_for_its_secret_while_it_is_served() -> Result<()> {
    const OWN: &str = "ssl/shop_orders.pem shop orders";
    const DEFAULT: &str = "ssl/default.pem shop default-tls";

    let shop = Shop::open().await?;
    shop.apply("orders-tls", &[Certificate::expired("orders.test")?.manifest("orders")])?;
    let mut route: Value = serde_json::from_str(&ingress("orders", "orders.test", "/", &[], "web"))?;
    route["spec"]["tls"] = json!([{ "hosts": ["orders.test"], "secretName": "orders" }]);
    shop.apply("orders", &[route])?;
    let _haptic = start(&shop).await?;

    let now = std::time::UNIX_EPOCH.elapsed()?.as_secs_f64();
    let is_valid = |series: &BTreeMap<String, f64>, key: &str| series.get(key).map(|expiry| *expiry > now);
    wait_for_series(&shop, EXPIRY, [OWN, DEFAULT], |series| {
        is_valid(series, OWN) == Some(false) && is_valid(series, DEFAULT) == Some(true)
    })
    .await;

    shop.apply("orders-tls", &[Certificate::issue("orders.test")?.manifest("orders")])?;
    wait_for_series(&shop, EXPIRY, "the renewal", |series| {
        is_valid(series, OWN) == Some(true)
    })
    .await;

    shop.remove("common/orders.yaml")?;
    wait_for_series(&shop, EXPIRY, "no series of the removed Ingress", |series| {
        !series.contains_key(OWN) && series.contains_key(DEFAULT)
    })
    .await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn an_authentication_service_without_endpoints_is_reported_without_a_reload() -> Result<()> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations"])?;
    let address = format!("{}:9100", shop.address(40)).parse()?;
    let _login = Echo::start("login", address).await?;
    let running = service("login", address, None);
    let without_slice = running.lines().next().unwrap_or_default();
    shop.apply("login", &[&running])?;
    let annotations = [("haptic.rs/auth-url", "http://login.shop.svc/check")];
    shop.apply("sso", &[ingress("sso", "sso.test", "/", &annotations, "web")])?;
    let haptic = start(&shop).await?;

    let wait_for = async |findings: f64, status: u16| {
        eventually(&format!("{findings} findings and the status {status}"), async || {
            let scrape = Scrape::fetch(shop.debug()).await.ok()?;
            let found = scrape.sum("haptic_findings", &[("code", "UnresolvedReference")]);
            let response = get(shop.http(), "sso.test", "/").await.ok()?;
            ((found - findings).abs() < 0.5 && response.status == status).then_some(())
        })
        .await;
    };
    let worker = || {
        anyhow::Ok(
            haptic
                .worker("show info")?
                .lines()
                .find(|line| line.starts_with("Pid:"))
                .map(str::to_owned),
        )
    };
    wait_for(0.0, 200).await;
    let first_worker = worker()?;
    assert!(first_worker.is_some());

    shop.apply("login", &[without_slice])?;
    wait_for(1.0, 500).await;
    haptic
        .wait_for_message(0, &["Ingress shop/sso", "Service shop/login"])
        .await;

    shop.apply("login", &[&running])?;
    wait_for(0.0, 200).await;
    assert_eq!(worker()?, first_worker);
    Ok(())
}
