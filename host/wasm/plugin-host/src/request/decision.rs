//! Validates a decision before HAProxy applies it.

use haptic_request_api::{Decision, HeaderEdit};
use thiserror::Error;

/// With its headers, a response must fit into one SPOE frame.
const MAX_BODY_BYTES: usize = 16 << 10;

/// The limit for the request and for the response, each of which has 16 KiB for edits in HAProxy's buffer.
const MAX_HEADER_BYTES: usize = 12 << 10;

/// The separate limit for the request's `cookie`. A check that removes its own cookie must repeat all the others.
const MAX_COOKIE_BYTES: usize = 24 << 10;

/// The bytes charged for each field besides its name and value.
const FIELD_OVERHEAD_BYTES: usize = 4;

/// HAProxy's limit.
const MAX_NAME_BYTES: usize = 255;

/// The fields that determine a message's destination, length or connection.
const RESERVED_NAMES: [&str; 6] = [
    "host",
    "content-length",
    "transfer-encoding",
    "connection",
    "upgrade",
    "te",
];
const RESERVED_PREFIX: &str = "x-haptic-";

/// The rule that a decision violates. It never quotes a value, which may be a credential.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum InvalidDecision {
    #[error("a header name is not an HTTP token of 1 to {MAX_NAME_BYTES} bytes")]
    Name,
    #[error("the header `{0}` is reserved")]
    ReservedName(String),
    #[error("the value of the header `{0}` contains a control character")]
    Value(String),
    #[error("the status {0} is not between 200 and 599")]
    Status(u16),
    #[error("the body has {0} bytes, more than {MAX_BODY_BYTES}")]
    BodySize(usize),
    #[error("the headers have {0} bytes, more than {MAX_HEADER_BYTES}")]
    HeaderSize(usize),
    #[error("the request's cookies have {0} bytes, more than {MAX_COOKIE_BYTES}")]
    CookieSize(usize),
}

/// Validates the decision of a plugin or of a built-in check.
pub fn validate_decision(decision: &Decision) -> Result<(), InvalidDecision> {
    let mut request_bytes = 0;
    let mut response_bytes = 0;
    let mut cookie_bytes = 0;
    match decision {
        Decision::Continue {
            request_edits,
            response_edits,
            ..
        } => {
            for (name, value) in request_edits.iter().map(field) {
                let total = if name == "cookie" {
                    &mut cookie_bytes
                } else {
                    &mut request_bytes
                };
                *total += validate_field(name, value)?;
            }
            for (name, value) in response_edits.iter().map(field) {
                response_bytes += validate_field(name, value)?;
            }
        }
        Decision::Respond(response) => {
            if !(200..=599).contains(&response.status) {
                return Err(InvalidDecision::Status(response.status));
            }
            if response.body.len() > MAX_BODY_BYTES {
                return Err(InvalidDecision::BodySize(response.body.len()));
            }
            for (name, value) in &response.headers {
                response_bytes += validate_field(name, value)?;
            }
        }
    }
    let header_bytes = request_bytes.max(response_bytes);
    if header_bytes > MAX_HEADER_BYTES {
        return Err(InvalidDecision::HeaderSize(header_bytes));
    }
    if cookie_bytes > MAX_COOKIE_BYTES {
        return Err(InvalidDecision::CookieSize(cookie_bytes));
    }
    Ok(())
}

/// Validates a header field, and returns its size.
pub(super) fn validate_field(name: &str, value: &[u8]) -> Result<usize, InvalidDecision> {
    if !(1..=MAX_NAME_BYTES).contains(&name.len()) || !name.bytes().all(is_token_byte) {
        return Err(InvalidDecision::Name);
    }
    let has_reserved_prefix = name
        .get(..RESERVED_PREFIX.len())
        .is_some_and(|start| spells(start, RESERVED_PREFIX));
    if has_reserved_prefix || RESERVED_NAMES.iter().any(|reserved| spells(name, reserved)) {
        return Err(InvalidDecision::ReservedName(name.to_owned()));
    }
    if value.iter().any(|byte| byte.is_ascii_control() && *byte != b'\t') {
        return Err(InvalidDecision::Value(name.to_owned()));
    }
    Ok(name.len() + value.len() + FIELD_OVERHEAD_BYTES)
}

fn field(edit: &HeaderEdit) -> (&str, &[u8]) {
    match edit {
        HeaderEdit::Set(name, value) | HeaderEdit::Add(name, value) => (name, value),
        HeaderEdit::Remove(name) => (name, &[]),
    }
}

fn is_token_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte)
}

/// Compares names as edits do: in any case, and with `_` for `-`.
fn spells(name: &str, canonical: &str) -> bool {
    let normalized = name
        .bytes()
        .map(|byte| if byte == b'_' { b'-' } else { byte.to_ascii_lowercase() });
    name.len() == canonical.len() && normalized.eq(canonical.bytes())
}
