//! What a client and a backend must not notice of the proxy, with the clients and servers of Node.js.

use std::{fs, process::Stdio};

use anyhow::{Context as _, Result};
use haptic_e2e::{CONFIG, Curl, HaproxyBuild, Haptic, RunOptions, Shop, builds, on_haproxy};
use serde_json::json;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    process::Command,
};

use crate::product::root;

const GATEWAY_PORT: u16 = 8090;
const OLD_CIPHER: [&str; 5] = ["--insecure", "--tls-max", "1.2", "--ciphers", "ECDHE-ECDSA-AES128-SHA"];

on_haproxy!(traffic_is_unchanged:
    #[ignore = "make test-proxy"]
    traffic_is_unchanged_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    traffic_is_unchanged_on_3_4 = "3.4",
);

on_haproxy!(nginx_routes_repeat_put_and_delete:
    #[ignore = "make test-proxy"]
    nginx_routes_repeat_put_and_delete_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    nginx_routes_repeat_put_and_delete_on_3_4 = "3.4",
);

/// Starts haptic with a library for Ingresses, and runs the scenarios of `transparency.mjs` for it.
async fn run_scenarios(shop: &Shop, haproxy: &HaproxyBuild, library: &str) -> Result<Haptic> {
    shop.add_libraries(&[library, "gateway"])?;
    shop.add_gateway(GATEWAY_PORT)?;
    let mut settings = json!({ "compression": { "enabled": true }, "access_log": { "enabled": true } });
    settings["error_pages"] = json!({ "502": { "body": "the pod has failed", "content_type": "text/x; a=\"b\"" } });
    shop.configure(&settings)?;
    let mut command = Command::new("node");
    command
        .arg(root().join("tests/tools/transparency.mjs"))
        .args([&shop.address(1), library]);
    let mut node = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let mut lines = BufReader::new(node.stdout.take().context("node has no stdout")?).lines();
    let objects = lines.next_line().await?.context("the backends did not start")?;
    shop.apply(
        "transparency",
        &serde_json::from_str::<Vec<serde_json::Value>>(&objects)?,
    )?;
    // With nginx's defaults, the shop's own hosts redirect to HTTPS, so `Haptic::serve` would not see them.
    let haptic = Haptic::start(shop, haproxy, RunOptions::default())?;
    haptic.wait_until_deployed(None).await;

    node.stdin.take().context("node has no stdin")?.write_all(b"\n").await?;
    assert_eq!(
        lines.next_line().await?.context("the clients did not finish")?,
        "failures: []"
    );
    Ok(haptic)
}

async fn nginx_routes_repeat_put_and_delete(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    run_scenarios(&shop, &haproxy, "ingress-nginx").await?;
    Ok(())
}

async fn traffic_is_unchanged(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let haptic = run_scenarios(&shop, &haproxy, "annotations").await?;
    for host in ["plain", "metered", "limited", "timed", "tls", "tls-metered"] {
        for path in ["/die/", "/http2/die/"] {
            let words = [
                &format!(r#""host":"{host}.test""#),
                &format!(r#""path":"{path}"#),
                r#""status":502"#,
            ];
            let line = haptic.wait_for_message(0, &words).await;
            assert!(
                !line.contains("internal") && !line.contains("NOSRV"),
                "the log lacks the pod: {line}"
            );
            assert!(line.contains(r#""termination_state":"SH""#), "{line}");
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn old_ciphers_work_only_while_their_setting_is_on() -> Result<()> {
    let shop = Shop::open().await?;
    let config = shop.read(CONFIG)?;
    let haptic = Haptic::serve(&shop, &builds(&["3.4"]).remove(0)).await?;
    let old_client = shop.curl_tls("shop.localhost", "/").arguments(&OLD_CIPHER);
    shop.curl_tls("shop.localhost", "/")
        .arguments(&OLD_CIPHER[..3])
        .until(200)
        .await;
    assert!(old_client.send().await.is_err());

    shop.configure(&json!({ "legacy_tls_ciphers": true }))?;
    old_client.until(200).await;

    let plan = haptic.wait_until_deployed(None).await;
    shop.write(CONFIG, &config)?;
    haptic.wait_until_deployed(Some(&plan)).await;
    assert!(old_client.send().await.is_err());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn a_gateway_can_require_tls_1_3() -> Result<()> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["gateway"])?;
    shop.add_gateway(GATEWAY_PORT)?;
    let gateway = |name: &str, port: u16, version: &str| {
        let tls = json!({ "certificateRefs": [{ "name": "shop-tls" }] });
        json!({
            "apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway",
            "metadata": { "name": name, "namespace": "shop", "annotations": { "haptic.rs/minimum-tls-version": version } },
            "spec": { "gatewayClassName": "haptic", "listeners": [{ "name": "https", "protocol": "HTTPS", "port": port, "tls": tls }] },
        })
    };
    let gateways = [
        gateway("new", 8091, "TLSv1.3"),
        gateway("old", 8092, "TLSv1.2"),
        gateway("wrong", 8093, "1.3"),
    ];
    shop.apply("gateways", &gateways)?;
    let haptic = Haptic::serve(&shop, &builds(&["3.2"]).remove(0)).await?;
    let connect = |port: u16, version| {
        let curl = Curl::new((shop.http().ip(), port).into(), "https://shop.localhost/");
        curl.arguments(&["--insecure", "--tls-max", version])
    };
    connect(8091, "1.3").until(404).await;
    connect(8092, "1.2").until(404).await;
    assert!(connect(8091, "1.2").send().await.is_err());
    assert!(connect(8093, "1.3").send().await.is_err());
    haptic
        .wait_for_message(0, &["wrong", "must be TLSv1.2 or TLSv1.3"])
        .await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn a_listener_set_and_its_gateway_report_overlapping_names() -> Result<()> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["gateway"])?;
    shop.add_gateway(GATEWAY_PORT)?;
    let object = |kind: &str, name: &str, host: &str, mut spec: serde_json::Value| {
        let tls = json!({ "certificateRefs": [{ "name": "shop-tls" }] });
        spec["listeners"] =
            json!([{ "name": "https", "protocol": "HTTPS", "port": 8091, "hostname": host, "tls": tls }]);
        let metadata = json!({ "name": name, "namespace": "shop" });
        json!({ "apiVersion": "gateway.networking.k8s.io/v1", "kind": kind, "metadata": metadata, "spec": spec })
    };
    let gateway = json!({ "gatewayClassName": "haptic", "allowedListeners": { "namespaces": { "from": "Same" } } });
    let set = |name, host| object("ListenerSet", name, host, json!({ "parentRef": { "name": "wide" } }));
    shop.apply(
        "sets",
        &[
            object("Gateway", "wide", "*.a.test", gateway),
            set("in", "x.a.test"),
            set("out", "b.test"),
        ],
    )?;
    let _haptic = Haptic::serve(&shop, &builds(&["3.4"]).remove(0)).await?;
    for (path, overlaps) in [
        ("gateways/shop/wide", true),
        ("listenersets/shop/in", true),
        ("listenersets/shop/out", false),
    ] {
        let file = shop.state().join(format!("status/statuses/{path}.yaml"));
        let status = haptic_e2e::eventually("a status", async || fs::read_to_string(&file).ok()).await;
        assert_eq!(status.contains("OverlappingHostnames"), overlaps, "{status}");
    }
    Ok(())
}
