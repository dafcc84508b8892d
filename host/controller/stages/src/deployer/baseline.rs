//! The state of one pod between applies, which is the baseline for its next diff.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use haptic_agent_api::{API_VERSION, AgentState, ApplyResult, FailedCheck, Serving, WorkerIdentity};
use haptic_haproxy::plan::{Baseline, Inventory};
use haptic_model::{Digest, FilePath, FileSet, MinorVersion, Mode, Op, PLAN_SCHEMA_VERSION, Plan, PlanId};
use imbl::ordmap::DiffItem;

use crate::engine;

/// The version recorded while HAProxy does not respond to its agent.
pub(super) const UNKNOWN_VERSION: MinorVersion = MinorVersion::new(0, 0);

/// The state of a pod, read from its agent and then updated with every acknowledged apply.
#[derive(Clone, Debug)]
pub(super) struct PodBaseline {
    /// The plan that the worker runs. `None` means unknown, which forces a reload.
    pub(super) running: Option<Arc<Plan>>,
    /// The plan on disk. It differs from `running` while a reload is pending.
    pub(super) applied: Option<PlanId>,
    pub(super) applied_document: Option<Arc<Plan>>,
    /// The highest epoch that has written to the pod. The agent rejects lower ones.
    pub(super) epoch: u64,
    pub(super) worker: Option<WorkerIdentity>,
    pub(super) haproxy: MinorVersion,
    pub(super) haproxy_version: Option<String>,
    pub(super) files: BTreeMap<FilePath, Digest>,
    /// The plan of the last manifest that the agent acknowledged. If it is set, `files` are exactly its files.
    acknowledged: Option<Arc<Plan>>,
    api_version: u32,
    /// Why the pod cannot load the request engine.
    engine_failure: Option<String>,
    inventory: Inventory,
    pending_deletes: BTreeSet<String>,
    pub(super) failed_checks: Vec<FailedCheck>,
    pub(super) reload_pending: bool,
    /// The plan that the agent falls back to if HAProxy rejects the applied one.
    pub(super) last_known_good: Option<PlanId>,
}

// === impl PodBaseline ===

impl PodBaseline {
    /// Builds a baseline from an agent's state. Plans found in `cached_plans` need not be fetched from the agent.
    pub(super) fn from_state(state: AgentState, cached_plans: &[Arc<Plan>]) -> Self {
        let document = |id: Option<PlanId>| -> Option<Arc<Plan>> {
            let id = id?;
            cached_plans.iter().find(|plan| plan.id == id).cloned()
        };
        let engine_failure = engine::failure(&state);
        // A document with a different API or schema version is not a usable baseline, so the pod gets the full set and
        // a reload.
        let stored = state
            .plan
            .and_then(|plan| serde_json::from_value::<Plan>(plan).ok())
            .filter(|plan| plan.schema_version == PLAN_SCHEMA_VERSION && Some(plan.id) == state.applied_plan)
            .map(Arc::new);
        let applied_document = stored.or_else(|| document(state.applied_plan));
        // There is no baseline either if the files on disk belong to no plan, regardless of what the worker runs.
        let running = if state.api_version != API_VERSION || state.applied_plan.is_none() {
            None
        } else if state.running_plan == state.applied_plan {
            applied_document.clone()
        } else {
            document(state.running_plan)
        };
        let haproxy = state.haproxy.as_ref();
        Self {
            running,
            applied: state.applied_plan,
            applied_document,
            epoch: state.token.leader_epoch,
            worker: haproxy.map(|haproxy| haproxy.worker),
            haproxy: haproxy.map_or(UNKNOWN_VERSION, |haproxy| haproxy.minor),
            haproxy_version: haproxy.map(|haproxy| haproxy.version.clone()),
            files: state.files,
            acknowledged: None,
            api_version: state.api_version,
            engine_failure,
            inventory: inventory(&state.inventory),
            pending_deletes: state.pending_deletes.into_iter().collect(),
            failed_checks: state.failed_checks,
            reload_pending: state.reload_pending,
            last_known_good: state.lkg_plan,
        }
    }

    /// Keeps the base for deltas from an earlier baseline, if the pod still has the same files.
    pub(super) fn inherit(&mut self, earlier: Self) {
        if self.applied == earlier.applied && self.files == earlier.files {
            self.acknowledged = earlier.acknowledged;
        }
    }

    /// Returns the plan that the next manifest may be a delta from.
    pub(super) fn delta_base(&self) -> Option<&Arc<Plan>> {
        self.acknowledged
            .as_ref()
            .filter(|plan| self.api_version == API_VERSION && Some(plan.id) == self.applied)
    }

    /// Returns why the pod must not get `files`.
    pub(super) fn rejection(&self, files: &FileSet) -> Option<String> {
        engine::rejection(files, self.engine_failure.as_deref())
    }

    /// Adopts a plan with the same files as the running one. Its entries may differ in whether they are guards.
    pub(super) fn refresh(&mut self, plan: &Arc<Plan>) {
        self.running = Some(plan.clone());
        self.applied_document = Some(plan.clone());
    }

    /// Updates the pending deletions from a summary. Returns `false` if only the full state shows what has changed.
    pub(super) fn update_deletions(&mut self, actual: &Serving) -> bool {
        if !self.matches(actual) {
            return false;
        }
        if actual.pending_deletes == Some(0) {
            self.pending_deletes.clear();
        }
        // The agent's deletions are a subset of these, so equal numbers mean equal names.
        actual.pending_deletes == Some(self.pending_deletes.len())
    }

    /// Returns whether the pod still matches this baseline. After a crash, HAProxy has a new worker.
    pub(super) fn matches(&self, actual: &Serving) -> bool {
        self.applied == actual.applied_plan
            && self.worker == actual.worker
            && self.reload_pending == actual.reload_pending
            && (actual.reload_pending || actual.running_plan == actual.applied_plan)
    }

    pub(super) fn for_diff(&self) -> Baseline<'_> {
        Baseline {
            plan: self.running.as_deref(),
            haproxy: self.haproxy,
            inventory: &self.inventory,
            pending_deletes: &self.pending_deletes,
            reload_pending: self.reload_pending,
            pending: self.applied_document.as_deref(),
        }
    }

    /// Updates the baseline after a successful apply. `ops` are the operations that [`is_tracked`] selects.
    pub(super) fn acknowledge(&mut self, plan: &Arc<Plan>, result: &ApplyResult, ops: &[Op]) {
        self.applied = result.applied_plan;
        self.failed_checks.clone_from(&result.failed_checks);
        self.applied_document = Some(plan.clone());
        self.reload_pending = result.mode == Mode::Scheduled;
        // While a reload is pending, the worker keeps running the previous plan.
        if !self.reload_pending {
            self.running = Some(plan.clone());
        }
        if result.worker.is_some() {
            self.worker = result.worker;
        }
        self.last_known_good = result.lkg_plan.or(self.last_known_good);
        if let Some(loaded) = &result.inventory {
            self.inventory = inventory(loaded);
        } else if result.mode == Mode::Runtime {
            for op in ops {
                if let Op::CertNew { certificate } = op {
                    self.inventory.certificates.insert(certificate.clone());
                } else if let Op::CertDel { certificate } = op {
                    self.inventory.certificates.remove(certificate);
                }
            }
        }
        match result.mode {
            // A new worker has no pending deletions and has loaded exactly this file set.
            Mode::Reload => {
                self.pending_deletes.clear();
                self.last_known_good = Some(plan.id);
            }
            Mode::Noop => {}
            _ => self.pending_deletes.extend(ops.iter().filter_map(deleted_name)),
        }
        let Some(before) = self.acknowledged.replace(plan.clone()) else {
            self.files = plan
                .files
                .iter()
                .map(|(path, file)| (path.clone(), file.digest))
                .collect();
            return;
        };
        for difference in before.files.diff(&plan.files) {
            match difference {
                DiffItem::Add(path, file) | DiffItem::Update { new: (path, file), .. } => {
                    self.files.insert(path.clone(), file.digest);
                }
                DiffItem::Remove(path, _) => {
                    self.files.remove(path);
                }
            }
        }
    }

    /// Returns whether the agent has work pending: a scheduled reload, or deletions whose server or backend names are
    /// still in use.
    pub(super) fn has_pending_work(&self) -> bool {
        self.reload_pending || !self.pending_deletes.is_empty()
    }

    pub(super) fn plans(&self) -> impl Iterator<Item = &Arc<Plan>> {
        self.running.iter().chain(&self.applied_document)
    }
}

/// Returns whether an operation changes the pending deletions or the inventory.
pub(super) fn is_tracked(op: &Op) -> bool {
    matches!(
        op,
        Op::ServerDel { .. } | Op::BackendDel { .. } | Op::CertNew { .. } | Op::CertDel { .. }
    )
}

/// Returns the name that an operation deletes, which stays in use until the deletion finishes.
fn deleted_name(op: &Op) -> Option<String> {
    match op {
        Op::ServerDel { backend, server, .. } => Some(format!("{backend}/{server}")),
        Op::BackendDel { name, .. } => Some(name.to_string()),
        _ => None,
    }
}

fn inventory(loaded: &haptic_agent_api::Inventory) -> Inventory {
    Inventory {
        maps: loaded.maps.iter().cloned().collect(),
        patterns: loaded.patterns.iter().cloned().collect(),
        certificates: loaded.certificates.iter().cloned().collect(),
        ca_files: loaded.ca_files.iter().cloned().collect(),
        crl_files: loaded.crl_files.iter().cloned().collect(),
        crt_lists: loaded.crt_lists.iter().cloned().collect(),
    }
}
