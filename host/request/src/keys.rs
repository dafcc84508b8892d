//! The keys of identity providers, as the request host and the agent exchange them.

use serde::{Deserialize, Serialize};

use crate::{CheckKind, CheckSpec};

/// The SHA-256 of a [`KeySource::identity`].
pub type SourceId = [u8; 32];

/// The place from which a check fetches its keys.
#[derive(Clone, Copy, Serialize)]
pub enum KeySource<'a> {
    KeySet { url: &'a str },
    Discovery { issuer: &'a str },
}

/// The result of one fetch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FetchedKeys {
    pub source: SourceId,
    /// The start of the fetch, in Unix milliseconds.
    pub fetched_at_ms: u64,
    pub key_set: String,
    pub discovery: Option<String>,
}

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyReport {
    /// The keys that were fetched since the previous report.
    pub fetched: Vec<FetchedKeys>,
    pub missing: Vec<MissingKeys>,
}

/// A source of which the host has no keys, or only expired ones.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissingKeys {
    pub source: SourceId,
    /// `None` until a fetch has failed.
    pub error: Option<String>,
}

// === impl CheckSpec ===

impl CheckSpec {
    /// Returns `None` for a check that fetches no keys.
    pub fn key_source(&self) -> Option<KeySource<'_>> {
        let discovery = self.settings["issuer"].as_str().map(|issuer| KeySource::Discovery { issuer });
        match self.kind {
            CheckKind::Jwt { .. } if self.secrets.contains_key("jwks.json") => None,
            CheckKind::Jwt { .. } => {
                self.settings["jwks_url"].as_str().map(|url| KeySource::KeySet { url }).or(discovery)
            }
            CheckKind::Oidc { .. } => discovery,
            CheckKind::RateLimit | CheckKind::Plugin(_) => None,
        }
    }
}

// === impl KeySource ===

impl KeySource<'_> {
    /// Returns the text that is equal for all checks that may share their keys. Pods of different releases exchange keys
    /// by its digest, so its form must not change.
    pub fn identity(self, tenant: &str) -> String {
        serde_json::json!([tenant, self]).to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identities_keep_their_released_form() {
        assert_eq!(KeySource::KeySet { url: "u" }.identity("shop"), r#"["shop",{"KeySet":{"url":"u"}}]"#);
        assert_eq!(KeySource::Discovery { issuer: "u" }.identity("shop"), r#"["shop",{"Discovery":{"issuer":"u"}}]"#);
    }
}
