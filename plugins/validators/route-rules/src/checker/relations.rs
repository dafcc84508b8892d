//! Decides whether two types can be compared or mixed. In each function, `place` locates the error.

use std::{borrow::Cow, rc::Rc};

use cel::IdedExpr;

use super::{CheckError, TypeResult, spelling::check_word};
use crate::types::{Type, Vocabulary};

pub(super) const OR_VALUE_HINT: &str = "give the optional value a default with `.orValue(…)`";

/// Rejects a comparison that cannot be true.
pub(super) fn compare(left: &Type, right: &Type, place: &IdedExpr) -> TypeResult {
    match (left, right) {
        (Type::Word(vocabulary), Type::Literals(texts)) | (Type::Literals(texts), Type::Word(vocabulary)) => {
            for text in texts {
                check_word(vocabulary, text).map_err(|message| CheckError::new(text, message))?;
            }
            Ok(Type::Boolean)
        }
        (Type::List(left), Type::List(right)) | (Type::Optional(left), Type::Optional(right)) => {
            compare(left, right, place)
        }
        (
            Type::Map { key, value },
            Type::Map {
                key: other_key,
                value: other_value,
            },
        ) => {
            compare(key, other_key, place)?;
            compare(value, other_value, place)
        }
        (Type::Dynamic, _) | (_, Type::Dynamic) | (Type::Boolean, Type::Boolean) => Ok(Type::Boolean),
        (Type::Opaque(left), Type::Opaque(right)) if left == right => Ok(Type::Boolean),
        _ if left.is_number() && right.is_number() || left.is_text() && right.is_text() => Ok(Type::Boolean),
        _ => {
            let message = format!("{left} cannot be compared with {right}{}", hint(left, right));
            Err(CheckError::at(place, message))
        }
    }
}

/// Returns the type of a value that is one of two.
pub(super) fn merge(first: &Type, second: &Type, place: &IdedExpr) -> TypeResult {
    Ok(match (first, second) {
        (Type::Dynamic, known) | (known, Type::Dynamic) => known.clone(),
        (Type::List(first), Type::List(second)) => merge(first, second, place)?.list(),
        (Type::Optional(first), Type::Optional(second)) => merge(first, second, place)?.optional(),
        (
            Type::Map { key, value },
            Type::Map {
                key: other_key,
                value: other_value,
            },
        ) => Type::map(merge(key, other_key, place)?, merge(value, other_value, place)?),
        (Type::Object(fields), Type::Object(others)) if Rc::ptr_eq(fields, others) => first.clone(),
        (Type::Opaque(name), Type::Opaque(other)) if name == other => first.clone(),
        (Type::Boolean, Type::Boolean) | (Type::Integer, Type::Integer) => first.clone(),
        _ if first.is_number() && second.is_number() => Type::Double,
        _ if first.is_text() && second.is_text() => merge_texts(first, second),
        _ => {
            let message = format!("{first} cannot be mixed with {second}{}", hint(first, second));
            return Err(CheckError::at(place, message));
        }
    })
}

/// Keeps what is known about the texts, so that a default value does not hide a misspelt one.
fn merge_texts(first: &Type, second: &Type) -> Type {
    match (first, second) {
        (Type::Literals(first), Type::Literals(second)) => Type::Literals([&first[..], second].concat()),
        (Type::Word(vocabulary), Type::Literals(texts)) | (Type::Literals(texts), Type::Word(vocabulary)) => {
            let Vocabulary::Closed(words) = vocabulary else {
                return Type::Word(vocabulary.clone());
            };
            let texts = texts.iter().cloned().map(Cow::Owned);
            Type::Word(Vocabulary::Closed(words.iter().cloned().chain(texts).collect()))
        }
        _ => Type::Text,
    }
}

pub(super) fn mismatch(expected: &str, found: &Type, place: &IdedExpr) -> CheckError {
    CheckError::at(
        place,
        format!("expected {expected}, but found {found}{}", hint(found, found)),
    )
}

fn hint(first: &Type, second: &Type) -> String {
    if matches!(first, Type::Optional(_)) || matches!(second, Type::Optional(_)) {
        return format!("; {OR_VALUE_HINT}");
    }
    if first.is_text() && second.is_number() || first.is_number() && second.is_text() {
        return "; convert one with `string(…)` or `int(…)`".to_owned();
    }
    String::new()
}
