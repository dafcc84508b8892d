//! A minimal OCI distribution client: manifests, blobs, referrers and pushing. It is hand-written so that
//! [`crate::transport`] controls redirects, size limits and credentials for every request.
//!
//! `oci-client` follows redirects to any scheme and host, and reads a manifest of any size.

mod manifest;
pub(crate) mod push;
mod referrers;
mod token;

use std::collections::BTreeSet;

use bytes::Bytes;
use haptic_model::Digest;
use http::{HeaderValue, StatusCode, header};
use parking_lot::Mutex;
use reqwest::Url;
use serde::Deserialize;

use crate::{
    Credentials, FetchError, ImageReference, Reason,
    transport::{Authorizations, FetchRequest, HttpResponse, Transport},
};

use manifest::printable;
pub(crate) use manifest::{Descriptor, Manifest};

/// Maximum manifest size, matching the usual registry limit.
pub(crate) const MAX_MANIFEST_BYTES: u64 = 4 << 20;

const MAX_ERROR_BYTES: u64 = 16 << 10;

/// Maximum number of servers that may demand authentication for one request.
const MAX_CHALLENGES: usize = 4;

/// Maximum number of a registry's warnings that one fetch logs.
const MAX_WARNINGS: usize = 8;

/// Includes Docker's types, because a registry reports a manifest of a type that is not listed as missing or invalid.
const MANIFEST_TYPES: &str = "application/vnd.oci.image.manifest.v1+json, application/vnd.oci.image.index.v1+json, \
    application/vnd.docker.distribution.manifest.v2+json, application/vnd.docker.distribution.manifest.list.v2+json";

/// A client for one repository, with its credentials.
pub(crate) struct Repository<'a> {
    transport: &'a Transport,
    image: &'a ImageReference,
    credentials: Option<&'a Credentials>,
    /// The results of the last challenge of the registry, and of each server that it redirects to.
    authorizations: Mutex<Authorizations>,
    logged_warnings: Mutex<BTreeSet<String>>,
    access: RepositoryAccess,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RepositoryAccess {
    Pull,
    PullAndPush,
}

/// The exact bytes of a manifest, and their digest.
#[derive(Clone, Debug)]
pub(crate) struct RawManifest {
    pub(crate) bytes: Bytes,
    pub(crate) digest: Digest,
}

/// The body of a registry's error response.
#[derive(Deserialize)]
struct ErrorBody {
    errors: Vec<ErrorEntry>,
}

#[derive(Deserialize)]
struct ErrorEntry {
    code: String,
    #[serde(default)]
    message: String,
}

// === impl Repository ===

impl<'a> Repository<'a> {
    pub(crate) fn new(
        transport: &'a Transport,
        image: &'a ImageReference,
        credentials: Option<&'a Credentials>,
        access: RepositoryAccess,
    ) -> Self {
        Self {
            transport,
            image,
            credentials,
            authorizations: Mutex::default(),
            logged_warnings: Mutex::default(),
            access,
        }
    }

    /// Fetches a manifest by tag or digest. Returns `None` if it does not exist.
    pub(crate) async fn manifest(&self, name: &str) -> Result<Option<RawManifest>, FetchError> {
        let request = FetchRequest::get(self.url(&format!("manifests/{name}"))?).header(header::ACCEPT, MANIFEST_TYPES);
        let response = self.send(request).await?;
        if response.status == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        let redacted = response.redacted().to_owned();
        let bytes = registry_success(response).await?.read(MAX_MANIFEST_BYTES).await?;
        let digest = Digest::compute(&bytes);
        if name
            .strip_prefix("sha256:")
            .is_some_and(|wanted| wanted != digest.to_string())
        {
            let message = format!("{redacted} returned a manifest with sha256 {digest}");
            return Err(FetchError::new(
                Reason::DigestMismatch,
                message,
                "check the registry: it served content that does not match the requested digest",
            ));
        }
        Ok(Some(RawManifest { bytes, digest }))
    }

    /// Fetches a blob and verifies its digest.
    pub(crate) async fn blob(&self, digest: Digest, limit: u64) -> Result<Bytes, FetchError> {
        let response = self
            .send(FetchRequest::get(self.url(&format!("blobs/sha256:{digest}"))?))
            .await?;
        let redacted = response.redacted().to_owned();
        let bytes = registry_success(response).await?.read(limit).await?;
        let actual = Digest::compute(&bytes);
        if actual != digest {
            let message = format!("{redacted} returned content with sha256 {actual}");
            return Err(FetchError::new(
                Reason::DigestMismatch,
                message,
                "check the registry: it served content that does not match the requested digest",
            ));
        }
        Ok(bytes)
    }

    pub(crate) fn url(&self, path: &str) -> Result<Url, FetchError> {
        let text = format!("{}/v2/{}/{path}", self.image.origin(), self.image.repository());
        text.parse().map_err(|_| {
            let message = format!("{} does not form a valid registry URL", self.image);
            FetchError::new(Reason::InvalidSource, message, "correct module.oci.image")
        })
    }

    /// Sends a request, and authenticates once at each server that responds with 401.
    pub(crate) async fn send(&self, request: FetchRequest) -> Result<HttpResponse, FetchError> {
        let mut challengers = Vec::new();
        loop {
            let authorizations = self.authorizations.lock().clone();
            let response = self.transport.send_with_retries(&request, &authorizations).await?;
            self.log_warnings(&response);
            if response.status != StatusCode::UNAUTHORIZED {
                return Ok(response);
            }

            let origin = response.url().origin();
            let is_registry = origin == self.url("")?.origin();
            let authorization = if challengers.contains(&origin) || challengers.len() == MAX_CHALLENGES {
                None
            } else if is_registry {
                self.authorize(&response).await?
            } else {
                self.authorize_anonymously(&response).await?
            };

            match authorization {
                Some(authorization) => self.authorizations.lock().insert(response.url(), authorization),
                None if is_registry => return Ok(response),
                None => return Err(self.redirect_needs_credentials(&response)),
            }
            challengers.push(origin);
        }
    }

    /// Builds the `Authorization` value for the registry's challenge. Returns `None` if the scheme is unsupported or
    /// needs missing credentials.
    async fn authorize(&self, response: &HttpResponse) -> Result<Option<HeaderValue>, FetchError> {
        if let Some(challenge) = bearer_challenge(response) {
            let scopes = challenge.scopes_with(&self.scope());
            let token = challenge.token(self.transport, self.image, self.credentials, &scopes);
            return token.await.map(Some);
        }

        let mut challenges = response.header_values(header::WWW_AUTHENTICATE);
        if challenges.any(|challenge| challenge.to_ascii_lowercase().starts_with("basic")) {
            return Ok(self.credentials.and_then(Credentials::basic));
        }
        Ok(None)
    }

    /// Gets a token for a server that the registry redirects to. Neither it nor its token server gets the credentials.
    async fn authorize_anonymously(&self, response: &HttpResponse) -> Result<Option<HeaderValue>, FetchError> {
        let Some(challenge) = bearer_challenge(response) else {
            return Ok(None);
        };

        let scopes = challenge.scopes_or(&self.scope());
        match challenge.token(self.transport, self.image, None, &scopes).await {
            Err(error) if error.reason == Reason::Unauthorized => Ok(None),
            result => result.map(Some),
        }
    }

    fn scope(&self) -> String {
        match self.access {
            RepositoryAccess::Pull => format!("repository:{}:pull", self.image.repository()),
            RepositoryAccess::PullAndPush => format!("repository:{}:pull,push", self.image.repository()),
        }
    }

    fn redirect_needs_credentials(&self, response: &HttpResponse) -> FetchError {
        let message = format!(
            "the registry {} redirects to {}, which denies anonymous access (HTTP 401)",
            self.image.registry(),
            response.redacted()
        );
        let hint = "name that server in the image reference, and provide credentials for it";
        FetchError::new(Reason::Unauthorized, message, hint)
    }

    /// Logs each `Warning` header once. Registries announce deprecations in them.
    fn log_warnings(&self, response: &HttpResponse) {
        let mut logged = self.logged_warnings.lock();
        for value in response.header_values(header::WARNING) {
            let Some(quoted) = value.strip_prefix("299 - ") else {
                continue;
            };
            let warning = printable(quoted.trim_matches('"'));
            if logged.len() < MAX_WARNINGS && logged.insert(warning.clone()) {
                tracing::warn!(image = %self.image, warning, "the registry sent a warning");
            }
        }
    }
}

fn bearer_challenge(response: &HttpResponse) -> Option<token::Challenge> {
    let mut challenges = response.header_values(header::WWW_AUTHENTICATE);
    challenges.find_map(token::Challenge::parse)
}

/// Checks the status like [`success`], and adds the registry's own explanation to an error.
async fn registry_success(response: HttpResponse) -> Result<HttpResponse, FetchError> {
    if response.status.is_success() {
        return Ok(response);
    }

    let mut error = response.status_error();
    let body = response.read(MAX_ERROR_BYTES).await.unwrap_or_default();
    if let Ok(ErrorBody { errors }) = serde_json::from_slice(&body)
        && let Some(ErrorEntry { code, message }) = errors.first()
    {
        let explanation = printable(&format!("{code} {message}"));
        error.message = format!("{}: {}", error.message, explanation.trim_end());
    }
    Err(error)
}

pub(crate) fn success(response: HttpResponse) -> Result<HttpResponse, FetchError> {
    if response.status.is_success() {
        Ok(response)
    } else {
        Err(response.status_error())
    }
}
