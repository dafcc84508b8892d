//! The searchable list of a render's routes. The crate `route-reader` reads them from the maps.

mod classes;
mod closed;
mod inputs;
mod labels;
mod read;
mod rows;
mod search;
mod skipped;
mod state;
mod traced;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use haptic_model::{Finding, ObjectRef, Rendered};
use haptic_pipeline::lookups::certificates::Certificates;
pub use haptic_pipeline::lookups::certificates::RouteCertificate;
use haptic_store::Snapshot;
use serde::Serialize;

use self::{classes::MissingClass, inputs::Inputs, read::Reader};
pub use self::{
    closed::ClosedRoutes,
    search::RouteMatches,
    state::{
        BackendFaults, Cause, CauseCode, CertificateState, CurrentFacts, FaultsByBackend, RouteState, RouteStatus,
        describe_fault,
    },
    traced::{TracedRequest, TracedRoute},
};

/// The routes of one render, sorted by host and path. Building it reads every route. It has nothing that
/// depends on endpoints or on the time.
#[derive(Default)]
pub struct RouteList {
    /// `None` unless the list has all routes of a render.
    inputs: Option<Inputs>,
    /// Each route with the lower-case text that a search compares.
    routes: Vec<(ListedRoute, String)>,
    findings: BTreeMap<ObjectRef, Vec<Finding>>,
    /// The objects that findings report as missing.
    missing: BTreeSet<ObjectRef>,
    /// The kinds of the objects that have routes.
    kinds: BTreeSet<Arc<str>>,
    /// The number of routes that use each backend.
    users: HashMap<String, usize>,
    /// Why routes are missing from the list.
    pub error: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct ListedRoute {
    /// Empty for any host.
    pub host: String,
    pub path: String,
    /// How the path or the connection is matched, in words.
    #[serde(rename = "match")]
    pub matching: String,
    /// `None` on the HTTP and HTTPS ports.
    pub listener: Option<String>,
    /// The subjects of the tests that a request must pass, such as `header x-canary`.
    pub conditions: Vec<String>,
    /// The state as far as the maps determine it. [`RouteList::status`] returns the whole state.
    #[serde(skip)]
    declared_state: RouteState,
    pub policies: Vec<String>,
    #[serde(skip)]
    pub targets: Vec<ListedTarget>,
    /// The backends of its authentication services.
    #[serde(skip)]
    dependencies: Vec<ListedTarget>,
    /// Set if that is why the object has no route.
    #[serde(skip)]
    missing_class: Option<MissingClass>,
    /// `None` if the route belongs to no single object.
    #[serde(skip)]
    pub object: Option<ObjectRef>,
    pub certificate: Option<RouteCertificate>,
    /// The crt-lists and the default certificate of its bind.
    #[serde(skip)]
    certificates: Vec<String>,
    /// The number of its map entry, if it has one.
    #[serde(skip)]
    entry: usize,
    /// Whether it takes all requests that reach its part.
    #[serde(skip)]
    is_final: bool,
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct ListedTarget {
    pub backend: Option<String>,
    /// The Service behind the backend, as `NAMESPACE/NAME`, if the backend's name has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// The status with which HAProxy responds in place of a backend.
    pub status: Option<u64>,
    pub weight: Option<u64>,
    /// Further backends that take requests in its place.
    #[serde(skip)]
    pub copies: Vec<String>,
    /// Whether the route responds to all requests before they reach the backend.
    #[serde(skip)]
    pub is_bypassed: bool,
    /// Whether a header or a cookie selects it, whatever its weight.
    #[serde(skip)]
    pub is_selectable: bool,
}

// === impl ListedTarget ===

impl ListedTarget {
    pub fn from_backend(name: &str) -> Self {
        Self {
            backend: Some(name.to_owned()),
            ..Self::default()
        }
    }

    fn service_reference(&self) -> Option<ObjectRef> {
        let (namespace, name) = self.service.as_ref()?.split_once('/')?;
        Some(ObjectRef::new("Service", namespace, name))
    }

    /// Names the Service, or else the backend.
    fn subject(&self) -> String {
        match self.service_reference() {
            Some(service) => service.to_string(),
            None => format!("backend {}", self.backend.as_deref().unwrap_or_default()),
        }
    }
}

// === impl RouteList ===

impl RouteList {
    /// Lists the routes, and the hosts that objects with `findings` or without a class name without effect. This blocks.
    pub fn build(rendered: &Rendered, snapshot: &Snapshot, findings: &[Finding]) -> Self {
        let mut list = Self::with_findings(findings);
        let inputs = Inputs::new(rendered, snapshot, findings);

        let mut reader = Reader::new(rendered);
        list.add(reader.read_all(&inputs, &list.findings), rendered);
        list.inputs = Some(inputs);
        list.error = reader.error;
        list
    }

    /// Returns whether another render has the same list, as it does after a change of endpoints.
    pub fn is_current(&self, rendered: &Rendered, snapshot: &Snapshot, findings: &[Finding]) -> bool {
        let Some(inputs) = &self.inputs else { return false };
        *inputs == Inputs::new(rendered, snapshot, findings)
    }

    pub fn total(&self) -> usize {
        self.routes.len()
    }

    pub fn routes(&self) -> impl Iterator<Item = &ListedRoute> {
        self.routes.iter().map(|(route, _)| route)
    }

    /// Returns the findings of the route's object.
    pub fn findings(&self, route: &ListedRoute) -> &[Finding] {
        route
            .object
            .as_ref()
            .and_then(|object| self.findings.get(object))
            .map_or(&[], Vec::as_slice)
    }

    /// Returns the number of routes that use a backend.
    pub fn users(&self, backend: &str) -> usize {
        self.users.get(backend).copied().unwrap_or(0)
    }

    fn with_findings(findings: &[Finding]) -> Self {
        let mut list = Self::default();
        for finding in findings {
            list.missing.extend(missing_object(finding).cloned());
            if let Some(object) = &finding.object {
                list.findings.entry(object.clone()).or_default().push(finding.clone());
            }
        }
        list
    }

    fn add(&mut self, mut routes: Vec<ListedRoute>, rendered: &Rendered) {
        // The sort is stable, so the routes of one path stay in the order in which HAProxy tries them.
        routes.sort_by(|a, b| a.order().cmp(&b.order()));

        let mut certificates = Certificates::new(rendered);
        for mut route in routes {
            route.certificate = certificates.find(&std::mem::take(&mut route.certificates), &route.host);
            for backend in route.backends().collect::<BTreeSet<_>>() {
                *self.users.entry(backend.to_owned()).or_default() += 1;
            }
            self.kinds
                .extend(route.object.as_ref().map(|object| object.kind.clone()));

            let text = search::searchable_text(&route, self.findings(&route));
            self.routes.push((route, text));
        }
    }
}

/// Returns the object that a finding reports as missing.
fn missing_object(finding: &Finding) -> Option<&ObjectRef> {
    let reference = finding.reference.as_ref()?;
    finding.has_detail("NotFound").then_some(&reference.object)
}

// === impl ListedRoute ===

impl ListedRoute {
    pub fn is_closed(&self) -> bool {
        self.declared_state == RouteState::Closed
    }

    fn backends(&self) -> impl Iterator<Item = &str> {
        self.targets.iter().filter_map(|target| target.backend.as_deref())
    }

    fn order(&self) -> impl Ord + use<'_> {
        (
            self.host.is_empty(),
            &self.host,
            self.path.is_empty(),
            &self.path,
            &self.listener,
        )
    }
}
