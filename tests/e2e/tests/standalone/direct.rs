//! Direct hosts: their rules equal the request engine, and a guard ends them at once.

mod requests;
mod switching;

use std::{collections::BTreeSet, time::Duration};

use anyhow::Result;
use fastrand::Rng;
use haptic_e2e::{
    CONFIG, HaproxyBuild, Haptic, HttpResponse, RunOptions, Shop, eventually, ingress, is_long_run, on_haproxy, seed,
    service, within,
};
use serde_json::{Value, json};

use self::requests::{GATEWAY_PORT, GATEWAY_TLS_PORT, Request, Transport};

/// Only the engine sets this variable.
const MARKER: &str = "http-after-response set-header X-Engine yes if { var(txn.edits) -m found }\n";
/// curl fails if a response ends its HTTP/2 stream before it has sent the body.
const WAIT_FOR_BODY: &str = "http-request wait-for-body time 5s\n";
const NGINX: &str = "nginx.ingress.kubernetes.io/";

#[derive(Clone, Copy)]
struct Installation {
    has_nginx: bool,
    has_proxy: bool,
}

/// What a client, a backend and an operator see of one request, without IDs and times.
#[derive(Debug, PartialEq)]
struct Observed {
    /// Its body has the request that the backend has received.
    response: HttpResponse,
    log: Value,
}

/// Opens the shop without its own request rule, and with the Services `one` and `two`.
async fn open() -> Result<Shop> {
    let shop = Shop::open().await?;
    edit_spec(&shop, |spec| {
        spec["templateSnippets"] = json!({
            "frontend/00-body": { "template": WAIT_FOR_BODY },
            "frontend/01-marker": { "template": MARKER },
        });
    })?;

    let endpoint = |last| format!("{}:9003", shop.address(last)).parse();
    shop.apply(
        "services",
        &[service("one", endpoint(31)?, None), service("two", endpoint(32)?, None)],
    )?;
    Ok(shop)
}

async fn start(shop: &Shop, haproxy: &HaproxyBuild) -> Result<Haptic> {
    let haptic = Haptic::start(shop, haproxy, RunOptions::default())?;
    within(Duration::from_mins(1), "a deployment", async || haptic.deployed_plan()).await;
    Ok(haptic)
}

fn edit_spec(shop: &Shop, edit: impl FnOnce(&mut Value)) -> Result<()> {
    let mut config: Value = serde_norway::from_str(&shop.read(CONFIG)?)?;
    edit(&mut config["spec"]);
    shop.write(CONFIG, &serde_norway::to_string(&config)?)
}

fn gateway_object(kind: &str, name: &str, spec: &Value) -> String {
    let metadata = json!({ "name": name, "namespace": (kind != "GatewayClass").then_some("shop") });
    json!({ "apiVersion": "gateway.networking.k8s.io/v1", "kind": kind, "metadata": metadata, "spec": spec })
        .to_string()
}

fn gateways() -> Vec<String> {
    let gateway = |name, http: u16, https: u16| {
        let tls = json!({ "certificateRefs": [{ "name": "default-tls" }] });
        let listeners = json!([
            { "name": "http", "protocol": "HTTP", "port": http },
            { "name": "https", "protocol": "HTTPS", "port": https, "tls": tls },
            { "name": "other", "protocol": "HTTPS", "port": https, "tls": tls, "hostname": "other.test" },
        ]);
        gateway_object(
            "Gateway",
            name,
            &json!({ "gatewayClassName": "haptic", "listeners": listeners }),
        )
    };
    let route = |name: &str, parent: &str, matching: Value| {
        let rules = json!([
            { "backendRefs": [{ "name": "one", "port": 80 }] },
            { "matches": [matching], "backendRefs": [{ "name": "two", "port": 80 }] },
        ]);
        let spec = json!({ "parentRefs": [{ "name": parent }], "hostnames": [format!("{name}.test")], "rules": rules });
        gateway_object("HTTPRoute", name, &spec)
    };

    vec![
        gateway_object(
            "GatewayClass",
            "haptic",
            &json!({ "controllerName": "haptic.rs/gateway" }),
        ),
        gateway("edge", GATEWAY_PORT, GATEWAY_TLS_PORT),
        gateway("shared", 80, 443),
        route("gateway", "edge", json!({ "path": { "value": "/a" } })),
        route(
            "gateway-exact",
            "edge",
            json!({ "path": { "type": "Exact", "value": "/a/b" } }),
        ),
        route("gateway-method", "edge", json!({ "method": "POST" })),
        route("shared", "shared", json!({ "path": { "value": "/a" } })),
    ]
}

fn ingresses(has_nginx: bool) -> Vec<String> {
    let typed = |text: String, kind: &str| text.replace("\"Prefix\"", &format!("\"{kind}\""));
    let limit = if has_nginx {
        format!("{NGINX}proxy-body-size")
    } else {
        "haptic.rs/max-body-size".to_owned()
    };
    let plain = |name, path, service| ingress(name, "paths.test", path, &[], service);

    vec![
        plain("root", "/", "one"),
        plain("prefix", "/a", "two"),
        typed(plain("exact", "/a/b", "one"), "Exact"),
        ingress("partial", "partial.test", "/a", &[], "one"),
        ingress("fallback", "*.test", "/", &[], "two"),
        ingress("limit", "limit.test", "/", &[(&limit, "10")], "one"),
        ingress("higher-limit", "limit.test", "/a", &[(&limit, "100")], "two"),
        ingress(
            "timeout",
            "timeout.test",
            "/",
            &[("haptic.rs/timeout-server", "7s")],
            "one",
        ),
        ingress(
            "hsts",
            "hsts.test",
            "/",
            &[("haptic.rs/hsts", "max-age=7; preload")],
            "one",
        ),
        ingress(
            "redirect",
            "redirect.test",
            "/",
            &[("haptic.rs/https-redirect", "true")],
            "one",
        ),
        ingress("open", "guarded.test", "/", &[], "one"),
        ingress(
            "guarded",
            "guarded.test",
            "/a",
            &[("haptic.rs/allow-list", "192.0.2.0/24")],
            "two",
        ),
        ingress("plain-path", "pattern.test", "/", &[], "one"),
        typed(
            ingress(
                "pattern",
                "pattern.test",
                "/a/.+",
                &[("haptic.rs/path-type", "regex")],
                "two",
            ),
            "ImplementationSpecific",
        ),
    ]
}

/// Returns what was seen, and whether the request was direct. Returns `None` if HAProxy rejects it before any rule.
async fn observe(shop: &Shop, haptic: &Haptic, request: &Request, number: usize) -> Result<Option<(Observed, bool)>> {
    let agent = format!("case-{number:04}");
    let seen = haptic.lines().len();
    let mut response = match request.curl(shop).header(&format!("User-Agent: {agent}")).send().await {
        Ok(response) if response.status == 400 && response.header("x-engine").is_none() => return Ok(None),
        // HAProxy has reset the HTTP/2 stream.
        Err(error) if error.to_string().starts_with("curl: (92)") => return Ok(None),
        result => result?,
    };
    let line = eventually(&format!("the log line of {request:?}"), async || {
        haptic.lines_with(seen, &["termination_state", &agent]).pop()
    })
    .await;

    let mut log: Value = serde_json::from_str(&line)?;
    let id = log["request_id"].as_str().unwrap_or_default().to_owned();
    if id.len() == 36 {
        response.body = response.body.replace(&id, "ID");
        log["request_id"] = json!("ID");
    }
    // The sizes include the marker.
    for name in [
        "time",
        "duration_ms",
        "request_ms",
        "connect_ms",
        "response_ms",
        "bytes_sent",
        "bytes_received",
    ] {
        let is_missing = log[name] == -1;
        log[name] = json!(is_missing);
    }

    let is_direct = response.header("x-engine").is_none();
    response.headers.retain(|(name, _)| name != "x-engine");
    // Only the order of one name's values has a meaning.
    let mut lines: Vec<_> = response.body.lines().collect();
    lines.sort_by_key(|line| line.split(':').next());
    response.body = lines.join("\n");
    Ok(Some((Observed { response, log }, is_direct)))
}

async fn assert_equal_to_the_engine(haproxy: &HaproxyBuild, installation: Installation) -> Result<()> {
    let shop = open().await?;
    shop.add_libraries(&["gateway"])?;
    if installation.has_nginx {
        shop.add_libraries(&["ingress-nginx"])?;
    }
    let proxies = Vec::from_iter(installation.has_proxy.then(|| shop.address(requests::PROXY)));
    // The backend reads no bodies, so it cannot share a connection.
    let settings = json!({ "shared_gateways": ["shop/shared"], "trusted_proxies": proxies, "backend_idle_seconds": 0 });
    shop.configure(&settings)?;
    shop.apply("routes", &[ingresses(installation.has_nginx), gateways()].concat())?;
    let haptic = start(&shop, haproxy).await?;

    let ordinary = Request::ordinary(installation.has_proxy);
    let mut random = Rng::with_seed(seed()?);
    let count = if is_long_run() { 2_000 } else { 250 };
    let unusual = (0..count).map(|_| Request::generate(&mut random, &ordinary));
    let requests: Vec<_> = ordinary.iter().cloned().chain(unusual).collect();

    let mut first_results = Vec::new();
    let mut engine_hosts = BTreeSet::new();
    for (number, request) in requests.iter().enumerate() {
        let (observed, is_direct) = observe(&shop, &haptic, request, number).await?.unzip();
        if number < ordinary.len() && is_direct != Some(true) {
            engine_hosts.insert((request.host.as_str(), request.is_https()));
        }
        first_results.push(observed);
    }
    let with_obstacles = ["gateway-method.test", "guarded.test", "pattern.test"];
    let expected = with_obstacles
        .into_iter()
        .flat_map(|host| [(host, false), (host, true)]);
    assert_eq!(engine_hosts, expected.chain([("redirect.test", false)]).collect());

    // With a last request rule and a log target, the engine decides, no request leaves early, and HAProxy formats the line.
    let plan = haptic.deployed_plan();
    let rules = format!(
        "http-request set-var(txn.last) int(1)\nlog {}:5514 local0 info\n",
        shop.http().ip()
    );
    edit_spec(&shop, |spec| {
        spec["templateSnippets"]["frontend/60-last"] = json!({ "template": rules });
    })?;
    haptic.wait_until_deployed(plan.as_deref()).await;
    eventually("the old worker to stop listening", async || {
        let response = Request::new("paths.test", Transport::Http1)
            .curl(&shop)
            .send()
            .await
            .ok()?;
        response.header("x-engine").map(drop)
    })
    .await;

    for (number, (request, first)) in requests.iter().zip(first_results).enumerate() {
        let (observed, _) = observe(&shop, &haptic, request, number).await?.unzip();
        assert_eq!(first, observed, "{request:?}");
    }
    Ok(())
}

async fn equals_the_engine(haproxy: HaproxyBuild) -> Result<()> {
    for (has_nginx, has_proxy) in [(false, false), (true, false), (false, true), (true, true)] {
        assert_equal_to_the_engine(&haproxy, Installation { has_nginx, has_proxy }).await?;
    }
    Ok(())
}

on_haproxy!(equals_the_engine:
    #[ignore = "make test-proxy, long"]
    a_direct_request_equals_one_through_the_engine_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    a_direct_request_equals_one_through_the_engine_on_3_4 = "3.4",
);
