//! Decodes the entries of the route maps into typed routes.
//!
//! The route list adds their effective policy, and the status page their labels and state.

pub(crate) mod entries;
mod listeners;
pub(crate) mod targets;

use haptic_model::FilePath;
use route_list::{Backend, Listener, Protocol, Route};

use crate::RenderLookups;

pub const PATH_MAPS: [&str; 4] = [
    "maps/path-exact.map",
    "maps/path-prefix-exact.map",
    "maps/path-prefix.map",
    "maps/host-default.map",
];
pub const CLOSED_PATHS: &str = "maps/closed-paths.map";
pub const LISTENERS: &str = "maps/listeners.map";
pub const PATTERNS: &str = "maps/path-regex-targets.map";
pub const ROUTES: &str = "maps/routes.map";
/// The numbers of the named ports of TCP services.
const TCP_PORTS: &str = "maps/haptic-tcp-ports.map";
const TLS_HOSTS: &str = "maps/tls-hosts.map";
pub(crate) const ROUTE_MAPS: [&str; 8] = [
    PATH_MAPS[0],
    PATH_MAPS[1],
    PATH_MAPS[2],
    PATH_MAPS[3],
    PATTERNS,
    ROUTES,
    TLS_HOSTS,
    CLOSED_PATHS,
];

/// An entry of a map, or one part of a joined entry.
pub struct DeclaredEntry {
    pub map: String,
    pub key: String,
    pub value: String,
    /// The number by which the caller refers to the entry.
    pub number: usize,
    /// Whether an older object has declared the same key, and wins. Only the route list gets such entries.
    pub is_lost: bool,
}

/// A route with all that its entry determines.
pub struct DecodedRoute<'a> {
    /// The listener, the host, the protocol and the match. The other fields depend on the target.
    pub route: Route,
    pub targets: Vec<targets::WeightedTarget>,
    /// The crt-lists and the default certificate of its bind, in the order in which HAProxy tries them.
    pub certificates: Vec<String>,
    pub is_passthrough: bool,
    pub entry: &'a DeclaredEntry,
    /// Its own part of the entry's value.
    pub value: &'a str,
    /// The path that the frontend looks up in `closed-paths.map` for its requests.
    pub literal_path: String,
}

/// Returns the maps whose entries are routes.
pub fn route_maps() -> Vec<FilePath> {
    ROUTE_MAPS.into_iter().map(map_path).collect()
}

pub(crate) fn map_path(map: &'static str) -> FilePath {
    FilePath::new(map).expect("a fixed path is valid")
}

/// Returns the routes of the library `tcp`, which are in no map.
pub fn tcp_services(render: &mut RenderLookups<'_>) -> Vec<Route> {
    let services = render.setting("tcp_services");

    let mut routes = Vec::new();
    for (frontend, port) in render.binds("tcp:") {
        let name = frontend.trim_start_matches("tcp:");
        let text = |field: &str| {
            services[name][field]
                .as_str()
                .map_or_else(|| services[name][field].to_string(), str::to_owned)
        };
        let number = render.entry(TCP_PORTS, name).map(|entry| entry.value);
        routes.push(Route {
            backends: vec![Backend {
                name: format!("tcp-service:{name}"),
                namespace: text("namespace"),
                service: text("service"),
                port: text("service_port"),
                port_number: number.unwrap_or_else(|| text("service_port")).parse().ok(),
                ..Backend::default()
            }],
            listener: Some(Listener {
                name: frontend,
                gateway: String::new(),
                port: port.to_string(),
            }),
            protocol: Protocol::Tcp,
            ..Route::default()
        });
    }
    routes
}
