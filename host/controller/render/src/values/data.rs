//! Immutable copies of emitted values. A template value may be lazy or mutable, so it cannot outlive its unit as it is.

use std::{
    hash::BuildHasher as _,
    ops::Range,
    sync::{Arc, LazyLock, Weak},
};

use foldhash::quality::FixedState;
use haptic_model::{Digest, FindingCode, Framer, translation::NativeValue};
use haptic_store::{Interner, Object, Packed};
use minijinja::{Error, Value, value::ValueKind};
use parking_lot::Mutex;
use serde_json::Value as Json;

use crate::{failure::Cause, sink::MARK};

const MAX_DEPTH: usize = 64;
const MAX_ELEMENTS: usize = 1_000_000;
/// The maximum length of a packed string. Longer strings stay shared, because packing would copy them for each
/// emission.
const MAX_PACKED_STRING: usize = 256;

/// An emitted value. Two are equal only if no template can distinguish them, so `1`, `1.0` and `true` all differ.
#[derive(Clone, Debug)]
pub(crate) enum EmittedValue {
    /// A value that JSON can represent exactly. It takes a fifth of the memory of a template value.
    Packed(Arc<Packed>),
    Other(Arc<(Value, Digest)>),
    /// A value of the translator, and its length as JSON.
    Native(Arc<dyn NativeValue>, u32),
}

static INTERNER: LazyLock<Mutex<Interner>> = LazyLock::new(Mutex::default);
/// Recently packed values, indexed by the first byte of their hash. Many units emit equal values, which then share
/// memory.
static RECENT: Mutex<[Weak<Packed>; 256]> = Mutex::new([const { Weak::new() }; 256]);

#[derive(Default)]
struct ValueCopier {
    framer: Framer,
    elements: usize,
}

// === impl EmittedValue ===

impl EmittedValue {
    pub(super) fn copy(value: &Value) -> Result<Self, Error> {
        let exact = |value: &Value| exact_json(value, 0, &mut (0..MAX_ELEMENTS));
        if let Some(json) = exact(value) {
            return Ok(Self::pack(&json));
        }
        let mut copier = ValueCopier::default();
        let value = copier.copy(value, 0)?;
        Ok(exact(&value).map_or_else(
            || Self::Other(Arc::new((value, copier.framer.finish()))),
            |plain| Self::pack(&plain),
        ))
    }

    /// Returns the value of the keys of a set.
    pub(crate) fn present() -> Self {
        static TRUE: LazyLock<EmittedValue> = LazyLock::new(|| EmittedValue::pack(&Json::Bool(true)));
        TRUE.clone()
    }

    fn pack(json: &Json) -> Self {
        let packed = INTERNER.lock().pack(json);
        let recent = &mut RECENT.lock()[usize::from(FixedState::default().hash_one(&packed).to_le_bytes()[0])];
        let packed = recent.upgrade().filter(|known| *known == packed).unwrap_or(packed);
        *recent = Arc::downgrade(&packed);
        Self::Packed(packed)
    }

    pub(crate) fn value(&self) -> Value {
        match self {
            Self::Packed(packed) => packed.value(),
            Self::Other(other) => other.0.clone(),
            Self::Native(native, _) => INTERNER.lock().pack(&native.to_json()).value(),
        }
    }
}

impl PartialEq for EmittedValue {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Packed(a), Self::Packed(b)) => a == b,
            (Self::Other(a), Self::Other(b)) => a.1 == b.1,
            (Self::Native(a, _), Self::Native(b, _)) => Arc::ptr_eq(a, b) || a.equals(&**b),
            _ => false,
        }
    }
}

/// Converts a value within the limits, unless it contains a watched object, a lazy list, a safe or long string, a float
/// or a name that is not a string.
fn exact_json(value: &Value, depth: usize, budget: &mut Range<usize>) -> Option<Json> {
    budget.next().filter(|_| depth <= MAX_DEPTH)?;
    let mut child = |child: &Value| exact_json(child, depth + 1, budget);
    let text = |value: &Value| {
        value
            .as_str()
            .filter(|text| !value.is_safe() && text.len() <= MAX_PACKED_STRING)
            .map(str::to_owned)
    };
    match value.kind() {
        ValueKind::None => Some(Json::Null),
        ValueKind::Bool => Some(value.is_true().into()),
        ValueKind::Number if value.is_integer() => value.as_i64().map(Json::from),
        ValueKind::String => text(value).map(Json::from),
        ValueKind::Seq => value.try_iter().ok()?.map(|element| child(&element)).collect(),
        ValueKind::Map if Object::from_value(value).is_none() => value
            .as_object()?
            .try_iter_pairs()?
            .map(|(name, field)| Some((text(&name)?, child(&field)?)))
            .collect(),
        _ => None,
    }
}

// === impl ValueCopier ===

impl ValueCopier {
    fn copy(&mut self, value: &Value, depth: usize) -> Result<Value, Error> {
        self.elements += 1;
        if depth > MAX_DEPTH || self.elements > MAX_ELEMENTS {
            let message = format!("an emitted value is limited to {MAX_DEPTH} levels and {MAX_ELEMENTS} elements");
            return Err(Cause::data(FindingCode::InvalidValue, message)
                .hint("emit only what readers need")
                .into());
        }
        // A watched object is immutable, and `render_each` must still recognize it.
        if let Some(object) = Object::from_value(value) {
            self.framer.field("object").field(object.serial().to_be_bytes());
            return Ok(value.clone());
        }
        match value.kind() {
            ValueKind::None | ValueKind::Bool | ValueKind::Number => {
                self.framer
                    .field(if value.is_integer() { "integer" } else { "scalar" })
                    .field(value.to_string());
                Ok(value.clone())
            }
            ValueKind::String => {
                let text = value.as_str().unwrap_or_default();
                if value.is_safe() && text.contains(MARK) {
                    return Err(Cause::usage("the output of `render_each` cannot be emitted")
                        .hint("emit from inside the units instead")
                        .into());
                }
                self.framer
                    .field(if value.is_safe() { "safe" } else { "string" })
                    .field(text);
                Ok(value.clone())
            }
            ValueKind::Seq | ValueKind::Iterable => {
                self.framer.field("list");
                let elements = value.try_iter()?.map(|element| self.copy(&element, depth + 1));
                let elements = elements.collect::<Result<Vec<_>, _>>()?;
                self.framer.field("end");
                Ok(Value::from(elements))
            }
            ValueKind::Map => {
                self.framer.field("map");
                let mut pairs = Vec::new();
                for name in value.try_iter()? {
                    pairs.push((
                        self.copy(&name, depth + 1)?,
                        self.copy(&value.get_item(&name)?, depth + 1)?,
                    ));
                }
                self.framer.field("end");
                Ok(Value::from_pairs(pairs))
            }
            kind => {
                let message = format!("an emitted value must be plain data, but this one contains: {kind}");
                Err(Cause::data(FindingCode::InvalidValue, message)
                    .hint("use only none, Booleans, numbers, strings, lists and maps; try `| default(none)`")
                    .into())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn emissions_share_a_long_string() {
        let long: Arc<str> = "x".repeat(100_000).into();
        let value = Value::from(vec![Value::from(1), Value::from(Arc::clone(&long))]);
        let kept = EmittedValue::copy(&value)
            .unwrap()
            .value()
            .get_item_by_index(1)
            .unwrap();
        assert_eq!(kept.as_str().unwrap().as_ptr(), long.as_ptr());
    }
}
