//! Groups the endpoints of a Service by the zones and nodes whose HAProxy pods prefer them.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// The fixed number of per-zone backends, for HAProxy versions that cannot add backends at run time.
const ZONE_SLOTS: usize = 6;
/// The maximum number of per-zone backends for one Service port, and likewise of per-node ones. Further nodes use their
/// zone's backend, and further zones the main one.
const MAX_LOCALITIES: usize = 256;

pub(crate) struct NearbyInput {
    /// The Service's `spec.trafficDistribution`.
    pub(crate) distribution: Option<String>,
    pub(crate) slices: Vec<Value>,
    /// Whether HAProxy can add backends at run time.
    pub(crate) adds_backends: bool,
}

pub(crate) struct EndpointGroup {
    /// The end of the backend's name.
    pub(crate) name: String,
    /// `zone:NAME` or `node:NAME`, or `None` for an unused slot.
    pub(crate) place: Option<String>,
    /// EndpointSlices with only the endpoints of the group.
    pub(crate) slices: Vec<Value>,
}

/// Zones or nodes, with the fields of an endpoint that assign it to one.
struct TopologyLevel {
    name: &'static str,
    hint: &'static str,
    location: &'static str,
    /// The values of `trafficDistribution` with which the location replaces a missing hint.
    distributions: &'static [&'static str],
}

const ZONE: TopologyLevel = TopologyLevel {
    name: "zone",
    hint: "forZones",
    location: "zone",
    distributions: &["PreferClose", "PreferSameZone", "PreferSameNode"],
};
const NODE: TopologyLevel = TopologyLevel {
    name: "node",
    hint: "forNodes",
    location: "nodeName",
    distributions: &["PreferSameNode"],
};

/// Returns the additional backends. Unless HAProxy can add them at run time, their names do not depend on the endpoints.
pub(crate) fn groups(input: NearbyInput) -> Vec<EndpointGroup> {
    let mut groups = ZONE.groups(&input);
    if input.adds_backends {
        groups.extend(NODE.groups(&input));
        return groups;
    }
    let mut zones = groups.into_iter();
    let slot = |number| {
        let (place, slices) = zones.next().map_or_default(|group| (group.place, group.slices));
        EndpointGroup {
            name: format!("zone:{number}"),
            place,
            slices,
        }
    };
    (1..=ZONE_SLOTS).map(slot).collect()
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

// === impl TopologyLevel ===

impl TopologyLevel {
    fn groups(&self, input: &NearbyInput) -> Vec<EndpointGroup> {
        let mut localities = BTreeMap::<&str, BTreeMap<usize, Vec<&Value>>>::new();
        let mut ready = 0;
        for (index, slice) in input.slices.iter().enumerate() {
            for endpoint in items(&slice["endpoints"])
                .iter()
                .filter(|endpoint| endpoint["conditions"]["ready"] != false)
            {
                let names = self.localities(endpoint, input.distribution.as_deref());
                // Such an endpoint would get no requests. kube-proxy also ignores all hints then.
                if names.is_empty() {
                    return Vec::new();
                }
                ready += 1;
                for name in names {
                    localities
                        .entry(name)
                        .or_default()
                        .entry(index)
                        .or_default()
                        .push(endpoint);
                }
            }
        }
        localities.retain(|_, slices| slices.values().map(Vec::len).sum::<usize>() < ready);
        let slice = |(index, endpoints): (usize, Vec<&Value>)| {
            let whole = &input.slices[index];
            json!({ "addressType": whole["addressType"], "ports": items(&whole["ports"]), "endpoints": endpoints })
        };
        let group = |(place, slices): (&str, BTreeMap<_, _>)| {
            let name = format!("{}:{place}", self.name);
            EndpointGroup {
                place: Some(name.clone()),
                name,
                slices: slices.into_iter().map(slice).collect(),
            }
        };
        localities.into_iter().take(MAX_LOCALITIES).map(group).collect()
    }

    /// Returns the names of the zones or nodes that prefer an endpoint.
    fn localities<'a>(&self, endpoint: &'a Value, distribution: Option<&str>) -> Vec<&'a str> {
        let mut names: Vec<_> = items(&endpoint["hints"][self.hint])
            .iter()
            .map(|hint| &hint["name"])
            .collect();
        if names.is_empty() && distribution.is_some_and(|distribution| self.distributions.contains(&distribution)) {
            names.push(&endpoint[self.location]);
        }
        let is_name = |name: &&str| {
            (1..=253).contains(&name.len())
                && name
                    .bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
        };
        let mut names: Vec<_> = names.into_iter().filter_map(Value::as_str).filter(is_name).collect();
        names.sort_unstable();
        names.dedup();
        names
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn localities(distribution: Option<&str>, endpoints: Value, adds_backends: bool) -> Vec<String> {
        let slices = vec![json!({ "addressType": "IPv4", "endpoints": endpoints })];
        let groups = groups(NearbyInput {
            distribution: distribution.map(str::to_owned),
            slices,
            adds_backends,
        });
        groups
            .into_iter()
            .map(|group| group.place.unwrap_or(group.name))
            .collect()
    }

    #[test]
    fn hints_win_over_the_location_and_every_ready_endpoint_needs_a_place() {
        let hinted = |zone| json!({ "zone": "x", "hints": { "forZones": [{ "name": zone }] } });
        let unready = json!({ "zone": "c", "conditions": { "ready": false } });
        assert_eq!(
            localities(None, json!([hinted("a"), hinted("b"), unready]), true),
            ["zone:a", "zone:b"]
        );
        assert_eq!(
            localities(Some("PreferClose"), json!([hinted("a"), { "zone": "b" }]), true),
            ["zone:a", "zone:b"]
        );
        for other in [json!({ "zone": "b" }), hinted("b c"), hinted("a")] {
            assert_eq!(localities(None, json!([hinted("a"), other]), true), [] as [String; 0]);
        }
    }

    #[test]
    fn older_versions_get_a_fixed_number_of_zones_and_no_nodes() {
        let endpoints = json!([{ "zone": "a", "nodeName": "m" }, { "zone": "b", "nodeName": "n" }]);
        let distribution = Some("PreferSameNode");
        assert_eq!(
            localities(distribution, endpoints.clone(), true),
            ["zone:a", "zone:b", "node:m", "node:n"]
        );
        assert_eq!(
            localities(distribution, endpoints, false),
            ["zone:a", "zone:b", "zone:3", "zone:4", "zone:5", "zone:6"]
        );
    }
}
