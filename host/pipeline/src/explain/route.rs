//! Resolves a host and path to a backend, using the plan's records of the route maps.
//!
//! The lookup order mirrors `frontend/50-routing` in the `base` library: exact path, longest prefix, then the host's
//! default. It is tried for the host itself, then for its wildcard, then for any host. Custom routing rules in the
//! configuration are not evaluated, and the result states that.

use haptic_model::{BackendRecord, CONFIG_PATH, Entries, MapEntry, PlanId};
use serde::Serialize;

use crate::explain::{Explainer, LineOrigin, lines::generating_call, tables::ListenerRoutes};

/// A host and path in the form that HAProxy matches on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RouteQuery {
    host: String,
    path: String,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RouteResult {
    pub host: String,
    pub path: String,
    /// The render that was queried.
    pub plan: PlanId,
    /// The result in one sentence.
    pub summary: String,
    /// The map lookups in order, up to the first match.
    pub tried: Vec<Lookup>,
    /// The matching map entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub entry: Option<RouteEntry>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backend: Option<RouteBackend>,
    /// The matches in the route tables, which have their own ports.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub listeners: Vec<ListenerRoutes>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Lookup {
    pub map: &'static str,
    /// The key that was looked up.
    pub key: String,
    pub by: MatchKind,
    pub found: bool,
}

/// The kind of match that a map lookup uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum MatchKind {
    Exact,
    /// The path equals a prefix rule's path, with nothing after it.
    PrefixItself,
    /// The longest entry that is a prefix of the key.
    Prefix,
    /// The host's default backend.
    Host,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RouteEntry {
    pub map: &'static str,
    /// 1-based.
    pub line: u32,
    pub key: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub value: String,
    #[serde(flatten)]
    pub author: LineOrigin,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RouteBackend {
    pub name: String,
    /// At most `MAX_SERVERS`.
    pub servers: Vec<RouteServer>,
    pub total: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RouteServer {
    pub name: String,
    /// The address and port.
    pub address: String,
    pub weight: u16,
    pub disabled: bool,
}

const EXACT: &str = "maps/path-exact.map";
const PREFIX_ITSELF: &str = "maps/path-prefix-exact.map";
const PREFIX: &str = "maps/path-prefix.map";
const HOST: &str = "maps/host-default.map";
const REGEX: &str = "maps/path-regex.map";
/// Maximum number of servers listed for a backend.
const MAX_SERVERS: usize = 50;

// === impl RouteQuery ===

impl RouteQuery {
    /// Creates a query. `host` may also be a full URL.
    pub fn new(host: &str, path: &str) -> Self {
        let host = host.trim();
        let host = host.split_once("://").map_or(host, |(_, rest)| rest);
        let (host, url_path) = host.find('/').map_or((host, ""), |slash| host.split_at(slash));
        let path = Some(path.trim()).filter(|path| !path.is_empty()).unwrap_or(url_path);
        let path = path.split(['?', '#']).next().unwrap_or_default();
        let slash = if path.starts_with('/') { "" } else { "/" };
        // Normalize like the frontend: strip the port and any trailing dot, and convert to lower case.
        let host = host.split(':').next().unwrap_or_default().trim_end_matches('.').to_ascii_lowercase();
        Self { host, path: format!("{slash}{path}") }
    }
}

// === impl Explainer ===

impl Explainer<'_> {
    pub fn route(&self, query: &RouteQuery) -> RouteResult {
        let query = &self.normalized(query);
        let mut result = self.plain_route(query);
        let wildcard = format!("*.{}", query.host.split_once('.').map_or("", |(_, parent)| parent));
        let keys =
            [query.host.as_str(), &wildcard, ""].map(|host| format!("{host}{}", query.path.to_ascii_lowercase()));
        if keys.iter().any(|key| self.entries(REGEX).and_then(|all| MatchKind::Prefix.find(all, key)).is_some()) {
            result.summary.push_str("; a regex path may take the request instead, which this search does not evaluate");
        }
        result
    }

    fn plain_route(&self, query: &RouteQuery) -> RouteResult {
        let RouteQuery { host, path } = query.clone();
        let plan = &self.rendered.plan;
        let mut result = RouteResult {
            host,
            path,
            plan: plan.id,
            summary: String::new(),
            tried: Vec::new(),
            entry: None,
            backend: None,
            listeners: self.listener_routes(&query.host, &query.path),
        };
        if [EXACT, PREFIX_ITSELF, PREFIX, HOST].iter().all(|map| self.entries(map).is_none()) {
            "this configuration has none of the route maps of the `base` library and uses its own routing rules; \
             search for them by text"
                .clone_into(&mut result.summary);
            return result;
        }
        result.entry = self.look_up(query, &mut result.tried);
        let Some(entry) = &result.entry else {
            result.summary = match result.listeners.len() {
                0 => {
                    "no route: the frontend's default backend handles the request (a 404 in the `base` library)".into()
                }
                1 => "has routes on 1 listener".into(),
                count => format!("has routes on {count} listeners"),
            };
            return result;
        };
        // A value of the library `routing` has the route and its filters after the backend.
        let name = entry.value.split('|').next().unwrap_or_default();
        match plan.backends.get(name) {
            Some(backend) => {
                let backend = RouteBackend::from_record(backend);
                let servers = match (backend.total, backend.servers.iter().filter(|server| !server.disabled).count()) {
                    (0, _) => "has no servers, so clients get 503".to_owned(),
                    (_, 0) => "has only disabled servers, so clients get 503".to_owned(),
                    (1, _) => "has 1 server".to_owned(),
                    (all, _) => format!("has {all} servers"),
                };
                result.summary = format!("goes to backend {}, which {servers}", backend.name);
                result.backend = Some(backend);
            }
            None => {
                result.summary = format!(
                    "goes to backend {name}, which no template declares with backend(): either haproxy.cfg defines it \
                     directly, or the default backend handles the request"
                );
            }
        }
        result
    }

    /// Normalises the path if the configuration does.
    fn normalized(&self, query: &RouteQuery) -> RouteQuery {
        let config = self.rendered.files.get(CONFIG_PATH).map(|file| String::from_utf8_lossy(&file.content));
        let normalizes = config.is_some_and(|text| text.contains("normalize-uri path-strip-dotdot"));
        let path = if normalizes { haptic_render::normalize_path(&query.path) } else { query.path.clone() };
        RouteQuery { host: query.host.clone(), path }
    }

    fn look_up(&self, query: &RouteQuery, tried: &mut Vec<Lookup>) -> Option<RouteEntry> {
        let RouteQuery { host, path } = query;
        let parent = host.split_once('.').map_or("", |(_, parent)| parent);
        let wildcard = format!("*.{parent}");
        // Rules for any host use an empty host in the path maps and `*` in the host map.
        for (path_key_host, host_key) in [(host.as_str(), host.as_str()), (&wildcard, &wildcard), ("", "*")] {
            let key = format!("{path_key_host}{path}");
            let lookups = [
                (EXACT, key.clone(), MatchKind::Exact),
                (PREFIX_ITSELF, key.clone(), MatchKind::PrefixItself),
                (PREFIX, key, MatchKind::Prefix),
                (HOST, host_key.to_owned(), MatchKind::Host),
            ];
            for (map, key, by) in lookups {
                let entries = self.entries(map);
                let found = entries.and_then(|entries| by.find(entries, &key));
                tried.push(Lookup { map, key, by, found: found.is_some() });
                if let Some((index, entry)) = found {
                    return Some(self.entry(map, index, entry));
                }
            }
        }
        None
    }

    pub(super) fn entry(&self, map: &'static str, index: usize, entry: &MapEntry) -> RouteEntry {
        let line = u32::try_from(index + 1).unwrap_or(0);
        let text = format!("{} {}", entry.key, entry.value);
        let call = self.rendered.files.get(map).and_then(|file| generating_call(file, &text));
        RouteEntry {
            map,
            line,
            key: entry.key.to_string(),
            value: entry.value.to_string(),
            author: self.author(map, line, &text, call.as_deref()),
        }
    }

    /// Returns the entries of a map, or `None` if the map does not exist.
    pub(super) fn entries(&self, map: &str) -> Option<impl Iterator<Item = &MapEntry>> {
        match &self.rendered.plan.files.get(map).filter(|file| !file.sensitive)?.entries {
            Entries::Map { entries, .. } => Some(entries.iter()),
            _ => None,
        }
    }
}

// === impl MatchKind ===

impl MatchKind {
    /// Returns the entry that HAProxy would match, with its index.
    fn find<'a>(self, entries: impl Iterator<Item = &'a MapEntry>, key: &str) -> Option<(usize, &'a MapEntry)> {
        let mut all = entries.enumerate();
        match self {
            Self::Exact | Self::PrefixItself | Self::Host => all.find(|(_, entry)| *entry.key == *key),
            // `map_beg` picks the longest match, and the first among equals.
            Self::Prefix => all
                .filter(|(_, entry)| key.starts_with(&*entry.key))
                .max_by_key(|(index, entry)| (entry.key.len(), std::cmp::Reverse(*index))),
        }
    }
}

// === impl RouteBackend ===

impl RouteBackend {
    pub(super) fn from_record(record: &BackendRecord) -> Self {
        let servers = record.servers.iter().take(MAX_SERVERS).map(|server| RouteServer {
            name: server.name.to_string(),
            address: format!("{}:{}", server.address, server.port),
            weight: server.weight,
            disabled: server.disabled,
        });
        Self { name: record.name.to_string(), servers: servers.collect(), total: record.servers.len() }
    }
}
