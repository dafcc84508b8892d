//! Fetch errors, each with a condition reason, a message and a hint.

use std::{borrow::Cow, time::Duration};

use serde::Serialize;
use thiserror::Error;

/// A failure to fetch or verify a module. It never contains secrets.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{message}")]
pub struct FetchError {
    pub reason: Reason,
    /// The operation that failed, its object and the cause.
    pub message: String,
    /// A hint on how to fix the error.
    pub next_step: Cow<'static, str>,
    /// The delay that the server set with `Retry-After`.
    pub retry_after: Option<Duration>,
}

/// The cause of a [`FetchError`], used as the `reason` of a Kubernetes condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize)]
pub enum Reason {
    /// `sha256` is not set, so no request was made.
    NotPinned,
    /// The image reference or URL is invalid.
    InvalidSource,
    /// The pull secret is missing or is not a `kubernetes.io/dockerconfigjson`.
    InvalidPullSecret,
    /// Name resolution, the connection or TLS failed, or the connection broke.
    Unreachable,
    /// The fetch exceeded its overall timeout.
    TimedOut,
    /// The image, tag, file, URL or key does not exist.
    NotFound,
    /// The server requires credentials or rejected them.
    Unauthorized,
    /// The server returned an error or a malformed response.
    ServerError,
    /// A redirect changed the scheme, or there were too many redirects.
    RedirectRefused,
    /// The module exceeds the size limit.
    TooLarge,
    /// The artifact is not a Wasm artifact.
    WrongMediaType,
    /// The content does not match the pinned digest.
    DigestMismatch,
    /// `cosignKey` is not a supported public key.
    InvalidKey,
    /// The image has no signature.
    SignatureMissing,
    /// None of the image's signatures is valid for the key.
    SignatureInvalid,
    /// The module was fetched but could not be written to the cache.
    CacheFailed,
}

/// The stage in which an error occurred.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    Fetch,
    Verify,
}

// === impl FetchError ===

impl FetchError {
    pub fn new(reason: Reason, message: impl Into<String>, next_step: impl Into<Cow<'static, str>>) -> Self {
        Self {
            reason,
            message: message.into(),
            next_step: next_step.into(),
            retry_after: None,
        }
    }
}

// === impl Reason ===

impl Reason {
    pub const ALL: [Self; 16] = [
        Self::NotPinned,
        Self::InvalidSource,
        Self::InvalidPullSecret,
        Self::Unreachable,
        Self::TimedOut,
        Self::NotFound,
        Self::Unauthorized,
        Self::ServerError,
        Self::RedirectRefused,
        Self::TooLarge,
        Self::WrongMediaType,
        Self::DigestMismatch,
        Self::InvalidKey,
        Self::SignatureMissing,
        Self::SignatureInvalid,
        Self::CacheFailed,
    ];

    pub fn stage(self) -> Stage {
        match self {
            Self::NotPinned
            | Self::DigestMismatch
            | Self::InvalidKey
            | Self::SignatureMissing
            | Self::SignatureInvalid => Stage::Verify,
            _ => Stage::Fetch,
        }
    }

    /// Returns whether the error needs a change by the user, so that a quick retry cannot help.
    pub fn is_permanent(self) -> bool {
        // A missing image or signature may be about to be pushed.
        !matches!(
            self,
            Self::Unreachable
                | Self::TimedOut
                | Self::NotFound
                | Self::ServerError
                | Self::SignatureMissing
                | Self::CacheFailed
        )
    }
}

impl std::fmt::Display for Reason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The variant name is the condition reason.
        std::fmt::Debug::fmt(self, f)
    }
}
