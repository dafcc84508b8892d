//! Registry credentials from `kubernetes.io/dockerconfigjson` files, matched to images as in Kubernetes.

use std::{collections::BTreeMap, fmt};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use http::HeaderValue;
use serde::Deserialize;
use thiserror::Error;

use crate::reference::{ImageReference, strip_port};

/// A user name and password, or an identity token. Redacted in `Debug` output.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    /// `None` for an identity token.
    username: Option<String>,
    secret: String,
}

/// The `Authorization` header for an HTTP server. Redacted in `Debug` output.
#[derive(Clone, Debug)]
pub struct Authorization(pub(crate) HeaderValue);

/// The content of a pull secret.
#[derive(Clone, Debug)]
pub struct DockerConfig {
    /// Keyed by the registry pattern as written in the file.
    entries: BTreeMap<String, Vec<Credentials>>,
    /// The credential helper of each registry. This crate never runs one.
    helpers: BTreeMap<String, String>,
    /// The credential helper of all other registries.
    default_helper: Option<String>,
}

/// An invalid Docker config. It carries no details, because the text near a syntax error may be a password.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
pub enum InvalidDockerConfig {
    #[error("it is not JSON with an `auths` object")]
    NotJson,
    #[error("an entry in `auths` has neither `auth` (base64 of `user:password`) nor `username` and `password`")]
    AuthEntry,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ConfigFile {
    #[serde(default)]
    auths: BTreeMap<String, AuthEntry>,
    cred_helpers: Option<BTreeMap<String, String>>,
    creds_store: Option<String>,
}

#[derive(Deserialize)]
struct AuthEntry {
    auth: Option<String>,
    username: Option<String>,
    password: Option<String>,
    identitytoken: Option<String>,
}

// === impl Credentials ===

impl Credentials {
    pub fn new(username: impl Into<String>, password: impl Into<String>) -> Self {
        Self {
            username: Some(username.into()),
            secret: password.into(),
        }
    }

    /// Creates credentials from an OAuth 2 refresh token, which Docker calls an identity token.
    pub fn identity_token(token: impl Into<String>) -> Self {
        Self {
            username: None,
            secret: token.into(),
        }
    }

    /// Returns the header value for basic authentication, or `None` for an identity token.
    pub(crate) fn basic(&self) -> Option<HeaderValue> {
        let encoded = BASE64_STANDARD.encode(format!("{}:{}", self.username.as_ref()?, self.secret));
        sensitive(&format!("Basic {encoded}"))
    }

    pub(crate) fn refresh_token(&self) -> Option<&str> {
        self.username.is_none().then_some(&self.secret)
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credentials(…)")
    }
}

// === impl Authorization ===

impl Authorization {
    /// Returns `None` if the user name has a colon, which the server would take for its end.
    pub fn basic(username: &str, password: &str) -> Option<Self> {
        Credentials::new(username, password)
            .basic()
            .filter(|_| !username.contains(':'))
            .map(Self)
    }

    /// Returns `None` if the token is empty or has control characters.
    pub fn bearer(token: &str) -> Option<Self> {
        sensitive(&format!("Bearer {token}"))
            .filter(|_| !token.is_empty())
            .map(Self)
    }
}

/// Builds a header value marked as sensitive. Returns `None` if the text is not a valid header value.
pub(crate) fn sensitive(text: &str) -> Option<HeaderValue> {
    let mut value = HeaderValue::from_str(text).ok()?;
    value.set_sensitive(true);
    Some(value)
}

// === impl DockerConfig ===

impl DockerConfig {
    /// Parses a pull secret's `.dockerconfigjson` or a container tool's `config.json`. Skips entries without
    /// credentials, which these tools write when they use a credential store.
    pub fn parse(json: &[u8]) -> Result<Self, InvalidDockerConfig> {
        let file: ConfigFile = serde_json::from_slice(json).map_err(|_| InvalidDockerConfig::NotJson)?;
        let mut entries = BTreeMap::new();
        for (registry, entry) in file.auths {
            entries.insert(registry, entry.credentials()?);
        }
        Ok(Self {
            entries,
            helpers: file.cred_helpers.unwrap_or_default(),
            default_helper: file.creds_store,
        })
    }

    /// Returns the name of the credential helper for the image's registry, without `docker-credential-`.
    pub fn helper_for(&self, image: &ImageReference) -> Option<&str> {
        let helper = [image.login_server(), image.registry()]
            .into_iter()
            .find_map(|server| self.helpers.get(server));
        // An empty name selects the entries in the file.
        helper
            .or(self.default_helper.as_ref())
            .map(String::as_str)
            .filter(|helper| !helper.is_empty())
    }

    /// Returns the fields that identify these credentials, so that changing them starts a new fetch.
    pub(crate) fn identity(&self) -> impl Iterator<Item = Vec<u8>> + '_ {
        let all = self
            .entries
            .iter()
            .flat_map(|(registry, all)| all.iter().map(move |one| (registry.as_str(), one)));
        all.flat_map(|(registry, Credentials { username, secret })| {
            [registry, username.as_deref().unwrap_or("<token>"), secret].map(|field| field.as_bytes().to_vec())
        })
    }

    /// Returns the credentials that match the image, most specific first. As in Kubernetes, `*` matches within one host
    /// label, the port must be equal, and the path must be a prefix of the repository.
    pub fn for_image(&self, image: &ImageReference) -> Vec<Credentials> {
        let mut matching: Vec<_> = self
            .entries
            .iter()
            .filter_map(|(pattern, credentials)| Some((specificity(pattern, image)?, pattern, credentials)))
            .collect();
        matching.sort_by(|a, b| (b.0, b.1).cmp(&(a.0, a.1)));
        matching
            .into_iter()
            .flat_map(|(_, _, credentials)| credentials.clone())
            .collect()
    }
}

impl AuthEntry {
    /// Returns the entry's credentials. As in Docker, an identity token comes before a password.
    fn credentials(mut self) -> Result<Vec<Credentials>, InvalidDockerConfig> {
        let Some(token) = self.identitytoken.take().filter(|token| !token.is_empty()) else {
            return Ok(self.password()?.into_iter().collect());
        };
        // Next to a token, `docker login` saves a user name without a password.
        let password = self
            .password()
            .ok()
            .flatten()
            .filter(|credentials| !credentials.secret.is_empty());
        Ok([Credentials::identity_token(token)]
            .into_iter()
            .chain(password)
            .collect())
    }

    fn password(self) -> Result<Option<Credentials>, InvalidDockerConfig> {
        match self {
            Self {
                username: Some(username),
                password: Some(password),
                ..
            } => Ok(Some(Credentials::new(username, password))),
            Self { auth: Some(auth), .. } if !auth.is_empty() => {
                let bytes = BASE64_STANDARD
                    .decode(auth.trim())
                    .map_err(|_| InvalidDockerConfig::AuthEntry)?;
                let text = String::from_utf8(bytes).map_err(|_| InvalidDockerConfig::AuthEntry)?;
                let (username, password) = text.split_once(':').ok_or(InvalidDockerConfig::AuthEntry)?;
                // Container tools pad with NUL bytes.
                Ok(Some(Credentials::new(username, password.trim_matches('\0'))))
            }
            Self {
                username: None,
                password: None,
                ..
            } => Ok(None),
            _ => Err(InvalidDockerConfig::AuthEntry),
        }
    }
}

/// Returns the specificity of a matching pattern (path length, then host length), or `None` if it does not match.
fn specificity(pattern: &str, image: &ImageReference) -> Option<(usize, usize)> {
    let bare = pattern.split_once("://").map_or(pattern, |(_, bare)| bare);
    let (authority, path) = bare.split_once('/').unwrap_or((bare, ""));
    // Docker Hub is conventionally written `https://index.docker.io/v1/`, where the path is an API version.
    let path = if matches!(path.trim_end_matches('/'), "v1" | "v2") {
        ""
    } else {
        path.trim_end_matches('/')
    };
    let authority = match authority {
        "index.docker.io" | "registry-1.docker.io" => "docker.io",
        other => other,
    };
    let port = |authority: &str| {
        authority
            .strip_prefix(strip_port(authority))
            .unwrap_or_default()
            .to_owned()
    };
    if port(authority) != port(image.registry()) {
        return None;
    }
    let wanted: Vec<&str> = strip_port(authority).split('.').collect();
    let found: Vec<&str> = strip_port(image.registry()).split('.').collect();
    let hosts = wanted.len() == found.len()
        && wanted
            .iter()
            .zip(&found)
            .all(|(wanted, found)| label_matches(wanted, found));
    let paths = path.is_empty()
        || image
            .repository()
            .strip_prefix(path)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
    (hosts && paths).then_some((path.len(), authority.len() - authority.matches('*').count()))
}

/// Matches one host label, where `*` matches any sequence of characters.
fn label_matches(pattern: &str, text: &str) -> bool {
    let Some((before, after)) = pattern.split_once('*') else {
        return pattern.eq_ignore_ascii_case(text);
    };
    let Some(rest) = text.strip_prefix(before) else {
        return false;
    };
    (0..=rest.len()).any(|at| rest.is_char_boundary(at) && label_matches(after, &rest[at..]))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use serde_json::json;

    use super::*;

    fn names(config: &serde_json::Value, image: &str) -> Vec<String> {
        let config = DockerConfig::parse(config.to_string().as_bytes()).unwrap();
        config
            .for_image(&image.parse().unwrap())
            .into_iter()
            .map(|found| found.username.unwrap_or(found.secret))
            .collect()
    }

    fn entry(name: &str) -> serde_json::Value {
        json!({ "auth": BASE64_STANDARD.encode(format!("{name}:p")) })
    }

    #[test]
    fn matches_hosts_as_kubernetes_does() {
        let config = json!({ "auths": {
            "https://index.docker.io/v1/": entry("hub"),
            "registry.example": entry("plain"),
            "registry.example:5000": entry("port"),
            "*.example": entry("star"),
            "registry.example/team": entry("team"),
            "registry.example/team/deep": entry("deep"),
        }});
        assert_eq!(names(&config, "acme/p:1"), ["hub"]);
        assert_eq!(names(&config, "registry.example/other/p:1"), ["plain", "star"]);
        assert_eq!(names(&config, "registry.example:5000/p"), ["port"]);
        assert_eq!(
            names(&config, "registry.example/team/deep"),
            ["deep", "team", "plain", "star"]
        );
        assert_eq!(names(&config, "registry.example/teammate/p"), ["plain", "star"]);
        assert_eq!(names(&config, "a.b.example/p"), Vec::<String>::new());
    }

    #[test]
    fn reads_plain_credentials_and_skips_credential_stores() {
        let config = json!({ "auths": {
            "a.example": { "username": "plain", "password": "p" },
            "b.example": {},
        }, "credsStore": "desktop" });
        assert_eq!(names(&config, "a.example/p"), ["plain"]);
        assert_eq!(names(&config, "b.example/p"), Vec::<String>::new());
    }

    #[test]
    fn identity_token_comes_before_a_password() {
        let config = json!({ "auths": {
            "a.example": { "auth": BASE64_STANDARD.encode("nobody:"), "identitytoken": "token" },
            "b.example": { "username": "nobody", "identitytoken": "token" },
            "c.example": { "username": "user", "password": "p", "identitytoken": "token" },
        }});
        assert_eq!(names(&config, "a.example/p"), ["token"]);
        assert_eq!(names(&config, "b.example/p"), ["token"]);
        assert_eq!(names(&config, "c.example/p"), ["token", "user"]);
    }

    #[test]
    fn helper_of_the_registry_overrides_the_store() {
        let helpers = json!({ "a.example": "a", "file.example": "", "https://index.docker.io/v1/": "hub" });
        let config = json!({ "credHelpers": helpers, "credsStore": "store" });
        let config = DockerConfig::parse(config.to_string().as_bytes()).unwrap();
        for (image, helper) in [
            ("a.example/p", Some("a")),
            ("b.example/p", Some("store")),
            ("file.example/p", None),
            ("p", Some("hub")),
        ] {
            assert_eq!(config.helper_for(&image.parse().unwrap()), helper, "{image}");
        }
    }

    #[test]
    fn errors_do_not_leak_passwords() {
        for text in [
            "hunter2",
            r#"{"auths":{"a":{"auth":"hunter2"}}}"#,
            r#"{"auths":{"a":{"username":"hunter2"}}}"#,
        ] {
            let error = DockerConfig::parse(text.as_bytes()).unwrap_err();
            assert!(!format!("{error} {error:?}").contains("hunter2"));
        }
        assert!(!format!("{:?}", Credentials::new("u", "hunter2")).contains("hunter2"));
    }
}
