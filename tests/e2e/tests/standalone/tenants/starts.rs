//! Every way to start gives the same routes: it reads the owners of hosts, and needs no state to enforce a rule.

use std::{
    fs,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use anyhow::Result;
use haptic_e2e::{CONFIG, HaproxyBuild, Haptic, RunOptions, Shop, builds, eventually, within};
use serde_json::{Value, json};

use super::fixtures::{ingress, outcome, rule, site, sync, wait_for_finding, wait_for_outcome, write};

/// Builds an Ingress without an age, as in Git. A namespace other than `shop` has no Service, so it gives 503.
fn from_git(namespace: &str, host: &str, path: &str) -> Value {
    let mut object = ingress("from-git", json!({ "rules": [rule(host, &[(path, "Prefix", "web")])] }));
    object["metadata"] = json!({ "name": "from-git", "namespace": namespace });
    object
}

fn edit_config(shop: &Shop, edit: impl FnOnce(&mut Value)) -> Result<()> {
    let mut config: Value = serde_norway::from_str(&shop.read(CONFIG)?)?;
    edit(&mut config);
    shop.write(CONFIG, &serde_norway::to_string(&config)?)
}

fn rule_plugin(name: &str) -> Value {
    let rule =
        json!({ "name": name, "expression": "!route.public || route.host != 'open.test'", "message": "is open" });
    json!({ "module": { "builtin": { "name": "route-rules" } }, "config": { "rules": [rule] }, "limits": { "timeout": "10s" } })
}

/// Starts a shop in which `shop` has `pay.test`, and then skips the newcomer `blog` and a route that violates a rule.
async fn start_with_skipped_routes(haproxy: &HaproxyBuild) -> Result<(Shop, Haptic)> {
    let shop = Shop::open().await?;
    shop.add_plugin_with("rules", &rule_plugin("login"))?;
    edit_config(&shop, |config| {
        config["spec"]["validators"] = json!([{ "plugin": "rules", "routes": "v1", "mode": "DenyNew" }]);
    })?;
    write(&shop, "pay", &[from_git("shop", "pay.test", "/")])?;
    let haptic = Haptic::serve(&shop, haproxy).await?;

    let open = ingress("open", json!({ "rules": [site("open.test")] }));
    write(&shop, "skipped", &[from_git("blog", "pay.test", "/blog"), open])?;
    wait_for_finding(&haptic, "belongs to the namespace shop").await;
    wait_for_finding(&haptic, "(rule login)").await;
    Ok((shop, haptic))
}

async fn assert_skipped(shop: &Shop, step: &str) -> Result<()> {
    sync(shop, step).await?;
    assert_eq!(outcome(shop, "pay.test", "/blog").await, "web", "{step}");
    assert_eq!(outcome(shop, "open.test", "/").await, "404", "{step}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test"]
async fn a_single_run_and_renames_serve_nothing_that_was_skipped() -> Result<()> {
    let haproxy = builds(&["3.4"]).remove(0);
    let (shop, mut haptic) = start_with_skipped_routes(&haproxy).await?;
    shop.edit("common/plugin-rules.yaml", "login", "renamed")?;
    wait_for_finding(&haptic, "(rule renamed)").await;
    assert_skipped(&shop, "renamed-rule").await?;
    haptic.stop().await;
    drop(haptic);

    let options = RunOptions {
        once: true,
        ..RunOptions::default()
    };
    let mut once = Haptic::start(&shop, &haproxy, options)?;
    once.wait_for_exit().await;
    assert_eq!(outcome(&shop, "pay.test", "/blog").await, "web");
    assert_eq!(outcome(&shop, "open.test", "/").await, "404");
    drop(once);

    edit_config(&shop, |config| config["metadata"]["name"] = "renamed".into())?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    assert_skipped(&shop, "renamed-configuration").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test"]
async fn a_failed_write_keeps_the_owners_and_lost_ones_close_their_host() -> Result<()> {
    let haproxy = builds(&["3.4"]).remove(0);
    let (shop, mut haptic) = start_with_skipped_routes(&haproxy).await?;
    let retained = shop.state().join("retained");
    eventually("the stored owners", async || {
        fs::metadata(retained.join("last-good-0")).ok()
    })
    .await;

    // A directory in place of the temporary file fails each write, as a full disk does.
    let obstacle = retained.join(".new");
    eventually("a pause between writes", async || fs::create_dir(&obstacle).ok()).await;
    sync(&shop, "full").await?;
    haptic
        .wait_for_message(0, &["cannot store the retained configuration"])
        .await;
    haptic.stop().await;
    drop(haptic);
    fs::remove_dir(obstacle)?;

    let mut haptic = Haptic::serve(&shop, &haproxy).await?;
    assert_skipped(&shop, "after-failed-write").await?;
    haptic.stop().await;
    drop(haptic);

    fs::remove_file(retained.join("index.v1.json"))?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    wait_for_finding(&haptic, "damaged part `index.v1.json`").await;
    wait_for_finding(&haptic, "declare its owner").await;
    sync(&shop, "lost").await?;
    for (host, path) in [("pay.test", "/"), ("pay.test", "/blog"), ("open.test", "/")] {
        assert_eq!(outcome(&shop, host, path).await, "404", "{host}{path}");
    }

    shop.configure(&json!({ "host_owners": { "pay.test": { "owner": "shop" } } }))?;
    wait_for_outcome(&shop, "pay.test", "/blog", "web").await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn a_reserved_host_is_freed_without_a_change() -> Result<()> {
    let shop = Shop::open().await?;
    let haproxy = builds(&["3.4"]).remove(0);
    edit_config(&shop, |config| {
        config["spec"]["deployment"]["driftPreventionInterval"] = "0s".into();
    })?;
    Haptic::serve(&shop, &haproxy).await?.stop().await;

    // The stored reservation has only a part of its five minutes left.
    let end = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs() + 20;
    let path = shop.state().join("retained/index.v1.json");
    let mut index: Value = serde_json::from_slice(&fs::read(&path)?)?;
    index["decided"] = json!({ "host pay.test": "gone", "until host pay.test": end.to_string() });
    fs::write(path, index.to_string())?;

    write(&shop, "pay", &[from_git("shop", "pay.test", "/")])?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    wait_for_finding(&haptic, "reserved for the namespace gone until").await;
    within(Duration::from_mins(1), "the end of the reservation", async || {
        (outcome(&shop, "pay.test", "/").await == "web").then_some(())
    })
    .await;
    assert!(SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs() >= end);
    Ok(())
}
