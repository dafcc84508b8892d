//! Upgrades from the previous release under load and rolls back, with its real binary, charts, libraries and CRDs.
//!
//! `make test-upgrade` builds that release and runs these tests. Each pauses one Deployment during both rollouts, so
//! that old and new controllers and agents must work together.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use haptic_e2e::{
    Curl, Load,
    cluster::{DEPLOYMENT, INGRESS, POD, TEMPLATE_CONFIG, TestEnv, condition, condition_summary, previous_release},
    exclusive, get, ingress, within,
};
use ring::hmac;
use serde_json::{Value, json};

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

/// What the condition `Accepted` reports.
#[derive(Clone, Copy, Debug)]
enum Verdict {
    CurrentRules,
    RulesForInterface2,
    PreviousStaysActive,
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

async fn upgrade_and_roll_back(helm: Helm, first: Workload, second: Workload) -> Result<()> {
    let _guard = exclusive().await;
    let previous = previous_release();
    ensure!(previous.join("haptic").exists(), "{} is missing: run `make previous-release`", previous.display());
    let old_chart = |name: &str| previous.join("charts").join(name).to_string_lossy().into_owned();

    // The CRDs are cluster-wide, so the test needs its own cluster.
    let env = TestEnv::open_isolated_bare("upgrade").await?;
    let release = Release::prepare_in(env, helm, &old_chart("haptic-crds")).await?;
    release.deploy(&old_chart("haptic"), &json!({ "imageRegistry": PREVIOUS_REGISTRY }))?;
    for workload in [first, second] {
        workload.wait_for(&release, Version::Previous).await?;
    }
    release.check_routes().await?;
    check_changes_are_applied(&release, FIRST_PROTECTED).await?;
    let service = release.env.service("haptic-haproxy", 80).await?;
    let load = Load::start(service.address(), &Release::targets());
    load.wait_for_requests(300).await;

    for (version, replaced, name) in
        [(Version::Current, Version::Previous, "upgrade"), (Version::Previous, Version::Current, "rollback")]
    {
        second.set_paused(&release, true).await?;
        if version == Version::Current {
            install_crds(&release.helm, &release.env, &chart("haptic-crds")).await?;
            release.apply(&chart("haptic"), &json!({}))?;
        } else {
            release.helm(&["rollback", "haptic", "1"])?;
        }
        first.wait_for(&release, version).await?;
        check_changes_are_applied(&release, &format!("during-{name}")).await?;
        wait_for_verdict(&release, Verdict::while_mixed(first, version)).await?;
        load.wait_for_requests(300).await;
        second.wait_for(&release, replaced).await?;

        second.set_paused(&release, false).await?;
        second.wait_for(&release, version).await?;
        wait_for_verdict(&release, Verdict::CurrentRules).await?;
        if version == Version::Current {
            let config = (TEMPLATE_CONFIG, release.env.system(), "haptic");
            let has_new_ciphers =
                |config: &Value| (config["spec"]["extraContext"]["legacy_tls_ciphers"] != true).then_some(());
            release.env.objects.until(config, "the default ciphers to be kept", has_new_ciphers).await?;
        }
        check_changes_are_applied(&release, &format!("after-{name}")).await?;
        wait_until_deployed(&release).await?;
        load.wait_for_requests(300).await;
    }
    install_crds(&release.helm, &release.env, &old_chart("haptic-crds")).await?;
    check_changes_are_applied(&release, "with-old-crds").await?;
    load.wait_for_requests(300).await;

    let report = load.finish().await;
    assert_eq!(report.failed, 0, "{} of {} requests failed: {:#?}", report.failed, report.requests, report.samples);
    release.env.close().await
}

/// Creates an Ingress through the webhook, and waits until every HAProxy pod serves it. Its unique timeout needs a
/// reload. Then protects it, and checks the route that has been protected from the start.
async fn check_changes_are_applied(release: &Release, name: &str) -> Result<()> {
    let host = format!("{name}.localhost");
    let timeout = format!("{}s", 100 + release.env.objects.list(INGRESS, release.env.shop(), "").await?.len());
    release.env.apply_text(&ingress(name, &host, "/", &[("haptic.rs/timeout-server", &timeout)], "web")).await?;
    for (pod, forward) in release.port_forwards(HTTP).await? {
        within(Duration::from_mins(2), &format!("{host} through {}", pod.name), async || {
            get(forward.address(), &host, "/").await.ok()?.pod()
        })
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
    within(Duration::from_mins(1), &format!("the RoutePolicy {name} to be admitted"), apply).await;
    Ok(())
}

/// Waits until every HAProxy pod requires a token for the Ingress, and accepts a valid one.
async fn check_protection(release: &Release, name: &str) -> Result<()> {
    let claims = json!({ "iss": ISSUER, "aud": name, "exp": u32::MAX });
    let text = [json!({ "alg": "HS256" }), claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, TOKEN_KEY), text.as_bytes());
    let authorization = format!("Authorization: Bearer {text}.{}", URL_SAFE_NO_PAD.encode(signature));
    for (_, forward) in release.port_forwards(HTTP).await? {
        let request = || Curl::new(forward.address(), &format!("http://{name}.localhost/"));
        request().until(401).await;
        request().header(&authorization).until(200).await;
    }
    Ok(())
}

async fn wait_for_verdict(release: &Release, verdict: Verdict) -> Result<()> {
    let is_reported = |config: &Value| verdict.matches(&condition_summary(config, "Accepted")).then_some(());
    let config = (TEMPLATE_CONFIG, release.env.system(), "haptic");
    release.env.objects.until(config, &format!("{verdict:?}"), is_reported).await
}

/// Waits until the newest configuration is accepted and runs in every pod.
async fn wait_until_deployed(release: &Release) -> Result<()> {
    let deployed = |config: &Value| {
        let accepted = condition(config, "Accepted")?;
        let current = accepted["observedGeneration"] == config["metadata"]["generation"];
        (current && accepted["status"] == "True" && condition(config, "Deployed")?["status"] == "True").then_some(())
    };
    let config = (TEMPLATE_CONFIG, release.env.system(), "haptic");
    release.env.objects.until(config, "the configuration to be accepted and deployed", deployed).await
}

// === impl Verdict ===

impl Verdict {
    /// Returns the verdict while only the libraries and the workload `first` have `version`.
    fn while_mixed(first: Workload, version: Version) -> Self {
        match (first, version) {
            (Workload::Controllers, Version::Current) | (Workload::Agents, Version::Previous) => {
                Self::RulesForInterface2
            }
            // The previous controllers cannot select the rules that suit the agents, so they must not use the libraries.
            (Workload::Agents, Version::Current) => Self::PreviousStaysActive,
            (Workload::Controllers, Version::Previous) => Self::CurrentRules,
        }
    }

    fn matches(self, summary: &str) -> bool {
        match self {
            Self::CurrentRules => summary.starts_with("True ") && !summary.contains("in use"),
            Self::RulesForInterface2 => summary.starts_with("True ") && summary.contains("rules for interface 2"),
            Self::PreviousStaysActive => {
                summary.starts_with("False ") && summary.contains("their previous versions stay active")
            }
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
        release.env.objects.merge(DEPLOYMENT, release.env.system(), name, &patch).await.map(drop)
    }

    /// Waits until the workload has exactly two pods, which run `version`, are ready and have never restarted.
    async fn wait_for(self, release: &Release, version: Version) -> Result<()> {
        let labels = match self {
            Self::Controllers => CONTROLLERS,
            Self::Agents => HAPROXIES,
        };
        let runs_version = |pod: &&Value| {
            let image = pod["spec"]["containers"][0]["image"].as_str().unwrap_or_default();
            image.starts_with(PREVIOUS_REGISTRY) == (version == Version::Previous)
        };
        let replaced = |pods: &[&Value]| (pods.len() == 2 && pods.iter().all(runs_version)).then_some(());
        let env = &release.env;
        env.objects.until_all((POD, env.system(), labels), &format!("{self:?} of {version:?}"), replaced).await?;
        env.ready_pods(labels, 2).await?;
        for pod in env.objects.list(POD, env.system(), labels).await? {
            let restarts = pod.pointer("/status/containerStatuses/0/restartCount").context("the pod has no status")?;
            ensure!(restarts == 0, "{} restarted", pod["metadata"]["name"]);
        }
        Ok(())
    }
}
