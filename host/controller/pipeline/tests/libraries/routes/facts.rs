//! The facts about a route's owner, its certificate and the settings.

use super::*;

#[test]
fn an_owner_has_its_age_its_namespace_and_its_lost_claims() {
    let installation = Installation::new(Rule::LOGIN);
    let created = |mut object: Value, time: &str| {
        object["metadata"]["creationTimestamp"] = time.into();
        object
    };
    installation.apply([
        labelled(
            json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "shop" } }),
            "trusted",
        ),
        created(
            ingress("old", "/", &[("example.com/ticket", "7"), ("example.org/other", "")]),
            "2026-01-01T00:00:00Z",
        ),
        created(labelled(ingress("new", "/", &[]), "team"), "2026-01-02T00:00:00Z"),
    ]);
    let options = RouteListOptions {
        labels: vec!["trusted".to_owned()],
        annotations: vec!["example.com/*".to_owned()],
        ..RouteListOptions::default()
    };
    let text = installation.list_with(&RouteLister::new(options));
    let routes: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let [new, old] = &routes[..] else { panic!("{text}") };
    assert_eq!(
        [&new["action"], &new["owner"]["labels"], &old["action"]],
        [&json!("conflict"), &Value::Null, &json!("forward")]
    );
    let expected = json!({
        "kind": "Ingress", "namespace": "shop", "name": "old", "created": "2026-01-01T00:00:00Z",
        "annotations": { "example.com/ticket": "7" }, "namespaceLabels": { "trusted": "true" }, "namespaceAnnotations": {},
    });
    assert_eq!(old["owner"], expected);
}

#[test]
fn a_certificate_is_pending_own_or_for_another_host() {
    let installation = Installation::new(Rule::LOGIN);
    let mut foreign = with_tls(ingress("foreign", "/", &[]));
    foreign["spec"]["rules"][0]["host"] = "other.test".into();
    foreign["spec"]["tls"][0]["hosts"][0] = "other.test".into();
    installation.apply([
        with_tls(ingress("own", "/own", &[])),
        ingress("plain", "/plain", &[]),
        foreign,
    ]);
    let tls = |name: &str| installation.listed_routes(name).remove(0)["tls"].clone();
    assert_eq!(
        [&tls("own")["pending"], &tls("plain")["pending"]],
        [&json!(true), &Value::Null]
    );
    installation.apply([tls_secret()]);
    assert_eq!(
        [&tls("own")["certificate"], &tls("own")["pending"]],
        [&json!("own"), &Value::Null]
    );
    assert_eq!(tls("foreign")["certificate"], "other");
}

#[test]
fn a_route_has_its_class_and_its_rewrites() {
    let installation = Installation::new(Rule::LOGIN);
    let rewriting = ingress(
        "rewriting",
        "/a",
        &[("nginx.ingress.kubernetes.io/rewrite-target", "/")],
    );
    installation.apply([rewriting, gateway(8000), http_route("plain", "GET", None)]);
    assert_eq!(installation.listed_routes("rewriting")[0]["rewrites"], json!(["path"]));
    let mut challenge = http_route("challenge", "PUT", None);
    let rewrite =
        json!({ "hostname": "other.test", "path": { "type": "ReplacePrefixMatch", "replacePrefixMatch": "/" } });
    challenge["spec"]["rules"][0]["matches"][0]["path"] = json!({ "value": "/.well-known/acme-challenge" });
    challenge["spec"]["rules"][0]["filters"] = json!([{ "type": "URLRewrite", "urlRewrite": rewrite }]);
    installation.apply([challenge]);
    assert_eq!(
        installation.listed_routes("challenge")[0]["rewrites"],
        json!(["path", "host"])
    );
    let plain = installation.listed_routes("plain").remove(0);
    assert_eq!([&plain["class"], &plain["rewrites"]], [&json!("haptic"), &Value::Null]);
}

#[test]
fn peers_that_can_name_any_client_are_among_the_networks() {
    for setting in ["trusted_proxies", "proxy_protocol_sources"] {
        for (peers, expected) in [
            ("192.0.2.0/24", json!(["10.0.0.0/8", "192.0.2.0/24"])),
            ("0.0.0.0/0", Value::Null),
        ] {
            let libraries = ["ssl", "annotations"].map(|name| json!({ "name": name, "bundled": true }));
            let fixture = Fixture(json!({ "libraryRefs": libraries, "extraContext": { setting: [peers] } }));
            let installation = Installation::with_rule(&fixture, Rule::LOGIN);
            installation.apply([ingress("office", "/", &[("haptic.rs/allow-list", "10.0.0.0/8")])]);
            assert_eq!(
                installation.listed_routes("office")[0]["access"]["networks"],
                expected,
                "{setting}: {peers}"
            );
        }
    }
}

#[test]
fn a_route_has_its_merged_options_and_every_backend() {
    let libraries = ["ssl", "annotations", "gateway"].map(|name| json!({ "name": name, "bundled": true }));
    let settings = json!({ haptic_model::LISTS_ROUTES_SETTING: true });
    let installation = Installation::with_rule(
        &Fixture(json!({ "libraryRefs": libraries, "extraContext": settings })),
        Rule::LOGIN,
    );
    let mut options = ingress(
        "options",
        "/",
        &[
            ("haptic.rs/rate-limit", "300/s"),
            ("haptic.rs/max-body-size", "0"),
            ("haptic.rs/response-timeout", "2s"),
            ("haptic.rs/request-headers", "Authorization: secret"),
            ("haptic.rs/fallback-service", "pages"),
        ],
    );
    options["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"]["port"] = json!({ "name": "http" });
    let pages = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": { "name": "pages", "namespace": "shop" },
        "spec": { "type": "ExternalName", "externalName": "pages.example", "ports": [{ "port": 81 }] },
    });
    let endpoints = json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
        "metadata": { "name": "web", "namespace": "shop", "labels": { "kubernetes.io/service-name": "web" } },
        "ports": [{ "name": "http", "port": 8080 }], "endpoints": [{ "addresses": ["10.0.0.1"] }],
    });
    let basic = [
        ("haptic.rs/backend-protocol", "HTTPS"),
        ("haptic.rs/backend-ca-secret", "ca"),
    ];
    installation.apply([
        ingress("basic", "/basic", &basic),
        options,
        pages,
        endpoints,
        gateway(8000),
        gateway_policy(json!({ "allowList": ["10.0.0.0/8"], "maxBodySize": "1k" })),
        http_route("inner", "GET", Some("login")),
    ]);

    let route = installation.listed_routes("options").remove(0);
    assert_eq!(route["options"]["responseTimeout"], 2000, "{route}");
    assert_eq!(route["options"]["requestHeaders"], json!(["Authorization"]));
    assert!(
        route["options"]["maxBodySize"].is_null() && !route.to_string().contains("secret"),
        "{route}"
    );
    assert_eq!(route["limits"]["rates"][0]["perSecond"], 300.0);
    let services = route["backends"]
        .as_array()
        .unwrap()
        .iter()
        .map(|backend| (&backend["service"], &backend["portNumber"]));
    assert_eq!(
        json!(services.collect::<Vec<_>>()),
        json!([["web", 80], ["pages", 81]]),
        "{route}"
    );

    let route = installation.listed_routes("basic").remove(0);
    assert_eq!(
        (&route["options"]["backendProtocol"], &route["backends"][0]["verified"]),
        (&json!("https"), &json!(true)),
        "{route}"
    );

    let expected = json!({ "allowList": ["10.0.0.0/8"], "basicAuthSecret": "shop/users", "maxBodySize": 1024 });
    assert_eq!(installation.listed_routes("inner")[0]["options"], expected);
}

#[test]
fn the_facts_for_the_list_change_no_other_file() {
    for libraries in [json!(["ssl", "ingress"]), json!(["ssl", "ingress-nginx", "gateway"])] {
        let references: Vec<_> = libraries
            .as_array()
            .unwrap()
            .iter()
            .map(|name| json!({ "name": name, "bundled": true }))
            .collect();
        let installations = [false, true].map(|is_listed| {
            let settings = json!({ haptic_model::LISTS_ROUTES_SETTING: is_listed });
            let silent = Rule {
                path: CONFIG_PATH,
                find: |_| Vec::new(),
            };
            Installation::with_rule(
                &Fixture(json!({ "libraryRefs": references, "extraContext": settings })),
                silent,
            )
        });
        let mut named = on_host("named");
        named["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"]["port"] = json!({ "name": "http" });
        let mut changes = random_changes(4);

        for step in 0..20 {
            let change = [RawChange::Upsert(raw(&named)), changes(), changes()];
            let [plain, listed] = installations.each_ref().map(|installation| {
                installation.change(&change);
                let files = installation
                    .execute()
                    .rendered
                    .files
                    .without("maps/haptic-route-facts.map");
                files
                    .iter()
                    .map(|(path, file)| (path.clone(), file.digest))
                    .collect::<Vec<_>>()
            });
            assert_eq!(plain, listed, "{libraries}, step {step}");
        }
    }
}

#[test]
fn a_tcp_service_has_the_number_of_its_named_port() {
    let libraries = ["ingress", "tcp"].map(|name| json!({ "name": name, "bundled": true }));
    let service = json!({ "port": 5432, "namespace": "shop", "service": "web", "service_port": "http" });
    let settings = json!({ "tcp_services": { "web": service } });
    let installation = Installation::with_rule(
        &Fixture(json!({ "libraryRefs": libraries, "extraContext": settings })),
        Rule::LOGIN,
    );

    let list = installation.list_with(&RouteLister::new(RouteListOptions::default()));
    let route: Value = serde_json::from_str(&list).unwrap();
    assert_eq!(route["backends"][0]["portNumber"], 80, "{route}");
}
