//! Compares two route lists.

use std::collections::{BTreeMap, BTreeSet};

use route_list::{Action, MatchType, Protocol};
use serde::Serialize;
use serde_json::Value;

use super::protection;
use crate::routes::listed::{ListedRoute, RouteKey};

/// A longer value of an option is not shown.
const MAX_SHOWN_BYTES: usize = 80;

type Describe = fn(&ListedRoute) -> String;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RouteChange {
    pub(super) change: ChangeKind,
    /// The host and the path.
    pub(super) route: String,
    pub(super) owner: String,
    pub(super) details: Vec<String>,
    /// What some of its requests no longer have to pass.
    pub(super) lost_protection: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum ChangeKind {
    Added,
    Removed,
    Changed,
}

/// The routes that get requests. Backends that differ in their policies have several lines with one key.
struct RouteTable<'a>(BTreeMap<RouteKey, Vec<&'a ListedRoute>>);

pub(super) fn compare(before: &[ListedRoute], after: &[ListedRoute]) -> Vec<RouteChange> {
    let before = RouteTable::new(before);
    let after = RouteTable::new(after);
    let keys: BTreeSet<_> = before.0.keys().chain(after.0.keys()).collect();

    let mut changes = Vec::new();
    for key in keys {
        changes.extend(match (before.0.get(key), after.0.get(key)) {
            (Some(old), Some(new)) => RouteChange::between(old, new),
            (None, Some(new)) => Some(RouteChange::added(new, before.find_wider(new[0]))),
            (Some(old), None) => Some(RouteChange::removed(old, after.find_wider(old[0]))),
            (None, None) => None,
        });
    }
    changes
}

/// Describes one part of the lines of a route.
fn describe(lines: &[&ListedRoute], part: impl Fn(&ListedRoute) -> String) -> String {
    let texts: BTreeSet<_> = lines.iter().map(|line| part(line)).collect();
    Vec::from_iter(texts).join("; ")
}

fn describe_option(lines: &[&ListedRoute], field: &str) -> String {
    describe(lines, |line| {
        line.route
            .options
            .get(field)
            .map_or("not set".to_owned(), Value::to_string)
    })
}

fn changed_options(old: &[&ListedRoute], new: &[&ListedRoute]) -> Vec<String> {
    let fields: BTreeSet<_> = old
        .iter()
        .chain(new)
        .flat_map(|line| line.route.options.keys())
        .collect();

    let mut details = Vec::new();
    for field in fields {
        let before = describe_option(old, field);
        let after = describe_option(new, field);
        if before == after {
            continue;
        }

        if before.len().max(after.len()) > MAX_SHOWN_BYTES {
            details.push(format!("{field} changes"));
        } else {
            details.push(format!("{field} {before} → {after}"));
        }
    }
    details
}

// === impl RouteChange ===

impl RouteChange {
    fn new(change: ChangeKind, lines: &[&ListedRoute], details: Vec<String>, lost_protection: Vec<String>) -> Self {
        Self {
            change,
            route: lines[0].title(),
            owner: describe(lines, ListedRoute::owner_name),
            details,
            lost_protection,
        }
    }

    /// `wider` is the route that had its requests until now.
    fn added(new: &[&ListedRoute], wider: Option<&[&ListedRoute]>) -> Self {
        let mut details = vec![describe(new, ListedRoute::access), describe(new, ListedRoute::outcome)];
        let lost = wider.map_or_default(|wider| protection::lost(wider, new));
        if let Some(wider) = wider.filter(|_| !lost.is_empty()) {
            let access = describe(wider, ListedRoute::access);
            details.push(format!("takes its requests from {} ({access})", wider[0].title()));
        }
        Self::new(ChangeKind::Added, new, details, lost)
    }

    /// `wider` is the route that gets its requests from now on.
    fn removed(old: &[&ListedRoute], wider: Option<&[&ListedRoute]>) -> Self {
        let mut details = vec![describe(old, ListedRoute::access), describe(old, ListedRoute::outcome)];
        if let Some(wider) = wider {
            let access = describe(wider, ListedRoute::access);
            details.push(format!("its requests go to {} ({access})", wider[0].title()));
        }

        let lost = wider.map_or_default(|wider| protection::lost(old, wider));
        Self::new(ChangeKind::Removed, old, details, lost)
    }

    fn between(old: &[&ListedRoute], new: &[&ListedRoute]) -> Option<Self> {
        let parts: [(&str, Describe); 5] = [
            ("", ListedRoute::access),
            ("state ", |line| line.state().to_owned()),
            ("backend ", ListedRoute::backends),
            ("TLS ", ListedRoute::tls),
            ("owner ", ListedRoute::owner_name),
        ];

        let mut details = Vec::new();
        for (label, part) in parts {
            let before = describe(old, part);
            let after = describe(new, part);
            if before != after {
                details.push(format!("{label}{before} → {after}"));
            }
        }
        details.extend(changed_options(old, new));

        // Filters and the routes of templates have no options.
        for field in ["access", "limits", "rewrites"] {
            let value = |line: &ListedRoute| line.to_json()[field].to_string();
            if details.is_empty() && describe(old, value) != describe(new, value) {
                details.push(format!("{field} {} → {}", describe(old, value), describe(new, value)));
            }
        }

        let lost = protection::lost(old, new);
        (!details.is_empty() || !lost.is_empty()).then(|| Self::new(ChangeKind::Changed, new, details, lost))
    }
}

// === impl ListedRoute ===

impl ListedRoute {
    fn outcome(&self) -> String {
        if self.route.action == Action::Forward {
            format!("to {}", self.backends())
        } else {
            self.state().to_owned()
        }
    }

    /// A shared Gateway has the ports of the Ingresses.
    fn may_share_port(&self, other: &Self) -> bool {
        let is_shared = |route: &Self| {
            let listener = route.route.listener.as_ref();
            listener.is_none_or(|listener| matches!(listener.port.as_str(), "http" | "https"))
        };
        let one_is_ingress = self.route.listener.is_none() || other.route.listener.is_none();
        self.listener() == other.listener() || (one_is_ingress && is_shared(self) && is_shared(other))
    }

    /// Returns the start that the paths of all its requests have.
    fn literal_path(&self) -> &str {
        let matching = &self.route.matching;
        if matching.kind != MatchType::Regex {
            return &matching.path;
        }

        let pattern = matching.path.trim_start_matches('^');
        &pattern[..pattern
            .find(|character| "\\.[](){}|?*+$".contains(character))
            .unwrap_or(pattern.len())]
    }

    /// Returns whether it matches every request of another route, apart from the host.
    fn covers(&self, other: &Self) -> bool {
        let own = &self.route.matching;
        let path = other.literal_path();
        let is_request = |route: &Self| matches!(route.route.protocol, Protocol::Http | Protocol::Grpc);
        let mut conditions = own.conditions.iter();
        if is_request(self) != is_request(other)
            || !conditions.all(|test| other.route.matching.conditions.contains(test))
        {
            return false;
        }

        match own.kind {
            MatchType::Any => true,
            MatchType::Exact => path == own.path,
            MatchType::Begin | MatchType::Regex => path.starts_with(self.literal_path()),
            MatchType::Prefix => {
                let rest = path.strip_prefix(own.path.trim_end_matches('/'));
                rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
            }
        }
    }
}

// === impl RouteTable ===

impl<'a> RouteTable<'a> {
    fn new(routes: &'a [ListedRoute]) -> Self {
        let mut table: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for route in routes {
            if route.route.action != Action::Conflict && !route.route.skipped {
                table.entry(route.key()).or_default().push(route);
            }
        }
        Self(table)
    }

    /// Returns the route that gets the requests of one that this table lacks.
    fn find_wider(&self, route: &ListedRoute) -> Option<&[&'a ListedRoute]> {
        let host = &route.route.host;
        let wildcards = host.match_indices('.').map(|(dot, _)| format!("*{}", &host[dot..]));

        for name in [host.clone()].into_iter().chain(wildcards).chain([String::new()]) {
            let first = [name.clone(), String::new(), String::new(), String::new()];
            let on_host = self.0.range(first..).take_while(|([host, ..], _)| *host == name);

            let covering = on_host.filter(|(_, lines)| lines[0].covers(route));
            let on_port = covering.filter(|(_, lines)| lines[0].may_share_port(route));
            let best = on_port.max_by_key(|(_, lines)| {
                let matching = &lines[0].route.matching;
                (
                    lines[0].literal_path().len(),
                    matching.conditions.len(),
                    lines[0].listener() == route.listener(),
                )
            });
            if let Some((_, lines)) = best {
                return Some(lines);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests;
