//! The interface through which the engine reads maps and calls services. Its caller implements it.
//!
//! Besides the maps of routes, which the crate `route-model` describes, the engine reads these:
//!
//! | Map | Key | Value |
//! |---|---|---|
//! | `shared-hosts.map` | A host | The shared Gateway that holds it, or `-` for the Ingresses |
//! | `shared-parents.map` | The domain of an Ingress's wildcard | The same |
//! | `shared-domains.map` | The domain of a route's wildcard | The same |
//! | `decoded-hosts.map` | A host or a listener | Whether the other readings of a path are checked |
//! | `closed-paths.map` | Namespace, host and path prefix | Whether that namespace's routes are closed there |
//! | `closed-namespaces.map` | A namespace | Whether it has closed paths |
//! | `auth-endpoints.map` | Namespace and an `auth-url` | Whether it keeps `X-Forwarded-Method` and `-Uri` |
//! | `credentials.map` | Secret and user | A hash, or a digest that also names a user in the userlist |
//! | `credentials.map` | `crypt` and a digest | The hash for the agent |
//! | `credentials.map` | Secret and the SHA-256 of an API key | The consumer |
//!
//! `client-cas.map` maps an SNI name, alone or with the digest of its own certificate, to the Secret whose CA the
//! crt-list entry uses. `client-ca-versions.map` has a digest of that Secret's CA and revocation list.

use std::{fmt::Arguments, net::IpAddr, rc::Rc, time::Duration};

use crate::{
    Field, GroupRanges, HeaderEdits, Headers, Reason, Reply, Search,
    auth_cache::AuthCacheKey,
    passwords::{PasswordAttempt, PasswordVerdict},
    rates::RateLimit,
};

/// The route maps, and the services that a decision may wait for.
pub trait Environment {
    /// Returns the value of the key, or in a [prefix map](MapName::is_prefix) that of the longest key which starts it.
    /// A key that cannot be looked up is [`EngineError::KeyTooLong`], never a missing entry.
    fn lookup(&mut self, map: MapName, key: &[u8]) -> Result<Option<Rc<str>>, Interrupt>;

    /// Returns the length of the prefix in [`MapName::PathPrefix`] that matched `key` and returned `value`.
    fn prefix_length(&mut self, key: &[u8], value: &str) -> Result<usize, Interrupt>;

    /// Matches [`Search::source`] with PCRE2, and charges the CPU time to a tenant.
    fn search(&mut self, tenant: &str, search: Search<'_>) -> Result<Option<GroupRanges>, Interrupt>;

    /// Charges the engine's work since the last charge to a tenant.
    fn charge(&mut self, tenant: &str) -> Result<(), Interrupt>;

    /// Returns a random number that is less than `limit`.
    fn draw(&mut self, limit: u64) -> u64;

    /// Returns a marker for loop detection. It is constant for each purpose within this pod, and no client can compute
    /// it.
    fn mark(&mut self, purpose: &str) -> Result<String, Interrupt>;

    fn tls_session(&mut self) -> Result<Rc<TlsSession>, Interrupt>;

    /// Returns whether the Ingress maps have delegated the request to a Gateway. That happens on a half-moved host,
    /// where Ingresses still serve some paths and a Gateway serves the rest.
    fn is_moved_path(&mut self) -> Result<bool, Interrupt>;

    /// Counts the request under a key until it ends, and returns the number of requests that have the key.
    fn count_connection(&mut self, key: &str) -> Result<u64, Interrupt>;

    /// Counts the request and returns true, unless it exceeds one of the rates.
    fn admit(&mut self, limit: RateLimit<'_>) -> Result<bool, Interrupt>;

    fn verify_password(&mut self, attempt: PasswordAttempt<'_>) -> Result<PasswordVerdict, Interrupt>;

    /// Sends a request without a body. Returns `None` if there is no response.
    fn fetch(&mut self, request: &Subrequest) -> Result<Option<Rc<Subresponse>>, Interrupt>;

    /// Returns the response of an authentication service that [`Self::cache_response`] has kept, until it expires.
    fn cached_response(&mut self, _tenant: &str, _key: &AuthCacheKey) -> Result<Option<Rc<Subresponse>>, Interrupt> {
        Ok(None)
    }

    fn cache_response(&mut self, _tenant: &str, _key: AuthCacheKey, _response: &Subresponse, _lifetime: Duration) {}

    /// Runs checks in the request host. Returns `None` if it has no result.
    fn run_checks(&mut self, call: CheckCall<'_>) -> Result<Option<Rc<CheckResult>>, Interrupt>;

    /// Returns whether the engine may decide on [`crate::Action::Upload`] for a body that exceeds a buffer. This is
    /// false after an upload.
    fn may_upload(&mut self) -> Result<bool, Interrupt> {
        Ok(false)
    }

    /// Runs the response phases of plugins on a reply. Returns `None` if the request host has no result.
    fn review(&mut self, _checks: &ResponseChecks, _reply: &Reply) -> Result<Option<Rc<Review>>, Interrupt> {
        Ok(Some(Rc::default()))
    }

    /// Sends the request, with this path, query and headers, to firewall applications.
    fn inspect(&mut self, names: &[&str], target: &[u8], headers: &Headers<'_>) -> Result<FirewallVerdict, Interrupt>;

    /// Returns an ID for a request that has none.
    fn create_request_id(&mut self) -> Vec<u8> {
        b"00000000-0000-4000-8000-000000000000".to_vec()
    }

    /// Returns the time since 1970.
    fn now(&mut self) -> Duration {
        Duration::ZERO
    }

    /// Returns whether load balancers should stop sending requests to this pod.
    fn is_draining(&mut self) -> Result<bool, Interrupt> {
        Ok(false)
    }

    /// Reports an error after which the request continues, to the backend `haptic-invalid`.
    fn report(&mut self, error: EngineError) {
        self.note(format_args!("{error}"));
    }

    /// Records a step of the decision. The text has no credentials.
    fn note(&mut self, _step: Arguments<'_>) {}
}

/// The environment does not have a result yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pending;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interrupt {
    /// See [`Pending`].
    Pending,
    Failed(EngineError),
}

/// A reason to fail a request. The status is 414 for [`Self::KeyTooLong`], and otherwise 500.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EngineError {
    #[error("a route has an unknown or invalid field")]
    InvalidTarget,
    #[error("a route has an invalid regular expression")]
    InvalidPattern,
    #[error("a route's regular expression backtracks too much")]
    Backtracking,
    #[error("the routes of a namespace take too much time")]
    OverBudget,
    #[error("the routes of a path are too large")]
    RoutesTooLarge,
    #[error("routes.map lacks a fragment")]
    MissingFragment,
    #[error("a route's variables expand to too much text")]
    ExpansionTooLarge,
    #[error("the client has no IP address")]
    NoClientAddress,
    #[error("the request's host is not a DNS name")]
    InvalidRemoteName,
    #[error("a password is too long for its hash's rounds")]
    PasswordTooCostly,
    #[error("the request is too long for a map lookup")]
    KeyTooLong,
    #[error("a route's rewrites form a cycle")]
    RewriteCycle,
    #[error("a route's auth-url leads back to a route with an auth-url too often")]
    AuthCycle,
    #[error("the authentication service has not responded")]
    AuthUnavailable,
    #[error("the authentication service was not asked: {}", .0.description())]
    AuthRefused(Reason),
    #[error("the authentication service has responded with the unexpected status {0}")]
    AuthStatus(u16),
    #[error("the firewall has failed")]
    Firewall,
    #[error("a call to the proxy has failed")]
    Proxy,
}

/// The maps that the engine reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MapName {
    PathExact,
    PathPrefixExact,
    PathPrefix,
    HostDefault,
    PathRegex,
    PathRegexTargets,
    DecodedHosts,
    ClosedNamespaces,
    ClosedPaths,
    Listeners,
    Routes,
    SharedDomains,
    Credentials,
    AuthEndpoints,
    SharedHosts,
    SharedParents,
    HttpsRedirect,
    Hsts,
    RetriedBackends,
    /// Its keys are networks, and a lookup takes the text of an address.
    TrustedProxies,
}

/// The TLS connection of a request. Each text is empty if the connection lacks it.
#[derive(Debug, Default)]
pub struct TlsSession {
    pub protocol: Vec<u8>,
    pub cipher: Vec<u8>,
    pub server_name: Vec<u8>,
    /// The client's certificate, which may not be verified.
    pub certificate: Vec<u8>,
    pub subject: Vec<u8>,
    pub issuer: Vec<u8>,
    pub common_name: Vec<u8>,
    pub serial: Vec<u8>,
    /// The client CAs of the server name and of its wildcard, or `-`, if a handshake has verified the certificate.
    pub verified_cas: Option<[String; 2]>,
    pub is_verified_by_listener: bool,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Subrequest {
    pub backend: String,
    /// The server, if the backend has none of its own.
    pub remote: Option<Remote>,
    pub method: String,
    pub target: Vec<u8>,
    pub headers: Vec<Field>,
    pub reads_body: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Remote {
    pub name: String,
    pub port: u64,
    pub address: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub struct Subresponse {
    pub status: u16,
    pub headers: Vec<Field>,
    /// `None` unless the subrequest reads the body, and all of it fits into a buffer.
    pub body: Option<Vec<u8>>,
    /// Set if HAProxy has refused the service's address or certificate. The other fields are then empty.
    pub refusal: Option<Reason>,
}

#[derive(Clone, Copy)]
pub struct CheckCall<'a> {
    pub ids: &'a [&'a str],
    pub client: Option<IpAddr>,
    pub headers: &'a Headers<'a>,
    pub reads_body: bool,
    /// Whether the checks belong to an outer object, such as the route's Gateway.
    pub is_outer: bool,
}

#[derive(Debug)]
pub enum CheckResult {
    Continue {
        request: HeaderEdits,
        response: HeaderEdits,
        target: TargetEdit,
    },
    Respond {
        status: u16,
        headers: Vec<Field>,
        body: Vec<u8>,
        /// Whether the response stands for a check that has made no decision.
        has_failed: bool,
    },
}

/// The path and the query that checks have set for the backend.
#[derive(Debug, Default, PartialEq)]
pub struct TargetEdit {
    pub path: Option<Vec<u8>>,
    /// An empty one removes the query.
    pub query: Option<Vec<u8>>,
}

/// The plugins that inspect a response, and the request data that they receive.
pub struct ResponseChecks {
    /// Separated by commas.
    pub ids: String,
    /// Whether the response continues if they have no result.
    pub are_optional: bool,
    pub client: Option<IpAddr>,
    pub method: Vec<u8>,
    pub authority: Vec<u8>,
    pub target: Vec<u8>,
}

/// The result of the [`ResponseChecks`].
#[derive(Debug, Default)]
pub struct Review {
    /// The status, headers and body of another response.
    pub replacement: Option<(u16, Vec<Field>, Vec<u8>)>,
    /// The edits by the ID of their check.
    pub edits: Vec<(String, HeaderEdits)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FirewallVerdict {
    Admitted,
    Denied(u16),
}

// === impl Interrupt ===

impl From<EngineError> for Interrupt {
    fn from(error: EngineError) -> Self {
        Self::Failed(error)
    }
}

// === impl MapName ===

impl MapName {
    pub const ALL: [Self; 20] = [
        Self::PathExact,
        Self::PathPrefixExact,
        Self::PathPrefix,
        Self::HostDefault,
        Self::PathRegex,
        Self::PathRegexTargets,
        Self::DecodedHosts,
        Self::ClosedNamespaces,
        Self::ClosedPaths,
        Self::Listeners,
        Self::Routes,
        Self::SharedDomains,
        Self::Credentials,
        Self::AuthEndpoints,
        Self::SharedHosts,
        Self::SharedParents,
        Self::HttpsRedirect,
        Self::Hsts,
        Self::RetriedBackends,
        Self::TrustedProxies,
    ];

    pub fn file(self) -> &'static str {
        match self {
            Self::PathExact => "maps/path-exact.map",
            Self::PathPrefixExact => "maps/path-prefix-exact.map",
            Self::PathPrefix => "maps/path-prefix.map",
            Self::HostDefault => "maps/host-default.map",
            Self::PathRegex => "maps/path-regex.map",
            Self::PathRegexTargets => "maps/path-regex-targets.map",
            Self::DecodedHosts => "maps/decoded-hosts.map",
            Self::ClosedNamespaces => "maps/closed-namespaces.map",
            Self::ClosedPaths => "maps/closed-paths.map",
            Self::Listeners => "maps/listeners.map",
            Self::Routes => "maps/routes.map",
            Self::SharedDomains => "maps/shared-domains.map",
            Self::Credentials => "maps/credentials.map",
            Self::AuthEndpoints => "maps/auth-endpoints.map",
            Self::SharedHosts => "maps/shared-hosts.map",
            Self::SharedParents => "maps/shared-parents.map",
            Self::HttpsRedirect => "maps/https-redirect.map",
            Self::Hsts => "maps/hsts.map",
            Self::RetriedBackends => "maps/retried-backends.map",
            Self::TrustedProxies => "maps/haptic-trusted-proxies.map",
        }
    }

    pub fn is_prefix(self) -> bool {
        matches!(
            self,
            Self::PathPrefix | Self::PathRegex | Self::ClosedPaths | Self::Routes | Self::AuthEndpoints
        )
    }
}
