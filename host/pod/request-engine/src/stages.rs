//! The stages of an HTTP frontend. HAProxy runs all of them in one call, unless an operator has rules between two.
//! docs/development/frontend.md describes the rules around that call.

mod client;
mod defaults;
mod forwarding;
mod route;

use std::{borrow::Cow, net::IpAddr, ops::RangeInclusive};

use bstr::ByteSlice as _;
use serde::Deserialize;

pub use self::defaults::RouteNeeds;
use crate::{
    Action, BodyState, Decision, Engine, Environment, Forward, Forwarding, FoundRoute, Headers, Interrupt, Pending,
    Reason, Reply, Request, inspection, paths,
};

/// One step of request processing. An operator's rules may run between any two stages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// Validates the request's syntax, and finds the client's address and scheme.
    Client,
    /// Responds to the health check, and keeps or creates the request ID.
    Identity,
    /// Validates the form of the target, and normalizes the path.
    Target,
    /// Replaces the forwarding headers.
    Forwarding,
    /// Sets the host and the path for the lookup.
    Key,
    /// Decodes the slashes of that path on a host with access control.
    Slashes,
    Route,
    /// Applies the defaults of ingress-nginx.
    Defaults,
    /// Redirects to HTTPS.
    Redirect,
    Hsts,
    /// Applies the route's filters and policy. See [`Engine::decide_on`].
    Decision,
}

/// The settings of the libraries that the stages before the decision read.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "independent settings")]
pub struct StageSettings {
    /// Whether HAProxy skips its own validation of the URL, the version and the headers.
    pub admits_raw_urls: bool,
    pub normalizes_paths: bool,
    /// Empty if there is no health check.
    pub health_path: String,
    /// The header in which trusted proxies name the client.
    pub client_address_header: String,
    /// The headers that a trusted proxy may set.
    pub trusted_proxy_headers: Vec<String>,
    pub accepts_proxy_protocol: bool,
    /// Whether Gateways have listeners on the ports of the Ingresses.
    pub has_shared_gateways: bool,
    pub has_nginx_defaults: bool,
    pub keeps_underscores: bool,
    pub redirects_to_https: bool,
    /// `None` for 443.
    pub public_https_port: Option<u16>,
    /// The default value of `Strict-Transport-Security`.
    pub hsts: String,
    /// Whether a login has a cookie domain, so that routes without a login get its cookies.
    pub hides_sessions: bool,
}

/// A request on its way through the stages.
#[derive(Clone)]
pub struct IncomingRequest<'a> {
    pub connection: Connection<'a>,
    pub method: &'a [u8],
    /// The version in the request line, such as `1.1`.
    pub version: &'a str,
    /// The target as the client has sent it, which may be an absolute URL.
    pub url: &'a [u8],
    /// The path and the query.
    pub target: Cow<'a, [u8]>,
    pub headers: Headers<'a>,
    pub body: BodyState,
    pub client_timeout_ms: u64,
    pub variables: Variables,
    /// The result of [`Stage::Route`], if that has run in this call.
    pub found: FoundRoute,
}

#[derive(Clone, Copy, Default)]
pub struct Connection<'a> {
    /// The name of the bind.
    pub socket: &'a str,
    pub protocol: Protocol,
    pub is_tls: bool,
    /// The SNI name in lower case.
    pub server_name: &'a [u8],
    /// Whether the frontend has the routes of the Ingresses.
    pub has_ingresses: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Protocol {
    #[default]
    Http1,
    /// HTTP/2 or HTTP/3, whose headers HAProxy always validates.
    Multiplexed,
    /// Another protocol with the syntax of HTTP/1, such as RTSP.
    Foreign,
}

/// The results of the stages. Between two calls, HAProxy keeps them in variables, which an operator's rules may change.
/// An empty text is an unset variable.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Variables {
    /// The text of the client's address.
    pub client: String,
    pub is_from_trusted_proxy: bool,
    pub scheme: Vec<u8>,
    pub request_id: Vec<u8>,
    /// The target before its normalization, if that has changed it.
    pub sent_target: Vec<u8>,
    /// The forwarding headers of the peer, in the format of [`Forwarding::parse`].
    pub sent_forwarding: Vec<u8>,
    pub host: Vec<u8>,
    /// The path under which the maps of the Ingresses are searched.
    pub path: Vec<u8>,
    pub listener: String,
    /// Whether the maps of the Ingresses have passed the request on to a Gateway.
    pub is_moved: bool,
    pub backend: String,
    pub route: String,
    pub filters: String,
    pub hsts: Vec<u8>,
}

/// The context for running a range of stages on one request.
struct StageRun<'r, 'a> {
    engine: &'r Engine,
    settings: &'r StageSettings,
    environment: &'r mut dyn Environment,
    request: &'r mut IncomingRequest<'a>,
}

/// A reason why the request does not reach the next stage.
enum StageExit {
    Decided(Box<Decision>),
    Interrupt(Interrupt),
}

type StageResult<T = ()> = Result<T, StageExit>;

// === impl Engine ===

impl Engine {
    /// Runs stages, except for the route's filters and policy. Returns a decision if one of them responds.
    pub fn run_stages(
        &self,
        environment: &mut dyn Environment,
        request: &mut IncomingRequest<'_>,
        stages: RangeInclusive<Stage>,
    ) -> Result<Option<Decision>, Pending> {
        let mut run = StageRun {
            engine: self,
            settings: &self.settings.stages,
            environment,
            request,
        };
        let mut selected = Stage::ALL.into_iter().filter(|stage| stages.contains(stage));
        match selected.try_for_each(|stage| run.pass(stage)) {
            Ok(()) => Ok(None),
            Err(StageExit::Decided(decision)) => Ok(Some(*decision)),
            Err(StageExit::Interrupt(Interrupt::Pending)) => Err(Pending),
            Err(StageExit::Interrupt(Interrupt::Failed(error))) => Ok(Some(Decision {
                error: Some(error),
                ..Decision::new(Action::Reply(Reply::from_error(error)))
            })),
        }
    }

    /// Applies the route's filters and policy to a request that has passed all stages. The header edits of the result
    /// include those of the stages.
    pub fn decide_on(
        &self,
        environment: &mut dyn Environment,
        request: &IncomingRequest<'_>,
    ) -> Result<Decision, Pending> {
        if !self.needs_filters(request) {
            return Ok(request.forward());
        }
        let variables = &request.variables;
        let routed = Request {
            route: &variables.route,
            parameters: &variables.filters,
            backend: &variables.backend,
            listener: Some(&*variables.listener).filter(|name| !name.is_empty()),
            client: variables.client_address(),
            is_https: variables.is_https(),
            method: request.method,
            target: &request.target,
            sent_target: Some(&*variables.sent_target).filter(|sent| !sent.is_empty()),
            version: request.version,
            host: &variables.host,
            headers: request.headers.borrowed(),
            forwarding: variables.forwarding(),
            body: request.body,
            id: &variables.request_id,
            client_timeout_ms: request.client_timeout_ms,
        };
        self.decide(environment, &routed)
    }
}

// === impl StageRun ===

impl StageRun<'_, '_> {
    fn pass(&mut self, stage: Stage) -> StageResult {
        match stage {
            Stage::Client => {
                self.validate_syntax()?;
                self.find_client()?;
            }
            Stage::Identity => {
                self.respond_to_health_check()?;
                self.identify();
            }
            Stage::Target => {
                self.validate_target()?;
                self.normalize_target()?;
            }
            Stage::Forwarding => self.replace_forwarding_headers(),
            Stage::Key => self.set_key()?,
            Stage::Slashes => self.decode_slashes()?,
            Stage::Route => self.find_route()?,
            Stage::Defaults => self.apply_nginx_defaults()?,
            Stage::Redirect => self.redirect_to_https()?,
            Stage::Hsts => self.select_hsts()?,
            Stage::Decision => self.remove_h2c_upgrade(),
        }
        Ok(())
    }

    /// Rejects the targets for which the route's access control may not be that of the resource.
    fn validate_target(&self) -> StageResult {
        let request = &*self.request;
        // A tunnel reaches every path.
        if request.method == b"CONNECT" {
            return Err(StageExit::bad_request());
        }
        if request.connection.protocol != Protocol::Http1 || request.url.starts_with(b"/") || request.url == b"*" {
            return Ok(());
        }

        // HAProxy finds no path in `http://host?a`, where a backend finds `/`. It also admits user information, in which
        // some backends find a path, as in `http://a\admin\@host/`.
        let host = request.headers.last_item("host").unwrap_or_default();
        let is_valid = request.target.starts_with(b"/") && inspection::agrees_with_host(request.url, host);
        if is_valid {
            Ok(())
        } else {
            Err(StageExit::bad_request())
        }
    }

    fn normalize_target(&mut self) -> StageResult {
        let request = &mut *self.request;
        let path = request.path();
        if !self.settings.normalizes_paths || !inspection::needs_normalizing(path) {
            return Ok(());
        }
        let Some(mut normal) = inspection::normalize_path(path) else {
            self.environment.note(format_args!(
                "the path has an invalid escape, which is rejected before routing"
            ));
            return Err(StageExit::bad_request());
        };
        if normal != path {
            self.environment
                .note(format_args!("the path is normalized to {}", normal.as_bstr()));
            normal.extend(&request.target[path.len()..]);
            request.variables.sent_target = std::mem::replace(&mut request.target, normal.into()).into_owned();
        }
        Ok(())
    }

    /// Removes a request to upgrade to h2c. HAProxy never accepts one, but may leave its headers in place, and a hop
    /// would treat them as an upgrade.
    fn remove_h2c_upgrade(&mut self) {
        let offers_h2c = self
            .request
            .headers
            .values("upgrade")
            .any(|value| value.eq_ignore_ascii_case(b"h2c"));
        let names_upgrade = self
            .request
            .headers
            .items("connection")
            .any(|item| item.eq_ignore_ascii_case(b"upgrade"));
        if !(offers_h2c || names_upgrade) || !self.engine.needs_filters(self.request) {
            return;
        }
        let headers = &mut self.request.headers;
        if offers_h2c {
            headers.remove("upgrade");
        }
        if names_upgrade && !headers.has("upgrade") {
            headers.remove("connection");
        }
    }
}

// === impl IncomingRequest ===

impl IncomingRequest<'_> {
    pub fn path(&self) -> &[u8] {
        paths::split_target(&self.target).0
    }

    /// Returns the decision to continue with the header edits so far.
    pub fn forward(&self) -> Decision {
        Decision::new(Action::Forward(Box::new(Forward {
            headers: self.headers.edits(),
            ..Forward::default()
        })))
    }
}

// === impl Variables ===

impl Variables {
    fn is_https(&self) -> bool {
        self.scheme == b"https"
    }

    fn client_address(&self) -> Option<IpAddr> {
        self.client.parse().ok()
    }

    fn forwarding(&self) -> Forwarding<'_> {
        Forwarding {
            is_from_trusted_proxy: self.is_from_trusted_proxy,
            ..Forwarding::parse(&self.sent_forwarding)
        }
    }
}

// === impl Stage ===

impl Stage {
    pub const ALL: [Self; 11] = [
        Self::Client,
        Self::Identity,
        Self::Target,
        Self::Forwarding,
        Self::Key,
        Self::Slashes,
        Self::Route,
        Self::Defaults,
        Self::Redirect,
        Self::Hsts,
        Self::Decision,
    ];

    /// Returns the name that the rules use.
    pub fn name(self) -> &'static str {
        match self {
            Self::Client => "client",
            Self::Identity => "identity",
            Self::Target => "target",
            Self::Forwarding => "forwarding",
            Self::Key => "key",
            Self::Slashes => "slashes",
            Self::Route => "route",
            Self::Defaults => "defaults",
            Self::Redirect => "redirect",
            Self::Hsts => "hsts",
            Self::Decision => "decision",
        }
    }

    pub fn from_name(name: &[u8]) -> Option<Self> {
        Self::ALL.into_iter().find(|stage| stage.name().as_bytes() == name)
    }
}

// === impl StageExit ===

impl StageExit {
    fn with_reply(reply: Reply) -> Self {
        Self::Decided(Box::new(Decision::new(Action::Reply(reply))))
    }

    fn with_page(reason: Reason, status: u16) -> Self {
        Self::with_reply(Reply::error_page(reason, status))
    }

    fn bad_request() -> Self {
        Self::with_page(Reason::BadRequest, 400)
    }
}

impl From<Interrupt> for StageExit {
    fn from(interrupt: Interrupt) -> Self {
        Self::Interrupt(interrupt)
    }
}
