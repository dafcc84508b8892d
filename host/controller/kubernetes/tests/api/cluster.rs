//! A real API server that starts once per test binary and stops with it.

use std::{
    fs,
    io::{BufRead as _, BufReader},
    path::{Path, PathBuf},
    process::{self, Child, ChildStdin, Command, Stdio},
    sync::{
        OnceLock,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use anyhow::{Context as _, Result, bail, ensure};
use haptic_kubernetes::{Api, Backoff, Client, ClusterAccess, Jitter, Limits, SourceSettings, connect};
use haptic_test_support::{scratch_path, tools};
use http::{Method, Request};
use kube::client::Body;
use serde_json::{Value, json};

/// A test's own namespace in the shared cluster.
pub(crate) struct TestEnv {
    pub(crate) client: Client,
    pub(crate) namespace: String,
    pub(crate) kubeconfig: PathBuf,
}

/// A running cluster.
pub(crate) struct Cluster {
    program: PathBuf,
    directory: PathBuf,
    kubeconfig: PathBuf,
    /// The cluster stops when this pipe closes, however the test process exits.
    _lifeline: ChildStdin,
}

static CLUSTER: OnceLock<Result<Cluster, String>> = OnceLock::new();
static NEXT_NAMESPACE: AtomicU32 = AtomicU32::new(0);

/// A shell script that stops the cluster and removes its directory when its stdin closes.
const SUPERVISOR_SCRIPT: &str = r#"
"$1" up --dir "$2" <&- &
cluster=$!
cat >/dev/null
kill "$cluster" 2>/dev/null
wait "$cluster" 2>/dev/null
rm -rf "$2" "$2.log"
"#;

// === impl Cluster ===

impl Cluster {
    pub(crate) fn start(name: &str) -> Result<Self> {
        let program = tools::program("haptic-cluster", "cluster-tools");
        let directory = scratch_path(&format!("kubernetes-{name}-{}", process::id()));
        fs::create_dir_all(&directory)?;
        let log = fs::File::create(directory.with_extension("log"))?;
        let mut supervisor = Command::new("sh")
            .args(["-c", SUPERVISOR_SCRIPT, "keeper"])
            .args([&program, &directory])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(log)
            .spawn()
            .context("start the test cluster")?;
        let lifeline = supervisor.stdin.take().context("the child process has no pipe")?;
        let kubeconfig = ready(&mut supervisor).with_context(|| {
            let output = fs::read_to_string(directory.with_extension("log")).unwrap_or_default();
            format!("the test cluster did not start; its log:\n{output}")
        })?;
        Ok(Self {
            program,
            directory,
            kubeconfig,
            _lifeline: lifeline,
        })
    }

    /// Stops the API server gracefully (`TERM`) or immediately (`KILL`).
    pub(crate) fn stop_api_server(&self, signal: &str) -> Result<()> {
        self.control(&["stop", "apiserver", signal])
    }

    /// Restarts the API server with the same data and address.
    pub(crate) fn start_api_server(&self) -> Result<()> {
        self.control(&["start", "apiserver"])
    }

    /// Backs up the etcd data.
    pub(crate) fn back_up(&self) -> Result<()> {
        self.without_servers(|data, backup| {
            let copied = Command::new("cp").arg("-a").args([data, backup]).status()?;
            ensure!(copied.success(), "copying {} failed", data.display());
            Ok(())
        })
    }

    /// Restores the etcd data from the backup.
    pub(crate) fn restore(&self) -> Result<()> {
        self.without_servers(|data, backup| {
            fs::remove_dir_all(data)?;
            Ok(fs::rename(backup, data)?)
        })
    }

    fn without_servers(&self, work: impl FnOnce(&Path, &Path) -> Result<()>) -> Result<()> {
        self.stop_api_server("TERM")?;
        self.control(&["stop", "etcd", "TERM"])?;
        work(&self.directory.join("etcd"), &self.directory.join("backup"))?;
        self.control(&["start", "etcd"])?;
        self.start_api_server()
    }

    fn control(&self, args: &[&str]) -> Result<()> {
        let output = Command::new(&self.program)
            .args(["ctl", "--dir"])
            .arg(&self.directory)
            .args(args)
            .output()?;
        ensure!(
            output.status.success(),
            "{args:?}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(())
    }
}

/// Waits until the cluster is ready and returns the path of its kubeconfig.
fn ready(supervisor: &mut Child) -> Result<PathBuf> {
    let mut line = String::new();
    let output = supervisor.stdout.take().context("the child process has no pipe")?;
    BufReader::new(output).read_line(&mut line)?;
    let message: Value = serde_json::from_str(&line).context("parse the cluster's ready message")?;
    Ok(message["kubeconfig"]
        .as_str()
        .context("the ready message has no kubeconfig")?
        .into())
}

// === impl TestEnv ===

impl TestEnv {
    /// Creates a namespace in the shared cluster, which is started on first use.
    pub(crate) async fn new() -> Result<Self> {
        let started = tokio::task::spawn_blocking(|| {
            CLUSTER.get_or_init(|| Cluster::start("api").map_err(|error| format!("{error:#}")))
        });
        let cluster = match started.await? {
            Ok(cluster) => cluster,
            Err(reason) => bail!("{reason}"),
        };
        Self::in_cluster(cluster).await
    }

    /// Creates a namespace in the given cluster.
    pub(crate) async fn in_cluster(cluster: &Cluster) -> Result<Self> {
        let access = ClusterAccess::Kubeconfig {
            path: cluster.kubeconfig.clone(),
            context: None,
        };
        let client = connect(&access, Duration::from_secs(10)).await?;
        let namespace = format!("room-{}", NEXT_NAMESPACE.fetch_add(1, Ordering::Relaxed));
        let env = Self {
            client,
            namespace,
            kubeconfig: cluster.kubeconfig.clone(),
        };
        env.send(
            Method::POST,
            "/api/v1/namespaces",
            &json!({ "metadata": { "name": env.namespace } }),
        )
        .await?;
        Ok(env)
    }

    pub(crate) fn api(&self) -> Api {
        Api::new(self.client.clone(), Limits::default())
    }

    /// Returns the path of a collection in this namespace.
    pub(crate) fn path(&self, group: &str, resources: &str) -> String {
        format!("/{group}/namespaces/{}/{resources}", self.namespace)
    }

    pub(crate) async fn send(&self, method: Method, path: &str, body: &Value) -> Result<Value> {
        let patch = method == Method::PATCH;
        self.send_as(
            method,
            path,
            if patch {
                "application/merge-patch+json"
            } else {
                "application/json"
            },
            body,
        )
        .await
    }

    /// Sends a server-side apply.
    pub(crate) async fn apply(&self, path: &str, body: &Value) -> Result<Value> {
        self.send_as(Method::PATCH, path, "application/apply-patch+yaml", body)
            .await
    }

    async fn send_as(&self, method: Method, path: &str, content_type: &str, body: &Value) -> Result<Value> {
        let body = if body.is_null() {
            Body::empty()
        } else {
            Body::from(body.to_string().into_bytes())
        };
        let request = Request::builder()
            .method(&method)
            .uri(path)
            .header("content-type", content_type)
            .body(body)?;
        let response = self.client.send(request).await?;
        let status = response.status();
        let reply = response.into_body().collect_bytes().await?;
        ensure!(
            status.is_success(),
            "{method} {path}: {status} {}",
            String::from_utf8_lossy(&reply)
        );
        Ok(serde_json::from_slice(&reply)?)
    }

    /// Runs kubectl against the cluster.
    pub(crate) fn kubectl(&self, args: &[&str]) -> Result<()> {
        let output = Command::new(tools::program("haptic-cluster", "cluster-tools"))
            .arg("kubectl")
            .args(args)
            .env("KUBECONFIG", &self.kubeconfig)
            .output()?;
        ensure!(
            output.status.success(),
            "kubectl {args:?}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(())
    }

    pub(crate) async fn create_config_map(&self, name: &str, value: &str) -> Result<Value> {
        let object = json!({ "metadata": { "name": name, "labels": { "test": "yes" } }, "data": { "value": value } });
        self.send(Method::POST, &self.path("api/v1", "configmaps"), &object)
            .await
    }

    pub(crate) async fn patch_config_map(&self, name: &str, patch: &Value) -> Result<Value> {
        self.send(
            Method::PATCH,
            &format!("{}/{name}", self.path("api/v1", "configmaps")),
            patch,
        )
        .await
    }

    pub(crate) async fn delete(&self, path: &str) -> Result<()> {
        self.send(Method::DELETE, path, &Value::Null).await.map(|_| ())
    }

    pub(crate) async fn delete_config_map(&self, name: &str) -> Result<()> {
        self.delete(&format!("{}/{name}", self.path("api/v1", "configmaps")))
            .await
    }
}

/// Returns settings with short delays, to keep the tests fast.
pub(crate) fn settings() -> SourceSettings {
    SourceSettings {
        backoff: Backoff {
            initial: Duration::from_millis(50),
            max: Duration::from_millis(400),
            max_unreachable: Duration::from_millis(200),
        },
        rediscovery_interval: Duration::from_millis(500),
        absence_grace_period: Duration::from_millis(200),
        ..SourceSettings::new(Jitter::random())
    }
}
