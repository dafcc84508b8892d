//! The stages between the route and the decision, which also apply to plain routes.

use std::rc::Rc;

use bstr::ByteSlice as _;

use super::{
    IncomingRequest, StageExit, StageResult, StageRun,
    client::{alphanumeric_or, consists_of},
};
use crate::{
    Engine, Environment, Interrupt, MapName, Reason, Reply, headers::split_port, routing::CHALLENGE_PATH,
    target::ParsedTarget,
};

const MAX_PORT_DIGITS: usize = 5;
/// The bytes of the header names that nginx passes on.
const NAME_BYTES: [bool; 256] = alphanumeric_or(b"-");
const NAME_BYTES_WITH_UNDERSCORE: [bool; 256] = alphanumeric_or(b"-_");
/// The forwarding headers that only the decision passes on.
const RELAYED_HEADERS: [&str; 4] = [
    "x-forwarded-host",
    "x-forwarded-method",
    "x-forwarded-uri",
    "x-forwarded-prefix",
];

/// The further processing that HAProxy's rules must apply to a routed request.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct RouteNeeds {
    /// Whether the route's filters and policy apply. Otherwise the request skips the hook `filters`.
    pub filters: bool,
    /// Whether the request takes the hop that enforces deadlines and some retries.
    pub timed_hop: bool,
}

// === impl Engine ===

impl Engine {
    pub fn route_needs(
        &self,
        environment: &mut dyn Environment,
        request: &IncomingRequest<'_>,
    ) -> Result<RouteNeeds, Interrupt> {
        let is_timed = self.parsed_target(request).is_some_and(|target| {
            let filters = &target.model.filters;
            filters.plain.is_none() && filters.deadline.or(filters.attempt).or(filters.retries).is_some()
        });
        let is_retried = matches!(request.method, b"POST" | b"PATCH")
            && environment
                .lookup(MapName::RetriedBackends, request.variables.backend.as_bytes())?
                .is_some();
        // A deadline must not end an upgraded connection.
        let timed_hop = (is_timed || is_retried) && !request.headers.has("upgrade");
        Ok(RouteNeeds {
            filters: self.needs_filters(request),
            timed_hop,
        })
    }

    /// The filter `plain` marks a route whose filters concern only requests with a body, and with the value `https` also
    /// those over HTTP.
    pub(super) fn needs_filters(&self, request: &IncomingRequest<'_>) -> bool {
        let variables = &request.variables;
        let has_session = self.settings.stages.hides_sessions
            && !variables.backend.is_empty()
            && request
                .headers
                .values("cookie")
                .any(|cookies| cookies.contains_str("haptic-"));
        if has_session || variables.filters.is_empty() {
            return has_session;
        }
        let is_plain = self
            .parsed_target(request)
            .is_some_and(|target| match target.model.filters.plain.as_deref() {
                Some("any") => true,
                Some("https") => variables.is_https(),
                _ => false,
            });
        let has_body = !request.body.is_complete || request.body.known_bytes > 0;
        !is_plain || has_body || request.headers.has("transfer-encoding") || self.needs_nginx_decision(request)
    }

    /// Returns whether the request has a header or a spelling of its path that nginx may pass on.
    fn needs_nginx_decision(&self, request: &IncomingRequest<'_>) -> bool {
        let variables = &request.variables;
        let has_relayed_header = || {
            let forwarding = variables.forwarding();
            RELAYED_HEADERS.iter().any(|name| forwarding.sent(name).is_some())
        };
        self.settings.stages.has_nginx_defaults
            && (!variables.sent_forwarding.is_empty() && has_relayed_header()
                || request.headers.has("x-original-forwarded-host")
                || self.settings.restores_nginx_paths && !variables.sent_target.is_empty())
    }

    /// Returns `None` for a route without filters, and for invalid ones, on which the decision fails.
    fn parsed_target(&self, request: &IncomingRequest<'_>) -> Option<Rc<ParsedTarget>> {
        let filters = Some(&*request.variables.filters).filter(|filters| !filters.is_empty())?;
        self.target(filters).ok()
    }
}

// === impl StageRun ===

impl StageRun<'_, '_> {
    /// The filter `nginx` marks the routes that get these defaults, and lists the exceptions.
    pub(super) fn apply_nginx_defaults(&mut self) -> StageResult {
        if !self.settings.has_nginx_defaults {
            return Ok(());
        }
        let Some(target) = self
            .engine
            .parsed_target(self.request)
            .filter(|target| target.is_nginx())
        else {
            return Ok(());
        };
        if self.request.method == b"TRACE" {
            self.environment
                .note(format_args!("nginx does not allow the method TRACE"));
            return Err(StageExit::with_reply(self.engine.status_reply(Reason::BadRequest, 405)));
        }
        let headers = &mut self.request.headers;
        let variables = &self.request.variables;
        // Some servers read `X.User` and `X_User` as `X-User`.
        let keeps_underscores = self.settings.keeps_underscores || !target.follows_nginx("underscores");
        let allowed = if keeps_underscores {
            &NAME_BYTES_WITH_UNDERSCORE
        } else {
            &NAME_BYTES
        };
        headers.remove_where(|name| matches!(name, b"x-scheme" | b"x-forwarded-scheme") || !consists_of(name, allowed));
        headers.add_known("x-scheme", variables.scheme.clone());
        headers.add_known("x-forwarded-scheme", variables.scheme.clone());
        if variables.sent_forwarding.is_empty() {
            return Ok(());
        }
        let forwarding = variables.forwarding();
        if let Some(addresses) = forwarding.sent("x-forwarded-for") {
            headers.remove("x-original-forwarded-for");
            headers.add_known("x-original-forwarded-for", addresses.to_vec());
        }
        let is_port = |text: &&[u8]| text.len() <= MAX_PORT_DIGITS && text.iter().all(u8::is_ascii_digit);
        if let Some(port) = forwarding.sent("x-forwarded-port").filter(is_port)
            && variables.is_from_trusted_proxy
        {
            headers.remove("x-forwarded-port");
            headers.add_known("x-forwarded-port", port.to_vec());
        }
        Ok(())
    }

    /// Redirects HTTP to HTTPS. `https-redirect.map` lists the backends that override the global setting.
    pub(super) fn redirect_to_https(&mut self) -> StageResult {
        let request = &*self.request;
        let variables = &request.variables;
        if variables.scheme != b"http" || request.target.starts_with(CHALLENGE_PATH) {
            return Ok(());
        }
        // A listener has its own ports, and its routes declare their redirects, as the filter `https` does.
        let has_own_redirect = || {
            !variables.listener.is_empty()
                || self
                    .engine
                    .parsed_target(request)
                    .is_some_and(|target| target.model.filters.https.is_some())
        };
        if self.settings.redirects_to_https && has_own_redirect() {
            return Ok(());
        }
        let backend = if variables.backend.is_empty() {
            "-"
        } else {
            &variables.backend
        };
        let entry = self.environment.lookup(MapName::HttpsRedirect, backend.as_bytes())?;
        if !entry.map_or(self.settings.redirects_to_https, |wanted| &*wanted == "true") {
            return Ok(());
        }
        self.environment
            .note(format_args!("the request is redirected to HTTPS"));
        let host = split_port(request.headers.last_item("host").unwrap_or_default()).0;
        let port = self
            .settings
            .public_https_port
            .map_or_default(|port| format!(":{port}"));
        let location = [b"https://", host, port.as_bytes(), &request.target].concat();
        Err(StageExit::with_reply(Reply::empty(
            Reason::Redirect,
            308,
            vec![(b"location".to_vec(), location)],
        )))
    }

    /// Selects the HSTS value from the route's filter, then from `hsts.map`, and then from the global setting.
    pub(super) fn select_hsts(&mut self) -> StageResult {
        if !self.request.variables.is_https() {
            return Ok(());
        }
        let target = self.engine.parsed_target(self.request);
        // nginx sends HSTS only on its own TLS connections.
        let is_behind_proxy = !self.request.connection.is_tls
            && (self.engine.settings.has_trusted_proxies || self.settings.accepts_proxy_protocol);
        if self.settings.has_nginx_defaults
            && is_behind_proxy
            && target.as_ref().is_some_and(|target| target.follows_nginx("hsts"))
        {
            return Ok(());
        }
        let variables = &mut self.request.variables;
        if let Some(value) = target.as_ref().and_then(|target| target.model.filters.hsts.as_ref()) {
            variables.hsts = value.as_bytes().to_vec();
        } else if let Some(value) = self.environment.lookup(MapName::Hsts, variables.backend.as_bytes())? {
            variables.hsts = value.as_bytes().to_vec();
        } else if !self.settings.hsts.is_empty() {
            variables.hsts = self.settings.hsts.as_bytes().to_vec();
        }
        Ok(())
    }
}
