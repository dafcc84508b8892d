//! The variables that the agent sets for the libraries: the fallback certificate, IPv6, draining, own ports and the
//! password socket.

use std::{
    collections::BTreeSet,
    fs,
    net::{SocketAddr, TcpListener},
    os::unix::fs::PermissionsExt as _,
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{
    CONFIG, HaproxyBuild, Haptic, RunOptions, Shop, eventually, get, on_haproxy,
    tls::{self, Sni},
};
use rustix::process::Signal;

use super::pod::{Pod, signal};

fn https(pod: &Pod) -> SocketAddr {
    (pod.traffic().ip(), 8443).into()
}

/// Returns a configuration that responds with `name` and `HAPTIC_IPV6`, or with 503 while it drains.
fn config(pod: &Pod, name: &str) -> String {
    format!(
        r#"global
    default-path config
    presetenv HAPTIC_FALLBACK_TLS strict-sni
frontend http
    mode http
    timeout client 1m
    bind {}
    bind {} ssl "${{HAPTIC_FALLBACK_TLS[*]}}"
    http-request return status 503 if {{ path /haptic/healthz }} {{ var(proc.haptic_draining) -m bool }}
    http-request return status 200 content-type text/plain string "$HAPTIC_OWN_PORTS" if {{ path /ports }}
    http-request return status 200 content-type text/plain string "{name} ${{HAPTIC_IPV6-none}}"
"#,
        pod.traffic(),
        https(pod)
    )
}

async fn health(pod: &Pod) -> Result<u16> {
    Ok(get(pod.traffic(), "pod", "/haptic/healthz").await?.status)
}

async fn fallback_certificate(haproxy: HaproxyBuild) -> Result<()> {
    let mut pod = Pod::start_with(haproxy, &[]).await?;
    pod.reload(&config(&pod, "one")).await?;
    let (response, first) = tls::get(https(&pod), Sni::Name("shop.test"), "shop.test").await?;
    assert_eq!(
        response.body,
        if TcpListener::bind("[::]:0").is_ok() {
            "one 1"
        } else {
            "one none"
        }
    );
    let name = b"haptic fallback certificate";
    ensure!(
        first.windows(name.len()).any(|window| window == name),
        "another certificate was presented"
    );
    assert_eq!(
        fs::metadata(pod.path("data/run/fallback.pem"))?.permissions().mode() & 0o777,
        0o600
    );
    let state = pod.client().verified_state().await?;
    assert_eq!(state.audit.context("the worker's state is unknown")?.differing, []);
    assert_eq!(
        (state.inventory.certificates, state.reload_pending),
        (Vec::new(), false)
    );

    pod.kill_agent().await?;
    pod.restart(&[]).await?;
    pod.reload(&config(&pod, "two")).await?;
    assert_eq!(
        tls::get(https(&pod), Sni::Absent, "shop.test").await?.1,
        first,
        "the certificate must be kept"
    );
    fs::write(pod.path("data/run/fallback.pem"), "")?;
    pod.reload(&config(&pod, "three")).await?;
    let replaced = async || {
        tls::get(https(&pod), Sni::Absent, "shop.test")
            .await
            .ok()
            .filter(|(_, leaf)| *leaf != first)
    };
    eventually("a new certificate", replaced).await;
    Ok(())
}

on_haproxy!(fallback_certificate:
    #[ignore = "make test-proxy, long"]
    serves_the_fallback_certificate_on_3_0 = "3.0",
    #[ignore = "make test-proxy"]
    serves_the_fallback_certificate_on_3_4 = "3.4",
);

async fn shutdown_delay(haproxy: HaproxyBuild) -> Result<()> {
    let mut pod = Pod::start_with(haproxy, &["--shutdown-delay=600"]).await?;
    pod.reload(&config(&pod, "one")).await?;
    assert_eq!(health(&pod).await?, 200);
    signal(pod.pid(), Signal::TERM)?;
    eventually("the health path to fail", async || {
        health(&pod).await.ok().filter(|status| *status == 503)
    })
    .await;
    assert_eq!(pod.probe("/readyz").await?.status, 200, "kube-proxy must keep the pod");
    assert_eq!(pod.client().state(false).await?.reloads, 0, "draining needs no reload");
    pod.reload(&config(&pod, "two")).await?;
    pod.wait_for_metric("haptic_agent_old_workers", &[], 0).await;
    ensure!(
        get(pod.traffic(), "pod", "/").await?.body.starts_with("two"),
        "applies and traffic must continue"
    );
    assert_eq!(health(&pod).await?, 503, "a new worker must drain too");
    assert_eq!(pod.probe("/readyz").await?.status, 200);

    // An agent that adopts the draining worker is not shutting down.
    pod.kill_agent().await?;
    pod.restart(&["--shutdown-delay=1"]).await?;
    eventually("the health path to pass", async || {
        health(&pod).await.ok().filter(|status| *status == 200)
    })
    .await;
    // The stop signal of the official HAProxy image.
    signal(pod.pid(), Signal::USR1)?;
    assert_eq!(pod.wait_for_exit().await.code(), Some(0));
    ensure!(health(&pod).await.is_err(), "HAProxy must stop after the delay");
    Ok(())
}

on_haproxy!(shutdown_delay:
    #[ignore = "make test-proxy, long"]
    serves_during_the_shutdown_delay_on_3_0 = "3.0",
    #[ignore = "make test-proxy"]
    serves_during_the_shutdown_delay_on_3_4 = "3.4",
);

fn port_list(addresses: &[SocketAddr]) -> String {
    let ports: BTreeSet<_> = addresses.iter().map(SocketAddr::port).collect();
    ports.iter().map(u16::to_string).collect::<Vec<_>>().join("|")
}

#[tokio::test]
#[ignore = "make test-proxy"]
async fn own_ports_include_the_api_and_the_probes() -> Result<()> {
    let mut pod = Pod::start(&[]).await?;
    pod.reload(&config(&pod, "one")).await?;
    let expected = port_list(&[pod.traffic(), https(&pod), pod.api(), pod.probes()]);
    assert_eq!(get(pod.traffic(), "pod", "/ports").await?.body, expected);
    Ok(())
}

async fn standalone_variables(haproxy: HaproxyBuild) -> Result<()> {
    const SNIPPETS: &str = r#"  templateSnippets:
    sections/60-people:
      template: |
        userlist people
        .if !defined(HAPTIC_PASSWORD_SOCKET)
        user ann insecure-password secret
        .endif
    frontend/40-variables:
      template: |
        http-request return status 200 content-type text/plain string "${HAPTIC_PASSWORD_SOCKET-none} ${HAPTIC_OWN_PORTS-none}" if { path /variables }
"#;
    let shop = Shop::open().await?;
    shop.edit(CONFIG, "  templateSnippets:\n", SNIPPETS)?;
    let variables = async || {
        get(shop.http(), "shop.localhost", "/variables")
            .await
            .map(|response| response.body)
    };
    let mut once = Haptic::start(
        &shop,
        &haproxy,
        RunOptions {
            once: true,
            ..RunOptions::default()
        },
    )?;
    ensure!(once.wait_for_exit().await.success(), "{}", once.lines().join("\n"));
    assert_eq!(
        variables().await?,
        format!("none {}", port_list(&[shop.http(), shop.https()]))
    );

    let metrics = SocketAddr::new(shop.debug().ip(), 9090);
    let arguments = vec![format!("--metrics-listen={metrics}")];
    let options = RunOptions {
        debug: Some(shop.debug()),
        arguments,
        ..RunOptions::default()
    };
    let _haptic = Haptic::start(&shop, &haproxy, options)?;
    let socket = shop.state().join("run/verify.sock");
    let ports = port_list(&[shop.http(), shop.https(), shop.debug(), metrics]);
    let expected = format!("unix@{} {ports}", socket.display());
    eventually(&expected, async || {
        variables().await.ok().filter(|body| *body == expected)
    })
    .await;
    Ok(())
}

on_haproxy!(standalone_variables:
    #[ignore = "make test-proxy, long"]
    standalone_sets_the_variables_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    standalone_sets_the_variables_on_3_4 = "3.4",
);
