//! The test fixture: a configuration in its own namespace, the stages on a bus, and simulated pod reports.

use std::{future::Future, sync::Arc, time::Duration};

use anyhow::{Context as _, Result};
use haptic_config::{ConfigObjects, Pacing};
use haptic_kubernetes::{Api, Backoff, Jitter, Limits};
use haptic_model::{MinorVersion, Mode, SourceLocation, traits::Now};
use haptic_pipeline::{
    clock::WallClock,
    compiled::{ActiveConfig, CompiledConfig},
    execute::Pipeline,
    quarantine::Exclusions,
};
use haptic_plugin_host::PluginSet;
use haptic_plugin_loader::PluginState;
use haptic_render::{Memo, Renderer};
use haptic_stages::{
    bus::EventBus,
    events::{Cause, Correlation, Event, Render, Trigger},
    pod::{Endpoint, Pod, PodOutcome, PodReport},
};
use haptic_status::{
    applier::{ClusterStatusApplier, Reporter, WriteSettings},
    config_state::{ActiveGeneration, ConfigOwner, ConfigState},
    fleet::RejectedPod,
    manifests::ManifestFindings,
    own_writes::OwnWrites,
    publisher::{ConfigPublisher, PublisherSettings},
};
use haptic_store::{RawObject, Store};
use http::Method;
use serde_json::{Value, json};
use tokio::{
    sync::{OnceCell, watch},
    task::JoinHandle,
    time::Instant,
};

use crate::cluster::{Cluster, TestEnv};

/// A timeout that no step should reach.
const TIMEOUT: Duration = Duration::from_mins(1);

/// The name of the controllers' Lease.
pub(crate) const LEASE: &str = "leader";

/// A template that gives every Ingress its own backend and a map entry.
pub(crate) const CONFIG: &str = r#"global
  log stdout format raw local0
defaults
  mode http
  timeout connect 1s
  timeout client 1s
  timeout server 1s
{{ render_each("ingress", resources.ingresses.list()) }}
"#;

pub(crate) const INGRESS: &str = r#"{%- set host = item.spec.rules[0].host %}
{% call backend("b_" ~ item.metadata.name) %}
  {{ server("web", "10.0.0.1", 80) }}
{% endcall %}
{{ map_entry("hosts.map", key=[host], value="b_" ~ item.metadata.name) }}
"#;

pub(crate) struct Fixture {
    pub(crate) room: TestEnv,
    pub(crate) owner: ConfigOwner,
    pub(crate) compiled: ActiveConfig,
    pub(crate) config_state: watch::Sender<Arc<ConfigState>>,
    pub(crate) rejected: watch::Sender<Arc<[RejectedPod]>>,
    pub(crate) own_writes: OwnWrites,
    pub(crate) api: Api,
    pub(crate) clock: WallClock,
    pub(crate) settings: PublisherSettings,
}

/// A leader's term: its stages and its scope of the bus.
pub(crate) struct Term {
    pub(crate) bus: Arc<EventBus>,
    stages: Vec<JoinHandle<()>>,
}

// === impl Fixture ===

impl Fixture {
    pub(crate) async fn new(controller: Value) -> Result<Self> {
        Self::with(controller, CONFIG, INGRESS).await
    }

    pub(crate) async fn with(controller: Value, config: &str, ingress: &str) -> Result<Self> {
        static INSTALLED: OnceCell<()> = OnceCell::const_new();
        let env = TestEnv::new().await?;
        INSTALLED.get_or_try_init(|| install(&env)).await?;
        Self::make(env, controller, config, ingress).await
    }

    /// Creates a fixture in a dedicated cluster, which the test may stop.
    pub(crate) async fn in_own_cluster(cluster: &Cluster) -> Result<Self> {
        let env = TestEnv::in_cluster(cluster).await?;
        install(&env).await?;
        Self::make(env, json!({}), CONFIG, INGRESS).await
    }

    async fn make(env: TestEnv, controller: Value, config: &str, ingress: &str) -> Result<Self> {
        let object = configuration(config, ingress, &controller);
        let path = env.path("apis/haptic.rs/v1alpha1", "haproxytemplateconfigs");
        let created = env.send(Method::POST, &path, &object).await?;
        let compiled = compiled(&created)?;
        let uid = created["metadata"]["uid"]
            .as_str()
            .context("the object has a UID")?
            .into();
        let owner = ConfigOwner {
            namespace: env.namespace.as_str().into(),
            name: "shop".into(),
            uid,
        };
        let config_state = ConfigState {
            owner: Some(owner.clone()),
            active: Some(ActiveGeneration {
                generation: 1,
                ..ActiveGeneration::default()
            }),
            rejected: None,
            ..ConfigState::default()
        };
        let mut settings = PublisherSettings::new(&compiled.reporting, Jitter::random());
        settings.min_interval = Duration::from_millis(20);
        settings.backoff = fast_backoff();
        Ok(Self {
            api: Api::new(env.client.clone(), Limits::default()),
            room: env,
            owner,
            compiled: ActiveConfig::new(Arc::new(compiled)),
            config_state: watch::Sender::new(Arc::new(config_state)),
            rejected: watch::Sender::new([].into()),
            own_writes: OwnWrites::default(),
            clock: WallClock::system(),
            settings,
        })
    }

    /// Returns the same fixture with a different active configuration.
    pub(crate) fn reconfigured(self, controller: Value) -> Result<Self> {
        let compiled = compiled(&configuration(CONFIG, INGRESS, &controller))?;
        Ok(Self {
            compiled: ActiveConfig::new(Arc::new(compiled)),
            ..self
        })
    }

    /// Deletes the configuration, and returns a fixture with a new one of the same name.
    pub(crate) async fn reinstalled(self, controller: Value) -> Result<Self> {
        let configs = self.room.path("apis/haptic.rs/v1alpha1", "haproxytemplateconfigs");
        self.room.delete(&format!("{configs}/shop")).await?;
        Self::make(self.room, controller, CONFIG, INGRESS).await
    }

    /// Starts a term with both stages and discovers pods with these names.
    pub(crate) fn lead(&self, pods: &[&str]) -> Term {
        self.lead_with(pods, Self::write_settings())
    }

    /// Like [`Self::lead`], but with a grace period that no rollout exceeds.
    pub(crate) fn lead_with_grace(&self, pods: &[&str]) -> Term {
        self.lead_with(
            pods,
            WriteSettings {
                grace: TIMEOUT,
                ..Self::write_settings()
            },
        )
    }

    fn lead_with(&self, pods: &[&str], write_settings: WriteSettings) -> Term {
        let bus = EventBus::new();
        let scope = bus.scope();
        let publisher = ConfigPublisher::new(
            &scope,
            &self.api,
            self.config_state.subscribe(),
            self.rejected.subscribe(),
            self.clock.clone(),
            self.settings.clone(),
        );
        let applier = ClusterStatusApplier::new(
            &scope,
            &self.api,
            self.compiled.clone(),
            self.config_state.subscribe(),
            watch::Sender::new(ManifestFindings::default()).subscribe(),
            watch::Sender::new(Arc::new(Vec::<PluginState>::new())).subscribe(),
            self.rejected.subscribe(),
            self.own_writes.clone(),
            self.clock.clone(),
            Reporter::new("haptic-0"),
            LEASE,
            write_settings,
        );
        bus.start();
        let stages = vec![tokio::spawn(publisher.run()), tokio::spawn(applier.run())];
        let term = Term { bus: scope, stages };
        term.found(pods);
        term
    }

    pub(crate) fn write_settings() -> WriteSettings {
        let mut settings = WriteSettings::new(Jitter::random());
        settings.min_interval = Duration::from_millis(20);
        settings.grace = Duration::ZERO;
        settings.backoff = fast_backoff();
        settings
    }

    /// Renders these objects with the real pipeline.
    pub(crate) fn render(&self, seq: u64, objects: &[Value]) -> Arc<Render> {
        render(&self.compiled.get(), seq, objects)
    }

    /// Renders these objects with a different Ingress snippet.
    pub(crate) fn render_with(ingress: &str, seq: u64, objects: &[Value]) -> Result<Arc<Render>> {
        let compiled = compiled(&configuration(CONFIG, ingress, &json!({})))?;
        Ok(render(&compiled, seq, objects))
    }

    /// Creates an Ingress and returns it as stored by the API server.
    pub(crate) async fn ingress(&self, name: &str, host: &str) -> Result<Value> {
        let service = json!({ "service": { "name": "web", "port": { "number": 80 } } });
        let object = json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
            "metadata": { "name": name },
            "spec": { "rules": [{ "host": host, "http": { "paths": [
                { "path": "/", "pathType": "Prefix", "backend": service },
            ] } }] },
        });
        let path = self.room.path("apis/networking.k8s.io/v1", "ingresses");
        self.room.send(Method::POST, &path, &object).await
    }

    pub(crate) async fn object(&self, group: &str, resources: &str, name: &str) -> Result<Value> {
        let path = format!("{}/{name}", self.room.path(group, resources));
        self.room.send(Method::GET, &path, &Value::Null).await
    }

    pub(crate) async fn list(&self, group: &str, resources: &str) -> Result<Vec<Value>> {
        let list = self
            .room
            .send(Method::GET, &self.room.path(group, resources), &Value::Null)
            .await?;
        Ok(list["items"].as_array().cloned().unwrap_or_default())
    }

    pub(crate) async fn published(&self, resources: &str) -> Result<Vec<Value>> {
        self.list("apis/haptic.rs/v1alpha1", resources).await
    }

    pub(crate) async fn config(&self) -> Result<Value> {
        self.object("apis/haptic.rs/v1alpha1", "haproxytemplateconfigs", "shop")
            .await
    }

    /// Waits until a condition of the configuration object has this status and reason.
    pub(crate) async fn condition(&self, kind: &str, status: &str, reason: &str) -> Result<Value> {
        eventually(&format!("{kind} is {status} with reason {reason}"), || async {
            let config = self.config().await?;
            let conditions = config["status"]["conditions"].as_array().cloned().unwrap_or_default();
            let found = conditions.into_iter().find(|condition| condition["type"] == kind);
            Ok(found.filter(|found| found["status"] == status && found["reason"] == reason))
        })
        .await
    }
}

// === impl Term ===

impl Term {
    pub(crate) fn found(&self, pods: &[&str]) {
        let pods = pods.iter().map(|name| Pod {
            uid: "".into(),
            name: (*name).into(),
            endpoint: Endpoint::Unix(format!("/{name}").into()),
            haproxy: Some(MinorVersion::new(3, 2)),
        });
        self.bus.publish(Event::HAProxyPodsDiscovered {
            correlation: Correlation(0),
            pods: pods.collect(),
        });
    }

    pub(crate) fn rendered(&self, render: &Arc<Render>) {
        self.bus.publish(Event::TemplateRendered {
            correlation: render.correlation,
            render: render.clone(),
        });
    }

    /// Publishes these pods' reports about the render.
    pub(crate) fn report_outcome(&self, render: &Arc<Render>, pods: &[&str], outcome: PodOutcome) {
        let reports = pods.iter().map(|pod| report(render, pod, outcome)).collect();
        let correlation = render.correlation;
        let render = render.clone();
        self.bus.publish(Event::DeploymentCompleted {
            correlation,
            render,
            reports,
        });
    }

    /// Publishes the render and a successful report from every pod.
    pub(crate) fn deploy(&self, render: &Arc<Render>, pods: &[&str]) {
        self.rendered(render);
        self.report_outcome(render, pods, PodOutcome::Serving);
    }

    pub(crate) fn resync(&self) {
        self.bus.publish(Event::DriftPreventionTriggered {
            correlation: Correlation(0),
        });
    }

    /// Ends the term and waits for its stages.
    pub(crate) async fn end(self) -> Result<()> {
        self.bus.close();
        for stage in self.stages {
            tokio::time::timeout(TIMEOUT, stage)
                .await
                .context("a stage did not stop with its term")??;
        }
        Ok(())
    }
}

/// Polls until `poll` returns a value. On timeout, the error names `what`.
pub(crate) async fn eventually<T, F: Future<Output = Result<Option<T>>>>(
    description: &str,
    mut poll: impl FnMut() -> F,
) -> Result<T> {
    let found = async {
        loop {
            match poll().await {
                Ok(Some(found)) => return found,
                Ok(None) | Err(_) => tokio::task::yield_now().await,
            }
        }
    };
    match tokio::time::timeout(TIMEOUT, found).await {
        Ok(found) => Ok(found),
        Err(_) => {
            poll().await?;
            anyhow::bail!("timed out waiting until {description}")
        }
    }
}

pub(crate) fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

fn report(render: &Arc<Render>, pod: &str, outcome: PodOutcome) -> PodReport {
    let applied = (outcome != PodOutcome::Failed).then(|| render.plan());
    PodReport {
        pod: pod.into(),
        plan: render.plan(),
        outcome,
        verdict: None,
        mode: applied.map(|_| Mode::Runtime),
        applied_plan: applied,
        running_plan: applied.filter(|_| outcome == PodOutcome::Serving),
        haproxy: Some("3.2.26".to_owned()),
        reasons: Vec::new(),
        ops_run: 1,
        error: applied.is_none().then(|| "the agent does not respond".to_owned()),
        unbound: Vec::new(),
        failed_checks: Vec::new(),
        diff: Duration::ZERO,
        apply: Duration::ZERO,
        timing: None,
    }
}

fn render(compiled: &CompiledConfig, seq: u64, objects: &[Value]) -> Arc<Render> {
    render_resource(compiled, "ingresses", seq, objects)
}

/// Replaces the objects of one watched resource and renders.
pub(crate) fn render_resource(compiled: &CompiledConfig, resource: &str, seq: u64, objects: &[Value]) -> Arc<Render> {
    let snapshot = {
        let mut store = compiled.store.lock();
        let objects: Vec<_> = objects.iter().map(|object| Arc::new(raw(object))).collect();
        store.replace_all(resource, &objects).unwrap();
        store.snapshot()
    };
    let output = compiled
        .pipeline
        .execute(
            &snapshot,
            MinorVersion::new(3, 2),
            Exclusions::default(),
            &mut compiled.memo.lock(),
            Now(0),
        )
        .unwrap();
    let trigger = Trigger::new(Cause::Synchronized, Instant::now());
    Arc::new(Render {
        seq,
        correlation: Correlation(seq),
        trigger,
        output,
        started: Instant::now(),
        snapshot,
        deferred: Vec::new(),
        pacing: Pacing::default(),
    })
}

fn configuration(config: &str, ingress: &str, controller: &Value) -> Value {
    json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyTemplateConfig",
        "metadata": { "name": "shop" },
        "spec": {
            "watchedResources": { "ingresses": { "apiVersion": "networking.k8s.io/v1", "resources": "ingresses" } },
            "haproxyConfig": { "template": config },
            "templateSnippets": { "ingress": { "template": ingress } },
            "maps": { "hosts.map": { "template": "" } },
            "controller": controller,
        },
    })
}

fn raw(object: &Value) -> RawObject {
    let namespace = object
        .pointer("/metadata/namespace")
        .and_then(Value::as_str)
        .unwrap_or_default();
    let source = SourceLocation {
        file: "the cluster".into(),
        line: 0,
        column: 0,
    };
    RawObject::new(object, namespace, source).unwrap()
}

pub(crate) fn compiled(object: &Value) -> Result<CompiledConfig> {
    let candidate = ConfigObjects::select([Arc::new(raw(object))]).candidate();
    let candidate = candidate.map_err(|findings| anyhow::anyhow!("{findings:?}"))?;
    let plugins = Arc::new(PluginSet::new(Vec::new())?);
    let renderer = Renderer::compile(candidate.templates.clone(), plugins.clone())
        .map_err(|findings| anyhow::anyhow!("{findings:?}"))?;
    let resources = candidate
        .resources()
        .map_err(|findings| anyhow::anyhow!("{findings:?}"))?;
    Ok(CompiledConfig {
        name: candidate.name.clone(),
        pipeline: Pipeline::new(Arc::new(renderer), plugins.clone(), candidate.settings.check_budget),
        plugins,
        memo: Memo::default().into(),
        store: Store::new(resources).into(),
        http_sources: candidate.http_sources,
        first_fetches: haptic_http_sources::FirstFetches::default(),
        settings: candidate.settings,
        reporting: candidate.reporting,
        sources: candidate.sources,
        template_warnings: Vec::new(),
    })
}

fn fast_backoff() -> Backoff {
    let first = Duration::from_millis(20);
    let longest = Duration::from_millis(200);
    Backoff {
        initial: first,
        max: longest,
        max_unreachable: longest,
    }
}

/// Installs haptic's CRDs.
async fn install(env: &TestEnv) -> Result<()> {
    let definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    let mut names = Vec::new();
    for crd in haptic_api::crds() {
        let mut object = serde_json::to_value(&crd)?;
        object["apiVersion"] = json!("apiextensions.k8s.io/v1");
        object["kind"] = json!("CustomResourceDefinition");
        env.apply(&format!("{definitions}/{}?fieldManager=test", name(&object)), &object)
            .await?;
        names.push(crd.spec.names.plural);
    }
    for plural in names {
        let path = env.path("apis/haptic.rs/v1alpha1", &plural);
        eventually(&format!("{plural} are served"), || async {
            Ok(env.send(Method::GET, &path, &Value::Null).await.ok())
        })
        .await?;
    }
    Ok(())
}
