//! Checks routes and haproxy.cfg against rules in CEL, the language of Kubernetes' admission policies.
#![forbid(unsafe_code)]

mod checker;
mod config_rules;
mod elements;
mod environment;
mod expression;
mod host_owners;
mod namespaces;
mod projection;
mod route_rules;
mod rule;
mod schema;
mod scope;
#[cfg(test)]
mod tests;
mod types;
mod unknown;

use std::collections::BTreeSet;

use haptic_plugin_sdk::{PluginError, RenderedOutput, RenderedOutputValidator, Report};
use schemars::JsonSchema;
use serde::Deserialize;

use self::{
    config_rules::{ConfigRule, ConfigRuleConfig, ConfigRuleSet},
    expression::{Compiler, VariableConfig},
    route_rules::{RouteRule, RouteRuleConfig, RouteRuleSet},
    schema::Schema,
    scope::Interpreter,
};

/// The plugin's configuration.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub struct Config {
    /// Named values that the rules share.
    variables: Vec<VariableConfig>,
    /// The rules for routes.
    rules: Vec<RouteRuleConfig>,
    /// The rules for haproxy.cfg.
    config_rules: Vec<ConfigRuleConfig>,
}

/// The validator.
pub struct RouteRules {
    interpreter: Interpreter,
    route_rules: RouteRuleSet,
    config_rules: ConfigRuleSet,
}

impl RenderedOutputValidator for RouteRules {
    type Config = Config;

    fn new(config: Config) -> Result<Self, String> {
        check_unique_names(&config)?;

        let schema = Schema::new();
        let environment = environment::create()?;
        let mut compiler = Compiler {
            schema: &schema,
            environment: &environment,
            variables: Vec::new(),
        };
        for (index, variable) in config.variables.iter().enumerate() {
            let place = place("variables", index, &variable.name);
            compiler
                .add_variable(variable)
                .map_err(|error| format!("{place}: {error}"))?;
        }

        let mut route_rules = Vec::new();
        for (index, rule) in config.rules.into_iter().enumerate() {
            let place = place("rules", index, &rule.name);
            route_rules.push(RouteRule::compile(rule, &compiler).map_err(|error| format!("{place}: {error}"))?);
        }

        let mut config_rules = Vec::new();
        for (index, rule) in config.config_rules.into_iter().enumerate() {
            let place = place("configRules", index, &rule.name);
            config_rules.push(ConfigRule::compile(rule, &compiler).map_err(|error| format!("{place}: {error}"))?);
        }

        Ok(Self {
            interpreter: Interpreter {
                variables: compiler.variables,
                context: environment::context(environment)?,
            },
            route_rules: RouteRuleSet::new(route_rules, &schema),
            config_rules: ConfigRuleSet::new(config_rules, &schema),
        })
    }

    fn validate(&self, request: &RenderedOutput) -> Result<Report, PluginError> {
        let mut report = Report::default();
        self.route_rules.validate(request, &self.interpreter, &mut report)?;
        self.config_rules.validate(request, &self.interpreter, &mut report)?;
        Ok(report)
    }
}

/// The host keeps modes and exceptions by a rule's name, whichever list has the rule.
fn check_unique_names(config: &Config) -> Result<(), String> {
    let route_rules = config.rules.iter().enumerate();
    let config_rules = config.config_rules.iter().enumerate();
    let all = route_rules
        .map(|(index, rule)| ("rules", index, &rule.name))
        .chain(config_rules.map(|(index, rule)| ("configRules", index, &rule.name)));

    let mut names = BTreeSet::new();
    for (list, index, name) in all {
        if !names.insert(name) {
            let place = place(list, index, name);
            return Err(format!(
                "{place}: an earlier rule has the same name; rename one of them"
            ));
        }
    }
    Ok(())
}

fn place(list: &str, index: usize, name: &str) -> String {
    format!("{list}[{index}] `{}`", name.replace(char::is_control, "\u{fffd}"))
}

haptic_plugin_sdk::export! { rendered_output: RouteRules }
haptic_plugin_sdk::schemas! { config: Config }
