//! Checks each route against rules in CEL, the language of Kubernetes' admission policies.
#![forbid(unsafe_code)]

mod checker;
mod environment;
mod rule;
mod schema;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, HashMap};

use cel::Context;
use haptic_plugin_sdk::{
    PluginError, Position, RenderedOutput, RenderedOutputValidator, Report, Route, Routes, routes,
};
use serde::Deserialize;
use serde_json::Value;

use self::{
    rule::{Rule, RuleConfig},
    schema::{HOST_OWNER, ROUTE, Schema},
};

/// The fields that the list has only on request, with the way to request them.
const OPTIONAL_FIELDS: [(&str, &str); 3] = [
    (
        "annotations",
        "set `annotations` on this plugin's entry in `validators`",
    ),
    ("namespaceLabels", "add `namespaces` to `watchedResources`"),
    (
        "namespaceAnnotations",
        "add `namespaces` to `watchedResources`, and set `annotations` in `validators`",
    ),
];

/// The plugin's configuration.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    #[serde(default)]
    rules: Vec<RuleConfig>,
}

/// The validator.
pub struct RouteRules {
    rules: Vec<Rule>,
    schema: Schema,
    /// The variables and fields that any rule names. Only those are converted for each route.
    names: BTreeSet<String>,
    context: Context<'static, 'static>,
}

impl RenderedOutputValidator for RouteRules {
    type Config = Config;

    fn new(config: Config) -> Result<Self, String> {
        let schema = Schema::new();
        let environment = environment::create()?;
        let mut names = BTreeSet::new();
        let mut rules: Vec<Rule> = Vec::new();
        for (index, rule) in config.rules.into_iter().enumerate() {
            let place = format!("rules[{index}] `{}`", rule.name);
            if rules.iter().any(|earlier| earlier.name == rule.name) {
                return Err(format!(
                    "{place}: an earlier rule has the same name; rename one of them"
                ));
            }
            rules.push(
                Rule::compile(rule, &schema, &environment, &mut names).map_err(|error| format!("{place}: {error}"))?,
            );
        }
        Ok(Self {
            rules,
            schema,
            names,
            context: environment::context(environment)?,
        })
    }

    fn validate(&self, request: &RenderedOutput) -> Result<Report, PluginError> {
        let host_owners = if self.names.contains(HOST_OWNER) {
            oldest_owners(request)?
        } else {
            HashMap::new()
        };
        let mut report = Report::default();
        let mut routes = Routes::changed(request)?;
        while let Some(route) = routes.next_route()? {
            // A route without an owner, such as a TCP service, is the operator's own.
            let Some(owner) = &route.owner else { continue };
            let fields = route_fields(&route)?;
            if let Some((name, remedy)) = self.missing_field(&fields) {
                let message = format!("a rule reads `{name}`, which the route list lacks; {remedy}");
                report.error(Position::whole(routes::PATH), message);
                break;
            }
            let mut scope = self.context.new_inner_scope();
            scope.add_variable_from_value(ROUTE, self.schema.route.convert(&fields, &self.names));
            if let Some(host_owner) = host_owners.get(&*route.host) {
                scope.add_variable_from_value(HOST_OWNER, self.schema.owner.convert(host_owner, &self.names));
            }
            let rules = self.rules.iter().filter(|rule| rule.applies_to(&owner.namespace));
            let violations: Vec<_> = rules.filter_map(|rule| rule.violation(&scope)).collect();
            if !violations.is_empty() {
                report.error(route.position(), format!("{route} {}", violations.join("; ")));
            }
        }
        Ok(report)
    }
}

impl RouteRules {
    fn missing_field(&self, route: &Value) -> Option<(&'static str, &'static str)> {
        OPTIONAL_FIELDS
            .into_iter()
            .find(|(name, _)| self.names.contains(*name) && route["owner"][*name].is_null())
    }
}

/// Returns the fields of a route's line, and those that rules have in addition.
fn route_fields(route: &Route<'_>) -> Result<Value, PluginError> {
    let mut fields: Value = serde_json::from_str(route.json()).map_err(|error| PluginError::new(error.to_string()))?;
    fields["public"] = route.is_public().into();
    Ok(fields)
}

/// Returns the oldest owner of a route for each host. An object without a time has not been stored yet.
fn oldest_owners(request: &RenderedOutput) -> Result<HashMap<String, Value>, PluginError> {
    fn rank(owner: &Value) -> (bool, [Option<&str>; 3]) {
        (
            owner["created"].is_null(),
            ["created", "namespace", "name"].map(|field| owner[field].as_str()),
        )
    }
    let mut owners = HashMap::new();
    let mut routes = Routes::changed(request)?;
    while let Some(route) = routes.next_route()? {
        let owner = route_fields(&route)?["owner"].take();
        if owner.is_object()
            && owners
                .get(&*route.host)
                .is_none_or(|oldest| rank(&owner) < rank(oldest))
        {
            owners.insert(route.host.into_owned(), owner);
        }
    }
    Ok(owners)
}

haptic_plugin_sdk::export! { rendered_output: RouteRules }
