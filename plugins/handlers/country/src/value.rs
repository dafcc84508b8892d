//! Reads single values in the encoding of MaxMind DB files, without copying the values around them.

use haptic_plugin_sdk::{PluginError, data};

pub(crate) const FILE: &str = "country.mmdb";

const EXTENDED: u8 = 0;
const POINTER: u8 = 1;
const TEXT: u8 = 2;
const UINT16: u8 = 5;
const UINT32: u8 = 6;
const MAP: u8 = 7;
const UINT64: u8 = 9;
const ARRAY: u8 = 11;
const BOOLEAN: u8 = 14;
/// A control byte, an extended type and three bytes of size, or a control byte and four bytes of a pointer.
const MAX_HEADER_BYTES: u32 = 5;

/// The records or the metadata.
#[derive(Clone, Copy)]
pub(crate) struct Section {
    /// The offset in the file to which pointers are relative.
    pub(crate) start: u64,
}

/// The header of an encoded value.
#[derive(Clone, Copy)]
pub(crate) struct Value {
    section: Section,
    kind: u8,
    /// The number of bytes or entries, or the target of a pointer.
    size: u32,
    /// The offset in the section that follows the header.
    content: u64,
}

/// Returns an error that the controller reports as a finding.
pub(crate) fn unusable(reason: &str) -> PluginError {
    PluginError::new(format!("unusable: the data file `{FILE}` {reason}"))
}

pub(crate) fn damaged() -> PluginError {
    unusable("is a damaged MaxMind DB file; download it again")
}

fn big_endian(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0, |number, byte| number << 8 | u32::from(*byte))
}

// === impl Section ===

impl Section {
    /// Returns the value at an offset, or the one that a pointer there refers to.
    pub(crate) fn value(self, offset: u64) -> Result<Value, PluginError> {
        self.header(offset)?.resolve()
    }

    fn header(self, offset: u64) -> Result<Value, PluginError> {
        let bytes = data::read(FILE, self.start + offset, MAX_HEADER_BYTES)?;
        let (kind, low_bits, rest) = match bytes.as_slice() {
            [control, kind, rest @ ..] if control >> 5 == EXTENDED => (kind.saturating_add(7), control & 31, rest),
            [control, rest @ ..] => (control >> 5, control & 31, rest),
            [] => return Err(damaged()),
        };
        // The size is a base plus the number in the next bytes.
        let (base, length) = match (kind, u32::from(low_bits)) {
            (POINTER, bits @ 0..8) => (bits << 8, 1),
            (POINTER, bits @ 8..16) => (((bits & 7) << 16) + 2048, 2),
            (POINTER, bits @ 16..24) => (((bits & 7) << 24) + 526_336, 3),
            (POINTER, _) => (0, 4),
            (_, 29) => (29, 1),
            (_, 30) => (285, 2),
            (_, 31) => (65_821, 3),
            (_, size) => (size, 0),
        };
        let size = base + big_endian(rest.get(..length).ok_or_else(damaged)?);
        Ok(Value {
            section: self,
            kind,
            size,
            content: offset + (bytes.len() - rest.len() + length) as u64,
        })
    }

    /// Returns the offset that follows the value at `offset`.
    fn skip(self, mut offset: u64) -> Result<u64, PluginError> {
        let mut remaining: u64 = 1;
        while remaining > 0 {
            let value = self.header(offset)?;
            remaining = remaining - 1 + value.children();
            offset = value.end();
        }
        Ok(offset)
    }
}

// === impl Value ===

impl Value {
    /// Returns the value under a sequence of keys, if each leads through a map.
    pub(crate) fn find(self, keys: &[&str]) -> Result<Option<Self>, PluginError> {
        let Some((wanted, rest)) = keys.split_first() else {
            return Ok(Some(self));
        };
        if self.kind != MAP {
            return Ok(None);
        }
        let mut offset = self.content;
        for _ in 0..self.size {
            let key = self.section.header(offset)?;
            if key.resolve()?.text_of_length(wanted.len())?.as_deref() == Some(wanted.as_bytes()) {
                return self.section.value(key.end())?.find(rest);
            }
            offset = self.section.skip(key.end())?;
        }
        Ok(None)
    }

    /// Returns the value if it is a text of exactly `length` bytes.
    pub(crate) fn text_of_length(self, length: usize) -> Result<Option<Vec<u8>>, PluginError> {
        (self.kind == TEXT && self.size as usize == length)
            .then(|| self.read())
            .transpose()
    }

    /// Returns the value if it is a number of at most 32 bits.
    pub(crate) fn number(self) -> Result<Option<u32>, PluginError> {
        let is_number = matches!(self.kind, UINT16 | UINT32 | UINT64) && self.size <= 4;
        is_number
            .then(|| self.read().map(|bytes| big_endian(&bytes)))
            .transpose()
    }

    fn read(self) -> Result<Vec<u8>, PluginError> {
        data::read(FILE, self.section.start + self.content, self.size)
    }

    fn resolve(self) -> Result<Self, PluginError> {
        if self.kind == POINTER {
            self.section.header(self.size.into())
        } else {
            Ok(self)
        }
    }

    /// Returns the number of keys and values that follow the header of a map or an array.
    fn children(self) -> u64 {
        match self.kind {
            MAP => u64::from(self.size) * 2,
            ARRAY => self.size.into(),
            _ => 0,
        }
    }

    /// Returns the offset of the next header.
    fn end(self) -> u64 {
        match self.kind {
            POINTER | MAP | ARRAY | BOOLEAN => self.content,
            _ => self.content + u64::from(self.size),
        }
    }
}
