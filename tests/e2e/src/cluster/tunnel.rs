//! TCP tunnels into the cluster through its HTTP proxy. Bytes are relayed unchanged, so keep-alive and TLS work end to
//! end.

use std::{net::SocketAddr, sync::Arc};

use anyhow::{Context, Result, ensure};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional},
    net::{TcpListener, TcpStream},
    task::{JoinHandle, JoinSet},
};

/// A local listener that forwards connections to one address in the cluster. It closes on drop.
pub struct Tunnel {
    address: SocketAddr,
    task: JoinHandle<()>,
}

/// The size limit for the proxy's response head.
const HEAD_LIMIT: usize = 4096;

// === impl Tunnel ===

impl Tunnel {
    pub(super) async fn open(proxy: &str, target: &str) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0")
            .await
            .context("open a tunnel into the cluster")?;
        let address = listener.local_addr().context("read the tunnel's address")?;
        let proxy: Arc<str> = proxy.into();
        let target: Arc<str> = target.into();
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                tokio::select! {
                    accepted = listener.accept() => {
                        if let Ok((client, _)) = accepted {
                            connections.spawn(relay(client, Arc::clone(&proxy), Arc::clone(&target)));
                        }
                    }
                    Some(_) = connections.join_next() => {}
                }
            }
        });
        Ok(Self { address, task })
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for Tunnel {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Relays one connection, or closes it if the target is unreachable.
async fn relay(mut client: TcpStream, proxy: Arc<str>, target: Arc<str>) {
    if let Ok(mut upstream) = connect(&proxy, &target).await {
        let _ = client.set_nodelay(true);
        let _ = copy_bidirectional(&mut client, &mut upstream).await;
    }
}

async fn connect(proxy: &str, target: &str) -> Result<TcpStream> {
    let mut stream = TcpStream::connect(proxy)
        .await
        .context("connect to the cluster's proxy")?;
    stream.set_nodelay(true).context("set TCP_NODELAY")?;
    let request = format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n\r\n");
    stream
        .write_all(request.as_bytes())
        .await
        .context("send CONNECT to the cluster's proxy")?;
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        ensure!(head.len() < HEAD_LIMIT, "the proxy's response head is too long");
        // Read byte by byte to avoid consuming data from the target.
        head.push(stream.read_u8().await.context("read the proxy's response")?);
    }
    ensure!(head.starts_with(b"HTTP/1.1 200 "), "{}", String::from_utf8_lossy(&head));
    Ok(stream)
}
