//! The CAs of this machine.

use std::{env, path::Path, sync::LazyLock};

use rustls::pki_types::CertificateDer;
use rustls_native_certs::{load_certs_from_paths, load_native_certs};

const SYSTEM_DIRECTORIES: [&str; 2] = ["/etc/ssl/certs", "/etc/pki/tls/certs"];

/// The system's CAs, and those in `SSL_CERT_FILE` and `SSL_CERT_DIR`.
pub struct SystemCas {
    /// Sorted, and without duplicates.
    pub certificates: Vec<CertificateDer<'static>>,
    /// Why the files in those variables cannot be read.
    pub errors: Vec<rustls_native_certs::Error>,
}

static LOADED: LazyLock<SystemCas> = LazyLock::new(load);

/// Reads the files on the first call.
pub fn system_cas() -> &'static SystemCas {
    &LOADED
}

fn load() -> SystemCas {
    let loaded = load_native_certs();
    let mut certificates = loaded.certs;
    let mut errors = Vec::new();

    // With one of the variables, the library reads nothing else.
    let variables = ["SSL_CERT_FILE", "SSL_CERT_DIR"];
    if variables.iter().any(|name| env::var_os(name).is_some()) {
        errors = loaded.errors;
        for directory in SYSTEM_DIRECTORIES {
            certificates.extend(load_certs_from_paths(None, Some(Path::new(directory))).certs);
        }
    }

    certificates.sort_unstable_by(|first, second| first[..].cmp(second));
    certificates.dedup();
    SystemCas { certificates, errors }
}
