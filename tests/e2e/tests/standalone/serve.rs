//! Serves the shop over HTTP and HTTPS with the correct certificates, and shuts down gracefully.

use anyhow::{Context, Result};
use haptic_e2e::{
    HaproxyBuild, Haptic, Load, RunOptions, Shop, builds, eventually, get, on_haproxy,
    tls::{self, Sni},
};

async fn shop_is_served(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?.without_plugin_cache();
    let web = shop.issue("shop-tls", "shop.localhost")?;
    let api = shop.issue("api-tls", "api.shop.localhost")?;
    let default = shop.issue("default-tls", "default.shop.localhost")?;
    let mut haptic = Haptic::serve(&shop, &haproxy).await?;

    for (host, names, certificate) in [
        ("shop.localhost", ["web-1", "web-2"], &web),
        ("api.shop.localhost", ["api-1", "api-2"], &api),
    ] {
        let mut seen = std::collections::BTreeSet::new();
        for _ in 0..8 {
            let plain = get(shop.http(), host, "/").await?;
            seen.insert(
                plain
                    .served_by()
                    .with_context(|| format!("unexpected response: {plain:?}"))?
                    .to_owned(),
            );
        }
        assert_eq!(
            seen.iter().map(String::as_str).collect::<Vec<_>>(),
            names,
            "both endpoints of {host} get traffic"
        );
        let (response, leaf) = tls::get(shop.https(), Sni::Name(host), host).await?;
        assert!(
            response.served_by().is_some_and(|name| names.contains(&name)),
            "{response:?}"
        );
        assert_eq!(leaf, certificate.der, "the certificate of {host}");
    }
    let (_, leaf) = tls::get(shop.https(), Sni::Absent, "shop.localhost").await?;
    assert_eq!(
        leaf, default.der,
        "a client without a server name gets the default certificate"
    );
    let (_, leaf) = tls::get(shop.https(), Sni::Name("nobody.localhost"), "shop.localhost").await?;
    assert_eq!(
        leaf, default.der,
        "a client with an unknown server name gets the default certificate"
    );

    let unknown = get(shop.http(), "nobody.localhost", "/").await?;
    assert_eq!(unknown.status, 404, "a host without an Ingress");
    for level in ["WARN", "ERROR"] {
        assert_eq!(
            haptic.lines_with(0, &[level]),
            Vec::<String>::new(),
            "a clean first start logs no {level}"
        );
    }
    for entry in std::fs::read_dir(shop.state().join("plugin-cache/compiled"))? {
        assert_eq!(
            entry?.file_name(),
            "key",
            "the built-in plugins are compiled ahead of time"
        );
    }
    assert!(haptic.stop().await.success(), "haptic must exit with code 0");
    Ok(())
}

on_haproxy!(shop_is_served:
    #[ignore = "make test"]
    serves_the_shop_on_3_2 = "3.2",
    #[ignore = "make test"]
    serves_the_shop_on_3_4 = "3.4",
);

async fn statuses_are_written(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    for name in ["config", "pods", "objects", "plugins"] {
        eventually(&format!("the {name} status"), async || {
            haptic.status(name).ok().filter(|status| !status.is_null())
        })
        .await;
    }
    let plugins = haptic.status_text("plugins");
    for plugin in ["error-file", "policy", "network"] {
        assert!(
            plugins.contains(plugin),
            "the plugin status must list {plugin}:\n{plugins}"
        );
    }
    Ok(())
}

on_haproxy!(statuses_are_written:
    #[ignore = "make test"]
    writes_status_files = "3.4",
);

async fn error_page_is_served(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    // No backend listens on these addresses.
    shop.edit(haptic_e2e::SLICES, &shop.address(21), &shop.address(91))?;
    shop.edit(haptic_e2e::SLICES, &shop.address(22), &shop.address(92))?;
    eventually("the shop's own error page", async || {
        let response = get(shop.http(), "api.shop.localhost", "/").await.ok()?;
        (response.status == 503 && response.body.contains("The shop is closed for a moment")).then_some(())
    })
    .await;
    Ok(())
}

on_haproxy!(error_page_is_served:
    #[ignore = "make test"]
    serves_the_error_page_of_the_config = "3.4",
);

/// Shutdown drains connections, so every accepted request gets its response.
async fn stop_breaks_no_request(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let mut haptic = Haptic::serve(&shop, &haproxy).await?;
    let served_before = shop.served();
    let load = Load::start(shop.http(), &Shop::targets());
    load.wait_for_requests(300).await;
    let status = haptic.stop().await;
    assert!(status.success(), "haptic exited with {status}");
    let report = load.finish().await;
    // When the listener closes, Linux resets the new connections in its accept queue and refuses later ones.
    let never_accepted =
        |sample: &str| sample.contains("refused") || (sample.contains("single") && sample.contains("reset"));
    let broken: Vec<_> = report.samples.iter().filter(|sample| !never_accepted(sample)).collect();
    assert!(broken.is_empty(), "{broken:#?}");
    let received = report.requests - report.failed;
    assert_eq!(
        shop.served() - served_before,
        received,
        "a forwarded request lost its response: {:#?}",
        report.samples
    );
    Ok(())
}

on_haproxy!(stop_breaks_no_request:
    #[ignore = "make test"]
    stops_cleanly_under_load_on_3_2 = "3.2",
    #[ignore = "make test"]
    stops_cleanly_under_load_on_3_4 = "3.4",
);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test"]
async fn once_leaves_haproxy_serving() -> Result<()> {
    let haproxy = builds(&["3.4"]).remove(0);
    let shop = Shop::open().await?;
    let mut haptic = Haptic::start(
        &shop,
        &haproxy,
        RunOptions {
            once: true,
            ..RunOptions::default()
        },
    )?;
    let status = haptic.wait_for_exit().await;
    assert!(
        status.success(),
        "haptic run --once exited with {status}:\n{}",
        haptic.lines().join("\n")
    );
    let response = get(shop.http(), "shop.localhost", "/").await?;
    assert!(response.served_by().is_some(), "{response:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test"]
async fn once_reports_a_failed_render() -> Result<()> {
    let haproxy = builds(&["3.4"]).remove(0);
    let shop = Shop::open().await?;
    shop.edit(haptic_e2e::CONFIG, "HTTP/1.1 503 Service Unavailable", "503")?;
    let mut haptic = Haptic::start(
        &shop,
        &haproxy,
        RunOptions {
            once: true,
            ..RunOptions::default()
        },
    )?;
    let status = haptic.wait_for_exit().await;
    assert!(!status.success(), "a rejected render must fail the command");
    haptic.wait_for_message(0, &["503.http"]).await;
    assert!(
        get(shop.http(), "shop.localhost", "/").await.is_err(),
        "nothing must be deployed"
    );
    Ok(())
}
