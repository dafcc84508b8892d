//! Looks up a plain path as the snippet `frontend/50-routing` does.

use serde::Serialize;

use crate::{
    render::{MapEntry, Render},
    request::Request,
};

pub(crate) const CLOSED: &str =
    "is closed with 403, because a route of this namespace cannot enforce its access control";
pub(crate) const MAPS: [&str; 4] =
    ["maps/path-exact.map", "maps/path-prefix-exact.map", "maps/path-prefix.map", "maps/host-default.map"];

#[derive(Serialize)]
pub(crate) struct Lookup {
    map: String,
    key: String,
    by: MatchKind,
    found: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum MatchKind {
    Exact,
    PrefixItself,
    Prefix,
    Host,
    Pattern,
}

pub(crate) struct PlainMatch {
    /// The one of [`Request::hosts`] that has the entry.
    pub(crate) host: String,
    pub(crate) by: MatchKind,
    pub(crate) entry: MapEntry,
}

pub(crate) fn look_up(render: &mut Render<'_>, request: &Request, tried: &mut Vec<Lookup>) -> Option<PlainMatch> {
    let kinds = [MatchKind::Exact, MatchKind::PrefixItself, MatchKind::Prefix, MatchKind::Host];
    for (index, host) in request.hosts().into_iter().enumerate() {
        for (map, by) in MAPS.into_iter().zip(kinds) {
            let key = match by {
                MatchKind::Host if index == 2 => "*".to_owned(),
                MatchKind::Host => host.clone(),
                _ => format!("{host}{}", request.path),
            };
            let found = if by == MatchKind::Prefix {
                render.prefixes(map, &key).into_iter().next()
            } else {
                render.entry(map, &key)
            };
            tried.push(Lookup { map: map.to_owned(), key, by, found: found.is_some() });
            if let Some(entry) = found {
                return Some(PlainMatch { host, by, entry });
            }
        }
    }
    None
}

/// Returns whether the snippet `routed/10-closed-paths` denies a request that has this target.
pub(crate) fn is_closed(render: &mut Render<'_>, request: &Request, key_host: &str, target: &str) -> bool {
    let hosts = request.hosts();
    let passed = hosts.iter().position(|host| host == key_host).unwrap_or(hosts.len() - 1);
    hosts[..=passed].iter().any(|host| {
        let key = format!("{}|{host}{}", namespace_of(target), request.path).to_ascii_lowercase();
        !render.prefixes("maps/closed-paths.map", &key).is_empty()
    })
}

/// Returns whether `routed/10-closed-paths` or `routed/10-closed-routes` denies a namespace's routes for a path.
pub(crate) fn is_closed_for(
    render: &mut Render<'_>,
    namespace: &str,
    listener: Option<&str>,
    host: &str,
    path: &str,
) -> bool {
    let wildcard = host.split_once('.').map(|(_, parent)| format!("*.{parent}{path}"));
    let scopes = [format!("{host}{path}")].into_iter().chain(wildcard).chain(listener.map(|name| format!("{name}|")));
    let keys = scopes.map(|scope| format!("{namespace}|{scope}").to_lowercase());
    render.entry("maps/closed-namespaces.map", namespace).is_some()
        && keys.flat_map(|key| render.prefixes("maps/closed-paths.map", &key)).count() > 0
}

/// Returns the namespace in a target's route, or else in the name of its backend.
pub(crate) fn namespace_of(target: &str) -> &str {
    let route = target.split('|').nth(1).and_then(|route| route.split_once('/'));
    route.or(target.split_once('_')).map_or(target, |(namespace, _)| namespace)
}

impl Lookup {
    pub(crate) fn of_pattern(entry: &MapEntry) -> Self {
        Self { map: entry.map.clone(), key: entry.key.clone(), by: MatchKind::Pattern, found: true }
    }
}
