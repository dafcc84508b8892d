//! Compares the analysis of a target with the engine's decisions.

use std::collections::BTreeMap;

use ipnet::IpNet;
use proptest::{option, prelude::*, sample::select};
use route_model::{AccessControl, Check, Filters, Fragments, OuterPolicy, store_networks};
use serde_json::json;

use super::*;

const CLIENTS: [&str; 4] = ["10.0.0.1", "192.0.2.1", "203.0.113.1", "2001:db8::1"];
/// Requests without credentials. Their headers claim an address that the lists allow.
const REQUESTS: [&str; 5] = [
    "GET /",
    "POST /open/a",
    "OPTIONS /\norigin: https://a.test\naccess-control-request-method: GET",
    "GET /.well-known/acme-challenge/a",
    "GET /\nx-client: 10.0.0.1",
];

fn protection(target: &Target, fragments: &BTreeMap<String, String>) -> Protection {
    protection_behind(&[], target, fragments)
}

fn protection_behind(trusted_peers: &[String], target: &Target, fragments: &BTreeMap<String, String>) -> Protection {
    let encoded = target.encode("shop/web");
    let parameters = encoded.splitn(3, '|').nth(2).unwrap_or_default();
    Protection::from_parameters(parameters, "/", trusted_peers, &mut |digest| {
        fragments.get(&format!("@{digest}")).cloned()
    })
}

fn target_with_policy(policy: Value) -> Target {
    serde_json::from_value(json!({ "backend": "web", "policy": policy })).unwrap()
}

fn only(list: &str) -> Value {
    json!([["allow", list], ["deny", "all"]])
}

fn networks(texts: &[&str]) -> Protection {
    Protection::Networks(texts.iter().map(|text| (*text).to_owned()).collect())
}

fn password() -> Value {
    json!({ "secret": "shop/users", "realm": "" })
}

fn service(fields: Value) -> Value {
    let mut auth = json!({ "destination": { "backend": "auth", "host": "auth", "path": "/" } });
    auth.as_object_mut()
        .unwrap()
        .extend(fields.as_object().unwrap().clone());
    auth
}

/// Chooses one of the values, or for most cases none.
fn rarely(values: Vec<Value>) -> impl Strategy<Value = Option<Value>> {
    option::weighted(0.3, select(values))
}

fn access_control() -> impl Strategy<Value = AccessControl> {
    let lists = vec![
        only("10.0.0.0/8"),
        only("10.0.0.0/24,192.0.2.0/24"),
        only("0.0.0.0/1,128.0.0.0/1"),
        json!([["deny", "192.0.2.0/24"]]),
        json!([["deny", "10.0.0.0/8"], ["allow", "all"]]),
        json!([["deny", "all"]]),
    ];
    let services = vec![
        service(json!({})),
        service(json!({ "exempt": "/open" })),
        service(
            json!({ "block": { "rules": [["if", ["$request_method", "=", "POST"], { "rules": [["return", 200, ""]] }]] } }),
        ),
    ];
    let fields = [
        ("addresses", option::weighted(0.6, select(lists)).boxed()),
        ("address_header", rarely(vec![json!("x-client")]).boxed()),
        (
            "trusted_proxies",
            rarely(vec![json!("192.0.2.0/24"), json!("0.0.0.0/0")]).boxed(),
        ),
        ("basic", rarely(vec![password()]).boxed()),
        (
            "api_key",
            option::weighted(0.1, Just(json!({ "secret": "shop/keys", "header": "x-key" }))).boxed(),
        ),
        ("auth", rarely(services).boxed()),
        (
            "certificate",
            option::weighted(
                0.1,
                any::<bool>().prop_map(|required| json!({ "ca": "", "required": required })),
            )
            .boxed(),
        ),
        ("satisfy_any", any::<bool>().prop_map(|flag| Some(json!(flag))).boxed()),
    ];
    fields
        .map(|(name, value)| value.prop_map(move |value| Some((name.to_owned(), value?))))
        .prop_map(|fields| serde_json::from_value(Value::Object(fields.into_iter().flatten().collect())).unwrap())
}

fn checks(id: &'static str) -> impl Strategy<Value = Vec<Check>> {
    let check = (select(vec!["jwt", "oidc", "rate-limit", "plugin:audit"]), any::<bool>()).prop_map(
        move |(name, is_optional)| Check {
            id: id.to_owned(),
            name: name.to_owned(),
            is_optional,
            ..Check::default()
        },
    );
    option::weighted(0.3, check).prop_map(Vec::from_iter)
}

fn targets() -> impl Strategy<Value = Target> {
    let snippets = vec![
        json!({ "access": [["allow", "all"]] }),
        json!({ "locations": [{ "match": "prefix", "path": "/open", "block": { "access": [["allow", "all"]], "proxy": true } }] }),
    ];
    let outer = (access_control(), checks("outer")).prop_map(|(access, checks)| OuterPolicy {
        access,
        checks,
        ..OuterPolicy::default()
    });
    let cors = option::of(select(vec!["pass", "options"]));
    (
        access_control(),
        checks("own"),
        option::of(outer),
        rarely(snippets),
        cors,
    )
        .prop_map(|(access, checks, outer, snippet, cors_mode)| {
            let cors = cors_mode.map(|_| vec!["*".to_owned()]);
            let filters = Filters {
                cors,
                cors_mode: cors_mode.map(str::to_owned),
                ..Filters::default()
            };
            let mut target = Target {
                policy: access.into(),
                checks,
                filters,
                ..Target::new("web")
            };
            target.policy.server = serde_json::from_value(snippet.unwrap_or(json!({}))).unwrap();
            target.enclose(outer.as_slice());
            target
        })
}

/// Sends a request while the authentication services deny it, and the request host is down.
fn is_forwarded(target: &Target, client: &str, request: &str) -> bool {
    let denial = || Subresponse {
        status: 401,
        ..Subresponse::default()
    };
    let mut world = TestEnvironment {
        responses: [denial(), denial()].into(),
        client: client.parse().ok(),
        ..TestEnvironment::default()
    };
    matches!(world.decide(target, request).unwrap().action, Action::Forward(_))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_engine_denies_every_request_that_the_protection_excludes(
        target in targets(),
        trusted_peer in option::of(select(vec!["203.0.113.0/24", "2001:db8::/32", "0.0.0.0/0"])),
    ) {
        let protection = protection_behind(&Vec::from_iter(trusted_peer.map(str::to_owned)), &target, &BTreeMap::new());
        for client in CLIENTS {
            let address: std::net::IpAddr = client.parse().unwrap();
            let is_excluded = match &protection {
                Protection::Login => true,
                Protection::Networks(all) => all.iter().all(|network| !network.parse::<IpNet>().unwrap().contains(&address)),
                Protection::None => false,
            };
            // A trusted proxy or a source of the PROXY protocol can name any client.
            let is_trusted = trusted_peer.is_some_and(|peer| peer.parse::<IpNet>().unwrap().contains(&address));
            let named_clients = CLIENTS.into_iter().filter(|named| is_excluded && (is_trusted || *named == client));
            for named in named_clients {
                for request in REQUESTS {
                    prop_assert!(!is_forwarded(&target, named, request), "{protection:?}, but {client} passes as {named} with {request}");
                }
            }
        }
    }
}

#[test]
fn ordinary_policies_have_their_protection() {
    for (policy, expected) in [
        (json!({}), Protection::None),
        (json!({ "basic": password() }), Protection::Login),
        (json!({ "auth": service(json!({})) }), Protection::Login),
        (
            json!({ "basic": password(), "auth": service(json!({})), "satisfy_any": true }),
            Protection::Login,
        ),
        (
            json!({ "basic": password(), "addresses": only("10.0.0.0/8") }),
            Protection::Login,
        ),
        (
            json!({ "basic": password(), "addresses": only("10.0.0.0/8"), "satisfy_any": true }),
            networks(&["10.0.0.0/8"]),
        ),
        (
            json!({ "addresses": only("10.0.0.0/8"), "guards": [{ "addresses": only("10.1.0.0/16,192.0.2.1") }] }),
            networks(&["10.1.0.0/16"]),
        ),
        (
            json!({ "addresses": only("10.0.0.0/8"), "trusted_proxies": "192.0.2.1" }),
            networks(&["10.0.0.0/8", "192.0.2.1/32"]),
        ),
        (
            json!({ "addresses": only("10.0.0.0/8"), "address_header": "x-client" }),
            Protection::None,
        ),
        (json!({ "addresses": only("0.0.0.0/1,128.0.0.0/1") }), Protection::None),
        (json!({ "addresses": [["deny", "192.0.2.0/24"]] }), Protection::None),
    ] {
        let target = target_with_policy(policy.clone());
        assert_eq!(protection(&target, &BTreeMap::new()), expected, "{policy}");
        let is_open = REQUESTS
            .iter()
            .any(|request| is_forwarded(&target, "203.0.113.1", request));
        assert_eq!(is_open, expected == Protection::None, "{policy}");
    }
}

#[test]
fn an_exempt_path_counts_only_if_the_route_can_have_it() {
    let encoded = target_with_policy(json!({ "auth": service(json!({ "exempt": "/oauth2/" })) })).encode("shop/web");
    let protection =
        |path| Protection::from_parameters(encoded.splitn(3, '|').nth(2).unwrap(), path, &[], &mut |_| None);
    assert_eq!(
        [protection("/app"), protection("/"), protection("/oauth2/a")],
        [Protection::Login, Protection::None, Protection::None]
    );
}

#[test]
fn a_stored_list_is_expanded_if_it_has_one_page() {
    let store = |networks: Vec<String>| {
        let mut fragments = Fragments::default();
        let reference = store_networks(networks.iter().map(String::as_str), &mut fragments).unwrap();
        let target = target_with_policy(json!({ "addresses": only(&reference) }));
        (protection(&target, &fragments.into_iter().collect()), reference)
    };
    let many = || (0..5_000).map(|number| format!("2001:db8:{number:x}::/64"));
    assert_eq!(store(vec!["10.0.0.0/8".to_owned()]).0, networks(&["10.0.0.0/8"]));
    let (large_list_protection, reference) = store(many().collect());
    assert_eq!(large_list_protection, networks(&[&reference]));
    assert_eq!(
        store(many().chain(["0.0.0.0/0".to_owned()]).collect()).0,
        Protection::None
    );
}
