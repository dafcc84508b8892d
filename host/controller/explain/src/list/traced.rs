//! Adds the states of its routes to the trace of a request.

use std::fmt;

use haptic_model::Finding;
use haptic_pipeline::{clock::Timestamp, routes::InputEntry};
use serde::Serialize;

use super::{CurrentFacts, FaultsByBackend, RouteList, RouteStatus, read::Reader};
use crate::{Explainer, RouteQuery, RouteResult, RouteState};

#[derive(Clone, Debug, Serialize)]
pub struct TracedRequest {
    #[serde(flatten)]
    pub result: RouteResult,
    /// The routes in the matching entries.
    pub routes: Vec<TracedRoute>,
}

#[derive(Clone, Debug, Serialize)]
pub struct TracedRoute {
    /// `None` if the route belongs to no single object.
    pub object: Option<String>,
    /// `None` on the HTTP and HTTPS ports.
    pub listener: Option<String>,
    #[serde(flatten)]
    pub status: RouteStatus,
}

impl RouteResult {
    /// Returns whether the request matches this entry of a map.
    pub(super) fn has_entry(&self, entry: &InputEntry) -> bool {
        let candidates = self.trace.listeners.iter().flat_map(|listener| &listener.candidates);
        let mut matching = candidates.map(|candidate| &candidate.entry).chain(&self.trace.entry);
        matching.any(|found| entry.is_at(&found.map, &found.key))
    }
}

impl Explainer<'_> {
    /// Traces a request, and derives the states of its routes as the route list does.
    pub fn trace(
        &self,
        query: &RouteQuery,
        now: Timestamp,
        faults: &FaultsByBackend,
        pod_findings: &[Finding],
    ) -> TracedRequest {
        let result = self.route(query);
        let is_matching = |entry: &InputEntry| result.has_entry(entry);

        let mut list = RouteList::with_findings(&self.rendered.findings);
        list.add(Reader::new(self.rendered).read_some(is_matching), self.rendered);

        let plan = &self.rendered.plan;
        let routes = list.routes.iter().map(|(route, _)| TracedRoute {
            object: route.object.as_ref().map(ToString::to_string),
            listener: route.listener.clone(),
            status: list.status(
                route,
                CurrentFacts {
                    plan,
                    now,
                    faults,
                    pod_findings,
                },
            ),
        });
        let routes = routes.filter(|route| route.status.state != RouteState::Shadowed);
        TracedRequest {
            routes: routes.collect(),
            result,
        }
    }
}

impl fmt::Display for TracedRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.result)?;
        for route in self.routes.iter().filter(|route| !route.status.causes.is_empty()) {
            let object = route.object.as_deref().unwrap_or("the configuration");
            write!(f, "\n{}: the route of {object}", route.status.state.label())?;
            if let Some(listener) = &route.listener {
                write!(f, " on {listener}")?;
            }
            writeln!(f)?;

            for cause in &route.status.causes {
                writeln!(f, "  cause: {}", cause.message)?;
            }
        }
        Ok(())
    }
}
