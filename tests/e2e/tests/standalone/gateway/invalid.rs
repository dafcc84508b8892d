//! Invalid objects become conditions and harm no other route.

use std::{fs, net::TcpListener, process::Command};

use anyhow::{Result, ensure};
use haptic_e2e::{Curl, Haptic, builds, service};
use serde_json::{Value, json};

use super::{PORT, address, apply, backends, curl, expect_condition, gateway, http_listener, object, open, route};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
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
        (
            "auth",
            json!({ "type": "ExternalAuth", "externalAuth": { "protocol": "HTTP" } }),
        ),
        ("newline", header("X-A", "a\r\nX-B: b")),
        ("large", header("X-A", &"a".repeat(17_000))),
        ("framing", header("Content-Length", "0")),
        (
            "rewrite",
            json!({ "type": "URLRewrite", "urlRewrite": { "hostname": "a|b" } }),
        ),
    ];
    let mut objects: Vec<_> = closed
        .iter()
        .map(|(name, filter)| route(name, guarded(filter.clone())))
        .collect();
    let pattern = |text: &str| json!([{ "matches": [{ "path": { "type": "RegularExpression", "value": text } }], "backendRefs": backends("web-1") }]);
    let mut late = gateway(
        "late",
        json!([{ "name": "taken", "protocol": "HTTP", "port": PORT }, { "name": "own", "protocol": "HTTP", "port": 8080 }]),
    );
    late["metadata"]["creationTimestamp"] = json!("2026-03-01T00:00:00Z");
    objects.extend([
        route("good", json!([{ "backendRefs": backends("web-2") }])),
        route("pattern", pattern("/(")),
        route("stars", pattern("/a/.**")),
        route("slow", pattern("/(a+)+b?c")),
        route("malformed", json!([{ "filters": [{ "type": "RequestMirror" }] }])),
        route(
            "foreign",
            json!([{ "backendRefs": [{ "name": "web-1", "namespace": "other", "port": 80 }] }]),
        ),
        route("thrift", json!([{ "backendRefs": backends("thrift") }])),
        late,
    ]);
    shop.apply("thrift", &[service("thrift", shop.http(), Some("example.com/thrift"))])?;
    apply(&shop, "objects", &objects).await?;

    let status =
        async |host: &str, path: &str| anyhow::Ok(curl(&shop, &format!("{host}.test"), path).send().await?.status);
    let expect = async |name: &str, condition| {
        expect_condition(&haptic, &format!("httproutes/shop/{name}"), "/parents/0", condition).await
    };
    for (name, _) in closed {
        assert_eq!(
            (status(name, "/admin").await?, status(name, "/").await?),
            (500, 200),
            "{name}"
        );
        let condition = expect(name, "PartiallyInvalid=True/UnsupportedValue").await;
        assert!(
            condition["message"]
                .as_str()
                .is_some_and(|text| text.contains("spec.rules[0]")),
            "{condition}"
        );
    }
    for name in ["pattern", "stars", "malformed"] {
        expect(name, "Accepted=False/UnsupportedValue").await;
    }
    expect("foreign", "ResolvedRefs=False/RefNotPermitted").await;
    expect("thrift", "ResolvedRefs=False/UnsupportedProtocol").await;
    assert_eq!(status("foreign", "/").await?, 500);
    assert_eq!(
        (
            status("slow", "/aac").await?,
            status("slow", &format!("/{}xc", "a".repeat(5000))).await?
        ),
        (200, 404)
    );
    for listener in ["/listeners/0", "/listeners/1"] {
        expect_condition(
            &haptic,
            "gateways/shop/late",
            listener,
            "Accepted=False/PortUnavailable",
        )
        .await;
    }

    expect("good", "Accepted=True/Accepted").await;
    expect_condition(&haptic, "gateways/shop/edge", "", "Programmed=True/Programmed").await;
    assert_eq!(curl(&shop, "good.test", "/").send().await?.served_by(), Some("web-2"));
    assert_eq!(shop.curl("shop.localhost", "/").send().await?.status, 200);
    Ok(())
}

/// HAProxy rejects a weak key at the bind line that the ListenerSet shares with its Gateway.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn listener_sets_cannot_break_their_gateway() -> Result<()> {
    let https = |host: &str| {
        json!({ "name": "https", "protocol": "HTTPS", "port": PORT + 1, "hostname": format!("{host}.test"),
            "tls": { "certificateRefs": [{ "name": host }] } })
    };
    let listeners = json!([http_listener()[0], https("good")]);
    let shop = open(listeners.clone()).await?;
    shop.issue("good", "good.test")?;
    let directory = tempfile::tempdir()?;
    let mut openssl = Command::new("openssl");
    openssl.args("req -x509 -newkey rsa:512 -nodes -subj /CN=weak.test -keyout key -out crt".split(' '));
    ensure!(
        openssl.current_dir(&directory).output()?.status.success(),
        "openssl failed"
    );
    let [certificate, key] = ["crt", "key"].map(|name| fs::read_to_string(directory.path().join(name)));
    let secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "weak", "namespace": "shop" },
        "stringData": { "tls.crt": certificate?, "tls.key": key? } });
    let _busy = TcpListener::bind(address(&shop, PORT + 2))?;
    let mut edge = gateway("edge", listeners);
    edge["spec"]["allowedListeners"] = json!({ "namespaces": { "from": "All" } });
    let set = |name, listener| {
        object(
            "ListenerSet",
            name,
            json!({ "parentRef": { "name": "edge" }, "listeners": [listener] }),
        )
    };
    let busy = set("busy", json!({ "name": "http", "protocol": "HTTP", "port": PORT + 2 }));
    let good = route("good", json!([{ "backendRefs": backends("web-1") }]));
    shop.apply("edge", &[edge, good, secret, set("weak", https("weak")), busy])?;

    let haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    for name in ["weak", "busy"] {
        expect_condition(
            &haptic,
            &format!("listenersets/shop/{name}"),
            "/listeners/0",
            "Programmed=False/Invalid",
        )
        .await;
    }
    curl(&shop, "good.test", "/").until(200).await;
    Curl::new(address(&shop, PORT + 1), "https://good.test/")
        .until(200)
        .await;
    expect_condition(&haptic, "gateways/shop/edge", "", "Programmed=True/Programmed").await;
    Ok(())
}
