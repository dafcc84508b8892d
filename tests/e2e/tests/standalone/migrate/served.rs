//! Runs haptic with the values that `haptic migrate` writes.

use std::{
    fs,
    net::SocketAddr,
    path::Path,
    process::{Command, Stdio},
    time::UNIX_EPOCH,
};

use anyhow::{Context as _, Result, ensure};
use haptic_e2e::{CONFIG, Curl, Echo, Haptic, RunOptions, Shop, builds, eventually, get, service};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpListener,
};
use tokio_util::task::AbortOnDropHandle;

use super::{config_map, items, on_own_host, report, workload};

const PAGE_BYTES: usize = 45_000;

fn port(shop: &Shop, port: u16) -> SocketAddr {
    SocketAddr::new(shop.http().ip(), port)
}

fn nginx(data: Value, flags: &[&str]) -> Vec<Value> {
    let controller = workload("edge", &[&["--configmap=edge/settings"], flags].concat());
    vec![controller, config_map("edge", "settings", data)]
}

/// Migrates the objects, and serves the Ingresses among them beside the shop. It maps the values as the chart does.
async fn serve(shop: &Shop, objects: &[Value], arguments: &[&str]) -> Result<Haptic> {
    let values = report(objects, arguments, 0)?["values"].take();
    let libraries: Vec<_> = items(&values["libraries"]).filter_map(Value::as_str).collect();
    shop.add_libraries(&[&libraries[..], &["tcp"]].concat())?;
    shop.add_plugin("nginx")?;

    let mut config: Value = serde_norway::from_str(&shop.read(CONFIG)?)?;
    let spec = &mut config["spec"];
    for (field, entries) in values["config"].as_object().into_iter().flatten() {
        for (name, value) in entries.as_object().into_iter().flatten() {
            spec[field][name] = value.clone();
        }
    }
    for (name, entry) in values["haproxy"]["tcpServices"].as_object().into_iter().flatten() {
        let backend = &entry["backend"];
        spec["extraContext"]["tcp_services"][name] = json!({
            "port": entry["port"], "namespace": backend["namespace"], "service": backend["name"], "service_port": backend["port"],
        });
    }
    let mut options = RunOptions::default();
    let tracing = &values["haproxy"]["tracing"];
    if let Some(endpoint) = tracing["otlpEndpoint"].as_str() {
        options
            .environment
            .push(("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint.to_owned()));
        spec["extraContext"]["request_tracing"] = json!({ "enabled": true, "sample_percent": tracing["samplePercent"], "trusted_sources": tracing["trustedSources"] });
    }
    shop.write(CONFIG, &serde_norway::to_string(&config)?)?;

    let mut ingresses: Vec<_> = objects
        .iter()
        .filter(|object| object["kind"] == "Ingress")
        .cloned()
        .collect();
    for ingress in &mut ingresses {
        ingress["spec"]["ingressClassName"] = "haptic".into();
    }
    shop.apply("migrated", &ingresses)?;

    let haptic = Haptic::start(shop, &builds(&["3.4"])[0], options)?;
    haptic.wait_until_deployed(None).await;
    Ok(haptic)
}

fn with_service(mut ingress: Value, name: &str) -> Value {
    ingress["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"]["name"] = name.into();
    ingress
}

/// Starts a server that responds to every request with 404 and this body, as a plain default backend does.
async fn not_found(address: SocketAddr, body: String) -> Result<AbortOnDropHandle<()>> {
    let listener = TcpListener::bind(address).await?;
    let length = body.len();
    let response = format!(
        "HTTP/1.1 404 Not Found\r\nConnection: close\r\nCache-Control: private\r\nContent-Length: {length}\r\n\r\n{body}"
    );
    Ok(AbortOnDropHandle::new(tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let mut lines = BufReader::new(stream).lines();
            while lines
                .next_line()
                .await
                .is_ok_and(|line| line.is_some_and(|line| !line.is_empty()))
            {}
            lines.into_inner().write_all(response.as_bytes()).await.ok();
        }
    })))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test"]
async fn the_default_backend_gets_unknown_hosts_and_error_pages_but_no_outage() -> Result<()> {
    let shop = Shop::open().await?;
    let page = "p".repeat(PAGE_BYTES);
    let _pages = not_found(port(&shop, 9101), page.clone()).await?;
    let _gone = not_found(port(&shop, 9102), "gone".to_owned()).await?;
    let down = super::service("shop", "down").to_string();
    shop.apply(
        "services",
        &[
            service("pages", port(&shop, 9101), None),
            service("gone", port(&shop, 9102), None),
            down,
        ],
    )?;

    let mut objects = nginx(
        json!({}),
        &[
            "--default-backend-service=shop/pages",
            "--tcp-services-configmap=edge/tcp",
        ],
    );
    objects.extend([
        config_map("edge", "tcp", json!({ "9103": "shop/gone:80" })),
        with_service(on_own_host("down", &[]), "down"),
        with_service(on_own_host("own", &[("configuration-snippet", "expires 1h;")]), "gone"),
        with_service(on_own_host("replaced", &[("custom-http-errors", "404")]), "gone"),
        super::ingress("part", "part.example", "/part", &[]),
    ]);
    let _haptic = serve(&shop, &objects, &[]).await?;

    assert_eq!(get(shop.http(), "down.example", "/").await?.status, 503);
    for host in ["unknown.example", "part.example", "replaced.example"] {
        let response = get(shop.http(), host, "/").await?;
        assert_eq!((response.status, response.body.len()), (404, PAGE_BYTES), "{host}");
    }
    let own = get(shop.http(), "own.example", "/").await?;
    assert_eq!((&*own.body, own.header("cache-control")), ("gone", Some("private")));
    assert_eq!(get(port(&shop, 9103), "tcp.example", "/").await?.body, "gone");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn headers_blocked_clients_and_the_namespace_behave_as_before() -> Result<()> {
    let shop = Shop::open().await?;
    let agents: Vec<_> = (0..200).map(|number| format!("~*crawler{number}/")).collect();
    let data = json!({
        "block-user-agents": format!("Exact Bot, ~^Case, {}", agents.join(",")), "block-referers": "\"\"",
        "proxy-set-headers": "edge/headers", "proxy-add-original-uri-header": "true",
    });
    let mut objects = nginx(data, &["--watch-namespace=shop"]);
    let snippet = "proxy_set_header X-Request-Start \"t=${msec}\";\nexpires 1h;\nadd_header Cache-Control public;";
    let mut foreign = on_own_host("foreign", &[("ssl-ciphers", "ALL")]);
    foreign["metadata"]["namespace"] = "other".into();
    objects.extend([
        config_map("edge", "headers", json!({ "X-Queue": "$msec" })),
        on_own_host("app", &[("configuration-snippet", snippet)]),
        foreign,
    ]);
    let _haptic = serve(&shop, &objects, &[]).await?;
    let request = |host| shop.curl(host, "/a?b").header("Referer: https://a.example/");

    let id = "Root=1-67891233-abcdef;Sampled=1";
    let received = request("app.example")
        .header(&format!("X-Request-ID: {id}"))
        .reflect()
        .await?;
    assert_eq!(received.header("x-request-id"), Some(id));
    assert_eq!(received.header("x-original-uri"), Some("/a?b"));
    for name in ["x-request-start", "x-queue"] {
        let seconds: f64 = received.header(name).context(name)?.trim_start_matches("t=").parse()?;
        assert!(
            (UNIX_EPOCH.elapsed()?.as_secs_f64() - seconds).abs() < 600.0,
            "{name}: {seconds}"
        );
    }

    let response = request("app.example").send().await?;
    let text = format!("{response:?}");
    assert!(text.contains("max-age=3600") && text.contains("public"), "{text}");
    assert!(
        response
            .header("expires")
            .is_some_and(|date| date.ends_with(" GMT") && !date.contains("1970"))
    );

    for (agent, status) in [
        ("exact bot", 403),
        ("Exact Bot 2", 200),
        ("Case", 403),
        ("case", 200),
        ("a CRAWLER199/1", 403),
    ] {
        let response = request("app.example")
            .header(&format!("User-Agent: {agent}"))
            .send()
            .await?;
        assert_eq!(response.status, status, "{agent}");
    }
    assert_eq!(
        get(shop.http(), "app.example", "/").await?.status,
        403,
        "without a Referer"
    );
    for (header, status) in [("User-Agent:", 200), ("User-Agent;", 200), ("Referer;", 403)] {
        let mut request = shop.curl("app.example", "/").header(header);
        if !header.starts_with("Referer") {
            request = request.header("Referer: https://a.example/");
        }
        assert_eq!(request.send().await?.status, status, "{header}");
    }
    assert_eq!(request("foreign.example").send().await?.status, 404);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn the_log_and_the_spans_reach_the_same_readers() -> Result<()> {
    let shop = Shop::open().await?;
    let collector = Echo::start("collector", port(&shop, 4318)).await?;
    let format = r#"{"request": "$request", "status": $status, "agent": "$http_user_agent", "time": $request_time,
        "ingress": "$namespace/${ingress_name}", "pod": "$sent_http_x_served_by", "user": "$remote_user", "at": "100% $time_local",
        "upstream": "$upstream_status"}"#;
    let data = json!({ "log-format-upstream": format, "enable-opentelemetry": "true", "otlp-collector-host": shop.address(1) });
    let haptic = serve(&shop, &[nginx(data, &[]), vec![on_own_host("app", &[])]].concat(), &[]).await?;

    let response = shop
        .curl("app.example", "/logged?a=b")
        .header("User-Agent: a \"b\"")
        .send()
        .await?;
    let mut line: Value = serde_json::from_str(&haptic.wait_for_message(0, &["/logged"]).await)?;
    assert!(line["time"].take().is_f64(), "{line}");
    assert!(
        line["at"]
            .take()
            .as_str()
            .is_some_and(|at| at.starts_with("100% ") && at.contains("/20"))
    );
    let expected = json!({
        "request": "GET /logged?a=b HTTP/1.1", "status": 200, "agent": "a \"b\"", "time": null, "ingress": "shop/app",
        "pod": response.served_by(), "user": "-", "at": null, "upstream": "200",
    });
    assert_eq!(line, expected);
    eventually("an export of spans", async || (collector.served() > 0).then_some(())).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn the_keys_of_modsecurity_can_stay_beside_a_firewall() -> Result<()> {
    let blocking = [
        ("enable-modsecurity", "true"),
        ("modsecurity-snippet", "SecRuleEngine On"),
        ("haptic.rs/firewall", "shop"),
    ];
    let detecting = [
        ("enable-modsecurity", "true"),
        ("modsecurity-snippet", "SecRuleEngine DetectionOnly"),
    ];
    let global = json!({ "enable-modsecurity": "true", "modsecurity-snippet": "SecRuleEngine On" });

    // Nothing listens at the agent's address, so a route with the firewall gives 503, and a closed one 403.
    for (data, expected) in [(json!({}), [503, 200, 200]), (global, [503; 3])] {
        let shop = Shop::open().await?;
        let ingresses = vec![
            on_own_host("both", &blocking),
            on_own_host("detecting", &detecting),
            on_own_host("plain", &[]),
        ];
        let agent = port(&shop, 9100).to_string();
        let _haptic = serve(
            &shop,
            &[nginx(data, &[]), ingresses].concat(),
            &["--firewall-agent", &agent],
        )
        .await?;

        for (host, status) in ["both.example", "detecting.example", "plain.example"]
            .into_iter()
            .zip(expected)
        {
            assert_eq!(get(shop.http(), host, "/").await?.status, status, "{host}");
        }
    }
    Ok(())
}

fn openssl(directory: &Path, arguments: &str) -> Command {
    let mut command = Command::new("openssl");
    command.current_dir(directory).args(arguments.split(' '));
    command.stdout(Stdio::null()).stderr(Stdio::null());
    command
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn ocsp_responses_are_stapled() -> Result<()> {
    let shop = Shop::open().await?;
    let directory = tempfile::tempdir()?;
    let path = directory.path();
    // The responder of openssl listens on all addresses, so it needs a port of its own.
    let responder_port = std::net::TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
    let issue = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
    for arguments in [
        format!("{issue} -subj /CN=ca -keyout ca.key -out ca.crt"),
        format!(
            "{issue} -subj /CN=app.example -keyout tls.key -out tls.crt -CA ca.crt -CAkey ca.key -set_serial 16 \
             -addext subjectAltName=DNS:app.example -addext authorityInfoAccess=OCSP;URI:http://127.0.0.1:{responder_port}"
        ),
    ] {
        ensure!(openssl(path, &arguments).status()?.success(), "openssl {arguments}");
    }
    fs::write(path.join("index"), "V\t491231000000Z\t\t10\tunknown\t/CN=app.example\n")?;
    let arguments =
        format!("ocsp -port {responder_port} -index index -CA ca.crt -rsigner ca.crt -rkey ca.key -ndays 1");
    let _responder = tokio::process::Command::from(openssl(path, &arguments))
        .kill_on_drop(true)
        .spawn()?;

    let read = |name| fs::read_to_string(path.join(name));
    let pair = json!({ "tls.crt": read("tls.crt")? + &read("ca.crt")?, "tls.key": read("tls.key")? });
    shop.apply(
        "stapled",
        &[super::object("Secret", "shop", "stapled", "stringData", pair)],
    )?;
    let mut ingress = on_own_host("app", &[]);
    ingress["spec"]["tls"] = json!([{ "hosts": ["app.example"], "secretName": "stapled" }]);
    let _haptic = serve(
        &shop,
        &[nginx(json!({ "enable-ocsp": "true" }), &[]), vec![ingress]].concat(),
        &[],
    )
    .await?;

    let ca = path.join("ca.crt").display().to_string();
    let request =
        Curl::new(shop.https(), "https://app.example/").arguments(&["--no-insecure", "--cert-status", "--cacert", &ca]);
    request.until(200).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn the_snippets_and_the_log_format_of_an_haproxy_controller_are_copied() -> Result<()> {
    let shop = Shop::open().await?;
    let data = json!({
        "global-config-snippet": "set-var proc.site str(edge)", "log-format": "'migrated %ST %HPO'",
        "frontend-config-snippet": "# {{ text }}\r\nhttp-request deny if { path_beg /admin }",
        "backend-config-snippet": "http-response set-header X-Backend yes",
    });
    let mut objects = super::haproxy::haproxytech(data);
    objects.push(super::haproxy::ingress_with_class("haproxy", "app", &[]));
    let haptic = serve(&shop, &objects, &[]).await?;

    assert_eq!(get(shop.http(), "app.example", "/admin").await?.status, 403);
    assert_eq!(
        get(shop.http(), "app.example", "/logged").await?.header("x-backend"),
        Some("yes")
    );
    assert_eq!(haptic.wait_for_message(0, &["/logged"]).await, "migrated 200 /logged");
    assert!(haptic.worker("get var proc.site")?.contains("edge"));
    Ok(())
}
