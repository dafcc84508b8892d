//! Builds the images, pushes them and the charts to a registry, and installs only what the registry returns. The pods
//! see no file of the host. Only `make test-images` runs this test.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{Network, RegistryAccess, RegistryStorage, binary, cluster::TestEnv, exclusive};
use serde_json::{Map, Value, json};

use crate::{
    helm::{Helm, root},
    install::check_admission,
    quickstart::push_the_images,
    release::{HAPROXIES, HTTP, Release},
};

const VERSION: &str = env!("CARGO_PKG_VERSION");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_pushed_charts_run_on_the_pushed_images() -> Result<()> {
    let _guard = exclusive().await;
    let directory = tempfile::tempdir()?;
    let work = directory.path().to_str().context("the path is not UTF-8")?;
    let network = Network::claim()?;
    let storage = RegistryStorage::new((network.address(1), 5000).into(), RegistryAccess::Open)?;
    let _registry = storage.start().await?;
    let registry = storage.image("team");

    // Debug information would take long to compress.
    run(Command::new("strip").args(["-o", &format!("{work}/haptic")]).arg(binary()))?;
    let variables = [format!("BINARY={work}/haptic"), format!("OUT={work}/out"), format!("REGISTRY={registry}")];
    run(Command::new("make").args(["images", "push", "PLAIN_HTTP=1"]).args(variables).current_dir(root()))?;

    let pins = fs::read_to_string(root().join("charts/images/haproxy-versions"))?;
    let pins: Vec<_> = pins.lines().filter(|line| !line.starts_with('#')).collect();
    let mut images = Map::new();
    let controller = format!("{registry}/haptic:{VERSION}");
    images.insert(controller.clone(), unpack(directory.path(), &controller, &pins)?);
    for pin in &pins {
        let name = format!("{registry}/haptic-haproxy:{VERSION}-{}", minor(pin));
        images.insert(name.clone(), unpack(directory.path(), &name, &[pin])?);
    }
    let copied = storage.image("copied");
    push_the_images(&directory.path().join("out"), &copied)?;
    unpack(directory.path(), &format!("{copied}/haptic:{VERSION}"), &pins)?;
    unpack(directory.path(), &format!("{copied}/haptic-haproxy:{VERSION}-3.4"), &pins[pins.len() - 1..])?;
    let helm = Helm::four()?;
    for chart in ["haptic-crds", "haptic"] {
        let source = format!("oci://{registry}/charts/{chart}");
        helm.run(&["pull", &source, "--version", VERSION, "--plain-http", "--destination", work])?;
    }

    let env = TestEnv::open_with_images("published", images).await?;
    let release = Release::prepare_in(env, helm, &format!("{work}/haptic-crds-{VERSION}.tgz")).await?;
    // `haproxy -c` in the controller and HAProxy itself must both find the CAs.
    let header = "http-response set-header X-Images pushed\n";
    let system_ca = "backend public\n  server public 127.0.0.1:443 ssl verify required ca-file @system-ca\n";
    let values = json!({
        "imageRegistry": registry,
        "haproxy": { "image": { "tag": "" } },
        "config": { "templateSnippets": {
            "frontend/90-images": { "template": header },
            "backends/90-system-ca": { "template": system_ca },
        } },
    });
    release.deploy(&format!("{work}/haptic-{VERSION}.tgz"), &values)?;
    release.all_ready().await?;
    release.check_routes().await?;
    release.wait_for_header(HTTP, "x-images", Some("pushed")).await?;
    check_host_is_hidden(&release).await?;
    check_admission(&release).await?;
    let output = release.helm(&["test", "haptic", "--timeout", "300s"])?;
    assert!(output.contains("Succeeded"), "{output}");
    release.env.close().await
}

/// Checks that the host's files cannot make up for one that an image lacks.
async fn check_host_is_hidden(release: &Release) -> Result<()> {
    let env = &release.env;
    let pod = env.ready_pods(HAPROXIES, 2).await?.remove(0).name;
    let exec = ["exec", "--namespace", env.system(), &pod, "--container", "haproxy", "--"];
    env.cluster().kubectl(&[&exec[..], &["/haptic", "version"]].concat()).await?;
    assert!(env.cluster().kubectl(&[&exec[..], &["/usr/bin/true"]].concat()).await.is_err());
    Ok(())
}

/// Pulls an image, checks its labels against its HAProxy builds, and returns its entry for the cluster's image table.
fn unpack(work: &Path, name: &str, pins: &[&str]) -> Result<Value> {
    let buildah = |arguments: &[&str]| {
        let mut command = Command::new("buildah");
        command.arg("--root").arg(work.join("storage")).arg("--runroot").arg(work.join("run"));
        run(command.args(["--storage-driver", "vfs"]).args(arguments))
    };
    let container = buildah(&["from", "--quiet", "--tls-verify=false", name])?;
    let root = PathBuf::from(buildah(&["mount", &container])?);
    let inspected: Value = serde_json::from_str(&buildah(&["inspect", "--type", "image", name])?)?;
    let config = &inspected["OCIv1"]["config"];
    assert_eq!(config["User"], "65532:65532");
    assert_eq!(config["Labels"]["org.opencontainers.image.version"], VERSION);
    for pin in pins {
        assert_eq!(config["Labels"][format!("rs.haptic.haproxy.{}", minor(pin))], *pin, "{name}");
        let haproxy = format!("/opt/haproxy/{}/haproxy", minor(pin));
        let version = run(Command::new("chroot").arg(&root).args([&haproxy, "-v"]))?;
        assert!(version.starts_with(&format!("HAProxy version {pin} ")), "{name}: {version}");
    }
    let variables = config["Env"].as_array().into_iter().flatten().filter_map(|entry| entry.as_str()?.split_once('='));
    let variables: Map<_, _> = variables.map(|(name, value)| (name.to_owned(), value.into())).collect();
    Ok(
        json!({ "root": root, "entrypoint": config["Entrypoint"], "args": config["Cmd"], "env": variables, "user": 65532 }),
    )
}

fn minor(version: &str) -> String {
    version.split('.').take(2).collect::<Vec<_>>().join(".")
}

pub(crate) fn run(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("run {command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
