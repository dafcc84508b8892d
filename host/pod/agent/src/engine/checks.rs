//! Keeps the request host's checks in step with the file set: a check is loaded before a worker can refer to it, and
//! removed after the last worker has stopped doing so.

use std::{collections::BTreeSet, fs, ops::Bound, path::Path, sync::Arc, time::Duration};

use haptic_agent_api::{ApplyManifest, Conflict, ConflictReason, FailedCheck};
use haptic_model::FilePath;
use haptic_request_api::CHECKS_DIRECTORY;
use tokio::time::Instant;
use tracing::warn;

use crate::{
    ApplyRejection,
    engine::AgentTask,
    request_host::{CheckFile, KeyStore, check_id},
    tree::Changes,
};

/// Time for which one apply waits for the host. The controller then repeats it, so the engine stays responsive.
const APPLY_WAIT: Duration = Duration::from_secs(2);
/// Time for which slow checks may delay a change, and with it those of other tenants.
const MAX_DELAY: Duration = Duration::from_secs(20);
/// Time for which a start or reload of restored files waits for the host.
const LOAD_WAIT: Duration = Duration::from_secs(10);
/// Time after which a delayed apply counts as abandoned if it was not repeated.
const REPEAT_TIMEOUT: Duration = Duration::from_mins(1);
const CLEANUP_INTERVAL: Duration = Duration::from_secs(1);
const CONFINED: &str = "HAProxy cannot reach the request host, because it runs as another user or in a chroot; \
    remove `user` and `uid` from `global`, and any `chroot` but `chroot /`";

/// The engine's state of the checks.
#[derive(Default)]
pub(super) struct CheckSync {
    /// The checks whose state in the request host comes from the current or a delayed apply, not from the files on
    /// disk.
    staged: BTreeSet<FilePath>,
    delayed: Option<DelayedApply>,
    /// The restored checks that the next start or reload waits for.
    restored: BTreeSet<FilePath>,
    pub(super) cleanup_at: Option<Instant>,
}

#[derive(Clone, Copy)]
struct DelayedApply {
    since: Instant,
    last_attempt: Instant,
}

/// Returns whether a worker has another user or root directory than the agent, whose sockets it then cannot open.
fn is_confined(pid: u32) -> bool {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let user = status.lines().find_map(|line| {
        line.strip_prefix("Uid:")?
            .split_whitespace()
            .nth(1)?
            .parse::<u32>()
            .ok()
    });
    user.is_some_and(|user| user != rustix::process::geteuid().as_raw())
        || fs::read_link(format!("/proc/{pid}/root")).is_ok_and(|root| root != Path::new("/"))
}

// === impl AgentTask ===

impl AgentTask {
    pub(crate) fn keys(&self) -> Arc<KeyStore> {
        self.request_host.keys.clone()
    }

    /// Lists the checks of the file set that do not work for the current worker, and the servers that it refuses.
    pub(super) fn failed_checks(&self) -> Vec<FailedCheck> {
        let refusals = self.config.metrics.routes().refusals.list(std::time::Instant::now());
        [self.unusable_checks(), refusals].concat()
    }

    fn unusable_checks(&self) -> Vec<FailedCheck> {
        let table = self.request_host.table();
        if !table.is_empty() && self.running.is_some_and(|running| is_confined(running.worker.pid)) {
            return table.fail_all(CONFINED);
        }
        table.failed_checks()
    }

    /// Loads the checks that an apply writes, and retires those that it removes. Call [`Self::settle_checks`] after the
    /// apply, unless it is to be repeated.
    pub(super) async fn stage_checks(
        &mut self,
        manifest: &ApplyManifest,
        changes: &Changes,
    ) -> Result<(), ApplyRejection> {
        let written = changes.written.iter().filter(|file| check_id(&file.path).is_some());
        let files: Vec<_> = written
            .map(|file| CheckFile::parse(&file.path, file.digest, file.bytes()))
            .collect();
        let host = &self.request_host;
        let lacking: Vec<_> = host
            .table()
            .lacking_modules()
            .map(|(path, module)| (path.clone(), module))
            .collect();
        let needed = files
            .iter()
            .flat_map(CheckFile::modules)
            .chain(lacking.iter().map(|(_, module)| *module));
        let (stored, absent): (BTreeSet<_>, BTreeSet<_>) = needed.partition(|module| host.modules.contains(*module));
        // A module that the controller does not have either fails only its checks.
        let missing_modules: Vec<_> = absent
            .into_iter()
            .filter(|module| manifest.modules.contains(module))
            .collect();
        if !missing_modules.is_empty() {
            let message = format!("{} modules are missing", missing_modules.len());
            let conflict = Conflict {
                missing_modules,
                ..self.new_conflict(ConflictReason::Missing, message)
            };
            return Err(ApplyRejection::Conflict(Box::new(conflict)));
        }

        let mut awaited: Vec<_> = files.iter().map(|file| file.path.clone()).collect();
        let earlier = std::mem::replace(&mut self.checks.staged, awaited.iter().cloned().collect());
        for path in earlier.difference(&self.checks.staged) {
            self.sync_check(path);
        }
        // An apply that only promotes a plan lists no modules.
        if !changes.is_empty() {
            host.set_installed_modules(&manifest.modules);
        }
        for file in files {
            host.set(file);
        }
        for module in &stored {
            host.modules.mark_used(*module);
        }
        for (path, _) in lacking.into_iter().filter(|(_, module)| stored.contains(module)) {
            host.retry(&path);
            awaited.push(path);
        }
        if !host.wait_for(&awaited, APPLY_WAIT).await && self.delay_apply() {
            return Err(self.conflict(ConflictReason::Loading, "the request host is loading checks".to_owned()));
        }
        for path in changes.removed.iter().filter(|path| check_id(path).is_some()) {
            self.request_host.retire(path);
            self.checks.staged.insert(path.clone());
        }
        Ok(())
    }

    /// Returns whether an apply must keep waiting for its checks.
    fn delay_apply(&mut self) -> bool {
        let now = Instant::now();
        // The delay costs nothing while HAProxy is not running.
        let since = self
            .checks
            .delayed
            .filter(|_| self.running.is_some())
            .map_or(now, |delayed| delayed.since);
        self.checks.delayed = Some(DelayedApply {
            since,
            last_attempt: now,
        });
        now < since + MAX_DELAY
    }

    /// Synchronizes the staged checks with the files on disk, whether or not their apply has succeeded.
    pub(super) fn settle_checks(&mut self) {
        self.checks.delayed = None;
        for path in std::mem::take(&mut self.checks.staged) {
            self.sync_check(&path);
        }
    }

    /// Synchronizes all checks with the files on disk, after these have changed other than by a delta.
    pub(super) fn sync_checks(&mut self) {
        let following = self
            .tree
            .files
            .range::<str, _>((Bound::Included(CHECKS_DIRECTORY), Bound::Unbounded));
        let on_disk = following
            .map(|(path, _)| path)
            .take_while(|path| path.as_str().starts_with(CHECKS_DIRECTORY));
        let mut paths: BTreeSet<_> = on_disk.filter(|path| check_id(path).is_some()).cloned().collect();
        paths.extend(self.request_host.table().files().map(|file| file.path.clone()));
        for path in paths {
            if self.sync_check(&path) {
                self.checks.restored.insert(path);
            }
        }
    }

    /// Returns whether the host has to load the check.
    fn sync_check(&self, path: &FilePath) -> bool {
        let Some(digest) = self.tree.files.get(path) else {
            self.request_host.retire(path);
            return false;
        };
        let is_outdated = !self.request_host.reinstate(path, *digest);
        if is_outdated {
            // An unreadable file is reported as invalid.
            let content = fs::read(self.tree.base().join(path.as_str())).unwrap_or_default();
            self.request_host.set(CheckFile::parse(path, *digest, &content));
        }
        is_outdated
    }

    /// Waits until the host has the checks of restored files. The wait is short, because other routes depend on the
    /// start or reload that follows.
    pub(super) async fn await_restored_checks(&mut self) {
        let restored: Vec<_> = std::mem::take(&mut self.checks.restored).into_iter().collect();
        if !self.request_host.wait_for(&restored, LOAD_WAIT).await {
            warn!("the request host is still loading checks; they fail until it has finished");
        }
    }

    pub(super) fn schedule_check_cleanup(&mut self) {
        let table = self.request_host.table();
        let has_work = self.checks.delayed.is_some()
            || table.has_retired()
            || self.request_host.modules.has_unused(|module| table.uses_module(module));
        if has_work {
            self.checks
                .cleanup_at
                .get_or_insert_with(|| Instant::now() + CLEANUP_INTERVAL);
        }
    }

    /// Removes the checks and modules that nothing needs any more.
    pub(super) fn clean_up_checks(&mut self) {
        self.checks.cleanup_at = None;
        if self
            .checks
            .delayed
            .is_some_and(|delayed| delayed.last_attempt.elapsed() > REPEAT_TIMEOUT)
        {
            self.settle_checks();
        }
        if self.running.is_none() || !self.is_state_uncertain() {
            self.request_host.expire(&self.old_workers);
        }
        // A set that can still be restored may use any of the modules.
        if self.record.undo.is_empty() && self.record.to_lkg.is_empty() {
            let table = self.request_host.table();
            self.request_host
                .modules
                .remove_unused(|module| table.uses_module(module));
        }
    }
}
