//! The task that owns the file tree, the record and the HAProxy process. It handles requests, master exits, scheduled
//! reloads and pending deletions one at a time.

mod apply;
mod binds;
mod checks;
mod deletions;
mod drain;
mod environment;
mod fallback;
mod fence;
mod guards;
mod late_write;
mod lingering;
mod load;
mod old_workers;
mod recover;
mod worker;

use std::{
    collections::{BTreeSet, HashMap},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use haptic_agent_api::{
    API_VERSION, AgentState, ApplyResult, BindAddress, ConflictReason, FailedCheck, HaproxyState, Inventory,
    RequestEngine, Serving, WorkerIdentity,
};
use haptic_haproxy::{
    engine_probe::InstalledEngine,
    inspect::Inspector,
    process::{Exit, Launch, Master, ProcessIdentity, Running},
    runtime::{Deletion, OldWorker, RuntimeClient},
    version::NEWEST_TESTED,
};
use haptic_model::{GuardChanges, PlanId};
use haptic_util::{AtomicFile, Backoff, ErrorChain};
use tokio::{
    sync::{mpsc, watch},
    task::JoinSet,
    time::{Instant, sleep_until},
};
use tokio_util::sync::CancellationToken;
use tracing::{Instrument as _, error, info, info_span, warn};

pub(crate) use self::drain::Drain;
use crate::{
    AgentConfig, AgentError, AgentRequest, ApplyRejection, ApplyStep, PlanStored,
    engine::{checks::CheckSync, fallback::Restarts, late_write::LateWrite, old_workers::LimitTrigger},
    history::History,
    listing::Listing,
    output::OutputReader,
    passwords::PasswordServer,
    record::{Record, RecordFile},
    request_host::{ModuleStore, RequestHost},
    sensitive::SensitiveFiles,
    sizing::Sizing,
    tree::{Tree, file_error},
    tunnels::TunnelSweeper,
    watchdog::{Watchdog, WorkerHealth},
};

/// Initial and maximum backoff between retries of pending deletions.
const DELETE_BACKOFF: Backoff = Backoff::new(Duration::from_millis(20), Duration::from_secs(2));
/// Grace period before the orphaned processes of a dead master are killed.
const LEFTOVER_GRACE: Duration = Duration::from_millis(500);

/// The agent's event loop. The [`Agent`](crate::Agent) handle responds only while this task runs.
pub struct AgentTask {
    config: AgentConfig,
    launch: Launch,
    master: Master,
    runtime: RuntimeClient,
    inspector: Inspector,
    watchdog: Watchdog,
    /// The HAProxy processes that the watchdog probes.
    watched: watch::Sender<Option<Running>>,
    health: Arc<WorkerHealth>,
    inbox: mpsc::Receiver<AgentRequest>,
    serving_tx: watch::Sender<Serving>,
    tree: Tree,
    listing: Listing,
    sensitive: SensitiveFiles,
    record: Record,
    record_file: RecordFile,
    history: History,
    /// The files that the current apply writes after its response.
    late_write: Option<LateWrite>,
    /// The HAProxy processes as last observed.
    running: Option<Running>,
    exit: Option<Exit>,
    output: Option<OutputReader>,
    /// The file that an adopted HAProxy writes to instead of the pipes.
    log_file: Option<PathBuf>,
    sizing: Sizing,
    passwords: Option<PasswordServer>,
    request_host: RequestHost,
    /// The request engine, or why HAProxy cannot load it. `None` if this agent has none.
    request_engine: Option<Result<InstalledEngine, String>>,
    checks: CheckSync,
    /// The workers that are finishing their connections, oldest first.
    old_workers: Vec<ProcessIdentity>,
    old_worker_check_at: Option<Instant>,
    old_worker_maps: HashMap<WorkerIdentity, OldWorker>,
    /// The changes that the old workers receive once the files on disk are active.
    queued_guards: GuardChanges,
    /// Set after a stop request, so that HAProxy's exit does not trigger a restart.
    stopped: bool,
    /// The files that the worker has loaded. `None` means unknown, which only a reload resolves.
    inventory: Option<Inventory>,
    /// The addresses that HAProxy listens on, according to the last loaded apply. `None` means unknown.
    binds: Option<BTreeSet<BindAddress>>,
    /// The addresses that HAProxy will listen on after the scheduled reload. `None` means unchanged.
    pending_binds: Option<Vec<BindAddress>>,
    lingering: Vec<lingering::LingeringBackends>,
    deletions: Vec<Deletion>,
    delete_at: Option<Instant>,
    delete_backoff: Duration,
    last_delete: Option<Instant>,
    last_load: Option<Instant>,
    last_repair: Option<Instant>,
    load_at: Option<Instant>,
    start_at: Option<Instant>,
    restarts: Restarts,
    reloads: u64,
    last_apply: Option<ApplyResult>,
}

/// The event that woke the task.
enum TaskEvent {
    Request(Option<AgentRequest>),
    MasterExited,
    WorkerReplaced,
    Load,
    Delete,
    CheckLingering,
    Start,
    CheckOldWorkers,
    CleanUpChecks,
    Shutdown,
}

// === impl AgentTask ===

impl AgentTask {
    pub(crate) async fn open(
        config: AgentConfig,
        inbox: mpsc::Receiver<AgentRequest>,
        serving_tx: watch::Sender<Serving>,
        health: Arc<WorkerHealth>,
    ) -> Result<Self, AgentError> {
        for directory in [&config.base_dir, &config.state_dir, &config.state_dir.join("plans")] {
            std::fs::create_dir_all(directory).map_err(file_error("create", directory))?;
        }
        let launch = Launch {
            binary: config.haproxy.path.clone(),
            config: config.base_dir.join(haptic_model::CONFIG_PATH),
            run_dir: config.run_dir.clone(),
            start_timeout: config.start_timeout,
        };
        let record_file = RecordFile::new(&config.state_dir);
        let record = record_file.read()?.unwrap_or_default();
        let mut tree = Tree::open(&config.base_dir)?;
        tree.sweep_backups(&record)?;
        if config.haproxy.minor > NEWEST_TESTED {
            let version = &config.haproxy.version;
            tracing::warn!("HAProxy {version} is newer than {NEWEST_TESTED}, the newest that haptic is tested with");
        }
        let sizing = Sizing::detect(config.limits);
        info!(
            memory_limit = sizing.limits.memory_bytes,
            cpu_limit = sizing.limits.cpu_millicores,
            maxconn = sizing.max_connections,
            nbthread = sizing.threads,
            "chose HAProxy's defaults from the container's limits"
        );
        let mut task = Self {
            master: Master::new(&launch.master_socket(), config.reload_timeout),
            runtime: RuntimeClient::new(&launch.worker_socket(), config.haproxy.minor, config.runtime_timeout),
            inspector: Inspector::new(&launch.worker_socket(), config.runtime_timeout),
            watchdog: Watchdog::new(
                &launch.worker_socket(),
                config.hang_timeout,
                health.clone(),
                config.metrics.clone(),
            ),
            watched: watch::Sender::new(None),
            health,
            launch,
            inbox,
            serving_tx,
            tree,
            listing: Listing::default(),
            sensitive: SensitiveFiles::default(),
            record,
            record_file,
            history: History::default(),
            late_write: None,
            running: None,
            exit: None,
            output: None,
            log_file: None,
            sizing,
            passwords: config
                .verify_passwords
                .then(|| PasswordServer::new(&config.run_dir, sizing)),
            request_host: RequestHost::open(&config)?,
            request_engine: environment::install_request_engine(&config).await,
            checks: CheckSync::default(),
            old_workers: Vec::new(),
            old_worker_check_at: None,
            old_worker_maps: HashMap::new(),
            queued_guards: GuardChanges::default(),
            stopped: false,
            inventory: None,
            binds: None,
            pending_binds: None,
            lingering: Vec::new(),
            deletions: Vec::new(),
            delete_at: None,
            delete_backoff: DELETE_BACKOFF.initial,
            last_delete: None,
            last_load: None,
            last_repair: None,
            load_at: None,
            start_at: None,
            restarts: Restarts::default(),
            reloads: 0,
            last_apply: None,
            config,
        };
        task.recover_guards();
        // After an interrupted apply, the worker may use checks that the recovery removes from the disk.
        task.sync_checks();
        task.recover().await?;
        task.update_old_workers().await;
        Ok(task)
    }

    pub(crate) fn inspector(&self) -> Inspector {
        self.inspector.clone()
    }

    pub(crate) fn modules(&self) -> Arc<ModuleStore> {
        self.request_host.modules.clone()
    }

    /// Runs until `shutdown` is cancelled, every handle is dropped, or an error occurs that is not specific to one
    /// request. HAProxy is left running.
    pub async fn run(mut self, shutdown: CancellationToken) -> Result<(), AgentError> {
        // Dropping the set stops these tasks.
        let mut tasks = JoinSet::new();
        tasks.spawn(self.watchdog.clone().run(self.watched.subscribe()));
        let sweeper = TunnelSweeper::new(self.launch.clone(), self.config.runtime_timeout);
        tasks.spawn(sweeper.run(self.watched.subscribe()));

        loop {
            self.repair_if_unknown();
            self.schedule_check_cleanup();
            let wake = self.wake(&shutdown).await;
            let outcome = match wake {
                TaskEvent::Shutdown | TaskEvent::Request(None) => return Ok(()),
                TaskEvent::Request(Some(request)) => self.handle_request(request).await,
                TaskEvent::MasterExited => self.on_master_exit().await,
                TaskEvent::Load => self.load_scheduled().await,
                TaskEvent::Delete => {
                    // Pending deletions are dropped when their worker is replaced. Check for that here rather than
                    // during an apply, whose fence has already verified the worker.
                    self.delete_at = None;
                    if self.observe_worker().await.is_some() {
                        self.retry_deletions().await;
                    }
                    Ok(())
                }
                TaskEvent::CheckLingering => {
                    if self.observe_worker().await.is_some() {
                        self.check_lingering().await;
                    } else {
                        // The reload that follows removes them.
                        self.lingering.clear();
                    }
                    Ok(())
                }
                TaskEvent::WorkerReplaced => {
                    self.observe_worker().await;
                    Ok(())
                }
                TaskEvent::Start => self.restart().await,
                TaskEvent::CheckOldWorkers => {
                    self.limit_old_workers(LimitTrigger::Periodic).await;
                    Ok(())
                }
                TaskEvent::CleanUpChecks => {
                    self.clean_up_checks();
                    Ok(())
                }
            };
            let outcome = match outcome {
                Ok(()) => self.finish_late_write(&shutdown).await,
                failed @ Err(_) => failed,
            };
            // The response has been sent, so deleting backups now delays no caller.
            if let Err(error) = outcome.and_then(|()| self.tree.delete_released()) {
                error!(%error, "agent is exiting after a fatal error");
                return Err(error);
            }
        }
    }

    async fn wake(&mut self, shutdown: &CancellationToken) -> TaskEvent {
        let exit = &self.exit;
        let load_at = self.load_at;
        let delete_at = self.delete_at;
        let lingering_check_at = self.lingering_check_at();
        let start_at = self.start_at;
        let exited = async {
            match exit {
                Some(exit) => exit.wait().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = shutdown.cancelled() => TaskEvent::Shutdown,
            () = exited => TaskEvent::MasterExited,
            () = self.health.replaced.notified() => TaskEvent::WorkerReplaced,
            () = at(self.old_worker_check_at) => TaskEvent::CheckOldWorkers,
            () = at(self.checks.cleanup_at) => TaskEvent::CleanUpChecks,
            () = at(load_at) => TaskEvent::Load,
            request = self.inbox.recv() => TaskEvent::Request(request),
            () = at(delete_at) => TaskEvent::Delete,
            () = at(lingering_check_at) => TaskEvent::CheckLingering,
            () = at(start_at) => TaskEvent::Start,
        }
    }

    /// Handles one request. It is not an error if the caller has stopped waiting for the response.
    async fn handle_request(&mut self, request: AgentRequest) -> Result<(), AgentError> {
        match request {
            AgentRequest::State {
                with_plan,
                verify,
                reply,
            } => {
                let audit = if verify { self.verify().await } else { None };
                self.repair_if_unknown();
                let _ = reply.send(AgentState {
                    audit,
                    ..self.state(with_plan)
                });
            }
            AgentRequest::Serving { reply } => {
                let pending_deletes = Some(self.pending_deletions().count());
                let failed_checks = FailedCheck::digest(&self.failed_checks());
                let running_plan = self.running_plan();
                let _ = reply.send(Serving {
                    running_plan,
                    pending_deletes,
                    failed_checks,
                    ..self.serving()
                });
            }
            AgentRequest::Apply { body, reply } => {
                let summary = apply::ApplySummary::from_body(&body);
                let is_delta = body.manifest.delta.is_some();
                let span = info_span!("apply", correlation = summary.correlation());
                let outcome = match self.apply(*body).instrument(span).await {
                    Err(apply::ApplyError::Agent(error)) if error.is_simulated_crash() => return Err(error),
                    Err(apply::ApplyError::Agent(error)) => {
                        Err(ApplyRejection::Unavailable(ErrorChain(&error).to_string()))
                    }
                    Err(apply::ApplyError::Rejected(rejection)) => Err(rejection),
                    Ok(result) => {
                        self.last_apply = Some(result.clone());
                        Ok(result)
                    }
                };
                if !matches!(&outcome, Err(ApplyRejection::Conflict(conflict)) if conflict.reason == ConflictReason::Loading)
                {
                    self.settle_checks();
                }
                if outcome.is_ok() && !is_delta {
                    self.sync_checks();
                }
                self.report_outcome(&summary, &outcome);
                let _ = reply.send(outcome);
                // The connection's task runs on this thread, so yield to let it send the response first.
                tokio::task::yield_now().await;
            }
            AgentRequest::PutPlan {
                plan_id,
                document,
                reply,
            } => {
                let _ = reply.send(self.put_plan(plan_id, &document));
            }
            AgentRequest::MarkDraining { reply } => {
                self.mark_draining().await;
                let _ = reply.send(());
            }
            AgentRequest::StopListening { reply } => {
                let _ = reply.send(self.stop_listening().await?);
            }
            AgentRequest::StopHaproxy { drain, reply } => {
                self.end_supervision();
                let outcome = self.launch.stop(drain).await;
                self.set_running(None);
                let _ = reply.send(outcome);
            }
        }
        Ok(())
    }

    fn serving(&self) -> Serving {
        Serving {
            applied_plan: self.record.applied.map(|set| set.plan),
            running_plan: self.record.running.filter(|_| self.running.is_some()),
            worker: self.running.map(|running| identity(running.worker)),
            reload_pending: self.record.reload_pending,
            pending_deletes: None,
            failed_checks: None,
        }
    }

    /// Returns the plan that the worker is known to run. Without it, the controller has no baseline and requests a
    /// reload.
    fn running_plan(&self) -> Option<PlanId> {
        self.record
            .running
            .filter(|_| self.inventory.is_some() && !self.health.is_unresponsive())
    }

    fn state(&self, with_plan: bool) -> AgentState {
        let haproxy = self.running.map(|running| HaproxyState {
            version: self.config.haproxy.version.clone(),
            minor: self.config.haproxy.minor,
            worker: identity(running.worker),
        });
        let plan = self
            .record
            .applied
            .filter(|_| with_plan)
            .and_then(|applied| self.stored_plan(applied.plan));
        let request_engine = self.request_engine.as_ref().map(|probed| match probed {
            Ok(_) => RequestEngine::LOADED,
            Err(reason) => RequestEngine::Error(reason.clone()),
        });

        AgentState {
            api_version: API_VERSION,
            agent_version: env!("CARGO_PKG_VERSION").to_owned(),
            features: haptic_agent_api::features(request_engine.as_ref()),
            haproxy,
            haproxy_binary: Some(self.config.haproxy.minor),
            request_engine,
            token: self.record.token,
            applied_plan: self.record.applied.map(|set| set.plan),
            running_plan: self.running_plan(),
            lkg_plan: self.record.lkg.map(|set| set.plan),
            plan,
            files: (*self.tree.files).clone(),
            inventory: self.inventory.clone().unwrap_or_default(),
            reload_pending: self.record.reload_pending,
            pending_deletes: self.pending_deletions().map(|deletion| deletion.to_string()).collect(),
            failed_checks: self.failed_checks(),
            reloads: self.reloads,
            last_apply: self.last_apply.clone(),
            audit: None,
        }
    }

    fn stored_plan(&self, plan: PlanId) -> Option<serde_json::Value> {
        let text = std::fs::read(self.plan_path(plan)).ok()?;
        serde_json::from_slice(&text).ok()
    }

    fn put_plan(&self, plan: PlanId, document: &[u8]) -> Result<PlanStored, AgentError> {
        let applied = self.record.applied.map(|set| set.plan);
        if applied != Some(plan) {
            return Ok(PlanStored::Superseded(applied));
        }
        let path = self.plan_path(plan);
        AtomicFile::new(&path)
            .single_writer()
            .write(document)
            .map_err(file_error("write", &path))?;
        self.drop_old_plans()?;
        Ok(PlanStored::Stored)
    }

    /// Deletes stored plan documents, except those of plans that may still become the applied plan.
    fn drop_old_plans(&self) -> Result<(), AgentError> {
        let retained: Vec<PathBuf> = [self.record.applied, self.record.lkg, self.record.undo.base]
            .into_iter()
            .flatten()
            .map(|set| self.plan_path(set.plan))
            .collect();
        let directory = self.config.state_dir.join("plans");
        for entry in std::fs::read_dir(&directory).map_err(file_error("list", &directory))? {
            let path = entry.map_err(file_error("list", &directory))?.path();
            if !retained.contains(&path) {
                std::fs::remove_file(&path).map_err(file_error("remove", &path))?;
            }
        }
        Ok(())
    }

    fn plan_path(&self, plan: PlanId) -> PathBuf {
        self.config.state_dir.join("plans").join(format!("{plan}.json"))
    }

    /// Runs the fault hook.
    #[cfg(debug_assertions)]
    fn at(&self, step: ApplyStep) -> Result<(), AgentError> {
        use crate::{Fault, FaultTarget};

        let Some(hook) = &self.config.fault_hook else {
            return Ok(());
        };
        match hook.at(step, FaultTarget { running: self.running }) {
            Fault::Continue => Ok(()),
            Fault::Crash => Err(AgentError::Crashed),
        }
    }

    #[cfg(not(debug_assertions))]
    #[expect(
        clippy::unused_self,
        clippy::unnecessary_wraps,
        reason = "the signature of the debug build"
    )]
    fn at(&self, _: ApplyStep) -> Result<(), AgentError> {
        Ok(())
    }

    /// Stores the record, and returns whether that has succeeded. A full disk must not stop a restart, a reload or a
    /// restore. Until the next write, a recovery starts from the older record, so its backups must stay.
    fn save(&mut self) -> bool {
        self.publish_state();
        let written = self.record_file.write(&mut self.record);
        if let Err(error) = &written {
            warn!(error = %ErrorChain(error), "failed to record the agent's state; no change is applied until that works");
        }
        written.is_ok()
    }

    /// Publishes the current state to readers that must not block on a reload.
    fn publish_state(&self) {
        let serving = self.serving();
        let epoch = self.record.token.leader_epoch;
        self.config
            .metrics
            .set_state(serving.worker.is_some(), serving.reload_pending, epoch);
        self.serving_tx
            .send_if_modified(|serving_tx| std::mem::replace(serving_tx, serving) != serving);
    }

    /// Restarts HAProxy after the master has exited.
    async fn on_master_exit(&mut self) -> Result<(), AgentError> {
        warn!("HAProxy master exited; restarting it");
        self.set_running(None);
        if let Err(error) = self.launch.kill_leftovers(LEFTOVER_GRACE).await {
            warn!(%error, "failed to kill the orphaned processes of the HAProxy master");
        }
        self.restart().await
    }

    fn has_config(&self) -> bool {
        self.tree.files.contains_key(haptic_model::CONFIG_PATH)
    }
}

impl std::fmt::Debug for AgentTask {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AgentTask")
            .field("record", &self.record)
            .field("running", &self.running)
            .finish_non_exhaustive()
    }
}

pub(crate) fn identity(process: ProcessIdentity) -> WorkerIdentity {
    WorkerIdentity {
        pid: process.pid,
        start_ticks: process.start_ticks,
    }
}

async fn at(instant: Option<Instant>) {
    match instant {
        Some(instant) => sleep_until(instant).await,
        None => std::future::pending().await,
    }
}
