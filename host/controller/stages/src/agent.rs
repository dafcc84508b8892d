//! The deployer's interface to an agent. It is a trait so that tests can inject faults.

pub mod client;
mod keys;

use std::{future::Future, pin::Pin, sync::Arc};

use bytes::Bytes;
use haptic_agent_api::{AgentState, ApplyManifest, ApplyResult, CheckTotals, Conflict, Serving};
pub use haptic_agent_api::{BackendTraffic, MAX_TRAFFIC_BACKENDS, TrafficRates, TrafficReport};
use haptic_model::{Digest, ModuleCode, Plan};
use thiserror::Error;

use crate::pod::Endpoint;

pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A client for one agent.
pub trait Agent: Send + Sync {
    fn state(&self, query: StateQuery) -> BoxFuture<'_, Result<AgentState, AgentError>>;

    /// Returns a summary of what the agent runs. The cost does not depend on the size of the file set.
    fn serving(&self) -> BoxFuture<'_, Result<Serving, AgentError>>;

    /// Applies a file set. `parts` must be in the order of `manifest.parts`.
    fn apply(&self, manifest: ApplyManifest, parts: Vec<Bytes>) -> BoxFuture<'_, Result<ApplyResponse, AgentError>>;

    /// Stores the document of the applied plan on the agent, so that a later leader has a baseline.
    fn put_plan(&self, plan: Arc<Plan>) -> BoxFuture<'_, Result<PlanUploaded, AgentError>>;

    /// Stores a Wasm module on the agent.
    fn put_module(&self, digest: Digest, module: ModuleCode) -> BoxFuture<'_, Result<(), AgentError>>;

    /// Reads the pod's keys of identity providers, and gives it those that it lacks and that were read from other pods.
    fn exchange_keys(&self) -> BoxFuture<'_, Result<(), AgentError>>;

    /// Reads the keys of all pods, waiting up to 3 s for them, and then does [`Self::exchange_keys`].
    fn hand_over_keys(&self) -> BoxFuture<'_, Result<(), AgentError>>;

    /// Returns the decisions of the pod's checks.
    fn check_totals(&self) -> BoxFuture<'_, Result<Vec<CheckTotals>, AgentError>>;

    /// Returns the figures of these backends, and of those with failing servers.
    fn backend_traffic(&self, names: Vec<String>) -> BoxFuture<'_, Result<TrafficReport, AgentError>>;
}

/// A factory that creates the client for an agent endpoint.
pub type Connect = Arc<dyn Fn(&Endpoint) -> Arc<dyn Agent> + Send + Sync>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StateQuery {
    /// The state that the agent has recorded.
    Recorded,
    /// The recorded state and the document of the applied plan.
    WithPlan,
    /// The state after the agent has rehashed its files and queried its worker.
    Verified,
}

#[derive(Clone, Debug)]
pub enum ApplyResponse {
    /// The agent processed the request. [`ApplyResult::ok`] reports whether it succeeded.
    Processed(Box<ApplyResult>),
    /// The fencing check failed, and nothing was written.
    Conflict(Box<Conflict>),
}

/// The result of uploading a plan document.
#[derive(Clone, Debug)]
pub struct PlanUploaded {
    pub outcome: PlanStored,
    /// Size of the document.
    pub bytes: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlanStored {
    Stored,
    /// The agent has applied a different plan in the meantime.
    Superseded,
}

/// A request to an agent failed or returned an unexpected response.
#[derive(Clone, Debug, Error)]
#[error("{operation} failed on the agent of pod {pod}: {source}")]
pub struct AgentError {
    pub operation: &'static str,
    pub pod: Arc<str>,
    #[source]
    pub source: Arc<dyn std::error::Error + Send + Sync>,
}
