//! A decision as JSON and as lines of text.

use haptic_request_api::{Decision, HeaderEdit, Response};
use serde::{Deserialize, Serialize};

use crate::request::HeaderLine;

/// A handler's result. Bytes that are not UTF-8 appear as U+FFFD.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DecisionText {
    Continue(EditsText),
    Respond(ResponseText),
    /// An error that the plugin returned.
    Failed(String),
}

/// The edits for a request that continues.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EditsText {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    request: Vec<EditText>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    response: Vec<EditText>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EditText {
    Set(HeaderLine),
    Add(HeaderLine),
    Remove(String),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ResponseText {
    pub(crate) status: u16,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) headers: Vec<HeaderLine>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) body: String,
}

// === impl DecisionText ===

impl DecisionText {
    /// Returns the kind of decision, and then one line per edit, header and body.
    pub fn lines(&self) -> Vec<String> {
        let mut lines = vec![self.summary()];
        match self {
            Self::Continue(EditsText { request, response }) => {
                for (message, edits) in [("request", request), ("response", response)] {
                    lines.extend(edits.iter().map(|edit| match edit {
                        EditText::Set(header) => format!("{message}: set {header}"),
                        EditText::Add(header) => format!("{message}: add {header}"),
                        EditText::Remove(name) => format!("{message}: remove {name}"),
                    }));
                }
            }
            Self::Respond(ResponseText { headers, body, .. }) => {
                lines.extend(headers.iter().map(|header| format!("header: {header}")));
                lines.extend((!body.is_empty()).then(|| format!("body: {body:?}")));
            }
            Self::Failed(_) => {}
        }
        lines
    }

    pub(crate) fn summary(&self) -> String {
        match self {
            Self::Continue(_) => "continue".to_owned(),
            Self::Respond(response) => format!("respond {}", response.status),
            Self::Failed(message) => format!("failed: {message}"),
        }
    }
}

impl From<&Decision> for DecisionText {
    fn from(decision: &Decision) -> Self {
        match decision {
            Decision::Continue {
                request_edits,
                response_edits,
                ..
            } => Self::Continue(EditsText {
                request: request_edits.iter().map(EditText::from).collect(),
                response: response_edits.iter().map(EditText::from).collect(),
            }),
            Decision::Respond(Response { status, headers, body }) => Self::Respond(ResponseText {
                status: *status,
                headers: headers
                    .iter()
                    .map(|(name, value)| HeaderLine::new(name, value))
                    .collect(),
                body: String::from_utf8_lossy(body).into_owned(),
            }),
        }
    }
}

// === impl EditText ===

impl From<&HeaderEdit> for EditText {
    fn from(edit: &HeaderEdit) -> Self {
        match edit {
            HeaderEdit::Set(name, value) => Self::Set(HeaderLine::new(name, value)),
            HeaderEdit::Add(name, value) => Self::Add(HeaderLine::new(name, value)),
            HeaderEdit::Remove(name) => Self::Remove(name.clone()),
        }
    }
}

// === impl ResponseText ===

impl ResponseText {
    pub(super) fn to_response(&self) -> Response {
        let headers = self.headers.iter().map(HeaderLine::to_field).collect();
        Response {
            status: self.status,
            headers,
            body: self.body.clone().into_bytes(),
        }
    }
}
