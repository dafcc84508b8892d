//! Counts the closed routes of each object, without the cost of the whole list.

use std::collections::{BTreeMap, BTreeSet};

use haptic_model::{Finding, ObjectRef, Rendered, Severity};
use haptic_pipeline::{clock::Timestamp, routes::InputEntry};

use super::{CurrentFacts, FaultsByBackend, RouteList, RouteState, read::Reader};

/// The routes of a render that the route list shows as closed.
#[derive(Debug, Default)]
pub struct ClosedRoutes {
    /// The routes without an object are under `None`.
    pub by_object: BTreeMap<Option<ObjectRef>, u64>,
    /// Why routes are missing.
    pub error: Option<String>,
}

impl ClosedRoutes {
    /// Reads only the namespaces with a finding that can close routes, which in most renders are none. This blocks.
    pub fn find(rendered: &Rendered, findings: &[Finding], now: Timestamp) -> Self {
        let closing = findings.iter().filter(|finding| may_close_routes(finding));
        let namespaces: BTreeSet<_> = closing.map(|finding| namespace(finding.object.as_ref())).collect();
        if namespaces.is_empty() {
            return Self::default();
        }

        // The configuration and cluster-scoped objects concern all namespaces.
        let is_selected =
            |entry: &InputEntry| namespaces.contains("") || namespaces.contains(namespace(entry.object()));
        let mut reader = Reader::new(rendered);
        let routes = reader.read_some(is_selected);

        let list = RouteList::with_findings(findings);
        let facts = CurrentFacts {
            plan: &rendered.plan,
            now,
            faults: &FaultsByBackend::new(),
            pod_findings: &[],
        };
        let mut by_object = BTreeMap::new();
        for route in routes {
            if list.status(&route, facts).state == RouteState::Closed {
                *by_object.entry(route.object).or_default() += 1;
            }
        }
        Self {
            by_object,
            error: reader.error,
        }
    }
}

fn may_close_routes(finding: &Finding) -> bool {
    finding.severity == Severity::Error || finding.reason() == "RouteClosed"
}

fn namespace(object: Option<&ObjectRef>) -> &str {
    object.map_or("", |object| &object.namespace)
}
