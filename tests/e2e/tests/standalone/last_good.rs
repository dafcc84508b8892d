//! Invalid configurations and faulty plugins: the last good configuration stays active, and the error is actionable.

use std::{fs, time::Duration};

use anyhow::{Context, Result, ensure};
use haptic_e2e::{CONFIG, HaproxyBuild, Haptic, Load, SLICES, Shop, eventually, get, modules, on_haproxy, within};
use sha2::{Digest, Sha256};

/// Breaks a file, waits for the error and checks that nothing changed. Then restores the file and checks that changes
/// are applied again.
async fn assert_rejected(shop: &Shop, haptic: &Haptic, path: &str, broken: &str, expected: &[&str]) -> Result<()> {
    let good = shop.read(path)?;
    haptic.wait_until_deployed(None).await;
    let before = haptic.file_set()?;
    let processes = haptic.processes()?;
    let printed = haptic.lines().len();
    let load = Load::start(shop.http(), &Shop::targets());

    shop.write(path, broken)?;
    let message = haptic.wait_for_message(printed, expected).await;
    ensure!(has_location(&message), "the error must give a line: {message}");
    ensure!(
        message.contains("next step") || message.contains("hint"),
        "the error must give a next step: {message}"
    );
    load.wait_for_requests(300).await;
    ensure!(
        haptic.file_set()? == before,
        "a rejected configuration must not write any file"
    );
    ensure!(
        haptic.processes()? == processes,
        "a rejected configuration must not cause a reload"
    );

    shop.write(path, &good)?;
    let served = shop.backend("api-3").served();
    shop.edit(SLICES, &shop.address(22), &shop.address(23))?;
    eventually("a change after the configuration was fixed", async || {
        (shop.backend("api-3").served() > served).then_some(())
    })
    .await;
    shop.edit(SLICES, &shop.address(23), &shop.address(22))?;
    eventually("the original files", async || {
        haptic.file_set().ok().filter(|files| *files == before)
    })
    .await;
    load.finish().await.assert_clean();
    Ok(())
}

/// Returns whether `text` contains a location such as `file:12`, with or without a column.
fn has_location(text: &str) -> bool {
    text.split(|c: char| c.is_whitespace() || "`\"(),".contains(c))
        .any(|word| {
            let mut parts = word.trim_end_matches(':').split(':');
            let named = parts
                .next()
                .is_some_and(|file| file.contains(|c: char| c.is_alphabetic()));
            let line = parts
                .next()
                .is_some_and(|line| !line.is_empty() && line.bytes().all(|b| b.is_ascii_digit()));
            named && line
        })
}

async fn bad_configurations(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let export = shop.export_library("base")?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;

    let config = shop.read(CONFIG)?;
    let template_error = config.replace("{{ network }} office", "{{ network | no_such_filter }} office");
    assert_ne!(template_error, config);
    assert_rejected(
        &shop,
        &haptic,
        CONFIG,
        &template_error,
        &["networks.map", "no_such_filter"],
    )
    .await?;

    let undefined = config.replace("{{ network }} office", "{{ netwrk.name }} office");
    assert_rejected(&shop, &haptic, CONFIG, &undefined, &["networks.map", "netwrk"]).await?;

    let incomplete = config.replace("HTTP/1.1 503 Service Unavailable", "503 Service Unavailable");
    assert_ne!(incomplete, config);
    assert_rejected(&shop, &haptic, CONFIG, &incomplete, &["503.http", "error-file"]).await?;

    let base = shop.read(&export)?;
    let line = base
        .lines()
        .find(|line| line.trim() == "default-path config")
        .context("base.yaml has no global section")?;
    let forbidden = base.replace(
        line,
        &line.replace(
            "default-path config",
            "default-path config\n        insecure-fork-wanted",
        ),
    );
    assert_rejected(&shop, &haptic, &export, &forbidden, &["insecure-fork-wanted", "policy"]).await?;

    // Only HAProxy itself rejects this one.
    let unknown = base.replace(
        line,
        &line.replace(
            "default-path config",
            "default-path config\n        no-such-directive 1",
        ),
    );
    assert_rejected(&shop, &haptic, &export, &unknown, &["no-such-directive"]).await?;
    Ok(())
}

on_haproxy!(bad_configurations:
    #[ignore = "make test, long"]
    keeps_the_last_good_configuration_on_3_2 = "3.2",
    #[ignore = "make test"]
    keeps_the_last_good_configuration_on_3_4 = "3.4",
);

/// Returns the manifest of a file-based plugin, pinned to the file's digest.
fn guest(name: &str, fault: &str, timeout: &str, policy: &str) -> Result<String> {
    let path = modules::guest("fault");
    let module = fs::read(&path)?;
    let digest = hex::encode(Sha256::digest(&module));
    Ok(format!(
        "apiVersion: haptic.rs/v1alpha1\nkind: HAProxyPlugin\nmetadata: {{name: {name}, namespace: haptic}}\nspec:\n  \
         module: {{file: {{path: {}}}}}\n  sha256: {digest}\n  failurePolicy: {policy}\n  \
         config: {{on_call: {fault}}}\n  limits: {{timeout: {timeout}, memory: 16Mi}}\n",
        path.display()
    ))
}

/// Adds a plugin that validates the shop's error page.
fn add_validator(shop: &Shop, name: &str) -> Result<()> {
    shop.edit(
        CONFIG,
        "    - name: network\n",
        &format!("    - name: network\n    - name: {name}\n"),
    )?;
    shop.edit(
        CONFIG,
        "  validators:\n",
        &format!("  validators:\n    - plugin: {name}\n      files: [\"general/*.http\"]\n"),
    )
}

async fn plugin_limits(haproxy: HaproxyBuild) -> Result<()> {
    // The second plugin must reach its memory limit before its deadline, also on a busy machine.
    let plugins = [
        ("looping", "loop", "100ms", "100 ms"),
        ("hungry", "memory-hog", "10s", "16777216 bytes"),
    ];
    for (name, fault, timeout, limit) in plugins {
        let shop = Shop::open().await?;
        shop.write("common/guest.yaml", &guest(name, fault, timeout, "Ignore")?)?;
        add_validator(&shop, name)?;
        // With `failurePolicy: Ignore`, the shop is still served and changes are applied.
        let haptic = Haptic::serve(&shop, &haproxy).await?;
        haptic.wait_for_message(0, &[name, limit, "was stopped"]).await;
        let served = shop.backend("api-3").served();
        shop.edit(SLICES, &shop.address(22), &shop.address(23))?;
        within(
            Duration::from_secs(10),
            "a change to be applied despite the failing plugin",
            async || {
                get(shop.http(), "api.shop.localhost", "/").await.ok()?;
                (shop.backend("api-3").served() > served).then_some(())
            },
        )
        .await;
        // With `failurePolicy: Fail`, the plugin blocks the render and the last good configuration stays active.
        let printed = haptic.lines().len();
        let processes = haptic.processes()?;
        shop.write("common/guest.yaml", &guest(name, fault, timeout, "Fail")?)?;
        haptic.wait_for_message(printed, &[name, limit, "was stopped"]).await;
        for target in Shop::targets() {
            assert!(
                get(shop.http(), &target.host, "/").await?.served_by().is_some(),
                "{}",
                target.host
            );
        }
        assert_eq!(haptic.processes()?, processes);
    }
    Ok(())
}

on_haproxy!(plugin_limits:
    #[ignore = "make test"]
    stops_and_reports_plugins_that_exceed_their_limits = "3.4",
);
