//! Deploys the complete example shop: two controllers, two HAProxy pods, backends and certificates.

use std::{fs, process::Command};

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::{
    Certificate, HttpResponse, Target, binary,
    cluster::{
        Credentials, DEPLOYMENT, LeaseHistory, PodState, TEMPLATE_CONFIG, TestEnv, Tunnel, condition, condition_summary,
    },
    eventually, get, ingress, tls,
};

pub const HAPTIC: &str = "app.kubernetes.io/name=haptic";
pub const HAPROXY: &str = "app.kubernetes.io/name=haproxy";
pub const LEASE_NAME: &str = "haptic-leader";
pub const HTTP: u16 = 8080;
pub const HTTPS: u16 = 8443;
pub const AGENT: u16 = 5555;
/// The controller's probe port.
pub const PROBES: u16 = 8080;
/// The controller's debug port, on its loopback interface.
pub const DEBUG: u16 = 8081;

/// Each host, with the name prefix of its backend pods.
pub const HOSTS: [(&str, &str); 2] = [("shop.localhost", "web-"), ("api.shop.localhost", "api-")];

/// The Lease duration and the renewal interval, in seconds.
pub const LEASE_DURATION: u64 = 6;
pub const RETRY_PERIOD: u64 = 1;

/// The example's manifests that contain haptic's custom resources.
const CONFIGURATION: [&str; 3] = ["common/libraries", "common/plugins.yaml", "cluster/config.yaml"];

pub struct Stack {
    pub env: TestEnv,
    pub credentials: Credentials,
    /// The certificate for `shop.localhost`.
    pub certificate: Certificate,
    /// The example's unmodified custom resources.
    configuration: Vec<Value>,
}

/// A test's modification of the example. It is called for each object before the object is applied.
pub type Change<'a> = &'a dyn Fn(&mut Value);

// === impl Stack ===

impl Stack {
    /// Applies the example and waits until it is ready.
    pub async fn start(name: &str, change: Change<'_>) -> Result<Self> {
        let stack = Self::apply(name, change).await?;
        stack.ready().await?;
        Ok(stack)
    }

    /// Applies the example, with the controllers last.
    pub async fn apply(name: &str, change: Change<'_>) -> Result<Self> {
        let stack = Self::prepare(name).await?;
        stack.finish(change).await?;
        Ok(stack)
    }

    /// Creates only the namespaces and credentials, so that a test can apply its own objects before [`Self::finish`].
    pub async fn prepare(name: &str) -> Result<Self> {
        Self::prepare_in(TestEnv::open(name).await?).await
    }

    /// Like [`Self::apply`], but in a new cluster: see [`TestEnv::open_isolated`].
    pub async fn apply_isolated(name: &str, change: Change<'_>) -> Result<Self> {
        let stack = Self::prepare_in(TestEnv::open_isolated(name).await?).await?;
        stack.finish(change).await?;
        Ok(stack)
    }

    /// Like [`Self::prepare`], in namespaces that the caller has opened.
    pub async fn prepare_in(env: TestEnv) -> Result<Self> {
        env.apply(&env.example("cluster/namespaces.yaml")?).await?;
        let credentials = env.issue_credentials().await?;
        let certificate = Certificate::issue(HOSTS[0].0)?;
        let mut configuration = Vec::new();
        for part in CONFIGURATION {
            // Permissions are generated from the unmodified example. A test that needs more must grant them itself.
            configuration.extend(env.example(part)?);
        }
        Ok(Self {
            env,
            credentials,
            certificate,
            configuration,
        })
    }

    /// Applies the rest of the example after [`Self::prepare`], with the controllers last.
    pub async fn finish(&self, change: Change<'_>) -> Result<()> {
        let env = &self.env;
        let changed = |mut objects: Vec<Value>| {
            for object in &mut objects {
                if object["kind"] == "HAProxyTemplateConfig" {
                    object["spec"]["controller"]["leaderElection"] = json!({
                        "leaseDuration": format!("{LEASE_DURATION}s"),
                        "renewDeadline": "4s",
                        "retryPeriod": format!("{RETRY_PERIOD}s"),
                    });
                }
                change(object);
            }
            objects
        };
        env.apply_text(&self.certificate.manifest("shop-tls")).await?;
        for (name, host) in [("api-tls", HOSTS[1].0), ("default-tls", "default.shop.localhost")] {
            env.apply_text(&Certificate::issue(host)?.manifest(name)).await?;
        }
        env.apply(&without_unused_libraries(changed(self.configuration.clone())))
            .await?;
        permit(env, &self.configuration).await?;
        for part in [
            "common/services.yaml",
            "common/ingresses.yaml",
            "cluster/backends.yaml",
            "cluster/haproxy.yaml",
            "cluster/controller.yaml",
        ] {
            env.apply(&changed(env.example(part)?))
                .await
                .with_context(|| format!("apply {part}"))?;
        }
        Ok(())
    }

    /// Waits until all controllers and HAProxy pods are ready.
    pub async fn ready(&self) -> Result<()> {
        for (name, labels) in [("haptic", HAPTIC), ("haproxy", HAPROXY)] {
            let deployment = self.env.objects.get(DEPLOYMENT, self.env.system(), name).await?;
            self.env
                .ready_pods(labels, usize::deserialize(&deployment["spec"]["replicas"])?)
                .await?;
        }
        Ok(())
    }

    pub fn targets() -> [Target; 2] {
        HOSTS.map(|(host, served_by)| Target {
            host: host.to_owned(),
            served_by: served_by.to_owned(),
        })
    }

    /// Opens a tunnel to `port` of each ready HAProxy pod, sorted by pod name.
    pub async fn tunnels(&self, port: u16) -> Result<Vec<(PodState, Tunnel)>> {
        let mut tunnels = Vec::new();
        for pod in self
            .env
            .pods(HAPROXY)
            .await?
            .into_iter()
            .filter(|pod| pod.ready && !pod.terminating)
        {
            let tunnel = self.env.tunnel(&pod, port).await?;
            tunnels.push((pod, tunnel));
        }
        Ok(tunnels)
    }

    /// Checks that every HAProxy pod serves both hosts.
    pub async fn check_routes(&self) -> Result<()> {
        for (pod, tunnel) in self.tunnels(HTTP).await? {
            for (host, served_by) in HOSTS {
                let response = get(tunnel.address(), host, "/").await?;
                let correct = response.pod().is_some_and(|name| name.starts_with(served_by));
                assert!(correct, "{host} through {}: {response:?}", pod.name);
            }
        }
        Ok(())
    }

    /// Creates an Ingress from `host` to the Service `web`, and waits until every HAProxy pod serves it.
    pub async fn add_route(&self, name: &str, host: &str) -> Result<()> {
        self.env.apply_text(&ingress(name, host, "/", &[], "web")).await?;
        for (pod, tunnel) in self.tunnels(HTTP).await? {
            let description = format!("{host} through {}", pod.name);
            eventually(&description, async || {
                get(tunnel.address(), host, "/").await.ok()?.pod()
            })
            .await;
        }
        Ok(())
    }

    /// Applies a merge patch to the configuration and returns its new generation.
    pub async fn configure(&self, patch: &Value) -> Result<i64> {
        let changed = self
            .env
            .objects
            .merge(TEMPLATE_CONFIG, self.env.system(), "shop", patch)
            .await?;
        changed["metadata"]["generation"]
            .as_i64()
            .context("the configuration has no generation")
    }

    /// Grants the controllers the additional permissions that these objects need, as a user would before applying them.
    pub async fn permit(&self, more: &[Value]) -> Result<()> {
        let all: Vec<Value> = self.configuration.iter().chain(more).cloned().collect();
        permit(&self.env, &all).await
    }

    /// Grants the permissions that `haptic rbac` prints for the changed configuration.
    pub async fn permit_changed(&self, change: Change<'_>) -> Result<()> {
        let mut configuration = self.configuration.clone();
        configuration.iter_mut().for_each(change);
        permit(&self.env, &configuration).await
    }

    /// Grants the permissions that `haptic rbac` prints with these additional options.
    pub async fn permit_for(&self, options: &[String]) -> Result<()> {
        allow(&self.env, &self.configuration, options).await
    }

    /// Waits until this generation of the configuration is accepted or rejected, and returns the status, reason and
    /// message of `Accepted`.
    pub async fn wait_for_verdict(&self, generation: i64) -> Result<String> {
        let description = format!("generation {generation} of the configuration to be accepted or rejected");
        let verdict = |config: &Value| {
            let accepted = condition(config, "Accepted")?;
            let observed = accepted["observedGeneration"].as_i64()?;
            (observed == generation && accepted["status"] != "Unknown").then(|| condition_summary(config, "Accepted"))
        };
        self.env
            .objects
            .until((TEMPLATE_CONFIG, self.env.system(), "shop"), &description, verdict)
            .await
    }

    /// Waits until this generation of the configuration is accepted and runs in every HAProxy pod.
    pub async fn wait_until_deployed(&self, generation: i64) -> Result<()> {
        let verdict = self.wait_for_verdict(generation).await?;
        ensure!(
            verdict.starts_with("True "),
            "generation {generation} was rejected: {verdict}"
        );
        let is_deployed = |config: &Value| {
            let deployed = condition(config, "Deployed")?;
            (deployed["observedGeneration"] == generation && deployed["status"] == "True").then_some(())
        };
        let description = format!("generation {generation} of the configuration to be deployed");
        self.env
            .objects
            .until((TEMPLATE_CONFIG, self.env.system(), "shop"), &description, is_deployed)
            .await
    }

    /// Checks that every HAProxy pod serves the first host.
    pub async fn check_web(&self) -> Result<()> {
        for (pod, tunnel) in self.tunnels(HTTP).await? {
            let response = get(tunnel.address(), HOSTS[0].0, "/").await?;
            assert!(
                response.pod().is_some_and(|name| name.starts_with(HOSTS[0].1)),
                "through {}: {response:?}",
                pod.name
            );
        }
        Ok(())
    }

    /// Requests a probe endpoint of a controller.
    pub async fn probe(&self, pod: &PodState, path: &str) -> Result<HttpResponse> {
        let tunnel = self.env.tunnel(pod, PROBES).await?;
        get(tunnel.address(), "probe", path).await
    }

    /// Returns the state of a pod's agent, without the plan document.
    pub async fn agent_state(&self, pod: &PodState) -> Result<Value> {
        let agent = self.env.tunnel(pod, AGENT).await?;
        let state = tls::get_as(agent.address(), &self.credentials.controller, "/v1/state?plan=0").await?;
        serde_json::from_str(&state.body).context("parse the agent's state")
    }

    /// Waits until a condition of the configuration contains all the given strings.
    pub async fn wait_for_condition(&self, kind: &str, needles: &[&str]) -> Result<()> {
        let has_all = |config: &Value| {
            needles
                .iter()
                .all(|word| condition_summary(config, kind).contains(word))
                .then_some(())
        };
        let description = format!("{kind} to contain {needles:?}");
        self.env
            .objects
            .until((TEMPLATE_CONFIG, self.env.system(), "shop"), &description, has_all)
            .await
    }

    /// Waits until every HAProxy pod responds with this header.
    pub async fn wait_for_header(&self, name: &str, value: &str) -> Result<()> {
        for (pod, tunnel) in self.tunnels(HTTP).await? {
            let description = format!("{name}: {value} through {}", pod.name);
            eventually(&description, async || {
                let response = get(tunnel.address(), HOSTS[0].0, "/").await.ok()?;
                (header(&response, name)? == value).then_some(())
            })
            .await;
        }
        Ok(())
    }

    /// Returns the log of the current leader.
    pub async fn leader_log(&self, lease: &LeaseHistory) -> Result<String> {
        let holder = lease.until("a leader", |state| state.holder.clone()).await?;
        Ok(self.env.log(&holder, "haptic"))
    }
}

/// Scales the controllers to one, for a test in which a follower plays no part. Use it in a [`Change`].
pub fn one_controller(object: &mut Value) {
    if object["kind"] == "Deployment" && object["metadata"]["name"] == "haptic" {
        object["spec"]["replicas"] = 1.into();
    }
}

/// Removes the libraries that the configuration does not refer to. Storing and watching them is a test's largest cost.
fn without_unused_libraries(mut objects: Vec<Value>) -> Vec<Value> {
    let references = objects
        .iter()
        .filter_map(|object| object["spec"]["libraryRefs"].as_array())
        .flatten();
    let used: Vec<Value> = references.map(|reference| reference["name"].clone()).collect();
    objects.retain(|object| object["kind"] != "HAProxyTemplateLibrary" || used.contains(&object["metadata"]["name"]));
    objects
}

/// Applies the output of `haptic rbac` for these objects.
async fn permit(env: &TestEnv, configuration: &[Value]) -> Result<()> {
    allow(env, configuration, &[]).await
}

async fn allow(env: &TestEnv, configuration: &[Value], options: &[String]) -> Result<()> {
    let directory = tempfile::tempdir().context("create a temporary directory")?;
    for (number, object) in configuration.iter().enumerate() {
        // JSON is valid YAML.
        fs::write(directory.path().join(format!("{number}.yaml")), object.to_string()).context("write a manifest")?;
    }
    let mut command = Command::new(binary());
    command
        .args(["rbac", "--namespace", env.system(), "--config-dir"])
        .arg(directory.path())
        .args(options);
    let output = command.output().context("run haptic rbac")?;
    ensure!(
        output.status.success(),
        "haptic rbac: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    for document in serde_norway::Deserializer::from_slice(&output.stdout) {
        let object = Value::deserialize(document).context("parse the output of haptic rbac")?;
        if !object.is_null() {
            env.objects.apply(&object).await?;
        }
    }
    Ok(())
}

/// Returns a headless Service, an EndpointSlice and an Ingress, all called `name`, that route `host` to `address`.
pub fn route(name: &str, host: &str, namespace: &str, class: &str, address: &str) -> [Value; 3] {
    [
        json!({
            "apiVersion": "v1", "kind": "Service", "metadata": { "name": name, "namespace": namespace },
            "spec": { "clusterIP": "None", "ports": [{ "name": "http", "port": 80 }] },
        }),
        json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
            // Labelled as by the EndpointSlice controller, so that kube-proxy ignores the slice.
            "metadata": { "name": name, "namespace": namespace, "labels": {
                "kubernetes.io/service-name": name, "service.kubernetes.io/headless": "",
            } },
            "ports": [{ "name": "http", "port": 9001, "protocol": "TCP" }],
            "endpoints": [{ "addresses": [address], "conditions": { "ready": true } }],
        }),
        json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
            "metadata": { "name": name, "namespace": namespace },
            "spec": { "ingressClassName": class, "rules": [{ "host": host, "http": { "paths": [{
                "path": "/", "pathType": "Prefix",
                "backend": { "service": { "name": name, "port": { "number": 80 } } },
            }] } }] },
        }),
    ]
}

/// Returns a response header, if the response came from a shop pod.
pub fn header(response: &HttpResponse, name: &str) -> Option<String> {
    response.pod().and_then(|_| response.header(name).map(str::to_owned))
}
