//! The fields of a line of the route list. They are a released format, and never have a header's value or a Secret.

use std::ops::Not;

use request_engine::Protection;
use route_model::{AccessControl, CLOSED_BACKEND, Target};
use serde::Serialize;

use crate::{
    list::{ROUTES, Row},
    render::Render,
};

const CLIENT_CERTIFICATE: &str = "clientCertificate";
const MICROSECONDS_PER_SECOND: f64 = 1e6;

#[derive(Default, Serialize)]
pub(super) struct Line {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) listener: Option<Listener>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) host: String,
    pub(super) protocol: Protocol,
    #[serde(rename = "match")]
    pub(super) matching: Match,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) backends: Vec<Backend>,
    #[serde(flatten)]
    pub(super) policy: TargetPolicy,
}

#[derive(Clone, Serialize)]
pub(super) struct Listener {
    pub(super) name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) gateway: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) port: Option<String>,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Protocol {
    #[default]
    Http,
    Grpc,
    Tls,
    Tcp,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Match {
    #[serde(rename = "type")]
    pub(super) kind: MatchType,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) path: String,
    #[serde(skip_serializing_if = "Not::not")]
    ignore_case: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) conditions: Vec<String>,
}

#[derive(Default, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum MatchType {
    Exact,
    Prefix,
    Begin,
    Regex,
    #[default]
    Any,
}

#[derive(Default, Serialize)]
pub(super) struct Backend {
    pub(super) name: String,
    #[serde(flatten)]
    service: Option<Service>,
    #[serde(skip_serializing_if = "Option::is_none")]
    weight: Option<u64>,
}

#[derive(Serialize)]
struct Service {
    namespace: String,
    service: String,
    port: String,
}

/// What a route does with the requests for some of its backends.
#[derive(Default, PartialEq, Serialize)]
pub(super) struct TargetPolicy {
    pub(super) action: Action,
    #[serde(skip_serializing_if = "is_default")]
    access: Access,
    #[serde(skip_serializing_if = "is_default")]
    limits: Limits,
    /// `None` if the settings decide.
    #[serde(skip)]
    pub(super) redirects_to_https: Option<bool>,
}

#[derive(Default, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Action {
    #[default]
    Forward,
    Redirect,
    Respond,
    Closed,
    Error,
}

#[derive(Default, PartialEq, Serialize)]
struct Access {
    #[serde(skip_serializing_if = "Not::not")]
    login: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    networks: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    methods: Vec<&'static str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    plugins: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    firewalls: Vec<String>,
}

#[derive(Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct Limits {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    rates: Vec<Rate>,
    #[serde(skip_serializing_if = "Not::not")]
    shared_rate: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    connections: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    body_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    bytes_per_second: Option<u64>,
}

#[derive(PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct Rate {
    per_second: f64,
    burst: u64,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn mirrors_of(target: &Target) -> impl Iterator<Item = &str> {
    let of_filter = target.filters.mirror.iter().flatten().filter_map(|mirror| Some(mirror.split_once(':')?.1));
    of_filter.chain(target.policy.mirror.iter().map(|destination| destination.backend.as_str()))
}

fn levels_of(target: &Target) -> Vec<AccessControl> {
    target.policy.guards.iter().cloned().chain([target.policy.clone().into()]).collect()
}

// === impl Listener ===

impl Listener {
    /// `socket` is `NAMESPACE/NAME:PORT` if the listener belongs to a Gateway.
    pub(super) fn new(name: &str, socket: Option<&str>) -> Self {
        let (gateway, port) = socket.and_then(|socket| socket.split_once(':')).unzip();
        Self { name: name.to_owned(), gateway: gateway.map(str::to_owned), port: port.map(str::to_owned) }
    }
}

// === impl Protocol ===

impl Protocol {
    pub(super) fn of(row: &Row) -> Self {
        match row.matching {
            "TCP" => Self::Tcp,
            "TLS" | "TLS passthrough" => Self::Tls,
            _ if row.is_grpc => Self::Grpc,
            _ => Self::Http,
        }
    }
}

// === impl Match ===

impl Match {
    pub(super) fn of(row: &Row) -> Self {
        let words = row.matching.strip_suffix(", any case");
        let kind = match words.unwrap_or(row.matching) {
            "exact" => MatchType::Exact,
            "prefix" => MatchType::Prefix,
            "text prefix" => MatchType::Begin,
            "regex" => MatchType::Regex,
            _ => MatchType::Any,
        };
        Self { kind, path: row.path.clone(), ignore_case: words.is_some(), conditions: row.conditions.clone() }
    }

    /// Returns a text with which each path of the route starts.
    fn literal_start(&self) -> &str {
        if self.ignore_case || self.kind == MatchType::Regex { "" } else { &self.path }
    }
}

// === impl Backend ===

impl Backend {
    /// Reads the Service from a name of the form `NAMESPACE_OBJECT_SERVICE_PORT`, which may have a suffix after `:`.
    pub(super) fn new(name: &str, weight: Option<u64>) -> Self {
        let service = match name.split(':').next().unwrap_or_default().split('_').collect::<Vec<_>>()[..] {
            [namespace, _, service, port] => {
                Some(Service { namespace: namespace.to_owned(), service: service.to_owned(), port: port.to_owned() })
            }
            _ => None,
        };
        Self { name: name.to_owned(), service, weight }
    }

    /// Returns the target's own backend, its canary and its mirrors.
    pub(super) fn all_of(target: &Target, weight: Option<u64>) -> Vec<Self> {
        let canary = target.policy.canary.as_ref();
        let rest = canary.map(|canary| canary.total.saturating_sub(canary.weight));
        let own = Self::new(&target.backend, weight.or(rest));
        let canary = canary.map(|canary| Self::new(&canary.backend, Some(canary.weight)));
        let mirrors = mirrors_of(target).map(|name| Self::new(name, Some(0)));
        [own].into_iter().chain(canary).chain(mirrors).collect()
    }
}

// === impl TargetPolicy ===

impl TargetPolicy {
    /// `text` is the target's text, with its fragments expanded.
    pub(super) fn of(render: &mut Render<'_>, matching: &Match, target: &Target, text: &str) -> Self {
        let parameters = text.splitn(3, '|').nth(2).unwrap_or_default();
        let mut fragment = |digest: &str| render.entry(ROUTES, &format!("@{digest}")).map(|entry| entry.value);
        let protection = Protection::of(parameters, matching.literal_start(), &mut fragment);
        let admits_nobody = protection == Protection::Networks(Vec::new()) && Access::methods(target).is_empty();
        let action = match target.backend.as_str() {
            CLOSED_BACKEND => Action::Closed,
            _ if admits_nobody => Action::Closed,
            _ if target.filters.redirect.is_some() => Action::Redirect,
            _ if target.policy.fixed_response.is_some() => Action::Respond,
            _ if target.policy.canary.is_some() || mirrors_of(target).next().is_some() => Action::Forward,
            "haptic-invalid" | "haptic-unavailable" => Action::Error,
            "haptic-default" => Action::Respond,
            _ => Action::Forward,
        };
        Self {
            action: Action::of_rules(target).filter(|_| action != Action::Closed).unwrap_or(action),
            access: Access::of(target, protection),
            limits: Limits::of(target),
            redirects_to_https: target.filters.https.map(|status| status > 0),
        }
    }

    /// Adds the client certificate that the route's listener requires.
    pub(super) fn require_certificate(&mut self) {
        (self.access.login, self.access.networks) = (true, Vec::new());
        if !self.access.methods.contains(&CLIENT_CERTIFICATE) {
            self.access.methods.push(CLIENT_CERTIFICATE);
        }
    }
}

// === impl Action ===

impl Action {
    /// Returns the action of a target whose first rule responds to every request, as that of a redirect annotation does.
    fn of_rules(target: &Target) -> Option<Self> {
        let policy = &target.policy;
        // A server snippet may select another location, which has other rules.
        let has_other_locations = !is_default(&policy.server) || !policy.location.locations.is_empty();
        match policy.location.rules.iter().chain(&policy.rules).next().filter(|_| !has_other_locations)? {
            route_model::Rule::Return { status: 300..400, .. } => Some(Self::Redirect),
            route_model::Rule::Return { .. } => Some(Self::Respond),
            _ => None,
        }
    }
}

// === impl Access ===

impl Access {
    fn of(target: &Target, protection: Protection) -> Self {
        let methods = Self::methods(target);
        let (login, networks) = match protection {
            Protection::Login => (true, Vec::new()),
            Protection::Networks(networks) => (networks.is_empty() && !methods.is_empty(), networks),
            Protection::None => (false, Vec::new()),
        };
        let checks = || target.checks.iter();
        Self {
            login,
            networks,
            methods,
            plugins: checks().filter_map(|check| check.name.strip_prefix("plugin:")).map(str::to_owned).collect(),
            firewalls: checks().filter(|check| check.is_firewall()).map(|check| check.id.clone()).collect(),
        }
    }

    fn methods(target: &Target) -> Vec<&'static str> {
        let levels = levels_of(target);
        let has_check = |name: &str| target.checks.iter().any(|it| it.name == name || it.name == "jwt-or-oidc");
        let all = [
            ("password", levels.iter().any(|level| level.basic.is_some())),
            ("apiKey", levels.iter().any(|level| level.api_key.is_some())),
            ("jwt", has_check("jwt")),
            ("oidc", has_check("oidc")),
            ("external", levels.iter().any(|level| level.auth.is_some())),
            (CLIENT_CERTIFICATE, levels.iter().any(|level| level.certificate.is_some())),
        ];
        all.into_iter().filter_map(|(name, is_used)| is_used.then_some(name)).collect()
    }
}

// === impl Limits ===

impl Limits {
    fn of(target: &Target) -> Self {
        let limits: Vec<_> = levels_of(target).into_iter().filter_map(|level| level.limits).collect();
        let rates = limits.iter().flat_map(|limits| &limits.rates).flat_map(|rates| rates.split(','));
        let outer_bodies = target.levels.iter().filter_map(|level| level.decode()?.filters.body);
        Self {
            rates: rates.filter_map(Rate::parse).collect(),
            shared_rate: target.checks.iter().any(|check| check.name == "rate-limit"),
            connections: limits.iter().map(|limits| limits.connections).filter(|limit| *limit > 0).min(),
            body_bytes: outer_bodies.chain(target.filters.body).filter(|limit| *limit > 0).min(),
            bytes_per_second: Some(target.policy.bandwidth).filter(|limit| *limit > 0),
        }
    }
}

// === impl Rate ===

impl Rate {
    /// Parses `MICROSECONDS:BURST`, whose burst counts the requests after the first.
    fn parse(text: &str) -> Option<Self> {
        let (interval, burst) = text.split_once(':')?;
        let interval = interval.parse::<f64>().ok()?.max(1.0);
        Some(Self {
            per_second: MICROSECONDS_PER_SECOND / interval,
            burst: burst.parse::<u64>().ok()?.saturating_add(1),
        })
    }
}
