//! The effective policy of a route.

use serde::{Deserialize, Serialize};

use crate::is_default;

/// What HAProxy does with a route's requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Action {
    /// Forwards them to a backend.
    #[default]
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
}

/// The access control of a route. Only `login` and `networks` are guarantees.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Access {
    /// Whether every request needs credentials to reach a backend.
    #[serde(default, skip_serializing_if = "is_default")]
    pub login: bool,
    /// The only networks that reach a backend without credentials. Empty with `login`, and if any client can.
    #[serde(default, skip_serializing_if = "is_default")]
    pub networks: Vec<String>,
    /// The kinds of credentials that the route checks.
    #[serde(default, skip_serializing_if = "is_default")]
    pub methods: Vec<LoginMethod>,
    /// The names of its request handlers.
    #[serde(default, skip_serializing_if = "is_default")]
    pub plugins: Vec<String>,
    /// The names of its firewall applications.
    #[serde(default, skip_serializing_if = "is_default")]
    pub firewalls: Vec<String>,
}

/// A kind of credentials.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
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
}

/// The limits of a route.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Limits {
    /// The rate limits of one client in one pod.
    #[serde(default, skip_serializing_if = "is_default")]
    pub rates: Vec<Rate>,
    /// Whether the route has a rate limit that all pods share.
    #[serde(default, skip_serializing_if = "is_default")]
    pub shared_rate: bool,
    /// The concurrent requests of one client.
    #[serde(default, skip_serializing_if = "is_default")]
    pub connections: Option<u64>,
    /// The size of a request body.
    #[serde(default, skip_serializing_if = "is_default")]
    pub body_bytes: Option<u64>,
    /// The bandwidth of a response.
    #[serde(default, skip_serializing_if = "is_default")]
    pub bytes_per_second: Option<u64>,
}

/// A rate limit.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Rate {
    /// The sustained number of requests per second.
    pub per_second: f64,
    /// The number of requests that may come at once.
    pub burst: u64,
}

/// A part of the URL that a route may change before it forwards a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Rewrite {
    /// The path.
    Path,
    /// The host name.
    Host,
}
