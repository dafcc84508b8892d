//! Streams and uploads on routes that set an identity header, with the clients and servers of Node.js.

use std::process::Stdio;

use anyhow::{Context as _, Result};
use haptic_e2e::{HaproxyBuild, Haptic, Shop, on_haproxy};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    process::Command,
};

use crate::product::root;

on_haproxy!(streams_pass:
    #[ignore = "make test-proxy"]
    streams_pass_on_3_2 = "3.2",
);

async fn streams_pass(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations"])?;
    let mut command = Command::new("node");
    command
        .arg(root().join("tests/tools/streams.mjs"))
        .args([shop.address(1), shop.http().port().to_string()]);
    let mut node = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let mut lines = BufReader::new(node.stdout.take().context("node has no stdout")?).lines();
    let objects = lines.next_line().await?.context("the backends did not start")?;
    shop.apply("streams", &serde_json::from_str::<Vec<serde_json::Value>>(&objects)?)?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    shop.curl("jwt.test", "/").until(401).await;

    node.stdin.take().context("node has no stdin")?.write_all(b"\n").await?;
    assert_eq!(
        lines.next_line().await?.context("the clients did not finish")?,
        "failures: []"
    );
    Ok(())
}
