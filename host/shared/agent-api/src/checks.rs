//! The state of the checks that a pod's request host runs.

use std::collections::BTreeMap;

use haptic_model::{Digest, Framer};
use serde::{Deserialize, Serialize};

/// A check of the applied set that the request host does not run as its file describes it, or that has no keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedCheck {
    /// The name of the check's file, without `.json`.
    pub id: String,
    /// The namespace of `owner`.
    pub tenant: String,
    /// The object that configures the check, as `KIND/NAME`. Empty if the file does not name one.
    pub owner: String,
    /// The reason.
    pub error: String,
    /// Whether the check is loaded, but has no keys of its identity provider.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_keys: bool,
    /// Whether it is no check, but a server of `owner` that HAProxy refuses. `error` is then the access log's reason.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_refusal: bool,
}

/// The decisions of one namespace's checks of one name since the request host started. `GET /v1/checks` lists them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct CheckTotals {
    /// The namespace.
    pub namespace: String,
    /// `jwt`, `oidc`, `rate-limit` or the name of a plugin.
    pub check: String,
    /// The number of requests by outcome.
    pub outcomes: BTreeMap<String, u64>,
    /// The total duration.
    pub seconds: f64,
}

// === impl FailedCheck ===

impl FailedCheck {
    /// Computes the digest of a list, for [`Serving::failed_checks`](crate::Serving::failed_checks). An empty list has
    /// none.
    pub fn digest(checks: &[Self]) -> Option<Digest> {
        let mut framer = Framer::default();
        for check in checks {
            framer.field(&check.id).field(&check.error);
        }
        (!checks.is_empty()).then(|| framer.finish())
    }
}
