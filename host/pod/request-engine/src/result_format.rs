//! The layout of a call's result, which HAProxy's module writes and the rules of the snippet `_engine-call` read.
//!
//! `make generate` writes it to the snippet `_engine-result`.

use crate::Variables;

/// The positions in `txn.edits` of the blocks after the first, which has the names to remove from the request. A text that
/// ends before the third block has no edits of the response.
pub const REQUEST_FIELDS: usize = 256;
pub const RESPONSE_NAMES: usize = 1024;
pub const RESPONSE_FIELDS: usize = 1280;

/// The position of the second call's edits in a result for several calls. It follows empty edits of the response.
pub const LATER_EDITS: usize = RESPONSE_FIELDS + 2;
/// The room for the edits of each further call but the last.
pub const LATER_EDIT_BYTES: usize = 640;

/// Before HAProxy 3.4, the rules can add only these headers, whose values are the lines of `txn.edits` after the first.
pub const NAMED_HEADERS: [&str; 9] = [
    "X-Request-ID",
    "X-Forwarded-For",
    "X-Forwarded-Proto",
    "X-Forwarded-Host",
    "X-Forwarded-Port",
    "X-Real-IP",
    "X-Scheme",
    "X-Forwarded-Scheme",
    "X-Original-Forwarded-For",
];

/// The number of fields of `txn.decision` before those of the variables.
pub const DECISION_FIELDS: usize = 5;

/// The variable that a decision may override.
pub const BACKEND: &str = "txn.backend";

/// The variables that every result has, in the order of their fields. A rule scans the text up to its field, so the long
/// ones come last.
pub const VARIABLES: [ResultVariable; 8] = [
    ResultVariable::plain("txn.scheme", |variables| &variables.scheme),
    ResultVariable::plain("txn.listener", |variables| variables.listener.as_bytes()),
    ResultVariable::plain("txn.host", |variables| &variables.host),
    ResultVariable::plain("txn.route", |variables| variables.route.as_bytes()),
    ResultVariable::plain(BACKEND, |variables| variables.backend.as_bytes()),
    ResultVariable::plain("txn.path", |variables| &variables.path),
    ResultVariable::plain("txn.request_id", |variables| &variables.request_id),
    ResultVariable::escaped("txn.hsts", |variables| &variables.hsts),
];

/// The variables that only later calls read. They follow the others if a call ends before the decision.
pub const LATER_VARIABLES: [ResultVariable; 4] = [
    ResultVariable::plain("req.hop", |variables| flag(variables.is_from_trusted_proxy)),
    ResultVariable::plain("req.moved", |variables| flag(variables.is_moved)),
    ResultVariable::plain("txn.sent_target", |variables| &variables.sent_target),
    ResultVariable::escaped("txn.sent_forwarding", |variables| &variables.sent_forwarding),
];

/// A variable of HAProxy that the rules set from a field of the result.
#[derive(Clone, Copy)]
pub struct ResultVariable {
    pub name: &'static str,
    /// Whether the field is percent-encoded, because the value may have spaces.
    pub is_escaped: bool,
    pub read: fn(&Variables) -> &[u8],
}

/// Returns the text of a Boolean field.
pub fn flag(is_set: bool) -> &'static [u8] {
    if is_set { b"1" } else { b"" }
}

// === impl ResultVariable ===

impl ResultVariable {
    const fn plain(name: &'static str, read: fn(&Variables) -> &[u8]) -> Self {
        Self {
            name,
            is_escaped: false,
            read,
        }
    }

    const fn escaped(name: &'static str, read: fn(&Variables) -> &[u8]) -> Self {
        Self {
            name,
            is_escaped: true,
            read,
        }
    }
}
