//! The events that the stages exchange.
//!
//! Events are cheap to clone: large payloads are behind an `Arc` that all subscribers share. Two events with the same
//! kind and key coalesce in a mailbox, and [`Event::absorb`] defines what the newer one inherits.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
    time::Duration,
};

use haptic_admission::scope;
use haptic_config::Pacing;
use haptic_model::{Finding, MinorVersion, Mode, ObjectRef, PlanId, Reason};
use haptic_pipeline::{
    execute::{Output, PipelineError},
    load_gate::{ConfigValidationRequest, ConfigValidator},
};
use haptic_store::Snapshot;
use serde::Serialize;
use tokio::time::Instant;

use crate::pod::{Pod, PodReport};

/// Maximum number of objects that a cause lists. The rest are only counted.
const MAX_LISTED_OBJECTS: usize = 4;
/// Maximum number of causes that a trigger lists.
const MAX_LISTED_CAUSES: usize = 16;

/// The result of a successful pipeline run, ready to deploy.
#[derive(Clone, Debug)]
pub struct Render {
    /// Increases with every run in a term. It is the `render_seq` of the fencing token.
    pub seq: u64,
    pub correlation: Correlation,
    pub trigger: Trigger,
    pub output: Output,
    /// When the run started.
    pub started: Instant,
    /// The store snapshot that was rendered.
    pub snapshot: Arc<Snapshot>,
    /// The namespaces whose latest changes it lacks, because they have exceeded their budget.
    pub deferred: Vec<Arc<str>>,
    pub pacing: Pacing,
}

/// An ID shared by all events from one cause to the completion of its reconciliation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize)]
#[serde(transparent)]
pub struct Correlation(pub u64);

/// Defines [`Event`] and [`EventKind`] from one list. Every event also gets a `correlation` field.
macro_rules! events {
    ($($(#[$doc:meta])* $kind:ident { $($(#[$field_doc:meta])* $field:ident: $type:ty),* $(,)? },)*) => {
        #[derive(Clone, Debug)]
        pub enum Event {
            $($(#[$doc])* $kind { correlation: Correlation, $($(#[$field_doc])* $field: $type),* },)*
        }

        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize)]
        pub enum EventKind {
            $($kind,)*
        }

        impl Event {
            pub fn kind(&self) -> EventKind {
                match self {
                    $(Self::$kind { .. } => EventKind::$kind,)*
                }
            }

            pub fn correlation(&self) -> Correlation {
                match self {
                    $(Self::$kind { correlation, .. })|* => *correlation,
                }
            }
        }

        impl EventKind {
            pub const ALL: [Self; [$(EventKind::$kind),*].len()] = [$(Self::$kind),*];

            /// Returns the name used in logs, metrics and the event history. It ends in `Event`, except for requests
            /// and responses.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$kind if self.is_scatter_gather() => stringify!($kind),)*
                    $(Self::$kind => concat!(stringify!($kind), "Event"),)*
                }
            }
        }
    };
}

events! {
    /// A configuration candidate was read and decoded.
    ConfigParsed { name: Arc<str> },
    /// A candidate for the config validators. Each sends one [`Event::ConfigValidationResponse`].
    ConfigValidationRequest { request: Arc<ConfigValidationRequest> },
    /// One validator's result for the request with the same correlation. It has no findings if the candidate passed.
    ConfigValidationResponse { validator: ConfigValidator, findings: Arc<[Finding]> },
    /// A candidate passed the load gate and is the active configuration.
    ConfigValidated { name: Arc<str>, warnings: Arc<[Finding]> },
    /// A candidate was rejected. The active configuration is unchanged.
    ConfigInvalid { name: Arc<str>, findings: Arc<[Finding]> },
    ResourceIndexUpdated { change: ResourceChange },
    /// The content or the error of a URL that templates read has changed, or an unread URL was dropped.
    HTTPResourceUpdated {},
    /// Every watched resource has completed its initial list.
    IndexSynchronized {},
    BecameLeader { epoch: u64 },
    /// The periodic drift comparison is due. Baselines are read from the agents again.
    DriftPreventionTriggered {},
    ReconciliationTriggered { trigger: Trigger },
    ReconciliationStarted {},
    TemplateRendered { render: Arc<Render> },
    ReconciliationFailed { error: Arc<PipelineError>, trigger: Trigger },
    ReconciliationCompleted {
        duration: Duration,
        render: Arc<Render>,
        /// The causes of the render, and of the earlier ones that it has superseded.
        trigger: Trigger,
        reports: Arc<[PodReport]>,
    },
    HAProxyPodsDiscovered { pods: Arc<[Pod]> },
    DeploymentScheduled { render: Arc<Render>, pods: Arc<[Pod]> },
    DeploymentStarted { plan: PlanId, pods: usize },
    InstanceDeploymentFailed { report: Arc<PodReport> },
    DeploymentCompleted { render: Arc<Render>, reports: Arc<[PodReport]> },
    RenderGateCompleted {
        outcome: Arc<GateOutcome>,
        /// The render that was checked. It is separate from the outcome, which is retained much longer.
        render: Arc<Render>,
    },
}

/// The changes to the index of one watched resource since its last event.
#[derive(Clone, Debug)]
pub struct ResourceChange {
    pub resource: Arc<str>,
    /// Whether the change is part of the initial list. It then triggers nothing, because [`Event::IndexSynchronized`]
    /// follows.
    pub initial_sync: bool,
    /// At most `MAX_LISTED_OBJECTS`, oldest first.
    pub objects: Vec<ChangedObject>,
    pub total: usize,
    /// When the first of the coalesced changes reached the index.
    pub since: Instant,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangedObject {
    pub object: ObjectRef,
    pub change: Change,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    Added,
    Changed,
    Removed,
}

/// The causes of a reconciliation.
#[derive(Clone, Debug)]
pub struct Trigger {
    pub causes: Vec<Cause>,
    /// The number of causes that are not listed.
    pub unlisted: usize,
    /// When the first cause occurred.
    pub since: Instant,
}

#[derive(Clone, Debug)]
pub enum Cause {
    Resource(ResourceChange),
    HttpContent,
    Synchronized,
    Leadership {
        epoch: u64,
    },
    Drift,
    /// A retry of units whose ports were in use.
    BindRetry,
    /// The end of an exception, or of the reservation of a host.
    Expiry,
    /// The lowest HAProxy version of the fleet has changed to this one.
    HaproxyVersion(MinorVersion),
    Config {
        name: Arc<str>,
    },
    /// HAProxy rejected the output of these units, so the next render excludes them.
    Quarantined {
        units: usize,
    },
    /// Changes that the render lacks, because their namespace has exceeded its budget.
    Deferred {
        namespace: Arc<str>,
    },
    /// The background render of those changes has completed.
    Prepared {
        namespace: Arc<str>,
    },
}

/// The result of `haproxy -c` for one render.
#[derive(Clone, Debug)]
pub struct GateOutcome {
    pub seq: u64,
    pub plan: PlanId,
    pub verdict: GateVerdict,
    /// The minor versions that accepted the render. A pod promotes a plan only if its own version is among them.
    pub passed_by: BTreeSet<MinorVersion>,
    /// The HAProxy builds that ran, such as `3.2.26`.
    pub checked_by: Vec<String>,
    pub duration: Duration,
    /// The number of units quarantined because of this verdict.
    pub quarantined: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GateVerdict {
    /// Every HAProxy minor version in the fleet accepted the render.
    Passed,
    /// At least one version rejected the render.
    Rejected { findings: Vec<Finding> },
    /// No checker was available, so nothing is promoted.
    Unknown { reason: Reason },
    /// A configuration check produced no verdict. Held renders stay held, and the check is retried.
    Unfinished { reason: Reason },
}

// === impl Event ===

impl Event {
    /// Returns the coalescing key. Keys come from small sets only (watched resources, pods, verdicts, candidates under
    /// validation), which bounds the size of a mailbox.
    pub fn key(&self) -> Arc<str> {
        match self {
            Self::ConfigParsed { name, .. } | Self::ConfigValidated { name, .. } | Self::ConfigInvalid { name, .. } => {
                name.clone()
            }
            Self::ConfigValidationRequest { correlation, .. } => correlation.to_string().into(),
            Self::ConfigValidationResponse {
                correlation, validator, ..
            } => format!("{correlation} {}", validator.name()).into(),
            Self::ResourceIndexUpdated { change, .. } => change.resource.clone(),
            Self::InstanceDeploymentFailed { report, .. } => report.pod.clone(),
            // A pass must never hide an earlier rejection, so each kind of verdict has its own key.
            Self::RenderGateCompleted { outcome, .. } => outcome.verdict.label().into(),
            _ => "".into(),
        }
    }

    /// Merges in `older`, which this event replaces in a mailbox. Keeps its causes, what it has changed on
    /// a pod, and its reports about other pods, each of which names its own plan.
    pub fn absorb(&mut self, older: Self) {
        match (self, older) {
            (Self::ResourceIndexUpdated { change, .. }, Self::ResourceIndexUpdated { change: older, .. }) => {
                change.absorb(older);
            }
            (Self::ReconciliationTriggered { trigger, .. }, Self::ReconciliationTriggered { trigger: older, .. }) => {
                trigger.absorb(older);
            }
            // Older reports remain valid for pods that the newer event does not cover.
            (Self::DeploymentCompleted { reports, .. }, Self::DeploymentCompleted { reports: older, .. }) => {
                let not_superseded = |report: &&PodReport| reports.iter().all(|newer| newer.pod != report.pod);
                let mut all: Vec<_> = older.iter().filter(not_superseded).cloned().collect();
                for mut report in reports.iter().cloned() {
                    if let Some(earlier) = older.iter().find(|earlier| earlier.pod == report.pod) {
                        report.absorb(earlier);
                    }
                    all.push(report);
                }
                *reports = all.into();
            }
            _ => {}
        }
    }
}

// === impl EventKind ===

impl EventKind {
    /// Returns whether this is a request or a response. The bus never buffers those: the first configuration is
    /// validated before the bus starts.
    pub fn is_scatter_gather(self) -> bool {
        matches!(self, Self::ConfigValidationRequest | Self::ConfigValidationResponse)
    }
}

// === impl ResourceChange ===

impl ResourceChange {
    pub fn one(resource: Arc<str>, object: ChangedObject, since: Instant) -> Self {
        Self {
            resource,
            initial_sync: false,
            objects: vec![object],
            total: 1,
            since,
        }
    }

    /// Returns the difference of a resource between two snapshots, if there is one.
    fn between(resource: &Arc<str>, earlier: &Snapshot, now: &Snapshot, since: Instant) -> Option<Self> {
        let mut changes = BTreeMap::new();
        for object in earlier.changed_objects(now, resource) {
            changes.insert(object.reference().clone(), Change::Removed);
        }
        for object in now.changed_objects(earlier, resource) {
            let change = changes.entry(object.reference().clone());
            change
                .and_modify(|change| *change = Change::Changed)
                .or_insert(Change::Added);
        }
        if changes.is_empty() {
            return None;
        }

        let total = changes.len();
        let listed = changes.into_iter().take(MAX_LISTED_OBJECTS);
        Some(Self {
            resource: resource.clone(),
            initial_sync: false,
            objects: listed
                .map(|(object, change)| ChangedObject { object, change })
                .collect(),
            total,
            since,
        })
    }

    pub fn absorb(&mut self, mut older: Self) {
        self.initial_sync &= older.initial_sync;
        self.total += older.total;
        self.since = self.since.min(older.since);
        older
            .objects
            .retain(|old| !self.objects.iter().any(|new| new.object == old.object));
        older.objects.append(&mut self.objects);
        let surplus = older.objects.len().saturating_sub(MAX_LISTED_OBJECTS);
        older.objects.drain(..surplus);
        self.objects = older.objects;
    }
}

// === impl Trigger ===

impl Trigger {
    pub fn new(cause: Cause, since: Instant) -> Self {
        Self {
            causes: vec![cause],
            unlisted: 0,
            since,
        }
    }

    /// Replaces the listed objects of deferred namespaces, so that no log reports them as deployed.
    pub fn replace_deferred(&mut self, is_deferred: impl Fn(&str) -> bool) {
        let mut namespaces = BTreeSet::new();
        self.causes.retain_mut(|cause| {
            let Cause::Resource(change) = cause else { return true };
            for changed in change
                .objects
                .extract_if(.., |changed| is_deferred(&changed.object.namespace))
            {
                namespaces.insert(changed.object.namespace);
                change.total = change.total.saturating_sub(1);
            }
            !change.objects.is_empty() || namespaces.is_empty()
        });
        self.causes
            .extend(namespaces.into_iter().map(|namespace| Cause::Deferred { namespace }));
    }

    /// Replaces the listed objects with those that differ between two renders. The store is ahead of its events, so a
    /// render can have changes whose trigger arrives later. That trigger is then left without a cause.
    pub fn replace_objects(&mut self, earlier: &Snapshot, now: &Snapshot) {
        self.causes.retain(|cause| !matches!(cause, Cause::Resource(_)));

        let changes = now.changes_since(earlier);
        let by_resource = changes
            .by_resource()
            .filter_map(|(resource, _)| ResourceChange::between(resource, earlier, now, self.since));
        let causes: Vec<_> = by_resource.map(Cause::Resource).collect();
        self.causes.splice(..0, causes);
    }

    /// Returns whether the reconciliation has only repeated an earlier one, and so has changed no pod.
    pub fn is_repetition(&self, reports: &[PodReport]) -> bool {
        self.causes.is_empty() && reports.iter().all(|report| report.mode == Some(Mode::Noop))
    }

    pub(crate) fn absorb(&mut self, older: Self) {
        self.since = self.since.min(older.since);
        self.unlisted += older.unlisted;
        let newer = std::mem::replace(&mut self.causes, older.causes);
        for cause in newer {
            match cause {
                Cause::Resource(mut change) => {
                    let same = self
                        .causes
                        .iter()
                        .position(|known| matches!(known, Cause::Resource(known) if known.resource == change.resource));
                    if let Some(Cause::Resource(known)) = same.map(|index| self.causes.remove(index)) {
                        change.absorb(known);
                    }
                    self.causes.push(Cause::Resource(change));
                }
                other => self.causes.push(other),
            }
        }
        let surplus = self.causes.len().saturating_sub(MAX_LISTED_CAUSES);
        self.causes.drain(..surplus);
        self.unlisted += surplus;
    }
}

impl fmt::Display for Trigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.causes.is_empty() {
            return f.write_str("no new change");
        }
        for (index, cause) in self.causes.iter().enumerate() {
            if index > 0 {
                f.write_str(", ")?;
            }
            write!(f, "{cause}")?;
        }
        if self.unlisted > 0 {
            write!(f, " and {} more", self.unlisted)?;
        }
        Ok(())
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Resource(change) => write!(f, "{change}"),
            Self::HttpContent => f.write_str("fetched content changed"),
            Self::Synchronized => f.write_str("initial sync completed"),
            Self::Leadership { epoch } => write!(f, "became leader with epoch {epoch}"),
            Self::BindRetry => f.write_str("retry of busy ports"),
            Self::Drift => f.write_str("drift prevention"),
            Self::Expiry => f.write_str("end of an exception or a reservation"),
            Self::HaproxyVersion(version) => write!(f, "the oldest HAProxy is now {version}"),
            Self::Config { name } => write!(f, "configuration {name}"),
            Self::Deferred { namespace } => write!(f, "deferral of namespace {namespace}"),
            Self::Prepared { namespace } => write!(f, "deferred changes of namespace {namespace}"),
            Self::Quarantined { units: 1 } => f.write_str("1 object quarantined"),
            Self::Quarantined { units } => write!(f, "{units} objects quarantined"),
        }
    }
}

impl fmt::Display for ResourceChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some((last, others)) = self.objects.split_last() else {
            return write!(f, "{} {}", self.total, self.resource);
        };
        if self.total == 1 || others.is_empty() {
            return write!(f, "{} {}", last.object, last.change);
        }
        write!(
            f,
            "{} {} and {} more of {}",
            last.object,
            last.change,
            self.total - 1,
            self.resource
        )
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Added => "added",
            Self::Changed => "changed",
            Self::Removed => "removed",
        })
    }
}

impl fmt::Display for Correlation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "r{}", self.0)
    }
}

// === impl GateVerdict ===

impl GateVerdict {
    pub fn label(&self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Rejected { .. } => "refused",
            Self::Unknown { .. } => "unknown",
            Self::Unfinished { .. } => "unfinished",
        }
    }
}

// === impl Render ===

impl Render {
    pub fn plan(&self) -> PlanId {
        self.output.rendered.plan.id
    }

    /// Describes the changes that the render lacks, if there are any.
    pub fn describe_deferred(&self) -> Option<String> {
        let namespaces = (!self.deferred.is_empty()).then(|| self.deferred.join(", "))?;
        Some(format!(
            "the changes of these namespaces exceed their render budget or refer to one that does, and are not deployed yet: {namespaces}"
        ))
    }

    /// Returns whether the render gate pauses between full checks of an output of this size.
    pub fn is_large(&self) -> bool {
        scope::exceeds(&self.output.rendered, scope::FULL_CHECK_LIMIT)
    }
}
