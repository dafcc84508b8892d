//! The Secrets and HTTP calls that an operator can grant to a request handler.

#[cfg(target_family = "wasm")]
use crate::bindings::request::haptic::plugin::{http, secrets};
#[cfg(not(target_family = "wasm"))]
use crate::testing::handler as fake;
use crate::{Headers, PluginError, Response};

/// Returns one value of a Secret in `spec.request.grants.secrets`. `name` is `NAME/KEY`, with `NAME` as it is
/// written there.
///
/// Returns `None` if the Secret is not granted or lacks the key, and always in [`crate::RequestHandler::new`].
pub fn secret(name: &str) -> Option<Vec<u8>> {
    #[cfg(target_family = "wasm")]
    return secrets::get(name);
    #[cfg(not(target_family = "wasm"))]
    fake::secret(name)
}

/// A request to a URL under one of the prefixes in `spec.request.grants.urls`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpRequest {
    /// The method, such as `GET`.
    pub method: String,
    /// An absolute URL.
    pub url: String,
    /// The header fields. Those that are reserved in a [`crate::Decision`] are also reserved here.
    pub headers: Headers,
    /// The whole body.
    pub body: Vec<u8>,
}

// === impl HttpRequest ===

impl HttpRequest {
    /// Creates a request without headers or a body.
    pub fn new(method: impl Into<String>, url: impl Into<String>) -> Self {
        Self {
            method: method.into(),
            url: url.into(),
            headers: Vec::new(),
            body: Vec::new(),
        }
    }

    /// Adds a header field.
    #[must_use]
    pub fn with_header(mut self, name: impl Into<String>, value: impl Into<Vec<u8>>) -> Self {
        self.headers.push((name.into(), value.into()));
        self
    }

    /// Replaces the body.
    #[must_use]
    pub fn with_body(self, body: impl Into<Vec<u8>>) -> Self {
        Self {
            body: body.into(),
            ..self
        }
    }

    /// Sends the request and waits for the whole response, whatever its status. Redirects are not followed. The time
    /// counts against the deadline of the request that is being handled.
    ///
    /// Always fails in [`crate::RequestHandler::new`].
    pub fn send(&self) -> Result<Response, PluginError> {
        #[cfg(target_family = "wasm")]
        let result = http::send(&self.method, &self.url, &self.headers, &self.body)
            .map(|http::Response { status, headers, body }| Response { status, headers, body });
        #[cfg(not(target_family = "wasm"))]
        let result = fake::send(self);
        result.map_err(PluginError::new)
    }
}
