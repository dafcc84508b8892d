//! One page of the route list. The list is built for the first view after a change, so no change waits for it.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use haptic_explain::{ListedRoute, ListedTarget, RouteList, RouteTracer};
use haptic_model::{Finding, Plan, PlanId, SectionKind, ServerRecord, Severity};
use haptic_pipeline::clock::Timestamp;
use haptic_stages::events::Render;
use parking_lot::Mutex;
use serde::Serialize;

use crate::overview::{
    document::{
        TruncatedList,
        findings::{FindingEntry, entries},
    },
    traffic::{FleetTraffic, TrafficFigures},
};

/// Number of routes on a page. Each costs a query in every pod.
const PAGE_SIZE: usize = 25;
/// Time before its expiry from which a certificate is marked, in seconds.
const EXPIRY_NOTICE: u64 = 14 * 24 * 3600;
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
    unknown: Vec<String>,
    /// The number of listed routes with a backend that fails its requests.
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
    certificate_state: Option<CertificateState>,
    targets: Vec<TargetEntry>,
    /// The findings of the object, with errors first.
    findings: TruncatedList<FindingEntry>,
}

#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
enum CertificateState {
    Valid,
    Expiring,
    Expired,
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
    /// Whether most of the backend's requests fail.
    failing: bool,
}

// === impl RouteCache ===

impl RouteCache {
    /// Returns the list of a render, and calls `on_build` if it is new. This blocks, also while another view builds it.
    pub(super) fn get(&self, render: &Render, tracer: &RouteTracer, on_build: impl FnOnce()) -> Arc<RouteList> {
        let rendered = &render.output.rendered;
        let findings = &render.output.findings;
        let mut cached = self.0.lock();
        let known = cached
            .take()
            .filter(|(_, list)| list.is_current(rendered, &render.snapshot, findings));
        let list = known.map_or_else(
            || {
                on_build();
                Arc::new(RouteList::build(tracer, rendered, &render.snapshot, findings))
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
    /// Selects a page of the matches, or the nearest one that exists. `pod_findings` are the findings that the pods report.
    pub(super) fn new(
        list: &RouteList,
        render: &Render,
        (query, page): (&str, usize),
        pod_findings: &[Finding],
        now: Timestamp,
    ) -> Self {
        let matches = list.search(query);
        let backends = if list.total() == 0 {
            backend_names(&render.output.rendered.plan, query)
        } else {
            Vec::new()
        };
        let pages = matches.len().max(backends.len()).div_ceil(PAGE_SIZE).max(1);
        let page = page.clamp(1, pages);
        let shown = matches.iter().skip((page - 1) * PAGE_SIZE).take(PAGE_SIZE);
        let backends = backends.into_iter().skip((page - 1) * PAGE_SIZE).take(PAGE_SIZE);
        Self {
            backends: backends
                .map(|name| TargetEntry::new(ListedTarget::from_backend(name), list, render))
                .collect(),
            query: query.to_owned(),
            plan: render.plan(),
            deployed: false,
            total: list.total(),
            matches: matches.len(),
            page,
            pages,
            shown: shown
                .map(|route| RouteEntry::new(route, list, render, pod_findings, now))
                .collect(),
            error: list.error.clone(),
            pods: 0,
            failing: 0,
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

    pub(super) fn set_traffic(&mut self, traffic: FleetTraffic) {
        for entry in self
            .shown
            .iter_mut()
            .flat_map(|route| &mut route.targets)
            .chain(&mut self.backends)
        {
            entry.figures = traffic.figures(&entry.target);
            self.measuring |= entry.figures.as_ref().is_some_and(TrafficFigures::is_measuring);
            entry.failing = entry.figures.as_ref().is_some_and(TrafficFigures::is_failing);
        }
        self.failing = self
            .shown
            .iter()
            .filter(|route| route.targets.iter().any(|target| target.failing))
            .count();
        self.pods = traffic.pods();
        self.unknown = traffic.unknown;
    }
}

// === impl RouteEntry ===

impl RouteEntry {
    fn new(route: &ListedRoute, list: &RouteList, render: &Render, pod_findings: &[Finding], now: Timestamp) -> Self {
        let mut findings = list.findings(route).to_vec();
        findings.extend(
            pod_findings
                .iter()
                .filter(|finding| finding.object.is_some() && finding.object == route.object)
                .cloned(),
        );
        findings.sort_by_key(|finding| finding.severity != Severity::Error);
        let expires = route.certificate.as_ref().and_then(|certificate| certificate.expires);
        Self {
            route: route.clone(),
            object: route.object.as_ref().map(ToString::to_string),
            certificate_state: expires.map(|expires| match expires.0.checked_sub(now.0) {
                None => CertificateState::Expired,
                Some(..EXPIRY_NOTICE) => CertificateState::Expiring,
                Some(_) => CertificateState::Valid,
            }),
            targets: route
                .targets
                .iter()
                .map(|target| TargetEntry::new(target.clone(), list, render))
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
    fn new(target: ListedTarget, list: &RouteList, render: &Render) -> Self {
        let name = target.backend.as_deref().unwrap_or_default();
        let backend = render.output.rendered.plan.backends.get(name);
        Self {
            routes: list.users(name),
            endpoints: backend.map(|backend| backend.servers.iter().filter(|server| is_endpoint(server)).count()),
            target,
            figures: None,
            failing: false,
        }
    }
}

/// Returns the backends whose name contains `query`, except the libraries' own.
fn backend_names<'a>(plan: &'a Plan, query: &str) -> Vec<&'a str> {
    let names = plan.sections.iter().filter_map(|section| match section.kind {
        SectionKind::Core => section
            .name
            .strip_prefix("backend ")
            .or_else(|| section.name.strip_prefix("listen ")),
        SectionKind::Backend => Some(&*section.name),
        SectionKind::Servers | SectionKind::Profile => None,
    });
    names
        .filter(|name| name.contains(query) && !name.starts_with("haptic-"))
        .collect()
}

/// Returns false for the servers that HAProxy never counts as active.
fn is_endpoint(server: &ServerRecord) -> bool {
    server.weight > 0 && server.keywords.iter().all(|keyword| &*keyword.name != "backup")
}
