//! Runs the recipe for Flux with its real controllers, and a Git repository in the cluster.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use anyhow::{Context as _, Result};
use haptic_e2e::{
    binary,
    cluster::{INGRESS, Kind, ROUTE_POLICY, TestEnv, condition, condition_summary, test_images, tool},
    eventually, exclusive, get, within,
};
use serde_json::{Map, Value, json};
use tempfile::TempDir;
use tokio::task::block_in_place;

use crate::{
    helm::{Helm, chart, documents, root},
    published::run,
    quickstart::section,
};

const KUSTOMIZATION: Kind = Kind {
    group: "kustomize.toolkit.fluxcd.io",
    version: "v1",
    kind: "Kustomization",
    plural: "kustomizations",
    namespaced: true,
};
const VERSION: &str = env!("CARGO_PKG_VERSION");
const TIMEOUT: Duration = Duration::from_mins(4);
const SHOP: &str = include_str!("flux/shop.yaml");
const REGISTRY_CONFIG: &str = "version: 0.1\nstorage: {inmemory: {}}\nhttp: {addr: ':5000'}\n";

/// A cluster whose Flux applies the directories `haptic` and `shop` of a repository.
struct Site {
    env: TestEnv,
    directory: TempDir,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-addons"]
async fn the_recipe_installs_and_a_denied_commit_deletes_nothing() -> Result<()> {
    let _guard = exclusive().await;
    let site = Site::start().await?;
    site.push_charts().await?;
    let mut objects = recipe()?;
    objects[0]["spec"]["url"] = "oci://flux.flux-system.svc:5000/charts".into();
    objects[0]["spec"]["insecure"] = true.into();
    site.install(objects).await?;
    let policy = site.env.objects.get(ROUTE_POLICY, "shop", "office").await?;

    site.commit("shop/shop.yaml", &format!("{SHOP}  jwtAudiences: [shop]\n"))?;
    within(TIMEOUT, "Flux to report the denial", async || {
        let summary = condition_summary(&site.kustomization("shop").await?, "Ready");
        (summary.starts_with("False") && summary.contains("admission webhook")).then_some(())
    })
    .await;
    let kept = site.env.objects.get(ROUTE_POLICY, "shop", "office").await?;
    assert_eq!(kept["metadata"]["uid"], policy["metadata"]["uid"]);
    assert_eq!(site.request().await?, 403);

    let revision = site.commit("shop/shop.yaml", &SHOP.replace("shop-v2", "shop-v3"))?;
    site.wait_until_applied(&revision).await;
    let ingresses = site.env.objects.list(INGRESS, "shop", "").await?;
    let names: Vec<_> = ingresses.iter().map(|ingress| &ingress["metadata"]["name"]).collect();
    assert_eq!(names, ["shop", "shop-v3"]);
    site.env.close().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-addons"]
async fn the_charts_install_from_a_git_repository() -> Result<()> {
    let _guard = exclusive().await;
    let site = Site::start().await?;
    let mut copy = Command::new("cp");
    run(copy
        .arg("-a")
        .args(["charts", "crds"].map(|name| root().join(name)))
        .arg(site.repository()))?;

    let mut releases = recipe()?.split_off(1);
    for release in &mut releases {
        let name = release["metadata"]["name"].as_str().context("a release has no name")?;
        let source = json!({ "kind": "GitRepository", "name": "site", "namespace": "flux-system" });
        release["spec"]["chart"]["spec"] = json!({ "chart": format!("./charts/{name}"), "sourceRef": source });
    }
    site.install(releases).await?;
    site.env.close().await
}

/// Returns the objects of the manual: a `HelmRepository` and two `HelmReleases`.
fn recipe() -> Result<Vec<Value>> {
    let page = fs::read_to_string(root().join("docs/recipes/gitops.md"))?;
    let block = section(&page, "Flux")?.split("```").nth(1);
    let manifests = block.context("the section has no manifests")?;

    let mut objects = documents(manifests.trim_start_matches("yaml"))?;
    objects.sort_by_key(|object| object["kind"] != "HelmRepository");
    Ok(objects)
}

fn images(directory: &Path) -> Result<Map<String, Value>> {
    let program = |path: &Path| json!({ "entrypoint": ["/program"], "binds": { "/program": path } });
    let mut images = Map::new();
    for name in ["source-controller", "helm-controller", "kustomize-controller"] {
        images.insert(name.to_owned(), program(&tool("flux").join(name)));
    }

    images.insert("git".to_owned(), program(&tool("haptic-traffic")));
    images["git"]["binds"]["/repositories"] = json!(directory);
    fs::write(directory.join("registry.yaml"), REGISTRY_CONFIG)?;
    images.insert("registry".to_owned(), program(&tool("registry")));
    images["registry"]["binds"]["/registry.yaml"] = json!(directory.join("registry.yaml"));

    let haptic = test_images(&fs::canonicalize(binary())?)?;
    for name in ["haptic", "haptic-haproxy"] {
        images.insert(format!("registry.example/team/{name}"), haptic[name].clone());
    }
    Ok(images)
}

impl Site {
    async fn start() -> Result<Self> {
        let directory = tempfile::tempdir()?;
        let env = TestEnv::open_with("flux", images(directory.path())?, &["--load-balancers"]).await?;
        let site = Self { env, directory };
        fs::create_dir(site.repository())?;
        site.git(&["init", "--initial-branch=main"])?;

        let cluster = site.env.cluster();
        let crds = format!("--filename={}", tool("flux").join("crds").display());
        cluster.kubectl(&["apply", "--server-side", &crds]).await?;
        cluster
            .kubectl(&["wait", "--for=condition=Established", "crd", "--all"])
            .await?;
        cluster.apply_text(include_str!("flux/controllers.yaml")).await?;
        let rollout = [
            "rollout",
            "status",
            "--namespace=flux-system",
            "deployment/flux",
            "--timeout=2m",
        ];
        cluster.kubectl(&rollout).await?;
        Ok(site)
    }

    async fn push_charts(&self) -> Result<()> {
        let registry = self.env.cluster().tunnel("flux.flux-system.svc:5000").await?;
        let is_reachable = async || get(registry.address(), "registry", "/v2/").await.ok();
        eventually("the registry", is_reachable).await;

        let helm = Helm::four()?;
        let directory = self.directory.path().to_string_lossy();
        let url = format!("oci://{}/charts", registry.address());
        for name in ["haptic-crds", "haptic"] {
            let archive = format!("{directory}/{name}-{VERSION}.tgz");
            block_in_place(|| {
                helm.run(&["package", &chart(name), "--destination", &directory])?;
                helm.run(&["push", "--plain-http", &archive, &url])
            })?;
        }
        Ok(())
    }

    /// Commits haptic's objects and the shop, and waits until the shop's address list applies.
    async fn install(&self, mut objects: Vec<Value>) -> Result<()> {
        objects.push(json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "haptic" } }));
        let manifests: Vec<_> = objects.iter().map(Value::to_string).collect();
        self.commit("haptic/haptic.yaml", &format!("---\n{}", manifests.join("\n---\n")))?;
        let revision = self.commit("shop/shop.yaml", SHOP)?;
        self.wait_until_applied(&revision).await;

        let is_denied = async || self.request().await.ok().filter(|status| *status == 403);
        within(TIMEOUT, "the address list", is_denied).await;
        Ok(())
    }

    /// Writes a file, commits everything, and returns the revision.
    fn commit(&self, path: &str, content: &str) -> Result<String> {
        let path = self.repository().join(path);
        fs::create_dir_all(path.parent().context("the path has no directory")?)?;
        fs::write(path, content)?;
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

    async fn wait_until_applied(&self, revision: &str) {
        within(TIMEOUT, "Flux to apply the commit", async || {
            let shop = self.kustomization("shop").await?;
            let is_current = shop["status"]["lastAppliedRevision"].as_str()?.ends_with(revision);
            (is_current && condition(&shop, "Ready")?["status"] == "True").then_some(())
        })
        .await;
    }

    async fn kustomization(&self, name: &str) -> Option<Value> {
        self.env.objects.get(KUSTOMIZATION, "flux-system", name).await.ok()
    }

    async fn request(&self) -> Result<u16> {
        let haproxy = self.env.cluster().tunnel("haptic-haproxy.haptic.svc:80").await?;
        Ok(get(haproxy.address(), "shop.test", "/").await?.status)
    }

    fn git(&self, arguments: &[&str]) -> Result<String> {
        run(Command::new("git").current_dir(self.repository()).args(arguments))
    }

    fn repository(&self) -> PathBuf {
        self.directory.path().join("site")
    }
}
