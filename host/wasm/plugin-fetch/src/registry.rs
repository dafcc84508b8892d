//! A minimal OCI distribution client: manifests, blobs, referrers and pushing. It is hand-written so that
//! [`crate::transport`] controls redirects, size limits and credentials for every request.
//!
//! `oci-client` follows redirects to any scheme and host, and reads a manifest of any size.

mod manifest;
pub(crate) mod push;
mod token;

use bytes::Bytes;
use haptic_model::Digest;
use http::{HeaderMap, HeaderValue, StatusCode, header};
use parking_lot::Mutex;
use reqwest::Url;

use crate::{
    Credentials, FetchError, ImageReference, Reason,
    transport::{FetchRequest, HttpResponse, Transport},
};

pub(crate) use manifest::{Descriptor, Index, Manifest};

/// Maximum manifest size, matching the usual registry limit.
pub(crate) const MAX_MANIFEST_BYTES: u64 = 4 << 20;

const MANIFEST_TYPES: &str = "application/vnd.oci.image.manifest.v1+json, application/vnd.oci.image.index.v1+json";

/// A client for one repository, with its credentials.
pub(crate) struct Repository<'a> {
    transport: &'a Transport,
    image: &'a ImageReference,
    credentials: Option<&'a Credentials>,
    /// The `Authorization` value obtained from the last challenge.
    authorization: Mutex<Option<HeaderValue>>,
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
            authorization: Mutex::default(),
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
        let bytes = success(response)?.read(MAX_MANIFEST_BYTES).await?;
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
        let bytes = success(response)?.read(limit).await?;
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

    /// Lists a manifest's referrers. Uses the fallback tag if the registry has no referrers API.
    pub(crate) async fn referrers(&self, of: Digest) -> Result<Index, FetchError> {
        let request = FetchRequest::get(self.url(&format!("referrers/sha256:{of}"))?)
            .header(header::ACCEPT, "application/vnd.oci.image.index.v1+json");
        let response = self.send(request).await?;
        let found = if response.status.is_success() {
            Some(response.read(MAX_MANIFEST_BYTES).await?)
        } else {
            self.manifest(&format!("sha256-{of}"))
                .await?
                .map(|manifest| manifest.bytes)
        };
        Ok(found.and_then(|bytes| Index::parse(&bytes)).unwrap_or_default())
    }

    pub(crate) fn url(&self, path: &str) -> Result<Url, FetchError> {
        let text = format!("{}/v2/{}/{path}", self.image.origin(), self.image.repository());
        text.parse().map_err(|_| {
            let message = format!("{} does not form a valid registry URL", self.image);
            FetchError::new(Reason::InvalidSource, message, "correct module.oci.image")
        })
    }

    /// Sends a request. On a 401 response, authenticates and retries once.
    pub(crate) async fn send(&self, request: FetchRequest) -> Result<HttpResponse, FetchError> {
        let cached = self.authorization.lock().clone();
        let response = self.transport.send(with_authorization(&request, cached)).await?;
        if response.status != StatusCode::UNAUTHORIZED {
            return Ok(response);
        }
        let Some(authorization) = self.authorize(&response.headers).await? else {
            return Ok(response);
        };
        *self.authorization.lock() = Some(authorization.clone());
        self.transport
            .send(with_authorization(&request, Some(authorization)))
            .await
    }

    /// Builds the `Authorization` value for the registry's challenge. Returns `None` if the scheme is unsupported or
    /// needs missing credentials.
    async fn authorize(&self, headers: &HeaderMap) -> Result<Option<HeaderValue>, FetchError> {
        let challenges: Vec<&str> = headers
            .get_all(header::WWW_AUTHENTICATE)
            .iter()
            .filter_map(|value| value.to_str().ok())
            .collect();
        let basic = challenges
            .iter()
            .any(|challenge| challenge.to_ascii_lowercase().starts_with("basic"));
        match challenges
            .iter()
            .find_map(|challenge| token::Challenge::parse(challenge))
        {
            Some(bearer) => {
                let scope = match self.access {
                    RepositoryAccess::Pull => format!("repository:{}:pull", self.image.repository()),
                    RepositoryAccess::PullAndPush => format!("repository:{}:pull,push", self.image.repository()),
                };
                bearer
                    .token(self.transport, self.image, self.credentials, &scope)
                    .await
                    .map(Some)
            }
            None if basic => Ok(self.credentials.and_then(Credentials::basic)),
            None => Ok(None),
        }
    }
}

fn with_authorization(request: &FetchRequest, authorization: Option<HeaderValue>) -> FetchRequest {
    FetchRequest {
        method: request.method.clone(),
        url: request.url.clone(),
        headers: request.headers.clone(),
        authorization,
        body: request.body.clone(),
    }
}

pub(crate) fn success(response: HttpResponse) -> Result<HttpResponse, FetchError> {
    if response.status.is_success() {
        Ok(response)
    } else {
        Err(response.status_error())
    }
}
