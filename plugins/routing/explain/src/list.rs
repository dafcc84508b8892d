//! Turns the entries of the route maps into the rows of the status page's route list.
//!
//! The host passes the entries of one object together, so that those which one route has in several maps become one row.

pub(crate) mod entries;
mod labels;
pub(crate) mod listeners;
pub(crate) mod matching;
pub(crate) mod skipped;
pub(crate) mod targets;

use serde::{Deserialize, Serialize, de::IgnoredAny};
use translation::Translation;

use self::matching::Matching;
use crate::render::Render;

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
pub(crate) struct Entry {
    /// The host's number for the object that has declared it.
    pub(crate) owner: usize,
    pub(crate) map: String,
    pub(crate) key: String,
    pub(crate) value: String,
    /// The host's number for the entry, and that of the part within it.
    position: (usize, usize),
    /// Whether an older object holds its key. Only the route list gets such entries.
    #[serde(default)]
    pub(crate) is_lost: bool,
    /// For the route list, the first entry of an object has the fields of it that the sources name.
    #[serde(default)]
    pub(crate) object: Option<crate::route_list::OwnerFields>,
}

#[derive(Serialize)]
pub(crate) struct Sources {
    /// The maps whose entries [`routes`] reads.
    maps: Vec<&'static str>,
    /// The routes that are in no map.
    routes: Vec<Row>,
}

#[derive(Default, Serialize)]
pub(crate) struct Row {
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
    state: State,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    policies: Vec<String>,
    targets: Vec<targets::Target>,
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
enum State {
    #[default]
    Active,
    Closed,
    /// HAProxy responds with 500 or 503 in place of a backend.
    Failing,
    Skipped,
}

#[expect(clippy::unnecessary_wraps, reason = "every translation returns a result")]
pub(crate) fn sources(translation: &mut Translation, _: IgnoredAny) -> translation::Result<Sources> {
    let service = |(frontend, port): (String, u16)| {
        let name = frontend.strip_prefix("tcp:")?;
        Some(Row {
            matching: Matching::Tcp,
            listener: Some(format!("TCP service {name}, port {port}")),
            targets: vec![targets::Target::from_backend(&format!("tcp-service:{name}"))],
            ..Row::default()
        })
    };
    Ok(Sources {
        maps: ROUTE_MAPS.into(),
        routes: Render(translation).binds("tcp:").into_iter().filter_map(service).collect(),
    })
}

pub(crate) fn routes(translation: &mut Translation, entries: Vec<Entry>) -> translation::Result<Vec<Row>> {
    let render = &mut Render(translation);
    let maps = targets::SideMaps::find(render);
    let listeners = listeners::find(render, &entries);
    render.0.wait()?;
    let mut rows = Vec::new();
    for of_object in entries.chunk_by(|a, b| a.owner == b.owner) {
        for (row, value) in entries::rows(of_object, &listeners) {
            rows.extend(targets::complete(render, maps, row, value));
        }
    }
    // A gRPC rule for all paths has two candidates: one for gRPC calls, and one for whatever no HTTPRoute takes.
    let is_rest_of = |row: &Row, calls: &Row| {
        (row.owner, row.position.0, &row.targets) == (calls.owner, calls.position.0, &calls.targets)
            && calls.conditions.split_last() == Some((&"header content-type".to_owned(), &row.conditions[..]))
    };
    let is_rest: Vec<_> =
        rows.iter().map(|row| row.is_grpc && rows.iter().any(|other| is_rest_of(row, other))).collect();
    Ok(rows.into_iter().zip(is_rest).filter_map(|(row, is_rest)| (!is_rest).then_some(row)).collect())
}
