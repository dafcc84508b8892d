//! Measures the CPU time that HAProxy spends on a request, with and without the rules of the libraries.
//!
//! Each variant is an HAProxy process with one thread. All stay up and get load in turn, in short rounds. Ratios are
//! taken within a round, so that noise from other processes affects both sides alike.

use std::{
    fs,
    net::{Ipv4Addr, SocketAddr, TcpStream, UdpSocket},
    path::{Path, PathBuf},
    process::{Child, Command},
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    thread,
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{Network, eventually, ingress, service};
use serde_json::{Value, json};

use crate::Subject;

pub(crate) const ROUTES: usize = 1_000;
const ROUNDS: usize = 60;
/// Requests per variant and round.
const REQUESTS: u32 = 4_000;
const PORT: u16 = 8080;

const BASIC_LIBRARIES: &str = "base ssl ingress";
const ALL_LIBRARIES: &str = "base ssl ingress tcp routing route-policies route-access route-rules annotation-routes \
    annotations ingress-nginx haproxytech haproxy-ingress gateway-listeners gateway-routes gateway metrics";

const PLAIN_HOST: &str = "app-500.example.com";
const PLAIN_BACKEND: &str = "shop_app-500_app-500_80";
const ANNOTATED_HOST: &str = "annotated.example.com";
const ANNOTATIONS: [(&str, &str); 2] =
    [("haptic.rs/allow-list", "10.0.0.0/8,192.168.0.0/16,127.0.0.0/8"), ("haptic.rs/rewrite-target", "/rewritten")];
const PATH: &str = "/products/42/reviews?page=2";
const HEADERS: [&str; 9] = [
    "User-Agent: Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0",
    "Accept: text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8",
    "Accept-Language: en-US,en;q=0.5",
    "Accept-Encoding: gzip, deflate, br, zstd",
    "Referer: http://www.example.com/products/42",
    "Cookie: session=3f9c2a7be1d04c58a6b0e7d2915c4f83; theme=dark; consent=necessary",
    "Upgrade-Insecure-Requests: 1",
    "Connection: keep-alive",
    "Priority: u=0, i",
];

/// By itself, wrk runs for at least a second and accepts 3xx. This script interrupts it after a number of responses and
/// prints the number of responses, of those with another status than 200, and of socket errors.
pub(crate) const WRK_SCRIPT: &str = r#"
local ffi = require("ffi")
ffi.cdef("int getpid(void); int kill(int, int);")
local SIGINT, worker, remaining = 2, nil, nil
wrong = 0
function setup(thread) worker = thread end
function init(arguments) remaining = tonumber(arguments[1]) end
function response(status)
  if status ~= 200 then wrong = wrong + 1 end
  remaining = remaining - 1
  if remaining == 0 then
    wrk.thread:stop()
    ffi.C.kill(ffi.C.getpid(), SIGINT)
  end
end
function done(summary)
  local errors = summary.errors
  local failed = errors.connect + errors.read + errors.write + errors.timeout
  print(string.format("[%d, %d, %d]", summary.requests, worker:get("wrong"), failed))
end
"#;

#[derive(Clone, Copy)]
enum Rules {
    None,
    Basic,
    All,
}

struct Variant {
    label: &'static str,
    rules: Rules,
    log: bool,
    host: &'static str,
}

const VARIANTS: [Variant; 6] = [
    Variant { label: "no rules", rules: Rules::None, log: false, host: PLAIN_HOST },
    Variant { label: "no rules, access log", rules: Rules::None, log: true, host: PLAIN_HOST },
    Variant { label: "all libraries", rules: Rules::All, log: false, host: PLAIN_HOST },
    Variant { label: "all libraries, access log", rules: Rules::All, log: true, host: PLAIN_HOST },
    Variant { label: "base, ssl and ingress", rules: Rules::Basic, log: false, host: PLAIN_HOST },
    Variant { label: "all libraries, allow list and rewrite", rules: Rules::All, log: false, host: ANNOTATED_HOST },
];
/// A variant, its baseline (both as indexes of [`VARIANTS`]) and the target for their ratio.
const COMPARISONS: [(usize, usize, &str); 5] = [(2, 0, "1.40×"), (4, 0, ""), (5, 0, ""), (3, 0, ""), (3, 1, "")];

/// An HAProxy process, which is killed on drop.
struct Haproxy {
    child: Child,
    address: SocketAddr,
}

/// `arguments` are the optional numbers of rounds and of requests per variant and round.
pub(crate) fn measure(subject: &Subject, arguments: &[&str]) -> Result<()> {
    let usage = "the arguments after `requests` are a number of rounds, and at least 1000 requests per round";
    let rounds = arguments.first().map_or(Ok(ROUNDS), |text| text.parse()).context(usage)?;
    let requests = arguments.get(1).map_or(Ok(REQUESTS), |text| text.parse()).context(usage)?;
    ensure!(rounds > 0 && requests >= 1_000 && arguments.len() <= 2, usage);

    let (directory, network) = (tempfile::tempdir()?, Network::claim()?);
    let root = directory.path();
    let script = root.join("wrk.lua");
    fs::write(&script, WRK_SCRIPT)?;
    let (log, log_records) = drain_log(network.address(3))?;
    let (placeholder, backend) = (network.address(1), SocketAddr::from((network.address(2), PORT)));
    let backend_config = format!(
        "global\n nbthread 1\nfrontend backend\n mode http\n timeout client 1h\n bind {backend}\n \
         http-request return status 200 content-type text/plain string ok\n"
    );
    let _backend = Haproxy::start(subject, root, &backend_config, backend, log)?;
    let all = render(subject, &root.join("all"), ALL_LIBRARIES, placeholder, backend)?;
    let basic = render(subject, &root.join("basic"), BASIC_LIBRARIES, placeholder, backend)?;

    let mut processes = Vec::new();
    for (variant, last) in VARIANTS.iter().zip(10..) {
        let files = if matches!(variant.rules, Rules::Basic) { &basic } else { &all };
        let address = network.address(last);
        let config = variant.edit(&fs::read_to_string(files.join("haproxy.cfg"))?)?;
        let config = config.replace(&format!("{placeholder}:"), &format!("{address}:"));
        let config = config.replace("abns@", &format!("abns@{address}-"));
        processes.push(Haproxy::start(subject, files, &config, (address, PORT).into(), log)?);
    }

    let mut micros = vec![Vec::new(); VARIANTS.len()];
    let mut logged_requests = 0;
    // Round 0 warms up. The order rotates, so that no variant always runs first.
    for round in 0..=rounds {
        for step in 0..VARIANTS.len() {
            let index = (round + step) % VARIANTS.len();
            let (variant, process) = (&VARIANTS[index], &processes[index]);
            let before = process.cpu_micros()?;
            let served = load(&script, process.address, &[&format!("Host: {}", variant.host)], requests)
                .context(variant.label)?;
            if round > 0 {
                micros[index].push((process.cpu_micros()? - before) / f64::from(served));
            }
            logged_requests += if variant.log { served } else { 0 };
        }
    }
    let log_records = log_records.load(Ordering::Relaxed);
    ensure!(log_records > 0, "no access log arrived: check that the library base logs to HAPTIC_ACCESS_LOG");
    print_results(&micros);
    println!("{rounds} rounds of {requests} requests; {log_records} log records for {logged_requests} logged requests");
    Ok(())
}

fn print_results(micros: &[Vec<f64>]) {
    println!("{:<62} {:>10} {:>13} {:>7}", "HAProxy's CPU time per request", "median", "quartiles", "target");
    for (variant, samples) in VARIANTS.iter().zip(micros) {
        let [low, median, high] = quartiles(samples.clone());
        println!("{:<62} {median:>7.1} µs {:>13}", variant.label, format!("{low:.1}-{high:.1}"));
    }
    for (variant, baseline, target) in COMPARISONS {
        let ratios = micros[variant].iter().zip(&micros[baseline]).map(|(time, baseline)| time / baseline);
        let [low, median, high] = quartiles(ratios.collect());
        let label = format!("{} / {}", VARIANTS[variant].label, VARIANTS[baseline].label);
        println!("{label:<62} {median:>9.2}× {:>13} {target:>7}", format!("{low:.2}-{high:.2}"));
    }
}

/// Returns the nearest-rank quartiles of at least one sample.
pub(crate) fn quartiles(mut samples: Vec<f64>) -> [f64; 3] {
    samples.sort_by(f64::total_cmp);
    [1, 2, 3].map(|quarters| samples[(samples.len() * quarters).div_ceil(4) - 1])
}

/// Renders the routes with the library files of this checkout. Returns the directory of the rendered files.
fn render(subject: &Subject, root: &Path, libraries: &str, bind: Ipv4Addr, backend: SocketAddr) -> Result<PathBuf> {
    let (manifests, out) = (root.join("manifests"), root.join("out"));
    fs::create_dir_all(&manifests)?;
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../charts/libraries");
    let mut references = Vec::new();
    for name in libraries.split(' ') {
        let file = format!("{name}.yaml");
        let text = fs::read_to_string(source.join(&file)).with_context(|| format!("reading the library {name}"))?;
        let library: Value = serde_norway::from_str(&text).with_context(|| format!("parsing the library {name}"))?;
        references.push(json!({ "name": name, "revision": library["spec"]["revision"] }));
        fs::write(manifests.join(file), text)?;
    }
    let config = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyTemplateConfig", "metadata": { "name": "bench" },
        "spec": {
            "podSelector": { "matchLabels": { "app": "haproxy" } }, "credentialsSecretRef": { "name": "none" },
            "libraryRefs": references, "extraContext": { "bind_address": bind, "http_port": PORT, "threads": 1 },
        },
    });
    let class = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "metadata": { "name": "haptic" },
        "spec": { "controller": "haptic.rs/ingress" },
    });
    let mut objects = vec![format!("{config}\n"), format!("{class}\n")];
    for number in 0..subject.routes {
        let name = format!("app-{number}");
        objects.push(ingress(&name, &format!("{name}.example.com"), "/", &[], &name));
        objects.push(service(&name, backend, None));
    }
    if libraries == ALL_LIBRARIES {
        let files = fs::read_dir(&source)?.count();
        ensure!(files == references.len(), "charts/libraries has a new file: add it to ALL_LIBRARIES");
        objects.push(ingress("annotated", ANNOTATED_HOST, "/", &ANNOTATIONS, "app-0"));
    }
    fs::write(manifests.join("objects.yaml"), objects.join("---\n"))?;
    let mut command = Command::new(&subject.haptic);
    command.args(["render", "--standalone"]).arg(&manifests).arg("--out").arg(&out);
    let output = command.arg("--haproxy").arg(&subject.haproxy.path).output().context("running HAPTIC_BIN")?;
    // A finding could mean that a route lacks the rules that are to be measured.
    let findings = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success() && findings.is_empty(), "haptic render reported:\n{findings}");
    Ok(out)
}

/// Receives log records until the process ends. Returns the socket's address and the number of records.
fn drain_log(address: Ipv4Addr) -> Result<(SocketAddr, Arc<AtomicU32>)> {
    let socket = UdpSocket::bind((address, 0))?;
    let (address, records) = (socket.local_addr()?, Arc::new(AtomicU32::new(0)));
    let counter = Arc::clone(&records);
    thread::spawn(move || {
        let mut buffer = [0; 2048];
        while socket.recv(&mut buffer).is_ok() {
            counter.fetch_add(1, Ordering::Relaxed);
        }
    });
    Ok((address, records))
}

/// Sends at least `requests` requests over 32 connections and returns their number. Fails unless all get 200.
pub(crate) fn load(script: &Path, address: SocketAddr, headers: &[&str], requests: u32) -> Result<u32> {
    let mut wrk = Command::new("wrk");
    wrk.args(["--threads", "1", "--connections", "32", "--duration", "60s", "--timeout", "10s", "--script"]);
    wrk.arg(script).args(headers.iter().chain(&HEADERS).flat_map(|header| ["--header", header]));
    wrk.arg(format!("http://{address}{PATH}")).arg(requests.to_string());
    let output = wrk.output().context("could not run wrk: install the package `wrk`")?;
    let text = String::from_utf8_lossy(&output.stdout);
    let [served, wrong, failed]: [u32; 3] = serde_json::from_str(text.lines().last().unwrap_or_default())
        .with_context(|| format!("wrk failed:\n{text}{}", String::from_utf8_lossy(&output.stderr)))?;
    ensure!(wrong == 0 && failed == 0, "{wrong} of {served} responses were not 200, and {failed} requests failed");
    ensure!(served >= requests, "only {served} of {requests} requests were answered in a minute");
    Ok(served)
}

// === impl Variant ===

impl Variant {
    /// Removes what this variant lacks from the frontend `http`. All other sections stay as they are.
    fn edit(&self, config: &str) -> Result<String> {
        let no_rules = matches!(self.rules, Rules::None);
        let (mut edited, mut inside, mut found) = (String::new(), false, false);
        for line in config.lines() {
            let words: Vec<&str> = line.split_whitespace().collect();
            if line.starts_with(char::is_alphabetic) {
                inside = words.starts_with(&["frontend", "http"]);
                found |= inside;
            }
            let keep = match words[..] {
                _ if !inside => true,
                ["log" | "log-format" | "error-log-format", ..] | ["option", "dontlognull"] => self.log,
                ["http-request", action, ..] if action.starts_with("set-var(txn.log_") => self.log,
                ["capture", ..] | ["http-request" | "declare", "capture", ..] => self.log,
                [
                    "http-request" | "http-response" | "http-after-response" | "tcp-request" | "acl" | "use_backend",
                    ..,
                ] => !no_rules,
                ["default_backend", ..] if no_rules => {
                    edited += &format!("  default_backend {PLAIN_BACKEND}\n");
                    false
                }
                _ => true,
            };
            if keep {
                edited.extend([line, "\n"]);
            }
        }
        ensure!(found, "the rendered haproxy.cfg has no frontend `http`");
        Ok(edited)
    }
}

// === impl Haproxy ===

impl Haproxy {
    /// Starts HAProxy in the directory `files` and waits until it listens on `address`.
    fn start(subject: &Subject, files: &Path, config: &str, address: SocketAddr, log: SocketAddr) -> Result<Self> {
        let file = files.join(format!("{}.cfg", address.ip()));
        fs::write(&file, config)?;
        let messages = file.with_extension("log");
        let mut command = Command::new(&subject.haproxy.path);
        command.stderr(fs::File::create(&messages)?);
        command.arg("-f").arg(&file).current_dir(files).env("HAPTIC_ACCESS_LOG", log.to_string());
        let mut process = Self { child: command.spawn().context("starting HAProxy")?, address };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let listens = runtime.block_on(eventually("HAProxy listens", async || match process.child.try_wait() {
            Ok(None) => TcpStream::connect(address).is_ok().then_some(true),
            _ => Some(false),
        }));
        ensure!(listens, "HAProxy did not start:\n{}", fs::read_to_string(&messages)?);
        Ok(process)
    }

    /// Returns the user and system time of the only thread.
    fn cpu_micros(&self) -> Result<f64> {
        let path = format!("/proc/{}/schedstat", self.child.id());
        let text = fs::read_to_string(&path).with_context(|| format!("reading {path}"))?;
        let nanos: f64 =
            text.split(' ').next().unwrap_or_default().parse().with_context(|| format!("parsing {path}"))?;
        Ok(nanos / 1e3)
    }
}

impl Drop for Haproxy {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
