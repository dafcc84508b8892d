//! The filter behind `declare_route`.

use route_model::{CLOSED_BACKEND, Route, RouteEntries};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::parse;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Declaration {
    route: Value,
    normalize_paths: bool,
    /// Whether the libraries that apply policies and regex paths are loaded.
    has_policies: bool,
}

#[derive(Serialize)]
pub(crate) struct Declared {
    /// The entries of the route, or after a problem those that close it. `None` if its requests are unknown.
    route: Option<RouteEntries>,
    problem: Option<String>,
}

pub(crate) fn of_route(declaration: Declaration) -> Result<Declared, String> {
    let problem = match declaration.entries(&declaration.route) {
        Ok(entries) => return Ok(Declared { route: Some(entries), problem: None }),
        Err(problem) => problem,
    };
    let mut closed = declaration.route.as_object().ok_or("a route must be a map")?.clone();
    closed.retain(|field, _| ["name", "hosts", "listener", "match"].contains(&field.as_str()));
    closed.insert("targets".to_owned(), json!([{ "backend": CLOSED_BACKEND }]));
    if let Some(hosts) = closed.get_mut("hosts").and_then(Value::as_array_mut) {
        hosts.retain(|host| host.as_str().is_some_and(|host| host.is_empty() || route_model::text::is_host(host)));
    }
    if let Some(matching) = closed.get_mut("match").and_then(Value::as_object_mut) {
        matching.retain(|field, _| ["type", "path", "ignore_case"].contains(&field.as_str()));
    }
    Ok(Declared { route: declaration.entries(&closed.into()).ok(), problem: Some(problem) })
}

impl Declaration {
    fn entries(&self, route: &Value) -> Result<RouteEntries, String> {
        let route: Route = parse(route)?;
        let lookup = route.matching.lookup();
        if !self.has_policies && (route.needs_policy_rules() || lookup.pattern.is_some()) {
            return Err("the route's policy, filters or regex path need the library annotations".to_owned());
        }
        route.entries(&if self.normalize_paths { lookup.normalized() } else { lookup })
    }
}
