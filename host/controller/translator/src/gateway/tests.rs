#![allow(clippy::unwrap_used, reason = "tests")]

use serde::Serialize;
use serde_json::{Value, json};

use super::{claims, class, listeners, permissions, ports, route};
use crate::{
    stages::UnitItem,
    translation::{
        Result, Translation,
        testing::{Translated, record},
    },
};

/// Runs the function of a unit. An object without a kind is an HTTPRoute.
pub(super) fn run<I: UnitItem, O: Serialize>(
    function: fn(&mut Translation, I) -> Result<O>,
    item: &Value,
    world: &Value,
) -> Translated {
    let mut item = item.clone();
    if let Some(fields) = item.as_object_mut() {
        fields.entry("kind").or_insert("HTTPRoute".into());
    }
    record(world, |translation| {
        let input = I::read(translation, &item.to_string())?;
        function(translation, input)
    })
}

/// The results of lookups. Each stage adds the values that it has emitted, as a render does.
struct World(Value);

impl World {
    /// Runs the stages for the Gateway `edge/main` with one HTTP listener. The Services `web`, `m` and `n` exist.
    fn with_listener(listener: Value) -> Self {
        let mut world = Self(json!({}));
        for (namespace, name) in [("edge", "web"), ("edge", "m"), ("edge", "n"), ("shop", "web")] {
            world.0[format!("object services {namespace} {name} spec")] = json!({ "ports": [{ "port": 80 }] });
        }
        let mut listeners = json!([{ "name": "http", "protocol": "HTTP", "port": 80 }]);
        listeners[0]
            .as_object_mut()
            .unwrap()
            .extend(listener.as_object().unwrap().clone());
        let metadata = json!({ "namespace": "edge", "name": "main" });
        let gateway = json!({ "metadata": metadata, "spec": { "gatewayClassName": "haptic", "listeners": listeners } });
        world.run(class::accept, &json!({ "metadata": { "name": "haptic" }, "spec": {} }));
        world.run(claims::claim_for_gateway, &gateway);
        world.run(ports::bind_own, &Value::Null);
        world.run(ports::publish_port, &json!(["edge/main", 80]));
        world.run(listeners::program_gateway, &gateway);
        world
    }

    fn run<I: UnitItem, O: Serialize>(
        &mut self,
        function: fn(&mut Translation, I) -> Result<O>,
        item: &Value,
    ) -> Translated {
        let translated = run(function, item, &self.0);
        translated.publish(&mut self.0);
        translated
    }

    fn route(&mut self, namespace: &str, mut spec: Value) -> Translated {
        spec["parentRefs"] = json!([{ "namespace": "edge", "name": "main" }]);
        self.run(
            |translation, input| route::translate(translation, &input),
            &json!({ "metadata": { "namespace": namespace, "name": "web" }, "spec": spec }),
        )
    }
}

fn rule(rule: Value) -> Value {
    World::with_listener(json!({}))
        .route("edge", json!({ "rules": [rule] }))
        .value[0]
        .take()
}

/// Returns the reason of a route's condition.
fn reason<'a>(route: &'a Translated, kind: &str) -> &'a Value {
    let conditions = route.status("rendered")["parents"][0]["conditions"].as_array().unwrap();
    &conditions.iter().find(|condition| condition["type"] == kind).unwrap()["reason"]
}

#[test]
fn a_route_attaches_only_where_namespace_and_host_are_allowed() {
    let selector =
        |name| json!({ "from": "Selector", "selector": { "matchLabels": { "kubernetes.io/metadata.name": name } } });
    for (namespaces, host, expected) in [
        (json!({ "from": "All" }), "a.shop.test", "Accepted"),
        (json!({ "from": "All" }), "*.test", "Accepted"),
        (json!({ "from": "All" }), "shop.test", "NoMatchingListenerHostname"),
        (json!({}), "a.shop.test", "NotAllowedByListeners"),
        (json!({ "from": "Selector" }), "a.shop.test", "NotAllowedByListeners"),
        (selector("shop"), "a.shop.test", "Accepted"),
        (selector("other"), "a.shop.test", "NotAllowedByListeners"),
    ] {
        let mut world =
            World::with_listener(json!({ "hostname": "*.shop.test", "allowedRoutes": { "namespaces": namespaces } }));
        let route = world.route(
            "shop",
            json!({ "hostnames": [host], "rules": [{ "backendRefs": [{ "name": "web", "port": 80 }] }] }),
        );
        assert_eq!(reason(&route, "Accepted"), expected, "{namespaces} {host}");
        assert_eq!(
            route.value[0]["places"][0].is_object(),
            expected == "Accepted",
            "{namespaces} {host}"
        );
    }
}

#[test]
fn a_backend_in_another_namespace_needs_a_grant_for_this_kind_and_name() {
    for (kind, name, expected) in [
        ("HTTPRoute", "web", "ResolvedRefs"),
        ("GRPCRoute", "web", "RefNotPermitted"),
        ("HTTPRoute", "db", "RefNotPermitted"),
    ] {
        let mut world = World::with_listener(json!({}));
        let from = json!([{ "group": "gateway.networking.k8s.io", "kind": kind, "namespace": "edge" }]);
        let spec = json!({ "from": from, "to": [{ "kind": "Service", "name": name }] });
        world.run(
            permissions::publish_grant,
            &json!({ "metadata": { "namespace": "shop" }, "spec": spec }),
        );
        let route = world.route(
            "edge",
            json!({ "rules": [{ "backendRefs": [{ "namespace": "shop", "name": "web", "port": 80 }] }] }),
        );
        assert_eq!(reason(&route, "ResolvedRefs"), expected, "{kind} {name}");
        assert_eq!(
            route.emitted("gateway-backends").len(),
            usize::from(expected == "ResolvedRefs"),
            "{kind} {name}"
        );
    }
}

#[test]
fn mirrors_and_backends_get_their_own_references() {
    let mirror = |name| json!([{ "type": "RequestMirror", "requestMirror": { "backendRef": { "name": name, "port": 80 }, "percent": 1 } }]);
    let backends =
        json!([{ "name": "m", "port": 80, "weight": 0 }, { "name": "web", "port": 80, "filters": mirror("n") }]);
    let translated =
        rule(json!({ "filters": mirror("m"), "backendRefs": backends, "timeouts": { "request": "1m5ms" } }));
    let filters = json!({ "timeout": 60_005, "deadline": 60_005, "mirror": ["10000:edge__m_80", "10000:edge__n_80"] });
    assert_eq!(
        translated["targets"],
        json!([{ "backend": "edge__web_80", "weight": 1, "filters": filters }])
    );
}

#[test]
fn a_rule_with_an_unusable_filter_keeps_its_requests() {
    for filter in [
        json!({ "type": "URLRewrite" }),
        json!({ "type": "CORS", "cors": { "allowOrigins": 1 } }),
        json!({ "type": "RequestRedirect", "requestRedirect": { "port": 65_536 } }),
        json!({ "type": "RequestHeaderModifier", "requestHeaderModifier": { "remove": ["Host"] } }),
    ] {
        let translated = rule(json!({ "filters": [filter], "backendRefs": [{ "name": "web", "port": 80 }] }));
        assert_eq!(
            translated["targets"],
            json!([{ "backend": "haptic-invalid" }]),
            "{filter}"
        );
        assert_eq!(translated["matches"], json!([{ "type": "prefix", "path": "/" }]));
    }
}

#[test]
fn a_gateway_keeps_its_pod_port_and_never_shares_it() {
    let mut pool = crate::gateway::ports::PodPortPool::new(9000, 2, [9000].into_iter());
    let ports = [("a/new:80", None), ("a/old:80", Some(9000)), ("a/copy:80", Some(9000))];
    assert_eq!(
        ports.map(|(name, current)| pool.assign(name, current)),
        [Some(9001), Some(9000), None]
    );
}

#[test]
fn a_rule_pays_for_each_pair_of_a_match_and_a_backend() {
    let with_size = |matches, backends| {
        let matches = vec![json!({ "path": { "value": "/a" } }); matches];
        let backends = vec![json!({ "name": "web", "port": 80 }); backends];
        World::with_listener(json!({})).route(
            "edge",
            json!({ "rules": [{ "matches": matches, "backendRefs": backends }] }),
        )
    };

    assert!(with_size(64, 16).spent < 100_000);
    assert!(with_size(2000, 2000).value.is_null());
}

#[test]
fn a_long_name_has_a_limited_number_of_wildcards() {
    assert!(permissions::with_wildcards(&"a.".repeat(100_000)).count() < 300);
}

#[test]
fn a_failed_route_is_closed_only_if_it_is_protected() {
    let close = |filter: &str, path: Value| {
        let rule = json!({ "matches": [{ "path": path }], "filters": [{ "type": filter }] });
        let spec = json!({ "parentRefs": [{ "name": "main" }], "hostnames": ["a.test"], "rules": [rule] });
        let mut world = World::with_listener(json!({})).0;
        world["item metadata namespace"] = json!("edge");
        world["item spec hostnames"] = spec["hostnames"].clone();
        world["item"] =
            json!({ "kind": "HTTPRoute", "metadata": { "namespace": "edge", "name": "web" }, "spec": spec });
        record(&world, route::closed::close)
    };
    let whole_host = "closed-paths.map edge|a.test/ true".to_owned();

    assert_eq!(close("CORS", json!({ "value": "/a" })).entries(), [""; 0]);

    let known = close("ExternalAuth", json!({ "value": "/a" }));
    assert!(
        known
            .entries()
            .iter()
            .any(|entry| entry.contains("|a.test|/a/ haptic-closed")),
        "{:?}",
        known.entries()
    );
    assert!(!known.entries().contains(&whole_host) && known.fallback_entries().contains(&whole_host));

    assert!(
        close("ExternalAuth", json!({ "type": "Unknown" }))
            .entries()
            .contains(&whole_host)
    );
}
