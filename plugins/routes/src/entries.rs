//! The filter behind `declare_route`.

use haptic_plugin_sdk::FilterError;
use route_model::{CLOSED_BACKEND, Route, RouteEntries, TableFormat, text};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use translation::decode;

/// A route, whether paths are normalized, and what the loaded libraries support.
#[derive(Deserialize)]
struct Declaration<R>(R, bool, Support, #[serde(default)] TableFormat);

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Support {
    /// The library `base` looks up only the name of a backend.
    Backends,
    /// The library `routing` applies filters, tests and weights.
    Filters,
    /// The library `annotations` applies policies and regex paths.
    Policies,
}

#[derive(Serialize)]
pub(crate) struct Declared {
    /// The entries of the route, or after a problem those that close it. `None` if its requests are unknown.
    route: Option<RouteEntries>,
    problem: Option<String>,
}

pub(crate) fn of_route(declaration: &str) -> Result<Declared, FilterError> {
    let problem = match entries(declaration) {
        Ok(entries) => return Ok(Declared { route: Some(entries), problem: None }),
        Err(problem) => problem,
    };
    let Declaration::<Map<String, Value>>(mut closed, normalizes, support, format) = decode(declaration)?;
    closed.retain(|field, _| ["name", "hosts", "listener", "match", "claimed", "yields"].contains(&field.as_str()));
    closed.insert("targets".to_owned(), json!([{ "backend": CLOSED_BACKEND }]));
    if let Some(hosts) = closed.get_mut("hosts").and_then(Value::as_array_mut) {
        hosts.retain(|host| host.as_str().is_some_and(|host| host.is_empty() || text::is_host(host)));
    }
    if let Some(matching) = closed.get_mut("match").and_then(Value::as_object_mut) {
        matching.retain(|field, _| ["type", "path", "ignore_case"].contains(&field.as_str()));
    }
    let closed = json!([closed, normalizes, support, format]).to_string();
    Ok(Declared { route: entries(&closed).ok(), problem: Some(problem) })
}

fn entries(declaration: &str) -> Result<RouteEntries, String> {
    let Declaration::<Route>(mut route, normalizes, support, format) =
        decode(declaration).map_err(|it| it.to_string())?;
    route.format = format;
    route.apply_checks()?;
    if support != Support::Policies && (route.needs_policy_rules() || route.matching.has_pattern()) {
        return Err("the route's policy, checks, filters or regex path need the library annotations".to_owned());
    }
    if support == Support::Backends {
        if !route.is_plain() {
            return Err("the route's filters, tests, weights or listener need the library routing".to_owned());
        }
        route.name.clear();
    }
    let lookup = route.matching.lookup();
    route.entries(&if normalizes { lookup.normalized() } else { lookup })
}
