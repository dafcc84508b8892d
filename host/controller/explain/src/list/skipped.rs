//! Lists the host names in objects that have findings or lack their class.

use std::sync::Arc;

use haptic_model::Severity;
use haptic_pipeline::lookups::field;
use haptic_route_reader::display::{distinct, printable};
use haptic_store::Object;
use haptic_util::json::items;
use serde_json::Value;

const ROUTE_KINDS: [&str; 6] = ["Ingress", "HTTPRoute", "GRPCRoute", "TLSRoute", "TCPRoute", "UDPRoute"];
/// Maximum number of rows for one object.
const MAX_HOSTS: usize = 1_000;

/// Returns the hosts, or the empty one for a route without any. Any kind with the usual fields counts as a route.
pub(super) fn hosts(object: &Arc<Object>, worst: Severity) -> Vec<String> {
    // A canary is part of another Ingress's route.
    if worst != Severity::Error && is_canary(object) {
        return Vec::new();
    }

    let spec = field(object, &["spec"]);
    let rule_hosts = items(&spec["rules"]).iter().map(|rule| &rule["host"]);
    let names = rule_hosts
        .chain(items(&spec["hostnames"]))
        .chain(items(&spec["hosts"]))
        .chain([&spec["host"], &spec["hostname"]])
        .filter_map(Value::as_str)
        .filter(|name| !name.is_empty());
    let hosts = distinct(names.take(MAX_HOSTS).map(printable).collect());

    let kind: &str = &object.reference().kind;
    if hosts.is_empty() && ROUTE_KINDS.contains(&kind) {
        vec![String::new()]
    } else {
        hosts
    }
}

fn is_canary(object: &Arc<Object>) -> bool {
    let annotations = field(object, &["metadata", "annotations"]);
    annotations
        .as_object()
        .is_some_and(|all| all.keys().any(|key| key.ends_with("/canary")))
}
