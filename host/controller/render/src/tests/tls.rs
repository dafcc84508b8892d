//! Tests for certificate validation and for host name conflicts in crt-lists.

use std::process::Command;

use serde_json::{Value, json};

use super::{fixture::text, parts::Harness};
use crate::{
    UnitFailure,
    certificates::{CertificateError, check_bundle},
};

/// Returns a certificate and its key.
pub(super) fn pair(host: &str) -> (String, String) {
    let created = rcgen::generate_simple_self_signed([host.to_owned()]).unwrap();
    (created.cert.pem(), created.signing_key.serialize_pem())
}

fn openssl(script: &str) -> String {
    let output = Command::new("sh").args(["-ec", script]).output().unwrap();
    assert!(
        output.status.success(),
        "{script}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap()
}

#[test]
#[ignore = "make test"]
fn matches_common_key_types_and_encodings_against_the_certificate() {
    let kinds = [
        "rsa:2048",
        "ec -pkeyopt ec_paramgen_curve:P-256",
        "ec -pkeyopt ec_paramgen_curve:P-521",
        // LibreSSL writes this by default.
        "ec -pkeyopt ec_paramgen_curve:P-256 -pkeyopt ec_param_enc:explicit",
        "ed25519",
    ];
    for kind in kinds {
        let issue = || {
            let both = openssl(&format!(
                "openssl req -x509 -nodes -subj /CN=a -newkey {kind} -keyout /dev/stdout"
            ));
            let (key, certificate) = both.split_at(both.find("-----BEGIN CERTIFICATE").unwrap());
            (certificate.to_owned(), key.to_owned())
        };
        let (certificate, key) = issue();
        let (other, _) = issue();
        let convert = |options: &str| openssl(&format!("printf %s '{key}' | openssl pkey {options}"));
        let mut keys = vec![key.clone(), key.replace('\n', "\r\n")];
        keys.extend((kind != "ed25519").then(|| convert("-traditional")));
        for key in keys {
            assert_eq!(check_bundle(&format!("{certificate}{other}{key}")), Ok(()), "{kind}");
            assert_eq!(
                check_bundle(&format!("{other}{certificate}{key}")),
                Err(CertificateError::KeyMismatch),
                "{kind}"
            );
        }
        let encrypted = convert("-aes256 -passout pass:secret");
        assert_eq!(
            check_bundle(&format!("{certificate}{encrypted}")),
            Err(CertificateError::EncryptedKey),
            "{kind}"
        );
    }
}

#[test]
fn rejects_damaged_certificate_or_key() {
    let (certificate, key) = pair("a.example");
    let without_line = |pem: &str| pem.replace(&format!("{}\n", pem.lines().nth(2).unwrap()), "");
    assert_eq!(
        check_bundle(&(without_line(&certificate) + &key)),
        Err(CertificateError::DamagedCertificate)
    );
    assert_eq!(
        check_bundle(&(certificate.clone() + &without_line(&key))),
        Err(CertificateError::DamagedKey)
    );
    assert_eq!(
        check_bundle(&(certificate.replace('M', "!") + &key)),
        Err(CertificateError::Encoding)
    );
}

#[test]
fn leaves_a_certificate_in_ber_to_haproxy() {
    let (certificate, key) = pair("a.example");
    let der = pem::parse(certificate).unwrap().into_contents();
    assert_eq!(der[..2], [0x30, 0x82]);

    let indefinite_length = [&[0x30, 0x80][..], &der[4..], &[0, 0][..]].concat();
    let certificate = pem::encode(&pem::Pem::new("CERTIFICATE", indefinite_length));
    assert_eq!(check_bundle(&(certificate + &key)), Ok(()));
}

const SITE: &str = "{% call try_part() %}\
    {{ crt_list_entry('l', certificate(item.metadata.name, item.crt, item.key, keep_last=true), sni=item.sni) }}\
    {% endcall %}{{ crt_list_file('l') and '' | length }}";

fn site(name: &'static str, (crt, key): &(String, String), sni: &[String]) -> (&'static str, Value) {
    (name, json!({ "crt": crt, "key": key, "sni": sni }))
}

#[test]
fn keeps_last_valid_certificate_while_the_new_one_is_broken_or_rejected() {
    let first = pair("a.example");
    let second = pair("a.example");
    let mut harness = Harness::new(SITE, UnitFailure::LeaveOut);
    let good = harness.render(&[site("a", &first, &[])]);
    let mismatched = [site("a", &(second.0.clone(), first.1.clone()), &[])];
    let kept = harness.render(&mismatched);
    assert_eq!((&kept.files, kept.findings.len()), (&good.files, 1));

    let renewed = harness.render(&[site("a", &second, &[])]);
    assert_ne!(renewed.files, good.files);
    harness.reject_content(&renewed, "ssl/a", 0);
    assert_eq!(harness.render(&[site("a", &second, &[])]).files, good.files);

    harness.render(&[]);
    assert!(
        !harness.render(&mismatched).files.contains_key("ssl/a"),
        "the key of a deleted object must be dropped"
    );
}

#[test]
fn entry_without_sni_claims_the_names_in_its_certificate() {
    let sites = [
        site("a", &pair("x.example"), &["taken.example".to_owned()]),
        site("b", &pair("Taken.example"), &[]),
        site("c", &pair("free.example"), &[]),
    ];
    let rendered = Harness::new(SITE, UnitFailure::LeaveOut).render(&sites);
    assert_eq!(text(&rendered, "ssl/l"), "ssl/a taken.example\nssl/c free.example\n");
    assert_eq!(rendered.findings.len(), 1, "{:?}", rendered.findings);
}

#[test]
fn splits_many_names_over_lines_and_repeats_the_exclusions() {
    let mut names: Vec<_> = (0..2500)
        .map(|n| format!("*.{}{n}.example", "x".repeat(n % 60)))
        .collect();
    names.push("!no.0.example".to_owned());
    let rendered = Harness::new(SITE, UnitFailure::LeaveOut).render(&[site("a", &pair("a.example"), &names)]);
    let list = text(&rendered, "ssl/l");
    assert!(
        list.lines()
            .all(|line| line.len() < 8100 && line.starts_with("ssl/a !no.0.example *."))
    );
    assert_eq!(list.matches("*.").count(), 2500);
}
