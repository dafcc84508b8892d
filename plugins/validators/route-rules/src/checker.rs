//! Checks the names and types in an expression, and gives fields and variables their keys in the interpreter.
//!
//! The interpreter finds an unknown name only if it evaluates that branch, and a comparison with a misspelt value or with
//! another type is merely false. A rule with such an error could admit every route.

mod error;
mod functions;
mod operators;
mod optional_macros;
mod relations;
mod spelling;

use cel::{
    IdedExpr,
    common::ast::{ComprehensionExpr, EntryExpr, Expr, ListExpr, LiteralValue, MapExpr, SelectExpr},
};

use self::{
    error::CheckError,
    relations::{compare, merge, mismatch},
    spelling::suggest_fields,
};
use crate::{
    expression::{Compiler, Expected, Usage},
    schema::Input,
    types::{IF_SET_PREFIX, Omission, Type},
};

const VARIABLES: &str = "variables";

pub(crate) struct Checker<'a> {
    compiler: &'a Compiler<'a>,
    inputs: &'a [Input],
    /// The names that macros bind, the innermost last.
    locals: Vec<(String, Type)>,
    usage: Usage,
}

/// The way in which a field is read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Access {
    Plain,
    /// By `has` or `.?`, or after an optional value.
    IfSet,
}

type TypeResult = Result<Type, CheckError>;

impl<'a> Checker<'a> {
    pub(crate) fn new(compiler: &'a Compiler<'a>, inputs: &'a [Input]) -> Self {
        Self {
            compiler,
            inputs,
            locals: Vec::new(),
            usage: Usage::default(),
        }
    }

    pub(crate) fn into_usage(self) -> Usage {
        self.usage
    }

    pub(crate) fn check_as(&mut self, expression: &mut IdedExpr, expected: Expected) -> TypeResult {
        match (expected, self.check(expression)?) {
            (Expected::Any, found) => Ok(found),
            (Expected::Boolean, Type::Boolean | Type::Dynamic) => Ok(Type::Boolean),
            (Expected::Boolean, found) => Err(mismatch("a Boolean", &found, expression)),
            (Expected::Text, found) if found.is_text() || matches!(found, Type::Dynamic) => Ok(Type::Text),
            (Expected::Text, found) => Err(mismatch("a string", &found, expression)),
        }
    }

    fn check(&mut self, expression: &mut IdedExpr) -> TypeResult {
        optional_macros::expand(expression)?;
        match &mut expression.expr {
            Expr::Literal(literal) => {
                if let LiteralValue::String(text) = literal {
                    self.usage.add_words(text.inner());
                }
                literal_type(literal)
            }
            Expr::Unspecified => Ok(Type::Dynamic),
            Expr::Ident(name) => self.identifier(name),
            Expr::Select(select) if !select.test && self.is_global(&select.operand, VARIABLES) => {
                let variable = &self.compiler.variables[self.variable(&select.field)?];
                expression.expr = Expr::Ident(variable.identifier.clone());
                Ok(variable.expression.result.clone())
            }
            Expr::Select(select) => self.select(select),
            Expr::List(list) => self.list(list),
            Expr::Map(map) => self.map(map),
            Expr::Struct(literal) => Err(CheckError::new(&literal.type_name, "a rule cannot create an object")),
            Expr::Comprehension(comprehension) => self.comprehension(comprehension),
            Expr::Call(call) => self.call(call),
        }
    }

    /// Checks a value that is used as a whole. An object has only the fields that the rules name, so it cannot be.
    fn check_plain(&mut self, expression: &mut IdedExpr) -> TypeResult {
        match self.check(expression)? {
            Type::Object(fields) => Err(CheckError::at(
                expression,
                format!("expected one of its fields; {}", suggest_fields(&fields, "")),
            )),
            other => Ok(other),
        }
    }

    /// Returns whether `expression` is the identifier `name`, and no macro binds that.
    fn is_global(&self, expression: &IdedExpr, name: &str) -> bool {
        matches!(&expression.expr, Expr::Ident(found) if found == name)
            && self.locals.iter().all(|(local, _)| local != name)
    }

    fn identifier(&mut self, name: &str) -> TypeResult {
        if let Some((_, local)) = self.locals.iter().rfind(|(local, _)| local == name) {
            return Ok(local.clone());
        }
        if let Some(input) = self.inputs.iter().find(|input| input.name() == name) {
            self.usage.inputs.insert(*input);
            return Ok(self.compiler.schema.type_of(*input).clone());
        }
        if name == VARIABLES {
            return Err(CheckError::new(name, "read a variable as `variables.NAME`"));
        }

        let inputs = Input::describe(self.inputs);
        let message = format!("unknown variable `{name}`; use {inputs}, or put a string in quotes");
        Err(CheckError::new(name, message))
    }

    /// Records the use of a variable, and returns its index.
    fn variable(&mut self, name: &str) -> Result<usize, CheckError> {
        let variables = &self.compiler.variables;
        let Some(index) = variables.iter().position(|variable| variable.name == name) else {
            let message = format!("unknown variable `variables.{name}`; declare it in `variables`, before its use");
            return Err(CheckError::new(name, message));
        };

        let usage = &variables[index].expression.usage;
        if let Some(foreign) = usage.inputs.iter().find(|input| !self.inputs.contains(input)) {
            let inputs = Input::describe(self.inputs);
            let message = format!(
                "`variables.{name}` reads `{}`, but this rule can read only {inputs}",
                foreign.name()
            );
            return Err(CheckError::new(name, message));
        }

        self.usage.inputs.extend(&usage.inputs);
        self.usage.keys.extend(usage.keys.iter().cloned());
        self.usage.words.extend(usage.words.iter().cloned());
        self.usage.variables.insert(index);
        Ok(index)
    }

    fn select(&mut self, select: &mut SelectExpr) -> TypeResult {
        let operand = self.check(&mut select.operand)?;
        let is_optional = matches!(operand, Type::Optional(_));
        let access = if select.test || is_optional {
            Access::IfSet
        } else {
            Access::Plain
        };
        let field = self.field(operand.unwrapped(), &mut select.field, access)?;

        if select.test {
            return Ok(Type::Boolean);
        }
        Ok(if is_optional { field.optional() } else { field })
    }

    /// Returns the type of a field, and replaces `name` with its key.
    fn field(&mut self, operand: &Type, name: &mut String, access: Access) -> TypeResult {
        let fields = match operand {
            Type::Object(fields) => fields,
            Type::Dynamic => return Ok(Type::Dynamic),
            Type::Map { key, value } => {
                self.usage.add_words(name);
                compare(key, &Type::Literals(vec![name.clone()]), &IdedExpr::default())?;
                return Ok((**value).clone());
            }
            other => return Err(CheckError::new(name, format!("{other} has no field `{name}`"))),
        };
        let Some(field) = fields.iter().find(|field| field.name == *name) else {
            let message = format!("unknown field `{name}`; {}", suggest_fields(fields, name));
            return Err(CheckError::new(name, message));
        };

        if access == Access::IfSet || field.if_omitted == Omission::Absent {
            name.insert(0, IF_SET_PREFIX);
        }
        self.usage.keys.insert(name.clone());
        Ok(field.value.clone())
    }

    fn list(&mut self, list: &mut ListExpr) -> TypeResult {
        let mut items = Type::Dynamic;
        for (index, element) in list.elements.iter_mut().enumerate() {
            let mut item = self.check(element)?;
            if list.optional_indices.contains(&index) {
                item = item.unwrapped().clone();
            }
            items = merge(&items, &item, element)?;
        }
        Ok(items.list())
    }

    fn map(&mut self, map: &mut MapExpr) -> TypeResult {
        let mut keys = Type::Dynamic;
        let mut values = Type::Dynamic;
        for entry in &mut map.entries {
            let EntryExpr::MapEntry(entry) = &mut entry.expr else {
                continue;
            };
            keys = merge(&keys, &self.check_plain(&mut entry.key)?, &entry.key)?;

            let value = self.check(&mut entry.value)?;
            let value = if entry.optional { value.unwrapped() } else { &value };
            values = merge(&values, value, &entry.value)?;
        }
        Ok(Type::map(keys, values))
    }

    /// Checks the expansion of a macro such as `all` or `filter`.
    fn comprehension(&mut self, comprehension: &mut ComprehensionExpr) -> TypeResult {
        let item = match self.check(&mut comprehension.iter_range)? {
            Type::List(item) | Type::Map { key: item, .. } => (*item).clone(),
            Type::Dynamic => Type::Dynamic,
            other => return Err(mismatch("a list or a map", &other, &comprehension.iter_range)),
        };
        let initial = self.check(&mut comprehension.accu_init)?;

        let outer = self.locals.len();
        self.locals.push((comprehension.iter_var.clone(), item));
        self.locals.push((comprehension.accu_var.clone(), initial.clone()));
        let step = self.check(&mut comprehension.loop_step)?;

        let accumulated = merge(&initial, &step, &comprehension.iter_range)?;
        self.locals.push((comprehension.accu_var.clone(), accumulated));
        let result = self.check(&mut comprehension.result);
        self.locals.truncate(outer);
        result
    }
}

fn literal_type(literal: &LiteralValue) -> TypeResult {
    match literal {
        LiteralValue::Boolean(_) => Ok(Type::Boolean),
        LiteralValue::Int(_) | LiteralValue::UInt(_) => Ok(Type::Integer),
        LiteralValue::Double(_) => Ok(Type::Double),
        LiteralValue::String(text) => Ok(Type::Literals(vec![text.inner().to_owned()])),
        LiteralValue::Bytes(_) => Ok(Type::Opaque("bytes".to_owned())),
        LiteralValue::Null => Err(CheckError::new(
            "null",
            "no field is null; use `has`, or compare with its empty value, such as ''",
        )),
    }
}
