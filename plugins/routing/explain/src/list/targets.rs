//! Reads the conditions, policies and backends of a route from the value of its entry.

use route_list::MatchType;
use route_model::{CLOSED_BACKEND, text};
use serde::Serialize;

use super::{CLOSED_PATHS, RouteRow, RouteState, entries::RouteValue, labels, matching::Matching};
use crate::{
    render::RenderLookups,
    tables::{self, expand},
};

const NEARBY: &str = "maps/nearby.map";
const NO_ROUTE: &str = "haptic-default";
/// The maps in which an Ingress without the library `annotations` has its policies, by the name of its backend.
const POLICY_MAPS: [(&str, &str); 2] = [("maps/https-redirect.map", "HTTPS redirect"), ("maps/hsts.map", "HSTS")];

#[derive(Default, PartialEq, Serialize)]
pub(super) struct RowTarget {
    #[serde(skip_serializing_if = "Option::is_none")]
    backend: Option<String>,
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
pub(super) struct OptionalMaps {
    closed_paths: bool,
    nearby: bool,
    policies: [bool; 2],
}

/// Adds the conditions, policies and targets of a map value to the row. Returns `None` if the value is not a route.
pub(super) fn complete(
    render: &mut RenderLookups<'_>,
    maps: OptionalMaps,
    mut row: RouteRow,
    value: RouteValue<'_>,
) -> Option<RouteRow> {
    let weighted = read(render, &mut row, value.text)?;
    let is_split = weighted.len() > 1;
    for (weight, text) in weighted {
        let (target, route) = decode(&text).unwrap_or_else(|target| {
            row.policies.push("unknown settings".to_owned());
            (*target, String::new())
        });
        if only_claims_host(&row, &target) {
            return None;
        }
        row.policies.extend(labels::describe(&target));
        for ((map, label), _) in POLICY_MAPS.iter().zip(maps.policies).filter(|(_, is_used)| *is_used) {
            let is_on = render.entry(map, &target.backend).is_some_and(|entry| entry.value != "false");
            row.policies.extend(is_on.then(|| (*label).to_owned()));
        }
        let is_closed = maps.closed_paths && is_under_closed_path(render, &row, &value, &target.backend, &route);
        add_target(&mut row, &target, weight.filter(|_| is_split), is_closed);
    }
    for target in row.targets.iter_mut().filter(|_| maps.nearby) {
        let copies = target.backend.iter().flat_map(|name| render.starting_with(NEARBY, &format!("{name}|")));
        target.copies = translation::distinct(copies.map(|entry| entry.value).collect());
    }
    row.policies = translation::distinct(row.policies);
    Some(row)
}

/// Adds the tests of a value to the row, and returns the weights and the texts of its targets. Returns `None` for a
/// pointer to a pattern.
pub(crate) fn read(
    render: &mut RenderLookups<'_>,
    row: &mut RouteRow,
    value: &str,
) -> Option<Vec<(Option<u64>, String)>> {
    if !value.starts_with('?') {
        return Some(vec![(None, expand(render, value))]);
    }
    let (tests, targets) = value.split_once('>')?;
    for test in tests.split('&').skip(1) {
        add_test(row, &expand(render, test));
    }
    let list = if targets.starts_with('@') { expand(render, targets.split('|').next()?) } else { targets.into() };
    let target =
        |text: &str| text.split_once('*').map(|(weight, target)| (weight.parse().ok(), expand(render, target)));
    translation::non_empty(list.split('!').filter_map(target).collect())
}

/// Returns a target and the name of its route. If its settings are unknown, the error is a target without any.
pub(crate) fn decode(text: &str) -> Result<(route_model::Target, String), Box<route_model::Target>> {
    let bare = || Box::new(route_model::Target::new(text.split('|').next().unwrap_or_default()));
    route_model::Target::decode(text).ok_or_else(bare)
}

/// Returns whether the target exists only to keep a host's unmatched paths from falling through to a wildcard host.
pub(crate) fn only_claims_host(row: &RouteRow, target: &route_model::Target) -> bool {
    target.backend == NO_ROUTE && row.path.is_empty() && !labels::responds(target)
}

/// Describes a test. The values of headers and query parameters are omitted, because they may be credentials.
fn add_test(row: &mut RouteRow, test: &str) {
    match test.split(':').collect::<Vec<_>>()[..] {
        ["path", _, "matches", pattern, ..] if row.path == "/" => {
            row.path = tables::decode(pattern);
            row.matching = Matching::Path(MatchType::Regex);
        }
        [subject @ ("path" | "method"), _, _, value, ..] => {
            row.conditions.push(format!("{subject} {}", tables::decode(value)));
        }
        [subject, name, ..] => row.conditions.push(format!("{subject} {}", tables::decode(name))),
        _ => {}
    }
}

fn add_target(row: &mut RouteRow, target: &route_model::Target, weight: Option<u64>, is_closed: bool) {
    let (status, state) = match target.backend.as_str() {
        name if is_closed || name == CLOSED_BACKEND => (Some(403), RouteState::Closed),
        _ if target.filters.redirect.is_some() => (target.filters.redirect, row.state),
        "haptic-invalid" => (Some(500), RouteState::Failing),
        "haptic-unavailable" => (Some(503), RouteState::Failing),
        NO_ROUTE if labels::responds(target) => return,
        NO_ROUTE => (Some(404), row.state),
        _ => (None, row.state),
    };
    row.state = state;
    if status.is_some() {
        return row.targets.push(RowTarget { status, weight, ..RowTarget::default() });
    }
    let canary = target.policy.canary.as_ref();
    let rest = canary.map(|canary| canary.total.saturating_sub(canary.weight));
    row.targets.push(RowTarget { weight: weight.or(rest), ..RowTarget::from_backend(&target.backend) });
    row.targets.extend(
        canary.map(|canary| RowTarget { weight: Some(canary.weight), ..RowTarget::from_backend(&canary.backend) }),
    );
}

/// Returns whether `routed/10-closed-paths` or `routed/10-closed-routes` denies all requests of the route.
fn is_under_closed_path(
    render: &mut RenderLookups<'_>,
    row: &RouteRow,
    value: &RouteValue<'_>,
    backend: &str,
    route: &str,
) -> bool {
    if row.matching.is_stream() {
        return false;
    }
    let path = text::encode_path(&value.literal_path);
    let namespaces = backend.split('_').next().into_iter().chain(value.listener.and(route.split('/').nth(1)));
    namespaces.filter(|namespace| is_closed_for(render, namespace, value.listener, &row.host, &path)).count() > 0
}

fn is_closed_for(
    render: &mut RenderLookups<'_>,
    namespace: &str,
    listener: Option<&str>,
    host: &str,
    path: &str,
) -> bool {
    let wildcard = host.split_once('.').map(|(_, parent)| format!("*.{parent}{path}"));
    let scopes = [format!("{host}{path}")].into_iter().chain(wildcard).chain(listener.map(|name| format!("{name}|")));
    let keys = scopes.map(|scope| format!("{namespace}|{scope}").to_lowercase());
    render.entry("maps/closed-namespaces.map", namespace).is_some()
        && keys.flat_map(|key| render.prefixes(CLOSED_PATHS, &key)).count() > 0
}

impl RowTarget {
    pub(super) fn from_backend(name: &str) -> Self {
        Self { backend: Some(name.to_owned()), ..Self::default() }
    }
}

impl OptionalMaps {
    pub(super) fn find(render: &mut RenderLookups<'_>) -> Self {
        Self {
            closed_paths: render.has_entries(CLOSED_PATHS),
            nearby: render.has_entries(NEARBY),
            policies: POLICY_MAPS.map(|(map, _)| render.has_entries(map)),
        }
    }
}
