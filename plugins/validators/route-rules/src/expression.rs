//! Compiles the expressions of rules and variables.

use std::collections::BTreeSet;

use cel::{Env, IdedExpr, ParseErrors, parser::PrattParser};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::{
    checker::Checker,
    schema::{Input, Schema},
    types::Type,
};

/// Starts the identifier that replaces `variables.NAME`. No identifier in the source can start with it.
pub(crate) const VARIABLE_PREFIX: char = '$';

pub(crate) struct Compiler<'a> {
    pub(crate) schema: &'a Schema,
    pub(crate) environment: &'a Env,
    pub(crate) variables: Vec<Variable>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct VariableConfig {
    /// Later expressions read it as `variables.NAME`.
    pub(crate) name: String,
    /// An expression in CEL.
    expression: String,
}

pub(crate) struct Variable {
    pub(crate) name: String,
    /// The name in the interpreter.
    pub(crate) identifier: String,
    pub(crate) expression: Expression,
}

pub(crate) struct Expression {
    pub(crate) tree: IdedExpr,
    pub(crate) result: Type,
    pub(crate) usage: Usage,
}

/// What an expression reads.
#[derive(Default)]
pub(crate) struct Usage {
    /// The inputs, also through variables.
    pub(crate) inputs: BTreeSet<Input>,
    /// The keys of objects' fields, also through variables.
    pub(crate) keys: BTreeSet<String>,
    /// The words in its strings and in the keys that it selects from maps, also through variables.
    pub(crate) words: BTreeSet<String>,
    /// The indices of the variables that it names itself.
    pub(crate) variables: BTreeSet<usize>,
}

/// The type that an expression must have.
#[derive(Clone, Copy)]
pub(crate) enum Expected {
    Boolean,
    Text,
    Any,
}

impl Usage {
    pub(crate) fn add_words(&mut self, text: &str) {
        let words = text.split(|character: char| !character.is_alphanumeric() && !"-_.".contains(character));
        self.words.extend(words.map(str::to_owned));
    }
}

impl Compiler<'_> {
    /// Parses and checks an expression that can read `inputs` and the variables so far.
    pub(crate) fn compile(&self, source: &str, inputs: &[Input], expected: Expected) -> Result<Expression, String> {
        // The crate's default parser first builds its tables, and each request has a new instance of the plugin.
        let parser = PrattParser::new().enable_optional_syntax(true);
        let mut tree = parser.parse(source).map_err(|errors| describe_first(&errors))?;

        let mut checker = Checker::new(self, inputs);
        let result = checker
            .check_as(&mut tree, expected)
            .map_err(|error| error.located_in(source))?;
        Ok(Expression {
            tree,
            result,
            usage: checker.into_usage(),
        })
    }

    pub(crate) fn add_variable(&mut self, config: &VariableConfig) -> Result<(), String> {
        let name = &config.name;
        if !is_identifier(name) {
            return Err("a variable's name must consist of letters, digits and `_`, and not start with a digit".into());
        }
        if self.variables.iter().any(|earlier| earlier.name == *name) {
            return Err("an earlier variable has the same name; rename one of them".into());
        }

        // The rules that read it decide which inputs it may have.
        let expression = self.compile(&config.expression, &Input::ALL, Expected::Any)?;
        self.variables.push(Variable {
            name: name.clone(),
            identifier: format!("{VARIABLE_PREFIX}{name}"),
            expression,
        });
        Ok(())
    }
}

fn describe_first(errors: &ParseErrors) -> String {
    match errors.errors.first() {
        Some(error) => format!("line {}, column {}: {}", error.pos.0, error.pos.1, error.msg),
        None => "the expression is not CEL".to_owned(),
    }
}

fn is_identifier(name: &str) -> bool {
    name.starts_with(|first: char| !first.is_ascii_digit())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}
