//! Agent clients: a Unix socket for a local HAProxy, and mTLS for a pod.

use std::sync::Arc;

use bytes::Bytes;
use haptic_agent_api::{
    AgentClient, AgentState, ApplyError, ApplyManifest, CheckTotals, Serving, TrafficReport, tls::ClientIdentity,
};
use haptic_model::{Digest, ModuleCode, Plan, PlanId};
use parking_lot::Mutex;
use thiserror::Error;
use tokio::sync::OnceCell;

use crate::{
    agent::{
        Agent, AgentError, ApplyResponse, BoxFuture, Connect, PlanStored, PlanUploaded, StateQuery, keys::FleetKeys,
    },
    pod::Endpoint,
};

struct WireAgent {
    name: Arc<str>,
    clients: Result<Clients, NoIdentity>,
    latest: Arc<Mutex<LatestDocument>>,
    keys: Arc<FleetKeys>,
}

/// The document of the plan that was uploaded last. All agents share it, so that it is serialized once.
#[derive(Default)]
struct LatestDocument {
    plan: Option<PlanId>,
    document: Arc<OnceCell<Bytes>>,
}

struct Clients {
    /// The connection for state and apply requests.
    calls: AgentClient,
    /// A separate connection for plan documents and keys, which are large and must not delay an apply.
    documents: Arc<AgentClient>,
}

#[derive(Clone, Copy, Debug, Error)]
#[error("connecting to an agent in a pod requires mTLS; set spec.credentialsSecretRef")]
struct NoIdentity;

/// Returns the factory for agent clients. Agents in pods are unreachable without an `identity`.
pub fn connect(identity: Option<Arc<ClientIdentity>>) -> Connect {
    let latest = Arc::new(Mutex::new(LatestDocument::default()));
    let keys = Arc::new(FleetKeys::default());
    Arc::new(move |endpoint: &Endpoint| {
        Arc::new(WireAgent::new(
            endpoint,
            identity.as_ref(),
            latest.clone(),
            keys.clone(),
        )) as Arc<dyn Agent>
    })
}

// === impl WireAgent ===

impl WireAgent {
    fn new(
        endpoint: &Endpoint,
        identity: Option<&Arc<ClientIdentity>>,
        latest: Arc<Mutex<LatestDocument>>,
        keys: Arc<FleetKeys>,
    ) -> Self {
        let client = || match endpoint {
            Endpoint::Unix(socket) => Ok(AgentClient::unix(socket)),
            Endpoint::Tls(address) => Ok(AgentClient::tls(*address, identity.ok_or(NoIdentity)?.clone())),
        };
        let clients = client().and_then(|calls| {
            Ok(Clients {
                calls,
                documents: Arc::new(client()?),
            })
        });
        if let Ok(clients) = &clients {
            keys.register(endpoint, &clients.documents);
        }
        Self {
            name: endpoint.to_string().into(),
            clients,
            latest,
            keys,
        }
    }

    async fn document(&self, plan: Arc<Plan>) -> Result<Bytes, AgentError> {
        const OPERATION: &str = "serializing a plan document";
        let document = self.latest.lock().for_plan(plan.id);
        let serialize = || async move {
            tokio::task::spawn_blocking(move || serde_json::to_vec(&plan.without_sensitive_entries()))
                .await
                .map_err(|error| self.error(OPERATION, error))?
                .map(Bytes::from)
                .map_err(|error| self.error(OPERATION, error))
        };
        document.get_or_try_init(serialize).await.cloned()
    }

    fn clients(&self, operation: &'static str) -> Result<&Clients, AgentError> {
        self.clients.as_ref().map_err(|error| self.error(operation, *error))
    }

    fn error(&self, operation: &'static str, source: impl std::error::Error + Send + Sync + 'static) -> AgentError {
        AgentError {
            operation,
            pod: self.name.clone(),
            source: Arc::new(source),
        }
    }
}

impl Agent for WireAgent {
    fn state(&self, query: StateQuery) -> BoxFuture<'_, Result<AgentState, AgentError>> {
        const OPERATION: &str = "reading the state";
        Box::pin(async move {
            let calls = &self.clients(OPERATION)?.calls;
            let state = match query {
                StateQuery::Recorded => calls.state(false).await,
                StateQuery::WithPlan => calls.state(true).await,
                StateQuery::Verified => calls.verified_state().await,
            };
            state.map_err(|error| self.error(OPERATION, error))
        })
    }

    fn serving(&self) -> BoxFuture<'_, Result<Serving, AgentError>> {
        const OPERATION: &str = "reading the active plan";
        Box::pin(async move {
            self.clients(OPERATION)?
                .calls
                .serving()
                .await
                .map_err(|error| self.error(OPERATION, error))
        })
    }

    fn apply(&self, manifest: ApplyManifest, parts: Vec<Bytes>) -> BoxFuture<'_, Result<ApplyResponse, AgentError>> {
        const OPERATION: &str = "applying a render";
        Box::pin(async move {
            match self.clients(OPERATION)?.calls.apply(&manifest, &parts).await {
                Ok(result) => Ok(ApplyResponse::Processed(Box::new(result))),
                Err(ApplyError::Conflict(conflict)) => Ok(ApplyResponse::Conflict(conflict)),
                Err(error) => Err(self.error(OPERATION, error)),
            }
        })
    }

    fn put_plan(&self, plan: Arc<Plan>) -> BoxFuture<'_, Result<PlanUploaded, AgentError>> {
        Box::pin(async move {
            let id = plan.id;
            let document = self.document(plan).await?;
            let bytes = document.len();
            let operation = "storing a plan document";
            match self.clients(operation)?.documents.put_plan(id, document).await {
                Ok(true) => Ok(PlanUploaded {
                    outcome: PlanStored::Stored,
                    bytes,
                }),
                Ok(false) => Ok(PlanUploaded {
                    outcome: PlanStored::Superseded,
                    bytes,
                }),
                Err(error) => Err(self.error(operation, error)),
            }
        })
    }

    fn put_module(&self, digest: Digest, module: ModuleCode) -> BoxFuture<'_, Result<(), AgentError>> {
        const OPERATION: &str = "storing a module";
        Box::pin(async move {
            let clients = self.clients(OPERATION)?;
            // The image comes first, because the pod may start to compile a module as soon as it has it.
            if let Some(compiled) = module.compiled
                && let Ok(Some(image)) = tokio::task::spawn_blocking(move || compiled.image()).await
                && let Err(error) = clients.calls.put_module_image(digest, image).await
            {
                tracing::info!(%error, module = digest.short(), "the pod has no compiled image, and compiles the module");
            }
            clients
                .calls
                .put_module(digest, module.wasm)
                .await
                .map_err(|error| self.error(OPERATION, error))
        })
    }

    fn exchange_keys(&self) -> BoxFuture<'_, Result<(), AgentError>> {
        const OPERATION: &str = "exchanging the keys of identity providers";
        Box::pin(async move {
            self.keys
                .exchange(&self.clients(OPERATION)?.documents)
                .await
                .map_err(|error| self.error(OPERATION, error))
        })
    }

    fn hand_over_keys(&self) -> BoxFuture<'_, Result<(), AgentError>> {
        Box::pin(async move {
            self.keys.collect().await;
            self.exchange_keys().await
        })
    }

    fn check_totals(&self) -> BoxFuture<'_, Result<Vec<CheckTotals>, AgentError>> {
        const OPERATION: &str = "reading the decisions of checks";
        Box::pin(async move {
            self.clients(OPERATION)?
                .calls
                .check_totals()
                .await
                .map_err(|error| self.error(OPERATION, error))
        })
    }

    fn backend_traffic(&self, names: Vec<String>) -> BoxFuture<'_, Result<TrafficReport, AgentError>> {
        const OPERATION: &str = "reading the traffic of backends";
        Box::pin(async move {
            self.clients(OPERATION)?
                .calls
                .backend_traffic(&names)
                .await
                .map_err(|error| self.error(OPERATION, error))
        })
    }
}

// === impl LatestDocument ===

impl LatestDocument {
    /// Returns the cell for the document of `plan`.
    fn for_plan(&mut self, plan: PlanId) -> Arc<OnceCell<Bytes>> {
        if self.plan != Some(plan) {
            *self = Self {
                plan: Some(plan),
                document: Arc::default(),
            };
        }
        self.document.clone()
    }
}
