//! Traces a request, and summarizes the result.
//!
//! A trace runs the crate `request-engine`, as HAProxy does. `frontend.rs` mirrors what the libraries pass to the
//! engine, so change them together.

mod decision;
pub(crate) mod effects;
mod environment;
mod frontend;
mod patterns;
mod pcre;
mod tables;
#[cfg(test)]
mod tests;
mod words;

use haptic_route_reader::{PATH_MAPS, RenderLookups, display::distinct, option_origins};
use request_engine::{FoundRoute, host_names};
use route_model::{CLOSED_BACKEND, CandidateText, Target};

use self::{
    decision::{EngineRun, Protocol, Socket},
    environment::TriedLookup,
    frontend::Frontend,
    tables::{GatewayPort, find_backend},
};
use crate::{
    RouteQuery,
    route::{Action, Decision, ListenerRoutes, Trace},
};

const CLOSED: &str = "is closed with 403, because a route of this namespace cannot enforce its access control";
const NO_ROUTE: &str = "no route: the frontend's default backend handles the request (a 404 in the `base` library)";
const PATTERN: &str = "is the regular expression of a route; enter a path that it matches for a decision";
const NO_MAPS: &str = "this configuration has none of the route maps of the `base` library and uses its own routing \
                       rules; search for them by text";

/// Follows a request through the maps. Its entries have no authors yet, and their values are not redacted.
pub(crate) fn follow(render: &mut RenderLookups<'_>, request: RouteQuery) -> Trace {
    let has_maps = PATH_MAPS.iter().any(|map| render.has_map(map));
    let frontend = Frontend::new(render, request);
    let names = host_names(frontend.sent.host.as_bytes()).map(|name| String::from_utf8_lossy(&name).into_owned());
    let names = distinct(names.collect());
    let mut trace = Trace {
        path: frontend.path.clone(),
        names: names.iter().filter(|name| !name.is_empty()).cloned().collect(),
        ..Trace::default()
    };
    if trace.add_pattern_routes(render, &frontend, &names) {
        return trace;
    }

    let port = tables::gateway_port(render, &frontend);
    let shared_gateway = frontend.find_shared_gateway(render).unwrap_or_default();
    trace.port = port.as_ref().map(|port| port.number);
    trace.listeners = tables::listener_routes(render, &frontend, &names, shared_gateway.as_deref(), trace.port);
    trace.summary = if has_maps {
        trace.summarize_listeners()
    } else {
        NO_MAPS.to_owned()
    };

    let protocol = if frontend.sent.is_https {
        Protocol::Https
    } else {
        Protocol::Http
    };
    match port {
        Some(GatewayPort { number, socket }) if trace.listeners.is_empty() => {
            let name = Some(&*socket);
            trace.decision = Some(frontend.run(render, Socket { name, protocol }, None).decision);
            trace.summary = format!("has no route on port {number}, which is a Gateway's and has no Ingresses");
        }
        None if has_maps && (shared_gateway.is_none() || trace.listeners.is_empty()) => {
            let run = frontend.run(render, Socket { name: None, protocol }, None);
            trace.add_ingress(render, run);
        }
        _ => {}
    }

    if trace.is_invalid() {
        "gets status 400".clone_into(&mut trace.summary);
    }
    trace
}

impl Trace {
    /// Adds the routes of a regular expression that was entered as the path, and returns whether there are any.
    fn add_pattern_routes(&mut self, render: &mut RenderLookups<'_>, frontend: &Frontend, names: &[String]) -> bool {
        self.listeners = tables::pattern_routes(render, frontend, names);
        if let Some((entry, regex)) = patterns::find_entry(render, frontend) {
            if !CandidateText::is_target(&entry.value) {
                self.listeners
                    .insert(0, tables::default_listener_routes(render, &entry));
            } else if let Some((target, _)) = Target::decode(&render.expand(&entry.value)) {
                self.policies = words::describe(&target);
                self.backend = find_backend(render, &target.backend);
            }
            self.entry = Some(entry.into());
            self.pattern = Some(regex);
        }
        if self.entry.is_none() && self.listeners.is_empty() {
            return false;
        }

        self.path.clone_from(&frontend.sent_target);
        PATTERN.clone_into(&mut self.summary);
        true
    }

    fn summarize_listeners(&self) -> String {
        let is_closed = |listener: &ListenerRoutes| {
            let decision = listener.decision.as_ref();
            decision.is_some_and(|decision| decision.is_closed_by_namespace)
        };
        match self.listeners.len() {
            0 => NO_ROUTE.to_owned(),
            _ if self.listeners.iter().all(is_closed) => CLOSED.to_owned(),
            1 => "has routes on 1 listener".to_owned(),
            count => format!("has routes on {count} listeners"),
        }
    }

    /// Returns whether the request gets 400 on every port.
    fn is_invalid(&self) -> bool {
        let of_listeners = self.listeners.iter().flat_map(|listener| &listener.decision);
        let mut decisions = self.decision.iter().chain(of_listeners).peekable();
        decisions.peek().is_some()
            && decisions.all(|decision| matches!(decision.action, Action::Reply { status: 400, .. }))
    }

    fn add_ingress(
        &mut self,
        render: &mut RenderLookups<'_>,
        EngineRun {
            decision,
            found,
            mut tried,
            ..
        }: EngineRun,
    ) {
        let mut entry = None;
        if let Some(position) = selecting_lookup(&tried, &found) {
            tried.truncate(position + 1);
            entry = tried[position].entry.take();
            self.pattern = tried[position].pattern.take();
        }
        self.tried = tried.into_iter().map(|tried| tried.shown).collect();

        if let Some(entry) = entry {
            if !CandidateText::is_target(&entry.value) {
                self.listeners
                    .insert(0, tables::default_listener_routes(render, &entry));
            }
            self.options = option_origins(render, &entry.value);
            self.entry = Some(entry.into());
        }

        match &found.target {
            Some(target) => self.summary = self.summarize_target(render, target, &decision),
            None if !self.listeners.is_empty() => return,
            // The health check and a redirect of all requests need no route.
            None => match decision.action {
                Action::Reply { status, .. } if status != 404 => self.summary = format!("gets status {status}"),
                _ => {}
            },
        }
        self.decision = Some(decision);
    }

    /// Describes a target, and returns the summary.
    fn summarize_target(&mut self, render: &mut RenderLookups<'_>, target: &str, decision: &Decision) -> String {
        let Some((target, _)) = Target::decode(target) else {
            return "has a map value that is not a valid target".to_owned();
        };
        self.policies = words::describe(&target);
        if decision.is_closed_by_namespace || target.backend == CLOSED_BACKEND {
            return if decision.is_closed_by_namespace {
                CLOSED
            } else {
                "is closed with 403"
            }
            .to_owned();
        }
        let name = if let Action::Forward { backend, .. } = &decision.action {
            backend
        } else {
            &target.backend
        };
        self.backend = find_backend(render, name);
        let servers = match (
            &decision.action,
            self.backend.as_ref().map(|backend| (backend.total, backend.enabled)),
        ) {
            (Action::Reply { location: Some(_), .. }, _) => return "is redirected".to_owned(),
            (Action::Reply { status, .. }, _) => return format!("gets status {status}"),
            (Action::Close, _) => return "gets no response".to_owned(),
            (_, None) => {
                "no template declares with backend(): either haproxy.cfg defines it directly, or the default backend \
                     handles the request"
                    .to_owned()
            }
            (_, Some((0, _))) => "has no servers, so clients get 503".to_owned(),
            (_, Some((_, 0))) => "has only disabled servers, so clients get 503".to_owned(),
            (_, Some((1, _))) => "has 1 server".to_owned(),
            (_, Some((total, _))) => format!("has {total} servers"),
        };
        format!("goes to backend {name}, which {servers}")
    }
}

/// Returns the position of the lookup that found the route. The path itself is looked up first, and then its other
/// spellings. One of those may have replaced the target.
fn selecting_lookup(tried: &[TriedLookup], found: &FoundRoute) -> Option<usize> {
    let own = tried
        .iter()
        .position(|lookup| lookup.entry.is_some() && lookup.pattern == found.pattern)?;
    let has_target = |lookup: &TriedLookup| lookup.entry.as_ref().map(|entry| &*entry.value) == found.target.as_deref();
    Some(own + tried[own..].iter().position(has_target).unwrap_or(0))
}
