//! The parts of a policy that can deny a request.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Destination, is_default};
use crate::{Block, Header};

/// Access control and limits that a request must pass first, and that the rest of its policy cannot weaken.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AccessControl {
    /// Lists of networks, of which the first that has the client decides. Each is `all`, networks with commas, or a
    /// [`ListReference`](crate::ListReference).
    #[serde(default, skip_serializing_if = "is_default")]
    pub addresses: Vec<(AddressAction, String)>,
    /// The request header that has the client's address.
    #[serde(default, skip_serializing_if = "is_default")]
    pub address_header: Option<String>,
    /// The networks, with commas, whose peers may name the client in a header.
    #[serde(default, skip_serializing_if = "is_default")]
    pub trusted_proxies: Option<String>,
    /// A password check.
    #[serde(default, skip_serializing_if = "is_default")]
    pub basic: Option<BasicAuth>,
    /// An API key check.
    #[serde(default, skip_serializing_if = "is_default")]
    pub api_key: Option<ApiKey>,
    /// An authentication service.
    #[serde(default, skip_serializing_if = "is_default")]
    pub auth: Option<ExternalAuth>,
    /// A client certificate check, which `satisfy_any` does not affect.
    #[serde(default, skip_serializing_if = "is_default")]
    pub certificate: Option<ClientCertificate>,
    /// Whether one of `addresses`, `basic`, `api_key` and `auth` is enough.
    #[serde(default, skip_serializing_if = "is_default")]
    pub satisfy_any: bool,
    /// The limits of one client.
    #[serde(default, skip_serializing_if = "is_default")]
    pub limits: Option<Limits>,
}

/// HTTP basic authentication.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BasicAuth {
    /// The name of the list of users.
    pub secret: String,
    /// The realm of the challenge.
    pub realm: String,
    /// Whether the backend gets the header `Authorization`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub forward: bool,
}

/// An API key in a request header.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ApiKey {
    /// The name of the list of keys.
    pub secret: String,
    /// The request header that has the key.
    pub header: String,
    /// The request header that gets the name of the key.
    #[serde(default, skip_serializing_if = "is_default")]
    pub consumer: Option<String>,
}

/// A service that decides on each request.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
pub struct ExternalAuth {
    /// The receiver of the subrequest.
    pub destination: Destination,
    /// The method of the subrequest.
    #[serde(default, skip_serializing_if = "is_default")]
    pub method: Option<String>,
    /// The URL to which a client without credentials is redirected.
    #[serde(default, skip_serializing_if = "is_default")]
    pub signin: Option<String>,
    /// The headers of the service's response that the backend gets.
    #[serde(default, skip_serializing_if = "is_default")]
    pub copy: Option<Vec<String>>,
    /// The headers to set on the subrequest.
    #[serde(default, skip_serializing_if = "is_default")]
    pub request: Vec<Header>,
    /// The directives of an nginx snippet for the subrequest.
    #[serde(default, skip_serializing_if = "is_default")]
    pub block: Option<Block>,
    /// Whether the client gets the service's cookies also with a backend's error.
    #[serde(default, skip_serializing_if = "is_default")]
    pub always_set_cookie: bool,
    /// Whether the client gets the service's redirects.
    #[serde(default, skip_serializing_if = "is_default")]
    pub redirects: bool,
    /// Whether every status other than 2xx is a denial, and none is an error.
    #[serde(default, skip_serializing_if = "is_default")]
    pub fail_any: bool,
    /// Whether the client gets the service's own response after a denial.
    #[serde(default, skip_serializing_if = "is_default")]
    pub relay: bool,
    /// The start of the paths that skip the service.
    #[serde(default, skip_serializing_if = "is_default")]
    pub exempt: Option<String>,
    /// The request headers that the service gets. Without it, the service gets all.
    #[serde(default, skip_serializing_if = "is_default")]
    pub only: Option<Vec<String>>,
}

/// The verification of a client certificate.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientCertificate {
    /// The CA that must have issued it. Empty for the validation of the listener.
    pub ca: String,
    /// Whether a request without a valid certificate is denied.
    pub required: bool,
    /// The URL to which a denied client is redirected.
    #[serde(default, skip_serializing_if = "is_default")]
    pub error_page: Option<String>,
    /// A regular expression that the subject must match.
    #[serde(default, skip_serializing_if = "is_default")]
    pub subject: Option<String>,
}

/// The limits of one client in one pod.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Limits {
    /// The status of a request over a limit.
    pub status: u64,
    /// Rate limits as `MICROSECONDS:BURST`, with commas.
    #[serde(default, skip_serializing_if = "is_default")]
    pub rates: Option<String>,
    /// The number of concurrent requests, or 0 for no limit.
    #[serde(default, skip_serializing_if = "is_default")]
    pub connections: u64,
    /// The networks without limits, with commas.
    #[serde(default, skip_serializing_if = "is_default")]
    pub exempt: Option<String>,
}

/// The effect of an address list on the clients in it.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AddressAction {
    Allow,
    Deny,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Condition {
    /// With `satisfy_any`, a request must meet only one of these.
    Alternative,
    Required,
}

impl AccessControl {
    /// Returns the fields that are set and can deny a client, with their names.
    pub(crate) fn conditions(&self) -> impl Iterator<Item = (Condition, &'static str, Value)> {
        let Self {
            addresses,
            basic,
            api_key,
            auth,
            certificate,
            address_header: _,
            trusted_proxies: _,
            satisfy_any: _,
            limits: _,
        } = self;
        let conditions = [
            (!addresses.is_empty()).then(|| (Condition::Alternative, "addresses", json!(addresses))),
            basic.as_ref().map(|basic| (Condition::Alternative, "basic", json!(basic))),
            api_key.as_ref().map(|key| (Condition::Alternative, "api_key", json!(key))),
            auth.as_ref().map(|auth| (Condition::Alternative, "auth", json!(auth))),
            certificate.as_ref().map(|certificate| (Condition::Required, "certificate", json!(certificate))),
        ];
        conditions.into_iter().flatten()
    }
}
