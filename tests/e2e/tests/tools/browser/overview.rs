//! The content of the status page, with and without JavaScript.

use anyhow::{Result, ensure};
use haptic_e2e::Scripts;
use serde_json::Value;

use super::Fixture;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn shows_the_status_without_javascript() -> Result<()> {
    let fixture = Fixture::open(Scripts::Off).await?;
    ensure!(
        fixture.browser.count("#live").await? == 0,
        "live refresh must not be offered without JavaScript"
    );
    check_facts(&fixture).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn javascript_adds_live_refresh_and_relative_times() -> Result<()> {
    let fixture = Fixture::open(Scripts::On).await?;
    ensure!(
        fixture.browser.count("#live").await? == 1,
        "live refresh must be offered"
    );
    ensure!(
        fixture
            .browser
            .execute("return document.getElementById('live').checked")
            .await?
            == true,
        "live refresh must be on by default"
    );
    let when = fixture.browser.text("#serving time").await?;
    ensure!(when == "now" || when.ends_with("ago"), "times must be relative: {when}");
    check_facts(&fixture).await
}

async fn check_facts(fixture: &Fixture) -> Result<()> {
    let browser = &fixture.browser;
    ensure!(
        browser.title().await? == "HAProxyTemplateConfig haptic/shop · haptic",
        "{}",
        browser.title().await?
    );
    let config = fixture.haptic.status("config")?;
    let plan = config["observedPlan"].as_str().unwrap_or_default();
    let serving = browser.text("#serving").await?;
    ensure!(
        plan.len() == 64 && serving.contains(&plan[..12]),
        "the active plan {plan} must be shown:\n{serving}"
    );
    ensure!(serving.contains("1 of 1"), "the only pod must run the plan:\n{serving}");
    let pods = browser.text("#pods").await?;
    for expected in ["local", "serving", "3.4", &plan[..12]] {
        ensure!(pods.contains(expected), "the pod table lacks {expected}:\n{pods}");
    }
    let reconciliations = browser.text("#reconciliations").await?;
    ensure!(
        reconciliations.contains("initial sync completed") && reconciliations.contains(" ms"),
        "{reconciliations}"
    );
    let plugins = browser.text("#plugins").await?;
    for plugin in ["error-file", "policy", "network"] {
        ensure!(plugins.contains(plugin), "{plugins}");
    }
    let resources = browser.text("#resources").await?;
    for resource in ["ingresses 2 synced", "endpointslices 2 synced", "secrets 3 synced"] {
        ensure!(resources.contains(resource), "{resource}:\n{resources}");
    }
    ensure!(
        browser.text("#configuration").await?.contains("active"),
        "the configuration must be active"
    );
    ensure!(
        browser.text("#identity").await?.contains("standalone"),
        "the role must be standalone"
    );

    // The JSON and metrics endpoints report the same state.
    let response = haptic_e2e::get(fixture.shop.debug(), "localhost", "/debug/status").await?;
    let status: Value = serde_json::from_str(&response.body)?;
    ensure!(
        status["serving"]["plan"] == plan && status["leadership"]["role"] == "standalone",
        "{status}"
    );
    let metrics = haptic_e2e::get(fixture.shop.debug(), "localhost", "/metrics").await?;
    ensure!(metrics.body.contains("haptic_reconciliation_total"), "{}", metrics.body);
    Ok(())
}
