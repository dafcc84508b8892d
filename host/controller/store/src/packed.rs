//! JSON values in one allocation each, which templates read without unpacking them.
//!
//! Thousands of values share a few dozen sets of field names, so a field is stored as an index into such a set. A node
//! ends with its tag, and its parent knows its length:
//!
//! ```text
//! list: children, the end of each child,                 count, width, LIST
//! map:  children, the end of each child, the name of each, count, width, MAP
//! ```

mod interner;
mod json;
mod write;

use std::{fmt, ops::Range, sync::Arc};

use minijinja::{
    Value,
    value::{Enumerator, Object, ObjectExt as _, ObjectRepr},
};

pub use interner::Interner;
pub use json::write_packed_json;

/// An immutable JSON value. Two are equal only if no template can distinguish them.
#[derive(PartialEq, Eq, Hash)]
pub struct Packed {
    /// The sorted field names of all levels.
    names: Arc<[Arc<str>]>,
    bytes: Box<[u8]>,
    /// The strings that are too long to be copied on every read.
    long: Box<[Arc<str>]>,
}

/// A list or a map within a packed value.
pub(crate) struct Node {
    packed: Arc<Packed>,
    table: Table,
}

/// The positions of the parts of a list or a map.
#[derive(Clone, Copy)]
struct Table {
    start: usize,
    ends: usize,
    count: usize,
    /// The size of each number in bytes.
    width: usize,
    is_map: bool,
}

const NULL: u8 = 0;
const FALSE: u8 = 1;
const TRUE: u8 = 2;
const POSITIVE: u8 = 3;
const NEGATIVE: u8 = 4;
const FLOAT: u8 = 5;
const TEXT: u8 = 6;
const LONG_TEXT: u8 = 7;
const LIST: u8 = 8;
const MAP: u8 = 9;

// === impl Packed ===

impl Packed {
    /// Returns the value as templates see it.
    pub fn value(self: &Arc<Self>) -> Value {
        self.value_in(0..self.bytes.len())
    }

    /// Returns the memory use. Field names are shared and not counted.
    pub(crate) fn bytes(&self) -> usize {
        size_of::<Self>() + self.bytes.len() + self.long.iter().map(|text| text.len()).sum::<usize>()
    }

    /// Returns the value at a path of field names.
    pub(crate) fn at(self: &Arc<Self>, path: &[&str]) -> Option<Value> {
        let range = path
            .iter()
            .try_fold(0..self.bytes.len(), |range, name| self.field(self.table(range)?, name))?;
        Some(self.value_in(range))
    }

    /// Returns the outermost list or map.
    pub(crate) fn root(self: &Arc<Self>) -> Option<Node> {
        Some(Node {
            packed: Arc::clone(self),
            table: self.table(0..self.bytes.len())?,
        })
    }

    fn value_in(self: &Arc<Self>, range: Range<usize>) -> Value {
        if let Some(table) = self.table(range.clone()) {
            return Value::from_object(Node {
                packed: Arc::clone(self),
                table,
            });
        }
        let (tag, content) = self.bytes[range].split_last().expect("a node ends with its tag");
        let number = || {
            content
                .iter()
                .rev()
                .fold(0, |number, byte| number << 8 | u64::from(*byte))
        };
        match *tag {
            FALSE | TRUE => Value::from(*tag == TRUE),
            POSITIVE => i64::try_from(number()).map_or_else(|_| Value::from(number()), Value::from),
            NEGATIVE => Value::from(number().cast_signed()),
            FLOAT => Value::from(f64::from_bits(number())),
            TEXT => Value::from(str::from_utf8(content).expect("a string was packed")),
            LONG_TEXT => Value::from(Arc::clone(&self.long[index(content)])),
            _ => Value::from(()),
        }
    }

    /// Returns `None` unless the node is a list or a map.
    fn table(&self, range: Range<usize>) -> Option<Table> {
        let [rest @ .., width, tag @ (LIST | MAP)] = &self.bytes[range.clone()] else {
            return None;
        };
        let width = usize::from(*width);
        let is_map = *tag == MAP;
        let count = index(&rest[rest.len() - width..]);
        let ends = range.start + rest.len() - width - count * width * if is_map { 2 } else { 1 };
        Some(Table {
            start: range.start,
            ends,
            count,
            width,
            is_map,
        })
    }

    fn number(&self, table: Table, position: usize) -> usize {
        index(&self.bytes[table.ends + position * table.width..][..table.width])
    }

    fn child(&self, table: Table, position: usize) -> Range<usize> {
        let start = position.checked_sub(1).map_or(0, |before| self.number(table, before));
        table.start + start..table.start + self.number(table, position)
    }

    fn name(&self, table: Table, position: usize) -> &Arc<str> {
        &self.names[self.number(table, table.count + position)]
    }

    fn field(&self, table: Table, name: &str) -> Option<Range<usize>> {
        let mut low = 0;
        let mut high = if table.is_map { table.count } else { 0 };
        while low < high {
            let middle = low.midpoint(high);
            match (**self.name(table, middle)).cmp(name) {
                std::cmp::Ordering::Equal => return Some(self.child(table, middle)),
                std::cmp::Ordering::Less => low = middle + 1,
                std::cmp::Ordering::Greater => high = middle,
            }
        }
        None
    }
}

impl fmt::Debug for Packed {
    // Omit the content, which may be secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Packed({} bytes)", self.bytes())
    }
}

/// Reads a little-endian number.
fn index(bytes: &[u8]) -> usize {
    bytes
        .iter()
        .rev()
        .fold(0, |number, byte| number << 8 | usize::from(*byte))
}

// === impl Node ===

impl Node {
    pub(crate) fn len(&self) -> usize {
        self.table.count
    }

    /// Returns the fields of a map, sorted by name.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (Value, Value)> + use<> {
        let packed = Arc::clone(&self.packed);
        let table = self.table;
        (0..table.count).map(move |position| {
            (
                Value::from(Arc::clone(packed.name(table, position))),
                packed.value_in(packed.child(table, position)),
            )
        })
    }
}

impl Object for Node {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        if self.table.is_map {
            ObjectRepr::Map
        } else {
            ObjectRepr::Seq
        }
    }

    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        if self.table.is_map {
            return self.get_value_by_str(key.as_str()?);
        }
        let position = key.as_usize().filter(|position| *position < self.len())?;
        Some(self.packed.value_in(self.packed.child(self.table, position)))
    }

    fn get_value_by_str(self: &Arc<Self>, key: &str) -> Option<Value> {
        Some(self.packed.value_in(self.packed.field(self.table, key)?))
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        if self.table.is_map {
            self.mapped_key_value_enumerator(|this| Box::new(this.pairs()))
        } else {
            Enumerator::Seq(self.len())
        }
    }

    fn enumerator_len(self: &Arc<Self>) -> Option<usize> {
        Some(self.len())
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Node({} children)", self.len())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value as Json, json};

    use super::*;

    fn pack(json: &Json) -> Arc<Packed> {
        Interner::default().pack(json)
    }

    #[test]
    fn templates_read_what_was_packed() {
        let wide = |count: usize| {
            (0..count)
                .map(|number| (format!("f{number}"), json!(number)))
                .collect::<Json>()
        };
        let values = [
            json!(null),
            json!([
                true,
                false,
                null,
                0,
                255,
                256,
                -1,
                i64::MIN,
                i64::MAX,
                u64::MAX,
                1.5,
                "",
                "ä",
                "\u{1}\u{9}"
            ]),
            json!({ "b": {}, "a": [[], [{ "b": "x".repeat(255) }]], "": "y".repeat(70_000), "c": "z".repeat(257) }),
            json!([{ "z": 1 }, wide(300), { "z": 2 }]),
            wide(20_000),
        ];
        for json in values {
            let mut text = Vec::new();
            assert!(write_packed_json(&pack(&json!([json])).value(), &mut text));
            assert_eq!(serde_json::from_slice::<Json>(&text).ok(), Some(json!([json])));
            assert_eq!(serde_json::to_value(pack(&json).value()).ok(), Some(json));
        }
        let packed = pack(&json!([{ "a": 1 }])).value();
        assert!(packed.get_attr("a").is_ok_and(|value| value.is_undefined()));
        assert!(packed.get_item_by_index(1).is_ok_and(|value| value.is_undefined()));
        let packed = pack(&wide(300));
        assert_eq!(
            [packed.at(&["f299"]), packed.at(&["f3", "f3"]), packed.at(&["g"])],
            [Some(299.into()), None, None]
        );
    }

    #[test]
    fn values_are_equal_only_if_no_template_can_tell_them_apart() {
        assert_eq!(pack(&json!({ "port": 80 })), pack(&json!({ "port": 80.0 })));
        assert_ne!(pack(&json!({ "ready": true })), pack(&json!({ "ready": 1 })));
        assert_ne!(pack(&json!({ "ready": true })), pack(&json!({ "serving": true })));
        assert_ne!(pack(&json!("x".repeat(999))), pack(&json!("y".repeat(999))));
    }
}
