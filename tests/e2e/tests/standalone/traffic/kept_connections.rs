//! What a client sees on a connection that it keeps open.

use std::{process::Stdio, time::Duration};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{HaproxyBuild, Haptic, Shop, on_haproxy};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpStream,
    process::{Child, ChildStdout, Command},
    time::sleep,
};

use super::SHOP;

/// One HTTP/1.1 connection with TLS.
struct TlsClient {
    process: Child,
    output: BufReader<ChildStdout>,
}

impl TlsClient {
    fn connect(shop: &Shop) -> Result<Self> {
        let mut command = Command::new("openssl");
        command.args([
            "s_client",
            "-quiet",
            "-servername",
            SHOP,
            "-connect",
            &shop.https().to_string(),
        ]);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null());
        let mut process = command.kill_on_drop(true).spawn()?;
        let output = BufReader::new(process.stdout.take().context("openssl has no stdout")?);
        Ok(Self { process, output })
    }

    /// Returns the head of the response.
    async fn get(&mut self) -> Result<String> {
        let input = self.process.stdin.as_mut().context("openssl has no stdin")?;
        input
            .write_all(format!("GET / HTTP/1.1\r\nHost: {SHOP}\r\n\r\n").as_bytes())
            .await?;
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            ensure!(
                self.output.read_line(&mut head).await? > 0,
                "the connection has closed without a response"
            );
        }
        ensure!(head.starts_with("HTTP/1.1 200"), "{head}");
        // The body is one line.
        self.output.read_line(&mut String::new()).await?;
        Ok(head)
    }
}

async fn passthrough_leaves_https_alone(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations"])?;
    shop.configure(&json!({ "tls_passthrough": true, "tunnel_timeout": "300ms" }))?;
    let mut haptic = Haptic::serve(&shop, &haproxy).await?;
    let mut client = TlsClient::connect(&shop)?;
    client.get().await?;
    sleep(Duration::from_secs(1)).await;
    client.get().await.context("tunnel_timeout must not apply")?;

    kill_process(
        Pid::from_raw(haptic.pid()).context("haptic has no process ID")?,
        Signal::TERM,
    )?;
    while !client
        .get()
        .await
        .context("the stop must announce its end")?
        .contains("connection: close")
    {
        sleep(Duration::from_millis(20)).await;
    }
    assert!(haptic.wait_for_exit().await.success());
    Ok(())
}

on_haproxy!(passthrough_leaves_https_alone:
    #[ignore = "make test-proxy"]
    passthrough_changes_neither_timeouts_nor_the_stop_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    passthrough_changes_neither_timeouts_nor_the_stop_on_3_4 = "3.4",
);

async fn unused_connection(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.configure(&json!({ "request_timeout": "300ms" }))?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    for (sent, expected) in [("", ""), ("GET / HTTP/1.1\r\n", "HTTP/1.1 408")] {
        let mut connection = TcpStream::connect(shop.http()).await?;
        connection.write_all(sent.as_bytes()).await?;
        let mut received = String::new();
        connection.read_to_string(&mut received).await?;
        assert_eq!(received.get(..12).unwrap_or(&received), expected);
    }
    Ok(())
}

on_haproxy!(unused_connection:
    #[ignore = "make test-proxy, long"]
    only_a_started_request_gets_408_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    only_a_started_request_gets_408_on_3_4 = "3.4",
);
