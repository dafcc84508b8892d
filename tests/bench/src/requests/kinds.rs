//! Lists the kinds of routes with their requests, and verifies that a proxy applies each one's feature.

use anyhow::{Result, bail, ensure};
use aws_lc_rs::{digest, hmac};
use base64::{
    Engine as _,
    prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD},
};
use haptic_e2e::{Curl, HttpResponse};
use serde_json::json;

use super::variants::Variant;

pub(super) const DOMAIN: &str = "bench.test";
pub(super) const PATH: &str = "/app/products/42/reviews?page=2";
/// The path on which the plugin adds a header. It does nothing on all others.
pub(super) const PLUGIN_PROBE: &str = "/probe";
/// The last network has the load generator's address.
pub(super) const NETWORKS: [&str; 3] = ["10.0.0.0/8", "192.168.0.0/16", "127.0.0.1/32"];
pub(super) const LOCATION: &str = "https://www.example.com/moved";
pub(super) const ORIGIN: &str = "https://www.example.com";
pub(super) const API_KEY: &str = "a-key-for-the-benchmark";
pub(super) const JWT_KEY: &[u8; 32] = b"a key that only this run accepts";
pub(super) const JWT_ISSUER: &str = "https://issuer.test";
pub(super) const LARGE_BYTES: usize = 10_000_000;
const PASSWORD: &str = "bench";
const FORWARDING_HEADERS: [&str; 5] = [
    "x-forwarded-for",
    "x-forwarded-proto",
    "x-forwarded-host",
    "x-forwarded-port",
    "x-real-ip",
];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Plain,
    HttpRoute,
    AddressList,
    Rewrite,
    Redirect,
    Cors,
    Weights,
    AuthUrl,
    AuthCache,
    Password,
    ApiKey,
    Jwt,
    Plugin,
    BothPhases,
    Post,
    TlsPost,
    Grpc,
    Download,
    Upload,
    Handshake,
}

/// Returns the password file. The peers verify the hash for each request, so it has the cheapest form that all accept.
pub(super) fn password_file() -> String {
    let hash = digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, PASSWORD.as_bytes());
    format!("ann:{{SHA}}{}", BASE64_STANDARD.encode(hash))
}

fn token() -> String {
    let claims = json!({ "iss": JWT_ISSUER, "aud": "shop", "sub": "ann", "exp": u32::MAX });
    let signed = [json!({ "alg": "HS256" }), claims]
        .map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string()))
        .join(".");
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, JWT_KEY), signed.as_bytes());
    format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature))
}

// === impl Kind ===

impl Kind {
    pub(super) const ALL: [Self; 20] = [
        Self::Plain,
        Self::HttpRoute,
        Self::AddressList,
        Self::Rewrite,
        Self::Redirect,
        Self::Cors,
        Self::Weights,
        Self::AuthUrl,
        Self::AuthCache,
        Self::Password,
        Self::ApiKey,
        Self::Jwt,
        Self::Plugin,
        Self::BothPhases,
        Self::Post,
        Self::TlsPost,
        Self::Grpc,
        Self::Download,
        Self::Upload,
        Self::Handshake,
    ];

    /// Returns the name in arguments, objects and hosts.
    pub(super) fn name(self) -> &'static str {
        self.names().0
    }

    pub(super) fn label(self) -> &'static str {
        self.names().1
    }

    fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Plain => ("plain", "Plain Ingress"),
            Self::HttpRoute => ("httproute", "Plain HTTPRoute"),
            Self::AddressList => ("address-list", "Address list"),
            Self::Rewrite => ("rewrite", "Prefix rewrite"),
            Self::Redirect => ("redirect", "Redirect"),
            Self::Cors => ("cors", "CORS"),
            Self::Weights => ("weights", "Weights"),
            Self::AuthUrl => ("auth-url", "External authentication"),
            Self::AuthCache => ("auth-cache", "Cached external authentication"),
            Self::Password => ("password", "Password"),
            Self::ApiKey => ("api-key", "API key"),
            Self::Jwt => ("jwt", "JWT"),
            Self::Plugin => ("plugin", "Empty plugin"),
            Self::BothPhases => ("both-phases", "Plugin with both phases"),
            Self::Post => ("post", "POST of 1 KB"),
            Self::TlsPost => ("tls-post", "POST to a TLS backend"),
            Self::Grpc => ("grpc", "gRPC call to a TLS backend"),
            Self::Download => ("download", "Download of 10 MB"),
            Self::Upload => ("upload", "Upload of 10 MB"),
            Self::Handshake => ("handshake", "New TLS connection"),
        }
    }

    pub(super) fn host(self) -> String {
        format!("{}.{DOMAIN}", self.route().name())
    }

    /// Returns the kind whose route this one uses.
    pub(super) fn route(self) -> Self {
        match self {
            Self::Post | Self::Handshake => Self::Plain,
            Self::Upload => Self::Download,
            own => own,
        }
    }

    /// Returns whether it is a feature of a route, and not a kind of traffic on a plain one.
    pub(super) fn is_feature(self) -> bool {
        self < Self::Post
    }

    /// Returns whether the request engine decides on it without a credential or a service.
    pub(super) fn is_decided_at_once(self) -> bool {
        matches!(self, Self::AddressList | Self::Rewrite | Self::Redirect | Self::Cors)
    }

    /// Returns the number of requests that cost about as much as `usual` small ones.
    pub(super) fn scale(self, usual: usize) -> usize {
        match self {
            Self::Download | Self::Upload => (usual / 64).max(32),
            Self::Handshake => usual / 8,
            _ => usual,
        }
    }

    /// Returns the name and the size of the file that is the request's body.
    pub(super) fn body(self) -> Option<(&'static str, usize)> {
        match self {
            Self::Post | Self::TlsPost | Self::Grpc => Some(("small-body", 1000)),
            Self::Upload => Some(("large-body", LARGE_BYTES)),
            _ => None,
        }
    }

    pub(super) fn status(self) -> u16 {
        if self == Self::Redirect { 302 } else { 200 }
    }

    /// Returns the headers that a request to this route needs.
    pub(super) fn headers(self) -> Vec<String> {
        match self {
            Self::Cors => vec![format!("Origin: {ORIGIN}")],
            Self::AuthUrl | Self::AuthCache => vec!["Authorization: Bearer session".to_owned()],
            Self::Password => {
                vec![format!(
                    "Authorization: Basic {}",
                    BASE64_STANDARD.encode(format!("ann:{PASSWORD}"))
                )]
            }
            Self::ApiKey => vec![format!("X-API-Key: {API_KEY}")],
            Self::Jwt => vec![format!("Authorization: Bearer {}", token())],
            Self::Grpc => vec!["Content-Type: application/grpc".to_owned(), "TE: trailers".to_owned()],
            _ => Vec::new(),
        }
    }

    /// Fails unless the feature acts. `curl` starts a request for a path.
    pub(super) async fn verify(self, curl: impl Fn(&str) -> Curl) -> Result<()> {
        let response = self.send(curl(PATH)).await?;
        let (response, acts) = match self {
            Self::Plain | Self::HttpRoute | Self::Post | Self::Handshake => return Ok(()),
            Self::TlsPost | Self::Grpc => {
                let acts = response.header("x-http-version") == Some(if self == Self::Grpc { "2" } else { "1" });
                (response, acts)
            }
            Self::Download | Self::Upload => {
                ensure!(
                    response.body.len() == LARGE_BYTES,
                    "the response has {} bytes",
                    response.body.len()
                );
                return Ok(());
            }
            Self::Rewrite => {
                let response = self.send(curl(PATH).header("X-Reflect: 1")).await?;
                let acts = response.body.lines().nth(1) == PATH.strip_prefix("/app");
                (response, acts)
            }
            Self::Redirect => {
                let acts = response
                    .header("location")
                    .is_some_and(|location| location.starts_with(LOCATION));
                (response, acts)
            }
            Self::Cors => {
                let other = curl(PATH).header("Origin: https://other.example").send().await?;
                let allowed = [&response, &other].map(|response| response.header("access-control-allow-origin"));
                let acts = allowed == [Some(ORIGIN), None];
                (response, acts)
            }
            Self::Weights => {
                for _ in 0..40 {
                    if self.send(curl(PATH)).await?.body != response.body {
                        return Ok(());
                    }
                }
                bail!("only one backend gets requests");
            }
            Self::AddressList => {
                let response = curl(PATH).source("127.0.0.2").send().await?;
                let acts = response.status == 403;
                (response, acts)
            }
            Self::AuthUrl | Self::AuthCache | Self::Password | Self::ApiKey | Self::Jwt => {
                let response = curl(PATH).send().await?;
                let acts = response.status == 401;
                (response, acts)
            }
            Self::Plugin | Self::BothPhases => {
                let response = self.send(curl(PLUGIN_PROBE)).await?;
                let acts = response
                    .header(if self == Self::Plugin { "x-calls" } else { "x-seen" })
                    .is_some();
                (response, acts)
            }
        };
        ensure!(acts, "the feature has no effect: {response:?}");
        Ok(())
    }

    pub(super) async fn verify_forwarding_headers(self, curl: impl Fn(&str) -> Curl, variant: Variant) -> Result<()> {
        let request = self.send(curl(PATH).header("X-Reflect: 1")).await?.body;
        let has_all = FORWARDING_HEADERS
            .iter()
            .all(|name| request.contains(&format!("\n{name}: ")));
        ensure!(has_all, "the backend's request lacks a forwarding header:\n{request}");
        for header in variant.proxy_headers() {
            let is_trusted = request.contains(&format!("\n{}", header.to_ascii_lowercase()));
            ensure!(
                is_trusted,
                "the backend's request lacks the trusted proxy's `{header}`:\n{request}"
            );
        }
        Ok(())
    }

    /// Sends a request that the route must accept.
    async fn send(self, curl: Curl) -> Result<HttpResponse> {
        let response = self
            .headers()
            .iter()
            .fold(curl, |curl, header| curl.header(header))
            .send()
            .await?;
        ensure!(response.status == self.status(), "unexpected response: {response:?}");
        Ok(response)
    }
}
