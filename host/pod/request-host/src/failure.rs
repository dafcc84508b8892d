//! The reasons why a check has no decision.

use haptic_request_api::{CheckError, Response};

#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum Failure {
    #[error("the deadline passed")]
    Timeout,
    #[error("too many requests are waiting for the check, or for the checks of its namespace")]
    Overloaded,
    #[error("the body is longer than the plugin reads")]
    BodyTooLarge,
    #[error("the request host has no memory for another instance; give the HAProxy container more")]
    NoMemory,
    #[error("the check panicked; report this as a bug")]
    Panic,
    #[error("{0}")]
    Error(String),
    #[error("{reason}")]
    WithPage { reason: String, page: Response },
}

// === impl Failure ===

impl Failure {
    pub(crate) fn from_error(error: impl std::error::Error) -> Self {
        Self::Error(haptic_util::ErrorChain(&error).to_string())
    }
}

impl From<CheckError> for Failure {
    fn from(error: CheckError) -> Self {
        match error {
            CheckError::WithPage { reason, page } => Self::WithPage { reason, page },
            other => Self::from_error(other),
        }
    }
}
