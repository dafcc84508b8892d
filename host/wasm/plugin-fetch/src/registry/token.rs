//! Bearer token authentication. The registry's challenge names the token server and the service.

use http::{HeaderValue, Method, header};
use reqwest::Url;
use serde::Deserialize;

use crate::{
    Credentials, FetchError, ImageReference, Reason,
    credentials::sensitive,
    reference::{is_loopback, strip_port},
    registry::success,
    transport::{Authorizations, FetchRequest, Transport, redact},
};

const MAX_TOKEN_BYTES: u64 = 64 << 10;

/// A `Bearer realm="…",service="…",scope="…"` challenge.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Challenge {
    realm: String,
    service: Option<String>,
    scopes: Vec<String>,
}

#[derive(Deserialize)]
struct TokenResponse {
    token: Option<String>,
    access_token: Option<String>,
}

// === impl Challenge ===

impl Challenge {
    /// Parses a challenge. Returns `None` unless it is a valid Bearer challenge.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (scheme, mut rest) = text.trim().split_once(' ')?;
        if !scheme.eq_ignore_ascii_case("bearer") {
            return None;
        }
        let mut realm = None;
        let mut service = None;
        let mut scopes = Vec::new();
        while let Some((name, after)) = rest.split_once('=') {
            let name = name.trim_matches([' ', ',']);
            let (value, after) = match after.strip_prefix('"') {
                Some(quoted) => quoted.split_once('"')?,
                None => after.split_once(',').unwrap_or((after, "")),
            };
            match name.to_ascii_lowercase().as_str() {
                "realm" => realm = Some(value.to_owned()),
                "service" => service = Some(value.to_owned()),
                "scope" => scopes = value.split_whitespace().map(str::to_owned).collect(),
                _ => {}
            }
            rest = after;
        }
        Some(Self {
            realm: realm?,
            service,
            scopes,
        })
    }

    /// Returns `own`, and the challenge's scopes for other repositories, such as the target of a redirect.
    pub(super) fn scopes_with(&self, own: &str) -> Vec<String> {
        let mut scopes = vec![own.to_owned()];
        let others = self.scopes.iter().filter(|scope| resource(scope) != resource(own));
        scopes.extend(others.cloned());
        scopes
    }

    /// Returns the challenge's scopes, or `own` if it has none.
    pub(super) fn scopes_or(&self, own: &str) -> Vec<String> {
        if self.scopes.is_empty() {
            return vec![own.to_owned()];
        }
        self.scopes.clone()
    }

    pub(super) async fn token(
        &self,
        transport: &Transport,
        image: &ImageReference,
        credentials: Option<&Credentials>,
        scopes: &[String],
    ) -> Result<HeaderValue, FetchError> {
        let request = self.request(image, credentials, scopes)?;
        let exchanges_token = request.method == Method::POST;
        let response = transport
            .send_with_retries(&request, &Authorizations::default())
            .await?;
        // OAuth 2 rejects an expired token with status 400, and a server without OAuth 2 returns 404 or 405.
        if exchanges_token && matches!(response.status.as_u16(), 400 | 401 | 404 | 405) {
            let message = format!(
                "{} rejected the identity token with status {}",
                response.redacted(),
                response.status
            );
            let next = format!(
                "log in to {} again for a new token, or use a password",
                image.registry()
            );
            return Err(FetchError::new(Reason::Unauthorized, message, next));
        }
        let redacted = response.redacted().to_owned();
        let body = success(response)?.read(MAX_TOKEN_BYTES).await?;
        let parsed: Option<TokenResponse> = serde_json::from_slice(&body).ok();
        let token = parsed.and_then(TokenResponse::into_token);
        token
            .and_then(|token| sensitive(&format!("Bearer {token}")))
            .ok_or_else(|| {
                let message = format!("{redacted} returned no usable token");
                FetchError::new(
                    Reason::ServerError,
                    message,
                    "check the registry's token server; the fetch will be retried",
                )
            })
    }

    /// Builds the token request: an OAuth 2 form for an identity token, otherwise a GET.
    fn request(
        &self,
        image: &ImageReference,
        credentials: Option<&Credentials>,
        scopes: &[String],
    ) -> Result<FetchRequest, FetchError> {
        let mut url = self.url(image, credentials)?;
        let service = self.service.as_deref().map(|service| ("service", service));
        let Some(token) = credentials.and_then(Credentials::refresh_token) else {
            let scopes = scopes.iter().map(|scope| ("scope", scope));
            url.query_pairs_mut().extend_pairs(scopes).extend_pairs(service);
            return Ok(FetchRequest {
                authorization: credentials.and_then(Credentials::basic),
                ..FetchRequest::get(url)
            });
        };
        // A form has the same encoding as a query.
        let mut form = url.clone();
        let grant = [
            ("grant_type", "refresh_token"),
            ("client_id", "haptic"),
            ("refresh_token", token),
        ];
        form.query_pairs_mut()
            .clear()
            .append_pair("scope", &scopes.join(" "))
            .extend_pairs(service)
            .extend_pairs(grant);
        let request =
            FetchRequest::new(Method::POST, url).header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
        Ok(FetchRequest {
            body: form.query().unwrap_or_default().to_owned().into(),
            ..request
        })
    }

    /// Validates the realm. Credentials stay in the registry's domain, so that they cannot be redirected to a third
    /// party. An anonymous request has nothing to leak and may leave it.
    fn url(&self, image: &ImageReference, credentials: Option<&Credentials>) -> Result<Url, FetchError> {
        let registry = image.registry();
        let unusable = |redacted: &str| {
            let message = format!("the registry {registry} names {redacted} as its token server");
            let next =
                "configure the registry with an https:// token server that has no user name and is not on loopback";
            FetchError::new(Reason::Unauthorized, message, next)
        };
        let url: Url = self.realm.parse().map_err(|_| unusable("an invalid URL"))?;
        let host = url.host_str().unwrap_or_default();
        let safe = if is_loopback(host) {
            matches!(url.scheme(), "http" | "https") && is_loopback(strip_port(registry))
        } else {
            url.scheme() == "https"
        };
        if !safe || !url.username().is_empty() || url.password().is_some() {
            return Err(unusable(&redact(&url)));
        }
        if credentials.is_some() && !same_domain(host, strip_port(registry)) {
            let message = format!(
                "the registry {registry} requests that credentials be sent to {}, which is outside its domain",
                redact(&url)
            );
            let next =
                "pull a public image without credentials, or use a registry whose token server is in its own domain";
            return Err(FetchError::new(Reason::Unauthorized, message, next));
        }
        Ok(url)
    }
}

// === impl TokenResponse ===

impl TokenResponse {
    /// Returns the token. A server may send both fields, and leave one empty.
    fn into_token(self) -> Option<String> {
        let mut tokens = self.token.into_iter().chain(self.access_token);
        tokens.find(|token| !token.is_empty())
    }
}

/// Returns a scope without its actions.
fn resource(scope: &str) -> &str {
    scope.rsplit_once(':').map_or(scope, |(resource, _)| resource)
}

/// Returns whether two hosts are equal, are both loopback, or share their registrable domain according to the public
/// suffix list. `a.co.uk` and `b.co.uk` have different owners.
fn same_domain(one: &str, other: &str) -> bool {
    let domain = |host: &str| {
        if host.starts_with('[') || host.parse::<std::net::IpAddr>().is_ok() {
            return None;
        }
        psl::domain_str(&host.to_ascii_lowercase()).map(str::to_owned)
    };
    let both_loopback = is_loopback(one) && is_loopback(other);
    one.eq_ignore_ascii_case(other) || both_loopback || domain(one).is_some_and(|one| domain(other) == Some(one))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn parses_bearer_challenge() {
        let text = r#"Bearer realm="https://auth.docker.io/token",service="registry.docker.io",scope="a:b:pull,push""#;
        let expected = Challenge {
            realm: "https://auth.docker.io/token".into(),
            service: Some("registry.docker.io".into()),
            scopes: vec!["a:b:pull,push".into()],
        };
        assert_eq!(Challenge::parse(text), Some(expected));
        assert_eq!(Challenge::parse(r#"Basic realm="x""#), None);
        assert_eq!(Challenge::parse("Bearer service=x"), None);
    }

    #[test]
    fn adds_only_the_scopes_of_other_repositories() {
        let challenge = Challenge::parse(r#"Bearer realm="r",scope="repository:a:pull repository:b:pull""#).unwrap();
        assert_eq!(
            challenge.scopes_with("repository:a:pull,push"),
            ["repository:a:pull,push", "repository:b:pull"]
        );
    }

    #[test]
    fn sends_credentials_to_the_registrys_own_domain_only() {
        let url = |realm: &str, image: &str| {
            let credentials = Credentials::new("user", "password");
            Challenge {
                realm: realm.to_owned(),
                ..Challenge::default()
            }
            .url(&image.parse().unwrap(), Some(&credentials))
        };
        assert!(url("https://auth.docker.io/token", "acme/p").is_ok());
        assert!(url("https://ghcr.io/token", "ghcr.io/acme/p").is_ok());
        assert!(url("https://gitlab.example.com/jwt/auth", "registry.example.com:5050/p").is_ok());
        assert!(url("http://localhost:1/t", "localhost:5000/p").is_ok());
        for foreign in [
            "https://evil.example/token",
            "http://ghcr.io/token",
            "https://u:p@ghcr.io/token",
            "http://localhost/token",
            "file:///etc/passwd",
            "",
        ] {
            let error = url(foreign, "ghcr.io/acme/p").unwrap_err();
            assert_eq!(error.reason, Reason::Unauthorized, "{foreign}");
            assert!(!error.message.contains("u:p"), "{error}");
        }
        assert!(url("https://10.0.0.2/token", "10.1.0.2:5000/p").is_err());
    }

    #[test]
    fn only_anonymous_requests_may_use_a_token_server_in_another_domain() {
        let request = |realm: &str, credentials: Option<&Credentials>| {
            let challenge = Challenge {
                realm: realm.to_owned(),
                ..Challenge::default()
            };
            challenge.request(&"registry.example/p".parse().unwrap(), credentials, &["s".to_owned()])
        };
        let anonymous = request("https://auth.test/token", None).unwrap();
        assert_eq!(
            (anonymous.url.as_str(), anonymous.authorization),
            ("https://auth.test/token?scope=s", None)
        );
        assert!(request("https://auth.test/token", Some(&Credentials::identity_token("t"))).is_err());
        for realm in [
            "http://auth.test/t",
            "https://localhost/t",
            "http://127.0.0.1/t",
            "https://u:p@auth.test/t",
        ] {
            assert!(request(realm, None).is_err(), "{realm}");
        }
    }

    #[test]
    fn a_shared_public_suffix_is_not_a_shared_domain() {
        for (one, other) in [
            ("a.co.uk", "b.co.uk"),
            ("A.CO.UK", "B.CO.UK"),
            ("a.co.uk.", "b.co.uk."),
            ("co.uk", "a.co.uk"),
            ("a.github.io", "b.github.io"),
        ] {
            assert!(
                !same_domain(one, other) && !same_domain(other, one),
                "{one} and {other}"
            );
        }
        for (one, other) in [
            ("auth.a.co.uk", "registry.a.co.uk"),
            ("a.co.uk", "Registry.A.co.uk"),
            ("auth.docker.io", "registry-1.docker.io"),
            ("auth.corp.internal", "registry.corp.internal"),
        ] {
            assert!(same_domain(one, other) && same_domain(other, one), "{one} and {other}");
        }
    }
}
