//! A backend that follows the script in the last segment of a path, such as `/503,hang,200`. Each request for the path takes
//! the next step, and the last one repeats.

use std::{
    collections::HashMap,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result};
use haptic_e2e::eventually;
use parking_lot::Mutex;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, copy, sink, split},
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::sleep,
};

pub(super) const LARGE_BYTES: usize = 200_000;

pub(super) struct Scripted {
    attempts: Attempts,
    _task: JoinSet<()>,
}

#[derive(Clone)]
pub(super) struct Attempt {
    pub(super) time: Instant,
    pub(super) head: String,
    is_open: bool,
}

type Attempts = Arc<Mutex<HashMap<String, Vec<Attempt>>>>;

// === impl Scripted ===

impl Scripted {
    pub(super) async fn start(address: SocketAddr) -> Result<Self> {
        let listener = TcpListener::bind(address).await?;
        let attempts = Attempts::default();
        let mut task = JoinSet::new();
        let shared = attempts.clone();
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(serve(BufReader::new(stream), shared.clone()));
            }
        });
        Ok(Self { attempts, _task: task })
    }

    /// Returns the requests for a path, once all of them have ended.
    pub(super) async fn finished(&self, path: &str) -> Vec<Attempt> {
        eventually(&format!("the end of all requests for {path}"), async || {
            self.attempts
                .lock()
                .get(path)
                .filter(|all| all.iter().all(|attempt| !attempt.is_open))
                .cloned()
        })
        .await
    }
}

async fn serve(mut stream: BufReader<TcpStream>, attempts: Attempts) -> Result<()> {
    let head = read_until(&mut stream, "\r\n\r\n").await?;
    let path = head.split(' ').nth(1).context("no path")?.to_owned();
    let index = {
        let mut attempts = attempts.lock();
        let earlier = attempts.entry(path.clone()).or_default();
        earlier.push(Attempt {
            time: Instant::now(),
            head: head.clone(),
            is_open: true,
        });
        earlier.len() - 1
    };
    let step = path
        .rsplit('/')
        .next()
        .and_then(|script| script.split(',').take(index + 1).last())
        .context("no step")?;
    let result = respond(stream, &head, step).await;
    attempts.lock().entry(path).and_modify(|all| all[index].is_open = false);
    result
}

async fn respond(mut stream: BufReader<TcpStream>, head: &str, step: &str) -> Result<()> {
    if head.contains("content-length: 1\r\n") {
        stream.read_u8().await?;
    } else if head.contains("transfer-encoding: chunked") && step != "early" {
        read_until(&mut stream, "0\r\n\r\n").await?;
    }
    let complete = |status, body: &str| {
        format!(
            "HTTP/1.1 {status} \r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        )
    };
    let response = match step {
        "reset" => return Ok(()),
        "hang" => String::new(),
        "drip" => "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n".to_owned(),
        "101" => "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: echo\r\n\r\n".to_owned(),
        "large" => complete("200", &"x".repeat(LARGE_BYTES)),
        "early" => complete("200", ""),
        status => complete(status, ""),
    };
    stream.write_all(response.as_bytes()).await?;
    let (mut reader, mut writer) = split(stream);
    match step {
        "drip" => loop {
            writer.write_all(b"1\r\nx\r\n").await?;
            sleep(Duration::from_millis(50)).await;
        },
        "101" => copy(&mut reader, &mut writer).await?,
        _ => copy(&mut reader, &mut sink()).await?,
    };
    Ok(())
}

async fn read_until(stream: &mut BufReader<TcpStream>, end: &str) -> Result<String> {
    let mut text = String::new();
    while !text.ends_with(end) {
        anyhow::ensure!(stream.read_line(&mut text).await? > 0, "the connection was closed");
    }
    Ok(text)
}
