//! Pushes a module in the CNCF Wasm OCI artifact layout, or a data file as an artifact with one layer.

use std::collections::BTreeMap;

use bytes::Bytes;
use haptic_model::Digest;
use http::{HeaderValue, Method, StatusCode, header};
use reqwest::Url;
use serde_json::json;

use crate::{
    Credentials, FetchError, ImageReference, MAX_DATA_BYTES, MAX_MODULE_BYTES, Reason,
    registry::{
        Repository, RepositoryAccess,
        manifest::{Descriptor, MANIFEST_TYPE, Manifest, WASM_CONFIG_TYPE, WASM_LAYER_TYPE},
        registry_success,
    },
    transport::{FetchRequest, HttpResponse, Transport},
};

const DATA_ARTIFACT_TYPE: &str = "application/vnd.haptic.plugin.data.v1";
const EMPTY_CONFIG_TYPE: &str = "application/vnd.oci.empty.v1+json";
const TITLE_ANNOTATION: &str = "org.opencontainers.image.title";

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
    /// The digest of the module or data file, to be pinned as `sha256`.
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
    if module.len() as u64 > MAX_MODULE_BYTES {
        let message = format!(
            "the module is {} bytes, which exceeds the limit of {MAX_MODULE_BYTES}",
            module.len()
        );
        return Err(FetchError::new(
            Reason::TooLarge,
            message,
            "optimize the plugin for size",
        ));
    }

    // `oras pull` writes only a layer that has a title.
    let name = names.annotations.get(TITLE_ANNOTATION).map_or("plugin", String::as_str);
    let layer = Descriptor {
        annotations: BTreeMap::from([(TITLE_ANNOTATION.to_owned(), format!("{name}.wasm"))]),
        ..Descriptor::for_content(WASM_LAYER_TYPE, &module)
    };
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
        config: Descriptor::for_content(WASM_CONFIG_TYPE, &config),
        layers: vec![layer],
        annotations: names.annotations.clone(),
    };
    let upload = upload(
        transport,
        image,
        Artifact {
            manifest,
            config,
            layer: module,
        },
        credentials,
    );
    transport.with_timeout(&image.to_string(), upload).await
}

/// Pushes a data file, which `oras pull` writes to `name`.
///
/// # Errors
///
/// Fails if `image` contains a digest, the file is too large, or the registry rejects the upload.
pub async fn push_data(
    transport: &Transport,
    image: &ImageReference,
    name: &str,
    content: Bytes,
    credentials: Option<&Credentials>,
) -> Result<Pushed, FetchError> {
    if content.len() as u64 > MAX_DATA_BYTES {
        let message = format!(
            "the file is {} bytes, which exceeds the limit of {MAX_DATA_BYTES}",
            content.len()
        );
        return Err(FetchError::new(Reason::TooLarge, message, "use a smaller data file"));
    }
    let config = Bytes::from_static(b"{}");
    let annotations = BTreeMap::from([(TITLE_ANNOTATION.to_owned(), name.to_owned())]);
    let manifest = Manifest {
        schema_version: 2,
        media_type: Some(MANIFEST_TYPE.to_owned()),
        artifact_type: Some(DATA_ARTIFACT_TYPE.to_owned()),
        config: Descriptor::for_content(EMPTY_CONFIG_TYPE, &config),
        layers: vec![Descriptor {
            annotations,
            ..Descriptor::for_content("application/octet-stream", &content)
        }],
        annotations: BTreeMap::new(),
    };
    let upload = upload(
        transport,
        image,
        Artifact {
            manifest,
            config,
            layer: content,
        },
        credentials,
    );
    transport.with_timeout(&image.to_string(), upload).await
}

/// A manifest and the blobs that it describes.
struct Artifact {
    manifest: Manifest,
    config: Bytes,
    layer: Bytes,
}

async fn upload(
    transport: &Transport,
    image: &ImageReference,
    artifact: Artifact,
    credentials: Option<&Credentials>,
) -> Result<Pushed, FetchError> {
    if image.digest().is_some() {
        let message = format!("cannot push to {image}, because it contains a digest");
        return Err(FetchError::new(Reason::InvalidSource, message, "push to a tag"));
    }
    let repository = Repository::new(transport, image, credentials, RepositoryAccess::PullAndPush);
    let manifest = Bytes::from(serde_json::to_vec(&artifact.manifest).expect("a manifest serializes to JSON"));
    let pushed = Digest::compute(&artifact.layer);
    repository.put_blob(artifact.layer).await?;
    repository.put_blob(artifact.config).await?;
    let digest = Digest::compute(&manifest);
    let mut request = FetchRequest::new(Method::PUT, repository.url(&format!("manifests/{}", image.tag()))?)
        .header(header::CONTENT_TYPE, MANIFEST_TYPE);
    request.body = manifest;
    check_push_response(repository.send(request).await?).await?;
    Ok(Pushed {
        image: image.at(digest),
        manifest: digest,
        module: pushed,
    })
}

impl Repository<'_> {
    async fn put_blob(&self, blob: Bytes) -> Result<(), FetchError> {
        let digest = Digest::compute(&blob);
        let existing = self
            .send(FetchRequest::new(
                Method::HEAD,
                self.url(&format!("blobs/sha256:{digest}"))?,
            ))
            .await?;
        if existing.status == StatusCode::OK {
            return Ok(());
        }
        // The HTTP client omits the length of an empty body, which Google Artifact Registry rejects with status 411.
        let start = FetchRequest::new(Method::POST, self.url("blobs/uploads/")?).header(header::CONTENT_LENGTH, "0");
        let upload = check_push_response(self.send(start).await?).await?;
        let mut url = upload_url(&upload)?;
        url.query_pairs_mut().append_pair("digest", &format!("sha256:{digest}"));
        let mut request = FetchRequest::new(Method::PUT, url).header(header::CONTENT_TYPE, "application/octet-stream");
        request
            .headers
            .insert(header::CONTENT_LENGTH, HeaderValue::from(blob.len()));
        request.body = blob;
        check_push_response(self.send(request).await?).await.map(drop)
    }
}

fn upload_url(response: &HttpResponse) -> Result<Url, FetchError> {
    let location = response.header_values(header::LOCATION).next();
    let url = location.and_then(|location| response.resolve(location).ok());
    url.ok_or_else(|| {
        let message = format!("{} returned no valid upload location", response.redacted());
        FetchError::new(Reason::ServerError, message, "check the registry")
    })
}

/// Checks the response to a write, replacing the hints that are meant for pulls.
async fn check_push_response(response: HttpResponse) -> Result<HttpResponse, FetchError> {
    registry_success(response).await.map_err(|error| match error.reason {
        Reason::Unauthorized => FetchError {
            next_step: "provide credentials with push access to the repository".into(),
            ..error
        },
        Reason::NotFound => FetchError {
            next_step: "create the repository, or correct its name".into(),
            ..error
        },
        _ => error,
    })
}
