//! State requests and applies over mTLS with a real HAProxy, and the probe results along the way.

use std::{process::Command, sync::Arc};

use anyhow::{Result, ensure};
use haptic_agent_api::{
    AgentClient, ApplyError, ClientError, ConflictReason, HandshakeError,
    tls::{ClientIdentity, Credentials},
};
use haptic_e2e::{Authority, Echo, Subject, binary, eventually, get};
use haptic_haproxy::version::HaproxyBinary;
use haptic_model::Mode;

use super::pod::{Pod, controller};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn applies_over_tls_and_updates_readiness() -> Result<()> {
    let mut pod = Pod::start(&["--reload-interval-min", "0"]).await?;
    let healthy = pod.probe("/healthz").await?;
    ensure!((healthy.status, healthy.body.as_str()) == (200, "ok\n"), "{healthy:?}");
    let unready = pod.probe("/readyz").await?;
    ensure!(
        unready.status == 503 && unready.body.contains("no HAProxy worker"),
        "{unready:?}"
    );
    for path in ["/v1/state", "/v1/serving", "/"] {
        let hidden = pod.probe(path).await?;
        ensure!((hidden.status, hidden.body.as_str()) == (404, ""), "{path}: {hidden:?}");
    }

    let _echo = Echo::start("web-1", pod.backend()).await?;
    let config = pod.config(pod.backend());
    let rejected = pod.apply(&format!("{config}    bogus word\n")).await?;
    ensure!(
        !rejected.ok
            && rejected
                .error
                .as_deref()
                .is_some_and(|message| message.contains("bogus")),
        "{rejected:?}"
    );
    ensure!(
        pod.probe("/readyz").await?.status == 503,
        "a rejected configuration must not make the pod ready"
    );

    let applied = pod.apply(&config).await?;
    ensure!(applied.ok && applied.mode == Mode::Reload, "{applied:?}");
    ensure!(
        get(pod.traffic(), "shop", "/").await?.served_by() == Some("web-1"),
        "the request did not reach the backend"
    );
    let ready = pod.probe("/readyz").await?;
    ensure!((ready.status, ready.body.as_str()) == (200, "ready\n"), "{ready:?}");
    let client = pod.client();
    let state = client.state(false).await?;
    ensure!(
        state.applied_plan == Some(applied.plan_id) && state.running_plan == state.applied_plan,
        "{state:?}"
    );
    let installed = HaproxyBinary::probe(&pod.haproxy.path)?;
    ensure!(
        state.haproxy.is_some_and(|haproxy| haproxy.minor == installed.minor),
        "expected HAProxy {}",
        installed.version
    );

    // A rejected file set leaves the active configuration unchanged.
    let rejected = pod.apply(&format!("{config}    bogus word\n")).await?;
    ensure!(!rejected.ok && rejected.rolled_back, "{rejected:?}");
    ensure!(
        pod.probe("/readyz").await?.status == 200,
        "the acknowledged configuration must stay active"
    );

    // The engine enforces the fence, whichever listener a request arrives on.
    let (later, parts) = pod.manifest(&format!("{config}# later\n"), 7);
    client.apply(&later, &parts).await?;
    let (stale, parts) = pod.manifest(&config, 6);
    match client.apply(&stale, &parts).await {
        Err(ApplyError::Conflict(conflict)) => ensure!(conflict.reason == ConflictReason::StaleEpoch, "{conflict:?}"),
        other => anyhow::bail!("a stale leader was not rejected: {other:?}"),
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn stays_ready_while_a_reload_is_pending() -> Result<()> {
    let mut pod = Pod::start(&["--reload-interval-min", "3600000"]).await?;
    let _echo = Echo::start("web-1", pod.backend()).await?;
    let config = pod.config(pod.backend());
    let first = pod.apply(&config).await?;
    ensure!(first.ok && first.mode == Mode::Reload, "{first:?}");
    let second = pod.apply(&format!("{config}# later\n")).await?;
    ensure!(second.ok && second.mode == Mode::Scheduled, "{second:?}");
    let serving = pod.client().serving().await?;
    ensure!(
        serving.reload_pending && serving.running_plan == Some(first.plan_id),
        "{serving:?}"
    );
    ensure!(
        pod.probe("/readyz").await?.status == 200,
        "the previous configuration must stay active"
    );
    ensure!(
        get(pod.traffic(), "shop", "/").await?.served_by() == Some("web-1"),
        "the request did not reach the backend"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn rotates_the_ca_without_a_restart() -> Result<()> {
    let mut pod = Pod::start(&[]).await?;
    let before = pod.pid();
    let outdated = pod.client();
    outdated.state(false).await?;

    let new = Authority::new("new CA")?;
    let untrusted = Authority::new("another CA")?;
    pod.volume.update(&new.issue(&Subject::agent())?, new.pem())?;
    let identity = Arc::new(ClientIdentity::new(&controller(&new)?)?);
    eventually("the agent to trust the new CA", async || {
        AgentClient::tls(pod.api(), identity.clone()).state(false).await.ok()
    })
    .await;
    eventually("the connection with the old certificate to close", async || {
        outdated.state(false).await.err()
    })
    .await;
    let trusts_new = |pair: haptic_e2e::Issued| -> Result<_> {
        let ca = new.pem().as_bytes();
        let credentials = Credentials::from_pem(pair.certificate.as_bytes(), pair.key.as_bytes(), ca)?;
        Ok(AgentClient::tls(
            pod.api(),
            Arc::new(ClientIdentity::new(&credentials)?),
        ))
    };
    for ca in [&pod.ca, &untrusted] {
        match trusts_new(ca.issue(&Subject::controller())?)?.state(false).await {
            Err(ClientError::Handshake {
                source: HandshakeError::RejectedByAgent { .. },
                ..
            }) => {}
            other => anyhow::bail!("a controller certificate from another CA was not rejected: {other:?}"),
        }
    }

    // A mismatched key pair is logged with its file name and is not loaded.
    let mut broken = new.issue(&Subject::agent())?;
    broken.key = untrusted.issue(&Subject::agent())?.key;
    pod.volume.update(&broken, new.pem())?;
    eventually("the invalid key to be logged", async || {
        pod.log()
            .iter()
            .any(|line| line.contains("keeping the current certificate") && line.contains("tls.key"))
            .then_some(())
    })
    .await;
    AgentClient::tls(pod.api(), identity).state(false).await?;
    ensure!(pod.pid() == before, "the agent must not restart");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn waits_for_a_missing_certificate_at_startup() -> Result<()> {
    let mut pod = Pod::prepare()?;
    let data = pod.volume.path("..data");
    let later = pod.volume.path("..later");
    std::fs::rename(&data, &later)?;
    let mut command = Command::new(binary());
    command.args(pod.arguments(&pod.haproxy.path.clone()));
    pod.run(command)?;
    let alive = eventually("a response from /healthz", async || pod.probe("/healthz").await.ok()).await;
    ensure!(alive.status == 200, "{alive:?}");
    ensure!(
        pod.probe("/readyz").await?.status == 503,
        "the pod must not be ready before the first apply"
    );
    let log = eventually("a log message about the missing certificate", async || {
        std::fs::read_to_string(pod.path("agent.log"))
            .ok()
            .filter(|log| log.contains("waiting for the certificate"))
    });
    ensure!(log.await.contains("tls.crt"), "the log must name the file");
    std::fs::rename(&later, &data)?;
    pod.wait_until_alive().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn client_and_probe_command_reach_an_agent_over_ipv6() -> Result<()> {
    let mut pod = Pod::prepare()?;
    let free = [
        std::net::TcpListener::bind("[::1]:0")?,
        std::net::TcpListener::bind("[::1]:0")?,
    ];
    let api = free[0].local_addr()?;
    let probes = free[1].local_addr()?;
    drop(free);
    let arguments = pod
        .arguments(&pod.haproxy.path.clone())
        .into_iter()
        .map(|argument| match argument.parse() {
            Ok(address) if pod.api() == address => api.to_string(),
            Ok(address) if pod.probes() == address => probes.to_string(),
            _ => argument,
        });
    let mut command = Command::new(binary());
    command.args(arguments);
    pod.run(command)?;
    let client = AgentClient::tls(api, pod.identity.clone());
    eventually("the agent to respond over IPv6", async || {
        client.state(false).await.ok()
    })
    .await;
    let probe = Command::new(binary())
        .args(["probe", &format!("http://{probes}/healthz"), "--status=200"])
        .output()?;
    ensure!(probe.status.success(), "{probe:?}");
    Ok(())
}
