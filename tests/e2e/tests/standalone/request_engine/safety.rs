//! No request crashes HAProxy, no rule skips a decision, and a graceful stop fails no request.

use std::process::Stdio;

use anyhow::{Context as _, Result};
use haptic_e2e::{CONFIG, Connection, HaproxyBuild, Haptic, Shop, eventually, get, http2_request, ingress, on_haproxy};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

const AUTH: (&str, &str) = ("haptic.rs/auth-url", "http://web.shop.svc/check");
const MIRROR: (&str, &str) = ("haptic.rs/mirror-url", "http://web.shop.svc$request_uri");

/// Opens a shop with these fields in its configuration, and a host `NAME.test` for each annotation.
async fn shop_with(spec: Value, routes: &[(&str, (&str, &str))]) -> Result<Shop> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations"])?;
    let mut config: Value = serde_norway::from_str(&shop.read(CONFIG)?)?;
    for (field, entries) in spec.as_object().into_iter().flatten() {
        for (name, value) in entries.as_object().into_iter().flatten() {
            config["spec"][field][name] = value.clone();
        }
    }
    shop.write(CONFIG, &serde_norway::to_string(&config)?)?;
    let routes = routes
        .iter()
        .map(|(name, option)| ingress(name, &format!("{name}.test"), "/", &[*option], "web"));
    shop.apply("routes", &routes.collect::<Vec<_>>())?;
    Ok(shop)
}

fn request(name: &str, headers: usize) -> String {
    format!(
        "GET / HTTP/1.1\r\nHost: {name}.test\r\n{}\r\n",
        "X-A: 1\r\n".repeat(headers)
    )
}

async fn many_headers(haproxy: HaproxyBuild) -> Result<()> {
    let lowered = json!({ "templateSnippets": { "global/50-own": { "template": "tune.http.maxhdr 64" } } });
    for (spec, limit) in [(json!({}), 512), (lowered, 64)] {
        let shop = shop_with(spec, &[("auth", AUTH), ("mirror", MIRROR)]).await?;
        let haptic = Haptic::serve(&shop, &haproxy).await?;
        let before = haptic.processes()?;
        for (name, at_limit) in [("auth", 500), ("mirror", 200)] {
            let mut statuses = Vec::new();
            for count in limit - 30..limit - 2 {
                statuses.push(
                    Connection::open(shop.http())
                        .await?
                        .request(&request(name, count))
                        .await?
                        .status,
                );
            }
            assert_eq!(
                (statuses[0], statuses[19]),
                (200, at_limit),
                "{name} with at most {limit}: {statuses:?}"
            );
        }
        assert!(haptic.processes()? == before, "the worker has crashed");
    }
    Ok(())
}

async fn own_rules(haproxy: HaproxyBuild) -> Result<()> {
    let script = r#"core.register_action("stop", {"http-req"}, function(txn) txn:done(txn:reply({status = 418})) end)"#;
    let mut spec = json!({ "files": { "own.lua": { "template": script } }, "templateSnippets": {
        "global/50-own": { "template": "lua-load general/own.lua" },
        "routed/70-own": { "template": "http-request lua.stop if { path /stop }" } } });
    let hooks = [
        "frontend/40-own",
        "routing-path/10-own",
        "routed/00-own",
        "routed/40-own",
        "filters/50-own",
    ];
    for hook in hooks {
        spec["templateSnippets"][hook]["template"] = format!("http-request allow if {{ path /{hook} }}").into();
    }
    let routes = [
        ("closed", ("haptic.rs/allow-list", "192.0.2.0/24")),
        ("edits", ("haptic.rs/response-headers", "X-A: $host")),
    ];
    let shop = shop_with(spec, &routes).await?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    for hook in hooks {
        assert_eq!(
            get(shop.http(), "closed.test", &format!("/{hook}")).await?.served_by(),
            None,
            "{hook}"
        );
        haptic
            .wait_for_message(0, &[hook, "skips routing or access control"])
            .await;
    }
    assert_eq!(get(shop.http(), "shop.localhost", "/routed/40-own").await?.status, 200);
    let reply = get(shop.http(), "edits.test", "/stop").await?;
    assert!(reply.status == 418 && reply.header("x-a").is_some(), "{reply:?}");
    shop.edit(CONFIG, "lua-load ", "lua-load-per-thread ")?;
    haptic.wait_for_message(0, &["global/50-own", "sends a reply"]).await;
    Ok(())
}

async fn graceful_stop(haproxy: HaproxyBuild) -> Result<()> {
    let routes = [("auth", AUTH), ("metered", ("haptic.rs/bandwidth-limit", "1m"))];
    let shop = shop_with(json!({}), &routes).await?;
    let mut haptic = Haptic::serve(&shop, &haproxy).await?;
    let mut clients = Vec::new();
    for (name, _) in routes {
        let mut client = Connection::open(shop.http()).await?;
        // This request leaves no idle connection to a hop.
        client.request("GET / HTTP/1.1\r\nHost: shop.localhost\r\n\r\n").await?;
        clients.push((name, client));
    }
    kill_process(Pid::from_raw(haptic.pid()).context("invalid PID")?, Signal::TERM)?;
    eventually("HAProxy to stop listening", async || {
        Connection::open(shop.https()).await.err()
    })
    .await;
    for (name, mut client) in clients {
        let response = client.request(&request(name, 0)).await?;
        assert!(response.status == 200 && response.wants_close(), "{name}: {response:?}");
    }
    assert!(haptic.wait_for_exit().await.success());
    Ok(())
}

async fn leading_wildcard(haproxy: HaproxyBuild) -> Result<()> {
    let snippet = r#"if ($request_uri ~* "(.*)/actuator(.*)") { return 403; }"#;
    let shop = shop_with(
        json!({}),
        &[("a", ("nginx.ingress.kubernetes.io/configuration-snippet", snippet))],
    )
    .await?;
    shop.add_libraries(&["ingress-nginx"])?;
    shop.add_plugin("nginx")?;
    let haptic = Haptic::start(&shop, &haproxy, haptic_e2e::RunOptions::default())?;
    haptic.wait_until_deployed(None).await;
    for length in [600, 30_000] {
        for (end, status) in [("", 200), ("/Actuator", 403)] {
            let path = format!("/callback?code={}{end}", "r".repeat(length));
            assert_eq!(
                get(shop.http(), "a.test", &path).await?.status,
                status,
                "{length} bytes"
            );
        }
    }
    Ok(())
}

async fn hop_timeout(haproxy: HaproxyBuild) -> Result<()> {
    let shop = shop_with(json!({ "extraContext": { "server_timeout": "1s" } }), &[]).await?;
    let silent = std::net::TcpListener::bind((shop.address(40), 9100))?;
    let options = [("haptic.rs/bandwidth-limit", "1m"), ("haptic.rs/timeout-server", "3s")];
    let route = ingress("hop", "hop.test", "/", &options, "silent");
    shop.apply(
        "silent",
        &[haptic_e2e::service("silent", silent.local_addr()?, None), route],
    )?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    let started = std::time::Instant::now();
    assert_eq!(get(shop.http(), "hop.test", "/").await?.status, 504);
    assert!(
        started.elapsed().as_millis() > 2500,
        "the hop has applied the default timeout"
    );
    Ok(())
}

async fn slow_mirror(haproxy: HaproxyBuild) -> Result<()> {
    let shop = shop_with(
        json!({}),
        &[("mirror", ("haptic.rs/mirror-url", "http://silent.shop.svc$request_uri"))],
    )
    .await?;
    let silent = tokio::net::TcpListener::bind((shop.address(40), 9100)).await?;
    shop.apply("silent", &[haptic_e2e::service("silent", silent.local_addr()?, None)])?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    get(shop.http(), "mirror.test", "/").await?;
    // A copy times out after 10 s.
    let next_copy = || tokio::time::timeout(std::time::Duration::from_secs(13), silent.accept());
    let _first = next_copy().await??;
    assert!(next_copy().await.is_err(), "the copy was sent again");
    Ok(())
}

async fn long_url(haproxy: HaproxyBuild) -> Result<()> {
    let shop = shop_with(json!({}), &[("auth", AUTH)]).await?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    for (query, cookie, status) in [
        (13_000, 1, 200),
        (10_500, 8000, 200),
        (17_500, 1, 200),
        (30_000, 1, 414),
    ] {
        let query = "q".repeat(query);
        let cookie = "c".repeat(cookie);
        let request = format!("GET /?{query} HTTP/1.1\r\nHost: auth.test\r\nCookie: a={cookie}\r\n\r\n");
        let response = Connection::open(shop.http()).await?.request(&request).await?;
        assert_eq!(response.status, status, "a query of {} bytes", query.len());
    }
    Ok(())
}

async fn logged_reasons(haproxy: HaproxyBuild) -> Result<()> {
    let copies = ("haptic.rs/request-headers", "X-Original-URI: $request_uri");
    let shop = shop_with(
        json!({}),
        &[
            ("copy", copies),
            ("auth", ("haptic.rs/auth-url", "http://dead.shop.svc/")),
        ],
    )
    .await?;
    let dead = std::net::SocketAddr::new(shop.address(40).parse()?, 9100);
    shop.apply("dead", &[haptic_e2e::service("dead", dead, None)])?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;

    assert_eq!(
        get(shop.http(), "copy.test", &format!("/{}", "a".repeat(28_000)))
            .await?
            .status,
        500
    );
    haptic.wait_for_message(0, &["request engine", "fit into"]).await;

    assert_eq!(get(shop.http(), "auth.test", "/").await?.status, 500);
    haptic
        .wait_for_message(0, &["request engine", "authentication service", "shop/auth"])
        .await;
    Ok(())
}

async fn cancelled_request(haproxy: HaproxyBuild) -> Result<()> {
    let spec = json!({ "extraContext": { "access_log": { "enabled": true } } });
    let shop = shop_with(spec, &[("auth", ("haptic.rs/auth-url", "http://silent.shop.svc/"))]).await?;
    let silent = tokio::net::TcpListener::bind((shop.address(40), 9100)).await?;
    shop.apply("silent", &[haptic_e2e::service("silent", silent.local_addr()?, None)])?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let mut client = http2_request(
        &shop,
        &json!({ ":authority": "auth.test", ":path": "/cancelled" }),
        &["cancel"],
    );
    let mut client = client.stdin(Stdio::piped()).spawn()?;
    let _subrequest = silent.accept().await?;
    // This closes its standard input first.
    assert!(client.wait().await?.success());
    let line = haptic.wait_for_message(0, &[r#""path":"/cancelled""#]).await;
    assert!(
        line.contains(r#""status":400"#) && line.contains(r#""termination_state":"C"#),
        "{line}"
    );
    Ok(())
}

on_haproxy!(long_url:
    #[ignore = "make test-proxy"] a_long_url_passes_auth_url_on_3_2 = "3.2",
    #[ignore = "make test-proxy"] a_long_url_passes_auth_url_on_3_4 = "3.4",
);

on_haproxy!(logged_reasons:
    #[ignore = "make test-proxy"] a_500_logs_its_reason_on_3_2 = "3.2",
    #[ignore = "make test-proxy"] a_500_logs_its_reason_on_3_4 = "3.4",
);

on_haproxy!(cancelled_request:
    #[ignore = "make test-proxy"] a_cancelled_request_is_logged_as_an_abort_on_3_2 = "3.2",
    #[ignore = "make test-proxy"] a_cancelled_request_is_logged_as_an_abort_on_3_4 = "3.4",
);

on_haproxy!(many_headers:
    #[ignore = "make test-proxy"] many_headers_crash_no_worker_on_3_2 = "3.2",
    #[ignore = "make test-proxy"] many_headers_crash_no_worker_on_3_4 = "3.4",
);

on_haproxy!(own_rules:
    #[ignore = "make test-proxy"] own_rules_skip_no_decision_on_3_2 = "3.2",
    #[ignore = "make test-proxy"] own_rules_skip_no_decision_on_3_4 = "3.4",
);

on_haproxy!(graceful_stop:
    #[ignore = "make test-proxy"] hops_work_during_a_graceful_stop_on_3_2 = "3.2",
    #[ignore = "make test-proxy"] hops_work_during_a_graceful_stop_on_3_4 = "3.4",
);

on_haproxy!(leading_wildcard:
    #[ignore = "make test-proxy"] ordinary_patterns_search_long_texts_on_3_2 = "3.2",
    #[ignore = "make test-proxy"] ordinary_patterns_search_long_texts_on_3_4 = "3.4",
);

on_haproxy!(hop_timeout:
    #[ignore = "make test-proxy"] a_hop_keeps_the_timeout_of_the_backend_on_3_2 = "3.2",
    #[ignore = "make test-proxy"] a_hop_keeps_the_timeout_of_the_backend_on_3_4 = "3.4",
);

on_haproxy!(slow_mirror:
    #[ignore = "make test-proxy"] a_slow_mirror_gets_one_copy_on_3_2 = "3.2",
    #[ignore = "make test-proxy"] a_slow_mirror_gets_one_copy_on_3_4 = "3.4",
);
