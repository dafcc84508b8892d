//! Runs Valkey or Redis with the keys that a release has written.

use std::{
    net::SocketAddr,
    path::Path,
    process::{Child, Command, Stdio},
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::eventually;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use crate::product::read;

/// A running store. Dropping it waits for its exit, because the next test's connection to the same address could
/// otherwise reach the dying process.
pub(super) struct Store(Child);

impl Drop for Store {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts a store and runs the recorded commands.
pub(super) async fn restore(commands: &Path, address: SocketAddr) -> Result<Store> {
    let spawn = |program| {
        Command::new(program)
            .args([
                "--bind",
                &address.ip().to_string(),
                "--port",
                &address.port().to_string(),
                "--save",
                "",
            ])
            .stdout(Stdio::null())
            .spawn()
            .map(Store)
    };
    let server = spawn("valkey-server")
        .or_else(|_| spawn("redis-server"))
        .context("install Valkey or Redis")?;
    let mut connection = eventually("the store", async || TcpStream::connect(address).await.ok()).await;
    connection
        .write_all(format!("{}QUIT\n", read(commands)?).as_bytes())
        .await?;
    let mut replies = String::new();
    connection.read_to_string(&mut replies).await?;
    ensure!(
        !replies.lines().any(|reply| reply.starts_with('-')),
        "the store rejects a command:\n{replies}"
    );
    Ok(server)
}
