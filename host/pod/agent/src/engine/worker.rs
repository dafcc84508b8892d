//! Tracks the state of the running worker. Any state that cannot be determined causes a reload.

use std::time::Duration;

use haptic_agent_api::{Inventory, LiveBackend, LiveServer, WorkerAudit, WorkerIdentity};
use haptic_haproxy::{
    inspect::{Backend, InspectError},
    process::{Exit, ProcessIdentity, Running},
    runtime::LoadedFiles,
};
use haptic_model::{CONFIG_PATH, FilePath, Op};
use haptic_util::ErrorChain;
use tokio::time::Instant;
use tracing::warn;

use crate::{
    engine::{AgentTask, identity},
    metrics::Invariant,
};

/// Minimum interval between reloads that the agent initiates itself.
const REPAIR_INTERVAL: Duration = Duration::from_secs(2);
/// HAProxy actions that modify maps and pattern files at run time.
const WRITING_ACTIONS: [&str; 4] = ["set-map(", "del-map(", "add-acl(", "del-acl("];

// === impl AgentTask ===

impl AgentTask {
    /// Inspects the worker and hashes the tree. Returns no audit if the worker's state is unknown, a reload is pending or
    /// a file has been modified.
    pub(crate) async fn verify(&mut self) -> Option<WorkerAudit> {
        let audit = self.inspect_worker().await;
        // The audit compares the worker with the files, so they are verified after it. Otherwise a file that is edited in
        // between would count as drift of the worker, and the repair would load it.
        self.verify_files();
        audit.filter(|_| self.record.applied.is_some())
    }

    /// Hashes the tree, and forgets the applied plan if the files differ from it.
    fn verify_files(&mut self) {
        // An unreadable file must not stop the agent, because that would take down the pod.
        let hashed = self.tree.rehash();
        if let Err(error) = &hashed {
            warn!(error = %ErrorChain(error), "failed to verify the file tree");
        }
        if self
            .record
            .applied
            .is_some_and(|applied| hashed.is_err() || !self.tree.has_digest(applied.tree))
        {
            warn!("the files on disk differ from the recorded state; the applied plan is unknown");
            self.config.metrics.violated(Invariant::DiskIsTheRecord);
            self.record.applied = None;
            self.save();
        }
    }

    async fn inspect_worker(&mut self) -> Option<WorkerAudit> {
        let worker = self.observe_worker().await.filter(|_| !self.is_stopping())?;
        self.refresh_inventory().await;
        if self.is_state_uncertain() || self.record.applied.is_none() {
            return None;
        }
        match self.audit(worker.pid).await {
            Ok(audit) => Some(audit),
            Err(error) => {
                warn!(error = %ErrorChain(&error), "could not inspect the worker; reloading");
                self.inventory = None;
                None
            }
        }
    }

    async fn audit(&self, worker: u32) -> Result<WorkerAudit, InspectError> {
        let base = self.tree.base();
        let config = std::fs::read(base.join(CONFIG_PATH)).unwrap_or_default();
        let config = String::from_utf8_lossy(&config);
        let written_by_traffic: Vec<_> = WRITING_ACTIONS
            .iter()
            .flat_map(|action| {
                config
                    .split(action)
                    .skip(1)
                    .filter_map(|rest| Some(rest.split_once(')')?.0))
            })
            .collect();
        let files = &self.tree.files;
        let read = |path: &FilePath| {
            let is_compared = files.contains_key(path) && !written_by_traffic.contains(&path.as_str());
            is_compared
                .then(|| std::fs::read(base.join(path.as_str())).ok())
                .flatten()
        };
        let found = self.inspector.compare_files(worker, read).await?;
        let backends = self
            .inspector
            .backends(worker)
            .await?
            .into_iter()
            .filter(|backend| !self.is_lingering(&backend.name))
            .map(live_backend)
            .collect();
        Ok(WorkerAudit {
            differing: found.differing,
            reordered: found.reordered,
            backends,
        })
    }

    /// Returns the worker that responds on the runtime socket. A worker that does not respond, or that the agent did not
    /// load, is replaced by a reload.
    pub(crate) async fn observe_worker(&mut self) -> Option<WorkerIdentity> {
        let known = self.running?;
        if self.is_stopping() {
            return Some(identity(known.worker));
        }
        let seen = match self.inspector.worker_pid().await {
            Ok(pid) => ProcessIdentity::read(pid),
            Err(_) if !known.master.is_alive() => {
                self.set_running(None);
                // `set_running` also cancelled the wait for the master's exit, so schedule the restart here.
                self.start_at = Some(Instant::now());
                return None;
            }
            Err(error) => {
                warn!(error = %ErrorChain(&error), "the worker's state is unknown; reloading");
                self.inventory = None;
                return None;
            }
        };
        if seen == Some(known.worker) {
            return Some(identity(known.worker));
        }
        // The old worker may still respond just after a reload, so the master decides which one is current.
        let now = self.launch.adopt().await?;
        if now.worker != known.worker {
            warn!(
                worker = now.worker.pid,
                "the running worker is not the one that the agent loaded; reloading"
            );
            self.config.metrics.violated(Invariant::WorkerIsOurs);
            self.set_running(Some(now));
            self.schedule_repair();
        }
        Some(identity(now.worker))
    }

    /// Schedules a reload if a running worker's inventory is unknown.
    pub(crate) fn repair_if_unknown(&mut self) {
        let is_unknown = self.running.is_some() && self.inventory.is_none() && self.has_config() && !self.stopped;
        if is_unknown && !(self.record.reload_pending && self.record.worker_ahead) {
            self.schedule_repair();
        }
    }

    fn schedule_repair(&mut self) {
        let now = Instant::now();
        let due = self.last_repair.map_or(now, |last| now.max(last + REPAIR_INTERVAL));
        self.last_repair = Some(due);
        self.record.reload_pending = true;
        self.record.worker_ahead = true;
        self.load_at = Some(self.load_at.map_or(due, |earlier| earlier.min(due)));
        self.publish_state();
    }

    /// Records the running processes. Discards the state of the previous worker if the worker has changed.
    pub(crate) fn set_running(&mut self, running: Option<Running>) {
        let is_new_worker = self.running.map(|before| before.worker) != running.map(|now| now.worker);
        if is_new_worker {
            self.lingering.clear();
            self.deletions.clear();
            self.config.metrics.set_pending_deletes(0);
            self.delete_at = None;
            self.inventory = None;
        }
        if self.running.map(|before| before.master) != running.map(|now| now.master) || self.exit.is_none() {
            self.exit = running.map(|running| Exit::watch(running.master));
        }
        if running.is_none() {
            self.binds = None;
        }
        self.runtime.bind_to(running);
        self.running = running;
        if is_new_worker {
            self.find_old_workers();
        }
        self.watched.send_replace(running);
        self.publish_state();
    }

    /// Updates the inventory after the worker has accepted all of `ops`.
    pub(crate) fn update_inventory(&mut self, ops: &[Op]) {
        let Some(Inventory { certificates, .. }) = &mut self.inventory else {
            return;
        };
        for op in ops {
            let (Op::CertNew { certificate } | Op::CertDel { certificate }) = op else {
                continue;
            };
            match (op, certificates.binary_search(certificate)) {
                (Op::CertNew { .. }, Err(position)) => certificates.insert(position, certificate.clone()),
                (Op::CertDel { .. }, Ok(position)) => {
                    certificates.remove(position);
                }
                _ => {}
            }
        }
    }

    pub(crate) async fn refresh_inventory(&mut self) {
        self.inventory = match self.runtime.loaded_files().await {
            Ok(loaded) => Some(inventory(loaded)),
            Err(error) => {
                warn!(%error, "could not list the files that the worker has loaded; reloading");
                None
            }
        };
    }
}

fn live_backend(backend: Backend) -> (String, LiveBackend) {
    let servers = backend.servers.into_iter().map(|server| {
        let live = LiveServer {
            address: server.address,
            port: server.port,
            weight: server.weight,
            state: server.state,
        };
        (server.name, live)
    });
    (
        backend.name,
        LiveBackend {
            unpublished: backend.unpublished,
            servers: servers.collect(),
        },
    )
}

fn inventory(loaded: LoadedFiles) -> Inventory {
    let sorted = |mut paths: Vec<FilePath>| {
        paths.sort();
        paths.dedup();
        paths
    };
    Inventory {
        maps: sorted(loaded.maps),
        patterns: sorted(loaded.patterns),
        certificates: sorted(loaded.certificates),
        ca_files: sorted(loaded.ca_files),
        crl_files: sorted(loaded.crl_files),
        crt_lists: sorted(loaded.crt_lists),
    }
}
