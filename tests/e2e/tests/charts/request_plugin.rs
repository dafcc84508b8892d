//! A request plugin that the chart installs, on an Ingress and an HTTPRoute, and the keys of a JWT check.

pub(crate) mod outage;

use std::{fs, time::Duration};

use anyhow::{Context as _, Result};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use haptic_e2e::{
    cluster::{SERVICE, TestEnv},
    get, ingress,
    request_plugin::RequestPlugin,
    within,
};
use haptic_test_support::tools;
use serde_json::{Value, json};

use crate::{
    helm::{Helm, chart},
    release::Release,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster, core"]
async fn plugin_runs_on_an_ingress_and_an_http_route_on_3_4() -> Result<()> {
    plugin_runs("3.4").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster, long"]
async fn plugin_runs_on_an_ingress_and_an_http_route_on_3_2() -> Result<()> {
    plugin_runs("3.2").await
}

async fn plugin_runs(haproxy: &str) -> Result<()> {
    let mut release = prepare().await?;
    // The request for this URL shows that the sandbox of the request host allows DNS in a pod.
    let url = format!("http://api.{}.svc/", release.env.shop());
    let mut plugin = RequestPlugin::new("guest")?.request(&json!({ "grants": { "secrets": ["own"], "urls": [url] } }));
    move_to_config_map(&mut plugin, &release.env).await?;
    release.set(&json!({
        "controller": { "replicas": 1, "haproxyVersions": [haproxy] },
        "haproxy": { "replicas": 1, "preStopSeconds": 0, "version": haproxy, "image": { "tag": haproxy } },
        "gateway": { "enabled": true, "service": { "type": "ClusterIP" } },
        "requestChecks": { "allowedUrls": [outage::issuer(&release.env)] },
        "plugins": { "guest": { "enabled": true, "spec": plugin.spec } },
    }));
    release.deploy(&chart("haptic"), &json!({}))?;
    let env = &release.env;
    outage::protect_route(env).await?;
    add_routes(env, &plugin.select(&json!({ "secret": "own/token", "fetch": url }))).await?;

    let name = |all: &[&Value]| Some(all.first()?["metadata"]["name"].as_str()?.to_owned());
    let gateway = env
        .objects
        .until_all(
            (SERVICE, env.system(), "haptic.rs/owner"),
            "the Gateway's Service",
            name,
        )
        .await?;
    for (service, host) in [("haptic-haproxy", "ingress.example"), (&gateway, "route.example")] {
        let tunnel = env.service(service, 80).await?;
        let served = async || {
            get(tunnel.address(), host, "/")
                .await
                .ok()
                .filter(|response| response.status == 200)
        };
        let (response, _) = within(Duration::from_mins(2), &format!("a response from {host}"), served).await;
        assert!(
            response.pod().is_some_and(|pod| pod.starts_with("web-")),
            "{response:?}"
        );
        assert_eq!(response.header("x-secret"), Some("hunter2"), "{response:?}");
        assert!(
            response
                .header("x-fetch")
                .is_some_and(|status| status.starts_with("200 ")),
            "{response:?}"
        );
    }
    let published = "haproxycfgs,haproxygeneralfiles,haproxymapfiles,haproxytemplateconfigs,haproxyplugins,events";
    let published = env
        .cluster()
        .kubectl(&["get", published, "--all-namespaces", "--output=json"])
        .await?;
    assert!(!published.contains("hunter2"));
    outage::replace_pods_without_the_provider(env).await?;
    release.env.close().await
}

/// Prepares a cluster of its own, because other tests run without the Gateway API.
pub(crate) async fn prepare() -> Result<Release> {
    let env = TestEnv::open_isolated_bare("checks").await?;
    let definitions = tools::program("gateway-conformance", "conformance-tools").join("crds");
    for plural in ["gatewayclasses", "gateways", "httproutes"] {
        let file = definitions.join(format!("gateway.networking.k8s.io_{plural}.yaml"));
        env.cluster()
            .kubectl(&["apply", "--server-side", "-f", &file.to_string_lossy()])
            .await?;
    }
    env.cluster()
        .kubectl(&["wait", "--for=condition=Established", "crd", "--all"])
        .await?;
    Release::prepare_in(env, Helm::three()?, &chart("haptic-crds")).await
}

pub(crate) async fn move_to_config_map(plugin: &mut RequestPlugin, env: &TestEnv) -> Result<()> {
    let module = fs::read(
        plugin.spec["module"]["file"]["path"]
            .as_str()
            .context("the module is not a file")?,
    )?;
    plugin.spec["module"] = json!({ "configMap": { "name": "guest", "key": "plugin.wasm" } });
    let config_map = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "guest", "namespace": env.system() },
        "binaryData": { "plugin.wasm": BASE64_STANDARD.encode(module) },
    });
    env.objects.apply(&config_map).await.map(drop)
}

async fn add_routes(env: &TestEnv, plugins: &Value) -> Result<()> {
    let object = |version: &str, kind: &str, field: &str, content: Value| {
        json!({
            "apiVersion": version, "kind": kind, "metadata": { "name": "own", "namespace": env.shop() }, field: content,
        })
    };
    let version = "gateway.networking.k8s.io/v1";
    let listener = json!({ "name": "http", "protocol": "HTTP", "port": 80 });
    let policy = json!({ "group": "haptic.rs", "kind": "RoutePolicy", "name": "own" });
    let rule = json!({
        "filters": [{ "type": "ExtensionRef", "extensionRef": policy }], "backendRefs": [{ "name": "web", "port": 80 }],
    });
    let route = json!({ "parentRefs": [{ "name": "own" }], "hostnames": ["route.example"], "rules": [rule] });
    for object in [
        object("v1", "Secret", "stringData", json!({ "token": "hunter2" })),
        object(
            "haptic.rs/v1alpha1",
            "RoutePolicy",
            "spec",
            json!({ "plugins": plugins }),
        ),
        object(
            version,
            "Gateway",
            "spec",
            json!({ "gatewayClassName": "haptic", "listeners": [listener] }),
        ),
        object(version, "HTTPRoute", "spec", route),
    ] {
        env.cluster().apply_text(&object.to_string()).await?;
    }
    env.apply_text(&ingress(
        "own",
        "ingress.example",
        "/",
        &[("haptic.rs/plugins", &plugins.to_string())],
        "web",
    ))
    .await
}
