//! Runs the commands of the quick start for a cluster, from the release archive and outside the checkout.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result};
use haptic_e2e::{
    Guide, binary,
    cluster::{Cluster, built_images, tool},
};
use haptic_test_support::tools;
use serde_json::Map;

use crate::{helm::root, published::run};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const REGISTRY: &str = "registry.example/team";
/// Takes the place of the download that the guide links to. The controllers are running by then.
const INSTALL_GATEWAY_API: &str = r#"
```sh
for plural in gatewayclasses gateways httproutes referencegrants; do
  kubectl apply --server-side -f "$GATEWAY_CRDS/gateway.networking.k8s.io_$plural.yaml"
done
kubectl wait --for condition=Established crd --all
```
"#;

#[test]
#[ignore = "make test-cluster, long"]
fn the_quick_start_reaches_https_and_a_login() -> Result<()> {
    follow_quick_start(&[])
}

#[test]
#[ignore = "make test-cluster, long"]
fn the_quick_start_works_with_ipv6_only() -> Result<()> {
    follow_quick_start(&["--ipv6"])
}

/// The test cluster has a registry of its own, so [`push_the_images`] covers that section.
fn follow_quick_start(flags: &[&str]) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let [haptic, home] = ["haptic", "home"].map(|name| directory.path().join(name));
    // Debug information would take long to compress.
    run(Command::new("strip").arg("-o").args([&haptic, &binary()]))?;
    run(Command::new(root().join("host/haptic/packaging/archive.sh"))
        .args([&haptic, &home])
        .env("GZIP_LEVEL", "1"))?;

    let built = built_images();
    let images = Map::from_iter([
        (format!("{REGISTRY}/haptic:{VERSION}"), built["haptic"].clone()),
        (
            format!("{REGISTRY}/haptic-haproxy:{VERSION}-3.4"),
            built["haptic-haproxy:3.4"].clone(),
        ),
    ]);
    let cluster = Cluster::start_with(images, &[&["--load-balancers", "--kubelet-defaults"], flags].concat())?;

    fs::create_dir(home.join("bin"))?;
    symlink(tool("kubectl"), home.join("bin/kubectl"))?;
    symlink(tool("helm4"), home.join("bin/helm"))?;
    fs::write(home.join(".curlrc"), format!("proxy = {}\n", cluster.proxy()))?;
    let definitions = tools::program("gateway-conformance", "conformance-tools").join("crds");

    let text = fs::read_to_string(page())?;
    let gateway = section(&text, "Use Gateway API")?;
    let text = text
        .replace(section(&text, "Push the images")?, "")
        .replace(gateway, &format!("{INSTALL_GATEWAY_API}{gateway}"));
    let result = Guide::parse(&page(), &text)?.run(|shell| {
        shell.current_dir(&home).env_clear().env("HOME", &home);
        shell
            .env("PATH", format!("{}/bin:{}", home.display(), tools::search_path()))
            .env("KUBECONFIG", cluster.kubeconfig());
        shell.env("REGISTRY", REGISTRY).env("GATEWAY_CRDS", definitions);
    });
    result.with_context(|| describe(&cluster))
}

/// Returns the objects on the path of a request, and haptic's latest log lines.
fn describe(cluster: &Cluster) -> String {
    let commands = [
        "get pods,services,endpointslices,ingresses --all-namespaces",
        "logs --namespace haptic --selector app.kubernetes.io/instance=haptic --prefix --tail 40",
    ];
    let outputs = commands
        .iter()
        .filter_map(|command| cluster.kubectl_command().args(command.split(' ')).output().ok());
    outputs
        .map(|output| String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
        .collect()
}

/// Runs the section that copies the images from the output of `make images` to a registry without TLS.
pub(crate) fn push_the_images(release: &Path, registry: &str) -> Result<()> {
    run(Command::new("skopeo").arg("--version")).context("install the package skopeo")?;
    let home = tempfile::tempdir()?;
    let settings = home.path().join(".config/containers");
    let host = registry.split('/').next().unwrap_or(registry);
    fs::create_dir_all(&settings)?;
    fs::write(
        settings.join("registries.conf"),
        format!("[[registry]]\nlocation = \"{host}\"\ninsecure = true\n"),
    )?;
    let text = fs::read_to_string(page())?;
    Guide::parse(&page(), section(&text, "Push the images")?)?.run(|shell| {
        shell
            .current_dir(release)
            .env("HOME", home.path())
            .env("REGISTRY", registry)
            .env("VERSION", VERSION);
    })
}

fn page() -> PathBuf {
    root().join("docs/start/quickstart-cluster.md")
}

pub(crate) fn section<'a>(text: &'a str, title: &str) -> Result<&'a str> {
    let found = text
        .split("\n## ")
        .find(|section| section.lines().next() == Some(title));
    found.with_context(|| format!("the guide has no section `{title}`"))
}
