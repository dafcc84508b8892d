//! Runs a controller and an agent with every listener enabled, and collects their metrics.

use std::{
    fs,
    net::{SocketAddr, TcpListener},
    path::Path,
};

use anyhow::{Context as _, Result, bail};
use haptic_e2e::{
    Authority, Haptic, HttpResponse, Issued, Network, RunOptions, Scrape, SecretVolume, Shop, Subject, builds,
    eventually, get, tls,
};
use serde_json::json;

use crate::product::workspace::Workspace;

const API_SERVER: u16 = 6443;
const WEBHOOK: u16 = 9443;
const CONTROLLER_PROBES: u16 = 8080;
const CONTROLLER_DEBUG: u16 = 8081;
const CONTROLLER_METRICS: u16 = 9090;
const AGENT_API: u16 = 5555;
const AGENT_PROBES: u16 = 5557;

/// A controller in cluster mode whose API server never responds, and an agent without a configuration. Both stay in their
/// initial state, so their metrics are the same in every run.
pub(crate) struct Listeners {
    // Declared first, so that the processes stop before their addresses are released.
    _workspace: Workspace,
    _api_server: TcpListener,
    network: Network,
    client: Issued,
}

// === impl Listeners ===

impl Listeners {
    pub(crate) async fn start() -> Result<Self> {
        let mut workspace = Workspace::new()?;
        let network = Network::claim()?;
        let address = |port: u16| format!("{}:{port}", network.address(1));
        let api_server = TcpListener::bind(address(API_SERVER)).context("bind the API server's address")?;
        let kubeconfig = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{ "name": "test", "cluster": { "server": format!("http://{}", address(API_SERVER)) } }],
            "users": [{ "name": "test", "user": {} }],
            "contexts": [{ "name": "test", "context": { "cluster": "test", "user": "test" } }],
        });
        fs::write(workspace.path("kubeconfig"), kubeconfig.to_string()).context("write the kubeconfig")?;
        let ca = Authority::new("test CA")?;
        SecretVolume::mount(
            Path::new(&workspace.path("tls")),
            &ca.issue(&Subject::agent())?,
            ca.pem(),
        )?;

        let controller = [
            format!("--kubeconfig={}", workspace.path("kubeconfig")),
            format!("--state={}", workspace.path("controller")),
            format!("--probe-listen={}", address(CONTROLLER_PROBES)),
            format!("--debug-listen={}", address(CONTROLLER_DEBUG)),
            format!("--metrics-listen={}", address(CONTROLLER_METRICS)),
            format!("--webhook-listen={}", address(WEBHOOK)),
            format!("--webhook-tls={}", workspace.path("tls")),
            "--webhook-token-for=haptic".to_owned(),
        ];
        let mut arguments = vec!["run", "--config=test", "--namespace=haptic", "--issue-certificates"];
        arguments.extend(controller.iter().map(String::as_str));
        workspace.spawn(&arguments)?;

        let agent = [
            "agent".to_owned(),
            format!("--base-dir={}", workspace.path("base")),
            format!("--state-dir={}", workspace.path("agent")),
            format!("--run-dir={}", workspace.path("run")),
            format!("--listen={}", address(AGENT_API)),
            format!("--probe-listen={}", address(AGENT_PROBES)),
            format!("--tls-cert={}", workspace.path("tls/tls.crt")),
            format!("--tls-key={}", workspace.path("tls/tls.key")),
            format!("--client-ca={}", workspace.path("tls/ca.crt")),
        ];
        workspace.spawn(&agent.each_ref().map(String::as_str))?;

        let client = ca.issue(&Subject::controller())?;
        let listeners = Self {
            _workspace: workspace,
            _api_server: api_server,
            network,
            client,
        };
        for name in ["agent-api", "agent-probes", "controller-webhook"] {
            eventually(&format!("a response from {name}"), async || {
                listeners.get(name, "/").await.ok()
            })
            .await;
        }
        // The listeners open before all metrics are registered. That is done when the first components subscribe.
        eventually("the controller's metrics", async || {
            let scrape = listeners.controller_metrics().await.ok()?;
            (scrape.sum("haptic_event_subscribers", &[]) > 0.0).then_some(())
        })
        .await;
        Ok(listeners)
    }

    /// Sends a GET request to the listener with this name.
    pub(crate) async fn get(&self, listener: &str, path: &str) -> Result<HttpResponse> {
        let port = match listener {
            "agent-api" => return tls::get_as(self.address(AGENT_API), &self.client, path).await,
            "controller-webhook" => return tls::get_as(self.address(WEBHOOK), &self.client, path).await,
            "agent-probes" => AGENT_PROBES,
            "controller-probes" => CONTROLLER_PROBES,
            "controller-debug" => CONTROLLER_DEBUG,
            "controller-metrics" => CONTROLLER_METRICS,
            _ => bail!("there is no listener `{listener}`"),
        };
        get(self.address(port), "localhost", path).await
    }

    pub(crate) async fn controller_metrics(&self) -> Result<Scrape> {
        Scrape::fetch(self.address(CONTROLLER_METRICS)).await
    }

    pub(crate) async fn agent_metrics(&self) -> Result<Scrape> {
        Scrape::fetch(self.address(AGENT_PROBES)).await
    }

    fn address(&self, port: u16) -> SocketAddr {
        (self.network.address(1), port).into()
    }
}

/// Returns every metric family of the controller and the agent. A standalone run of the example shop adds samples to the
/// families that need plugin calls or a deployment.
pub(crate) async fn all_metrics() -> Result<Scrape> {
    let shop = Shop::open().await?;
    let options = RunOptions {
        debug: Some(shop.debug()),
        ..RunOptions::default()
    };
    let mut haptic = Haptic::start(&shop, &builds(&["3.4"])[0], options)?;
    haptic.wait_until_served(&shop).await;
    let mut all = eventually("the metrics of the first deployment", async || {
        let scrape = Scrape::parse(&get(shop.debug(), "localhost", "/metrics").await.ok()?.body).ok()?;
        (scrape.sum("haptic_deploy_apply_total", &[]) > 0.0).then_some(scrape)
    })
    .await;
    let listeners = Listeners::start().await?;
    all.add(listeners.controller_metrics().await?);
    all.add(listeners.agent_metrics().await?);
    Ok(all)
}
