//! Gateways on the ports of the Ingresses.

mod rewrites;

use std::{fs, net::SocketAddr, process::Command};

use anyhow::{Result, ensure};
use haptic_e2e::{
    Certificate, HaproxyBuild, Haptic, Load, Shop, Target, builds, eventually, ingress, on_haproxy, service,
    tls::{self, Sni},
};
use serde_json::{Value, json};

use super::{
    CONFIG, PORT, address, apply, backends, expect_condition, gateway, http_listener, object, open, route,
    tls::listener,
};

const CLOSED: (&str, &str) = ("haptic.rs/allow-list", "192.0.2.0/24");
const CHALLENGE: &str = "/.well-known/acme-challenge/token";

/// Opens the shop with the shared Gateway `shared`, and returns its certificate. Ingresses lead to `web-1`, and routes
/// to `new-1`.
async fn open_shared(settings: &Value) -> Result<(Shop, Certificate)> {
    let shop = open(http_listener()).await?;
    shop.configure(&json!({ "shared_gateways": ["shop/shared", "shop/strict"] }))?;
    shop.configure(settings)?;
    let mut listeners = [
        json!({ "name": "http", "protocol": "HTTP", "port": 80 }),
        listener("https", "HTTPS", 443, None, &["wide"]),
    ];
    for listener in &mut listeners {
        listener["allowedRoutes"] = json!({ "namespaces": { "from": "All" } });
    }
    shop.apply("shared", &[gateway("shared", json!(listeners))])?;
    let certificate = shop.issue("wide", "*.wide.test")?;
    Ok((shop, certificate))
}

fn shared_route(name: &str, hosts: &[&str]) -> Value {
    let mut route = route(name, json!([{ "backendRefs": backends("new-1") }]));
    route["spec"]["parentRefs"] = json!([{ "namespace": "shop", "name": "shared" }]);
    route["spec"]["hostnames"] = json!(hosts);
    route
}

fn site(name: &str, host: &str, path: &str, annotations: &[(&str, &str)]) -> Result<Value> {
    Ok(serde_json::from_str(&ingress(name, host, path, annotations, "web-1"))?)
}

fn newer(mut object: Value) -> Value {
    object["metadata"]["creationTimestamp"] = "2026-03-01T00:00:00Z".into();
    object
}

fn foreign(mut object: Value) -> Value {
    object["metadata"]["namespace"] = "other".into();
    newer(object)
}

/// Returns the Secret `rsa`, and an Ingress that uses it for `host`.
fn site_with_rsa(host: &str) -> Result<[Value; 2]> {
    let directory = tempfile::tempdir()?;
    let arguments = "req -x509 -newkey rsa:2048 -nodes -keyout key -out crt -days 2 -subj /CN=rsa".split(' ');
    let output = Command::new("openssl")
        .args(arguments)
        .current_dir(&directory)
        .output()?;
    ensure!(output.status.success(), "{output:?}");
    let read = |file| fs::read_to_string(directory.path().join(file));
    let data = json!({ "tls.crt": read("crt")?, "tls.key": read("key")? });
    let metadata = json!({ "name": "rsa", "namespace": "shop" });
    let mut site = site("rsa", host, "/", &[])?;
    site["spec"]["tls"] = json!([{ "hosts": [host], "secretName": "rsa" }]);
    Ok([
        json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data }),
        site,
    ])
}

/// Returns the backend that serves a request over HTTP and HTTPS, or else the status.
async fn result(shop: &Shop, host: &str, path: &str) -> Result<String> {
    let mut results = Vec::new();
    for request in [shop.curl(host, path), shop.curl_tls(host, path)] {
        let response = request.send().await?;
        results.push(
            response
                .served_by()
                .map_or_else(|| response.status.to_string(), str::to_owned),
        );
    }
    results.dedup();
    Ok(results.join(" and "))
}

async fn expect_result(shop: &Shop, host: &str, expected: &str) {
    let is_served = async || result(shop, host, "/").await.ok().filter(|found| found == expected);
    eventually(&format!("{expected} for {host}"), is_served).await;
}

async fn served_certificate(shop: &Shop, host: &str) -> Result<Vec<u8>> {
    Ok(tls::get(shop.https(), Sni::Name(host), host).await?.1.to_vec())
}

async fn hosts_move(haproxy: HaproxyBuild) -> Result<()> {
    let (shop, wide) = open_shared(&json!({})).await?;
    let own = shop.issue("own", "moving.test")?;
    let mut moving = site("moving", "moving.test", "/", &[])?;
    moving["spec"]["tls"] = json!([{ "secretName": "own" }]);
    shop.apply("moving", &[&moving])?;
    shop.apply("wild", &[site("wild", "*.wild.test", "/", &[])?])?;
    shop.apply("under", &[site("under", "a.under.test", "/", &[])?])?;
    shop.apply("rsa", &site_with_rsa("rsa.wide.test")?)?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    expect_condition(&haptic, "gateways/shop/shared", "", "Programmed=True/Programmed").await;
    let addresses = haptic.status("statuses/gateways/shop/shared")?["addresses"].take();
    assert_eq!(addresses, json!([{ "type": "IPAddress", "value": shop.http().ip() }]));
    let processes = haptic.processes()?;
    let targets = ["moving.test", "a.wild.test", "a.under.test"].map(|host| Target {
        host: host.to_owned(),
        served_by: String::new(),
    });
    let load = Load::start(shop.http(), &targets);

    shop.apply(
        "route",
        &[newer(shared_route(
            "moved",
            &["moving.test", "a.wild.test", "*.under.test"],
        ))],
    )?;
    expect_result(&shop, "a.wild.test", "new-1").await;
    expect_condition(
        &haptic,
        "httproutes/shop/moved",
        "/parents/0",
        "Programmed=False/HostnameConflict",
    )
    .await;
    assert_eq!(result(&shop, "b.wild.test", "/").await?, "web-1");
    for _ in 0..2 {
        expect_result(&shop, "moving.test", "web-1").await;
        assert_eq!(served_certificate(&shop, "moving.test").await?, *own.der);
        load.wait_for_requests(50).await;
        shop.remove("common/moving.yaml")?;
        expect_result(&shop, "moving.test", "new-1").await;
        let has_moved = async || {
            served_certificate(&shop, "moving.test")
                .await
                .ok()
                .filter(|der| *der == *wide.der)
        };
        eventually("the listener's certificate", has_moved).await;
        load.wait_for_requests(50).await;
        shop.apply("moving", &[&moving])?;
    }
    expect_result(&shop, "moving.test", "web-1").await;
    let (response, _) = tls::get(shop.https(), Sni::Name("shop.localhost"), "a.wild.test").await?;
    assert_eq!(
        response.served_by(),
        Some("new-1"),
        "a connection for another host gets no 421"
    );
    shop.remove("common/under.yaml")?;
    expect_result(&shop, "a.under.test", "new-1").await;
    let rsa = served_certificate(&shop, "rsa.wide.test").await?;
    shop.apply(
        "route",
        &[newer(shared_route("moved", &["*.under.test", "*.wide.test"]))],
    )?;
    expect_result(&shop, "a.wild.test", "web-1").await;
    let is_wide = async |host| {
        served_certificate(&shop, host)
            .await
            .ok()
            .filter(|der| *der == *wide.der)
    };
    eventually("the wildcard's certificate", async || is_wide("a.wide.test").await).await;
    assert_eq!(served_certificate(&shop, "rsa.wide.test").await?, rsa);
    shop.remove("common/rsa.yaml")?;
    eventually("the wildcard's certificate for the moved host", async || {
        is_wide("rsa.wide.test").await
    })
    .await;
    load.finish().await.assert_clean();
    assert!(
        haptic.processes()? == processes || haproxy.version != "3.4",
        "only new backends reload older versions"
    );
    Ok(())
}

on_haproxy!(hosts_move:
    #[ignore = "make test-proxy, long"]
    hosts_move_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    hosts_move_on_3_4 = "3.4",
);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn routes_take_no_host_by_accident() -> Result<()> {
    let (shop, wide) = open_shared(&json!({})).await?;
    shop.add_libraries(&["annotations"])?;
    let mut solver = newer(shared_route("solver", &["a.wild.test"]));
    solver["spec"]["rules"][0]["matches"] = json!([{ "path": { "type": "Exact", "value": CHALLENGE } }]);
    let mut strict = gateway("strict", json!([listener("https", "HTTPS", 443, None, &["wide"])]));
    strict["spec"]["tls"] = json!({ "frontend": { "default": { "validation": { "caCertificateRefs": [] } } } });
    strict["spec"]["listeners"].as_array_mut().expect("a list").extend([
        listener("through", "TLS", 443, Some("through.test"), &[]),
        json!({ "name": "public", "protocol": "HTTP", "port": 80 }),
        json!({ "name": "bound", "protocol": "HTTP", "port": shop.http().port() }),
    ]);
    let objects = [
        strict,
        shared_route("wide", &["*.test"]),
        shared_route("hostless", &[]),
        shared_route("named", &["guarded.test", "taken.test"]),
        foreign(site("intruder", "taken.test", "/", &[CLOSED])?),
        newer(shared_route("below", &["a.closed.test"])),
        solver,
        newer(site(
            "guarded",
            "guarded.test",
            "/admin",
            &[CLOSED, ("haptic.rs/host-aliases", "alias.test")],
        )?),
        newer(site("partial", "partial.test", "/admin", &[CLOSED])?),
        newer(site("late", "taken.test", "/", &[])?),
        newer(site("challenge", "any.test", CHALLENGE, &[])?),
        site("closed", "*.closed.test", "/", &[CLOSED])?,
        site("wild", "*.wild.test", "/", &[])?,
    ];
    shop.apply("objects", &objects)?;
    let haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    for (host, path, expected) in [
        ("any.test", "/", "new-1"),
        ("deep.in.any.test", "/", "new-1"),
        ("1.2.3.4.5.6.7.8.9.10.test", "/", "new-1"),
        ("1.2.3.4.5.6.7.8.9.10.example", "/", "404"),
        ("deep.in.wild.test", "/", "new-1"),
        ("taken.test", "/", "new-1"),
        ("unknown.example", "/", "404"),
        ("guarded.test", "/admin", "403"),
        ("alias.test", "/admin", "403"),
        ("PARTIAL.test.", "/admin", "403"),
        ("partial.test", "/x/..%2Fadmin", "403"),
        ("partial.test", "/other", "404"),
        ("a.closed.test", "/", "403"),
        ("any.test", CHALLENGE, "web-1"),
        ("any.test", "/.well-known/acme-challenge/other", "new-1"),
        ("a.wild.test", CHALLENGE, "new-1"),
        ("a.wild.test", "/", "web-1"),
    ] {
        assert_eq!(result(&shop, host, path).await?, expected, "{host}{path}");
    }
    assert_eq!(served_certificate(&shop, "a.wide.test").await?, *wide.der);
    assert_ne!(served_certificate(&shop, "partial.test").await?, *wide.der);
    let forged = shop
        .curl("any.test", "/")
        .header("ssl-client-verify: SUCCESS")
        .reflect()
        .await?;
    assert_eq!(forged.header("ssl-client-verify"), None);

    for name in ["named", "below"] {
        let route = format!("httproutes/shop/{name}");
        expect_condition(&haptic, &route, "/parents/0", "Programmed=False/HostnameConflict").await;
    }
    for object in [
        "Ingress shop/late",
        "Ingress other/intruder",
        "HTTPRoute shop/hostless",
        "HTTPRoute shop/wide",
    ] {
        haptic.wait_for_message(0, &[object, "RouteConflict"]).await;
    }
    let reasons = [
        "False/UnsupportedValue",
        "False/UnsupportedProtocol",
        "True/Accepted",
        "False/PortUnavailable",
    ];
    for (index, reason) in reasons.into_iter().enumerate() {
        let listener = format!("/listeners/{index}");
        expect_condition(
            &haptic,
            "gateways/shop/strict",
            &listener,
            &format!("Accepted={reason}"),
        )
        .await;
    }
    Ok(())
}

async fn untrusted_tenants_keep_their_hosts_across_both_kinds(haproxy: HaproxyBuild) -> Result<()> {
    let (shop, wide) = open_shared(&json!({ "untrusted_tenants": true, "tls_passthrough": true })).await?;
    let passthrough = [("haptic.rs/tls-passthrough", "true")];
    let mut partial = shared_route("partial", &["api.open.test"]);
    partial["spec"]["rules"][0]["matches"] = json!([{ "path": { "value": "/v1" } }]);
    let mut certified = site("certified", "served.open.test", "/v1", &[])?;
    certified["spec"]["tls"] = json!([{ "hosts": ["certified.open.test"] }]);
    let mut moving = shared_route("moving", &["b.wild.test"]);
    moving["metadata"]["creationTimestamp"] = "2026-04-01T00:00:00Z".into();
    shop.apply(
        "tenants",
        &[
            shared_route("own", &["moved.test", "a.through.test", "*.own.test"]),
            site("wild", "*.wild.test", "/", &[])?,
            site("through", "*.through.test", "/", &passthrough)?,
            foreign(site("guarded", "moved.test", "/", &[CLOSED])?),
            foreign(site("diverted", "moved.test", "/", &passthrough)?),
            foreign(site("deep", "a.b.own.test", "/", &[])?),
            foreign(site("deep-wild", "*.c.own.test", "/", &[])?),
            foreign(shared_route("below", &["a.wild.test", "b.wild.test"])),
            moving,
            partial,
            certified,
            foreign(shared_route("wide", &["*.open.test"])),
            foreign(shared_route("hostless", &[])),
        ],
    )?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    apply(&shop, "ready", &[]).await?;
    for (host, expected) in [
        ("moved.test", "new-1"),
        ("a.through.test", "new-1"),
        ("a.wild.test", "web-1"),
    ] {
        assert_eq!(result(&shop, host, "/").await?, expected, "{host}");
    }
    for host in ["a.b.own.test", "a.c.own.test"] {
        assert_eq!(result(&shop, host, "/").await?, "new-1", "{host}");
    }
    assert_eq!(result(&shop, "b.wild.test", "/").await?, "new-1");
    assert_eq!(result(&shop, "api.open.test", "/v1").await?, "new-1");
    // The routes of the other namespace have no Service, so their requests get 500.
    for (host, expected) in [("api", "404"), ("served", "404"), ("certified", "404"), ("free", "500")] {
        assert_eq!(
            result(&shop, &format!("{host}.open.test"), "/login").await?,
            expected,
            "{host}"
        );
    }
    assert_eq!(served_certificate(&shop, "moved.test").await?, *wide.der);
    expect_condition(
        &haptic,
        "httproutes/other/below",
        "/parents/0",
        "Programmed=False/HostnameConflict",
    )
    .await;
    haptic
        .wait_for_message(0, &["Ingress other/guarded", "RouteConflict"])
        .await;
    Ok(())
}

on_haproxy!(untrusted_tenants_keep_their_hosts_across_both_kinds:
    #[ignore = "make test-proxy, long"]
    untrusted_tenants_keep_their_hosts_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    untrusted_tenants_keep_their_hosts_on_3_4 = "3.4",
);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn a_listener_set_of_a_tenant_replaces_no_certificate() -> Result<()> {
    let listeners = json!([listener("own", "HTTPS", PORT, Some("own.wide.test"), &["rsa"])]);
    let shop = open(listeners.clone()).await?;
    shop.configure(&json!({ "untrusted_tenants": true }))?;
    let wide = shop.issue("wide", "*.wide.test")?;
    let mut edge = gateway("second", listeners);
    edge["spec"]["listeners"][0]["port"] = (PORT + 1).into();
    edge["spec"]["allowedListeners"] = json!({ "namespaces": { "from": "All" } });
    let mut tenant = listener("wide", "HTTPS", PORT + 1, Some("*.wide.test"), &["wide"]);
    tenant["tls"]["certificateRefs"][0]["namespace"] = "shop".into();
    let object = |kind: &str, namespace: &str, spec: Value| {
        let metadata = json!({ "name": "tenant", "namespace": namespace });
        json!({ "apiVersion": "gateway.networking.k8s.io/v1", "kind": kind, "metadata": metadata, "spec": spec })
    };
    let set = json!({ "parentRef": { "namespace": "shop", "name": "second" }, "listeners": [tenant] });
    let from = json!({ "group": "gateway.networking.k8s.io", "kind": "ListenerSet", "namespace": "other" });
    let grant = json!({ "from": [from], "to": [{ "group": "", "kind": "Secret" }] });
    let [secret, _] = site_with_rsa("own.wide.test")?;
    shop.apply(
        "tenant",
        &[
            edge,
            secret,
            object("ListenerSet", "other", set),
            object("ReferenceGrant", "shop", grant),
        ],
    )?;
    let _haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    let served = async |port, host| anyhow::Ok(tls::get(address(&shop, port), Sni::Name(host), host).await?.1.to_vec());
    assert_eq!(served(PORT + 1, "free.wide.test").await?, *wide.der);
    assert_eq!(
        served(PORT + 1, "own.wide.test").await?,
        served(PORT, "own.wide.test").await?
    );
    Ok(())
}

async fn newer_ingresses_leave_policies_and_routes(haproxy: HaproxyBuild) -> Result<()> {
    let (shop, _) = open_shared(&json!({})).await?;
    shop.add_libraries(&["annotations"])?;
    let policy = |gateway: &str, mut spec: Value| {
        spec["targetRefs"] = json!([{ "group": "gateway.networking.k8s.io", "kind": "Gateway", "name": gateway }]);
        let metadata = json!({ "name": gateway, "namespace": "shop" });
        json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": "RoutePolicy", "metadata": metadata, "spec": spec })
    };
    let mut office = shared_route("office", &["office.test", "*.office.test"]);
    office["spec"]["parentRefs"][0]["name"] = "strict".into();
    let mut docs = shared_route("docs", &["team.test"]);
    docs["metadata"]["namespace"] = "team".into();
    docs["metadata"]["creationTimestamp"] = "2026-02-01T00:00:00Z".into();
    docs["spec"]["rules"][0]["matches"] = json!([{ "path": { "value": "/docs" } }]);
    let mut objects = vec![
        gateway("strict", json!([{ "name": "http", "protocol": "HTTP", "port": 80 }])),
        policy("strict", json!({ "allowList": [shop.address(7)] })),
        policy(
            "shared",
            json!({ "responseHeaders": [{ "name": "X-Edge", "value": "1" }] }),
        ),
        shared_route("open", &["team.test", "own.test"]),
        office,
        docs,
    ];
    for host in ["office.test", "a.office.test", "team.test", "own.test"] {
        objects.push(newer(site(host, host, "/", &[("haptic.rs/deny-list", "192.0.2.1")])?));
    }
    shop.apply("objects", &objects)?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    for host in ["office.test", "a.office.test"] {
        assert_eq!(shop.curl(host, "/").send().await?.status, 403, "{host}");
        assert_eq!(
            shop.curl(host, "/").source(&shop.address(7)).send().await?.served_by(),
            Some("new-1"),
            "{host}"
        );
        haptic
            .wait_for_message(0, &[&format!("Ingress shop/{host}"), "RouteConflict"])
            .await;
    }
    assert_eq!(result(&shop, "team.test", "/").await?, "new-1");
    assert_eq!(
        result(&shop, "team.test", "/docs").await?,
        "500",
        "the team's route, which has no Service"
    );
    assert_eq!(
        result(&shop, "own.test", "/").await?,
        "web-1",
        "nobody else loses anything"
    );
    Ok(())
}

on_haproxy!(newer_ingresses_leave_policies_and_routes:
    #[ignore = "make test-proxy, long"]
    newer_ingresses_leave_policies_and_routes_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    newer_ingresses_leave_policies_and_routes_on_3_4 = "3.4",
);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn defaults_give_no_request_to_the_ingresses() -> Result<()> {
    let defaults = json!({ "haptic.rs/deny-list": "192.0.2.1" });
    let (shop, _) = open_shared(&json!({ "default_annotations": defaults, "http3": { "enabled": true } })).await?;
    shop.add_libraries(&["annotations"])?;
    let objects = [
        gateway("own", json!([listener("https", "HTTPS", PORT + 1, None, &["wide"])])),
        shared_route("named", &["plain.test", "guarded.test"]),
        newer(site("plain", "plain.test", "/", &[("haptic.rs/max-body-size", "1m")])?),
        newer(site("guarded", "guarded.test", "/", &[CLOSED])?),
    ];
    shop.apply("objects", &objects)?;
    let _haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    assert_eq!(result(&shop, "plain.test", "/").await?, "new-1");
    assert_eq!(result(&shop, "guarded.test", "/").await?, "403");
    let own = address(&shop, PORT + 1);
    assert_eq!(
        tls::get(own, Sni::Name("shop.localhost"), "shop.localhost")
            .await?
            .0
            .status,
        404
    );
    Ok(())
}

/// Returns a newer route for one match, which the RoutePolicy `closed` protects if `is_closed`.
fn route_for(name: &str, host: &str, path: &Value, is_closed: bool) -> Value {
    let mut route = newer(shared_route(name, &[host]));
    route["spec"]["rules"][0]["matches"] = json!([{ "path": path }]);
    if is_closed {
        let policy = json!({ "group": "haptic.rs", "kind": "RoutePolicy", "name": "closed" });
        route["spec"]["rules"][0]["filters"] = json!([{ "type": "ExtensionRef", "extensionRef": policy }]);
    }
    route
}

fn closing_policy() -> Value {
    let mut policy = object("RoutePolicy", "closed", json!({ "allowList": [CLOSED.1] }));
    policy["apiVersion"] = "haptic.rs/v1alpha1".into();
    policy
}

async fn half_moved_hosts_keep_their_protection(haproxy: HaproxyBuild) -> Result<()> {
    let (shop, wide) = open_shared(&json!({})).await?;
    shop.add_libraries(&["annotations"])?;
    let by_pattern = [CLOSED, ("haptic.rs/use-regex", "true")];
    let paths: [(_, &[_], _); 4] = [
        ("/", &[], json!({ "value": "/" })),
        ("/admin/docs", &[], json!({ "value": "/admin/docs" })),
        ("/admin", &[CLOSED], json!({ "value": "/admin" })),
        (
            "/report/[0-9]+",
            &by_pattern,
            json!({ "type": "RegularExpression", "value": "(?i)/report/[0-9]+.*" }),
        ),
    ];
    // Each bit of a state is an Ingress that remains. The last host is a wildcard, on which only `/` remains.
    let mut hosts: Vec<_> = (0..16).map(|state| (format!("s{state}.wide.test"), state)).collect();
    hosts.push(("*.wild.test".to_owned(), 1));
    let mut objects = vec![closing_policy()];
    for (number, (host, state)) in hosts.iter().enumerate() {
        for (bit, (path, annotations, matching)) in paths.iter().enumerate() {
            let name = format!("h{number}-{bit}");
            objects.push(route_for(&name, host, matching, !annotations.is_empty()));
            if state & (1 << bit) != 0 {
                objects.push(site(&name, host, path, annotations)?);
            }
        }
    }
    shop.apply("objects", &objects)?;
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    for (host, state) in hosts {
        let host = host.replace('*', "a");
        for (bit, path) in ["/", "/admin/docs"].into_iter().enumerate() {
            let expected = if state & (1 << bit) == 0 { "new-1" } else { "web-1" };
            assert_eq!(result(&shop, &host, path).await?, expected, "{host}{path}");
        }
        for path in [
            "/admin",
            "/admin/users",
            "/admin;a",
            "/a/..%2Fadmin",
            "/report/7",
            "/REPORT/7/a",
        ] {
            assert_eq!(result(&shop, &host, path).await?, "403", "{host}{path}");
        }
    }
    assert_eq!(served_certificate(&shop, "s1.wide.test").await?, *wide.der);
    Ok(())
}

on_haproxy!(half_moved_hosts_keep_their_protection:
    #[ignore = "make test-proxy, long"]
    half_moved_hosts_keep_their_protection_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    half_moved_hosts_keep_their_protection_on_3_4 = "3.4",
);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn routes_take_paths_from_ingresses_only_with_their_consent() -> Result<()> {
    let (shop, _) = open_shared(&json!({})).await?;
    shop.add_libraries(&["annotations"])?;
    let [root, admin] = ["/", "/admin"].map(|path| json!({ "value": path }));
    let mut hostless = route_for("hostless", "", &admin, true);
    hostless["spec"]["hostnames"] = json!([]);
    let objects = [
        closing_policy(),
        // The routes of the other namespace have no Service, so their requests get 500.
        site("kept", "kept.test", "/", &[])?,
        foreign(route_for("uninvited", "kept.test", &admin, false)),
        site("joint", "joint.test", "/", &[])?,
        route_for("joint", "joint.test", &root, false),
        foreign(route_for("neighbour", "joint.test", &admin, false)),
        site("guarded", "guarded.test", "/", &[CLOSED])?,
        route_for("forgetful", "guarded.test", &admin, false),
        site("hostless", "", "/", &[])?,
        hostless,
    ];
    shop.apply("objects", &objects)?;
    let _haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    for (host, expected) in [
        ("kept", "web-1"),
        ("joint", "500"),
        ("guarded", "403"),
        ("unknown", "403"),
    ] {
        assert_eq!(
            result(&shop, &format!("{host}.test"), "/admin").await?,
            expected,
            "{host}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "make test-proxy"]
async fn listener_sets_of_two_namespaces_use_a_wildcard_certificate_for_their_own_hosts() -> Result<()> {
    let (shop, _) = open_shared(&json!({})).await?;
    let star = Certificate::issue("*.corp.test")?;
    let mut edge = gateway("strict", json!([{ "name": "http", "protocol": "HTTP", "port": 80 }]));
    edge["spec"]["allowedListeners"] = json!({ "namespaces": { "from": "All" } });
    let mut objects = vec![edge.to_string()];
    for namespace in ["blog", "store"] {
        let host = format!("{namespace}.corp.test");
        let parent = json!({ "namespace": "shop", "name": "strict" });
        let listeners = [listener("https", "HTTPS", 443, Some(&host), &["star"])];
        let mut route = shared_route("web", &[&host]);
        route["spec"]["parentRefs"] = json!([{ "kind": "ListenerSet", "name": "web" }]);
        let set = object(
            "ListenerSet",
            "web",
            json!({ "parentRef": parent, "listeners": listeners }),
        );
        for mut object in [set, route, serde_norway::from_str(&star.manifest("star"))?] {
            object["metadata"]["namespace"] = namespace.into();
            objects.push(object.to_string());
        }
        let backend = service("new-1", SocketAddr::new(shop.address(31).parse()?, 9003), None);
        objects.push(backend.replace(r#""shop""#, &format!(r#""{namespace}""#)));
    }
    shop.apply("objects", &objects)?;
    let _haptic = Haptic::serve(&shop, &builds(&["3.4"])[0]).await?;
    for host in ["blog.corp.test", "store.corp.test"] {
        let (response, certificate) = tls::get(shop.https(), Sni::Name(host), host).await?;
        assert_eq!(
            (response.served_by(), certificate.to_vec()),
            (Some("new-1"), star.der.to_vec()),
            "{host}"
        );
    }
    Ok(())
}
