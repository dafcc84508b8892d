//! HAProxy's rules around the request host.

use anyhow::Result;
use haptic_e2e::{CONFIG, HaproxyBuild, Haptic, Shop, ingress, on_haproxy, request_plugin::RequestPlugin};
use serde_json::{Value, json};

on_haproxy!(applies_decisions:
    #[ignore = "make test-proxy"]
    decisions_reach_backends_clients_and_logs_on_3_4 = "3.4",
    #[ignore = "make test-proxy, long"]
    decisions_reach_backends_clients_and_logs_on_3_2 = "3.2",
);

async fn applies_decisions(haproxy: HaproxyBuild) -> Result<()> {
    let shop = open().await?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let large = format!("Cookie: a={}", "x".repeat(15_000));

    for request in [
        shop.curl("edit.test", "/"),
        shop.curl_tls("edit.test", "/").arguments(&["--insecure", "--http2"]),
    ] {
        let forged = [
            "X-User: mallory",
            "X_User: mallory",
            "Connection: x-user",
            "X-Secret: 1",
            &large,
        ];
        let seen = forged
            .iter()
            .fold(request, |request, line| request.header(line))
            .reflect()
            .await?;
        assert_eq!(
            (seen.header("x-user"), seen.header("x-secret")),
            (Some("%[src] ann"), None)
        );
        assert!(
            !seen.body.contains("mallory") && !seen.body.contains("connection: x-user"),
            "{}",
            seen.body
        );
    }
    let response = shop.curl("edit.test", "/").send().await?;
    assert_eq!(
        (response.header("x-checked"), response.served_by()),
        (Some("yes"), None)
    );
    assert_eq!(response.header("cache-control"), Some("no-store"));
    haptic
        .wait_for_message(0, &["edit.test", r#""checks":"guest=continue""#, r#""checks_us":"#])
        .await;

    let served = shop.served();
    let response = shop
        .curl("respond.test", "/")
        .header("Origin: https://app.test")
        .send()
        .await?;
    assert_eq!((response.status, response.body.as_str()), (418, "one\n\0two %[src]"));
    let values = |name: &str| {
        response
            .headers
            .iter()
            .filter(|(header, _)| header == name)
            .map(|(_, value)| value.as_str())
            .collect()
    };
    let values: [Vec<_>; 4] = [
        "content-type",
        "set-cookie",
        "access-control-allow-origin",
        "x-frame-options",
    ]
    .map(values);
    assert_eq!(
        values,
        [&["text/x-tea"][..], &["a=1", "b=2"], &["https://app.test"], &["DENY"]]
    );
    assert_eq!(response.header("cache-control"), Some("no-store"));
    let upload = shop
        .curl("respond.test", "/")
        .header("Expect:")
        .arguments(&["--data", &"x".repeat(100_000)]);
    assert_eq!(upload.send().await?.status, 418);
    // The address list comes first.
    assert_eq!(
        shop.curl("listed.test", "/")
            .source(&shop.address(98))
            .send()
            .await?
            .status,
        403
    );
    let listed = shop
        .curl("listed.test", "/a%20b?c=d")
        .source(&shop.address(99))
        .send()
        .await?;
    let seen: Value = serde_json::from_str(&listed.body)?;
    assert_eq!(
        (&seen["client"], &seen["target"]),
        (&json!(shop.address(99)), &json!("/a%20b?c=d"))
    );

    let post = |size: usize| {
        shop.curl("body.test", "/")
            .header("Expect:")
            .arguments(&["--data", &"x".repeat(size)])
    };
    for request in [post(32_768), post(32_768).header("Transfer-Encoding: chunked")] {
        let seen: Value = serde_json::from_str(&request.send().await?.body)?;
        assert_eq!(
            (&seen["body_bytes"], &seen["body_complete"]),
            (&json!(32_768), &json!(true))
        );
    }
    for request in [post(32_769), post(100_000), post(32_769).header(&large)] {
        assert_eq!(request.send().await?.status, 413);
    }
    assert_eq!(shop.served(), served);
    Ok(())
}

async fn open() -> Result<Shop> {
    let shop = Shop::open().await?;
    let plugin = RequestPlugin::new("guest")?;
    let reader = RequestPlugin::new("reader")?;
    let reader = reader.request(&json!({ "bodyBytes": 32_768 }));
    plugin.install(&shop)?;
    reader.install(&shop)?;
    shop.configure(&json!({ "access_log": { "enabled": true, "format": "json" } }))?;
    // HAProxy rejects this line beside a filter, unless the compression is declared as one too.
    let mut config: Value = serde_norway::from_str(&shop.read(CONFIG)?)?;
    config["spec"]["templateSnippets"]["frontend/21-own"] = json!({ "template": "compression algo gzip\n" });
    shop.write(CONFIG, &serde_norway::to_string(&config)?)?;

    let route = |name: &str, plugins: Value, more: &[(&str, &str)]| {
        let plugins = plugins.to_string();
        ingress(
            name,
            &format!("{name}.test"),
            "/",
            &[&[("haptic.rs/plugins", &*plugins)], more].concat(),
            "web",
        )
    };
    let no_store = ["cache-control", "no-store"];
    let edits = json!({
        "request": [{ "set": ["x-user", "%[src] ann"] }, { "remove": "x-secret" }],
        "response": [{ "add": ["x-checked", "yes"] }, { "remove": "x-served-by" }, { "set": no_store }],
    });
    let headers = [
        ["content-type", "text/x-tea"],
        ["set-cookie", "a=1"],
        ["set-cookie", "b=2"],
        no_store,
    ];
    let response = json!({ "respond": { "status": 418, "headers": headers, "body": "one\n\0two %[src]" } });
    let decorations = [
        ("haptic.rs/cors", "true"),
        ("haptic.rs/cors-origins", "https://app.test"),
        (
            "haptic.rs/response-headers",
            "X-Frame-Options: DENY\nCache-Control: public, $scheme",
        ),
    ];
    let echo = json!({ "echo": true });
    let allowed = shop.address(99);
    let routes = [
        route(
            "edit",
            plugin.select(&edits),
            &[("haptic.rs/response-headers", "Cache-Control: public")],
        ),
        route("respond", plugin.select(&response), &decorations),
        route("listed", plugin.select(&echo), &[("haptic.rs/allow-list", &allowed)]),
        route("body", reader.select(&echo), &[]),
    ];
    shop.apply("routes", &routes)?;
    Ok(shop)
}
