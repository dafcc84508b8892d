//! Per-test namespaces: one for the controller and one for the shop.

use std::{
    fs,
    net::IpAddr,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
};

use anyhow::{Context, Result, ensure};
use haptic_test_support::repository_path;
use rustix::process::{Pid, Signal, kill_process};
use serde::Deserialize as _;
use serde_json::{Value, json};
use tokio::{
    sync::{Mutex, OnceCell},
    task::spawn_blocking,
};

use crate::cluster::{
    CUSTOM_RESOURCE_DEFINITION, Cluster, Credentials, DEPLOYMENT, EVENT, LeaseHistory, NAMESPACE, Objects, POD,
    PortForward, SERVICE, Tunnel, relocate::Relocation,
};

/// The part of the cluster that belongs to one test. [`TestEnv::close`] deletes its namespaces. If it is dropped without
/// being closed, the test has failed and its logs are saved.
pub struct TestEnv {
    pub objects: Objects,
    cluster: Arc<Cluster>,
    relocation: Relocation,
    passed: bool,
}

/// A summary of a pod's status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodState {
    pub name: String,
    pub ip: Option<IpAddr>,
    pub ready: bool,
    /// Whether the pod is being deleted.
    pub terminating: bool,
}

static NEXT_ID: AtomicU32 = AtomicU32::new(0);
/// Keeps concurrent tests from racing to create the namespace `shop`, which they share.
static SHARED_NAMESPACE: Mutex<()> = Mutex::const_new(());

// === impl TestEnv ===

impl TestEnv {
    /// Creates both namespaces and installs haptic's CRDs, which all tests share.
    pub async fn open(name: &str) -> Result<Self> {
        static DEFINED: OnceCell<()> = OnceCell::const_new();
        let env = Self::open_bare(name).await?;
        DEFINED.get_or_try_init(|| env.install_crds()).await?;
        Ok(env)
    }

    /// Like [`Self::open`], but in a new cluster, for a test that would disturb the others in the shared one.
    pub async fn open_isolated(name: &str) -> Result<Self> {
        let env = Self::open_isolated_bare(name).await?;
        env.install_crds().await?;
        Ok(env)
    }

    /// Like [`Self::open_isolated`], but without the CRDs.
    pub async fn open_isolated_bare(name: &str) -> Result<Self> {
        Self::open_with(name, serde_json::Map::new(), &[]).await
    }

    /// Like [`Self::open_isolated_bare`], with further entries for the image table and flags for `haptic-cluster up`.
    pub async fn open_with(name: &str, images: serde_json::Map<String, Value>, flags: &'static [&str]) -> Result<Self> {
        let cluster = spawn_blocking(|| Cluster::start_with(images, flags))
            .await
            .context("start the test cluster")??;
        Self::open_in(Arc::new(cluster), name).await
    }

    /// Creates both namespaces without the CRDs, for tests that install them in another way.
    pub async fn open_bare(name: &str) -> Result<Self> {
        Self::open_in(Cluster::shared().await?, name).await
    }

    async fn open_in(cluster: Arc<Cluster>, name: &str) -> Result<Self> {
        let _guard = SHARED_NAMESPACE.lock().await;
        let objects = Objects::new(cluster.client().await?);
        let system = format!("{name}-{}", NEXT_ID.fetch_add(1, Ordering::Relaxed));
        let relocation = Relocation {
            shop: format!("{system}-shop"),
            system,
        };
        let env = Self {
            objects,
            cluster,
            relocation,
            passed: false,
        };
        // The libraries' validation tests have fixtures in `shop`. Every controller watches that namespace, and it
        // stays empty.
        for namespace in [env.system(), env.shop(), "shop"] {
            let object = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": namespace } });
            env.objects.apply(&object).await?;
        }
        Ok(env)
    }

    /// Marks the test as passed and deletes its namespaces.
    pub async fn close(mut self) -> Result<()> {
        self.passed = true;
        // An isolated cluster stops when its only owner is dropped.
        if Arc::strong_count(&self.cluster) == 1 {
            return Ok(());
        }
        for namespace in [self.system(), self.shop()] {
            self.objects.delete(NAMESPACE, "", namespace).await?;
            self.objects.stop_pods(namespace).await?;
        }
        Ok(())
    }

    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns the controller's namespace.
    pub fn system(&self) -> &str {
        &self.relocation.system
    }

    /// Returns the shop's namespace.
    pub fn shop(&self) -> &str {
        &self.relocation.shop
    }

    /// Returns the name of this test's IngressClass.
    pub fn ingress_class(&self) -> &str {
        self.relocation.ingress_class()
    }

    /// Reads a manifest, or a directory of manifests, under `tests/examples/shop` and moves the objects into this
    /// test's namespaces.
    pub fn example(&self, path: &str) -> Result<Vec<Value>> {
        let path = repository_path("tests/examples/shop").join(path);
        let mut objects = Vec::new();
        for file in files(&path)? {
            objects.extend(
                self.manifest(&fs::read_to_string(&file).with_context(|| format!("read {}", file.display()))?)?,
            );
        }
        ensure!(!objects.is_empty(), "{} contains no manifests", path.display());
        Ok(objects)
    }

    /// Parses YAML documents and replaces the namespaces `haptic` and `shop` with this test's own.
    pub fn manifest(&self, text: &str) -> Result<Vec<Value>> {
        let mut objects = Vec::new();
        for document in serde_norway::Deserializer::from_str(text) {
            let mut object = Value::deserialize(document).context("parse a manifest")?;
            if object.is_null() {
                continue;
            }
            self.relocation.apply(&mut object);
            let needs_namespace =
                object["kind"] == "HAProxyTemplateLibrary" && object["metadata"]["namespace"].is_null();
            if needs_namespace {
                object["metadata"]["namespace"] = self.system().into();
            }
            objects.push(object);
        }
        Ok(objects)
    }

    pub async fn apply(&self, objects: &[Value]) -> Result<()> {
        for object in objects {
            self.objects.apply(object).await?;
        }
        Ok(())
    }

    /// Applies the result of [`Self::manifest`].
    pub async fn apply_text(&self, text: &str) -> Result<()> {
        self.apply(&self.manifest(text)?).await
    }

    /// Issues mTLS credentials and stores them in the controller's namespace.
    pub async fn issue_credentials(&self) -> Result<Credentials> {
        let credentials = Credentials::issue()?;
        for mut secret in credentials.secrets() {
            self.relocation.apply(&mut secret);
            self.objects.apply(&secret).await?;
        }
        Ok(credentials)
    }

    /// Lists the pods with these labels in the controller's namespace, sorted by name.
    pub async fn pods(&self, labels: &str) -> Result<Vec<PodState>> {
        let pods = self.objects.list(POD, self.system(), labels).await?;
        Ok(pods.iter().map(PodState::read).collect())
    }

    /// Waits until exactly `count` pods have these labels, all are ready and none is terminating.
    pub async fn ready_pods(&self, labels: &str, count: usize) -> Result<Vec<PodState>> {
        let description = format!("{count} ready pods with {labels} in {}", self.system());
        let all_ready = |pods: &[&Value]| {
            let pods: Vec<_> = pods.iter().map(|pod| PodState::read(pod)).collect();
            let all = pods.len() == count && pods.iter().all(|pod| pod.ready && !pod.terminating && pod.ip.is_some());
            all.then_some(pods)
        };
        self.objects
            .until_all((POD, self.system(), labels), &description, all_ready)
            .await
    }

    pub async fn scale(&self, deployment: &str, replicas: u32) -> Result<()> {
        let patch = json!({ "spec": { "replicas": replicas } });
        self.objects
            .merge(DEPLOYMENT, self.system(), deployment, &patch)
            .await
            .map(|_| ())
    }

    /// Sends a signal to the process of a container in the controller's namespace.
    pub async fn signal(&self, pod: &str, container: &str, sig: Signal) -> Result<()> {
        self.signal_in(self.system(), pod, container, sig).await
    }

    pub async fn signal_in(&self, namespace: &str, pod: &str, container: &str, sig: Signal) -> Result<()> {
        let processes = self.cluster.processes(namespace, pod).await?;
        let pid = processes
            .get(container)
            .with_context(|| format!("container `{container}` of pod {pod} is not running"))?;
        signal(*pid, sig)
    }

    /// Runs nftables commands in the network namespace of a pod, and returns their output.
    pub async fn nft(&self, namespace: &str, pod: &str, commands: &str) -> Result<String> {
        let (_, pid) = self
            .cluster
            .processes(namespace, pod)
            .await?
            .pop_first()
            .context("the pod is not running")?;
        let output = std::process::Command::new("nsenter")
            .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
            .args([&format!("--net=/proc/{pid}/ns/net"), "nft", commands])
            .output()
            .context("run nsenter")?;
        anyhow::ensure!(
            output.status.success(),
            "nft: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Returns the log of a container's latest run.
    pub fn log(&self, pod: &str, container: &str) -> String {
        let directory = self
            .cluster
            .directory()
            .join("pods")
            .join(format!("{}_{pod}", self.system()));
        let log = fs::read_to_string(directory.join(format!("{container}.log"))).unwrap_or_default();

        // containerd starts each line with its time, its stream and a tag.
        log.split_inclusive('\n')
            .filter_map(|line| line.splitn(4, ' ').nth(3))
            .collect()
    }

    /// Opens a tunnel to a port of a pod.
    pub async fn tunnel(&self, pod: &PodState, port: u16) -> Result<Tunnel> {
        let ip = pod.ip.with_context(|| format!("pod {} has no IP address", pod.name))?;
        self.cluster.tunnel(&format!("{ip}:{port}")).await
    }

    /// Forwards a local address to a port on a pod's loopback interface.
    pub async fn forward(&self, pod: &str, port: u16) -> Result<PortForward> {
        PortForward::open(&self.cluster, self.system(), pod, port).await
    }

    /// Opens a tunnel to a port of a Service in the controller's namespace.
    pub async fn service(&self, service: &str, port: u16) -> Result<Tunnel> {
        // The proxy resolves a name again for every connection, which under load costs more than the requests.
        let object = self.objects.get(SERVICE, self.system(), service).await?;
        let host = match object["spec"]["clusterIP"].as_str() {
            Some(ip) if ip != "None" => ip.to_owned(),
            _ => format!("{service}.{}.svc", self.system()),
        };
        self.cluster.tunnel(&format!("{host}:{port}")).await
    }

    /// Starts recording the states of a Lease in the controller's namespace.
    pub fn watch_lease(&self, name: &str) -> LeaseHistory {
        LeaseHistory::start(self.objects.client().clone(), self.system(), name)
    }

    /// Returns the reason and message of each Event about an object, from both namespaces.
    pub async fn events(&self, kind: &str, name: &str) -> Result<Vec<String>> {
        let mut found = Vec::new();
        for namespace in [self.system(), self.shop()] {
            for event in self.objects.list(EVENT, namespace, "").await? {
                let involved = &event["involvedObject"];
                if involved["kind"] == kind && involved["name"] == name {
                    let text = |field: &str| event[field].as_str().unwrap_or_default().to_owned();
                    found.push(format!("{}: {}", text("reason"), text("message")));
                }
            }
        }
        Ok(found)
    }

    /// Installs haptic's CRDs and waits until they are established.
    async fn install_crds(&self) -> Result<()> {
        let directory = repository_path("crds");
        for file in files(&directory)? {
            let text = fs::read_to_string(&file).with_context(|| format!("read {}", file.display()))?;
            let definition: Value = serde_norway::from_str(&text).context("parse a CRD")?;
            self.objects.apply(&definition).await?;
            let name = definition["metadata"]["name"].as_str().unwrap_or_default();
            let established = |found: &Value| {
                condition(found, "Established")
                    .is_some_and(|established| established["status"] == "True")
                    .then_some(())
            };
            self.objects
                .until(
                    (CUSTOM_RESOURCE_DEFINITION, "", name),
                    "the CRD to be established",
                    established,
                )
                .await?;
        }
        Ok(())
    }

    fn save_logs(&self) -> std::io::Result<PathBuf> {
        let destination = std::env::temp_dir().join("haptic-e2e-failed").join(self.system());
        let _ = fs::remove_dir_all(&destination);
        fs::create_dir_all(&destination)?;
        copy(&self.cluster.directory().join("logs"), &destination.join("logs"))?;
        fs::copy(
            self.cluster.directory().with_file_name("stderr.log"),
            destination.join("logs/cluster.log"),
        )?;
        for pod in fs::read_dir(self.cluster.directory().join("pods"))?.flatten() {
            let name = pod.file_name().to_string_lossy().into_owned();
            let is_own = [self.system(), self.shop()]
                .iter()
                .any(|namespace| name.starts_with(&format!("{namespace}_")));
            if is_own || Arc::strong_count(&self.cluster) == 1 {
                copy(&pod.path(), &destination.join(name))?;
            }
        }
        Ok(destination)
    }
}

impl Drop for TestEnv {
    fn drop(&mut self) {
        if self.passed {
            return;
        }
        #[allow(
            clippy::print_stderr,
            reason = "the log location belongs in the output of the failed test"
        )]
        match self.save_logs() {
            Ok(directory) => eprintln!("the logs of the failed test are in {}", directory.display()),
            Err(error) => eprintln!("cannot save the logs of the failed test: {error}"),
        }
    }
}

// === impl PodState ===

impl PodState {
    fn read(pod: &Value) -> Self {
        Self {
            name: pod["metadata"]["name"].as_str().unwrap_or_default().to_owned(),
            ip: pod["status"]["podIP"].as_str().and_then(|ip| ip.parse().ok()),
            ready: condition(pod, "Ready").is_some_and(|ready| ready["status"] == "True"),
            terminating: !pod["metadata"]["deletionTimestamp"].is_null(),
        }
    }
}

/// Returns the condition of this type from an object's status.
pub fn condition<'a>(object: &'a Value, kind: &str) -> Option<&'a Value> {
    object["status"]["conditions"]
        .as_array()?
        .iter()
        .find(|condition| condition["type"] == kind)
}

/// Formats a condition's status, reason and message as one line. Returns an empty string if the condition is missing.
pub fn condition_summary(object: &Value, kind: &str) -> String {
    let text = |condition: &Value, field: &str| condition[field].as_str().unwrap_or_default().to_owned();
    condition(object, kind).map_or_else(String::new, |found| {
        format!(
            "{} {}: {}",
            text(found, "status"),
            text(found, "reason"),
            text(found, "message")
        )
    })
}

/// Signals a container process. Rejects PIDs below 2, which could address the test's own process group.
fn signal(pid: i32, signal: Signal) -> Result<()> {
    let pid = Pid::from_raw(pid)
        .filter(|pid| pid.as_raw_pid() > 1)
        .context("invalid container PID")?;
    kill_process(pid, signal).with_context(|| format!("signal process {pid:?}"))
}

/// Returns `path` if it is a file, or else the manifests in that directory.
fn files(path: &Path) -> Result<Vec<PathBuf>> {
    if path.is_file() {
        return Ok(vec![path.to_owned()]);
    }
    let mut found = Vec::new();
    for entry in fs::read_dir(path).with_context(|| format!("list {}", path.display()))? {
        let path = entry.with_context(|| format!("list {}", path.display()))?.path();
        if path.extension().is_some_and(|extension| extension == "yaml") {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}

fn copy(from: &Path, to: &Path) -> std::io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)?.flatten() {
        let kind = entry.file_type()?;
        if kind.is_dir() {
            copy(&entry.path(), &to.join(entry.file_name()))?;
        } else if kind.is_file() {
            fs::copy(entry.path(), to.join(entry.file_name()))?;
        }
    }
    Ok(())
}
