//! A compact object representation that takes a third of the memory, using interned field names and template values.
//!
//! Thousands of objects of one kind share a few dozen sets of field names. An object is therefore stored as a shared
//! *shape* (its sorted field names) and a row of values. Reading a field does not allocate, because each child is
//! already a template value.

use std::{
    collections::{HashMap, HashSet},
    hash::BuildHasher as _,
    sync::Arc,
};

use minijinja::{
    Value,
    value::{Enumerator, Object, ObjectExt as _, ObjectRepr, ValueKind},
};
use serde_json::Value as Json;

/// An object stored as a shape and the values in the same order.
#[derive(Debug)]
pub(crate) struct Shaped {
    shape: Arc<Shape>,
    values: Box<[Value]>,
}

/// A sorted list of field names.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct Shape(Box<[Arc<str>]>);

/// A list of template values.
#[derive(Debug)]
pub(crate) struct List(Box<[Value]>);

/// An interner for the shapes and field names of one store.
#[derive(Default)]
pub(crate) struct Interner {
    names: HashSet<Arc<str>>,
    shapes: HashMap<Box<[Arc<str>]>, Arc<Shape>>,
    /// The size at which unused entries are next removed.
    sweep_at: usize,
    /// Recent small lists and objects by slot. Parts such as ports and endpoint conditions are equal in most objects,
    /// and a fixed number of slots finds them without an entry for each unique part.
    recent: HashMap<u64, Value>,
    hasher: foldhash::fast::RandomState,
}

const RECENT_SLOTS: u64 = 4096;
/// The size limit in bytes for a part that objects share.
const MAX_SHARED_BYTES: usize = 512;

// === impl Shaped ===

impl Shaped {
    pub(crate) fn get(&self, name: &str) -> Option<&Value> {
        self.shape.position(name).map(|index| &self.values[index])
    }

    pub(crate) fn names(&self) -> &[Arc<str>] {
        &self.shape.0
    }

    pub(crate) fn pairs(&self) -> impl ExactSizeIterator<Item = (Value, Value)> + '_ {
        self.shape.0.iter().zip(&self.values).map(|(name, value)| (Value::from(Arc::clone(name)), value.clone()))
    }

    /// Returns the memory use of all nested values. Field names are shared and not counted.
    pub(crate) fn bytes(&self) -> usize {
        self.values.iter().map(bytes).sum()
    }

    pub(crate) fn same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.shape, &other.shape) && self.values.iter().zip(&other.values).all(|(a, b)| same(a, b))
    }
}

impl Object for Shaped {
    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        self.get(key.as_str()?).cloned()
    }

    fn get_value_by_str(self: &Arc<Self>, key: &str) -> Option<Value> {
        self.get(key).cloned()
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        self.mapped_key_value_enumerator(|this| Box::new(this.pairs()))
    }

    fn enumerator_len(self: &Arc<Self>) -> Option<usize> {
        Some(self.values.len())
    }
}

// === impl Shape ===

impl Shape {
    fn position(&self, name: &str) -> Option<usize> {
        // For fewer than nine names, a linear scan measured faster than a binary search.
        if self.0.len() <= 8 {
            self.0.iter().position(|known| **known == *name)
        } else {
            self.0.binary_search_by(|known| (**known).cmp(name)).ok()
        }
    }
}

// === impl List ===

impl Object for List {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Seq
    }

    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        self.0.get(key.as_usize()?).cloned()
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        Enumerator::Seq(self.0.len())
    }

    fn enumerator_len(self: &Arc<Self>) -> Option<usize> {
        Some(self.0.len())
    }
}

// === impl Interner ===

impl Interner {
    /// Interns a string.
    pub(crate) fn name(&mut self, text: &str) -> Arc<str> {
        if let Some(name) = self.names.get(text) {
            return Arc::clone(name);
        }
        let name: Arc<str> = text.into();
        self.names.insert(Arc::clone(&name));
        name
    }

    pub(crate) fn shaped(&mut self, fields: serde_json::Map<String, Json>) -> Shaped {
        let mut fields: Vec<(Arc<str>, Value)> =
            fields.into_iter().map(|(name, value)| (self.name(&name), self.value(value))).collect();
        fields.sort_by(|a, b| a.0.cmp(&b.0));
        let (names, values): (Vec<_>, Vec<_>) = fields.into_iter().unzip();
        Shaped { shape: self.shape(names), values: values.into() }
    }

    fn shape(&mut self, names: Vec<Arc<str>>) -> Arc<Shape> {
        if let Some(shape) = self.shapes.get(names.as_slice()) {
            return Arc::clone(shape);
        }
        let shape = Arc::new(Shape(names.clone().into()));
        self.shapes.insert(names.into(), Arc::clone(&shape));
        shape
    }

    fn value(&mut self, value: Json) -> Value {
        match value {
            Json::Null => Value::from(()),
            Json::Bool(flag) => Value::from(flag),
            Json::Number(number) => self::number(&number),
            Json::String(text) => Value::from(text),
            Json::Array(items) => {
                let list = List(items.into_iter().map(|item| self.value(item)).collect());
                self.shared(Value::from_object(list))
            }
            Json::Object(fields) => {
                let fields = self.shaped(fields);
                self.shared(Value::from_object(fields))
            }
        }
    }

    /// Returns an equal recent list or object in place of `value`, if there is one.
    fn shared(&mut self, value: Value) -> Value {
        let mut budget = MAX_SHARED_BYTES;
        let Some(hash) = self.hash(&value, &mut budget) else { return value };
        let recent = self.recent.entry(hash % RECENT_SLOTS).or_default();
        if !same(recent, &value) {
            *recent = value;
        }
        recent.clone()
    }

    /// Hashes a value, or returns `None` if it has more than `budget` bytes.
    fn hash(&self, value: &Value, budget: &mut usize) -> Option<u64> {
        *budget = budget.checked_sub(size_of::<Value>() + value.as_str().map_or(0, str::len))?;
        let (seed, children) = match (value.downcast_object_ref::<Shaped>(), value.downcast_object_ref::<List>()) {
            (Some(fields), _) => (self.hasher.hash_one(Arc::as_ptr(&fields.shape)), &fields.values),
            (_, Some(list)) => (0, &list.0),
            _ => return Some(self.hasher.hash_one(value)),
        };
        children.iter().try_fold(seed, |hash, child| Some(self.hasher.hash_one((hash, self.hash(child, budget)?))))
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.shapes.len() + self.names.len()
    }

    /// Removes unused entries once the interner has grown enough. Otherwise changing annotation names would accumulate
    /// forever.
    pub(crate) fn sweep(&mut self) {
        if self.shapes.len() + self.names.len() < self.sweep_at.max(4096) {
            return;
        }
        self.recent.clear();
        self.shapes.retain(|_, shape| Arc::strong_count(shape) > 1);
        self.names.retain(|name| Arc::strong_count(name) > 1);
        self.sweep_at = 2 * (self.shapes.len() + self.names.len());
    }
}

/// Converts a number, keeping whole numbers as integers so that a port prints as `80` and not `80.0`.
fn number(number: &serde_json::Number) -> Value {
    if let Some(whole) = number.as_i64() {
        return Value::from(whole);
    }
    if let Some(whole) = number.as_u64() {
        return Value::from(whole);
    }
    let float = number.as_f64().unwrap_or(f64::NAN);
    // Every integer up to 2^53 is exactly representable as a float.
    if float.fract() == 0.0 && float.abs() <= 9_007_199_254_740_992.0 {
        #[allow(clippy::cast_possible_truncation, reason = "whole and below 2^53")]
        return Value::from(float as i64);
    }
    Value::from(float)
}

/// Returns the memory use of a value, excluding allocator overhead.
fn bytes(value: &Value) -> usize {
    /// The size of an `Arc`'s reference counts.
    const COUNTS: usize = 2 * size_of::<usize>();
    /// Strings up to this length are stored inline.
    const INLINE: usize = 22;
    let below = if let Some(fields) = value.downcast_object_ref::<Shaped>() {
        COUNTS + size_of::<Shaped>() + fields.bytes()
    } else if let Some(list) = value.downcast_object_ref::<List>() {
        COUNTS + size_of::<List>() + list.0.iter().map(bytes).sum::<usize>()
    } else {
        value.as_str().filter(|text| text.len() > INLINE).map_or(0, |text| COUNTS + text.len())
    };
    size_of::<Value>() + below
}

/// Compares strictly, so that `1`, `1.0` and `true` all differ.
fn same(a: &Value, b: &Value) -> bool {
    if let (Some(a), Some(b)) = (a.downcast_object_ref::<Shaped>(), b.downcast_object_ref::<Shaped>()) {
        return a.same(b);
    }
    if let (Some(a), Some(b)) = (a.downcast_object_ref::<List>(), b.downcast_object_ref::<List>()) {
        return a.0.len() == b.0.len() && a.0.iter().zip(&b.0).all(|(a, b)| same(a, b));
    }
    a.kind() == b.kind() && (a.kind() != ValueKind::Number || a.is_integer() == b.is_integer()) && a == b
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn shares_only_parts_that_no_template_can_tell_apart() {
        let mut interner = Interner::default();
        let mut is_shared = |a: Json, b: Json| {
            let [a, b] = [a, b].map(|json| interner.value(json).downcast_object::<Shaped>().expect("an object"));
            Arc::ptr_eq(&a, &b)
        };
        assert!(is_shared(json!({"ports": [{"port": 80}]}), json!({"ports": [{"port": 80}]})));
        assert!(!is_shared(json!({"ready": true}), json!({"ready": 1})));
        assert!(!is_shared(json!({"ready": true}), json!({"serving": true})));
        let large = json!({"text": "x".repeat(MAX_SHARED_BYTES)});
        assert!(!is_shared(large.clone(), large));
    }
}
