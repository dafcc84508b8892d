//! Map entries that several units share, and whose backends come from other units.

use anyhow::Result;
use haptic_e2e::{CONFIG, HaproxyBuild, Haptic, Load, Shop, Target, eventually, get, on_haproxy};
use serde_json::json;

const HOST: &str = "joined.localhost";

/// Routes are ConfigMaps. Each adds `BACKEND,NOTE` to the host's entry, and the first backend gets the request.
const TEMPLATES: &str = r#"  watchedResources:
    routes: {apiVersion: v1, resources: configmaps, kind: ConfigMap}
  templateSnippets:
    routed/10-joined:
      template: |
        http-request set-var(txn.entry) var(txn.host),map_str({{ map_file("joined.map") }})
        http-request return status 200 content-type text/plain lf-string %[var(txn.entry)] if { path /entry }
        http-request set-var(txn.backend) 'var(txn.entry),field(1,",")' if { var(txn.entry) -m found }
    units/80-routes:
      template: |
        {{ render_each("route", resources.routes.fetch("routes")) }}
    units/81-backends:
      template: |
        {{ render_each("route-backend", collected_keys("backends")) }}
    route:
      template: |
        {% set name = item.data.backend %}
        {{ emit("backends", key=[name, item.data.address]) }}
        {{ map_entry("joined.map", key="joined.localhost", value=[name, ",", item.data.note], join="^", backends=[name]) }}
    route-backend:
      template: |
        {% call backend(item[0], from="haptic", balance="roundrobin") %}{{ server("pod", item[1], 9003) }}{% endcall %}
"#;

/// Writes a route to the pod `new-1` or `new-2`.
fn route(shop: &Shop, name: &str, backend: &str, pod: u8, note: &str) -> Result<()> {
    let route = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "namespace": "routes", "name": name },
        "data": { "backend": backend, "address": shop.address(30 + pod), "note": note },
    });
    shop.apply(name, &[route])
}

async fn serve(haproxy: &HaproxyBuild) -> Result<(Shop, Haptic)> {
    let shop = Shop::open().await?;
    shop.edit(CONFIG, "  templateSnippets:\n", TEMPLATES)?;
    route(&shop, "a", "be0", 1, "first")?;
    let haptic = Haptic::serve(&shop, haproxy).await?;
    Ok((shop, haptic))
}

async fn wait_for_entry(shop: &Shop, expected: &str) {
    eventually(&format!("the entry {expected:.80}"), async || {
        get(shop.http(), HOST, "/entry")
            .await
            .ok()
            .filter(|response| response.body == expected)
    })
    .await;
}

/// The second replacement follows the first immediately, so without dynamic backends it waits for a paced reload.
async fn replace_backends(haproxy: HaproxyBuild) -> Result<()> {
    let (shop, haptic) = serve(&haproxy).await?;
    let before = haptic.processes()?;
    let load = Load::start(
        shop.http(),
        &[Target {
            host: HOST.to_owned(),
            served_by: "new-".to_owned(),
        }],
    );
    load.wait_for_requests(100).await;
    for (backend, pod) in [("be1", 2), ("be2", 1)] {
        route(&shop, "a", backend, pod, "moved")?;
        wait_for_entry(&shop, &format!("{backend},moved")).await;
        let response = get(shop.http(), HOST, "/").await?;
        assert_eq!(response.served_by(), Some(&*format!("new-{pod}")), "{response:?}");
    }
    eventually("the old backends to be removed", async || {
        let backends = haptic.worker("show backend").ok()?;
        backends
            .lines()
            .all(|name| name != "be0" && name != "be1")
            .then_some(())
    })
    .await;
    load.wait_for_requests(300).await;
    let report = load.finish().await;
    assert_eq!(report.failed, 0, "{:#?}", report.samples);
    let reloads = if haproxy.has_dynamic_backends() { 0 } else { 2 };
    assert_eq!(haptic.processes()?.reloads - before.reloads, reloads);
    Ok(())
}

on_haproxy!(replace_backends:
    #[ignore = "make test-proxy, long"]
    composite_entry_never_names_a_missing_backend_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    composite_entry_never_names_a_missing_backend_on_3_4 = "3.4",
);

async fn special_values(haproxy: HaproxyBuild) -> Result<()> {
    let (shop, haptic) = serve(&haproxy).await?;
    let before = haptic.processes()?;
    let prefix = "be0,first^be0,";
    let longest = |pattern: &str| {
        pattern
            .chars()
            .cycle()
            .take(15_000 - HOST.len() - 1 - prefix.len())
            .collect::<String>()
    };
    // The first two fit into `set map`. The others replace the whole map.
    for note in [
        "%2F|?a=b&c=%[src]#\"'",
        &longest("%|?&="),
        "a;b",
        "a\\b\\",
        "a b<<c",
        &longest(";\\%|?&="),
    ] {
        route(&shop, "b", "be0", 1, note)?;
        wait_for_entry(&shop, &format!("{prefix}{note}")).await;
    }
    shop.remove("common/b.yaml")?;
    wait_for_entry(&shop, "be0,first").await;
    assert_eq!(
        haptic.processes()?,
        before,
        "a change of a value must not cause a reload"
    );
    Ok(())
}

on_haproxy!(special_values:
    #[ignore = "make test-proxy, long"]
    special_and_long_values_are_set_without_a_reload_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    special_and_long_values_are_set_without_a_reload_on_3_4 = "3.4",
);
