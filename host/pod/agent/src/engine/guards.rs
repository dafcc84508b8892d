//! Extends changes to access control and to servers to the old workers, which serve one more request on each kept connection.
//!
//! The agent updates them before it reports a change. They get all map entries whenever a change adds or changes a
//! guard, changes a sensitive map, or deletes or moves an entry. Their rules, backends, pattern files and TLS files
//! never change.
//!
//! - A worker keeps removed guards if a section other than a backend has changed since it started, because it lacks the
//!   rules that may replace them.
//! - If an entry names a backend that the worker lacks, HAProxy by default uses the `default_backend` or responds with
//!   503.
//! - A worker is stopped if it has not loaded a changed guard's map or a changed sensitive map, if a map command fails,
//!   or if it does not respond.
//! - Backends with host names or with `server` lines in plain text are skipped. If the worker rejects a new server, or
//!   if HAProxy lacks Lua, the agent only logs a warning.

use std::{collections::BTreeMap, io::ErrorKind, path::PathBuf, time::Duration};

use haptic_haproxy::{
    process::{Exit, ProcessIdentity},
    runtime::{OldWorker, OldWorkerError, RuntimeError},
};
use haptic_model::{BackendServers, Digest, FilePath, GuardChanges};
use haptic_util::ErrorChain;
use tokio::time::timeout;
use tracing::warn;

use crate::{
    AgentError,
    engine::{AgentTask, identity, old_workers::stop},
    tree::file_error,
};

/// Time for which a worker that cannot be updated may finish its current requests.
const STOP_GRACE: Duration = Duration::from_secs(1);
/// Time for which an update waits for the master to accept connections again.
const MASTER_RETRY_TIMEOUT: Duration = Duration::from_secs(1);

// === impl AgentTask ===

impl AgentTask {
    /// Remembers the changes of an apply until its files are active. Those that restrict access survive a crash.
    pub(crate) fn queue_guards(&mut self, changes: &GuardChanges) -> Result<(), AgentError> {
        self.queued_guards.append(changes);
        if !self.queued_guards.restricts {
            return Ok(());
        }
        let path = self.guards_path();
        let text = serde_json::to_vec(&self.queued_guards).expect("the changes have only string keys");
        std::fs::write(&path, text).map_err(file_error("write", &path))
    }

    /// Restores the changes that a previous agent left. The rules of the workers that it replaced are unknown.
    pub(crate) fn recover_guards(&mut self) {
        if let Ok(text) = std::fs::read(self.guards_path()) {
            self.queued_guards = GuardChanges {
                restricts: true,
                ..serde_json::from_slice(&text).unwrap_or_default()
            };
        }
        self.queued_guards.rules_changed = true;
    }

    /// Brings the queued changes into every old worker, or stops it. The current worker must run the files on disk.
    pub(crate) async fn update_old_workers(&mut self) {
        let changes = std::mem::take(&mut self.queued_guards);
        self.send_to_old_workers(&changes).await;
        if changes.restricts
            && let Err(error) = std::fs::remove_file(self.guards_path())
            && error.kind() != ErrorKind::NotFound
        {
            warn!(%error, "failed to remove the record of pending changes to access control");
        }
    }

    /// Brings the servers of a set that waits for its reload into every old worker.
    pub(crate) async fn update_old_servers(&mut self, servers: &BackendServers) {
        self.send_to_old_workers(&GuardChanges {
            servers: servers.clone(),
            ..GuardChanges::default()
        })
        .await;
    }

    async fn send_to_old_workers(&mut self, changes: &GuardChanges) {
        let maps = if changes.restricts && !self.old_workers.is_empty() {
            self.active_maps()
        } else {
            BTreeMap::new()
        };
        let is_due = changes.restricts || !changes.servers.is_empty();
        let mut known = std::mem::take(&mut self.old_worker_maps);
        for process in self.old_workers.clone() {
            let mut worker = known.remove(&identity(process)).unwrap_or_else(|| {
                OldWorker::new(&self.launch.master_socket(), process.pid, self.config.runtime_timeout)
            });
            worker.miss(changes);
            if !is_due || self.update_or_stop(process, &mut worker, &maps).await {
                self.old_worker_maps.insert(identity(process), worker);
            }
        }
    }

    /// Returns whether the worker is still running.
    async fn update_or_stop(
        &self,
        process: ProcessIdentity,
        worker: &mut OldWorker,
        maps: &BTreeMap<FilePath, Digest>,
    ) -> bool {
        let exit = Exit::watch(process);
        let update = async {
            match worker.update(maps, self.tree.base()).await {
                // The master drops connections for a moment after a reload.
                Err(OldWorkerError::Runtime(RuntimeError::Socket { .. } | RuntimeError::Unframed { .. })) => {
                    // The worker lacks the guard meanwhile, so the timeout of a reload would be too long.
                    let _ = timeout(MASTER_RETRY_TIMEOUT, self.master.show_proc()).await;
                    worker.update(maps, self.tree.base()).await
                }
                outcome => outcome,
            }
        };
        let outcome = tokio::select! {
            biased;
            () = exit.wait() => return false,
            outcome = update => outcome,
        };
        let Err(error) = outcome else { return true };
        if timeout(STOP_GRACE, exit.wait()).await.is_err() {
            let error = self.sensitive.message(ErrorChain(&error).to_string());
            warn!(
                worker = process.pid,
                error, "stopping an old HAProxy worker that cannot be updated, which closes its connections"
            );
            stop(process).await;
        }
        false
    }

    /// Returns the maps of the current worker. If they are unknown, any file may be one.
    fn active_maps(&self) -> BTreeMap<FilePath, Digest> {
        let inventory = self.inventory.as_ref().filter(|_| !self.is_stopping());
        let Some(inventory) = inventory else {
            return (*self.tree.files).clone();
        };
        inventory
            .maps
            .iter()
            .filter_map(|map| Some((map.clone(), *self.tree.files.get(map)?)))
            .collect()
    }

    fn guards_path(&self) -> PathBuf {
        self.config.state_dir.join("guards.json")
    }
}
