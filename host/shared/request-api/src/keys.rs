//! The keys of identity providers, as the request host and the agent exchange them.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{CheckKind, CheckSpec};

/// The SHA-256 of a [`KeySource::identity`].
pub type SourceId = [u8; 32];

/// The place from which a check fetches its keys.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
pub enum KeySource<'a> {
    KeySet {
        url: &'a str,
    },
    Discovery {
        issuer: &'a str,
    },
    /// Discovery at another URL than the issuer's own, or of an issuer with several tenants.
    CustomDiscovery {
        issuer: &'a str,
        url: Option<&'a str>,
        has_tenants: bool,
    },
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
    /// Returns the places from which the check fetches keys.
    pub fn key_sources(&self) -> Vec<KeySource<'_>> {
        match self.kind {
            CheckKind::Jwt { .. } => self.bearer_key_sources(&self.settings),
            CheckKind::Oidc { .. } => self
                .login_key_source()
                .into_iter()
                .chain(self.bearer_key_sources(&self.settings["bearer"]))
                .collect(),
            CheckKind::RateLimit | CheckKind::Plugin(_) => Vec::new(),
        }
    }

    /// Returns the source for the ID tokens of an `oidc` check.
    pub fn login_key_source(&self) -> Option<KeySource<'_>> {
        let issuer = self.settings["issuer"].as_str()?;
        Some(
            match (
                self.settings["discovery_url"].as_str(),
                self.settings["tenants"].is_array(),
            ) {
                (None, false) => KeySource::Discovery { issuer },
                (url, has_tenants) => KeySource::CustomDiscovery {
                    issuer,
                    url,
                    has_tenants,
                },
            },
        )
    }

    /// Returns the sources for the settings of a bearer token: one URL, or one for each issuer.
    pub fn bearer_key_sources<'a>(&'a self, settings: &'a Value) -> Vec<KeySource<'a>> {
        if self.secrets.contains_key("jwks.json") {
            return Vec::new();
        }
        if let Some(url) = settings["jwks_url"].as_str() {
            return vec![KeySource::KeySet { url }];
        }
        let others = settings["other_issuers"].as_array().into_iter().flatten();
        let issuers: Vec<_> = [&settings["issuer"]]
            .into_iter()
            .chain(others)
            .filter_map(Value::as_str)
            .collect();
        // Google also writes its issuer without the scheme.
        let is_alias = |issuer: &str| {
            issuers
                .iter()
                .any(|known| known.strip_prefix("https://") == Some(issuer))
        };
        // A login may know that the issuer's document is not below it.
        let find_source = |issuer: &'a str| match self.login_key_source() {
            Some(
                source @ KeySource::CustomDiscovery {
                    issuer: login_issuer,
                    has_tenants: false,
                    ..
                },
            ) if login_issuer == issuer => source,
            _ => KeySource::Discovery { issuer },
        };
        issuers
            .iter()
            .copied()
            .filter(|issuer| !is_alias(issuer))
            .map(find_source)
            .collect()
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
        assert_eq!(
            KeySource::KeySet { url: "u" }.identity("shop"),
            r#"["shop",{"KeySet":{"url":"u"}}]"#
        );
        assert_eq!(
            KeySource::Discovery { issuer: "u" }.identity("shop"),
            r#"["shop",{"Discovery":{"issuer":"u"}}]"#
        );
    }
}
