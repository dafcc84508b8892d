//! A simulated pod: directories, certificates, addresses and the agent process.

use std::{
    fs::File,
    io::{BufRead as _, BufReader},
    net::SocketAddr,
    os::fd::OwnedFd,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    sync::Arc,
    thread,
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use haptic_agent_api::{
    API_VERSION, AgentClient, ApplyManifest, ApplyMode, ApplyResult, BindAddress, ManifestFile, Token,
    tls::{ClientIdentity, Credentials},
};
use haptic_e2e::{
    Authority, HaproxyBuild, HttpResponse, Network, Scrape, SecretVolume, Subject, binary, builds, eventually, get,
    stop_directory_processes, within,
};
use haptic_model::{Digest, FileKind, FilePath, PlanId};
use rustix::process::{Pid, Signal, kill_process};

/// Longer than any shutdown takes, including the drain.
const STOP_TIMEOUT: Duration = Duration::from_secs(40);

pub(crate) struct Pod {
    pub(crate) ca: Authority,
    pub(crate) volume: SecretVolume,
    pub(crate) identity: Arc<ClientIdentity>,
    pub(crate) haproxy: HaproxyBuild,
    network: Network,
    directory: tempfile::TempDir,
    child: Option<Child>,
    seq: u64,
}

// === impl Pod ===

impl Pod {
    /// Creates the directories and certificates without starting the agent.
    pub(crate) fn prepare() -> Result<Self> {
        // Keep the path short: a Unix socket path can have at most 97 bytes.
        let directory = tempfile::Builder::new()
            .prefix("h")
            .tempdir_in("/tmp")
            .context("create a temporary directory")?;
        let ca = Authority::new("pod CA")?;
        let volume = SecretVolume::mount(&directory.path().join("tls"), &ca.issue(&Subject::agent())?, ca.pem())?;
        let identity = Arc::new(ClientIdentity::new(&controller(&ca)?)?);
        let haproxy = builds(&["3.4"]).remove(0);
        let network = Network::claim()?;
        Ok(Self {
            ca,
            volume,
            identity,
            haproxy,
            network,
            directory,
            child: None,
            seq: 0,
        })
    }

    /// Starts an agent and waits until it responds.
    pub(crate) async fn start(extra: &[&str]) -> Result<Self> {
        let mut pod = Self::prepare()?;
        let mut command = Command::new(binary());
        command.args(pod.arguments(&pod.haproxy.path.clone())).args(extra);
        pod.run(command)?;
        pod.wait_until_alive().await;
        Ok(pod)
    }

    /// Starts an agent for `haproxy` that reloads without delay.
    pub(crate) async fn start_with(haproxy: HaproxyBuild, extra: &[&str]) -> Result<Self> {
        let mut pod = Self::prepare()?;
        pod.haproxy = haproxy;
        pod.restart(extra).await?;
        Ok(pod)
    }

    /// Starts another agent in the same directories, with a new log.
    pub(crate) async fn restart(&mut self, extra: &[&str]) -> Result<()> {
        self.run(self.command(extra))?;
        self.wait_until_alive().await;
        Ok(())
    }

    /// Kills the agent and leaves HAProxy running.
    pub(crate) async fn kill_agent(&mut self) -> Result<()> {
        signal(self.pid(), Signal::KILL)?;
        self.wait_for_exit().await;
        Ok(())
    }

    /// Returns the command for an agent that reloads without delay.
    pub(crate) fn command(&self, extra: &[&str]) -> Command {
        let mut command = Command::new(binary());
        command
            .args(self.arguments(&self.haproxy.path))
            .arg("--reload-interval-min=0")
            .args(extra);
        command
    }

    /// Returns the command-line arguments for `haptic`.
    pub(crate) fn arguments(&self, haproxy: &Path) -> Vec<String> {
        let path = |path: PathBuf| path.to_string_lossy().into_owned();
        let arguments: [(&str, String); 10] = [
            ("--base-dir", path(self.path("data/base"))),
            ("--state-dir", path(self.path("data/state"))),
            ("--run-dir", path(self.path("data/run"))),
            ("--haproxy", path(haproxy.to_owned())),
            ("--listen", self.api().to_string()),
            ("--probe-listen", self.probes().to_string()),
            ("--tls-cert", path(self.volume.path("tls.crt"))),
            ("--tls-key", path(self.volume.path("tls.key"))),
            ("--client-ca", path(self.volume.path("ca.crt"))),
            ("--log-format", "json".to_owned()),
        ];
        let named = arguments.into_iter().flat_map(|(name, value)| [name.to_owned(), value]);
        std::iter::once("agent".to_owned()).chain(named).collect()
    }

    pub(crate) fn run(&mut self, command: Command) -> Result<()> {
        let log = File::create(self.path("agent.log")).context("create the log file")?;
        self.run_with_output(command, log.into())
    }

    pub(crate) fn run_with_output(&mut self, mut command: Command, output: OwnedFd) -> Result<()> {
        command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output);
        self.child = Some(command.spawn().with_context(|| format!("start {command:?}"))?);
        Ok(())
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    pub(crate) fn api(&self) -> SocketAddr {
        (self.network.address(1), 5555).into()
    }

    pub(crate) fn probes(&self) -> SocketAddr {
        (self.network.address(1), 5557).into()
    }

    pub(crate) fn traffic(&self) -> SocketAddr {
        (self.network.address(1), 8080).into()
    }

    /// Returns an address for a test backend.
    pub(crate) fn backend(&self) -> SocketAddr {
        (self.network.address(2), 9000).into()
    }

    pub(crate) fn client(&self) -> AgentClient {
        AgentClient::tls(self.api(), self.identity.clone())
    }

    pub(crate) async fn probe(&self, path: &str) -> Result<HttpResponse> {
        get(self.probes(), "pod", path).await
    }

    pub(crate) async fn wait_until_alive(&self) {
        eventually("the agent to respond over TLS", async || {
            self.client().serving().await.ok()
        })
        .await;
    }

    pub(crate) fn pid(&self) -> i32 {
        i32::try_from(self.child.as_ref().expect("the agent was started").id()).expect("the PID fits in an i32")
    }

    pub(crate) async fn wait_for_exit(&mut self) -> ExitStatus {
        let child = self.child.as_mut().expect("the agent was started");
        within(STOP_TIMEOUT, "the agent to exit", async || {
            child.try_wait().ok().flatten()
        })
        .await
        .0
    }

    /// Returns a configuration that routes all requests to `backend`.
    pub(crate) fn config(&self, backend: SocketAddr) -> String {
        let traffic = self.traffic();
        format!(
            "global\n    default-path config\n\
             defaults web\n    mode http\n    timeout connect 2s\n    timeout client 1m\n    timeout server 1m\n\
             frontend http from web\n    bind {traffic}\n    default_backend be_shop\n\
             backend be_shop from web\n    server s1 {backend}\n"
        )
    }

    /// Returns an apply manifest for `config`, and its parts.
    pub(crate) fn manifest(&mut self, config: &str, epoch: u64) -> (ApplyManifest, Vec<Bytes>) {
        self.seq += 1;
        let content = Bytes::from(config.to_owned());
        let digest = Digest::compute(&content);
        let path = FilePath::new("haproxy.cfg").expect("valid path");
        let file = ManifestFile {
            sensitive: false,
            path: path.clone(),
            digest,
            size: content.len() as u64,
            kind: FileKind::Config,
            patch: None,
            further_ranges: Vec::new(),
        };
        let manifest = ApplyManifest {
            api_version: API_VERSION,
            plan_id: PlanId(digest),
            token: Token {
                leader_epoch: epoch,
                render_seq: self.seq,
            },
            expected_plan: None,
            expected_worker: None,
            validated_plan: None,
            mode: ApplyMode::Reload,
            files: vec![file],
            delta: None,
            parts: vec![path],
            binds: vec![BindAddress {
                address: Some(self.traffic().ip()),
                port: self.traffic().port(),
            }],
            ops: Vec::new(),
            in_place_ops: Vec::new(),
            guards: haptic_model::GuardChanges::default(),
            modules: Vec::new(),
            reasons: Vec::new(),
            reload_interval_ms: None,
            correlation: None,
        };
        (manifest, vec![content])
    }

    pub(crate) async fn apply(&mut self, config: &str) -> Result<ApplyResult> {
        let (manifest, parts) = self.manifest(config, 1);
        Ok(self.client().apply(&manifest, &parts).await?)
    }

    /// Replaces the applied configuration. Fails if HAProxy rejects it.
    pub(crate) async fn reload(&mut self, config: &str) -> Result<()> {
        let serving = self.client().serving().await?;
        let (manifest, parts) = self.manifest(config, 1);
        let manifest = ApplyManifest {
            expected_plan: serving.applied_plan,
            expected_worker: serving.worker,
            ..manifest
        };
        let result = self.client().apply(&manifest, &parts).await?;
        ensure!(result.ok, "{result:?}");
        Ok(())
    }

    /// Sums the series of a counter or gauge that have these labels.
    pub(crate) async fn metric(&self, name: &str, labels: &[(&str, &str)]) -> Option<u32> {
        Scrape::fetch(self.probes())
            .await
            .ok()?
            .sum(name, labels)
            .abs()
            .to_string()
            .parse()
            .ok()
    }

    pub(crate) async fn wait_for_metric(&self, name: &str, labels: &[(&str, &str)], expected: u32) {
        let is_reached = async || self.metric(name, labels).await.filter(|value| *value == expected);
        eventually(&format!("{name} with {labels:?} to be {expected}"), is_reached).await;
    }

    pub(crate) fn log(&self) -> Vec<String> {
        File::open(self.path("agent.log"))
            .map_or_default(|file| BufReader::new(file).lines().map_while(Result::ok).collect())
    }
}

impl Drop for Pod {
    fn drop(&mut self) {
        #[allow(clippy::print_stderr, reason = "prints the agent's log when a test fails")]
        if thread::panicking() {
            for line in self.log() {
                eprintln!("agent: {line}");
            }
        }
        if let Some(child) = &mut self.child {
            let _ = child.kill();
            let _ = child.wait();
        }
        stop_directory_processes(self.directory.path());
    }
}

pub(crate) fn controller(ca: &Authority) -> Result<Credentials> {
    let pair = ca.issue(&Subject::controller())?;
    Ok(Credentials::from_pem(
        pair.certificate.as_bytes(),
        pair.key.as_bytes(),
        ca.pem().as_bytes(),
    )?)
}

pub(crate) fn signal(pid: i32, signal: Signal) -> Result<()> {
    let pid = Pid::from_raw(pid).context("invalid PID")?;
    kill_process(pid, signal).context("send a signal")
}
