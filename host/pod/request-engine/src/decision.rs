//! The result of a route's filters and policy.

use crate::{
    EngineError, Field, HeaderEdits, Reason, ResponsePlan, Subrequest, policy::reason_phrase, response::ResponseEdit,
};

pub struct Decision {
    pub action: Action,
    /// The edits of the response, whether it is a reply or the backend's.
    pub response: ResponsePlan,
    /// The value of `Strict-Transport-Security`, if it must override the one that HAProxy's rules would send.
    pub hsts: Option<String>,
    /// Whether the request has no line in the access log.
    pub is_silent: bool,
    /// The reason for a failure, which the caller logs.
    pub error: Option<EngineError>,
}

#[derive(Debug, PartialEq)]
pub enum Action {
    Forward(Box<Forward>),
    Reply(Reply),
    /// Closes the connection without a response.
    Close,
    /// Reads this much of the body for the checks, and then runs the engine again. Nothing is decided yet.
    Upload {
        bytes: u64,
    },
}

/// The changes to an admitted request.
#[derive(Debug, Default, PartialEq)]
pub struct Forward {
    /// A backend other than the target's.
    pub backend: Option<String>,
    /// A new path and query.
    pub target: Option<Vec<u8>>,
    /// Whether the backend gets [`crate::Request::sent_target`], unless the target changes.
    pub restores_target: bool,
    pub headers: HeaderEdits,
    /// The key that selects the server.
    pub hash: Option<String>,
    /// The limit for a body whose size is not known yet.
    pub body_limit: Option<u64>,
    /// The limit for the response, in bytes per second.
    pub bandwidth: Option<u64>,
    /// Whether to wait for the body, so that the backend gets its length.
    pub buffers_body: bool,
    pub client_timeout_ms: Option<u64>,
    pub mirrors: Vec<Mirror>,
}

/// A copy of the request. It is sent only if its whole body arrives, because a part would be another request.
#[derive(Debug, PartialEq)]
pub struct Mirror {
    pub request: Subrequest,
    pub body_bytes: u64,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Reply {
    pub reason: Reason,
    pub status: u16,
    pub headers: Vec<Field>,
    pub body: ReplyBody,
}

#[derive(Clone, Debug, PartialEq)]
pub enum ReplyBody {
    /// The proxy's page for the status.
    ErrorPage,
    Text(Vec<u8>),
    /// A text that may exceed a buffer, as the keys for [`Engine::stored_body`](crate::Engine::stored_body).
    Stored(String),
}

impl Decision {
    /// Returns a decision that does nothing but its action.
    pub(crate) fn new(action: Action) -> Self {
        let mut response = ResponsePlan::default();
        if matches!(action, Action::Reply(_)) {
            response.edits.push(ResponseEdit::Origin);
        }
        Self {
            action,
            response,
            hsts: None,
            is_silent: false,
            error: None,
        }
    }
}

impl Reply {
    pub(crate) fn text(reason: Reason, status: u16, body: &str) -> Self {
        Self {
            reason,
            status,
            headers: Vec::new(),
            body: ReplyBody::Text(body.into()),
        }
    }

    pub(crate) fn error_page(reason: Reason, status: u16) -> Self {
        Self {
            reason,
            status,
            headers: Vec::new(),
            body: ReplyBody::ErrorPage,
        }
    }

    pub(crate) fn from_error(error: EngineError) -> Self {
        match error {
            // HAProxy's rules have no page for 414.
            EngineError::KeyTooLong => Self::text(Reason::TooLarge, 414, reason_phrase(414)),
            EngineError::Firewall => Self::error_page(Reason::CheckUnavailable, 500),
            _ => Self::error_page(Reason::InternalError, 500),
        }
    }

    pub(crate) fn empty(reason: Reason, status: u16, headers: Vec<Field>) -> Self {
        Self {
            reason,
            status,
            headers,
            body: ReplyBody::Text(Vec::new()),
        }
    }
}
