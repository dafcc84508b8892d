//! A host stays with the namespace that serves it, through edits, restarts and moves.

use anyhow::Result;
use haptic_e2e::{Haptic, Shop, builds};
use serde_json::{Value, json};

use super::fixtures::{
    annotated, ingress, outcome, rule, site, sync, wait_for_certificate, wait_for_finding, wait_for_outcome, write,
};

/// Builds an Ingress of the namespace `rival` that is older than all others. Its Service does not exist, so it gives 503.
fn rival(host: &str, path: &str) -> Value {
    let mut object = ingress("old", json!({ "rules": [rule(host, &[(path, "Prefix", "absent")])] }));
    object["metadata"]["namespace"] = "rival".into();
    object["metadata"]["creationTimestamp"] = "2001-01-01T00:00:00Z".into();
    object
}

fn pay() -> Value {
    ingress("pay", json!({ "rules": [site("pay.test")] }))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test"]
async fn an_edit_of_an_older_ingress_takes_no_host_also_after_a_restart() -> Result<()> {
    let shop = Shop::open().await?;
    let haproxy = builds(&["3.4"]).remove(0);
    write(&shop, "pay", &[pay()])?;
    write(&shop, "rival", &[rival("old.test", "/")])?;
    let mut haptic = Haptic::serve(&shop, &haproxy).await?;
    wait_for_outcome(&shop, "pay.test", "/", "web").await;

    write(&shop, "rival", &[rival("pay.test", "/")])?;
    wait_for_finding(&haptic, "belongs to the namespace shop").await;
    sync(&shop, "edited").await?;
    assert_eq!(outcome(&shop, "pay.test", "/").await, "web");

    haptic.stop().await;
    drop(haptic);
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    sync(&shop, "restarted").await?;
    assert_eq!(outcome(&shop, "pay.test", "/").await, "web");

    // The owner shares the host, and then gives it up.
    write(&shop, "rival", &[rival("pay.test", "/guest")])?;
    write(
        &shop,
        "pay",
        &[annotated(pay(), "haptic.rs/share-hosts-with", "blog, rival")],
    )?;
    wait_for_outcome(&shop, "pay.test", "/guest", "503").await;
    write(&shop, "pay", &[pay()])?;
    wait_for_outcome(&shop, "pay.test", "/guest", "web").await;

    // The owner may only be replacing its Ingress, so the skipped one needs to announce a move.
    shop.remove("common/pay.yaml")?;
    wait_for_outcome(&shop, "pay.test", "/guest", "404").await;
    sync(&shop, "deleted").await?;
    assert_eq!(outcome(&shop, "pay.test", "/guest").await, "404");
    write(
        &shop,
        "rival",
        &[annotated(
            rival("pay.test", "/guest"),
            "haptic.rs/move-hosts-from",
            "shop",
        )],
    )?;
    wait_for_outcome(&shop, "pay.test", "/guest", "503").await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn another_namespace_cannot_replace_the_certificate_of_a_host() -> Result<()> {
    let shop = Shop::open().await?;
    let own = shop.issue("wild", "*.wild.test")?;
    let spec = json!({ "rules": [site("www.wild.test")], "tls": [{ "hosts": ["*.wild.test"], "secretName": "wild" }] });
    write(&shop, "wild", &[ingress("wild", spec)])?;
    let haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    wait_for_certificate(&shop, "www.wild.test", &own).await;

    let secret = haptic_e2e::Certificate::issue("www.wild.test")?
        .manifest("cert")
        .replace("namespace: shop", "namespace: rival");
    shop.write("common/rival-secret.yaml", &secret)?;
    for (name, host, hosts, finding) in [
        (
            "listed",
            "rival.test",
            json!(["www.wild.test"]),
            "host www.wild.test is skipped",
        ),
        (
            "unlisted",
            "",
            json!([]),
            "the certificate is not used for www.wild.test",
        ),
    ] {
        let mut object = rival(host, "/rival");
        object["spec"]["tls"] = json!([{ "hosts": hosts, "secretName": "cert" }]);
        write(&shop, "rival", &[object])?;
        wait_for_finding(&haptic, finding).await;
        sync(&shop, name).await?;
        wait_for_certificate(&shop, "www.wild.test", &own).await;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn isolation_starts_only_with_the_values_that_keep_the_traffic() -> Result<()> {
    let shop = Shop::open().await?;
    shop.configure(&json!({ "untrusted_tenants": false }))?;
    write(&shop, "pay", &[pay(), rival("pay.test", "/guest")])?;
    let haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    wait_for_outcome(&shop, "pay.test", "/guest", "503").await;

    shop.configure(&json!({ "untrusted_tenants": null }))?;
    haptic
        .wait_for_message(0, &["isolating the tenants", "shared_hosts", "pay.test"])
        .await;
    assert_eq!(outcome(&shop, "pay.test", "/").await, "web");

    shop.configure(&json!({ "shared_hosts": { "pay.test": ["rival", "shop"] }, "hsts": "max-age=7" }))?;
    haptic_e2e::eventually("the new configuration", async || {
        let response = shop.curl_tls("pay.test", "/").send().await.ok()?;
        (response.header("strict-transport-security") == Some("max-age=7")).then_some(())
    })
    .await;
    assert_eq!(outcome(&shop, "pay.test", "/").await, "web");
    assert_eq!(outcome(&shop, "pay.test", "/guest").await, "503");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test"]
async fn preflight_prints_the_values_that_keep_the_traffic() -> Result<()> {
    let shop = Shop::open().await?;
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": { "name": "absent", "namespace": "rival" },
        "spec": { "type": "ExternalName", "externalName": "10.244.0.7" },
    });
    write(&shop, "pay", &[pay(), rival("way.test", "/"), service])?;
    let mut guest = rival("pay.test", "/guest");
    guest["metadata"]["name"] = "guest".into();
    write(&shop, "guest", &[guest])?;

    let directory = shop.manifests().join("common").to_string_lossy().into_owned();
    let preflight = || -> Result<Value> {
        let arguments = [
            "preflight",
            "--config-dir",
            &directory,
            "--resources",
            &directory,
            "--output",
            "json",
        ];
        Ok(serde_json::from_str(&crate::commands::haptic(&arguments)?.out)?)
    };
    let report = preflight()?;
    let values = json!({
        "external_names": { "allowed_networks": ["10.244.0.7"] },
        "shared_hosts": { "pay.test": ["rival", "shop"] },
    });
    assert_eq!((&report["valid"], &report["missingValues"]), (&json!(false), &values));

    shop.configure(&values)?;
    let report = preflight()?;
    assert_eq!(
        (&report["valid"], &report["missingValues"]),
        (&json!(true), &Value::Null),
        "{report}"
    );
    Ok(())
}
