#![allow(clippy::unwrap_used, reason = "tests")]

use serde_json::json;

use super::*;

#[test]
fn ips_and_hostnames_use_separate_fields() {
    assert_eq!(
        to_json(&LoadBalancerEntry::new("2001:db8::1")),
        json!({ "ip": "2001:db8::1" })
    );
    assert_eq!(
        to_json(&LoadBalancerEntry::new("lb.example.com")),
        json!({ "hostname": "lb.example.com" })
    );
    for text in ["192.0.2.1", "lb.example.com"] {
        assert_eq!(LoadBalancerEntry::new(text).address().as_deref(), Some(text));
    }
}

#[test]
fn a_list_can_be_at_any_path_and_keeps_its_neighbours() {
    let fields = vec!["edge".to_owned(), "addresses".to_owned()];
    let location = ListLocation {
        api_version: "example.com/v1".into(),
        resources: "sites".into(),
        fields,
    };
    let entries = [LoadBalancerEntry::new("192.0.2.1")];
    let status = location.replace(&json!({ "edge": { "zone": "a" }, "ready": true }), &entries);
    assert_eq!(
        status,
        json!({ "edge": { "zone": "a", "addresses": [{ "ip": "192.0.2.1" }] }, "ready": true })
    );
    assert_eq!(location.entries(&status).unwrap(), entries);
    assert_eq!(location.entries(&Value::Null).unwrap(), []);
}

#[test]
fn unknown_fields_survive_a_round_trip() {
    let entry = json!({ "ip": "192.0.2.1", "future": 1, "ports": [{ "port": 80, "future": 2 }] });
    assert_eq!(to_json(&LoadBalancerEntry::deserialize(&entry).unwrap()), entry);
}
