//! A restart reports the stored state that it cannot use, and the stored copies that it depends on.

use std::fs;

use anyhow::Result;
use haptic_e2e::{HaproxyBuild, Haptic, Shop, eventually, modules, on_haproxy};
use serde_json::json;
use sha2::{Digest as _, Sha256};

async fn wait_for_warning(haptic: &Haptic, text: &str) {
    let has_warning = async || {
        haptic.status("config").ok()?["accepted"]["message"]
            .as_str()?
            .find(text)
    };
    eventually(&format!("`{text}` in the Accepted condition"), has_warning).await;
}

async fn restarts(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let path = shop.manifests().join("local.wasm");
    let module = fs::read(modules::plugin("error-file"))?;
    fs::write(&path, &module)?;
    let spec = json!({ "module": { "file": { "path": path } }, "sha256": hex::encode(Sha256::digest(&module)) });
    shop.add_plugin_with("local", &spec)?;
    Haptic::serve(&shop, &haproxy).await?.stop().await;

    fs::remove_file(&path)?;
    let mut haptic = Haptic::serve(&shop, &haproxy).await?;
    wait_for_warning(&haptic, "plugin `local` uses a stored copy").await;
    haptic.stop().await;
    drop(haptic);

    fs::write(&path, &module)?;
    for part in ["config-0", "index.v1.json"] {
        fs::write(shop.state().join("retained").join(part), "damaged")?;
        let mut haptic = Haptic::serve(&shop, &haproxy).await?;
        wait_for_warning(&haptic, &format!("the damaged part `{part}`")).await;
        haptic.stop().await;
    }
    Ok(())
}

on_haproxy!(restarts:
    #[ignore = "make test-proxy"]
    a_restart_reports_damaged_state_and_missing_module_files = "3.4",
);
