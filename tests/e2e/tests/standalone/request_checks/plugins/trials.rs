//! A handler that lacks a Secret, a grant or usable data is reported, and does not replace a working one.

use std::{fs, path::Path, process::Command};

use anyhow::Result;
use haptic_e2e::{binary, builds};
use haptic_test_support::repository_path;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::{Site, ingress_with, select};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn broken_version_of_a_handler_does_not_replace_the_working_one() -> Result<()> {
    let site = Site::open().await?;
    let haproxy = builds(&["3.4"]).remove(0);
    install(&site, "ban", json!({ "grants": { "responses": true, "state": true } }))?;
    install_country(&site, &repository_path("plugins/handlers/country/data/country.mmdb"))?;
    let ban = select("ban", &json!({}));
    let country = select("country", &json!({ "allow": ["DE"] }));
    site.shop.apply(
        "routes",
        &[ingress_with("ban", &ban, &[]), ingress_with("country", &country, &[])],
    )?;
    let mut haptic = site.serve(&haproxy, Vec::new()).await?;
    // A new route shows that the controller has rendered with the previous versions.
    let still_work = async |name: &str| {
        site.shop.apply(name, &[ingress_with(name, &ban, &[])])?;
        site.ingress(name, "/").until(200).await;
        for (client, expected) in [("127.0.0.2", 200), ("127.0.0.3", 403)] {
            assert_eq!(
                site.ingress("country", "/").source(client).send().await?.status,
                expected
            );
        }
        anyhow::Ok(())
    };
    still_work("first").await?;

    let error_page = site.shop.manifests().with_file_name("error-page");
    fs::write(&error_page, "the download limit is reached")?;
    let seen = haptic.lines().len();
    install_country(&site, &error_page)?;
    haptic.wait_for_message(seen, &["country", "cannot work"]).await;
    still_work("after-data").await?;

    install(&site, "ban", json!({ "grants": { "responses": true } }))?;
    haptic
        .wait_for_message(
            seen,
            &["the new version of the plugin `ban` fails", "the grant `state`"],
        )
        .await;
    still_work("after-grant").await?;

    haptic.stop().await;
    drop(haptic);
    let _haptic = site.serve(&haproxy, Vec::new()).await?;
    still_work("after-restart").await?;

    let mut validate = Command::new(binary());
    validate
        .args(["validate", "--strict"])
        .arg(site.shop.manifests())
        .arg("--haproxy")
        .arg(&haproxy.path);
    let output = validate.output()?;
    let text = String::from_utf8([output.stdout, output.stderr].concat())?;
    assert!(
        !output.status.success() && text.contains("`state`") && text.contains("`country`"),
        "{text}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn route_is_closed_while_its_handler_lacks_a_secret() -> Result<()> {
    let site = Site::open().await?;
    let grants = json!({ "secrets": ["webhooks"], "responses": true, "state": true });
    install(
        &site,
        "webhook-signature",
        json!({ "bodyBytes": 1024, "grants": grants }),
    )?;
    let signed = select(
        "webhook-signature",
        &json!({ "format": "github", "secret": "webhooks/github" }),
    );
    site.shop.apply("routes", &[ingress_with("hooks", &signed, &[])])?;
    let haptic = site.serve(&builds(&["3.4"])[0], Vec::new()).await?;
    haptic.wait_for_message(0, &["shop/hooks", "Secret `webhooks`"]).await;
    site.ingress("hooks", "/").until(403).await;

    let metadata = json!({ "name": "webhooks", "namespace": "shop" });
    let secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": { "github": "a" } });
    site.shop.apply("webhooks", &[secret])?;
    site.ingress("hooks", "/").until(401).await;
    Ok(())
}

fn install(site: &Site, name: &str, mut request: Value) -> Result<()> {
    request["timeout"] = json!("5s");
    site.shop.add_plugin_with(
        name,
        &json!({ "module": { "builtin": { "name": name } }, "request": request }),
    )
}

fn install_country(site: &Site, path: &Path) -> Result<()> {
    let sha256 = hex::encode(Sha256::digest(fs::read(path)?));
    install(
        site,
        "country",
        json!({ "data": [{ "name": "country.mmdb", "sha256": sha256, "file": { "path": path } }] }),
    )
}
