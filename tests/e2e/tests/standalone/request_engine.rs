//! Tests the request engine against the previous release, and at the limits of its input.

mod generate;
mod own_rules;
mod safety;

use std::{collections::BTreeSet, fs, time::Duration};

use anyhow::Result;
use fastrand::Rng;
use haptic_e2e::{
    CONFIG, Connection, HaproxyBuild, Haptic, HttpResponse, RunOptions, Shop, ingress, on_haproxy, service, within,
};
use serde_json::{Value, json};

const GATEWAY_PORT: u16 = 8090;
const NGINX: &str = "nginx.ingress.kubernetes.io/";

/// Lists the Lua actions of a request in the response header `X-Lua`.
const COUNTER: &str = r#"  files:
    count.lua:
      template: |
        local register = core.register_action
        function core.register_action(name, phases, action, arguments)
          register(name, phases, function(txn, ...)
            txn:set_var("txn.lua", (txn:get_var("txn.lua") or "") .. name .. ",")
            return action(txn, ...)
          end, arguments or 0)
        end
"#;
const COUNTER_RULES: &str = "  templateSnippets:
    global/01-count:
      template: lua-load-per-thread general/count.lua
    frontend/01-count:
      template: http-after-response set-header X-Lua %[var(txn.lua,none)]
";
/// A rule of the user's in the hook `filters`, which must not slow down the routes.
const OWN_FILTER: &str = "  templateSnippets:
    filters/90-own:
      template: http-after-response set-header X-Own 1 if { status 410 }
";

#[derive(Clone, Debug)]
struct Request {
    host: String,
    method: &'static str,
    target: String,
    /// The address that a trusted proxy names, either in a PROXY header or in `X-Forwarded-For`.
    client: String,
    is_forwarded: bool,
    headers: Vec<String>,
}

impl Request {
    fn new(host: &str, target: &str) -> Self {
        let host = format!("{host}.test");
        let target = target.to_owned();
        let client = "10.1.2.3".to_owned();
        Self {
            host,
            method: "GET",
            target,
            client,
            is_forwarded: false,
            headers: Vec::new(),
        }
    }

    /// Returns the Lua actions that have run, and the response without them.
    async fn send(&self, shop: &Shop) -> Result<(String, HttpResponse)> {
        let Self {
            host,
            method,
            target,
            client,
            is_forwarded,
            headers,
        } = self;
        let mut address = shop.http();
        if host.starts_with("gateway") {
            address.set_port(GATEWAY_PORT);
        }
        let peer = if *is_forwarded { "203.0.113.1" } else { client };
        let (family, own) = if peer.contains(':') {
            ("TCP6", "::1")
        } else {
            ("TCP4", "127.0.0.1")
        };
        let headers: String = headers.iter().flat_map(|line| [line, "\r\n"]).collect();
        let text = format!(
            "PROXY {family} {peer} {own} 1024 80\r\n{method} {target} HTTP/1.1\r\nHost: {host}\r\n\
             X-Forwarded-For: {client}\r\nX-Request-ID: 1\r\nX-Reflect: 1\r\nConnection: close\r\n{headers}\r\n"
        );
        let mut response = Connection::open(address).await?.request(&text).await?;
        let actions = response.header("x-lua").unwrap_or("unknown").to_owned();
        response.headers.retain(|(name, _)| name != "x-lua");
        // Only the order of one name's values has a meaning, also in the request that the backend reflects.
        response.headers.sort_by(|one, other| one.0.cmp(&other.0));
        let mut lines: Vec<_> = response.body.lines().collect();
        lines.sort_by_key(|line| line.split(':').next());
        response.body = lines.join("\n");
        Ok((actions, response))
    }
}

fn route(name: &str, path: &str, prefix: &str, annotations: &[(&str, &str)]) -> Result<Value> {
    let mut object: Value = serde_json::from_str(&ingress(name, &format!("{name}.test"), path, &[], "one"))?;
    for (key, value) in annotations {
        object["metadata"]["annotations"][format!("{prefix}{key}")] = json!(value);
    }
    if path.contains('(') {
        object["spec"]["rules"][0]["http"]["paths"][0]["pathType"] = json!("ImplementationSpecific");
    }
    Ok(object)
}

/// Returns a canary with the Service `two` for the host `main`.
fn canary(main: &str, weight: &str) -> Result<Value> {
    let mut object = route(main, "/", NGINX, &[("canary", "true"), ("canary-weight", weight)])?;
    object["metadata"]["name"] = json!(format!("{main}-canary"));
    object["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"]["name"] = json!("two");
    Ok(object)
}

fn http_route(name: &str, path: &str, filters: &Value, backends: &[(&str, u32)]) -> Value {
    let backends: Vec<_> = backends
        .iter()
        .map(|(name, weight)| json!({ "name": name, "port": 80, "weight": weight }))
        .collect();
    let rule = json!({ "matches": [{ "path": { "value": path } }], "filters": filters, "backendRefs": backends });
    json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": { "name": name, "namespace": "shop" },
        "spec": { "parentRefs": [{ "name": "edge" }], "hostnames": [format!("{name}.test")], "rules": [rule] },
    })
}

fn policy(route: &str, mut spec: Value) -> Value {
    spec["targetRefs"] = json!([{ "group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": route }]);
    let metadata = json!({ "name": route, "namespace": "shop" });
    json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": metadata, "spec": spec })
}

fn replace_prefix(prefix: &str) -> Value {
    json!([{ "type": "URLRewrite", "urlRewrite": { "path": { "type": "ReplacePrefixMatch", "replacePrefixMatch": prefix } } }])
}

/// Returns a route of each common kind, which takes the path `/app/x` of its host.
fn common_routes() -> Result<Vec<Value>> {
    let own = "haptic.rs/";
    let list = "10.0.0.0/8,2001:db8::/32";
    let none = json!([]);
    let cors = json!([{ "type": "CORS", "cors": { "allowOrigins": ["https://a.test"], "exposeHeaders": ["a", "b"] } }]);
    Ok(vec![
        route("allow", "/", own, &[("allow-list", list), ("rewrite-target", "/new")])?,
        route("deny", "/", NGINX, &[("denylist-source-range", list)])?,
        route(
            "rewrite",
            "/app(/|$)(.*)",
            NGINX,
            &[("rewrite-target", "/$2"), ("use-regex", "true")],
        )?,
        route("prefix", "/app", own, &[("replace-prefix", "/v1")])?,
        route(
            "haproxytech",
            "/app",
            "haproxy.org/",
            &[("path-rewrite", r"/app/(.*) /\1"), ("allow-list", list)],
        )?,
        route(
            "haproxy-ingress",
            "/app",
            "haproxy-ingress.github.io/",
            &[("rewrite-target", "/")],
        )?,
        route(
            "redirect",
            "/",
            NGINX,
            &[("permanent-redirect", "https://other.test$request_uri")],
        )?,
        route(
            "https",
            "/",
            NGINX,
            &[("force-ssl-redirect", "true"), ("whitelist-source-range", list)],
        )?,
        route("root", "/", own, &[("app-root", "/app")])?,
        route("cors", "/", NGINX, &[("enable-cors", "true")])?,
        route("weights", "/", NGINX, &[])?,
        canary("weights", "50")?,
        http_route("gateway-weights", "/", &none, &[("one", 1), ("two", 1)]),
        http_route("gateway-uneven", "/", &none, &[("one", 1), ("two", 999_999)]),
        http_route("gateway-cors", "/", &cors, &[("one", 1)]),
        http_route("gateway-allow", "/app", &replace_prefix("/"), &[("one", 1)]),
        policy("gateway-allow", json!({ "allowList": ["10.0.0.0/8"] })),
    ])
}

/// An action costs several times as much as a converter. Before HAProxy 3.4, only an action can edit headers.
async fn assert_common_routes_need_few_actions(shop: &Shop, haproxy: &str) -> Result<()> {
    for (host, status, text) in [
        ("allow", 200, "GET /new?a "),
        ("deny", 403, "forbidden"),
        ("rewrite", 200, "GET /x?a "),
        ("prefix", 200, "GET /v1/x?a "),
        ("haproxytech", 200, "GET /x?a "),
        ("haproxy-ingress", 200, "GET /x?a "),
        ("redirect", 301, "https://other.test/app/x?a"),
        ("https", 308, "https://https.test/app/x?a"),
        ("root", 200, "GET /app/x?a "),
        ("cors", 200, "access-control-allow-origin"),
        ("gateway-cors", 200, "https://a.test"),
        ("gateway-allow", 200, "GET /x?a "),
    ] {
        let request = Request {
            headers: vec!["Origin: https://a.test".to_owned()],
            ..Request::new(host, "/app/x?a")
        };
        let (actions, response) = request.send(shop).await?;
        let expected = match (status, haproxy) {
            (403, _) => "decide,set_reply_status,",
            (301 | 308, "3.4") => "set_reply_status,",
            (301 | 308, _) => "decide,set_reply_status,",
            _ if host.ends_with("cors") && haproxy != "3.4" => "decide,",
            _ => "none",
        };
        assert_eq!((&*actions, response.status), (expected, status), "{host}");
        assert!(format!("{response:?}").contains(text), "{host}: {response:?}");
    }
    for (host, expected) in [("weights", 2), ("gateway-weights", 2), ("gateway-uneven", 0)] {
        let mut served = Vec::new();
        for _ in 0..40 {
            let (actions, response) = Request::new(host, "/").send(shop).await?;
            assert!(
                response.status == 200 && (actions == "none" || host == "weights" || haproxy != "3.4"),
                "{host} ran {actions}"
            );
            served.extend(response.header("x-served-by").map(str::to_owned));
        }
        if expected == 0 {
            assert!(served.iter().filter(|name| *name == "new-2").count() > 35, "{served:?}");
        } else {
            assert_eq!(served.iter().collect::<BTreeSet<_>>().len(), expected, "{host}");
        }
    }
    Ok(())
}

async fn open(objects: &[Value]) -> Result<Shop> {
    let shop = Shop::open().await?;
    shop.edit(CONFIG, "  files:\n", COUNTER)?;
    shop.edit(CONFIG, "  templateSnippets:\n", COUNTER_RULES)?;
    shop.edit(CONFIG, "  templateSnippets:\n", OWN_FILTER)?;
    shop.add_libraries(&["ingress-nginx", "haproxytech", "haproxy-ingress", "gateway"])?;
    shop.configure(&json!({ "proxy_protocol_sources": ["127.0.0.0/8"], "trusted_proxies": ["203.0.113.1"], "nginx_defaults": { "forwarded_host": true } }))?;
    shop.add_plugin("nginx")?;
    shop.add_gateway(GATEWAY_PORT)?;
    let service = |name, last| anyhow::Ok(service(name, format!("{}:9003", shop.address(last)).parse()?, None));
    let secret = |name: &str, data: Value| {
        let metadata = json!({ "name": name, "namespace": "shop" });
        json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data }).to_string()
    };
    let secrets = [
        secret("users", json!({ "auth": "ann:{PLAIN}secret" })),
        secret("keys", json!({ "bob": "a-key" })),
    ];
    shop.apply(
        "services",
        &[[service("one", 31)?, service("two", 32)?], secrets].concat(),
    )?;
    shop.apply("routes", objects)?;
    Ok(shop)
}

async fn deploy(shop: &Shop, haproxy: &HaproxyBuild, options: RunOptions) -> Result<Haptic> {
    let haptic = Haptic::start(shop, haproxy, options)?;
    within(Duration::from_mins(1), "a deployment", async || haptic.deployed_plan()).await;
    Ok(haptic)
}

async fn few_actions(haproxy: HaproxyBuild) -> Result<()> {
    let shop = open(&common_routes()?).await?;
    let _haptic = deploy(&shop, &haproxy, RunOptions::default()).await?;
    assert_common_routes_need_few_actions(&shop, haproxy.version).await
}

on_haproxy!(few_actions:
    #[ignore = "make test-proxy, long"]
    common_routes_need_few_actions_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    common_routes_need_few_actions_on_3_4 = "3.4",
);

/// Runs haptic on a new state directory, and returns its response to each request.
async fn collect_responses(
    shop: &Shop,
    haproxy: &HaproxyBuild,
    options: RunOptions,
    requests: &[Request],
) -> Result<Vec<HttpResponse>> {
    let mut haptic = deploy(shop, haproxy, options).await?;
    let mut responses = Vec::new();
    for request in requests {
        responses.push(request.send(shop).await?.1);
    }

    haptic.stop().await;
    drop(haptic);
    fs::remove_dir_all(shop.state())?;
    Ok(responses)
}

async fn equals_the_previous_release(haproxy: HaproxyBuild) -> Result<()> {
    let seed = haptic_e2e::seed()?;
    let (objects, requests) = generate::cases(&mut Rng::with_seed(seed))?;
    let shop = open(&[common_routes()?, objects].concat()).await?;
    shop.use_bundled_libraries()?;

    let current = collect_responses(&shop, &haproxy, RunOptions::default(), &requests).await?;
    let statuses: BTreeSet<_> = current.iter().map(|response| response.status).collect();
    assert!(
        statuses.is_superset(&[200, 204, 301, 400, 401, 403, 404].into()),
        "seed {seed} gives only {statuses:?}"
    );

    let released = collect_responses(&shop, &haproxy, RunOptions::previous_release(), &requests).await?;
    let mut differences = Vec::new();
    for (request, (now, before)) in requests.iter().zip(current.iter().zip(&released)) {
        if now != before {
            differences.push(format!("{request:?}\n  checkout: {now:?}\n  release:  {before:?}"));
        }
    }
    let count = differences.len();
    assert!(
        count == 0,
        "seed {seed} has {count} differences:\n{}",
        differences[..count.min(8)].join("\n")
    );
    Ok(())
}

on_haproxy!(equals_the_previous_release:
    #[ignore = "make test-upgrade, long"]
    responds_like_the_previous_release_on_3_2 = "3.2",
    #[ignore = "make test-upgrade"]
    responds_like_the_previous_release_on_3_4 = "3.4",
);

/// A user's rule decodes the path, another breaks the route's filters, and a third takes the engine's input away.
const HARMFUL_RULES: &str = r"  templateSnippets:
    routing-path/60-own:
      template: http-request set-var(txn.path) var(txn.path),url_dec
    routed/40-own:
      template: http-request set-var(txn.filters) var(txn.filters),concat(&unknown=1) if { path /unknown }
    filters/10-own:
      template: http-request set-var(txn.route) bin(ff) if { path /unreadable }
";

async fn input_beyond_a_buffer_is_whole_and_errors_close_one_request(haproxy: HaproxyBuild) -> Result<()> {
    let networks: Vec<_> = (0..800)
        .map(|index| format!("10.{}.{}.0/24", index / 128, index % 128 * 2))
        .collect();
    // Unlike an allow list, the exemptions stay in the policy at any length.
    let options = [
        ("limit-exempt", &*networks.join(",")),
        ("rate-limit", "1000/s"),
        ("allow-list", "10.1.2.0/24"),
        ("request-headers", "X-Copy: $http_x_last"),
        ("use-regex", "true"),
    ];
    let shop = open(&[route("large", "/(?!open)", "haptic.rs/", &options)?]).await?;
    shop.edit(CONFIG, "  templateSnippets:\n", HARMFUL_RULES)?;
    let haptic = Haptic::start(&shop, &haproxy, RunOptions::default())?;
    within(Duration::from_mins(1), "a deployment", async || haptic.deployed_plan()).await;

    // The facts have the path twice, and the policy or the route beside it.
    let long = format!("/{}%7E", "a".repeat(18_000));
    let padding = format!("X-Padding: {}", "b".repeat(13_000));
    let large = Request {
        headers: vec![padding, "X-Last: end".to_owned()],
        ..Request::new("large", &long)
    };
    let (actions, response) = large.send(&shop).await?;
    assert_eq!((&*actions, response.status), ("decide,decide,decide,decide,", 200));
    assert!(response.body.contains("x-copy: end"), "the last header is lost");
    assert_eq!(
        Request {
            client: "10.1.3.3".to_owned(),
            ..large
        }
        .send(&shop)
        .await?
        .1
        .status,
        403
    );

    for (target, client, status) in [
        ("/a%0A0:%0Ab", "10.1.3.3", 403),
        ("/a%0A0:%0Ab", "10.1.2.3", 200),
        ("/unknown", "10.1.2.3", 500),
        ("/unreadable", "10.1.2.3", 500),
        ("/a", "10.1.2.3", 200),
    ] {
        let request = Request {
            client: client.to_owned(),
            ..Request::new("large", target)
        };
        assert_eq!(request.send(&shop).await?.1.status, status, "{target} from {client}");
    }
    Ok(())
}

on_haproxy!(input_beyond_a_buffer_is_whole_and_errors_close_one_request:
    #[ignore = "make test-proxy, long"]
    large_or_broken_input_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    large_or_broken_input_on_3_4 = "3.4",
);
