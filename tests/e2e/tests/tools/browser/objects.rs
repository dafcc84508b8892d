//! Invalid objects appear with a location and a next step, and disappear once they are fixed.

use anyhow::{Result, ensure};
use haptic_e2e::{Scripts, eventually, get, ingress};

use super::Fixture;

const BAD: &str = "#objects article.error";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn shows_a_rejected_object_with_its_location_until_it_is_fixed() -> Result<()> {
    let fixture = Fixture::open(Scripts::On).await?;
    let browser = &fixture.browser;
    fixture.navigate("/").await?;
    ensure!(
        browser
            .text("#objects")
            .await?
            .contains("No object has errors or warnings"),
        "no object must be listed yet"
    );
    // From here on, the page updates only through its live refresh.
    browser.execute("window.opened = 1").await?;

    let annotations = [("haptic.rs/backend-protocol", "dice")];
    fixture.shop.write(
        "common/bad.yaml",
        &ingress("bad", "bad.localhost", "/", &annotations, "web"),
    )?;
    let text = eventually("the rejected object", async || browser.text(BAD).await.ok()).await;
    for expected in [
        "Ingress shop/bad",
        "annotation haptic.rs/backend-protocol has the invalid value",
        "InvalidValue",
        "ingress.yaml:",
        "fix or remove the annotation",
    ] {
        ensure!(text.contains(expected), "{expected}:\n{text}");
    }
    ensure!(
        browser.text("#serving").await?.contains("Rejected objects"),
        "the overview must count rejected objects"
    );
    ensure!(
        get(fixture.shop.http(), "shop.localhost", "/")
            .await?
            .served_by()
            .is_some(),
        "other objects must still be served"
    );

    // A manifest that does not parse.
    fixture.shop.write("common/torn.yaml", "kind: [Ingress\n")?;
    eventually("the malformed manifest", async || {
        browser
            .text("#objects")
            .await
            .ok()
            .filter(|all| all.contains("torn.yaml"))
    })
    .await;

    fixture
        .shop
        .write("common/bad.yaml", &ingress("bad", "bad.localhost", "/", &[], "web"))?;
    fixture.shop.remove("common/torn.yaml")?;
    eventually("the findings to clear", async || {
        browser
            .text("#objects")
            .await
            .ok()
            .filter(|all| all.contains("No object has errors or warnings"))
    })
    .await;
    ensure!(
        browser.execute("return window.opened").await? == 1,
        "the page must not have been reloaded"
    );
    ensure!(
        get(fixture.shop.http(), "bad.localhost", "/")
            .await?
            .served_by()
            .is_some(),
        "the fixed Ingress must be served"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-tools"]
async fn shows_a_rejected_configuration_while_the_last_good_one_is_active() -> Result<()> {
    let fixture = Fixture::open(Scripts::Off).await?;
    fixture.shop.edit(
        haptic_e2e::CONFIG,
        "errorfile 503 general/503.http",
        "errorfile 503 general/503.http {{ nowhere }}",
    )?;
    let output = fixture.eventually("/", "#configuration", "rejected").await;
    ensure!(
        output.contains("`nowhere` is undefined") && output.contains("snippet frontend/40-shop:1"),
        "the error and its location must be shown:\n{output}"
    );
    ensure!(
        output.contains("active"),
        "the last good configuration must stay active:\n{output}"
    );
    fixture
        .shows("#notices [role=alert]", &["rejected", "`nowhere` is undefined"])
        .await;
    let header = fixture.browser.text("#identity").await?;
    ensure!(
        header.contains("configuration rejected") && !header.contains("healthy"),
        "{header}"
    );
    fixture.shop.edit(haptic_e2e::CONFIG, " {{ nowhere }}", "")?;
    haptic_e2e::eventually("the configuration to be accepted", async || {
        fixture.navigate("/").await.ok()?;
        fixture
            .browser
            .text("#configuration")
            .await
            .ok()
            .filter(|text| !text.contains("rejected"))
    })
    .await;
    Ok(())
}
