//! Graceful shutdown on SIGTERM with a request in flight.

use std::net::SocketAddr;

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{eventually, get, is_alive};
use rustix::process::Signal;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    sync::oneshot,
    task::JoinHandle,
};

use super::pod::{Pod, signal};

/// A backend that accepts one request and responds on demand.
struct SlowBackend {
    address: SocketAddr,
    received: oneshot::Receiver<()>,
    response: oneshot::Sender<()>,
    task: JoinHandle<Result<()>>,
}

async fn slow_backend(pod: &Pod) -> Result<SlowBackend> {
    let listener = TcpListener::bind((pod.traffic().ip(), 0))
        .await
        .context("bind the backend")?;
    let address = listener.local_addr()?;
    let (notify_received, received) = oneshot::channel();
    let (response, released) = oneshot::channel();
    let task = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await?;
        ensure!(stream.read(&mut [0; 4096]).await? > 0, "the request is empty");
        let _ = notify_received.send(());
        if released.await.is_ok() {
            stream
                .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nlate\n")
                .await?;
        }
        Ok(())
    });
    Ok(SlowBackend {
        address,
        received,
        response,
        task,
    })
}

/// Sends a request and returns everything received until the connection closes.
fn request(pod: &Pod) -> JoinHandle<String> {
    let address = pod.traffic();
    tokio::spawn(async move {
        let mut response = Vec::new();
        if let Ok(mut stream) = TcpStream::connect(address).await {
            let _ = stream
                .write_all(b"GET / HTTP/1.1\r\nHost: shop\r\nConnection: close\r\n\r\n")
                .await;
            let _ = stream.read_to_end(&mut response).await;
        }
        String::from_utf8_lossy(&response).into_owned()
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn completes_in_flight_request_before_exiting() -> Result<()> {
    let mut pod = Pod::start(&[]).await?;
    let backend = slow_backend(&pod).await?;
    ensure!(pod.apply(&pod.config(backend.address)).await?.ok, "the apply failed");
    let worker = pod.client().serving().await?.worker.context("no worker is running")?;
    let in_flight = request(&pod);
    backend
        .received
        .await
        .context("the request did not reach the backend")?;

    signal(pod.pid(), Signal::TERM)?;
    eventually("readiness to fail", async || {
        let probe = pod.probe("/readyz").await.ok()?;
        (probe.status == 503 && probe.body.contains("draining")).then_some(())
    })
    .await;
    eventually("HAProxy to stop accepting traffic", async || {
        get(pod.traffic(), "shop", "/").await.is_err().then_some(())
    })
    .await;
    ensure!(
        pod.probe("/healthz").await?.status == 200,
        "liveness must pass while draining"
    );
    pod.reload(&pod.config(pod.backend())).await?;
    ensure!(
        pod.client().serving().await?.worker == Some(worker),
        "an apply must not replace the draining worker"
    );
    ensure!(
        get(pod.traffic(), "shop", "/").await.is_err(),
        "an apply must not start HAProxy again"
    );
    ensure!(!in_flight.is_finished(), "the request must still be in flight");

    backend.response.send(()).ok().context("the backend stopped waiting")?;
    backend.task.await??;
    let response = in_flight.await?;
    ensure!(
        response.starts_with("HTTP/1.1 200") && response.ends_with("late\n"),
        "{response}"
    );
    let status = pod.wait_for_exit().await;
    ensure!(status.code() == Some(0), "{status}");
    ensure!(
        !is_alive(i32::try_from(worker.pid)?),
        "the HAProxy worker is still running"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn aborts_stuck_request_after_the_drain_timeout() -> Result<()> {
    let mut pod = Pod::start(&["--drain", "1"]).await?;
    let backend = slow_backend(&pod).await?;
    ensure!(pod.apply(&pod.config(backend.address)).await?.ok, "the apply failed");
    let worker = pod.client().serving().await?.worker.context("no worker is running")?;
    let in_flight = request(&pod);
    backend
        .received
        .await
        .context("the request did not reach the backend")?;
    signal(pod.pid(), Signal::TERM)?;
    let status = pod.wait_for_exit().await;
    ensure!(status.code() == Some(0), "{status}");
    ensure!(!in_flight.await?.contains("late"), "the request must be aborted");
    ensure!(
        !is_alive(i32::try_from(worker.pid)?),
        "the HAProxy worker is still running"
    );
    backend.task.abort();
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn exits_cleanly_before_the_first_apply() -> Result<()> {
    let mut pod = Pod::start(&[]).await?;
    signal(pod.pid(), Signal::TERM)?;
    let status = pod.wait_for_exit().await;
    ensure!(status.code() == Some(0), "{status}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn performs_the_scheduled_reload_before_it_stops_haproxy() -> Result<()> {
    let mut pod = Pod::start(&[]).await?;
    let config = pod.config(pod.backend());
    pod.reload(&config).await?;
    let serving = pod.client().serving().await?;
    let (mut manifest, parts) = pod.manifest(&format!("{config}    http-request deny\n"), 1);
    manifest.expected_plan = serving.applied_plan;
    manifest.expected_worker = serving.worker;
    manifest.reload_interval_ms = Some(60_000);
    pod.client().apply(&manifest, &parts).await?;
    ensure!(
        pod.client().serving().await?.reload_pending,
        "the reload must be scheduled"
    );
    signal(pod.pid(), Signal::TERM)?;
    ensure!(
        pod.wait_for_exit().await.code() == Some(0),
        "the agent must exit cleanly"
    );

    pod.restart(&[]).await?;
    let state = pod.client().state(false).await?;
    assert_eq!((state.lkg_plan, state.reload_pending), (Some(manifest.plan_id), false));
    Ok(())
}
