//! The parts of a policy that select a backend or edit a response.

use serde::{Deserialize, Serialize};

use super::is_default;

/// A regular expression, and the text that replaces a match.
pub type Replacement = [String; 2];

/// A response that needs no backend.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FixedResponse {
    /// A status from 200 to 599.
    pub status: u16,
    /// The body.
    #[serde(default, skip_serializing_if = "is_default")]
    pub body: String,
    /// The value of `Content-Type`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub content_type: Option<String>,
}

/// The edits of a response's redirects and cookies.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Replacements {
    /// The replacements in the URL of a redirect.
    #[serde(default, skip_serializing_if = "is_default")]
    pub location: Vec<Replacement>,
    /// The replacements in the path of a cookie.
    #[serde(default, skip_serializing_if = "is_default")]
    pub path: Vec<Replacement>,
    /// The replacements in the domain of a cookie.
    #[serde(default, skip_serializing_if = "is_default")]
    pub domain: Vec<Replacement>,
    /// The variables of the request that the replacements use.
    #[serde(default, skip_serializing_if = "is_default")]
    pub variables: Vec<String>,
}

/// A backend that takes some requests of a route.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Canary {
    /// Its name.
    pub backend: String,
    /// Its share of `total`.
    pub weight: u64,
    /// The sum of both weights.
    pub total: u64,
    /// The request header that selects a backend.
    #[serde(default, skip_serializing_if = "is_default")]
    pub header: Option<String>,
    /// The value of `header` that selects the canary.
    #[serde(default, skip_serializing_if = "is_default")]
    pub value: Option<String>,
    /// A regular expression for such values.
    #[serde(default, skip_serializing_if = "is_default")]
    pub pattern: Option<String>,
    /// The cookie that selects a backend.
    #[serde(default, skip_serializing_if = "is_default")]
    pub cookie: Option<String>,
    /// Whether a session stays with the backend that it has.
    #[serde(default, skip_serializing_if = "is_default")]
    pub sticky: bool,
}

/// A cookie that names a server.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Affinity {
    /// The name of the cookie.
    pub name: String,
    /// The attributes that follow its value.
    pub attributes: String,
    /// Whether it has the attribute `Secure`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub secure: bool,
    /// Whether a response that sets it must not be cached.
    #[serde(default, skip_serializing_if = "is_default")]
    pub private: bool,
    /// The backends of a split route, each with its mark in the cookie.
    #[serde(default, skip_serializing_if = "is_default")]
    pub backends: Vec<[String; 2]>,
}

/// The receiver of a subrequest or a copy.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Destination {
    /// The backend that connects to it.
    pub backend: String,
    /// The value of `Host`.
    pub host: String,
    /// The path and the query.
    pub path: String,
    /// The host name to resolve, if the backend has no fixed servers.
    #[serde(default, skip_serializing_if = "is_default")]
    pub name: Option<String>,
    /// The port for that name or address.
    #[serde(default, skip_serializing_if = "is_default")]
    pub port: u64,
    /// The IP address, if the URL has one.
    #[serde(default, skip_serializing_if = "is_default")]
    pub address: Option<String>,
    /// The option that decides whether it gets the request body.
    #[serde(default, skip_serializing_if = "is_default")]
    pub body: Option<String>,
}

/// A Service that supplies error pages.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ErrorPages {
    /// The statuses whose responses are replaced.
    pub statuses: String,
    /// The name of the route's Service, which the request for the page includes.
    pub service: String,
    /// The port of that Service.
    pub port: String,
    /// The receiver of that request.
    pub destination: Destination,
}
