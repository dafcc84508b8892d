//! The load gate protects the routes that are served, and rejects an HAProxy that is too old for the libraries.

use std::{fs, os::unix::fs::symlink};

use anyhow::Result;
use haptic_e2e::{CONFIG, Haptic, RunOptions, Shop, binary, builds, eventually, ingress};
use serde_json::json;

use crate::first_use::Directory;

const NEEDED_VERSION: &str = "HAProxy 3.2";
/// A loop in which one bad Service fails the whole render.
const LOOP: &str = r#"{% for item in resources.services.list() %}{% include "weight" %}{% endfor %}"#;
const WEIGHT: &str =
    r#"{% if item | dig("metadata", "annotations", "weight") == "x" %}{{ fail("not a number") }}{% endif %}"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test"]
async fn a_change_that_would_close_a_served_route_is_rejected() -> Result<()> {
    let shop = Shop::open().await?;
    let without_library = shop.read(CONFIG)?;
    shop.add_libraries(&["haproxytech"])?;
    let allowed = [("haproxy.org/allow-list", "127.0.0.0/8")];
    shop.apply("office", &[ingress("office", "office.test", "/", &allowed, "web")])?;
    // This library redirects the shop's own host to HTTPS.
    let haptic = Haptic::start(&shop, &builds(&["3.4"])[0], haptic_e2e::RunOptions::default())?;
    shop.curl("office.test", "/").until(200).await;
    let plan = haptic.wait_until_deployed(None).await;

    // Without its library, the address list cannot be enforced.
    shop.write(CONFIG, &without_library)?;
    haptic.wait_for_message(0, &["was rejected", "shop/office"]).await;

    assert!(shop.curl("office.test", "/").send().await?.served_by().is_some());
    assert_eq!(haptic.deployed_plan(), Some(plan));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test"]
async fn a_repair_may_skip_an_object_that_was_never_deployed() -> Result<()> {
    let shop = Shop::open().await?;
    let snippets = format!(
        "  templateSnippets:\n    sections/40-weights: {{template: '{LOOP}'}}\n    weight: {{template: '{WEIGHT}'}}\n"
    );
    shop.edit(CONFIG, "  templateSnippets:\n", &snippets)?;
    let haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;

    let metadata = json!({ "name": "odd", "namespace": "shop", "annotations": { "weight": "x" } });
    let odd =
        json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": { "ports": [{ "port": 80 }] } });
    shop.apply("odd", &[odd.to_string(), ingress("new", "new.test", "/", &[], "web")])?;
    let has_failed = async || (!haptic.status("config").ok()?["renderError"].is_null()).then_some(());
    eventually("a failed render", has_failed).await;

    shop.edit(
        CONFIG,
        LOOP,
        r#"{{ render_each("weight", resources.services.list()) }}"#,
    )?;
    shop.curl("new.test", "/").until(200).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test"]
async fn haproxy_3_0_is_rejected_with_the_version_that_the_libraries_need() -> Result<()> {
    let shop = Shop::open().await?;
    let haproxy = builds(&["3.0"]).remove(0);

    let command = format!(
        "haptic validate {} --haproxy {}",
        shop.manifests().display(),
        haproxy.path.display()
    );
    let output = Directory::new()?.run(&command)?;
    assert!(output.code != 0 && output.err.contains(NEEDED_VERSION), "{output:?}");

    let mut haptic = Haptic::start(
        &shop,
        &haproxy,
        RunOptions {
            once: true,
            ..RunOptions::default()
        },
    )?;
    assert!(!haptic.wait_for_exit().await.success());
    haptic.wait_for_message(0, &[NEEDED_VERSION]).await;
    Ok(())
}

#[tokio::test]
#[ignore = "make test"]
async fn a_newer_haproxy_wins_over_3_0_in_the_path() -> Result<()> {
    let shop = Shop::open().await?;
    let directory = Directory::new()?;
    for (name, file, version) in [("old", "haproxy", "3.0"), ("new", "haproxy-3.2", "3.2")] {
        let programs = directory.0.path().join(name);
        fs::create_dir(&programs)?;
        symlink(&builds(&[version])[0].path, programs.join(file))?;
    }
    let haptic = format!("PATH=$PWD/old HAPTIC_HAPROXY_DIR=$PWD/new {}", binary().display());

    let report = directory.run(&format!("{haptic} doctor"))?;
    assert!(report.out.contains("HAProxy: version 3.2"), "{report:?}");

    let render = directory.run(&format!("{haptic} render {}", shop.manifests().display()))?;
    assert_eq!(render.code, 0, "{}", render.err);
    Ok(())
}
