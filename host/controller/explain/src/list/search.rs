//! Finds and ranks the routes that match every word of a query.

use std::collections::{BTreeMap, BTreeSet};

use haptic_model::{Finding, ObjectRef, Severity};
use haptic_pipeline::lookups::field;
use haptic_store::Snapshot;
use serde_json::Value;

use super::{CurrentFacts, ListedRoute, RouteList, RouteState, RouteStatus, missing_object};
use crate::{RouteQuery, notes::mentions};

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
    text: &'a str,
    /// Without a port.
    host: String,
    /// `None` if the word has no path.
    path: Option<String>,
    /// The best [`Self::closeness`] of any route.
    closest: Option<Closeness>,
    /// The objects of this name that have no route of their own, such as a canary, with their `spec`.
    companions: Vec<(&'a ObjectRef, Value)>,
}

/// How specifically a route matches a URL. HAProxy prefers the greater one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Closeness {
    is_exact_host: bool,
    is_exact_path: bool,
    prefix_bytes: usize,
}

// === impl RouteList ===

impl RouteList {
    pub fn search(&self, query: &str, snapshot: &Snapshot, facts: CurrentFacts<'_>) -> RouteMatches<'_> {
        let query = query.to_lowercase();
        let words: BTreeSet<_> = query.split_whitespace().take(MAX_WORDS).collect();
        let words: Vec<_> = words.into_iter().map(|text| Word::new(text, self, snapshot)).collect();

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
    fn new(text: &'a str, list: &RouteList, snapshot: &'a Snapshot) -> Self {
        let request = RouteQuery::new(text, "");
        let text = text.split_once("://").map_or(text, |(_, rest)| rest);
        let mut word = Self {
            text,
            host: request.host,
            path: text.contains('/').then_some(request.path),
            closest: None,
            companions: Vec::new(),
        };
        word.closest = list.routes.iter().filter_map(|(route, _)| word.closeness(route)).max();

        let (namespace, name) = text.split_once('/').unwrap_or(("", text));
        for object in list.kinds.iter().flat_map(|kind| snapshot.objects_by_kind(kind)) {
            let reference = object.reference();
            let is_named = *reference.name == *name && (namespace.is_empty() || *reference.namespace == *namespace);
            if is_named && !list.has_routes_of(reference) {
                word.companions.push((reference, field(object, &["spec"])));
            }
        }
        word
    }

    fn matches(&self, route: &ListedRoute, text: &str, status: &RouteStatus) -> bool {
        text.contains(self.text) || self.is_tag(status) || self.is_address(route) || self.is_companion(route)
    }

    fn is_tag(&self, status: &RouteStatus) -> bool {
        let mut codes = status.causes.iter().map(|cause| format!("{:?}", cause.code));
        self.text == status.state.label()
            || status.certificate_state.is_some_and(|state| self.text == state.label())
            || codes.any(|code| code.eq_ignore_ascii_case(self.text))
    }

    /// Returns whether the word is a host of the route, or a URL that no other route matches more closely.
    fn is_address(&self, route: &ListedRoute) -> bool {
        if self.path.is_none() {
            return self.has_host_of(route);
        }
        self.closest.is_some() && self.closeness(route) == self.closest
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

    /// Returns `None` if the word is no URL that the route can match. Of a pattern, only the literal start is compared.
    fn closeness(&self, route: &ListedRoute) -> Option<Closeness> {
        let path = self.path.as_ref().filter(|_| self.has_host_of(route))?;
        let is_match = match &route.prefix {
            Some(prefix) => format!("{path}/").starts_with(&prefix.to_lowercase()),
            None => route.path.eq_ignore_ascii_case(path),
        };
        is_match.then(|| Closeness {
            is_exact_host: route.host == self.host,
            is_exact_path: route.prefix.is_none(),
            prefix_bytes: route.prefix.as_ref().map_or(0, String::len),
        })
    }
}
