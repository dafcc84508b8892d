//! Tests against a real registry: push, pull by tag and digest, authentication and limits.

use bytes::Bytes;
use haptic_e2e::{PASSWORD, RegistryAccess, USER, docker_config};
use haptic_model::Digest;
use haptic_plugin_fetch::{ComponentNames, Credentials, DockerConfig, Fetcher, Reason, Source, Transport, push};

use crate::fixture::{Fixture, MODULE, expect_failure, fetcher, limits, oci, transport, wanted};

#[tokio::test]
#[ignore = "make test-tools"]
async fn pulls_pushed_module_by_tag_and_digest() {
    let fixture = Fixture::start(RegistryAccess::Open).await;
    let pushed = fixture.push("acme/guard:1", MODULE, None).await;
    assert_eq!(pushed.module, Digest::compute(MODULE));
    let fetcher = fetcher();
    assert_eq!(fetcher.fetch(&fixture.image("acme/guard:1")).await.unwrap(), MODULE);
    assert_eq!(fetcher.fetch(&oci(&pushed.image.to_string())).await.unwrap(), MODULE);
    let again = fixture.push("acme/guard:2", MODULE, None).await;
    assert_eq!(again.manifest, pushed.manifest, "the manifest is reproducible");
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn makes_no_request_without_a_pin() {
    // The registry is not running, so any request would fail with `Unreachable`.
    let fixture = Fixture::stopped(RegistryAccess::Open);
    let unpinned = haptic_plugin_fetch::ModuleRequest {
        pin: None,
        ..fixture.image("acme/guard:1")
    };
    let error = expect_failure(&fetcher(), &unpinned, Reason::NotPinned).await;
    assert!(error.next_step.contains("sha256"), "{}", error.next_step);
    expect_failure(&fetcher(), &fixture.image("acme/guard:1"), Reason::Unreachable).await;
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn rejects_module_that_does_not_match_the_pin() {
    let fixture = Fixture::start(RegistryAccess::Open).await;
    fixture.push("acme/guard:1", b"\0asm another", None).await;
    let error = expect_failure(&fetcher(), &fixture.image("acme/guard:1"), Reason::DigestMismatch).await;
    assert!(
        error.to_string().contains(&Digest::compute(MODULE).to_string()),
        "{error}"
    );
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn detects_corrupted_blob() {
    let fixture = Fixture::start(RegistryAccess::Open).await;
    fixture.push("acme/guard:1", MODULE, None).await;
    let digest = Digest::compute(MODULE).to_string();
    let blob = fixture.dir.path().join(format!(
        "data/docker/registry/v2/blobs/sha256/{}/{digest}/data",
        &digest[..2]
    ));
    let mut bytes = std::fs::read(&blob).unwrap();
    bytes[6] ^= 1;
    std::fs::write(&blob, bytes).unwrap();
    expect_failure(&fetcher(), &fixture.image("acme/guard:1"), Reason::DigestMismatch).await;
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn not_found_error_names_the_image() {
    let fixture = Fixture::start(RegistryAccess::Open).await;
    fixture.push("acme/guard:1", MODULE, None).await;
    for name in ["acme/guard:2", "acme/nobody:1"] {
        let error = expect_failure(&fetcher(), &fixture.image(name), Reason::NotFound).await;
        assert!(error.to_string().contains(name), "{error}");
    }
    let absent = format!(
        "{}@sha256:{}",
        fixture.dir.image("acme/guard"),
        Digest::compute(b"absent")
    );
    expect_failure(&fetcher(), &oci(&absent), Reason::NotFound).await;
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn a_module_over_the_limit_is_not_downloaded() {
    let fixture = Fixture::start(RegistryAccess::Open).await;
    let image = fixture.dir.image("acme/large:1");
    let large = Bytes::from(vec![7; 3 << 20]);
    let pushed = push(
        &transport(),
        &image.parse().unwrap(),
        large.clone(),
        &ComponentNames::default(),
        None,
    )
    .await;
    let large_one = haptic_plugin_fetch::ModuleRequest {
        pin: Some(pushed.unwrap().module),
        ..oci(&image)
    };
    let error = expect_failure(&fetcher(), &large_one, Reason::TooLarge).await;
    assert!(error.to_string().contains(&large.len().to_string()), "{error}");
    let larger_limit = Transport::new(haptic_plugin_fetch::Limits {
        module_bytes: 4 << 20,
        ..limits()
    })
    .unwrap();
    assert_eq!(Fetcher::new(larger_limit, None).fetch(&large_one).await.unwrap(), large);

    // A data file has its own limit, and is found by its digest.
    let data = haptic_plugin_fetch::ModuleRequest {
        kind: haptic_plugin_fetch::ContentKind::Data,
        ..large_one
    };
    assert_eq!(fetcher().fetch(&data).await.unwrap(), large);
    let other = haptic_plugin_fetch::ModuleRequest {
        pin: Some(Digest::compute(b"other")),
        ..data
    };
    assert!(
        expect_failure(&fetcher(), &other, Reason::DigestMismatch)
            .await
            .message
            .contains("no layer")
    );
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn private_registry_requires_the_matching_pull_secret() {
    let fixture = Fixture::start(RegistryAccess::Private).await;
    let credentials = Credentials::new(USER, PASSWORD);
    fixture.push("acme/guard:1", MODULE, Some(&credentials)).await;
    let with = |config: String| {
        let pull_secret = Some(DockerConfig::parse(config.as_bytes()).unwrap());
        wanted(Source::Oci {
            image: fixture.dir.image("acme/guard:1"),
            pull_secret,
        })
    };
    let fetcher = fetcher();
    assert_eq!(
        fetcher
            .fetch(&with(docker_config(fixture.address, PASSWORD)))
            .await
            .unwrap(),
        MODULE
    );

    let error = expect_failure(
        &fetcher,
        &with(docker_config(fixture.address, "wrong horse")),
        Reason::Unauthorized,
    )
    .await;
    assert!(!format!("{error:?}").contains("wrong horse"), "{error:?}");
    expect_failure(&fetcher, &fixture.image("acme/guard:1"), Reason::Unauthorized).await;
    let elsewhere = with(docker_config(([127, 0, 0, 1], 5000).into(), PASSWORD));
    let error = expect_failure(&fetcher, &elsewhere, Reason::Unauthorized).await;
    assert!(
        error.next_step.contains(&fixture.address.to_string()),
        "{}",
        error.next_step
    );

    let image = fixture.dir.image("acme/guard:2").parse().unwrap();
    let pushed = push(
        &transport(),
        &image,
        Bytes::from_static(MODULE),
        &ComponentNames::default(),
        None,
    )
    .await;
    let error = pushed.expect_err("a push without credentials should fail");
    assert_eq!(error.reason, Reason::Unauthorized);
    assert!(error.next_step.contains("push"), "{}", error.next_step);
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn pull_secret_with_only_a_credential_helper_is_reported_if_credentials_are_needed() {
    for access in [RegistryAccess::Open, RegistryAccess::Private] {
        let is_open = matches!(access, RegistryAccess::Open);
        let fixture = Fixture::start(access).await;
        fixture
            .push("acme/guard:1", MODULE, Some(&Credentials::new(USER, PASSWORD)))
            .await;
        let helpers = format!(r#"{{"credHelpers": {{"{}": "cloud"}}}}"#, fixture.address);
        for config in [r#"{"credsStore": "desktop"}"#, &helpers] {
            let pull_secret = Some(DockerConfig::parse(config.as_bytes()).unwrap());
            let request = wanted(Source::Oci {
                image: fixture.dir.image("acme/guard:1"),
                pull_secret,
            });
            if is_open {
                assert_eq!(fetcher().fetch(&request).await.unwrap(), MODULE);
            } else {
                let error = expect_failure(&fetcher(), &request, Reason::InvalidPullSecret).await;
                assert!(error.message.contains("credential helper"), "{error}");
            }
        }
    }
}

#[tokio::test]
#[ignore = "make test-tools"]
async fn rejects_invalid_reference_without_a_request() {
    for image in ["https://ghcr.io/acme/p", "ghcr.io/ACME/p", "user:secret@ghcr.io/p"] {
        let error = expect_failure(&fetcher(), &oci(image), Reason::InvalidSource).await;
        assert!(!error.to_string().contains("secret"), "{error}");
    }
}
