//! The agent under the soft limit of open files that containerd 2 and systemd set.

use std::process::Command;

use anyhow::{Context as _, Result};
use haptic_e2e::binary;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use super::pod::Pod;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn raises_the_soft_limit_and_sizes_haproxy_by_the_hard_one() -> Result<()> {
    let mut pod = Pod::prepare()?;
    let mut command = Command::new("sh");
    command.args(["-c", r#"ulimit -Sn 256 && ulimit -Hn 3000 && exec "$@""#, "sh"]);
    command.arg(binary()).args(pod.arguments(&pod.haproxy.path));
    pod.run(command)?;
    pod.wait_until_alive().await;

    let limits = std::fs::read_to_string(format!("/proc/{}/limits", pod.pid()))?;
    let line = limits.lines().find_map(|line| line.strip_prefix("Max open files"));
    let values: Vec<_> = line.context("no limit of open files")?.split_whitespace().collect();
    assert_eq!(values[..2], ["3000", "3000"]);

    let address = pod.traffic();
    let config = pod.config(pod.backend());
    let applied = pod.apply(&format!("{config}    stats uri /\n")).await?;
    assert!(applied.ok, "{applied:?}");

    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n").await?;
    let mut page = String::new();
    stream.read_to_string(&mut page).await?;
    assert!(page.contains("maxconn = </b> 1000;"), "{page}");
    Ok(())
}
