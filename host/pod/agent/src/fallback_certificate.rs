//! The self-signed certificate for TLS clients that no configured certificate matches.

use std::{
    io,
    path::{Path, PathBuf},
};

use haptic_util::AtomicFile;
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair, PKCS_ECDSA_P256_SHA256};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _};

use crate::{AgentError, tree::file_error};

/// Returns the absolute path of the certificate and its key. Generates them unless `run_dir` already has them.
pub(crate) fn ensure(run_dir: &Path) -> Result<PathBuf, AgentError> {
    let path = std::path::absolute(run_dir.join("fallback.pem")).map_err(file_error("resolve", run_dir))?;
    let pem = std::fs::read(&path).unwrap_or_default();
    if CertificateDer::from_pem_slice(&pem).is_err() || PrivateKeyDer::from_pem_slice(&pem).is_err() {
        let pem = generate()
            .map_err(io::Error::other)
            .map_err(file_error("generate", &path))?;
        AtomicFile::new(&path)
            .single_writer()
            .owner_only()
            .write(pem.as_bytes())
            .map_err(file_error("write", &path))?;
    }
    Ok(path)
}

fn generate() -> Result<String, rcgen::Error> {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params
        .distinguished_name
        .push(DnType::CommonName, "haptic fallback certificate");
    Ok(params.self_signed(&key)?.pem() + &key.serialize_pem())
}
