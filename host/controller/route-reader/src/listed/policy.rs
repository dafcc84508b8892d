//! Derives the effective policy and the backends of a route from a target.

use request_engine::Protection;
use route_list::{Access, Action, Backend, BackendRole, Limits, LoginMethod, Match, MatchType, Rate, Rewrite};
use route_model::{
    AccessControl, Block, CLOSED_BACKEND, Filters, ListedFacts, Policy, REJECTING_BACKEND, Rule, Target, TargetText,
};
use serde_json::{Map, Value};

use crate::{ROUTES, RenderLookups, WeightedTarget};

const MICROSECONDS_PER_SECOND: f64 = 1e6;

/// What a route does with the requests for some of its backends.
#[derive(PartialEq)]
pub(super) struct TargetPolicy {
    pub(super) action: Action,
    pub(super) access: Access,
    pub(super) limits: Limits,
    pub(super) rewrites: Vec<Rewrite>,
    /// `None` if the settings decide.
    pub(super) redirects_to_https: Option<bool>,
    pub(super) options: Map<String, Value>,
}

impl TargetPolicy {
    pub(super) fn read(
        render: &mut RenderLookups<'_>,
        trusted_peers: &[String],
        matching: &Match,
        WeightedTarget { target, text, .. }: &WeightedTarget,
        facts: &ListedFacts,
    ) -> Self {
        let parameters = TargetText::split(text).parameters;
        let is_literal = !matching.ignore_case && matching.kind != MatchType::Regex;
        let path_start = if is_literal { &matching.path } else { "" };
        let mut fragment = |digest: &str| render.entry(ROUTES, &format!("@{digest}")).map(|entry| entry.value);
        let protection = Protection::from_parameters(parameters, path_start, trusted_peers, &mut fragment);

        let levels: Vec<_> = target
            .policy
            .guards
            .iter()
            .cloned()
            .chain([target.policy.clone().into()])
            .collect();
        let methods = login_methods(target, &levels);
        let admits_nobody = protection == Protection::Networks(Vec::new()) && methods.is_empty();
        let action = if admits_nobody { Action::Closed } else { action(target) };
        Self {
            action,
            access: access(target, protection, methods),
            limits: limits(target, &levels, facts, &mut fragment),
            options: facts.options.clone(),
            rewrites: if action == Action::Forward {
                rewrites(target)
            } else {
                Vec::new()
            },
            redirects_to_https: target.filters.https.map(|status| status > 0),
        }
    }

    /// Adds the client certificate that the route's listener requires.
    pub(super) fn require_certificate(&mut self) {
        self.access.login = true;
        self.access.networks.clear();
        if !self.access.methods.contains(&LoginMethod::ClientCertificate) {
            self.access.methods.push(LoginMethod::ClientCertificate);
        }
    }
}

/// Returns the target's own backend, its canary, its mirrors and those for its errors.
pub(super) fn backends(weighted: &WeightedTarget, facts: &ListedFacts) -> Vec<Backend> {
    let mut backends = Vec::new();
    for (name, weight) in weighted.backends() {
        backends.push(Backend {
            weight,
            verified: facts.is_verified,
            ..backend(name, facts)
        });
    }

    let pages = weighted
        .target
        .policy
        .errors
        .iter()
        .map(|pages| &pages.destination.backend);
    let for_errors = pages
        .chain(&facts.fallback)
        .map(|name| (name.as_str(), BackendRole::Errors));
    let mirrors = mirrors(&weighted.target).map(|name| (name, BackendRole::Mirror));
    for (name, role) in mirrors.chain(for_errors) {
        if role == BackendRole::Mirror || backends.iter().all(|known| known.name != name) {
            backends.push(Backend {
                weight: Some(0),
                role: Some(role),
                ..backend(name, facts)
            });
        }
    }
    backends
}

/// Reads the Service from a name of the form `NAMESPACE_OBJECT_SERVICE_PORT`, which may have a suffix after `:`.
fn backend(name: &str, facts: &ListedFacts) -> Backend {
    let parts: Vec<_> = name.split(':').next().unwrap_or_default().split('_').collect();
    let [namespace, _, service, port] = parts.try_into().unwrap_or([""; 4]);
    Backend {
        name: name.into(),
        namespace: namespace.into(),
        service: service.into(),
        port: port.into(),
        port_number: port.parse().ok().or(facts.ports.get(name).copied()),
        ..Backend::default()
    }
}

fn mirrors(target: &Target) -> impl Iterator<Item = &str> {
    let filter_mirrors = target
        .filters
        .mirror
        .iter()
        .flatten()
        .filter_map(|mirror| Some(mirror.split_once(':')?.1));
    filter_mirrors.chain(
        target
            .policy
            .mirror
            .iter()
            .map(|destination| destination.backend.as_str()),
    )
}

fn action(target: &Target) -> Action {
    if target.backend == CLOSED_BACKEND {
        return Action::Closed;
    }
    if let Some(action) = action_from_rules(&target.policy) {
        return action;
    }
    match target.backend.as_str() {
        _ if target.filters.redirect.is_some() => Action::Redirect,
        _ if always_has_fixed_response(&target.policy) => Action::Respond,
        _ if target.policy.canary.is_some() || mirrors(target).next().is_some() => Action::Forward,
        "haptic-invalid" | "haptic-unavailable" | REJECTING_BACKEND => Action::Error,
        "haptic-default" => Action::Respond,
        _ => Action::Forward,
    }
}

fn always_has_fixed_response(policy: &Policy) -> bool {
    let response = policy.fixed_response.as_ref();
    response.is_some_and(|response| response.exempt.is_none())
}

/// Returns the action of a policy whose first rule responds to every request, as that of a redirect annotation does.
fn action_from_rules(policy: &Policy) -> Option<Action> {
    // A server snippet may select another location, which has other rules.
    let has_other_locations = policy.server != Block::default() || !policy.location.locations.is_empty();
    match policy
        .location
        .rules
        .iter()
        .chain(&policy.rules)
        .next()
        .filter(|_| !has_other_locations)?
    {
        Rule::Return { status: 300..400, .. } => Some(Action::Redirect),
        Rule::Return { .. } => Some(Action::Respond),
        _ => None,
    }
}

/// Returns the parts of a request that a target may rewrite. The patterns list every field, so that a new option does
/// not compile until it is handled here. It may also need a label in `list/labels.rs` of the crate
/// `explain`.
fn rewrites(target: &Target) -> Vec<Rewrite> {
    let Policy {
        guards: _,
        addresses: _,
        address_header: _,
        trusted_proxies: _,
        basic: _,
        api_key: _,
        auth: _,
        certificate: _,
        satisfy_any: _,
        limits: _,
        bandwidth: _,
        server,
        location,
        rules,
        pattern: _,
        path,
        replace_path,
        replace_once: _,
        preserve_path: _,
        fixed_response: _,
        request,
        response: _,
        replace: _,
        canary: _,
        affinity: _,
        hash: _,
        mirror,
        errors: _,
        silent: _,
        variables: _,
    } = &target.policy;
    let Filters {
        plain: _,
        body: _,
        hsts: _,
        https: _,
        https_port: _,
        timeout: _,
        tunnel: _,
        connect: _,
        queue: _,
        deadline: _,
        attempt: _,
        retries: _,
        backoff: _,
        codes: _,
        host,
        path: new_path,
        prefix,
        cut,
        redirect: _,
        scheme: _,
        port: _,
        request_remove: _,
        request_add: _,
        response_remove: _,
        response_add: _,
        cors: _,
        cors_pattern: _,
        cors_mode: _,
        cors_methods: _,
        cors_headers: _,
        cors_expose: _,
        cors_credentials: _,
        cors_max_age: _,
        mirror: _,
        nginx: _,
    } = &target.filters;
    // A snippet may rewrite anything.
    let has_snippet = *server != Block::default() || *location != Block::default();
    let has_path_filter = !rules.is_empty() || new_path.is_some() || prefix.is_some() || cut.is_some();
    // A mirror's URL has its own path.
    let rewrites_path = has_path_filter || path.is_some() || !replace_path.is_empty() || mirror.is_some();
    let rewrites_host = host.is_some() || request.iter().any(|[name, _]| name.eq_ignore_ascii_case("host"));
    let all = [(Rewrite::Path, rewrites_path), (Rewrite::Host, rewrites_host)];
    all.into_iter()
        .filter_map(|(part, is_rewritten)| (is_rewritten || has_snippet).then_some(part))
        .collect()
}

fn access(target: &Target, protection: Protection, methods: Vec<LoginMethod>) -> Access {
    let (login, networks) = match protection {
        Protection::Login => (true, Vec::new()),
        Protection::Networks(networks) => (networks.is_empty() && !methods.is_empty(), networks),
        Protection::None => (false, Vec::new()),
    };
    let checks = || target.checks.iter();
    Access {
        login,
        networks,
        methods,
        plugins: checks()
            .filter_map(|check| check.name.strip_prefix("plugin:"))
            .map(str::to_owned)
            .collect(),
        firewalls: checks()
            .filter(|check| check.is_firewall())
            .map(|check| check.id.clone())
            .collect(),
    }
}

fn login_methods(target: &Target, levels: &[AccessControl]) -> Vec<LoginMethod> {
    let has_check = |name: &str| {
        target
            .checks
            .iter()
            .any(|check| check.name == name || check.name == "jwt-or-oidc")
    };
    let all = [
        (LoginMethod::Password, levels.iter().any(|level| level.basic.is_some())),
        (LoginMethod::ApiKey, levels.iter().any(|level| level.api_key.is_some())),
        (LoginMethod::Jwt, has_check("jwt")),
        (LoginMethod::Oidc, has_check("oidc")),
        (LoginMethod::External, levels.iter().any(|level| level.auth.is_some())),
        (
            LoginMethod::ClientCertificate,
            levels.iter().any(|level| level.certificate.is_some()),
        ),
    ];
    all.into_iter()
        .filter_map(|(method, is_used)| is_used.then_some(method))
        .collect()
}

/// Returns the limits that apply to some client.
fn limits(
    target: &Target,
    levels: &[AccessControl],
    facts: &ListedFacts,
    fragment: &mut dyn FnMut(&str) -> Option<String>,
) -> Limits {
    let mut exempts_everyone = |list: &str| !list.is_empty() && Protection::may_include_everyone(list, fragment);
    let exempt = facts.options.get("limitExempt").and_then(Value::as_array);
    let exempt: Vec<_> = exempt.into_iter().flatten().filter_map(Value::as_str).collect();
    let has_shared_clients = !exempts_everyone(&exempt.join(","));

    let mut effective: Vec<_> = levels.iter().filter_map(|level| level.limits.as_ref()).collect();
    effective.retain(|limits| !exempts_everyone(limits.exempt.as_deref().unwrap_or_default()));
    let limits = || effective.iter();
    let rates = limits()
        .flat_map(|limits| &limits.rates)
        .flat_map(|rates| rates.split(','));
    let outer_bodies = target.levels.iter().filter_map(|level| level.decode()?.filters.body);
    Limits {
        rates: rates.filter_map(parse_rate).collect(),
        shared_rate: has_shared_clients && target.checks.iter().any(|check| check.name == "rate-limit"),
        connections: limits()
            .map(|limits| limits.connections)
            .filter(|limit| *limit > 0)
            .min(),
        body_bytes: outer_bodies.chain(target.filters.body).filter(|limit| *limit > 0).min(),
        bytes_per_second: Some(target.policy.bandwidth).filter(|limit| *limit > 0),
    }
}

/// Parses `MICROSECONDS:BURST`, whose burst counts the requests after the first.
fn parse_rate(text: &str) -> Option<Rate> {
    let (interval, burst) = text.split_once(':')?;
    let interval = interval.parse::<f64>().ok()?.max(1.0);
    Some(Rate {
        per_second: simplest_rate(interval),
        burst: burst.parse::<u64>().ok()?.saturating_add(1),
    })
}

/// Returns the rate with the fewest digits that has this interval, which is rounded down to whole microseconds.
fn simplest_rate(interval: f64) -> f64 {
    let highest = MICROSECONDS_PER_SECOND / interval;
    let too_low = MICROSECONDS_PER_SECOND / (interval + 1.0);
    let mut rounded = (-6..12).map(|digits| {
        let factor = 10_f64.powi(i32::abs(digits));
        if digits < 0 {
            (highest / factor).floor() * factor
        } else {
            (highest * factor).floor() / factor
        }
    });
    rounded.find(|rate| *rate > too_low).unwrap_or(highest)
}
