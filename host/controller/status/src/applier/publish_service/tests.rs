#![allow(clippy::unwrap_used, reason = "tests")]

use serde_json::{Value, json};

use super::*;

fn published_addresses(service: &Value) -> Vec<String> {
    service_addresses(decode(service).unwrap())
        .iter()
        .map(ToString::to_string)
        .collect()
}

#[test]
fn prefers_load_balancer_then_external_ips_then_cluster_ip() {
    let mut service = json!({
        "spec": { "type": "LoadBalancer", "clusterIP": "10.96.0.7", "externalIPs": ["192.0.2.9"] },
        "status": { "loadBalancer": { "ingress": [{ "ip": "192.0.2.1" }, { "hostname": "lb.example.com" }] } },
    });
    assert_eq!(published_addresses(&service), ["192.0.2.1", "lb.example.com"]);
    service["status"] = json!({ "loadBalancer": {} });
    assert_eq!(published_addresses(&service), ["192.0.2.9"]);
    service["spec"]["externalIPs"] = Value::Null;
    assert_eq!(published_addresses(&service), [""; 0], "the load balancer is pending");
    service["spec"]["type"] = json!("ClusterIP");
    assert_eq!(published_addresses(&service), ["10.96.0.7"]);
    service["spec"]["clusterIP"] = json!("None");
    assert_eq!(published_addresses(&service), [""; 0]);
}

#[test]
fn publishes_both_addresses_of_a_dual_stack_service() {
    let service = json!({ "spec": { "clusterIP": "fd00::7", "clusterIPs": ["fd00::7", "10.96.0.7"] } });
    assert_eq!(published_addresses(&service), ["10.96.0.7", "fd00::7"]);
}
