//! Sends a round of requests with h2load, and measures the proxy's CPU time and the latency.

use std::{fs, net::SocketAddr, time::Duration};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::Curl;
use tokio::{process::Command, time::sleep};

use super::{
    Case,
    kinds::{Kind, PATH},
    proxies::Testbed,
};
use crate::{processes::ThreadTimes, stats::Samples};

/// The first responses wait for connections and handshakes, so their latency does not count.
const FIRST_RESPONSES: usize = 128;
/// The time for the work that follows the last response, such as counting its log record.
const AFTERMATH: Duration = Duration::from_millis(25);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Protocol {
    Http1,
    Http2,
}

#[derive(Clone, Copy)]
pub(super) struct Sample {
    /// The CPU time of all the proxy's processes per request.
    pub(super) cpu: Duration,
    /// The part of that time that HAProxy's processes use.
    pub(super) haproxy_cpu: Duration,
    pub(super) p99: Duration,
}

/// Keeps 32 requests in flight. Fails unless each gets the route's status.
pub(super) async fn run(testbed: &Testbed, case: Case, requests: usize) -> Result<Sample> {
    let log = testbed.file("latencies");
    let pid = testbed.pid(case.instance())?;
    // h2load appends to the file.
    fs::write(&log, "")?;
    let mut h2load = Command::from(testbed.beside_proxies("h2load"));
    let requests = case.kind.scale(requests);
    let each_its_own = format!("--clients={requests}");
    h2load.args(match case.protocol {
        Protocol::Http1 => ["--h1", "--clients=32", "--max-concurrent-streams=1"],
        Protocol::Http2 if case.kind == Kind::Handshake => {
            ["--npn-list=h2", &each_its_own, "--max-concurrent-streams=1"]
        }
        Protocol::Http2 => ["--npn-list=h2", "--clients=4", "--max-concurrent-streams=8"],
    });
    if let Some((name, _)) = case.kind.body() {
        h2load.arg("--data").arg(testbed.file(name));
    }
    // Each proxy would otherwise choose its own cipher and key exchange.
    h2load.args([
        "--tls13-ciphers=TLS_AES_128_GCM_SHA256",
        "--groups=X25519",
        "--connection-inactivity-timeout=10s",
    ]);
    h2load.args([
        format!("--requests={requests}"),
        format!("--connect-to={}", testbed.address(case)),
    ]);
    for header in case.variant.headers().map(str::to_owned).chain(case.kind.headers()) {
        h2load.arg("--header").arg(header);
    }
    h2load
        .arg("--log-file")
        .arg(&log)
        .arg(case.protocol.url(&case.kind.host(), PATH));

    let before = ThreadTimes::read(pid);
    let haproxy_before = ThreadTimes::read_haproxy(pid);
    let output = h2load.output().await.context("running h2load")?;
    sleep(AFTERMATH).await;
    let cpu = ThreadTimes::read(pid).since(&before) / u32::try_from(requests)?;
    let haproxy_cpu = ThreadTimes::read_haproxy(pid).since(&haproxy_before) / u32::try_from(requests)?;

    let expected = case.kind.status().to_string();
    let latency = |line: &str| match line.split('\t').collect::<Vec<_>>()[..] {
        [_, status, micros, ..] if status == expected => micros.parse().ok().map(Duration::from_micros),
        _ => None,
    };
    let latencies: Vec<_> = fs::read_to_string(&log)?.lines().filter_map(latency).collect();
    ensure!(
        latencies.len() == requests,
        "only {} of {requests} requests got the status {expected}:\n{}",
        latencies.len(),
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
    );
    let p99 = latencies
        .into_iter()
        .skip(FIRST_RESPONSES.min(requests / 4))
        .collect::<Samples>()
        .p99();
    Ok(Sample { cpu, haproxy_cpu, p99 })
}

// === impl Protocol ===

impl Protocol {
    pub(super) const ALL: [Self; 2] = [Self::Http1, Self::Http2];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Http1 => "h1",
            Self::Http2 => "h2",
        }
    }

    pub(super) fn label(self) -> &'static str {
        match self {
            Self::Http1 => "HTTP/1.1",
            Self::Http2 => "HTTP/2 over TLS",
        }
    }

    pub(super) fn curl(self, address: SocketAddr, host: &str, path: &str) -> Curl {
        Curl::new(address, &self.url(host, path))
    }

    fn url(self, host: &str, path: &str) -> String {
        format!("{}://{host}{path}", if self == Self::Http1 { "http" } else { "https" })
    }
}
