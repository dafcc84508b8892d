//! New HAProxy pods verify tokens while their identity provider is down.

use std::time::Duration;

use anyhow::Result;
use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use haptic_e2e::{
    Curl,
    cluster::{DEPLOYMENT, POD, PodState, TestEnv},
    ingress, within,
};
use serde_json::{Value, json};

use crate::release::{CONTROLLERS, HAPROXIES, HTTP};

const TIMEOUT: Duration = Duration::from_mins(2);
const PROVIDER_CONFIG: &str = "global
    maxconn 100
defaults
    mode http
    timeout client 10s
frontend provider
    bind :8080
    http-request return content-type application/json file /provider/keys if { path /keys }
    http-request return content-type application/json file /provider/discovery
";

pub(crate) fn issuer(env: &TestEnv) -> String {
    format!("http://provider.{}.svc", env.shop())
}

/// Starts the provider, and protects a route with it.
pub(crate) async fn protect_route(env: &TestEnv) -> Result<()> {
    let key = json!({ "kty": "OKP", "crv": "Ed25519", "x": BASE64_URL_SAFE_NO_PAD.encode(key_pair().public_key()) });
    let discovery = json!({ "issuer": issuer(env), "jwks_uri": format!("{}/keys", issuer(env)) });
    let files = json!({ "config": PROVIDER_CONFIG, "keys": json!({ "keys": [key] }).to_string(), "discovery": discovery.to_string() });
    let labels = json!({ "app": "provider" });
    let container = json!({
        "name": "provider", "image": "haptic-haproxy", "command": ["haproxy"], "args": ["-f", "/provider/config"],
        "volumeMounts": [{ "name": "files", "mountPath": "/provider" }],
    });
    let pod =
        json!({ "containers": [container], "volumes": [{ "name": "files", "configMap": { "name": "provider" } }] });
    let deployment =
        json!({ "selector": { "matchLabels": labels }, "template": { "metadata": { "labels": labels }, "spec": pod } });
    let object = |version: &str, kind: &str, field: &str, content: Value| {
        json!({
            "apiVersion": version, "kind": kind, "metadata": { "name": "provider", "namespace": env.shop() }, field: content,
        })
    };
    env.apply(&[
        object("v1", "ConfigMap", "data", files),
        object("apps/v1", "Deployment", "spec", deployment),
        object(
            "v1",
            "Service",
            "spec",
            json!({ "selector": labels, "ports": [{ "port": 80, "targetPort": 8080 }] }),
        ),
    ])
    .await?;
    add_route(env, "tokens", &issuer(env)).await
}

/// Stops the provider, and then replaces the only HAProxy pod together with the controller.
pub(super) async fn replace_pods_without_the_provider(env: &TestEnv) -> Result<()> {
    let old = env.ready_pods(HAPROXIES, 1).await?.remove(0);
    within(TIMEOUT, "the token to be accepted", async || {
        status(env, &old).await.ok().filter(|status| *status == 200)
    })
    .await;
    env.objects.delete(DEPLOYMENT, env.shop(), "provider").await?;
    env.scale("haptic-controller", 0).await?;
    for pods in [(POD, env.shop(), "app=provider"), (POD, env.system(), CONTROLLERS)] {
        env.objects
            .until_all(pods, "the pods to be gone", |pods| pods.is_empty().then_some(()))
            .await?;
    }
    env.cluster()
        .kubectl(&[
            "rollout",
            "restart",
            "deployment/haptic-haproxy",
            "--namespace",
            env.system(),
        ])
        .await?;
    env.scale("haptic-controller", 1).await?;
    let is_ready = async || {
        env.pods(HAPROXIES)
            .await
            .ok()?
            .into_iter()
            .find(|pod| pod.ready && pod.name != old.name)
    };
    let (new, _) = within(TIMEOUT, "a new pod to be ready", is_ready).await;
    assert_eq!(status(env, &new).await?, 200);

    env.ready_pods(CONTROLLERS, 1).await?;
    let realm = format!("{}/unknown", issuer(env));
    within(TIMEOUT, "the webhook to admit a route", async || {
        add_route(env, "keyless", &realm).await.ok()
    })
    .await;
    let is_reported = async || {
        env.events("Ingress", "keyless")
            .await
            .ok()?
            .into_iter()
            .find(|event| event.starts_with("FetchFailed"))
    };
    within(TIMEOUT, "an Event about the check without keys", is_reported).await;
    Ok(())
}

async fn add_route(env: &TestEnv, name: &str, issuer: &str) -> Result<()> {
    let annotations = [
        ("haptic.rs/jwt-issuer", issuer),
        ("haptic.rs/jwt-audiences", "shop"),
        ("haptic.rs/jwt-algorithms", "EdDSA"),
    ];
    env.apply_text(&ingress(name, &format!("{name}.example"), "/", &annotations, "web"))
        .await
}

/// Sends a valid token to one pod.
async fn status(env: &TestEnv, pod: &PodState) -> Result<u16> {
    let tunnel = env.tunnel(pod, HTTP).await?;
    let request = Curl::new(tunnel.address(), "http://tokens.example/");
    Ok(request
        .header(&format!("Authorization: Bearer {}", token(env)))
        .send()
        .await?
        .status)
}

/// Returns a valid token.
pub(crate) fn token(env: &TestEnv) -> String {
    let parts = [
        json!({ "alg": "EdDSA" }),
        json!({ "iss": issuer(env), "aud": "shop", "exp": u32::MAX }),
    ];
    let message = parts
        .map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string()))
        .join(".");
    let signature = BASE64_URL_SAFE_NO_PAD.encode(key_pair().sign(message.as_bytes()));
    format!("{message}.{signature}")
}

fn key_pair() -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[1; 32]).expect("the seed has 32 bytes")
}
