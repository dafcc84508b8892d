//! Derives the rows of the status page from the decoded routes.

use crate::translation::Translation;
use route_list::{Listener, MatchType, Protocol, Route};
use route_model::{CLOSED_BACKEND, Rule, Target, text};
use serde::{Serialize, de::IgnoredAny};

use super::{
    CLOSED_PATHS, DeclaredEntry, DecodedRoute, ROUTE_MAPS, ROUTES, entries, labels, listeners,
    targets::{NO_ROUTE, WeightedTarget},
};
use crate::render::RenderLookups;

const NEARBY: &str = "maps/nearby.map";
/// The maps in which an Ingress without the library `annotations` has its policies, by the name of its backend.
const POLICY_MAPS: [(&str, &str); 2] = [("maps/https-redirect.map", "HTTPS redirect"), ("maps/hsts.map", "HSTS")];
/// A kind, the field of its `spec` that names its class, and the kind of that class.
const CLASSES: [[&str; 3]; 2] = [
    ["Ingress", "ingressClassName", "IngressClass"],
    ["Gateway", "gatewayClassName", "GatewayClass"],
];

#[derive(Serialize)]
pub(crate) struct RowSources {
    /// The maps whose entries [`routes`] reads.
    maps: Vec<&'static str>,
    /// The routes that are in no map.
    routes: Vec<RouteRow>,
    /// The kinds whose objects have no effect without their class.
    classes: [[&'static str; 3]; 2],
}

#[derive(Default, Serialize)]
pub(crate) struct RouteRow {
    /// The number of its entry.
    entry: usize,
    host: String,
    path: String,
    /// The start of the paths that it can match. `None` if it matches only `path`.
    prefix: Option<String>,
    #[serde(rename = "match")]
    matching: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    listener: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    conditions: Vec<String>,
    state: RouteState,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    policies: Vec<String>,
    targets: Vec<RowTarget>,
    /// The backends of its authentication services.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    dependencies: Vec<RowTarget>,
    certificates: Vec<String>,
    /// Whether it has no tests, so that the later parts of its entry get no requests.
    is_final: bool,
}

#[derive(Clone, Copy, Default, Serialize)]
#[serde(rename_all = "lowercase")]
enum RouteState {
    #[default]
    Active,
    Closed,
}

#[derive(Default, Serialize)]
struct RowTarget {
    #[serde(skip_serializing_if = "Option::is_none")]
    backend: Option<String>,
    /// The Service behind the backend, as `NAMESPACE/NAME`.
    #[serde(skip_serializing_if = "Option::is_none")]
    service: Option<String>,
    /// Whether the route responds to all requests before they reach the backend.
    is_bypassed: bool,
    /// The status with which HAProxy responds in place of a backend.
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    weight: Option<u64>,
    /// The backends for single zones and nodes, which take requests in its place.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    copies: Vec<String>,
}

/// Which of the rarely used maps have entries. Empty ones are skipped, because each costs a lookup for every route.
#[derive(Clone, Copy)]
struct OptionalMaps {
    closed_paths: bool,
    nearby: bool,
    policies: [bool; 2],
}

#[expect(clippy::unnecessary_wraps, reason = "every translation returns a result")]
pub(crate) fn sources(translation: &mut Translation, _: IgnoredAny) -> crate::translation::Result<RowSources> {
    let services = super::tcp_services(&mut RenderLookups(translation));
    Ok(RowSources {
        maps: ROUTE_MAPS.into(),
        routes: services.iter().map(RouteRow::from_route).collect(),
        classes: CLASSES,
    })
}

pub(crate) fn routes(
    translation: &mut Translation,
    entries: Vec<DeclaredEntry>,
) -> crate::translation::Result<Vec<RouteRow>> {
    let render = &mut RenderLookups(translation);
    let maps = OptionalMaps::find(render);
    let listeners = listeners::find(render, &entries);
    render.0.wait()?;

    let mut rows = Vec::new();
    for entries in entries.chunk_by(|first, second| first.owner == second.owner) {
        let routes = entries::decode(render, entries, &listeners);
        for decoded in routes.iter().filter(|decoded| !is_grpc_fallback(decoded, &routes)) {
            rows.push(RouteRow::read(render, maps, decoded));
        }
    }
    Ok(rows)
}

/// A gRPC rule for all paths has two candidates: one for gRPC calls, and one for whatever no HTTPRoute takes.
fn is_grpc_fallback(decoded: &DecodedRoute<'_>, routes: &[DecodedRoute<'_>]) -> bool {
    if decoded.route.protocol != Protocol::Grpc {
        return false;
    }

    routes
        .iter()
        .filter(|calls| calls.entry.key == decoded.entry.key)
        .any(|calls| {
            let Some((last, rest)) = calls.route.matching.conditions.split_last() else {
                return false;
            };
            let backends = decoded.targets.iter().map(WeightedTarget::backends);
            last == "header content-type"
                && rest == decoded.route.matching.conditions.as_slice()
                && calls.targets.iter().map(WeightedTarget::backends).eq(backends)
        })
}

// === impl RouteRow ===

impl RouteRow {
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
                .map(|backend| RowTarget {
                    service: Some(format!("{}/{}", backend.namespace, backend.service)),
                    ..RowTarget::new(&backend.name, backend.weight)
                })
                .collect(),
            ..Self::default()
        }
    }

    fn read(render: &mut RenderLookups<'_>, maps: OptionalMaps, decoded: &DecodedRoute<'_>) -> Self {
        let mut row = Self::from_route(&decoded.route);
        row.entry = decoded.entry.number;
        if decoded.route.matching.kind != MatchType::Exact {
            row.prefix = Some(decoded.literal_path.clone());
        }
        row.certificates.clone_from(&decoded.certificates);
        let has_tests = decoded.value.starts_with('?')
            && decoded
                .value
                .split_once('>')
                .is_some_and(|(tests, _)| tests.contains('&'));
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
        row.policies = crate::translation::distinct(row.policies);

        for target in row.targets.iter_mut().filter(|_| maps.nearby) {
            let copies = target
                .backend
                .iter()
                .flat_map(|name| render.starting_with(NEARBY, &format!("{name}|")));
            target.copies = crate::translation::distinct(copies.map(|entry| entry.value).collect());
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
                self.dependencies.push(RowTarget::new(&destination.backend, None));
            }
        }
    }

    fn add_target(&mut self, weighted: &WeightedTarget, is_under_closed_path: bool) {
        let target = &weighted.target;
        let is_closed = is_under_closed_path || target.backend == CLOSED_BACKEND;
        if is_closed {
            self.state = RouteState::Closed;
        }

        let status = match target.backend.as_str() {
            _ if is_closed => Some(403),
            _ if target.filters.redirect.is_some() => target.filters.redirect,
            "haptic-invalid" => Some(500),
            "haptic-unavailable" => Some(503),
            NO_ROUTE if labels::responds(target) => return,
            NO_ROUTE => Some(404),
            _ => None,
        };
        if status.is_some() {
            self.targets.push(RowTarget {
                status,
                weight: weighted.weight,
                ..RowTarget::default()
            });
            return;
        }

        for (name, weight) in weighted.backends() {
            self.targets.push(RowTarget {
                is_bypassed: always_responds(target),
                ..RowTarget::new(name, weight)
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
    policy.fixed_response.is_some() || rules.any(|rule| matches!(rule, Rule::Return { .. }))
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

impl RowTarget {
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
    fn find(render: &mut RenderLookups<'_>) -> Self {
        Self {
            closed_paths: render.has_entries(CLOSED_PATHS),
            nearby: render.has_entries(NEARBY),
            policies: POLICY_MAPS.map(|(map, _)| render.has_entries(map)),
        }
    }
}
