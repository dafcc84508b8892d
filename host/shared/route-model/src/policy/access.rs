//! The parts of a policy that can deny a request.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Destination, is_default};
use crate::{Block, Header};

/// Access control and limits that a request must pass first, and that the rest of its policy cannot weaken.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AccessControl {
    /// Address lists in order. The first list that contains the client allows or denies it. Each list is `all`,
    /// comma-separated networks, or a [`ListReference`](crate::ListReference).
    #[serde(default, skip_serializing_if = "is_default")]
    pub addresses: Vec<(AddressAction, String)>,
    /// The request header from which the client's address is read. Without `trusted_proxies`, any peer can set it. With
    /// them, the default is `X-Forwarded-For`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub address_header: Option<String>,
    /// The comma-separated networks of the proxies that may supply the client's address and `X-Forwarded-Proto`.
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
    /// `NAMESPACE/NAME:FORMAT` of the Secret, which is the prefix of its users' keys in `credentials.map`.
    pub secret: String,
    /// The realm of the challenge.
    #[serde(default)]
    pub realm: String,
    /// Whether the backend gets the header `Authorization`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub forward: bool,
}

/// An API key in a request header.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ApiKey {
    /// `NAMESPACE/NAME:keys` for the Secret, which is the prefix of its entries in `credentials.map`.
    pub secret: String,
    /// The request header that carries the key. It is removed before the request is forwarded.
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
    /// The method of the subrequest, by default `GET`. It is ignored if `only` is set.
    #[serde(default, skip_serializing_if = "is_default")]
    pub method: Option<String>,
    /// The URL to which the client is redirected instead of getting 401. It may contain variables.
    #[serde(default, skip_serializing_if = "is_default")]
    pub signin: Option<String>,
    /// The headers that are copied from the service's response to the request. A name may end with `*`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub copy: Option<Vec<String>>,
    /// The headers to set on the subrequest.
    #[serde(default, skip_serializing_if = "is_default")]
    pub request: Vec<Header>,
    /// The directives of an nginx snippet for the subrequest.
    #[serde(default, skip_serializing_if = "is_default")]
    pub block: Option<Block>,
    /// Whether the service's `Set-Cookie` headers are also added to error responses.
    #[serde(default, skip_serializing_if = "is_default")]
    pub always_set_cookie: bool,
    /// Whether the client gets the service's redirects.
    #[serde(default, skip_serializing_if = "is_default")]
    pub redirects: bool,
    /// Whether the client gets 401 for every status other than 2xx. Otherwise, 401 and 403 are passed on, and other
    /// statuses become 500. `relay` and `redirects` take precedence.
    #[serde(default, skip_serializing_if = "is_default")]
    pub fail_any: bool,
    /// Whether the client gets the service's own response after a denial.
    #[serde(default, skip_serializing_if = "is_default")]
    pub relay: bool,
    /// A path prefix for which the service is not called.
    #[serde(default, skip_serializing_if = "is_default")]
    pub exempt: Option<String>,
    /// Selects Gateway API's external authorization. The service then gets the request's own method and only these
    /// headers, and only the status 200 admits the request. Without it, the service gets all but the hop-by-hop
    /// headers.
    #[serde(default, skip_serializing_if = "is_default")]
    pub only: Option<Vec<String>>,
}

/// The verification of a client certificate.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientCertificate {
    /// The Secret of the CA that must have issued it. If it is empty, the listener's own verification counts.
    pub ca: String,
    /// Whether a request without a valid certificate is denied.
    pub required: bool,
    /// The URL to which a client without a required certificate is redirected. Without it, the client gets 400.
    #[serde(default, skip_serializing_if = "is_default")]
    pub error_page: Option<String>,
    /// A regular expression that the subject must match, or the client gets 403. Without a verified certificate, the
    /// subject is empty.
    #[serde(default, skip_serializing_if = "is_default")]
    pub subject: Option<String>,
}

/// The limits of one client in one pod.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Limits {
    /// The status of a request over a limit.
    pub status: u64,
    /// Comma-separated rate limits, each as `MICROSECONDS:BURST`: the interval between requests, and how many further
    /// requests may come at once.
    #[serde(default, skip_serializing_if = "is_default")]
    pub rates: Option<String>,
    /// The number of concurrent requests, or 0 for no limit.
    #[serde(default, skip_serializing_if = "is_default")]
    pub connections: u64,
    /// The comma-separated networks to which the limits do not apply.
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
            basic
                .as_ref()
                .map(|basic| (Condition::Alternative, "basic", json!(basic))),
            api_key
                .as_ref()
                .map(|key| (Condition::Alternative, "api_key", json!(key))),
            auth.as_ref().map(|auth| (Condition::Alternative, "auth", json!(auth))),
            certificate
                .as_ref()
                .map(|certificate| (Condition::Required, "certificate", json!(certificate))),
        ];
        conditions.into_iter().flatten()
    }
}
