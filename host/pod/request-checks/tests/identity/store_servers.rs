//! The server that a pod uses, among several real ones.

use std::{fs, net::TcpListener, path::PathBuf, process::Stdio, time::Duration};

use haptic_request_api::state::StateOperation;
use haptic_request_checks::store::{Store, StoreSettings};
use prometheus_client::registry::Registry;
use redis::{Client, FromRedisValue};
use tokio::process::{Child, Command};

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
        let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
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

    async fn start(&mut self, settings: &str, arguments: &[&str]) {
        fs::write(
            self.directory.join("server.conf"),
            format!("bind 127.0.0.1\nport {}\n{settings}\n", self.port),
        )
        .unwrap();
        let spawn = |program| {
            let mut command = Command::new(program);
            command.current_dir(&self.directory).arg("server.conf").args(arguments);
            command.stdout(Stdio::null()).kill_on_drop(true).spawn()
        };
        let process = spawn("valkey-server").or_else(|_| spawn("redis-server"));
        self.process = Some(process.expect("install valkey-server or redis-server"));
        eventually(async || self.run::<()>("PING").await).await;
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
