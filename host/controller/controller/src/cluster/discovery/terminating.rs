//! Keeps the ordinary shutdown of a pod from being reported as a failed deployment.
//!
//! A request can reach a terminating pod after its agent has stopped and before discovery has detected that. Its error
//! is therefore delayed. If the pod leaves the fleet meanwhile, the Deployer drops the request.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use haptic_agent_api::{AgentState, ApplyManifest, CheckTotals, Serving, TrafficReport};
use haptic_model::{Digest, ModuleCode, Plan};
use haptic_stages::{
    agent::{Agent, AgentError, ApplyResponse, BoxFuture, Connect, PlanUploaded, StateQuery},
    pod::Endpoint,
};
use haptic_status::fleet::Fleet;
use tokio::{sync::watch, time::sleep};

/// Time that discovery gets to detect a stopped agent.
pub(super) const ERROR_DELAY: Duration = Duration::from_secs(2);

type Response<'a, T> = BoxFuture<'a, Result<T, AgentError>>;

struct FleetAgent {
    agent: Arc<dyn Agent>,
    endpoint: Endpoint,
    terminating: watch::Receiver<Vec<Endpoint>>,
}

/// Returns a factory of clients that delay their errors while their pod is terminating.
pub(in crate::cluster) fn delay_shutdown_errors(connect: Connect, fleet: &Fleet) -> Connect {
    let terminating = fleet.terminating.clone();
    Arc::new(move |endpoint: &Endpoint| {
        let agent = connect(endpoint);
        Arc::new(FleetAgent {
            agent,
            endpoint: endpoint.clone(),
            terminating: terminating.clone(),
        }) as Arc<dyn Agent>
    })
}

// === impl FleetAgent ===

impl FleetAgent {
    fn delay_error<'a, T: Send + 'a>(&'a self, response: Response<'a, T>) -> Response<'a, T> {
        Box::pin(async move {
            let result = response.await;
            let is_delayed = result.is_err() && self.terminating.borrow().contains(&self.endpoint);
            if is_delayed {
                sleep(ERROR_DELAY).await;
            }
            result
        })
    }
}

impl Agent for FleetAgent {
    fn state(&self, query: StateQuery) -> Response<'_, AgentState> {
        self.delay_error(self.agent.state(query))
    }

    fn serving(&self) -> Response<'_, Serving> {
        self.delay_error(self.agent.serving())
    }

    fn apply(&self, manifest: ApplyManifest, parts: Vec<Bytes>) -> Response<'_, ApplyResponse> {
        self.delay_error(self.agent.apply(manifest, parts))
    }

    fn put_plan(&self, plan: Arc<Plan>) -> Response<'_, PlanUploaded> {
        self.delay_error(self.agent.put_plan(plan))
    }

    fn put_module(&self, digest: Digest, module: ModuleCode) -> Response<'_, ()> {
        self.delay_error(self.agent.put_module(digest, module))
    }

    fn check_totals(&self) -> Response<'_, Vec<CheckTotals>> {
        self.agent.check_totals()
    }

    fn backend_traffic(&self, names: Vec<String>) -> Response<'_, TrafficReport> {
        self.agent.backend_traffic(names)
    }

    fn exchange_keys(&self) -> Response<'_, ()> {
        self.agent.exchange_keys()
    }

    fn hand_over_keys(&self) -> Response<'_, ()> {
        self.agent.hand_over_keys()
    }
}
