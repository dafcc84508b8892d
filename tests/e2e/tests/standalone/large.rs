//! Scoped checks, restarts and rejections in an installation so large that the render gate pauses between its full checks.

use std::time::Duration;

use anyhow::{Context as _, Result};
use haptic_e2e::{
    CONFIG, Certificate, HaproxyBuild, Haptic, RunOptions, Shop, eventually, get, ingress, is_alive, on_haproxy, within,
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

/// Each ConfigMap `raw` is a unit with one line of its own. The ConfigMap `page` fills a file outside any unit.
const LIBRARY: &str = r#"
apiVersion: haptic.rs/v1alpha1
kind: HAProxyTemplateLibrary
metadata: {name: raw, namespace: haptic}
spec:
  revision: "1"
  watchedResources:
    raw: {apiVersion: v1, resources: configmaps, indexBy: [data.kind]}
  files:
    503.page:
      reloadOnChange: false
      template: |
        {% for item in resources.raw.fetch("page") %}{{ item.data.text }}{% else %}HTTP/1.1 503 Unavailable{% endfor %}


        unavailable
  templateSnippets:
    frontend/45-raw:
      template: |
        errorfile 503 general/503.page
    units/90-raw:
      template: |
        {{ render_each("raw", resources.raw.fetch("id")) }}
    raw:
      template: |
        {% call backend(item.metadata.name, from="haptic") %}
          id {{ item.data.text }}
        {% endcall %}
"#;

/// Adds as many TLS routes as make the render gate pause.
pub(crate) fn add_tls_routes(shop: &Shop) -> Result<()> {
    let names: Vec<_> = (0..260).map(|number| format!("ballast-{number}")).collect();
    let mut manifests = Vec::new();
    for name in &names {
        manifests.push(Certificate::issue(&format!("{name}.test"))?.manifest(name));
    }
    for names in names.chunks(20) {
        let mut object: Value = serde_json::from_str(&ingress(&names[0], "", "/", &[], "web"))?;
        let paths = object["spec"]["rules"][0]["http"].take();
        object["spec"]["rules"] = names
            .iter()
            .map(|name| json!({"host": format!("{name}.test"), "http": paths}))
            .collect();
        object["spec"]["tls"] = names
            .iter()
            .map(|name| json!({"hosts": [format!("{name}.test")], "secretName": name}))
            .collect();
        manifests.push(object.to_string());
    }
    shop.apply("ballast", &manifests)
}

/// Starts a large shop with the open routes `protected` and `deleted`, and waits for the first pause.
async fn serve(haproxy: &HaproxyBuild) -> Result<(Shop, Haptic)> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations"])?;
    shop.write("common/raw.yaml", LIBRARY)?;
    shop.edit(
        CONFIG,
        "  libraryRefs:\n",
        "  libraryRefs:\n  - {name: raw, revision: \"1\"}\n",
    )?;
    shop.edit(
        CONFIG,
        "\nspec:\n",
        "\nspec:\n  deployment: {driftPreventionInterval: 2s, minDeploymentInterval: 100ms}\n",
    )?;
    add_tls_routes(&shop)?;
    shop.apply("routes", &[routes(&["protected.test", "deleted.test"], &[])])?;
    let haptic = Haptic::serve(&shop, haproxy).await?;
    assert_eq!(statuses(&shop).await, Some([200, 200]));
    Ok((shop, haptic))
}

/// Returns one Ingress for all hosts, so that a change of them needs no reload on any version.
fn routes(hosts: &[&str], annotations: &[(&str, &str)]) -> String {
    let mut object: Value = serde_json::from_str(&ingress("routes", "", "/", annotations, "web")).expect("valid JSON");
    let paths = object["spec"]["rules"][0]["http"].take();
    object["spec"]["rules"] = hosts.iter().map(|host| json!({"host": host, "http": paths})).collect();
    object.to_string()
}

fn restricted() -> String {
    routes(&["protected.test"], &[("haptic.rs/allow-list", "192.0.2.0/24")])
}

fn raw(name: &str, kind: &str, text: &str) -> String {
    let metadata = json!({"name": name, "namespace": "shop"});
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"kind": kind, "text": text}})
        .to_string()
}

async fn statuses(shop: &Shop) -> Option<[u16; 2]> {
    let status = async |host| Some(get(shop.http(), host, "/").await.ok()?.status);
    Some([status("protected.test").await?, status("deleted.test").await?])
}

async fn wait_until_restricted(shop: &Shop) {
    eventually("the restrictions", async || {
        (statuses(shop).await? == [403, 404]).then_some(())
    })
    .await;
}

/// Waits until `condition` holds, and asserts that every response has the restrictions meanwhile and afterwards.
async fn stay_restricted_until(shop: &Shop, description: &str, condition: impl Fn() -> bool) {
    eventually(description, async || {
        let holds = condition();
        assert_eq!(statuses(shop).await?, [403, 404], "until {description}");
        holds.then_some(())
    })
    .await;
}

async fn kill_worker(shop: &Shop, haptic: &Haptic) -> Result<()> {
    // After a failed reload, the master lists the worker among the old ones.
    let info = haptic.worker("show info")?;
    let worker = info
        .lines()
        .find_map(|line| line.strip_prefix("Pid: "))
        .context("no PID")?
        .parse()?;
    kill_process(Pid::from_raw(worker).context("invalid PID")?, Signal::KILL)?;
    stay_restricted_until(shop, "a new worker", || !is_alive(worker)).await;
    Ok(())
}

/// If a scope lacks a file that the libraries load, every change falls back to a full check.
async fn scoped_check(haproxy: HaproxyBuild) -> Result<()> {
    for libraries in [
        &[][..],
        &["ingress-nginx", "haproxytech", "haproxy-ingress", "gateway", "tcp"],
    ] {
        let shop = Shop::open().await?;
        shop.add_libraries(libraries)?;
        add_tls_routes(&shop)?;
        let environment = vec![("HAPTIC_LOG", "info,haptic_stages::render_gate=debug".to_owned())];
        let haptic = Haptic::start(
            &shop,
            &haproxy,
            RunOptions {
                environment,
                ..RunOptions::default()
            },
        )?;
        within(Duration::from_mins(1), "the first deployment", async || {
            haptic.deployed_plan()
        })
        .await;
        // A change that comes after the pause gets a full check, and starts the next pause.
        let mut number = 0;
        eventually("a scoped check that passes", async || {
            number += 1;
            let plan = haptic.wait_until_deployed(None).await;
            shop.apply("routes", &[routes(&[&format!("host-{number}.test")], &[])])
                .expect("the manifest is written");
            haptic.wait_until_deployed(Some(&plan)).await;
            haptic
                .lines_with(0, &["checked the scope of a change", r#""rejected":false"#])
                .pop()
        })
        .await;
    }
    Ok(())
}

on_haproxy!(scoped_check:
    #[ignore = "make test-proxy, long"]
    bundled_libraries_pass_a_scoped_check_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    bundled_libraries_pass_a_scoped_check_on_3_4 = "3.4",
);

async fn restart(haproxy: HaproxyBuild) -> Result<()> {
    let (shop, mut haptic) = serve(&haproxy).await?;
    let plan = haptic.wait_until_deployed(None).await;
    shop.apply("routes", &[restricted()])?;
    let plan = haptic.wait_until_deployed(Some(&plan)).await;
    let validated = &haptic.status("config")?["validated"];
    let is_checked = validated["message"]
        .as_str()
        .is_some_and(|message| message.contains(&plan[..8]));
    assert!(validated["status"] == "Unknown" || is_checked, "{validated}");
    kill_worker(&shop, &haptic).await?;

    // Without a valid configuration, nothing but the agent decides what runs.
    assert!(haptic.stop().await.success());
    shop.edit("common/raw.yaml", "{% endcall %}", "")?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    assert_eq!(statuses(&shop).await, Some([403, 404]));
    Ok(())
}

on_haproxy!(restart:
    #[ignore = "make test-proxy, long"]
    restart_keeps_an_unchecked_restriction_on_3_2 = "3.2",
    #[ignore = "make test-proxy, core"]
    restart_keeps_an_unchecked_restriction_on_3_4 = "3.4",
);

async fn rejections(haproxy: HaproxyBuild) -> Result<()> {
    let (shop, haptic) = serve(&haproxy).await?;
    let is_blamed = |name: &str| haptic.status_text("objects").contains(name);

    // Each change passes its scoped check, and the reload shows the conflict.
    let plan = haptic.wait_until_deployed(None).await;
    shop.apply("first", &[raw("first", "id", "1000")])?;
    haptic.wait_until_deployed(Some(&plan)).await;
    shop.apply("second", &[raw("second", "id", "1000")])?;
    eventually("a finding", async || is_blamed("shop/second").then_some(())).await;
    let plan = haptic.wait_until_deployed(None).await;
    shop.apply("later", &[ingress("later", "later.test", "/", &[], "web")])?;
    eventually("a later route", async || {
        get(shop.http(), "later.test", "/").await.ok()?.served_by().map(drop)
    })
    .await;
    haptic.wait_until_deployed(Some(&plan)).await;

    // The bad page is only written, in the same change as the restrictions.
    let printed = haptic.lines().len();
    shop.apply("routes", &[restricted(), raw("page", "page", "no response")])?;
    // HAProxy enforces the restrictions before the agent acknowledges them, and a crash in between fails the change.
    haptic
        .wait_for_message(printed, &[r#""message":"applied""#, r#""mode":"runtime""#])
        .await;
    wait_until_restricted(&shop).await;
    let has_bad_page = || {
        std::fs::read_to_string(shop.state().join("haproxy/general/503.page"))
            .is_ok_and(|page| page.contains("no response"))
    };
    kill_worker(&shop, &haptic).await?;
    let is_rejected = || {
        haptic
            .status("config")
            .is_ok_and(|config| config["validated"]["status"] == "False")
    };
    let is_serving = || {
        haptic
            .status("pods")
            .is_ok_and(|pods| pods["local"]["outcome"] == "serving")
    };
    stay_restricted_until(&shop, "the revert", || is_rejected() && is_serving() && !has_bad_page()).await;

    let disabled = || haptic.worker("show stat").is_ok_and(|rows| rows.contains(",MAINT,"));
    let printed = haptic.lines().len();
    // The reload of the revert may still be running, and would undo the command before a drift check.
    eventually("a drift check to find the disabled server", async || {
        if !haptic
            .lines_with(printed, &["differs from its plan", "api-1"])
            .is_empty()
        {
            return Some(());
        }
        let servers = haptic.worker("show servers state").ok().filter(|_| !disabled())?;
        let backend = servers.lines().find(|row| row.contains(" api-1 "))?.split(' ').nth(1)?;
        haptic.worker(&format!("disable server {backend}/api-1")).ok()?;
        None
    })
    .await;
    stay_restricted_until(&shop, "the repair of drift", || !disabled()).await;
    Ok(())
}

on_haproxy!(rejections:
    #[ignore = "make test-proxy, long"]
    rejections_undo_no_restriction_and_stop_no_other_change_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    rejections_undo_no_restriction_and_stop_no_other_change_on_3_4 = "3.4",
);
