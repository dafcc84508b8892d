//! The sizes that the route tables hold, and the rank of path patterns in them.

use anyhow::Result;
use haptic_e2e::{CONFIG, Connection, HaproxyBuild, Haptic, HttpResponse, Load, Shop, Target, builds, on_haproxy};
use serde_json::{Value, json};

use super::{PORT, address, apply, backends, expect_condition, http_listener, label, object, open, route};

async fn get(shop: &Shop, host: &str, path: &str, headers: &str) -> Result<HttpResponse> {
    let mut connection = Connection::open(address(shop, PORT)).await?;
    connection
        .request(&format!("GET {path} HTTP/1.1\r\nHost: {host}.test\r\n{headers}\r\n"))
        .await
}

/// Returns the label of the rule that serves a request, or else the status.
async fn matched_rule(shop: &Shop, host: &str, path: &str, headers: &str) -> Result<String> {
    let response = get(shop, host, path, headers).await?;
    Ok(response
        .header("x-rule")
        .map_or_else(|| response.status.to_string(), str::to_owned))
}

fn rule(text: &str, matches: Value) -> Value {
    let mut rule = json!({ "filters": [label(text)], "backendRefs": backends("web-1") });
    rule["matches"] = matches;
    rule
}

fn prefix(path: &str) -> Value {
    json!({ "path": { "value": path } })
}

fn pattern(text: &str) -> Value {
    json!({ "path": { "type": "RegularExpression", "value": text } })
}

fn header(name: &str, value: &str) -> Value {
    json!({ "headers": [{ "name": name, "value": value }] })
}

/// Returns a route for `HOST.test` that was created in this month of 2026.
fn route_on(host: &str, name: &str, month: u8, rules: Value) -> Value {
    let mut route = route(name, rules);
    route["spec"]["hostnames"] = json!([format!("{host}.test")]);
    route["metadata"]["creationTimestamp"] = format!("2026-{month:02}-01T00:00:00Z").into();
    route
}

/// Adds response headers of 4,000 bytes to the label of a rule.
fn with_headers(mut rule: Value, count: usize, letter: &str) -> Value {
    let headers = (0..count).map(|index| json!({ "name": format!("X-{index}"), "value": letter.repeat(4000) }));
    rule["filters"][0]["responseHeaderModifier"]["add"] = headers.collect();
    rule
}

/// Returns a route with the most rules, matches, backends and host names that the API allows.
fn largest_route() -> Value {
    let rule = |number: usize| {
        let matches = (0..8)
            .map(|index| pattern(&format!("/v[0-9]+/{number}/{index}")))
            .collect();
        let mut rule = with_headers(
            rule(&number.to_string(), matches),
            if number == 15 { 4 } else { 0 },
            "r",
        );
        let own = |index| {
            let set = json!({ "set": [{ "name": "X-Backend", "value": format!("{index:0200}") }] });
            let filters = [json!({ "type": "RequestHeaderModifier", "requestHeaderModifier": set })];
            json!({ "name": "web-2", "port": 80, "filters": filters })
        };
        rule["backendRefs"] = (0..16).map(own).collect();
        rule
    };
    let mut largest = route("largest", (0..16).map(rule).collect());
    largest["spec"]["hostnames"] = (0..16).map(|index| format!("large-{index}.test")).collect();
    largest
}

fn wide_value(number: usize) -> String {
    format!("{number}{}", "/".repeat(4000))
}

async fn large_routes_fit_and_change_without_a_reload(haproxy: HaproxyBuild) -> Result<()> {
    let shop = open(http_listener()).await?;
    let tenants = |number: u32| {
        let matches = (0..50)
            .map(|index| header("X-Tenant", &(number * 50 + index).to_string()))
            .collect();
        route_on(
            "many",
            &format!("tenants-{number}"),
            3,
            json!([rule(&format!("tenants-{number}"), matches)]),
        )
    };
    let mut objects: Vec<_> = (0..20).map(tenants).collect();
    let long = "l ".repeat(2047) + "l";
    // Together, these values exceed what one lookup may read.
    let wide = |number: usize, kind: &str| {
        let test =
            |index| json!({ "headers": [{ "type": kind, "name": kind, "value": wide_value(number * 64 + index) }] });
        let name = format!("wide-{}-{number}", kind.len());
        route_on("wide", &name, 3, json!([rule(&name, (0..64).map(test).collect())]))
    };
    objects.extend((0..5).flat_map(|number| [wide(number, "Exact"), wide(number, "RegularExpression")]));
    let oversized = [
        with_headers(rule("", json!([prefix("/admin")])), 16, "o"),
        rule("rest", json!([])),
    ];
    objects.extend([
        largest_route(),
        route(
            "long",
            (0..4)
                .map(|index| rule(&index.to_string(), json!([header(&format!("X-{index}"), &long)])))
                .collect(),
        ),
        route("oversized", json!(oversized)),
        route_on(
            "many",
            "early",
            1,
            json!([rule("early", json!([header("X-Early", "1")]))]),
        ),
        route_on(
            "many",
            "deep",
            1,
            json!([rule("deep", json!([{ "path": { "value": "/a" }, "method": "PUT" }]))]),
        ),
    ]);
    shop.apply("objects", &objects)?;
    let changing = |text: &str| {
        [route_on(
            "many",
            "changing",
            4,
            json!([with_headers(rule(text, json!([])), 2, text)]),
        )]
    };
    shop.apply("last", &changing("a"))?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;

    for (host, path, headers, expected) in [
        ("many", "/", "X-Tenant: 0\r\n", "tenants-0"),
        ("many", "/a/b", "X-Tenant: 999\r\n", "tenants-19"),
        ("many", "/", "X-Tenant: 1\r\nX-Early: 1\r\n", "early"),
        ("many", "/", "X-Tenant: 1000\r\n", "a"),
        ("large-0", "/v1/0/0", "", "0"),
        ("large-15", "/v1/15/7", "", "15"),
        ("large-15", "/v1/16/0", "", "404"),
        ("long", "/", &format!("X-3: {long}\r\n"), "3"),
        ("long", "/", &format!("X-3: {long}l\r\n"), "404"),
        ("wide", "/", "", "404"),
        ("wide", "/", &format!("Exact: {}\r\n", wide_value(319)), "wide-5-4"),
        ("wide", "/", &format!("Exact: {}\r\n", wide_value(320)), "404"),
        (
            "wide",
            "/",
            &format!("RegularExpression: {}\r\n", wide_value(1)),
            "wide-17-0",
        ),
        ("oversized", "/admin", "", "500"),
        ("oversized", "/", "", "rest"),
    ] {
        assert_eq!(
            matched_rule(&shop, host, path, headers).await?,
            expected,
            "{host}{path}"
        );
    }
    assert_eq!(
        get(&shop, "large-7", "/v2/15/0", "").await?.header("x-3"),
        Some(&*"r".repeat(4000))
    );
    let expect = async |name: &str, condition| {
        expect_condition(&haptic, &format!("httproutes/shop/{name}"), "/parents/0", condition).await
    };
    for name in ["largest", "tenants-19", "long", "oversized"] {
        expect(name, "Accepted=True/Accepted").await;
    }
    expect("oversized", "PartiallyInvalid=True/UnsupportedValue").await;

    let processes = haptic.processes()?;
    let load = Load::start(
        address(&shop, PORT),
        &[Target {
            host: "many.test".to_owned(),
            served_by: String::new(),
        }],
    );
    for text in ["b", "c", "d", "e", "f", "g"] {
        shop.apply("last", &changing(text))?;
        haptic_e2e::eventually(&format!("version {text}"), async || {
            let response = get(&shop, "many", "/", "").await.expect("HAProxy responds");
            let version = response
                .header("x-rule")
                .expect("a route never serves without its filters");
            assert_eq!(response.header("x-1"), Some(&*version.repeat(4000)));
            (version == text).then_some(())
        })
        .await;
    }
    load.finish().await.assert_clean();
    assert_eq!(haptic.processes()?, processes);
    Ok(())
}

// A debug build parses the 1.3 MB of patterns without optimisation. Beside other tests, that can exceed the wait for the start.
on_haproxy!(large_routes_fit_and_change_without_a_reload:
    #[ignore = "make test-proxy, long, alone"]
    large_routes_fit_and_change_without_a_reload_on_3_2 = "3.2",
    #[ignore = "make test-proxy, alone"]
    large_routes_fit_and_change_without_a_reload_on_3_4 = "3.4",
);

/// A route of another resource. Its rare target has an address list that is large enough to be a fragment.
const WEIGHTED: &str = r#"
{% from "route-declarations" import declare_route %}
{% set networks %}{% for index in range(200) %}10.0.{{ index }}.0/24,{% endfor %}127.0.0.0/8{% endset %}
{{ declare_route({"name": "Thing/shop/weighted", "listener": "shop/edge/http", "hosts": ["site.test"],
    "match": {"path": "/weighted", "tests": [["method", "", "equals", "GET"]]},
    "targets": [{"backend": "haptic-unavailable", "weight": 1000000},
                {"backend": "haptic-unavailable", "policy": {"addresses": [["deny", networks | string]]}}]}) }}"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn patterns_rank_with_their_prefix_and_keep_guards() -> Result<()> {
    let shop = open(http_listener()).await?;
    shop.add_libraries(&["annotations"])?;
    let snippet = json!({ "template": WEIGHTED });
    shop.edit(
        CONFIG,
        "  templateSnippets:\n",
        &format!("  templateSnippets:\n    units/99-weighted: {snippet}\n"),
    )?;
    let haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    let patterns = [
        "/api/[0-9]+/.*",
        "/(app|web)(/.*)?",
        "(?i)/docs/.*",
        "/api/v1.0/.*",
        r".*\.css",
    ]
    .map(pattern);
    let prefixes = ["/", "/api", "/app", "/web", "/docs", "/api/v1.0"].map(prefix);
    let exact = json!({ "path": { "type": "Exact", "value": "/api/1/" } });
    let plain = json!([
        rule("prefix", json!(prefixes)),
        rule("longer", json!([prefix("/api/2"), exact]))
    ]);
    let mut closed = route_on("site", "closed", 1, json!([rule("closed", json!([prefix("/admin")]))]));
    closed["metadata"]["annotations"] = json!({ "haptic.rs/allow-list": "10.0.0.0/8" });
    let mut sections = json!([
        rule("guarded", json!([prefix("/admin"), pattern("/[^/]+/admin/.*")])),
        rule("open", json!([pattern("/(admin|app|shop)/.*")])),
        rule("prefix", json!([prefix("/shop")])),
    ]);
    sections[0]["name"] = "guarded".into();
    let target =
        json!({ "group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "one", "sectionName": "guarded" });
    let mut policy = object(
        "RoutePolicy",
        "one",
        json!({ "targetRefs": [target], "allowList": ["10.0.0.0/8"] }),
    );
    policy["apiVersion"] = "haptic.rs/v1alpha1".into();
    let objects = [
        route_on("one", "one", 1, sections),
        policy,
        route_on(
            "site",
            "deep",
            1,
            json!([rule("deep", json!([pattern("/admin/open/.*")]))]),
        ),
        route_on("site", "plain", 1, plain),
        route_on("site", "patterns", 2, json!([rule("pattern", json!(patterns))])),
        closed,
        route_on(
            "site",
            "newer",
            2,
            json!([rule("newer", json!([pattern("/admin/.*")]))]),
        ),
        route("dead", json!([rule("dead", json!([pattern(r"\.php$"), prefix("/a")]))])),
    ];
    apply(&shop, "routes", &objects).await?;
    for (expected, paths) in [
        (
            "pattern",
            &[
                "/api/7/x",
                "/app",
                "/web/x",
                "/docs/x",
                "/DOCS/x",
                "/api/v1.0/x",
                "/x/a.css",
            ][..],
        ),
        ("prefix", &["/api/x", "/apple", "/docs", "/api/a.css"]),
        ("longer", &["/api/2/x", "/api/1/"]),
        (
            "403",
            &[
                "/admin/x",
                "/admin/open/x",
                "/admin/a.css",
                "/api/7/..%2F..%2Fadmin/x",
                "/x/..%2Fweighted",
            ],
        ),
    ] {
        for path in paths {
            assert_eq!(matched_rule(&shop, "site", path, "").await?, expected, "{path}");
        }
    }
    for (path, status) in [
        ("/admin/x", 403),
        ("/shop/admin/x", 403),
        ("/app/admin/x", 403),
        ("/shop/x", 200),
    ] {
        let response = get(&shop, "one", path, "").await?;
        assert_eq!(
            (response.status, response.header("x-rule") == Some("open")),
            (status, status == 200),
            "{path}"
        );
    }
    for name in ["newer", "deep", "one", "dead"] {
        for condition in ["Accepted=True/Accepted", "PartiallyInvalid=True/UnsupportedValue"] {
            expect_condition(&haptic, &format!("httproutes/shop/{name}"), "/parents/0", condition).await;
        }
    }
    Ok(())
}
