//! Describes the certificate that a controller presents.

use aws_lc_rs::digest::{SHA256, digest};
use haptic_util::{join, truncate};
use haptic_x509::CertificateFields;
use rustls::pki_types::CertificateDer;
use webpki::EndEntityCert;

const MAX_NAMES_BYTES: usize = 120;

/// Returns a text that is equal for two certificates if clients of `host` treat them alike.
pub(crate) fn describe(der: &CertificateDer<'_>, host: &str) -> String {
    let fields = CertificateFields::parse(der);
    let subject = fields
        .as_ref()
        .and_then(CertificateFields::common_name)
        .unwrap_or_default();
    let parsed = EndEntityCert::try_from(der);
    let names: Vec<&str> = parsed.iter().flat_map(|parsed| parsed.valid_dns_names()).collect();
    let is_for_host = names
        .iter()
        .copied()
        .chain([subject.as_str()])
        .any(|name| covers(name, host));
    // Each controller, and often each of its pods, generates its own.
    if !is_for_host && fields.as_ref().is_some_and(CertificateFields::is_self_issued) {
        return "a self-signed certificate for another name".to_owned();
    }
    let names = truncate(&join(names, " "), MAX_NAMES_BYTES);
    format!(
        "SHA-256 {}, CN={subject}, names [{names}]",
        hex::encode(digest(&SHA256, der))
    )
}

fn covers(name: &str, host: &str) -> bool {
    match name.strip_prefix("*.") {
        Some(domain) => host
            .split_once('.')
            .is_some_and(|(_, parent)| parent.eq_ignore_ascii_case(domain)),
        None => name.eq_ignore_ascii_case(host),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn self_signed(name: &str) -> CertificateDer<'static> {
        rcgen::generate_simple_self_signed([name.to_owned()])
            .unwrap()
            .cert
            .der()
            .clone()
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
