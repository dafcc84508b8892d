//! Each backend protocol against pods that refuse, vanish, close early, or die after an interim response.
//!
//! `haptic-traffic faults` has the table, the pods and the clients, among them real gRPC. It asserts each status, and how
//! often the request ran. `failing_pods/http2-failover.cfg` shows the underlying fault in HAProxy alone.

use std::process::Stdio;

use anyhow::{Context as _, Result};
use haptic_e2e::{HaproxyBuild, Haptic, Shop, on_haproxy};
use haptic_test_support::tools;
use serde_json::Value;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    process::Command,
};

const GATEWAY_PORT: u16 = 8090;

on_haproxy!(requests_run_once_on_a_live_pod:
    #[ignore = "make test-proxy"] requests_run_once_on_a_live_pod_on_3_2 = "3.2",
    #[ignore = "make test-proxy"] requests_run_once_on_a_live_pod_on_3_4 = "3.4",
);

async fn requests_run_once_on_a_live_pod(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations", "gateway"])?;
    shop.add_gateway(GATEWAY_PORT)?;

    let mut command = Command::new(tools::program("haptic-traffic", "traffic-tool"));
    command.args(["faults", "--address", &shop.http().ip().to_string()]);
    let mut table = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let mut input = table.stdin.take().context("no standard input")?;
    let mut output = BufReader::new(table.stdout.take().context("no standard output")?).lines();

    let manifests = output.next_line().await?.context("no manifests")?;
    shop.apply("faults", &serde_json::from_str::<Vec<Value>>(&manifests)?)?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;

    input.write_all(b"\n").await?;
    let verdict = output.next_line().await?.context("no verdict")?;
    assert!(verdict == "failures: []", "{}", verdict.replace("\" \"", "\n"));
    Ok(())
}
