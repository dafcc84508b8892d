//! A dead, slow or leaking host or plugin closes only its own routes.

mod budgets;
mod host;

use std::fs;

use anyhow::{Context as _, Result};
use futures_util::future::try_join_all;
use haptic_e2e::{
    Connection, HaproxyBuild, Haptic, Shop, builds, eventually, get, ingress, is_alive, is_long_run, on_haproxy,
    request_plugin::RequestPlugin, usage::memory_kib,
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

on_haproxy!(faults_close_only_their_routes:
    #[ignore = "make test-proxy, long"]
    faults_close_only_their_routes_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    faults_close_only_their_routes_on_3_4 = "3.4",
);

async fn faults_close_only_their_routes(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let mut patient = RequestPlugin::new("patient")?;
    patient.spec["limits"]["memory"] = json!("16Mi");
    let hasty = RequestPlugin::new("hasty")?.request(&json!({ "timeout": "200ms" }));
    patient.install(&shop)?;
    hasty.install(&shop)?;
    let ignored = |mut plugins: Value| {
        plugins[0]["failurePolicy"] = json!("Ignore");
        plugins
    };
    let routes = [
        route("good", &patient.select(&json!({ "count": true }))),
        route("denied", &patient.select(&json!({ "respond": { "status": 403 } }))),
        route("loop", &hasty.select(&json!({ "fault": "loop" }))),
        route("trap", &patient.select(&json!({ "when": "/bad", "fault": "trap" }))),
        route("leak", &patient.select(&json!({ "leak": 6 << 20 }))),
        route("ignored-loop", &ignored(hasty.select(&json!({ "fault": "loop" })))),
        route("ignored-trap", &ignored(patient.select(&json!({ "fault": "trap" })))),
    ];
    shop.apply("faults", &routes)?;
    let mut haptic = Haptic::serve(&shop, &haproxy).await?;
    shop.curl("good.localhost", "/").until(200).await;
    let status = async |name: &str, path: &str| {
        get(shop.http(), &format!("{name}.localhost"), path)
            .await
            .map(|response| response.status)
    };

    // More requests than HAProxy puts on one connection to the host.
    let looping = try_join_all((0..30).map(|_| status("loop", "/")));
    let others = try_join_all(["good", "shop"].repeat(15).into_iter().map(|name| status(name, "/")));
    let (looping, others) = tokio::try_join!(looping, others)?;
    assert_eq!((looping, others), (vec![503; 30], vec![200; 30]));

    // A new instance replaces one that has failed.
    for (name, path, expected) in [
        ("trap", "/bad", 503),
        ("trap", "/", 200),
        ("leak", "/", 200),
        ("leak", "/", 200),
        ("leak", "/", 503),
        ("leak", "/", 200),
        ("ignored-loop", "/", 200),
        ("ignored-trap", "/", 200),
        ("good", "/", 200),
    ] {
        assert_eq!(status(name, path).await?, expected, "{name} {path}");
    }
    haptic
        .wait_for_message(0, &["a check of a request failed", "Ingress/trap"])
        .await;
    assert!(
        haptic.lines_with(0, &["a check of a request failed", "hasty"]).len() < 10,
        "the log is not limited"
    );

    let first = host_pid(&haptic).context("no request host runs")?;
    kill_process(Pid::from_raw(first).context("invalid PID")?, Signal::KILL)?;
    let second = eventually("a new request host", async || {
        let (denied, plain) = tokio::join!(status("denied", "/"), status("shop", "/"));
        assert_eq!(plain.ok(), Some(200));
        assert!(matches!(denied, Ok(403 | 503)), "{denied:?}");
        host_pid(&haptic).filter(|pid| *pid != first && denied.is_ok_and(|status| status == 403))
    })
    .await;
    shop.curl("good.localhost", "/").until(200).await;

    haptic.stop().await;
    eventually("the host's exit", async || (!is_alive(second)).then_some(())).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn memory_is_flat() -> Result<()> {
    const CONNECTIONS: usize = 8;
    let requests = if is_long_run() { 100_000 } else { 2_000 };
    let shop = Shop::open().await?;
    let plugin = RequestPlugin::new("edit")?;
    plugin.install(&shop)?;
    shop.apply("edit", &[route("edit", &plugin.select(&json!({ "count": true })))])?;
    let haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    shop.curl("edit.localhost", "/").until(200).await;
    let send = async |count: usize| {
        let mut connection = Connection::open(shop.http()).await?;
        for number in 0..count {
            let response = connection
                .request(&format!("GET /{number} HTTP/1.1\r\nHost: edit.localhost\r\n\r\n"))
                .await?;
            assert!(
                response.status == 200 && response.header("x-calls").is_some(),
                "{response:?}"
            );
        }
        anyhow::Ok(())
    };
    let host = host_pid(&haptic).context("no request host runs")?;

    try_join_all([requests / 10 / CONNECTIONS; CONNECTIONS].map(&send)).await?;
    let before = memory_kib(host)?;
    try_join_all([requests / CONNECTIONS; CONNECTIONS].map(&send)).await?;
    let after = memory_kib(host)?;
    assert!(after < before + 8192, "the host grew from {before} KiB to {after} KiB");
    Ok(())
}

/// Returns an Ingress for `NAME.localhost` with these plugins.
fn route(name: &str, plugins: &Value) -> String {
    ingress(
        name,
        &format!("{name}.localhost"),
        "/",
        &[("haptic.rs/plugins", &plugins.to_string())],
        "web",
    )
}

pub(super) fn host_pid(haptic: &Haptic) -> Option<i32> {
    let parent = format!("\nPPid:\t{}\n", haptic.pid());
    let mut pids = fs::read_dir("/proc")
        .ok()?
        .flatten()
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.find(|pid: &i32| {
        let has = |file: &str, text: &str| {
            fs::read_to_string(format!("/proc/{pid}/{file}")).is_ok_and(|content| content.contains(text))
        };
        has("status", &parent) && has("cmdline", "\0request-host\0")
    })
}
