//! Protected routes of objects that are too large for `tests/cases/annotations`, and budgets that tenants do not share.

use std::{
    fs,
    io::Write as _,
    net::SocketAddr,
    path::Path,
    process::{Command, Stdio},
};

use anyhow::{Context as _, Result};
use haptic_e2e::{
    Authority, CONFIG, HaproxyBuild, Haptic, Shop, Subject, builds, eventually, exclusive, on_haproxy, service,
};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::fixtures::{annotated, ingress, outcome, rule, site, sync, tls_site, wait_for_finding, write};

/// The password `secret` with the most rounds that the library accepts.
const SLOW_HASH: &str = "$5$rounds=499999$salt$Htvfvqq2QJ/F/LywCCa6sGb7EolGtzLyMk3V30jdSrA";

async fn open(library: &str) -> Result<Shop> {
    let shop = Shop::open().await?;
    shop.edit(
        CONFIG,
        "  plugins:\n",
        &format!("    - {{name: {library}, bundled: true}}\n  plugins:\n"),
    )?;
    Ok(shop)
}

fn secret(name: &str, data: Value) -> Value {
    json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": name, "namespace": "shop" }, "stringData": data })
}

/// Returns an open Ingress for `/` of `NAME.test`, and one for `paths` that has this annotation.
fn host(name: &str, paths: &[String], key: &str, value: &str) -> [Value; 2] {
    let host = format!("{name}.test");
    let paths: Vec<_> = paths.iter().map(|path| (path.as_str(), "Prefix", "api")).collect();
    let protected = ingress(&format!("{name}-protected"), json!({ "rules": [rule(&host, &paths)] }));
    [
        ingress(&format!("{name}-open"), json!({ "rules": [site(&host)] })),
        annotated(protected, key, value),
    ]
}

async fn login(shop: &Shop, host: &str, user: &str) -> Result<u16> {
    Ok(shop
        .curl(host, "/admin")
        .arguments(&["--user", user])
        .send()
        .await?
        .status)
}

async fn large_objects_stay_protected(haproxy: HaproxyBuild) -> Result<()> {
    // The slow hash takes seconds on a low-priority thread, and HAProxy waits for at most ten.
    let _alone = exclusive().await;
    let shop = open("ingress-nginx").await?;
    shop.edit(CONFIG, "  plugins:\n", "  plugins:\n    - name: nginx\n")?;
    shop.configure(&json!({ "default_annotations": { "nginx.ingress.kubernetes.io/ssl-redirect": "false" } }))?;
    let admin = ["/admin".to_owned()];
    let users: String = (0..600)
        .map(|user| format!("# user {user}\nu{user}:{{PLAIN}}secret\n"))
        .collect();
    let mut objects = vec![
        json!({
            "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyPlugin", "metadata": { "name": "nginx", "namespace": "haptic" },
            "spec": { "module": { "builtin": { "name": "nginx" } }, "limits": { "outputBytes": 4096 } },
        }),
        secret("commented", json!({ "auth": users })),
        secret("slow", json!({ "auth": format!("ann:{SLOW_HASH}") })),
    ];
    objects.extend(host("commented", &admin, "haptic.rs/basic-auth-secret", "commented"));
    objects.extend(host("slow", &admin, "haptic.rs/basic-auth-secret", "slow"));
    let snippet = format!(
        "{}deny all;",
        format!("add_header X-Padding {};", "x".repeat(100)).repeat(100)
    );
    objects.extend(host(
        "snippet",
        &admin,
        "nginx.ingress.kubernetes.io/configuration-snippet",
        &snippet,
    ));
    // The patterns of one Ingress share a map line, which these overflow.
    let patterns: Vec<_> = (0..40)
        .map(|index| format!("/admin/[0-9]{index}|/{}", "x".repeat(450)))
        .collect();
    let [open, full] = host("full", &patterns, "haptic.rs/allow-list", "192.0.2.0/24");
    objects.extend([open, annotated(full, "haptic.rs/use-regex", "true")]);
    write(&shop, "large", &objects)?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;

    assert_eq!(login(&shop, "commented.test", "u599:secret").await?, 200);
    assert_eq!(login(&shop, "commented.test", "u599:wrong").await?, 401);
    let worker = haptic.processes()?.worker;
    assert_eq!(
        login(&shop, "slow.test", &format!("ann:{}", "x".repeat(256))).await?,
        401
    );
    assert_eq!(login(&shop, "slow.test", "ann:secret").await?, 200);
    assert_eq!(haptic.processes()?.worker, worker);
    assert_eq!(
        [
            outcome(&shop, "snippet.test", "/admin").await,
            outcome(&shop, "snippet.test", "/").await
        ],
        ["403", "web"]
    );
    wait_for_finding(&haptic, "PluginFailed").await;
    for path in ["/admin/10", "/admin/139"] {
        assert_eq!(outcome(&shop, "full.test", path).await, "403", "{path}");
    }
    Ok(())
}

on_haproxy!(large_objects_stay_protected:
    #[ignore = "make test-proxy, long, alone"]
    large_objects_stay_protected_on_3_2 = "3.2",
    #[ignore = "make test-proxy, alone"]
    large_objects_stay_protected_on_3_4 = "3.4",
);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn ingress_that_runs_out_of_fuel_is_closed() -> Result<()> {
    let shop = open("annotations").await?;
    let exhaust = "{% if \"exhaust\" in (item.metadata.annotations or {}) %}{% for _ in range(9999) %}{{ (\"x\" * 1000000) | length }}{% endfor %}{% endif %}";
    let call = "{{ translate(";
    shop.edit_snippets("ingress", &["ingress".to_owned()], |template| {
        template.replace(call, &[exhaust, call].concat())
    })?;
    let [open, protected] = host("fuel", &["/admin".to_owned()], "haptic.rs/allow-list", "127.0.0.0/8");
    write(&shop, "fuel", &[open, annotated(protected, "exhaust", "true")])?;
    let haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    wait_for_finding(&haptic, "out of fuel").await;
    for (path, expected) in [("/admin", "403"), ("/x/..%2Fadmin/y", "403"), ("/", "web")] {
        assert_eq!(outcome(&shop, "fuel.test", path).await, expected, "{path}");
    }
    Ok(())
}

/// Sends a request with `openssl`, which stores its session in `directory` and resumes it if there is one.
fn request_with_session(address: SocketAddr, directory: &Path, client: &str) -> Result<String> {
    let identity = directory.join(format!("{client}.pem"));
    let session = directory.join(format!("{client}.session"));
    let mut command = Command::new("openssl");
    command.args([
        "s_client",
        "-ign_eof",
        "-servername",
        "mtls.test",
        "-connect",
        &address.to_string(),
    ]);
    command.arg("-cert").arg(&identity).arg("-sess_out").arg(&session);
    if session.exists() {
        command.arg("-sess_in").arg(&session);
    }
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()?;
    child
        .stdin
        .take()
        .context("no pipe")?
        .write_all(b"GET / HTTP/1.1\r\nHost: mtls.test\r\nConnection: close\r\n\r\n")?;
    Ok(String::from_utf8_lossy(&child.wait_with_output()?.stdout).into_owned())
}

async fn sessions_of_a_removed_ca_do_not_resume(haproxy: HaproxyBuild) -> Result<()> {
    let shop = open("annotations").await?;
    let directory = tempfile::tempdir()?;
    let removed = Authority::new("removed")?;
    let kept = Authority::new("kept")?;
    for (name, ca) in [("removed", &removed), ("kept", &kept)] {
        let client = ca.issue(&Subject::controller())?;
        fs::write(
            directory.path().join(format!("{name}.pem")),
            client.certificate + &client.key,
        )?;
    }
    shop.issue("mtls", "mtls.test")?;
    let site = annotated(tls_site("mtls", "mtls.test"), "haptic.rs/client-ca-secret", "ca");
    let trust = |pem: &str| write(&shop, "mtls", &[site.clone(), secret("ca", json!({ "ca.crt": pem }))]);
    trust(&format!("{}{}", removed.pem(), kept.pem()))?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let request = |client| request_with_session(shop.https(), directory.path(), client);
    for client in ["removed", "kept"] {
        request(client)?;
        let resumed = request(client)?;
        assert!(
            resumed.contains("Reused,") && resumed.contains("HTTP/1.1 200"),
            "{resumed}"
        );
    }

    let worker = haptic.processes()?.worker;
    trust(kept.pem())?;
    eventually("a new worker", async || {
        haptic.processes().ok().filter(|now| now.worker != worker)
    })
    .await;
    sync(&shop, "replaced").await?;
    assert!(!request("removed")?.contains("HTTP/1.1 200"));
    assert!(request("kept")?.contains("HTTP/1.1 200"));
    Ok(())
}

on_haproxy!(sessions_of_a_removed_ca_do_not_resume:
    #[ignore = "make test-proxy, long"]
    sessions_of_a_removed_ca_do_not_resume_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    sessions_of_a_removed_ca_do_not_resume_on_3_4 = "3.4",
);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn hanging_mirror_does_not_stop_those_of_other_namespaces() -> Result<()> {
    let shop = open("annotations").await?;
    shop.configure(&json!({ "threads": 1 }))?;
    // The kernel accepts connections for a listener, and nothing responds.
    let silent = TcpListener::bind((shop.http().ip(), 0)).await?;
    let mirrored = |name: &str, url: &str| {
        annotated(
            ingress(name, json!({ "rules": [site(&format!("{name}.test"))] })),
            "haptic.rs/mirror-url",
            url,
        )
    };
    let mut rival = mirrored("rival", &format!("http://{}/", silent.local_addr()?));
    rival["metadata"]["namespace"] = "rival".into();
    write(&shop, "mirrors", &[rival, mirrored("own", "http://copies.shop.svc/")])?;
    shop.apply(
        "copies",
        &[service(
            "copies",
            SocketAddr::new(shop.address(31).parse()?, 9003),
            None,
        )],
    )?;
    let _haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    for _ in 0..130 {
        outcome(&shop, "rival.test", "/").await;
    }
    for _ in 0..10 {
        assert_eq!(outcome(&shop, "own.test", "/").await, "web");
    }
    eventually("ten copies", async || {
        (shop.backend("new-1").served() == 10).then_some(())
    })
    .await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn endpoint_slice_without_the_services_port_is_reported() -> Result<()> {
    let shop = Shop::open().await?;
    let objects = service("odd", SocketAddr::new(shop.address(31).parse()?, 9003), None);
    let (service, slice) = objects.split_once("---").context("no EndpointSlice")?;
    let mut slice: Value = serde_norway::from_str(slice)?;
    slice["ports"][0]["name"] = "htpp".into();
    shop.apply("odd", &[service.to_owned(), slice.to_string()])?;
    write(
        &shop,
        "odd-site",
        &[ingress(
            "odd",
            json!({ "rules": [rule("odd.test", &[("/", "Prefix", "odd")])] }),
        )],
    )?;
    let haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    wait_for_finding(&haptic, "EndpointSlice of Service shop/odd").await;
    Ok(())
}
