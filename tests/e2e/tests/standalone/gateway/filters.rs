//! Filters, where the official suite has no case or runs on one HAProxy version only.

use std::{net::SocketAddr, process::Command};

use anyhow::Result;
use haptic_e2e::{CONFIG, HaproxyBuild, Haptic, Shop, binary, on_haproxy, service};
use serde_json::{Value, json};
use tokio::{io::AsyncReadExt as _, net::TcpListener};

use super::{apply, backends, curl, http_listener, open, route};

/// Text that means something in a map value, a log format, a runtime command or the configuration.
const HOSTILE: &str = r#"%[src] ; \ " ' # $HOME ^ | ! * & > ? = é"#;

async fn filters(haproxy: HaproxyBuild) -> Result<()> {
    let shop = open(http_listener()).await?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    edits_headers(&shop).await?;
    rewrites_and_redirects(&shop).await?;
    answers_cors(&shop).await?;
    mirrors_whole_requests(&shop).await?;
    assert_eq!(haptic.lines_with(0, &["Lua", "error"]), [""; 0]);

    // The global redirect is for Ingresses only.
    shop.configure(&json!({ "https_redirect": true }))?;
    shop.curl("shop.localhost", "/").until(308).await;
    assert_eq!(curl(&shop, "edits.test", "/").send().await?.status, 200);
    Ok(())
}

async fn edits_headers(shop: &Shop) -> Result<()> {
    let long = "v".repeat(3000);
    let edit = |edits: Value| json!({ "type": "RequestHeaderModifier", "requestHeaderModifier": edits });
    let rule_filter = edit(json!({
        "set": [{ "name": "X-Set", "value": HOSTILE }, { "name": "X-Both", "value": "rule" }, { "name": "hOst", "value": "inner" }],
        "add": [{ "name": "X-Add", "value": "second" }, { "name": "X-Long", "value": long }], "remove": ["X-Remove"],
    }));
    let backend_filter = edit(json!({ "set": [{ "name": "x-both", "value": "backend" }] }));
    let response = json!({ "type": "ResponseHeaderModifier",
        "responseHeaderModifier": { "set": [{ "name": "X-Served-By", "value": HOSTILE }], "remove": ["Content-Type"] } });
    let backend = json!({ "name": "web-1", "port": 80, "filters": [backend_filter] });
    apply(
        shop,
        "headers",
        &[route(
            "edits",
            json!([{ "filters": [rule_filter, response], "backendRefs": [backend] }]),
        )],
    )
    .await?;

    let request = curl(shop, "edits.test", "/")
        .header("X-Set: client")
        .header("X-Add: first")
        .header("X-Remove: 1");
    let received = request.clone().reflect().await?;
    let all = |name| {
        received
            .headers
            .iter()
            .filter(|(key, _)| key == name)
            .map(|(_, value)| &**value)
            .collect::<Vec<_>>()
    };
    assert_eq!(
        (all("x-set"), all("x-add"), all("x-both")),
        (vec![HOSTILE], vec!["first", "second"], vec!["backend"])
    );
    assert_eq!(
        (all("x-remove"), all("x-long"), all("host")),
        (vec![], vec![&*long], vec!["inner"])
    );
    let response = request.send().await?;
    assert_eq!(
        (response.header("x-served-by"), response.header("content-type")),
        (Some(HOSTILE), None)
    );
    Ok(())
}

async fn rewrites_and_redirects(shop: &Shop) -> Result<()> {
    let path = |to: &str| json!({ "type": "ReplacePrefixMatch", "replacePrefixMatch": to });
    let rule = |prefix: &str, filter: Value| json!({ "matches": [{ "path": { "value": prefix } }], "filters": [filter], "backendRefs": backends("web-1") });
    let rewrite = |to| json!({ "type": "URLRewrite", "urlRewrite": { "path": path(to) } });
    let redirect =
        json!({ "type": "RequestRedirect", "requestRedirect": { "statusCode": 307, "path": path("/here") } });
    let rules = json!([
        rule("/old/", rewrite("/new/")),
        rule("/strip", rewrite("")),
        rule("/", rewrite("/a%20b+c")),
        rule("/moved", redirect)
    ]);
    apply(shop, "paths", &[route("rewrite", rules)]).await?;
    for (from, to) in [
        ("/old", "/new"),
        ("/old/", "/new/"),
        ("/old/x?q=/old", "/new/x?q=/old"),
        ("/strip", "/"),
        ("/strip/", "/"),
        ("/strip/x", "/x"),
        ("/older", "/a%20b+c/older"),
    ] {
        let received = curl(shop, "rewrite.test", from).reflect().await?;
        assert_eq!(received.body.split(' ').nth(1), Some(to), "{from}");
    }
    let response = curl(shop, "rewrite.test", "/moved/x?y=1").send().await?;
    assert_eq!(
        (response.status, response.header("location")),
        (307, Some("http://rewrite.test:9200/here/x?y=1"))
    );
    Ok(())
}

async fn answers_cors(shop: &Shop) -> Result<()> {
    let cors =
        json!({ "allowOrigins": ["https://*.example.com:443"], "allowMethods": ["*"], "allowCredentials": true });
    let rules = json!([{ "filters": [{ "type": "CORS", "cors": cors }], "backendRefs": backends("web-1") }]);
    apply(shop, "origins", &[route("cors", rules)]).await?;
    for (origin, is_allowed) in [
        ("https://a.b.example.com", true),
        ("https://example.com", false),
        ("https://notexample.com", false),
        ("https://a.example.com.other.test", false),
        ("https://other.test/.example.com", false),
        ("http://a.example.com", false),
    ] {
        let request = curl(shop, "cors.test", "/").header(&format!("Origin: {origin}"));
        let response = request.send().await?;
        assert_eq!(
            response.header("access-control-allow-origin"),
            is_allowed.then_some(origin)
        );
        assert_eq!((response.status, response.header("vary")), (200, Some("Origin")));
        let response = request
            .arguments(&["-X", "OPTIONS"])
            .header("Access-Control-Request-Method: PUT")
            .send()
            .await?;
        assert_eq!(
            (response.status, response.header("access-control-allow-methods")),
            (204, is_allowed.then_some("PUT"))
        );
    }
    Ok(())
}

/// The mirror never responds, which must not delay the client.
async fn mirrors_whole_requests(shop: &Shop) -> Result<()> {
    let endpoint = SocketAddr::new(shop.address(70).parse()?, 9000);
    let listener = TcpListener::bind(endpoint).await?;
    shop.apply("copy", &[service("copy", endpoint, None)])?;
    let mirror = json!({ "type": "RequestMirror", "requestMirror": { "backendRef": { "name": "copy", "port": 80 } } });
    let rules = json!([{ "filters": [mirror], "backendRefs": backends("new-1") }]);
    apply(shop, "mirrors", &[route("mirror", rules)]).await?;
    let post = |path, body: &str| {
        curl(shop, "mirror.test", path)
            .header("Expect:")
            .header("Connection: close")
            .arguments(&["-X", "PATCH", "--data-binary", body])
    };
    assert_eq!(
        post("/large", &"x".repeat(100_000)).send().await?.served_by(),
        Some("new-1")
    );
    assert_eq!(post("/small?a=1", "the body").send().await?.served_by(), Some("new-1"));
    let (mut stream, _) = listener.accept().await?;
    let mut copy = String::new();
    while !copy.ends_with("the body") {
        copy.push(stream.read_u8().await?.into());
    }
    assert!(
        copy.starts_with("PATCH /small?a=1 HTTP/1.1\r\n") && copy.contains("host: mirror.test\r\n"),
        "{copy}"
    );
    assert!(!copy.contains("x-haptic-mirror"), "{copy}");
    Ok(())
}

on_haproxy!(filters:
    #[ignore = "make test-proxy, long"]
    applies_filters_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    applies_filters_on_3_4 = "3.4",
);

/// The layer is not tied to Gateways: a declared route without a listener can have tests and filters too.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn routes_of_the_ingress_ports_can_have_filters() -> Result<()> {
    let shop = open(http_listener()).await?;
    let snippet = r#"  templateSnippets:
    units/70-shared:
      template: '{{ render_each("shared-route", resources.services.list()) }}'
    shared-route:
      template: |
        {% from "route-declarations" import declare_route %}
        {% if item.metadata.name == "web" %}
        {% set target = {"backend": "shop_web_web_http", "filters": {"request_add": [["x-note", "shared"]]}} %}
        {% set match = {"path": "/", "tests": [["method", "", "equals", "GET"]]} %}
        {{ declare_route({"name": "shop/shared", "hosts": ["shared.test"], "match": match, "targets": [target]}) }}
        {% endif %}
"#;
    shop.edit(CONFIG, "  templateSnippets:\n", snippet)?;
    let _haptic = Haptic::serve(&shop, &haptic_e2e::builds(&["3.4"])[0]).await?;
    assert_eq!(
        shop.curl("shared.test", "/").reflect().await?.header("x-note"),
        Some("shared")
    );
    assert_eq!(
        shop.curl("shared.test", "/")
            .arguments(&["-X", "DELETE"])
            .send()
            .await?
            .status,
        404
    );
    // The ports of Gateways and Ingresses do not serve each other's routes.
    assert_eq!(curl(&shop, "shop.localhost", "/").send().await?.status, 404);
    Ok(())
}

#[tokio::test]
#[ignore = "make test-proxy"]
async fn explain_lists_the_candidates_in_order() -> Result<()> {
    let shop = open(http_listener()).await?;
    let token = json!({ "type": "RequestHeaderModifier", "requestHeaderModifier": { "set": [{ "name": "Authorization", "value": "x" }] } });
    let canary = json!({ "path": { "value": "/cart" }, "headers": [{ "name": "X-Canary", "value": "a b" }] });
    let canary = route(
        "canary",
        json!([{ "matches": [canary], "filters": [token], "backendRefs": backends("new-1") }]),
    );
    let split = json!([{ "name": "web-1", "port": 80, "weight": 9 }, { "name": "web-2", "port": 80 }]);
    let mut wide = route("wide", json!([{ "backendRefs": split }]));
    wide["spec"]["hostnames"] = json!(["*.test"]);
    let rule = |kind: &str, path: &str| json!({ "matches": [{ "path": { "type": kind, "value": path } }], "backendRefs": backends("web-1") });
    let patterns = ["/.*/1", "/cart/.*", ".*"].map(|path| rule("RegularExpression", path));
    let patterns = route(
        "patterns",
        json!([&patterns[..], &[rule("PathPrefix", "/cart")]].concat()),
    );
    shop.apply("routes", &[canary, wide, patterns])?;
    let explain = |host: &str| {
        let arguments = ["--host", host, "--path", "/cart/1", "--output", "json"];
        Command::new(binary())
            .args(["explain", "--standalone"])
            .arg(shop.manifests())
            .args(arguments)
            .output()
    };
    let output = explain("canary.test")?;
    assert!(output.status.success(), "{output:?}");
    let result: Value = serde_json::from_slice(&output.stdout)?;
    let listener = &result["listeners"][0];
    assert_eq!(listener["listener"], "shop/edge/http");
    let [first, second] = [&listener["candidates"][0], &listener["candidates"][1]];
    assert_eq!(
        (&first["route"], &first["conditions"]),
        (&json!("HTTPRoute/shop/canary"), &json!(["header x-canary equals ***"]))
    );
    assert_eq!(first["targets"][0]["filters"], json!(["request_remove", "request_add"]));
    assert_eq!(
        (&second["entry"]["object"], &second["targets"][0]["weight"]),
        (&json!("HTTPRoute shop/wide"), &json!(9))
    );
    assert_eq!(second["targets"][1]["backend"]["total"], 1);
    let result: Value = serde_json::from_slice(&explain("patterns.test")?.stdout)?;
    let candidates = result["listeners"][0]["candidates"].as_array().into_iter().flatten();
    assert_eq!(
        candidates
            .map(|candidate| candidate["conditions"].clone())
            .collect::<Value>(),
        json!([
            ["path matches /.*/1", "a pattern that names the prefix matches too"],
            ["path matches /cart/.*"],
            []
        ])
    );
    assert_eq!(explain("other.example")?.status.code(), Some(1));
    Ok(())
}
