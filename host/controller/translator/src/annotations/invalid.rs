//! The effect of an invalid value. A typing error must not lift the protection that its key asks for.

/// The options that switch the HTTPS redirect on, including the parameters of other controllers.
const REDIRECTS: [&str; 4] = [
    "https-redirect",
    "ingress-ssl-redirect",
    "nginx-force-ssl-redirect",
    "nginx-ssl-redirect",
];
/// The options that limit a client, including the parameters of other controllers.
const LIMITS: [&str; 8] = [
    "connection-limit",
    "haproxytech-period",
    "haproxytech-requests",
    "ingress-rps",
    "max-body-size",
    "nginx-rpm",
    "nginx-rps",
    "rate-limit",
];
/// The options that edit headers or replace the response, including the parameters of other controllers.
const EDITS: [&str; 12] = [
    "fixed-response-status",
    "ingress-headers",
    "ingress-request-add",
    "ingress-request-set",
    "ingress-response-add",
    "ingress-response-set",
    "nginx-forwarded-prefix",
    "remove-request-headers",
    "remove-response-headers",
    "request-headers",
    "response-headers",
    "upstream-host",
];
/// The native options that decide how a backend is reached and trusted.
const CONNECTION: [&str; 6] = [
    "backend-ca-secret",
    "backend-client-secret",
    "backend-protocol",
    "backend-server-name",
    "backend-skip-tls-verify",
    "tls-passthrough",
];

/// Returns whether the native option decides how a backend is reached. It must not be empty.
pub(super) fn is_connection(option: &str) -> bool {
    CONNECTION.contains(&option)
}

/// Returns whether no request may reach a backend without this native option. An invalid value fails an Ingress, and
/// closes the routes of a RoutePolicy.
pub(super) fn is_essential(option: &str) -> bool {
    is_connection(option) || ["backend-snippet", "request-header"].contains(&option)
}

/// Returns whether an invalid text of this option counts as `true`. One that plainly means "off" is only skipped.
pub(super) fn counts_as_true(option: &str, text: &str) -> bool {
    REDIRECTS.contains(&option) && values::switch(text) != Some(false)
}

/// Returns whether the option is a limit. No value can be guessed for one, so an invalid one closes the routes.
pub(super) fn is_limit(option: &str) -> bool {
    LIMITS.contains(&option)
}

/// Returns whether the option is an edit. An invalid one closes the routes, because a backend may trust a header that the
/// route sets or removes. Unlike a restriction, an edit may be empty.
pub(crate) fn is_edit(option: &str) -> bool {
    EDITS.contains(&option)
}
