//! Test fixtures: a real HAProxy, a real agent on a Unix socket, and small file sets to apply.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::{
    fmt::Write as _,
    fs::{self, DirEntry},
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use haptic_agent::{Agent, AgentConfig, AgentError, FaultHook, ServeError};
use haptic_agent_api::{
    API_VERSION, AgentClient, AgentState, ApplyManifest, ApplyMode, ApplyResult, BindAddress, ManifestFile, Token,
};
use haptic_haproxy::{
    process::{Launch, ProcessIdentity},
    runtime::RuntimeClient,
    version::HaproxyBinary,
};
use haptic_model::{Digest, FileKind, FilePath, Op, PlanId};
use haptic_test_support::tools;
use rustix::process::Signal;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpSocket, TcpStream},
    task::JoinHandle,
};
use tokio_util::sync::CancellationToken;

pub(crate) const VERSIONS: [&str; 3] = ["3.0", "3.2", "3.4"];
/// Timeout for every wait on a condition.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) fn binary(version: &str) -> HaproxyBinary {
    HaproxyBinary::probe(&tools::haproxy(version)).unwrap()
}

/// A simulated pod: directories, HAProxy, and an agent that can crash and restart.
pub(crate) struct Pod {
    directory: tempfile::TempDir,
    pub(crate) binary: HaproxyBinary,
    pub(crate) http_port: u16,
    pub(crate) https_port: u16,
    /// Port reservations, dropped after HAProxy has exited.
    _ports: [TcpSocket; 2],
    interval: Duration,
    /// Timeouts for a runtime command and for a hung worker. `None` uses the defaults.
    pub(crate) timeouts: Option<(Duration, Duration)>,
    /// Adjusts the settings of the next agent.
    pub(crate) configure: fn(&mut AgentConfig),
    agent: Option<Running>,
    seq: u64,
}

struct Running {
    handle: Agent,
    task: JoinHandle<Result<(), AgentError>>,
    server: JoinHandle<Result<(), ServeError>>,
    shutdown: CancellationToken,
    client: Arc<AgentClient>,
}

impl Pod {
    /// Creates a pod with an empty base directory, a running agent and no minimum reload interval.
    pub(crate) async fn new(version: &str) -> Self {
        let mut pod = Self::stopped(version, Duration::ZERO);
        pod.open(None).await;
        pod
    }

    pub(crate) fn stopped(version: &str, interval: Duration) -> Self {
        Self::stopped_in(
            version,
            interval,
            tempfile::Builder::new().prefix("h").tempdir_in("/tmp").unwrap(),
        )
    }

    pub(crate) fn stopped_in(version: &str, interval: Duration, directory: tempfile::TempDir) -> Self {
        let (http, http_port) = reserve_port();
        let (https, https_port) = reserve_port();
        Self {
            directory,
            binary: binary(version),
            http_port,
            https_port,
            _ports: [http, https],
            interval,
            timeouts: None,
            configure: |_| {},
            agent: None,
            seq: 0,
        }
    }

    pub(crate) async fn open(&mut self, hook: Option<Arc<dyn FaultHook>>) {
        let base = self.base();
        let state = self.path("state");
        let run = self.path("r");
        let mut config = AgentConfig::new(&base, &state, &run, self.binary.clone());
        config.reload_interval_min = self.interval;
        config.fault_hook = hook;
        if let Some(timeouts) = self.timeouts {
            (config.runtime_timeout, config.hang_timeout) = timeouts;
        }
        (self.configure)(&mut config);
        let (agent, task) = Agent::open(config).await.unwrap();
        let shutdown = CancellationToken::new();
        let socket = self.path("a.sock");
        let handle = agent.clone();
        let served = {
            let socket = socket.clone();
            let shutdown = shutdown.clone();
            async move { agent.serve_unix(&socket, shutdown).await }
        };
        let server = tokio::spawn(served);
        let task = tokio::spawn(task.run(shutdown.clone()));
        let client = Arc::new(AgentClient::unix(&socket));
        self.agent = Some(Running {
            handle,
            task,
            server,
            shutdown,
            client,
        });
        let client = self.client();
        until("the agent responds", async || client.state(false).await.is_ok()).await;
    }

    /// Waits for an injected crash, then restarts the agent.
    pub(crate) async fn reopen_after_crash(&mut self) {
        let running = self.agent.take().unwrap();
        let result = tokio::time::timeout(TIMEOUT, running.task)
            .await
            .expect("the agent crashes")
            .unwrap();
        assert!(matches!(result, Err(AgentError::Crashed)), "{result:?}");
        running.server.abort();
        let _ = running.server.await;
        self.open(None).await;
    }

    /// Stops the agent and leaves HAProxy running.
    pub(crate) async fn close(&mut self) {
        let running = self.agent.take().unwrap();
        running.shutdown.cancel();
        running.task.await.unwrap().unwrap();
        running.server.abort();
        let _ = running.server.await;
    }

    pub(crate) fn client(&self) -> Arc<AgentClient> {
        self.agent.as_ref().unwrap().client.clone()
    }

    /// Returns the metrics as the probe listener serves them.
    pub(crate) fn metrics(&self) -> String {
        self.agent.as_ref().unwrap().handle.metrics().unwrap()
    }

    pub(crate) async fn state(&self) -> AgentState {
        self.client().state(false).await.unwrap()
    }

    /// Waits until the agent's state satisfies `holds`. On timeout, panics with the agent's state.
    pub(crate) async fn until_state(&self, description: &str, holds: impl Fn(&AgentState) -> bool) {
        let deadline = Instant::now() + TIMEOUT;
        let mut poll_interval = poll_interval();
        loop {
            let state = self.state().await;
            if holds(&state) {
                return;
            }
            let launch = self.launch();
            assert!(
                Instant::now() < deadline,
                "timed out waiting for: {description}\nstate: {state:#?}\nadoptable: {:?}\nprocesses: {:?}",
                launch.adopt().await,
                launch.leftovers()
            );
            poll_interval.tick().await;
        }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn base(&self) -> PathBuf {
        self.path("base")
    }

    pub(crate) fn launch(&self) -> Launch {
        Launch {
            binary: self.binary.path.clone(),
            config: self.base().join("haproxy.cfg"),
            run_dir: self.path("r"),
            start_timeout: Duration::from_secs(10),
        }
    }

    /// Sends a command to the current worker. The client is bound to it because the old worker may still respond just
    /// after a reload.
    pub(crate) async fn runtime_command(&self, command: &str) -> String {
        let serving = self.launch().adopt().await.expect("HAProxy is running");
        let mut runtime = RuntimeClient::new(
            &self.launch().worker_socket(),
            self.binary.minor,
            Duration::from_secs(5),
        );
        runtime.bind_to(Some(serving));
        runtime.send_one(command).await.unwrap().text
    }

    /// Builds a manifest that applies `set` on top of the agent's state, with only the content that the agent lacks.
    pub(crate) async fn manifest(&mut self, set: &Set, mode: ApplyMode, ops: Vec<Op>) -> (ApplyManifest, Vec<Bytes>) {
        let state = self.state().await;
        self.seq += 1;
        let mut parts = Vec::new();
        let mut contents = Vec::new();
        let mut files = Vec::new();
        for (path, kind, content) in &set.files {
            let digest = Digest::compute(content);
            if state.files.get(path) != Some(&digest) {
                parts.push(path.clone());
                contents.push(content.clone());
            }
            files.push(ManifestFile {
                sensitive: false,
                path: path.clone(),
                digest,
                size: content.len() as u64,
                kind: *kind,
                patch: None,
                further_ranges: Vec::new(),
            });
        }
        let bind = |port| BindAddress {
            address: Some(Ipv4Addr::LOCALHOST.into()),
            port,
        };
        let manifest = ApplyManifest {
            api_version: API_VERSION,
            plan_id: set.plan(),
            token: Token {
                leader_epoch: 1,
                render_seq: self.seq,
            },
            expected_plan: state.applied_plan,
            expected_worker: state.haproxy.map(|haproxy| haproxy.worker),
            validated_plan: None,
            mode,
            files,
            delta: None,
            parts,
            binds: vec![bind(self.http_port), bind(self.https_port)],
            ops,
            in_place_ops: Vec::new(),
            guards: haptic_model::GuardChanges::default(),
            modules: Vec::new(),
            reasons: Vec::new(),
            reload_interval_ms: None,
            correlation: None,
        };
        (manifest, contents)
    }

    pub(crate) async fn apply(&mut self, set: &Set, mode: ApplyMode, ops: Vec<Op>) -> ApplyResult {
        let (manifest, parts) = self.manifest(set, mode, ops).await;
        self.client().apply(&manifest, &parts).await.unwrap()
    }

    pub(crate) async fn reload(&mut self, set: &Set) -> ApplyResult {
        self.apply(set, ApplyMode::Reload, Vec::new()).await
    }

    pub(crate) async fn run(&mut self, set: &Set, ops: Vec<Op>) -> ApplyResult {
        self.apply(set, ApplyMode::Auto, ops).await
    }

    pub(crate) async fn get(&self, host: &str) -> String {
        get(self.http_port, host)
            .await
            .unwrap_or_else(|error| format!("error: {error}"))
    }

    /// Asserts that the base directory contains exactly the files of `set`, byte for byte.
    pub(crate) fn assert_on_disk(&self, set: &Set) {
        let mut found = Vec::new();
        walk(&self.base(), &self.base(), &mut found);
        let mut expected: Vec<_> = set
            .files
            .iter()
            .map(|(path, _, content)| (path.to_string(), content.to_vec()))
            .collect();
        expected.sort();
        found.sort();
        let names = |files: &[(String, Vec<u8>)]| files.iter().map(|(name, _)| name.clone()).collect::<Vec<_>>();
        assert_eq!(names(&found), names(&expected));
        assert!(found == expected, "the content of a file differs");
    }
}

impl Drop for Pod {
    fn drop(&mut self) {
        if let Some(running) = self.agent.take() {
            running.shutdown.cancel();
            running.task.abort();
            running.server.abort();
        }
        // HAProxy outlives its agent by design, so kill the processes that use this pod's sockets.
        for pid in self.launch().leftovers() {
            let _ = Command::new("kill").args(["-9", &pid.to_string()]).status();
        }
    }
}

/// A set of files.
#[derive(Clone)]
pub(crate) struct Set {
    pub(crate) files: Vec<(FilePath, FileKind, Bytes)>,
}

impl Set {
    /// Builds a configuration with the given `backends`, whose frontends route by host through `maps/hosts.map`.
    pub(crate) fn new(pod: &Pod, backends: &str, hosts: &str) -> Self {
        let http = pod.http_port;
        let https = pod.https_port;
        let config = format!(
            "global\n    default-path config\n    hard-stop-after 5s\n\
             defaults web\n    mode http\n    balance roundrobin\n    timeout connect 2s\n    timeout client 10s\n    \
             timeout server 10s\n\
             frontend http from web\n    bind 127.0.0.1:{http}\n    option idle-close-on-response\n    \
             use_backend %[req.hdr(host),field(1,:),map(maps/hosts.map,be_none)]\n\
             frontend https from web\n    bind 127.0.0.1:{https} ssl crt-list lists/certs.list\n    \
             use_backend %[req.hdr(host),field(1,:),map(maps/hosts.map,be_none)]\n\
             backend be_none from web\n    http-request return status 404 content-type text/plain string none\n\
             {backends}"
        );
        let mut set = Self { files: Vec::new() };
        set.put("haproxy.cfg", FileKind::Config, config);
        set.put("maps/hosts.map", FileKind::Map, hosts.to_owned());
        set.put("ssl/default.pem", FileKind::Cert, certificate("default.test"));
        set.put("lists/certs.list", FileKind::CrtList, "ssl/default.pem\n".to_owned());
        set
    }

    #[must_use]
    pub(crate) fn with(&self, path: &str, kind: FileKind, content: impl Into<String>) -> Self {
        let mut set = self.clone();
        set.put(path, kind, content);
        set
    }

    pub(crate) fn put(&mut self, path: &str, kind: FileKind, content: impl Into<String>) {
        let path = FilePath::new(path).unwrap();
        self.files.retain(|(known, _, _)| *known != path);
        self.files.push((path, kind, Bytes::from(content.into())));
    }

    pub(crate) fn text(&self, path: &str) -> String {
        let (_, _, content) = self.files.iter().find(|(known, _, _)| known.as_str() == path).unwrap();
        String::from_utf8(content.to_vec()).unwrap()
    }

    /// Returns a stand-in for the render's plan ID, derived from the files.
    pub(crate) fn plan(&self) -> PlanId {
        let mut all = Vec::new();
        for (path, _, content) in &self.files {
            all.extend_from_slice(path.as_str().as_bytes());
            all.extend_from_slice(Digest::compute(content).as_bytes());
        }
        PlanId(Digest::compute(&all))
    }
}

pub(crate) fn backend(name: &str, servers: &[(&str, SocketAddr)]) -> String {
    let mut text = format!("backend {name} from web\n");
    for (server, address) in servers {
        writeln!(text, "    server {server} {address} weight 1").unwrap();
    }
    text
}

/// Generates a self-signed certificate and its key. Every call uses a new serial number.
pub(crate) fn certificate(name: &str) -> String {
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let certificate = rcgen::CertificateParams::new(vec![name.to_owned()])
        .unwrap()
        .self_signed(&key)
        .unwrap();
    format!("{}{}", certificate.pem(), key.serialize_pem())
}

/// Starts a web server that responds to every request with `name`.
pub(crate) async fn echo(name: &'static str) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let mut request = Vec::new();
                let mut buffer = [0; 4096];
                while !request.windows(4).any(|end| end == b"\r\n\r\n") {
                    match stream.read(&mut buffer).await {
                        Ok(read) if read > 0 => request.extend_from_slice(&buffer[..read]),
                        _ => return,
                    }
                }
                let response = format!(
                    "HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{name}",
                    name.len()
                );
                let _ = stream.write_all(response.as_bytes()).await;
            });
        }
    });
    address
}

/// Sends `GET /` through HAProxy and returns the response body.
pub(crate) async fn get(port: u16, host: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await?;
    stream
        .write_all(format!("GET / HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n").as_bytes())
        .await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response
        .rsplit_once("\r\n\r\n")
        .map_or_default(|(_, body)| body.to_owned()))
}

pub(crate) async fn until(description: &str, mut holds: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    let mut poll_interval = poll_interval();
    while !holds().await {
        assert!(Instant::now() < deadline, "timed out waiting for: {description}");
        poll_interval.tick().await;
    }
}

/// Stops the worker and waits for all of its threads, because SIGSTOP takes effect asynchronously.
pub(crate) async fn stop_worker(worker: ProcessIdentity) {
    worker.signal(Signal::STOP);
    let is_stopped = |thread: DirEntry| {
        fs::read_to_string(thread.path().join("status")).is_ok_and(|status| status.contains("\nState:\tT"))
    };
    let threads = format!("/proc/{}/task", worker.pid);
    until("the worker is stopped", async || {
        fs::read_dir(&threads).unwrap().flatten().all(is_stopped)
    })
    .await;
}

/// Returns the interval for polling conditions that have no event.
fn poll_interval() -> tokio::time::Interval {
    let mut poll_interval = tokio::time::interval(Duration::from_millis(5));
    poll_interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    poll_interval
}

pub(crate) fn path(text: &str) -> FilePath {
    FilePath::new(text).unwrap()
}

/// Reserves a port for as long as the socket is open, even while HAProxy is not running.
///
/// The socket never listens, so it receives no connections. Without `SO_REUSEADDR`, the kernel does not hand out the
/// port as an ephemeral one. With `SO_REUSEPORT`, HAProxy can still bind it.
fn reserve_port() -> (TcpSocket, u16) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseport(true).unwrap();
    socket.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
    let port = socket.local_addr().unwrap().port();
    (socket, port)
}

fn walk(base: &Path, directory: &Path, found: &mut Vec<(String, Vec<u8>)>) {
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let name = path.strip_prefix(base).unwrap().to_string_lossy().into_owned();
        if name.starts_with('.') {
            continue;
        }
        if path.is_dir() {
            walk(base, &path, found);
        } else {
            found.push((name, fs::read(&path).unwrap()));
        }
    }
}
