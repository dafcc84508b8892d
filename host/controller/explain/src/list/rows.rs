//! Derives the rows of the status page from the decoded routes.

use haptic_route_reader::{
    CLOSED_PATHS, DeclaredEntry, DecodedRoute, EntryDecoder, ROUTES, RenderLookups, WeightedTarget, display::distinct,
    has_rules, tcp_services,
};
use route_list::{Listener, MatchType, Protocol, Route};
use route_model::{CLOSED_BACKEND, CandidateText, DEFAULT_BACKEND, REJECTING_BACKEND, Rule, Target, text};

use super::{ListedRoute, ListedTarget, RouteState, labels};

const NEARBY: &str = "maps/nearby.map";
/// The maps in which an Ingress without the library `annotations` has its policies, by the name of its backend.
const POLICY_MAPS: [(&str, &str); 2] = [("maps/https-redirect.map", "HTTPS redirect"), ("maps/hsts.map", "HSTS")];

/// Which of the rarely used maps have entries. Empty ones are skipped, because each costs a lookup for every route.
#[derive(Clone, Copy)]
struct OptionalMaps {
    closed_paths: bool,
    nearby: bool,
    policies: [bool; 2],
}

/// Returns the routes that are in no map.
pub(super) fn services(render: &mut RenderLookups<'_>) -> Vec<ListedRoute> {
    tcp_services(render).iter().map(ListedRoute::from_route).collect()
}

/// Returns the routes in those entries of one object that have the same key.
pub(super) fn read(
    render: &mut RenderLookups<'_>,
    decoder: &EntryDecoder,
    entries: &[DeclaredEntry],
) -> Vec<ListedRoute> {
    let maps = OptionalMaps::find(render);
    let routes: Vec<_> = entries.iter().flat_map(|entry| decoder.decode(render, entry)).collect();

    let mut rows = Vec::new();
    for decoded in routes.iter().filter(|decoded| !is_grpc_fallback(decoded, &routes)) {
        rows.push(ListedRoute::read(render, maps, decoded));
    }
    rows
}

/// A gRPC rule for all paths has two candidates: one for gRPC calls, and one for whatever no HTTPRoute takes.
fn is_grpc_fallback(decoded: &DecodedRoute<'_>, routes: &[DecodedRoute<'_>]) -> bool {
    if decoded.route.protocol != Protocol::Grpc {
        return false;
    }

    routes.iter().any(|calls| {
        let Some((last, rest)) = calls.route.matching.conditions.split_last() else {
            return false;
        };
        let backends = decoded.targets.iter().map(WeightedTarget::backends);
        last == "header content-type"
            && rest == decoded.route.matching.conditions.as_slice()
            && calls.targets.iter().map(WeightedTarget::backends).eq(backends)
    })
}

// === impl ListedRoute ===

impl ListedRoute {
    fn from_route(route: &Route) -> Self {
        Self {
            host: route.host.clone(),
            path: route.matching.path.clone(),
            matching: describe_match(route),
            listener: route.listener.as_ref().map(describe_listener),
            conditions: route.matching.conditions.clone(),
            targets: route
                .backends
                .iter()
                .map(|backend| ListedTarget {
                    service: Some(format!("{}/{}", backend.namespace, backend.service)),
                    ..ListedTarget::new(&backend.name, backend.weight)
                })
                .collect(),
            ..Self::default()
        }
    }

    fn read(render: &mut RenderLookups<'_>, maps: OptionalMaps, decoded: &DecodedRoute<'_>) -> Self {
        let mut row = Self::from_route(&decoded.route);
        row.entry = decoded.entry.number;
        row.certificates.clone_from(&decoded.certificates);
        let has_tests = CandidateText::parse(decoded.value).is_some_and(CandidateText::has_tests);
        row.is_final = decoded.entry.map == ROUTES && !has_tests;
        if decoded.is_passthrough {
            row.matching.push_str(" passthrough");
        } else if decoded.entry.map == CLOSED_PATHS {
            row.matching.push_str(", within the namespace");
        }

        for weighted in &decoded.targets {
            row.add_policies(render, maps, weighted);
            row.add_dependencies(&weighted.target);
            row.add_target(
                weighted,
                maps.closed_paths && is_under_closed_path(render, decoded, weighted),
            );
        }
        row.policies = distinct(row.policies);

        for target in row.targets.iter_mut().filter(|_| maps.nearby) {
            let copies = target
                .backend
                .iter()
                .flat_map(|name| render.starting_with(NEARBY, &format!("{name}|")));
            target.copies = distinct(copies.map(|entry| entry.value).collect());
        }
        row
    }

    fn add_policies(&mut self, render: &mut RenderLookups<'_>, maps: OptionalMaps, weighted: &WeightedTarget) {
        if weighted.route_name.is_none() {
            self.policies.push("unknown settings".to_owned());
        }
        self.policies.extend(labels::describe(&weighted.target));
        for ((map, label), is_used) in POLICY_MAPS.into_iter().zip(maps.policies) {
            if is_used
                && render
                    .entry(map, &weighted.target.backend)
                    .is_some_and(|entry| entry.value != "false")
            {
                self.policies.push(label.to_owned());
            }
        }
    }

    fn add_dependencies(&mut self, target: &Target) {
        let outer = target.policy.guards.iter().flat_map(|access| &access.auth);
        for destination in outer.chain(&target.policy.auth).map(|auth| &auth.destination) {
            // All destinations outside the cluster share a backend, whose counters say nothing about one of them.
            if destination.name.is_none() && destination.address.is_none() {
                self.dependencies.push(ListedTarget::new(&destination.backend, None));
            }
        }
    }

    fn add_target(&mut self, weighted: &WeightedTarget, is_under_closed_path: bool) {
        let target = &weighted.target;
        let rejects_connections = target.backend == REJECTING_BACKEND && target.restricts_access();
        let is_closed = is_under_closed_path || target.backend == CLOSED_BACKEND || rejects_connections;
        if is_closed {
            self.declared_state = RouteState::Closed;
        }

        let status = match target.backend.as_str() {
            _ if is_closed => Some(403),
            _ if target.filters.redirect.is_some() => target.filters.redirect,
            "haptic-invalid" => Some(500),
            "haptic-unavailable" | REJECTING_BACKEND => Some(503),
            DEFAULT_BACKEND if has_rules(target) => return,
            DEFAULT_BACKEND => Some(404),
            _ => None,
        };
        if status.is_some() {
            self.targets.push(ListedTarget {
                status,
                weight: weighted.weight,
                ..ListedTarget::default()
            });
            return;
        }

        let canary = target.policy.canary.as_ref();
        let selectable = canary.filter(|canary| canary.header.is_some() || canary.cookie.is_some());
        for (name, weight) in weighted.backends() {
            self.targets.push(ListedTarget {
                is_bypassed: always_responds(target),
                is_selectable: selectable.is_some_and(|canary| canary.backend == name),
                ..ListedTarget::new(name, weight)
            });
        }
    }
}

/// Returns whether the route responds itself. The Service of such a route is often a placeholder without pods.
fn always_responds(Target { policy, .. }: &Target) -> bool {
    let mut rules = policy
        .rules
        .iter()
        .chain(&policy.server.rules)
        .chain(&policy.location.rules);
    let response = policy.fixed_response.as_ref();
    response.is_some_and(|response| response.exempt.is_none()) || rules.any(|rule| matches!(rule, Rule::Return { .. }))
}

/// Reads the Service from a name of the form `NAMESPACE_OWNER_SERVICE_PORT`, as the access log does.
fn service_of(backend: &str) -> Option<String> {
    match backend.split('_').collect::<Vec<_>>()[..] {
        [namespace, _, service, _] => Some(format!("{namespace}/{service}")),
        _ => None,
    }
}

fn describe_match(route: &Route) -> String {
    let comparison = match (route.protocol, route.matching.kind) {
        (Protocol::Tcp, _) => "TCP",
        (Protocol::Tls, _) => "TLS",
        (_, MatchType::Exact) => "exact",
        (_, MatchType::Prefix) => "prefix",
        (_, MatchType::Begin) => "text prefix",
        (_, MatchType::Regex) => "regex",
        (_, MatchType::Any) => "any other path",
    };
    if route.matching.ignore_case {
        format!("{comparison}, any case")
    } else {
        comparison.to_owned()
    }
}

fn describe_listener(Listener { name, gateway, port }: &Listener) -> String {
    match name.strip_prefix("tcp:") {
        Some(service) => format!("TCP service {service}, port {port}"),
        None if gateway.is_empty() => format!("listener {name}"),
        None => format!("listener {name}, port {port}"),
    }
}

/// Returns whether `routed/10-closed-paths` or `routed/10-closed-routes` denies all requests of the route.
fn is_under_closed_path(render: &mut RenderLookups<'_>, decoded: &DecodedRoute<'_>, weighted: &WeightedTarget) -> bool {
    let route = &decoded.route;
    if matches!(route.protocol, Protocol::Tcp | Protocol::Tls) {
        return false;
    }

    let listener = route.listener.as_ref().map(|listener| listener.name.as_str());
    let path = text::encode_path(&decoded.literal_path);
    let route_namespace = weighted.route_name.as_deref().unwrap_or_default().split('/').nth(1);
    let namespaces = weighted
        .target
        .backend
        .split('_')
        .next()
        .into_iter()
        .chain(listener.and(route_namespace));
    namespaces
        .filter(|namespace| is_closed_for(render, namespace, listener, &route.host, &path))
        .count()
        > 0
}

fn is_closed_for(
    render: &mut RenderLookups<'_>,
    namespace: &str,
    listener: Option<&str>,
    host: &str,
    path: &str,
) -> bool {
    let wildcard = host.split_once('.').map(|(_, parent)| format!("*.{parent}{path}"));
    let scopes = [format!("{host}{path}")]
        .into_iter()
        .chain(wildcard)
        .chain(listener.map(|name| format!("{name}|")));
    let keys = scopes.map(|scope| format!("{namespace}|{scope}").to_lowercase());
    render.entry("maps/closed-namespaces.map", namespace).is_some()
        && keys.flat_map(|key| render.prefixes(CLOSED_PATHS, &key)).count() > 0
}

impl ListedTarget {
    fn new(backend: &str, weight: Option<u64>) -> Self {
        Self {
            backend: Some(backend.to_owned()),
            service: service_of(backend),
            weight,
            ..Self::default()
        }
    }
}

impl OptionalMaps {
    fn find(render: &RenderLookups<'_>) -> Self {
        Self {
            closed_paths: render.has_entries(CLOSED_PATHS),
            nearby: render.has_entries(NEARBY),
            policies: POLICY_MAPS.map(|(map, _)| render.has_entries(map)),
        }
    }
}
