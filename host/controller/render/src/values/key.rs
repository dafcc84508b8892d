//! Keys of collections, and the sort keys of map entries.

use std::{
    hash::{BuildHasher as _, RandomState},
    sync::{Arc, LazyLock},
};

use haptic_model::FindingCode;
use minijinja::{
    Error, Value,
    value::{Enumerator, Object, ObjectRepr, ValueKind},
};

use crate::{failure::Cause, strings};

/// The key of an emitted value. Templates see it as a list.
#[derive(Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key(pub(crate) Box<[Part]>);

/// One part of a key. Numbers sort before strings.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Part {
    Number(i64),
    Text(Arc<str>),
}

/// A key prefix, stored as a 128-bit SipHash with a secret key. It is hashed to save memory, because every unit stores
/// the prefixes that it has read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct PrefixHash([u64; 2]);

/// Converts arguments into the parts of a key. A list contributes each of its elements.
pub(super) fn parts(arguments: &[Value]) -> Result<Box<[Part]>, Error> {
    convert(arguments, |value| {
        Part::from_value(value).ok_or_else(|| invalid("a part of a key must be a string or an integer", value))
    })
}

/// Converts the `order` of a map entry. `false` counts as 0 and `true` as 1.
pub(crate) fn sort_key(order: Value) -> Result<Box<[Part]>, Error> {
    convert(&[order], |value| match value.kind() {
        ValueKind::Bool => Ok(Part::Number(value.is_true().into())),
        _ => Part::from_value(value)
            .ok_or_else(|| invalid("`order` must consist of integers, Booleans and strings", value)),
    })
}

fn convert(arguments: &[Value], part: impl Fn(&Value) -> Result<Part, Error>) -> Result<Box<[Part]>, Error> {
    let mut parts = Vec::new();
    for argument in arguments {
        if matches!(argument.kind(), ValueKind::Seq | ValueKind::Iterable) {
            for element in argument.try_iter()? {
                parts.push(part(&element)?);
            }
        } else {
            parts.push(part(argument)?);
        }
    }
    Ok(parts.into())
}

fn invalid(rule: &str, value: &Value) -> Error {
    let found = if value.kind() == ValueKind::Number {
        value.to_string()
    } else {
        value.kind().to_string()
    };
    Cause::data(FindingCode::InvalidValue, format!("{rule}, not {found}"))
        .hint("convert the value, or give a default with `| default(…, true)`")
        .into()
}

// === impl Part ===

impl Part {
    fn from_value(value: &Value) -> Option<Self> {
        match value.kind() {
            ValueKind::String => value.as_str().map(strings::shared).map(Self::Text),
            ValueKind::Number => value.as_i64().map(Self::Number),
            _ => None,
        }
    }
}

// === impl PrefixHash ===

impl PrefixHash {
    pub(super) fn from_parts(parts: &[Part]) -> Self {
        static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);
        if parts.is_empty() {
            Self::default()
        } else {
            Self([0_u8, 1].map(|half| HASHER.hash_one((half, parts))))
        }
    }
}

// === impl Key ===

impl Object for Key {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Seq
    }

    fn get_value(self: &Arc<Self>, index: &Value) -> Option<Value> {
        Some(match self.0.get(index.as_usize()?)? {
            Part::Number(number) => Value::from(*number),
            Part::Text(text) => Value::from(Arc::clone(text)),
        })
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        Enumerator::Seq(self.0.len())
    }
}
