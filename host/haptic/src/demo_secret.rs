//! `haptic demo-secret`, which prints a self-signed TLS Secret for demos and tests.

use std::{fs, path::PathBuf, process::ExitCode};

use anyhow::Context as _;
use clap::Args;
use haptic_command::output::OutputOption;
use rcgen::{CertificateParams, DnType, KeyPair};

#[derive(Args, Debug)]
pub(crate) struct DemoSecret {
    /// Namespace of the Secret
    #[arg(long, default_value = "default")]
    namespace: String,
    /// Name of the Secret
    #[arg(long)]
    name: String,
    /// Host name in the certificate; the first one is the common name
    #[arg(required_unless_present = "host", value_name = "HOST")]
    hosts: Vec<String>,
    /// Same as HOST; can be repeated
    #[arg(long)]
    host: Vec<String>,
    /// Also write the certificate without its key to this file, e.g. for `curl --cacert`
    #[arg(long, value_name = "FILE")]
    certificate_out: Option<PathBuf>,
    #[command(flatten)]
    output: OutputOption,
}

// === impl DemoSecret ===

impl DemoSecret {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let hosts = [self.hosts, self.host].concat();
        let mut params = CertificateParams::new(hosts.clone()).context("reading the host names")?;
        params.distinguished_name.push(DnType::CommonName, hosts[0].as_str());
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).context("generating a key")?;
        let certificate = params.self_signed(&key).context("signing the certificate")?;
        if let Some(path) = &self.certificate_out {
            fs::write(path, certificate.pem()).with_context(|| format!("writing {}", path.display()))?;
        }
        let secret = serde_json::json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"namespace": self.namespace, "name": self.name},
            "type": "kubernetes.io/tls",
            "stringData": {"tls.crt": certificate.pem(), "tls.key": key.serialize_pem()},
        });
        let yaml = haptic_api::yaml::write(&secret).context("writing the manifest")?;
        self.output.print(&secret, || yaml)?;
        Ok(ExitCode::SUCCESS)
    }
}
