//! A search agrees with the trace, and survives a click and a refresh.

use anyhow::{Result, ensure};
use haptic_e2e::{Scripts, Shop, ingress};
use serde_json::{Value, json};

use super::Fixture;

const GATEWAY_PORT: u16 = 8090;

async fn open() -> Result<Fixture> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations", "gateway"])?;
    shop.add_gateway(GATEWAY_PORT)?;

    let pattern = ingress(
        "pattern",
        "docs.test",
        "/api(/|$)(.*)",
        &[("haptic.rs/use-regex", "true")],
        "web",
    );
    let route = |name: &str, matches: Value, service: &str| {
        let rules = json!([{ "matches": matches, "backendRefs": [{ "name": service, "port": 80 }] }]);
        let route = json!({
            "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": { "name": name, "namespace": "shop" },
            "spec": { "parentRefs": [{ "name": "edge" }], "hostnames": ["route.test"], "rules": rules },
        });
        route.to_string()
    };
    let objects = [
        pattern.replace("Prefix", "ImplementationSpecific"),
        ingress("root", "docs.test", "/", &[], "web"),
        ingress("anywhere", "", "/shared", &[], "web"),
        route("reads", json!([{ "path": { "value": "/" } }]), "web"),
        route("writes", json!([{ "method": "POST" }]), "api"),
    ];
    shop.apply("routes", &objects)?;
    Fixture::with_shop(shop, Scripts::On).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn a_url_finds_the_route_that_gets_it() -> Result<()> {
    let fixture = open().await?;

    for (url, object) in [
        ("http://docs.test/api-docs", "Ingress shop/root"),
        ("http://docs.test//api/x", "Ingress shop/pattern"),
        ("http://other.test/shared/a", "Ingress shop/anywhere"),
        ("http://route.test/", "HTTPRoute shop/reads"),
        ("https://alice:pw@docs.test/x", "Ingress shop/root"),
    ] {
        fixture.navigate(&format!("/?routes={url}")).await?;
        let list = fixture.browser.text("#route-list").await?;
        ensure!(list.contains(object) && list.contains("1 of "), "{url}: {list}");
        ensure!(fixture.browser.count(".route").await? == 1, "{url}: {list}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn a_trace_follows_the_port_and_the_scheme() -> Result<()> {
    let fixture = open().await?;

    for (url, expected) in [
        ("http://route.test:8090/", "forwards"),
        ("http://route.test:8080/", "404"),
        ("https://route.test/", "404"),
        ("https://alice:pw@docs.test/x", "docs.test/x goes to backend"),
    ] {
        let answer = fixture.search(&[("host", url)]).await?;
        ensure!(answer.contains(expected), "{url}: {answer}");
        ensure!(expected != "404" || !answer.contains("forwards"), "{url}: {answer}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn the_search_and_the_focus_stay() -> Result<()> {
    const FOCUSED: &str = "return document.activeElement.textContent";
    let fixture = Fixture::open(Scripts::On).await?;
    fixture.navigate("/?routes=localhost").await?;

    fixture.browser.click(".route a").await?;
    fixture.shows("#answer", &["api.shop.localhost"]).await;
    fixture.shows("#route-count", &["match “localhost”"]).await;

    fixture
        .browser
        .execute("document.querySelector('.route a').focus()")
        .await?;
    let focused = fixture.browser.execute(FOCUSED).await?;
    let failing = ingress("lost", "lost.localhost", "/", &[], "gone");
    fixture.shop.apply("lost", &[failing])?;
    fixture.shows(".route", &["lost.localhost"]).await;
    assert_eq!(fixture.browser.execute(FOCUSED).await?, focused);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn a_long_list_of_servers_says_how_many_it_omits() -> Result<()> {
    let fixture = Fixture::open(Scripts::On).await?;
    let endpoints: Vec<_> = (1..=80)
        .map(|last| json!({ "addresses": [format!("192.0.2.{last}")] }))
        .collect();
    let one = haptic_e2e::service("many", "192.0.2.1:80".parse()?, None);
    let many = one.replace(r#"[{"addresses":["192.0.2.1"]}]"#, &json!(endpoints).to_string());
    fixture
        .shop
        .apply("many", &[many, ingress("many", "many.test", "/", &[], "many")])?;

    fixture
        .eventually("/?host=many.test", "#answer", "and 30 more servers")
        .await;
    Ok(())
}
