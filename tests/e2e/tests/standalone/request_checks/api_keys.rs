//! Changes of API keys. The cases in `tests/cases/annotations` have the other requests.

use anyhow::Result;
use haptic_e2e::{Haptic, Shop, builds, ingress};
use serde_json::json;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn a_key_changes_without_a_reload_and_reaches_no_file() -> Result<()> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations"])?;
    let write_key = |key: &str| {
        let metadata = json!({ "name": "keys", "namespace": "shop" });
        let secret =
            json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": { "acme": key } });
        shop.apply("keys", &[secret])
    };
    write_key("first-api-key")?;
    shop.apply(
        "keyed",
        &[ingress(
            "keyed",
            "api.test",
            "/",
            &[("haptic.rs/api-key-secret", "keys")],
            "web",
        )],
    )?;
    let haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    let request = |key: &str| shop.curl("api.test", "/").header(&format!("X-API-Key: {key}"));
    request("first-api-key").until(200).await;
    let reloads = haptic.processes()?.reloads;

    write_key("second-api-key")?;
    request("second-api-key").until(200).await;
    request("first-api-key").until(401).await;
    assert_eq!(haptic.processes()?.reloads, reloads);
    assert!(
        haptic
            .file_set()?
            .values()
            .all(|file| !String::from_utf8_lossy(file).contains("second-api-key"))
    );
    assert_eq!(haptic.lines_with(0, &["second-api-key"]), [] as [String; 0]);
    Ok(())
}
