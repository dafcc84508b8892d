//! Every section keeps refreshing whatever the user does, and old data is marked as old.

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{Scripts, eventually, ingress};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use super::Fixture;

const IS_CHECKED: &str = "return document.getElementById('live').checked";
const SELECT_HOST_AND_FOCUS_TABLE: &str = r##"
document.querySelector("#routes .scroll").focus();
getSelection().selectAllChildren(document.querySelector(".route a"));
"##;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn refresh_continues_after_a_click_a_trace_a_search_and_the_way_back() -> Result<()> {
    let fixture = Fixture::open(Scripts::On).await?;
    let browser = &fixture.browser;
    let add_route = |name: &str| {
        let route = ingress(name, &format!("{name}.test"), "/", &[], "web");
        fixture.shop.apply(name, &[route])
    };

    fixture.navigate("/").await?;
    browser.execute(SELECT_HOST_AND_FOCUS_TABLE).await?;
    add_route("while-focused")?;
    fixture.shows("#route-list", &["while-focused.test"]).await;
    let kept = browser.execute("return [document.activeElement.className, getSelection().toString()]");
    let kept = kept.await?;
    ensure!(kept == json!(["scroll", "api.shop.localhost/"]), "{kept}");

    let trace = fixture.search(&[("host", "traced.test")]).await?;
    ensure!(trace.contains("no route"), "{trace}");
    browser.click("#answer summary").await?;
    browser.fill("#path", "/half-typed").await?;
    add_route("traced")?;
    fixture.shows("#answer", &["shop_traced_web_80"]).await;
    let typed = browser.execute("return document.getElementById('path').value").await?;
    ensure!(typed == "/half-typed", "{typed}");

    browser.fill("#route-query", "searched").await?;
    browser.click("#routes button").await?;
    fixture.shows("#route-count", &["0 of"]).await;
    add_route("searched")?;
    fixture.shows("#route-count", &["1 of"]).await;

    browser.back().await?;
    fixture.shows("#answer", &["traced.test"]).await;
    add_route("went-back")?;
    fixture.shows("#route-list", &["went-back.test"]).await;
    ensure!(browser.execute(IS_CHECKED).await? == true, "the box must stay ticked");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn paused_page_shows_its_age_and_stays_paused_in_its_tab() -> Result<()> {
    let fixture = Fixture::open(Scripts::On).await?;
    let browser = &fixture.browser;
    browser.click("#live").await?;
    fixture.navigate("/?routes=test").await?;
    ensure!(browser.execute(IS_CHECKED).await? == false, "the choice must last");

    fixture
        .shop
        .apply("new", &[ingress("new", "new.test", "/", &[], "web")])?;
    fixture.shows("#staleness", &["Refresh is off", "seconds ago"]).await;
    ensure!(browser.count(".route").await? == 0, "a paused page must not change");

    browser.click("#live").await?;
    fixture.shows(".route", &["new.test"]).await;
    ensure!(browser.text("#staleness").await?.is_empty(), "the notice must go");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn page_of_a_stopped_haptic_shows_its_age_and_no_health() -> Result<()> {
    let mut fixture = Fixture::open(Scripts::On).await?;
    let haptic = Pid::from_raw(fixture.haptic.pid()).context("haptic has no PID")?;

    kill_process(haptic, Signal::STOP)?;
    let while_stopped = check_notice(&fixture).await;
    kill_process(haptic, Signal::CONT)?;
    while_stopped?;
    fixture.shows("#identity", &["healthy"]).await;
    eventually("the notice to go", async || {
        fixture.browser.text("#staleness").await.ok().filter(String::is_empty)
    })
    .await;

    fixture.haptic.stop().await;
    check_notice(&fixture).await
}

async fn check_notice(fixture: &Fixture) -> Result<()> {
    fixture
        .shows("#staleness", &["haptic does not respond", "seconds ago"])
        .await;
    let header = fixture.browser.text("#identity").await?;
    ensure!(!header.contains("healthy"), "{header}");
    let pods = fixture.browser.text("#pods").await?;
    ensure!(!pods.contains("serving"), "{pods}");
    Ok(())
}
