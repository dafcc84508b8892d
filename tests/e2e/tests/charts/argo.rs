//! Runs the recipe for Argo CD with its real controller. Only the addresses of the repositories differ from the page.

mod servers;

use std::{collections::BTreeSet, fs, net::SocketAddr, path::PathBuf, process::Command, time::Duration};

use anyhow::{Context as _, Result, bail};
use haptic_e2e::{
    binary,
    cluster::{Kind, TestEnv, test_images},
    exclusive, get,
};
use serde_json::{Map, Value, json};
use tempfile::TempDir;
use tokio::time::{Instant, interval};

use self::servers::Servers;
use crate::{
    helm::{documents, root},
    published::run,
    quickstart::section,
};

const APPLICATION: Kind = Kind {
    group: "argoproj.io",
    version: "v1alpha1",
    kind: "Application",
    plural: "applications",
    namespaced: true,
};
const TIMEOUT: Duration = Duration::from_mins(2);
/// An Ingress with a canary, and a policy that denies the test's address.
const SHOP: &str = include_str!("flux/shop.yaml");
const POLICY: &str = "metadata: {name: office, namespace: shop}";
const POLICY_IN_WAVE: &str =
    r#"metadata: {name: office, namespace: shop, annotations: {argocd.argoproj.io/sync-wave: "-1"}}"#;

struct Site {
    env: TestEnv,
    directory: TempDir,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-addons"]
async fn no_ordinary_commit_opens_a_route_or_gives_404() -> Result<()> {
    let _guard = exclusive().await;
    let site = Site::start().await?;
    let servers = Servers::start(site.directory.path(), site.env.cluster().kubeconfig())?;
    let [crds, haptic, routes] = site.applications(&servers)?;
    site.env.cluster().apply_text(&format!("{crds}\n{haptic}")).await?;
    site.wait_for("haptic", None, is_synced_and_healthy).await?;
    let tunnel = site.env.cluster().tunnel("haptic-haproxy.haptic.svc:80").await?;
    let haproxy = Some(tunnel.address());

    // The Application is healthy only if the canary has an address too.
    let mut shop = SHOP.replace(POLICY, POLICY_IN_WAVE);
    site.write_commit(&shop)?;
    site.env.cluster().apply_text(&routes.to_string()).await?;
    let statuses = site.wait_for("shop", haproxy, is_synced_and_healthy).await?;
    assert!(statuses.is_subset(&[403, 404].into()), "{statuses:?}");

    shop = shop.replace("name: office", "name: network");
    let statuses = site.commit(&shop, haproxy, is_synced_and_healthy).await?;
    assert_eq!(statuses, [403].into(), "the policy's new name");

    // The policy covers both names while both Ingresses exist.
    let target = "{group: networking.k8s.io, kind: Ingress, name: shop}";
    shop = shop
        .replace(
            "metadata: {name: shop, namespace: shop}",
            "metadata: {name: store, namespace: shop}",
        )
        .replace(
            target,
            &format!("{target}, {}", target.replace("name: shop", "name: store")),
        );
    let statuses = site.commit(&shop, haproxy, is_synced_and_healthy).await?;
    assert_eq!(statuses, [403].into(), "the Ingress's new name");

    // The webhook admits the first version of a policy with its errors.
    let invalid = shop
        .replace("name: network", "name: invalid")
        .replace("192.0.2.0/24", "office");
    let is_degraded = |status: &Value| status["health"]["status"] == "Degraded";
    let statuses = site.commit(&invalid, haproxy, is_degraded).await?;
    assert_eq!(statuses, [403].into(), "an invalid policy");

    let misspelt = shop.replace("name: network", "name: misspelt") + "  ratelimit: 10/1s\n";
    let has_failed = |status: &Value| status.to_string().contains("ratelimit");
    let statuses = site.commit(&misspelt, haproxy, has_failed).await?;
    assert_eq!(statuses, [403].into(), "a misspelt field");
    site.env.close().await
}

fn is_synced_and_healthy(status: &Value) -> bool {
    status["sync"]["status"] == "Synced"
        && status["health"]["status"] == "Healthy"
        && status["operationState"]["phase"] == "Succeeded"
}

/// Returns the manifests in a section of the recipe.
fn recipe(title: &str) -> Result<Vec<Value>> {
    let page = fs::read_to_string(root().join("docs/recipes/gitops.md"))?;
    let block = section(&page, title)?.split("```").nth(1);
    documents(
        block
            .context("the section has no manifests")?
            .trim_start_matches("yaml"),
    )
}

impl Site {
    async fn start() -> Result<Self> {
        let haptic = test_images(&fs::canonicalize(binary())?)?;
        let mut images = Map::new();
        for name in ["haptic", "haptic-haproxy"] {
            images.insert(format!("registry.example/team/{name}"), haptic[name].clone());
        }
        let env = TestEnv::open_with("argo", images, &["--load-balancers"]).await?;

        let cluster = env.cluster();
        cluster.apply_text(include_str!("argo/setup.yaml")).await?;
        cluster
            .kubectl(&["wait", "--for=condition=Established", "crd", "--all"])
            .await?;
        let anything = json!([{ "group": "*", "kind": "*" }]);
        let project = json!({
            "apiVersion": "argoproj.io/v1alpha1", "kind": "AppProject", "metadata": { "name": "default", "namespace": "argocd" },
            "spec": { "sourceRepos": ["*"], "destinations": [{ "server": "*", "namespace": "*" }], "clusterResourceWhitelist": anything },
        });
        for object in recipe("Check the result")?.iter().chain([&project]) {
            cluster.apply_text(&object.to_string()).await?;
        }

        let directory = tempfile::tempdir()?;
        let site = Self { env, directory };
        fs::create_dir_all(site.repository().join("shop"))?;
        site.git(&["init", "--initial-branch=main"])?;
        Ok(site)
    }

    fn applications(&self, servers: &Servers) -> Result<[Value; 3]> {
        let mut applications = recipe("Argo CD")?;
        for source in applications
            .iter_mut()
            .map(|application| &mut application["spec"]["source"])
        {
            source["repoURL"] = match source.get("chart") {
                Some(_) => json!(servers.charts_url),
                None => json!(format!("file://{}", self.repository().display())),
            };
        }
        applications
            .try_into()
            .ok()
            .context("the recipe must have three Applications")
    }

    /// Commits the shop, and returns the statuses of its responses until Argo CD's status has the revision and is final.
    async fn commit(
        &self,
        shop: &str,
        haproxy: Option<SocketAddr>,
        is_final: fn(&Value) -> bool,
    ) -> Result<BTreeSet<u16>> {
        let revision = self.write_commit(shop)?;
        let refresh = json!({ "metadata": { "annotations": { "argocd.argoproj.io/refresh": "normal" } } });
        self.env.objects.merge(APPLICATION, "argocd", "shop", &refresh).await?;

        let has_arrived = |status: &Value| status["sync"]["revision"] == revision && is_final(status);
        self.wait_for("shop", haproxy, has_arrived).await
    }

    /// Requests the shop until an Application has a status, and returns the statuses of the responses.
    async fn wait_for(
        &self,
        name: &str,
        haproxy: Option<SocketAddr>,
        is_final: impl Fn(&Value) -> bool,
    ) -> Result<BTreeSet<u16>> {
        let deadline = Instant::now() + TIMEOUT;
        let mut statuses = BTreeSet::new();
        let mut ticks = interval(Duration::from_millis(50));
        loop {
            ticks.tick().await;
            let application = self.env.objects.get(APPLICATION, "argocd", name).await?;
            if let Some(address) = haproxy {
                statuses.insert(get(address, "shop.test", "/").await?.status);
            }

            if is_final(&application["status"]) {
                return Ok(statuses);
            }
            if Instant::now() > deadline {
                let log = fs::read_to_string(self.directory.path().join("controller.log"))?;
                let end: Vec<_> = log.lines().rev().take(10).collect();
                bail!("{name} has stayed at {}\n{}", application["status"], end.join("\n"));
            }
        }
    }

    fn write_commit(&self, shop: &str) -> Result<String> {
        fs::write(self.repository().join("shop/shop.yaml"), shop)?;
        self.git(&["add", "--all"])?;
        self.git(&[
            "-c",
            "user.name=test",
            "-c",
            "user.email=test@example.com",
            "commit",
            "--message=change",
        ])?;
        self.git(&["rev-parse", "HEAD"])
    }

    fn git(&self, arguments: &[&str]) -> Result<String> {
        run(Command::new("git").current_dir(self.repository()).args(arguments))
    }

    fn repository(&self) -> PathBuf {
        self.directory.path().join("site")
    }
}
