//! The semantics of the Ingress library.

use anyhow::Result;
use haptic_e2e::{CONFIG, Connection, HaproxyBuild, Haptic, Shop, on_haproxy};
use serde_json::{Value, json};

use super::fixtures::{annotated, ingress, outcome, rule, site, sync, wait_for_finding, wait_for_outcome, write};

/// Returns the head of the request as the backend received it.
async fn received(shop: &Shop, target: &str, headers: &str) -> Result<String> {
    let request = format!("GET {target} HTTP/1.1\r\nHost: a.test\r\nX-Reflect: 1\r\n{headers}\r\n");
    Ok(Connection::open(shop.http()).await?.request(&request).await?.body)
}

async fn paths_and_headers(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let paths = [
        ("/", "Prefix", "web"),
        ("/admin", "Prefix", "api"),
        ("/café", "Prefix", "api"),
        ("/%7euser//x", "Exact", "api"),
        ("/not a path", "Prefix", "api"),
    ];
    let rules = json!([rule("a.test", &paths), rule("b.test", &[("/public", "Prefix", "web")])]);
    write(&shop, "paths", &[ingress("paths", json!({ "rules": rules }))])?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    wait_for_finding(&haptic, "spec.rules[0].http.paths[4]").await;
    for (host, path, expected) in [
        ("a.test", "/", "web"),
        ("a.test", "/%61dmin/x", "api"),
        ("a.test", "//admin", "api"),
        ("a.test", "/x/%2e%2E/./admin", "api"),
        ("a.test", "/caf%c3%a9", "api"),
        ("a.test", "/~user/x", "api"),
        ("a.test", "/%%36%31dmin", "400"),
        ("b.test", "/public/x", "web"),
        ("b.test", "/public/../internal", "404"),
        ("b.test/public", "/internal", "400"),
    ] {
        assert_eq!(outcome(&shop, host, path).await, expected, "{host} {path}");
    }
    let head = received(&shop, "/x/../a%2fb/%7E?q=%61//../%zz", "").await?;
    assert!(head.starts_with("GET /a%2Fb/~?q=%61//../%zz "), "{head}");

    let names = [
        "X-Forwarded-Port",
        "X-Forwarded-Scheme",
        "X-Forwarded-Ssl",
        "X-Forwarded-Prefix",
        "X-Forwarded-For",
    ];
    let forged: String = names
        .iter()
        .chain(&["Proxy", "X_Forwarded_For", "X-Real-IP"])
        .map(|name| format!("{name}: forged\r\n"))
        .collect();
    let head = received(&shop, "/", &forged).await?;
    assert!(
        !head.contains("forged") && head.contains("x-forwarded-for: 127."),
        "{head}"
    );

    shop.edit(
        CONFIG,
        "  extraContext:\n",
        "  extraContext:\n    normalize_paths: false\n",
    )?;
    wait_for_outcome(&shop, "b.test", "/public/../internal", "web").await;
    Ok(())
}

on_haproxy!(paths_and_headers:
    #[ignore = "make test-proxy, long"]
    normalises_paths_and_replaces_forwarding_headers_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    normalises_paths_and_replaces_forwarding_headers_on_3_4 = "3.4",
);

fn classless(name: &str) -> Value {
    let mut object = ingress(name, json!({ "rules": [site(&format!("{name}.test"))] }));
    object["spec"]
        .as_object_mut()
        .expect("the spec is an object")
        .remove("ingressClassName");
    object
}

async fn classes_and_access_control(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    let class = "kubernetes.io/ingress.class";
    let admin = ingress(
        "admin",
        json!({ "rules": [rule("shop.localhost", &[("/admin", "Prefix", "web")])] }),
    );
    let default_class = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "spec": { "controller": "haptic.rs/ingress" },
        "metadata": { "name": "default", "annotations": { "ingressclass.kubernetes.io/is-default-class": "true" } },
    });
    let solver = annotated(
        classless("solver"),
        "nginx.ingress.kubernetes.io/whitelist-source-range",
        "0.0.0.0/0,::/0",
    );
    let objects = [
        default_class,
        classless("plain"),
        annotated(solver, class, "haptic"),
        annotated(classless("foreign"), class, "nginx"),
        annotated(admin, "nginx.ingress.kubernetes.io/auth-url", "http://127.0.0.1:1/"),
    ];
    write(&shop, "classes", &objects)?;
    let haptic = Haptic::serve(&shop, &haproxy).await?;
    for (host, expected) in [("plain.test", "web"), ("solver.test", "web"), ("foreign.test", "404")] {
        assert_eq!(outcome(&shop, host, "/").await, expected, "{host}");
    }
    // The open route for `/` leads to the same Service and must not take these requests.
    for path in ["/admin", "/admin/x", "/%61dmin"] {
        assert_eq!(outcome(&shop, "shop.localhost", path).await, "403", "{path}");
    }
    wait_for_finding(&haptic, "auth-url").await;
    shop.edit(
        CONFIG,
        "  extraContext:\n",
        "  extraContext:\n    unenforced_access_control: serve\n",
    )?;
    wait_for_outcome(&shop, "shop.localhost", "/admin", "web").await;
    shop.edit(CONFIG, "control: serve", "control: close")?;
    wait_for_outcome(&shop, "shop.localhost", "/admin", "403").await;
    Ok(())
}

on_haproxy!(classes_and_access_control:
    #[ignore = "make test-proxy, long"]
    honours_the_class_annotation_and_closes_protected_routes_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    honours_the_class_annotation_and_closes_protected_routes_on_3_4 = "3.4",
);

async fn service_ports(haproxy: HaproxyBuild) -> Result<()> {
    let shop = Shop::open().await?;
    shop.edit(
        CONFIG,
        "  extraContext:\n",
        &format!("  extraContext:\n    dns_servers: ['{}:5353']\n", shop.address(1)),
    )?;
    let service = |name: &str, spec: Value| json!({ "apiVersion": "v1", "kind": "Service", "metadata": { "name": name, "namespace": "shop" }, "spec": spec });
    shop.configure(&json!({ "external_names": { "allowed_networks": [shop.address(31)] } }))?;
    let ports = |udp: u16, tcp: u16| json!([{ "name": "quic", "port": udp, "protocol": "UDP" }, { "name": "http", "port": tcp }]);
    let mut external = ingress(
        "external",
        json!({ "rules": [rule("external.test", &[("/", "Prefix", "external")])] }),
    );
    external["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"]["port"] = json!({ "name": "http" });
    let objects = [
        service(
            "external",
            json!({ "type": "ExternalName", "externalName": shop.address(31), "ports": ports(1, 9003) }),
        ),
        external,
        service("both", json!({ "ports": ports(80, 80) })),
        json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4", "ports": ports(1, 9003),
            "metadata": { "name": "both", "namespace": "shop", "labels": { "kubernetes.io/service-name": "both" } },
            "endpoints": [{ "addresses": [shop.address(32)], "targetRef": { "name": "p".repeat(253) } }],
        }),
        ingress(
            "fallback",
            json!({
                "rules": [{ "host": "fallback.test" }],
                "defaultBackend": { "service": { "name": "both", "port": { "number": 80 } } },
            }),
        ),
        ingress(
            "both",
            json!({ "rules": [rule("both.test", &[("/", "Prefix", "both")])] }),
        ),
    ];
    let _haptic = Haptic::serve(&shop, &haproxy).await?;
    write(&shop, "ports", &objects)?;
    sync(&shop, "ports").await?;
    for host in ["external.test", "both.test", "fallback.test"] {
        wait_for_outcome(&shop, host, "/", "new").await;
    }
    Ok(())
}

on_haproxy!(service_ports:
    #[ignore = "make test-proxy, long"]
    finds_the_tcp_port_and_the_named_port_of_an_external_name_on_3_2 = "3.2",
    #[ignore = "make test-proxy"]
    finds_the_tcp_port_and_the_named_port_of_an_external_name_on_3_4 = "3.4",
);
