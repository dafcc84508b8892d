//! The task that starts, updates, probes and restarts the request host.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use haptic_model::{Digest, FilePath};
use haptic_util::Backoff;
use tokio::{
    sync::watch,
    task::spawn_blocking,
    time::{Instant, sleep, sleep_until},
};
use tracing::{info, warn};

use crate::{
    AgentConfig, AgentMetrics, LineQueue,
    request_host::{
        CheckFile, HostCommand, KeyStore, ModuleStore, Table, check_id,
        process::{COMPILE_TIMEOUT, HostFailure, HostProcess, Verdict},
        uploads::UploadServer,
    },
};

const RESTART_BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(10));
/// A failure after this time resets the backoff.
const STABLE_AFTER: Duration = Duration::from_secs(10);
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The poll interval while the first fetch of a provider's keys is running.
const KEY_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Longer than the interval at which the host measures its memory.
const MEMORY_CHECK_DELAY: Duration = Duration::from_millis(250);
const COMPILE_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Number of hosts that may fail while they load one module or check. It is then held back, so that the others run.
const MAX_CRASHES: u32 = 2;
/// Time for which it is held back. It is long, because each crash interrupts the checks of all tenants.
const CRASH_BACKOFF: Backoff = Backoff::new(Duration::from_mins(1), Duration::from_hours(1));
const CRASHED: &str = "the request host exited or hung while loading it; raise the pod's memory limit";
const STARTING: &str = "the request host is starting";

pub(super) struct Supervisor {
    command: HostCommand,
    socket: PathBuf,
    modules: Arc<ModuleStore>,
    keys: Arc<KeyStore>,
    uploads: Arc<UploadServer>,
    table: watch::Sender<Table>,
    changes: watch::Receiver<Table>,
    log: Option<LineQueue>,
    metrics: AgentMetrics,
    hang_timeout: Duration,
    /// The host compiles one module at a time, to limit its memory.
    compilation: Option<Compilation>,
    /// The hosts that failed while they loaded the module or the file with each digest.
    crashes: BTreeMap<Digest, Crashes>,
}

#[derive(Clone, Copy)]
struct Compilation {
    module: Digest,
    deadline: Instant,
}

struct Crashes {
    count: u32,
    retry_at: Instant,
}

// === impl Supervisor ===

impl Supervisor {
    pub(super) fn new(
        config: &AgentConfig,
        command: &HostCommand,
        socket: &Path,
        modules: &Arc<ModuleStore>,
        keys: &Arc<KeyStore>,
        table: &watch::Sender<Table>,
        uploads: &Arc<UploadServer>,
    ) -> Self {
        Self {
            command: command.clone(),
            socket: socket.to_owned(),
            modules: modules.clone(),
            keys: keys.clone(),
            uploads: uploads.clone(),
            table: table.clone(),
            changes: table.subscribe(),
            log: config.console.as_ref().map(|console| console.stderr.clone()),
            metrics: config.metrics.clone(),
            hang_timeout: config.hang_timeout,
            compilation: None,
            crashes: BTreeMap::new(),
        }
    }

    pub(super) async fn run(mut self) {
        loop {
            self.table.send_modify(|table| {
                table.reset(STARTING.to_owned());
                table.failures = 0;
            });
            // This task holds a sender, so the channel stays open.
            let _ = self.changes.wait_for(|table| !table.is_empty()).await;
            while !self.table.borrow().is_empty() {
                let started = Instant::now();
                if let Err(failure) = self.run_host().await {
                    self.back_off(&failure, started.elapsed()).await;
                } else {
                    info!("stopped the request host, because no check is left");
                    break;
                }
            }
        }
    }

    /// Runs one host until it fails or no check is left.
    async fn run_host(&mut self) -> Result<(), HostFailure> {
        let mut host = HostProcess::start(&self.command, &self.socket, self.log.clone()).map_err(HostFailure::Start)?;
        self.table.send_modify(|table| table.pid = host.pid());
        self.uploads.listen().map_err(HostFailure::Start)?;
        let outcome = self.supervise(&mut host).await;
        if let Some(compilation) = self.compilation.take().filter(|_| outcome.is_err()) {
            self.record_crash(compilation.module);
        }
        let outage = outcome
            .as_ref()
            .err()
            .map_or_else(|| STARTING.to_owned(), ToString::to_string);
        self.table.send_modify(|table| table.reset(outage));
        self.metrics.set_request_host(None);
        host.stop().await;
        outcome
    }

    async fn back_off(&self, failure: &HostFailure, uptime: Duration) {
        let failures = if uptime < STABLE_AFTER {
            self.table.borrow().failures
        } else {
            0
        };
        self.table
            .send_modify(|table| (table.failures, table.outage) = (failures + 1, Some(failure.to_string())));
        let delay = RESTART_BACKOFF.delay(failures);
        warn!(error = %failure, retry_in = ?delay, "restarting the request host; checks fail until then");
        self.metrics.restarted_request_host();
        sleep(delay).await;
    }

    async fn supervise(&mut self, host: &mut HostProcess) -> Result<(), HostFailure> {
        self.listen(host).await?;
        let started = Instant::now();
        let mut probe_at = Instant::now();
        let mut key_poll_at = Instant::now();
        while !self.changes.borrow_and_update().is_empty() {
            let is_probe_due = probe_at <= Instant::now();
            if is_probe_due || (self.keys.wait.is_fetching() && key_poll_at <= Instant::now()) {
                self.poll_keys(host).await?;
                key_poll_at = Instant::now() + KEY_POLL_INTERVAL;
            }
            if is_probe_due {
                self.probe(host).await?;
                probe_at = Instant::now() + PROBE_INTERVAL;
                if started.elapsed() >= STABLE_AFTER {
                    self.table
                        .send_if_modified(|table| std::mem::take(&mut table.failures) > 0);
                }
            }
            self.poll_compilation(host).await?;
            let (check, unused) = {
                let table = self.table.borrow();
                (table.next(), table.unused_module())
            };
            if let Some(module) = unused {
                host.remove_module(module).await?;
                self.table.send_modify(|table| table.forget_module(module));
            } else if let Some(path) = check {
                self.update(host, &path).await?;
            } else {
                tokio::select! {
                    failure = host.exited() => return Err(failure),
                    _ = self.changes.changed() => {}
                    () = sleep_until(probe_at) => {}
                    () = sleep_until(key_poll_at), if self.keys.wait.is_fetching() => {}
                    () = sleep(COMPILE_POLL_INTERVAL), if self.compilation.is_some() => {}
                }
            }
        }
        Ok(())
    }

    /// Makes a new host listen before it compiles any module, which can take minutes. Until a module is compiled, the
    /// host applies the failure mode of each check that uses it.
    async fn listen(&mut self, host: &mut HostProcess) -> Result<(), HostFailure> {
        let files: Vec<_> = self.table.borrow().files().cloned().collect();
        for file in files {
            if self.set_check(host, &file).await?.is_ok() {
                self.table
                    .send_modify(|table| table.complete(&file.path, Some(file.digest), Ok(())));
            }
        }
        host.listen().await?;
        self.table.send_modify(|table| table.outage = None);
        info!(pid = host.pid(), "started the request host");
        Ok(())
    }

    async fn probe(&self, host: &mut HostProcess) -> Result<(), HostFailure> {
        self.metrics
            .set_request_host(Some(host.metrics(self.hang_timeout).await?));
        if self.socket.try_exists().unwrap_or(true) {
            return self.uploads.listen().map_err(HostFailure::Start);
        }
        Err(HostFailure::Control(io::Error::other("its socket was deleted")))
    }

    /// Stores the keys that the host has fetched, and passes it those that it lacks and another pod has fetched.
    async fn poll_keys(&self, host: &mut HostProcess) -> Result<(), HostFailure> {
        let report = host.poll_keys(self.hang_timeout).await?;
        self.keys
            .add(report.fetched, |source| self.table.borrow().source_tenant(source));
        for missing in &report.missing {
            self.offer_keys(host, Digest::from_bytes(missing.source)).await?;
        }
        if report.missing.iter().all(|missing| missing.error.is_some()) {
            self.keys.wait.finish();
        }
        // Nothing waits for these errors.
        self.table.send_if_modified(|table| {
            table.key_errors.update(report.missing);
            false
        });
        Ok(())
    }

    async fn offer_keys(&self, host: &mut HostProcess, source: Digest) -> Result<(), HostFailure> {
        let Some(keys) = self.keys.get(source) else {
            return Ok(());
        };
        host.offer_keys(keys, self.hang_timeout).await
    }

    /// Passes the current state of one check to the host.
    async fn update(&mut self, host: &mut HostProcess, path: &FilePath) -> Result<(), HostFailure> {
        let file = self.table.borrow().get(path).cloned();
        let Some(file) = file else {
            host.remove_check(check_id(path).unwrap_or_default()).await?;
            self.table.send_modify(|table| table.complete(path, None, Ok(())));
            return Ok(());
        };
        let mut has_data = Ok(());
        for digest in &file.data {
            has_data = has_data.and(self.add_data(host, *digest).await?);
        }
        let compiled = match file.module {
            Some(module) if has_data.is_ok() => self.add_module(host, module).await?,
            _ => Some(has_data),
        };
        let Some(compiled) = compiled else {
            // A check runs its previous module meanwhile. The host rejects one without, and so applies its failure mode.
            if !host.has_check(check_id(path).unwrap_or_default()) {
                let interim = self.table.borrow().with_compiled_module(&file);
                let _ = self.set_check(host, interim.as_ref().unwrap_or(&file)).await?;
            }
            self.table.send_modify(|table| table.postponed.extend([file.path]));
            return Ok(());
        };
        // Without its module the check is set too, so that an outdated version does not stay active.
        let verdict = compiled.and(self.set_check(host, &file).await?);
        if let Err(error) = &verdict {
            let namespace = &file.owner.tenant;
            let owner = &file.owner.object;
            warn!(
                check = check_id(path),
                namespace, owner, error, "failed to load a check"
            );
        }
        self.table
            .send_modify(|table| table.complete(path, Some(file.digest), verdict));
        Ok(())
    }

    async fn add_data(&mut self, host: &mut HostProcess, digest: Digest) -> Result<Verdict, HostFailure> {
        let known = self.table.borrow().module_verdict(digest);
        if let Some(verdict) = known {
            return Ok(verdict);
        }
        if self.is_held_back(digest) {
            return Ok(Err(CRASHED.to_owned()));
        }
        let store = self.modules.clone();
        let Ok(Some(content)) = spawn_blocking(move || store.read(digest)).await else {
            return Ok(Err(format!("the pod does not have the data file {}", digest.short())));
        };
        // The host notices that it exceeds its memory only after it has replied.
        self.record_crash(digest);
        let verdict = host.add_data(digest, &content).await?;
        drop(content);
        sleep(MEMORY_CHECK_DELAY).await;
        self.probe(host).await?;
        self.crashes.remove(&digest);
        self.table
            .send_modify(|table| table.complete_module(digest, verdict.clone()));
        Ok(verdict)
    }

    /// Returns `None` while the host compiles this module, or another one before it.
    async fn add_module(&mut self, host: &mut HostProcess, digest: Digest) -> Result<Option<Verdict>, HostFailure> {
        let known = self.table.borrow().module_verdict(digest);
        if known.is_some() || self.compilation.is_some() {
            return Ok(known);
        }
        if self.is_held_back(digest) {
            self.table
                .send_modify(|table| table.complete_module(digest, Err(CRASHED.to_owned())));
            return Ok(self.table.borrow().module_verdict(digest));
        }
        let store = self.modules.clone();
        let read = move || Some((store.read(digest)?, store.read_image(digest).unwrap_or_default()));
        let Ok(Some((module, image))) = spawn_blocking(read).await else {
            self.table.send_modify(|table| table.forget_module(digest));
            return Ok(Some(Err(format!(
                "the pod does not have the module {}",
                digest.short()
            ))));
        };
        self.compilation = Some(Compilation {
            module: digest,
            deadline: Instant::now() + COMPILE_TIMEOUT,
        });
        host.start_module(digest, module, image).await.map(|()| None)
    }

    async fn poll_compilation(&mut self, host: &mut HostProcess) -> Result<(), HostFailure> {
        let Some(Compilation { module, deadline }) = self.compilation else {
            return Ok(());
        };
        if let Some(verdict) = host.poll_module().await? {
            self.compilation = None;
            self.crashes.remove(&module);
            self.table.send_modify(|table| table.complete_module(module, verdict));
        } else if deadline <= Instant::now() {
            return Err(HostFailure::Hung(COMPILE_TIMEOUT));
        }
        Ok(())
    }

    async fn set_check(&mut self, host: &mut HostProcess, file: &CheckFile) -> Result<Verdict, HostFailure> {
        let id = check_id(&file.path).unwrap_or_default();
        let Some(spec) = &file.spec else {
            host.remove_check(id).await?;
            return Ok(Err(
                "its file is not valid for this agent; use the controller's version of haptic".to_owned(),
            ));
        };
        if self.is_held_back(file.digest) {
            return Ok(Err(CRASHED.to_owned()));
        }
        for source in &file.key_sources {
            self.offer_keys(host, *source).await?;
            self.keys.wait.begin();
        }
        let verdict = host
            .set_check(id, spec)
            .await
            .inspect_err(|_| self.record_crash(file.digest))?;
        if verdict.is_ok() {
            self.crashes.remove(&file.digest);
        }
        Ok(verdict)
    }

    fn is_held_back(&self, digest: Digest) -> bool {
        self.crashes
            .get(&digest)
            .is_some_and(|crashes| Instant::now() < crashes.retry_at)
    }

    fn record_crash(&mut self, digest: Digest) {
        let count = self.crashes.get(&digest).map_or(0, |crashes| crashes.count) + 1;
        let delay = count
            .checked_sub(MAX_CRASHES)
            .map_or(Duration::ZERO, |attempts| CRASH_BACKOFF.delay(attempts));
        self.crashes.insert(
            digest,
            Crashes {
                count,
                retry_at: Instant::now() + delay,
            },
        );
    }
}
