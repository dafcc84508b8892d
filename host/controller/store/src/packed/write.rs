//! Writes the nodes of a packed value.

use std::sync::Arc;

use serde_json::{Number, Value as Json};

use super::{FALSE, FLOAT, LIST, LONG_TEXT, MAP, NEGATIVE, NULL, POSITIVE, Packed, TEXT, TRUE};

const MAX_INLINE_TEXT: usize = 256;

struct Writer<'a> {
    names: &'a [Arc<str>],
    bytes: Vec<u8>,
    long: Vec<Arc<str>>,
}

/// Packs a value. `names` are its field names, sorted.
pub(super) fn pack(value: &Json, names: Arc<[Arc<str>]>) -> Packed {
    let mut writer = Writer {
        names: &names,
        bytes: Vec::with_capacity(512),
        long: Vec::new(),
    };
    writer.node(value);
    let Writer { bytes, long, .. } = writer;
    Packed {
        names,
        bytes: bytes.as_slice().into(),
        long: long.into(),
    }
}

// === impl Writer ===

impl Writer<'_> {
    fn node(&mut self, value: &Json) {
        let tag = match value {
            Json::Null => NULL,
            Json::Bool(false) => FALSE,
            Json::Bool(true) => TRUE,
            Json::Number(number) => {
                let (tag, bits) = classify(number);
                self.number(bits, width(bits));
                tag
            }
            Json::String(text) if text.len() > MAX_INLINE_TEXT => {
                self.number(self.long.len() as u64, size_of::<u32>());
                self.long.push(text.as_str().into());
                LONG_TEXT
            }
            Json::String(text) => {
                self.bytes.extend_from_slice(text.as_bytes());
                TEXT
            }
            Json::Array(items) => {
                self.children(items.iter(), std::iter::empty());
                LIST
            }
            Json::Object(fields) => {
                let index = |name: &str| self.names.partition_point(|known| **known < *name);
                let mut fields: Vec<_> = fields.iter().map(|(name, value)| (index(name), value)).collect();
                fields.sort_by_key(|(name, _)| *name);
                self.children(
                    fields.iter().map(|(_, value)| *value),
                    fields.iter().map(|(name, _)| *name),
                );
                MAP
            }
        };
        self.bytes.push(tag);
    }

    fn children<'j>(&mut self, children: impl ExactSizeIterator<Item = &'j Json>, names: impl Iterator<Item = usize>) {
        let start = self.bytes.len();
        let mut table = Vec::with_capacity(2 * children.len() + 1);
        for child in children {
            self.node(child);
            table.push(self.bytes.len() - start);
        }
        let count = table.len();
        table.extend(names.chain([count]));
        let width = width(table.iter().copied().max().unwrap_or(0) as u64);
        for number in table {
            self.number(number as u64, width);
        }
        self.number(width as u64, 1);
    }

    fn number(&mut self, number: u64, width: usize) {
        self.bytes.extend_from_slice(&number.to_le_bytes()[..width]);
    }
}

/// Returns the number of bytes that a number needs.
fn width(number: u64) -> usize {
    number.bit_width().div_ceil(8) as usize
}

/// Returns the tag and the bits of a number. Whole numbers are integers, so that a port prints as `80` and not `80.0`.
fn classify(number: &Number) -> (u8, u64) {
    let float = number.as_f64().unwrap_or(f64::NAN);
    // Every integer up to 2^53 is exactly representable as a float.
    #[allow(clippy::cast_possible_truncation, reason = "whole and below 2^53")]
    let whole = (float.fract() == 0.0 && float.abs() <= 9_007_199_254_740_992.0).then_some(float as i64);
    match (number.as_u64(), number.as_i64().or(whole)) {
        (Some(positive), _) => (POSITIVE, positive),
        (_, Some(whole)) => (if whole < 0 { NEGATIVE } else { POSITIVE }, whole.cast_unsigned()),
        _ => (FLOAT, float.to_bits()),
    }
}
