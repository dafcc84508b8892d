//! Lists the host names in objects that have findings. The plugin host keeps only the names without a route.

use crate::translation::Translation;
use serde::Deserialize;
use serde_json::Value;

use crate::words::printable;

const ROUTE_KINDS: [&str; 6] = ["Ingress", "HTTPRoute", "GRPCRoute", "TLSRoute", "TCPRoute", "UDPRoute"];
/// Maximum number of rows for one object.
const MAX_HOSTS: usize = 1_000;

#[derive(Deserialize)]
pub(crate) struct ObjectWithFindings {
    owner: usize,
    kind: String,
    spec: Value,
    /// The keys of its annotations.
    annotations: Vec<String>,
    has_error: bool,
}

/// Returns the hosts of each object.
#[expect(clippy::unnecessary_wraps, reason = "every translation returns a result")]
pub(crate) fn hosts(
    _: &mut Translation,
    objects: Vec<ObjectWithFindings>,
) -> crate::translation::Result<Vec<(usize, Vec<String>)>> {
    Ok(objects.iter().map(|object| (object.owner, object.hosts())).collect())
}

impl ObjectWithFindings {
    /// Returns the hosts, or the empty one for a route without any. Any kind with the usual fields counts as a route.
    fn hosts(&self) -> Vec<String> {
        // A canary is part of another Ingress's route.
        if !self.has_error && self.annotations.iter().any(|key| key.ends_with("/canary")) {
            return Vec::new();
        }
        let items = |field: &str| self.spec[field].as_array().into_iter().flatten();
        let rule_hosts = items("rules").map(|rule| &rule["host"]);
        let all = rule_hosts.chain(items("hostnames")).chain(items("hosts"));
        let names = all
            .chain([&self.spec["host"], &self.spec["hostname"]])
            .filter_map(Value::as_str);
        let hosts = crate::translation::distinct(
            names
                .filter(|name| !name.is_empty())
                .take(MAX_HOSTS)
                .map(printable)
                .collect(),
        );
        if hosts.is_empty() && ROUTE_KINDS.contains(&self.kind.as_str()) {
            vec![String::new()]
        } else {
            hosts
        }
    }
}
