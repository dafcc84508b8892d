//! Tests that real cosign signatures verify in both formats, and that modified, missing or foreign ones do not.

use std::{
    fs,
    path::{Path, PathBuf},
};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use bytes::Bytes;
use haptic_e2e::{Cosign, PASSWORD, RegistryAccess, SignatureFormat, USER, docker_config};
use haptic_model::Digest;
use haptic_plugin_fetch::{ComponentNames, Credentials, DockerConfig, ModuleRequest, Reason, Source, push};
use rcgen::{KeyPair, PKCS_ECDSA_P384_SHA384, PKCS_ED25519};
use serde_json::Value;

use crate::fixture::{Fixture, MODULE, caching, expect_failure, fetcher, transport, wanted};

const FORMATS: [SignatureFormat; 2] = [SignatureFormat::Tag, SignatureFormat::Bundle];

fn with_key(wanted: &ModuleRequest, cosign: &Cosign) -> ModuleRequest {
    ModuleRequest {
        cosign_key: Some(cosign.public_key().unwrap()),
        ..wanted.clone()
    }
}

/// Returns the registry's blob files that contain `needle`.
fn blobs_with(registry: &Path, needle: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut dirs = vec![registry.join("data/docker/registry/v2/blobs/sha256")];
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(dir).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                dirs.push(path);
                continue;
            }
            if String::from_utf8_lossy(&fs::read(&path).unwrap()).contains(needle) {
                found.push(path);
            }
        }
    }
    found
}

/// Returns the security-relevant values in a cached signatures file, as JSON pointers. A second pointer descends into
/// base64-encoded JSON.
fn signed_values(format: SignatureFormat) -> &'static [&'static [&'static str]] {
    match format {
        SignatureFormat::Tag => &[
            &["/manifest"],
            &["/evidence/0/simpleSigning/payload"],
            &["/evidence/0/simpleSigning/signature"],
        ],
        SignatureFormat::Bundle => &[
            &["/manifest"],
            &["/evidence/0/bundle/json", "/dsseEnvelope/payload"],
            &["/evidence/0/bundle/json", "/dsseEnvelope/signatures/0/sig"],
        ],
    }
}

fn flip_within(document: &mut Value, paths: &[&str], place: usize) {
    let value = document.pointer_mut(paths[0]).unwrap();
    if paths.len() == 1 {
        return flip_base64(value, place);
    }
    let mut inner: Value = serde_json::from_slice(&BASE64_STANDARD.decode(value.as_str().unwrap()).unwrap()).unwrap();
    flip_within(&mut inner, &paths[1..], place);
    *value = BASE64_STANDARD.encode(inner.to_string()).into();
}

/// Flips a bit in the first, middle or last decoded byte (`place` 0, 1 or 2).
fn flip_base64(text: &mut Value, place: usize) {
    let mut bytes = BASE64_STANDARD.decode(text.as_str().unwrap()).unwrap();
    let place = (bytes.len() - 1) * place / 2;
    bytes[place] ^= 1;
    *text = BASE64_STANDARD.encode(bytes).into();
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn accepts_image_signed_by_the_key() {
    let fixture = Fixture::start(RegistryAccess::Open).await;
    let cosign = Cosign::with_new_key().unwrap();
    for (format, name) in FORMATS.into_iter().zip(["acme/tag:1", "acme/bundle:1"]) {
        let pushed = fixture.push(name, MODULE, None).await;
        let signed = with_key(&fixture.image(name), &cosign);
        let error = expect_failure(&fetcher(), &signed, Reason::SignatureMissing).await;
        assert!(
            error
                .next_step
                .contains(&format!("cosign sign --key cosign.key {}", pushed.image)),
            "{}",
            error.next_step
        );

        cosign.sign(&pushed.image.to_string(), format).unwrap();
        assert_eq!(fetcher().fetch(&signed).await.unwrap(), MODULE, "{format:?}");

        let other = Cosign::with_new_key().unwrap();
        let error = expect_failure(&fetcher(), &with_key(&signed, &other), Reason::SignatureInvalid).await;
        assert!(error.to_string().contains("another key"), "{error}");
    }
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn accepts_p384_key() {
    let fixture = Fixture::start(RegistryAccess::Open).await;
    let pair = KeyPair::generate_for(&PKCS_ECDSA_P384_SHA384).unwrap();
    let cosign = Cosign::with_key(&pair.serialize_pem()).unwrap();
    for (format, name) in FORMATS.into_iter().zip(["acme/tag:1", "acme/bundle:1"]) {
        let pushed = fixture.push(name, MODULE, None).await;
        cosign.sign(&pushed.image.to_string(), format).unwrap();
        assert_eq!(
            fetcher().fetch(&with_key(&fixture.image(name), &cosign)).await.unwrap(),
            MODULE,
            "{format:?}"
        );
    }
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn accepts_ed25519_key() {
    let fixture = Fixture::start(RegistryAccess::Open).await;
    let new_key = || Cosign::with_key(&KeyPair::generate_for(&PKCS_ED25519).unwrap().serialize_pem()).unwrap();
    let cosign = new_key();
    let other = new_key();
    // Only the newer cosign of `make test-long` can sign a bundle with this kind of key.
    let formats = if haptic_e2e::is_long_run() {
        &FORMATS[..]
    } else {
        &FORMATS[..1]
    };
    for (&format, name) in formats.iter().zip(["acme/tag:1", "acme/bundle:1"]) {
        let pushed = fixture.push(name, MODULE, None).await;
        cosign.sign(&pushed.image.to_string(), format).unwrap();
        assert_eq!(
            fetcher().fetch(&with_key(&fixture.image(name), &cosign)).await.unwrap(),
            MODULE,
            "{format:?}"
        );
        expect_failure(
            &fetcher(),
            &with_key(&fixture.image(name), &other),
            Reason::SignatureInvalid,
        )
        .await;
    }
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn finds_bundle_that_the_fallback_index_lists_with_the_empty_type() {
    let fixture = Fixture::start(RegistryAccess::Open).await;
    let cosign = Cosign::with_new_key().unwrap();
    let pushed = fixture.push("acme/guard:1", MODULE, None).await;
    cosign.sign(&pushed.image.to_string(), SignatureFormat::Bundle).unwrap();
    let tag = format!("sha256-{}", pushed.manifest);
    let mut index = fixture.manifest_at("acme/guard", &tag);
    // As cosign 3.0 writes it.
    index["manifests"][0]["artifactType"] = "application/vnd.oci.empty.v1+json".into();
    fixture.put_manifest("acme/guard", &tag, &index);
    assert_eq!(
        fetcher()
            .fetch(&with_key(&fixture.image("acme/guard:1"), &cosign))
            .await
            .unwrap(),
        MODULE
    );
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn rejects_signature_of_another_image() {
    let fixture = Fixture::start(RegistryAccess::Open).await;
    let cosign = Cosign::with_new_key().unwrap();
    for format in FORMATS {
        let other = fixture.push("acme/other:1", b"\0asm another module", None).await;
        cosign.sign(&other.image.to_string(), format).unwrap();
    }
    let pushed = fixture.push("acme/other:2", MODULE, None).await;
    // Move the other image's signatures to this image's signature tags.
    let links = fixture
        .dir
        .path()
        .join("data/docker/registry/v2/repositories/acme/other/_manifests/tags");
    let mut moved = 0;
    for entry in fs::read_dir(&links).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        let suffix = name.strip_prefix("sha256-").map(|rest| rest[64..].to_owned());
        if let Some(suffix) = suffix {
            fs::rename(&path, links.join(format!("sha256-{}{suffix}", pushed.manifest))).unwrap();
            moved += 1;
        }
    }
    assert_eq!(moved, 2, "one tag per format");
    let error = expect_failure(
        &fetcher(),
        &with_key(&fixture.image("acme/other:2"), &cosign),
        Reason::SignatureInvalid,
    )
    .await;
    assert!(error.to_string().contains("another image"), "{error}");
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn rejects_attestation_as_signature() {
    let fixture = Fixture::start(RegistryAccess::Open).await;
    let cosign = Cosign::with_new_key().unwrap();
    let pushed = fixture.push("acme/attested:1", MODULE, None).await;
    cosign.attest(&pushed.image.to_string()).unwrap();
    let error = expect_failure(
        &fetcher(),
        &with_key(&fixture.image("acme/attested:1"), &cosign),
        Reason::SignatureInvalid,
    )
    .await;
    assert!(error.to_string().contains("https://example.com/scan"), "{error}");
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn signatures_in_a_private_registry_are_read_with_the_pull_secret() {
    let fixture = Fixture::start(RegistryAccess::Private).await;
    let cosign = Cosign::with_new_key().unwrap().signed_in(fixture.address);
    let credentials = Credentials::new(USER, PASSWORD);
    let pull_secret = DockerConfig::parse(docker_config(fixture.address, PASSWORD).as_bytes()).unwrap();
    for (format, name) in FORMATS.into_iter().zip(["acme/tag:1", "acme/bundle:1"]) {
        let pushed = fixture.push(name, MODULE, Some(&credentials)).await;
        cosign.sign(&pushed.image.to_string(), format).unwrap();
        let source = Source::Oci {
            image: fixture.dir.image(name),
            pull_secret: Some(pull_secret.clone()),
        };
        assert_eq!(
            fetcher().fetch(&with_key(&wanted(source), &cosign)).await.unwrap(),
            MODULE
        );
    }
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn detects_modified_payload_or_bundle() {
    for (format, needle) in FORMATS
        .into_iter()
        .zip(["cosign container image signature", "dsseEnvelope"])
    {
        let fixture = Fixture::start(RegistryAccess::Open).await;
        let cosign = Cosign::with_new_key().unwrap();
        let pushed = fixture.push("acme/guard:1", MODULE, None).await;
        cosign.sign(&pushed.image.to_string(), format).unwrap();
        let blobs = blobs_with(fixture.dir.path(), needle);
        assert_eq!(blobs.len(), 1, "{format:?}");
        let mut bytes = fs::read(&blobs[0]).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        fs::write(&blobs[0], bytes).unwrap();
        // The blob's digest check fails before any signature is verified.
        expect_failure(
            &fetcher(),
            &with_key(&fixture.image("acme/guard:1"), &cosign),
            Reason::DigestMismatch,
        )
        .await;
    }
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn cached_signatures_are_verified_on_every_use() {
    for format in FORMATS {
        let mut fixture = Fixture::start(RegistryAccess::Open).await;
        let cosign = Cosign::with_new_key().unwrap();
        let pushed = fixture.push("acme/guard:1", MODULE, None).await;
        cosign.sign(&pushed.image.to_string(), format).unwrap();
        let dir = tempfile::tempdir().unwrap();
        let signed = with_key(&fixture.image("acme/guard:1"), &cosign);
        let fetcher = caching(dir.path());
        fetcher.fetch(&signed).await.unwrap();
        fixture.registry = None;
        assert_eq!(
            fetcher.open(&signed).unwrap(),
            MODULE,
            "the cached module verifies without the registry"
        );
        let other = Cosign::with_new_key().unwrap();
        assert_eq!(
            fetcher.open(&with_key(&signed, &other)),
            None,
            "the cached signature is rejected for another key"
        );

        let cached = fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().path());
        let cached: Vec<_> = cached
            .filter(|path| path.to_string_lossy().ends_with(".signatures.json"))
            .collect();
        let [cached] = cached.as_slice() else {
            panic!("expected one signatures file: {cached:?}")
        };
        let good: Value = serde_json::from_slice(&fs::read(cached).unwrap()).unwrap();
        for description in signed_values(format) {
            for place in [0, 1, 2] {
                let mut bad = good.clone();
                flip_within(&mut bad, description, place);
                assert_ne!(bad, good, "{description:?}");
                fs::write(cached, bad.to_string()).unwrap();
                assert_eq!(fetcher.open(&signed), None, "{description:?} at place {place}");
            }
        }
        fs::write(cached, good.to_string()).unwrap();
        assert_eq!(
            fetcher.open(&signed).unwrap(),
            MODULE,
            "the unmodified file still verifies"
        );
        fs::remove_file(cached).unwrap();
        assert_eq!(
            fetcher.open(&signed),
            None,
            "a cached module without its signature is a miss"
        );
        assert_eq!(
            fetcher.open(&fixture.image("acme/guard:1")).unwrap(),
            MODULE,
            "without a key, the pin is sufficient"
        );
        expect_failure(&fetcher, &signed, Reason::Unreachable).await;
    }
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn rejects_modified_signature_in_the_registry() {
    let fixture = Fixture::start(RegistryAccess::Open).await;
    let cosign = Cosign::with_new_key().unwrap();
    let pushed = fixture.push("acme/guard:1", MODULE, None).await;
    cosign.sign(&pushed.image.to_string(), SignatureFormat::Tag).unwrap();
    let tag = format!("sha256-{}.sig", pushed.manifest);
    let good = fixture.manifest_at("acme/guard", &tag);
    let mut bad = fixture.manifest_at("acme/guard", &tag);
    let annotation = &mut bad["layers"][0]["annotations"]["dev.cosignproject.cosign/signature"];
    flip_base64(annotation, 1);
    let signed = with_key(&fixture.image("acme/guard:1"), &cosign);
    fixture.put_manifest("acme/guard", &tag, &bad);
    expect_failure(&fetcher(), &signed, Reason::SignatureInvalid).await;
    fixture.put_manifest("acme/guard", &tag, &good);
    assert_eq!(
        fetcher().fetch(&signed).await.unwrap(),
        MODULE,
        "the unmodified signature still verifies"
    );
}

/// A way to corrupt a file in the registry's storage.
type Damage = fn(&Path);

#[tokio::test]
#[ignore = "make test-tools"]
async fn missing_or_oversized_evidence_does_not_mask_valid_signature() {
    let gone: Damage = |path| fs::remove_file(path).unwrap();
    let large: Damage = |path| fs::write(path, vec![b' '; 5 << 20]).unwrap();
    for (good, needle, damage) in [
        (SignatureFormat::Tag, "dsseEnvelope", gone),
        (SignatureFormat::Tag, "dsseEnvelope", large),
        (SignatureFormat::Bundle, "dsseEnvelope", gone),
        (SignatureFormat::Bundle, "dsseEnvelope", large),
        // The bundle's manifest.
        (SignatureFormat::Tag, "\"subject\"", gone),
        (SignatureFormat::Bundle, "\"subject\"", gone),
    ] {
        let fixture = Fixture::start(RegistryAccess::Open).await;
        let cosign = Cosign::with_new_key().unwrap();
        let other = Cosign::with_new_key().unwrap();
        let pushed = fixture.push("acme/guard:1", MODULE, None).await;
        other.sign(&pushed.image.to_string(), SignatureFormat::Bundle).unwrap();
        let damaged = blobs_with(fixture.dir.path(), needle);
        assert_eq!(damaged.len(), 1, "{needle}");
        cosign.sign(&pushed.image.to_string(), good).unwrap();
        damage(&damaged[0]);
        let signed = with_key(&fixture.image("acme/guard:1"), &cosign);
        assert_eq!(fetcher().fetch(&signed).await.unwrap(), MODULE, "{good:?} {needle}");
    }
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn damaged_simple_signature_does_not_mask_bundle() {
    let fixture = Fixture::start(RegistryAccess::Open).await;
    let cosign = Cosign::with_new_key().unwrap();
    let pushed = fixture.push("acme/guard:1", MODULE, None).await;
    for format in FORMATS {
        cosign.sign(&pushed.image.to_string(), format).unwrap();
    }
    let payloads = blobs_with(fixture.dir.path(), "cosign container image signature");
    let [payload] = payloads.as_slice() else {
        panic!("one payload: {payloads:?}")
    };
    fs::remove_file(payload).unwrap();
    assert_eq!(
        fetcher()
            .fetch(&with_key(&fixture.image("acme/guard:1"), &cosign))
            .await
            .unwrap(),
        MODULE
    );
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn many_referrers_do_not_mask_valid_signature() {
    for format in FORMATS {
        let fixture = Fixture::start(RegistryAccess::Open).await;
        let cosign = Cosign::with_new_key().unwrap();
        let other = Cosign::with_new_key().unwrap();
        let pushed = fixture.push("acme/guard:1", MODULE, None).await;
        let tag = format!("sha256-{}", pushed.manifest);
        let signer = if format == SignatureFormat::Bundle {
            &cosign
        } else {
            &other
        };
        signer.sign(&pushed.image.to_string(), SignatureFormat::Bundle).unwrap();
        let mut index = fixture.manifest_at("acme/guard", &tag);
        let mut crowd = vec![index["manifests"][0].clone(); 100];
        if format == SignatureFormat::Bundle {
            // Referrers of another type, listed before the valid bundle.
            for referrer in &mut crowd {
                referrer["artifactType"] = "application/spdx+json".into();
            }
            crowd.push(index["manifests"][0].clone());
        } else {
            // More bundles than the limit, all signed by another key.
            cosign.sign(&pushed.image.to_string(), SignatureFormat::Tag).unwrap();
        }
        index["manifests"] = crowd.into();
        fixture.put_manifest("acme/guard", &tag, &index);
        let signed = with_key(&fixture.image("acme/guard:1"), &cosign);
        assert_eq!(fetcher().fetch(&signed).await.unwrap(), MODULE, "{format:?}");
    }
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn rejects_invalid_key_without_a_request() {
    let fixture = Fixture::stopped(RegistryAccess::Open);
    let keys = [
        "",
        "-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----\n",
        "-----BEGIN PRIVATE KEY-----\n",
    ];
    for key in keys {
        let wanted = ModuleRequest {
            cosign_key: Some(key.to_owned()),
            ..fixture.image("acme/guard:1")
        };
        expect_failure(&fetcher(), &wanted, Reason::InvalidKey).await;
    }
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn rejects_signed_tag_moved_to_another_module() {
    let fixture = Fixture::start(RegistryAccess::Open).await;
    let cosign = Cosign::with_new_key().unwrap();
    let pushed = fixture.push("acme/guard:1", MODULE, None).await;
    cosign.sign(&pushed.image.to_string(), SignatureFormat::Bundle).unwrap();
    let image = fixture.dir.image("acme/guard:1").parse().unwrap();
    let moved = Bytes::from_static(b"\0asm moved");
    push(&transport(), &image, moved.clone(), &ComponentNames::default(), None)
        .await
        .unwrap();
    let signed = with_key(&fixture.image("acme/guard:1"), &cosign);
    expect_failure(&fetcher(), &signed, Reason::DigestMismatch).await;
    let repinned = ModuleRequest {
        pin: Some(Digest::compute(&moved)),
        ..signed
    };
    expect_failure(&fetcher(), &repinned, Reason::SignatureMissing).await;
}
