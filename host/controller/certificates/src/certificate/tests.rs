#![allow(clippy::unwrap_used, reason = "tests")]

use rcgen::{CertificateParams, date_time_ymd};

use super::*;

fn issue(from_year: i32, until_year: i32) -> rcgen::Certificate {
    let mut params = CertificateParams::new(["a.example".to_owned()]).unwrap();
    params.not_before = date_time_ymd(from_year, 1, 1);
    params.not_after = date_time_ymd(until_year, 1, 1);
    params
        .self_signed(&KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap())
        .unwrap()
}

#[test]
fn reads_both_time_encodings_and_writes_the_same_pem() {
    let issued = issue(2020, 2060);
    let certificate = Certificate::read(issued.der().clone()).unwrap();
    assert_eq!(
        (certificate.not_before, certificate.not_after),
        (1_577_836_800, 2_840_140_800)
    );
    assert_eq!(certificate.pem(), issued.pem());
}

#[test]
fn rejects_impossible_validity_periods_and_truncated_certificates() {
    assert_eq!(Certificate::read(issue(2030, 2020).der().clone()), None);
    assert_eq!(Certificate::read(issue(1960, 2020).der().clone()), None);
    let der = issue(2020, 2030).der().to_vec();
    for length in 0..der.len() {
        assert_eq!(Certificate::read(der[..length].to_vec().into()), None, "{length} bytes");
    }
}
