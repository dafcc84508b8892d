//! A fake agent that implements the real fencing rules and supports fault injection. It writes no files and runs no
//! HAProxy. The effect of an apply on traffic is tested with the real agent.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use bytes::Bytes;
use haptic_agent_api::{
    API_VERSION, AgentState, ApplyManifest, ApplyMode, ApplyResult, CheckTotals, Conflict, ConflictReason, FailedCheck,
    HaproxyState, Inventory, RequestEngine, Serving, Timing, Token, TrafficReport, WorkerIdentity,
};
use haptic_model::{Digest, MinorVersion, Mode, ModuleCode, Plan, PlanId};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};

use crate::agent::{Agent, AgentError, ApplyResponse, BoxFuture, Connect, PlanStored, PlanUploaded, StateQuery};

/// A fault to inject into the next apply.
#[derive(Clone, Debug)]
pub enum Fault {
    /// The request does not arrive.
    Unreachable,
    /// The apply succeeds, but its response is lost.
    LoseResponse,
    /// HAProxy rejects the file set, and the agent rolls back.
    RejectReload(&'static str),
    /// Another plan was applied first.
    ConcurrentApply(PlanId),
    /// The agent has lost the content of its files.
    LoseFiles,
    /// The agent has restarted, so it needs a complete manifest.
    Restart,
    /// A newer leader has written.
    NewerLeader,
    /// The reload is deferred until the reload interval has elapsed.
    Schedule,
}

#[derive(Clone)]
pub struct FakeAgent {
    inner: Arc<Mutex<Inner>>,
    /// Each apply acquires a permit, so a test can block the agent by holding all of them.
    pub gate: Arc<Semaphore>,
    applies: watch::Sender<Vec<ApplyManifest>>,
}

/// The agent's behaviour on state requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResponseMode {
    Normal,
    /// The connection is refused.
    RefuseConnection,
    /// The request is accepted but never gets a response.
    Hang,
}

struct Inner {
    response_mode: ResponseMode,
    state_requests: usize,
    blocked_applies: usize,
    state: AgentState,
    document: Option<Arc<Plan>>,
    faults: VecDeque<Fault>,
    /// The plans that the worker has run since its last reload.
    history: Vec<PlanId>,
}

#[derive(Debug, thiserror::Error)]
#[error("connection refused")]
struct ConnectionRefused;

// === impl FakeAgent ===

impl Default for FakeAgent {
    fn default() -> Self {
        Self::new()
    }
}

impl FakeAgent {
    pub fn new() -> Self {
        let state = AgentState {
            features: haptic_agent_api::features(Some(&RequestEngine::LOADED)),
            api_version: API_VERSION,
            agent_version: "0".to_owned(),
            haproxy: Some(HaproxyState {
                version: "3.2.26".to_owned(),
                minor: MinorVersion::new(3, 2),
                worker: WorkerIdentity {
                    pid: 10,
                    start_ticks: 1,
                },
            }),
            haproxy_binary: None,
            request_engine: Some(RequestEngine::LOADED),
            token: Token::default(),
            applied_plan: None,
            running_plan: None,
            lkg_plan: None,
            plan: None,
            files: BTreeMap::new(),
            inventory: Inventory::default(),
            reload_pending: false,
            pending_deletes: Vec::new(),
            failed_checks: Vec::new(),
            reloads: 0,
            last_apply: None,
            audit: None,
        };
        Self {
            inner: Arc::new(Mutex::new(Inner {
                response_mode: ResponseMode::Normal,
                state_requests: 0,
                blocked_applies: 0,
                state,
                document: None,
                faults: VecDeque::new(),
                history: Vec::new(),
            })),
            gate: Arc::new(Semaphore::new(1)),
            applies: watch::Sender::new(Vec::new()),
        }
    }

    /// Returns a factory that connects every pod to this agent.
    pub fn connect(&self) -> Connect {
        let agent = self.clone();
        Arc::new(move |_| Arc::new(agent.clone()) as Arc<dyn Agent>)
    }

    pub fn fail_next(&self, fault: Fault) {
        self.inner.lock().faults.push_back(fault);
    }

    pub fn set_response_mode(&self, response_mode: ResponseMode) {
        self.inner.lock().response_mode = response_mode;
    }

    /// Modifies the state that the agent reports.
    pub fn modify_state(&self, change: impl FnOnce(&mut AgentState)) {
        change(&mut self.inner.lock().state);
    }

    /// Returns the number of state requests.
    pub fn state_requests(&self) -> usize {
        self.inner.lock().state_requests
    }

    /// Returns the number of blocked applies.
    pub fn blocked_applies(&self) -> usize {
        self.inner.lock().blocked_applies
    }

    /// Returns all received manifests, oldest first.
    pub fn applies(&self) -> Vec<ApplyManifest> {
        self.applies.borrow().clone()
    }

    /// Waits until `count` manifests have arrived.
    pub async fn applied(&self, count: usize) -> Vec<ApplyManifest> {
        let mut applies = self.applies.subscribe();
        let enough = applies.wait_for(|applies| applies.len() >= count);
        let waited = tokio::time::timeout(std::time::Duration::from_mins(5), enough).await;
        waited
            .expect("timed out waiting for applies")
            .expect("the agent is alive")
            .clone()
    }

    pub fn state_now(&self) -> AgentState {
        self.inner.lock().state.clone()
    }

    pub fn document(&self) -> Option<PlanId> {
        self.inner.lock().document.as_ref().map(|plan| plan.id)
    }

    /// Simulates an HAProxy crash with a fallback: a new worker runs an earlier plan.
    pub fn fall_back(&self, plan: PlanId) {
        let mut inner = self.inner.lock();
        inner.state.applied_plan = Some(plan);
        inner.state.running_plan = Some(plan);
        inner.state.reload_pending = false;
        if let Some(haproxy) = &mut inner.state.haproxy {
            haproxy.worker.pid += 1;
        }
    }

    /// Performs the scheduled reload, which loads the plan on disk.
    pub fn reload_now(&self) {
        let mut inner = self.inner.lock();
        inner.state.running_plan = inner.state.applied_plan;
        inner.state.reload_pending = false;
        inner.state.reloads += 1;
    }

    fn error() -> AgentError {
        AgentError {
            operation: "the request",
            pod: "fake".into(),
            source: Arc::new(ConnectionRefused),
        }
    }
}

impl Agent for FakeAgent {
    fn state(&self, query: StateQuery) -> BoxFuture<'_, Result<AgentState, AgentError>> {
        Box::pin(async move {
            let response_mode = {
                let mut inner = self.inner.lock();
                inner.state_requests += 1;
                inner.response_mode
            };
            match response_mode {
                ResponseMode::Normal => {}
                ResponseMode::RefuseConnection => return Err(Self::error()),
                ResponseMode::Hang => std::future::pending().await,
            }
            let inner = self.inner.lock();
            let mut state = inner.state.clone();
            state.audit.take_if(|_| query != StateQuery::Verified);
            if query == StateQuery::WithPlan {
                state.plan = inner
                    .document
                    .as_ref()
                    .and_then(|plan| serde_json::to_value(&**plan).ok());
            }
            Ok(state)
        })
    }

    fn serving(&self) -> BoxFuture<'_, Result<Serving, AgentError>> {
        Box::pin(async move {
            let state = &self.inner.lock().state;
            Ok(Serving {
                applied_plan: state.applied_plan,
                running_plan: state.running_plan,
                worker: state.haproxy.as_ref().map(|haproxy| haproxy.worker),
                reload_pending: state.reload_pending,
                pending_deletes: Some(state.pending_deletes.len()),
                failed_checks: FailedCheck::digest(&state.failed_checks),
            })
        })
    }

    fn apply(&self, manifest: ApplyManifest, parts: Vec<Bytes>) -> BoxFuture<'_, Result<ApplyResponse, AgentError>> {
        Box::pin(async move {
            self.inner.lock().blocked_applies += 1;
            let _permit = self.gate.acquire().await.expect("the semaphore is never closed");
            let mut inner = self.inner.lock();
            inner.blocked_applies -= 1;
            let fault = inner.faults.pop_front();
            self.applies.send_modify(|applies| applies.push(manifest.clone()));
            match fault {
                Some(Fault::Unreachable) => return Err(Self::error()),
                Some(Fault::ConcurrentApply(plan)) => inner.state.applied_plan = Some(plan),
                Some(Fault::LoseFiles) => inner.state.files.clear(),
                Some(Fault::NewerLeader) => inner.state.token.leader_epoch = u64::MAX,
                _ => {}
            }
            if let Some(conflict) = inner.fence(&manifest, fault.as_ref()) {
                return Ok(ApplyResponse::Conflict(Box::new(conflict)));
            }
            assert_eq!(parts.len(), manifest.parts.len(), "every part has its content");
            let result = inner.process(&manifest, fault.as_ref());
            if matches!(fault, Some(Fault::LoseResponse)) {
                Err(Self::error())
            } else {
                Ok(ApplyResponse::Processed(Box::new(result)))
            }
        })
    }

    fn put_plan(&self, plan: Arc<Plan>) -> BoxFuture<'_, Result<PlanUploaded, AgentError>> {
        Box::pin(async move {
            let mut inner = self.inner.lock();
            if inner.state.applied_plan != Some(plan.id) {
                return Ok(PlanUploaded {
                    outcome: PlanStored::Superseded,
                    bytes: 0,
                });
            }
            inner.document = Some(plan);
            Ok(PlanUploaded {
                outcome: PlanStored::Stored,
                bytes: 0,
            })
        })
    }

    fn put_module(&self, _: Digest, _: ModuleCode) -> BoxFuture<'_, Result<(), AgentError>> {
        Box::pin(async { Ok(()) })
    }

    fn check_totals(&self) -> BoxFuture<'_, Result<Vec<CheckTotals>, AgentError>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    fn backend_traffic(&self, _: Vec<String>) -> BoxFuture<'_, Result<TrafficReport, AgentError>> {
        Box::pin(async { Ok(TrafficReport::Unsupported) })
    }

    fn exchange_keys(&self) -> BoxFuture<'_, Result<(), AgentError>> {
        Box::pin(async { Ok(()) })
    }

    fn hand_over_keys(&self) -> BoxFuture<'_, Result<(), AgentError>> {
        self.exchange_keys()
    }
}

// === impl Inner ===

impl Inner {
    fn fence(&self, manifest: &ApplyManifest, fault: Option<&Fault>) -> Option<Conflict> {
        let state = &self.state;
        let conflict = |reason, missing| {
            let message = format!("{reason:?}");
            Some(Conflict {
                reason,
                message,
                missing,
                missing_modules: Vec::new(),
                state: Box::new(state.clone()),
            })
        };
        if manifest.token.leader_epoch < state.token.leader_epoch {
            return conflict(ConflictReason::StaleEpoch, Vec::new());
        }
        if manifest.expected_plan.is_some() && manifest.expected_plan != state.applied_plan {
            return conflict(ConflictReason::PrevMismatch, Vec::new());
        }
        if manifest.expected_plan.is_none() && manifest.mode != ApplyMode::Reload {
            return conflict(ConflictReason::UnknownBaseline, Vec::new());
        }
        if manifest.delta.is_some() && matches!(fault, Some(Fault::Restart | Fault::LoseFiles)) {
            return conflict(ConflictReason::UnknownBaseline, Vec::new());
        }
        let worker = state.haproxy.as_ref().map(|haproxy| haproxy.worker);
        if manifest.mode == ApplyMode::Auto && manifest.expected_worker != worker {
            return conflict(ConflictReason::WorkerMismatch, Vec::new());
        }
        let is_present = |path, digest| manifest.parts.contains(path) || state.files.get(path) == Some(digest);
        let absent = manifest
            .listed_files()
            .iter()
            .filter(|file| !is_present(&file.path, &file.digest));
        let missing: Vec<_> = absent.map(|file| file.path.clone()).collect();
        if missing.is_empty() {
            None
        } else {
            conflict(ConflictReason::Missing, missing)
        }
    }

    fn process(&mut self, manifest: &ApplyManifest, fault: Option<&Fault>) -> ApplyResult {
        let state = &mut self.state;
        state.token = manifest.token;
        self.history.extend(state.running_plan);
        if manifest.validated_plan.is_some_and(|plan| self.history.contains(&plan)) {
            state.lkg_plan = manifest.validated_plan;
        }
        let before = (state.applied_plan, state.files.clone());
        state.applied_plan = Some(manifest.plan_id);
        state.files.retain(|path, _| {
            manifest
                .delta
                .as_ref()
                .is_some_and(|delta| !delta.removed.contains(path))
        });
        state.files.extend(
            manifest
                .listed_files()
                .iter()
                .map(|file| (file.path.clone(), file.digest)),
        );
        let mut mode = Mode::Runtime;
        let mut error = None;
        match (manifest.mode, fault) {
            (ApplyMode::Reload, Some(Fault::RejectReload(output))) => {
                (state.applied_plan, state.files) = before;
                error = Some((*output).to_owned());
                mode = Mode::Rejected;
            }
            (ApplyMode::Reload, Some(Fault::Schedule)) => {
                state.reload_pending = true;
                mode = Mode::Scheduled;
            }
            (ApplyMode::Reload, _) => {
                state.running_plan = state.applied_plan;
                state.lkg_plan = state.applied_plan;
                state.reloads += 1;
                if let Some(haproxy) = &mut state.haproxy {
                    haproxy.worker.pid += 1;
                }
                mode = Mode::Reload;
            }
            (ApplyMode::Auto, _) => state.running_plan = state.applied_plan,
        }
        if mode == Mode::Reload {
            self.history.clear();
        }
        if mode == Mode::Runtime && manifest.validated_plan == Some(manifest.plan_id) {
            state.lkg_plan = manifest.validated_plan;
        }
        let result = ApplyResult {
            ok: error.is_none(),
            mode,
            plan_id: manifest.plan_id,
            applied_plan: state.applied_plan,
            running_plan: state.running_plan,
            worker: state.haproxy.as_ref().map(|haproxy| haproxy.worker),
            reasons: manifest.reasons.clone(),
            ops_run: manifest.ops.len(),
            rolled_back: error.is_some(),
            error,
            unbound: Vec::new(),
            lkg_plan: state.lkg_plan,
            inventory: None,
            failed_checks: state.failed_checks.clone(),
            timing: Timing::default(),
        };
        state.last_apply = Some(result.clone());
        result
    }
}
