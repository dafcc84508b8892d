//! Finds the signatures of an image in its registry.

use base64::{Engine as _, prelude::BASE64_STANDARD};
use haptic_model::Digest;

use crate::{
    FetchError, ImageReference, Reason,
    cosign::{Base64, Evidence},
    registry::{Descriptor, Manifest, Repository},
};

const SIMPLE_SIGNING_TYPE: &str = "application/vnd.dev.cosign.simplesigning.v1+json";
const SIMPLE_SIGNING_ARTIFACT_TYPE: &str = "application/vnd.dev.cosign.artifact.sig.v1+json";
const SIGNATURE_ANNOTATION: &str = "dev.cosignproject.cosign/signature";
const BUNDLE_TYPE: &str = "application/vnd.dev.sigstore.bundle";
const EMPTY_TYPE: &str = "application/vnd.oci.empty.v1+json";

/// Maximum size of one signature.
const MAX_EVIDENCE_BYTES: u64 = 256 << 10;

/// Maximum number of signatures fetched from the referrers, and from the signature tag.
const MAX_EVIDENCE: usize = 64;

/// The unverified signatures of a manifest.
#[derive(Default)]
pub(crate) struct Gathered {
    pub(crate) evidence: Vec<Evidence>,
    /// The error that may have hidden other signatures.
    pub(crate) error: Option<FetchError>,
}

/// Fetches all candidate signatures of the manifest, without verifying them.
///
/// Missing or oversized entries are skipped. Otherwise, anyone with push access could mask a valid signature by adding
/// a broken one.
pub(crate) async fn gather(repository: &Repository<'_>, image: &ImageReference, manifest: Digest) -> Gathered {
    let referring = referring_signatures(repository, image, manifest).await;
    let tagged = tagged_signatures(repository, image, manifest).await;

    let mut gathered = Gathered::default();
    for result in [referring, tagged] {
        match result {
            Ok(evidence) => gathered.evidence.extend(evidence),
            Err(error) => gathered.error = gathered.error.or(Some(error)),
        }
    }
    gathered
}

async fn tagged_signatures(
    repository: &Repository<'_>,
    image: &ImageReference,
    manifest: Digest,
) -> Result<Vec<Evidence>, FetchError> {
    let Some(found) = manifest_at(repository, image, &format!("sha256-{manifest}.sig")).await? else {
        return Ok(Vec::new());
    };

    let mut evidence = Vec::new();
    for layer in found
        .layers
        .iter()
        .filter(|layer| is_signature(layer))
        .take(MAX_EVIDENCE)
    {
        evidence.extend(signature(repository, layer).await?);
    }
    Ok(evidence)
}

async fn referring_signatures(
    repository: &Repository<'_>,
    image: &ImageReference,
    manifest: Digest,
) -> Result<Vec<Evidence>, FetchError> {
    let referrers = repository
        .referrers(manifest, may_have_signatures, MAX_EVIDENCE)
        .await?;

    let mut evidence = Vec::new();
    let mut fetched = 0;
    for digest in referrers {
        let Some(found) = manifest_at(repository, image, &format!("sha256:{digest}")).await? else {
            continue;
        };
        let layers = found.layers.iter().filter(|layer| is_signature(layer));
        for layer in layers.take(MAX_EVIDENCE - fetched) {
            fetched += 1;
            evidence.extend(signature(repository, layer).await?);
        }
    }
    Ok(evidence)
}

/// Some registries omit the artifact type from the referrers list, and cosign 3.0 writes the type of the empty config
/// into the fallback index. The manifest's layers then identify a signature.
fn may_have_signatures(referrer: &Descriptor) -> bool {
    let kind = referrer.artifact_type.as_deref().unwrap_or_default();
    kind.starts_with(BUNDLE_TYPE) || ["", EMPTY_TYPE, SIMPLE_SIGNING_ARTIFACT_TYPE].contains(&kind)
}

fn is_signature(layer: &Descriptor) -> bool {
    let has_known_type = layer.media_type.starts_with(BUNDLE_TYPE) || simple_signature(layer).is_some();
    has_known_type && digest_within_limit(layer).is_some()
}

/// Returns the signature of a simple signing payload, which is in an annotation of its layer.
fn simple_signature(layer: &Descriptor) -> Option<Base64> {
    if layer.media_type != SIMPLE_SIGNING_TYPE {
        return None;
    }
    let encoded = layer.annotations.get(SIGNATURE_ANNOTATION)?;
    BASE64_STANDARD.decode(encoded).ok().map(Base64)
}

/// Fetches a layer that [`is_signature`] accepts.
async fn signature(repository: &Repository<'_>, layer: &Descriptor) -> Result<Option<Evidence>, FetchError> {
    let Some(digest) = digest_within_limit(layer) else {
        return Ok(None);
    };
    let Some(content) = blob(repository, digest).await? else {
        return Ok(None);
    };

    Ok(Some(match simple_signature(layer) {
        Some(signature) => Evidence::SimpleSigning {
            payload: content,
            signature,
        },
        None => Evidence::Bundle { json: content },
    }))
}

async fn manifest_at(
    repository: &Repository<'_>,
    image: &ImageReference,
    name: &str,
) -> Result<Option<Manifest>, FetchError> {
    let found = unless_missing(repository.manifest(name).await)?.flatten();
    Ok(found.and_then(|found| Manifest::parse(&found.bytes, image).ok()))
}

async fn blob(repository: &Repository<'_>, digest: Digest) -> Result<Option<Base64>, FetchError> {
    let bytes = unless_missing(repository.blob(digest, MAX_EVIDENCE_BYTES).await)?;
    Ok(bytes.map(|bytes| Base64(bytes.to_vec())))
}

/// Returns the layer's digest, or `None` if the layer is too large or its digest is unsupported.
fn digest_within_limit(layer: &Descriptor) -> Option<Digest> {
    layer.digest().filter(|_| layer.size <= MAX_EVIDENCE_BYTES)
}

fn unless_missing<T>(found: Result<T, FetchError>) -> Result<Option<T>, FetchError> {
    match found {
        Err(error) if matches!(error.reason, Reason::NotFound | Reason::TooLarge) => Ok(None),
        found => found.map(Some),
    }
}
