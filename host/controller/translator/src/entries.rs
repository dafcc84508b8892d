//! The function behind `declare_route`.

mod groups;
mod position;

use crate::translation::{Collection, Finding, Query, Reason, Stop, Translation, decode};
use route_model::{CLOSED_BACKEND, Check, Route, RouteEntries, text};
use serde::Deserialize;
use serde_json::{Map, Value, json, value::RawValue};

pub(crate) use self::groups::EntryGroup;

/// The set of the listeners that have routes with wildcard hosts, by map and listener.
const WILDCARD_LISTENERS: Collection<(String, String), bool> = Collection::new("routing-wildcards");

pub(crate) const FIX_ROUTE: &str = "fix or shorten the settings of the route";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RouteInput {
    /// The route without its checks.
    route: Box<RawValue>,
    checks: Vec<Map<String, Value>>,
    on_error: String,
    encoder: Encoder,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Encoder {
    normalize_paths: bool,
    support: Support,
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Support {
    /// The library `base` looks up only the name of a backend.
    Backends,
    /// The library `routing` applies filters, tests and weights.
    Filters,
    /// The library `annotations` applies policies and regex paths.
    Policies,
}

/// Returns the map entries of a route, or those that close it.
pub(crate) fn declare(translation: &mut Translation, input: RouteInput) -> crate::translation::Result<Vec<EntryGroup>> {
    let encoder = input.encoder;
    let route = input.route.get();
    let mut parsed = parse(route);
    if let Ok(parsed) = &mut parsed {
        let checks = input.checks.into_iter().map(|check| encoder.declare_check(translation, &parsed.name, check));
        parsed.checks = checks.collect::<crate::translation::Result<_>>()?;
    }
    match parsed.and_then(|parsed| encoder.groups(translation, parsed)) {
        Err(problem) if input.on_error == "fail" => Err(Stop::invalid(problem, FIX_ROUTE)),
        groups => groups.or_else(|problem| encoder.close(translation, route, &problem)),
    }
}

fn parse(route: &str) -> Result<Route, String> {
    serde_json::from_str(route).map_err(|error| {
        let message = error.to_string();
        let message = message.rsplit_once(" at line ").map_or(&*message, |(start, _)| start);
        match position::field_at(route, error.column()) {
            field if field.is_empty() => message.to_owned(),
            field => format!("`{field}`: {message}"),
        }
    })
}

/// Returns the route that responds with 403 in the place of an invalid one.
fn closed(route: &str) -> Result<Route, String> {
    let mut closed: Map<String, Value> = decode(route).map_err(|error| error.to_string())?;
    closed.retain(|field, _| ["name", "hosts", "listener", "match", "claimed", "yields"].contains(&field.as_str()));
    closed.insert("targets".to_owned(), json!([{ "backend": CLOSED_BACKEND }]));
    if let Some(hosts) = closed.get_mut("hosts").and_then(Value::as_array_mut) {
        hosts.retain(|host| host.as_str().is_some_and(|host| host.is_empty() || text::is_host(host)));
    }
    if let Some(matching) = closed.get_mut("match").and_then(Value::as_object_mut) {
        matching.retain(|field, _| ["type", "path", "ignore_case"].contains(&field.as_str()));
    }
    parse(&Value::Object(closed).to_string())
}

impl Encoder {
    /// Creates the encoder for an Ingress, which has options only if their library is loaded.
    pub(crate) fn for_ingress(normalize_paths: bool) -> Self {
        Self { normalize_paths, support: Support::Policies }
    }

    /// Returns the entries of a route in JSON, or those that close it.
    pub(crate) fn groups_or_closed(
        self,
        translation: &mut Translation,
        route: &str,
    ) -> crate::translation::Result<Vec<EntryGroup>> {
        let groups = parse(route).and_then(|parsed| self.groups(translation, parsed));
        groups.or_else(|problem| self.close(translation, route, &problem))
    }

    pub(crate) fn groups(self, translation: &mut Translation, mut route: Route) -> Result<Vec<EntryGroup>, String> {
        let entries = self.entries(&mut route)?;
        if let Some(listener) = route.listener.filter(|_| route.hosts.iter().any(|host| host.starts_with("*."))) {
            WILDCARD_LISTENERS.insert(translation, ("routes.map", listener));
        }
        Ok(groups::group_entries(entries, route.yields))
    }

    fn close(
        self,
        translation: &mut Translation,
        route: &str,
        problem: &str,
    ) -> crate::translation::Result<Vec<EntryGroup>> {
        let groups = closed(route).and_then(|closed| self.groups(translation, closed));
        let groups = groups.map_err(|_| Stop::invalid(problem.to_owned(), FIX_ROUTE))?;
        let hint = "fix the object or the template; `haptic docs reference/routes` lists the fields";
        translation.warn(&Finding::error(
            Reason::RouteClosed,
            format!("the route is closed with 403: {problem}"),
            hint,
        ));
        Ok(groups)
    }

    /// Declares a check for the namespace and the object in the name of a route.
    fn declare_check(
        self,
        translation: &mut Translation,
        route: &str,
        mut check: Map<String, Value>,
    ) -> crate::translation::Result<Result<Check, String>> {
        let (kind, tenant, name) = match route.splitn(3, '/').collect::<Vec<_>>()[..] {
            _ if self.support != Support::Policies => return Ok(Err("it needs the library annotations".to_owned())),
            [tenant, name] if !tenant.is_empty() => ("Route", tenant, name),
            [kind, tenant, name] if !tenant.is_empty() => (kind, tenant, name),
            _ => return Ok(Err("the route has no name".to_owned())),
        };
        for (field, default) in
            [("owner", json!(format!("{kind}/{name}"))), ("settings", json!({})), ("on_failure", json!("deny"))]
        {
            check.entry(field).or_insert(default);
        }
        check.insert("tenant".to_owned(), tenant.into());
        let declared: Option<_> = translation.get(Query::check(&check.into()))?;
        Ok(declared.unwrap_or(Err("it has no result".to_owned())))
    }

    fn entries(self, route: &mut Route) -> Result<RouteEntries, String> {
        route.apply_checks()?;
        if self.support != Support::Policies && (route.needs_policy_rules() || route.matching.has_pattern()) {
            return Err("the route's policy, checks, filters or regex path need the library annotations".to_owned());
        }
        if self.support == Support::Backends {
            if !route.is_plain() {
                return Err("the route's filters, tests, weights or listener need the library routing".to_owned());
            }
            route.name.clear();
        }
        let lookup = route.matching.lookup();
        route.entries(&if self.normalize_paths { lookup.normalized() } else { lookup })
    }
}
