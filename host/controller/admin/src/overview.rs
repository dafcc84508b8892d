//! The process overview: which configuration is active on which pods, recent activity, and errors by object.
//!
//! There is one overview per process. Each iteration registers itself, and an observer on its bus records events. The
//! overview is passive and keeps only scalars, short strings and the newest renders, which the stages hold anyway.
//! Documents are built on request and are bounded in size. They contain no secrets: findings and reports carry none,
//! and search results are redacted (see [`haptic_explain`]).
//!
//! ```text
//! buses ─▶ Observer ─▶ Overview ─▶ document()  the status page, /debug/status
//! iterations ─────────────┘  ├───▶ routes()    the route list, /debug/routes
//!                            └───▶ explain()   searches, /debug/explain
//! ```

mod backends;
mod checks;
mod document;
mod metrics;
mod record;
mod routes;
mod traffic;

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use haptic_explain::{CurrentFacts, Explainer, FaultsByBackend};
use haptic_kubernetes::{Leadership, States};
use haptic_model::Finding;
use haptic_pipeline::{
    clock::{Timestamp, WallClock},
    compiled::ActiveConfig,
    failed_call::CapturedCase,
};
use haptic_plugin_loader::PluginState;
use haptic_stages::{
    agent::{Connect, MAX_TRAFFIC_BACKENDS},
    bus::{EventBus, Subscription},
    events::{Event, EventKind, Render},
};
use haptic_status::{config_state::ConfigState, fleet::Fleet, manifests::ManifestFindings, plugins::PluginStatuses};
use parking_lot::{Mutex, RwLock};
use serde_json::{Value, json};
use tokio::{
    sync::watch,
    task::{JoinError, spawn_blocking},
};

use crate::{
    HealthReport,
    overview::{
        record::{ConfigRecord, Record},
        routes::RouteCache,
    },
};
pub use checks::RequestChecks;
pub use document::StatusDocument;
pub use metrics::RouteMetrics;
pub use routes::RoutePage;
pub use traffic::FleetTraffic;

/// The current state of this process. Cheap to clone.
#[derive(Clone, Default)]
pub struct Overview(Arc<Inner>);

/// Information that lasts as long as the process.
pub struct ProcessInfo {
    /// The display name: `standalone`, or this replica's Lease identity.
    pub identity: Arc<str>,
    pub clock: WallClock,
    pub manifests: watch::Receiver<ManifestFindings>,
    pub plugins: watch::Receiver<Arc<Vec<PluginState>>>,
    /// `None` in standalone mode, where the configuration's state comes from events.
    pub config_state: Option<watch::Receiver<Arc<ConfigState>>>,
}

/// Information about the active iteration.
pub struct IterationInfo {
    pub number: u64,
    pub compiled: ActiveConfig,
    pub cluster: Option<ClusterInfo>,
}

/// Information that exists only in cluster mode.
pub struct ClusterInfo {
    pub leadership: watch::Receiver<Leadership>,
    pub fleet: Fleet,
    /// The states of the resource watches.
    pub states: watch::Receiver<States>,
}

/// A task that records the events of one bus in the overview.
pub struct Observer {
    events: Subscription,
    clock: WallClock,
    overview: Overview,
}

#[derive(Default)]
struct Inner {
    process: RwLock<Option<Arc<ProcessInfo>>>,
    iteration: RwLock<Option<Arc<IterationInfo>>>,
    connect: RwLock<Option<Connect>>,
    record: Mutex<Record>,
    plugins: Mutex<PluginStatuses>,
    routes: RouteCache,
    /// The work that views of the route list have caused.
    lists_built: AtomicUsize,
    backends_read: AtomicUsize,
}

// === impl IterationInfo ===

impl IterationInfo {
    fn explain<T>(&self, render: &Render, query: impl FnOnce(Explainer<'_>) -> T) -> T {
        let compiled = self.compiled.get();
        query(Explainer {
            rendered: &render.output.rendered,
            snapshot: &render.snapshot,
            renderer: &compiled.pipeline.renderer,
            sources: &compiled.sources,
        })
    }
}

// === impl Overview ===

impl Overview {
    /// Initializes the overview. Call it before any other update.
    pub fn init(&self, info: ProcessInfo) {
        self.0.record.lock().started = Some(info.clock.timestamp());
        *self.0.process.write() = Some(Arc::new(info));
    }

    /// Makes this iteration the active one.
    pub fn set_active(&self, info: IterationInfo) {
        // Its configuration was accepted, so clear earlier errors. A later rejection is reported again.
        self.0.record.lock().config = ConfigRecord::default();
        *self.0.iteration.write() = Some(Arc::new(info));
    }

    /// Returns the last failed call of a plugin of the newest configuration as a case. Blocks.
    pub(crate) fn failed_call(&self, plugin: &str) -> Option<CapturedCase> {
        let states = Arc::clone(&self.0.process.read().as_ref()?.plugins.borrow());
        let call = states.iter().find(|state| *state.name == *plugin)?.last_failure.get()?;

        let iteration = self.0.iteration.read().clone();
        let objects = iteration.map(|iteration| iteration.compiled.get().store.lock().snapshot());
        Some(CapturedCase::masked(&call, objects.as_deref()))
    }

    /// Sets the way to reach the agents, from which the decisions of checks and the traffic are read.
    pub fn set_connect(&self, connect: Connect) {
        *self.0.connect.write() = Some(connect);
    }

    /// Clears the active iteration, unless a later one has replaced it.
    pub fn clear_active(&self, number: u64) {
        self.0.iteration.write().take_if(|info| info.number == number);
    }

    /// Records that the first configuration was rejected, which happens before the bus starts.
    pub fn record_initial_rejection(&self, findings: &[Finding]) {
        let Some(process) = self.0.process.read().clone() else {
            return;
        };
        self.0
            .record
            .lock()
            .config
            .reject(findings.into(), process.clock.timestamp());
    }

    /// Records a follower's render. It is not deployed, but it can be searched.
    pub fn record_warm_render(&self, render: Arc<Render>) {
        let mut record = self.0.record.lock();
        record.newest = None;
        record.deployed = None;
        record.warm = Some(render);
        drop(record);
        self.0.routes.release_unused();
    }

    /// Subscribes an observer to `bus`. Call it before the bus starts.
    pub fn observe(&self, bus: &EventBus, clock: WallClock) -> Observer {
        let kinds = [
            EventKind::ConfigValidated,
            EventKind::ConfigInvalid,
            EventKind::BecameLeader,
            EventKind::HAProxyPodsDiscovered,
            EventKind::TemplateRendered,
            EventKind::ReconciliationFailed,
            EventKind::RenderGateCompleted,
            EventKind::DeploymentCompleted,
            EventKind::ReconciliationCompleted,
        ];
        Observer {
            events: bus.observe("Overview", &kinds),
            clock,
            overview: self.clone(),
        }
    }

    /// Builds the current status document. `health` is the `/healthz` report.
    pub fn document(&self, health: HealthReport) -> StatusDocument {
        let process = self.0.process.read().clone();
        let iteration = self.0.iteration.read().clone();
        let mut record = self.0.record.lock().clone();
        // Deployment state from an earlier term is stale.
        if !is_leader(iteration.as_deref()) {
            record.clear_deployments();
        }
        let plugins = process.as_deref().map(|process| {
            let compiled = iteration.as_deref().map(|iteration| iteration.compiled.get());
            let states = process.plugins.borrow().clone();
            let active = compiled.as_ref().map(|compiled| &*compiled.plugins);
            self.0.plugins.lock().list(&states, active, process.clock.timestamp())
        });
        StatusDocument::new(
            health,
            process.as_deref(),
            iteration.as_deref(),
            &record,
            plugins.unwrap_or_default(),
        )
    }

    /// Reads the decisions of checks from the pods. Returns `None` if the newest render has no checks.
    pub async fn request_checks(&self) -> Option<RequestChecks> {
        let connect = self.0.connect.read().clone()?;
        let pods = self.0.record.lock().pods_with_checks()?;
        Some(RequestChecks::read(&pods, &connect).await)
    }

    /// Reads from the pods which of them respond, and which servers fail.
    pub async fn pod_health(&self) -> Arc<FleetTraffic> {
        Arc::new(self.traffic(&[]).await)
    }

    /// Returns a page of the routes that match `query`, or `None` if nothing has been rendered yet.
    pub async fn routes(
        &self,
        query: String,
        page: usize,
        health: &Arc<FleetTraffic>,
    ) -> Result<Option<RoutePage>, JoinError> {
        let overview = self.clone();
        let pods = health.clone();
        let Some(mut routes) = spawn_blocking(move || overview.find_routes(&query, page, &pods.faults)).await? else {
            return Ok(None);
        };

        // A pod that has not responded would only delay the page a second time.
        let (names, is_complete) = traffic::backend_names(routes.targets());
        if names.is_empty() || health.pods() == 0 {
            routes.set_traffic(health);
        } else {
            routes.set_traffic(&self.traffic(&names).await);
        }
        if !is_complete {
            let reason = format!("these routes have more than {MAX_TRAFFIC_BACKENDS} backends; narrow the search");
            routes.unknown.push(reason);
        }
        Ok(Some(routes))
    }

    /// Returns the work that views of the route list have caused, or `None` before the first.
    pub(crate) fn route_list_work(&self) -> Option<Value> {
        let [built, read] = [&self.0.lists_built, &self.0.backends_read].map(|count| count.load(Ordering::Relaxed));
        (built > 0).then(|| json!({ "listsBuilt": built, "backendsRead": read }))
    }

    /// Runs `query` on the deployed render, or else on the newest one. Returns `None` if nothing has been rendered yet.
    /// This can be slow for a large configuration.
    pub fn explain<T>(&self, query: impl FnOnce(Explainer<'_>) -> T) -> Option<T> {
        let iteration = self.0.iteration.read().clone()?;
        let render = self.0.record.lock().searchable_render(is_leader(Some(&iteration)))?;
        Some(iteration.explain(&render, query))
    }

    /// Returns `None` before [`Self::init`].
    pub(crate) fn now(&self) -> Option<Timestamp> {
        Some(self.0.process.read().as_ref()?.clock.timestamp())
    }

    /// Returns what the pods report about objects. Only the leader knows that.
    pub(crate) fn pod_findings(&self) -> Vec<haptic_model::Finding> {
        let iteration = self.0.iteration.read().clone();
        if !is_leader(iteration.as_deref()) {
            return Vec::new();
        }
        self.0.record.lock().failed_checks()
    }

    fn find_routes(&self, query: &str, page: usize, faults: &FaultsByBackend) -> Option<RoutePage> {
        let process = self.0.process.read().clone()?;
        let iteration = self.0.iteration.read().clone()?;
        let is_leader = is_leader(Some(&iteration));
        let (render, is_running) = self.0.record.lock().listed_render(is_leader)?;
        let pod_findings = self.pod_findings();
        let list = self.0.routes.get(&render, || {
            self.0.lists_built.fetch_add(1, Ordering::Relaxed);
        });
        let facts = CurrentFacts {
            plan: &render.output.rendered.plan,
            now: process.clock.timestamp(),
            faults,
            pod_findings: &pod_findings,
        };
        let mut routes = iteration.explain(&render, |explainer| {
            RoutePage::new(&list, explainer, (query, page), facts)
        });
        routes.deployed = is_running;
        Some(routes)
    }

    async fn traffic(&self, names: &[String]) -> FleetTraffic {
        let iteration = self.0.iteration.read().clone();
        if !is_leader(iteration.as_deref()) {
            return FleetTraffic::unknown("this replica is a follower; open the page of the leader".to_owned());
        }
        let connect = self.0.connect.read().clone();
        let pods = self.0.record.lock().discovered_pods();
        let Some(connect) = connect.filter(|_| !pods.is_empty()) else {
            return FleetTraffic::unknown("no pod has been discovered".to_owned());
        };
        self.0.backends_read.fetch_add(names.len(), Ordering::Relaxed);
        let mut traffic = FleetTraffic::read(&pods, &connect, names).await;

        // A rejected pod may still serve an older configuration.
        let cluster = iteration.as_ref().and_then(|iteration| iteration.cluster.as_ref());
        if let Some(pod) = cluster.and_then(|cluster| cluster.fleet.rejected().borrow().first().cloned()) {
            let reason = format!("pod {} receives no configuration; see the section Pods", pod.name);
            traffic.unknown.push(reason);
        }
        traffic
    }

    fn record_event(&self, event: Event, clock: &WallClock) {
        self.0.record.lock().apply(event, clock.timestamp());
        self.0.routes.release_unused();
    }
}

impl fmt::Debug for Overview {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Overview")
    }
}

// === impl Observer ===

impl Observer {
    /// Runs until the bus is closed.
    pub async fn run(mut self) {
        while let Some(event) = self.events.next().await {
            self.overview.record_event(event, &self.clock);
        }
    }
}

/// Returns whether this process deploys to the pods.
fn is_leader(iteration: Option<&IterationInfo>) -> bool {
    match iteration.and_then(|iteration| iteration.cluster.as_ref()) {
        Some(cluster) => matches!(*cluster.leadership.borrow(), Leadership::Leader { .. }),
        None => true,
    }
}

#[cfg(test)]
mod tests;
