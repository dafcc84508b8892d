//! The load gate rejects wrong settings.

use anyhow::{Context as _, Result};
use haptic_e2e::{CONFIG, HaproxyBuild, Haptic, Shop, on_haproxy};
use serde_json::json;

use super::SHOP;

async fn wrong_values(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let processes = haptic.processes()?;
    let config = haptic.config()?;
    shop.edit(CONFIG, "  libraryRefs:\n", "  libraryRefs:\n    - {name: tcp}\n")?;
    let cases = [
        (
            "access_log",
            json!({ "fromat": "text" }),
            ".fromat is not a known field",
        ),
        ("client_address_header", json!("X For"), " is `X For`"),
        ("compression", json!(true), " must be an object"),
        ("error_pages", json!({ "418": { "body": "tea" } }), ".418 is `418`"),
        (
            "external_names",
            json!({ "denied_networks": ["example.com"] }),
            ".denied_networks[0] is `example.com`",
        ),
        ("fallback_certificate", json!("no"), " must be true or false"),
        ("health_path", json!("up"), " is `up`"),
        ("hsts", json!("1 year"), " is `1 year`"),
        ("http3", json!({ "enabled": 1 }), ".enabled must be true or false"),
        ("https_redirect", json!("true"), " must be true or false"),
        ("keep_alive_timeout", json!("75 secnods"), " is `75 secnods`"),
        ("max_header_bytes", json!(32), " is 32, less than 8192"),
        ("proxy_protocol_sources", json!("10.0.0.0/8"), " must be a list"),
        ("public_https_port", json!(0), " is 0"),
        ("server_header", json!("a\r\nb"), " is not valid"),
        (
            "tcp_services",
            json!({ "db": { "port": 5432 } }),
            ".db.service is missing",
        ),
        ("threads", json!(-1), " is -1"),
        (
            "tls_ciphers",
            json!(["ECDHE-RSA-AES128-GCM-SHA265"]),
            "[0] is `ECDHE-RSA-AES128-GCM-SHA265`",
        ),
        (
            "trusted_proxies",
            json!(["10.0.0.0/8", "10.0.0.0/33"]),
            "[1] is `10.0.0.0/33`",
        ),
    ];
    shop.configure(&cases.iter().map(|(name, value, _)| (*name, value.clone())).collect())?;
    let line = shop
        .read(CONFIG)?
        .lines()
        .position(|line| line.contains("10.0.0.0/33"))
        .context("no such line")?
        + 1;
    haptic
        .wait_for_message(
            0,
            &[&format!("config.yaml:{line}:"), "spec.extraContext.trusted_proxies[1]"],
        )
        .await;
    for (name, _, message) in cases {
        haptic
            .wait_for_message(0, &[&format!("spec.extraContext.{name}{message}")])
            .await;
    }
    assert_eq!((haptic.processes()?, haptic.config()?), (processes, config));
    assert_eq!(shop.curl(SHOP, "/").send().await?.status, 200);
    Ok(())
}

on_haproxy!(wrong_values:
    #[ignore = "make test-proxy"]
    wrong_values_are_rejected_with_their_paths = "3.4",
);

async fn without_quic(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    // Every installed build has QUIC, so the library tests for a feature that none has.
    shop.edit(&shop.export_library("ssl")?, "!feature(QUIC)", "!feature(WURFL)")?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    shop.configure(&json!({ "http3": { "enabled": true } }))?;
    haptic
        .wait_for_message(
            0,
            &["spec.extraContext.http3.enabled needs an HAProxy that is built with QUIC"],
        )
        .await;
    assert_eq!(shop.curl_tls(SHOP, "/").send().await?.header("alt-svc"), None);
    Ok(())
}

on_haproxy!(without_quic:
    #[ignore = "make test-proxy, long"]
    http3_without_quic_is_rejected_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    http3_without_quic_is_rejected_on_3_4 = "3.4",
);
