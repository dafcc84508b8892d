//! Debug variables of the active iteration. They hold names, numbers and states, but never the contents of objects,
//! files or Secrets.

use std::{collections::BTreeMap, fmt, sync::Arc};

use haptic_kubernetes::Leadership;
use haptic_pipeline::compiled::ActiveConfig;
use haptic_stages::{bus::EventBus, events::EventKind, pod::Pod, telemetry::commentator::History};
use haptic_status::fleet::{Fleet, RejectedPod};
use parking_lot::RwLock;
use serde_json::{Map, Value, json};
use tokio::sync::watch;

use crate::overview::Overview;

/// The debug variables, which each iteration registers in Stage 8, and the data for the status page. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct DebugState {
    registered: Arc<RwLock<Option<Registered>>>,
    overview: Overview,
}

/// The debug variables of one iteration, evaluated on request.
#[derive(Default)]
pub struct Variables(BTreeMap<&'static str, Read>);

type Read = Box<dyn Fn() -> Value + Send + Sync>;

#[derive(Debug)]
struct Registered {
    iteration: u64,
    variables: Arc<Variables>,
}

// === impl DebugState ===

impl DebugState {
    /// Replaces the variables with those of `iteration`.
    pub fn register(&self, iteration: u64, variables: Variables) {
        *self.registered.write() = Some(Registered {
            iteration,
            variables: Arc::new(variables),
        });
    }

    /// Removes the variables of `iteration`, unless a later iteration has already replaced them.
    pub fn withdraw(&self, iteration: u64) {
        self.registered
            .write()
            .take_if(|registered| registered.iteration == iteration);
        self.overview.clear_active(iteration);
    }

    pub fn overview(&self) -> &Overview {
        &self.overview
    }

    pub(crate) fn values(&self) -> Map<String, Value> {
        let registered = self
            .registered
            .read()
            .as_ref()
            .map(|registered| (registered.iteration, registered.variables.clone()));
        let mut values = Map::new();
        values.extend(
            self.overview
                .route_list_work()
                .map(|work| ("routeList".to_owned(), work)),
        );
        // Evaluate without the lock, because a variable may take its own lock.
        if let Some((iteration, variables)) = registered {
            values.extend(variables.0.iter().map(|(name, read)| ((*name).to_owned(), read())));
            values.insert("iteration".to_owned(), json!(iteration));
        }
        values
    }
}

// === impl Variables ===

impl Variables {
    /// Adds a variable. Any local client can read its value, so keep it small and free of secrets.
    #[must_use]
    pub fn with(mut self, name: &'static str, read: impl Fn() -> Value + Send + Sync + 'static) -> Self {
        self.0.insert(name, Box::new(read));
        self
    }

    /// Adds `leadership`: the current leader and its epoch.
    #[must_use]
    pub fn leadership(self, leadership: watch::Receiver<Leadership>) -> Self {
        self.with("leadership", move || leadership_json(&leadership.borrow()))
    }

    /// Adds `pods`, `rejectedPods` and `seenEpoch`.
    #[must_use]
    pub fn fleet(self, fleet: &Fleet) -> Self {
        let pods = fleet.pods();
        let rejected = fleet.rejected();
        let epoch = fleet.seen_epoch();
        let rejected_json = |pod: &RejectedPod| json!({ "name": *pod.name, "reason": *pod.reason });
        self.with("pods", move || pods.borrow().iter().map(pod).collect())
            .with("rejectedPods", move || {
                rejected.borrow().iter().map(rejected_json).collect()
            })
            .with("seenEpoch", move || json!(*epoch.borrow()))
    }

    /// Adds `mailboxes`: the number of queued events per subscriber.
    #[must_use]
    pub fn mailboxes(self, bus: Arc<EventBus>) -> Self {
        self.with("mailboxes", move || json!(bus.depths()))
    }

    /// Adds `resources`: the number of objects per watched resource.
    #[must_use]
    pub fn resources(self, compiled: ActiveConfig) -> Self {
        self.with("resources", move || {
            let snapshot = compiled.get().store.lock().snapshot();
            snapshot
                .resources()
                .map(|name| (name.to_string(), json!(snapshot.count(name))))
                .collect()
        })
    }

    /// Adds `lastReconciliation` and `lastFailure` from the history.
    #[must_use]
    pub fn reconciliations(self, history: History) -> Self {
        let newest = |history: &History, kind: EventKind| {
            json!(history.entries().into_iter().rfind(|entry| entry.event == kind.name()))
        };
        let other = history.clone();
        self.with("lastReconciliation", move || {
            newest(&history, EventKind::ReconciliationCompleted)
        })
        .with("lastFailure", move || newest(&other, EventKind::ReconciliationFailed))
    }
}

impl fmt::Debug for Variables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

fn leadership_json(leadership: &Leadership) -> Value {
    match leadership {
        Leadership::Follower { holder } => json!({ "leads": false, "holder": holder.as_deref() }),
        Leadership::Leader { epoch } => json!({ "leads": true, "epoch": epoch }),
    }
}

fn pod(pod: &Pod) -> Value {
    let haproxy = pod.haproxy.map(|version| version.to_string());
    json!({ "name": *pod.name, "uid": *pod.uid, "agent": pod.endpoint.to_string(), "haproxy": haproxy })
}
