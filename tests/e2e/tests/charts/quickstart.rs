//! Runs the commands of the quick start for a cluster, in a directory with the binary and the charts of a checkout.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result};
use haptic_e2e::{
    Guide, binary,
    cluster::{Cluster, tool},
};
use haptic_test_support::tools;
use serde_json::{Map, Value, json};

use crate::{helm::root, published::run};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The local port that the guide forwards to HAProxy.
const FORWARDED_PORT: &str = "18443";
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
    follow_quick_start(&[], FORWARDED_PORT)
}

#[test]
#[ignore = "make test-cluster, long"]
fn the_quick_start_works_with_ipv6_only() -> Result<()> {
    // Both tests can run at once.
    follow_quick_start(&["--ipv6"], "18444")
}

/// [`load_archives`] takes the place of kind and k3d, which need Docker.
fn follow_quick_start(flags: &[&str], port: &str) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let home = directory.path().join("home");
    fs::create_dir_all(home.join("target/debug"))?;
    symlink(binary(), home.join("target/debug/haptic"))?;
    symlink(root().join("charts"), home.join("charts"))?;

    let images = load_archives(directory.path())?;
    let cluster = Cluster::start_with(images, &[&["--load-balancers", "--kubelet-defaults"], flags].concat())?;

    fs::create_dir(home.join("bin"))?;
    symlink(tool("kubectl"), home.join("bin/kubectl"))?;
    symlink(tool("helm4"), home.join("bin/helm"))?;
    fs::write(home.join(".curlrc"), format!("proxy = {}\n", cluster.proxy()))?;
    let definitions = tools::program("gateway-conformance", "conformance-tools").join("crds");

    let text = fs::read_to_string(page())?;
    let gateway = section(&text, "Use Gateway API")?;
    let text = text
        .replace(section(&text, "Load the images")?, "")
        .replace(gateway, &format!("{INSTALL_GATEWAY_API}{gateway}"))
        .replace(FORWARDED_PORT, port);
    let result = Guide::parse(&page(), &text)?.run(|shell| {
        shell.current_dir(&home).env_clear().env("HOME", &home);
        shell
            .env("PATH", format!("{}/bin:{}", home.display(), tools::search_path()))
            .env("KUBECONFIG", cluster.kubeconfig());
        shell.env("GATEWAY_CRDS", definitions);
    });
    result.with_context(|| describe(&cluster))
}

/// Writes the archives as `make local-images` does, and returns their images under the names that they contain.
fn load_archives(directory: &Path) -> Result<Map<String, Value>> {
    let built = tools::cache().join("cluster-images/images");
    run(Command::new(root().join("host/haptic/packaging/export-images.sh")).args([&built, directory]))?;

    let layout = directory.join("layout");
    let mut images = Map::new();
    for reference in ["haptic", "haptic-haproxy"] {
        let archive = directory.join(format!("{reference}.tar"));
        let manifest = Command::new("tar")
            .arg("-xOf")
            .arg(&archive)
            .arg("manifest.json")
            .output()?;
        let manifest: Value = serde_json::from_slice(&manifest.stdout)?;
        let name = manifest[0]["RepoTags"][0].as_str().context("the image has no name")?;

        let source = format!("docker-archive:{}", archive.display());
        let destination = format!("oci:{}:{reference}", layout.display());
        run(Command::new("skopeo").args(["copy", "--quiet", &source, &destination]))?;
        images.insert(name.to_owned(), json!({ "layout": layout, "reference": reference }));
    }
    Ok(images)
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
    let page = root().join("docs/operations/install.md");
    let text = fs::read_to_string(&page)?;
    Guide::parse(&page, section(&text, "Push with skopeo")?)?.run(|shell| {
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
