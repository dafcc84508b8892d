//! A real Kubernetes cluster for tests. It runs `haptic-cluster` with haptic and HAProxy images, and all tests of a
//! binary share it.
//!
//! - [`Cluster`] starts, stops and inspects the cluster.
//! - [`TestEnv`] gives one test its own namespaces.
//! - [`Objects`] applies, deletes and waits for objects of any kind.
//! - [`Tunnel`] connects a local address to an address in the cluster.
//! - [`LeaseHistory`] records the holders of a Lease, and any gaps between them.
//! - [`AuditedRequest`] and [`Permission`] describe a service account's requests and permissions.
//!
//! Assertions about haptic belong in the tests, not here.
//!
//! ```text
//! test ──Objects──► API server ◄── haptic pods ──► HAProxy pods ──► demo pods
//!   └──── Tunnel ──────────── the cluster's HTTP proxy ──┘
//! ```

mod audit;
mod credentials;
mod forward;
mod images;
mod kinds;
mod lease;
mod objects;
mod relocate;
pub mod stack;
mod test_env;
mod tunnel;
pub mod webhook;

use std::{
    collections::BTreeMap,
    fs,
    io::{BufRead as _, BufReader},
    path::{Path, PathBuf},
    process::{Child, ChildStdin, Command, Stdio},
    sync::{Arc, OnceLock},
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use haptic_test_support::tools;
use kube::{
    Client, Config,
    config::{KubeConfigOptions, Kubeconfig},
};
use serde::Deserialize;
use serde_json::{Map, Value};
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::UnixStream,
    time::timeout,
};

pub use audit::{AuditedRequest, Permission};
pub use credentials::Credentials;
pub use forward::PortForward;
pub use images::{built_images, previous_release, test_images};
pub use kinds::{
    CLUSTER_ROLE, CLUSTER_ROLE_BINDING, CONFIG_MAP, CUSTOM_RESOURCE_DEFINITION, DEPLOYMENT, ENDPOINT_SLICE, EVENT,
    HAPROXY_PLUGIN, HTTP_ROUTE, INGRESS, Kind, LEASE, NAMESPACE, NODE, POD, ROLE, ROLE_BINDING, ROUTE_POLICY, SECRET,
    SERVICE, SERVICE_ACCOUNT, TEMPLATE_CONFIG, TEMPLATE_LIBRARY, VALIDATING_WEBHOOK_CONFIGURATION, gadgets,
};
pub use lease::{LeaseHistory, LeaseState};
pub use objects::Objects;
pub use test_env::{PodState, TestEnv, condition, condition_summary};
pub use tunnel::Tunnel;

/// A running cluster.
pub struct Cluster {
    program: PathBuf,
    directory: TempDir,
    kubeconfig: PathBuf,
    proxy: String,
    /// The cluster stops when this pipe closes, no matter how the test process exits.
    _stdin: ChildStdin,
}

/// A part of the cluster that can be stopped and started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Component {
    ApiServer,
}

/// The JSON line that the cluster prints when it is ready.
#[derive(Deserialize)]
struct Ready {
    kubeconfig: PathBuf,
    proxy: String,
}

#[derive(Deserialize)]
struct Process {
    container: String,
    pid: i32,
}

/// The timeout for the API server and the control socket, long enough for a busy machine.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

static SHARED: OnceLock<Result<Arc<Cluster>, String>> = OnceLock::new();

/// A script that runs the cluster until its stdin closes, then stops it and removes its directory.
const SUPERVISOR_SCRIPT: &str = r#"
"$1" up --dir "$2/c" --images "$2/images.json" --nodes 2 $3 <&- &
cluster=$!
cat >/dev/null
kill "$cluster" 2>/dev/null
wait "$cluster" 2>/dev/null
rm -rf "$2"
"#;

// === impl Cluster ===

impl Cluster {
    /// Returns the cluster shared by this test binary, starting it on first use. It stops when the process exits.
    pub async fn shared() -> Result<Arc<Self>> {
        let started = tokio::task::spawn_blocking(|| {
            SHARED.get_or_init(|| Self::start().map(Arc::new).map_err(|error| format!("{error:#}")))
        });
        match started.await.context("start the test cluster")? {
            Ok(cluster) => Ok(cluster.clone()),
            Err(reason) => bail!("{reason}"),
        }
    }

    /// Starts a dedicated cluster for a test that would disturb others, and blocks until it is ready. It stops on drop.
    pub fn start() -> Result<Self> {
        Self::start_with(Map::new(), &[])
    }

    /// Like [`Self::start`], with further entries for the image table and flags for `haptic-cluster up`.
    pub fn start_with(images: Map<String, Value>, flags: &[&str]) -> Result<Self> {
        let program = tool("haptic-cluster");
        // Pods run as other users and need access to their volumes in this directory.
        let world_readable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        let directory = tempfile::Builder::new()
            .prefix("haptic-cluster-")
            .permissions(world_readable)
            .tempdir()
            .context("create a temporary directory")?;
        images::write(&directory.path().join("images.json"), images)?;
        let log_path = directory.path().join("stderr.log");
        let log = fs::File::create(&log_path).with_context(|| format!("create {}", log_path.display()))?;
        let mut supervisor = Command::new("sh")
            .args(["-c", SUPERVISOR_SCRIPT, "supervisor"])
            .args([&program, directory.path()])
            .arg(flags.join(" "))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(log)
            .spawn()
            .context("start the test cluster")?;
        let stdin = supervisor.stdin.take().context("the cluster process has no pipe")?;
        let ready = ready(&mut supervisor).with_context(|| {
            format!(
                "the test cluster did not start; its output:\n{}",
                fs::read_to_string(&log_path).unwrap_or_default()
            )
        })?;
        let proxy = ready.proxy.strip_prefix("http://").unwrap_or(&ready.proxy).to_owned();
        Ok(Self {
            program,
            directory,
            kubeconfig: ready.kubeconfig,
            proxy,
            _stdin: stdin,
        })
    }

    /// Creates a client with admin rights. The client is tied to the runtime that creates it.
    pub async fn client(&self) -> Result<Client> {
        let kubeconfig = Kubeconfig::read_from(&self.kubeconfig).context("read the cluster's kubeconfig")?;
        let mut config = Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default())
            .await
            .context("read the cluster's kubeconfig")?;
        config.connect_timeout = Some(REQUEST_TIMEOUT);
        config.read_timeout = None;
        Client::try_from(config).context("create a Kubernetes client")
    }

    pub fn kubeconfig(&self) -> &Path {
        &self.kubeconfig
    }

    /// Returns the address and port of the HTTP proxy that leads into the cluster.
    pub fn proxy(&self) -> &str {
        &self.proxy
    }

    /// Opens a tunnel to an address in the cluster, such as `10.88.0.7:8080` or `web.shop.svc:80`.
    pub async fn tunnel(&self, target: &str) -> Result<Tunnel> {
        Tunnel::open(&self.proxy, target).await
    }

    /// Kills a component with SIGKILL and waits for it to exit.
    pub async fn kill(&self, component: Component) -> Result<()> {
        self.control(&["stop", component.name(), "KILL"]).await.map(|_| ())
    }

    /// Restarts a component with the same data and address.
    pub async fn restart(&self, component: Component) -> Result<()> {
        self.control(&["start", component.name()]).await.map(|_| ())
    }

    /// Returns the host PID of each running container of a pod.
    pub async fn processes(&self, namespace: &str, pod: &str) -> Result<BTreeMap<String, i32>> {
        let said = self.query(&format!("/pids?namespace={namespace}&pod={pod}")).await?;
        let processes: Vec<Process> = serde_json::from_str(&said).with_context(|| format!("read `{said}`"))?;
        let running = processes.into_iter().filter(|process| process.pid > 1);
        Ok(running.map(|process| (process.container, process.pid)).collect())
    }

    /// Runs kubectl and returns its stdout.
    pub async fn kubectl(&self, args: &[&str]) -> Result<String> {
        let mut command = self.kubectl_command();
        command.args(args);
        run(command.into(), &format!("kubectl {}", args.join(" "))).await
    }

    /// Returns a kubectl command, for callers that need the exit code.
    pub fn kubectl_command(&self) -> Command {
        let mut command = Command::new(&self.program);
        command.arg("kubectl").env("KUBECONFIG", &self.kubeconfig);
        command
    }

    /// Applies YAML documents without modifying them.
    pub async fn apply_text(&self, manifests: &str) -> Result<()> {
        let file = tempfile::NamedTempFile::new().context("create a temporary file")?;
        fs::write(file.path(), manifests).context("write manifests")?;
        let path = file.path().to_str().context("the path is not valid UTF-8")?;
        self.kubectl(&["apply", "--server-side", "-f", path]).await.map(|_| ())
    }

    /// Returns the directory that holds the logs of the components and of all pods.
    pub(crate) fn directory(&self) -> PathBuf {
        self.directory.path().join("c")
    }

    /// Sends a GET request to the control socket. Starting `haptic-cluster ctl` can take seconds on a busy machine.
    async fn query(&self, path: &str) -> Result<String> {
        let exchange = async {
            let mut socket = UnixStream::connect(self.directory().join("control.sock")).await?;
            socket
                .write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())
                .await?;
            let mut response = String::new();
            socket.read_to_string(&mut response).await?;
            anyhow::Ok(response)
        };
        let response = timeout(REQUEST_TIMEOUT, exchange)
            .await?
            .with_context(|| format!("request {path}"))?;
        let (head, body) = response.split_once("\r\n\r\n").context("the response has no body")?;
        ensure!(head.starts_with("HTTP/1.0 200 "), "request {path}: {body}");
        Ok(body.to_owned())
    }

    async fn control(&self, args: &[&str]) -> Result<String> {
        let mut command = tokio::process::Command::new(&self.program);
        command.args(["ctl", "--dir"]).arg(self.directory()).args(args);
        run(command, &format!("ctl {}", args.join(" "))).await
    }
}

// === impl Component ===

impl Component {
    fn name(self) -> &'static str {
        match self {
            Self::ApiServer => "apiserver",
        }
    }
}

async fn run(mut command: tokio::process::Command, description: &str) -> Result<String> {
    let output = command
        .kill_on_drop(true)
        .output()
        .await
        .with_context(|| format!("run {description}"))?;
    ensure!(
        output.status.success(),
        "{description}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).with_context(|| format!("decode the output of {description}"))
}

fn ready(supervisor: &mut Child) -> Result<Ready> {
    let mut line = String::new();
    let output = supervisor.stdout.take().context("the cluster process has no pipe")?;
    BufReader::new(output)
        .read_line(&mut line)
        .context("wait for the cluster")?;
    serde_json::from_str(&line).context("parse the cluster's ready message")
}

/// Returns the path of a program that `make cluster-tools` installs.
pub fn tool(name: &str) -> PathBuf {
    tools::program(name, "cluster-tools")
}
