#![allow(clippy::unwrap_used, reason = "tests")]

use std::fs;

use super::*;

fn pair() -> (String, String) {
    let params = rcgen::CertificateParams::new(vec!["haptic-webhook.haptic.svc".to_owned()]).unwrap();
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
}

fn write(directory: &std::path::Path, (certificate, key): &(String, String)) {
    fs::write(directory.join("tls.crt"), certificate).unwrap();
    fs::write(directory.join("tls.key"), key).unwrap();
}

#[tokio::test]
async fn waits_for_a_certificate_reloads_it_and_ignores_a_mismatched_key() {
    let directory = tempfile::tempdir().unwrap();
    let health = Health::default();
    health.iteration(1).serving();
    let certificate = WebhookCertificate::new(directory.path().to_owned(), health.clone(), WallClock::fixed(0));
    certificate.poll().await;
    assert!(certificate.acceptor().is_none());
    let report = health.readyz();
    assert!(!report.ok && report.reason.contains("tls.crt"), "{report:?}");

    write(directory.path(), &pair());
    certificate.poll().await;
    let first = certificate.acceptor().unwrap();
    assert!(health.readyz().ok, "{:?}", health.readyz());

    // A mismatched key, as seen by a read between two writes.
    fs::write(directory.path().join("tls.key"), pair().1).unwrap();
    certificate.poll().await;
    assert!(
        Arc::ptr_eq(first.config(), certificate.acceptor().unwrap().config()),
        "the current certificate stays in use"
    );
    let Reload::Failed { error, .. } = certificate.reloader.reload() else {
        panic!("the key is rejected")
    };
    assert!(ErrorChain(&error).to_string().contains("does not match"), "{error:?}");
    assert!(health.readyz().ok);

    write(directory.path(), &pair());
    certificate.poll().await;
    assert!(
        !Arc::ptr_eq(first.config(), certificate.acceptor().unwrap().config()),
        "a renewed certificate is loaded"
    );
}
