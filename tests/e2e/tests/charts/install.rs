//! The lifecycle of a release: install, test, upgrade under load, roll back and uninstall.

mod certificates;
mod rejected;

use std::time::Duration;

use anyhow::{Context as _, Result};
use haptic_e2e::{
    Load, Scrape, binary,
    cluster::{INGRESS, POD, SECRET, TEMPLATE_CONFIG, TestEnv, condition_summary, test_images},
    get, ingress, within,
};
use serde_json::{Value, json};

use crate::{
    helm::{Helm, chart},
    release::{CONTROLLERS, HAPROXIES, HTTP, Release, inventory},
    traffic,
};

/// The HTTP port of the second revision.
const MOVED_HTTP: u16 = 9080;

/// Returns values that add a header with the revision's name to every response.
fn revision(name: &str) -> Value {
    let template = format!("http-response set-header X-Revision {name}\n");
    json!({ "config": { "templateSnippets": { "frontend/90-revision": { "template": template } } } })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster, long"]
async fn helm_3_installs_upgrades_under_load_rolls_back_and_uninstalls() -> Result<()> {
    run_lifecycle(prepare(Helm::three()?, "helm3").await?, async |_| Ok(())).await
}

/// Watches specific namespaces, so that the chart creates Roles. Has a default certificate and the library
/// `ingress-nginx`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn helm_4_installs_upgrades_under_load_rolls_back_and_uninstalls() -> Result<()> {
    let mut release = prepare(Helm::four()?, "helm4").await?;
    let watched = |resource: &str, version: &str, second: &str| {
        json!({ "apiVersion": version, "resources": resource, "indexBy": ["metadata.namespace", second],
                "namespaces": [release.env.shop()] })
    };
    let slice = "metadata.labels['kubernetes.io/service-name']";
    let mut ingresses = watched("ingresses", "networking.k8s.io/v1", "metadata.name");
    ingresses["enableValidationWebhook"] = true.into();
    let narrow = json!({ "config": { "watchedResources": {
        "ingresses": ingresses,
        "services": watched("services", "v1", "metadata.name"),
        "secrets": watched("secrets", "v1", "metadata.name"),
        "endpointslices": watched("endpointslices", "discovery.k8s.io/v1", slice),
    } } });
    release.set(&narrow);
    let certificate = json!({ "namespace": release.env.shop(), "name": "default-tls" });
    release.set(&json!({ "config": { "extraContext": { "default_certificate": certificate } } }));
    // The other steps send plain HTTP to hosts with a certificate, which ingress-nginx redirects by default.
    let defaults = json!({ "default_annotations": { "nginx.ingress.kubernetes.io/ssl-redirect": "false" } });
    release.set(&json!({ "libraries": ["base", "ssl", "ingress", "ingress-nginx"] }));
    release.set(&json!({ "config": { "extraContext": defaults } }));
    run_lifecycle(release, check_nginx_snippet).await
}

/// Prepares a release in a cluster of its own, because the test lists all objects. Its controllers have no plugin cache.
async fn prepare(helm: Helm, name: &str) -> Result<Release> {
    let env = TestEnv::open_with(name, test_images(&binary())?, &[]).await?;
    Release::prepare_in(env, helm, &chart("haptic-crds")).await
}

/// Runs the lifecycle, with `check` as a further step after the installation.
async fn run_lifecycle(release: Release, check: impl AsyncFnOnce(&Release) -> Result<()>) -> Result<()> {
    let env = &release.env;
    traffic::deploy_backend(&release).await?;
    let before = inventory(env).await?;

    // Install an older chart version from a package.
    let directory = tempfile::tempdir().context("create a temporary directory")?;
    let path = directory.path().to_str().context("the path is not UTF-8")?;
    release.helm(&["package", &chart("haptic"), "--version", "0.0.9", "--destination", path])?;
    let older = directory.path().join("haptic-0.0.9.tgz");
    release.deploy(older.to_str().context("the path is not UTF-8")?, &revision("first"))?;
    release.all_ready().await?;
    release.check_routes().await?;
    release.wait_for_header(HTTP, "x-revision", Some("first")).await?;
    let accepted =
        |config: &Value| Some(condition_summary(config, "Accepted")).filter(|summary| summary.starts_with("True "));
    let config = (TEMPLATE_CONFIG, env.system(), "haptic");
    let summary = env
        .objects
        .until(config, "the configuration to be accepted", accepted)
        .await?;
    assert!(
        summary.starts_with("True Accepted:"),
        "the configuration must have no warning: {summary}"
    );
    traffic::check_protocols(&release).await?;
    check_logs_are_clean(&release).await?;
    check_metrics(&release).await?;
    check_admission(&release).await?;
    check_deletions_are_reviewed(&release).await?;
    check_aggregated_roles(env).await?;
    check_release_size(&release).await?;
    check(&release).await?;
    let output = release.helm(&["test", "haptic", "--timeout", "300s"])?;
    assert!(output.contains("Succeeded"), "{output}");

    // The upgrade changes the configuration, the ports and the chart version, and replaces controller and HAProxy pods.
    let service = env.service("haptic-haproxy", 80).await?;
    let load = Load::start(service.address(), &Release::targets());
    load.wait_for_requests(300).await;
    let mut second = revision("second");
    second["controller"] = json!({ "logLevel": "info,haptic=debug" });
    second["haproxy"] = json!({ "podAnnotations": { "revision": "second" }, "priorityClassName": "" });
    second["haproxy"]["ports"] = json!({ "http": MOVED_HTTP, "https": 9443 });
    second["metrics"] = json!({ "controller": { "port": 9091 }, "haproxy": { "port": 9404 } });
    second["networkPolicies"] = json!({ "enabled": true });
    release.deploy(&chart("haptic"), &second)?;
    release.all_ready().await?;
    release
        .wait_for_header(MOVED_HTTP, "x-revision", Some("second"))
        .await?;
    check_moved_ports(&release).await?;
    check_spread(env).await?;
    load.wait_for_requests(300).await;
    release.helm(&["rollback", "haptic", "1", "--wait", "--timeout", "300s"])?;
    release.all_ready().await?;
    release.wait_for_header(HTTP, "x-revision", Some("first")).await?;
    load.wait_for_requests(300).await;
    let report = load.finish().await;
    assert_eq!(
        report.failed, 0,
        "{} of {} requests failed: {:#?}",
        report.failed, report.requests, report.samples
    );
    release.check_routes().await?;

    release.helm(&["uninstall", "haptic", "--wait", "--timeout", "300s"])?;
    let timeout = Duration::from_mins(2);
    let mut remaining = Vec::new();
    within(timeout, "all objects of the release to be deleted", async || {
        remaining = inventory(env).await.ok()?.difference(&before).cloned().collect();
        remaining.is_empty().then_some(())
    })
    .await;
    release.env.close().await
}

/// Checks that the plugin `nginx` translates a snippet, and that every HAProxy pod applies it.
async fn check_nginx_snippet(release: &Release) -> Result<()> {
    let snippet = [(
        "nginx.ingress.kubernetes.io/configuration-snippet",
        "more_set_headers \"X-Snippet: $host\";",
    )];
    release
        .env
        .apply_text(&ingress("snippet", "snippet.localhost", "/", &snippet, "web"))
        .await?;
    for (pod, forward) in release.port_forwards(HTTP).await? {
        within(
            Duration::from_mins(2),
            &format!("the snippet's header through {}", pod.name),
            async || {
                let response = get(forward.address(), "snippet.localhost", "/").await.ok()?;
                (response.pod().is_some() && response.header("x-snippet") == Some("snippet.localhost")).then_some(())
            },
        )
        .await;
    }
    release.env.objects.delete(INGRESS, release.env.shop(), "snippet").await
}

/// Checks that the NetworkPolicies admit the ports of the old pods, and that HAProxy closes them after those pods.
async fn check_moved_ports(release: &Release) -> Result<()> {
    let path = "--output=jsonpath={.spec.ingress[*].ports[*].port}";
    for (policy, ports) in [
        (
            "networkpolicy/haptic-haproxy",
            "9080 9443 8080 8443 5555 5557 9404 8404",
        ),
        ("networkpolicy/haptic-controller", "10250 9091 9090 8080"),
    ] {
        let arguments = ["get", policy, "--namespace", release.env.system(), path];
        assert_eq!(release.env.cluster().kubectl(&arguments).await?.trim(), ports);
    }
    for (pod, forward) in release.port_forwards(HTTP).await? {
        within(
            Duration::from_mins(2),
            &format!("{} to close the old port", pod.name),
            async || get(forward.address(), "unrouted.localhost", "/").await.err(),
        )
        .await;
    }
    Ok(())
}

/// Checks that the topology spread of each pod counts only the pods of its revision.
async fn check_spread(env: &TestEnv) -> Result<()> {
    for labels in [CONTROLLERS, HAPROXIES] {
        for pod in env.objects.list(POD, env.system(), labels).await? {
            for constraint in pod["spec"]["topologySpreadConstraints"]
                .as_array()
                .context("the pod is not spread")?
            {
                assert_eq!(constraint["matchLabelKeys"], json!(["pod-template-hash"]));
            }
        }
    }
    Ok(())
}

/// Checks that a deletion reaches a controller. Its webhook ignores failures, so only the metrics show that.
async fn check_deletions_are_reviewed(release: &Release) -> Result<()> {
    let env = &release.env;
    let allowed = async || {
        let mut all = Scrape::default();
        for pod in env.ready_pods(CONTROLLERS, 2).await? {
            all.add(Scrape::fetch(env.tunnel(&pod, 9090).await?.address()).await?);
        }
        anyhow::Ok(all.sum("haptic_webhook_requests_total", &[("result", "allowed")]))
    };
    let before = allowed().await?;
    env.cluster()
        .kubectl(&[
            "delete",
            "ingress",
            "chat",
            "--namespace",
            env.shop(),
            "--dry-run=server",
        ])
        .await?;
    assert!(allowed().await? > before, "no controller reviewed the deletion");
    Ok(())
}

/// Checks what the users of a namespace can do through Kubernetes' own roles.
async fn check_aggregated_roles(env: &TestEnv) -> Result<()> {
    let kubectl = async |command: String| {
        let arguments: Vec<_> = command.split(' ').chain(["--namespace", env.shop()]).collect();
        env.cluster().kubectl(&arguments).await
    };
    for (role, writes) in [("view", false), ("edit", true), ("admin", true)] {
        kubectl(format!("create rolebinding {role} --clusterrole={role} --user={role}")).await?;
        within(
            Duration::from_mins(1),
            &format!("{role} to list RoutePolicies"),
            async || kubectl(format!("get routepolicies --as={role}")).await.ok(),
        )
        .await;
        let can_create = async |kind: &str| kubectl(format!("auth can-i create {kind} --as={role}")).await.is_ok();
        assert_eq!(can_create("routepolicies").await, writes, "{role}");
        assert!(!can_create("haproxytemplatelibraries").await, "{role}");
        kubectl(format!("delete rolebinding {role}")).await?;
    }
    Ok(())
}

/// Checks that Helm's release Secret, which contains every library, leaves a quarter of its 1 MiB for further
/// libraries and the user's values.
async fn check_release_size(release: &Release) -> Result<()> {
    let secret = release
        .env
        .objects
        .get(SECRET, release.env.system(), "sh.helm.release.v1.haptic.v1")
        .await?;
    let size = secret["data"]["release"]
        .as_str()
        .context("the Secret has no release")?
        .len()
        / 4
        * 3;
    assert!(size < 768 * 1024, "the release Secret has {size} bytes");
    Ok(())
}

/// Checks that no pod has logged a warning or an error during the first start.
async fn check_logs_are_clean(release: &Release) -> Result<()> {
    for (labels, container) in [(CONTROLLERS, "haptic"), (HAPROXIES, "haproxy")] {
        for pod in release.env.ready_pods(labels, 2).await? {
            let log = release.env.log(&pod.name, container);
            assert!(log.contains(r#""level":"INFO""#), "{}: {log}", pod.name);
            let is_problem = |line: &&str| line.contains(r#""level":"WARN""#) || line.contains(r#""level":"ERROR""#);
            let problems: Vec<_> = log.lines().filter(is_problem).collect();
            assert!(problems.is_empty(), "{}: {problems:#?}", pod.name);
        }
    }
    Ok(())
}

/// Checks the metrics of HAProxy on its own port, of the agent on the probe port, and of the controllers behind their
/// Service.
async fn check_metrics(release: &Release) -> Result<()> {
    for (port, family) in [(8404, "haproxy_process_"), (5557, "haptic_agent_")] {
        for (pod, forward) in release.port_forwards(port).await? {
            let text = Scrape::text(forward.address()).await?;
            assert!(text.contains(family), "{}: {text}", pod.name);
        }
    }
    let service = release.env.service("haptic-metrics", 9090).await?;
    let text = Scrape::text(service.address()).await?;
    assert!(text.contains("haptic_reconciliation"), "{text}");
    Ok(())
}

/// Checks that the webhook works with the certificate that the controllers issued: it denies an invalid Ingress by name
/// and admits a valid one.
pub(crate) async fn check_admission(release: &Release) -> Result<()> {
    let env = &release.env;
    let manifest = |name: &str, balance: &str| {
        let balance = [("haptic.rs/load-balance", balance)];
        env.manifest(&ingress(name, &format!("{name}.localhost"), "/", &balance, "web"))
    };
    let bad = manifest("bad", "heavy")?.remove(0);
    let denied = within(
        Duration::from_mins(2),
        "the webhook to deny an invalid Ingress",
        async || {
            let error = format!("{:#}", env.objects.dry_run(&bad).await.err()?);
            // The webhook call itself fails until the CA is in the webhook configuration.
            (!error.contains("failed calling webhook")).then_some(error)
        },
    );
    let (output, _) = denied.await;
    assert!(output.contains("bad") && output.contains("load-balance"), "{output}");
    env.objects
        .dry_run(&manifest("good", "leastconn")?.remove(0))
        .await
        .map(|_| ())
}
