//! The built-in issuer on kubelets that sync once a minute: a first installation, and a compromised CA.

use std::{process::Command, time::Duration};

use anyhow::{Context as _, Result};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use haptic_e2e::{
    Issued, binary,
    cluster::{NODE, POD, SECRET, TestEnv, stack::AGENT},
    eventually, get, ingress, tls, within,
};
use serde_json::{Map, json};

use crate::{
    helm::{Helm, chart, root},
    release::{CONTROLLERS, HAPROXIES, HTTP, Release},
};

/// Well below the time until a kubelet's next periodic sync.
const DELIVERY: Duration = Duration::from_secs(30);
const METRICS: u16 = 9090;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn pods_get_their_first_certificate_at_once_and_a_revoked_one_stops_working() -> Result<()> {
    let env = TestEnv::open_with("certificates", Map::new(), &["--kubelet-defaults"]).await?;
    let release = Release::prepare_in(env, Helm::four()?, &chart("haptic-crds")).await?;

    install_with_late_controllers(&release).await?;
    assert_no_failure_was_reported(&release.env).await?;
    assert_descriptor_limit_was_raised(&release.env).await?;
    revoke_ca(&release).await?;

    release.env.close().await
}

/// Starts the HAProxy pods before any controller, as after a slow pull of the controller's image.
async fn install_with_late_controllers(release: &Release) -> Result<()> {
    let env = &release.env;
    let values = json!({ "controller": { "nodeSelector": { "late": "yes" } } });
    release.apply(&chart("haptic"), &values)?;

    eventually("both agents to wait for their certificate", async || {
        let pods = env.objects.list(POD, env.system(), HAPROXIES).await.ok()?;
        let running = pods.iter().filter(|pod| pod["status"]["phase"] == "Running");
        (running.count() == 2).then_some(())
    })
    .await;

    let label = json!({ "metadata": { "labels": { "late": "yes" } } });
    for node in env.objects.list(NODE, "", "").await? {
        let name = node["metadata"]["name"].as_str().context("a node has no name")?;
        env.objects.merge(NODE, "", name, &label).await?;
    }

    let controller = eventually("the first certificate", async || controller_identity(env).await.ok()).await;
    for pod in env.pods(HAPROXIES).await? {
        let tunnel = env.tunnel(&pod, AGENT).await?;
        within(DELIVERY, "the agent to get its certificate", async || {
            tls::get_as(tunnel.address(), &controller, "/v1/state").await.ok()
        })
        .await;
    }

    release.all_ready().await?;
    release.check_routes().await
}

async fn assert_no_failure_was_reported(env: &TestEnv) -> Result<()> {
    for pod in env.pods(CONTROLLERS).await? {
        let log = env.log(&pod.name, "haptic");
        assert!(log.contains("INFO") && !log.contains("ERROR"), "{log}");
        assert!(!log.contains("has not responded"), "{log}");
    }

    let doctor = Command::new(binary())
        .args(["doctor", "--cluster", "--namespace", env.system()])
        .env("KUBECONFIG", env.cluster().kubeconfig())
        .output()?;
    assert!(doctor.status.success(), "{}", String::from_utf8_lossy(&doctor.stdout));
    Ok(())
}

/// Asserts that the controllers have more than containerd's 1,024 descriptors.
async fn assert_descriptor_limit_was_raised(env: &TestEnv) -> Result<()> {
    for pod in env.pods(CONTROLLERS).await? {
        let tunnel = env.tunnel(&pod, METRICS).await?;
        let metrics = get(tunnel.address(), "metrics", "/metrics").await?.body;

        let limit = metrics.lines().find_map(|line| line.strip_prefix("process_max_fds "));
        let limit: f64 = limit.context("no process_max_fds")?.parse()?;
        assert!(limit > 1024.0, "{limit}");
    }
    Ok(())
}

/// Runs the manual's command, and tries the previous controller certificate on the running agents.
async fn revoke_ca(release: &Release) -> Result<()> {
    let env = &release.env;
    let agents = release.port_forwards(AGENT).await?;
    let stolen = controller_identity(env).await?;
    for (_, tunnel) in &agents {
        assert_eq!(tls::get_as(tunnel.address(), &stolen, "/v1/state").await?.status, 200);
    }

    let command = documented_command(env.system())?;
    let arguments: Vec<_> = command.split_whitespace().collect();
    env.cluster().kubectl(&arguments).await?;

    let renewed = eventually("a new controller certificate", async || {
        let identity = controller_identity(env).await.ok()?;
        (identity.certificate != stolen.certificate).then_some(identity)
    })
    .await;
    for (_, tunnel) in &agents {
        within(DELIVERY, "the agent to trust the new CA", async || {
            tls::get_as(tunnel.address(), &renewed, "/v1/state").await.ok()
        })
        .await;
        let response = tls::get_as(tunnel.address(), &stolen, "/v1/state").await;
        assert!(response.is_err(), "{response:?}");
    }

    // A GitOps tool applies the annotation again. The webhook and the agents then take a change.
    env.cluster().kubectl(&arguments).await?;
    let route = ingress("after", "after.localhost", "/", &[], "web");
    within(DELIVERY, "the webhook to admit an Ingress", async || {
        env.apply_text(&route).await.ok()
    })
    .await;
    for (_, tunnel) in release.port_forwards(HTTP).await? {
        eventually("the new route", async || {
            get(tunnel.address(), "after.localhost", "/").await.ok()?.pod()
        })
        .await;
    }

    assert_eq!(controller_identity(env).await?.certificate, renewed.certificate);
    let bundle = secret_entry(env, "haptic-agent", "ca.crt").await?;
    assert_eq!(bundle.matches("BEGIN").count(), 1);
    Ok(())
}

/// Returns the arguments of the manual's `kubectl` command.
fn documented_command(namespace: &str) -> Result<String> {
    let page = std::fs::read_to_string(root().join("docs/operations/certificates.md"))?;
    let (_, section) = page.split_once("### Lost or compromised CA").context("no section")?;

    let mut lines = section.lines();
    let arguments = lines.find_map(|line| line.strip_prefix("kubectl -n haptic "));
    Ok(format!("-n {namespace} {}", arguments.context("no command")?))
}

async fn controller_identity(env: &TestEnv) -> Result<Issued> {
    let certificate = secret_entry(env, "haptic-controller", "tls.crt").await?;
    let key = secret_entry(env, "haptic-controller", "tls.key").await?;
    Ok(Issued { certificate, key })
}

async fn secret_entry(env: &TestEnv, secret: &str, name: &str) -> Result<String> {
    let object = env.objects.get(SECRET, env.system(), secret).await?;
    let encoded = object["data"][name].as_str().context("the Secret is empty")?;
    Ok(String::from_utf8(BASE64_STANDARD.decode(encoded)?)?)
}
