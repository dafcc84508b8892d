//! Lifetime options for the certificates that the controller issues.

use anyhow::Context as _;
use clap::Args;
use haptic_api::Duration;
use haptic_certificates::Lifetimes;

#[derive(Args, Debug)]
pub(super) struct LifetimeArgs {
    /// Lifetime of a certificate; it is renewed after two thirds of this time
    #[arg(
        long,
        requires = "issue_certificates",
        value_name = "DURATION",
        default_value = "2160h"
    )]
    certificate_lifetime: Duration,
    /// Lifetime of the CA, at least three times the certificate lifetime; it is renewed after two thirds of this time
    #[arg(
        long,
        requires = "issue_certificates",
        value_name = "DURATION",
        default_value = "87600h"
    )]
    authority_lifetime: Duration,
}

// === impl LifetimeArgs ===

impl LifetimeArgs {
    pub(super) fn get(&self) -> anyhow::Result<Lifetimes> {
        Lifetimes::new(self.certificate_lifetime.get(), self.authority_lifetime.get())
            .context("reading --certificate-lifetime and --authority-lifetime")
    }
}
