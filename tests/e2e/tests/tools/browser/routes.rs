//! The route list: every kind of route, its search and pages, and its figures while HAProxy serves requests.

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{CONFIG, Certificate, Scripts, Shop, eventually, get, ingress, service};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::{
    Fixture,
    hostile::{MARKUP, check_no_injection},
};

/// The condition keeps the route out of the validation tests of the libraries.
const OWN_ROUTE: &str = r#"  templateSnippets:
    units/70-own:
      template: |
        {% from "route-declarations" import declare_route, declare_backend %}
        {{ declare_backend("own", {"namespace": "shop", "name": "web", "port": 80}) }}
        {{ declare_route({"name": "shop/own", "hosts": ["own.localhost"],
            "targets": [{"backend": "own", "filters": {"prefix": "/v2"}}]}) }}
"#;

/// Searches that find one route each, with texts that its row must have.
const ROWS: [(&str, &[&str]); 16] = [
    (
        "Ingress shop/web",
        &["shop.localhost/", "prefix", "4096-01-01", "2 of 2", "shop_web_web_http"],
    ),
    ("https://SHOP.localhost/admin", &["Ingress shop/admin", "password"]),
    (
        "items.localhost",
        &["/items(/|$)(.*)", "regex", "address list", "2021-01-01", "expired"],
    ),
    (
        "api-next",
        &[
            "split.localhost",
            "canary",
            "weight 90",
            "shop_split_api_80",
            "weight 10",
            "default",
        ],
    ),
    (
        "store.localhost",
        &[
            "/pay",
            "exact, header x-key",
            "port 8091",
            "headers",
            "4096-01-01",
            "weight 3",
            "weight 1",
        ],
    ),
    ("eu.calls.localhost", &["*.calls.localhost/", "GRPCRoute shop/calls"]),
    (
        "vault",
        &["TLSRoute shop/vault", "TLS passthrough", "port 8092", "2 of 2"],
    ),
    ("queue", &["any host", "TCPRoute shop/queue", "port 8093", "2 of 2"]),
    ("tcp service", &["TCP service cache, port 8094", "2 of 2"]),
    ("own.localhost", &["configuration", "rewrite", "2 of 2"]),
    (
        "failing httproute",
        &["HTTPRoute shop/lost", "responds with 500", "InvalidBackend", "missing"],
    ),
    ("shadowed", &["HTTPRoute shop/twice", "_api_"]),
    ("locked.localhost", &["closed", "responds with 403", "nobody"]),
    (
        "skipped dice.localhost",
        &["Ingress shop/dice", "haptic.rs/backend-protocol has the invalid value"],
    ),
    ("skipped shop/late", &["shop.localhost", "RouteConflict"]),
    ("onerror", &["skipped", MARKUP]),
];

/// Returns the number of words in the tables of a trace, and those that are broken across lines.
const FIND_BROKEN_WORDS: &str = r##"
const [words, broken] = [[], []];
for (const table of document.querySelectorAll("#answer table")) {
  const walker = document.createTreeWalker(table, NodeFilter.SHOW_TEXT);
  while (walker.nextNode()) {
    for (const word of walker.currentNode.data.matchAll(/[A-Za-z]+/g)) {
      const range = new Range();
      range.setStart(walker.currentNode, word.index);
      range.setEnd(walker.currentNode, word.index + word[0].length);
      words.push(word[0]);
      if (range.getClientRects().length > 1) broken.push(word[0]);
    }
  }
}
return [words.length, broken];
"##;

/// Returns the elements that are wider than their box. A region that scrolls counts too.
const FIND_OVERFLOW: &str = r#"
return [...document.querySelectorAll("html, .scroll, .route th, .route td")]
  .filter((element) => element.scrollWidth > element.clientWidth).map((element) => element.outerHTML.slice(0, 200));
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn lists_every_kind_of_route_with_its_health_and_traffic() -> Result<()> {
    let fixture = Fixture::with_shop(shop().await?, Scripts::On).await?;
    let first = fixture
        .browser
        .execute("return document.querySelector('main section').id")
        .await?;
    ensure!(first == "routes", "the first section is {first}");
    check_rows(&fixture).await?;
    check_search_and_pages(&fixture).await?;
    check_gateway_trace(&fixture).await?;
    check_width(&fixture).await?;
    check_figures(&fixture).await?;
    check_stalled_pod(&fixture).await
}

async fn shop() -> Result<Shop> {
    let shop = Shop::open_with_admin().await?;
    shop.edit(CONFIG, "  templateSnippets:\n", OWN_ROUTE)?;
    shop.add_libraries(&["gateway", "tcp"])?;
    let cache = json!({ "port": 8094, "namespace": "shop", "service": "api", "service_port": 80 });
    shop.configure(&json!({ "tcp_services": { "cache": cache } }))?;
    shop.issue("store", "store.localhost")?;
    // Nothing listens on the address of the second endpoint of `half`.
    let alive = shop.address(31);
    let dead = shop.address(33);
    let half = service("half", format!("{alive}:9003").parse()?, None).replace(
        &format!(r#"["{alive}"]}}"#),
        &format!(r#"["{alive}"]}},{{"addresses":["{dead}"]}}"#),
    );
    let mut many: Value = serde_json::from_str(&ingress("many", "many.localhost", "/", &[], "web"))?;
    let paths = &mut many["spec"]["rules"][0]["http"]["paths"];
    let path =
        |number| json!({ "path": format!("/p{number:02}"), "pathType": "Exact", "backend": paths[0]["backend"] });
    *paths = (1..=30).map(path).collect();
    let long_host = ["w".repeat(63), "w".repeat(63), "w".repeat(63), "long".to_owned()].join(".");
    let objects = [
        include_str!("routes.yaml").to_owned(),
        Certificate::expired("items.localhost")?.manifest("expired"),
        half,
        many.to_string(),
        ingress("half", "half.localhost", "/", &[("haptic.rs/check", "true")], "half"),
        ingress("empty", "empty.localhost", "/", &[], "none"),
        ingress("split", "split.localhost", "/", &[], "web"),
        ingress(
            "locked",
            "locked.localhost",
            "/",
            &[("haptic.rs/allow-list", "nobody")],
            "web",
        ),
        ingress(
            "dice",
            "dice.localhost",
            "/",
            &[("haptic.rs/backend-protocol", "dice")],
            "web",
        ),
        ingress("late", "shop.localhost", "/", &[], "api"),
        ingress("hostile", MARKUP, "/", &[], "web"),
        ingress(
            &"w".repeat(253),
            &long_host,
            &format!("/{}", "w".repeat(900)),
            &[],
            &"w".repeat(63),
        ),
    ];
    shop.apply("routes", &objects)?;
    Ok(shop)
}

async fn check_rows(fixture: &Fixture) -> Result<()> {
    for (query, expected) in ROWS {
        let rows = rows(fixture, query).await?;
        ensure!(rows.len() == 1, "`{query}` must find one route: {rows:#?}");
        ensure!(
            expected.iter().all(|text| rows[0].contains(text)),
            "`{query}` must show {expected:?}: {}",
            rows[0]
        );
    }
    check_no_injection(fixture).await?;
    ensure!(
        get(fixture.shop.http(), "locked.localhost", "/").await?.status == 403,
        "the route must be closed"
    );
    ensure!(
        get(fixture.shop.http(), "dice.localhost", "/").await?.status == 404,
        "the route must be skipped"
    );
    let document = routes(fixture, "store.localhost").await?.to_string();
    ensure!(
        document.contains("x-key") && !document.contains("planted"),
        "header values must be omitted: {document}"
    );
    ensure!(
        rows(fixture, "planted").await?.is_empty(),
        "a search must not confirm a header's value"
    );
    Ok(())
}

async fn check_search_and_pages(fixture: &Fixture) -> Result<()> {
    let browser = &fixture.browser;
    let shows = async |selector: &str, expected: &str| fixture.shows(selector, &[expected]).await;
    for (query, expected) in [(MARKUP, "1 of"), ("many exact", "30 of")] {
        browser.fill("#route-query", query).await?;
        browser.click("#routes button").await?;
        ensure!(
            shows("#route-count", query).await.starts_with(expected),
            "`{query}` must find {expected} the routes"
        );
        check_no_injection(fixture).await?;
    }
    let first = shows("#route-list", "Page 1 of 2").await;
    ensure!(first.contains("/p25") && !first.contains("/p26"), "{first}");
    ensure!(first.contains("figures shared by 30 routes"), "{first}");
    browser.click("[rel=next]").await?;
    let second = shows("#route-list", "Page 2 of 2").await;
    ensure!(
        second.contains("/p26") && second.contains("/p30") && !second.contains("/p25"),
        "{second}"
    );
    Ok(())
}

async fn check_gateway_trace(fixture: &Fixture) -> Result<()> {
    fixture.navigate("/?host=lost.localhost").await?;
    fixture
        .shows("#answer .notice", &["HTTPRoute shop/lost", "failing", "InvalidBackend"])
        .await;

    fixture.browser.resize(390, 844).await?;
    fixture.navigate("/?host=https://store.localhost/pay").await?;
    let found = fixture.browser.execute(FIND_BROKEN_WORDS).await?;
    ensure!(found[0].as_u64() > Some(20) && found[1] == json!([]), "{found}");
    let width = fixture
        .browser
        .execute("return document.documentElement.scrollWidth")
        .await?;
    ensure!(width == 390, "the page is {width} pixels wide");
    Ok(())
}

async fn check_width(fixture: &Fixture) -> Result<()> {
    fixture.browser.resize(1280, 900).await?;
    ensure!(
        rows(fixture, "wwww").await?.len() == 1,
        "the route with long names must be listed"
    );
    let trace = fixture
        .browser
        .execute("return document.querySelector('.route a').getAttribute('href')")
        .await?;
    let long_search = format!("/?routes={}", "w".repeat(500));
    for path in [
        "/",
        "/?page=2",
        "/?routes=wwww",
        &long_search,
        trace.as_str().context("the row has no link")?,
    ] {
        fixture.navigate(path).await?;
        let overflow = fixture.browser.execute(FIND_OVERFLOW).await?;
        ensure!(overflow == json!([]), "{path} does not fit 1,280 pixels: {overflow:#}");
    }
    Ok(())
}

async fn check_figures(fixture: &Fixture) -> Result<()> {
    fixture
        .eventually("/?routes=half.localhost", ".endpoints.bad", "1 of 2")
        .await;
    // The page takes the second reading by itself.
    fixture.navigate("/?routes=empty.localhost").await?;
    let idle = async || {
        fixture
            .browser
            .text(".requests")
            .await
            .ok()
            .filter(|text| !text.contains("measuring"))
    };
    ensure!(
        eventually("the first rate", idle).await == "0\n0 in all",
        "the route has had no request"
    );

    routes(fixture, "split.localhost").await?;
    for _ in 0..20 {
        ensure!(
            get(fixture.shop.http(), "empty.localhost", "/").await?.status == 503,
            "the Service has no endpoints"
        );
        ensure!(
            get(fixture.shop.http(), "split.localhost", "/").await?.status == 200,
            "both Services respond"
        );
    }
    let errors = fixture
        .eventually("/?routes=empty.localhost", ".errors.bad", "20 in all")
        .await;
    ensure!(
        errors.lines().next().and_then(|rate| rate.parse::<f64>().ok()) > Some(0.0),
        "{errors}"
    );
    let figures = eventually("the requests of both backends", async || {
        let targets = routes(fixture, "split.localhost").await.ok()?["shown"][0]["targets"].take();
        let figures = [0, 1].map(|index| targets[index]["figures"].clone());
        (figures[0]["requests"].as_u64()? + figures[1]["requests"].as_u64()? == 20).then_some(figures)
    })
    .await;
    for figures in figures {
        let number = |pointer| {
            figures
                .pointer(pointer)
                .and_then(Value::as_f64)
                .context("a figure is missing")
        };
        let counted = number("/rates/requestsPerSecond")? * number("/rates/seconds")?;
        ensure!(
            (counted - number("/requests")?).abs() < 0.01,
            "the rate must cover these requests: {figures}"
        );
        ensure!(
            figures["errors"] == 0 && figures["rates"]["errorsPerSecond"] == 0.0,
            "{figures}"
        );
    }
    Ok(())
}

async fn check_stalled_pod(fixture: &Fixture) -> Result<()> {
    let worker = Pid::from_raw(fixture.haptic.processes()?.worker).context("the worker has no PID")?;
    kill_process(worker, Signal::STOP)?;
    fixture
        .eventually(
            "/?routes=half.localhost",
            "#unknown-figures",
            "worker in pod local does not respond",
        )
        .await;
    let row = fixture.browser.text(".route").await?;
    kill_process(worker, Signal::CONT)?;
    ensure!(row.matches("unknown").count() == 3 && !row.contains("in all"), "{row}");
    Ok(())
}

/// Opens a search, and returns the text of each route.
async fn rows(fixture: &Fixture, query: &str) -> Result<Vec<String>> {
    fixture
        .navigate(&format!("/?routes={}", query.replace(' ', "+")))
        .await?;
    let texts = fixture
        .browser
        .execute("return [...document.querySelectorAll('.route')].map((it) => it.innerText)");
    Ok(serde_json::from_value(texts.await?)?)
}

async fn routes(fixture: &Fixture, query: &str) -> Result<Value> {
    let response = get(
        fixture.shop.debug(),
        "localhost",
        &format!("/debug/routes?routes={query}"),
    )
    .await?;
    serde_json::from_str(&response.body).with_context(|| response.body.clone())
}
