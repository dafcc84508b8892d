//! A restart while the inputs are broken, which must change no response.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{CONFIG, Certificate, Haptic, Shop, eventually, modules};
use serde_json::json;
use sha2::{Digest as _, Sha256};

use super::{
    Run,
    deployed::{converge, live_instance},
    view::View,
};

const MODULE: &str = "validator.wasm";
const SHOP: &str = "shop.localhost";
const SPEC: &str = "\nspec:\n";
const REJECTED_SPEC: &str = "\nspec:\n  haproxyConfig: {template: '{{ typo'}\n";

pub(crate) fn add_plugin(shop: &Shop) -> Result<()> {
    let path = shop.manifests().join(MODULE);
    let module = fs::read(modules::plugin("error-file"))?;
    fs::write(&path, &module)?;
    let spec = json!({ "module": { "file": { "path": path } }, "sha256": hex::encode(Sha256::digest(module)) });
    shop.add_plugin_with("model", &spec)
}

pub(crate) async fn with_bad_input(run: &mut Run) -> Result<()> {
    let mut probes = run.world.probes();
    probes.server_names.push(SHOP.to_owned());
    let before = View::observe(&live_instance(&run.shop), &probes).await?;
    let renewal = Certificate::issue(SHOP)?
        .with_key_from(&Certificate::issue("other.test")?)
        .manifest("shop-tls");
    run.shop.write("common/generated/shop-tls.yaml", &renewal)?;
    run.shop.edit(CONFIG, SPEC, REJECTED_SPEC)?;
    fs::remove_file(run.shop.manifests().join(MODULE))?;

    run.traffic.allow_outage();
    ensure!(
        run.haptic.take().context("haptic is running")?.stop().await.success(),
        "the stop failed"
    );
    fs::remove_dir_all(run.shop.state().join("status"))?;
    run.haptic = Some(Haptic::start(
        &run.shop,
        &run.haproxy,
        haptic_e2e::RunOptions::default(),
    )?);
    converge(run).await?;
    let differences = before.differences(&View::observe(&live_instance(&run.shop), &probes).await?);
    ensure!(
        differences.is_empty(),
        "the restart changed responses: {differences:#?}"
    );
    wait_for_accepted(run, "False").await;
    Ok(())
}

pub(crate) async fn repair(run: &mut Run) -> Result<()> {
    fs::copy(modules::plugin("error-file"), run.shop.manifests().join(MODULE))?;
    run.shop.issue("shop-tls", SHOP)?;
    run.shop.edit(CONFIG, REJECTED_SPEC, SPEC)?;
    wait_for_accepted(run, "True").await;
    run.world.end_round(&run.shop)
}

async fn wait_for_accepted(run: &Run, status: &str) {
    let has_status = async || (run.haptic().status("config").ok()?["accepted"]["status"] == status).then_some(());
    eventually("the verdict on the configuration", has_status).await;
}
