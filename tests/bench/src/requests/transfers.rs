//! The backend for large transfers. It responds to GET with a large body, and to other requests after their body.

use std::{net::SocketAddr, sync::Arc};

use anyhow::Result;
use tokio::{
    io::{self, AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
};

use super::kinds::LARGE_BYTES;

/// Serves until the process exits.
pub(super) async fn start(address: SocketAddr) -> Result<()> {
    let listener = TcpListener::bind(address).await?;
    let large = Arc::<[u8]>::from(vec![b'x'; LARGE_BYTES]);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, Arc::clone(&large)));
        }
    });
    Ok(())
}

async fn serve(stream: TcpStream, large: Arc<[u8]>) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let mut stream = BufReader::with_capacity(1 << 16, stream);
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if stream.read_line(&mut head).await? == 0 {
                return Ok(());
            }
        }
        head.make_ascii_lowercase();
        let length = head
            .lines()
            .find_map(|line| line.strip_prefix("content-length:")?.trim().parse().ok());
        io::copy_buf(&mut (&mut stream).take(length.unwrap_or(0)), &mut io::sink()).await?;
        let body = if head.starts_with("get ") { &large[..] } else { &[] };
        stream
            .write_all(format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", body.len()).as_bytes())
            .await?;
        stream.write_all(body).await?;
    }
}
