//! Immutable copies of emitted values. A template value may be lazy or mutable, so it cannot outlive its unit as it is.

use haptic_model::{Digest, FindingCode, Framer};
use haptic_store::Object;
use minijinja::{Error, Value, value::ValueKind};

use crate::{failure::Cause, sink::MARK};

const MAX_DEPTH: usize = 64;
const MAX_ELEMENTS: usize = 1_000_000;

/// An emitted value. Two are equal only if no template can distinguish them, so `1`, `1.0` and `true` all differ.
#[derive(Clone, Debug)]
pub(super) struct Data {
    pub(super) value: Value,
    digest: Digest,
}

#[derive(Default)]
struct Copier {
    framer: Framer,
    elements: usize,
}

// === impl Data ===

impl Data {
    pub(super) fn copy(value: &Value) -> Result<Self, Error> {
        let mut copier = Copier::default();
        let value = copier.copy(value, 0)?;
        Ok(Self { value, digest: copier.framer.finish() })
    }
}

impl PartialEq for Data {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest
    }
}

// === impl Copier ===

impl Copier {
    fn copy(&mut self, value: &Value, depth: usize) -> Result<Value, Error> {
        self.elements += 1;
        if depth > MAX_DEPTH || self.elements > MAX_ELEMENTS {
            let message = format!("an emitted value is limited to {MAX_DEPTH} levels and {MAX_ELEMENTS} elements");
            return Err(Cause::data(FindingCode::InvalidValue, message).hint("emit only what readers need").into());
        }
        // A watched object is immutable, and `render_each` must still recognize it.
        if let Some(object) = Object::from_value(value) {
            self.framer.field("object").field(object.serial().to_be_bytes());
            return Ok(value.clone());
        }
        match value.kind() {
            ValueKind::None | ValueKind::Bool | ValueKind::Number => {
                self.framer.field(if value.is_integer() { "integer" } else { "scalar" }).field(value.to_string());
                Ok(value.clone())
            }
            ValueKind::String => {
                let text = value.as_str().unwrap_or_default();
                if value.is_safe() && text.contains(MARK) {
                    return Err(Cause::usage("the output of `render_each` cannot be emitted")
                        .hint("emit from inside the units instead")
                        .into());
                }
                self.framer.field(if value.is_safe() { "safe" } else { "string" }).field(text);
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
                    pairs.push((self.copy(&name, depth + 1)?, self.copy(&value.get_item(&name)?, depth + 1)?));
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
