use std::net::IpAddr;

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::{Decision, PluginError};

/// Header fields in their order. haptic passes names in lower case. A value need not be UTF-8.
pub type Headers = Vec<(String, Vec<u8>)>;

/// A plugin that decides on the HTTP requests of the routes whose policy selects it.
///
/// An instance belongs to one policy and handles many requests, one at a time. A policy can have several instances in
/// each HAProxy pod, and haptic can drop one between any two requests. Use its state only as a cache.
///
/// ```
/// use haptic_plugin_sdk::{Decision, NoConfig, PluginError, Request, RequestHandler, Response, testing};
/// use serde::Deserialize;
/// use serde_json::json;
///
/// /// Rejects requests that lack a header.
/// #[derive(Deserialize)]
/// #[serde(deny_unknown_fields)]
/// struct RequiredHeader {
///     name: String,
/// }
///
/// impl RequestHandler for RequiredHeader {
///     type Config = NoConfig;
///     type Settings = Self;
///
///     fn new(_: NoConfig, settings: Self) -> Result<Self, String> {
///         Ok(settings)
///     }
///
///     fn handle(&mut self, request: &Request) -> Result<Decision, PluginError> {
///         Ok(match request.header(&self.name) {
///             Some(_) => Decision::UNCHANGED,
///             None => Response::new(400).with_body(format!("{} is required\n", self.name)).into(),
///         })
///     }
/// }
///
/// haptic_plugin_sdk::export! { request: RequiredHeader }
///
/// let mut handler = testing::Handler::<RequiredHeader>::new(json!({}), json!({ "name": "x-team" })).unwrap();
/// let request = testing::request("GET", "https://shop.example/");
/// assert!(matches!(handler.handle(&request), Ok(Decision::Respond(_))));
/// assert_eq!(handler.handle(&request.with_header("x-team", "a")), Ok(Decision::UNCHANGED));
/// ```
pub trait RequestHandler: Sized {
    /// The type of the operator's `config`. See [`crate::AuxiliaryFileValidator::Config`].
    type Config: DeserializeOwned;

    /// The type of a policy's `settings`. They come from a tenant, so do not trust them.
    type Settings: DeserializeOwned;

    /// Creates the handler. On error, the policy's routes are closed, and its author sees the message.
    ///
    /// The controller also calls this to validate a policy, without any grant. The result must therefore depend on the
    /// arguments alone.
    fn new(config: Self::Config, settings: Self::Settings) -> Result<Self, String>;

    /// Decides on one request. To reject it, return a [`crate::Response`]. After an error, the policy's `failurePolicy`
    /// decides.
    fn handle(&mut self, request: &Request) -> Result<Decision, PluginError>;

    /// Returns whether haptic calls [`Self::handle_response`], which needs the grant `responses`.
    fn has_response_phase(&self) -> bool {
        false
    }

    /// Decides on a response of the backend or of haptic: edits its headers with [`crate::Edits::response`], or replaces
    /// it. It may run in another instance than [`Self::handle`], so pass data with [`crate::set_context`].
    fn handle_response(&mut self, response: &ResponseHead) -> Result<Decision, PluginError> {
        let _ = response;
        Ok(Decision::UNCHANGED)
    }
}

/// A response without its body, before the route's own header edits.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ResponseHead {
    /// The status.
    pub status: u16,
    /// All header fields of the response.
    pub headers: Headers,
    /// The bytes of [`crate::set_context`]. They are empty if haptic has responded before the plugin's turn.
    pub context: Vec<u8>,
    /// The request, without its headers, body and claims.
    pub request: Request,
}

/// A request as the client sent it, with the header edits of the route's earlier checks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The method, such as `GET`.
    pub method: String,
    /// `http` or `https`, as the client used it.
    pub scheme: String,
    /// The `Host` header, with its port if it has one.
    pub authority: String,
    /// The path and the query, still percent-encoded.
    pub target: String,
    /// All header fields.
    pub headers: Headers,
    /// The client's address, after the PROXY protocol and trusted proxies.
    pub client: IpAddr,
    /// The route's name, as in the access log.
    pub route: String,
    /// The body, up to its limit. It is empty unless the operator sets `spec.request.bodyBytes`.
    pub body: Vec<u8>,
    /// Whether `body` is the whole body.
    pub is_body_complete: bool,
    /// The claims that the route's latest `jwt` or `oidc` check has verified.
    pub claims: Option<Map<String, Value>>,
}

// === impl Request ===

impl Request {
    /// Returns the value of a header. Returns `None` if it is missing or not UTF-8, and also if it is repeated, because
    /// the backend might read another of the values.
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut values = self.header_values(name);
        let first = values.next()?;
        values.next().is_none().then(|| str::from_utf8(first).ok())?
    }

    /// Returns all values of a header. The name may be in any case.
    pub fn header_values<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a [u8]> {
        self.headers
            .iter()
            .filter(move |(header, _)| header.eq_ignore_ascii_case(name))
            .map(|(_, value)| value.as_slice())
    }

    /// Returns the target without its query, still percent-encoded.
    pub fn path(&self) -> &str {
        self.target.split_once('?').map_or(&self.target, |(path, _)| path)
    }

    /// Returns the query without its `?`, still percent-encoded. It is empty if there is none.
    pub fn query(&self) -> &str {
        self.target.split_once('?').map_or("", |(_, query)| query)
    }

    /// Adds a header field, for building the requests of a test. To change a real request, return a
    /// [`crate::HeaderEdit`].
    #[must_use]
    pub fn with_header(mut self, name: &str, value: impl Into<Vec<u8>>) -> Self {
        self.headers.push((name.to_ascii_lowercase(), value.into()));
        self
    }
}
