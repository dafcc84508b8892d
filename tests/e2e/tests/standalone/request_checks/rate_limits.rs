//! Rate limits that three instances share in a real Valkey or Redis.

mod failover;

use std::{fs, net::SocketAddr, process::Stdio};

use anyhow::{Context as _, Result};
use futures_util::future::try_join_all;
use haptic_e2e::{
    Authority, Connection, Haptic, RunOptions, Scrape, Shop, Subject, artifacts::documented_for_request_host, builds,
    eventually, ingress,
};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tokio::process::{Child, Command};

pub(super) const PASSWORD: &str = "hunter2";
const LIMIT: usize = 200;
const CONNECTIONS: usize = 2;
const FALLBACKS: &str = "haptic_rate_limit_fallbacks_total";

/// A server with a plain and a TLS port, which keeps nothing across a restart.
pub(super) struct Store {
    pub(super) address: String,
    directory: TempDir,
}

struct Pod {
    haptic: Haptic,
    shop: Shop,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn three_pods_share_a_limit_and_keep_their_own_while_the_store_is_down() -> Result<()> {
    let shops = [Shop::open().await?, Shop::open().await?, Shop::open().await?];
    let store = Store::new(shops[0].address(41))?;
    let mut server = store.start()?;
    let mut pods = Vec::new();
    for (shop, (scheme, port)) in shops
        .into_iter()
        .zip([("redis", 6379), ("redis", 6379), ("rediss", 6380)])
    {
        let environment = vec![
            (
                "HAPTIC_RATE_LIMIT_STORE",
                format!("{scheme}://{}:{port}/1", store.address),
            ),
            ("HAPTIC_RATE_LIMIT_STORE_PASSWORD", PASSWORD.to_owned()),
            (
                "SSL_CERT_FILE",
                store.directory.path().join("ca.crt").display().to_string(),
            ),
        ];
        pods.push(Pod::start(shop, environment).await?);
    }
    wait_for_store(&pods, true).await;
    assert_one_limit(admitted(&pods, "a", LIMIT).await?);
    for pod in &pods {
        let rejected = pod
            .shop
            .curl("limited.localhost", "/")
            .header("X-Key: a")
            .until(429)
            .await;
        let wait: u64 = rejected.header("retry-after").context("no Retry-After")?.parse()?;
        assert!((1..=2 * 86_400).contains(&wait), "{wait}");
        // Another Ingress with the same limit counts on its own.
        pod.shop
            .curl("other.localhost", "/")
            .header("X-Key: a")
            .until(200)
            .await;
    }

    // A stopped process accepts requests and never responds.
    let id = server
        .id()
        .and_then(|id| Pid::from_raw(id.try_into().ok()?))
        .context("the store has exited")?;
    kill_process(id, Signal::STOP)?;
    pods[0]
        .shop
        .curl("limited.localhost", "/")
        .header("X-Key: b")
        .until(200)
        .await;
    wait_for_store(&pods, false).await;
    assert_one_limit(admitted(&pods[..1], "c", LIMIT + 50).await?);
    let counted = async || {
        pods[0]
            .metrics()
            .await
            .ok()
            .filter(|metrics| metrics.sum(FALLBACKS, &[]) >= 200.0)
    };
    let exported = eventually("the fallbacks to be counted", counted).await.families;
    // The alerts and dashboards are checked against this table.
    // Only a plugin has counters of its own.
    for (name, row) in documented_for_request_host()?
        .into_iter()
        .filter(|(name, _)| !name.contains("plugin_events"))
    {
        let metric = exported.get(&name).with_context(|| format!("{name} is not exported"))?;
        assert_eq!((&metric.kind, metric.labels()), (&row.kind, row.labels), "{name}");
    }
    assert!(
        admitted(&pods, "a", 10).await? < 10,
        "a client that was over the limit stays so"
    );

    server.kill().await?;
    let _server = store.start()?;
    wait_for_store(&pods, true).await;
    assert_one_limit(admitted(&pods, "d", LIMIT / 2).await?);
    for pod in &pods {
        assert_eq!(pod.haptic.lines_with(0, &[PASSWORD]), [""; 0]);
    }
    Ok(())
}

fn assert_one_limit(admitted: usize) {
    assert!(
        admitted.abs_diff(LIMIT) <= LIMIT / 20,
        "{admitted} requests passed a limit of {LIMIT}"
    );
}

/// Sends this many requests to each pod at the same time, and counts those that reach the backend.
async fn admitted(pods: &[Pod], key: &str, requests: usize) -> Result<usize> {
    let request = format!("GET / HTTP/1.1\r\nHost: limited.localhost\r\nX-Key: {key}\r\n\r\n");
    let send = async |pod: &Pod| {
        let mut connection = Connection::open(pod.shop.http()).await?;
        let mut admitted = 0;
        for _ in 0..requests / CONNECTIONS {
            admitted += usize::from(connection.request(&request).await?.status == 200);
        }
        anyhow::Ok(admitted)
    };
    Ok(try_join_all(pods.iter().flat_map(|pod| [pod; CONNECTIONS]).map(send))
        .await?
        .into_iter()
        .sum())
}

async fn wait_for_store(pods: &[Pod], is_up: bool) {
    for pod in pods {
        eventually(&format!("the metric to report is_up={is_up}"), async || {
            let metrics = pod.metrics().await.ok()?;
            metrics
                .samples("haptic_rate_limit_store_up")
                .any(|sample| (sample.value > 0.0) == is_up)
                .then_some(())
        })
        .await;
    }
}

// === impl Store ===

impl Store {
    pub(super) fn new(address: String) -> Result<Self> {
        let directory = tempfile::tempdir()?;
        let ca = Authority::new("store")?;
        let pair = ca.issue(&Subject::agent().named(address.clone().leak()))?;
        for (name, text) in [
            ("ca.crt", ca.pem()),
            ("tls.crt", &pair.certificate),
            ("tls.key", &pair.key),
        ] {
            fs::write(directory.path().join(name), text)?;
        }
        Ok(Self { address, directory })
    }

    pub(super) fn start(&self) -> Result<Child> {
        let spawn = |program| {
            Command::new(program)
                .args([
                    "--bind",
                    &self.address,
                    "--port",
                    "6379",
                    "--requirepass",
                    PASSWORD,
                    "--save",
                    "",
                ])
                .args(["--tls-port", "6380", "--tls-auth-clients", "no"])
                .args(["--tls-cert-file", "tls.crt", "--tls-key-file", "tls.key"])
                .current_dir(&self.directory)
                .stdout(Stdio::null())
                .kill_on_drop(true)
                .spawn()
        };
        spawn("valkey-server")
            .or_else(|_| spawn("redis-server"))
            .context("install valkey-server or redis-server")
    }
}

// === impl Pod ===

impl Pod {
    async fn start(shop: Shop, environment: Vec<(&'static str, String)>) -> Result<Self> {
        shop.add_libraries(&["annotations"])?;
        let rate = format!("100000/1s, 1/24h burst {LIMIT}");
        let limit = [
            ("haptic.rs/shared-rate-limit", &*rate),
            ("haptic.rs/shared-rate-limit-key", "header:X-Key"),
        ];
        let limited = ["limited", "other"].map(|name| ingress(name, &format!("{name}.localhost"), "/", &limit, "web"));
        shop.apply("limited", &limited)?;
        let arguments = vec![format!("--metrics-listen={}", metrics_address(&shop))];
        let run = RunOptions {
            arguments,
            environment,
            ..RunOptions::default()
        };
        let mut haptic = Haptic::start(&shop, &builds(&["3.4"])[0], run)?;
        haptic.wait_until_served(&shop).await;
        shop.curl("limited.localhost", "/").until(200).await;
        Ok(Self { haptic, shop })
    }

    async fn metrics(&self) -> Result<Scrape> {
        Scrape::fetch(metrics_address(&self.shop)).await
    }
}

fn metrics_address(shop: &Shop) -> SocketAddr {
    SocketAddr::new(shop.http().ip(), 9090)
}
