//! Fills the file system of the state directory, which also has the agent's files and the status files.

use std::{
    fs::{self, File},
    io::{ErrorKind, Write as _},
    path::{Path, PathBuf},
};

use anyhow::Result;
use haptic_e2e::{Haptic, RunOptions, Shop, builds, eventually, get};
use serde_json::Value;

const MOUNT: &str = r#"cache=$(readlink "$STATE/plugin-cache") && mount -t tmpfs -o size=128m,mode=0700 tmpfs "$STATE" &&
    ln -s "$cache" "$STATE/plugin-cache" && exec "$@""#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn status_reports_a_full_disk_and_the_change_follows_once_there_is_room() -> Result<()> {
    let shop = Shop::open().await?;
    let mut launcher = vec!["unshare"];
    launcher.extend((!rustix::process::geteuid().is_root()).then_some("--map-root-user"));
    launcher.extend(["--mount", "sh", "-c", MOUNT, "sh"]);
    let options = RunOptions {
        launcher,
        environment: vec![("STATE", shop.state().display().to_string())],
        debug: Some(shop.debug()),
        ..RunOptions::default()
    };
    let mut haptic = Haptic::start(&shop, &builds(&["3.4"])[0], options)?;
    haptic.wait_until_served(&shop).await;
    let state = PathBuf::from(format!("/proc/{}/root{}", haptic.pid(), shop.state().display()));
    wait_until_deployed(&state).await;

    let ballast = state.join("ballast");
    fill(&ballast)?;
    shop.write("common/new.yaml", &shop.route("new", "new.localhost"))?;
    let page = eventually("the error on the status page", async || {
        let page = get(shop.debug(), "localhost", "/debug/status").await.ok()?;
        let page: Value = serde_json::from_str(&page.body).ok()?;
        let error = page["pods"]["shown"][0]["lastError"]["message"].as_str()?;
        error.contains("os error 28").then_some(page)
    })
    .await;
    assert_eq!(page["pods"]["shown"][0]["outcome"], "failed");
    assert_ne!(page["serving"]["plan"], page["rendered"]);
    eventually("the status files to withdraw the deployment", async || {
        let is_deployed = status(&state, "config")["deployed"]["status"] == "True";
        let is_serving = status(&state, "pods")["local"]["outcome"] == "serving";
        (!is_deployed && !is_serving).then_some(())
    })
    .await;
    assert_eq!(get(shop.http(), "new.localhost", "/").await?.status, 404);
    assert_eq!(get(shop.http(), "shop.localhost", "/").await?.status, 200);

    fs::remove_file(ballast)?;
    wait_until_deployed(&state).await;
    assert_eq!(get(shop.http(), "new.localhost", "/").await?.status, 200);
    haptic.stop().await;
    Ok(())
}

fn fill(path: &Path) -> Result<()> {
    let mut file = File::create(path)?;
    let block = vec![0; 1 << 20];
    loop {
        match file.write_all(&block) {
            Err(error) if error.kind() == ErrorKind::StorageFull => return Ok(()),
            result => result?,
        }
    }
}

/// Reads a status file. A missing one is null.
fn status(state: &Path, name: &str) -> Value {
    let text = fs::read_to_string(state.join(format!("status/{name}.yaml"))).unwrap_or_default();
    serde_norway::from_str(&text).unwrap_or_default()
}

async fn wait_until_deployed(state: &Path) {
    eventually("a validated deployment", async || {
        let config = status(state, "config");
        (config["deployed"]["status"] == "True" && config["validated"]["status"] == "True").then_some(())
    })
    .await;
}
