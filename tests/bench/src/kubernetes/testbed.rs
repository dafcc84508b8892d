//! Starts a cluster with the CRDs, the images and the backend pods of a scenario.

use anyhow::Result;
use haptic_e2e::{
    cluster::{TestEnv, test_images},
    helm::{Helm, chart, install_crds},
};
use haptic_test_support::tools;
use serde_json::{Map, json};

use super::{
    options::{Options, RouteForm, Scenario},
    proxy::{self, BASELINE_REGISTRY},
    workload::{Workload, gateway},
};

pub(super) struct Testbed {
    pub(super) env: TestEnv,
    pub(super) helm: Helm,
    pub(super) workload: Workload,
    /// The scenario whose proxy and new routes are still in the cluster.
    pub(super) installed: Option<Scenario>,
    /// Whether a scenario failed in this cluster. Its logs are then saved.
    pub(super) has_failed: bool,
}

// === impl Testbed ===

impl Testbed {
    pub(super) async fn start(form: RouteForm, options: &Options) -> Result<Self> {
        let mut images = Map::new();
        if let Some(path) = &options.traefik {
            let image = json!({ "entrypoint": ["/traefik"], "user": 65532, "binds": { "/traefik": path } });
            images.insert("traefik".to_owned(), image);
        }
        if let Some(path) = &options.baseline {
            let baseline = test_images(&path.join("haptic"))?.into_iter();
            images.extend(baseline.map(|(name, image)| (format!("{BASELINE_REGISTRY}/{name}"), image)));
        }
        let env = TestEnv::open_with("bench", images, &[]).await?;
        let helm = Helm::four()?.with_cluster(env.cluster().kubeconfig());
        install_crds(&helm, &env, &chart("haptic-crds")).await?;
        if form.uses_gateway() {
            create_gateway(&env).await?;
        }
        let workload = Workload::start(&env, form).await?;
        Ok(Self {
            env,
            helm,
            workload,
            installed: None,
            has_failed: false,
        })
    }

    /// Prepares the cluster for the next scenario, or closes it if that needs a new one.
    pub(super) async fn reuse_for(mut self, next: &Scenario) -> Result<Option<Self>> {
        if self.workload.can_extend_to(next) {
            match self.reset().await {
                Ok(()) => return Ok(Some(self)),
                Err(error) => println!("cannot reuse the cluster: {error:#}"),
            }
        }
        self.close().await.map(|()| None)
    }

    /// Removes the proxy and the routes that the last scenario added.
    async fn reset(&mut self) -> Result<()> {
        let Some(scenario) = self.installed.take() else {
            return Ok(());
        };
        proxy::uninstall(self, &scenario).await?;
        self.workload.delete_new_routes(&self.env, &scenario).await
    }

    pub(super) async fn close(self) -> Result<()> {
        if self.has_failed {
            Ok(())
        } else {
            self.env.close().await
        }
    }
}

/// Installs the Gateway API CRDs and creates the Gateway. The chart creates its class.
async fn create_gateway(env: &TestEnv) -> Result<()> {
    let crds = tools::program("gateway-conformance", "conformance-tools").join("crds");
    env.cluster()
        .kubectl(&["apply", "--server-side", "-f", &crds.to_string_lossy()])
        .await?;
    env.cluster()
        .kubectl(&["wait", "--for=condition=Established", "crd", "--all"])
        .await?;
    env.objects.apply(&gateway(env.shop())).await.map(|_| ())
}
