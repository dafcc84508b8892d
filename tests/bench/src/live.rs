//! Measures the real binary with a real HAProxy: the time from a file change until it is acknowledged or served.

pub(crate) mod gateway;

use std::{
    fs,
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::{SocketAddr, TcpListener, TcpStream},
    path::Path,
    process::{Child, Command, Stdio},
    sync::mpsc::{Receiver, channel},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::Value;

use crate::{
    Subject, cluster,
    stats::{self, Samples},
};

const CHANGES: usize = 60;
const NEW_ROUTES: usize = 20;
/// Generous, because starting with many routes is slow.
const TIMEOUT: Duration = Duration::from_mins(2);
const HTTP: u16 = 18_080;

struct HapticProcess {
    child: Child,
    lines: Receiver<String>,
}

pub(crate) fn measure(subject: &Subject) -> Result<()> {
    let backend = backend()?;
    for policy in [false, true] {
        let directory = tempfile::Builder::new().prefix("hb").tempdir_in("/tmp")?;
        let root = directory.path().join("m");
        fs::create_dir(&root)?;
        cluster::write(&root, subject.routes, backend.port(), &cluster::config(HTTP, policy))?;
        let start = Instant::now();
        let haptic = HapticProcess::start(subject, &root, &directory.path().join("s"))?;
        haptic.wait_for_reconciliation("reload")?;
        if !policy {
            stats::print("start until HAProxy serves all routes", &stats::format_duration(start.elapsed()), "");
        }
        let suffix = if policy { ", with the policy plugin" } else { "" };
        endpoints(&haptic, &root, backend.port(), suffix)?;
        if !policy {
            new_routes(&haptic, &root, backend.port())?;
            stats::print("memory of the controller (RSS)", &format!("{} MiB", haptic.memory()?), "120 MiB");
        }
        haptic.stop()?;
    }
    Ok(())
}

fn endpoints(haptic: &HapticProcess, root: &Path, port: u16, suffix: &str) -> Result<()> {
    let (mut event, mut file) = (Samples::default(), Samples::default());
    for round in 0..CHANGES {
        let number = round % cluster::SEPARATE_SLICES;
        let start = Instant::now();
        fs::write(cluster::slice_file(root, number), cluster::slice(number, &format!("127.9.2.{}", round + 1), port))?;
        let line = haptic.wait_for_reconciliation("runtime")?;
        file.push(start.elapsed());
        let total = line["total_ms"].as_f64().context("the log line has no total_ms")?;
        event.push(Duration::from_secs_f64(total / 1e3));
    }
    let target = if suffix.is_empty() { "5 ms" } else { "" };
    event.print(&format!("endpoint change: store event to acknowledged{suffix}"), target);
    file.print(&format!("endpoint change: file written to acknowledged{suffix}"), "");
    Ok(())
}

fn new_routes(haptic: &HapticProcess, root: &Path, port: u16) -> Result<()> {
    let frontend = SocketAddr::from(([127, 9, 0, 9], HTTP));
    let mut samples = Samples::default();
    for round in 0..NEW_ROUTES {
        let number = 1_000_000 + round;
        let (ingress, service) = (cluster::ingress(number), cluster::service(number));
        let text = format!("{ingress}---\n{service}---\n{}", cluster::slice(number, "127.9.0.1", port));
        let start = Instant::now();
        fs::write(root.join(format!("new-{round}.yaml")), text)?;
        // Wait for the log line first, because busy polling would take CPU from the system under test.
        haptic.wait_for_log("haptic_agent::engine::apply", "runtime")?;
        while !is_served(frontend, &format!("app-{number}.example")) {
            ensure!(start.elapsed() < TIMEOUT, "the new route is not served");
            thread::yield_now();
        }
        samples.push(start.elapsed());
    }
    samples.print("new route: file written to the first 200", "50 ms");
    Ok(())
}

/// Starts a backend on 127.9.0.1 and 127.9.0.2 that responds to every request with 200.
fn backend() -> Result<SocketAddr> {
    let first = TcpListener::bind("127.9.0.1:0")?;
    let address = first.local_addr()?;
    let second = TcpListener::bind(("127.9.0.2", address.port()))?;
    for listener in [first, second] {
        thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                thread::spawn(move || serve_connection(stream));
            }
        });
    }
    Ok(address)
}

fn serve_connection(mut stream: TcpStream) -> std::io::Result<()> {
    let mut request = BufReader::new(stream.try_clone()?);
    loop {
        let mut line = String::new();
        while line != "\r\n" {
            line.clear();
            if request.read_line(&mut line)? == 0 {
                return Ok(());
            }
        }
        stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")?;
    }
}

fn is_served(frontend: SocketAddr, host: &str) -> bool {
    let request = || -> std::io::Result<bool> {
        let mut stream = TcpStream::connect_timeout(&frontend, Duration::from_secs(1))?;
        stream.set_read_timeout(Some(Duration::from_secs(1)))?;
        // Use a single write. Nagle's algorithm would hold a second one until the delayed ACK arrives, after 40 ms.
        stream.write_all(format!("GET / HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n").as_bytes())?;
        let mut status = [0; 12];
        stream.read_exact(&mut status)?;
        Ok(&status == b"HTTP/1.1 200")
    };
    request().unwrap_or(false)
}

// === impl HapticProcess ===

impl HapticProcess {
    fn start(subject: &Subject, root: &Path, state: &Path) -> Result<Self> {
        let mut command = Command::new(&subject.haptic);
        command.arg("run").arg("--standalone").arg(root).arg("--state").arg(state);
        command.arg("--haproxy").arg(&subject.haproxy.path).args(["--log-format", "json"]);
        let mut child = command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .context("starting haptic")?;
        let output = child.stderr.take().context("capturing haptic's log")?;
        let (sender, lines) = channel();
        thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                if sender.send(line).is_err() {
                    break;
                }
            }
        });
        Ok(Self { child, lines })
    }

    /// Waits for the log line of a reconciliation that ended in `mode`. The line may also cover one that followed
    /// immediately.
    fn wait_for_reconciliation(&self, mode: &str) -> Result<Value> {
        self.wait_for_log("haptic::reconciliation", mode)
    }

    /// Waits for the next log line with this `target` and `mode`.
    fn wait_for_log(&self, target: &str, mode: &str) -> Result<Value> {
        let deadline = Instant::now() + TIMEOUT;
        let mut last = String::new();
        loop {
            let remaining = deadline.saturating_duration_since(Instant::now());
            let next = self.lines.recv_timeout(remaining);
            let line = next.with_context(|| format!("{target} logged no line with mode {mode}; last line: {last}"))?;
            last.clone_from(&line);
            let Ok(value) = serde_json::from_str::<Value>(&line) else { continue };
            if value["level"] == "ERROR" {
                bail!("haptic logged an error: {line}");
            }
            if value["mode"] == mode && value["target"] == target {
                return Ok(value);
            }
        }
    }

    fn memory(&self) -> Result<u64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.child.id()))?;
        let kib = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.trim().strip_suffix(" kB"));
        Ok(kib.context("VmRSS")?.trim().parse::<u64>()? / 1024)
    }

    fn stop(mut self) -> Result<()> {
        let kill = Command::new("kill").arg("-TERM").arg(self.child.id().to_string()).status()?;
        ensure!(kill.success(), "haptic exited before it received SIGTERM");
        ensure!(self.child.wait()?.success(), "haptic did not exit cleanly");
        Ok(())
    }
}

impl Drop for HapticProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
    }
}
