//! Tests that a sensitive map and file work, and that their content appears only in the file set.

use std::{fs, os::unix::fs::PermissionsExt as _, process::Command};

use anyhow::Result;
use haptic_e2e::{CONFIG, Connection, HaproxyBuild, Haptic, RunOptions, Shop, binary, eventually, get, on_haproxy};
use serde_json::json;

use crate::product::workspace::files;

/// Occurs in every secret value and nowhere else.
const MARKER: &str = "hunter";

const SNIPPET: &str = r#"  templateSnippets:
    frontend/40-keys:
      template: |
        {% for data in resources.secrets.fetch("shop", "keys") | map(attribute="data") %}
        {{- map_entry("keys.map", key=data.key | b64decode, value="known") }}
        {% set keys = map_file("keys.map", sensitive=true) %}
        {% set sources = file("sources.list", (data.source | b64decode) ~ "\n", sensitive=true) %}
        http-request return status 202 if { req.hdr(x-key),map({{ keys }}) -m found } !{ src -f {{ sources }} }
        {% endfor %}
"#;

fn write_secret(shop: &Shop, key: &str, source: &str) -> Result<()> {
    let metadata = json!({ "name": "keys", "namespace": "shop" });
    let data = json!({ "key": key, "source": source });
    shop.apply(
        "keys",
        &[json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data })],
    )
}

async fn wait_for_key(shop: &Shop, key: &str) {
    let request = format!("GET / HTTP/1.1\r\nHost: shop.localhost\r\nX-Key: {key}\r\nConnection: close\r\n\r\n");
    eventually("HAProxy knows the key", async || {
        Connection::open(shop.http())
            .await
            .ok()?
            .request(&request)
            .await
            .ok()
            .filter(|response| response.status == 202)
    })
    .await;
}

async fn secrets_stay_in_their_files(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.edit(CONFIG, "  templateSnippets:\n", SNIPPET)?;
    write_secret(&shop, "hunter1", "192.0.2.1")?;
    let mut haptic = Haptic::start(
        &shop,
        &haproxy,
        RunOptions {
            debug: Some(shop.debug()),
            ..RunOptions::default()
        },
    )?;
    wait_for_key(&shop, "hunter1").await;
    let reloads = haptic.processes()?.reloads;
    write_secret(&shop, "hunter2", "192.0.2.2")?;
    wait_for_key(&shop, "hunter2").await;
    assert_eq!(haptic.processes()?.reloads, reloads, "both files change at run time");

    // HAProxy quotes a pattern that is not an address: in the runtime API, at the reload and in the check.
    write_secret(&shop, "hunter2", "hunter3!")?;
    haptic.wait_for_message(0, &["general/sources.list", "withheld"]).await;
    let mut shown = Vec::new();
    let manifests = shop.manifests();
    for arguments in [
        &["validate", "--trace-templates"][..],
        &["render", "--file", "maps/keys.map"],
    ] {
        let mut command = Command::new(binary());
        command
            .args(arguments)
            .arg("--standalone")
            .arg(&manifests)
            .arg("--haproxy")
            .arg(&haproxy.path);
        let output = command.output()?;
        let text = String::from_utf8([output.stdout, output.stderr].concat())?;
        assert!(
            !output.status.success() && text.contains("sensitive"),
            "{arguments:?}: {text}"
        );
        shown.push(text);
    }
    write_secret(&shop, "hunter4", "192.0.2.3")?;
    wait_for_key(&shop, "hunter4").await;
    for path in [
        "/",
        "/debug/vars",
        "/debug/events",
        "/debug/status",
        "/debug/explain?line=maps/keys.map:1",
    ] {
        let response = get(shop.debug(), "localhost", path).await?;
        assert_eq!(response.status, 200, "{path}");
        shown.push(response.body);
    }
    haptic.stop().await;
    shown.extend(haptic.lines());
    for text in shown {
        assert!(!text.contains(MARKER), "{text}");
    }
    let mut holders = 0;
    for path in files(&shop.state())?.into_iter().map(|path| shop.state().join(path)) {
        if path.is_file() && fs::read_to_string(&path).is_ok_and(|text| text.contains(MARKER)) {
            assert_eq!(
                fs::metadata(&path)?.permissions().mode() & 0o777,
                0o600,
                "{}",
                path.display()
            );
            assert!(
                path.extension().is_none_or(|extension| extension != "json"),
                "{}",
                path.display()
            );
            holders += 1;
        }
    }
    assert!(holders > 0, "the file set holds the map");
    Ok(())
}

on_haproxy!(secrets_stay_in_their_files:
    #[ignore = "make test-proxy, long"]
    content_is_never_shown_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    content_is_never_shown_on_3_4 = "3.4",
);
