//! The owners of hosts through deletions, restarts and declarations.

use haptic_render::RESERVATION_SECONDS;

use super::{modes::NamedRules, *};

pub(super) const SHARE: &str = "haptic.rs/share-hosts-with";

/// Builds the Ingress `web` of a namespace.
pub(super) fn tenant(namespace: &str, host: &str, path: &str, annotations: &[(&str, &str)]) -> Value {
    let mut object = ingress("web", path, annotations);
    object["metadata"]["namespace"] = namespace.into();
    object["spec"]["rules"][0]["host"] = host.into();
    object
}

pub(super) fn with_settings(settings: Value, rules: NamedRules) -> Installation {
    let libraries = ["ssl", "annotations", "ingress-nginx"].map(|name| json!({ "name": name, "bundled": true }));
    let mut fixture = Fixture(json!({ "libraryRefs": libraries })).context(settings);
    fixture.0["validators"] = json!([{ "plugin": "rule", "routes": "v1" }]);
    Installation::with_rule(&fixture, rules)
}

impl Installation {
    /// Returns the lines of the route list for the routes that an output serves.
    pub(super) fn served(&self, output: &Output) -> Vec<Value> {
        let snapshot = self.0.store.lock().snapshot();
        let list = self
            .0
            .pipeline
            .route_list(&output.rendered, &snapshot)
            .unwrap()
            .unwrap();
        let lines = str::from_utf8(&list.file().content).unwrap().lines();
        let routes = lines.map(|line| serde_json::from_str::<Value>(line).unwrap());
        routes
            .filter(|route| route["match"]["type"] != "any" && route["action"] != "closed")
            .collect()
    }

    /// Returns `NAMESPACE HOST/PATH` for each route at a time.
    fn routes_at(&self, seconds: u64) -> Vec<String> {
        self.served(&self.execute_at(Now(seconds)))
            .iter()
            .map(describe)
            .collect()
    }

    fn restart(&self) {
        *self.0.memo.lock() = self.stored_memo();
    }
}

pub(super) fn describe(route: &Value) -> String {
    let [namespace, host, path] = [&route["owner"]["namespace"], &route["host"], &route["match"]["path"]];
    format!(
        "{} {}{}",
        namespace.as_str().unwrap(),
        host.as_str().unwrap(),
        path.as_str().unwrap()
    )
}

#[test]
fn an_owner_that_reinstalls_gets_its_host_back_with_its_guests() {
    let installation = with_settings(json!({}), NamedRules::default());
    let owner = tenant("shop", "shop.test", "/", &[(SHARE, "blog, search")]);
    let guests = ["blog", "search"].map(|name| tenant(name, "shop.test", &format!("/{name}"), &[]));
    installation.apply(guests.into_iter().chain([owner.clone()]));
    let all = ["blog shop.test/blog", "search shop.test/search", "shop shop.test/"];
    assert_eq!(installation.routes_at(0), all);

    installation.delete(&owner);
    assert_eq!(installation.routes_at(1), all[..2]);
    installation.restart();
    assert_eq!(installation.routes_at(100_000), all[..2]);

    installation.apply([owner]);
    assert_eq!(installation.routes_at(100_001), all);
    installation.apply([tenant("shop", "shop.test", "/", &[(SHARE, "search")])]);
    assert_eq!(installation.routes_at(100_002), all[1..]);
}

#[test]
fn an_abandoned_host_is_freed_at_the_time_that_the_finding_names() {
    for (has_restart, rival_waits) in [(false, false), (false, true), (true, false), (true, true)] {
        let installation = with_settings(json!({}), NamedRules::default());
        let old = tenant("old", "a.test", "/", &[]);
        let new = tenant("shop", "a.test", "/", &[]);
        installation.apply([old.clone()]);
        installation.execute();
        if rival_waits {
            installation.apply([new.clone()]);
        }
        installation.delete(&old);
        installation.execute_at(Now(60));
        if has_restart {
            installation.restart();
        }

        installation.apply([new]);
        let end = 60 + RESERVATION_SECONDS;
        let output = installation.execute_at(Now(end - 1));
        assert_eq!(output.next_change, Some(Now(end)));
        assert!(
            output
                .findings
                .iter()
                .any(|finding| finding.message.contains("1970-01-01T00:06:00Z"))
        );
        assert_eq!(installation.served(&output), [] as [Value; 0]);

        assert_eq!(installation.routes_at(end), ["shop a.test/"]);
        installation.apply([old]);
        assert_eq!(installation.routes_at(end + 1), ["shop a.test/"]);
        assert_eq!(installation.execute_at(Now(end + 1)).next_change, None);
    }
}

#[test]
fn a_write_that_is_never_stored_reserves_no_host() {
    let installation = with_settings(json!({}), NamedRules::default());
    installation.execute();
    let admission = installation.admission();
    for namespace in ["dry-run", "shop"] {
        let object = tenant(namespace, "a.test", "/", &[]);
        let denied = review_with(&admission, "ingresses", &object, RawChange::Upsert(raw(&object)));
        assert_eq!(denied, [] as [String; 0], "{namespace}");
    }
}

#[test]
fn the_most_specific_declaration_names_the_owner() {
    let settings = json!({ "host_owners": {
        "*": { "owner": "platform" },
        "*.preview.test": { "owner": "qa" },
        "pr-*.preview.test": { "owner": "pr-*" },
        "shop.test": { "owner": "shop", "guests": ["blog-*"] },
    } });
    let installation = with_settings(settings, NamedRules::default());
    for (namespace, host, is_served) in [
        ("platform", "any.test", true),
        ("qa", "other.test", false),
        ("qa", "deep.demo.preview.test", true),
        ("qa", "pr-1.preview.test", false),
        ("pr-2", "pr-2.preview.test", true),
        ("pr-3", "pr-2.preview.test", false),
        ("blog-en", "shop.test", true),
        ("platform", "shop.test", false),
    ] {
        installation.apply([tenant(namespace, host, "/path", &[])]);
        let routes = installation.routes_at(0);
        assert_eq!(
            routes.contains(&format!("{namespace} {host}/path")),
            is_served,
            "{routes:?}"
        );
    }

    let routes = installation.served(&installation.execute());
    let guest = routes.iter().find(|route| route["owner"]["namespace"] == "blog-en");
    assert_eq!(guest.unwrap()["hostNamespace"], "shop");
}

#[test]
fn a_declared_host_does_not_reach_the_wildcard_of_another_namespace() {
    let installation = with_settings(
        json!({ "host_owners": { "shop.test": { "owner": "shop" } } }),
        NamedRules::default(),
    );
    installation.apply([tenant("rival", "*.test", "/", &[])]);
    assert!(text(&installation.execute().rendered, "maps/host-default.map").contains("shop.test haptic-default"));
}

#[test]
fn a_central_namespace_gets_only_its_path_on_every_host() {
    let settings = json!({ "host_owners": { "*": { "paths": { "/oauth2": "auth" } } } });
    let installation = with_settings(settings, NamedRules::default());
    let mut secret = tls_secret();
    secret["metadata"]["namespace"] = "auth".into();
    installation.apply([secret, with_tls(tenant("auth", "shop.test", "/oauth2/start", &[]))]);
    let alone = installation.execute();
    assert!(!text(&alone.rendered, "maps/host-default.map").contains("shop.test"));

    installation.apply([tenant("shop", "shop.test", "/", &[])]);
    let output = installation.execute();
    let routes = installation.served(&output);
    assert_eq!(
        Vec::from_iter(routes.iter().map(describe)),
        ["auth shop.test/oauth2/start", "shop shop.test/"]
    );
    assert_eq!(routes[0]["hostNamespace"], "shop");
    assert_ne!(routes[1]["tls"]["certificate"], "own");
    assert_eq!(objects_with_errors(&output.findings), [] as [String; 0]);

    for path in ["/admin", "/oauth2x", "/oauth2/../admin", "/oauth2(|.*)"] {
        installation.apply([tenant("auth", "shop.test", path, &[])]);
        assert_eq!(installation.routes_at(0), ["shop shop.test/"], "{path}");
    }
}

#[test]
fn only_a_grant_for_challenges_lets_a_route_answer_them_on_the_host_of_an_ingress() {
    let libraries = ["ssl", "annotations", "gateway"].map(|name| json!({ "name": name, "bundled": true }));
    let mut gateway = gateway(80);
    gateway["spec"]["listeners"][0]["allowedRoutes"] = json!({ "namespaces": { "from": "All" } });
    let path = "/.well-known/acme-challenge/token";
    let solver = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": { "name": "solver", "namespace": "auth" },
        "spec": {
            "parentRefs": [{ "name": "edge", "namespace": "shop" }], "hostnames": ["shop.test"],
            "rules": [{ "matches": [{ "path": { "type": "Exact", "value": path } }], "backendRefs": [{ "name": "web", "port": 80 }] }],
        },
    });

    for is_strict in [false, true] {
        for (granted, is_served) in [("/oauth2", false), ("/.well-known/acme-challenge", true)] {
            let mut settings =
                json!({ "shared_gateways": ["shop/edge"], "host_owners": { "*": { "paths": { granted: "auth" } } } });
            if is_strict {
                settings["untrusted_tenants"] = true.into();
            }
            let mut fixture = Fixture(json!({ "libraryRefs": libraries })).context(settings);
            fixture.0["validators"] = json!([{ "plugin": "rule", "routes": "v1" }]);
            let installation = Installation::with_rule(&fixture, NamedRules::default());

            installation.apply([gateway.clone(), tenant("shop", "shop.test", "/", &[])]);
            installation.execute();
            installation.apply([tenant("auth", "shop.test", granted, &[]), solver.clone()]);
            let output = installation.execute();
            let has_solver = text(&output.rendered, "maps/shared-hosts.map").contains(path);
            let errors = objects_with_errors(&output.findings);
            assert_eq!(has_solver, is_served, "{granted} {is_strict}");
            assert_eq!(errors.contains(&"HTTPRoute auth/solver".to_owned()), !is_served);
        }
    }
}

#[test]
fn an_adopted_cache_does_not_reserve_a_host_again() {
    let installation = with_settings(json!({}), NamedRules::default());
    let old = tenant("old", "a.test", "/", &[]);
    installation.apply([old.clone()]);
    installation.execute();
    installation.delete(&old);
    installation.apply([tenant("shop", "a.test", "/", &[])]);
    installation.execute();
    let checkpoint = installation.0.memo.lock().clone();

    assert_eq!(installation.routes_at(1000), ["shop a.test/"]);
    installation.0.memo.lock().adopt(checkpoint, &[].into());
    assert_eq!(installation.routes_at(1001), ["shop a.test/"]);
}

#[test]
fn a_declaration_that_matches_nothing_fails_the_render() {
    for declarations in [
        json!({ "Shop.test": { "owner": "shop" } }),
        json!({ "a.*.test": { "owner": "shop" } }),
        json!({ "https://shop.test": { "owner": "shop" } }),
        json!({ "*": { "paths": { "/": "auth" } } }),
        json!({ "*": { "paths": { "oauth2": "auth" } } }),
    ] {
        let fixture = Fixture::libraries().context(json!({ "host_owners": declarations }));
        let error = fixture
            .renderer()
            .render(&fixture.inputs("{}"), &mut Memo::default())
            .unwrap_err();
        assert!(error.to_string().contains("host_owners has the"), "{error}");
    }
}
