//! Assigns pod ports to the ports of Gateways. An assignment is stored only in the Gateway's Service.

use std::collections::BTreeSet;

use route_model::text;
use serde::Deserialize;
use serde_json::Value;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Input {
    /// Each Gateway and port, oldest first, with the `targetPort` that its Service has for it.
    requests: Vec<(String, Value, Value)>,
    /// The `targetPort` values of all Services of Gateways.
    used: Vec<Value>,
    first: u64,
    count: u64,
}

/// Returns each Gateway and port with its pod port, or with none if all are in use.
pub(crate) fn allocate(
    Input { requests, used, first, count }: Input,
) -> Result<Vec<(String, Value, Option<u64>)>, String> {
    let count = count.min(65_536_u64.saturating_sub(first));
    let in_range = |port: &Value| port.as_u64().filter(|port| (first..first + count).contains(port));
    let mut used: BTreeSet<u64> = used.iter().filter_map(in_range).collect();
    let (mut assigned, mut bindings) = (BTreeSet::new(), Vec::new());
    for (gateway, port, current) in requests {
        let start =
            u64::from_str_radix(&text::digest(&format!("{gateway}:{port}"), 8), 16).map_err(|it| it.to_string())?;
        let steps = if (used.len() as u64) < count { count } else { 0 };
        let free = || (0..steps).map(|step| first + (start + step) % count).find(|port| used.insert(*port));
        let pod_port = in_range(&current).filter(|port| !assigned.contains(port)).or_else(free);
        assigned.extend(pod_port);
        bindings.push((gateway, port, pod_port));
    }
    Ok(bindings)
}
