//! A throwaway substitute for the fallback certificate that the agent gives HAProxy, so that the configuration check
//! validates the same `bind` line as the pod runs.

use std::{path::Path, sync::OnceLock};

use rcgen::{CertificateParams, DnType, KeyPair};

/// The environment variable that holds the `bind` arguments for the fallback certificate.
pub(super) const VARIABLE: &str = "HAPTIC_FALLBACK_TLS";

/// The name of the certificate in the check's directory. It is not a valid `FilePath`, so no file of a set has it.
pub(super) const FILE_NAME: &str = "@fallback.pem";

/// Returns a self-signed ECDSA P-256 certificate and its key in PEM format, generated once per process.
pub fn certificate() -> Result<&'static str, rcgen::Error> {
    static PEM: OnceLock<String> = OnceLock::new();
    if let Some(pem) = PEM.get() {
        return Ok(pem);
    }
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let mut params = CertificateParams::default();
    params
        .distinguished_name
        .push(DnType::CommonName, "haptic fallback certificate");
    let pem = params.self_signed(&key)?.pem() + &key.serialize_pem();
    Ok(PEM.get_or_init(|| pem))
}

/// Returns the value of [`VARIABLE`] for a check whose working directory is `tree`.
pub(super) fn bind_arguments(tree: &Path) -> String {
    // HAProxy splits the value at spaces, and would resolve a relative path against `crt-base`.
    let directory = tree
        .to_str()
        .filter(|path| !path.contains(char::is_whitespace))
        .unwrap_or("/proc/self/cwd");
    format!("crt {directory}/{FILE_NAME}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_file_of_a_set_can_have_the_name_of_the_certificate() {
        assert!(haptic_model::FilePath::new(FILE_NAME).is_err());
    }
}
