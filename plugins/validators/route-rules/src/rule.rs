//! One rule: its expression, its message and its verdict.

use std::fmt::Display;

use cel::{
    ExecutionError,
    common::types::{CelBool, CelString},
};

use crate::{
    expression::{Compiler, Expected, Expression},
    schema::Input,
    scope::Scope,
    types::IF_SET_PREFIX,
};

/// The most characters of a computed message or of an error of the interpreter. Both may quote a tenant's value.
const MAX_TEXT_CHARACTERS: usize = 200;
/// The host finds a rule's name after this text, at the end of a message.
const NAME_MARKER: &str = "(rule ";

/// The fields that the rules for routes and for haproxy.cfg share.
pub(crate) struct RuleSource {
    pub(crate) name: String,
    /// True for a route or element that complies.
    pub(crate) expression: String,
    /// The text that follows its name in a finding.
    pub(crate) message: Option<String>,
    pub(crate) message_expression: Option<String>,
}

pub(crate) struct Rule {
    pub(crate) name: String,
    pub(crate) expression: Expression,
    message: String,
    message_expression: Option<Expression>,
}

impl Rule {
    pub(crate) fn compile(source: RuleSource, inputs: &[Input], compiler: &Compiler<'_>) -> Result<Self, String> {
        let name = source.name;
        if name.trim().is_empty() || name.contains(char::is_control) || name.contains(NAME_MARKER) {
            return Err(format!(
                "a rule needs a name without control characters and without `{NAME_MARKER}`"
            ));
        }

        let message = match source.message {
            Some(message) if !message.trim().is_empty() => message,
            _ if source.message_expression.is_some() => {
                let words: Vec<_> = source.expression.split_whitespace().collect();
                format!("fails the expression `{}`", printable(&words.join(" ")))
            }
            _ => return Err("a rule needs a `message` or a `messageExpression`".to_owned()),
        };

        let expression = compiler.compile(&source.expression, inputs, Expected::Boolean)?;
        let message_expression = source
            .message_expression
            .map(|source| compiler.compile(&source, inputs, Expected::Text))
            .transpose()
            .map_err(|error| format!("messageExpression: {error}"))?;
        Ok(Self {
            name,
            expression,
            message,
            message_expression,
        })
    }

    pub(crate) fn expressions(&self) -> impl Iterator<Item = &Expression> {
        std::iter::once(&self.expression).chain(&self.message_expression)
    }

    /// Returns `None` if the result is not a Boolean.
    pub(crate) fn evaluate(&self, scope: &mut Scope<'_>) -> Result<Option<bool>, ExecutionError> {
        scope.evaluate(&self.expression, |value| {
            value.downcast_ref::<CelBool>().map(|boolean| *boolean.inner())
        })
    }

    /// Returns the message for a `subject` whose result depends on an unknown value.
    pub(crate) fn undecided(&self, subject: &dyn Display, reason: &str) -> String {
        format!("{subject} {}; that cannot be checked, because {reason}", self.message)
    }

    /// Returns the message if `subject` does not comply in `scope`. A rule without a result does not admit it.
    pub(crate) fn violation(&self, subject: &dyn Display, scope: &mut Scope<'_>) -> Option<String> {
        let remark = match self.evaluate(scope) {
            Ok(Some(true)) => return None,
            Ok(Some(false)) => String::new(),
            Ok(None) => "; the rule's result is not a Boolean".to_owned(),
            Err(error) => describe_failure(&error),
        };

        let computed = self.computed_message(scope);
        let message = computed.as_ref().unwrap_or(&self.message);
        Some(format!("{subject} {message}{remark}"))
    }

    /// Returns `None` if the result is an error, is empty or has several lines, as in Kubernetes.
    fn computed_message(&self, scope: &mut Scope<'_>) -> Option<String> {
        let result = scope.evaluate(self.message_expression.as_ref()?, |value| {
            let text = value.downcast_ref::<CelString>()?.inner().trim();
            if text.is_empty() || text.contains('\n') {
                return None;
            }
            Some(printable(text))
        });
        result.ok()?
    }
}

fn describe_failure(error: &ExecutionError) -> String {
    if let ExecutionError::NoSuchKey(key) = error
        && let Some(field) = key.strip_prefix(IF_SET_PREFIX)
    {
        return format!("; `{}` is not set", printable(field));
    }
    format!("; the rule has no result: {}", printable(&error.to_string()))
}

/// Shortens a text, and replaces its control characters.
fn printable(text: &str) -> String {
    let mut characters = text.chars();
    let start: String = characters.by_ref().take(MAX_TEXT_CHARACTERS).collect();
    let ellipsis = if characters.next().is_some() { "…" } else { "" };
    start.replace(char::is_control, "\u{fffd}") + ellipsis
}
