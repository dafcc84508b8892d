//! What `spec.request` of an `HAProxyPlugin` gives a plugin, and what happens to routes whose plugin cannot run.

use std::process::Command;

use anyhow::Result;
use haptic_e2e::{
    CONFIG, Curl, HaproxyBuild, Haptic, RunOptions, Shop, binary, builds, eventually, get, ingress,
    request_plugin::RequestPlugin,
};
use serde_json::{Value, json};

/// Occurs in every Secret and nowhere else.
const MARKER: &str = "hunter";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn plugins_get_only_their_grants_and_an_error_closes_only_its_routes() -> Result<()> {
    let shop = Shop::open().await?;
    let haproxy = builds(&["3.4"]).remove(0);
    // This validator would reject the files of checks if it got them.
    shop.edit(
        CONFIG,
        r#""general/*.http""#,
        r#""general/*.http", "general/request-checks/*""#,
    )?;
    let backend = format!("http://{}:9003", shop.address(31));
    let grants = json!({
        "clock": true, "random": true, "secrets": ["own", "haptic/common"], "urls": [format!("{backend}/allowed/")],
    });
    let granted = RequestPlugin::new("granted")?.request(&json!({ "grants": grants }));
    let bare = RequestPlugin::new("bare")?;
    let mut corrupt = RequestPlugin::new("corrupt")?;
    corrupt.spec["sha256"] = "0".repeat(64).into();
    let needy = RequestPlugin::new("needy")?.request(&json!({ "grants": { "secrets": ["absent", "binary"] } }));
    let slow = RequestPlugin::new("slow")?.request(&json!({ "timeout": "6s" }));
    for plugin in [&granted, &bare, &corrupt, &needy, &slow] {
        plugin.install(&shop)?;
    }
    write_secrets(&shop, "hunter1")?;
    let metadata = json!({ "name": "binary", "namespace": "shop" });
    shop.apply(
        "binary",
        &[json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": { "key": "YWL/" } })],
    )?;
    let all = json!({ "clock": true, "secret": "own/token", "fetch": format!("{backend}/allowed/a") });
    let others = json!({ "secret": "haptic/common/token", "fetch": format!("{backend}/allowed-not") });
    let routes = [
        ("granted", granted.select(&all)),
        ("others", granted.select(&others)),
        ("bare", bare.select(&all)),
        ("typo", bare.select(&json!({ "clokc": true }))),
        ("unknown", json!([{ "name": "nowhere" }])),
        ("corrupt", corrupt.select(&json!({}))),
        ("needy", needy.select(&json!({ "secret": "absent/token" }))),
        ("binary", needy.select(&json!({ "secret": "binary/key" }))),
        ("slow", slow.select(&json!({}))),
    ];
    shop.apply("checked", &routes.map(|(name, plugins)| route(name, &plugins)))?;
    let mut haptic = Haptic::start(
        &shop,
        &haproxy,
        RunOptions {
            debug: Some(shop.debug()),
            ..RunOptions::default()
        },
    )?;
    haptic.wait_until_served(&shop).await;

    let observed = async |name, header| {
        curl(&shop, name)
            .until(200)
            .await
            .header(header)
            .unwrap_or("")
            .to_owned()
    };
    assert!(observed("granted", "x-clock").await.parse::<u64>()? > 1_700_000_000);
    assert_eq!(observed("granted", "x-secret").await, "hunter1");
    assert!(observed("granted", "x-fetch").await.starts_with("200 "));
    assert_eq!(observed("others", "x-secret").await, "hunter0");
    assert!(observed("others", "x-fetch").await.starts_with("error: "));
    assert!(observed("bare", "x-clock").await.parse::<u64>()? < 1_700_000_000);
    assert_eq!(observed("bare", "x-secret").await, "none");
    assert!(observed("bare", "x-fetch").await.starts_with("error: "));
    assert_eq!(observed("needy", "x-secret").await, "none");
    assert!(observed("binary", "x-secret").await.starts_with("ab"));
    for (name, cause) in [
        ("typo", "clokc"),
        ("unknown", "spec.plugins"),
        ("corrupt", "DigestMismatch"),
        ("slow", "ConfigRefused"),
    ] {
        assert_eq!(curl(&shop, name).send().await?.status, 403, "{name}");
        haptic.wait_for_message(0, &[&format!("shop/{name}"), cause]).await;
    }

    // Neither a new Secret nor a change of a plugin needs a reload.
    let reloads = haptic.processes()?.reloads;
    write_secrets(&shop, "hunter2")?;
    eventually("the new Secret", async || {
        (observed("granted", "x-secret").await == "hunter2").then_some(())
    })
    .await;
    RequestPlugin::new("corrupt")?.install(&shop)?;
    curl(&shop, "corrupt").until(200).await;
    bare.request(&json!({ "timeout": "6s" })).install(&shop)?;
    haptic
        .wait_for_message(0, &["would close the route bare.localhost/", "ConfigRefused"])
        .await;
    assert_eq!(curl(&shop, "bare").send().await?.status, 200);
    assert_eq!(haptic.processes()?.reloads, reloads);
    secrets_are_not_shown(&shop, &haptic, &haproxy).await
}

async fn secrets_are_not_shown(shop: &Shop, haptic: &Haptic, haproxy: &HaproxyBuild) -> Result<()> {
    let mut shown = haptic.lines();
    shown.extend(["config", "pods", "objects", "plugins"].map(|name| haptic.status_text(name)));
    let files = haptic.file_set()?;
    let holders = files
        .iter()
        .filter(|(_, content)| String::from_utf8_lossy(content).contains(MARKER));
    let holders: Vec<_> = holders.map(|(path, _)| path.display().to_string()).collect();
    assert_eq!(holders.len(), 2, "{holders:?}");
    let explain = format!("/debug/explain?line={}:1", holders[0]);
    for path in ["/", "/debug/vars", "/debug/events", "/debug/status", &explain] {
        shown.push(get(shop.debug(), "localhost", path).await?.body);
    }
    let mut render = Command::new(binary());
    render
        .args(["render", "--file", &holders[0], "--standalone"])
        .arg(shop.manifests());
    let output = render.arg("--haproxy").arg(&haproxy.path).output()?;
    let text = String::from_utf8([output.stdout, output.stderr].concat())?;
    assert!(text.contains("sensitive"), "{text}");
    for text in shown.iter().chain([&text]) {
        assert!(!text.contains(MARKER), "{text}");
    }
    Ok(())
}

fn write_secrets(shop: &Shop, own: &str) -> Result<()> {
    let secret = |(namespace, name, token)| {
        let metadata = json!({ "name": name, "namespace": namespace });
        json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": { "token": token } })
    };
    let secrets = [
        ("shop", "own", own),
        ("haptic", "common", "hunter0"),
        ("haptic", "absent", "hunter3"),
    ];
    shop.apply("granted-secrets", &secrets.map(secret))
}

fn route(name: &str, plugins: &Value) -> String {
    ingress(
        name,
        &format!("{name}.localhost"),
        "/",
        &[("haptic.rs/plugins", &plugins.to_string())],
        "web",
    )
}

fn curl(shop: &Shop, name: &str) -> Curl {
    shop.curl(&format!("{name}.localhost"), "/")
}
