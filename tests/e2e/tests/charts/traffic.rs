//! Sends the traffic of a real site through a release, and finds it in the access log.

use std::{net::SocketAddr, time::Duration};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{
    Curl,
    cluster::{POD, condition, stack::HOSTS, tool},
    get, ingress, within,
};
use serde_json::{Value, json};
use tokio::process::Command;

use crate::release::{HAPROXIES, HTTP, Release};

/// The pod that serves gRPC and WebSockets. It is also the client for tests that need one inside the cluster.
pub(crate) const BACKEND: &str = "protocols";
/// The Services of [`BACKEND`] with their `appProtocol`. Each has an Ingress of the same name.
const SERVICES: [(&str, Option<&str>); 2] = [("grpc", Some("kubernetes.io/h2c")), ("chat", None)];
const TIMEOUT: Duration = Duration::from_mins(2);

/// Deploys [`BACKEND`] with its Services and Ingresses, and waits until it is ready.
pub(crate) async fn deploy_backend(release: &Release) -> Result<()> {
    let env = &release.env;
    let labels = json!({ "app": BACKEND });
    let pod = json!({ "apiVersion": "v1", "kind": "Pod",
        "metadata": { "name": BACKEND, "namespace": env.shop(), "labels": labels },
        "spec": { "automountServiceAccountToken": false, "containers": [{
            "name": "server", "image": "haptic-traffic", "args": ["serve", "--listen", ":9000"],
            "readinessProbe": { "tcpSocket": { "port": 9000 }, "periodSeconds": 1 },
        }] } });
    for (name, protocol) in SERVICES {
        let ports = json!([{ "port": 80, "targetPort": 9000, "appProtocol": protocol }]);
        let service = json!({ "apiVersion": "v1", "kind": "Service",
            "metadata": { "name": name, "namespace": env.shop() }, "spec": { "selector": labels, "ports": ports } });
        env.objects.apply(&service).await?;
        env.apply_text(&ingress(name, &format!("{name}.localhost"), "/", &[], name))
            .await?;
    }
    // HAProxy resolves this name with the pod's own name server.
    let alias = json!({ "type": "ExternalName", "externalName": format!("chat.{}.svc.cluster.local", env.shop()) });
    let metadata = json!({ "name": "alias", "namespace": env.shop() });
    env.objects
        .apply(&json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": alias }))
        .await?;
    env.apply_text(&ingress("alias", "alias.localhost", "/", &[], "alias"))
        .await?;
    env.objects.apply(&pod).await?;
    let ready = |pod: &Value| {
        condition(pod, "Ready")
            .is_some_and(|ready| ready["status"] == "True")
            .then_some(())
    };
    env.objects
        .until((POD, env.shop(), BACKEND), "the backend to be ready", ready)
        .await
}

/// Checks that a request with 30 KB of headers, gRPC calls and a WebSocket work and are logged, and that an ExternalName
/// resolves.
pub(crate) async fn check_protocols(release: &Release) -> Result<()> {
    for (pod, forward) in release.port_forwards(HTTP).await? {
        for name in ["grpc", "chat", "alias"] {
            within(TIMEOUT, &format!("{name} through {}", pod.name), async || {
                let response = get(forward.address(), &format!("{name}.localhost"), "/").await.ok()?;
                (response.status == 200).then_some(())
            })
            .await;
        }
    }
    let http = release.env.service("haptic-haproxy", 80).await?;
    let https = release.env.service("haptic-haproxy", 443).await?;

    let cookie = "c".repeat(30_000);
    let request = Curl::new(https.address(), &format!("https://{}/large", HOSTS[0].0));
    let response = request.header(&format!("Cookie: session={cookie}")).send().await?;
    assert_eq!(response.status, 200, "{}", response.body);
    assert!(
        response.body.contains(&cookie),
        "the backend did not receive the whole header"
    );
    wait_for_log_line(release, ("web", "web"), "/large", 200).await;

    run_client(&["grpc", "--host", "grpc.localhost", "--tls"], https.address()).await?;
    wait_for_log_line(release, ("grpc", "grpc"), "/haptic.Echo/Chat", 200).await;

    run_client(
        &["websocket", "--host", "chat.localhost", "--path", "/room"],
        http.address(),
    )
    .await?;
    wait_for_log_line(release, ("chat", "chat"), "/room", 101).await;
    Ok(())
}

async fn run_client(arguments: &[&str], address: SocketAddr) -> Result<()> {
    let mut command = Command::new(tool("haptic-traffic"));
    command
        .args(arguments)
        .args(["--address", &address.to_string()])
        .kill_on_drop(true);
    let output = command.output().await.context("run haptic-traffic")?;
    ensure!(
        output.status.success() && output.stdout == b"ok\n",
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

/// Waits until `kubectl logs` of the HAProxy pods shows a request.
async fn wait_for_log_line(release: &Release, (ingress, service): (&str, &str), path: &str, status: u16) {
    let env = &release.env;
    let matches = |line: Value| {
        line["namespace"] == env.shop()
            && line["ingress"] == ingress
            && line["service"] == service
            && line["path"] == path
            && line["status"] == status
    };
    within(
        TIMEOUT,
        &format!("{path} with status {status} in the access log"),
        async || {
            let arguments = [
                "logs",
                "--namespace",
                env.system(),
                "--selector",
                HAPROXIES,
                "--tail=-1",
            ];
            let log = env.cluster().kubectl(&arguments).await.ok()?;
            log.lines()
                .filter_map(|line| serde_json::from_str(line).ok())
                .any(matches)
                .then_some(())
        },
    )
    .await;
}
