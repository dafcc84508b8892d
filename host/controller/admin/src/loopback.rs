//! Restricts the debug server to local clients and port-forwards, and protects it against DNS rebinding.
//!
//! A page on another site can make a browser send requests to a loopback address by resolving its own name to that
//! address. The `Host` header then carries that name, so only loopback names and addresses are accepted.

use std::net::IpAddr;

use axum::{
    extract::Request,
    http::{HeaderValue, StatusCode, header},
    middleware::Next,
    response::{IntoResponse as _, Response},
};

/// Rejects requests for non-loopback hosts, and sets headers that disable caching, framing and content sniffing.
pub(crate) async fn require_loopback(request: Request, next: Next) -> Response {
    let host = request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
    if !host.is_some_and(is_loopback) {
        const MESSAGE: &str = "this server only accepts requests for localhost and loopback addresses; use `kubectl port-forward` and \
             open http://localhost:PORT/\n";
        return (StatusCode::MISDIRECTED_REQUEST, MESSAGE).into_response();
    }
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    for (name, value) in [
        (header::CACHE_CONTROL, "no-store"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::X_FRAME_OPTIONS, "DENY"),
        (header::REFERRER_POLICY, "no-referrer"),
    ] {
        headers.entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

/// Returns whether a `Host` header value, with or without a port, names a loopback address.
fn is_loopback(host: &str) -> bool {
    let name = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => host.rsplit_once(':').map_or(host, |(name, _)| name),
    };
    let name = name.trim_end_matches('.').to_ascii_lowercase();
    name.parse::<IpAddr>()
        .map_or_else(|_| is_local_name(&name), |address| address.to_canonical().is_loopback())
}

/// Returns whether `name` always refers to the local machine, regardless of DNS (RFC 6761).
fn is_local_name(name: &str) -> bool {
    name == "localhost" || name.ends_with(".localhost")
}

#[cfg(test)]
mod tests {
    use super::is_loopback;

    #[test]
    fn accepts_only_loopback_hosts() {
        for host in [
            "localhost",
            "localhost:8081",
            "LOCALHOST.:1",
            "127.0.0.1",
            "127.9.8.7:8081",
            "[::1]:8081",
            "[::1]",
            "[::ffff:7f00:1]",
        ] {
            assert!(is_loopback(host), "{host}");
        }
        for host in [
            "",
            ":8081",
            "example.com",
            "localhost.example.com:80",
            "notlocalhost",
            "10.0.0.1:8081",
            "[2001:db8::1]:80",
        ] {
            assert!(!is_loopback(host), "{host}");
        }
    }
}
