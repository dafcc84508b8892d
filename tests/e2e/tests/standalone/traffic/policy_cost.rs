//! Counts the work of requests that need credentials.

use anyhow::{Context as _, Result};
use haptic_e2e::{CONFIG, Connection, HaproxyBuild, Haptic, Shop, get, ingress, on_haproxy};
use serde_json::{Value, json};

const REQUESTS: u32 = 100;
/// The name and annotation of each route, and the limit for the bytes that Lua allocates for one of its requests.
const ROUTES: [(&str, (&str, &str), u32); 3] = [
    ("password", ("haptic.rs/basic-auth-secret", "users"), 7_000),
    ("api-key", ("haptic.rs/api-key-secret", "consumers"), 8_000),
    ("auth-url", ("haptic.rs/auth-url", "http://api.shop.svc/"), 19_000),
];

/// Reports the actions, the bytes and the connections for subrequests since the previous report.
const COUNTER: &str = r#"
local register, actions, kilobytes, connections = core.register_action, 0, 0, 0
core.register_action = function(name, phases, action, ...)
  register(name, phases, function(...) actions = actions + 1 return action(...) end, ...)
end
core.register_fetches("report_work", function()
  local bytes = math.floor((collectgarbage("count") - kilobytes) * 1024)
  local total = core.frontends["haptic-subrequests"]:get_stats().conn_tot
  local report = ("[%d, %d, %d]"):format(actions, math.max(0, bytes), total - connections)
  collectgarbage("stop")
  actions, kilobytes, connections = 0, collectgarbage("count"), total
  return report
end)
"#;
const RULES: &str = "
http-request return status 200 content-type text/plain lf-string %[lua.report_work] if { path /work }
";

async fn policies_do_little_work(haproxy: HaproxyBuild) -> Result<()> {
    let shop = open().await?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    let mut connection = Connection::open(shop.http()).await?;
    let padding = (0..20)
        .map(|index| format!("X-Header-{index}: {index}\r\n"))
        .collect::<Vec<_>>()
        .concat();
    for (name, _, max_bytes) in ROUTES {
        let credentials = "Authorization: Basic YW5uOnNlY3JldA==\r\nX-API-Key: a-key\r\n";
        let request = format!("GET /a/b?c=d HTTP/1.1\r\nHost: {name}.test\r\n{credentials}{padding}\r\n");
        assert_eq!(connection.request(&request).await?.status, 200, "{name}");
        read_work(&shop).await?;
        for _ in 0..REQUESTS {
            assert_eq!(connection.request(&request).await?.status, 200, "{name}");
        }
        let [actions, bytes, connections] = read_work(&shop).await?;
        let needs_action = name == "auth-url" || haproxy.version != "3.4";
        assert_eq!(
            actions,
            if needs_action { REQUESTS } else { 0 },
            "{name}: the number of Lua actions"
        );
        assert!(
            bytes / REQUESTS <= max_bytes,
            "{name}: Lua allocates {} bytes per request",
            bytes / REQUESTS
        );
        assert!(
            connections <= REQUESTS / 10,
            "{name}: {REQUESTS} subrequests opened {connections} connections"
        );
    }
    Ok(())
}

on_haproxy!(policies_do_little_work:
    #[ignore = "make test-proxy, long"]
    policies_do_little_work_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    policies_do_little_work_on_3_4 = "3.4",
);

async fn open() -> Result<Shop> {
    let shop = Shop::open().await?;
    shop.add_libraries(&["annotations"])?;
    shop.configure(&json!({ "threads": 1 }))?;
    let mut config: Value = serde_norway::from_str(&shop.read(CONFIG)?)?;
    let spec = &mut config["spec"];
    spec["files"]["counter.lua"] = json!({ "template": COUNTER });
    spec["templateSnippets"]["global/80-counter"] = json!({ "template": "lua-load-per-thread general/counter.lua\n" });
    spec["templateSnippets"]["frontend/01-counter"] = json!({ "template": RULES });
    shop.write(CONFIG, &serde_norway::to_string(&config)?)?;

    let secret = |name: &str, data: Value| {
        let metadata = json!({ "name": name, "namespace": "shop" });
        json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data }).to_string()
    };
    let mut objects = vec![
        secret("users", json!({ "auth": "ann:{PLAIN}secret" })),
        secret("consumers", json!({ "ann": "a-key" })),
    ];
    objects
        .extend(ROUTES.map(|(name, annotation, _)| ingress(name, &format!("{name}.test"), "/", &[annotation], "web")));
    shop.apply("routes", &objects)?;
    Ok(shop)
}

async fn read_work(shop: &Shop) -> Result<[u32; 3]> {
    let report = get(shop.http(), "shop.localhost", "/work").await?.body;
    serde_json::from_str(&report).with_context(|| format!("the report is `{report}`"))
}
