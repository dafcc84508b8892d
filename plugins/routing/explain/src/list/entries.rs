//! Reads the host and the path of a route from the keys of its entries.

use std::collections::{BTreeMap, BTreeSet};

use route_list::MatchType;
use route_model::{CLOSED_BACKEND, MOVED_BACKEND, Match, PathType, text};

use super::{
    CLOSED_PATHS, DeclaredEntry, PATTERNS, ROUTES, RouteRow, TLS_HOSTS, listeners::Listener, matching::Matching,
};
use crate::list::PATH_MAPS;

const EXACT: &str = PATH_MAPS[0];
const PREFIX_ITSELF: &str = PATH_MAPS[1];
const PREFIX: &str = PATH_MAPS[2];
const HOST_DEFAULT: &str = PATH_MAPS[3];

/// The value of a row's entry, and what the frontend looks up in `closed-paths.map` for its requests.
pub(crate) struct RouteValue<'a> {
    pub(crate) text: &'a str,
    pub(super) literal_path: String,
    pub(crate) listener: Option<&'a str>,
    /// The position of its entry.
    pub(crate) position: (usize, usize),
    /// Whether an older object has declared the same key, and wins.
    pub(crate) is_lost: bool,
}

/// Returns one row for each route in the entries of one object. The rows have no targets yet.
pub(crate) fn rows<'a>(
    entries: &'a [DeclaredEntry],
    listeners: &BTreeMap<&str, Listener>,
) -> Vec<(RouteRow, RouteValue<'a>)> {
    let implied: BTreeSet<_> = entries.iter().flat_map(implied_entries).collect();
    let is_implied =
        |entry: &DeclaredEntry| implied.contains(&(entry.map.clone(), entry.key.clone(), entry.value.clone()));
    let mut rows = Vec::new();
    for entry in entries.iter().filter(|entry| !is_implied(entry)) {
        if entry.map == ROUTES {
            rows.extend(entry.value.split('^').filter_map(|candidate| listener_row(entry, candidate, listeners)));
        } else if entry.value.split('|').next() != Some(MOVED_BACKEND) {
            // An entry that passes a path to a Gateway is skipped, because its route has a row on the listener.
            rows.extend(default_port_row(entry, listeners));
        }
    }
    rows
}

/// Returns the map, key and value of the further entries that this entry's route may have. They get no rows of their
/// own.
fn implied_entries(entry: &DeclaredEntry) -> Vec<(String, String, String)> {
    let with = |map: &str, key: &str, value: &str| (map.to_owned(), key.to_owned(), value.to_owned());
    match entry.map.as_str() {
        PREFIX => vec![with(PREFIX_ITSELF, entry.key.trim_end_matches('/'), &entry.value)],
        PATTERNS => {
            let Some((host, matching)) = pattern(&entry.key) else { return Vec::new() };
            let keys = matching.lookup().keys().into_iter();
            keys.map(|(map, path)| with(&format!("maps/{map}"), &format!("{host}{path}"), &entry.value)).collect()
        }
        // The HTTP route of a host with TLS passthrough only redirects.
        TLS_HOSTS => entry
            .value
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
    Some((host, Match { kind, path, ignore_case, tests: Vec::new() }))
}

fn default_port_row<'a>(
    entry: &'a DeclaredEntry,
    listeners: &BTreeMap<&str, Listener>,
) -> Option<(RouteRow, RouteValue<'a>)> {
    let split = |key: &'a str| key.split_at(key.find('/').unwrap_or(key.len()));
    let (host, path) = split(&entry.key);
    let mut value = RouteValue {
        text: &entry.value,
        literal_path: path.to_owned(),
        listener: None,
        position: entry.position,
        is_lost: entry.is_lost,
    };
    let row = |host: &str, path: &str, matching| RouteRow {
        owner: Some(entry.owner),
        host: host.to_owned(),
        path: path.to_owned(),
        matching,
        certificates: Listener::default_certificates(),
        ..RouteRow::default()
    };
    let row = match entry.map.as_str() {
        EXACT | PREFIX_ITSELF => row(host, path, Matching::Path(MatchType::Exact)),
        PREFIX if path.ends_with('/') => row(host, stem(path), Matching::Path(MatchType::Prefix)),
        PREFIX => row(host, path, Matching::Path(MatchType::Begin)),
        HOST_DEFAULT => {
            "/".clone_into(&mut value.literal_path);
            row(if host == "*" { "" } else { host }, "", Matching::Path(MatchType::Any))
        }
        PATTERNS => {
            let (host, matching) = pattern(&entry.key)?;
            value.literal_path = matching.lookup().path;
            let comparison = match matching.kind {
                PathType::Regex if matching.ignore_case => Matching::PathInAnyCase(MatchType::Regex),
                PathType::Regex => Matching::Path(MatchType::Regex),
                PathType::Root => Matching::Path(MatchType::Exact),
                PathType::Exact => Matching::PathInAnyCase(MatchType::Exact),
                _ => Matching::PathInAnyCase(MatchType::Begin),
            };
            row(host, &matching.path, comparison)
        }
        TLS_HOSTS if entry.value != "haptic-terminate" => {
            RouteRow { certificates: Vec::new(), ..row(host, "", Matching::TlsPassthrough) }
        }
        CLOSED_PATHS => {
            value.text = CLOSED_BACKEND;
            let (_, scope) = entry.key.split_once('|')?;
            match scope.strip_suffix('|') {
                Some(name) => listeners.get(name)?.assign_row(row("", "/", Matching::ClosedPaths)),
                None => row(split(scope).0, split(scope).1, Matching::ClosedPaths),
            }
        }
        _ => return None,
    };
    Some((row, value))
}

fn listener_row<'a>(
    entry: &'a DeclaredEntry,
    candidate: &'a str,
    listeners: &BTreeMap<&str, Listener>,
) -> Option<(RouteRow, RouteValue<'a>)> {
    let mut fields = entry.key.splitn(3, '|');
    let name = fields.next()?;
    let host = fields.next()?;
    let path = fields.next()?;
    // A hop to another frontend names no route.
    let route = candidate.split('|').nth(1)?;
    let (shown, matching) = match path.strip_suffix("/?") {
        _ if route.starts_with("TCPRoute/") => ("", Matching::Tcp),
        _ if route.starts_with("TLSRoute/") => ("", Matching::Tls),
        Some(exact) => (exact, Matching::Path(MatchType::Exact)),
        None => (stem(path), Matching::Path(MatchType::Prefix)),
    };
    let row = RouteRow {
        owner: Some(entry.owner),
        host: host.to_owned(),
        path: shown.to_owned(),
        matching,
        position: entry.position,
        is_final: !candidate.starts_with('?')
            || candidate.split_once('>').is_some_and(|(tests, _)| !tests.contains('&')),
        is_grpc: route.starts_with("GRPCRoute/"),
        ..RouteRow::default()
    };
    let value = RouteValue {
        text: candidate,
        literal_path: path.to_owned(),
        listener: Some(name),
        position: entry.position,
        is_lost: entry.is_lost,
    };
    Some((listeners.get(name)?.assign_row(row), value))
}

fn stem(prefix: &str) -> &str {
    prefix.strip_suffix('/').filter(|stem| !stem.is_empty()).unwrap_or(prefix)
}
