//! New controllers continue with what the last ones had accepted.

use std::{fs, time::Duration};

use anyhow::{Context as _, Result};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use haptic_e2e::{
    Certificate,
    cluster::{POD, TestEnv, stack::HOSTS},
    get, ingress, modules,
    tls::{self, Sni},
    within,
};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::{
    helm::{Helm, chart},
    release::{CONTROLLERS, HTTP, Release},
};

const TIMEOUT: Duration = Duration::from_mins(2);
const SERVER_CONFIG: &str = "global\n maxconn 10\n tune.bufsize 1000000\nfrontend modules\n mode http\n bind :8080\n \
    timeout client 10s\n http-request return content-type application/wasm file /files/module\n";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn a_restart_of_all_controllers_changes_no_response() -> Result<()> {
    let mut release = Release::prepare(Helm::three()?, "restart").await?;
    let plugin = json!({ "enabled": true, "validators": [{ "files": ["general/*.http"] }], "spec": serve_plugin(&release.env).await? });
    let templating = |raw_text: &str| json!({ "templating": { "unitFailure": "KeepLast", "rawText": raw_text } });
    release.set(
        &json!({ "plugins": { "remote": plugin }, "config": templating("Allowed"),
        "controller": { "replicas": 1 }, "webhook": { "enabled": false } }),
    );
    let env = &release.env;
    let certificate = Certificate::issue(HOSTS[0].0)?;
    let route = |name: &str, annotation| ingress(name, &format!("{name}.test"), "/", &[annotation], "web");
    env.apply_text(&certificate.manifest("shop-tls")).await?;
    env.apply_text(&route(
        "raw",
        ("haptic.rs/backend-snippet", "http-response set-header X-A b"),
    ))
    .await?;
    env.apply_text(&route("kept", ("haptic.rs/timeout-server", "5s")))
        .await?;
    release.deploy(&chart("haptic"), &json!({}))?;
    release.check_routes().await?;

    env.objects.delete(POD, env.shop(), "modules").await?;
    let served = certificate.der.clone();
    env.apply_text(
        &certificate
            .with_key_from(&Certificate::issue("other.test")?)
            .manifest("shop-tls"),
    )
    .await?;
    env.apply_text(&route("kept", ("haptic.rs/timeout-server", "999999999d")))
        .await?;
    let typo = json!({ "templateSnippets": { "frontend/40-typo": { "template": "http-response set-heder X-A b" } } });
    for (name, config, error) in [("strict", templating("Refused"), "/raw"), ("typo", typo, "set-heder")] {
        release.apply(&chart("haptic"), &json!({ "config": config }))?;
        release.wait_for_condition("Accepted", &["False ", error]).await?;
        for replicas in [0_u8, 1] {
            env.scale("haptic-controller", replicas.into()).await?;
            env.ready_pods(CONTROLLERS, replicas.into()).await?;
        }
        env.apply_text(&route(name, ("note", ""))).await?;
        for (_, pod) in release.port_forwards(HTTP).await? {
            within(TIMEOUT, "a new route", async || {
                get(pod.address(), &format!("{name}.test"), "/").await.ok()?.pod()
            })
            .await;
            assert_eq!(
                get(pod.address(), "raw.test", "/").await?.header("x-a"),
                Some("b"),
                "{name}"
            );
            assert_eq!(get(pod.address(), "kept.test", "/").await?.status, 200, "{name}");
        }
        for (_, pod) in release.port_forwards(8443).await? {
            assert_eq!(
                tls::get(pod.address(), Sni::Name(HOSTS[0].0), HOSTS[0].0).await?.1,
                served,
                "{name}"
            );
        }
        release
            .wait_for_condition("Accepted", &["False ", error, "generation 1 stays active"])
            .await?;
    }

    // A valid change that is made while no controller runs becomes active.
    env.scale("haptic-controller", 0).await?;
    env.ready_pods(CONTROLLERS, 0).await?;
    let snippets = json!({ "frontend/40-new": { "template": "http-response set-header X-New yes" } });
    release.apply(&chart("haptic"), &json!({ "config": { "templateSnippets": snippets } }))?;
    release.wait_for_header(HTTP, "x-new", Some("yes")).await?;
    release.wait_for_condition("Accepted", &["True "]).await?;
    release.helm(&["uninstall", "haptic", "--wait", "--timeout", "300s"])?;
    release.env.close().await
}

/// Starts the pod `modules`, which serves a validator, and returns that plugin's spec.
async fn serve_plugin(env: &TestEnv) -> Result<Value> {
    let module = fs::read(modules::plugin("error-file"))?;
    let metadata = json!({ "name": "modules", "namespace": env.shop() });
    let container = json!({
        "name": "server", "image": "haptic-haproxy", "command": ["haproxy"], "args": ["-f", "/files/config"],
        "volumeMounts": [{ "name": "files", "mountPath": "/files" }],
    });
    let spec = json!({ "containers": [container], "terminationGracePeriodSeconds": 0,
        "volumes": [{ "name": "files", "configMap": { "name": "modules" } }] });
    env.apply(&[
        json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": { "config": SERVER_CONFIG },
            "binaryData": { "module": BASE64_STANDARD.encode(&module) } }),
        json!({ "apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec }),
    ])
    .await?;
    let url = |pod: &Value| Some(format!("http://{}:8080/module", pod["status"]["podIP"].as_str()?));
    let url = env
        .objects
        .until((POD, env.shop(), "modules"), "an address", url)
        .await
        .context("start the server")?;
    Ok(json!({ "module": { "http": { "url": url } }, "sha256": hex::encode(Sha256::digest(module)) }))
}
