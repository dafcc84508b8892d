//! Evaluates expressions for one route or element.

use cel::{
    Context, ExecutionError, Value,
    common::value::{CowVal, Val},
};

use crate::{
    expression::{Expression, Variable},
    schema::Input,
};

/// The inputs of one route or element, and the variables that have been evaluated for it.
pub(crate) struct Scope<'a> {
    context: Context<'a, 'a>,
    variables: &'a [Variable],
    /// The variables that have been evaluated, by index. The values are in `context`.
    evaluated: Vec<(usize, Result<(), ExecutionError>)>,
}

/// What all scopes share.
pub(crate) struct Interpreter {
    pub(crate) context: Context<'static, 'static>,
    pub(crate) variables: Vec<Variable>,
}

impl<'a> Scope<'a> {
    pub(crate) fn new(interpreter: &'a Interpreter) -> Self {
        let root: &'a Context<'a, 'a> = &interpreter.context;
        Self {
            context: root.new_inner_scope(),
            variables: &interpreter.variables,
            evaluated: Vec::new(),
        }
    }

    pub(crate) fn set_input(&mut self, input: Input, value: Box<dyn Val + 'a>) {
        self.context.add_variable_as_val(input.name(), value);
    }

    /// Evaluates an expression, and passes its value to `read`.
    ///
    /// The interpreter has no lazy values that outlast one expression. So a variable starts out undeclared, and is
    /// evaluated when that leaves the expression without a result. A result despite an error does not depend on it.
    pub(crate) fn evaluate<T>(
        &mut self,
        expression: &Expression,
        read: fn(CowVal<'_, 'a>) -> T,
    ) -> Result<T, ExecutionError> {
        loop {
            let error = match Value::resolve_val(&expression.tree, &self.context) {
                Ok(value) => return Ok(read(value)),
                Err(error) => error,
            };

            // Of two errors, `||` and `&&` return only one, so any variable may still decide the result.
            let missing = self.undeclared_variable(&error);
            let mut candidates = missing.iter().chain(&expression.usage.variables).copied();
            match candidates.find(|index| self.result_of(*index).is_none()) {
                Some(index) => self.evaluate_variable(index),
                None => {
                    return Err(missing
                        .and_then(|index| self.result_of(index)?.clone().err())
                        .unwrap_or(error));
                }
            }
        }
    }

    #[allow(
        clippy::redundant_closure_for_method_calls,
        reason = "the method is not generic over the borrow"
    )]
    fn evaluate_variable(&mut self, index: usize) {
        let variable = &self.variables[index];
        let value = self.evaluate(&variable.expression, |value| value.into_owned());
        let result = value.map(|value| self.context.add_variable_as_val(&variable.identifier, value));
        self.evaluated.push((index, result));
    }

    fn undeclared_variable(&self, error: &ExecutionError) -> Option<usize> {
        let ExecutionError::UndeclaredReference(name) = error else {
            return None;
        };
        self.variables.iter().position(|variable| variable.identifier == **name)
    }

    fn result_of(&self, index: usize) -> Option<&Result<(), ExecutionError>> {
        let (_, result) = self.evaluated.iter().find(|(evaluated, _)| *evaluated == index)?;
        Some(result)
    }
}
