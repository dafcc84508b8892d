//! Describes the certificate that a controller presents.

#![allow(clippy::redundant_closure_for_method_calls, reason = "the methods of yasna are not generic enough")]

use haptic_util::{join, truncate};
use ring::digest::{SHA256, digest};
use rustls::pki_types::CertificateDer;
use webpki::EndEntityCert;
use yasna::Tag;

/// The issuer and subject of a certificate, in DER.
struct IssuerAndSubject {
    issuer: Vec<u8>,
    subject: Vec<u8>,
}

const COMMON_NAME: [u64; 4] = [2, 5, 4, 3];
const MAX_NAMES_BYTES: usize = 120;

/// Returns a text that is equal for two certificates if clients of `host` treat them alike.
pub(crate) fn describe(der: &CertificateDer<'_>, host: &str) -> String {
    let identity = IssuerAndSubject::read(der);
    let subject = identity.as_ref().and_then(IssuerAndSubject::common_name).unwrap_or_default();
    let parsed = EndEntityCert::try_from(der);
    let names: Vec<&str> = parsed.iter().flat_map(|parsed| parsed.valid_dns_names()).collect();
    let is_for_host = names.iter().copied().chain([subject.as_str()]).any(|name| covers(name, host));
    // Each controller, and often each of its pods, generates its own.
    if !is_for_host && identity.is_some_and(|identity| identity.issuer == identity.subject) {
        return "a self-signed certificate for another name".to_owned();
    }
    let names = truncate(&join(names, " "), MAX_NAMES_BYTES);
    format!("SHA-256 {}, CN={subject}, names [{names}]", hex::encode(digest(&SHA256, der)))
}

fn covers(name: &str, host: &str) -> bool {
    match name.strip_prefix("*.") {
        Some(domain) => host.split_once('.').is_some_and(|(_, parent)| parent.eq_ignore_ascii_case(domain)),
        None => name.eq_ignore_ascii_case(host),
    }
}

// === impl IssuerAndSubject ===

impl IssuerAndSubject {
    /// Reads any version of X.509 (RFC 5280, section 4.1). webpki reads only version 3.
    fn read(der: &[u8]) -> Option<Self> {
        let fields = elements(elements(der)?.first()?)?;
        let has_version = yasna::parse_der(fields.first()?, |der| der.read_tagged_der()).ok()?.tag() == Tag::context(0);
        let [_serial, _algorithm, issuer, _validity, subject, ..] = &fields[usize::from(has_version)..] else {
            return None;
        };
        Some(Self { issuer: issuer.clone(), subject: subject.clone() })
    }

    fn common_name(&self) -> Option<String> {
        let sets = elements(&self.subject)?;
        let attributes = sets.iter().filter_map(|set| yasna::parse_der(set, |der| der.read_tagged_der()).ok());
        attributes.filter_map(|set| elements(set.value())).find_map(|attribute| {
            let [kind, value] = &attribute[..] else { return None };
            let kind = yasna::parse_der(kind, |der| der.read_oid()).ok()?;
            let value = yasna::parse_der(value, |der| der.read_tagged_der()).ok()?;
            (kind.components()[..] == COMMON_NAME).then(|| String::from_utf8_lossy(value.value()).into_owned())
        })
    }
}

fn elements(sequence: &[u8]) -> Option<Vec<Vec<u8>>> {
    yasna::parse_der(sequence, |reader| reader.collect_sequence_of(|der| der.read_der())).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn self_signed(name: &str) -> CertificateDer<'static> {
        rcgen::generate_simple_self_signed([name.to_owned()]).unwrap().cert.der().clone()
    }

    #[test]
    fn self_signed_certificates_differ_only_if_one_is_for_the_host() {
        let [one, two, other] = ["*.a.example", "*.a.example", "ingress.local"].map(self_signed);
        assert_ne!(describe(&one, "www.a.example"), describe(&two, "www.a.example"));
        assert_ne!(describe(&one, "www.a.example"), describe(&other, "www.a.example"));
        assert_eq!(describe(&one, "a.example"), describe(&other, "a.example"));
        assert!(describe(&one, "www.a.example").ends_with("CN=rcgen self signed cert, names [*.a.example]"));
    }

    #[test]
    fn an_unreadable_certificate_has_a_fingerprint() {
        assert!(describe(&CertificateDer::from(vec![0x30, 0]), "a.example").starts_with("SHA-256 "));
    }
}
