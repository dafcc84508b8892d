//! Tests certificate issuing against a real API server, with two concurrent replicas and only the permissions of the
//! generated Role.

use std::{sync::Arc, time::Duration};

use anyhow::{Context as _, Result, ensure};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use haptic_agent_api::tls::{AGENT_NAME, CONTROLLER_NAME, Credentials};
use haptic_certificates::{
    CertificateIssuer, CertificateMetrics, CertificateNames, CertificateSettings, Keys, Lifetimes, WebhookCertificate,
};
use haptic_kubernetes::{Api, Jitter};
use haptic_pipeline::clock::WallClock;
use haptic_status::config_state::ConfigState;
use http::Method;
use prometheus_client::{encoding::text::encode, registry::Registry};
use serde_json::{Value, json};
use tokio::{sync::watch, task::JoinSet};

use crate::{cluster::TestEnv, permissions::account, scene::eventually};

const SECRETS: [&str; 4] = [
    "haptic-authority",
    "haptic-agent",
    "haptic-controller",
    "haptic-webhook",
];

struct Replica {
    config_state: watch::Receiver<Arc<ConfigState>>,
    registry: Registry,
}

struct Fixture {
    room: TestEnv,
    settings: CertificateSettings,
    /// Aborts the replicas when the fixture is dropped.
    replicas: JoinSet<()>,
}

// === impl Fixture ===

impl Fixture {
    async fn new(certificate: u64, authority: u64) -> Result<Self> {
        let env = TestEnv::new().await?;
        let settings = CertificateSettings {
            namespace: env.namespace.as_str().into(),
            names: CertificateNames {
                authority_secret: SECRETS[0].to_owned(),
                agent_secret: SECRETS[1].to_owned(),
                controller_secret: SECRETS[2].to_owned(),
                webhook: Some(WebhookCertificate {
                    secret: SECRETS[3].to_owned(),
                    service: "haptic-webhook".to_owned(),
                    configuration: Some(format!("certificates-{}", env.namespace)),
                }),
            },
            lifetimes: Lifetimes::new(Duration::from_secs(certificate), Duration::from_secs(authority))?,
        };
        Ok(Self {
            room: env,
            settings,
            replicas: JoinSet::new(),
        })
    }

    fn replica(&mut self, api: Api) -> Result<Replica> {
        let config_state: Arc<watch::Sender<Arc<ConfigState>>> = Arc::default();
        let mut registry = Registry::default();
        let issuer = CertificateIssuer::start(
            api,
            self.settings.clone(),
            WallClock::system(),
            Keys::random(),
            Jitter::random(),
            CertificateMetrics::register(&mut registry),
            config_state.clone(),
        );
        let issuer = issuer.map_err(|findings| anyhow::anyhow!("{findings:?}"))?;
        self.replicas.spawn(async move {
            let ended = issuer.run().await;
            panic!("{ended:?}");
        });
        Ok(Replica {
            config_state: config_state.subscribe(),
            registry,
        })
    }

    async fn make_secret(&self, name: &str) -> Result<()> {
        let secret = json!({ "metadata": { "name": name, "labels": { "app": "haptic" } } });
        self.room
            .send(Method::POST, &self.room.path("api/v1", "secrets"), &secret)
            .await
            .map(|_| ())
    }

    async fn secret(&self, name: &str) -> Result<Value> {
        let path = format!("{}/{name}", self.room.path("api/v1", "secrets"));
        self.room.send(Method::GET, &path, &Value::Null).await
    }

    async fn make_configuration(&self) -> Result<()> {
        let webhook = |name: &str| {
            let service = json!({ "namespace": self.room.namespace, "name": "haptic-webhook", "path": "/validate" });
            json!({
                "name": name, "admissionReviewVersions": ["v1"], "sideEffects": "None",
                "clientConfig": { "service": service },
            })
        };
        let object = json!({
            "metadata": { "name": self.configuration_name()? },
            "webhooks": [webhook("configs.haptic.rs"), webhook("ingresses.haptic.rs")],
        });
        self.room.send(Method::POST, CONFIGURATIONS, &object).await.map(|_| ())
    }

    async fn configuration(&self) -> Result<Value> {
        let path = format!("{CONFIGURATIONS}/{}", self.configuration_name()?);
        self.room.send(Method::GET, &path, &Value::Null).await
    }

    fn configuration_name(&self) -> Result<&str> {
        self.settings
            .names
            .webhook
            .as_ref()
            .and_then(|webhook| webhook.configuration.as_deref())
            .context("a webhook configuration is set")
    }

    /// Waits until all four Secrets are filled and the `caBundle` matches them.
    async fn filled(&self) -> Result<Vec<Value>> {
        eventually("all certificates are issued and trusted", || async {
            let mut secrets = Vec::new();
            for name in SECRETS {
                secrets.push(self.secret(name).await?);
            }
            let configuration = self.configuration().await?;
            let bundle = &secrets[0]["data"]["ca.crt"];
            let same = secrets
                .iter()
                .all(|secret| secret["data"]["ca.crt"] == *bundle && bundle.is_string());
            let webhooks = configuration["webhooks"].as_array().cloned().unwrap_or_default();
            let bundle_matches = webhooks
                .iter()
                .all(|webhook| webhook["clientConfig"]["caBundle"] == *bundle);
            Ok((same && bundle_matches && webhooks.len() == 2).then_some(secrets))
        })
        .await
    }
}

/// Grants a cluster-wide rule to this namespace's ServiceAccount.
async fn allow_in_cluster(env: &TestEnv, rule: Value) -> Result<()> {
    let rbac = |resources| format!("/apis/rbac.authorization.k8s.io/v1/{resources}");
    let named = json!({ "name": format!("certificates-{}", env.namespace) });
    let role = json!({ "metadata": named, "rules": [rule] });
    env.send(Method::POST, &rbac("clusterroles"), &role).await?;
    let binding = json!({
        "metadata": named,
        "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": named["name"] },
        "subjects": [{ "kind": "ServiceAccount", "name": "haptic", "namespace": env.namespace }],
    });
    env.send(Method::POST, &rbac("clusterrolebindings"), &binding)
        .await
        .map(|_| ())
}

const CONFIGURATIONS: &str = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations";

fn credentials(secret: &Value) -> Result<Credentials> {
    let entry = |name: &str| {
        let encoded = secret["data"][name]
            .as_str()
            .with_context(|| format!("the Secret has `{name}`"))?;
        BASE64_STANDARD.decode(encoded).context("the entry is base64")
    };
    Ok(Credentials::from_pem(
        &entry("tls.crt")?,
        &entry("tls.key")?,
        &entry("ca.crt")?,
    )?)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn concurrent_replicas_create_one_ca_with_only_named_permissions() -> Result<()> {
    let mut fixture = Fixture::new(90 * 86_400, 3650 * 86_400).await?;
    let configuration = fixture.configuration_name()?.to_owned();
    let named = json!({
        "apiGroups": [""], "resources": ["secrets"], "resourceNames": SECRETS,
        "verbs": ["get", "list", "watch", "update"],
    });
    let (api, _token) = account(&fixture.room, vec![named]).await?;
    let rule = json!({
        "apiGroups": ["admissionregistration.k8s.io"], "resources": ["validatingwebhookconfigurations"],
        "resourceNames": [configuration], "verbs": ["get", "patch"],
    });
    allow_in_cluster(&fixture.room, rule).await?;
    let one = fixture.replica(api.clone())?;
    let other = fixture.replica(api)?;
    let findings = |replica: &Replica| -> Vec<String> {
        replica
            .config_state
            .borrow()
            .certificates
            .iter()
            .map(ToString::to_string)
            .collect()
    };
    eventually("both replicas report the missing Secret", || async {
        let all = [findings(&one), findings(&other)];
        Ok(all
            .iter()
            .all(|findings| findings.len() == 1 && findings[0].contains("haptic-authority: not found"))
            .then_some(()))
    })
    .await?;
    fixture.make_configuration().await?;
    for name in SECRETS {
        fixture.make_secret(name).await?;
    }
    let secrets = fixture.filled().await?;
    eventually("there are no findings", || async {
        Ok((findings(&one).is_empty() && findings(&other).is_empty()).then_some(()))
    })
    .await?;
    ensure!(
        secrets[1]["metadata"]["labels"]["app"] == "haptic",
        "other fields are unchanged: {}",
        secrets[1]["metadata"]
    );
    credentials(&secrets[1])?.server_config(&CONTROLLER_NAME.parse()?)?;
    credentials(&secrets[2])?.client_config(&AGENT_NAME.parse()?)?;
    let authority = BASE64_STANDARD.decode(secrets[0]["data"]["ca.crt"].as_str().context("ca.crt exists")?)?;
    ensure!(
        String::from_utf8(authority)?.matches("BEGIN CERTIFICATE").count() == 1,
        "there is exactly one CA"
    );
    let mut issued = 0;
    for replica in [&one, &other] {
        let mut text = String::new();
        encode(&mut text, &replica.registry)?;
        ensure!(
            text.contains(r#"haptic_certificate_expiry_timestamp_seconds{certificate="webhook"}"#),
            "{text}"
        );
        let counted = text.lines().filter(|line| line.contains(r#"result="issued"}"#));
        issued += counted
            .filter_map(|line| line.rsplit(' ').next()?.parse::<u32>().ok())
            .sum::<u32>();
    }
    ensure!(issued == 4, "{issued} certificates were issued for four Secrets");

    // Broken contents are reissued, and foreign contents are left alone.
    let patch = json!({ "data": { "tls.key": BASE64_STANDARD.encode("broken") } });
    let path = format!("{}/haptic-agent", fixture.room.path("api/v1", "secrets"));
    fixture.room.send(Method::PATCH, &path, &patch).await?;
    eventually("the broken certificate is reissued", || async {
        Ok(credentials(&fixture.secret("haptic-agent").await?).ok().map(drop))
    })
    .await?;
    let foreign = json!({ "metadata": { "annotations": { "haptic.rs/certificate": null } } });
    let before = fixture.room.send(Method::PATCH, &path, &foreign).await?;
    eventually("the Secret is reported as unmanaged", || async {
        Ok(findings(&one)
            .iter()
            .any(|finding| finding.contains("not managed by haptic"))
            .then_some(()))
    })
    .await?;
    ensure!(
        fixture.secret("haptic-agent").await?["data"] == before["data"],
        "the unmanaged Secret is unchanged"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn forbidden_write_is_reported_with_the_rbac_command() -> Result<()> {
    let mut fixture = Fixture::new(90 * 86_400, 3650 * 86_400).await?;
    for name in SECRETS {
        fixture.make_secret(name).await?;
    }
    fixture.make_configuration().await?;
    let reads = json!({ "apiGroups": [""], "resources": ["secrets"], "verbs": ["get", "list", "watch"] });
    let (api, _token) = account(&fixture.room, vec![reads]).await?;
    let replica = fixture.replica(api)?;
    let finding = eventually("the forbidden update is reported", || async {
        let config_state = replica.config_state.borrow().clone();
        Ok(config_state
            .certificates
            .iter()
            .find(|finding| finding.message.contains("update"))
            .cloned())
    })
    .await?;
    let hint = finding.hint.clone().unwrap_or_default();
    ensure!(hint.contains("haptic rbac --issue-certificates"), "{finding}");
    ensure!(finding.to_string().contains("haptic-authority"), "{finding}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn rotates_short_lived_certificates_and_cas() -> Result<()> {
    let mut fixture = Fixture::new(12, 36).await?;
    for name in SECRETS {
        fixture.make_secret(name).await?;
    }
    fixture.make_configuration().await?;
    let api = fixture.room.api();
    let _replicas = [fixture.replica(api.clone())?, fixture.replica(api)?];
    let first = fixture.filled().await?;
    let known = first[0]["data"]["ca.crt"].as_str().context("ca.crt exists")?.to_owned();
    let known = String::from_utf8(BASE64_STANDARD.decode(known)?)?;
    eventually("the first CA is no longer trusted", || async {
        let secret = fixture.secret("haptic-agent").await?;
        credentials(&secret)?.server_config(&CONTROLLER_NAME.parse()?)?;
        let trusted = BASE64_STANDARD.decode(secret["data"]["ca.crt"].as_str().unwrap_or_default())?;
        Ok((!String::from_utf8(trusted)?.contains(&known)).then_some(()))
    })
    .await?;
    Ok(())
}
