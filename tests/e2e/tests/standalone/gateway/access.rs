//! Access control on routes: annotations close them, and the operator's defaults and host ownership apply to them.

use anyhow::Result;
use haptic_e2e::{CONFIG, HaproxyBuild, Haptic, Shop, builds, on_haproxy};
use serde_json::{Value, json};

use super::{apply, backends, curl, expect_condition, http_listener, open, route};

fn everything(name: &str) -> Value {
    route(name, json!([{ "backendRefs": backends("web-1") }]))
}

fn admin(name: &str, host: &str) -> Value {
    let mut route = route(
        name,
        json!([{ "matches": [{ "path": { "value": "/admin" } }], "backendRefs": backends("web-2") }]),
    );
    route["spec"]["hostnames"] = json!([host]);
    route
}

async fn status(shop: &Shop, host: &str, path: &str, source: u8) -> Result<u16> {
    Ok(curl(shop, host, path)
        .arguments(&["--path-as-is"])
        .source(&shop.address(source))
        .send()
        .await?
        .status)
}

async fn access_annotation_closes_a_route(haproxy: HaproxyBuild) -> Result<()> {
    let shop = open(http_listener()).await?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    let mut protected = admin("protected", "site.test");
    protected["metadata"]["annotations"] = json!({ "haptic.rs/allow-list": "10.0.0.0/8" });
    let mut broken = admin("broken", "other.test");
    broken["metadata"]["annotations"] = json!({ "nginx.ingress.kubernetes.io/auth-url": "http://login.test/" });
    broken["spec"]["rules"][0]["matches"][0]["path"] = json!({ "type": "RegularExpression", "value": "/admin/{id}" });
    apply(
        &shop,
        "routes",
        &[everything("site"), protected, everything("other"), broken],
    )
    .await?;
    for path in ["/admin", "/admin/x", "/x/..%2Fadmin", "/admin;x"] {
        assert_eq!(status(&shop, "site.test", path, 7).await?, 403, "{path}");
    }
    assert_eq!(status(&shop, "site.test", "/a%2Fb", 7).await?, 200);
    assert_eq!(status(&shop, "other.test", "/admin/1", 7).await?, 403);
    expect_condition(
        &haptic,
        "httproutes/shop/protected",
        "/parents/0",
        "Accepted=False/UnsupportedValue",
    )
    .await;
    Ok(())
}

on_haproxy!(access_annotation_closes_a_route:
    #[ignore = "make test-proxy, long"]
    access_annotation_closes_a_route_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    access_annotation_closes_a_route_on_3_4 = "3.4",
);

async fn default_access_rules_apply_to_routes(haproxy: HaproxyBuild) -> Result<()> {
    let shop = open(http_listener()).await?;
    shop.edit(
        CONFIG,
        "  plugins:\n",
        "    - {name: annotations, bundled: true}\n  plugins:\n",
    )?;
    let defaults = json!({ "haptic.rs/deny-list": shop.address(7), "haptic.rs/basic-auth-secret": "shop/users", "haptic.rs/satisfy": "any",
        "haptic.rs/https-redirect": "false",
        "haptic.rs/allow-list": "127.0.0.0/8" });
    shop.configure(&json!({ "default_annotations": defaults }))?;
    let users = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "users", "namespace": "shop" },
        "stringData": { "auth": "ann:{PLAIN}secret" },
    });
    shop.apply("site", &[everything("site"), users])?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    assert_eq!(
        [
            status(&shop, "site.test", "/", 7).await?,
            status(&shop, "site.test", "/", 8).await?
        ],
        [401, 200]
    );
    let login = curl(&shop, "site.test", "/")
        .source(&shop.address(7))
        .arguments(&["--user", "ann:secret"]);
    assert_eq!(login.send().await?.status, 200);
    Ok(())
}

on_haproxy!(default_access_rules_apply_to_routes:
    #[ignore = "make test-proxy, long"]
    default_access_rules_apply_to_routes_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    default_access_rules_apply_to_routes_on_3_4 = "3.4",
);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn untrusted_tenants_gives_a_host_to_its_oldest_namespace() -> Result<()> {
    let mut listeners = http_listener();
    listeners[0]["allowedRoutes"] = json!({ "namespaces": { "from": "All" } });
    let shop = open(listeners).await?;
    shop.configure(&json!({ "untrusted_tenants": true }))?;
    let mut rival = admin("rival", "site.test");
    rival["metadata"] = json!({ "name": "rival", "namespace": "rival", "creationTimestamp": "2026-03-01T00:00:00Z" });
    rival["spec"]["parentRefs"][0]["namespace"] = "shop".into();
    shop.apply("site", &[everything("site"), rival])?;
    let haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    assert_eq!(
        curl(&shop, "site.test", "/admin").send().await?.served_by(),
        Some("web-1")
    );
    let condition = "Accepted=False/NoMatchingListenerHostname";
    expect_condition(&haptic, "httproutes/rival/rival", "/parents/0", condition).await;
    Ok(())
}
