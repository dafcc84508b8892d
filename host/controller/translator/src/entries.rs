//! Encodes routes as map entries, for the stages and for `declare_route`.

mod defaults;
mod groups;
mod passwords;
mod platform;
mod position;

use crate::checks::{self, open_issuers};
use crate::translation::{Collection, Finding, Reason, Stop, Translation, decode, settings::NORMALIZE_PATHS};
use route_model::{CLOSED_BACKEND, Check, Route, RouteEntries, Target, text};
use serde::Deserialize;
use serde_json::{Map, Value, json, value::RawValue};

pub(crate) use self::groups::{EntryGroup, OVERFLOW, declare_entries};
use self::{defaults::DefaultProtection, platform::SelectedPolicies};

/// The set of the listeners that have routes with wildcard hosts, by map and listener.
pub(crate) const WILDCARD_LISTENERS: Collection<(String, String), bool> = Collection::new("routing-wildcards");

/// Not empty if a route has no access log.
const UNLOGGED_ROUTES: Collection<(String,), bool> = Collection::new("_unlogged-routes");

pub(crate) const FIX_ROUTE: &str = "fix or shorten the settings of the route";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RouteInput {
    /// The route without its checks.
    route: Box<RawValue>,
    checks: Vec<Map<String, Value>>,
    on_error: String,
    /// `false` exempts the route from the `auth-url` of `default_annotations`, and from the logins of other defaults.
    default_auth: Option<bool>,
}

#[derive(Clone, Copy)]
pub(crate) struct Encoder {
    normalize_paths: bool,
}

/// Declares the map entries of a template's route, or those that close it.
pub(crate) fn declare(translation: &mut Translation, input: RouteInput) -> crate::translation::Result<()> {
    let encoder = Encoder::read(translation)?;
    let route = input.route.get();
    let mut parsed = parse(route);
    if let Ok(parsed) = &mut parsed {
        let checks = input
            .checks
            .into_iter()
            .map(|check| declare_check(translation, &parsed.name, check));
        parsed.checks = checks.collect::<crate::translation::Result<_>>()?;
    }

    if let Ok(route) = &mut parsed
        && let Some(problem) = passwords::declare(translation, route)?
    {
        parsed = Err(problem);
    }

    if let Ok(route) = parsed {
        parsed = apply_operator_policies(translation, route, input.default_auth)?;
    }

    let groups = match parsed.and_then(|mut parsed| encoder.groups(translation, &mut parsed)) {
        Ok(groups) => groups,
        Err(problem) if input.on_error == "fail" => return Err(Stop::invalid(problem, FIX_ROUTE)),
        Err(problem) => encoder.close(translation, requests(route), &problem)?,
    };
    declare_entries(translation, &groups)
}

/// Returns the route with `default_annotations` and the platform policies, or why it must be closed.
fn apply_operator_policies(
    translation: &mut Translation,
    mut route: Route,
    default_auth: Option<bool>,
) -> crate::translation::Result<Result<Route, String>> {
    if route.targets.iter().all(|target| target.backend == CLOSED_BACKEND) {
        return Ok(Ok(route));
    }

    let protection = DefaultProtection::read(translation, default_auth)?;
    let policies = match SelectedPolicies::read(translation, &route, default_auth)? {
        Ok(policies) => policies,
        Err(problem) => return Ok(Err(problem)),
    };
    if protection.is_none() && policies.is_none() {
        return Ok(Ok(route));
    }

    let is_prepared = |target: &Target| target.stored.is_some() || !target.levels.is_empty();
    if route.targets.iter().any(is_prepared) {
        return Ok(Err(
            "the operator's policies cannot apply to a target with `stored` or `levels`".to_owned(),
        ));
    }
    if route.name.is_empty() && route.is_plain() {
        route.name = format!("{}/unnamed", translation.own_namespace()?);
    }
    if let Err(problem) = route.apply_checks() {
        return Ok(Err(problem));
    }

    if let Some(policies) = &policies
        && let Some(problem) = policies.merge_into(translation, &mut route)?
    {
        return Ok(Err(problem));
    }
    if let Some(problem) = protection
        .as_ref()
        .and_then(|protection| protection.find_problem(&route))
    {
        return Ok(Err(format!("the access control in default_annotations {problem}")));
    }

    for target in &mut route.targets {
        let mut levels = Vec::from_iter(protection.as_ref().map(|protection| protection.level_for(target)));
        if let Some(policies) = &policies {
            levels.extend(policies.enclosure.levels_for(&mut target.filters, &route.matching));
        }

        // A level belongs to the guard at its own position, so the route's guards must follow it.
        let own_guards = std::mem::take(&mut target.policy.guards);
        target.enclose(&levels);
        target.policy.guards.extend(own_guards);
        target.update_shortcut();
    }
    Ok(Ok(route))
}

/// Declares a check for the namespace and the object in the name of a route.
fn declare_check(
    translation: &mut Translation,
    route: &str,
    mut check: Map<String, Value>,
) -> crate::translation::Result<Result<Check, String>> {
    let (kind, tenant, name) = match route.splitn(3, '/').collect::<Vec<_>>()[..] {
        [tenant, name] if !tenant.is_empty() => ("Route", tenant, name),
        [kind, tenant, name] if !tenant.is_empty() => (kind, tenant, name),
        _ => return Ok(Err("the route has no name".to_owned())),
    };
    let is_login = check.get("kind").is_some_and(|kind| kind == "jwt" || kind == "oidc");
    if let Some(problem) = open_issuers::find_in_settings(check.get("settings").filter(|_| is_login)) {
        return Ok(Err(problem));
    }

    for (field, default) in [
        ("owner", json!(format!("{kind}/{name}"))),
        ("settings", json!({})),
        ("on_failure", json!("deny")),
    ] {
        check.entry(field).or_insert(default);
    }
    check.insert("tenant".to_owned(), tenant.into());
    checks::declaration::declare(translation, &check.into())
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

/// Reads only the fields of an invalid route that select its requests.
fn requests(route: &str) -> Option<Route> {
    let mut fields: Map<String, Value> = decode(route).ok()?;
    fields.retain(|field, _| ["name", "hosts", "listener", "match", "claimed", "yields"].contains(&field.as_str()));
    fields.insert("targets".to_owned(), json!([]));
    if let Some(hosts) = fields.get_mut("hosts").and_then(Value::as_array_mut) {
        hosts.retain(Value::is_string);
    }
    if let Some(matching) = fields.get_mut("match").and_then(Value::as_object_mut) {
        matching.retain(|field, _| ["type", "path", "ignore_case"].contains(&field.as_str()));
    }
    parse(&Value::Object(fields).to_string()).ok()
}

/// Returns the route that responds with 403 in the place of an invalid one.
fn closed(mut route: Route) -> Route {
    route.hosts.retain(|host| host.is_empty() || text::is_host(host));
    route.matching.tests.clear();
    Route {
        targets: vec![Target::new(CLOSED_BACKEND)],
        checks: Vec::new(),
        shared: false,
        ..route
    }
}

impl Encoder {
    pub(crate) fn read(translation: &mut Translation) -> crate::translation::Result<Self> {
        Ok(Self {
            normalize_paths: NORMALIZE_PATHS.value(translation)?,
        })
    }

    /// Declares the entries of a route, or those that close it.
    pub(crate) fn declare(self, translation: &mut Translation, mut route: Route) -> crate::translation::Result<()> {
        let groups = match self.groups(translation, &mut route) {
            Ok(groups) => groups,
            Err(problem) => self.close(translation, Some(route), &problem)?,
        };
        declare_entries(translation, &groups)
    }

    pub(crate) fn groups(self, translation: &mut Translation, route: &mut Route) -> Result<Vec<EntryGroup>, String> {
        let facts: Vec<_> = route.targets.iter_mut().map(|target| target.listed.take()).collect();
        let entries = self.entries(route)?;
        if let Some(listener) = route
            .listener
            .as_ref()
            .filter(|_| route.hosts.iter().any(|host| host.starts_with("*.")))
        {
            WILDCARD_LISTENERS.insert(translation, ("routes.map", listener));
        }
        if route.targets.iter().any(|target| target.policy.silent) {
            UNLOGGED_ROUTES.insert(translation, (&route.name,));
        }
        let facts = crate::listed::entries(&facts, &entries);
        let mut groups = groups::group_entries(entries, route.yields);
        groups.extend(facts);
        Ok(groups)
    }

    fn close(
        self,
        translation: &mut Translation,
        route: Option<Route>,
        problem: &str,
    ) -> crate::translation::Result<Vec<EntryGroup>> {
        let groups = route.and_then(|route| self.groups(translation, &mut closed(route)).ok());
        let groups = groups.ok_or_else(|| Stop::invalid(problem.to_owned(), FIX_ROUTE))?;
        let hint = "fix the object or the template; `haptic docs reference/routes` lists the fields";
        translation.warn(&Finding::error(
            Reason::RouteClosed,
            format!("the route is closed with 403: {problem}"),
            hint,
        ));
        Ok(groups)
    }

    fn entries(self, route: &mut Route) -> Result<RouteEntries, String> {
        route.apply_checks()?;
        let lookup = route.matching.lookup();
        route.entries(&if self.normalize_paths {
            lookup.normalized()
        } else {
            lookup
        })
    }
}
