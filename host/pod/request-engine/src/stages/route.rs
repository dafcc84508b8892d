//! The stages that find the route.

use std::rc::Rc;

use bstr::ByteSlice as _;
use route_model::MOVED_BACKEND;

use super::{StageExit, StageResult, StageRun};
use crate::{
    CLOSED_PATH_BACKEND, Engine, EngineError, Environment, FoundRoute, Headers, INVALID_BACKEND, Interrupt, Listener,
    MapName, Reason, Reply, RouteQuery, TargetText,
    routing::{CHALLENGE_PATH, DEFAULT_BACKEND, MISDIRECTED_BACKEND},
};

/// The start of the name of a bind that uses the route tables.
const LISTENER_SOCKET: &str = "routes:";
/// The name of a QUIC bind is this prefix followed by the name of the port's TCP bind.
const QUIC_SOCKET: &str = "quic/";

// === impl Engine ===

impl Engine {
    /// Returns the route of a TCP or TLS connection. Without a target, the connection is closed.
    pub fn route_connection(
        &self,
        environment: &mut dyn Environment,
        socket: &str,
        server_name: &[u8],
    ) -> Result<FoundRoute, Interrupt> {
        let query = RouteQuery {
            method: None,
            target: b"/",
            headers: Headers::default(),
            host: server_name,
            path: b"/",
            listener: Some(Listener {
                socket,
                server_name: None,
            }),
            found: None,
        };
        let mut found = self.find_route(environment, &query)?;
        // The default backend would take the connection for HTTP.
        found.target.take_if(|target| target.starts_with(DEFAULT_BACKEND));
        Ok(found)
    }

    /// Returns the shared Gateway that owns a host on the Ingress ports. The most specific name wins.
    pub fn find_shared_gateway(
        environment: &mut dyn Environment,
        host: &[u8],
        path: &[u8],
    ) -> Result<Option<Rc<str>>, Interrupt> {
        let mut owner = None;
        if path.starts_with(CHALLENGE_PATH) {
            owner = environment.lookup(MapName::SharedHosts, &[host, path].concat())?;
        }
        if owner.is_none() {
            owner = environment.lookup(MapName::SharedHosts, host)?;
        }
        if owner.is_none()
            && let Some((_, parent)) = host.split_once_str(".")
        {
            owner = environment.lookup(MapName::SharedParents, parent)?;
        }
        if owner.is_none() {
            owner = Self::find_wildcard_owner(environment, host)?;
        }
        // The value for the Ingresses is `-`.
        Ok(owner.filter(|owner| owner.contains('/')))
    }
}

// === impl StageRun ===

impl StageRun<'_, '_> {
    /// The key in the maps is the host followed by the path, so a host must not contain a slash.
    pub(super) fn set_key(&mut self) -> StageResult {
        let host = host_name(&self.request.headers);
        if host.contains(&b'/') {
            return Err(StageExit::bad_request());
        }
        self.request.variables.host = host;
        self.request.variables.path = self.request.path().to_vec();
        Ok(())
    }

    pub(super) fn decode_slashes(&mut self) -> StageResult {
        let variables = &mut self.request.variables;
        if !variables.path.iter().any(|byte| *byte == b'%' || !byte.is_ascii()) {
            return Ok(());
        }
        let path = self
            .engine
            .routing_path(self.environment, &variables.host, &variables.path)?;
        if path != variables.path && self.request.connection.has_ingresses {
            self.environment.note(format_args!(
                "the host has access control, so the route is that of {}",
                path.as_bstr()
            ));
        }
        variables.path = path;
        Ok(())
    }

    pub(super) fn find_route(&mut self) -> StageResult {
        let found = match self.search() {
            Ok(found) => found,
            Err(too_long @ Interrupt::Failed(EngineError::KeyTooLong)) => {
                // The path may not fit into a variable either.
                self.request.variables.path.clear();
                return Err(too_long.into());
            }
            Err(Interrupt::Failed(error)) => {
                self.environment.report(error);
                FoundRoute {
                    target: Some(INVALID_BACKEND.into()),
                    ..FoundRoute::default()
                }
            }
            Err(pending) => return Err(pending.into()),
        };
        let target = TargetText::split(found.target.as_deref().unwrap_or_default());
        let variables = &mut self.request.variables;
        target.backend.clone_into(&mut variables.backend);
        target.route.clone_into(&mut variables.route);
        target.parameters.clone_into(&mut variables.filters);
        found
            .listener
            .as_deref()
            .unwrap_or_default()
            .clone_into(&mut variables.listener);
        self.request.found = found;
        // Respond here instead of in the backend, because an operator's rule may still select another backend.
        match &*variables.backend {
            CLOSED_PATH_BACKEND => Err(StageExit::with_page(Reason::RouteClosed, 403)),
            MISDIRECTED_BACKEND => Err(StageExit::with_reply(Reply::text(
                Reason::Misdirected,
                421,
                "misdirected request\n",
            ))),
            _ => Ok(()),
        }
    }

    fn search(&mut self) -> Result<FoundRoute, Interrupt> {
        let connection = self.request.connection;
        let socket = connection.socket.strip_prefix(QUIC_SOCKET).unwrap_or(connection.socket);
        if socket.starts_with(LISTENER_SOCKET) {
            return self.search_listener(socket, connection.is_tls.then_some(connection.server_name));
        }
        if self.settings.has_shared_gateways {
            let host = host_name(&self.request.headers);
            if let Some(gateway) = Engine::find_shared_gateway(self.environment, &host, self.request.path())? {
                return self.search_shared_gateway(&gateway);
            }
        }
        if !connection.has_ingresses {
            return Ok(FoundRoute {
                target: self.preset_target().map(Rc::from),
                ..FoundRoute::default()
            });
        }
        let found = self.search_ingresses()?;
        let Some(gateway) = found.target.as_deref().and_then(gateway_of_moved_path) else {
            return Ok(found);
        };
        self.environment.note(format_args!(
            "no Ingress has the path, so it goes to the routes of Gateway {gateway}"
        ));
        self.request.variables.is_moved = true;
        self.request.variables.backend.clear();
        Ok(FoundRoute {
            pattern: found.pattern,
            ..self.search_shared_gateway(&gateway)?
        })
    }

    fn search_ingresses(&mut self) -> Result<FoundRoute, Interrupt> {
        let request = &*self.request;
        let query = RouteQuery {
            method: Some(request.method),
            target: &request.target,
            headers: request.headers.borrowed(),
            host: &request.variables.host,
            path: &request.variables.path,
            listener: None,
            found: Some(&*request.variables.backend).filter(|preset| !preset.is_empty()),
        };
        self.engine.find_route(self.environment, &query)
    }

    /// On the ports of the Ingresses, a connection can serve any host, also while that host moves.
    fn search_shared_gateway(&mut self, gateway: &str) -> Result<FoundRoute, Interrupt> {
        // No listener on these ports validates clients, but its backends may also be behind one that does.
        self.request.headers.remove_where(is_client_certificate_header);
        let scheme = if self.request.connection.is_tls {
            "https"
        } else {
            "http"
        };
        self.search_listener(&[LISTENER_SOCKET, gateway, ":", scheme].concat(), None)
    }

    /// Searches a listener's routes with the request's own host and path, even if an operator's rules have changed the
    /// lookup key.
    fn search_listener(&mut self, socket: &str, server_name: Option<&[u8]>) -> Result<FoundRoute, Interrupt> {
        let request = &*self.request;
        let host = host_name(&request.headers);
        let query = RouteQuery {
            method: Some(request.method),
            target: &request.target,
            headers: request.headers.borrowed(),
            host: &host,
            path: &request.variables.path,
            listener: Some(Listener { socket, server_name }),
            found: None,
        };
        let found = self.engine.find_route(self.environment, &query)?;
        let Some(preset) = self.preset_target().map(str::to_owned) else {
            return Ok(found);
        };
        // Only a route for exactly this host wins over the backend that an operator's rule has chosen.
        let listener = found.listener.as_deref().unwrap_or_default();
        let key = [listener.as_bytes(), b"|", &host, b"|", request.path(), b"/?"].concat();
        if self.environment.lookup(MapName::Routes, &key)?.is_some() {
            return Ok(found);
        }
        self.engine.find_route(
            self.environment,
            &RouteQuery {
                found: Some(&preset),
                ..query
            },
        )
    }

    /// Returns the backend that an operator's rule has chosen before the lookup.
    fn preset_target(&self) -> Option<&str> {
        Some(&*self.request.variables.backend).filter(|preset| !preset.is_empty())
    }
}

/// Returns the host name in lower case, without a port and a final dot.
fn host_name(headers: &Headers<'_>) -> Vec<u8> {
    let authority = headers.items("host").next().unwrap_or_default();
    let mut name = authority.split(|byte| *byte == b':').next().unwrap_or_default();
    while let Some(shorter) = name.strip_suffix(b".") {
        name = shorter;
    }
    name.to_ascii_lowercase()
}

/// Returns the shared Gateway to which a target of a half-moved host passes its requests.
fn gateway_of_moved_path(target: &str) -> Option<String> {
    let route = target.strip_prefix(MOVED_BACKEND)?.strip_prefix('|')?;
    let mut parts = route.split_once('/')?.1.split(['_', '|']);
    Some(format!("{}/{}", parts.next()?, parts.next()?))
}

fn is_client_certificate_header(name: &[u8]) -> bool {
    matches!(name, [b's', b's', b'l', b'-' | b'_', rest @ ..] if rest.starts_with(b"client-") || rest.starts_with(b"client_"))
}
