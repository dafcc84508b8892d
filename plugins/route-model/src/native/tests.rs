#![allow(clippy::unwrap_used, reason = "tests")]

use serde_json::{Value, json};

use crate::{Route, RouteEntries, Target};

fn entries(matching: &Value, policy: &Value) -> RouteEntries {
    let targets = json!([{ "backend": "web", "policy": policy }]);
    let route = json!({ "name": "shop/web", "hosts": ["shop.test"], "match": matching, "targets": targets });
    let route: Route = serde_json::from_value(route).unwrap();
    route.entries(&route.matching.lookup()).unwrap()
}

fn native(policy: &Value) -> Option<String> {
    let value = entries(&json!({}), policy).value;
    assert_eq!(json!(Target::decode(&value).unwrap().0.policy), *policy, "the policy stays in the target");
    Some(value.split_once("native=")?.1.split('&').next()?.to_owned())
}

#[test]
fn networks_become_hexadecimal_prefixes() {
    let addresses = json!([["deny", "10.1.2.3"], ["allow", "10.0.0.0/8,172.31.0.1/14,fd00::/8"], ["deny", "all"]]);
    let expected = ",AFD,a0A,aAC1C,aAC1D,aAC1E,aAC1F,d0A010203,+direct=any";
    assert_eq!(native(&json!({ "addresses": addresses })).unwrap(), expected);
    assert_eq!(native(&json!({ "addresses": [["deny", "::/0"]] })).unwrap(), ",A,D,a,+direct=any");
}

#[test]
fn a_policy_is_covered_completely_or_not_at_all() {
    let list = json!([["deny", "10.0.0.0/8"]]);
    let long: Vec<_> = (0..100).map(|last| format!("10.0.0.{last}")).collect();
    for policy in [
        json!({ "addresses": list, "basic": { "secret": "shop/users", "realm": "" } }),
        json!({ "addresses": list, "address_header": "x-client" }),
        json!({ "addresses": list, "guards": [{ "addresses": list }] }),
        json!({ "addresses": list, "guards": [{ "limits": { "status": 429, "connections": 1 } }] }),
        json!({ "addresses": list, "rules": [["rewrite", "^", "/$host", "break"]] }),
        json!({ "addresses": list, "pattern": "^/other" }),
        json!({ "addresses": [["allow", "10.0.0.1"], ["deny", "10.0.0.0/8"]] }),
        json!({ "addresses": [["deny", long.join(",")]] }),
        json!({ "guards": [{ "addresses": list }], "rules": [["return", 302, "https://other.test"]] }),
    ] {
        assert_eq!(native(&policy), None, "{policy}");
    }
}

#[test]
fn a_pattern_marks_the_simple_tails_that_it_may_outrank() {
    let rivals = |path: &str| {
        let all = entries(&json!({ "type": "regex", "path": path, "ignore_case": true }), &json!({ "silent": true }));
        let keys = all.entries.iter().filter_map(|entry| entry.key.split_once(":shop.test/app"));
        (keys.map(|(length, _)| length).collect::<String>(), all.value.contains("claims="))
    };
    assert_eq!(rivals("/app"), (String::new(), true));
    assert_eq!(rivals("/app(/|$)(.*)"), ("04".to_owned(), true));
    assert_eq!(rivals("/App(/|$)(.*)"), ("049".to_owned(), false));
    assert_eq!(rivals("/app[0-9]"), ("04".to_owned(), false));
}
