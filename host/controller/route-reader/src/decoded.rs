//! Decodes the entries of the route maps into typed routes.
//!
//! The route list adds their effective policy, and the status page their labels and state. The host passes all entries
//! of an object together, so that a route with entries in several maps is decoded once.

pub(crate) mod entries;
mod labels;
pub(crate) mod listeners;
pub(crate) mod rows;
pub(crate) mod skipped;
pub(crate) mod targets;

use route_list::{Backend, Listener, Protocol, Route};
use serde::Deserialize;

use crate::render::RenderLookups;

pub(crate) const PATH_MAPS: [&str; 4] = [
    "maps/path-exact.map",
    "maps/path-prefix-exact.map",
    "maps/path-prefix.map",
    "maps/host-default.map",
];
pub(crate) const CLOSED_PATHS: &str = "maps/closed-paths.map";
const PATTERNS: &str = "maps/path-regex-targets.map";
pub(crate) const ROUTES: &str = "maps/routes.map";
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
#[derive(Deserialize)]
pub(crate) struct DeclaredEntry {
    /// The number that the plugin host has given to the object that declared the entry.
    pub(crate) owner: usize,
    pub(crate) map: String,
    pub(crate) key: String,
    pub(crate) value: String,
    /// The number by which a result refers to the entry.
    pub(crate) number: usize,
    /// Whether an older object has declared the same key, and wins. Only the route list gets such entries.
    pub(crate) is_lost: bool,
    /// The fields of the object that `owner_fields` requests. Set only for the route list, on an object's first entry.
    pub(crate) object: Option<crate::route_list::OwnerFields>,
}

/// A route with all that its entry determines.
pub(crate) struct DecodedRoute<'a> {
    /// The listener, the host, the protocol and the match. The other fields depend on the target.
    pub(crate) route: Route,
    pub(crate) targets: Vec<targets::WeightedTarget>,
    /// The crt-lists and the default certificate of its bind, in the order in which HAProxy tries them.
    pub(crate) certificates: Vec<String>,
    pub(crate) is_passthrough: bool,
    pub(crate) entry: &'a DeclaredEntry,
    /// Its own part of the entry's value.
    pub(crate) value: &'a str,
    /// The path that the frontend looks up in `closed-paths.map` for its requests.
    literal_path: String,
}

/// Returns the routes of the library `tcp`, which are in no map.
pub(crate) fn tcp_services(render: &mut RenderLookups<'_>) -> Vec<Route> {
    let mut routes = Vec::new();
    for (frontend, port) in render.binds("tcp:") {
        let name = frontend.trim_start_matches("tcp:");
        let services = render.setting("tcp_services");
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
