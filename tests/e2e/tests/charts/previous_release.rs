//! Upgrades from the previous release under load and rolls back, with its real binary, charts, libraries and CRDs.
//!
//! `make test-upgrade` builds that release and runs these tests. Those with a rollback pause one Deployment during both
//! rollouts, so that old and new controllers and agents must work together.

mod observer;
mod route_rules;

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use aws_lc_rs::hmac;
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use haptic_e2e::{
    Curl,
    cluster::{DEPLOYMENT, HAPROXY_PLUGIN, INGRESS, POD, SECRET, TestEnv, built_images, previous_release},
    exclusive, get, ingress, within,
};
use serde_json::{Value, json};

use self::observer::Observer;
use crate::{
    helm::{Helm, chart, install_crds},
    release::{CONTROLLERS, HAPROXIES, HTTP, Release},
};

/// The `imageRegistry` under which the test cluster has the previous release.
const PREVIOUS_REGISTRY: &str = "previous";
const ISSUER: &str = "https://id.example";
const TOKEN_KEY: &[u8] = b"a key for tokens that has 32 bytes or more";
/// The route whose RoutePolicy is created before the upgrade.
const FIRST_PROTECTED: &str = "protected";
const STATE_LOST: &str = "started without the last accepted configuration";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Version {
    Previous,
    Current,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Workload {
    Controllers,
    Agents,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-upgrade"]
async fn helm_3_upgrades_and_rolls_back_with_the_controllers_first() -> Result<()> {
    upgrade_and_roll_back(Helm::three()?, Workload::Controllers, Workload::Agents).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-upgrade"]
async fn helm_4_upgrades_and_rolls_back_with_the_agents_first() -> Result<()> {
    upgrade_and_roll_back(Helm::four()?, Workload::Agents, Workload::Controllers).await
}

/// No controller runs during this upgrade, because a previous one would replace the retained state at once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-upgrade"]
async fn retained_state_of_the_previous_release_loads() -> Result<()> {
    let _guard = exclusive().await;
    let release = install_previous(Helm::three()?).await?;
    let env = &release.env;
    let has_data = |secret: &Value| secret["data"].is_object().then_some(());
    env.objects
        .until(
            (SECRET, env.system(), "haptic-retained"),
            "the retained state",
            has_data,
        )
        .await?;
    env.scale("haptic-controller", 0).await?;
    env.ready_pods(CONTROLLERS, 0).await?;

    // The new configuration is invalid, so only the retained one can become active.
    let snippets = json!({ "frontend/40-typo": { "template": "http-response set-heder X-A b" } });
    Workload::Agents.set_paused(&release, true).await?;
    upgrade(&release, &json!({ "config": { "templateSnippets": snippets } })).await?;
    Workload::Controllers.wait_for(&release, Version::Current).await?;

    release
        .wait_for_condition("Accepted", &["False ", "set-heder", "stays active"])
        .await?;
    check_controller_logs(&release).await?;
    check_changes_are_applied(&release, FIRST_PROTECTED).await?;
    release.env.close().await
}

async fn upgrade_and_roll_back(helm: Helm, first: Workload, second: Workload) -> Result<()> {
    let _guard = exclusive().await;
    let release = install_previous(helm).await?;
    check_changes_are_applied(&release, FIRST_PROTECTED).await?;
    let observer = Observer::start(&release, &Release::targets()).await?;

    for (version, replaced, name) in [
        (Version::Current, Version::Previous, "upgrade"),
        (Version::Previous, Version::Current, "rollback"),
    ] {
        second.set_paused(&release, true).await?;
        if version == Version::Current {
            upgrade(&release, &json!({})).await?;
            check_plugin_timeout(&release).await?;
        } else {
            release.helm(&["rollback", "haptic", "1"])?;
        }
        first.wait_for(&release, version).await?;
        check_stage(&release, &observer, &format!("during-{name}")).await?;
        second.wait_for(&release, replaced).await?;

        second.set_paused(&release, false).await?;
        second.wait_for(&release, version).await?;
        check_stage(&release, &observer, &format!("after-{name}")).await?;
    }

    install_crds(&release.helm, &release.env, &previous_chart("haptic-crds")).await?;
    check_changes_are_applied(&release, "with-old-crds").await?;
    observer.finish().await?;
    release.env.close().await
}

async fn install_previous(helm: Helm) -> Result<Release> {
    let release = prepare_previous(helm).await?;
    deploy_previous(&release).await?;
    Ok(release)
}

/// Starts a cluster of its own for the previous release, because the CRDs are cluster-wide.
async fn prepare_previous(helm: Helm) -> Result<Release> {
    let previous = previous_release();
    ensure!(
        previous.join("haptic").exists(),
        "{} is missing: run `make previous-release`",
        previous.display()
    );
    let env = TestEnv::open_with("upgrade", built_images(), &[]).await?;
    Release::prepare_in(env, helm, &previous_chart("haptic-crds")).await
}

async fn deploy_previous(release: &Release) -> Result<()> {
    let values = json!({ "imageRegistry": PREVIOUS_REGISTRY });
    release.deploy(&previous_chart("haptic"), &values)?;

    for workload in [Workload::Controllers, Workload::Agents] {
        workload.wait_for(release, Version::Previous).await?;
    }
    release.check_routes().await
}

fn previous_chart(name: &str) -> String {
    previous_release()
        .join("charts")
        .join(name)
        .to_string_lossy()
        .into_owned()
}

/// Applies the current charts without waiting for the pods.
async fn upgrade(release: &Release, values: &Value) -> Result<()> {
    install_crds(&release.helm, &release.env, &chart("haptic-crds")).await?;
    release.apply(&chart("haptic"), values)
}

/// Checks that the default plugin has lost the 100 ms that the previous CRD filled in.
async fn check_plugin_timeout(release: &Release) -> Result<()> {
    let env = &release.env;
    let plugin = env.objects.get(HAPROXY_PLUGIN, env.system(), "error-file").await?;
    ensure!(plugin["spec"]["limits"]["timeout"] == "10s", "{plugin:#}");
    Ok(())
}

/// Checks that the running controllers accept the configuration and deploy changes to the running pods.
async fn check_stage(release: &Release, observer: &Observer, name: &str) -> Result<()> {
    check_changes_are_applied(release, name).await?;
    let invalid = ingress(
        "invalid",
        "invalid.localhost",
        "/",
        &[("haptic.rs/timeout-server", "soon")],
        "web",
    );
    let denial = release
        .env
        .objects
        .dry_run(&release.env.manifest(&invalid)?[0])
        .await
        .err();
    ensure!(
        denial.is_some_and(|error| format!("{error:#}").contains("denied the request")),
        "{name}: no denial"
    );
    release.wait_until_deployed().await?;
    observer.wait_for_requests().await;
    check_controller_logs(release).await
}

async fn check_controller_logs(release: &Release) -> Result<()> {
    for pod in release.env.ready_pods(CONTROLLERS, 2).await? {
        let log = release.env.log(&pod.name, "haptic");
        ensure!(!log.is_empty() && !log.contains(STATE_LOST), "{}: {log}", pod.name);
    }
    Ok(())
}

/// Creates an Ingress through the webhook, and waits until every HAProxy pod serves it. Its unique timeout needs a
/// reload. Then protects it, and checks the route that has been protected from the start.
async fn check_changes_are_applied(release: &Release, name: &str) -> Result<()> {
    let host = format!("{name}.localhost");
    let timeout = format!(
        "{}s",
        100 + release.env.objects.list(INGRESS, release.env.shop(), "").await?.len()
    );
    release
        .env
        .apply_text(&ingress(
            name,
            &host,
            "/",
            &[("haptic.rs/timeout-server", &timeout)],
            "web",
        ))
        .await?;
    for (pod, forward) in release.port_forwards(HTTP).await? {
        within(
            Duration::from_mins(2),
            &format!("{host} through {}", pod.name),
            async || get(forward.address(), &host, "/").await.ok()?.pod(),
        )
        .await;
    }
    protect(release, name).await?;
    check_protection(release, name).await?;
    check_protection(release, FIRST_PROTECTED).await
}

/// Requires a token for an Ingress, with a RoutePolicy. Its check is a file that the controller sends to the agents.
async fn protect(release: &Release, name: &str) -> Result<()> {
    let metadata = json!({ "name": name, "namespace": release.env.shop() });
    let keys = json!({ "keys": [{ "kty": "oct", "k": URL_SAFE_NO_PAD.encode(TOKEN_KEY) }] }).to_string();
    let secret =
        json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": { "jwks.json": keys } });
    let policy = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": metadata,
        "spec": {
            "targetRefs": [{ "group": "networking.k8s.io", "kind": "Ingress", "name": name }],
            "jwtIssuer": ISSUER, "jwtAudiences": [name], "jwtAlgorithms": ["HS256"], "jwtJwksSecret": name,
        },
    });
    release.env.objects.apply(&secret).await?;
    // The webhook may not have seen the Secret yet.
    let apply = async || release.env.objects.apply(&policy).await.ok();
    within(
        Duration::from_mins(1),
        &format!("the RoutePolicy {name} to be admitted"),
        apply,
    )
    .await;
    Ok(())
}

/// Waits until every HAProxy pod requires a token for the Ingress, and accepts a valid one.
async fn check_protection(release: &Release, name: &str) -> Result<()> {
    let claims = json!({ "iss": ISSUER, "aud": name, "exp": u32::MAX });
    let text = [json!({ "alg": "HS256" }), claims]
        .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
        .join(".");
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, TOKEN_KEY), text.as_bytes());
    let authorization = format!("Authorization: Bearer {text}.{}", URL_SAFE_NO_PAD.encode(signature));
    for (_, forward) in release.port_forwards(HTTP).await? {
        let request = || Curl::new(forward.address(), &format!("http://{name}.localhost/"));
        request().until(401).await;
        request().header(&authorization).until(200).await;
    }
    Ok(())
}

// === impl Version ===

impl Version {
    fn from_pod(pod: &Value) -> Self {
        let image = pod["spec"]["containers"][0]["image"].as_str().unwrap_or_default();
        if image.starts_with(PREVIOUS_REGISTRY) {
            Self::Previous
        } else {
            Self::Current
        }
    }
}

// === impl Workload ===

impl Workload {
    async fn set_paused(self, release: &Release, paused: bool) -> Result<()> {
        let name = match self {
            Self::Controllers => "haptic-controller",
            Self::Agents => "haptic-haproxy",
        };
        let patch = json!({ "spec": { "paused": paused } });
        release
            .env
            .objects
            .merge(DEPLOYMENT, release.env.system(), name, &patch)
            .await
            .map(drop)
    }

    /// Waits until the workload has exactly two pods, which run `version`, are ready and have never restarted.
    async fn wait_for(self, release: &Release, version: Version) -> Result<()> {
        let labels = match self {
            Self::Controllers => CONTROLLERS,
            Self::Agents => HAPROXIES,
        };
        let runs_version = |pod: &&Value| Version::from_pod(pod) == version;
        let replaced = |pods: &[&Value]| (pods.len() == 2 && pods.iter().all(runs_version)).then_some(());
        let env = &release.env;
        env.objects
            .until_all(
                (POD, env.system(), labels),
                &format!("{self:?} of {version:?}"),
                replaced,
            )
            .await?;
        env.ready_pods(labels, 2).await?;
        for pod in env.objects.list(POD, env.system(), labels).await? {
            let restarts = pod
                .pointer("/status/containerStatuses/0/restartCount")
                .context("the pod has no status")?;
            ensure!(restarts == 0, "{} restarted", pod["metadata"]["name"]);
        }
        Ok(())
    }
}
