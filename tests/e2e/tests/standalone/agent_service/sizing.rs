//! HAProxy's default size, and the limits on old workers.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{HaproxyBuild, eventually, is_long_run, on_haproxy};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream, UnixStream},
    task::JoinSet,
    time::{interval, timeout},
};

use super::pod::Pod;

const STOPPED: &str = "haptic_agent_old_workers_stopped_total";
const UPGRADE: &str = "Connection: upgrade\r\nUpgrade: echo\r\n\r\n";
const TIMEOUT: Duration = Duration::from_secs(20);

/// Returns a configuration with two servers per route. `round` makes it differ from the previous one.
fn config(pod: &Pod, routes: u32, round: u32) -> String {
    let server = pod.backend();
    let backend = |route| format!("backend route{route} from web\n    server a {server}\n    server b {server}\n");
    let backends: String = (0..routes).map(backend).collect();
    let global = "global\n    tune.bufsize 40960\n    hard-stop-after 1h\n";
    let web = pod
        .config(server)
        .replace("timeout server 1m", "timeout server 1m\n    timeout tunnel 1h");
    format!("# {round}\n{global}{web}{backends}")
}

/// Starts a backend that upgrades every connection and then echoes it. It stops when the set is dropped.
async fn echo_backend(pod: &Pod) -> Result<JoinSet<Result<()>>> {
    let listener = TcpListener::bind(pod.backend()).await?;
    let mut server = JoinSet::new();
    server.spawn(async move {
        let mut connections = JoinSet::<Result<u64>>::new();
        loop {
            let (mut stream, _) = listener.accept().await?;
            connections.spawn(async move {
                read_head(&mut stream).await?;
                stream
                    .write_all(format!("HTTP/1.1 101 Switching Protocols\r\n{UPGRADE}").as_bytes())
                    .await?;
                let (mut reader, mut writer) = stream.split();
                Ok(tokio::io::copy(&mut reader, &mut writer).await?)
            });
        }
    });
    Ok(server)
}

async fn read_head(stream: &mut TcpStream) -> Result<Vec<u8>> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(timeout(TIMEOUT, stream.read_u8()).await??);
    }
    Ok(head)
}

/// Opens a stream on the current worker.
async fn open_stream(pod: &Pod) -> Result<TcpStream> {
    let worker = pod
        .client()
        .serving()
        .await?
        .worker
        .context("no worker is running")?
        .pid;
    // The previous worker accepts connections for a moment after a reload.
    let on_worker = async || {
        let mut stream = TcpStream::connect(pod.traffic()).await.ok()?;
        stream
            .write_all(format!("GET / HTTP/1.1\r\nHost: shop\r\n{UPGRADE}").as_bytes())
            .await
            .ok()?;
        let head = String::from_utf8(read_head(&mut stream).await.ok()?).ok()?;
        (head.starts_with("HTTP/1.1 101") && head.contains(&format!("worker: {worker}\r"))).then_some(stream)
    };
    Ok(eventually("a stream on the current worker", on_worker).await)
}

/// Reloads, and opens a stream on the new worker.
async fn next_worker(pod: &mut Pod, routes: u32, round: u32) -> Result<TcpStream> {
    let named = "http-after-response set-header worker %[pid]\n    default_backend";
    pod.reload(&config(pod, routes, round).replace("default_backend", named))
        .await?;
    open_stream(pod).await
}

async fn which_are_open(streams: &mut [TcpStream]) -> Result<Vec<bool>> {
    let mut open = Vec::new();
    for stream in streams {
        open.push(stream.write_all(b"x").await.is_ok() && timeout(TIMEOUT, stream.read_u8()).await?.is_ok());
    }
    Ok(open)
}

/// Returns the `/proc` directories of the agent and all HAProxy processes, which all name the pod's directory.
fn processes(directory: &Path) -> impl Iterator<Item = PathBuf> {
    let all = fs::read_dir("/proc")
        .into_iter()
        .flatten()
        .flatten()
        .map(|process| process.path());
    all.filter(|process| {
        fs::read_to_string(process.join("cmdline")).is_ok_and(|line| line.contains(&*directory.to_string_lossy()))
    })
}

/// Returns the memory that the pod's processes would use in a container of their own.
///
/// The mapped files of each program count once and in full. Their proportional size would shrink with every other test
/// that runs the same program.
fn used_bytes(directory: &Path) -> u64 {
    let mut anonymous = 0;
    let mut programs = BTreeMap::new();
    for process in processes(directory) {
        let kibibytes = |file: &str, field: &str| {
            let text = fs::read_to_string(process.join(file)).unwrap_or_default();
            let value = |line: &str| line.strip_prefix(field)?.split_whitespace().next()?.parse::<u64>().ok();
            text.lines().find_map(value).unwrap_or(0)
        };
        anonymous += kibibytes("smaps_rollup", "Pss_Anon:") + kibibytes("smaps_rollup", "Pss_Shmem:");
        let mapped = programs.entry(fs::read_link(process.join("exe")).ok()).or_insert(0);
        *mapped = kibibytes("status", "RssFile:").max(*mapped);
    }
    (anonymous + programs.values().sum::<u64>()) * 1024
}

async fn wait_for_info(pod: &Pod, lines: [&str; 2]) {
    eventually(&format!("a worker with {lines:?}"), async || {
        let mut socket = UnixStream::connect(pod.path("data/run/worker.sock")).await.ok()?;
        let mut info = String::new();
        socket.write_all(b"show info\n").await.ok()?;
        socket.read_to_string(&mut info).await.ok()?;
        lines
            .iter()
            .all(|wanted| info.lines().any(|line| line == *wanted))
            .then_some(())
    })
    .await;
}

async fn defaults(haproxy: HaproxyBuild) -> Result<()> {
    let mut pod = Pod::start_with(haproxy, &["--memory-limit=67108864", "--cpu-limit=500"]).await?;
    let plain = pod
        .config(pod.backend())
        .replace("mode http", "mode http\n    maxconn 500");
    pod.reload(&plain).await?;
    wait_for_info(&pod, ["Maxconn: 1024", "Nbthread: 1"]).await;
    pod.reload(&format!("global\n    maxconn 1500\n    nbthread 2\n{plain}"))
        .await?;
    wait_for_info(&pod, ["Maxconn: 1500", "Nbthread: 2"]).await;
    pod.reload(&plain).await?;
    wait_for_info(&pod, ["Maxconn: 1024", "Nbthread: 1"]).await;
    let log = pod.log();
    ensure!(
        log.iter().any(|line| line.contains(r#""maxconn":1024,"nbthread":1"#)),
        "{log:#?}"
    );
    ensure!(!log.iter().any(|line| line.contains(r#""level":"ERROR""#)), "{log:#?}");
    Ok(())
}

on_haproxy!(defaults:
    #[ignore = "make test-proxy, long"]
    configuration_overrides_the_default_size_on_3_0 = "3.0",
    #[ignore = "make test-proxy"]
    configuration_overrides_the_default_size_on_3_4 = "3.4",
);

async fn count_limit(haproxy: HaproxyBuild) -> Result<()> {
    let mut pod = Pod::start_with(haproxy, &["--max-old-workers=2"]).await?;
    let _backend = echo_backend(&pod).await?;
    let mut streams = vec![next_worker(&mut pod, 0, 0).await?];
    // Four processes remain: the agent, the master, the current worker and the one with the stream.
    for round in 1..=4 {
        pod.reload(&config(&pod, 0, round)).await?;
        let alone = async || (processes(pod.directory()).count() == 4).then_some(());
        eventually("the idle worker to exit", alone).await;
    }
    assert_eq!(
        which_are_open(&mut streams).await?,
        [true],
        "a lone old worker survives any number of reloads"
    );
    streams.push(next_worker(&mut pod, 0, 5).await?);
    eventually("the idle worker to exit", async || {
        (processes(pod.directory()).count() == 4).then_some(())
    })
    .await;
    streams.push(next_worker(&mut pod, 0, 6).await?);
    assert_eq!(which_are_open(&mut streams).await?, [true, true, true]);

    // The next agent finds the old workers too.
    pod.kill_agent().await?;
    pod.restart(&["--max-old-workers=2"]).await?;
    streams.push(next_worker(&mut pod, 0, 7).await?);
    assert_eq!(which_are_open(&mut streams).await?, [false, true, true, true]);
    pod.wait_for_metric(STOPPED, &[("reason", "count")], 1).await;
    pod.wait_for_metric("haptic_agent_old_workers", &[], 2).await;
    let is_warning = |line: &String| line.contains(r#""level":"WARN""#) && line.contains("--max-old-workers");
    eventually("a warning", async || pod.log().into_iter().find(is_warning)).await;

    // A limit that is already exceeded takes effect without a reload.
    pod.kill_agent().await?;
    pod.restart(&["--memory-limit=1000000"]).await?;
    pod.wait_for_metric(STOPPED, &[("reason", "memory")], 2).await;
    pod.wait_for_metric("haptic_agent_old_workers", &[], 0).await;
    assert_eq!(which_are_open(&mut streams).await?, [false, false, false, true]);
    Ok(())
}

on_haproxy!(count_limit:
    #[ignore = "make test-proxy, long"]
    stops_only_the_oldest_worker_on_3_0 = "3.0",
    #[ignore = "make test-proxy"]
    stops_only_the_oldest_worker_on_3_4 = "3.4",
);

async fn memory_limit(haproxy: HaproxyBuild) -> Result<()> {
    let (limit, reloads, pace) = if is_long_run() {
        (512_u64 << 20, 60, 2000)
    } else {
        (320 << 20, 7, 1)
    };
    let mut pod = Pod::start_with(haproxy, &[&format!("--memory-limit={limit}")]).await?;
    let _backend = echo_backend(&pod).await?;
    let directory = pod.directory().to_owned();
    let mut peak = 0;
    let mut streams = Vec::new();
    let measure = async {
        let mut ticks = interval(Duration::from_millis(100));
        loop {
            ticks.tick().await;
            let directory = directory.clone();
            peak = peak.max(tokio::task::spawn_blocking(move || used_bytes(&directory)).await?);
        }
    };
    let reload = async {
        let mut ticks = interval(Duration::from_millis(pace));
        for round in 0..=reloads {
            ticks.tick().await;
            streams.push(next_worker(&mut pod, 2000, round).await?);
        }
        anyhow::Ok(())
    };
    tokio::select! { result = measure => result, result = reload => result }?;

    let open = which_are_open(&mut streams).await?;
    let closed = u32::try_from(open.iter().filter(|open| !**open).count())?;
    let peak = peak.max(used_bytes(&directory));
    ensure!(peak < limit, "the processes used {peak} of {limit} bytes");
    ensure!(
        peak > limit / 2,
        "workers were stopped although the processes used only {peak} of {limit} bytes"
    );
    ensure!(
        closed > 0 && open.is_sorted() && open.ends_with(&[true, true]),
        "the oldest streams must close: {open:?}"
    );
    pod.wait_for_metric(STOPPED, &[("reason", "memory")], closed).await;
    #[allow(clippy::print_stderr, reason = "the source of the figures in the sizing guide")]
    {
        eprintln!(
            "{}: peak {} MiB, {} workers",
            pod.haproxy.path.display(),
            peak >> 20,
            reloads + 1 - closed
        );
    }
    Ok(())
}

on_haproxy!(memory_limit:
    #[ignore = "make test-proxy, long"]
    reloads_stay_within_the_memory_limit_on_3_0 = "3.0",
    #[ignore = "make test-proxy"]
    reloads_stay_within_the_memory_limit_on_3_4 = "3.4",
);
