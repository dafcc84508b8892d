//! One page of the route list. The list is built for the first view after a change, so no change waits for it.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use haptic_explain::{Cause, CurrentFacts, Explainer, ListedRoute, ListedTarget, RouteList, RouteState, RouteStatus};
use haptic_model::{PlanId, ServerRecord, Severity};
use haptic_stages::events::Render;
use parking_lot::Mutex;
use serde::Serialize;

use crate::overview::{
    backends,
    document::{
        TruncatedList,
        findings::{FindingEntry, entries},
    },
    traffic::{FleetTraffic, SilentPod, TrafficFigures},
};

/// Number of routes on a page. Each costs a query in every pod.
const PAGE_SIZE: usize = 25;
/// Time without a view after which the next event frees the list.
const KEPT_FOR: Duration = Duration::from_mins(10);

/// The list that was viewed last, and when.
#[derive(Default)]
pub(super) struct RouteCache(Mutex<Option<(Instant, Arc<RouteList>)>>);

/// The document that `/debug/routes` returns and the status page displays.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RoutePage {
    query: String,
    /// The render that is listed.
    plan: PlanId,
    /// Whether a pod is known to run that render.
    pub(super) deployed: bool,
    total: usize,
    matches: usize,
    /// 1-based.
    page: usize,
    pages: usize,
    shown: Vec<RouteEntry>,
    /// The matching backends, if the configuration has no routes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    backends: Vec<TargetEntry>,
    /// Why routes are missing from the list.
    error: Option<String>,
    /// The number of pods that the figures are summed over.
    pods: usize,
    /// Why figures are unknown.
    pub(super) unknown: Vec<String>,
    /// The pods whose worker or agent does not respond.
    unresponsive_pods: Vec<SilentPod>,
    /// The number of routes in each state, whether or not they match. Without routes, it counts the backends.
    states: BTreeMap<RouteState, usize>,
    /// The same for the state `failing`.
    failing: usize,
    /// Whether a rate needs a second reading.
    pub measuring: bool,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct RouteEntry {
    #[serde(flatten)]
    route: ListedRoute,
    object: Option<String>,
    #[serde(flatten)]
    status: RouteStatus,
    targets: Vec<TargetEntry>,
    /// The findings of the object, with errors first.
    findings: TruncatedList<FindingEntry>,
}

#[derive(Debug, Serialize)]
struct TargetEntry {
    #[serde(flatten)]
    target: ListedTarget,
    /// The number of routes that the backend's figures include.
    routes: usize,
    /// `None` if no template declares the backend with `backend()`.
    endpoints: Option<usize>,
    /// `None` if they are unknown.
    figures: Option<TrafficFigures>,
    /// Whether all servers of the backend fail in a pod.
    failing: bool,
    /// The outage of a backend that is listed without a route.
    #[serde(skip_serializing_if = "Option::is_none")]
    cause: Option<Cause>,
}

// === impl RouteCache ===

impl RouteCache {
    /// Returns the list of a render, and calls `on_build` if it is new. This blocks, also while another view builds it.
    pub(super) fn get(&self, render: &Render, on_build: impl FnOnce()) -> Arc<RouteList> {
        let rendered = &render.output.rendered;
        let findings = &render.output.findings;
        let mut cached = self.0.lock();
        let known = cached
            .take()
            .filter(|(_, list)| list.is_current(rendered, &render.snapshot, findings));
        let list = known.map_or_else(
            || {
                on_build();
                Arc::new(RouteList::build(rendered, &render.snapshot, findings))
            },
            |(_, list)| list,
        );
        *cached = Some((Instant::now(), list.clone()));
        list
    }

    /// Frees a list that nobody has viewed for a while. Never blocks.
    pub(super) fn release_unused(&self) {
        if let Some(mut cached) = self.0.try_lock() {
            cached.take_if(|(viewed, _)| viewed.elapsed() > KEPT_FOR);
        }
    }
}

// === impl RoutePage ===

impl RoutePage {
    /// Selects a page of the matches, or the nearest one that exists.
    pub(super) fn new(
        list: &RouteList,
        explainer: Explainer<'_>,
        (query, page): (&str, usize),
        facts: CurrentFacts<'_>,
    ) -> Self {
        let mut found = list.search(query, explainer, facts);
        let matches = found.routes.len();
        let mut backends = Vec::new();
        if list.total() == 0 {
            backends = backends::list(explainer.rendered, list, facts);
        }
        for backend in &backends {
            *found.states.entry(backend.state()).or_default() += 1;
        }
        backends.retain(|backend| backend.matches(query));

        let pages = matches.max(backends.len()).div_ceil(PAGE_SIZE).max(1);
        let page = page.clamp(1, pages);
        let shown = found.routes.into_iter().skip((page - 1) * PAGE_SIZE).take(PAGE_SIZE);
        let backends = backends.into_iter().skip((page - 1) * PAGE_SIZE).take(PAGE_SIZE);
        Self {
            backends: backends
                .map(|backend| TargetEntry {
                    cause: backend.cause,
                    ..TargetEntry::new(ListedTarget::from_backend(backend.name), list, facts)
                })
                .collect(),
            query: query.to_owned(),
            plan: explainer.rendered.plan.id,
            deployed: false,
            total: list.total(),
            matches,
            page,
            pages,
            shown: shown
                .map(|(route, status)| RouteEntry::new(route, status, list, facts))
                .collect(),
            error: list.error.clone(),
            pods: 0,
            failing: found.states.get(&RouteState::Failing).copied().unwrap_or(0),
            states: found.states,
            unresponsive_pods: Vec::new(),
            unknown: Vec::new(),
            measuring: false,
        }
    }

    pub(super) fn targets(&self) -> impl Iterator<Item = &ListedTarget> {
        self.shown
            .iter()
            .flat_map(|route| &route.targets)
            .chain(&self.backends)
            .map(|entry| &entry.target)
    }

    pub(super) fn set_traffic(&mut self, traffic: &FleetTraffic) {
        for entry in self
            .shown
            .iter_mut()
            .flat_map(|route| &mut route.targets)
            .chain(&mut self.backends)
        {
            entry.figures = traffic.figures(&entry.target);
            self.measuring |= entry.figures.as_ref().is_some_and(TrafficFigures::is_measuring);
        }
        self.pods = traffic.pods();
        self.unknown.clone_from(&traffic.unknown);
        self.unresponsive_pods = traffic
            .silent_pods
            .iter()
            .filter(|pod| pod.is_outage())
            .cloned()
            .collect();
    }
}

// === impl RouteEntry ===

impl RouteEntry {
    fn new(route: &ListedRoute, status: RouteStatus, list: &RouteList, facts: CurrentFacts<'_>) -> Self {
        let mut findings = list.findings(route).to_vec();
        findings.extend(
            facts
                .pod_findings
                .iter()
                .filter(|finding| finding.object.is_some() && finding.object == route.object)
                .cloned(),
        );
        findings.sort_by_key(|finding| finding.severity != Severity::Error);
        Self {
            route: route.clone(),
            object: route.object.as_ref().map(ToString::to_string),
            status,
            targets: route
                .targets
                .iter()
                .map(|target| TargetEntry::new(target.clone(), list, facts))
                .collect(),
            findings: TruncatedList {
                total: findings.len(),
                shown: entries(&findings),
            },
        }
    }
}

// === impl TargetEntry ===

impl TargetEntry {
    fn new(target: ListedTarget, list: &RouteList, facts: CurrentFacts<'_>) -> Self {
        let name = target.backend.as_deref().unwrap_or_default();
        let backend = facts.plan.backends.get(name);
        Self {
            routes: list.users(name),
            endpoints: backend.map(|backend| backend.servers.iter().filter(|server| is_endpoint(server)).count()),
            failing: facts.faults.get(name).is_some_and(|faults| faults.is_total),
            target,
            figures: None,
            cause: None,
        }
    }
}

/// Returns false for the servers that HAProxy never counts as active.
fn is_endpoint(server: &ServerRecord) -> bool {
    !server.disabled && server.weight > 0 && server.keywords.iter().all(|keyword| &*keyword.name != "backup")
}
