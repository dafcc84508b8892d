//! The claims, scopes and tokens that policies need from a session. A session records the needs for which it was
//! created, so that a policy can distinguish a claim that the user lacks from one that was never requested.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct SessionNeeds {
    /// The claims of requirements and headers.
    pub(super) claims: BTreeSet<String>,
    /// The scopes besides `openid`.
    pub(super) scopes: BTreeSet<String>,
    /// Whether a backend gets the token.
    pub(super) access_token: bool,
    pub(super) id_token: bool,
    pub(super) lifetime_ms: u64,
    /// Identifies the claim rules of the policy that has begun the login or the latest refresh.
    pub(super) rules: String,
}

impl SessionNeeds {
    /// Returns the union of these needs and those of the other policies that share the session.
    pub(super) fn with(&self, others: &Self) -> Self {
        Self {
            claims: &self.claims | &others.claims,
            scopes: &self.scopes | &others.scopes,
            access_token: self.access_token || others.access_token,
            id_token: self.id_token || others.id_token,
            lifetime_ms: self.lifetime_ms.max(others.lifetime_ms),
            ..self.clone()
        }
    }

    /// Returns whether a session that was created for the needs `met` also satisfies these. Missing tokens do not
    /// matter, because a refresh can add them.
    pub(super) fn are_covered_by(&self, met: &Self, has_claim: impl Fn(&str) -> bool) -> bool {
        let has_scopes = self.scopes.is_subset(&met.scopes);
        (has_scopes || !self.access_token)
            && self
                .claims
                .iter()
                .all(|name| (has_scopes && met.claims.contains(name)) || has_claim(name))
    }

    /// Returns whether a top-level claim, or a field of it, is needed.
    pub(super) fn reads(&self, claim: &str) -> bool {
        let mut rests = self.claims.iter().filter_map(|path| path.strip_prefix(claim));
        rests.any(|rest| rest.is_empty() || rest.starts_with('.'))
    }
}
