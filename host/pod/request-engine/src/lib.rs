//! Processes requests: identifies the client, selects the route, and applies the route's filters and policy.
//!
//! The engine has no I/O. Map lookups, pattern matching and everything that waits belong to an [`Environment`]. If that
//! returns [`Pending`], the caller obtains the result and runs the engine again from the start. A run therefore depends
//! only on its input and on the results of the environment, and edits nothing but its own copy of the request.
//!
//! The engine recurses only into values that it has parsed, so no request can overflow a thread's stack. The parsers limit
//! nesting: JSON to 128 levels, and patterns to 250.
#![forbid(unsafe_code)]

mod addresses;
pub mod auth_cache;
mod cache;
mod decision;
mod environment;
mod headers;
pub mod inspection;
pub mod passwords;
mod paths;
mod pattern;
mod policy;
mod protection;
pub mod rates;
mod reason;
mod request;
mod response;
pub mod result_format;
mod routing;
mod stages;
mod target;
mod template;
#[cfg(test)]
mod tests;

use std::rc::Rc;

use route_model::AddressPage;

use crate::{addresses::Networks, routing::RouteCaches, target::ParsedTarget};
pub use crate::{
    cache::Cache,
    decision::{Action, Decision, Forward, Mirror, Reply, ReplyBody},
    environment::{
        CheckCall, CheckResult, EngineError, Environment, FirewallVerdict, Interrupt, MapName, Pending, Remote,
        ResponseChecks, Review, Subrequest, Subresponse, TargetEdit, TlsSession,
    },
    headers::{Field, HeaderEdits, Headers},
    pattern::{GroupRanges, Search},
    policy::{ConnectionLimit, ConnectionVerdict},
    protection::{FragmentReader, Protection},
    reason::Reason,
    request::{BodyState, Forwarding, Listener, Request, RouteQuery},
    response::ResponsePlan,
    routing::{CLOSED_PATH_BACKEND, FoundRoute, INVALID_BACKEND, TargetText, host_names, route_tenant},
    stages::{Connection, IncomingRequest, Protocol, RouteNeeds, Stage, StageSettings, Variables},
};

/// A map with a fast hash function.
pub type HashMap<K, V> = std::collections::HashMap<K, V, foldhash::fast::RandomState>;

/// The size of one generation of each cache.
const CACHE_BYTES: usize = 8 << 20;
/// A buffer holds this much more than the largest headers.
const SPARE_BUFFER_BYTES: usize = 4096;

/// The settings of the libraries, and the parsed forms of the map values that requests have used.
pub struct Engine {
    settings: EngineSettings,
    targets: Cache<ParsedTarget>,
    networks: Cache<Networks>,
    address_pages: Cache<AddressPage>,
    bodies: Cache<String>,
    routes: RouteCaches,
}

#[derive(Clone, Debug)]
pub struct EngineSettings {
    /// The limit for a rewritten path and query.
    pub max_target_bytes: usize,
    /// The statuses for which the configuration has its own page.
    pub error_pages: Vec<u16>,
    /// Whether the backends of nginx's routes get the path as the client has sent it.
    pub restores_nginx_paths: bool,
    /// Whether the proxy takes the client's address from the headers of some peers.
    pub has_trusted_proxies: bool,
    /// Whether nginx's routes pass on the `X-Forwarded-Host` of a trusted proxy.
    pub relays_forwarded_host: bool,
    pub stages: StageSettings,
}

impl EngineSettings {
    /// Returns the size of a message that fits into a buffer, besides its reserve.
    fn buffer_bytes(&self) -> usize {
        self.max_target_bytes.saturating_add(SPARE_BUFFER_BYTES)
    }
}

impl Engine {
    pub fn new(settings: EngineSettings) -> Self {
        Self {
            settings,
            targets: Cache::new(CACHE_BYTES),
            networks: Cache::new(CACHE_BYTES),
            address_pages: Cache::new(CACHE_BYTES),
            bodies: Cache::new(CACHE_BYTES),
            routes: RouteCaches::new(),
        }
    }

    /// Frees the parsed values that no request has used since the previous call.
    pub fn age_caches(&self) {
        self.targets.age();
        self.networks.age();
        self.address_pages.age();
        self.bodies.age();
        self.routes.age();
    }

    fn target(&self, parameters: &str) -> Result<Rc<ParsedTarget>, EngineError> {
        self.targets.get_sized(parameters, || {
            let target = ParsedTarget::parse(parameters).ok_or(EngineError::InvalidTarget)?;
            // The model and the levels each have the policy's texts, and each level has the filters.
            let bytes = size_of_val(&*target.levels) + parameters.len() * (target.levels.len() + 2);
            Ok((target, bytes))
        })
    }
}
