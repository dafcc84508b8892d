//! Installs both charts in the test cluster, with the example shop as the workload.

use std::{collections::BTreeSet, fs, time::Duration};

use anyhow::{Context as _, Result};
use haptic_e2e::{
    Certificate, Target,
    cluster::{POD, PodState, TEMPLATE_CONFIG, TestEnv, Tunnel, condition, condition_summary, stack::HOSTS},
    get, within,
};
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use tokio::{sync::OnceCell, task::block_in_place};

use crate::helm::{Helm, chart, install_crds};

/// The timeout for `helm --wait`, generous enough for a busy machine.
const HELM_TIMEOUT: &str = "300s";
pub(crate) const CONTROLLERS: &str = "app.kubernetes.io/component=controller";
pub(crate) const HAPROXIES: &str = "app.kubernetes.io/component=haproxy";
pub(crate) const HTTP: u16 = 8080;

/// A release of the `haptic` chart.
pub(crate) struct Release {
    pub env: TestEnv,
    pub helm: Helm,
    /// The values shared by all revisions.
    values: Value,
}

// === impl Release ===

impl Release {
    /// Deploys the shop without its IngressClass, which the chart creates, and prepares the values for the test's
    /// namespaces.
    pub(crate) async fn prepare(helm: Helm, name: &str) -> Result<Self> {
        Self::with_shop(shared_env(name).await?, helm).await
    }

    /// Like [`Self::prepare`], with the given environment and CRD chart.
    pub(crate) async fn prepare_in(env: TestEnv, helm: Helm, crd_chart: &str) -> Result<Self> {
        let helm = helm.with_cluster(env.cluster().kubeconfig());
        install_crds(&helm, &env, crd_chart).await?;
        Self::with_shop(env, helm).await
    }

    async fn with_shop(env: TestEnv, helm: Helm) -> Result<Self> {
        let helm = helm.with_cluster(env.cluster().kubeconfig());
        let restricted = json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": {
            "name": env.system(), "labels": { "pod-security.kubernetes.io/enforce": "restricted" } } });
        env.objects.apply(&restricted).await?;
        for (name, host) in [
            ("shop-tls", HOSTS[0].0),
            ("api-tls", HOSTS[1].0),
            ("default-tls", "default.localhost"),
        ] {
            env.apply_text(&Certificate::issue(host)?.manifest(name)).await?;
        }
        for part in ["common/services.yaml", "cluster/backends.yaml", "common/ingresses.yaml"] {
            let objects = env.example(part)?;
            let objects: Vec<_> = objects
                .into_iter()
                .filter(|object| object["kind"] != "IngressClass")
                .collect();
            env.apply(&objects).await?;
        }
        // Wait for the backends, so that the cluster is stable before the release is installed.
        let backends = |pods: &[&Value]| {
            let ready = |pod: &&&Value| condition(pod, "Ready").is_some_and(|ready| ready["status"] == "True");
            (pods.iter().filter(ready).count() == 4).then_some(())
        };
        env.objects
            .until_all((POD, env.shop(), ""), "four ready backends", backends)
            .await?;
        let values = json!({
            "haproxy": {
                "image": { "tag": "3.4" }, "service": { "type": "ClusterIP" }, "preStopSeconds": 3, "drainSeconds": 10,
            },
            "ingressClass": { "name": env.ingress_class(), "controller": format!("haptic.rs/{}", env.system()) },
        });
        Ok(Self { env, helm, values })
    }

    /// Adds values for all revisions.
    pub(crate) fn set(&mut self, overrides: &Value) {
        merge(&mut self.values, overrides);
    }

    /// Installs or upgrades the release and waits until it is ready.
    pub(crate) fn deploy(&self, chart: &str, overrides: &Value) -> Result<()> {
        self.upgrade(chart, overrides, &["--wait", "--timeout", HELM_TIMEOUT])
    }

    /// Installs or upgrades the release without waiting.
    pub(crate) fn apply(&self, chart: &str, overrides: &Value) -> Result<()> {
        self.upgrade(chart, overrides, &[])
    }

    fn upgrade(&self, chart: &str, overrides: &Value, flags: &[&str]) -> Result<()> {
        let file = self.values_file(overrides)?;
        let path = file.path().to_str().context("the path is not UTF-8")?;
        self.helm(&[&["upgrade", "--install", "haptic", chart, "--values", path], flags].concat())
            .map(|_| ())
    }

    /// Writes the release's values with `overrides` to a file.
    pub(crate) fn values_file(&self, overrides: &Value) -> Result<NamedTempFile> {
        let mut values = self.values.clone();
        merge(&mut values, overrides);
        let file = NamedTempFile::new().context("create a temporary file")?;
        fs::write(file.path(), values.to_string()).context("write values")?;
        Ok(file)
    }

    /// Runs Helm in the release's namespace and returns its stdout.
    pub(crate) fn helm(&self, arguments: &[&str]) -> Result<String> {
        let namespace = ["--namespace", self.env.system()];
        block_in_place(|| self.helm.run(&[arguments, &namespace[..]].concat()))
    }

    pub(crate) async fn all_ready(&self) -> Result<()> {
        self.env.ready_pods(CONTROLLERS, 2).await?;
        self.env.ready_pods(HAPROXIES, 2).await.map(|_| ())
    }

    /// Waits until a condition of the configuration contains all the given strings.
    pub(crate) async fn wait_for_condition(&self, kind: &str, needles: &[&str]) -> Result<()> {
        let has_all = |config: &Value| {
            needles
                .iter()
                .all(|needle| condition_summary(config, kind).contains(needle))
                .then_some(())
        };
        let config = (TEMPLATE_CONFIG, self.env.system(), "haptic");
        self.env
            .objects
            .until(config, &format!("{kind} to contain {needles:?}"), has_all)
            .await
    }

    /// Waits until the newest configuration is accepted and runs in every pod.
    pub(crate) async fn wait_until_deployed(&self) -> Result<()> {
        let deployed = |config: &Value| {
            let accepted = condition(config, "Accepted")?;
            let current = accepted["observedGeneration"] == config["metadata"]["generation"];
            (current && accepted["status"] == "True" && condition(config, "Deployed")?["status"] == "True")
                .then_some(())
        };
        let config = (TEMPLATE_CONFIG, self.env.system(), "haptic");
        self.env
            .objects
            .until(config, "the configuration to be accepted and deployed", deployed)
            .await
    }

    /// Forwards a local port to `port` of each HAProxy pod.
    pub(crate) async fn port_forwards(&self, port: u16) -> Result<Vec<(PodState, Tunnel)>> {
        let mut port_forwards = Vec::new();
        for pod in self.env.ready_pods(HAPROXIES, 2).await? {
            let forward = self.env.tunnel(&pod, port).await?;
            port_forwards.push((pod, forward));
        }
        Ok(port_forwards)
    }

    /// Waits until both hosts respond through every HAProxy pod. The backends may have only just become ready.
    pub(crate) async fn check_routes(&self) -> Result<()> {
        for (pod, forward) in self.port_forwards(HTTP).await? {
            for (host, served_by) in HOSTS {
                let description = format!("{host} through {}", pod.name);
                within(Duration::from_mins(2), &description, async || {
                    let response = get(forward.address(), host, "/").await.ok()?;
                    response.pod().filter(|name| name.starts_with(served_by))
                })
                .await;
            }
        }
        Ok(())
    }

    /// Waits until every HAProxy pod responds on `port` with this header value, or without the header for `None`.
    pub(crate) async fn wait_for_header(&self, port: u16, name: &str, value: Option<&str>) -> Result<()> {
        for (pod, forward) in self.port_forwards(port).await? {
            let description = format!("{name}: {value:?} through {}", pod.name);
            within(Duration::from_mins(2), &description, async || {
                let response = get(forward.address(), HOSTS[0].0, "/").await.ok()?;
                (response.pod().is_some() && response.header(name) == value).then_some(())
            })
            .await;
        }
        Ok(())
    }

    pub(crate) fn targets() -> [Target; 2] {
        HOSTS.map(|(host, served_by)| Target {
            host: host.to_owned(),
            served_by: served_by.to_owned(),
        })
    }
}

/// Opens namespaces in the shared cluster, in which the CRD chart is installed once.
pub(crate) async fn shared_env(name: &str) -> Result<TestEnv> {
    static INSTALLED: OnceCell<()> = OnceCell::const_new();
    let env = TestEnv::open_bare(name).await?;
    let helm = Helm::three()?.with_cluster(env.cluster().kubeconfig());
    INSTALLED
        .get_or_try_init(async || install_crds(&helm, &env, &chart("haptic-crds")).await)
        .await?;
    Ok(env)
}

/// Lists the kind, namespace and name of every object in the cluster, except for Events and pod metrics, which expire.
pub(crate) async fn inventory(env: &TestEnv) -> Result<BTreeSet<String>> {
    let listed = ["api-resources", "--verbs=list,delete", "--output=name"];
    let kinds = env.cluster().kubectl(&listed).await?;
    let is_persistent = |kind: &&str| !kind.starts_with("events") && !kind.starts_with("pods.metrics");
    let kinds = kinds.lines().filter(is_persistent).collect::<Vec<_>>().join(",");
    let each = "{range .items[*]}{.kind} {.metadata.namespace} {.metadata.name}{\"\\n\"}{end}";
    let template = format!("jsonpath={each}");
    let found = env
        .cluster()
        .kubectl(&["get", &kinds, "--all-namespaces", "--output", &template])
        .await?;
    Ok(found.lines().map(str::to_owned).collect())
}

/// Merges values the way Helm does.
fn merge(values: &mut Value, overrides: &Value) {
    match (values, overrides) {
        (Value::Object(values), Value::Object(overrides)) => {
            for (name, value) in overrides {
                merge(values.entry(name.clone()).or_insert(Value::Null), value);
            }
        }
        (values, overrides) => *values = overrides.clone(),
    }
}
