//! Protocol v1, which validators outside the controller speak over a Unix socket.
//!
//! This crate defines the messages ([`ValidationRequest`], [`Response`]), the framing ([`Frames`], [`frame()`]), the
//! mapping to the `haptic:plugin` contracts ([`Subject`]) and a client. The server is in [`serve`], and the
//! specification is `docs/reference/protocol-v1.md`.
//!
//! ```text
//! bytes ─ Frames ─▶ body ─ decode ─▶ ValidationRequest ─ subject ─▶ Subject ─ call ─▶ Response ─ frame ─▶ bytes
//!            └───────────────┴────── RequestError ──────────┘
//! ```

pub mod serve;

mod client;
mod decode;
mod frames;
mod subject;

use haptic_model::{
    InvalidFilePath,
    traits::{Diagnostic, PluginFailureKind, PluginReport},
};
use serde::{Deserialize, Serialize};
use thiserror::Error;

pub use client::{Client, ClientError};
pub use frames::{FrameTooLarge, Frames, HEADER_BYTES, MAX_FRAME_BYTES, frame};
pub use subject::Subject;

/// The only protocol version.
pub const VERSION: i64 = 1;

/// A validation request: one file to validate and its data files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ValidationRequest {
    pub protocol_version: i64,
    pub files: Vec<RequestFile>,
    /// The directory where the client staged the files, for validators that read from disk. Plugins ignore it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub staged_root: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestFile {
    pub path: String,
    pub content: String,
    /// Absent on the file to validate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<RequestFileKind>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RequestFileKind {
    /// A supporting file that is not validated itself.
    Data,
}

/// A validator's response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Response {
    pub protocol_version: i64,
    /// Must match the warnings and errors. See [`Response::expected_verdict`].
    pub result: ResponseVerdict,
    pub warnings: Vec<Diagnostic>,
    pub errors: Vec<Diagnostic>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ResponseVerdict {
    Valid,
    Warning,
    Error,
}

/// An invalid request. The protocol defines the messages of the variants up to `NoFiles`.
#[derive(Debug, Error)]
pub enum RequestError {
    #[error(transparent)]
    TooLarge(#[from] FrameTooLarge),
    #[error("request body is not valid JSON: invalid UTF-8 at byte {at}")]
    NotUtf8 { at: usize },
    #[error("request body is not valid JSON: {0}")]
    NotJson(#[from] serde_json::Error),
    #[error("protocol version {version} not supported (max: {VERSION})")]
    Version { version: i64 },
    #[error("missing required field 'files'")]
    MissingFiles,
    #[error("'files' array must be non-empty")]
    NoFiles,
    #[error("files[{index}]: {source}")]
    Path { index: usize, source: InvalidFilePath },
    #[error("files[{index}]: `{path}` appears twice in the request; send each file once")]
    DuplicatePath { index: usize, path: String },
    #[error("the request contains only data files; send the file to check without a kind")]
    NothingToCheck,
    #[error("the request has more than one file to check, `{first}` and `{second}`; send one request for each")]
    SeveralToCheck { first: String, second: String },
    #[error("the request has no `haproxy.cfg` to check; send it without a kind, along with all other files")]
    NoConfig,
}

/// The state of a connection after an invalid request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Connection {
    /// The next frame can be read.
    Open,
    /// The next frame boundary or the client's protocol is unknown.
    Closed,
}

// === impl Response ===

impl Response {
    /// Creates a response whose result is derived from the warnings and errors.
    pub fn new(warnings: Vec<Diagnostic>, errors: Vec<Diagnostic>) -> Self {
        let mut response = Self {
            protocol_version: VERSION,
            result: ResponseVerdict::Valid,
            warnings,
            errors,
        };
        response.result = response.expected_verdict();
        response
    }

    /// Creates a response with a single error that refers to no file.
    pub fn from_error(message: impl Into<String>) -> Self {
        Self::new(Vec::new(), vec![general_error(message.into())])
    }

    /// Converts a plugin report. A plugin failure always becomes an error, because applying a failure policy is up to
    /// the client.
    pub fn from_report(report: &PluginReport) -> Self {
        let Some(failure) = &report.failure else {
            return Self::new(report.warnings.clone(), report.errors.clone());
        };
        let mut errors = vec![general_error(failure.to_string())];
        if let PluginFailureKind::Timeout { limit_ms } = failure.kind {
            // The protocol's required message comes first, followed by the plugin name and limit.
            errors.insert(
                0,
                general_error(format!("validation timed out after {}s", seconds(limit_ms))),
            );
        }
        Self::new(Vec::new(), errors)
    }

    /// Returns the result implied by the warnings and errors.
    pub fn expected_verdict(&self) -> ResponseVerdict {
        match (self.errors.as_slice(), self.warnings.as_slice()) {
            ([], []) => ResponseVerdict::Valid,
            ([], _) => ResponseVerdict::Warning,
            _ => ResponseVerdict::Error,
        }
    }

    /// Encodes the response body.
    pub fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("strings and numbers serialize to JSON")
    }
}

fn general_error(message: String) -> Diagnostic {
    Diagnostic {
        path: String::new(),
        line: 0,
        column: 0,
        message,
    }
}

/// Formats milliseconds as seconds: `5000` becomes `5`, and `300` becomes `0.3`.
fn seconds(millis: u64) -> String {
    let text = format!("{}.{:03}", millis / 1000, millis % 1000);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

// === impl RequestError ===

impl RequestError {
    /// Returns whether the connection survives this error. An unreadable frame or body closes it, and a well-formed but
    /// invalid request does not.
    pub fn connection(&self) -> Connection {
        match self {
            Self::TooLarge(_) | Self::NotUtf8 { .. } | Self::NotJson(_) => Connection::Closed,
            _ => Connection::Open,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_seconds_without_trailing_zeros() {
        for (millis, text) in [
            (5000, "5"),
            (300, "0.3"),
            (1, "0.001"),
            (61_500, "61.5"),
            (0, "0"),
            (10_000, "10"),
        ] {
            assert_eq!(seconds(millis), text);
        }
    }
}
