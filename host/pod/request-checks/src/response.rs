//! The decisions that `jwt` and `oidc` have in common.

use haptic_request_api::{CheckRequest, Decision, HeaderEdit, Headers, Response};

/// Returns a plain text that no cache keeps.
pub(crate) fn respond(status: u16, text: &str, mut headers: Headers) -> Decision {
    headers.push(header("content-type", "text/plain; charset=utf-8"));
    headers.push(header("cache-control", "no-store"));
    Decision::Respond(Response {
        status,
        headers,
        body: format!("{text}\n").into(),
    })
}

pub(crate) fn header(name: &str, value: impl Into<Vec<u8>>) -> (String, Vec<u8>) {
    (name.to_owned(), value.into())
}

/// Returns whether the request is a CORS preflight as browsers send it: without credentials or a body.
pub(crate) fn is_preflight(request: &CheckRequest) -> bool {
    let has = |name| request.header_values(name).next().is_some();
    request.method == "OPTIONS"
        && has("origin")
        && has("access-control-request-method")
        && !["authorization", "transfer-encoding", "x-http-method-override"]
            .into_iter()
            .any(has)
        && request.header_values("content-length").all(|length| length == b"0")
}

/// Lets a request continue without the headers that carry an identity.
pub(crate) fn anonymous<'a>(headers: impl Iterator<Item = &'a str>) -> Decision {
    let request_edits = headers.map(|name| HeaderEdit::Remove(name.to_owned())).collect();
    Decision::Continue {
        request_edits,
        response_edits: Vec::new(),
        claims: None,
    }
}
