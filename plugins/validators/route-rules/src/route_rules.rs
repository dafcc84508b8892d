//! The rules for routes.

use std::collections::BTreeSet;

use haptic_plugin_sdk::{PluginError, Position, RenderedOutput, Report, Route, Routes, routes};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;

use crate::{
    expression::Compiler,
    host_owners::HostOwners,
    namespaces::NamespaceSelector,
    projection::{Projection, project},
    rule::{Rule, RuleSource},
    schema::{Input, Schema},
    scope::{Interpreter, Scope},
    types::{IF_SET_PREFIX, Type},
};

const CHALLENGE_DIRECTORY: &str = "/.well-known/acme-challenge/";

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

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct RouteRuleConfig {
    /// The name that modes and exceptions refer to.
    pub(crate) name: String,
    /// An expression in CEL that is true for a route that complies.
    expression: String,
    /// The text that follows the route in a finding.
    message: Option<String>,
    /// An expression in CEL that computes that text.
    message_expression: Option<String>,
    /// The only namespaces that the rule applies to.
    namespaces: Option<Vec<String>>,
    /// The namespaces that it does not apply to.
    #[serde(default)]
    excluded_namespaces: Vec<String>,
}

pub(crate) struct RouteRule {
    rule: Rule,
    namespaces: NamespaceSelector,
    /// The entries of [`OPTIONAL_FIELDS`] that its expression reads.
    optional_fields: Vec<(&'static str, &'static str)>,
}

pub(crate) struct RouteRuleSet {
    rules: Vec<RouteRule>,
    route: Type,
    /// `None` unless a rule reads `hostOwner`.
    host_owner: Option<Type>,
}

// === impl RouteRule ===

impl RouteRule {
    pub(crate) fn compile(config: RouteRuleConfig, compiler: &Compiler<'_>) -> Result<Self, String> {
        let source = RuleSource {
            name: config.name,
            expression: config.expression,
            message: config.message,
            message_expression: config.message_expression,
        };
        let rule = Rule::compile(source, &[Input::Route, Input::HostOwner], compiler)?;

        let keys = &rule.expression.usage.keys;
        let optional_fields = OPTIONAL_FIELDS
            .into_iter()
            .filter(|(name, _)| keys.iter().any(|key| key.trim_start_matches(IF_SET_PREFIX) == *name))
            .collect();
        Ok(Self {
            rule,
            namespaces: NamespaceSelector::new(config.namespaces, config.excluded_namespaces)?,
            optional_fields,
        })
    }

    /// Returns a message if the rule reads a field that the list lacks. It would otherwise see an empty map.
    fn missing_data(&self, route: &Value) -> Option<String> {
        let mut fields = self.optional_fields.iter();
        let (name, remedy) = fields.find(|(name, _)| route["owner"][*name].is_null())?;
        Some(format!("the route list lacks `{name}`; {remedy}"))
    }
}

// === impl RouteRuleSet ===

impl RouteRuleSet {
    pub(crate) fn new(rules: Vec<RouteRule>, schema: &Schema) -> Self {
        let mut keys = BTreeSet::new();
        let mut host_owner_is_read = false;
        for expression in rules.iter().flat_map(|rule| rule.rule.expressions()) {
            keys.extend(expression.usage.keys.iter().cloned());
            host_owner_is_read |= expression.usage.inputs.contains(&Input::HostOwner);
        }

        Self {
            rules,
            route: project(schema.type_of(Input::Route), &keys),
            host_owner: host_owner_is_read.then(|| project(schema.type_of(Input::HostOwner), &keys)),
        }
    }

    pub(crate) fn validate(
        &self,
        request: &RenderedOutput,
        interpreter: &Interpreter,
        report: &mut Report,
    ) -> Result<(), PluginError> {
        // An imported haproxy.cfg has no route list.
        if self.rules.is_empty() {
            return Ok(());
        }
        let host_owners = match self.host_owner {
            Some(_) => HostOwners::read(request)?,
            None => HostOwners::default(),
        };

        let mut lacking_data = BTreeSet::new();
        let mut routes = Routes::changed(request)?;
        while let Some(route) = routes.next_route()? {
            // A route without an owner, such as a TCP service, is the operator's own.
            let Some(owner) = &route.owner else { continue };
            let mut rules = self
                .rules
                .iter()
                .filter(|rule| rule.namespaces.selects(&owner.namespace))
                .peekable();
            if rules.peek().is_none() {
                continue;
            }

            let fields = route_fields(&route)?;
            let host_owner = self.host_owner.as_ref().and_then(|_| host_owners.find(&route, owner));
            let mut scope = Scope::new(interpreter);
            scope.set_input(Input::Route, Projection(&self.route).convert(&fields));
            if let Some(projected) = &self.host_owner {
                let host_owner = host_owner.as_deref().unwrap_or(&fields["owner"]);
                scope.set_input(Input::HostOwner, Projection(projected).convert(host_owner));
            }

            for rule in rules {
                let name = &rule.rule.name;
                if let Some(message) = rule.missing_data(&fields) {
                    if lacking_data.insert(name) {
                        report.violation(Position::whole(routes::PATH), name, message);
                    }
                } else if let Some(message) = rule.rule.violation(&route, &mut scope) {
                    report.violation(route.position(), name, message);
                }
            }
        }
        Ok(())
    }
}

/// Returns the fields of a route's line, and those that rules have in addition.
fn route_fields(route: &Route<'_>) -> Result<Value, PluginError> {
    let mut fields: Value = serde_json::from_str(route.json()).map_err(|error| PluginError::new(error.to_string()))?;
    if is_challenge(route) {
        fields["challenge"] = true.into();
    } else if route.is_public() {
        fields["public"] = true.into();
    }
    Ok(fields)
}

/// Returns whether a route can serve only one ACME challenge. A tenant can forge the solver's names and labels, so the
/// test is that its backend gets exactly one path.
fn is_challenge(route: &Route<'_>) -> bool {
    let token = route.matches.path.strip_prefix(CHALLENGE_DIRECTORY).unwrap_or_default();
    let is_token = !token.is_empty()
        && token
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
    is_token && route.matches.kind == routes::MatchType::Exact && !route.rewrites_path()
}
