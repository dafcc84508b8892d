//! The examples of docs/haproxy/patterns.md.

use std::{net::SocketAddr, process::Stdio, time::Duration};

use anyhow::{Context as _, Result};
use haptic_e2e::{Echo, HaproxyBuild, Haptic, Shop, builds, eventually, get, ingress, on_haproxy};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpStream, UdpSocket},
    process::{Child, Command},
    time::timeout,
};

use super::{PAGE, bundled, example, findings::validate_with, port, serve, write_service};

pub(super) const PATTERNS: &str = include_str!("../../../../../docs/haproxy/patterns.md");
const HOST: &str = "shop.localhost";
const TIMEOUT: Duration = Duration::from_secs(20);

/// Serves the shop with these parts of a `spec`.
pub(super) async fn serve_with(shop: &Shop, haproxy: &HaproxyBuild, parts: &[&str]) -> Result<Haptic> {
    serve(shop, haproxy, &spec_with(shop, parts)?).await
}

fn spec_with(shop: &Shop, parts: &[&str]) -> Result<Value> {
    let libraries = bundled(&["base", "ssl", "annotations", "service-servers"]);
    let mut spec = json!({ "libraryRefs": libraries, "extraContext": { "bind_address": shop.address(1) } });
    for part in parts {
        for (field, value) in serde_norway::from_str::<serde_json::Map<String, Value>>(part)? {
            match field.as_str() {
                "libraryRefs" => spec[&field] = value,
                _ => merge(&mut spec[&field], value),
            }
        }
    }
    Ok(spec)
}

fn merge(into: &mut Value, value: Value) {
    match (into, value) {
        (into @ Value::Object(_), Value::Object(entries)) => {
            entries
                .into_iter()
                .for_each(|(key, value)| merge(&mut into[&key], value));
        }
        (Value::Array(known), Value::Array(items)) => known.extend(items),
        (into, value) => *into = value,
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-proxy"]
async fn every_example_passes_strict_validation_alone_and_with_the_others() -> Result<()> {
    let shop = Shop::open().await?;
    let _lists = Echo::start("# empty", port(&shop, 9100)).await?;
    let page = PATTERNS.replace("https://lists.example.com", &format!("http://{}", port(&shop, 9100)));
    let headings = page.lines().filter_map(|line| line.strip_prefix("## "));
    let examples: Vec<_> = headings.map(|heading| example(&page, heading)).collect::<Result<_>>()?;
    let services = [("valkey", 6379), ("portal", 80), ("sorry", 80)].map(|(name, port)| {
        let metadata = json!({ "namespace": "shop", "name": name });
        json!({ "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": { "ports": [{ "port": port }] } })
    });
    let file = tempfile::NamedTempFile::with_suffix(".yaml")?;
    serde_json::to_writer(&file, &json!({ "apiVersion": "v1", "kind": "List", "items": services }))?;
    let arguments = format!("{} --strict", file.path().display());
    let haproxy = &builds(&["3.4"])[0];
    for parts in examples.chunks(1).chain([&examples[..]]) {
        let (code, findings) = validate_with(haproxy, &spec_with(&shop, parts)?, &arguments)?;
        assert_eq!(code, 0, "{findings:#?} for {parts:#?}");
    }
    Ok(())
}

async fn wait_for_body(address: SocketAddr, body: &str) {
    eventually(body, async || {
        get(address, HOST, "/")
            .await
            .ok()
            .filter(|response| response.body.trim() == body)
    })
    .await;
}

async fn http_patterns(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let headings = [
        "A backup server",
        "Maintenance mode from a ConfigMap",
        "Your own annotation",
        "A cache",
        "A header on every response",
        "Your own Lua",
    ];
    let parts = headings
        .iter()
        .map(|heading| example(PATTERNS, heading))
        .collect::<Result<Vec<_>>>()?;
    shop.apply(
        "robots",
        &[ingress(
            "robots",
            "robots.test",
            "/",
            &[("example.com/robots", "noindex,\n  100%\n")],
            "web",
        )],
    )?;
    write_service(&shop, "portal", [80, 9003], &[("portal", 31)])?;
    write_service(&shop, "sorry", [80, 9003], &[("sorry", 32)])?;
    let haptic = serve_with(&shop, &haproxy, &parts).await?;
    let worker = haptic.processes()?.worker;

    let response = get(shop.http(), "robots.test", "/static/a").await?;
    assert_eq!(response.header("x-robots-tag"), Some("noindex, 100%"));
    assert_eq!(response.header("x-reversed"), Some("tset.stobor"));
    assert!(
        get(shop.http(), "robots.test", "/static/a")
            .await?
            .header("age")
            .is_some()
    );

    let unknown = get(shop.http(), "unknown.test", "/").await?;
    assert_eq!(
        (unknown.status, unknown.header("x-content-type-options")),
        (404, Some("nosniff"))
    );
    let warnings: Vec<_> = haptic
        .lines()
        .into_iter()
        .filter(|line| line.contains("\"WARN\""))
        .collect();
    assert!(warnings.is_empty(), "{warnings:#?}");

    wait_for_body(port(&shop, 8090), "new-1").await;
    write_service(&shop, "portal", [80, 9003], &[])?;
    wait_for_body(port(&shop, 8090), "new-2").await;

    let metadata = json!({ "namespace": "shop", "name": "maintenance" });
    let notice = "Zurück um 10:00 + 5 %.\n\n".repeat(40);
    let data = json!({ HOST: notice, "Robots.test": "", "long.test": "x".repeat(100_000) });
    shop.apply(
        "maintenance",
        &[json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data })],
    )?;
    wait_for_body(shop.http(), notice.trim()).await;
    assert_eq!(get(shop.http(), "robots.test", "/").await?.status, 503);
    assert_eq!(
        get(shop.http(), HOST, "/.well-known/acme-challenge/token")
            .await?
            .status,
        200
    );
    assert_eq!(haptic.processes()?.worker, worker);
    Ok(())
}

on_haproxy!(http_patterns:
    #[ignore = "make test-proxy"] http_patterns_on_3_4 = "3.4",
    #[ignore = "make test-proxy"] http_patterns_on_3_2 = "3.2",
);

async fn cache_of_two_routes(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let protected = [
        ("haptic.rs/replace-prefix", "/"),
        ("haptic.rs/allow-list", "127.0.0.0/8"),
    ];
    let routes = [
        ingress("admin", "files.test", "/admin", &protected, "web"),
        ingress("public", "files.test", "/", &[], "web"),
    ];
    shop.apply("files", &routes)?;
    let _haptic = serve_with(&shop, &haproxy, &[example(PATTERNS, "A cache")?]).await?;

    for (path, is_cached) in [
        ("/admin/static/app.js", false),
        ("/admin/static/app.js", true),
        ("/static/app.js", false),
        ("/static/app.js", true),
    ] {
        let response = get(shop.http(), "files.test", path).await?;
        assert_eq!(
            (response.status, response.header("age").is_some()),
            (200, is_cached),
            "{path}"
        );
    }
    Ok(())
}

on_haproxy!(cache_of_two_routes:
    #[ignore = "make test"] a_cache_keeps_routes_apart_on_3_4 = "3.4",
    #[ignore = "make test-proxy"] a_cache_keeps_routes_apart_on_3_2 = "3.2",
);

async fn block_list(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let _list = Echo::start("127.0.0.0/8", port(&shop, 9100)).await?;
    let part = example(PATTERNS, "A block list from a URL")?
        .replace("https://lists.example.com", &format!("http://{}", port(&shop, 9100)));
    let _haptic = serve_with(&shop, &haproxy, &[&part]).await?;
    assert_eq!(get(shop.http(), HOST, "/").await?.status, 403);
    Ok(())
}

on_haproxy!(block_list:
    #[ignore = "make test-proxy"] block_list_on_3_4 = "3.4",
    #[ignore = "make test-proxy"] block_list_on_3_2 = "3.2",
);

#[tokio::test]
#[ignore = "make test-proxy"]
async fn a_large_map_changes_without_a_reload() -> Result<()> {
    let shop = Shop::open().await?;
    let list = |country: &str| {
        let networks = (0..60_000).map(|number| format!("10.{}.{}.0/24\tXX\r\n", number / 256, number % 256));
        format!("# networks\n\n{}127.0.0.0/8 {country}", networks.collect::<String>())
    };
    let server = Echo::start(&list("DE"), port(&shop, 9100)).await?;
    let part = example(PATTERNS, "A large map from a URL")?
        .replace("https://lists.example.com", &format!("http://{}", port(&shop, 9100)))
        .replace("maxSize:", "interval: 1s, maxSize:");
    let haptic = serve_with(&shop, &builds(&["3.4"])[0], &[&part]).await?;
    let worker = haptic.processes()?.worker;
    let wait_for = async |country| {
        let received = async || shop.curl(HOST, "/").reflect().await.ok();
        eventually(country, async || {
            received()
                .await
                .filter(|request| request.header("x-country") == Some(country))
        })
        .await
    };

    wait_for("DE").await;
    drop(server);
    let _server = eventually("a free port", async || {
        Echo::start(&list("AT"), port(&shop, 9100)).await.ok()
    })
    .await;
    wait_for("AT").await;
    assert_eq!(haptic.processes()?.worker, worker);
    Ok(())
}

async fn peers(haproxy: HaproxyBuild) -> Result<()> {
    let shops = [Shop::open().await?, Shop::open().await?];
    let pods = shops.each_ref().map(|shop| {
        let ip = shop.address(1);
        let labels = json!({ "app.kubernetes.io/component": "haproxy" });
        let metadata = json!({ "namespace": "haptic", "name": format!("pod-{ip}"), "labels": labels });
        json!({ "apiVersion": "v1", "kind": "Pod", "metadata": metadata, "status": { "podIP": ip } })
    });
    let mut fleet = Vec::new();
    for shop in &shops {
        shop.apply("pods", &pods)?;
        fleet.push(serve_with(shop, &haproxy, &[example(PATTERNS, "Peers")?]).await?);
    }
    assert_eq!(get(shops[0].http(), HOST, "/").await?.status, 200);
    let entry = async || {
        fleet[1]
            .worker("show table fleet/clients")
            .ok()
            .filter(|table| table.contains("http_req_cnt=1"))
    };
    eventually("the entry of the other pod", entry).await;
    Ok(())
}

on_haproxy!(peers:
    #[ignore = "make test-proxy"] peers_on_3_4 = "3.4",
    #[ignore = "make test-proxy"] peers_on_3_2 = "3.2",
);

async fn syslog(haproxy: HaproxyBuild) -> Result<()> {
    let inherited = r#"templateSnippets:
      global/50-log: {template: "log syslog.example.com:514 local0"}
      defaults/50-log: {template: "log global\noption httplog"}"#;
    for (part, start, printed) in [
        (example(PATTERNS, "Syslog")?, "{\"time\"", true),
        (inherited, "127.", false),
    ] {
        let shop = Shop::open().await?;
        let server = UdpSocket::bind("127.0.0.1:0").await?;
        let part = part.replace(
            "syslog.example.com:514",
            &format!("localhost:{}", server.local_addr()?.port()),
        );
        let haptic = serve_with(&shop, &haproxy, &[&part]).await?;
        get(shop.http(), HOST, "/logged").await?;
        let mut line = String::new();
        while !line.contains("/logged") {
            let mut buffer = [0; 4096];
            let length = timeout(TIMEOUT, server.recv(&mut buffer)).await??;
            line = String::from_utf8_lossy(&buffer[..length]).into_owned();
        }
        assert!(line.contains(&format!("]: {start}")), "{line}");
        let counts = |line: &str| line.contains("_total{") && line.contains("service=\"web\"") && line.ends_with(" 1");
        let metrics = async || {
            get(shop.debug(), "localhost", "/metrics")
                .await
                .ok()
                .filter(|response| response.body.lines().any(counts))
        };
        eventually("the request in the metrics", metrics).await;
        if printed {
            assert!(haptic.wait_for_message(0, &["/logged"]).await.starts_with(start));
        }
    }
    Ok(())
}

on_haproxy!(syslog:
    #[ignore = "make test-proxy"] syslog_on_3_4 = "3.4",
    #[ignore = "make test-proxy"] syslog_on_3_2 = "3.2",
);

async fn own_main_template(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let routes = [
        ingress(
            "closed",
            "closed.test",
            "/",
            &[("haptic.rs/allow-list", "192.0.2.0/24")],
            "web",
        ),
        ingress(
            "proxied",
            "proxied.test",
            "/",
            &[("haptic.rs/trusted-proxies", "192.0.2.0/24")],
            "web",
        ),
    ];
    shop.apply("routes", &routes)?;
    let haptic = serve_with(
        &shop,
        &haproxy,
        &[example(PAGE, "Add Ingresses")?, example(PATTERNS, "A cache")?],
    )
    .await?;

    for (host, status) in [
        (HOST, 200),
        ("proxied.test", 200),
        ("closed.test", 403),
        ("unknown.test", 404),
    ] {
        assert_eq!(get(shop.http(), host, "/").await?.status, status, "{host}");
    }
    assert!(haptic.config()?.contains("request-engine.lua"));

    assert_eq!(get(shop.http(), HOST, "/static/a").await?.status, 200);
    assert!(get(shop.http(), HOST, "/static/a").await?.header("age").is_some());
    Ok(())
}

on_haproxy!(own_main_template:
    #[ignore = "make test"] own_main_template_on_3_4 = "3.4",
    #[ignore = "make test-proxy"] own_main_template_on_3_2 = "3.2",
);

fn start_store(shop: &Shop, last: u8, arguments: &[&str]) -> Result<Child> {
    let spawn = |program| {
        let mut command = Command::new(program);
        command.args([
            "--bind",
            &shop.address(last),
            "--port",
            "6380",
            "--save",
            "",
            "--protected-mode",
            "no",
        ]);
        command
            .args([
                "--repl-diskless-sync-delay",
                "0",
                "--dbfilename",
                &format!("{last}.rdb"),
            ])
            .args(arguments);
        command
            .current_dir(shop.manifests())
            .stdout(Stdio::null())
            .kill_on_drop(true)
            .spawn()
    };
    spawn("valkey-server")
        .or_else(|_| spawn("redis-server"))
        .context("install Valkey or Redis")
}

async fn send(address: SocketAddr, command: &str) -> Result<String> {
    let mut stream = BufReader::new(TcpStream::connect(address).await?);
    let mut line = String::new();
    stream.write_all(format!("{command}\r\n").as_bytes()).await?;
    timeout(TIMEOUT, stream.read_line(&mut line)).await??;
    Ok(line.trim().to_owned())
}

async fn failover(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let proxy = port(&shop, 6379);
    let replica = format!("{}:6380", shop.address(42)).parse()?;
    let mut primary = start_store(&shop, 41, &[])?;
    let _replica = start_store(&shop, 42, &["--replicaof", &shop.address(41), "6380"])?;
    write_service(&shop, "valkey", [6379, 6380], &[("valkey-0", 41), ("valkey-1", 42)])?;
    let haptic = serve_with(&shop, &haproxy, &[example(PATTERNS, "A database's primary")?]).await?;
    let worker = haptic.processes()?.worker;
    let wait_for = async |address, command, expected: &str| {
        eventually(command, async || {
            send(address, command).await.ok().filter(|reply| reply == expected)
        })
        .await
    };
    wait_for(proxy, "INCR count", ":1").await;
    wait_for(replica, "EXISTS count", ":1").await;

    primary.kill().await?;
    assert_eq!(send(replica, "REPLICAOF NO ONE").await?, "+OK");
    let _returned = start_store(&shop, 43, &["--replicaof", &shop.address(42), "6380"])?;
    let previous = haptic.deployed_plan();
    write_service(&shop, "valkey", [6379, 6380], &[("valkey-0", 43), ("valkey-1", 42)])?;
    haptic.wait_until_deployed(previous.as_deref()).await;
    let is_down = |line: &str| line.starts_with("valkey,valkey-0,") && line.contains(",DOWN");
    assert!(haptic.worker("show stat")?.lines().any(is_down));
    wait_for(proxy, "INCR count", ":2").await;
    for count in 3..20 {
        assert_eq!(send(proxy, "INCR count").await?, format!(":{count}"));
    }

    // A write to either of two primaries may be lost, so none is acknowledged.
    let second = format!("{}:6380", shop.address(43)).parse()?;
    assert_eq!(send(second, "REPLICAOF NO ONE").await?, "+OK");
    let is_refused = async || (!send(proxy, "PING").await.is_ok_and(|reply| reply == "+PONG")).then_some(());
    eventually("connections are refused", is_refused).await;
    for _ in 0..10 {
        assert!(
            !send(proxy, "INCR count")
                .await
                .is_ok_and(|reply| reply.starts_with(':'))
        );
    }
    send(second, &format!("REPLICAOF {} 6380", shop.address(42))).await?;
    wait_for(proxy, "INCR count", ":20").await;
    assert_eq!(haptic.processes()?.worker, worker);
    Ok(())
}

on_haproxy!(failover:
    #[ignore = "make test-proxy"] failover_on_3_4 = "3.4",
    #[ignore = "make test-proxy"] failover_on_3_2 = "3.2",
);
