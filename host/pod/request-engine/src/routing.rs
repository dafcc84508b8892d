//! Finds the route in the maps: plain paths, patterns, tests, weights, wildcards, closed paths, and the access control
//! of a path's other interpretations. The crate `route-model` decodes the lines of the maps.

mod candidates;
mod ingresses;
mod listeners;
mod readings;

use std::rc::Rc;

use bstr::ByteSlice as _;
pub(crate) use route_model::DEFAULT_BACKEND;
pub use route_model::TargetText;

pub(crate) use self::candidates::RouteCaches;
use crate::{Engine, EngineError, Environment, HashMap, Headers, Interrupt, MapName, Request, RouteQuery, paths};

/// The names that stand for the responses 400, 403, 421 and 500.
const AMBIGUOUS_BACKEND: &str = "haptic-ambiguous";
pub const CLOSED_PATH_BACKEND: &str = "haptic-closed-path";
pub(crate) const MISDIRECTED_BACKEND: &str = "haptic-misdirected";
pub const INVALID_BACKEND: &str = "haptic-invalid";
/// The start of the paths of ACME's HTTP challenges.
pub(crate) const CHALLENGE_PATH: &[u8] = b"/.well-known/acme-challenge/";
const MAX_HOST_BYTES: usize = 253;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct FoundRoute {
    /// The text `BACKEND|ROUTE|PARAMETERS`, or `None` if the Ingresses have no route. The last two parts are optional.
    pub target: Option<Rc<str>>,
    pub listener: Option<Rc<str>>,
    /// The pattern of an Ingress that has taken the request.
    pub pattern: Option<String>,
}

/// The lookups for one request.
pub(crate) struct Router<'a> {
    engine: &'a Engine,
    environment: &'a mut dyn Environment,
    host: &'a [u8],
    method: &'a [u8],
    query: &'a [u8],
    /// The query by its decoded names, once a test has needed it.
    parameters: Option<HashMap<Vec<u8>, &'a [u8]>>,
    headers: &'a Headers<'a>,
}

/// Returns the host names that match a host on a listener, the most specific first.
pub fn host_names(host: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let wildcards = parent_domains(host).map(|domain| [b"*.", domain].concat());
    std::iter::once(host.to_vec()).chain(wildcards).chain([Vec::new()])
}

fn parent_domains(host: &[u8]) -> impl Iterator<Item = &[u8]> {
    let end = &host[host.len().saturating_sub(MAX_HOST_BYTES + 1)..];
    end.find_iter(".").map(|dot| &end[dot + 1..])
}

/// Returns the namespace in `NAMESPACE/NAME` or `KIND/NAMESPACE/NAME`.
pub fn route_tenant(route: &str) -> &str {
    route.rsplit('/').nth(1).unwrap_or_default()
}

// === impl Engine ===

impl Engine {
    pub fn find_route(
        &self,
        environment: &mut dyn Environment,
        request: &RouteQuery<'_>,
    ) -> Result<FoundRoute, Interrupt> {
        let (path, query) = paths::split_target(request.target);
        let mut router = Router {
            method: request.method.unwrap_or_default(),
            query,
            ..Router::new(self, environment, request.host, &request.headers)
        };
        let (mut found, hosts) = match request.listener {
            Some(listener) => (router.find_on_listener(listener, path, request.found)?, 2),
            None => router.find_ingress(request.path, request.found)?,
        };
        let Some(mut target) = found.target.clone().filter(|_| request.method.is_some()) else {
            return Ok(found);
        };
        let listener = found.listener.as_deref();
        if paths::is_ambiguous(path) && router.has_guards(listener)? {
            target = router.apply_interpretations(listener, path, request.path, target)?;
        }
        if router.is_closed(listener, TargetText::split(&target), request.path, hosts)? {
            router.environment.note(format_args!(
                "another object of the route's namespace has closed the path"
            ));
            target = [CLOSED_PATH_BACKEND, TargetText::split(&target).route].join("|").into();
        }
        found.target = Some(target);
        Ok(found)
    }

    /// Returns the path for the maps of the Ingresses. A backend may decode `/public/..%2Fadmin`, so on a host with
    /// access control that path gets the route of `/admin`. Raw bytes above 127 get the route of their escapes.
    pub(crate) fn routing_path(
        &self,
        environment: &mut dyn Environment,
        host: &[u8],
        path: &[u8],
    ) -> Result<Vec<u8>, Interrupt> {
        let decoded = paths::escape_non_ascii(path).replace("%2F", "/").replace("%2f", "/");
        let is_decoded =
            decoded != path && Router::new(self, environment, host, &Headers::default()).has_guards(None)?;
        if !is_decoded {
            return Ok(path.to_vec());
        }

        // An escape has three bytes, so the result may not fit into a variable although the request fits into a buffer.
        if decoded.len() > self.settings.buffer_bytes() {
            return Err(EngineError::KeyTooLong.into());
        }
        Ok(paths::normalize(&decoded))
    }

    /// Returns the shared Gateway whose wildcard route owns a host, or `-` if the Ingresses own it.
    pub(crate) fn find_wildcard_owner(
        environment: &mut dyn Environment,
        host: &[u8],
    ) -> Result<Option<Rc<str>>, Interrupt> {
        parent_domains(host)
            .find_map(|domain| environment.lookup(MapName::SharedDomains, domain).transpose())
            .transpose()
    }
}

// === impl Router ===

impl<'a> Router<'a> {
    pub(crate) fn new(
        engine: &'a Engine,
        environment: &'a mut dyn Environment,
        host: &'a [u8],
        headers: &'a Headers<'a>,
    ) -> Self {
        Self {
            engine,
            environment,
            host,
            method: &[],
            query: &[],
            parameters: None,
            headers,
        }
    }

    pub(crate) fn for_request(
        engine: &'a Engine,
        environment: &'a mut dyn Environment,
        request: &'a Request<'a>,
    ) -> Self {
        let method = request.method;
        let query = paths::split_target(request.target).1;
        Self {
            method,
            query,
            ..Self::new(engine, environment, request.host, &request.headers)
        }
    }

    pub(crate) fn with_query(self, query: &'a [u8]) -> Self {
        Self {
            query,
            parameters: None,
            ..self
        }
    }

    fn lookup(&mut self, map: MapName, key: &[&[u8]]) -> Result<Option<Rc<str>>, Interrupt> {
        self.environment.lookup(map, &key.concat())
    }

    fn has_any(&mut self, map: MapName, keys: impl IntoIterator<Item = Vec<u8>>) -> Result<bool, Interrupt> {
        Ok(keys
            .into_iter()
            .find_map(|key| self.environment.lookup(map, &key).transpose())
            .transpose()?
            .is_some())
    }

    /// Returns the hosts of the Ingresses' maps in their order: the name, its wildcard, and the empty one for any host.
    fn ingress_hosts(&self) -> [Vec<u8>; 3] {
        let parent = self.host.split_once_str(".").map_or(&[][..], |(_, parent)| parent);
        [self.host.to_vec(), [b"*.", parent].concat(), Vec::new()]
    }

    /// Returns whether the target's namespace has closed the path, on its listener or under the first `hosts` names.
    pub(crate) fn is_closed(
        &mut self,
        listener: Option<&str>,
        target: TargetText<'_>,
        path: &[u8],
        hosts: usize,
    ) -> Result<bool, Interrupt> {
        // The backend of a route on a listener may be in another namespace than the route.
        let backend_namespace = target.backend.split('_').next().unwrap_or_default();
        for owner in [backend_namespace]
            .into_iter()
            .chain(listener.map(|_| route_tenant(target.route)))
        {
            if self.lookup(MapName::ClosedNamespaces, &[owner.as_bytes()])?.is_none() {
                continue;
            }
            let paths = self
                .ingress_hosts()
                .into_iter()
                .take(hosts)
                .map(|host| [&host, path].concat());
            let scopes = paths.chain(listener.map(|name| format!("{name}|").into_bytes()));
            let keys = scopes.map(|scope| [owner.as_bytes(), b"|", &scope].concat().to_ascii_lowercase());
            if self.has_any(MapName::ClosedPaths, keys)? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
