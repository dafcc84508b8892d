//! HAProxy's binary format for headers, which `add-headers-bin`, `del-headers-bin` and SPOE messages use.

use request_engine::{Field, HeaderEdits};
use route_model::append_block;

/// HAProxy's actions for header blocks skip these headers, or do not update the authority with them.
const SPECIAL_HEADERS: [&[u8]; 4] = [b"connection", b"content-length", b"host", b"transfer-encoding"];

/// Returns whether HAProxy's actions for header blocks would make all of these edits.
pub(crate) fn can_apply(edits: &HeaderEdits) -> bool {
    !edits.names().any(|name| SPECIAL_HEADERS.contains(&name))
}

pub(crate) fn pairs(fields: &[Field]) -> impl Iterator<Item = (&[u8], &[u8])> {
    fields.iter().map(|(name, value)| (&name[..], &value[..]))
}

/// Returns header fields in the format of `req.hdrs_bin`.
pub(crate) fn field_block<'a>(fields: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> Vec<u8> {
    let mut block = Vec::new();
    append_fields(&mut block, fields);
    block
}

pub(crate) fn append_fields<'a>(block: &mut Vec<u8>, fields: impl Iterator<Item = (&'a [u8], &'a [u8])>) {
    for (name, value) in fields {
        append_block(block, name);
        append_block(block, value);
    }
    block.extend([0, 0]);
}

pub(crate) fn append_names(block: &mut Vec<u8>, names: &[Vec<u8>]) {
    for name in names {
        append_block(block, name);
    }
    block.push(0);
}
