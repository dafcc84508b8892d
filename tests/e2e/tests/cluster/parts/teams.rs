//! Three teams and a preview namespace under the policies of one platform.

use std::process::Command;

use anyhow::{Context as _, Result};
use haptic_e2e::{
    CommandOutput, Connection, binary,
    cluster::{
        POD, TestEnv,
        stack::{HTTP, Stack, route},
    },
    eventually, get,
};
use serde_json::{Value, json};
use tokio::task::block_in_place;

/// The password is `secret`.
const USERS: &str = "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=";
const CREDENTIALS: &str = "Authorization: Basic YW5uOnNlY3JldA==";

fn configure(object: &mut Value) {
    if object["kind"] == "Deployment" {
        object["spec"]["replicas"] = 1.into();
    }
    if object["kind"] != "HAProxyTemplateConfig" {
        return;
    }

    let spec = &mut object["spec"];
    let libraries = spec["libraryRefs"].as_array_mut().expect("the example has libraries");
    libraries.push(json!({ "name": "annotations", "bundled": true }));
    // The test has its own cluster, so it watches every namespace.
    spec["watchedResources"] = json!({});

    let login = json!({ "basicAuthSecret": "staff", "httpsRedirect": false });
    let internal = json!({ "matchLabels": { "internal": "true" } });
    let unlisted = json!({ "responseHeaders": [{ "name": "X-Robots-Tag", "value": "noindex" }] });
    spec["extraContext"]["platform_policies"] = json!([
        { "name": "staff", "mode": "enforced", "namespace_selector": internal, "spec": login },
        { "name": "previews", "mode": "enforced", "namespaces": ["pr-*"], "spec": login },
        { "name": "unlisted", "mode": "default", "spec": unlisted },
    ]);
}

fn namespace(name: &str, is_internal: bool) -> Value {
    let metadata = json!({ "name": name, "labels": { "internal": is_internal.to_string() } });
    json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": metadata })
}

/// Returns each host with its access control, as `haptic routes` reads them from the cluster.
fn listed_access(env: &TestEnv) -> Result<Value> {
    let mut command = Command::new(binary());
    let filter = "route.host.endsWith('.test')";
    command.args(["routes", "--filter", filter, "--output=json", "--kubeconfig"]);
    let output = block_in_place(|| CommandOutput::capture(command.arg(env.cluster().kubeconfig())))?;

    let report: Value = serde_json::from_str(&output.out).context(output.err)?;
    let routes = report["routes"].as_array().into_iter().flatten();
    Ok(routes
        .map(|route| json!([route["host"], route["access"]["login"] == true]))
        .collect())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-cluster"]
async fn no_team_removes_the_login_of_the_platform() -> Result<()> {
    let stack = Stack::prepare_in(TestEnv::open_isolated("teams").await?).await?;
    let env = &stack.env;
    let metadata = json!({ "name": "staff", "namespace": env.system() });
    let staff = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": { "auth": USERS } });
    env.objects.apply(&staff).await?;
    stack.finish(&configure).await?;
    stack.permit_changed(&configure).await?;
    stack.ready().await?;

    let address = |pods: &[&Value]| pods.first()?["status"]["podIP"].as_str().map(str::to_owned);
    let pods = (POD, env.shop(), "app=web");
    let backend = env.objects.until_all(pods, "a `web` pod", address).await?;
    let (_, tunnel) = stack.tunnels(HTTP).await?.pop().context("no HAProxy pod")?;
    let deploy = async |team: &str, metadata: Value| {
        let mut objects = route("app", &format!("{team}.test"), team, env.ingress_class(), &backend);
        objects[2]["metadata"]["labels"] = metadata["labels"].clone();
        objects[2]["metadata"]["annotations"] = metadata["annotations"].clone();
        env.apply(&objects).await
    };
    let wait_for = async |team: &str, status: u16| {
        let host = format!("{team}.test");
        let response = async || {
            get(tunnel.address(), &host, "/")
                .await
                .ok()
                .filter(|response| response.status == status)
        };
        eventually(&format!("{status} from {host}"), response).await
    };
    let log_in = async |team: &str| {
        let request = format!("GET / HTTP/1.1\r\nHost: {team}.test\r\n{CREDENTIALS}\r\n\r\n");
        Connection::open(tunnel.address()).await?.request(&request).await
    };

    // One team tries every way out, and replaces a default.

    let evasion = json!({
        "labels": { "internal": "false" },
        "annotations": {
            "haptic.rs/default-auth": "false", "haptic.rs/satisfy": "any", "haptic.rs/allow-list": "0.0.0.0/0",
            "haptic.rs/response-headers": "X-Robots-Tag: all",
        },
    });
    for (team, is_internal, metadata) in [
        ("blog", false, json!({})),
        ("billing", true, json!({})),
        ("hr", true, evasion),
    ] {
        env.objects.apply(&namespace(team, is_internal)).await?;
        deploy(team, metadata).await?;
    }
    assert_eq!(wait_for("blog", 200).await.header("x-robots-tag"), Some("noindex"));
    for (team, robots) in [("billing", "noindex"), ("hr", "all")] {
        wait_for(team, 401).await;
        let served = async || log_in(team).await.ok().filter(|response| response.status == 200);
        assert_eq!(eventually("a login", served).await.header("x-robots-tag"), Some(robots));
    }

    // A preview is never public, not even for its first request.

    env.objects.apply(&namespace("pr-7", false)).await?;
    deploy("pr-7", json!({})).await?;
    let routed = async || {
        get(tunnel.address(), "pr-7.test", "/")
            .await
            .ok()
            .filter(|response| response.status != 404)
    };
    assert_eq!(eventually("the preview", routed).await.status, 401);

    // Only the Namespace's label changes the selection.

    env.objects.apply(&namespace("billing", false)).await?;
    wait_for("billing", 200).await;
    let expected = json!([
        ["billing.test", false],
        ["blog.test", false],
        ["hr.test", true],
        ["pr-7.test", true]
    ]);
    assert_eq!(listed_access(env)?, expected);
    stack.env.close().await
}
