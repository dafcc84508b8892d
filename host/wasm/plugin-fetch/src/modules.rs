//! The set of requested modules. Each has its own task, which retries until the module is available. The task
//! of a refreshed data file then continues at its interval.

use std::{
    collections::{BTreeMap, HashMap},
    panic::AssertUnwindSafe,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use futures_util::FutureExt as _;
use haptic_model::{Digest, File};
use haptic_util::Backoff;
use parking_lot::Mutex;
use tokio::{
    sync::watch,
    task::{AbortHandle, JoinSet},
    time::Instant,
};

use crate::{Cache, CacheError, FetchError, Fetcher, ModuleRequest, Reason, Source, fetch::blocking};

/// Exponential backoff between fetch attempts.
#[derive(Clone, Copy, Debug)]
pub struct FetchBackoff {
    /// After a transient failure. Default: 1 s to 5 min.
    pub transient: Backoff,
    /// After a permanent failure. Default: 1 min to 5 min.
    pub permanent: Backoff,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ModuleState {
    /// The first attempt has not finished.
    Pending,
    /// The module can be opened.
    Ready,
    /// The latest attempt failed and will be retried.
    Failed(FetchError),
}

/// The process-wide set of requested modules and their states.
pub struct Modules {
    fetcher: Fetcher,
    backoff: FetchBackoff,
    states: Mutex<BTreeMap<Digest, ModuleState>>,
    /// Requested modules that have no disk cache, and the newest download of each refreshed data file.
    in_memory: Mutex<HashMap<Digest, Download>>,
    wanted: watch::Sender<BTreeMap<Digest, RequestEntry>>,
    /// The source of generation numbers.
    requested: AtomicU64,
    changed: watch::Sender<u64>,
}

struct Download {
    digest: Digest,
    content: Bytes,
}

#[derive(Clone)]
struct RequestEntry {
    wanted: ModuleRequest,
    /// Changes when a module is removed from the set and requested again.
    generation: u64,
}

/// The fetch tasks, at most one per module.
#[derive(Default)]
struct Attempts {
    tasks: JoinSet<()>,
    running: BTreeMap<Digest, Attempt>,
}

struct Attempt {
    /// The generation of the [`RequestEntry`] that the task serves.
    generation: u64,
    task: AbortHandle,
}

// === impl FetchBackoff ===

impl Default for FetchBackoff {
    fn default() -> Self {
        let max = Duration::from_mins(5);
        Self {
            transient: Backoff::new(Duration::from_secs(1), max),
            permanent: Backoff::new(Duration::from_mins(1), max),
        }
    }
}

impl FetchBackoff {
    /// Returns the delay after `failures` consecutive failures, of which `error` is the latest.
    fn delay(self, failures: u32, error: &FetchError) -> Duration {
        let backoff = if error.reason.is_permanent() {
            self.permanent
        } else {
            self.transient
        };
        backoff.delay(failures.saturating_sub(1))
    }
}

// === impl Modules ===

impl Modules {
    pub fn new(fetcher: Fetcher, backoff: FetchBackoff) -> Arc<Self> {
        Arc::new(Self {
            fetcher,
            backoff,
            states: Mutex::default(),
            in_memory: Mutex::default(),
            wanted: watch::Sender::default(),
            requested: AtomicU64::default(),
            changed: watch::Sender::default(),
        })
    }

    /// Replaces the set of requested modules without blocking. Fetches of removed modules are cancelled.
    pub fn want(&self, modules: impl IntoIterator<Item = ModuleRequest>) {
        let modules: BTreeMap<_, _> = modules.into_iter().map(|wanted| (wanted.key(), wanted)).collect();
        let mut states = self.states.lock();
        states.retain(|key, _| modules.contains_key(key));
        self.in_memory.lock().retain(|key, _| modules.contains_key(key));
        for key in modules.keys() {
            states.entry(*key).or_insert(ModuleState::Pending);
        }
        // Update under the lock, so that the states and the requests always have the same keys.
        self.wanted.send_if_modified(|now| {
            let same = now.keys().eq(modules.keys());
            let numbered = modules.into_iter().map(|(key, wanted)| {
                let generation = now.get(&key).map(|before| before.generation);
                let generation = generation.unwrap_or_else(|| self.requested.fetch_add(1, Ordering::Relaxed));
                (key, RequestEntry { wanted, generation })
            });
            *now = numbered.collect();
            !same
        });
    }

    pub fn state(&self, wanted: &ModuleRequest) -> ModuleState {
        self.states
            .lock()
            .get(&wanted.key())
            .cloned()
            .unwrap_or(ModuleState::Pending)
    }

    /// Returns the digest of what [`Self::open`] would return. A failed refresh leaves the previous download available.
    pub fn available(&self, wanted: &ModuleRequest) -> Option<Digest> {
        match wanted.pin {
            Some(pin) => (self.state(wanted) == ModuleState::Ready).then_some(pin),
            None => self.in_memory.lock().get(&wanted.key()).map(|download| download.digest),
        }
    }

    pub fn cache(&self) -> Option<&Cache> {
        self.fetcher.cache.as_ref()
    }

    /// Returns the module after verifying it again. If it is missing or corrupted, returns `None` and schedules another
    /// fetch. Blocks.
    pub fn open(&self, wanted: &ModuleRequest) -> Option<Bytes> {
        let key = wanted.key();
        if let Some(in_memory) = self.in_memory.lock().get(&key) {
            return Some(in_memory.content.clone());
        }
        if let Some(module) = self.fetcher.open(wanted) {
            return Some(module);
        }
        let mut states = self.states.lock();
        if states.get(&key) == Some(&ModuleState::Ready) {
            states.insert(key, ModuleState::Pending);
            drop(states);
            self.wanted.send_modify(|_| {});
        }
        None
    }

    /// Returns why a local file is not the pinned module. [`Self::open`] then returns the stored copy, if any. Blocks.
    pub fn local_file_error(&self, wanted: &ModuleRequest) -> Option<FetchError> {
        self.fetcher.local_file_error(wanted)
    }

    /// Returns the files with which another process can open an available module without fetching it. Blocks.
    pub fn export(&self, wanted: &ModuleRequest) -> Vec<File> {
        let image = match &wanted.source {
            Source::Oci { image, .. } => image.parse().ok(),
            Source::Http { .. } | Source::File { .. } => None,
        };
        match (&self.fetcher.cache, wanted.pin, self.fetcher.open(wanted)) {
            (Some(cache), Some(digest), Some(module)) => cache.export(digest, module, image.as_ref()),
            _ => Vec::new(),
        }
    }

    /// Adds a file from [`Self::export`] to the cache. Blocks.
    pub fn import(&self, file: &File) -> Result<(), CacheError> {
        self.fetcher.cache.as_ref().map_or(Ok(()), |cache| cache.import(file))
    }

    /// Subscribes to state changes.
    pub fn changed(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }

    /// Waits until the first attempt for each module has finished, or until `deadline`.
    pub async fn settled(&self, modules: &[ModuleRequest], deadline: Instant) {
        let mut changed = self.changed.subscribe();
        let pending = || modules.iter().any(|wanted| self.state(wanted) == ModuleState::Pending);
        while pending() {
            if !matches!(tokio::time::timeout_at(deadline, changed.changed()).await, Ok(Ok(()))) {
                return;
            }
        }
    }

    /// Requests the modules and fetches each once, concurrently. An alternative to [`run`](Self::run) for one-shot
    /// callers.
    pub async fn attempt(self: &Arc<Self>, modules: Vec<ModuleRequest>) {
        self.want(modules);
        let requested = self.wanted.borrow().clone();
        let mut tasks = JoinSet::new();
        for (key, RequestEntry { wanted, .. }) in requested {
            let modules = Arc::clone(self);
            tasks.spawn(async move {
                let fetched = modules.fetch(&wanted).await;
                modules.record(key, &wanted, fetched);
            });
        }
        tasks.join_all().await;
    }

    /// Fetches the requested modules and prunes the cache. Runs until the future is dropped, which cancels all fetches.
    pub async fn run(self: Arc<Self>) {
        let mut wanted = self.wanted.subscribe();
        let mut attempts = Attempts::default();
        loop {
            let pins: Vec<Digest> = wanted
                .borrow_and_update()
                .values()
                .filter_map(|requested| requested.wanted.pin)
                .collect();
            attempts.reconcile(&self);
            let fetcher = self.fetcher.clone();
            let pruned = tokio::task::spawn_blocking(move || fetcher.prune(&pins));
            if pruned.await.is_err() {
                tracing::warn!("pruning the module cache failed");
            }
            loop {
                tokio::select! {
                    changed = wanted.changed() => match changed {
                        Ok(()) => break,
                        Err(_) => return,
                    },
                    () = attempts.next_exit() => attempts.reconcile(&self),
                }
            }
        }
    }

    /// Retries until the module is available. Logs a failure only when its reason changes.
    async fn fetch_with_retries(self: Arc<Self>, key: Digest, wanted: ModuleRequest) {
        let mut failures = 0;
        loop {
            let fetched = self.fetch(&wanted).await;
            let before = self.states.lock().get(&key).cloned();
            let Some(error) = self.record(key, &wanted, fetched) else {
                let Some(interval) = wanted.refresh() else { return };
                failures = 0;
                tokio::time::sleep(interval).await;
                continue;
            };
            failures += 1;
            let already_logged = matches!(&before, Some(ModuleState::Failed(states)) if states.reason == error.reason);
            if !already_logged {
                tracing::warn!(
                    plugin = %wanted.name, reason = %error.reason, next_step = %error.next_step,
                    "failed to fetch plugin module: {error}; retrying"
                );
            }
            let delay = self.backoff.delay(failures, &error);
            let delay = delay.min(wanted.refresh().unwrap_or(delay));
            tokio::time::sleep(delay.max(error.retry_after.unwrap_or_default())).await;
        }
    }

    /// Makes one attempt. A panic becomes an ordinary failure, so that backoff applies.
    async fn fetch(&self, wanted: &ModuleRequest) -> Result<Download, FetchError> {
        let content = AssertUnwindSafe(self.fetcher.fetch(wanted))
            .catch_unwind()
            .await
            .unwrap_or_else(|_| {
                let message = format!("fetching {} panicked", wanted.source.redacted());
                Err(FetchError::new(
                    Reason::ServerError,
                    message,
                    "report this as a bug and include the log",
                ))
            })?;
        match wanted.pin {
            Some(digest) => Ok(Download { digest, content }),
            None => {
                blocking(move || Download {
                    digest: Digest::compute(&content),
                    content,
                })
                .await
            }
        }
    }

    /// Records the result of an attempt and returns its error, if any.
    fn record(&self, key: Digest, wanted: &ModuleRequest, fetched: Result<Download, FetchError>) -> Option<FetchError> {
        match fetched {
            Ok(download) if wanted.refresh().is_some() => {
                let digest = download.digest;
                let is_new = self.available(wanted) != Some(digest);
                if is_new {
                    self.in_memory.lock().insert(key, download);
                    let source = wanted.source.redacted();
                    tracing::info!(plugin = %wanted.name, %source, sha256 = %digest, "downloaded a data file");
                    self.changed.send_modify(|count| *count += 1);
                }
                self.set_state(key, ModuleState::Ready);
                None
            }
            Ok(module) => {
                if !self.fetcher.is_persistent(&wanted.source) {
                    self.in_memory.lock().insert(key, module);
                }
                tracing::info!(plugin = %wanted.name, source = %wanted.source.redacted(), "plugin module is ready");
                self.set_state(key, ModuleState::Ready);
                None
            }
            Err(error) => {
                self.set_state(key, ModuleState::Failed(error.clone()));
                Some(error)
            }
        }
    }

    fn set_state(&self, key: Digest, state: ModuleState) {
        let mut states = self.states.lock();
        // A module that is no longer requested has no state.
        if states.get(&key).is_none_or(|before| *before == state) {
            return;
        }
        states.insert(key, state);
        drop(states);
        self.changed.send_modify(|count| *count += 1);
    }
}

// === impl Attempts ===

impl Attempts {
    /// Cancels the tasks of removed modules, and starts a task for every module that is not ready and has none. A
    /// module that was removed and requested again is fetched immediately, without its earlier backoff.
    fn reconcile(&mut self, modules: &Arc<Modules>) {
        let now = modules.wanted.borrow().clone();
        self.running.retain(|key, attempt| {
            let is_current = now
                .get(key)
                .is_some_and(|requested| requested.generation == attempt.generation);
            if !is_current {
                attempt.task.abort();
            }
            is_current && !attempt.task.is_finished()
        });
        for (key, RequestEntry { wanted, generation }) in now {
            let is_ready = modules.states.lock().get(&key) == Some(&ModuleState::Ready);
            if self.running.contains_key(&key) || (is_ready && wanted.refresh().is_none()) {
                continue;
            }
            let task = self.tasks.spawn(Arc::clone(modules).fetch_with_retries(key, wanted));
            self.running.insert(key, Attempt { generation, task });
        }
    }

    /// Waits until a task exits. Its module's state may have changed in the meantime.
    async fn next_exit(&mut self) {
        if self.tasks.join_next().await.is_none() {
            std::future::pending::<()>().await;
        }
    }
}

#[cfg(test)]
mod tests;
