//! Access logs, HAProxy's messages and the traffic metrics, with working, blocked and missing readers.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    os::unix::fs::MetadataExt as _,
    process::{Command, Stdio},
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{Connection, HaproxyBuild, eventually, get, on_haproxy, stop_directory_processes};
use rustix::{
    fs::{OFlags, fcntl_setfl},
    process::Signal,
};

use super::pod::{Pod, signal};

const REQUESTS: &str = "haptic_http_requests_total";
const DROPPED: &str = "haptic_agent_log_lines_dropped_total";
/// The padding of a long access log line. A pipe does not write a line of this length atomically.
const PADDING: usize = 9000;

/// Returns a configuration that logs as the libraries do. The host is the namespace, and `/fail` returns 503.
fn config(pod: &Pod, more: &str) -> String {
    format!(
        r#"global
    default-path config
defaults web
    mode http
    timeout connect 2s
    timeout client 1m
    timeout server 1m
frontend http from web
    bind {}
    log "${{HAPTIC_ACCESS_LOG-/dev/null}}" len 16384 format raw local0
    log-format "\x1e%ST %Ta namespace=%[var(txn.host)],ingress=web,service=- access %HP end"
    http-request set-var(txn.host) req.hdr(host)
    http-request return status 503 if {{ path /fail }}
    http-request return status 200
{more}"#,
        pod.traffic()
    )
}

/// Returns a backend whose health check fails, which makes HAProxy log a warning.
fn failing_backend(pod: &Pod) -> String {
    format!(
        "backend gone from web\n    log stdout format raw local0\n    server s1 {} check\n",
        pod.backend()
    )
}

fn long_path() -> String {
    format!("/{}", "x".repeat(PADDING))
}

async fn send_long_requests(pod: &Pod, count: u32) -> Result<()> {
    let mut connection = Connection::open(pod.traffic()).await?;
    for _ in 0..count {
        let response = connection
            .request(&format!("GET {} HTTP/1.1\r\nHost: shop\r\n\r\n", long_path()))
            .await?;
        ensure!(response.status == 200, "{response:?}");
    }
    Ok(())
}

/// Lets the log hold the whole path, which HAProxy otherwise cuts at 1,024 bytes.
const LONG_PATHS: &str = "global\n    tune.http.logurilen 12000\n";

async fn wait_for_line(pod: &Pod, parts: &[&str]) {
    let is_match = |line: &String| parts.iter().all(|part| line.contains(part));
    eventually(&format!("a line with {parts:?}"), async || {
        pod.log().into_iter().find(is_match)
    })
    .await;
}

async fn relays_output(haproxy: HaproxyBuild) -> Result<()> {
    let mut pod = Pod::start_with(haproxy, &[]).await?;
    let idle: String = (0..300)
        .map(|number| format!("backend idle{number} from web\n"))
        .collect();
    for round in 0..2 {
        pod.reload(&config(&pod, &format!("{idle}# {round}\n"))).await?;
    }
    pod.wait_for_metric("haptic_agent_old_workers", &[], 0).await;
    for (host, path) in [("shop", "/one"), ("shop", "/fail"), ("blog", "/two")] {
        get(pod.traffic(), host, path).await?;
        wait_for_line(&pod, &[&format!("access {path} end")]).await;
    }
    let (events, access): (Vec<_>, Vec<_>) = pod.log().into_iter().partition(|line| line.starts_with('{'));
    assert_eq!(access, ["access /one end", "access /fail end", "access /two end"]);
    let is_noise = |line: &&String| !line.contains(r#""level":"INFO""#) || line.contains("haptic::haproxy");
    assert_eq!(events.iter().find(is_noise), None, "a start and a reload are routine");
    let shop = [("namespace", "shop"), ("ingress", "web"), ("service", "-")];
    pod.wait_for_metric(REQUESTS, &[shop[0], shop[1], shop[2], ("code", "2xx")], 1)
        .await;
    pod.wait_for_metric(REQUESTS, &[shop[0], ("code", "5xx")], 1).await;
    pod.wait_for_metric(REQUESTS, &[], 3).await;
    pod.wait_for_metric(
        "haptic_http_request_duration_seconds_bucket",
        &[shop[0], ("le", "+Inf")],
        2,
    )
    .await;

    pod.reload(&config(&pod, &failing_backend(&pod))).await?;
    wait_for_line(&pod, &[r#""level":"WARN""#, "Server gone/s1 is DOWN"]).await;
    let is_verbatim = |line: &String| line.starts_with("Server gone/s1 is DOWN");
    eventually("the backend's own log line", async || {
        pod.log().into_iter().find(is_verbatim)
    })
    .await;
    ensure!(
        pod.reload(&config(&pod, "    bogus\n")).await.is_err(),
        "HAProxy must reject the keyword"
    );
    wait_for_line(
        &pod,
        &[r#""level":"ERROR""#, "haptic::haproxy", "unknown keyword 'bogus'"],
    )
    .await;
    pod.wait_for_metric(DROPPED, &[], 0).await;
    Ok(())
}

on_haproxy!(relays_output:
    #[ignore = "make test-proxy, long"]
    relays_output_on_3_0 = "3.0",
    #[ignore = "make test-proxy"]
    relays_output_on_3_4 = "3.4",
);

async fn blocked_reader(haproxy: HaproxyBuild) -> Result<()> {
    let mut pod = Pod::prepare()?;
    pod.haproxy = haproxy;
    // Both streams are one pipe that is full from the start and never read.
    let (_reader, mut writer) = io::pipe()?;
    fcntl_setfl(&writer, OFlags::NONBLOCK)?;
    while writer.write(b"\n").is_ok() {}
    fcntl_setfl(&writer, OFlags::empty())?;
    pod.run_with_output(pod.command(&[]), writer.into())?;
    pod.wait_until_alive().await;
    pod.reload(&config(&pod, LONG_PATHS)).await?;
    // Each batch fits into HAProxy's pipe. Together they exceed the agent's queue.
    for batch in 1..=7 {
        send_long_requests(&pod, 70).await?;
        pod.wait_for_metric(REQUESTS, &[], batch * 70).await;
    }
    eventually("dropped lines", async || {
        (pod.metric(DROPPED, &[("reason", "stdout")]).await? > 0).then_some(())
    })
    .await;
    pod.reload(&config(&pod, &failing_backend(&pod))).await?;
    ensure!(pod.probe("/readyz").await?.status == 200, "the pod must stay ready");
    signal(pod.pid(), Signal::TERM)?;
    assert_eq!(pod.wait_for_exit().await.code(), Some(0));
    Ok(())
}

on_haproxy!(blocked_reader:
    #[ignore = "make test-proxy, long"]
    blocked_reader_stalls_nothing_on_3_0 = "3.0",
    #[ignore = "make test-proxy"]
    blocked_reader_stalls_nothing_on_3_4 = "3.4",
);

async fn reattaches(haproxy: HaproxyBuild) -> Result<()> {
    const SENT: u32 = 200;
    let mut pod = Pod::start_with(haproxy, &[]).await?;
    pod.reload(&config(&pod, LONG_PATHS)).await?;
    let worker = pod.client().serving().await?.worker;
    pod.kill_agent().await?;
    send_long_requests(&pod, SENT).await?;

    pod.restart(&[]).await?;
    assert_eq!(
        pod.client().serving().await?.worker,
        worker,
        "the agent must adopt the worker"
    );
    wait_for_line(&pod, &["access /xxx"]).await;
    get(pod.traffic(), "shop", "/last").await?;
    wait_for_line(&pod, &["access /last end"]).await;
    let access: Vec<_> = pod.log().into_iter().filter(|line| !line.starts_with('{')).collect();
    let whole = [format!("access {} end", long_path()), "access /last end".to_owned()];
    ensure!(
        access.iter().all(|line| whole.contains(line)),
        "only whole lines may be printed"
    );
    let printed = u32::try_from(access.len())?;
    ensure!(
        (50..SENT).contains(&printed),
        "the enlarged pipe must keep many lines, but not all: {printed}"
    );
    pod.wait_for_metric(DROPPED, &[], SENT + 1 - printed).await;
    Ok(())
}

on_haproxy!(reattaches:
    #[ignore = "make test-proxy, long"]
    next_agent_accounts_for_every_line_on_3_0 = "3.0",
    #[ignore = "make test-proxy"]
    next_agent_accounts_for_every_line_on_3_4 = "3.4",
);

async fn adopts_log_file(haproxy: HaproxyBuild) -> Result<()> {
    let mut pod = Pod::start_with(haproxy, &[]).await?;
    pod.reload(&config(&pod, "")).await?;
    pod.kill_agent().await?;
    stop_directory_processes(pod.directory());
    // Start HAProxy as the first release does, with a log that has grown.
    let run = pod.path("data/run");
    fs::remove_dir_all(&run)?;
    fs::create_dir(&run)?;
    let settings = format!(
        "global\n    stats socket {}/worker.sock mode 600 level admin\n",
        run.display()
    );
    fs::write(run.join("agent.cfg"), settings)?;
    let mut log = File::create(run.join("haproxy.log"))?;
    log.write_all(&b"an old line\n".repeat(100_000))?;
    let mut command = Command::new(&pod.haproxy.path);
    command.arg("-W").arg("-S").arg(run.join("master.sock,mode,600"));
    command
        .arg("-f")
        .arg(run.join("agent.cfg"))
        .arg("-f")
        .arg(pod.path("data/base/haproxy.cfg"));
    let mut master = command
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log.try_clone()?)
        .spawn()?;
    let has_loaded = || fs::read_to_string(run.join("haproxy.log")).is_ok_and(|text| text.contains("Loading success"));
    eventually("HAProxy to start", async || {
        get(pod.traffic(), "shop", "/").await.ok().filter(|_| has_loaded())
    })
    .await;

    pod.restart(&[]).await?;
    pod.reload(&config(&pod, &failing_backend(&pod))).await?;
    ensure!(master.try_wait()?.is_none(), "the agent must adopt the master");
    assert_eq!(get(pod.traffic(), "shop", "/").await?.status, 200);
    wait_for_line(&pod, &[r#""level":"WARN""#, "Server gone/s1 is DOWN"]).await;
    ensure!(
        log.metadata()?.blocks() * 512 < 64 << 10,
        "the agent must free the space of the file"
    );
    ensure!(
        !pod.log().iter().any(|line| line.starts_with("access ")),
        "access logs must not go to the file"
    );

    // The next HAProxy uses the pipes.
    master.kill()?;
    master.wait().context("reap the master")?;
    eventually("an access log line", async || {
        get(pod.traffic(), "shop", "/").await.ok()?;
        pod.log().into_iter().find(|line| line == "access / end")
    })
    .await;
    ensure!(!run.join("haproxy.log").exists(), "the file must be removed");
    Ok(())
}

on_haproxy!(adopts_log_file:
    #[ignore = "make test-proxy, long"]
    adopts_a_haproxy_with_a_log_file_on_3_0 = "3.0",
    #[ignore = "make test-proxy"]
    adopts_a_haproxy_with_a_log_file_on_3_4 = "3.4",
);
