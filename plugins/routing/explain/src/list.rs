//! Turns the entries of the route maps into the rows of the status page's route list.
//!
//! The plugin host passes all entries of an object together, so that a route with entries in several maps becomes one
//! row.

pub(crate) mod entries;
mod labels;
pub(crate) mod listeners;
pub(crate) mod matching;
pub(crate) mod skipped;
pub(crate) mod targets;

use serde::{Deserialize, Serialize, de::IgnoredAny};
use translation::Translation;

use self::matching::Matching;
use crate::render::RenderLookups;

pub(crate) const PATH_MAPS: [&str; 4] =
    ["maps/path-exact.map", "maps/path-prefix-exact.map", "maps/path-prefix.map", "maps/host-default.map"];
pub(crate) const CLOSED_PATHS: &str = "maps/closed-paths.map";
const PATTERNS: &str = "maps/path-regex-targets.map";
pub(crate) const ROUTES: &str = "maps/routes.map";
const TLS_HOSTS: &str = "maps/tls-hosts.map";
pub(crate) const ROUTE_MAPS: [&str; 8] =
    [PATH_MAPS[0], PATH_MAPS[1], PATH_MAPS[2], PATH_MAPS[3], PATTERNS, ROUTES, TLS_HOSTS, CLOSED_PATHS];

/// An entry of a map, or one part of a joined entry.
#[derive(Deserialize)]
pub(crate) struct DeclaredEntry {
    /// The number that the plugin host has given to the object that declared the entry.
    pub(crate) owner: usize,
    pub(crate) map: String,
    pub(crate) key: String,
    pub(crate) value: String,
    /// The number that the plugin host has given to the entry, and the index of the part within it.
    position: (usize, usize),
    /// Whether an older object has declared the same key, and wins. Only the route list gets such entries.
    #[serde(default)]
    pub(crate) is_lost: bool,
    /// The fields of the object that `owner_fields` requests. Set only for the route list, on an object's first entry.
    #[serde(default)]
    pub(crate) object: Option<crate::route_list::OwnerFields>,
}

#[derive(Serialize)]
pub(crate) struct RowSources {
    /// The maps whose entries [`routes`] reads.
    maps: Vec<&'static str>,
    /// The routes that are in no map.
    routes: Vec<RouteRow>,
}

#[derive(Default, Serialize)]
pub(crate) struct RouteRow {
    owner: Option<usize>,
    /// Empty for any host.
    pub(crate) host: String,
    pub(crate) path: String,
    #[serde(rename = "match")]
    pub(crate) matching: Matching,
    #[serde(skip_serializing_if = "Option::is_none")]
    listener: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) conditions: Vec<String>,
    state: RouteState,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    policies: Vec<String>,
    targets: Vec<targets::RowTarget>,
    /// The crt-lists and the default certificate of its bind, in the order in which HAProxy tries them.
    pub(crate) certificates: Vec<String>,
    position: (usize, usize),
    /// Whether it has no tests, so that the later parts of its entry get no requests.
    is_final: bool,
    #[serde(skip)]
    pub(crate) is_grpc: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
enum RouteState {
    #[default]
    Active,
    Closed,
    /// HAProxy responds with 500 or 503 in place of a backend.
    Failing,
    Skipped,
}

#[expect(clippy::unnecessary_wraps, reason = "every translation returns a result")]
pub(crate) fn sources(translation: &mut Translation, _: IgnoredAny) -> translation::Result<RowSources> {
    let service = |(frontend, port): (String, u16)| {
        let name = frontend.strip_prefix("tcp:")?;
        Some(RouteRow {
            matching: Matching::Tcp,
            listener: Some(format!("TCP service {name}, port {port}")),
            targets: vec![targets::RowTarget::from_backend(&format!("tcp-service:{name}"))],
            ..RouteRow::default()
        })
    };
    Ok(RowSources {
        maps: ROUTE_MAPS.into(),
        routes: RenderLookups(translation).binds("tcp:").into_iter().filter_map(service).collect(),
    })
}

pub(crate) fn routes(translation: &mut Translation, entries: Vec<DeclaredEntry>) -> translation::Result<Vec<RouteRow>> {
    let render = &mut RenderLookups(translation);
    let maps = targets::OptionalMaps::find(render);
    let listeners = listeners::find(render, &entries);
    render.0.wait()?;
    let mut rows = Vec::new();
    for object_entries in entries.chunk_by(|a, b| a.owner == b.owner) {
        for (row, value) in entries::rows(object_entries, &listeners) {
            rows.extend(targets::complete(render, maps, row, value));
        }
    }
    // A gRPC rule for all paths has two candidates: one for gRPC calls, and one for whatever no HTTPRoute takes.
    let is_fallback_for = |row: &RouteRow, calls: &RouteRow| {
        (row.owner, row.position.0, &row.targets) == (calls.owner, calls.position.0, &calls.targets)
            && calls.conditions.split_last() == Some((&"header content-type".to_owned(), &row.conditions[..]))
    };
    let is_fallback: Vec<_> =
        rows.iter().map(|row| row.is_grpc && rows.iter().any(|other| is_fallback_for(row, other))).collect();
    Ok(rows.into_iter().zip(is_fallback).filter_map(|(row, is_fallback)| (!is_fallback).then_some(row)).collect())
}
