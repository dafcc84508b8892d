//! Runs the request engine for one socket, and describes its decision.

use std::collections::BTreeSet;

use haptic_route_reader::{
    RenderLookups,
    display::{decode, printable},
};
use request_engine::{
    CLOSED_PATH_BACKEND, ConnectionVerdict, Environment as _, Forward, FoundRoute, INVALID_BACKEND, IncomingRequest,
    Interrupt, Pending, Stage,
};
use route_model::{CLOSED_BACKEND, DEFAULT_BACKEND, REJECTING_BACKEND, Target, TargetText};

use super::{
    effects::EffectDetails,
    environment::{OfflineEnvironment, Scenario, TriedLookup},
    frontend::Frontend,
};
use crate::route::{Action, Decision};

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
pub(super) struct Socket<'a> {
    /// The name of the bind, or `None` for the ports of the Ingresses.
    pub(super) name: Option<&'a str>,
    pub(super) protocol: Protocol,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Protocol {
    Http,
    Https,
    /// TCP or TLS.
    Stream,
}

/// A decision, and how the engine has found its route.
pub(super) struct EngineRun {
    pub(super) decision: Decision,
    pub(super) found: FoundRoute,
    pub(super) tried: Vec<TriedLookup>,
    pub(super) details: EffectDetails,
}

impl Frontend {
    /// Runs the request through the engine. With a scenario, it also records the details of all effects, and does not
    /// mask the values of query parameters.
    pub(super) fn run(
        &self,
        render: &mut RenderLookups<'_>,
        socket: Socket<'_>,
        scenario: Option<Scenario>,
    ) -> EngineRun {
        let is_https = socket.protocol == Protocol::Https;
        let environment = &mut OfflineEnvironment::new(render, is_https.then_some(&self.sent.host));
        environment.scenario = scenario;
        let (found, tried, action) = match socket {
            Socket {
                name: Some(name),
                protocol: Protocol::Stream,
            } => self.run_connection(environment, name),
            _ => self.run_request(environment, self.request(socket.name, is_https)),
        };
        let target = TargetText::split(found.target.as_deref().unwrap_or_default());
        if scenario.is_some() {
            let hsts = environment.render.setting("hsts");
            let hsts = is_https.then(|| hsts.as_str().unwrap_or_default());
            let parsed = Target::decode_parameters(target.parameters).unwrap_or_default();
            environment
                .details
                .add_target(&parsed, hsts, matches!(action, Action::Forward { .. }));
        }
        let decision = Decision {
            steps: std::mem::take(&mut environment.steps),
            route: Some(decode(target.route)).filter(|route| !route.is_empty()),
            summary: action.describe(),
            action,
            direct: None,
            is_closed_by_namespace: target.backend == CLOSED_PATH_BACKEND,
        };
        EngineRun {
            decision,
            found,
            tried,
            details: std::mem::take(&mut environment.details),
        }
    }

    fn run_connection(
        &self,
        environment: &mut OfflineEnvironment<'_, '_>,
        socket: &str,
    ) -> (FoundRoute, Vec<TriedLookup>, Action) {
        environment.note(format_args!("a connection arrives from {}", self.sent.client));
        let found = self
            .engine
            .route_connection(environment, socket, self.sent.host.as_bytes());
        if let Err(Interrupt::Failed(error)) = found {
            environment.report(error);
        }
        let found = found.unwrap_or_default();
        note_route(environment, &found);
        let action = match found.target.as_deref().map(TargetText::split) {
            Some(target) if self.admits_connection(environment, target) => Action::Forward {
                backend: target.backend.to_owned(),
                target: None,
                edited_headers: Vec::new(),
            },
            _ => Action::Close,
        };
        (found, Vec::new(), action)
    }

    fn admits_connection(&self, environment: &mut OfflineEnvironment<'_, '_>, target: TargetText<'_>) -> bool {
        if target.backend == REJECTING_BACKEND || backend_status(target.backend).is_some() {
            return false;
        }

        let verdict = self
            .engine
            .admit_connection(environment, target, Some(self.sent.client));
        if let Err(Interrupt::Failed(error)) = verdict {
            environment.report(error);
        }
        matches!(verdict, Ok(ConnectionVerdict::Admitted(_)))
    }

    fn run_request(
        &self,
        environment: &mut OfflineEnvironment<'_, '_>,
        mut request: IncomingRequest<'_>,
    ) -> (FoundRoute, Vec<TriedLookup>, Action) {
        let scheme = if request.connection.is_tls { "https" } else { "http" };
        let url = format!("{scheme}://{}{}", self.sent.authority, self.sent_target);
        environment.note(format_args!(
            "{} {url} arrives from {}",
            self.sent.method, self.sent.client
        ));
        if self.is_oversized {
            environment.note(format_args!(
                "it exceeds max_header_bytes, so HAProxy may respond with 414 or 431"
            ));
        }

        let mut reply = expect_ready(
            self.engine
                .run_stages(environment, &mut request, Stage::Client..=Stage::Route),
        );
        let tried = std::mem::take(&mut environment.tried);
        note_route(environment, &request.found);
        environment.is_moved_path = request.variables.is_moved;
        if reply.is_none() {
            reply = expect_ready(
                self.engine
                    .run_stages(environment, &mut request, Stage::Defaults..=Stage::Decision),
            );
        }
        // The result lists only the edits of the route.
        request.headers.forget_edits();
        let is_decided_by_route = reply.is_none();
        let decision = reply.unwrap_or_else(|| expect_ready(self.engine.decide_on(environment, &request)));
        if let Some(error) = decision.error {
            environment.report(error);
        }
        if environment.scenario.is_some() && is_decided_by_route {
            environment.add_decision(&decision);
        }
        let action = self.action(&request, decision, environment.scenario.is_some());
        (request.found, tried, action)
    }

    fn action(&self, request: &IncomingRequest<'_>, decision: request_engine::Decision, shows_values: bool) -> Action {
        match decision.action {
            request_engine::Action::Forward(forward) => {
                let unchanged = if forward.restores_target {
                    self.sent_target.as_bytes()
                } else {
                    &request.target
                };
                let target = lossy(forward.target.as_deref().unwrap_or(unchanged));
                let shown = if shows_values {
                    target
                } else {
                    mask_parameters(&target, &self.sent.query)
                };
                let backend = &request.variables.backend;
                Action::to_backend(
                    if backend.is_empty() { DEFAULT_BACKEND } else { backend },
                    shown,
                    &forward,
                )
            }
            request_engine::Action::Reply(reply) => {
                let added = decision.response.edits_of_reply(&reply).added;
                let location = added
                    .iter()
                    .rfind(|(name, _)| name == b"location")
                    .map(|(_, value)| lossy(value));
                Action::Reply {
                    status: reply.status,
                    location,
                }
            }
            // A traced request has no body to upload.
            request_engine::Action::Close | request_engine::Action::Upload { .. } => Action::Close,
        }
    }
}

fn note_route(environment: &mut OfflineEnvironment<'_, '_>, found: &FoundRoute) {
    let route = TargetText::split(found.target.as_deref().unwrap_or_default()).route;
    if !route.is_empty() {
        environment.note(format_args!("the route {} takes it", decode(route)));
    }
}

fn expect_ready<T>(result: Result<T, Pending>) -> T {
    result.unwrap_or_else(|Pending| unreachable!("the offline environment never waits"))
}

impl Action {
    fn to_backend(backend: &str, target: String, forward: &Forward) -> Self {
        let backend = forward.backend.as_deref().unwrap_or(backend);
        if let Some(status) = backend_status(backend) {
            return Self::Reply { status, location: None };
        }
        // The values of headers may be credentials.
        let edited_headers: BTreeSet<_> = forward.headers.names().map(lossy).collect();
        Self::Forward {
            backend: printable(backend),
            target: Some(target),
            edited_headers: edited_headers.into_iter().collect(),
        }
    }

    fn describe(&self) -> String {
        match self {
            Self::Forward {
                backend,
                target,
                edited_headers,
            } => {
                let names = edited_headers.join(", ");
                let edits = if names.is_empty() {
                    names
                } else {
                    format!(", and edits the headers {names}")
                };
                format!(
                    "forwards {} to backend {backend}{edits}",
                    target.as_deref().unwrap_or("the connection")
                )
            }
            Self::Reply {
                status,
                location: Some(location),
            } => format!("redirects with {status} to {location}"),
            Self::Reply { status, location: None } => format!("responds with {status}"),
            Self::Close => "closes the connection".to_owned(),
        }
    }
}

fn backend_status(backend: &str) -> Option<u16> {
    RESPONDERS
        .iter()
        .find(|(name, _)| *name == backend)
        .map(|(_, status)| *status)
}

fn lossy(text: &[u8]) -> String {
    printable(&String::from_utf8_lossy(text))
}

/// Masks the values of the query parameters that a route has added, because they may be credentials.
fn mask_parameters(target: &str, sent_query: &str) -> String {
    let Some((path, query)) = target.split_once('?') else {
        return target.to_owned();
    };
    let mask = |parameter: &str| match parameter.split_once('=') {
        _ if sent_query
            .trim_start_matches('?')
            .split('&')
            .any(|sent| sent == parameter) =>
        {
            parameter.to_owned()
        }
        Some((name, _)) => format!("{name}=***"),
        None => "***".to_owned(),
    };
    format!("{path}?{}", query.split('&').map(mask).collect::<Vec<_>>().join("&"))
}
