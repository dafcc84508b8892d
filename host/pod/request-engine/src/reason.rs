//! The reasons for the responses that no backend has made. The access log and the traffic metrics have their names.
//!
//! `make generate` writes them to the snippet `_reason-names` and to `docs/reference/reasons.md`.

/// Declares [`Reason`] from rows of a variant, its name, its termination states and its description.
macro_rules! reasons {
    ($($variant:ident $name:literal [$($state:literal)*] $description:literal;)*) => {
        /// Why HAProxy has responded in the place of a backend.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Reason {
            $(#[doc = $description] $variant,)*
        }

        impl Reason {
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// Returns HAProxy's termination states that have this reason, unless a rule has named another.
            pub fn states(self) -> &'static [&'static str] {
                match self {
                    $(Self::$variant => &[$($state),*],)*
                }
            }

            pub fn description(self) -> &'static str {
                match self {
                    $(Self::$variant => $description,)*
                }
            }
        }
    };
}

impl Reason {
    /// Returns the reason with this name if it stands for a server that HAProxy has refused, and a setting can allow.
    pub fn refusal_from_name(name: &[u8]) -> Option<Self> {
        let refusals = [Self::PrivateDestination, Self::UntrustedCertificate];
        refusals.into_iter().find(|reason| reason.name().as_bytes() == name)
    }

    /// Returns the reason for a response of HAProxy that no rule has explained.
    pub fn from_state(state: &[u8]) -> Self {
        let has_state = |reason: &&Self| reason.states().iter().any(|known| known.as_bytes() == state);
        *Self::ALL.iter().find(has_state).unwrap_or(&Self::InternalError)
    }
}

reasons! {
    Unreadable "unreadable" [] "HAProxy could not read the request: it is malformed, too large or too slow.";
    BadRequest "bad_request" [] "The method, the target or a header is invalid, or the path is ambiguous.";
    TooLarge "too_large" [] "The URL or the body exceeds a limit.";
    ClientClosed "client_closed" ["CR" "CQ" "CC" "CH" "CD"] "The client left before the response.";
    ClientTimeout "client_timeout" ["cR" "cH" "cD"] "The client stopped sending its request.";
    Misdirected "misdirected" [] "The connection is for another host, or its client CA has changed.";

    NoRoute "no_route" [] "No route matches the request.";
    RouteClosed "route_closed" [] "The route is closed, because its access control cannot be enforced.";
    RouteInvalid "route_invalid" [] "The route has no valid backend or filter.";
    Redirect "redirect" [] "The route or the settings redirect the request.";
    Preflight "preflight" [] "The route's CORS options answer a preflight request.";
    FixedResponse "fixed_response" [] "The route has a fixed response, or its snippet returns one.";
    HealthCheck "health_check" [] "The request is for `health_path`. It is neither logged nor counted.";

    AddressDenied "address_denied" [] "An address list denies the client.";
    ClientCertificate "client_certificate" [] "The client has no certificate that the route accepts.";
    Unauthenticated "unauthenticated" [] "The request has no valid password, API key or token.";
    AuthDenied "auth_denied" [] "The service of `auth-url` denies the request.";
    PathDenied "path_denied" [] "A rewrite leads to a path that has other access control.";
    RateLimit "rate_limit" [] "The client exceeds a rate limit, or too many passwords await verification.";
    ConnectionLimit "connection_limit" [] "The client has too many concurrent requests.";
    CheckResponse "check_response" [] "A login, a JWT check or a plugin has responded. The field `checks` names it.";
    FirewallDenied "firewall_denied" [] "The firewall denies the request.";

    AuthUnavailable "auth_unavailable" [] "The service of `auth-url` has failed, or the agent could not verify a password.";
    CheckUnavailable "check_unavailable" [] "A login, a JWT check, a shared limit, a plugin or the firewall has failed.";

    NoEndpoints "no_endpoints" [] "The backend has no endpoint that is ready and healthy.";
    BadDestination "bad_destination" [] "An ExternalName does not resolve, or its address is always denied.";
    PrivateDestination "private_destination" [] "An ExternalName or the name in `auth-url` has a private address that the operator has not allowed.";
    UntrustedCertificate "untrusted_certificate" [] "The server of an ExternalName or of `auth-url` has no trusted certificate for its name.";
    BackendUnreachable "backend_unreachable" ["SC" "sC" "SQ"] "HAProxy could not connect to an endpoint.";
    QueueTimeout "queue_timeout" ["sQ"] "The request waited too long for a free connection.";
    BackendTimeout "backend_timeout" ["sH" "sD"] "The backend did not respond in time.";
    BackendClosed "backend_closed" ["SH" "SD" "DC" "DH"] "The backend closed the connection without a response.";
    InvalidResponse "invalid_response" ["PH" "PD"] "The response is malformed or too large, or a rule has denied it.";
    Replaced "replaced" ["LH"] "An error page, a plugin or a rule has replaced the backend's response.";

    Rule "rule" ["PR" "LR" "PT"] "An HAProxy rule has responded, usually one of your own.";
    InternalError "internal_error" [] "HAProxy or the request engine has failed. The agent's log has the error.";
}
