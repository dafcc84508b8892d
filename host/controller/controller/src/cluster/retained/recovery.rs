//! Deploys the retained configuration to pods that have none, while no controller can render.
//!
//! It runs on a leader that has no deployable render, and on a replica without an active configuration if there is no
//! leader. It needs no epoch of its own: it applies with the token that the agent already has, which is 0 in a new pod.
//! The agent therefore rejects the apply as soon as any leader has written to that pod.

use std::{collections::BTreeSet, convert::Infallible, sync::Arc, time::Duration};

use futures_util::future::join_all;
use haptic_agent_api::{API_VERSION, AgentState, ApplyManifest, ApplyMode, ManifestFile};
use haptic_config::ConfigCheckBudget;
use haptic_kubernetes::{ApiError, ElectionClock, ElectionSettings, ListContent, is_held_by_another, kinds::POD};
use haptic_model::{CONFIG_PATH, Digest, FileSet, MinorVersion, ModuleCode, PlanId, RequestModules};
use haptic_pipeline::{
    config_check::{CancelOnDrop, ConfigCheckRequest, ConfigCheckResult},
    redact::{redacted, redacted_output},
};
use haptic_stages::{
    agent::{Agent, ApplyResponse, StateQuery, client},
    checks, engine,
    pod::Endpoint,
};
use haptic_status::config_state::ConfigOwner;
use haptic_util::Backoff;
use prometheus_client::{metrics::gauge::Gauge, registry::Registry};
use thiserror::Error;
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep},
};

use crate::{
    archive::decode,
    cluster::{
        config::{
            credentials::AgentCredentials,
            watch::{ObservedConfig, default_lease_name},
        },
        context::ProcessContext,
        discovery::{Rejection, agent_address, decode_pod},
        retained::{
            head::{Checkpoint, Secrets},
            part_name,
            report::{RecoveryOutcome, Reports},
        },
    },
};

const POLL_INTERVAL: Duration = Duration::from_secs(2);
const BACKOFF: Backoff = Backoff::new(POLL_INTERVAL, Duration::from_secs(16));
/// The time after which a start that has neither succeeded nor failed counts as unable to render.
const START_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct Recovery {
    shared: Arc<ProcessContext>,
    credentials: Option<AgentCredentials>,
    /// The last time that an iteration was active, or the start of the process.
    last_active: Instant,
    reports: Reports,
    active: Gauge,
}

/// The reason why a pod does not get the retained configuration.
#[derive(Debug, Error)]
pub(super) enum Unavailable {
    #[error("a request to the API server failed: {0}")]
    Api(#[from] ApiError),
    #[error("the credentials for the agents are missing or invalid")]
    Credentials,
    #[error("a newer plan was sent to the pods after plan {} was stored", .0.0.short())]
    Superseded(PlanId),
    #[error("Secret {0} is missing or damaged")]
    Damaged(String),
    #[error("the state of pod {pod} is unknown: {error}")]
    Unreachable { pod: String, error: String },
    #[error("pod {0} does not run the retained plan, or has a pending reload")]
    Differs(String),
    #[error("haproxy -c failed: {0}")]
    ConfigCheck(String),
    #[error("pod {pod} failed to load it: {error}")]
    Apply { pod: String, error: String },
}

struct PodAgent {
    name: String,
    agent: Arc<dyn Agent>,
}

impl Recovery {
    pub(in crate::cluster) fn new(shared: Arc<ProcessContext>, registry: &mut Registry) -> Self {
        let active = Gauge::default();
        registry.register(
            "haptic_retained_config_active",
            "Whether this replica deployed the retained configuration to a pod and still cannot render",
            active.clone(),
        );
        Self {
            shared,
            credentials: None,
            last_active: Instant::now(),
            reports: Reports::default(),
            active,
        }
    }

    pub(crate) async fn run(mut self) -> Infallible {
        let mut interval = POLL_INTERVAL;
        loop {
            sleep(interval).await;
            let previous = std::mem::replace(&mut interval, POLL_INTERVAL);
            if !self.is_needed().await {
                self.active.set(0);
                self.reports = Reports::default();
                continue;
            }
            let Some(observed) = self.shared.config_updates.borrow().clone() else {
                continue;
            };
            let Some(owner) = &observed.owner else { continue };
            if let Err(reason) = self.recover(&observed, owner).await {
                self.reports
                    .send(&self.shared, owner, RecoveryOutcome::Unavailable(&reason))
                    .await;
                interval = BACKOFF.after(previous);
            }
        }
    }

    async fn is_needed(&mut self) -> bool {
        let shared = &*self.shared;
        if *shared.active.borrow() {
            self.last_active = Instant::now();
            return shared.term.borrow().render_error.is_some();
        }
        if shared.config_state.borrow().rejected.is_none() && self.last_active.elapsed() < START_TIMEOUT {
            return false;
        }
        let lease = shared
            .config_updates
            .borrow()
            .as_ref()
            .map_or_else(default_lease_name, |observed| observed.lease());
        let settings = ElectionSettings::new(&*shared.config.namespace, lease, shared.identity.clone());
        matches!(
            is_held_by_another(&shared.api, &settings, &ElectionClock::new(shared.clock.reader())).await,
            Ok(false)
        )
    }

    async fn recover(&mut self, observed: &ObservedConfig, owner: &ConfigOwner) -> Result<(), Unavailable> {
        let secrets = Secrets::new(&self.shared.api, owner);
        let head = secrets.head().await?.head;
        // Nothing was ever deployed, as in a new installation.
        let Some(checkpoint) = &head.checkpoint else {
            return Ok(());
        };
        let pods = self.pods(observed, checkpoint).await?;
        let summaries = join_all(pods.iter().map(|pod| pod.agent.serving())).await;
        if !summaries.iter().flatten().any(|summary| summary.applied_plan.is_none()) {
            return Ok(());
        }
        head.current().ok_or(Unavailable::Superseded(checkpoint.plan))?;
        let states = agreeing_states(&pods, checkpoint.plan, StateQuery::Verified).await?;
        let files = read_files(&secrets, owner, checkpoint).await?;
        let modules = read_modules(&secrets, owner, checkpoint).await?;
        let running = states.iter().filter_map(|state| Some(state.haproxy.as_ref()?.minor));
        self.check(&files, checkpoint, running.collect()).await?;

        let mut outcome = Ok(());
        for (index, pod) in pods
            .iter()
            .enumerate()
            .filter(|(index, _)| is_bootstrap(&states[*index]))
        {
            // The configuration check and earlier applies took time, in which a leader may have deployed.
            if !self.is_needed().await || secrets.head().await?.head != head {
                break;
            }
            let states = agreeing_states(&pods, checkpoint.plan, StateQuery::Recorded).await?;
            if !is_bootstrap(&states[index]) {
                continue;
            }
            match apply(pod, &states[index], checkpoint, &files, &modules).await {
                Ok(()) => {
                    self.active.set(1);
                    self.reports
                        .send(
                            &self.shared,
                            owner,
                            RecoveryOutcome::Active {
                                pod: &pod.name,
                                plan: checkpoint.plan,
                            },
                        )
                        .await;
                }
                Err(error) => {
                    outcome = Err(Unavailable::Apply {
                        pod: pod.name.clone(),
                        error,
                    });
                }
            }
        }
        outcome
    }

    /// Lists the pods by the checkpoint's selector, because the current configuration may be invalid.
    async fn pods(&mut self, observed: &ObservedConfig, checkpoint: &Checkpoint) -> Result<Vec<PodAgent>, Unavailable> {
        let shared = &*self.shared;
        let secret = observed.credentials_in_use.as_ref().or(observed.credentials.as_ref());
        let secret = secret.ok_or(Unavailable::Credentials)?;
        let namespace = &secret.key.namespace;
        let name = &secret.key.name;
        self.credentials.take_if(|known| !known.is_from_secret(namespace, name));
        let credentials = self
            .credentials
            .get_or_insert_with(|| AgentCredentials::new(namespace, name, shared.clock.clone()));
        credentials.update(secret.object.as_ref());
        let connect = client::connect(Some(credentials.identity().ok_or(Unavailable::Credentials)?));

        let labels: Vec<_> = checkpoint
            .pod_labels
            .iter()
            .map(|(label, value)| format!("{label}={value}"))
            .collect();
        let pods = POD
            .objects(&shared.api, &shared.config.namespace)
            .list(&labels.join(","), ListContent::Whole)
            .await?;
        // HAProxy must not start in a terminating pod.
        let pods = pods
            .iter()
            .filter_map(decode_pod)
            .filter(|pod| pod.metadata.deletion_timestamp.is_none());
        let agents = pods.filter_map(|pod| {
            let agent = connect(&Endpoint::Tls(agent_address(&pod, shared.agent_port)?));
            Some(PodAgent {
                name: pod.metadata.name?,
                agent,
            })
        });
        Ok(agents.collect())
    }

    /// Runs `haproxy -c -dr` for each version of the fleet. A new pod reports no version before its first apply.
    async fn check(
        &self,
        files: &Arc<FileSet>,
        checkpoint: &Checkpoint,
        mut versions: BTreeSet<MinorVersion>,
    ) -> Result<(), Unavailable> {
        versions.extend(&checkpoint.haproxy);
        if versions.is_empty() {
            versions.insert(self.shared.gate.haproxy);
        }
        let bounds = ConfigCheckBudget {
            time: checkpoint.check_timeout,
            memory: checkpoint.check_memory,
        };
        let cancel_on_drop = CancelOnDrop::default();
        for haproxy in versions {
            let checker = self.shared.gate.checker.clone();
            let files = files.clone();
            let cancelled = cancel_on_drop.cancellation();
            let ask = ConfigCheckRequest {
                haproxy,
                budget: bounds,
            };
            let error = match spawn_blocking(move || checker.check(&files, ask, &cancelled)).await {
                // Without a binary of that version the pod's own HAProxy decides, as it does after the render gate.
                Ok(ConfigCheckResult::Passed { .. } | ConfigCheckResult::Unavailable { .. }) => continue,
                Ok(ConfigCheckResult::Rejected { messages, .. }) => {
                    haptic_util::join(messages.iter().map(|message| redacted(&message.text)), "; ")
                }
                Ok(ConfigCheckResult::Unfinished { reason }) => reason.message,
                Err(error) => error.to_string(),
            };
            return Err(Unavailable::ConfigCheck(error));
        }
        Ok(())
    }
}

/// Reads the archive and verifies the digest of every part.
pub(super) async fn read_files(
    secrets: &Secrets,
    owner: &ConfigOwner,
    checkpoint: &Checkpoint,
) -> Result<Arc<FileSet>, Unavailable> {
    read_archive(secrets, owner, 0, &checkpoint.parts).await
}

/// Reads the modules. If they are damaged, only the checks that use them fail.
pub(super) async fn read_modules(
    secrets: &Secrets,
    owner: &ConfigOwner,
    checkpoint: &Checkpoint,
) -> Result<RequestModules, Unavailable> {
    if checkpoint.module_parts.is_empty() {
        return Ok(RequestModules::default());
    }
    match read_archive(secrets, owner, checkpoint.parts.len(), &checkpoint.module_parts).await {
        Ok(files) => {
            let modules = files
                .values()
                .map(|module| (module.sha256(), ModuleCode::uncompiled(module.content.bytes().clone())));
            Ok(Arc::new(modules.collect()))
        }
        Err(Unavailable::Damaged(_)) => Ok(RequestModules::default()),
        Err(error) => Err(error),
    }
}

async fn read_archive(
    secrets: &Secrets,
    owner: &ConfigOwner,
    first: usize,
    parts: &[Digest],
) -> Result<Arc<FileSet>, Unavailable> {
    let damaged = |index| Unavailable::Damaged(part_name(&owner.name, index));
    let mut archive = Vec::new();
    for (index, digest) in (first..).zip(parts) {
        let part = secrets
            .part(index)
            .await?
            .filter(|content| Digest::compute(content) == *digest);
        archive.extend(part.ok_or_else(|| damaged(index))?);
    }
    let files = spawn_blocking(move || decode(&archive)).await;
    files
        .ok()
        .and_then(Result::ok)
        .map(Arc::new)
        .ok_or_else(|| damaged(first))
}

/// Reads the state of every pod, in order. Fails unless each pod either runs `plan` or has no configuration.
async fn agreeing_states(pods: &[PodAgent], plan: PlanId, query: StateQuery) -> Result<Vec<AgentState>, Unavailable> {
    let states = join_all(pods.iter().map(|pod| pod.agent.state(query))).await;
    let verified = pods.iter().zip(states).map(|(pod, state)| match state {
        Ok(state) if agrees(&state, plan) => Ok(state),
        Ok(_) => Err(Unavailable::Differs(pod.name.clone())),
        Err(error) => Err(Unavailable::Unreachable {
            pod: pod.name.clone(),
            error: error.to_string(),
        }),
    });
    verified.collect()
}

pub(super) fn agrees(state: &AgentState, plan: PlanId) -> bool {
    let runs_plan = state.applied_plan == Some(plan) && state.running_plan == Some(plan) && !state.reload_pending;
    state.api_version == API_VERSION && (runs_plan || is_bootstrap(state))
}

/// Returns whether the pod has never had a configuration. A pod whose files drifted also reports no applied plan.
fn is_bootstrap(state: &AgentState) -> bool {
    state.applied_plan.is_none() && state.running_plan.is_none() && state.lkg_plan.is_none() && state.files.is_empty()
}

async fn apply(
    pod: &PodAgent,
    state: &AgentState,
    checkpoint: &Checkpoint,
    files: &FileSet,
    modules: &RequestModules,
) -> Result<(), String> {
    if let Some(rejection) = Rejection::from_state(state, checkpoint.min_haproxy) {
        return Err(rejection.to_string());
    }
    if let Some(error) = engine::rejection(files, engine::failure(state).as_deref()) {
        return Err(error);
    }

    let mut ordered: Vec<_> = files.values().collect();
    ordered.sort_by_key(|file| file.path.as_str() == CONFIG_PATH);
    let listed = ordered.iter().map(|file| ManifestFile {
        path: file.path.clone(),
        digest: file.sha256(),
        size: file.content.len() as u64,
        kind: file.kind,
        sensitive: file.sensitive,
        patch: None,
        further_ranges: Vec::new(),
    });
    let manifest = ApplyManifest {
        api_version: API_VERSION,
        plan_id: checkpoint.plan,
        token: state.token,
        expected_plan: None,
        expected_worker: None,
        validated_plan: None,
        mode: ApplyMode::Reload,
        files: listed.collect(),
        delta: None,
        parts: ordered.iter().map(|file| file.path.clone()).collect(),
        binds: checkpoint.binds.iter().cloned().collect(),
        ops: Vec::new(),
        in_place_ops: Vec::new(),
        guards: haptic_model::GuardChanges::default(),
        modules: Vec::new(),
        reasons: Vec::new(),
        reload_interval_ms: None,
        correlation: Some("retained".to_owned()),
    };
    let parts = ordered.iter().map(|file| file.content.bytes().clone()).collect();
    match checks::apply(&*pod.agent, manifest, parts, modules).await {
        Ok(ApplyResponse::Processed(result)) if result.ok => Ok(()),
        Ok(ApplyResponse::Processed(result)) => Err(redacted_output(&result.error.unwrap_or_default(), files)),
        Ok(ApplyResponse::Conflict(conflict)) => Err(conflict.message),
        Err(error) => Err(error.to_string()),
    }
}
