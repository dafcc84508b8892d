//! Tests for reaching the API server through a proxy.

use std::{env, io, net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};

use anyhow::{Result, ensure};
use haptic_kubernetes::{ClusterAccess, connect};
use haptic_util::ErrorChain;
use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
    process::Command,
    task::JoinSet,
};

use crate::cluster::TestEnv;

/// A proxy on loopback that connects every tunnel to the test's API server, whichever host is requested.
struct Fixture {
    env: TestEnv,
    proxy: SocketAddr,
    /// The requested targets.
    tunnels: Arc<Mutex<Vec<String>>>,
    directory: TempDir,
    _server: JoinSet<()>,
}

/// A name that only the proxy can reach.
const SERVER: &str = "api.invalid:6443";
/// The variable that makes a test act as the client for this kubeconfig.
const CHILD_KUBECONFIG: &str = "HAPTIC_TEST_KUBECONFIG";

impl Fixture {
    async fn start() -> Result<Self> {
        let env = TestEnv::new().await?;
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let proxy = listener.local_addr()?;
        let upstream = env.address()?;
        let tunnels = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&tunnels);
        let mut server = JoinSet::new();
        server.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                connections.spawn(tunnel(BufReader::new(client), upstream.clone(), Arc::clone(&recorded)));
            }
        });
        Ok(Self {
            env,
            proxy,
            tunnels,
            directory: tempfile::tempdir()?,
            _server: server,
        })
    }

    fn kubeconfig(&self, server: &str, proxy_url: Option<String>) -> Result<PathBuf> {
        let mut config = self.env.kubeconfig()?;
        let cluster = &mut config["clusters"][0]["cluster"];
        cluster["server"] = format!("https://{server}").into();
        cluster["tls-server-name"] = self.env.address()?.0.into();
        cluster["proxy-url"] = proxy_url.into();
        let path = self.directory.path().join("kubeconfig");
        std::fs::write(&path, config.to_string())?;
        Ok(path)
    }

    fn take_tunnels(&self) -> Vec<String> {
        std::mem::take(&mut self.tunnels.lock())
    }
}

/// Serves SOCKS5 without credentials, or CONNECT for `user` with the password `p@ss`.
async fn tunnel(
    mut client: BufReader<TcpStream>,
    upstream: (String, u16),
    tunnels: Arc<Mutex<Vec<String>>>,
) -> io::Result<()> {
    if client.fill_buf().await?.starts_with(&[5]) {
        client.read_exact(&mut [0; 3]).await?;
        client.write_all(&[5, 0]).await?;
        client.read_exact(&mut [0; 4]).await?;
        let mut host = vec![0; client.read_u8().await?.into()];
        client.read_exact(&mut host).await?;
        let port = client.read_u16().await?;
        tunnels
            .lock()
            .push(format!("{}:{port}", String::from_utf8_lossy(&host)));
        client.write_all(&[5, 0, 0, 1, 0, 0, 0, 0, 0, 0]).await?;
    } else {
        let mut head = String::new();
        while client.read_line(&mut head).await? > "\r\n".len() {}
        if !head.starts_with("CONNECT ") || !head.contains("Proxy-Authorization: Basic dXNlcjpwQHNz\r\n") {
            return client
                .write_all(b"HTTP/1.1 407 Proxy Authentication Required\r\n\r\n")
                .await;
        }
        tunnels.lock().extend(head.split(' ').nth(1).map(str::to_owned));
        client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    }
    tokio::io::copy_bidirectional(&mut client, &mut TcpStream::connect(upstream).await?)
        .await
        .map(drop)
}

/// Sends a request that needs the kubeconfig's credentials.
async fn request(path: PathBuf) -> Result<()> {
    let client = connect(
        &ClusterAccess::Kubeconfig { path, context: None },
        Duration::from_secs(30),
    )
    .await?;
    let listed = client
        .list_core_api_versions()
        .await
        .map_err(|error| anyhow::anyhow!("{}", ErrorChain(&error)))?;
    ensure!(listed.versions == ["v1"], "{listed:?}");
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn connects_through_the_proxy_url_of_the_kubeconfig() -> Result<()> {
    let fixture = Fixture::start().await?;
    for prefix in ["http://user:p%40ss@", "socks5://"] {
        request(fixture.kubeconfig(SERVER, Some(format!("{prefix}{}", fixture.proxy)))?).await?;
        assert_eq!(fixture.take_tunnels(), [SERVER], "{prefix}");
    }
    let rejected = fixture.kubeconfig(SERVER, Some(format!("http://user:hunter2@{}", fixture.proxy)))?;
    let error = request(rejected).await.unwrap_err().to_string();
    assert!(
        error.contains("proxy-url") && error.contains("authorization") && !error.contains("hunter2"),
        "{error}"
    );
    Ok(())
}

/// Runs itself in a child process, because the environment is shared by all tests.
#[tokio::test]
#[ignore = "make test-cluster"]
async fn honors_https_proxy_and_no_proxy() -> Result<()> {
    if let Some(path) = env::var_os(CHILD_KUBECONFIG) {
        return request(path.into()).await;
    }
    let fixture = Fixture::start().await?;
    // `127.1` resolves to 127.0.0.1 without DNS, but as a name it is not exempt from the proxy.
    let local = format!("127.1:{}", fixture.env.address()?.1);
    for (server, no_proxy, proxied) in [
        (SERVER, "127.0.0.1", true),
        (&local, "", true),
        (&local, "a,127.1", false),
    ] {
        let output = Command::new(env::current_exe()?)
            .args(["--include-ignored", "--exact", "proxy::honors_https_proxy_and_no_proxy"])
            .env(CHILD_KUBECONFIG, fixture.kubeconfig(server, None)?)
            .env("HTTPS_PROXY", format!("http://user:p%40ss@{}", fixture.proxy))
            .env("NO_PROXY", no_proxy)
            .env_remove("no_proxy")
            .output()
            .await?;
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(printed.contains("ok. 1 passed"), "{printed}");
        assert_eq!(
            fixture.take_tunnels(),
            proxied.then_some(server).as_slice(),
            "{server} with `{no_proxy}`"
        );
    }
    Ok(())
}
