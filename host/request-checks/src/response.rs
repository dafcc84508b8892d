//! The responses that `jwt` and `oidc` give themselves.

use haptic_request::{Decision, Headers, Response};

/// Returns a plain text that no cache keeps.
pub(crate) fn respond(status: u16, text: &str, mut headers: Headers) -> Decision {
    headers.push(header("content-type", "text/plain; charset=utf-8"));
    headers.push(header("cache-control", "no-store"));
    Decision::Respond(Response { status, headers, body: format!("{text}\n").into() })
}

pub(crate) fn header(name: &str, value: impl Into<Vec<u8>>) -> (String, Vec<u8>) {
    (name.to_owned(), value.into())
}
