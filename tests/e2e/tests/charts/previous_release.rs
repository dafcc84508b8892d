//! Upgrades from the previous release under load and rolls back, with its real binary, charts, libraries and CRDs.
//!
//! `make test-upgrade` builds that release and runs these tests. Those with a rollback pause one Deployment during both
//! rollouts, so that old and new controllers and agents must work together.

mod observer;

use std::{fs, process::Command, time::Duration};

use anyhow::{Context as _, Result, ensure};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use haptic_e2e::{
    Curl, binary, builds,
    cluster::{
        DEPLOYMENT, INGRESS, POD, SECRET, TEMPLATE_CONFIG, TEMPLATE_LIBRARY, TestEnv, built_images, condition,
        previous_release,
    },
    exclusive, get, ingress, within,
};
use ring::hmac;
use serde_json::{Value, json};
use tokio::task::block_in_place;

use self::observer::{Observer, check_rules_are_current};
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
/// A private snippet of `base`, which the previous release lets users replace.
const PRIVATE_SNIPPET: &str = "routed/30-hsts";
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-upgrade"]
async fn previous_controllers_stay_until_a_private_override_is_removed() -> Result<()> {
    let _guard = exclusive().await;
    let snippets = json!({ PRIVATE_SNIPPET: { "template": previous_snippet()? } });
    let overriding = json!({ "config": { "templateSnippets": snippets } });
    let release = install_previous(Helm::three()?, &overriding).await?;
    let env = &release.env;
    check_changes_are_applied(&release, FIRST_PROTECTED).await?;
    check_override_is_reported(&release, &overriding)?;
    let observer = Observer::start(&release).await?;

    upgrade(&release, &overriding).await?;
    let new_name = |pods: &[&Value]| {
        let pod = pods.iter().find(|pod| Version::from_pod(pod) == Version::Current)?;
        pod["metadata"]["name"].as_str().map(str::to_owned)
    };
    let new_controller = env
        .objects
        .until_all((POD, env.system(), CONTROLLERS), "a new controller", new_name)
        .await?;
    within(
        Duration::from_mins(2),
        "the new controller to report the override",
        async || {
            env.log(&new_controller, "haptic")
                .contains(PRIVATE_SNIPPET)
                .then_some(())
        },
    )
    .await;
    Workload::Agents.wait_for(&release, Version::Current).await?;
    check_changes_are_applied(&release, "with-override").await?;

    let controllers = env.pods(CONTROLLERS).await?;
    ensure!(controllers.len() == 3, "{controllers:?}");
    for pod in controllers {
        assert_eq!(pod.ready, pod.name != new_controller, "{pod:?}");
    }

    release.apply(&chart("haptic"), &json!({}))?;
    Workload::Controllers.wait_for(&release, Version::Current).await?;
    check_changes_are_applied(&release, "without-override").await?;
    wait_until_deployed(&release).await?;
    observer.finish().await?;
    release.env.close().await
}

/// No controller runs during this upgrade, because a previous one would replace the retained state at once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-upgrade"]
async fn retained_state_with_the_previous_library_objects_loads() -> Result<()> {
    let _guard = exclusive().await;
    let release = install_previous(Helm::three()?, &json!({})).await?;
    let env = &release.env;
    ensure!(
        !env.objects.list(TEMPLATE_LIBRARY, env.system(), "").await?.is_empty(),
        "the release has no libraries"
    );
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
    ensure!(
        env.objects.list(TEMPLATE_LIBRARY, env.system(), "").await?.is_empty(),
        "Helm left a library behind"
    );
    release.env.close().await
}

async fn upgrade_and_roll_back(helm: Helm, first: Workload, second: Workload) -> Result<()> {
    let _guard = exclusive().await;
    let release = install_previous(helm, &json!({})).await?;
    check_changes_are_applied(&release, FIRST_PROTECTED).await?;
    let mut observer = Observer::start(&release).await?;
    observer.forbid_older_rules(&release);

    for (version, replaced, name) in [
        (Version::Current, Version::Previous, "upgrade"),
        (Version::Previous, Version::Current, "rollback"),
    ] {
        second.set_paused(&release, true).await?;
        if version == Version::Current {
            upgrade(&release, &json!({})).await?;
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

/// Installs the previous release in a cluster of its own, because the CRDs are cluster-wide.
async fn install_previous(helm: Helm, values: &Value) -> Result<Release> {
    let previous = previous_release();
    ensure!(
        previous.join("haptic").exists(),
        "{} is missing: run `make previous-release`",
        previous.display()
    );
    let env = TestEnv::open_with("upgrade", built_images(), &[]).await?;
    let release = Release::prepare_in(env, helm, &previous_chart("haptic-crds")).await?;

    let mut values = values.clone();
    values["imageRegistry"] = PREVIOUS_REGISTRY.into();
    release.deploy(&previous_chart("haptic"), &values)?;
    for workload in [Workload::Controllers, Workload::Agents] {
        workload.wait_for(&release, Version::Previous).await?;
    }
    release.check_routes().await?;
    Ok(release)
}

fn previous_chart(name: &str) -> String {
    previous_release()
        .join("charts")
        .join(name)
        .to_string_lossy()
        .into_owned()
}

/// Returns the text that the previous release offers as the start of an override.
fn previous_snippet() -> Result<String> {
    let mut command = Command::new(previous_release().join("haptic"));
    command.args(["library", "show", "base", "--snippet", PRIVATE_SNIPPET]);
    let output = command
        .output()
        .context("run the previous release, which `make previous-release` builds")?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).context("decode the snippet")
}

/// Applies the current charts without waiting for the pods.
async fn upgrade(release: &Release, values: &Value) -> Result<()> {
    install_crds(&release.helm, &release.env, &chart("haptic-crds")).await?;
    release.apply(&chart("haptic"), values)
}

/// Checks that `validate` and `preflight` reject the current chart's output for these values.
fn check_override_is_reported(release: &Release, values: &Value) -> Result<()> {
    let values = release.values_file(values)?;
    let rendered = release.helm(&[
        "template",
        "haptic",
        &chart("haptic"),
        "--values",
        &values.path().to_string_lossy(),
    ])?;
    let directory = tempfile::tempdir().context("create a temporary directory")?;
    fs::write(directory.path().join("release.yaml"), rendered).context("write the manifests")?;

    let kubeconfig = release.env.cluster().kubeconfig().to_string_lossy();
    for arguments in [vec!["validate"], vec!["preflight", "--kubeconfig", &kubeconfig]] {
        let mut command = Command::new(binary());
        command
            .args(&arguments)
            .arg(directory.path())
            .arg("--haproxy")
            .arg(builds(&["3.4"]).remove(0).path);
        let output = block_in_place(|| command.output()).context("run haptic")?;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(
            output.status.code() == Some(1) && errors.contains(PRIVATE_SNIPPET),
            "{arguments:?}: {errors}"
        );
    }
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
    wait_until_deployed(release).await?;
    observer.wait_for_requests().await;
    check_controller_logs(release).await
}

async fn check_controller_logs(release: &Release) -> Result<()> {
    for pod in release.env.ready_pods(CONTROLLERS, 2).await? {
        let log = release.env.log(&pod.name, "haptic");
        ensure!(!log.is_empty() && !log.contains(STATE_LOST), "{}: {log}", pod.name);
        check_rules_are_current(&log).with_context(|| format!("read the log of {}", pod.name))?;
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

/// Waits until the newest configuration is accepted and runs in every pod.
async fn wait_until_deployed(release: &Release) -> Result<()> {
    let deployed = |config: &Value| {
        let accepted = condition(config, "Accepted")?;
        let current = accepted["observedGeneration"] == config["metadata"]["generation"];
        (current && accepted["status"] == "True" && condition(config, "Deployed")?["status"] == "True").then_some(())
    };
    let config = (TEMPLATE_CONFIG, release.env.system(), "haptic");
    release
        .env
        .objects
        .until(config, "the configuration to be accepted and deployed", deployed)
        .await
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
