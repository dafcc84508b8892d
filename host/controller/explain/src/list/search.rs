//! Finds and ranks the routes that match every word of a query.

use std::collections::{BTreeMap, BTreeSet};

use haptic_model::{Finding, ObjectRef, Severity};
use haptic_pipeline::{lookups::field, routes::InputEntry};
use haptic_route_reader::route_maps;
use serde_json::Value;

use super::{CurrentFacts, ListedRoute, RouteList, RouteState, RouteStatus, missing_object};
use crate::{Action, Decision, Explainer, RouteQuery, notes::mentions};

/// Maximum number of words in a query. Each is compared with every route.
const MAX_WORDS: usize = 16;

pub struct RouteMatches<'a> {
    /// Routes of a host that the query names come first, then those with an outage, and then by host and path.
    pub routes: Vec<(&'a ListedRoute, RouteStatus)>,
    /// The number of routes in each state, whether or not they match.
    pub states: BTreeMap<RouteState, usize>,
}

/// A word of a query, in each of its readings.
struct Word<'a> {
    /// In lower case, and without the scheme of a URL.
    text: String,
    /// Without a port.
    host: String,
    /// `None` if the word is no URL.
    url: Option<TracedUrl>,
    /// Whether it has a scheme, and so can be nothing but a URL.
    has_scheme: bool,
    /// An Ingress often has the name of its Service. The name then means the Service only beside the word `Service`.
    may_name_service: bool,
    /// The objects of this name that have no route of their own, such as a canary, with their `spec`.
    companions: Vec<(&'a ObjectRef, Value)>,
}

/// Where the request engine sends a URL.
struct TracedUrl {
    /// The numbers of the map entries that it matches.
    entries: BTreeSet<usize>,
    /// One for each port that serves it.
    decisions: Vec<Decision>,
}

// === impl RouteList ===

impl RouteList {
    pub fn search(&self, query: &str, explainer: Explainer<'_>, facts: CurrentFacts<'_>) -> RouteMatches<'_> {
        let words: BTreeSet<_> = query.split_whitespace().take(MAX_WORDS).collect();
        let mut words: Vec<_> = words.into_iter().map(|text| Word::new(text, self, explainer)).collect();
        let is_service = |word: &Word<'_>| self.routes().flat_map(services).any(|service| service == word.text);
        if words.iter().any(|word| word.text == "service") && words.iter().any(is_service) {
            words.retain(|word| word.text != "service");
            for word in &mut words {
                word.may_name_service = true;
            }
        }

        let mut routes = Vec::new();
        let mut states = BTreeMap::new();
        for (route, text) in &self.routes {
            let status = self.status(route, facts);
            *states.entry(status.state).or_default() += 1;
            if words.iter().all(|word| word.matches(route, text, &status)) {
                routes.push((route, status));
            }
        }

        routes.sort_by_key(|(route, status)| {
            let is_named = words
                .iter()
                .any(|word| !route.host.is_empty() && word.host == route.host);
            // The other states keep their place, where a shadowed route follows the one that takes its requests.
            (!is_named, status.state.min(RouteState::Skipped))
        });
        RouteMatches { routes, states }
    }

    fn has_routes_of(&self, object: &ObjectRef) -> bool {
        self.routes
            .iter()
            .any(|(route, _)| route.object.as_ref() == Some(object))
    }
}

fn services(route: &ListedRoute) -> impl Iterator<Item = &str> {
    let targets = route.targets.iter().chain(&route.dependencies);
    targets.filter_map(|target| target.service.as_deref())
}

/// Returns the lower-case text of a route that does not change with its state.
pub(super) fn searchable_text(route: &ListedRoute, findings: &[Finding]) -> String {
    let mut texts = vec![format!("{}{}", route.host, route.path), route.matching.clone()];
    texts.extend(route.object.as_ref().map(ToString::to_string));
    texts.extend(route.listener.clone());
    texts.extend(route.conditions.iter().chain(&route.policies).cloned());
    texts.extend(route.backends().map(str::to_owned));

    let mut tags = BTreeSet::new();
    for finding in findings {
        let severity = match finding.severity {
            Severity::Error => "error",
            Severity::Warning => "warning",
        };
        tags.extend([severity, finding.code.label(), finding.reason()].map(str::to_owned));
        tags.extend(missing_object(finding).map(ToString::to_string));
    }
    texts.extend(tags);
    texts.join(" ").to_lowercase()
}

// === impl Word ===

impl<'a> Word<'a> {
    fn new(written: &str, list: &RouteList, explainer: Explainer<'a>) -> Self {
        let request = RouteQuery::new(written, "");
        let text = written.split_once("://").map_or(written, |(_, rest)| rest);
        // `shop/web` names an object.
        let has_host = request.host.contains('.') || list.routes().any(|route| route.host == request.host);
        let has_scheme = written.contains("://");
        let is_url = has_scheme || (has_host && text.contains('/'));

        let text = &*text.to_lowercase();
        let mut word = Self {
            text: text.to_owned(),
            url: is_url.then(|| TracedUrl::new(&request, explainer)),
            has_scheme,
            may_name_service: true,
            host: request.host,
            companions: Vec::new(),
        };

        let snapshot = explainer.snapshot;
        let (namespace, name) = text.split_once('/').unwrap_or(("", text));
        for object in list.kinds.iter().flat_map(|kind| snapshot.objects_by_kind(kind)) {
            let reference = object.reference();
            let is_named = *reference.name == *name && (namespace.is_empty() || *reference.namespace == *namespace);
            word.may_name_service &= !is_named;
            if is_named && !list.has_routes_of(reference) {
                word.companions.push((reference, field(object, &["spec"])));
            }
        }
        word
    }

    fn matches(&self, route: &ListedRoute, text: &str, status: &RouteStatus) -> bool {
        if self.has_scheme {
            return self.is_address(route);
        }

        let is_service = self.may_name_service && services(route).any(|service| service == self.text);
        is_service
            || text.contains(&self.text)
            || self.is_tag(status)
            || self.is_address(route)
            || self.is_companion(route)
    }

    fn is_tag(&self, status: &RouteStatus) -> bool {
        let mut codes = status.causes.iter().map(|cause| format!("{:?}", cause.code));
        self.text == status.state.label()
            || status.certificate_state.is_some_and(|state| self.text == state.label())
            || codes.any(|code| code.eq_ignore_ascii_case(&self.text))
    }

    /// Returns whether the word is a host of the route, or a URL that the route gets.
    fn is_address(&self, route: &ListedRoute) -> bool {
        match &self.url {
            None => self.has_host_of(route),
            Some(url) if route.declared_state == RouteState::Skipped => {
                url.entries.is_empty() && self.has_host_of(route)
            }
            Some(url) => url.ends_at(route),
        }
    }

    fn is_companion(&self, route: &ListedRoute) -> bool {
        let Some(owner) = &route.object else { return false };
        self.companions.iter().any(|(companion, spec)| {
            companion.kind == owner.kind
                && companion.namespace == owner.namespace
                && mentions(spec, std::slice::from_ref(&route.host))
        })
    }

    fn has_host_of(&self, route: &ListedRoute) -> bool {
        match route.host.strip_prefix('*') {
            Some(domain) => domain.starts_with('.') && self.host.ends_with(domain),
            None => !route.host.is_empty() && route.host == self.host,
        }
    }
}

// === impl TracedUrl ===

impl TracedUrl {
    fn new(request: &RouteQuery, explainer: Explainer<'_>) -> Self {
        let result = explainer.route(request);
        let all = InputEntry::read_all(&route_maps(), explainer.rendered);

        let mut entries = BTreeSet::new();
        for matching in all.iter().filter(|entry| result.has_entry(entry)) {
            entries.insert(matching.number);
            // A route with entries in several maps is listed under its first.
            let declared = matching.to_declared();
            let of_owner = all.iter().filter(|entry| entry.owner_number == matching.owner_number);
            let first = of_owner.filter(|entry| entry.to_declared().implies(&declared));
            entries.extend(first.map(|entry| entry.number));
        }

        let of_listeners = result
            .trace
            .listeners
            .into_iter()
            .filter_map(|listener| listener.decision);
        Self {
            entries,
            decisions: of_listeners.chain(result.trace.decision).collect(),
        }
    }

    /// An entry can have several routes, of which the decision names one.
    fn ends_at(&self, route: &ListedRoute) -> bool {
        let is_chosen = |decision: &Decision| {
            let is_of_object = match (&decision.route, &route.object) {
                (Some(name), Some(object)) => name.ends_with(&format!("{}/{}", object.namespace, object.name)),
                _ => true,
            };
            match &decision.action {
                Action::Forward { backend, .. } => is_of_object && route.backends().any(|own| own == backend),
                Action::Reply { status: 404, .. } if decision.route.is_none() => false,
                Action::Reply { .. } | Action::Close => is_of_object,
            }
        };
        self.entries.contains(&route.entry) && (self.decisions.is_empty() || self.decisions.iter().any(is_chosen))
    }
}
