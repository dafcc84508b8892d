//! Loads the pods of the pushed images, and checks what confines them.

use std::{fs, net::SocketAddr, path::PathBuf, process::Command, time::Duration};

use anyhow::{Context as _, Result};
use haptic_e2e::{
    Certificate, Curl, Scrape,
    cluster::{POD, PodState, TestEnv},
    get, ingress,
    request_plugin::RequestPlugin,
    within,
};
use serde_json::{Value, json};
use tokio::task::spawn_blocking;

use super::run;
use crate::{
    release::{CONTROLLERS, HAPROXIES, HTTP},
    request_plugin::{move_to_config_map, outage},
};

const HTTPS: u16 = 8443;
const AGENT_METRICS: u16 = 5557;
const TIMEOUT: Duration = Duration::from_mins(2);
const REQUESTS: u32 = 20_000;

/// Returns the chart values. The plugin's own memory limit is above that of the pod.
pub(super) async fn prepare(env: &TestEnv) -> Result<Value> {
    let mut plugin = RequestPlugin::new("guest")?;
    plugin.spec["limits"]["memory"] = json!("1Gi");
    move_to_config_map(&mut plugin, env).await?;
    Ok(json!({
        "requestChecks": { "allowedUrls": [outage::issuer(env)] },
        "plugins": { "guest": { "enabled": true, "spec": plugin.spec } },
    }))
}

pub(super) async fn check(env: &TestEnv) -> Result<()> {
    add_routes(env).await?;
    let pod = env.ready_pods(HAPROXIES, 2).await?.remove(0);
    let http = env.tunnel(&pod, HTTP).await?;
    let https = env.tunnel(&pod, HTTPS).await?;
    let authorization = format!("Authorization: Bearer {}", outage::token(env));
    let request = Curl::new(https.address(), "https://secure.example/");
    let is_served = async || {
        request
            .clone()
            .header(&authorization)
            .send()
            .await
            .ok()
            .filter(|response| response.status == 200)
    };
    let (response, _) = within(TIMEOUT, "the token to be accepted", is_served).await;
    assert!(response.header("x-calls").is_some(), "{response:?}");
    assert_eq!(request.send().await?.status, 401);

    let leak = async || {
        get(http.address(), "leak.example", "/")
            .await
            .map(|response| response.status)
    };
    within(TIMEOUT, "the leaking plugin to run", async || {
        leak().await.ok().filter(|status| *status == 202)
    })
    .await;
    let address = https.address();
    let load = spawn_blocking(move || send_load(address, &authorization));
    let mut statuses = Vec::new();
    // Together these calls keep 2 GiB.
    while statuses.len() < 128 || !load.is_finished() {
        statuses.push(leak().await?);
    }
    let report = load.await??;
    assert!(report.contains(&format!("status codes: {REQUESTS} 2xx")), "{report}");
    assert!(
        statuses.contains(&503) && statuses.iter().all(|status| [202, 503].contains(status)),
        "{statuses:?}"
    );

    let metrics = Scrape::fetch(env.tunnel(&pod, AGENT_METRICS).await?.address()).await?;
    assert!(metrics.sum("haptic_request_host_sandboxed", &[]) > 0.0);
    // The agent, HAProxy's master and worker, and the request host.
    check_container(env, &pod, 512 << 20, 4).await?;
    let controller = env.ready_pods(CONTROLLERS, 2).await?.remove(0);
    check_container(env, &controller, 1 << 30, 1).await?;
    check_configuration_sandbox(env, &controller).await
}

/// Adds a route with TLS, a JWT and a plugin, and in another namespace one whose plugin leaks.
async fn add_routes(env: &TestEnv) -> Result<()> {
    outage::protect_route(env).await?;
    let guest = RequestPlugin::new("guest")?;
    let issuer = outage::issuer(env);
    let plugins = guest.select(&json!({ "count": true })).to_string();
    let annotations = [
        ("haptic.rs/jwt-issuer", issuer.as_str()),
        ("haptic.rs/jwt-audiences", "shop"),
        ("haptic.rs/jwt-algorithms", "EdDSA"),
        ("haptic.rs/plugins", &plugins),
    ];
    let mut secure = env.manifest(&ingress("secure", "secure.example", "/", &annotations, "web"))?;
    secure[0]["spec"]["tls"] = json!([{ "hosts": ["secure.example"], "secretName": "secure" }]);
    env.apply_text(&Certificate::issue("secure.example")?.manifest("secure"))
        .await?;
    env.apply(&secure).await?;

    let plugins = guest
        .select(&json!({ "leak": 16 << 20, "respond": { "status": 202 } }))
        .to_string();
    let mut leak = env.manifest(&ingress(
        "leak",
        "leak.example",
        "/",
        &[("haptic.rs/plugins", &plugins)],
        "web",
    ))?;
    leak[0]["metadata"]["namespace"] = json!("default");
    env.cluster()
        .kubectl(&[
            "create",
            "service",
            "clusterip",
            "web",
            "--tcp=80",
            "--namespace=default",
        ])
        .await?;
    env.apply(&leak).await
}

/// Sends requests over HTTP/2 with TLS, and returns h2load's report.
fn send_load(address: SocketAddr, header: &str) -> Result<String> {
    let mut h2load = Command::new("h2load");
    h2load.args([
        "--clients=8",
        "--max-concurrent-streams=8",
        &format!("--requests={REQUESTS}"),
        "--header",
        header,
    ]);
    run(h2load.args([&format!("--connect-to={address}"), "https://secure.example/"]))
}

/// Checks that the container has never restarted, and reads its limits and privileges from the kernel.
async fn check_container(env: &TestEnv, pod: &PodState, memory_limit: u64, min_processes: usize) -> Result<()> {
    let object = env.objects.get(POD, env.system(), &pod.name).await?;
    let container = &object["status"]["containerStatuses"][0];
    assert_eq!(container["restartCount"], 0, "{container}");

    let processes = env.cluster().processes(env.system(), &pod.name).await?;
    let pid = processes.values().next().context("the container is not running")?;
    let membership = fs::read_to_string(format!("/proc/{pid}/cgroup"))?;
    let line = membership.lines().find(|line| line.contains("/haptic-cluster-"));
    let (_, cgroup) = line
        .and_then(|line| line.split_once(":/"))
        .context("the container has no cgroup")?;
    // The names differ between versions 1 and 2 of cgroups.
    let read = |old: &str, new: &str| {
        let old = fs::read_to_string(format!("/sys/fs/cgroup/memory/{cgroup}/{old}"));
        old.or_else(|_| fs::read_to_string(format!("/sys/fs/cgroup/{cgroup}/{new}")))
            .with_context(|| format!("read {cgroup}"))
    };
    assert_eq!(
        read("memory.limit_in_bytes", "memory.max")?.trim(),
        memory_limit.to_string()
    );
    assert!(
        read("memory.oom_control", "memory.events")?.contains("oom_kill 0\n"),
        "the kernel has killed a process"
    );

    let processes = read("cgroup.procs", "cgroup.procs")?;
    let status = |pid: &str| fs::read_to_string(PathBuf::from("/proc").join(pid).join("status")).ok();
    let statuses: Vec<_> = processes.lines().filter_map(status).collect();
    assert!(statuses.len() >= min_processes, "{statuses:?}");
    for status in statuses {
        for line in [
            "Uid:\t65532\t65532",
            "CapBnd:\t0000000000000000",
            "NoNewPrivs:\t1",
            "Seccomp:\t2",
        ] {
            assert!(status.contains(line), "{line} is missing in {status}");
        }
    }
    Ok(())
}

async fn check_configuration_sandbox(env: &TestEnv, controller: &PodState) -> Result<()> {
    let exec = [
        "exec",
        "--namespace",
        env.system(),
        &controller.name,
        "--",
        "/haptic",
        "doctor",
        "--output=json",
    ];
    for version in ["3.0", "3.2", "3.4"] {
        let haproxy = format!("--haproxy=/opt/haproxy/{version}/haproxy");
        let report = env.cluster().kubectl(&[&exec[..], &[&haproxy]].concat()).await?;
        for message in [
            "runs with Landlock",
            "runs with seccomp",
            "runs with resource limits",
            "HAProxy loads the module",
        ] {
            assert!(report.contains(message), "{report}");
        }
    }
    Ok(())
}
