//! The parts of the `admission.k8s.io/v1` AdmissionReview that the webhook needs.
//!
//! `k8s-openapi` has no admission types. Those in `kube::core::admission` add a JSON Patch dependency that only
//! mutating webhooks need, and also decode the old object, which this webhook does not use.

use std::fmt;

use haptic_model::Finding;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The AdmissionReview that the API server sends.
#[derive(Deserialize)]
pub(super) struct Review {
    #[serde(rename = "apiVersion")]
    api_version: String,
    kind: String,
    request: Option<AdmissionRequest>,
}

/// The write under review.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct AdmissionRequest {
    pub(super) uid: String,
    pub(super) kind: GroupVersionKind,
    pub(super) resource: GroupVersionResource,
    /// A subresource such as `status`. Empty for the object itself.
    #[serde(default)]
    pub(super) sub_resource: String,
    #[serde(default)]
    pub(super) name: String,
    #[serde(default)]
    pub(super) namespace: String,
    pub(super) operation: Operation,
    #[serde(default)]
    pub(super) dry_run: bool,
    /// Untyped, because it can be of any kind and templates can read all of its fields.
    #[serde(default)]
    pub(super) object: Option<Value>,
}

#[derive(Clone, Debug, Deserialize)]
pub(super) struct GroupVersionKind {
    pub(super) group: String,
    pub(super) version: String,
    pub(super) kind: String,
}

#[derive(Clone, Debug, Deserialize)]
pub(super) struct GroupVersionResource {
    pub(super) group: String,
    pub(super) resource: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(super) enum Operation {
    Create,
    Update,
    Delete,
    Connect,
}

/// The AdmissionReview that the webhook returns.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct AdmissionResponse {
    api_version: &'static str,
    kind: &'static str,
    response: Response,
}

#[derive(Serialize)]
struct Response {
    uid: String,
    allowed: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<Status>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

#[derive(Serialize)]
struct Status {
    code: u16,
    reason: &'static str,
    message: String,
}

/// The reason a body is not a valid request.
#[derive(Debug, thiserror::Error)]
pub(super) enum Malformed {
    #[error("the body is not an AdmissionReview; this endpoint is meant to be called by the API server")]
    Json(#[from] serde_json::Error),
    #[error("{api_version} {kind} is not supported; list `v1` in admissionReviewVersions")]
    Version { api_version: String, kind: String },
    #[error("the AdmissionReview has no request")]
    Empty,
}

const API_VERSION: &str = "admission.k8s.io/v1";
const KIND: &str = "AdmissionReview";

/// Maximum number of warnings per response. One extra warning counts the rest.
const MAX_WARNINGS: usize = 10;
/// Maximum characters per warning. The API server truncates all warnings together at 4,096.
const WARNING_LENGTH: usize = 380;
/// Maximum number of causes per denial. The rest are counted.
const MAX_CAUSES: usize = 5;
/// Maximum characters per cause.
const CAUSE_LENGTH: usize = 1_000;

// === impl Review ===

impl Review {
    pub(super) fn parse(body: &[u8]) -> Result<AdmissionRequest, Malformed> {
        let review: Self = serde_json::from_slice(body)?;
        if review.api_version != API_VERSION || review.kind != KIND {
            return Err(Malformed::Version {
                api_version: review.api_version,
                kind: review.kind,
            });
        }
        review.request.ok_or(Malformed::Empty)
    }
}

// === impl AdmissionResponse ===

impl AdmissionResponse {
    pub(super) fn allowed(uid: String, warnings: &[Finding]) -> Self {
        let mut messages: Vec<String> = warnings
            .iter()
            .take(MAX_WARNINGS)
            .map(|warning| elide_middle(&warning.to_string(), WARNING_LENGTH))
            .collect();
        if warnings.len() > MAX_WARNINGS {
            messages.push(format!("{} more warnings are not shown", warnings.len() - MAX_WARNINGS));
        }
        Self::new(Response {
            uid,
            allowed: true,
            status: None,
            warnings: messages,
        })
    }

    pub(super) fn denied(uid: String, causes: &[Finding]) -> Self {
        let breaks_only_rules = causes
            .iter()
            .all(|cause| cause.code == haptic_model::FindingCode::RefusedByValidator);
        let mut message = String::from(if breaks_only_rules {
            "a validator rejects this change: "
        } else {
            "this change would break the HAProxy configuration: "
        });
        let messages = causes
            .iter()
            .take(MAX_CAUSES)
            .map(|cause| elide_middle(&cause.to_string(), CAUSE_LENGTH));
        message.push_str(&haptic_util::join(messages, "; "));
        if causes.len() > MAX_CAUSES {
            message.push_str(&format!("; and {} more", causes.len() - MAX_CAUSES));
        }
        let status = Some(Status::denial(&message));
        Self::new(Response {
            uid,
            allowed: false,
            status,
            warnings: Vec::new(),
        })
    }

    pub(super) fn denied_without_causes(uid: String) -> Self {
        let message = "haptic denies this change, and its log has the reason; the webhook has no token yet, so wait for \
                       the controllers' rollout, or run `haptic doctor --cluster`";
        let status = Some(Status::denial(message));
        Self::new(Response {
            uid,
            allowed: false,
            status,
            warnings: Vec::new(),
        })
    }

    fn new(response: Response) -> Self {
        Self {
            api_version: API_VERSION,
            kind: KIND,
            response,
        }
    }
}

// === impl Status ===

impl Status {
    /// Builds the status of a denial. Flux and `kubectl apply --force` take 409 and 422 for a change of an immutable
    /// field, and delete the stored object. A 403 would look like a missing permission.
    fn denial(message: &str) -> Self {
        Self {
            code: 400,
            reason: "BadRequest",
            message: avoid_forced_recreation(message),
        }
    }
}

/// Keeps an error from matching the phrases by which Flux recognizes an immutable field, whatever its status is.
///
/// Messages quote users' text. A no-break space looks the same, and is no whitespace in Go's regular expressions.
pub(super) fn avoid_forced_recreation(message: &str) -> String {
    let mut text = message.to_owned();
    for space in [' ', '\t', '\n', '\x0c', '\r'] {
        text = text.replace(&format!("is{space}immutable"), "is\u{a0}immutable");
        text = text.replace(&format!("immutable{space}field"), "immutable\u{a0}field");
    }
    text
}

// === impl Operation ===

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Create => "create",
            Self::Update => "update",
            Self::Delete => "delete",
            Self::Connect => "connect",
        })
    }
}

/// Shortens `text` to one line of at most `max_chars` characters. It cuts the middle, because a finding starts with its
/// object and ends with the next step.
fn elide_middle(text: &str, max_chars: usize) -> String {
    let line: Vec<char> = haptic_util::join(text.split_whitespace(), " ").chars().collect();
    if line.len() <= max_chars {
        return line.into_iter().collect();
    }
    let head = max_chars / 2;
    let tail = line.len() - (max_chars - head - 1);
    line[..head].iter().chain(&['…']).chain(&line[tail..]).collect()
}

#[cfg(test)]
mod tests;
