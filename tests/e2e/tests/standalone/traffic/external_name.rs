//! ExternalName Services, with a name server on the test's own loopback network.

use std::{
    net::{IpAddr, Ipv6Addr, SocketAddr},
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use anyhow::Result;
use haptic_e2e::{
    Echo, HaproxyBuild, Haptic, Load, RunOptions, Shop, Target, eventually, ingress, on_haproxy, serve_dns,
};
use serde_json::{Value, json};
use tokio::{net::UdpSocket, task::JoinSet};

use super::reconfigure;

const PORT: u16 = 9003;
const IPV6_PORT: u16 = 9106;
/// The variable that marks a test's process in its own network namespace.
const IN_NAMESPACE: &str = "HAPTIC_TEST_IN_NAMESPACE";

fn external(name: &str, target: &str, port: u16) -> Result<String> {
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": { "name": name, "namespace": "shop" },
        "spec": { "type": "ExternalName", "externalName": target },
    });
    let mut route: Value = serde_json::from_str(&ingress(name, &format!("{name}.test"), "/", &[], name))?;
    route["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"]["port"]["number"] = port.into();
    Ok(format!("{service}\n---\n{route}"))
}

async fn resolved_names(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let name_server = SocketAddr::new(shop.http().ip(), 5353);
    let queries = Arc::new(AtomicUsize::new(0));
    let new_1 = shop.address(31).parse()?;
    let new_2 = shop.address(32).parse()?;
    let ipv6 = IpAddr::V6(Ipv6Addr::LOCALHOST);
    let records = vec![("dual", new_1), ("dual", ipv6), ("only-6", ipv6), ("denied", new_2)];
    let mut tasks = JoinSet::new();
    tasks.spawn(serve_dns(UdpSocket::bind(name_server).await?, records, queries.clone()));
    let ipv6_port = std::net::TcpListener::bind((ipv6, 0))
        .and_then(|listener| listener.local_addr())
        .ok();
    let mut objects = vec![external("dual", "dual.example.", PORT)?];
    for name in ["denied", "unknown"] {
        objects.push(external(name, &format!("{name}.example"), PORT)?);
    }
    objects.push(external(
        "only-6",
        "only-6.example",
        ipv6_port.map_or(PORT, |address| address.port()),
    )?);
    shop.apply("external", &objects)?;
    shop.configure(&json!({ "dns_servers": [name_server], "external_names": { "denied_networks": [new_2], "allowed_networks": ["127.0.0.0/8", "::1"] } }))?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;

    // Nothing listens on the IPv6 address of `dual`.
    assert_eq!(shop.curl("dual.test", "/").send().await?.served_by(), Some("new-1"));
    for host in ["denied.test", "unknown.test"] {
        assert_eq!(shop.curl(host, "/").send().await?.status, 503, "{host}");
    }
    assert_eq!(shop.backend("new-2").served(), 0);
    if let Some(address) = ipv6_port {
        let _backend = Echo::start("six", address).await?;
        assert_eq!(shop.curl("only-6.test", "/").send().await?.served_by(), Some("six"));
    }

    let reloads = haptic.processes()?.reloads;
    let before = queries.load(Ordering::Relaxed);
    let load = Load::start(
        shop.http(),
        &[Target {
            host: "dual.test".into(),
            served_by: "new-1".into(),
        }],
    );
    for _ in 0..2 {
        reconfigure(&shop, json!({})).await?;
        load.wait_for_requests(300).await;
    }
    let report = load.finish().await;
    assert_eq!(
        (report.failed, haptic.processes()?.reloads),
        (0, reloads + 2),
        "{report:#?}"
    );
    let queries = u64::try_from(queries.load(Ordering::Relaxed) - before)?;
    assert!(
        queries * 4 < report.requests,
        "{queries} queries for {} requests",
        report.requests
    );

    reconfigure(
        &shop,
        json!({ "external_names": { "prefer": "ipv6", "allowed_networks": ["127.0.0.0/8", "::1"] } }),
    )
    .await?;
    assert_eq!(shop.curl("dual.test", "/").send().await?.status, 503);
    assert_eq!(shop.curl("denied.test", "/").send().await?.served_by(), Some("new-2"));
    Ok(())
}

on_haproxy!(resolved_names:
    #[ignore = "make test-proxy, long"]
    names_resolve_across_reloads_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    names_resolve_across_reloads_on_3_4 = "3.4",
);

/// Runs itself again in a network namespace in which only IPv6 has a route.
#[test]
#[ignore = "make test-proxy"]
fn a_pod_without_an_ipv4_route_prefers_ipv6() -> Result<()> {
    if std::env::var_os(IN_NAMESPACE).is_some() {
        return tokio::runtime::Runtime::new()?.block_on(without_ipv4_route());
    }

    let script = r#"ip link set lo up && ip link add pod up type veth peer name node && ip link set node up &&
        ip -6 route add default dev pod && exec "$@""#;
    let mut command = Command::new("unshare");
    if !rustix::process::geteuid().is_root() {
        command.arg("--map-root-user");
    }
    command
        .args(["--net", "sh", "-c", script, "sh"])
        .arg(std::env::current_exe()?);
    command
        .args(["--ignored", "a_pod_without_an_ipv4_route_prefers_ipv6"])
        .env(IN_NAMESPACE, "1");

    let output = command.output()?;
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(
        stdout.contains("ok. 1 passed"),
        "{stdout}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

async fn without_ipv4_route() -> Result<()> {
    const REQUESTS: usize = 20;

    let shop = Shop::open_with_admin().await?;
    let name_server = SocketAddr::new(shop.http().ip(), 5353);
    let queries = Arc::new(AtomicUsize::new(0));
    let ipv6 = IpAddr::V6(Ipv6Addr::LOCALHOST);
    // Nothing listens on the IPv4 address.
    let records = vec![("dual", shop.address(99).parse()?), ("dual", ipv6)];
    let mut tasks = JoinSet::new();
    tasks.spawn(serve_dns(UdpSocket::bind(name_server).await?, records, queries.clone()));
    let _backend = Echo::start("six", SocketAddr::new(ipv6, IPV6_PORT)).await?;

    let auth_url = format!("http://dual.example:{IPV6_PORT}/");
    let guarded = ingress(
        "guarded",
        "guarded.test",
        "/",
        &[("haptic.rs/auth-url", &auth_url)],
        "web",
    );
    shop.apply("external", &[external("dual", "dual.example.", IPV6_PORT)?, guarded])?;
    let external_names = json!({ "allowed_networks": ["127.0.0.0/8", "::1"] });
    shop.configure(&json!({ "dns_servers": [name_server], "external_names": external_names }))?;
    let _haptic = Haptic::serve(&shop, &haptic_e2e::builds(&["3.4"])[0]).await?;

    assert_eq!(shop.curl("guarded.test", "/").send().await?.status, 200);
    let before = queries.load(Ordering::Relaxed);
    for _ in 0..REQUESTS {
        assert_eq!(shop.curl("dual.test", "/").send().await?.served_by(), Some("six"));
    }
    assert!(
        queries.load(Ordering::Relaxed) - before < REQUESTS / 2,
        "the address is cached"
    );
    Ok(())
}

async fn default_settings(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.configure(&json!({ "external_names": { "allowed_networks": [shop.address(31)] } }))?;
    let mut objects = vec![
        external("address", &shop.address(31), PORT)?,
        external("private", &shop.address(32), PORT)?,
    ];
    for (name, target) in [
        ("foreign", "db.other.svc.cluster.local"),
        ("foreign-short", "db.other.svc"),
        ("short", "later.shop.svc"),
        ("shorter", "web.shop"),
        ("shortest", "api"),
        ("unknown", "missing.shop"),
    ] {
        objects.push(external(name, target, PORT)?);
    }
    shop.apply("external", &objects)?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    assert_eq!(shop.curl("address.test", "/").send().await?.served_by(), Some("new-1"));
    haptic
        .wait_for_message(0, &["shop/foreign ", "ExternalName for another namespace"])
        .await;
    assert_eq!(shop.curl("foreign.test", "/").send().await?.status, 503);
    assert_eq!(shop.curl("private.test", "/").send().await?.status, 503);
    let config = haptic.config()?;
    assert!(
        config.contains("parse-resolv-conf") && !config.contains("db.other"),
        "{config}"
    );
    for service in ["later", "web", "api"] {
        assert!(
            config.contains(&format!("str({service}.shop.svc.cluster.local)")),
            "{service}: {config}"
        );
    }
    haptic
        .wait_for_message(0, &["shop/unknown", "missing.shop.svc.cluster.local"])
        .await;
    let denied = &haptic.file_set()?[std::path::Path::new("general/external-name-denied.list")];
    assert!(denied.starts_with(b"169.254.0.0/16\n"));
    Ok(())
}

on_haproxy!(default_settings:
    #[ignore = "make test-proxy, long"]
    needs_no_name_server_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    needs_no_name_server_on_3_4 = "3.4",
);

async fn without_resolv_conf(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let mut launcher = vec!["unshare"];
    launcher.extend((!rustix::process::geteuid().is_root()).then_some("--map-root-user"));
    launcher.extend(["--mount", "sh", "-c", r#"mount -t tmpfs tmpfs /etc && exec "$@""#, "sh"]);
    let mut haptic = Haptic::start(
        &shop,
        &haproxy,
        RunOptions {
            launcher,
            ..RunOptions::default()
        },
    )?;
    haptic.wait_until_served(&shop).await;
    assert!(!std::fs::exists(format!(
        "/proc/{}/root/etc/resolv.conf",
        haptic.pid()
    ))?);
    Ok(())
}

on_haproxy!(without_resolv_conf:
    #[ignore = "make test-proxy, long"]
    starts_without_resolv_conf_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    starts_without_resolv_conf_on_3_4 = "3.4",
);

async fn refused_servers(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let name_server = SocketAddr::new(shop.http().ip(), 5353);
    // HAProxy's own HTTPS port stands for a server with a private CA.
    let records = vec![("nas", shop.address(31).parse()?), ("vault", shop.https().ip())];
    let mut tasks = JoinSet::new();
    tasks.spawn(serve_dns(UdpSocket::bind(name_server).await?, records, Arc::default()));

    let login = |name: &str, url: &str| {
        ingress(
            name,
            &format!("{name}.test"),
            "/",
            &[("haptic.rs/auth-url", url)],
            "web",
        )
    };
    let objects = [
        external("nas", "nas.example", PORT)?,
        login("private", &format!("http://nas.example:{PORT}/")),
        ingress(
            "vault",
            "vault.example",
            "/",
            &[("haptic.rs/auth-url", "https://vault.example:8443/")],
            "web",
        ),
    ];
    shop.add_libraries(&["annotations"])?;
    shop.apply("external", &objects)?;
    let settings =
        |allowed: &[&str]| json!({ "dns_servers": [name_server], "external_names": { "allowed_names": allowed } });
    shop.configure(&settings(&["vault.example"]))?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;

    for (host, status, reason, [object, advice]) in [
        (
            "nas.test",
            503,
            "private_destination",
            ["Ingress shop/nas", "allowed_names"],
        ),
        (
            "private.test",
            500,
            "private_destination",
            ["Ingress shop/private", "requests fail"],
        ),
        (
            "vault.example",
            500,
            "untrusted_certificate",
            ["Ingress shop/vault", "trusted_cas"],
        ),
    ] {
        assert_eq!(shop.curl(host, "/").send().await?.status, status, "{host}");
        haptic
            .wait_for_message(0, &[host, &format!(r#""reason":"{reason}""#)])
            .await;
        eventually(object, async || {
            let findings = haptic.status("objects").ok()?[object].to_string();
            findings.contains(advice).then_some(())
        })
        .await;
    }

    shop.configure(&settings(&["nas.example"]))?;
    for host in ["nas.test", "private.test"] {
        shop.curl(host, "/").until(200).await;
    }
    Ok(())
}

on_haproxy!(refused_servers:
    #[ignore = "make test-proxy"]
    reports_a_refused_address_or_certificate_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    reports_a_refused_address_or_certificate_on_3_4 = "3.4",
);
