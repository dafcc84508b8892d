//! The server that a pod uses, among several real ones.

use std::{fs, mem, net::Ipv4Addr, path::PathBuf, process::Stdio, time::Duration};

use haptic_request_api::state::StateOperation;
use haptic_request_checks::store::{Store, StoreSettings};
use prometheus_client::registry::Registry;
use rcgen::{CertificateParams, DnType, KeyPair};
use redis::{Client, FromRedisValue};
use tokio::{
    net::TcpSocket,
    process::{Child, Command},
};

use crate::eventually;

struct Server {
    port: u16,
    directory: PathBuf,
    process: Option<Child>,
}

#[tokio::test]
#[ignore = "make test-proxy, core"]
async fn a_pod_returns_to_the_first_url() {
    let mut first = Server::new();
    let mut second = Server::new();
    second.start("", &[]).await;
    let store = store_at(&[&first, &second]);
    eventually(async || second.receives_writes_from(&store).await).await;
    first.start("", &[]).await;
    eventually(async || first.receives_writes_from(&store).await).await;
}

#[tokio::test]
#[ignore = "make test-proxy, core"]
async fn a_pod_follows_its_sentinels_while_the_old_primary_accepts_writes() {
    let [mut old, mut new, mut first, mut second] = [(); 4].map(|()| Server::new());
    old.start("", &[]).await;
    new.start("", &[]).await;
    let monitor = |primary: &Server| format!("sentinel monitor main 127.0.0.1 {} 1", primary.port);
    first.start(&monitor(&old), &["--sentinel"]).await;
    let store = store_at(&[&first, &second]);
    eventually(async || old.receives_writes_from(&store).await).await;

    first.process.take().unwrap().kill().await.unwrap();
    assert!(
        old.receives_writes_from(&store).await.is_some(),
        "the primary stays in use without a Sentinel"
    );
    second.start(&monitor(&new), &["--sentinel"]).await;
    eventually(async || new.receives_writes_from(&store).await).await;

    // Unlike a real failover, this never demotes the old primary, so no failed probe can move the pod.
    let moved = format!("SENTINEL REMOVE main\nSENTINEL MONITOR main 127.0.0.1 {} 1", old.port);
    second.run::<()>(&moved).await.unwrap();
    eventually(async || old.receives_writes_from(&store).await).await;
}

#[tokio::test]
#[ignore = "make test-proxy, core"]
async fn a_pod_skips_a_sentinel_that_names_a_writable_replica() {
    let [mut replica, absent, mut sentinel, mut primary] = [(); 4].map(|()| Server::new());
    let writable = format!("replicaof 127.0.0.1 {}\nreplica-read-only no", absent.port);
    replica.start(&writable, &[]).await;
    let monitor = format!("sentinel monitor main 127.0.0.1 {} 1", replica.port);
    sentinel.start(&monitor, &["--sentinel"]).await;
    primary.start("", &[]).await;

    let store = store_at(&[&sentinel, &primary]);
    eventually(async || primary.receives_writes_from(&store).await).await;
}

#[tokio::test]
#[ignore = "make test-proxy, core"]
async fn a_cluster_that_announces_addresses_is_verified_against_the_name_in_the_url() {
    let mut node = Server::new();
    let tls_port = reserve_port();
    let tls = node.tls_settings(tls_port, "localhost");
    let cluster = format!(
        "cluster-enabled yes\ncluster-announce-ip 127.0.0.1\ntls-cluster yes\ncluster-port {}",
        reserve_port()
    );
    node.start(&format!("{tls}\n{cluster}"), &[]).await;
    node.run::<()>("CLUSTER ADDSLOTSRANGE 0 16383").await.unwrap();

    let store = store_with_tls(tls_port, &[&node]);
    eventually(async || node.receives_writes_from(&store).await).await;
}

#[tokio::test]
#[ignore = "make test-proxy, core"]
async fn a_sentinels_primary_needs_the_name_in_the_url_or_its_address() {
    for (name, is_accepted) in [("localhost", true), ("127.0.0.1", true), ("other.example", false)] {
        let [mut primary, mut sentinel] = [(); 2].map(|()| Server::new());
        let primary_port = reserve_port();
        primary.start(&primary.tls_settings(primary_port, name), &[]).await;
        let sentinel_port = reserve_port();
        let tls = sentinel.tls_settings(sentinel_port, "localhost");
        let monitor = format!("{tls}\nsentinel monitor main 127.0.0.1 {primary_port} 1");
        sentinel.start(&monitor, &["--sentinel"]).await;

        let store = store_with_tls(sentinel_port, &[&sentinel, &primary]);
        assert_eq!(
            primary.receives_writes_from(&store).await.is_some(),
            is_accepted,
            "{name}"
        );
    }
}

/// Reserves a port until the tests end, so that the kernel gives it to no other socket before its server starts.
///
/// The socket never listens, so connections are refused until then. With `SO_REUSEADDR`, the server can still bind it.
fn reserve_port() -> u16 {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
    let port = socket.local_addr().unwrap().port();
    mem::forget(socket);
    port
}

/// Returns a store at `localhost` that trusts the certificates of `servers`.
fn store_with_tls(port: u16, servers: &[&Server]) -> Store {
    let read_certificate = |server: &&Server| fs::read_to_string(server.directory.join("server.crt")).unwrap();
    let directory = servers[0].directory.clone();
    fs::write(
        directory.join("ca.crt"),
        servers.iter().map(read_certificate).collect::<String>(),
    )
    .unwrap();

    let settings = StoreSettings {
        urls: Some(format!("rediss://localhost:{port}")),
        password: None,
        tls_directory: Some(directory),
    };
    Store::new(&settings, &mut Registry::default()).unwrap()
}

fn store_at(servers: &[&Server]) -> Store {
    let urls: Vec<_> = servers.iter().map(|server| server.url()).collect();
    Store::new(
        &StoreSettings {
            urls: Some(urls.join(",")),
            ..StoreSettings::default()
        },
        &mut Registry::default(),
    )
    .unwrap()
}

impl Server {
    fn new() -> Self {
        let port = reserve_port();
        let directory = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("store-{port}"));
        fs::create_dir_all(&directory).unwrap();
        Self {
            port,
            directory,
            process: None,
        }
    }

    fn url(&self) -> String {
        format!("redis://127.0.0.1:{}", self.port)
    }

    /// Writes a certificate for `name`, and returns the settings for a TLS port beside the plain one.
    fn tls_settings(&self, port: u16, name: &str) -> String {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let mut parameters = CertificateParams::new([name.to_owned()]).unwrap();
        parameters.distinguished_name.push(DnType::CommonName, port.to_string());
        fs::write(
            self.directory.join("server.crt"),
            parameters.self_signed(&key).unwrap().pem(),
        )
        .unwrap();
        fs::write(self.directory.join("server.key"), key.serialize_pem()).unwrap();

        format!(
            "tls-port {port}\ntls-cert-file server.crt\ntls-key-file server.key\ntls-ca-cert-file server.crt\n\
             tls-auth-clients no"
        )
    }

    async fn start(&mut self, settings: &str, arguments: &[&str]) {
        fs::write(
            self.directory.join("server.conf"),
            format!("bind 127.0.0.1\nport {}\nlogfile server.log\n{settings}\n", self.port),
        )
        .unwrap();
        let spawn = |program| {
            let mut command = Command::new(program);
            command.current_dir(&self.directory).arg("server.conf").args(arguments);
            command.stdout(Stdio::null()).kill_on_drop(true).spawn()
        };
        let process = spawn("valkey-server").or_else(|_| spawn("redis-server"));
        self.process = Some(process.expect("install valkey-server or redis-server"));
        eventually(async || {
            if let Some(status) = self.process.as_mut()?.try_wait().unwrap() {
                let log = fs::read_to_string(self.directory.join("server.log")).unwrap_or_default();
                panic!("the server on port {} ended with {status}:\n{log}", self.port);
            }
            self.run::<()>("PING").await
        })
        .await;
    }

    /// Sends one command for each line, all at once.
    async fn run<T: FromRedisValue>(&self, lines: &str) -> Option<T> {
        let mut connection = Client::open(self.url())
            .unwrap()
            .get_multiplexed_async_connection()
            .await
            .ok()?;
        let mut pipeline = redis::pipe();
        for mut words in lines.lines().map(|line| line.split(' ')) {
            pipeline.cmd(words.next()?).arg(words.collect::<Vec<_>>());
        }
        pipeline.query_async(&mut connection).await.ok()
    }

    async fn receives_writes_from(&self, store: &Store) -> Option<()> {
        self.run::<()>("FLUSHALL").await?;
        let write = StateOperation::Set {
            value: b"b".to_vec(),
            ttl: Duration::from_mins(1),
        };
        store.execute("shop", "a", &write, Duration::from_secs(5)).await?.ok()?;
        let (exists,): (bool,) = self.run("EXISTS haptic:state:{shop}:values").await?;
        exists.then_some(())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.directory);
    }
}
