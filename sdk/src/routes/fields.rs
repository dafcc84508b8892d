//! The parts of a route. A field that the list omits is empty, false or `None`.

use std::borrow::Cow;

use serde::{Deserialize, Deserializer};

/// The object that declares a route. [`Route::labels`](super::Route::labels) returns its labels.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Owner<'a> {
    /// Such as `Ingress` or `HTTPRoute`.
    #[serde(borrow)]
    pub kind: Cow<'a, str>,
    /// Empty for a cluster-scoped object.
    #[serde(borrow)]
    pub namespace: Cow<'a, str>,
    /// The object's name.
    #[serde(borrow)]
    pub name: Cow<'a, str>,
    /// Its `creationTimestamp`, such as `2026-01-02T03:04:05Z`. An older object has a smaller text.
    #[serde(borrow)]
    pub created: Cow<'a, str>,
}

/// The listener that a route is attached to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Listener<'a> {
    /// The listener's name.
    #[serde(borrow)]
    pub name: Cow<'a, str>,
    /// Its Gateway as `NAMESPACE/NAME`, if it has one.
    #[serde(borrow)]
    pub gateway: Cow<'a, str>,
    /// Its port.
    pub port: Port,
}

/// The port of a listener.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Port {
    /// A port of its own.
    Number(u16),
    /// The shared HTTP port.
    Http,
    /// The shared HTTPS port.
    Https,
    /// A value that this SDK does not know.
    #[default]
    Unknown,
}

/// The kind of traffic that a route takes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Protocol {
    /// HTTP requests.
    Http,
    /// gRPC calls.
    Grpc,
    /// TLS connections, by server name.
    Tls,
    /// TCP connections.
    Tcp,
    /// A value that this SDK does not know.
    #[default]
    #[serde(other)]
    Unknown,
}

/// The requests that a route takes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct Match<'a> {
    /// How `path` is compared.
    #[serde(rename = "type")]
    pub kind: MatchType,
    /// The path or pattern.
    #[serde(borrow)]
    pub path: Cow<'a, str>,
    /// Whether the case of the path is ignored.
    pub ignore_case: bool,
    /// Further tests, such as `method POST` or `header x-canary`.
    pub conditions: Vec<String>,
}

/// The way in which a path is compared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum MatchType {
    /// The whole path.
    Exact,
    /// A prefix of whole segments.
    Prefix,
    /// A prefix of the text.
    Begin,
    /// A regular expression.
    Regex,
    /// All that no other route takes.
    Any,
    /// A value that this SDK does not know.
    #[default]
    #[serde(other)]
    Unknown,
}

/// What HAProxy does with a route's requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Action {
    /// Forwards them to a backend.
    Forward,
    /// Redirects them.
    Redirect,
    /// Responds without a backend.
    Respond,
    /// Responds with 403.
    Closed,
    /// Responds with 500 or 503.
    Error,
    /// Nothing, because an older object has the same host and match.
    Conflict,
    /// A value that this SDK does not know.
    #[serde(other)]
    Unknown,
}

/// A part of the URL that a route may change before it forwards a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Rewrite {
    /// The path.
    Path,
    /// The host name.
    Host,
    /// A value that this SDK does not know.
    #[serde(other)]
    Unknown,
}

/// A backend of a route.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct Backend<'a> {
    /// Its name in HAProxy.
    #[serde(borrow)]
    pub name: Cow<'a, str>,
    /// Its weight, if the route has several backends.
    pub weight: Option<u64>,
    /// The Service's namespace. Only the backends of the bundled libraries name a Service.
    #[serde(borrow)]
    pub namespace: Cow<'a, str>,
    /// The Service's name.
    #[serde(borrow)]
    pub service: Cow<'a, str>,
    /// The number or name of the Service's port.
    #[serde(borrow)]
    pub port: Cow<'a, str>,
    /// The number of the Service's port, also if the route names it. `None` if it is unknown.
    pub port_number: Option<u16>,
    /// `None` for an ordinary backend.
    pub role: Option<BackendRole>,
    /// Whether HAProxy uses TLS to it, and verifies its certificate.
    pub verified: bool,
}

/// The purpose of a backend that is not an ordinary one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum BackendRole {
    /// It gets copies of requests.
    Mirror,
    /// It provides error pages, or is the fallback.
    Errors,
    /// A value that this SDK does not know.
    #[serde(other)]
    Unknown,
}

/// The encryption of a route's connections. [`Route::tls_hosts`](super::Route::tls_hosts) returns `tls.hosts`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
#[non_exhaustive]
#[allow(clippy::struct_excessive_bools, reason = "the fields of the list")]
pub struct Tls {
    /// The certificate that HAProxy presents, or `None` without TLS.
    pub certificate: Option<Certificate>,
    /// Whether that certificate names the host. It may be the default one.
    pub valid: bool,
    /// Whether the owner names a Secret for the host that is not in use yet.
    pub pending: bool,
    /// Whether plain HTTP is redirected, or the listener has only TLS.
    pub required: bool,
    /// Whether the backend terminates TLS.
    pub passthrough: bool,
}

/// The certificate that HAProxy presents for a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Certificate {
    /// One that names the host.
    Own,
    /// One that is configured for the host, but does not name it.
    Other,
    /// The default one.
    Default,
    /// A value that this SDK does not know.
    #[serde(other)]
    Unknown,
}

/// The access control of a route. Only `login` and `networks` are guarantees.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Access {
    /// Whether every request needs credentials to reach a backend.
    pub login: bool,
    /// The only networks that reach a backend without credentials. Empty with `login`, and if any client can.
    pub networks: Vec<String>,
    /// The kinds of credentials that the route checks.
    pub methods: Vec<LoginMethod>,
    /// The names of its request handlers.
    pub plugins: Vec<String>,
    /// The names of its firewall applications.
    pub firewalls: Vec<String>,
}

/// A kind of credentials.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum LoginMethod {
    /// HTTP basic authentication.
    Password,
    /// An API key.
    ApiKey,
    /// A JSON Web Token.
    Jwt,
    /// A login with OpenID Connect.
    Oidc,
    /// An authentication service.
    External,
    /// mTLS.
    ClientCertificate,
    /// A value that this SDK does not know.
    #[serde(other)]
    Unknown,
}

/// The limits of a route.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct Limits {
    /// The rate limits of one client in one pod.
    pub rates: Vec<Rate>,
    /// Whether the route has a rate limit that all pods share.
    pub shared_rate: bool,
    /// The concurrent requests of one client.
    pub connections: Option<u64>,
    /// The size of a request body.
    pub body_bytes: Option<u64>,
    /// The bandwidth of a response.
    pub bytes_per_second: Option<u64>,
}

/// A rate limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct Rate {
    /// The sustained number of requests per second.
    pub per_second: f64,
    /// The size of a burst.
    pub burst: u64,
}

/// A string that is copied only if it has escapes. Inside a collection, serde would copy every `Cow`.
#[derive(PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub(super) struct Text<'a>(#[serde(borrow)] pub(super) Cow<'a, str>);

// === impl Port ===

impl<'de> Deserialize<'de> for Port {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(match &*Text::deserialize(deserializer)?.0 {
            "http" => Self::Http,
            "https" => Self::Https,
            number => number.parse().map_or(Self::Unknown, Self::Number),
        })
    }
}
