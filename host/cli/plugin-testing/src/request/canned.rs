//! The HTTP responses that a case provides. Tests never use the network.

use std::time::Instant;

use haptic_plugin_host::request::HttpCaller;
use haptic_request_api::{CheckError, Headers, Response};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::request::ResponseText;

/// An HTTP call that the plugin may make, with its result. Entries that match the same call are used in order, and the
/// last one repeats.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct CannedCall {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    method: Option<String>,
    pub(crate) url: String,
    /// The request's whole body.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    body: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    body_contains: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) response: Option<ResponseText>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
}

/// The HTTP client of one instance under test.
pub(super) struct CannedHttp {
    /// Each call, and whether it has been used.
    calls: Mutex<Vec<(CannedCall, bool)>>,
    /// The latest call that has no canned result, as `METHOD URL`.
    pub(super) unlisted: Mutex<Option<String>>,
}

// === impl CannedHttp ===

impl CannedHttp {
    pub(super) fn new(calls: Vec<CannedCall>) -> Self {
        Self {
            calls: Mutex::new(calls.into_iter().map(|call| (call, false)).collect()),
            unlisted: Mutex::default(),
        }
    }
}

impl HttpCaller for CannedHttp {
    fn call(&self, method: &str, url: &str, _: &Headers, body: Vec<u8>, _: Instant) -> Result<Response, CheckError> {
        let body = String::from_utf8_lossy(&body);
        let mut calls = self.calls.lock();
        let matches = |call: &CannedCall| {
            (call.url == url && call.method.as_deref().unwrap_or("GET") == method)
                && call.body.as_ref().is_none_or(|whole| *whole == body)
                && call.body_contains.as_ref().is_none_or(|part| body.contains(part))
        };
        let next = calls.iter().position(|(call, is_used)| !is_used && matches(call));
        let index = next.or(calls.iter().rposition(|(call, _)| matches(call)));
        let Some((CannedCall { response, error, .. }, is_used)) = index.and_then(|index| calls.get_mut(index)) else {
            *self.unlisted.lock() = Some(format!("{method} {url}"));
            return Err(CheckError::Unavailable(
                "the case has no response for this request".to_owned(),
            ));
        };
        *is_used = true;
        let response = response.as_ref().map(ResponseText::to_response);
        response.ok_or_else(|| CheckError::Unavailable(error.clone().unwrap_or_default()))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use serde_json::json;

    use super::*;

    #[test]
    fn calls_answer_in_order_and_by_their_body() {
        let call = |status: u16| json!({ "url": "u", "response": { "status": status } });
        let [mut exact, mut partial] = [call(201), call(202)];
        exact["body"] = json!("a");
        partial["bodyContains"] = json!("b");
        let http = CannedHttp::new(serde_json::from_value(json!([exact, partial, call(503), call(200)])).unwrap());
        let status = |body: &str| {
            http.call("GET", "u", &Vec::new(), body.into(), Instant::now())
                .unwrap()
                .status
        };
        assert_eq!(["", "abc", "", "a", ""].map(status), [503, 202, 200, 201, 200]);
    }
}
