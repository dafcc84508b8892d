//! Observes a running product: its responses, CPU time, log and metrics.

use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{
    Scrape,
    cluster::{
        TestEnv,
        stack::{HTTP, HTTPS},
    },
};
use tokio::time::sleep;

use super::{
    listener_sets,
    options::{Product, RouteForm, Scenario},
    proxy::Proxy,
    workload::{Change, GATEWAY_PORT, Workload},
};
use crate::{
    pod_network::{Client, PodNetwork},
    processes,
};

/// The controller is idle if it uses less than a twentieth of a core for this long.
const IDLE_WINDOW: Duration = Duration::from_secs(1);
const IDLE_TIMEOUT: Duration = Duration::from_secs(45);
/// The number of routes whose status is read, because listing all would load the API server.
const STATUS_SAMPLES: usize = 100;
/// On two cores, the API server accepts about 30 statuses of HTTPRoutes in a second.
const STATUS_TIMEOUT: Duration = Duration::from_mins(45);
const AGENT_METRICS: u16 = 5557;

/// A running product and a client in its network namespace.
pub(super) struct Probe<'a> {
    env: &'a TestEnv,
    product: Product,
    pub(super) proxy: Proxy,
    client: Client,
    pub(super) network: PodNetwork,
}

// === impl Probe ===

impl<'a> Probe<'a> {
    pub(super) fn new(env: &'a TestEnv, proxy: Proxy, scenario: &Scenario) -> Result<Self> {
        let port = if scenario.form.uses_gateway() {
            GATEWAY_PORT
        } else {
            HTTP
        };
        let https_port = if scenario.form == RouteForm::ListenerSet {
            listener_sets::PORT
        } else {
            HTTPS
        };
        let address = SocketAddr::new(proxy.server.pod.ip.context("the pod has no IP address")?, port);
        let network = PodNetwork::enter(proxy.server.pid, address)?;
        Ok(Self {
            env,
            product: scenario.product,
            proxy,
            client: network.client(https_port)?,
            network,
        })
    }

    /// Returns the time of the first response that shows the change.
    pub(super) async fn wait_for(&self, change: Change) -> Result<Instant> {
        self.client.wait_for(&change.host, change.expected).await
    }

    /// Waits until a sample of the first `routes` routes has a status. Traefik writes none.
    pub(super) async fn wait_for_statuses(&self, workload: &Workload, routes: usize) -> Result<()> {
        let start = Instant::now();
        // The step is odd, so that the sample is spread over the namespaces.
        for number in (0..routes).rev().step_by((routes / STATUS_SAMPLES) | 1) {
            while self.product != Product::Traefik && !workload.has_status(self.env, number).await? {
                ensure!(
                    start.elapsed() < STATUS_TIMEOUT,
                    "route {number} has no status after {STATUS_TIMEOUT:?}"
                );
                sleep(Duration::from_millis(250)).await;
            }
        }
        Ok(())
    }

    pub(super) async fn wait_until_idle(&self) {
        let start = Instant::now();
        while start.elapsed() < IDLE_TIMEOUT {
            let before = self.cpu_time();
            sleep(IDLE_WINDOW).await;
            if self.cpu_time() < before + IDLE_WINDOW / 20 {
                return;
            }
        }
        println!("the controller is still busy after {IDLE_TIMEOUT:?}; measuring anyway");
    }

    /// Returns the CPU time of the controller and its child processes, such as `haproxy -c`.
    pub(super) fn cpu_time(&self) -> Duration {
        processes::total_cpu_time(self.proxy.controller.pid)
    }

    pub(super) fn controller_log(&self) -> String {
        self.env.log(&self.proxy.controller.pod.name, "haptic")
    }

    pub(super) fn agent_log(&self) -> String {
        self.env.log(&self.proxy.server.pod.name, "haproxy")
    }

    pub(super) async fn reloads(&self) -> Result<f64> {
        if self.product == Product::Traefik {
            return Ok(0.0);
        }
        let tunnel = self.env.tunnel(&self.proxy.server.pod, AGENT_METRICS).await?;
        // Adding zero turns the empty sum, which is -0, into 0.
        Ok(Scrape::fetch(tunnel.address())
            .await?
            .sum("haptic_agent_reloads_total", &[])
            + 0.0)
    }
}
