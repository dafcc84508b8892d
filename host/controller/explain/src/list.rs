//! The searchable list of a render's routes. The plugin `explain` reads them from the maps.

mod inputs;
mod read;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use haptic_model::{Finding, ObjectRef, Rendered, Severity};
use haptic_pipeline::lookups::certificates::Certificates;
pub use haptic_pipeline::lookups::certificates::RouteCertificate;
use haptic_store::Snapshot;
use serde::{Deserialize, Serialize};

use self::{inputs::Inputs, read::Reader};
use crate::RouteTracer;

/// The routes of one render, sorted by host and path. Building it reads every route, and a search compares only text.
pub struct RouteList {
    inputs: Inputs,
    /// Each route with the lower-case text that a search compares.
    routes: Vec<(ListedRoute, String)>,
    findings: BTreeMap<ObjectRef, Vec<Finding>>,
    /// The number of routes that use each backend.
    users: HashMap<String, usize>,
    /// Why routes are missing from the list.
    pub error: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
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
    #[serde(default)]
    pub conditions: Vec<String>,
    pub state: RouteState,
    #[serde(default)]
    pub policies: Vec<String>,
    #[serde(skip_serializing)]
    pub targets: Vec<ListedTarget>,
    /// `None` if the route belongs to no single object.
    #[serde(skip)]
    pub object: Option<ObjectRef>,
    #[serde(skip_deserializing)]
    pub certificate: Option<RouteCertificate>,
    /// The crt-lists and the default certificate of its bind.
    #[serde(skip_serializing)]
    certificates: Vec<String>,
    /// The number of its map entry, if it has one.
    #[serde(skip_serializing)]
    entry: usize,
    /// Whether it takes all requests that reach its part.
    #[serde(skip_serializing)]
    is_final: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RouteState {
    #[default]
    Active,
    /// Requests get 403, because the route's access control cannot be enforced.
    Closed,
    /// Some or all requests get an error in place of a backend.
    Failing,
    /// The object names the host, but has no route for it.
    Skipped,
    /// An earlier route takes all of its requests.
    Shadowed,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListedTarget {
    pub backend: Option<String>,
    /// The status with which HAProxy responds in place of a backend.
    pub status: Option<u64>,
    pub weight: Option<u64>,
    /// Further backends that take requests in its place.
    #[serde(default, skip_serializing)]
    pub copies: Vec<String>,
}

// === impl ListedTarget ===

impl ListedTarget {
    pub fn from_backend(name: &str) -> Self {
        Self {
            backend: Some(name.to_owned()),
            status: None,
            weight: None,
            copies: Vec::new(),
        }
    }
}

// === impl RouteList ===

impl RouteList {
    /// Lists the routes, and the hosts that objects with `findings` name without effect. This blocks.
    pub fn build(tracer: &RouteTracer, rendered: &Rendered, snapshot: &Snapshot, findings: &[Finding]) -> Self {
        let inputs = Inputs::new(rendered, snapshot, findings);
        let mut list = Self {
            inputs,
            routes: Vec::new(),
            findings: BTreeMap::new(),
            users: HashMap::new(),
            error: None,
        };
        for (object, finding) in findings
            .iter()
            .filter_map(|finding| Some((finding.object.clone()?, finding)))
        {
            list.findings.entry(object).or_default().push(finding.clone());
        }
        let mut routes;
        (routes, list.error) = Reader::new(tracer, rendered).read(&list.inputs.faulty, &list.findings);
        // The sort is stable, so the routes of one path stay in the order in which HAProxy tries them.
        routes.sort_by(|a, b| a.order().cmp(&b.order()));
        let mut certificates = Certificates::new(rendered);
        for mut route in routes {
            route.certificate = certificates.find(&std::mem::take(&mut route.certificates), &route.host);
            for backend in route.backends().collect::<BTreeSet<_>>() {
                *list.users.entry(backend.to_owned()).or_default() += 1;
            }
            let text = route.text(list.findings(&route));
            list.routes.push((route, text));
        }
        list
    }

    /// Returns whether another render has the same list, as it does after a change of endpoints.
    pub fn is_current(&self, rendered: &Rendered, snapshot: &Snapshot, findings: &[Finding]) -> bool {
        self.inputs == Inputs::new(rendered, snapshot, findings)
    }

    pub fn total(&self) -> usize {
        self.routes.len()
    }

    /// Returns the routes that have every word of the query. A host name also finds the wildcards that cover it.
    pub fn search(&self, query: &str) -> Vec<&ListedRoute> {
        let query = query.to_lowercase();
        let words = query
            .split_whitespace()
            .map(|word| word.split_once("://").map_or(word, |(_, rest)| rest));
        let words: BTreeSet<_> = words.collect();
        let matches = |(route, text): &&(ListedRoute, String)| {
            let domain = route.host.strip_prefix('*').filter(|domain| domain.starts_with('.'));
            words
                .iter()
                .all(|word| text.contains(word) || domain.is_some_and(|domain| word.ends_with(domain)))
        };
        self.routes.iter().filter(matches).map(|(route, _)| route).collect()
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
}

// === impl ListedRoute ===

impl ListedRoute {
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

    fn text(&self, findings: &[Finding]) -> String {
        let state = match self.state {
            RouteState::Active => "",
            RouteState::Closed => "closed",
            RouteState::Failing => "failing",
            RouteState::Skipped => "skipped",
            RouteState::Shadowed => "shadowed",
        };
        let severity = |finding: &Finding| {
            if finding.severity == Severity::Error {
                "error"
            } else {
                "warning"
            }
        };
        let codes: BTreeSet<_> = findings
            .iter()
            .flat_map(|finding| [severity(finding), finding.code.label()])
            .collect();
        let place = format!("{}{}", self.host, self.path);
        let object = self.object.as_ref().map(ToString::to_string);
        let texts = [&place, &self.matching]
            .into_iter()
            .chain(&object)
            .chain(&self.listener);
        let texts = texts.chain(&self.conditions).chain(&self.policies).map(String::as_str);
        texts
            .chain(self.backends())
            .chain([state])
            .chain(codes)
            .collect::<Vec<_>>()
            .join(" ")
            .to_lowercase()
    }
}
