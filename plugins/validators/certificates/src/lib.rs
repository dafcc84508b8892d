//! Validates PEM files that HAProxy loads: certificates with their keys and chains, and CA bundles.
//!
//! HAProxy silently loads expired certificates and misordered or incomplete chains, so only clients would notice.
//! Messages never contain private key material.
#![forbid(unsafe_code)]

mod bundle;
mod certificate;
mod chain;
mod date;
mod key;
mod pem;
mod server;
mod signature;

use common::Findings;
use haptic_plugin_sdk::{AuxiliaryFile, AuxiliaryFileValidator, PluginError, Report};
use schemars::JsonSchema;
use serde::Deserialize;

/// The size limit for a file, about ten times the size of the largest CA bundles.
const MAX_FILE_BYTES: u64 = 4 << 20;

/// The certificate validator.
pub struct Certificates {
    config: Config,
}

/// The plugin's configuration.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub struct Config {
    /// Globs of files that contain a certificate, its key and its chain. Defaults to all files that do not look like a
    /// CA bundle.
    server_certificates: Option<Vec<String>>,
    /// Globs that select, among those files, the certificates that HAProxy presents to backends. Defaults to the files
    /// of the `ingress` library.
    client_certificates: Vec<String>,
    /// Globs of CA bundles (`ca-file`). They take precedence over `server_certificates`.
    ca_bundles: Vec<String>,
    /// Warn this many days before a certificate expires. Default 14.
    warn_days: u32,
    /// Report chain problems (missing issuer, wrong order, issuer that is not a CA) as errors instead of warnings.
    require_chain: bool,
    /// Accept self-signed server certificates without a warning. Defaults to false.
    allow_self_signed: bool,
}

/// The purpose of a file.
enum FilePurpose {
    Server,
    Bundle,
    /// A server certificate or a bundle, depending on the content.
    Unknown,
    Other,
}

// === impl Config ===

impl Default for Config {
    fn default() -> Self {
        Self {
            server_certificates: None,
            client_certificates: vec!["ssl/*_*_client.pem".to_owned()],
            ca_bundles: Vec::new(),
            warn_days: 14,
            require_chain: false,
            allow_self_signed: false,
        }
    }
}

impl Config {
    fn file_kind(&self, path: &str) -> FilePurpose {
        match &self.server_certificates {
            _ if matches_any(&self.ca_bundles, path) => FilePurpose::Bundle,
            None => FilePurpose::Unknown,
            Some(globs) if matches_any(globs, path) => FilePurpose::Server,
            Some(_) => FilePurpose::Other,
        }
    }

    fn is_client(&self, path: &str) -> bool {
        matches_any(&self.client_certificates, path)
    }
}

fn matches_any(globs: &[String], path: &str) -> bool {
    globs.iter().any(|glob| fast_glob::glob_match(glob, path))
}

// === impl Certificates ===

impl AuxiliaryFileValidator for Certificates {
    type Config = Config;

    fn new(config: Config) -> Result<Self, String> {
        if config.warn_days > 3650 {
            return Err("`warnDays` must be at most 3650".to_owned());
        }
        for (field, globs) in [
            (
                "serverCertificates",
                config.server_certificates.as_deref().unwrap_or_default(),
            ),
            ("clientCertificates", &config.client_certificates),
            ("caBundles", &config.ca_bundles),
        ] {
            for glob in globs {
                if let Err(error) = fast_glob::validate(glob) {
                    return Err(format!("`{field}` contains the invalid glob `{glob}`: {error}"));
                }
            }
        }
        Ok(Self { config })
    }

    fn validate(&self, request: &AuxiliaryFile) -> Result<Report, PluginError> {
        let file = &request.file;
        let kind = self.config.file_kind(file.path());
        let mut findings = Findings::default();
        if matches!(kind, FilePurpose::Other) {
            return Ok(findings.finish(|| file.whole()));
        }
        if file.size() > MAX_FILE_BYTES {
            return Ok(common::oversized(file, MAX_FILE_BYTES));
        }
        let content = file.read_all();
        let pem = pem::read(file, &content, &mut findings);
        match kind {
            FilePurpose::Bundle => bundle::check(&self.config, request, &pem, &mut findings),
            FilePurpose::Unknown if bundle::is_likely(request, &pem) => {
                bundle::check(&self.config, request, &pem, &mut findings);
            }
            FilePurpose::Server | FilePurpose::Unknown => server::check(&self.config, request, &pem, &mut findings),
            FilePurpose::Other => {}
        }
        Ok(findings.finish(|| file.whole()))
    }
}

haptic_plugin_sdk::export! { auxiliary_file: Certificates }
haptic_plugin_sdk::schemas! { config: Config }

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cases() {
        haptic_plugin_sdk::testing::check_auxiliary_file_cases::<Certificates>(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/cases"
        ));
    }
}
