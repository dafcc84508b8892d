//! One rule: its configuration, its expression and its verdict.

use std::collections::BTreeSet;

use cel::{Context, Env, IdedExpr, Value, parser::PrattParser};
use serde::Deserialize;

use crate::{checker::Checker, schema::Schema};

/// The most characters of an error of the interpreter, which may quote a tenant's value.
const MAX_ERROR_CHARACTERS: usize = 200;

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct RuleConfig {
    pub(crate) name: String,
    /// True for a route that complies.
    expression: String,
    /// The text that follows the route's host and path in a finding.
    message: String,
    /// The only namespaces that the rule applies to. A name may end with `*`.
    namespaces: Option<Vec<String>>,
    #[serde(default)]
    excluded_namespaces: Vec<String>,
}

pub(crate) struct Rule {
    pub(crate) name: String,
    expression: IdedExpr,
    message: String,
    namespaces: Option<Vec<String>>,
    excluded_namespaces: Vec<String>,
}

impl Rule {
    /// Parses and checks a rule, and adds the variables and fields that it reads to `names`.
    pub(crate) fn compile(
        config: RuleConfig,
        schema: &Schema,
        environment: &Env,
        names: &mut BTreeSet<String>,
    ) -> Result<Self, String> {
        let RuleConfig {
            name,
            expression: source,
            message,
            namespaces,
            excluded_namespaces,
        } = config;
        if name.trim().is_empty() || message.trim().is_empty() {
            return Err("a rule needs a name and a message".to_owned());
        }
        if namespaces.as_ref().is_some_and(Vec::is_empty) {
            return Err("`namespaces` is empty, so the rule would never apply; omit it for all namespaces".to_owned());
        }
        // The crate's default parser first builds its tables, and each request has a new instance of the plugin.
        let expression = PrattParser::new()
            .enable_optional_syntax(true)
            .parse(&source)
            .map_err(|errors| {
                let describe =
                    |error: &cel::ParseError| format!("line {}, column {}: {}", error.pos.0, error.pos.1, error.msg);
                errors
                    .errors
                    .first()
                    .map_or_else(|| "the expression is not CEL".to_owned(), describe)
            })?;
        Checker::new(schema, environment, names)
            .check_rule(&expression)
            .map_err(|error| error.located_in(&source))?;
        Ok(Self {
            name,
            expression,
            message,
            namespaces,
            excluded_namespaces,
        })
    }

    pub(crate) fn applies_to(&self, namespace: &str) -> bool {
        let matches = |name: &String| {
            name.strip_suffix('*')
                .map_or(name == namespace, |start| namespace.starts_with(start))
        };
        self.namespaces.as_ref().is_none_or(|names| names.iter().any(matches))
            && !self.excluded_namespaces.iter().any(matches)
    }

    /// Returns the message if the route in `scope` does not comply. A rule without a result does not admit it.
    pub(crate) fn violation(&self, scope: &Context<'_, '_>) -> Option<String> {
        let Self { name, message, .. } = self;
        match scope.resolve(&self.expression) {
            Ok(Value::Bool(true)) => None,
            Ok(Value::Bool(false)) => Some(format!("{message} (rule {name})")),
            Ok(_) => Some(format!("{message} (rule {name}, whose result is not a Boolean)")),
            Err(error) => {
                let error: String = error.to_string().chars().take(MAX_ERROR_CHARACTERS).collect();
                Some(format!("{message} (rule {name}, which has no result: {error})"))
            }
        }
    }
}
