//! Errors in the form that gRPC clients read.

use crate::{Reply, Request};

/// Turns an error or a redirect into a response with only a gRPC status, if the request is a gRPC call.
///
/// gRPC-Web keeps the HTTP status, because a script of another origin could not read these headers. So does the request of
/// an `auth-url`, which has the client's `Content-Type` and takes the status 200 for an approval.
pub(super) fn adapt(reply: Reply, request: &Request<'_>) -> Reply {
    let subtype = || request.headers.last("content-type")?.strip_prefix(b"application/grpc");
    let may_be_call = || request.method == b"POST" && !request.headers.has("x-haptic-depth");
    if reply.status < 300 || !may_be_call() || !matches!(subtype(), Some([] | [b'+' | b';', ..])) {
        return reply;
    }
    let (code, reason) = match reply.status {
        300..400 => (9, "the route redirects"),
        400 => (3, "bad request"),
        401 => (16, "authentication required"),
        403 => (7, "forbidden"),
        404 => (12, "not found"),
        413 => (8, "the request body is too large"),
        429 => (8, "too many requests"),
        500 => (13, "internal error"),
        502..=504 => (14, "service unavailable"),
        _ => (2, "the request is rejected"),
    };
    let message = format!("{reason} (HTTP status {})", reply.status).into();
    let mut headers = reply.headers;
    headers.retain(|(name, _)| name != b"content-type");
    let own = [
        ("content-type", "application/grpc".into()),
        ("grpc-status", code.to_string().into()),
        ("grpc-message", message),
    ];
    headers.extend(own.map(|(name, value): (&str, Vec<u8>)| (name.into(), value)));
    Reply::empty(reply.reason, 200, headers)
}
