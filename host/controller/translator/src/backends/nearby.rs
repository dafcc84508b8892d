//! Groups the endpoints of a Service by the zones and nodes whose HAProxy pods prefer them.

use std::collections::BTreeMap;

use haptic_model::MinorVersion;

use super::{endpoints::SliceEndpoint, rules::HAPROXY_3_4};
use crate::services::Endpoint;

/// The fixed number of per-zone backends, for HAProxy versions that cannot add backends at run time.
const ZONE_SLOTS: usize = 6;
/// The maximum number of per-zone backends for one Service port, and likewise of per-node ones. Further nodes use their
/// zone's backend, and further zones the main one.
const MAX_LOCALITIES: usize = 256;

#[derive(Default)]
pub(super) struct EndpointGroup<'a> {
    /// The end of the backend's name.
    pub(super) name: String,
    /// `zone:NAME` or `node:NAME`, or `None` for an unused slot.
    pub(super) place: Option<String>,
    pub(super) endpoints: Vec<SliceEndpoint<'a>>,
}

#[derive(Clone, Copy)]
enum TopologyLevel {
    Zone,
    Node,
}

/// Returns the additional backends. Unless HAProxy can add them at run time, their names do not depend on the endpoints.
/// `distribution` is the Service's `spec.trafficDistribution`.
pub(super) fn groups<'a>(
    endpoints: &[SliceEndpoint<'a>],
    distribution: &str,
    haproxy: MinorVersion,
) -> Vec<EndpointGroup<'a>> {
    let mut groups = TopologyLevel::Zone.groups(endpoints, distribution);
    if haproxy >= HAPROXY_3_4 {
        groups.extend(TopologyLevel::Node.groups(endpoints, distribution));
        return groups;
    }

    groups.resize_with(ZONE_SLOTS, EndpointGroup::default);
    for (number, group) in (1..).zip(&mut groups) {
        group.name = format!("zone:{number}");
    }
    groups
}

fn is_locality(name: &str) -> bool {
    (1..=253).contains(&name.len())
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

// === impl TopologyLevel ===

impl TopologyLevel {
    fn groups<'a>(self, endpoints: &[SliceEndpoint<'a>], distribution: &str) -> Vec<EndpointGroup<'a>> {
        let ready: Vec<_> = endpoints.iter().filter(|(_, endpoint)| endpoint.is_ready()).collect();
        let mut localities = BTreeMap::<&str, Vec<SliceEndpoint>>::new();
        for &&(slice, endpoint) in &ready {
            let names = self.localities(endpoint, distribution);
            // Such an endpoint would get no requests. kube-proxy also ignores all hints then.
            if names.is_empty() {
                return Vec::new();
            }
            for name in names {
                localities.entry(name).or_default().push((slice, endpoint));
            }
        }
        localities.retain(|_, preferred| preferred.len() < ready.len());

        let level = match self {
            Self::Zone => "zone",
            Self::Node => "node",
        };
        let groups = localities
            .into_iter()
            .take(MAX_LOCALITIES)
            .map(|(place, endpoints)| EndpointGroup {
                name: format!("{level}:{place}"),
                place: Some(format!("{level}:{place}")),
                endpoints,
            });
        groups.collect()
    }

    /// Returns the names of the zones or nodes that prefer an endpoint.
    fn localities<'a>(self, endpoint: &'a Endpoint, distribution: &str) -> Vec<&'a str> {
        let hints = endpoint.hints.iter().flat_map(|hints| match self {
            Self::Zone => &hints.for_zones,
            Self::Node => &hints.for_nodes,
        });
        let mut names: Vec<_> = hints.map(|hint| hint.name.as_str()).collect();
        if names.is_empty() {
            match (self, distribution) {
                (Self::Zone, "PreferClose" | "PreferSameZone" | "PreferSameNode") => names.push(&endpoint.zone),
                (Self::Node, "PreferSameNode") => names.push(&endpoint.node_name),
                _ => {}
            }
        }

        names.retain(|name| is_locality(name));
        names.sort_unstable();
        names.dedup();
        names
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::{services::EndpointSlice, translation::parse};

    fn localities(distribution: Option<&str>, endpoints: Value, adds_backends: bool) -> Vec<String> {
        let slice: EndpointSlice = parse(&json!({ "addressType": "IPv4", "endpoints": endpoints })).unwrap();
        let endpoints: Vec<_> = slice.endpoints.iter().map(|endpoint| (&slice, endpoint)).collect();
        let haproxy = MinorVersion::new(3, if adds_backends { 4 } else { 2 });
        let groups = groups(&endpoints, distribution.unwrap_or_default(), haproxy);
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
