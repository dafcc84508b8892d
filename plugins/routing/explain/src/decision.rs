//! Runs the request engine for one socket, and describes its decision.

use std::collections::BTreeSet;

use request_engine::{
    BodyState, CLOSED_PATH_BACKEND, Environment as _, Forward, FoundRoute, Headers, Interrupt, Listener, Pending,
    Request, RouteQuery,
};
use route_model::{CLOSED_BACKEND, MOVED_BACKEND, Target};
use serde::Serialize;

use crate::{
    effects::Details,
    environment::{Lookup, OfflineEnvironment, Scenario},
    frontend::Frontend,
    render::Render,
    tables::decode,
    words::printable,
};

const DEFAULT_BACKEND: &str = "haptic-default";
const INVALID_BACKEND: &str = "haptic-invalid";
/// The backends of the bundled libraries that respond themselves.
const RESPONDERS: [(&str, u16); 5] = [
    ("haptic-ambiguous", 400),
    (CLOSED_BACKEND, 403),
    (DEFAULT_BACKEND, 404),
    (INVALID_BACKEND, 500),
    ("haptic-unavailable", 503),
];

/// The socket on which a request arrives.
#[derive(Clone, Copy)]
pub(crate) struct Socket<'a> {
    /// The name of the bind, or `None` for the ports of the Ingresses.
    pub(crate) name: Option<&'a str>,
    pub(crate) protocol: Protocol,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Protocol {
    Http,
    Https,
    /// TCP or TLS.
    Stream,
}

#[derive(Serialize)]
pub(crate) struct Decision {
    steps: Vec<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) route: String,
    #[serde(flatten)]
    pub(crate) action: Action,
    /// The action in words.
    summary: String,
    /// Whether another object of the route's namespace has closed the path.
    #[serde(skip)]
    pub(crate) is_closed_by_namespace: bool,
}

#[derive(Serialize)]
#[serde(tag = "action", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(crate) enum Action {
    Forward { backend: String, target: Option<String>, edited_headers: BTreeSet<String> },
    Reply { status: u16, location: Option<String> },
    Close,
}

/// A decision, and how the engine has found its route.
pub(crate) struct Run {
    pub(crate) decision: Decision,
    pub(crate) found: FoundRoute,
    pub(crate) tried: Vec<Lookup>,
    pub(crate) details: Details,
}

/// The parts of the text `BACKEND|ROUTE|PARAMETERS`.
struct Route<'a> {
    listener: Option<&'a str>,
    backend: &'a str,
    name: &'a str,
    parameters: &'a str,
}

impl Frontend {
    /// With a scenario, the run records its details, and its action has the values of all query parameters.
    pub(crate) fn run(&self, render: &mut Render<'_>, socket: Socket<'_>, scenario: Option<Scenario>) -> Run {
        let (sent, is_https) = (&self.sent, socket.protocol == Protocol::Https);
        let environment = &mut OfflineEnvironment::new(render, is_https.then_some(&sent.host));
        environment.scenario = scenario;
        if socket.protocol == Protocol::Stream {
            environment.note(format_args!("a connection arrives from {}", sent.client));
        } else {
            let scheme = if is_https { "https" } else { "http" };
            let url = format!("{scheme}://{}{}{}", sent.authority, sent.path, sent.query);
            environment.note(format_args!("{} {url} arrives from {}", sent.method, sent.client));
            if self.path != sent.path {
                environment.note(format_args!("the path is normalized to {}", self.path));
            }
        }
        let found = self.find_route(environment, socket).unwrap_or_else(|interrupt| {
            if let Interrupt::Failed(error) = interrupt {
                environment.note(format_args!("{error}"));
            }
            FoundRoute { target: Some(INVALID_BACKEND.into()), ..FoundRoute::default() }
        });
        let tried = std::mem::take(&mut environment.tried);
        let text = found.target.clone().unwrap_or(DEFAULT_BACKEND.into());
        let mut parts = text.splitn(3, '|');
        let [backend, name, parameters] = [(); 3].map(|()| parts.next().unwrap_or_default());
        if !name.is_empty() {
            environment.note(format_args!("the route {} takes it", decode(name)));
        }
        let is_closed_by_namespace = backend == CLOSED_PATH_BACKEND;
        let action = match socket.protocol {
            Protocol::Stream if status_of(backend).is_some() => Action::Close,
            Protocol::Stream => {
                Action::Forward { backend: backend.to_owned(), target: None, edited_headers: [].into() }
            }
            _ if self.has_invalid_escape => {
                environment
                    .note(format_args!("the path has an invalid escape, which is rejected before the route applies"));
                Action::Reply { status: 400, location: None }
            }
            _ if is_closed_by_namespace => Action::to_backend(CLOSED_BACKEND, String::new(), &Forward::default()),
            _ => self.decide(
                environment,
                socket,
                &Route { listener: found.listener.as_deref(), backend, name, parameters },
            ),
        };
        if scenario.is_some() {
            let (target, hsts) = (Target::decode_parameters(parameters), environment.render.setting("hsts"));
            let hsts = is_https.then(|| hsts.as_str().unwrap_or_default());
            environment.details.add_target(&target.unwrap_or_default(), hsts, matches!(action, Action::Forward { .. }));
        }
        let details = std::mem::take(&mut environment.details);
        let (steps, summary) = (std::mem::take(&mut environment.steps), action.describe());
        Run {
            decision: Decision { steps, route: decode(name), action, summary, is_closed_by_namespace },
            found,
            tried,
            details,
        }
    }

    fn find_route(
        &self,
        environment: &mut OfflineEnvironment<'_, '_>,
        socket: Socket<'_>,
    ) -> Result<FoundRoute, Interrupt> {
        let (host, headers) = (self.sent.host.as_bytes(), self.headers(socket.protocol == Protocol::Https));
        let is_http = socket.protocol != Protocol::Stream;
        let (target, path) = if is_http {
            (self.target(), self.engine.routing_path(environment, host, self.path.as_bytes())?)
        } else {
            ("/".to_owned(), b"/".to_vec())
        };
        if socket.name.is_none() && path != self.path.as_bytes() {
            environment.note(format_args!("the host has access control, so the route is that of {}", lossy(&path)));
        }
        let query = RouteQuery {
            method: is_http.then_some(self.sent.method.as_bytes()),
            target: target.as_bytes(),
            headers: Headers::parse(headers.as_bytes()),
            host,
            path: &path,
            listener: socket.name.map(|socket| Listener { socket, name: None, server_name: None }),
            found: None,
        };
        let found = self.engine.find_route(environment, &query)?;
        let Some(gateway) = found.target.as_deref().and_then(gateway_of_moved) else { return Ok(found) };
        // The snippet `routed/01-moved-paths` does the same.
        environment.is_moved_path = true;
        environment.note(format_args!("no Ingress has the path, so it goes to the routes of Gateway {gateway}"));
        let socket = format!("routes:{gateway}:{}", if socket.protocol == Protocol::Https { "https" } else { "http" });
        let listener = Some(Listener { socket: &socket, name: None, server_name: None });
        let on_listener = self.engine.find_route(environment, &RouteQuery { listener, ..query })?;
        Ok(FoundRoute { pattern: found.pattern, ..on_listener })
    }

    fn decide(&self, environment: &mut OfflineEnvironment<'_, '_>, socket: Socket<'_>, route: &Route<'_>) -> Action {
        let (sent, is_https) = (&self.sent, socket.protocol == Protocol::Https);
        let has_own_redirect = route.listener.is_some()
            || Target::decode_parameters(route.parameters).is_some_and(|target| target.filters.https.is_some());
        if !is_https && let Some(location) = self.https_location(environment.render, route.backend, has_own_redirect) {
            environment.note(format_args!("the request is redirected to HTTPS"));
            return Action::Reply { status: 308, location: Some(printable(&location)) };
        }
        let (target, sent_target, headers) =
            (self.target(), [&*sent.path, &sent.query].concat(), self.headers(is_https));
        if route.parameters.is_empty() {
            return Action::to_backend(route.backend, printable(&target), &Forward::default());
        }
        let request = Request {
            route: route.name,
            parameters: route.parameters,
            backend: route.backend,
            listener: route.listener,
            client: Some(sent.client),
            is_https,
            method: sent.method.as_bytes(),
            target: target.as_bytes(),
            sent_target: Some(sent_target.as_bytes()),
            version: "1.1",
            host: sent.host.as_bytes(),
            headers: Headers::parse(headers.as_bytes()),
            forwarding: self.forwarding(),
            body: BodyState::NONE,
            id: &[],
            client_timeout_ms: 0,
        };
        let decision = match self.engine.decide(environment, &request) {
            Ok(decision) => decision,
            Err(Pending) => unreachable!("the offline environment never waits"),
        };
        if let Some(error) = decision.error {
            environment.note(format_args!("{error}"));
        }
        if environment.scenario.is_some() {
            environment.add_decision(&decision);
        }
        match decision.action {
            request_engine::Action::Forward(forward) => {
                let unchanged = if forward.restores_target { &sent_target } else { &target };
                let target = lossy(forward.target.as_deref().unwrap_or(unchanged.as_bytes()));
                let shown = if environment.scenario.is_some() { target } else { mask_parameters(&target, &sent.query) };
                Action::to_backend(route.backend, shown, &forward)
            }
            request_engine::Action::Reply(reply) => {
                let added = decision.response.edits_of_reply(&reply).added;
                let location = added.iter().rfind(|(name, _)| name == b"location").map(|(_, value)| lossy(value));
                Action::Reply { status: reply.status, location }
            }
            // A traced request has no body to upload.
            request_engine::Action::Close | request_engine::Action::Upload { .. } => Action::Close,
        }
    }
}

impl Action {
    fn to_backend(backend: &str, target: String, forward: &Forward) -> Self {
        let backend = forward.backend.as_deref().unwrap_or(backend);
        if let Some(status) = status_of(backend) {
            return Self::Reply { status, location: None };
        }
        // The values of headers may be credentials.
        let edited_headers = forward.headers.names().map(lossy).collect();
        Self::Forward { backend: printable(backend), target: Some(target), edited_headers }
    }

    fn describe(&self) -> String {
        match self {
            Self::Forward { backend, target, edited_headers } => {
                let names = edited_headers.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
                let edits = if names.is_empty() { names } else { format!(", and edits the headers {names}") };
                format!("forwards {} to backend {backend}{edits}", target.as_deref().unwrap_or("the connection"))
            }
            Self::Reply { status, location: Some(location) } => format!("redirects with {status} to {location}"),
            Self::Reply { status, location: None } => format!("responds with {status}"),
            Self::Close => "closes the connection".to_owned(),
        }
    }
}

/// Returns the shared Gateway to which a target passes its requests.
fn gateway_of_moved(target: &str) -> Option<String> {
    let route = target.strip_prefix(MOVED_BACKEND)?.strip_prefix('|')?;
    let mut parts = route.split_once('/')?.1.split('_');
    Some(format!("{}/{}", parts.next()?, parts.next()?))
}

fn status_of(backend: &str) -> Option<u16> {
    RESPONDERS.iter().find(|(name, _)| *name == backend).map(|(_, status)| *status)
}

fn lossy(text: &[u8]) -> String {
    printable(&String::from_utf8_lossy(text))
}

/// Masks the values of the query parameters that a route has added, because they may be credentials.
fn mask_parameters(target: &str, sent_query: &str) -> String {
    let Some((path, query)) = target.split_once('?') else { return target.to_owned() };
    let mask = |parameter: &str| match parameter.split_once('=') {
        _ if sent_query.trim_start_matches('?').split('&').any(|sent| sent == parameter) => parameter.to_owned(),
        Some((name, _)) => format!("{name}=***"),
        None => "***".to_owned(),
    };
    format!("{path}?{}", query.split('&').map(mask).collect::<Vec<_>>().join("&"))
}
