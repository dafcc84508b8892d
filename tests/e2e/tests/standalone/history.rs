//! What the status page, the status files and the log report about a change, and about a cause that has gone.

use anyhow::Result;
use haptic_e2e::{Haptic, RunOptions, Shop, builds, eventually, get, ingress};
use serde_json::{Value, json};

/// The SHA-512 hash of `secret`.
const USERS: &str =
    "ada:$6$haptic$DjmkCGusnkAT4Qr2rVR.eldNfOvpP.Rmv775VyCDD3pdu3nuXiqF2C9GsaN9yayMecGe26QiOfkDTztq4wOZO0";

async fn serve(shop: &Shop) -> Result<Haptic> {
    let options = RunOptions {
        debug: Some(shop.debug()),
        ..RunOptions::default()
    };
    let mut haptic = Haptic::start(shop, &builds(&["3.4"])[0], options)?;
    haptic.wait_until_served(shop).await;
    haptic.wait_until_deployed(None).await;
    Ok(haptic)
}

async fn wait_for_page(shop: &Shop, description: &str, holds: impl Fn(&Value) -> bool) -> Value {
    eventually(description, async || {
        let response = get(shop.debug(), "localhost", "/debug/status").await.ok()?;
        serde_json::from_str(&response.body).ok().filter(&holds)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn one_save_of_two_objects_is_one_reload_that_names_both() -> Result<()> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations"])?;
    let haptic = serve(&shop).await?;
    let logged = haptic.lines().len();

    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "users", "namespace": "shop" },
        "stringData": { "auth": USERS },
    });
    let annotations = [("haptic.rs/basic-auth-secret", "users")];
    let locked = ingress("locked", "locked.localhost", "/", &annotations, "web");
    shop.apply("locked", &[locked, secret.to_string()])?;

    let names_ingress = |row: &Value| {
        row["cause"]
            .as_str()
            .is_some_and(|cause| cause.contains("Ingress shop/locked"))
    };
    let page = wait_for_page(&shop, "a row for the Ingress, and its reload", |page| {
        names_ingress(&page["reconciliations"][0]) && page["serving"]["plan"] == page["rendered"]
    })
    .await;
    let row = &page["reconciliations"][0];
    assert!(
        row["verdict"]
            .as_str()
            .is_some_and(|verdict| verdict.starts_with("reload")),
        "{row}"
    );
    assert!(row["reasons"][0].is_string(), "{row}");

    let line = [
        "reconciled:",
        "Ingress shop/locked added",
        "Secret shop/users added",
        "→ reload",
        "because",
    ];
    haptic.wait_for_message(logged, &line).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn warnings_from_the_start_go_with_their_causes() -> Result<()> {
    let shop = Shop::open().await?;
    shop.apply("dangling", &[ingress("dangling", "new.localhost", "/", &[], "new")])?;
    shop.remove("common/generated/default-tls.yaml")?;
    let haptic = serve(&shop).await?;
    wait_for_page(&shop, "the warnings about the Service and the certificate", |page| {
        let of_objects = page["objects"].to_string();
        of_objects.contains("shop/dangling") && page["config"]["warnings"].to_string().contains("default-tls")
    })
    .await;

    shop.write("common/new.yaml", &shop.route("new", "other.localhost"))?;
    shop.issue("default-tls", "default.shop.localhost")?;
    wait_for_page(&shop, "no warning", |page| {
        page["config"]["warnings"] == json!([]) && page["objects"]["shown"] == json!([])
    })
    .await;
    eventually("a status file without warnings", async || {
        let accepted = haptic.status("config").ok()?["accepted"].take();
        (!accepted["message"].as_str()?.contains("warnings")).then_some(())
    })
    .await;
    Ok(())
}
