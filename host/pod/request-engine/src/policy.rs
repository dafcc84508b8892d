//! Applies a route's filters and policy, and those of its outer objects, such as its Gateway. The policy of each object
//! is one level. docs/routing/route-policies.md states the order.

mod access;
mod auth_cache;
mod backends;
mod checks;
mod client;
mod connections;
mod cors;
mod edits;
mod external_auth;
mod filters;
mod grpc;
mod identity;
mod limits;
mod mirror;
mod nginx;
mod original_path;
mod outer;
mod plugins;
mod rules;
mod sessions;
mod variables;

use std::{borrow::Cow, net::IpAddr, rc::Rc};

use route_model::{Filters, FixedResponse};

pub use self::connections::{ConnectionLimit, ConnectionVerdict};
pub(crate) use self::{backends::AffinityCookie, variables::check_expansion};
use self::{
    edits::ResponsePlanParts, identity::IdentityState, limits::LimitState, outer::KeptHeaders, rules::RuleState,
    sessions::SessionCookies,
};
use crate::{
    Action, Decision, Engine, EngineError, Environment, Field, Forward, Headers, Interrupt, Pending, Reason, Reply,
    ReplyBody, Request, Search, TargetEdit,
    paths::{self, split_target},
    pattern::{Groups, find_groups},
    routing::{CHALLENGE_PATH, route_tenant},
    target::{ParsedTarget, PolicyLevel},
};

/// The state of one request while the policy levels of its target are applied.
struct PolicyEvaluation<'a> {
    engine: &'a Engine,
    environment: &'a mut dyn Environment,
    request: &'a Request<'a>,
    target: &'a Rc<ParsedTarget>,
    /// The current level, and the number of those that the request has entered.
    level: &'a PolicyLevel,
    entered: usize,
    /// The number of levels that the request has reached, which means that all earlier ones admitted it. Only these
    /// levels see the response.
    reached: usize,
    /// The filters that apply to a reply: those of the current outer level while one runs, and otherwise the route's.
    filters: &'a Filters,
    headers: Headers<'a>,
    client: Option<IpAddr>,
    is_https: bool,
    rules: RuleState<'a>,
    identity: IdentityState<'a>,
    limits: LimitState,
    kept: KeptHeaders,
    sessions: SessionCookies,
    response: ResponsePlanParts,
    target_edit: TargetEdit,
    forward: Forward,
    /// The reason for a 500 that a step sends as an ordinary reply or denial.
    failure: Option<EngineError>,
}

/// A reason why the request does not reach the next step.
enum PolicyExit {
    Reply(Box<Reply>),
    Close,
    Upload { bytes: u64 },
    Interrupt(Interrupt),
}

type PolicyResult<T = ()> = Result<T, PolicyExit>;

// === impl Engine ===

impl Engine {
    pub fn decide(&self, environment: &mut dyn Environment, request: &Request<'_>) -> Result<Decision, Pending> {
        let reply = |reply| Action::Reply(grpc::adapt(reply, request));
        let failure = |error| Decision {
            error: Some(error),
            ..Decision::new(reply(Reply::from_error(error)))
        };
        let target = match self.target(request.parameters) {
            Ok(target) => target,
            Err(error) => return Ok(failure(error)),
        };
        let mut evaluation = PolicyEvaluation::new(self, environment, request, &target);
        let outcome = match evaluation.run() {
            Err(PolicyExit::Interrupt(Interrupt::Pending)) => return Err(Pending),
            outcome => outcome,
        };
        // HAProxy's rules send the route's HSTS header, unless only a policy's trusted proxies revealed that the client
        // used HTTPS.
        let route_hsts = evaluation
            .filters
            .hsts
            .as_ref()
            .filter(|_| evaluation.is_https && !request.is_https);
        let hsts = evaluation.response.hsts.take().or(route_hsts.cloned());
        let is_silent = target.model.policy.silent;
        let mut response = evaluation.response_plan();
        let action = match outcome {
            Ok(()) => Ok(Action::Forward(Box::new(evaluation.take_forward()))),
            Err(PolicyExit::Reply(own)) => evaluation.review(*own, &mut response).map(reply),
            Err(PolicyExit::Close) => Ok(Action::Close),
            Err(PolicyExit::Upload { bytes }) => Ok(Action::Upload { bytes }),
            Err(PolicyExit::Interrupt(interrupt)) => Err(interrupt),
        };
        let (action, error) = match action {
            Ok(action) => (action, evaluation.failure),
            Err(Interrupt::Pending) => return Err(Pending),
            Err(Interrupt::Failed(error)) => (reply(Reply::from_error(error)), Some(error)),
        };
        Ok(Decision {
            action,
            response,
            hsts,
            is_silent,
            error,
        })
    }
}

// === impl PolicyEvaluation ===

impl<'a> PolicyEvaluation<'a> {
    fn new(
        engine: &'a Engine,
        environment: &'a mut dyn Environment,
        request: &'a Request<'a>,
        target: &'a Rc<ParsedTarget>,
    ) -> Self {
        Self {
            engine,
            environment,
            request,
            target,
            level: &target.levels[0],
            entered: 0,
            reached: 0,
            filters: &target.model.filters,
            headers: request.headers.borrowed(),
            client: request.client.as_ref().map(IpAddr::to_canonical),
            is_https: request.is_https,
            rules: RuleState::new(request.target, &target.model.policy),
            identity: IdentityState::default(),
            limits: LimitState::default(),
            kept: KeptHeaders::default(),
            sessions: SessionCookies::default(),
            response: ResponsePlanParts::default(),
            target_edit: TargetEdit::default(),
            forward: Forward::default(),
            failure: None,
        }
    }

    fn run(&mut self) -> PolicyResult {
        // Some frameworks read `delete` as `DELETE`, which a route's conditions would not.
        if self.request.method.iter().any(u8::is_ascii_lowercase) {
            return Err(Reply::error_page(Reason::BadRequest, 400).into());
        }
        self.await_large_body()?;
        self.withhold_sessions();
        self.read_credentials()?;
        self.start_nginx_defaults();
        self.decide_on_original_path()?;
        self.pass_outer_levels()?;

        self.reached = self.target.outer_count + 1;
        self.apply_cors()?;
        self.limit_body()?;
        let inner = self.target.outer_count..self.target.levels.len();
        self.enter_level(inner.start)?;
        self.count_rates(inner.clone())?;
        for index in inner {
            self.pass_level(index)?;
            self.run_checks()?;
        }
        self.check_blocks()?;
        self.respond_if_fixed()?;

        self.prepare_response()?;
        self.prepare_error_service()?;
        self.select_backend()?;
        let mirror = self.locate_mirror()?;
        self.edit_request()?;
        self.run_firewalls(
            &self
                .target
                .route()
                .firewalls
                .iter()
                .map(String::as_str)
                .collect::<Vec<_>>(),
        )?;
        self.finish_nginx_defaults()?;
        self.apply_filters()?;
        self.apply_target_edit()?;
        self.restore_outer_headers();
        self.send_mirrors(mirror.as_ref())
    }

    /// Runs the steps of a level that precede its limits. Redirects are among them, because they do not reach the
    /// backend and need no access control.
    fn enter_level(&mut self, index: usize) -> PolicyResult {
        if self.entered > index {
            return Ok(());
        }
        let level = &self.target.levels[index];
        self.level = level;
        self.entered = index + 1;
        self.reached = index + 1;
        self.rules.enter(level);
        self.environment.note(format_args!(
            "policy {} of {} applies",
            index + 1,
            self.target.levels.len()
        ));
        let address = self.client_for(&level.policy, self.client)?;
        self.take_forwarded_scheme()?;
        self.hide_identity();
        address.inspect(|address| self.set_client(*address));
        if let Some(certificate) = &level.policy.certificate {
            self.redirect_to_https()?;
            self.check_certificate(certificate)?;
        }
        self.run_rules()?;
        self.redirect_to_https()
    }

    /// Runs the steps of a level up to its checks.
    fn pass_level(&mut self, index: usize) -> PolicyResult {
        self.enter_level(index)?;
        self.enforce_limits(index)?;
        self.enforce_access()
    }

    fn redirect_to_https(&mut self) -> PolicyResult {
        let Filters { https, https_port, .. } = &self.level.filters;
        let status = https.and_then(|status| u16::try_from(status).ok()).unwrap_or(0);
        if status == 0 || self.is_https || self.request.target.starts_with(CHALLENGE_PATH) {
            return Ok(());
        }
        self.environment
            .note(format_args!("the request is redirected to HTTPS"));
        let host = filters::without_port(self.best_host());
        let port = https_port.as_deref().unwrap_or_default();
        let location = [b"https://", host, port.as_bytes(), self.sent_target()].concat();
        Err(self.redirect(Reason::Redirect, status, &location))
    }

    fn respond_if_fixed(&mut self) -> PolicyResult {
        let Some(response) = &self.level.policy.fixed_response else {
            return Ok(());
        };
        if let Some(networks) = &response.exempt
            && self.engine.includes(networks, self.client)?
        {
            self.environment
                .note(format_args!("the client is exempt from the fixed response"));
            return Ok(());
        }

        self.environment.note(format_args!("the route has a fixed response"));
        let body = match &response.stored_body {
            _ if [204, 304].contains(&response.status) => ReplyBody::Text(Vec::new()),
            Some(keys) => ReplyBody::Stored(keys.clone()),
            None => ReplyBody::Text(response.body.clone().into()),
        };
        let kind = response.content_type.as_deref().unwrap_or("text/plain; charset=utf-8");
        let has_body = body != ReplyBody::Text(Vec::new());
        let headers = Vec::from_iter(has_body.then(|| (b"content-type".to_vec(), kind.into())));

        self.prepare_response()?;
        Err(Reply {
            body,
            ..Reply::empty(Reason::FixedResponse, response.status, headers)
        }
        .into())
    }

    fn tenant(&self) -> &'a str {
        route_tenant(self.request.route)
    }

    /// Returns the path with its escapes, before any rewrite.
    fn raw_path(&self) -> &'a [u8] {
        split_target(self.request.target).0
    }

    fn find(&mut self, pattern: &str, subject: &[u8]) -> PolicyResult<Option<Groups>> {
        Ok(find_groups(
            self.environment,
            route_tenant(self.request.route),
            Search { pattern, subject },
        )?)
    }

    /// Responds with the configuration's page for the status, or else with a short text.
    fn reply(&mut self, reason: Reason, status: u16) -> PolicyExit {
        self.reply_with(reason, status, Vec::new(), None)
    }

    fn reply_with(&mut self, reason: Reason, status: u16, headers: Vec<Field>, body: Option<Vec<u8>>) -> PolicyExit {
        if let Err(stop) = self.prepare_response() {
            return stop;
        }
        let plain = self.engine.status_reply(reason, status);
        Reply {
            headers,
            body: body.map_or(plain.body, ReplyBody::Text),
            ..plain
        }
        .into()
    }

    fn redirect(&mut self, reason: Reason, status: u16, location: &[u8]) -> PolicyExit {
        let may_be_relative = self.target.is_nginx() && !self.target.follows_nginx("relative");
        let location = match location {
            [b'/', rest @ ..] if !may_be_relative || matches!(rest, [b'/' | b'\\', ..]) => {
                Cow::Owned([self.scheme(), b"://", self.request.host, location].concat())
            }
            _ => Cow::Borrowed(location),
        };
        let headers = vec![(b"location".to_vec(), paths::escape(&location, ""))];
        self.reply_with(reason, status, headers, None)
    }

    fn scheme(&self) -> &'static [u8] {
        if self.is_https { b"https" } else { b"http" }
    }

    fn take_forward(&mut self) -> Forward {
        Forward {
            headers: std::mem::take(&mut self.headers).into_edits(),
            ..std::mem::take(&mut self.forward)
        }
    }
}

// === impl Engine ===

impl Engine {
    /// Returns the text of a [`ReplyBody::Stored`]. `fragment` looks up a key in [`MapName::Routes`](crate::MapName).
    pub fn stored_body(
        &self,
        keys: &str,
        fragment: impl FnMut(&str) -> Option<String>,
    ) -> Result<Rc<String>, EngineError> {
        self.bodies.get_sized(keys, || {
            let body = FixedResponse::read_body(keys, fragment).ok_or(EngineError::MissingFragment)?;
            let bytes = body.len();
            Ok((body, bytes))
        })
    }

    /// Returns a reply with the configured page for its status, or else with a short text.
    pub(crate) fn status_reply(&self, reason: Reason, status: u16) -> Reply {
        let mut reply = Reply::error_page(reason, status);
        if !self.settings.error_pages.contains(&status) {
            reply.body = ReplyBody::Text(reason_phrase(status).into());
        }
        reply
    }
}

pub(crate) fn reason_phrase(status: u16) -> &'static str {
    match status {
        400 => "bad request\n",
        401 => "authentication required\n",
        403 => "forbidden\n",
        404 => "not found\n",
        405 => "method not allowed\n",
        414 => "URI too long\n",
        421 => "misdirected request\n",
        429 => "too many requests\n",
        500 => "internal error\n",
        503 => "service unavailable\n",
        _ => "",
    }
}

// === impl PolicyExit ===

impl From<Reply> for PolicyExit {
    fn from(reply: Reply) -> Self {
        Self::Reply(Box::new(reply))
    }
}

impl<T: Into<Interrupt>> From<T> for PolicyExit {
    fn from(interrupt: T) -> Self {
        Self::Interrupt(interrupt.into())
    }
}

fn to_status(number: u64) -> Result<u16, EngineError> {
    u16::try_from(number).map_err(|_| EngineError::InvalidTarget)
}
