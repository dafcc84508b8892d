//! A limit that two instances share in a Sentinel group and in a cluster, before and after the primary dies.

use std::{fs, path::Path, process::Stdio, time::Duration};

use anyhow::{Context as _, Result};
use haptic_e2e::{Authority, SecretVolume, Shop, Subject, eventually, within};
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use tempfile::TempDir;
use tokio::process::{Child, Command};

use super::{LIMIT, PASSWORD, Pod, admitted, assert_one_limit, wait_for_store};

const FAILOVER_TIMEOUT: Duration = Duration::from_secs(90);

/// Servers on one address that require TLS with a client certificate.
struct Servers {
    address: String,
    directory: TempDir,
    processes: Vec<(u16, Child)>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-logins"]
async fn pods_follow_the_primary_of_a_sentinel() -> Result<()> {
    let shops = [Shop::open().await?, Shop::open().await?];
    let mut servers = Servers::new(shops[0].address(41))?;
    let address = servers.address.clone();
    servers.start(6379, &server_settings(""), &[])?;
    servers.start(6380, &server_settings(&format!("replicaof {address} 6379")), &[])?;
    let monitor = format!(
        "sentinel monitor main {address} 6379 1\nsentinel auth-pass main {PASSWORD}\n\
         sentinel down-after-milliseconds main 2000\nsentinel failover-timeout main 5000"
    );
    servers.wait_for(6379, "info replication", "state=online").await;
    servers.start(26379, &monitor, &["--sentinel"])?;
    servers
        .wait_for(26379, "sentinel replicas main", "master-link-status\nok")
        .await;

    // The first Sentinel is down.
    let pods = servers
        .start_pods(
            shops,
            &format!("rediss://{address}:26380/1, rediss://{address}:26379/1"),
        )
        .await?;
    assert_one_limit(admitted(&pods, "before", LIMIT).await?);
    servers.kill(6379).await?;
    servers.wait_for(6380, "role", "master").await;
    assert_shared_again(&pods).await?;
    assert!(servers.run(6380, "info keyspace").await?.contains("db1:"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-logins"]
async fn pods_follow_the_slots_of_a_cluster() -> Result<()> {
    let shops = [Shop::open().await?, Shop::open().await?];
    let mut servers = Servers::new(shops[0].address(41))?;
    let address = servers.address.clone();
    let ports = 7001..=7006;
    for port in ports.clone() {
        let cluster = format!(
            "cluster-enabled yes\ncluster-config-file {port}.nodes\ncluster-node-timeout 2000\n\
             cluster-announce-ip {address}\ntls-cluster yes"
        );
        servers.start(port, &server_settings(&cluster), &[])?;
        servers.wait_for(port, "ping", "PONG").await;
    }
    let nodes = ports
        .clone()
        .map(|port| format!("{address}:{port}"))
        .collect::<Vec<_>>()
        .join(" ");
    servers
        .run(
            7001,
            &format!("--cluster create {nodes} --cluster-replicas 1 --cluster-yes"),
        )
        .await?;
    for port in ports {
        servers.wait_for(port, "cluster info", "cluster_state:ok").await;
    }
    servers.wait_for(7001, "info replication", "state=online").await;

    let pods = servers
        .start_pods(shops, &format!("rediss://{address}:7001,rediss://{address}:7002"))
        .await?;
    assert_one_limit(admitted(&pods, "before", LIMIT).await?);
    servers.kill(7001).await?;
    servers.wait_for(7002, "cluster nodes", "master,fail ").await;
    for port in 7002..=7006 {
        servers.wait_for(port, "cluster info", "cluster_slots_ok:16384").await;
    }
    assert_shared_again(&pods).await
}

fn server_settings(more: &str) -> String {
    format!("requirepass {PASSWORD}\nmasterauth {PASSWORD}\nsave \"\"\nrepl-diskless-sync-delay 0\n{more}")
}

/// Waits until the limits of six clients in a row are shared, so that they cover the shards of a cluster.
async fn assert_shared_again(pods: &[Pod]) -> Result<()> {
    let mut client = 0;
    let mut in_a_row = 0;
    let shared = async || {
        client += 1;
        let is_shared = admitted(pods, &format!("after-{client}"), LIMIT)
            .await
            .ok()?
            .abs_diff(LIMIT)
            <= LIMIT / 20;
        in_a_row = if is_shared { in_a_row + 1 } else { 0 };
        (in_a_row == 6).then_some(())
    };
    within(FAILOVER_TIMEOUT, "shared limits", shared).await;
    wait_for_store(pods, true).await;
    for pod in pods {
        assert_ne!(
            pod.haptic.lines_with(0, &["WARN", "rate limit store"]),
            [] as [String; 0]
        );
        assert_eq!(pod.haptic.lines_with(0, &[PASSWORD]), [""; 0]);
    }
    Ok(())
}

/// Returns Valkey's program if it is installed, and otherwise that of Redis.
fn command(suffix: &str, directory: &Path) -> Command {
    let has_valkey = std::process::Command::new("valkey-server")
        .arg("--version")
        .output()
        .is_ok();
    let mut command = Command::new(format!("{}-{suffix}", if has_valkey { "valkey" } else { "redis" }));
    command.current_dir(directory).kill_on_drop(true);
    command
}

// === impl Servers ===

impl Servers {
    fn new(address: String) -> Result<Self> {
        let directory = tempfile::tempdir()?;
        let ca = Authority::new("store")?;
        let pair = ca.issue(
            &Subject::agent()
                .named(address.clone().leak())
                .usable_for(&[ServerAuth, ClientAuth]),
        )?;
        SecretVolume::mount(&directory.path().join("tls"), &pair, ca.pem())?;
        Ok(Self {
            address,
            directory,
            processes: Vec::new(),
        })
    }

    fn start(&mut self, port: u16, settings: &str, arguments: &[&str]) -> Result<()> {
        let address = &self.address;
        let file = format!("{port}.conf");
        let common = format!(
            "bind {address}\nbind-source-addr {address}\nprotected-mode no\nport 0\ntls-port {port}\ntls-replication yes\n\
             tls-cert-file tls/tls.crt\ntls-key-file tls/tls.key\ntls-ca-cert-file tls/ca.crt\ndbfilename {port}.rdb"
        );
        fs::write(self.directory.path().join(&file), format!("{common}\n{settings}\n"))?;
        let process = command("server", self.directory.path())
            .arg(file)
            .args(arguments)
            .stdout(Stdio::null())
            .spawn();
        self.processes
            .push((port, process.context("install valkey-server or redis-server")?));
        Ok(())
    }

    async fn kill(&mut self, port: u16) -> Result<()> {
        Ok(self
            .processes
            .iter_mut()
            .find(|(own_port, _)| *own_port == port)
            .context("no such server")?
            .1
            .kill()
            .await?)
    }

    async fn run(&self, port: u16, words: &str) -> Result<String> {
        let options = format!(
            "-h {} -p {port} -a {PASSWORD} --tls --cert tls/tls.crt --key tls/tls.key --cacert tls/ca.crt",
            self.address
        );
        let output = command("cli", self.directory.path())
            .args(options.split(' '))
            .args(words.split(' '))
            .output()
            .await?;
        Ok(String::from_utf8(output.stdout)?)
    }

    async fn wait_for(&self, port: u16, words: &str, expected: &str) {
        let has_text = async || self.run(port, words).await.ok().filter(|text| text.contains(expected));
        eventually(&format!("{expected} in `{words}` on port {port}"), has_text).await;
    }

    async fn start_pods(&self, shops: [Shop; 2], urls: &str) -> Result<Vec<Pod>> {
        let mut pods = Vec::new();
        for shop in shops {
            let environment = vec![
                ("HAPTIC_RATE_LIMIT_STORE", urls.to_owned()),
                ("HAPTIC_RATE_LIMIT_STORE_PASSWORD", format!("{PASSWORD}\n")),
                (
                    "HAPTIC_RATE_LIMIT_STORE_TLS_DIR",
                    self.directory.path().join("tls").display().to_string(),
                ),
            ];
            pods.push(Pod::start(shop, environment).await?);
        }
        wait_for_store(&pods, true).await;
        Ok(pods)
    }
}
