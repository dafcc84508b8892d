use anyhow::{Context, Result};
use base64::{Engine, engine::general_purpose::STANDARD};
use rustls::pki_types::CertificateDer;

/// A self-signed certificate with its own new key.
pub struct Certificate {
    pub der: CertificateDer<'static>,
    pem: String,
    key: String,
}

// === impl Certificate ===

impl Certificate {
    pub fn issue(host: &str) -> Result<Self> {
        let generated = rcgen::generate_simple_self_signed([host.to_owned()]).context("generate a certificate")?;
        Ok(Self {
            der: generated.cert.der().clone(),
            pem: generated.cert.pem(),
            key: generated.signing_key.serialize_pem(),
        })
    }

    pub fn expired(host: &str) -> Result<Self> {
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let mut params = rcgen::CertificateParams::new([host.to_owned()])?;
        params.not_before = rcgen::date_time_ymd(2020, 1, 1);
        params.not_after = rcgen::date_time_ymd(2021, 1, 1);
        let certificate = params.self_signed(&key)?;
        Ok(Self {
            der: certificate.der().clone(),
            pem: certificate.pem(),
            key: key.serialize_pem(),
        })
    }

    /// Replaces the key with that of `other`, so that it no longer matches the certificate.
    #[must_use]
    pub fn with_key_from(self, other: &Self) -> Self {
        Self {
            key: other.key.clone(),
            ..self
        }
    }

    /// Returns the key in PEM.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Returns the manifest of a `kubernetes.io/tls` Secret in namespace `shop`.
    pub fn manifest(&self, name: &str) -> String {
        format!(
            "apiVersion: v1\nkind: Secret\nmetadata:\n  name: {name}\n  namespace: shop\ntype: kubernetes.io/tls\ndata:\n  \
             tls.crt: {}\n  tls.key: {}\n",
            STANDARD.encode(&self.pem),
            STANDARD.encode(&self.key)
        )
    }
}
