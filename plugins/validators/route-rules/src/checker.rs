//! Checks the names and types in an expression.
//!
//! The interpreter finds an unknown name only if it evaluates that branch, and a comparison with a misspelt value or with
//! another type is merely false. A rule with such an error could admit every route.

use std::collections::BTreeSet;

use cel::{
    Env, IdedExpr,
    common::ast::{CallExpr, ComprehensionExpr, EntryExpr, Expr, LiteralValue, operators},
};

use crate::{
    environment::MATCHES,
    schema::{HOST_OWNER, ROUTE, Schema, Type},
};

const TEXT_TESTS: [&str; 4] = ["startsWith", "endsWith", "contains", MATCHES];
/// The functions of optional values, which the interpreter implements itself.
const OPTIONAL_FUNCTIONS: [&str; 4] = ["or", "orValue", "hasValue", "value"];
/// The first parts of qualified function names, such as `sets.contains`.
const FUNCTION_NAMESPACES: [&str; 4] = ["sets", "optional", "strings", "ip"];

pub(crate) struct Checker<'a> {
    environment: &'a Env,
    /// The variables in scope, the innermost last.
    variables: Vec<(String, Type)>,
    names: &'a mut BTreeSet<String>,
}

pub(crate) struct CheckError {
    /// The word of the expression at which it is reported.
    word: String,
    message: String,
}

type TypeResult = Result<Type, CheckError>;

// === impl Checker ===

impl<'a> Checker<'a> {
    pub(crate) fn new(schema: &Schema, environment: &'a Env, names: &'a mut BTreeSet<String>) -> Self {
        let variables = vec![
            (ROUTE.to_owned(), schema.route.clone()),
            (HOST_OWNER.to_owned(), schema.owner.clone()),
        ];
        Self {
            environment,
            variables,
            names,
        }
    }

    pub(crate) fn check_rule(mut self, expression: &IdedExpr) -> Result<(), CheckError> {
        self.check_boolean(expression).map(drop)
    }

    fn check_boolean(&mut self, expression: &IdedExpr) -> TypeResult {
        match self.check(expression)? {
            Type::Boolean | Type::Dynamic => Ok(Type::Boolean),
            other => Err(CheckError::at(
                expression,
                format!("expected a Boolean, but found {other}"),
            )),
        }
    }

    fn check(&mut self, expression: &IdedExpr) -> TypeResult {
        match &expression.expr {
            Expr::Literal(LiteralValue::Boolean(_)) => Ok(Type::Boolean),
            Expr::Literal(LiteralValue::Int(_) | LiteralValue::UInt(_)) => Ok(Type::Integer),
            Expr::Literal(LiteralValue::Double(_)) => Ok(Type::Double),
            Expr::Literal(LiteralValue::String(text)) => Ok(Type::Literals(vec![text.inner().to_owned()])),
            Expr::Literal(LiteralValue::Null) => Err(CheckError::new(
                "null",
                "no field is null; compare with its empty value, such as ''",
            )),
            Expr::Literal(LiteralValue::Bytes(_)) | Expr::Unspecified => Ok(Type::Dynamic),
            Expr::Ident(name) => self.variable(name),
            Expr::Select(select) => match self.check(&select.operand)? {
                Type::Object(_) if select.test => Err(CheckError::new(
                    &select.field,
                    "`has` is always true here; compare the field with its empty value",
                )),
                operand => self
                    .field(&operand, &select.field)
                    .map(|field| if select.test { Type::Boolean } else { field }),
            },
            Expr::List(list) => {
                let mut items = Type::Dynamic;
                for element in &list.elements {
                    items = merge(items, self.check(element)?);
                }
                Ok(items.list())
            }
            Expr::Map(map) => {
                for entry in &map.entries {
                    if let EntryExpr::MapEntry(entry) = &entry.expr {
                        self.check_plain(&entry.key)?;
                        self.check_plain(&entry.value)?;
                    }
                }
                Ok(Type::Dynamic)
            }
            Expr::Struct(literal) => Err(CheckError::new(&literal.type_name, "a rule cannot create an object")),
            Expr::Comprehension(comprehension) => self.comprehension(comprehension),
            Expr::Call(call) => self.call(call),
        }
    }

    /// Checks a value whose type is not tracked further, so it must not be an object.
    fn check_plain(&mut self, expression: &IdedExpr) -> TypeResult {
        match self.check(expression)? {
            Type::Object(fields) => Err(CheckError::at(
                expression,
                format!("expected one of its fields: {}", list_field_names(&fields)),
            )),
            other => Ok(other),
        }
    }

    fn variable(&mut self, name: &str) -> TypeResult {
        let Some((_, found)) = self.variables.iter().rfind(|(known, _)| known == name) else {
            let message =
                format!("unknown variable `{name}`; use `{ROUTE}` or `{HOST_OWNER}`, or put a string in quotes");
            return Err(CheckError::new(name, message));
        };
        self.names.insert(name.to_owned());
        Ok(found.clone())
    }

    fn field(&mut self, operand: &Type, name: &str) -> TypeResult {
        match operand {
            Type::Dynamic => Ok(Type::Dynamic),
            Type::TextMap => Ok(Type::Text),
            Type::Object(fields) => {
                let Some((_, field)) = fields.iter().find(|(known, _)| *known == name) else {
                    return Err(CheckError::new(
                        name,
                        format!("unknown field `{name}`; use one of {}", list_field_names(fields)),
                    ));
                };
                self.names.insert(name.to_owned());
                Ok(field.clone())
            }
            other => Err(CheckError::new(name, format!("{other} has no field `{name}`"))),
        }
    }

    /// Checks the expansion of a macro such as `all` or `filter`.
    fn comprehension(&mut self, comprehension: &ComprehensionExpr) -> TypeResult {
        let item = match self.check(&comprehension.iter_range)? {
            Type::List(item) => (*item).clone(),
            Type::TextMap => Type::Text,
            Type::Dynamic => Type::Dynamic,
            other => {
                return Err(CheckError::at(
                    &comprehension.iter_range,
                    format!("expected a list or a map, but found {other}"),
                ));
            }
        };
        let initial = self.check(&comprehension.accu_init)?;
        let outer = self.variables.len();
        self.variables.push((comprehension.iter_var.clone(), item));
        self.variables.push((comprehension.accu_var.clone(), initial.clone()));
        let accumulated = merge(initial, self.check(&comprehension.loop_step)?);
        self.variables.push((comprehension.accu_var.clone(), accumulated));
        let result = self.check(&comprehension.result);
        self.variables.truncate(outer);
        result
    }

    fn call(&mut self, call: &CallExpr) -> TypeResult {
        use operators::{
            ADD, CONDITIONAL, DIVIDE, EQUALS, GREATER, GREATER_EQUALS, IN, INDEX, LESS, LESS_EQUALS, LOGICAL_AND,
            LOGICAL_NOT, LOGICAL_OR, MODULO, MULTIPLY, NEGATE, NOT_EQUALS, OPT_INDEX, OPT_SELECT, SUBSTRACT,
        };
        match (call.func_name.as_str(), &call.args[..]) {
            (LOGICAL_AND | LOGICAL_OR | LOGICAL_NOT, operands) => operands
                .iter()
                .try_fold(Type::Boolean, |_, operand| self.check_boolean(operand)),
            (CONDITIONAL, [condition, first, second]) => {
                self.check_boolean(condition)?;
                Ok(merge(self.check(first)?, self.check(second)?))
            }
            (EQUALS | NOT_EQUALS | LESS | LESS_EQUALS | GREATER | GREATER_EQUALS, [left, right]) => {
                compare(&self.check_plain(left)?, &self.check_plain(right)?, right)
            }
            (IN, [item, collection]) => {
                let item_type = self.check_plain(item)?;
                match self.check_plain(collection)? {
                    Type::List(items) => compare(&item_type, &items, collection),
                    Type::TextMap => compare(&item_type, &Type::Text, item),
                    Type::Dynamic => Ok(Type::Boolean),
                    other => Err(CheckError::at(
                        collection,
                        format!("expected a list or a map, but found {other}"),
                    )),
                }
            }
            (INDEX | OPT_INDEX | OPT_SELECT, [collection, key]) => {
                self.check_plain(key)?;
                match self.check_plain(collection)? {
                    Type::List(item) => Ok((*item).clone()),
                    Type::TextMap if call.func_name == INDEX => Ok(Type::Text),
                    _ => Ok(Type::Dynamic),
                }
            }
            (ADD, [left, right]) => match merge(self.check_plain(left)?, self.check_plain(right)?) {
                Type::Choice(_) | Type::Literals(_) => Ok(Type::Text),
                sum => Ok(sum),
            },
            (SUBSTRACT | MULTIPLY | DIVIDE | MODULO | NEGATE, operands) => operands
                .iter()
                .try_fold(Type::Dynamic, |_, operand| self.check_plain(operand)),
            _ => self.function(call),
        }
    }

    fn function(&mut self, call: &CallExpr) -> TypeResult {
        let mut name = call.func_name.clone();
        let mut arguments = Vec::new();
        if let Some(target) = call.target.as_deref() {
            match &target.expr {
                Expr::Ident(first) if self.is_function_namespace(first) => name = format!("{first}.{name}"),
                _ => arguments.push(self.check_plain(target)?),
            }
        }
        let is_special = name == MATCHES || OPTIONAL_FUNCTIONS.contains(&name.as_str());
        if !is_special && self.environment.function(&name).is_none() {
            return Err(CheckError::new(&call.func_name, format!("unknown function `{name}`")));
        }
        for argument in &call.args {
            arguments.push(self.check_plain(argument)?);
        }
        match (name.as_str(), &arguments[..]) {
            (MATCHES, [text, Type::Literals(patterns)]) if is_text(text) => {
                patterns.iter().try_fold(Type::Boolean, |result, pattern| {
                    let error =
                        |error| CheckError::new(MATCHES, format!("`{pattern}` is not a regular expression: {error}"));
                    regex_lite::Regex::new(pattern).map(|_| result).map_err(error)
                })
            }
            (name, [text, part]) if TEXT_TESTS.contains(&name) && is_text(text) && is_text(part) => Ok(Type::Boolean),
            (name, _) if TEXT_TESTS.contains(&name) => Err(CheckError::new(
                name,
                format!("`{name}` needs two strings; to search a list or a map, use `in`"),
            )),
            ("size", _) => Ok(Type::Integer),
            ("split", _) => Ok(Type::Text.list()),
            _ => Ok(Type::Dynamic),
        }
    }

    fn is_function_namespace(&self, name: &str) -> bool {
        FUNCTION_NAMESPACES.contains(&name) && self.variables.iter().all(|(variable, _)| variable != name)
    }
}

fn is_text(candidate: &Type) -> bool {
    matches!(
        candidate,
        Type::Text | Type::Choice(_) | Type::Literals(_) | Type::Dynamic
    )
}

/// Returns the type of a value that is one of two.
fn merge(first: Type, second: Type) -> Type {
    match (first, second) {
        (Type::Dynamic, known) | (known, Type::Dynamic) => known,
        (Type::Literals(first), Type::Literals(second)) => Type::Literals([first, second].concat()),
        (Type::List(first), Type::List(second)) => merge((*first).clone(), (*second).clone()).list(),
        (first, second) if is_text(&first) && is_text(&second) => Type::Text,
        (first, _) => first,
    }
}

/// Rejects a comparison that cannot be true. `place` locates the error.
fn compare(left: &Type, right: &Type, place: &IdedExpr) -> TypeResult {
    match (left, right) {
        (Type::Choice(choices), Type::Literals(texts)) | (Type::Literals(texts), Type::Choice(choices)) => {
            match texts.iter().find(|text| !choices.contains(&text.as_str())) {
                Some(text) => Err(CheckError::new(
                    text,
                    format!("the value is never '{text}'; use one of '{}'", choices.join("', '")),
                )),
                None => Ok(Type::Boolean),
            }
        }
        (Type::List(left), Type::List(right)) => compare(left, right, place),
        (Type::Dynamic, _)
        | (_, Type::Dynamic)
        | (Type::Boolean, Type::Boolean)
        | (Type::TextMap, Type::TextMap)
        | (Type::Integer | Type::Double, Type::Integer | Type::Double) => Ok(Type::Boolean),
        _ if is_text(left) && is_text(right) => Ok(Type::Boolean),
        _ => Err(CheckError::at(place, format!("{left} cannot be compared with {right}"))),
    }
}

fn list_field_names(fields: &[(&str, Type)]) -> String {
    fields.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ")
}

// === impl CheckError ===

impl CheckError {
    fn new(word: &str, message: impl Into<String>) -> Self {
        Self {
            word: word.to_owned(),
            message: message.into(),
        }
    }

    fn at(expression: &IdedExpr, message: String) -> Self {
        Self {
            word: source_word(expression),
            message,
        }
    }

    /// Returns the message after its position. The parser keeps no positions, so this is the word's first occurrence.
    pub(crate) fn located_in(self, source: &str) -> String {
        let is_word_character = |character: char| character.is_alphanumeric() || character == '_';
        let is_whole_word = |start: &usize| {
            !source[..*start].ends_with(is_word_character)
                && !source[start + self.word.len()..].starts_with(is_word_character)
        };
        let start = source
            .match_indices(&self.word)
            .map(|(start, _)| start)
            .find(is_whole_word)
            .unwrap_or(0);
        let line = source[..start].matches('\n').count() + 1;
        let column = source[..start]
            .chars()
            .rev()
            .take_while(|character| *character != '\n')
            .count()
            + 1;
        format!("line {line}, column {column}: {}", self.message)
    }
}

/// Returns a word in the source of an expression.
fn source_word(expression: &IdedExpr) -> String {
    match &expression.expr {
        Expr::Ident(name) => name.clone(),
        Expr::Select(select) => select.field.clone(),
        Expr::Literal(LiteralValue::String(text)) => text.inner().to_owned(),
        Expr::Literal(LiteralValue::Int(number)) => number.inner().to_string(),
        Expr::List(list) => list.elements.first().map(source_word).unwrap_or_default(),
        Expr::Call(call) if call.target.is_some() => call.func_name.clone(),
        Expr::Call(call) => call.args.first().map(source_word).unwrap_or_default(),
        Expr::Comprehension(comprehension) => source_word(&comprehension.iter_range),
        _ => String::new(),
    }
}
