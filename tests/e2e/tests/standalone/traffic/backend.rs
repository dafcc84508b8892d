//! A backend whose behaviour the request's path selects.

use std::{net::SocketAddr, sync::Arc};

use anyhow::Result;
use haptic_e2e::{Shop, ingress, service};
use parking_lot::Mutex;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
    task::JoinSet,
};

pub(super) const HOST: &str = "scripted.test";

/// Starts the backend and routes [`HOST`] to it. It stops when the result is dropped.
pub(super) async fn start(shop: &Shop) -> Result<JoinSet<()>> {
    let address = SocketAddr::new(shop.address(70).parse()?, 9000);
    let listener = TcpListener::bind(address).await?;
    shop.apply(
        "scripted",
        &[
            service("scripted", address, None),
            ingress("scripted", HOST, "/", &[], "scripted"),
        ],
    )?;
    let mut task = JoinSet::new();
    task.spawn(async move {
        let mut connections = JoinSet::new();
        let drops = Arc::default();
        while let Ok((stream, _)) = listener.accept().await {
            connections.spawn(serve(stream, Arc::clone(&drops)));
        }
    });
    Ok(task)
}

/// `dropped` holds the paths under `/drop-once/` whose first request has been dropped.
async fn serve(stream: TcpStream, dropped: Arc<Mutex<Vec<String>>>) -> Result<()> {
    let mut stream = BufReader::new(stream);
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if stream.read_line(&mut head).await? == 0 {
                return Ok(());
            }
        }
        let path = head.split(' ').nth(1).unwrap_or_default();
        if path.starts_with("/drop-once/") && !dropped.lock().iter().any(|known| known == path) {
            dropped.lock().push(path.to_owned());
            return Ok(());
        }
        let (status, headers) = match path.split('/').collect::<Vec<_>>()[1..] {
            ["status", status] => (status, String::new()),
            ["type", kind, subtype] => ("200", format!("Content-Type: {kind}/{subtype}\r\n")),
            ["cookies", count] => (
                "200",
                format!("Set-Cookie: {}\r\n", "c".repeat(4080)).repeat(count.parse()?),
            ),
            _ => ("200", String::new()),
        };
        let body = "from the backend\n".repeat(100);
        let length = body.len();
        let response =
            format!("HTTP/1.1 {status} X\r\nServer: backend\r\n{headers}Content-Length: {length}\r\n\r\n{body}");
        stream.write_all(response.as_bytes()).await?;
    }
}
