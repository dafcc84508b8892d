//! The parts of a policy that select a backend or edit a response.

use serde::{Deserialize, Serialize};

use super::is_default;
use crate::{Fragments, text};

/// A regular expression, and the text that replaces the whole value if it matches. The text may use `$1` to `$9` and
/// variables.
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
    /// The keys of the fragments that have a long body, which then replaces `body`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub stored_body: Option<String>,
    /// The comma-separated networks whose requests reach the backend instead.
    #[serde(default, skip_serializing_if = "is_default")]
    pub exempt: Option<String>,
}

impl FixedResponse {
    /// Stores a body of more than 128 bytes, and returns the value for [`Self::stored_body`].
    pub fn store_body(body: &str, fragments: &mut Fragments) -> String {
        fragments.shorten(text::encode(body, "/=:,"))
    }

    /// Reverses [`Self::store_body`]. Returns `None` if a fragment is missing.
    pub fn read_body(keys: &str, mut fragment: impl FnMut(&str) -> Option<String>) -> Option<String> {
        let mut is_complete = true;
        let encoded = Fragments::expand(keys, |key| {
            let found = fragment(key);
            is_complete &= found.is_some();
            found.unwrap_or_default()
        });
        text::decode(&encoded).filter(|_| is_complete)
    }
}

/// The edits of a response's redirects and cookies. In each list, only the first matching replacement applies.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Replacements {
    /// The replacements for the URL in the headers `Location` and `Refresh`.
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
    /// The name of the HAProxy backend.
    pub backend: String,
    /// The canary gets `weight` out of `total` requests, among those for which neither `header` nor `cookie` decides.
    pub weight: u64,
    /// The denominator of `weight`.
    pub total: u64,
    /// The request header that selects a backend. Without `value` and `pattern`, `always` selects the canary and
    /// `never` the main backend.
    #[serde(default, skip_serializing_if = "is_default")]
    pub header: Option<String>,
    /// The value of `header` that selects the canary.
    #[serde(default, skip_serializing_if = "is_default")]
    pub value: Option<String>,
    /// A regular expression for the values of `header` that select the canary. It is ignored if `value` is set.
    #[serde(default, skip_serializing_if = "is_default")]
    pub pattern: Option<String>,
    /// The cookie that selects a backend with the value `always` or `never`, unless `header` has decided.
    #[serde(default, skip_serializing_if = "is_default")]
    pub cookie: Option<String>,
    /// Whether a client whose affinity cookie names the canary stays there. A client whose cookie names the main
    /// backend always stays.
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
    /// Whether it has the attribute `Secure` on plain HTTP too. On HTTPS, it always does.
    #[serde(default, skip_serializing_if = "is_default")]
    pub secure: bool,
    /// Whether a response that sets it gets `Cache-Control: private`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub private: bool,
    /// For a rule with weighted backends: the tag in the cookie and the name of each backend.
    #[serde(default, skip_serializing_if = "is_default")]
    pub backends: Vec<[String; 2]>,
}

/// The receiver of a subrequest or a copy.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Destination {
    /// The backend that connects to it.
    pub backend: String,
    /// The value of `Host`, unless the request already has that header. It may contain variables.
    pub host: String,
    /// The path and the query. They may contain variables.
    pub path: String,
    /// The host name to resolve, if the backend has no fixed servers.
    #[serde(default, skip_serializing_if = "is_default")]
    pub name: Option<String>,
    /// The port for that name or address.
    #[serde(default, skip_serializing_if = "is_default")]
    pub port: u64,
    /// The IP address to use instead of resolving `name`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub address: Option<String>,
    /// Only for mirrors: an empty text omits the request body. Any other value, or `None`, keeps it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub body: Option<String>,
}

/// A Service that supplies error pages.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ErrorPages {
    /// The backend's statuses whose responses are replaced, separated by spaces.
    pub statuses: String,
    /// The name of the route's own Service, which is sent as `X-Service-Name`.
    pub service: String,
    /// The port of that Service, which is sent as `X-Service-Port`.
    pub port: String,
    /// The service from which the page is requested.
    pub destination: Destination,
}
