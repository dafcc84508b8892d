//! Pushes a module as an image in the CNCF Wasm OCI artifact layout.

use std::collections::BTreeMap;

use bytes::Bytes;
use haptic_model::Digest;
use http::{HeaderValue, Method, StatusCode, header};
use reqwest::Url;
use serde_json::json;

use crate::{
    Credentials, FetchError, ImageReference, MAX_MODULE_BYTES, Reason,
    registry::{
        Access, Repository,
        manifest::{Descriptor, MANIFEST_TYPE, Manifest, WASM_CONFIG_TYPE, WASM_LAYER_TYPE},
        success, with_authorization,
    },
    transport::{FetchRequest, HttpResponse, Transport},
};

/// What the image records about a component.
#[derive(Clone, Debug, Default)]
pub struct ComponentNames {
    pub exports: Vec<String>,
    pub imports: Vec<String>,
    /// The annotations of the image's manifest.
    pub annotations: BTreeMap<String, String>,
}

/// The result of a push.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pushed {
    /// The image by digest, e.g. `ghcr.io/acme/p@sha256:…`. This is the reference to sign.
    pub image: ImageReference,
    /// The manifest digest.
    pub manifest: Digest,
    /// The module digest, to be pinned as `sha256`.
    pub module: Digest,
}

/// Pushes a module. The manifest is reproducible: the same module and annotations always have the same manifest digest.
///
/// # Errors
///
/// Fails if `image` contains a digest, the module is too large, or the registry rejects the upload.
pub async fn push(
    transport: &Transport,
    image: &ImageReference,
    module: Bytes,
    names: &ComponentNames,
    credentials: Option<&Credentials>,
) -> Result<Pushed, FetchError> {
    if image.digest().is_some() {
        let message = format!("cannot push to {image}, because it contains a digest");
        return Err(FetchError::new(Reason::InvalidSource, message, "push to a tag"));
    }
    if module.len() as u64 > MAX_MODULE_BYTES {
        let message = format!("the module is {} bytes, which exceeds the limit of {MAX_MODULE_BYTES}", module.len());
        return Err(FetchError::new(Reason::TooLarge, message, "optimize the plugin for size"));
    }
    let description = image.to_string();
    transport.with_timeout(&description, push_all(transport, image, module, names, credentials)).await
}

async fn push_all(
    transport: &Transport,
    image: &ImageReference,
    module: Bytes,
    names: &ComponentNames,
    credentials: Option<&Credentials>,
) -> Result<Pushed, FetchError> {
    let repository = Repository::new(transport, image, credentials, Access::PullAndPush);
    let layer = Descriptor::of(WASM_LAYER_TYPE, &module);
    let config = json!({
        "architecture": "wasm",
        "os": "wasip2",
        "layerDigests": [layer.digest],
        "component": { "exports": names.exports, "imports": names.imports },
    });
    let config = Bytes::from(config.to_string());
    let manifest = Manifest {
        schema_version: 2,
        media_type: Some(MANIFEST_TYPE.to_owned()),
        artifact_type: None,
        config: Descriptor::of(WASM_CONFIG_TYPE, &config),
        layers: vec![layer],
        annotations: names.annotations.clone(),
    };
    let manifest = Bytes::from(serde_json::to_vec(&manifest).expect("a manifest serializes to JSON"));
    let pushed = Digest::of(&module);
    repository.put_blob(module).await?;
    repository.put_blob(config).await?;
    let digest = Digest::of(&manifest);
    let mut request = FetchRequest::new(Method::PUT, repository.url(&format!("manifests/{}", image.tag()))?)
        .header(header::CONTENT_TYPE, MANIFEST_TYPE);
    request.body = manifest;
    check_push_response(repository.send(request).await?)?;
    Ok(Pushed { image: image.at(digest), manifest: digest, module: pushed })
}

impl Repository<'_> {
    async fn put_blob(&self, blob: Bytes) -> Result<(), FetchError> {
        let digest = Digest::of(&blob);
        let existing = self.send(FetchRequest::new(Method::HEAD, self.url(&format!("blobs/sha256:{digest}"))?)).await?;
        if existing.status == StatusCode::OK {
            return Ok(());
        }
        // The HTTP client omits the length of an empty body, which Google Artifact Registry rejects with status 411.
        let start = FetchRequest::new(Method::POST, self.url("blobs/uploads/")?).header(header::CONTENT_LENGTH, "0");
        let upload = check_push_response(self.send(start).await?)?;
        let mut url = self.upload_url(&upload)?;
        url.query_pairs_mut().append_pair("digest", &format!("sha256:{digest}"));
        let mut request = FetchRequest::new(Method::PUT, url).header(header::CONTENT_TYPE, "application/octet-stream");
        request.headers.insert(header::CONTENT_LENGTH, HeaderValue::from(blob.len()));
        request.body = blob;
        // The upload URL may be on another host, which must not receive the credentials.
        let same = request.url.origin() == self.url("")?.origin();
        let response = if same {
            self.send(request).await?
        } else {
            self.transport.send(with_authorization(&request, None)).await?
        };
        check_push_response(response).map(|_| ())
    }

    fn upload_url(&self, response: &HttpResponse) -> Result<Url, FetchError> {
        let base = self.url("blobs/uploads/")?;
        let location = response.headers.get(header::LOCATION).and_then(|location| location.to_str().ok());
        let url = location.and_then(|location| base.join(location).ok());
        url.filter(|url| url.scheme() == base.scheme()).ok_or_else(|| {
            let message = format!("{} returned no valid upload location", response.redacted());
            FetchError::new(Reason::ServerError, message, "check the registry")
        })
    }
}

/// Checks the response to a write, replacing the hints that are meant for pulls.
fn check_push_response(response: HttpResponse) -> Result<HttpResponse, FetchError> {
    success(response).map_err(|error| match error.reason {
        Reason::Unauthorized => {
            FetchError { next_step: "provide credentials with push access to the repository".into(), ..error }
        }
        Reason::NotFound => FetchError { next_step: "create the repository, or correct its name".into(), ..error },
        _ => error,
    })
}
