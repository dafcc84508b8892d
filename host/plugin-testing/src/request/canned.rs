//! The HTTP responses that a case provides. Tests never use the network.

use std::time::Instant;

use haptic_plugin_host::request::HttpCaller;
use haptic_request::{CheckError, Headers, Response};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::request::ResponseText;

/// An HTTP call that the plugin may make any number of times, with its result.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CannedCall {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    method: Option<String>,
    pub(crate) url: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) response: Option<ResponseText>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
}

/// The HTTP client of one instance under test.
pub(super) struct CannedHttp {
    calls: Vec<CannedCall>,
    /// The latest call that has no canned result, as `METHOD URL`.
    pub(super) unlisted: Mutex<Option<String>>,
}

// === impl CannedHttp ===

impl CannedHttp {
    pub(super) fn new(calls: Vec<CannedCall>) -> Self {
        Self { calls, unlisted: Mutex::default() }
    }
}

impl HttpCaller for CannedHttp {
    fn call(&self, method: &str, url: &str, _: &Headers, _: Vec<u8>, _: Instant) -> Result<Response, CheckError> {
        let matches = |call: &&CannedCall| call.url == url && call.method.as_deref().unwrap_or("GET") == method;
        let Some(CannedCall { response, error, .. }) = self.calls.iter().find(matches) else {
            *self.unlisted.lock() = Some(format!("{method} {url}"));
            return Err(CheckError::Unavailable("the case has no response for this request".to_owned()));
        };
        let response = response.as_ref().map(ResponseText::to_response);
        response.ok_or_else(|| CheckError::Unavailable(error.clone().unwrap_or_default()))
    }
}
