//! The checks that the request host must have, and its progress in loading them. It does no I/O.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use haptic_agent_api::FailedCheck;
use haptic_haproxy::process::ProcessIdentity;
use haptic_model::{Digest, FilePath};
use haptic_util::Backoff;
use tokio::time::Instant;

use crate::request_host::{CheckFile, check_id, keys::KeyErrors};

/// Time for which a removed check is kept at least. HAProxy waits up to 10 s for a body after it has chosen a route.
const GRACE: Duration = Duration::from_secs(15);
/// Maximum number of removed checks that are kept for old workers, which can run for days.
const MAX_KEPT_FOR_OLD_WORKERS: usize = 256;
/// A rejection can be caused by a lack of time or memory, so the check or module is tried again.
const RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_secs(5), Duration::from_mins(5));
/// Number of consecutive failures of the host after which nothing waits for it.
const MAX_AWAITED_FAILURES: u32 = 3;
const MAX_REPORTED: usize = 1000;

#[derive(Default)]
pub(crate) struct Table {
    files: BTreeMap<FilePath, CheckFile>,
    /// The number of checks that use each module.
    module_users: BTreeMap<Digest, usize>,
    /// The checks that use each source of keys.
    key_users: BTreeMap<Digest, BTreeSet<FilePath>>,
    pub(super) key_errors: KeyErrors,
    /// The modules that the controller offers. They are kept while unused, so that no tenant can repeat a compilation.
    pub(super) installed_modules: Vec<Digest>,
    /// The checks whose file, or whose removal, the current host has not processed.
    pending: BTreeSet<FilePath>,
    /// The checks that wait for the current compilation to finish.
    pub(super) postponed: BTreeSet<FilePath>,
    rejected: BTreeMap<FilePath, Rejection>,
    /// The checks that the file set no longer has. The value is `None` while the current worker may use the check.
    retired: BTreeMap<FilePath, Option<Retirement>>,
    /// The modules that the current host has compiled, or its reason for rejecting them.
    host_modules: BTreeMap<Digest, Result<(), Rejection>>,
    /// The start of the oldest upload whose checks have not run yet.
    pub(super) oldest_upload: Option<Instant>,
    pub(super) pid: Option<u32>,
    /// The reason why no host is listening.
    pub(super) outage: Option<String>,
    /// The number of hosts in a row that failed soon after their start.
    pub(super) failures: u32,
}

struct Rejection {
    error: String,
    attempts: u32,
    retry_at: Instant,
}

struct Retirement {
    since: Instant,
    /// The old workers that may use the check.
    workers: Vec<ProcessIdentity>,
}

// === impl Table ===

impl Table {
    pub(crate) fn get(&self, path: &FilePath) -> Option<&CheckFile> {
        self.files.get(path)
    }

    pub(crate) fn files(&self) -> impl Iterator<Item = &CheckFile> {
        self.files.values()
    }

    pub(crate) fn pid(&self) -> Option<u32> {
        self.pid
    }

    pub(crate) fn uses_module(&self, module: Digest) -> bool {
        self.module_users.contains_key(&module) || self.installed_modules.contains(&module)
    }

    pub(crate) fn has_retired(&self) -> bool {
        !self.retired.is_empty()
    }

    /// Returns the rejected checks whose module never reached the host.
    pub(crate) fn lacking_modules(&self) -> impl Iterator<Item = (&FilePath, Digest)> {
        let settled = self.rejected.keys().filter(|path| !self.pending.contains(*path));
        let files = settled.filter_map(|path| self.files.get(path));
        let modules = files.flat_map(|file| file.modules().map(|module| (&file.path, module)));
        modules.filter(|(_, module)| !self.host_modules.contains_key(module))
    }

    /// Lists the checks of the file set that the host does not run as their files describe them, and then those
    /// without keys.
    pub(crate) fn failed_checks(&self) -> Vec<FailedCheck> {
        let waiting = self.outage.as_deref().unwrap_or("the request host is still loading it");
        let pending = self
            .pending
            .iter()
            .filter(|path| !self.rejected.contains_key(*path))
            .map(|path| (path, waiting));
        let rejected = self
            .rejected
            .iter()
            .map(|(path, rejection)| (path, rejection.error.as_str()));
        let users = |source| self.key_users.get(&source).into_iter().flatten();
        let keyless = self
            .key_errors
            .all()
            .flat_map(|(source, error)| users(source).map(move |path| (path, error)));
        let keyless = keyless.filter(|(path, _)| !self.pending.contains(*path) && !self.rejected.contains_key(*path));
        let describe = |(path, error): (&FilePath, &str)| self.describe(path, error);
        let keyless = keyless.filter_map(describe).map(|check| FailedCheck {
            lacks_keys: true,
            ..check
        });
        rejected
            .chain(pending)
            .filter_map(describe)
            .chain(keyless)
            .take(MAX_REPORTED)
            .collect()
    }

    /// Lists all checks of the file set with the same error.
    pub(crate) fn fail_all(&self, error: &str) -> Vec<FailedCheck> {
        self.files
            .keys()
            .filter_map(|path| self.describe(path, error))
            .take(MAX_REPORTED)
            .collect()
    }

    /// Returns `None` for a check that the file set no longer has.
    fn describe(&self, path: &FilePath, error: &str) -> Option<FailedCheck> {
        let owner = self
            .files
            .get(path)
            .filter(|_| !self.retired.contains_key(path))?
            .owner
            .clone();
        let id = check_id(path)?.to_owned();
        let error = error.to_owned();
        Some(FailedCheck {
            id,
            tenant: owner.tenant,
            owner: owner.object,
            error,
            ..FailedCheck::default()
        })
    }

    /// Returns this check with another module, if the table has such a version and the host has compiled its module.
    pub(super) fn with_compiled_module(&self, file: &CheckFile) -> Option<CheckFile> {
        let is_compiled = |module| matches!(self.host_modules.get(&module), Some(Ok(())));
        let other = self
            .files()
            .find(|known| known.equals_except_module(file) && known.module.is_some_and(is_compiled))?;
        Some(CheckFile {
            path: file.path.clone(),
            ..other.clone()
        })
    }

    /// Returns the namespace of the checks that use a source of keys.
    pub(super) fn source_tenant(&self, source: Digest) -> Option<String> {
        Some(
            self.files
                .get(self.key_users.get(&source)?.first()?)?
                .owner
                .tenant
                .clone(),
        )
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    pub(super) fn has_processed(&self, paths: &[FilePath]) -> bool {
        if self.outage.is_some() {
            return paths.is_empty() || self.failures >= MAX_AWAITED_FAILURES;
        }
        // The host processes the checks in order, so the last one is the most likely to be pending.
        paths.iter().rev().all(|path| !self.pending.contains(path))
    }

    /// Adds or replaces a check. Returns whether that changes anything.
    pub(super) fn set(&mut self, file: CheckFile) -> bool {
        if self
            .files
            .get(&file.path)
            .is_some_and(|known| known.digest == file.digest)
        {
            return false;
        }
        self.remove(&file.path);
        for module in file.modules() {
            *self.module_users.entry(module).or_default() += 1;
        }
        for source in &file.key_sources {
            self.key_users.entry(*source).or_default().insert(file.path.clone());
        }
        self.files.insert(file.path.clone(), file);
        true
    }

    /// Returns whether the check exists and was not retired yet.
    pub(super) fn retire(&mut self, path: &FilePath) -> bool {
        let is_active = self.files.contains_key(path) && !self.retired.contains_key(path);
        if is_active {
            self.retired.insert(path.clone(), None);
        }
        is_active
    }

    /// Returns whether the check was retired.
    pub(super) fn reinstate(&mut self, path: &FilePath) -> bool {
        self.retired.remove(path).is_some()
    }

    /// Removes and returns the retired checks that no worker uses any more.
    pub(super) fn expire(&mut self, old_workers: &[ProcessIdentity]) -> Vec<FilePath> {
        let now = Instant::now();
        let mut expired = Vec::new();
        let mut kept = Vec::new();
        for (path, retirement) in &mut self.retired {
            let retirement = retirement.get_or_insert_with(|| Retirement {
                since: now,
                workers: old_workers.to_vec(),
            });
            if self.oldest_upload.unwrap_or(now) < retirement.since + GRACE {
                continue;
            }
            if retirement.workers.iter().any(|worker| old_workers.contains(worker)) {
                kept.push((retirement.since, path.clone()));
            } else {
                expired.push(path.clone());
            }
        }
        kept.sort();
        expired.extend(
            kept.into_iter()
                .rev()
                .skip(MAX_KEPT_FOR_OLD_WORKERS)
                .map(|(_, path)| path),
        );
        for path in &expired {
            self.retired.remove(path);
            self.remove(path);
        }
        expired
    }

    pub(super) fn retry(&mut self, path: &FilePath) {
        self.pending.insert(path.clone());
    }

    /// Returns the check that the host must process next.
    pub(super) fn next(&self) -> Option<FilePath> {
        let due = self
            .rejected
            .iter()
            .filter(|(_, rejection)| rejection.is_due())
            .map(|(path, _)| path);
        self.pending
            .iter()
            .chain(due)
            .find(|path| !self.postponed.contains(*path))
            .cloned()
    }

    /// Returns the result of a module's compilation, or `None` if the host must compile it.
    pub(super) fn module_verdict(&self, module: Digest) -> Option<Result<(), String>> {
        match self.host_modules.get(&module)? {
            Ok(()) => Some(Ok(())),
            Err(rejection) => (!rejection.is_due()).then(|| Err(rejection.error.clone())),
        }
    }

    pub(super) fn complete_module(&mut self, module: Digest, reply: Result<(), String>) {
        let previous = self.host_modules.remove(&module).and_then(Result::err);
        let describe = |error| format!("cannot compile the module {}: {error}", module.short());
        self.host_modules.insert(
            module,
            reply.map_err(|error| Rejection::new(describe(error), previous.as_ref())),
        );
        self.postponed.clear();
    }

    pub(super) fn unused_module(&self) -> Option<Digest> {
        self.host_modules
            .keys()
            .copied()
            .find(|module| !self.uses_module(*module))
    }

    pub(super) fn forget_module(&mut self, module: Digest) {
        self.host_modules.remove(&module);
    }

    /// Records the host's reply to the file with this digest, or for `None` to the check's removal.
    pub(super) fn complete(&mut self, path: &FilePath, digest: Option<Digest>, reply: Result<(), String>) {
        if self.files.get(path).map(|file| file.digest) != digest {
            return;
        }
        self.pending.remove(path);
        let previous = self.rejected.remove(path);
        if let Err(error) = reply {
            self.rejected
                .insert(path.clone(), Rejection::new(error, previous.as_ref()));
        }
    }

    /// Records that the host has exited. The next one needs every check.
    pub(super) fn reset(&mut self, outage: String) {
        self.pending = self.files.keys().cloned().collect();
        self.postponed.clear();
        self.host_modules.clear();
        self.pid = None;
        self.outage = Some(outage);
    }

    /// Records that no host will ever run.
    pub(super) fn disable(&mut self) {
        self.outage = Some("no request host runs, because HAProxy is to outlive the agent".to_owned());
        self.failures = MAX_AWAITED_FAILURES;
    }

    fn remove(&mut self, path: &FilePath) {
        self.pending.insert(path.clone());
        self.postponed.remove(path);
        self.rejected.remove(path);
        let Some(file) = self.files.remove(path) else { return };
        for source in &file.key_sources {
            if self
                .key_users
                .get_mut(source)
                .is_some_and(|users| users.remove(path) && users.is_empty())
            {
                self.key_users.remove(source);
            }
        }
        for module in file.modules() {
            if let Some(users) = self.module_users.remove(&module).filter(|users| *users > 1) {
                self.module_users.insert(module, users - 1);
            }
        }
    }
}

// === impl Rejection ===

impl Rejection {
    fn new(error: String, previous: Option<&Self>) -> Self {
        let attempts = previous.map_or(0, |previous| previous.attempts + 1);
        Self {
            error,
            attempts,
            retry_at: Instant::now() + RETRY_BACKOFF.delay(attempts),
        }
    }

    fn is_due(&self) -> bool {
        self.retry_at <= Instant::now()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(id: usize, content: &str) -> CheckFile {
        let path = FilePath::new(&format!("general/request-checks/{id}.json")).unwrap();
        CheckFile::parse(&path, Digest::compute(content.as_bytes()), content.as_bytes())
    }

    #[test]
    fn reply_to_a_replaced_file_leaves_the_check_pending() {
        let mut table = Table::default();
        let old = file(1, "old");
        let new = file(1, "new");
        table.set(old.clone());
        table.set(new.clone());
        table.complete(&old.path, Some(old.digest), Ok(()));
        assert_eq!(table.next(), Some(new.path.clone()));
        table.complete(&new.path, Some(new.digest), Ok(()));
        assert!(!table.set(new) && table.next().is_none() && table.failed_checks().is_empty());
    }

    #[test]
    fn only_the_same_check_lends_its_compiled_module() {
        let check = |id, module: Digest, config: &str| {
            let plugin = serde_json::json!({
                "name": "gate", "module": module, "config": config, "memory_bytes": 1, "body_bytes": 0,
                "grants": { "clock": false, "random": false, "urls": [] }, "accepts_partial_body": false,
            });
            let spec = serde_json::json!({
                "tenant": "shop", "owner": "Ingress/web", "kind": { "plugin": plugin }, "settings": {}, "secrets": {},
                "timeout_ms": 1, "on_failure": "deny",
            });
            file(id, &spec.to_string())
        };
        let mut table = Table::default();
        let old = Digest::compute(b"old");
        let new = Digest::compute(b"new");
        let upgraded = check(2, new, "{}");
        table.set(check(1, old, "{}"));
        table.set(upgraded.clone());
        assert!(table.with_compiled_module(&upgraded).is_none());
        table.complete_module(old, Ok(()));
        let interim = table.with_compiled_module(&upgraded).unwrap();
        assert_eq!((interim.path, interim.module), (upgraded.path, Some(old)));
        assert!(table.with_compiled_module(&check(3, new, "[]")).is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn keeps_removed_checks_for_the_grace_period_and_a_limited_number_for_old_workers() {
        let mut table = Table::default();
        let worker = |pid| ProcessIdentity { pid, start_ticks: 0 };
        for id in 0..=MAX_KEPT_FOR_OLD_WORKERS {
            table.set(file(id, ""));
            table.retire(&file(id, "").path);
        }
        assert_eq!(table.expire(&[worker(1)]), []);
        tokio::time::advance(GRACE).await;
        assert_eq!(table.expire(&[worker(1), worker(2)]).len(), 1);
        assert_eq!(table.expire(&[worker(2)]).len(), MAX_KEPT_FOR_OLD_WORKERS);
        assert!(table.is_empty());
    }
}
