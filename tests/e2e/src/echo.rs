use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use anyhow::{Context, Result};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    task::JoinSet,
};

/// A backend that responds to every request with 200 and its own name, in the body and in `X-Served-By`.
///
/// With `Upgrade: echo` it switches protocols instead, which keeps the connection open. With `X-Reflect` the response
/// body is the request head.
pub struct Echo {
    pub name: String,
    served: Arc<AtomicU64>,
    _task: AbortOnDrop,
}

const UPGRADED: &str = "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: echo\r\n\r\n";

struct AbortOnDrop(tokio::task::JoinHandle<()>);

// === impl Echo ===

impl Echo {
    pub async fn start(name: &str, address: SocketAddr) -> Result<Self> {
        let listener = TcpListener::bind(address)
            .await
            .with_context(|| format!("start backend {name} on {address}"))?;
        let served = Arc::new(AtomicU64::new(0));
        let task = tokio::spawn(accept(listener, name.into(), served.clone()));
        Ok(Self {
            name: name.to_owned(),
            served,
            _task: AbortOnDrop(task),
        })
    }

    /// Returns the number of requests served so far.
    pub fn served(&self) -> u64 {
        self.served.load(Ordering::Relaxed)
    }
}

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

async fn accept(listener: TcpListener, name: Arc<str>, served: Arc<AtomicU64>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                if let Ok((stream, _)) = accepted {
                    connections.spawn(serve(stream, name.clone(), served.clone()));
                }
            }
            Some(_) = connections.join_next() => {}
        }
    }
}

/// Serves one connection. Requests must not have a body.
async fn serve(mut stream: TcpStream, name: Arc<str>, served: Arc<AtomicU64>) {
    let reply = response(&name, &format!("{name}\n"));
    let mut pending = Vec::new();
    let mut chunk = [0; 4096];
    loop {
        while let Some(end) = pending.windows(4).position(|window| window == b"\r\n\r\n") {
            let head: Vec<u8> = pending.drain(..end + 4).collect();
            let head = String::from_utf8_lossy(&head);
            let reflected = head.contains("x-reflect:").then(|| response(&name, &head));
            let reply = if head.contains("upgrade: echo") {
                UPGRADED
            } else {
                reflected.as_ref().unwrap_or(&reply)
            };
            // Count first, so that a client that has its response also sees the count.
            served.fetch_add(1, Ordering::Relaxed);
            if stream.write_all(reply.as_bytes()).await.is_err() {
                return;
            }
        }
        match stream.read(&mut chunk).await {
            Ok(0) | Err(_) => return,
            Ok(length) => pending.extend_from_slice(&chunk[..length]),
        }
    }
}

fn response(name: &str, body: &str) -> String {
    let length = body.len();
    let name = name.lines().next().unwrap_or_default();
    format!(
        "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: {length}\r\nX-Served-By: {name}\r\n\r\n{body}"
    )
}
