//! Counts the work of a request on a route without annotations, and tests the rules that such a request skips.

use std::time::Duration;

use anyhow::{Context as _, Result};
use haptic_e2e::{CONFIG, Curl, HaproxyBuild, Haptic, RunOptions, Shop, ingress, on_haproxy, within};
use serde_json::{Value, json};

use super::reconfigure;

const HOST: &str = "plain.test";
const GATEWAY_PORT: u16 = 8090;
const LIBRARIES: [&str; 6] = [
    "tcp",
    "ingress-nginx",
    "haproxytech",
    "haproxy-ingress",
    "gateway",
    "metrics",
];
/// The limit for the rules that a request and its response pass in each frontend, with the access log.
const MAX_RULES: [(&str, usize); 3] = [("http", 73), ("https", 73), ("gateway", 77)];
/// The limits for all rules and ACLs of a frontend, and for the lines of all scripts but [`AWAIT_SCRIPT`].
const MAX_FRONTEND_LINES: usize = 121;
const MAX_LUA_LINES: usize = 280;
/// This script works around faults of HAProxy. It cannot call the module, which the previous release's agents provide.
const AWAIT_SCRIPT: &str = "haptic-await.lua";
const MAX_AWAIT_LINES: usize = 100;
/// HAProxy cannot add a filter at run time. Without this idle one, a tenant's first check would cause a reload.
const PRELOADED_FILTER: &str = "filter spoe engine haptic-checks config general/request-host.conf";

/// Adds the fetch `calls`, which lists the actions, fetches and converters that have run since its last call.
const MARKER: &str = r#"
local calls = ""
for _, name in ipairs({ "register_action", "register_fetches", "register_converters" }) do
  local register = core[name]
  if name == "register_fetches" then
    register("calls", function()
      local result = calls
      calls = ""
      return result
    end)
  end
  core[name] = function(...)
    local arguments = { ... }
    local position = name == "register_action" and 3 or 2
    local body = arguments[position]
    arguments[position] = function(...) calls = calls .. arguments[1] .. "," return body(...) end
    register(table.unpack(arguments))
  end
end
"#;
const REPORT: &str = "http-after-response set-header X-Work \"%[lua.calls]%[var(txn.decision),field(3,' ')]\"\n";

/// Each of these is removed or replaced even if it is the only such header of a request.
const UNTRUSTED: [&str; 14] = [
    "Forwarded",
    "Proxy",
    "X-Forwarded-For",
    "X-Forwarded-Other",
    "X-Forwarded-Scheme",
    "X-Original-Forwarded-For",
    "X-Original-Forwarded-Host",
    "X-Real-IP",
    "X-Request-ID",
    "X-Scheme",
    "X-SSL-Client-CN",
    "X_Forwarded_For",
    "X-Real_IP",
    "Any_Name",
];

async fn plain_route(haproxy: HaproxyBuild) -> Result<()> {
    let shop = open().await?;
    // With nginx's defaults, the shop's own hosts redirect to HTTPS, so `Haptic::serve` would not see them.
    let haptic = Haptic::start(&shop, &haproxy, RunOptions::default())?;
    within(Duration::from_mins(1), "a deployment", async || haptic.deployed_plan()).await;
    let config = haptic.config()?;
    for (frontend, limit) in MAX_RULES {
        let rules = passed_rules(&config, frontend)?;
        assert!(rules.len() <= limit, "{} rules in {frontend}: {rules:#?}", rules.len());
        assert_eq!(
            filters(&config, frontend)?,
            [PRELOADED_FILTER],
            "a filter slows down every request"
        );
    }

    for (frontend, _) in MAX_RULES {
        let is_rule = |line: &&str| {
            ["http-", "tcp-", "acl ", "use_backend "]
                .iter()
                .any(|start| line.starts_with(start))
        };
        let count = frontend_lines(&config, frontend)?.filter(is_rule).count();
        assert!(count <= MAX_FRONTEND_LINES, "{frontend} has {count} rules and ACLs");
    }
    let mut scripts = haptic.file_set()?;
    scripts.retain(|path, _| {
        path.extension().is_some_and(|extension| extension == "lua") && !path.ends_with("marker.lua")
    });
    let count_lines = |is_await: bool| -> usize {
        let selected = scripts
            .iter()
            .filter(|(path, _)| path.ends_with(AWAIT_SCRIPT) == is_await);
        selected
            .map(|(_, text)| text.split(|byte| *byte == b'\n').count())
            .sum()
    };
    assert!(
        (1..=MAX_AWAIT_LINES).contains(&count_lines(true)),
        "{AWAIT_SCRIPT} has {} lines",
        count_lines(true)
    );
    let lua_lines = count_lines(false);
    assert!(
        (1..=MAX_LUA_LINES).contains(&lua_lines),
        "the scripts have {lua_lines} lines"
    );

    let http = || shop.curl(HOST, "/a?b");
    let https = || shop.curl_tls(HOST, "/a?b").arguments(&["--http2"]);
    let gateway = Curl::new((shop.http().ip(), GATEWAY_PORT).into(), &format!("http://{HOST}/a?b"));
    for request in [http(), https()] {
        assert_eq!(
            request.until(200).await.header("x-work"),
            Some(""),
            "the host is direct"
        );
    }
    // The HTTPRoute has no host name, and an escape needs the engine.
    for request in [gateway, shop.curl(HOST, "/a%20b"), shop.curl_tls(HOST, "/a%20b")] {
        assert_eq!(request.until(200).await.header("x-work"), Some("try_decision,"));
    }
    let response = shop.curl(HOST, "/a%2Fb").arguments(&["--data", "c"]).send().await?;
    assert!(
        response
            .header("x-work")
            .is_some_and(|work| work.ends_with(",filtered")),
        "{response:?}"
    );

    for name in UNTRUSTED {
        for request in [http(), https()] {
            let received = request.header(&format!("{name}: not trusted")).reflect().await?;
            let is_kept = |(key, value): &(String, String)| key.eq_ignore_ascii_case(name) && value == "not trusted";
            assert!(!received.headers.iter().any(is_kept), "{name}: {received:?}");
        }
    }
    // Some versions of HAProxy drop such a header themselves.
    let response = http().header("Bad(Name): 1").header("X-Reflect: 1").send().await?;
    assert!(!response.body.to_lowercase().contains("bad(name)"), "{response:?}");

    // The rules also apply to the headers that a snippet adds before them.
    edit_spec(&shop, |spec| {
        let rules = "http-request set-header X-Real-IP own\nhttp-request set-header Own_Name 1\n";
        spec["templateSnippets"]["frontend/05-own"] = json!({ "template": rules });
    })?;
    reconfigure(&shop, json!({ "request_checks": { "preload": false } })).await?;
    let received = http().reflect().await?;
    assert!(
        received.header("x-real-ip") != Some("own") && received.header("own_name").is_none(),
        "{received:?}"
    );

    let config = haptic.config()?;
    for (frontend, _) in MAX_RULES {
        let filters = filters(&config, frontend)?;
        assert!(filters.is_empty(), "a filter slows down every request: {filters:?}");
    }
    Ok(())
}

on_haproxy!(plain_route:
    #[ignore = "make test-proxy, long"]
    passes_few_rules_and_one_call_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    passes_few_rules_and_one_call_on_3_4 = "3.4",
);

fn frontend_lines<'a>(config: &'a str, frontend: &str) -> Result<impl Iterator<Item = &'a str>> {
    let (_, rest) = config
        .split_once(&format!("\nfrontend {frontend} "))
        .context("the frontend is missing")?;
    Ok(rest
        .lines()
        .skip(1)
        .take_while(|line| !line.starts_with(char::is_alphabetic))
        .map(str::trim))
}

fn filters<'a>(config: &'a str, frontend: &str) -> Result<Vec<&'a str>> {
    Ok(frontend_lines(config, frontend)?
        .filter(|line| line.starts_with("filter "))
        .collect())
}

/// Returns a frontend's rules of each kind up to the first `allow`.
fn passed_rules<'a>(config: &'a str, frontend: &str) -> Result<Vec<&'a str>> {
    let mut rules = Vec::new();
    let mut kinds = vec!["http-request", "http-response", "http-after-response", "use_backend"];
    for line in frontend_lines(config, frontend)? {
        let (kind, action) = line.split_once(' ').unwrap_or_default();
        if kinds.contains(&kind) {
            rules.push(line);
            kinds.retain(|other| *other != kind || !action.starts_with("allow "));
        }
    }
    Ok(rules)
}

async fn open() -> Result<Shop> {
    let shop = Shop::open().await?;
    shop.add_libraries(&LIBRARIES)?;
    shop.add_gateway(GATEWAY_PORT)?;
    shop.configure(&json!({ "threads": 1 }))?;
    edit_spec(&shop, |spec| {
        spec["files"]["marker.lua"] = json!({ "template": MARKER });
        spec["templateSnippets"] = json!({
            "global/01-marker": { "template": "lua-load-per-thread general/marker.lua\n" },
            "frontend/01-report": { "template": REPORT },
        });
    })?;
    let route = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": { "name": "plain", "namespace": "shop" },
        "spec": { "parentRefs": [{ "name": "edge" }], "rules": [{ "backendRefs": [{ "name": "web", "port": 80 }] }] },
    });
    shop.apply("plain", &[ingress("plain", HOST, "/", &[], "web"), route.to_string()])?;
    Ok(shop)
}

fn edit_spec(shop: &Shop, edit: impl FnOnce(&mut Value)) -> Result<()> {
    let mut config: Value = serde_norway::from_str(&shop.read(CONFIG)?)?;
    edit(&mut config["spec"]);
    shop.write(CONFIG, &serde_norway::to_string(&config)?)
}
