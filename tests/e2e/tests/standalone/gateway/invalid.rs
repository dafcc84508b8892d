//! Invalid objects become conditions and harm no other route.

use anyhow::Result;
use haptic_e2e::{Haptic, builds};
use serde_json::{Value, json};

use super::{PORT, apply, backends, curl, expect_condition, gateway, http_listener, open, route};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_objects_become_conditions() -> Result<()> {
    let shop = open(http_listener()).await?;
    let haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    let admin = json!([{ "path": { "value": "/admin" } }]);
    let guarded = |filter: Value| json!([{ "matches": admin, "filters": [filter], "backendRefs": backends("web-1") }, { "backendRefs": backends("web-1") }]);
    let header = |name: &str, value: &str| json!({ "type": "RequestHeaderModifier", "requestHeaderModifier": { "set": [{ "name": name, "value": value }] } });
    let closed = [
        (
            "extension",
            json!({ "type": "ExtensionRef", "extensionRef": { "group": "a.test", "kind": "Auth", "name": "a" } }),
        ),
        ("auth", json!({ "type": "ExternalAuth", "externalAuth": { "protocol": "HTTP" } })),
        ("newline", header("X-A", "a\r\nX-B: b")),
        ("framing", header("Content-Length", "0")),
        ("rewrite", json!({ "type": "URLRewrite", "urlRewrite": { "hostname": "a|b" } })),
    ];
    let mut objects: Vec<_> = closed.iter().map(|(name, filter)| route(name, guarded(filter.clone()))).collect();
    let pattern = |text: &str| json!([{ "matches": [{ "path": { "type": "RegularExpression", "value": text } }], "backendRefs": backends("web-1") }]);
    let mut crowded = route(
        "crowded",
        json!([{ "filters": [header("X-A", &"a".repeat(12_000))], "backendRefs": backends("new-1") }]),
    );
    crowded["spec"]["hostnames"] = json!(["good.test"]);
    crowded["metadata"]["creationTimestamp"] = json!("2026-03-01T00:00:00Z");
    let mut late = gateway(
        "late",
        json!([{ "name": "taken", "protocol": "HTTP", "port": PORT }, { "name": "own", "protocol": "HTTP", "port": 8080 }]),
    );
    late["metadata"]["creationTimestamp"] = json!("2026-03-01T00:00:00Z");
    objects.extend([
        route("good", json!([{ "backendRefs": backends("web-2") }])),
        route("pattern", pattern("/(")),
        route("slow", pattern("/(a+)+b?c")),
        route("malformed", json!([{ "filters": [{ "type": "RequestMirror" }] }])),
        route("foreign", json!([{ "backendRefs": [{ "name": "web-1", "namespace": "other", "port": 80 }] }])),
        route("backoff", json!([{ "retry": { "backoff": "1s" }, "backendRefs": backends("web-1") }])),
        crowded,
        late,
    ]);
    apply(&shop, "objects", &objects).await?;

    let status =
        async |host: &str, path: &str| anyhow::Ok(curl(&shop, &format!("{host}.test"), path).send().await?.status);
    let expect = async |name: &str, condition| {
        expect_condition(&haptic, &format!("httproutes/shop/{name}"), "/parents/0", condition).await
    };
    for (name, _) in closed {
        assert_eq!((status(name, "/admin").await?, status(name, "/").await?), (500, 200), "{name}");
        let condition = expect(name, "PartiallyInvalid=True/UnsupportedValue").await;
        assert!(condition["message"].as_str().is_some_and(|text| text.contains("spec.rules[0]")), "{condition}");
    }
    for name in ["pattern", "malformed", "crowded"] {
        expect(name, "Accepted=False/UnsupportedValue").await;
    }
    expect("foreign", "ResolvedRefs=False/RefNotPermitted").await;
    expect("backoff", "PartiallyInvalid=True/UnsupportedValue").await;
    assert_eq!((status("foreign", "/").await?, status("backoff", "/").await?), (500, 200));
    assert_eq!((status("slow", "/aac").await?, status("slow", &format!("/{}xc", "a".repeat(5000))).await?), (200, 404));
    for listener in ["/listeners/0", "/listeners/1"] {
        expect_condition(&haptic, "gateways/shop/late", listener, "Accepted=False/PortUnavailable").await;
    }

    expect("good", "Accepted=True/Accepted").await;
    expect_condition(&haptic, "gateways/shop/edge", "", "Programmed=True/Programmed").await;
    assert_eq!(curl(&shop, "good.test", "/").send().await?.served_by(), Some("web-2"));
    assert_eq!(shop.curl("shop.localhost", "/").send().await?.status, 200);
    Ok(())
}
