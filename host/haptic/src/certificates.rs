//! Certificate issuance options, shared by `run` and `rbac`.

use anyhow::Context as _;
use clap::Args;
use haptic_certificates::{CertificateNames, CertificateSettings, Lifetimes, WebhookCertificate};

#[derive(Args, Debug)]
pub(crate) struct CertificateOptions {
    /// Issue and rotate the controller, agent and webhook certificates in existing Secrets; without this flag, another
    /// tool must populate the Secrets
    #[arg(long)]
    issue_certificates: bool,
    /// Secret for the CA (ca.crt and ca.key)
    #[arg(
        long,
        requires = "issue_certificates",
        value_name = "NAME",
        default_value = "haptic-authority"
    )]
    authority_secret: String,
    /// Secret for the agent certificate (tls.crt, tls.key and ca.crt)
    #[arg(
        long,
        requires = "issue_certificates",
        value_name = "NAME",
        default_value = "haptic-agent"
    )]
    agent_secret: String,
    /// Secret for the controller certificate (tls.crt, tls.key and ca.crt); must match spec.credentialsSecretRef
    #[arg(
        long,
        requires = "issue_certificates",
        value_name = "NAME",
        default_value = "haptic-controller"
    )]
    controller_secret: String,
    /// Secret for the webhook certificate (tls.crt, tls.key and ca.crt)
    #[arg(
        long,
        requires = "webhook_service",
        value_name = "NAME",
        default_value = "haptic-webhook"
    )]
    webhook_secret: String,
    /// Service through which the API server calls the webhook [default: no webhook certificate]
    #[arg(long, requires = "issue_certificates", value_name = "NAME")]
    webhook_service: Option<String>,
    /// ValidatingWebhookConfiguration whose caBundle the controller maintains [default: managed externally]
    #[arg(long, requires = "webhook_service", value_name = "NAME")]
    webhook_configuration: Option<String>,
}

// === impl CertificateOptions ===

impl CertificateOptions {
    pub(crate) fn is_enabled(&self) -> bool {
        self.issue_certificates
    }

    /// Returns `None` if certificates are managed externally.
    pub(crate) fn names(self) -> anyhow::Result<Option<CertificateNames>> {
        if !self.issue_certificates {
            return Ok(None);
        }
        let names = CertificateNames {
            authority_secret: self.authority_secret,
            agent_secret: self.agent_secret,
            controller_secret: self.controller_secret,
            webhook: self.webhook_service.map(|service| WebhookCertificate {
                secret: self.webhook_secret,
                service,
                configuration: self.webhook_configuration,
            }),
        };
        names.check().context("validating the certificate Secret names")?;
        Ok(Some(names))
    }

    pub(crate) fn settings(self, namespace: &str, lifetimes: Lifetimes) -> anyhow::Result<Option<CertificateSettings>> {
        let settings = |names| CertificateSettings {
            namespace: namespace.into(),
            names,
            lifetimes,
        };
        Ok(self.names()?.map(settings))
    }
}
