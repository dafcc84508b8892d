//! An open page names the cause and the object of each outage, and is healthy again after the repair.

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{Certificate, Echo, SLICES, Scripts, Shop, eventually, get, ingress, service};
use rustix::process::{Pid, Signal, kill_process};

use super::Fixture;

const HEADER: &str = "#identity";
const FIRST_ROUTE: &str = ".route";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn route_without_endpoints_fails_until_it_has_some() -> Result<()> {
    let fixture = Fixture::open(Scripts::On).await?;
    let shop = &fixture.shop;
    request(&fixture, "shop.localhost", 100, 200).await?;
    fixture.navigate("/?routes=shop.localhost").await?;
    fixture.shows(HEADER, &["healthy"]).await;

    let slices = shop.read(SLICES)?;
    shop.write(SLICES, &slices.replacen("ready: true", "ready: false", 2))?;
    fixture
        .shows(FIRST_ROUTE, &["failing", "NoEndpoints", "Service shop/web"])
        .await;
    let header = fixture.shows(HEADER, &["1 route failing"]).await;
    ensure!(!header.contains("healthy"), "{header}");

    // Most requests since the last reload have failed, but that is past.
    request(&fixture, "shop.localhost", 200, 503).await?;
    shop.write(SLICES, &slices)?;
    let row = fixture.shows(FIRST_ROUTE, &["2 of 2", "200 in all"]).await;
    ensure!(!row.contains("failing"), "{row}");
    fixture.shows(HEADER, &["healthy"]).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn header_counts_the_routes_that_are_not_listed() -> Result<()> {
    let fixture = Fixture::open(Scripts::On).await?;
    let lost = |number| ingress(&format!("lost-{number}"), &format!("{number}.test"), "/", &[], "gone");
    fixture.shop.apply("lost", &(0..30).map(lost).collect::<Vec<_>>())?;

    fixture.navigate("/?routes=api.shop.localhost").await?;
    fixture.shows(HEADER, &["30 routes failing"]).await;
    fixture.browser.click("#identity a").await?;
    fixture.shows("#route-count", &["30 of 32 routes match"]).await;
    fixture
        .shows(FIRST_ROUTE, &["MissingService", "Service shop/gone"])
        .await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn dead_pod_is_named_with_and_without_health_checks() -> Result<()> {
    let fixture = Fixture::open(Scripts::On).await?;
    let shop = &fixture.shop;
    let address = format!("{}:9004", shop.address(41)).parse()?;
    let server = format!("{}-9004", shop.address(41));

    // The list does not have the route, so only the survey of all backends finds it.
    fixture.navigate("/?routes=api.shop&host=solo.test").await?;
    let checked = ingress("solo", "solo.test", "/", &[("haptic.rs/check", "true")], "solo");
    shop.apply("solo", &[service("solo", address, None), checked])?;
    fixture
        .shows("#answer", &["NoHealthyServer", "Service shop/solo"])
        .await;
    fixture
        .shows("#answer tbody", &[&server, "fails its health check"])
        .await;
    fixture.shows(HEADER, &["1 route failing"]).await;

    let pod = Echo::start("solo", address).await?;
    fixture.shows(HEADER, &["healthy"]).await;
    fixture.shows("#answer tbody", &["enabled"]).await;

    let plan = fixture.haptic.deployed_plan();
    let unchecked = ingress("solo", "solo.test", "/", &[], "solo");
    shop.apply("solo", &[service("solo", address, None), unchecked])?;
    fixture.haptic.wait_until_deployed(plan.as_deref()).await;
    drop(pod);
    let expected = ["NoHealthyServer", &server, "refuses or drops connections"];
    shows_under_load(&fixture, "solo.test", "#answer", &expected).await;

    let _pod = Echo::start("solo", address).await?;
    shows_under_load(&fixture, "solo.test", HEADER, &["healthy"]).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn first_row_names_a_dead_dependency_a_missing_secret_and_an_expired_certificate() -> Result<()> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations"])?;
    let fixture = Fixture::with_shop(shop, Scripts::On).await?;
    let shop = &fixture.shop;
    fixture.navigate("/").await?;

    let login = service("login", format!("{}:9004", shop.address(41)).parse()?, None);
    let without_pods = login.split("---").next().context("no Service")?;
    let sso = ingress(
        "sso",
        "sso.test",
        "/",
        &[("haptic.rs/auth-url", "http://login.shop.svc/")],
        "web",
    );
    shop.apply("outage", &[without_pods, &sso])?;
    let expected = ["Ingress shop/sso", "DependencyWithoutEndpoints", "Service shop/login"];
    fixture.shows(FIRST_ROUTE, &expected).await;
    fixture.shows(HEADER, &["1 route failing"]).await;

    shop.apply("outage", &[&login, &sso])?;
    let expected = ["Ingress shop/sso", "FailingDependency", "Service shop/login"];
    shows_under_load(&fixture, "sso.test", FIRST_ROUTE, &expected).await;

    let locked = ingress(
        "vault",
        "vault.test",
        "/",
        &[("haptic.rs/basic-auth-secret", "gone")],
        "web",
    );
    shop.apply("outage", &[locked])?;
    let expected = ["Ingress shop/vault", "closed", "Secret shop/gone does not exist"];
    fixture.shows(FIRST_ROUTE, &expected).await;
    fixture.shows(HEADER, &["1 route closed"]).await;

    let tls = r#""tls":[{"hosts":["stale.test"],"secretName":"old"}],"rules""#;
    let stale = ingress("stale", "stale.test", "/", &[], "web").replace(r#""rules""#, tls);
    shop.apply("outage", &[stale, Certificate::expired("stale.test")?.manifest("old")])?;
    fixture
        .shows(FIRST_ROUTE, &["Ingress shop/stale", "ExpiredCertificate", "shop_old"])
        .await;
    fixture.shows(HEADER, &["1 route failing"]).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn header_and_trace_report_a_deleted_class_and_a_hung_worker() -> Result<()> {
    const INGRESSES: &str = "common/ingresses.yaml";
    let fixture = Fixture::open(Scripts::On).await?;
    let shop = &fixture.shop;
    fixture.navigate("/?host=shop.localhost").await?;

    let manifests = shop.read(INGRESSES)?;
    let (_class, ingresses) = manifests.split_once("---\n").context("no IngressClass")?;
    shop.write(INGRESSES, ingresses)?;
    fixture.shows(HEADER, &["2 routes skipped"]).await;
    fixture
        .shows(FIRST_ROUTE, &["Ingress shop/api", "IngressClass haptic does not exist"])
        .await;
    fixture.shows("#answer", &["Ingress shop/web", "IngressClass"]).await;
    shop.write(INGRESSES, &manifests)?;
    fixture.shows(HEADER, &["healthy"]).await;
    fixture.shows("#answer tbody", &["enabled"]).await;

    let worker = Pid::from_raw(fixture.haptic.processes()?.worker).context("the worker has no PID")?;
    kill_process(worker, Signal::STOP)?;
    fixture.shows(HEADER, &["1 pod unresponsive"]).await;
    let page = fixture.browser.execute(
        r##"return ["#notices", "#answer", "#answer tbody", "#pods tbody"].map((it) => document.querySelector(it).innerText)"##,
    );
    let [notices, trace, servers, pods]: [String; 4] = serde_json::from_value(page.await?)?;
    kill_process(worker, Signal::CONT)?;

    for text in [notices, trace] {
        ensure!(text.contains("worker in pod local does not respond"), "{text}");
    }
    ensure!(!servers.contains("enabled"), "{servers}");
    ensure!(pods.contains("unresponsive") && !pods.contains("serving"), "{pods}");
    fixture.shows(HEADER, &["healthy"]).await;
    Ok(())
}

async fn request(fixture: &Fixture, host: &str, count: usize, status: u16) -> Result<()> {
    for _ in 0..count {
        let response = get(fixture.shop.http(), host, "/").await?;
        ensure!(response.status == status, "{response:?}");
    }
    Ok(())
}

/// Like [`Fixture::shows`], for what only requests reveal.
async fn shows_under_load(fixture: &Fixture, host: &str, selector: &str, expected: &[&str]) {
    eventually(&format!("{selector} to contain {expected:?}"), async || {
        get(fixture.shop.http(), host, "/").await.ok()?;
        let text = fixture.browser.text(selector).await.ok()?;
        expected.iter().all(|part| text.contains(part)).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn canary_that_only_a_header_selects_degrades_its_route() -> Result<()> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations"])?;
    let fixture = Fixture::with_shop(shop, Scripts::On).await?;
    let canary = |service| {
        let annotations = [("haptic.rs/canary", "true"), ("haptic.rs/canary-header", "X-Canary")];
        ingress("next", "shop.localhost", "/", &annotations, service)
    };
    let idle = service("idle", format!("{}:9004", fixture.shop.address(41)).parse()?, None);
    let without_pods = idle.split("---").next().context("no Service")?;

    fixture.navigate("/?routes=shop.localhost&host=shop.localhost").await?;
    fixture.shop.apply("canary", &[without_pods, &canary("idle")])?;

    fixture.shows(HEADER, &["1 route degraded"]).await;
    let trace = fixture.shows("#answer", &["Service shop/idle"]).await;
    ensure!(!trace.contains("ignored"), "{trace}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn server_that_fails_by_its_responses_is_not_counted_as_healthy() -> Result<()> {
    let fixture = Fixture::open(Scripts::On).await?;
    let shop = &fixture.shop;
    let dead = service("solo", format!("{}:9004", shop.address(41)).parse()?, None);
    shop.apply("solo", &[dead, ingress("solo", "solo.test", "/", &[], "solo")])?;

    fixture.navigate("/?routes=Service+shop/solo").await?;

    shows_under_load(&fixture, "solo.test", FIRST_ROUTE, &["NoHealthyServer", "0 of 1"]).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn refused_address_fails_its_route() -> Result<()> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations"])?;
    let name_server = std::net::SocketAddr::new(shop.http().ip(), 5353);
    let socket = tokio::net::UdpSocket::bind(name_server).await?;
    let records = vec![("login", shop.address(31).parse()?)];
    tokio::spawn(haptic_e2e::serve_dns(socket, records, std::sync::Arc::default()));
    shop.configure(&serde_json::json!({ "dns_servers": [name_server] }))?;
    let login = [("haptic.rs/auth-url", "http://login.example:9003/")];
    shop.apply("sso", &[ingress("sso", "sso.test", "/", &login, "web")])?;
    let fixture = Fixture::with_shop(shop, Scripts::On).await?;

    fixture.navigate("/").await?;

    shows_under_load(
        &fixture,
        "sso.test",
        FIRST_ROUTE,
        &["failing", "RefusedServer", "allowed_names"],
    )
    .await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn unreadable_configuration_and_busy_port_get_a_notice() -> Result<()> {
    let fixture = Fixture::open(Scripts::On).await?;
    let shop = &fixture.shop;
    fixture.navigate("/").await?;

    let config = shop.read(haptic_e2e::CONFIG)?;
    shop.write(haptic_e2e::CONFIG, &format!("{config}\n  broken: [\n"))?;
    fixture
        .shows("#notices", &["A file cannot be read", "config.yaml"])
        .await;

    shop.write(haptic_e2e::CONFIG, &config)?;
    let busy = std::net::TcpListener::bind((shop.http().ip(), 0))?;
    let port = busy.local_addr()?.port();
    shop.configure(&serde_json::json!({ "http_port": port }))?;
    fixture.shows("#notices", &[&port.to_string()]).await;
    Ok(())
}
