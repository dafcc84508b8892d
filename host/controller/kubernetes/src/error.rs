//! Errors from requests and watches.

use std::{fmt, time::Duration};

use haptic_util::RetryHints;
use serde::Deserialize;
use thiserror::Error;

use crate::{MalformedResponse, ResourceVersion};

/// A failed interaction with the API server. It never causes cached objects to be dropped.
#[derive(Debug, Error)]
pub enum ApiError {
    #[error("the API server cannot be reached")]
    Unreachable(#[source] kube::Error),
    #[error("the API server did not respond within {0:?}")]
    TimedOut(Duration),
    #[error("the API server rejected the request: {0}")]
    Rejected(ErrorResponse),
    #[error("the API server sent a malformed response")]
    MalformedResponse(#[from] MalformedResponse),
    #[error("a response from the API server exceeds the limit of {limit} bytes")]
    TooLarge { limit: usize },
    #[error(
        "a single object exceeds the response limit of {limit} bytes; shrink or delete it, or exclude it with a selector"
    )]
    ObjectTooLarge { limit: usize },
    #[error("an object of {bytes} bytes exceeds the API server's limit of {limit} bytes")]
    TooLargeToSend { bytes: usize, limit: usize },
    #[error("discarding truncated list response")]
    TruncatedList,
    #[error(
        "discarding list with resource version {listed}, which is older than the last seen {last_seen}; restart haptic \
         if the cluster was restored from a backup"
    )]
    StaleList {
        listed: ResourceVersion,
        last_seen: ResourceVersion,
    },
    #[error(
        "no version of `{resources}` is served ({versions}); check the spelling, install its CRD, or set `optional: true`"
    )]
    Missing { resources: String, versions: String },
    #[error("`{resources}` of {api_version} has the kind {served}, but {expected} is expected; set `kind: {served}`")]
    KindMismatch {
        resources: String,
        api_version: String,
        served: String,
        expected: String,
    },
    #[error("`{resources}` of {api_version} cannot be {verb}ed; watch another resource")]
    Unwatchable {
        resources: String,
        api_version: String,
        verb: &'static str,
    },
}

/// An error status from the API server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ErrorResponse {
    /// The HTTP status, or the code of an error event in a watch.
    pub code: u16,
    /// A machine-readable reason such as `Expired`. May be empty.
    pub reason: String,
    pub message: String,
    pub retry_after: Option<Duration>,
}

/// The fields of a `meta/v1` Status that this crate uses.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Status {
    code: Option<u16>,
    reason: Option<String>,
    message: Option<String>,
    details: Option<Details>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Details {
    retry_after_seconds: Option<u32>,
}

// === impl ApiError ===

impl ApiError {
    /// Returns true if the requested resource version has expired, so that a relist is needed.
    pub fn is_gone(&self) -> bool {
        matches!(self, Self::Rejected(ErrorResponse { code: 410, .. }))
    }

    /// Returns true if the object, the resource or its API group does not exist.
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::Rejected(ErrorResponse { code: 404, .. }))
    }

    /// Returns true if another client updated or created the object first.
    pub fn is_conflict(&self) -> bool {
        matches!(self, Self::Rejected(ErrorResponse { code: 409, .. }))
    }

    /// Returns true if authentication or authorization failed.
    pub fn is_forbidden(&self) -> bool {
        matches!(self, Self::Rejected(ErrorResponse { code: 401 | 403, .. }))
    }

    /// Returns true if the request or the resulting object exceeds the size limit of the API server or etcd.
    pub fn is_too_large(&self) -> bool {
        match self {
            Self::TooLargeToSend { .. } | Self::Rejected(ErrorResponse { code: 413, .. }) => true,
            // The API server reports etcd's size limit as an internal error (kubernetes/kubernetes#112152).
            Self::Rejected(ErrorResponse { code: 500, message, .. }) => {
                message.contains("request is too large") || message.contains("message larger than max")
            }
            _ => false,
        }
    }

    /// Returns true if the server would reject the same request again.
    pub fn is_permanent_rejection(&self) -> bool {
        let Self::Rejected(response) = self else { return false };

        // A timeout, a conflict and throttling depend on the moment.
        matches!(response.code, 400..=499) && !matches!(response.code, 408 | 409 | 429)
    }

    /// Returns true if retrying cannot help, so that an operator must change the configuration or the cluster.
    pub fn needs_operator_action(&self) -> bool {
        let misconfigured = matches!(
            self,
            Self::Missing { .. } | Self::KindMismatch { .. } | Self::Unwatchable { .. } | Self::ObjectTooLarge { .. }
        );
        misconfigured || (self.is_permanent_rejection() && !self.is_gone())
    }

    /// Returns true if the server rejected the request without asking the client to wait before the next one.
    pub(crate) fn is_rejected_without_delay(&self) -> bool {
        matches!(self, Self::Rejected(ErrorResponse { retry_after: None, .. })) && !self.is_throttled()
    }

    fn is_throttled(&self) -> bool {
        matches!(self, Self::Rejected(ErrorResponse { code: 429, .. }))
    }

    /// Returns true if the server does not support this form of the request.
    pub(crate) fn is_unsupported(&self) -> bool {
        matches!(
            self,
            Self::Rejected(ErrorResponse {
                code: 400 | 405 | 406 | 422,
                ..
            })
        )
    }

    /// Returns true if the server did not respond at all.
    pub(crate) fn is_unreachable(&self) -> bool {
        matches!(self, Self::Unreachable(_) | Self::TimedOut(_))
    }

    pub(crate) fn retry_after(&self) -> Option<Duration> {
        match self {
            Self::Rejected(response) => response.retry_after,
            _ => None,
        }
    }
}

impl RetryHints for ApiError {
    fn is_unreachable(&self) -> bool {
        Self::is_unreachable(self)
    }

    fn retry_after(&self) -> Option<Duration> {
        Self::retry_after(self)
    }
}

// === impl ErrorResponse ===

impl ErrorResponse {
    /// Parses an error response. `retry_after` is the value of the `Retry-After` header.
    pub(crate) fn from_http(code: u16, retry_after: Option<&str>, body: &[u8]) -> Self {
        let mut status: Status = serde_json::from_slice(body).unwrap_or_default();
        if status.message.is_none() && status.reason.is_none() {
            // The body is not a Status, so it probably comes from a proxy. Its first line is enough.
            let text = String::from_utf8_lossy(body);
            let line = text.lines().next().unwrap_or_default();
            status.message = Some(line.chars().take(200).collect());
        }

        let mut response = Self::from(status);
        response.code = code;
        // The header may also be a date, which only proxies send. The normal backoff applies in that case.
        if let Some(seconds) = retry_after.and_then(|text| text.trim().parse().ok()) {
            response.retry_after = Some(Duration::from_secs(seconds));
        }
        response.retry_after = response.retry_after.map(|delay| delay.min(MAX_RETRY_AFTER));
        response
    }
}

impl From<Status> for ErrorResponse {
    fn from(status: Status) -> Self {
        let seconds = status
            .details
            .and_then(|details| details.retry_after_seconds)
            .filter(|seconds| *seconds > 0);
        let reason = status.reason.unwrap_or_default();
        let code = status.code.unwrap_or(if matches!(&*reason, "Expired" | "Gone") {
            410
        } else {
            500
        });
        Self {
            code,
            reason,
            message: status.message.unwrap_or_default(),
            retry_after: seconds.map(|seconds| Duration::from_secs(seconds.into()).min(MAX_RETRY_AFTER)),
        }
    }
}

impl fmt::Display for ErrorResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.code)?;
        if !self.reason.is_empty() {
            write!(f, " {}", self.reason)?;
        }
        if !self.message.is_empty() {
            write!(f, ": {}", self.message)?;
        }
        Ok(())
    }
}

/// The cap on `Retry-After`. A longer delay is a server bug and would look like a hang.
const MAX_RETRY_AFTER: Duration = Duration::from_mins(5);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_server_message_and_retry_after() {
        let body = br#"{"kind":"Status","code":429,"reason":"TooManyRequests","message":"slow down",
                        "details":{"retryAfterSeconds":3}}"#;
        let response = ErrorResponse::from_http(429, None, body);
        assert_eq!(response.to_string(), "429 TooManyRequests: slow down");
        assert_eq!(response.retry_after, Some(Duration::from_secs(3)));
        assert_eq!(
            ErrorResponse::from_http(429, Some("7"), body).retry_after,
            Some(Duration::from_secs(7))
        );
        assert_eq!(
            ErrorResponse::from_http(429, Some("99999999"), body).retry_after,
            Some(MAX_RETRY_AFTER)
        );
        let date = ErrorResponse::from_http(503, Some("Wed, 21 Oct 2026 07:28:00 GMT"), b"<html>\nno upstream");
        assert_eq!((date.to_string().as_str(), date.retry_after), ("503: <html>", None));
    }

    #[test]
    fn errors_of_a_proxy_keep_their_text_and_its_timeout_is_transient() {
        let response = ErrorResponse::from_http(408, None, br#"{"error":"too slow"}"#);

        assert!(response.message.contains("too slow"), "{response}");
        assert!(!ApiError::Rejected(response).is_permanent_rejection());
    }

    #[test]
    fn recognizes_etcd_size_errors() {
        let rejected = |code, message: &str| {
            let body = format!(r#"{{"kind":"Status","status":"Failure","message":"{message}","code":{code}}}"#);
            ApiError::Rejected(ErrorResponse::from_http(code, None, body.as_bytes()))
        };
        assert!(rejected(500, "etcdserver: request is too large").is_too_large());
        let by_grpc = "rpc error: code = ResourceExhausted desc = trying to send message larger than max (3 vs. 2)";
        assert!(rejected(500, by_grpc).is_too_large());
        assert!(rejected(413, "Request entity too large: limit is 3145728").is_too_large());
        assert!(!rejected(500, "etcdserver: leader changed").is_too_large());
    }

    #[test]
    fn recognizes_expired_version_in_status_code_and_watch_event() {
        let status: Status = serde_json::from_str(r#"{"code":410,"reason":"Expired","message":"too old"}"#).unwrap();
        assert!(ApiError::Rejected(status.into()).is_gone());
        let status: Status = serde_json::from_str(r#"{"reason":"Gone"}"#).unwrap();
        assert!(ApiError::Rejected(status.into()).is_gone());
        assert!(ApiError::Rejected(ErrorResponse::from_http(410, None, b"")).is_gone());
        let status: Status = serde_json::from_str(r#"{"message":"etcd event received with PrevKv=nil"}"#).unwrap();
        assert!(!ApiError::Rejected(status.into()).is_gone());
    }
}
