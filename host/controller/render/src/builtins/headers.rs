//! `header_block`, which encodes headers in the format of HAProxy's `req.hdrs_bin`.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use minijinja::{Error, State, Value, value::ValueKind};

use super::{charge_bytes, invalid, lists::items};
use crate::sink::quoted;

/// Writes each name and value after its length. Two empty strings end a block, and the first of them ends a list of
/// names.
pub(super) fn header_block(state: &State, list: &Value) -> Result<String, Error> {
    let entries = items(state, list, "header_block")?;
    let has_values = entries.first().is_none_or(|first| first.as_str().is_none());
    let mut block = Vec::new();
    let mut push = |text: &str| {
        charge_bytes(state, text.len())?;
        push_length(&mut block, text.len());
        block.extend_from_slice(text.as_bytes());
        Ok::<_, Error>(())
    };
    for entry in &entries {
        if !has_values {
            push(name(entry)?)?;
            continue;
        }
        if entry.kind() != ValueKind::Seq || entry.len() != Some(2) {
            return Err(invalid(
                "`header_block` expects either a list of [name, value] pairs or a list of names",
            ));
        }
        let first = entry.get_item_by_index(0)?;
        let name = name(&first)?;
        push(name)?;
        // Surrounding white space is not part of a value, and HTTP/2 forbids it.
        push(value(name, &entry.get_item_by_index(1)?)?.trim_matches([' ', '\t']))?;
    }
    block.extend_from_slice(if has_values { &[0, 0] } else { &[0] });
    Ok(BASE64_STANDARD.encode(block))
}

/// Validates a header name (RFC 9110, section 5.1).
fn name(name: &Value) -> Result<&str, Error> {
    let text = name
        .as_str()
        .ok_or_else(|| invalid(format!("a header name must be a string, not {}", name.kind())))?;
    if text.is_empty()
        || !text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte))
    {
        return Err(invalid(format!("{} is not a valid header name", quoted(text))));
    }
    Ok(text)
}

/// Validates a header value. Errors do not quote it, because it may be a credential.
fn value(name: &str, value: &Value) -> Result<String, Error> {
    if !matches!(value.kind(), ValueKind::String | ValueKind::Number) {
        return Err(invalid(format!(
            "the value of header {} must be a string, not {}",
            quoted(name),
            value.kind()
        )));
    }
    let text = value.to_string();
    if text.contains(|c: char| c.is_control() && c != '\t') {
        return Err(invalid(format!(
            "the value of header {} contains a control character",
            quoted(name)
        )));
    }
    Ok(text)
}

/// Appends HAProxy's variable-length integer, whose first byte holds values below 240.
fn push_length(block: &mut Vec<u8>, mut length: usize) {
    let low_byte = |number: usize| number.to_le_bytes()[0];
    if length >= 240 {
        block.push(low_byte(length) | 0xf0);
        length = (length - 240) >> 4;
        while length >= 128 {
            block.push(low_byte(length) | 0x80);
            length = (length - 128) >> 7;
        }
    }
    block.push(low_byte(length));
}
