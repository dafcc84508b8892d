//! Checks the calls of functions against the interpreter's declarations.

use cel::{
    IdedExpr,
    common::{
        ast::{CallExpr, Expr},
        decls::{FunctionDecl, OverloadDecl},
        types::{Kind, Type as Declared},
    },
};

use super::{
    CheckError, Checker, TypeResult,
    relations::{OR_VALUE_HINT, compare, merge},
};
use crate::{environment::MATCHES, types::Type};

const TEXT_TESTS: [&str; 4] = ["startsWith", "endsWith", "contains", MATCHES];
/// The first parts of qualified function names, such as `sets.contains`.
const FUNCTION_NAMESPACES: [&str; 4] = ["sets", "optional", "strings", "ip"];

impl Checker<'_> {
    pub(super) fn function(&mut self, call: &mut CallExpr) -> TypeResult {
        let mut name = call.func_name.clone();
        let mut arguments = Vec::new();
        if let Some(target) = call.target.as_deref_mut() {
            match FUNCTION_NAMESPACES.iter().find(|first| self.is_global(target, first)) {
                Some(first) => name = format!("{first}.{name}"),
                None => arguments.push(self.check_plain(target)?),
            }
        }
        let is_method = !arguments.is_empty();

        let declaration = self.compiler.environment.function(&name);
        if declaration.is_none() && name != MATCHES {
            return Err(CheckError::new(&call.func_name, format!("unknown function `{name}`")));
        }
        for argument in &mut call.args {
            arguments.push(self.check_argument(&name, argument)?);
        }
        if name == MATCHES {
            return check_matches(&arguments);
        }

        let mut overloads = declaration.into_iter().flat_map(FunctionDecl::overloads);
        if !overloads.any(|overload| overload.is_member_function() == is_method && accepts(overload, &arguments)) {
            return Err(CheckError::new(&call.func_name, describe_misuse(&name, &arguments)));
        }

        let place = IdedExpr {
            id: 0,
            expr: Expr::Ident(call.func_name.clone()),
        };
        result_type(&name, &arguments, &place)
    }

    fn check_argument(&mut self, function: &str, argument: &mut IdedExpr) -> TypeResult {
        // Only the list of `format` may mix types.
        if let ("format", Expr::List(list)) = (function, &mut argument.expr) {
            for element in &mut list.elements {
                self.check_plain(element)?;
            }
            return Ok(Type::Dynamic.list());
        }
        self.check_plain(argument)
    }
}

fn check_matches(arguments: &[Type]) -> TypeResult {
    let is_text = |argument: &Type| argument.is_text() || matches!(argument, Type::Dynamic);
    if arguments.len() != 2 || !arguments.iter().all(is_text) {
        return Err(CheckError::new(MATCHES, describe_misuse(MATCHES, arguments)));
    }

    if let Type::Literals(patterns) = &arguments[1] {
        for pattern in patterns {
            if let Err(error) = regex_lite::Regex::new(pattern) {
                let message = format!("`{pattern}` is not a regular expression: {error}");
                return Err(CheckError::new(MATCHES, message));
            }
        }
    }
    Ok(Type::Boolean)
}

fn accepts(overload: &OverloadDecl, arguments: &[Type]) -> bool {
    overload.arg_types().len() == arguments.len()
        && overload
            .arg_types()
            .zip(arguments)
            .all(|(declared, argument)| is_assignable(declared, argument))
}

fn is_assignable(declared: &Declared, argument: &Type) -> bool {
    match (declared.kind(), argument) {
        (Kind::Dyn | Kind::TypeParam, _)
        | (_, Type::Dynamic)
        | (Kind::Boolean, Type::Boolean)
        | (Kind::Int | Kind::UInt, Type::Integer)
        | (Kind::Double, Type::Double)
        | (Kind::List, Type::List(_))
        | (Kind::Map, Type::Map { .. }) => true,
        (Kind::String, argument) => argument.is_text(),
        (_, Type::Optional(_)) => declared.name() == "optional_type",
        (_, Type::Opaque(name)) => declared.name() == name,
        _ => false,
    }
}

/// Returns the type of a call's result. Most declarations have none.
fn result_type(name: &str, arguments: &[Type], place: &IdedExpr) -> TypeResult {
    match (name, arguments) {
        ("orValue", [optional, default]) => merge(optional.unwrapped(), default, place),
        ("or", [first, second]) => merge(first, second, place),
        ("value", [optional]) => Ok(optional.unwrapped().clone()),
        ("optional.of" | "optional.ofNonZeroValue", [value]) => Ok(value.clone().optional()),
        ("optional.none", _) => Ok(Type::Dynamic.optional()),
        ("sets.contains" | "sets.equivalent" | "sets.intersects", [first, second]) => compare(first, second, place),
        ("dyn", [value]) => Ok(value.clone()),
        _ => Ok(fixed_result_type(name)),
    }
}

fn fixed_result_type(name: &str) -> Type {
    match name {
        "split" => Type::Text.list(),
        "charAt" | "format" | "join" | "lowerAscii" | "replace" | "reverse" | "string" | "strings.quote" => Type::Text,
        "substring" | "trim" | "upperAscii" => Type::Text,
        "family" | "indexOf" | "int" | "lastIndexOf" | "prefixLength" | "size" | "uint" => Type::Integer,
        "double" => Type::Double,
        "bool" | "endsWith" | "hasValue" | "ip.isCanonical" | "startsWith" => Type::Boolean,
        _ if name.starts_with("is") || name.starts_with("contains") => Type::Boolean,
        "ip" => Type::Opaque("net.IP".to_owned()),
        "cidr" | "masked" => Type::Opaque("net.CIDR".to_owned()),
        "bytes" => Type::Opaque("bytes".to_owned()),
        _ => Type::Dynamic,
    }
}

fn describe_misuse(name: &str, arguments: &[Type]) -> String {
    let types: Vec<_> = arguments.iter().map(Type::to_string).collect();
    let types = if types.is_empty() {
        "nothing".to_owned()
    } else {
        types.join(" and ")
    };

    if arguments.iter().any(|argument| matches!(argument, Type::Optional(_))) {
        return format!("`{name}` cannot be applied to {types}; {OR_VALUE_HINT}");
    }
    if TEXT_TESTS.contains(&name) {
        return format!("`{name}` needs two strings; to search a list or a map, use `in`");
    }
    if matches!(name, "orValue" | "or" | "value" | "hasValue") {
        return format!("`{name}` needs an optional value; read it with `.?field` or `[?key]`");
    }
    format!("`{name}` cannot be applied to {types}")
}
