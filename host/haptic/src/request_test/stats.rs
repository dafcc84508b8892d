//! Queries the stats socket of the HAProxy in the sandbox.

use std::{collections::BTreeMap, net::SocketAddr};

use anyhow::{Context as _, ensure};
use haptic_haproxy::config_check::SandboxSpec;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

const MAX_RESPONSE_BYTES: u64 = 64 << 20;
/// The column `stot` of `show stat`.
const SESSIONS_COLUMN: usize = 7;

/// Returns the number of sessions that each backend has handled.
pub(super) async fn backend_sessions() -> anyhow::Result<BTreeMap<String, String>> {
    let rows = rows("show stat -1 2 -1").await?;
    Ok(rows
        .into_iter()
        .map(|row| (row[0].clone(), row[SESSIONS_COLUMN].clone()))
        .collect())
}

/// Stops the health checks, which the mock servers could not tell from the requests of a test.
pub(super) async fn disable_health_checks() -> anyhow::Result<()> {
    for row in rows("show stat -1 4 -1").await? {
        command(&format!("disable health {}/{}", row[0], row[1])).await?;
    }
    Ok(())
}

async fn rows(query: &str) -> anyhow::Result<Vec<Vec<String>>> {
    let response = command(query).await?;
    ensure!(
        response.starts_with("# pxname"),
        "HAProxy did not return its statistics"
    );
    let rows = response
        .lines()
        .skip(1)
        .map(|line| line.split(',').map(str::to_owned).collect::<Vec<_>>());
    Ok(rows.filter(|row| row.len() > SESSIONS_COLUMN).collect())
}

async fn command(line: &str) -> anyhow::Result<String> {
    let mut stream = TcpStream::connect(SandboxSpec::STATS_ADDRESS.parse::<SocketAddr>()?)
        .await
        .context("HAProxy is not running")?;
    stream.write_all(format!("{line}\n").as_bytes()).await?;
    let mut response = String::new();
    stream.take(MAX_RESPONSE_BYTES).read_to_string(&mut response).await?;
    Ok(response)
}
