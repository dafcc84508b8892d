//! Reads the host and the path of a route from the keys of its entries.

use std::collections::BTreeSet;

use route_list::{MatchType, Protocol, Route};
use route_model::{CLOSED_BACKEND, CandidateText, Match, PathType, TargetText, text};

use super::{
    CLOSED_PATHS, DeclaredEntry, DecodedRoute, PATH_MAPS, PATTERNS, ROUTES, TLS_HOSTS, listeners::Listener, targets,
};
use crate::{RenderLookups, lookups::catch_panic};

const EXACT: &str = PATH_MAPS[0];
const PREFIX_ITSELF: &str = PATH_MAPS[1];
const PREFIX: &str = PATH_MAPS[2];
const HOST_DEFAULT: &str = PATH_MAPS[3];

/// A decoder for the entries of one object. A route with entries in several maps is decoded only from the first.
pub struct EntryDecoder {
    /// The map, key and value of the other entries.
    implied: BTreeSet<(String, String, String)>,
}

impl DeclaredEntry {
    /// Returns whether `other` is a further entry of this one's route.
    pub fn implies(&self, other: &Self) -> bool {
        let implied = implied_entries(self);
        implied
            .iter()
            .any(|(map, key, _)| *map == other.map && *key == other.key)
    }
}

impl EntryDecoder {
    pub fn new(entries: &[DeclaredEntry]) -> Self {
        let mut implied = BTreeSet::new();
        for entry in entries {
            // Such an entry fails again when it is decoded, which reports it.
            implied.extend(catch_panic(|| implied_entries(entry)).unwrap_or_default());
        }
        Self { implied }
    }

    /// Returns the routes in one of the object's entries.
    pub fn decode<'a>(&self, render: &mut RenderLookups<'_>, entry: &'a DeclaredEntry) -> Vec<DecodedRoute<'a>> {
        let identity = (entry.map.clone(), entry.key.clone(), entry.value.clone());
        if self.implied.contains(&identity) {
            return Vec::new();
        }

        let mut routes = Vec::new();
        if entry.map == ROUTES {
            let candidates = CandidateText::split(&entry.value);
            routes.extend(candidates.filter_map(|candidate| listener_route(render, entry, candidate)));
        } else if !TargetText::split(&entry.value).is_moved() {
            // An entry that passes a path to a Gateway is skipped, because its route has an entry on the listener.
            routes.extend(default_port_route(render, entry));
        }

        for decoded in &mut routes {
            decoded.targets = targets::read(render, &mut decoded.route.matching, decoded.value);
        }
        routes.retain(|decoded| !decoded.targets.is_empty());
        routes
    }
}

/// Returns the map, key and value of the further entries that this entry's route may have. They are no routes of
/// their own.
fn implied_entries(entry: &DeclaredEntry) -> Vec<(String, String, String)> {
    let with = |map: &str, key: &str, value: &str| (map.to_owned(), key.to_owned(), value.to_owned());
    match entry.map.as_str() {
        PREFIX => vec![with(PREFIX_ITSELF, entry.key.trim_end_matches('/'), &entry.value)],
        PATTERNS => {
            let Some((host, matching)) = pattern(&entry.key) else {
                return Vec::new();
            };
            let keys = matching.lookup().keys().into_iter();
            keys.map(|(map, path)| with(&format!("maps/{map}"), &format!("{host}{path}"), &entry.value))
                .collect()
        }
        // The HTTP route of a host with TLS passthrough only redirects.
        TLS_HOSTS => TargetText::split(&entry.value)
            .backend
            .strip_suffix(":tls")
            .map(|stem| with(PREFIX, &format!("{}/", entry.key), stem))
            .into_iter()
            .collect(),
        _ => Vec::new(),
    }
}

/// Reverses [`Match::lookup`]. Returns `None` for the keys that list the patterns under a prefix.
fn pattern(key: &str) -> Option<(&str, Match)> {
    let (host, encoded) = key.split_once('~').filter(|(host, _)| !host.contains('/'))?;
    let regex = text::decode(encoded)?;
    let rest = regex.strip_prefix("(?i)");
    let ignore_case = rest.is_some();
    let rest = rest.unwrap_or(&regex).strip_prefix('^')?;
    let (kind, path) = match rest.strip_prefix("(?:").and_then(|inner| inner.strip_suffix(')')) {
        Some(path) => (PathType::Regex, path.to_owned()),
        None if !ignore_case => (PathType::Root, "/".to_owned()),
        None => match rest.strip_suffix('$').filter(|start| !start.ends_with('\\')) {
            Some(start) => (PathType::Exact, start.replace('\\', "")),
            None => (PathType::Begin, rest.replace('\\', "")),
        },
    };
    Some((
        host,
        Match {
            kind,
            path,
            ignore_case,
            tests: Vec::new(),
        },
    ))
}

fn default_port_route<'a>(render: &mut RenderLookups<'_>, entry: &'a DeclaredEntry) -> Option<DecodedRoute<'a>> {
    let (host, path) = split_host(&entry.key);
    let mut decoded = match entry.map.as_str() {
        EXACT | PREFIX_ITSELF => new_route(entry, host, MatchType::Exact, path),
        PREFIX if path.ends_with('/') => DecodedRoute {
            literal_path: path.to_owned(),
            ..new_route(entry, host, MatchType::Prefix, stem(path))
        },
        PREFIX => new_route(entry, host, MatchType::Begin, path),
        HOST_DEFAULT => {
            let host = if host == "*" { "" } else { host };
            DecodedRoute {
                literal_path: "/".to_owned(),
                ..new_route(entry, host, MatchType::Any, "")
            }
        }
        PATTERNS => pattern_route(entry)?,
        TLS_HOSTS if entry.value != "haptic-terminate" => {
            let mut decoded = new_route(entry, host, MatchType::Any, "");
            decoded.route.protocol = Protocol::Tls;
            decoded.is_passthrough = true;
            return Some(decoded);
        }
        CLOSED_PATHS => {
            let (_, scope) = entry.key.split_once('|')?;
            let closed = |(host, path): (&str, &str)| DecodedRoute {
                value: CLOSED_BACKEND,
                ..new_route(entry, host, MatchType::Begin, path)
            };
            if let Some(name) = scope.strip_suffix('|') {
                return Some(Listener::find(render, name).attach(closed(("", "/"))));
            }
            closed(split_host(scope))
        }
        _ => return None,
    };

    decoded.certificates = Listener::default_certificates();
    Some(decoded)
}

fn pattern_route(entry: &DeclaredEntry) -> Option<DecodedRoute<'_>> {
    let (host, matching) = pattern(&entry.key)?;
    let kind = match matching.kind {
        PathType::Regex => MatchType::Regex,
        PathType::Root | PathType::Exact => MatchType::Exact,
        _ => MatchType::Begin,
    };

    let mut decoded = new_route(entry, host, kind, &matching.path);
    decoded.route.matching.ignore_case = matching.ignore_case;
    decoded.literal_path = matching.lookup().path;
    Some(decoded)
}

fn listener_route<'a>(
    render: &mut RenderLookups<'_>,
    entry: &'a DeclaredEntry,
    candidate: &'a str,
) -> Option<DecodedRoute<'a>> {
    let mut fields = entry.key.splitn(3, '|');
    let name = fields.next()?;
    let host = fields.next()?;
    let path = fields.next()?;

    // A hop to another frontend names no route.
    let protocol = match CandidateText::parse(candidate)?.route()?.split_once('/') {
        Some(("TCPRoute", _)) => Protocol::Tcp,
        Some(("TLSRoute", _)) => Protocol::Tls,
        Some(("GRPCRoute", _)) => Protocol::Grpc,
        _ => Protocol::Http,
    };
    let mut decoded = match (protocol, path.strip_suffix("/?")) {
        (Protocol::Tcp | Protocol::Tls, _) => new_route(entry, host, MatchType::Any, ""),
        (_, Some(exact)) => new_route(entry, host, MatchType::Exact, exact),
        (_, None) => new_route(entry, host, MatchType::Prefix, stem(path)),
    };

    decoded.route.protocol = protocol;
    decoded.value = candidate;
    path.clone_into(&mut decoded.literal_path);
    Some(Listener::find(render, name).attach(decoded))
}

/// Returns an HTTP route without a listener, certificates or targets.
fn new_route<'a>(entry: &'a DeclaredEntry, host: &str, kind: MatchType, path: &str) -> DecodedRoute<'a> {
    let matching = route_list::Match {
        kind,
        path: path.to_owned(),
        ..route_list::Match::default()
    };
    DecodedRoute {
        route: Route {
            host: host.to_owned(),
            matching,
            ..Route::default()
        },
        targets: Vec::new(),
        certificates: Vec::new(),
        is_passthrough: false,
        entry,
        value: &entry.value,
        literal_path: path.to_owned(),
    }
}

fn split_host(key: &str) -> (&str, &str) {
    key.split_at(key.find('/').unwrap_or(key.len()))
}

fn stem(prefix: &str) -> &str {
    prefix
        .strip_suffix('/')
        .filter(|stem| !stem.is_empty())
        .unwrap_or(prefix)
}
