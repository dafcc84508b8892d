//! Map entries with `guard=true`: a protected path is never open, during a change or on a connection to an old worker.

use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Result;
use haptic_e2e::{CONFIG, Connection, HaproxyBuild, Haptic, Shop, eventually, get, on_haproxy};
use serde_json::{Value, json};

const HOST: &str = "guarded.localhost";

/// Each ConfigMap maps path prefixes to `open` or `deny`. The key `reload` changes the configuration.
const TEMPLATES: &str = r#"  watchedResources:
    routes: {apiVersion: v1, resources: configmaps, kind: ConfigMap}
  templateSnippets:
    routed/10-access:
      template: |
        http-request set-var(txn.access) path,map_beg({{ map_file("access.map") }})
        http-request return status 403 if { var(txn.access) -m str deny }
        http-request return status 200 if { var(txn.access) -m str open }
        http-request return status 404 if { var(txn.host) -m str guarded.localhost }
        {% for item in resources.routes.fetch("routes") if item.data.reload is defined %}
        http-request set-var(txn.reloaded) int(1)
        {% endfor %}
    units/80-routes:
      template: |
        {{ render_each("route", resources.routes.fetch("routes")) }}
    route:
      template: |
        {% for key, value in item.data | items %}
        {{ map_entry("access.map", key=["/", key | replace(".", "/")], value=value, guard=value == "deny") }}
        {% endfor %}
"#;

fn routes(shop: &Shop, data: &Value) -> Result<()> {
    let metadata = json!({ "namespace": "routes", "name": "access" });
    shop.apply(
        "access",
        &[json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data })],
    )
}

async fn wait_for_status(shop: &Shop, path: &str, status: u16) {
    eventually(&format!("status {status} for {path}"), async || {
        get(shop.http(), HOST, path)
            .await
            .ok()
            .filter(|response| response.status == status)
    })
    .await;
}

async fn status(connection: &mut Connection, path: &str) -> Result<u16> {
    Ok(connection
        .request(&format!("GET {path} HTTP/1.1\r\nHost: {HOST}\r\n\r\n"))
        .await?
        .status)
}

async fn never_open(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.edit(CONFIG, "  templateSnippets:\n", TEMPLATES)?;
    routes(&shop, &json!({ "kept": "open" }))?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let before = haptic.processes()?;

    // In the order of the keys, many commands would separate `/app` from `/app/z`.
    let mut app = json!({ "kept": "open", "app": "open", "app.z": "deny" });
    for number in 0..1_000 {
        app[format!("app.{number}")] = json!("open");
    }
    let is_done = AtomicBool::new(false);
    let change = async {
        for _ in 0..2 {
            routes(&shop, &app)?;
            wait_for_status(&shop, "/app", 200).await;
            routes(&shop, &json!({ "kept": "open" }))?;
            wait_for_status(&shop, "/app/z", 404).await;
        }
        is_done.store(true, Ordering::Relaxed);
        anyhow::Ok(())
    };
    let probe = async {
        let mut connection = Connection::open(shop.http()).await?;
        while !is_done.load(Ordering::Relaxed) {
            assert!(matches!(status(&mut connection, "/app/z").await?, 403 | 404));
        }
        anyhow::Ok(())
    };
    tokio::try_join!(change, probe)?;
    assert_eq!(haptic.processes()?, before, "a guard must not cause a reload");

    let [mut unrelated, mut guarded] = [
        Connection::open(shop.http()).await?,
        Connection::open(shop.http()).await?,
    ];
    assert_eq!(
        [
            status(&mut unrelated, "/kept").await?,
            status(&mut guarded, "/kept").await?
        ],
        [200, 200]
    );
    routes(&shop, &json!({ "kept": "open", "reload": "open" }))?;
    eventually("the reload", async || {
        haptic.processes().ok().filter(|now| now.reloads > before.reloads)
    })
    .await;
    wait_for_status(&shop, "/reload", 200).await;
    assert_eq!(status(&mut unrelated, "/kept").await?, 200);
    routes(&shop, &json!({ "kept": "deny", "reload": "open" }))?;
    wait_for_status(&shop, "/kept", 403).await;
    // The agent starts an apply only after it has acknowledged the previous one.
    routes(&shop, &json!({ "kept": "deny", "reload": "open", "next": "open" }))?;
    wait_for_status(&shop, "/next", 200).await;
    assert_eq!(status(&mut guarded, "/kept").await?, 403);
    Ok(())
}

on_haproxy!(never_open:
    #[ignore = "make test-proxy, core"]
    protected_path_is_never_open_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    protected_path_is_never_open_on_3_4 = "3.4",
);
