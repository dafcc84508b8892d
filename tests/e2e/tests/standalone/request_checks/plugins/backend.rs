//! A backend that reads bodies.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use anyhow::{Result, ensure};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
    task::JoinSet,
};

/// It responds with the status in `x-status`, the request's head as its body, and the request's body as `x-received`.
pub(super) struct Backend {
    requests: Arc<AtomicUsize>,
    _task: JoinSet<()>,
}

impl Backend {
    pub(super) async fn start(address: SocketAddr) -> Result<Self> {
        let listener = TcpListener::bind(address).await?;
        let requests = Arc::<AtomicUsize>::default();
        let mut task = JoinSet::new();
        let counter = requests.clone();
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(serve(BufReader::new(stream), counter.clone()));
            }
        });
        Ok(Self { requests, _task: task })
    }

    pub(super) fn requests(&self) -> usize {
        self.requests.load(Ordering::Relaxed)
    }
}

async fn serve(mut stream: BufReader<TcpStream>, requests: Arc<AtomicUsize>) -> Result<()> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        ensure!(stream.read_line(&mut head).await? > 0, "the connection is closed");
    }
    requests.fetch_add(1, Ordering::Relaxed);
    let header = |name: &str| {
        head.lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    };
    let mut body = vec![0; header("content-length").unwrap_or("0").parse()?];
    stream.read_exact(&mut body).await?;
    while header("transfer-encoding").is_some() {
        let mut line = String::new();
        stream.read_line(&mut line).await?;
        let mut chunk = vec![0; usize::from_str_radix(line.trim(), 16)? + 2];
        stream.read_exact(&mut chunk).await?;
        if chunk.len() == 2 {
            break;
        }
        body.extend(&chunk[..chunk.len() - 2]);
    }
    let status = header("x-status").unwrap_or("200");
    let received = super::summary(&body);
    let length = head.len();
    let fields = format!("x-received: {received}\r\ncontent-length: {length}\r\nconnection: close");
    Ok(stream
        .write_all(format!("HTTP/1.1 {status} Status\r\n{fields}\r\n\r\n{head}").as_bytes())
        .await?)
}
