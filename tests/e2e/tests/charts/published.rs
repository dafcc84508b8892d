//! Tests the release that `make test-images` has built and signed with a key of its own.

mod other_architecture;
mod workload;

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{
    Guide, Network, RegistryAccess, RegistryStorage,
    cluster::{TestEnv, tool},
    exclusive,
};
use haptic_test_support::tools;
use serde_json::{Map, Value, json};

use crate::{
    helm::{Helm, root},
    install::check_admission,
    quickstart::push_the_images,
    release::{HTTP, Release},
};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The registry of the test has no TLS.
const TOOLS_WITHOUT_TLS: &str = r#"
```sh
cosign() { if [ "$1" = verify ]; then "$COSIGN" "$@" --allow-http-registry; else "$COSIGN" "$@"; fi; }
oras() { "$ORAS" "$@" --plain-http; }
```
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-images"]
async fn the_pushed_release_verifies_and_runs_in_the_cluster() -> Result<()> {
    let _guard = exclusive().await;
    let directory = tempfile::tempdir()?;
    let work = directory.path();
    let network = Network::claim()?;
    let storage = RegistryStorage::new((network.address(1), 5000).into(), RegistryAccess::Open)?;
    let _registry = storage.start().await?;
    let registry = storage.image("team");
    let built = release_directory()?;
    let mut push = Command::new("make");
    push.args([
        "push",
        "PLAIN_HTTP=1",
        &format!("OUT={}", built.display()),
        &format!("REGISTRY={registry}"),
    ]);
    push.args([
        &format!("COSIGN_KEY={}/cosign.key", built.display()),
        "COSIGN_SIGNING_CONFIG=",
    ]);
    run(push.env("COSIGN_PASSWORD", "").current_dir(root()))?;
    check_signatures(work, &registry)?;
    check_sboms(work)?;

    let layout = work.join("pulled");
    let haproxies = packaged_haproxies()?;
    let mut images = Map::new();
    let controller = format!("{registry}/haptic:{VERSION}");
    images.insert(controller.clone(), pull(&layout, &controller, &haproxies)?);
    for haproxy in &haproxies {
        let name = format!("{registry}/haptic-haproxy:{VERSION}-{}", minor(haproxy));
        images.insert(name.clone(), pull(&layout, &name, std::slice::from_ref(haproxy))?);
    }
    let copied = storage.image("copied");
    push_the_images(&built, &copied)?;
    pull(&layout, &format!("{copied}/haptic:{VERSION}"), &haproxies)?;

    let env = TestEnv::open_with("published", images, &["--memory-limits"]).await?;
    let chart = |name: &str| format!("{}/{name}-{VERSION}.tgz", work.display());
    let mut release = Release::prepare_in(env, Helm::four()?, &chart("haptic-crds")).await?;
    // `haproxy -c` in the controller and HAProxy itself must both find the CAs.
    let header = "http-response set-header X-Images pushed\n";
    let system_ca = "backend public\n  server public 127.0.0.1:443 ssl verify required ca-file @system-ca\n";
    release.set(&json!({
        "imageRegistry": registry,
        "haproxy": { "image": { "tag": "" } },
        "config": { "templateSnippets": {
            "frontend/90-images": { "template": header },
            "backends/90-system-ca": { "template": system_ca },
        } },
    }));
    release.deploy(&chart("haptic"), &workload::prepare(&release.env).await?)?;
    release.all_ready().await?;
    release.check_routes().await?;
    release.wait_for_header(HTTP, "x-images", Some("pushed")).await?;
    check_admission(&release).await?;
    workload::check(&release.env).await?;
    let output = release.helm(&["test", "haptic", "--timeout", "300s"])?;
    assert!(output.contains("Succeeded"), "{output}");
    release.env.close().await
}

/// Follows the manual, which downloads the release's files to `work`. Another key and a changed file must fail it.
fn check_signatures(work: &Path, registry: &str) -> Result<()> {
    let page = root().join("docs/start/binary.md");
    let text = crate::quickstart::section(&fs::read_to_string(&page)?, "Signed releases")?.replace("\n### ", "\n## ");
    let cosign = tool("cosign");
    let oras = tool("oras");
    let follow = |title: &str| {
        let section = crate::quickstart::section(&text, title)?;
        Guide::parse(&page, &format!("{TOOLS_WITHOUT_TLS}{section}"))?.run(|shell| {
            shell
                .current_dir(work)
                .env("HOME", work)
                .env("COSIGN", &cosign)
                .env("ORAS", &oras);
            shell.env("REGISTRY", registry).env("VERSION", VERSION);
        })
    };
    let [artifacts, files] = ["Verify the images and the charts", "Verify the files"];
    run(Command::new(&cosign)
        .arg("generate-key-pair")
        .env("COSIGN_PASSWORD", "")
        .current_dir(work))?;
    follow("Prepare the verification")?;
    assert!(
        follow(artifacts).is_err() && follow(files).is_err(),
        "another key verifies the release"
    );

    fs::copy(release_directory()?.join("cosign.pub"), work.join("cosign.pub"))?;
    follow(artifacts)?;
    fs::write(
        work.join(format!("haptic-{VERSION}-linux-{}.tar.gz", env::consts::ARCH)),
        "changed",
    )?;
    assert!(follow(files).is_err(), "a changed archive is verified");
    follow("Prepare the verification")?;
    follow(files)
}

fn check_sboms(work: &Path) -> Result<()> {
    for architecture in architectures()?.split_whitespace() {
        let debian = debian_architecture(architecture);
        let sbom = fs::read(work.join(format!("haptic-{VERSION}-linux-{architecture}.cdx.json")))?;
        let sbom: Value = serde_json::from_slice(&sbom)?;
        let urls: Vec<_> = sbom["components"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|component| component["purl"].as_str())
            .collect();
        let count = |name: &str| urls.iter().filter(|url| url.contains(&format!("/{name}@"))).count();
        // These are in the binary, a plugin and the request engine. Only tests use the last.
        assert_eq!(
            ["wasmtime", "serde_json_path", "mlua", "proptest"].map(count),
            [1, 1, 1, 0]
        );
        assert_eq!(count("haproxy"), packaged_haproxies()?.len());
        let has_public_cas = env::var_os("CA_BUNDLE").is_none_or(|path| path.is_empty());
        assert_eq!(count("ca-certificates"), usize::from(has_public_cas));
        let mut packages = urls
            .iter()
            .filter(|url| url.starts_with("pkg:deb/") && !url.contains("/ca-certificates@"));
        assert!(
            count("libc6") > 0 && packages.all(|url| url.contains(&format!("arch={debian}"))),
            "{urls:?}"
        );
    }
    Ok(())
}

fn release_directory() -> Result<PathBuf> {
    env::var_os("HAPTIC_TEST_RELEASE")
        .map(PathBuf::from)
        .context("run this test through `make test-images`")
}

fn architectures() -> Result<String> {
    env::var("ARCHITECTURES").context("run this test through `make test-images`")
}

/// Returns the name of an architecture in Debian and in OCI images.
fn debian_architecture(architecture: &str) -> &'static str {
    if architecture == "aarch64" { "arm64" } else { "amd64" }
}

/// Returns the versions of the HAProxy packages that `make images` has installed.
fn packaged_haproxies() -> Result<Vec<String>> {
    let builds = tools::cache().join("image-haproxy").join(env::consts::ARCH);
    let mut versions = Vec::new();
    for branch in ["3.0", "3.2", "3.4"] {
        let packages = fs::read_to_string(builds.join(branch).join("packages"))?;
        let version = packages
            .lines()
            .find_map(|line| line.strip_prefix("haproxy ")?.split(' ').next());
        versions.push(version.context("a build lists no HAProxy package")?.to_owned());
    }
    Ok(versions)
}

fn minor(version: &str) -> String {
    version.split('.').take(2).collect::<Vec<_>>().join(".")
}

pub(crate) fn run(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("run {command:?}"))?;
    ensure!(
        output.status.success(),
        "{command:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Pulls an image into an OCI layout, checks its platforms and labels, and returns its entry for the cluster's image table.
fn pull(layout: &Path, name: &str, haproxies: &[String]) -> Result<Value> {
    let source = format!("docker://{name}");
    let inspect = |flag: &str| -> Result<Value> {
        let text = run(Command::new("skopeo").args(["inspect", flag, "--tls-verify=false", &source]))?;
        Ok(serde_json::from_str(&text)?)
    };

    let index = inspect("--raw")?;
    let platforms = index["manifests"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|manifest| &manifest["platform"]["architecture"]);
    let expected: Vec<_> = architectures()?.split_whitespace().map(debian_architecture).collect();
    assert_eq!(platforms.collect::<Vec<_>>(), expected, "{name}");

    let config = &inspect("--config")?["config"];
    assert_eq!(config["User"], "65532:65532");
    assert_eq!(config["Labels"]["org.opencontainers.image.version"], VERSION);
    for haproxy in haproxies {
        let label = format!("rs.haptic.haproxy.{}", minor(haproxy));
        assert_eq!(config["Labels"][label], *haproxy, "{name}");
    }

    let reference = name.replace(['/', ':'], "-");
    let target = format!("oci:{}:{reference}", layout.display());
    run(Command::new("skopeo").args([
        "copy",
        "--all",
        "--preserve-digests",
        "--src-tls-verify=false",
        &source,
        &target,
    ]))?;
    check_licences(layout, &target)?;
    Ok(json!({ "layout": layout, "reference": reference }))
}

fn check_licences(layout: &Path, image: &str) -> Result<()> {
    let details: Value = serde_json::from_str(&run(Command::new("skopeo").args(["inspect", image]))?)?;
    let mut files = Vec::new();
    for layer in details["Layers"].as_array().into_iter().flatten() {
        let digest = layer.as_str().context("a layer has no digest")?;
        let blob = layout.join("blobs").join(digest.replace(':', "/"));
        files.extend(
            run(Command::new("tar").arg("-tf").arg(blob))?
                .lines()
                .map(str::to_owned),
        );
    }

    for file in [
        "usr/share/common-licenses/GPL-2",
        "usr/share/doc/haproxy/copyright",
        "usr/share/doc/haptic/THIRD-PARTY-LICENSES",
        "usr/share/doc/libgcc-s1/copyright",
    ] {
        ensure!(files.iter().any(|name| name == file), "{image} lacks {file}");
    }
    Ok(())
}
