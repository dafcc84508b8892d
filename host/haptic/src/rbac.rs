//! `haptic rbac`.

use std::process::ExitCode;

use clap::Args;
use haptic_command::{
    failure::NegativeResult,
    input::ConfigManifests,
    offline,
    output::{self, OutputOption},
};
use haptic_controller::cluster::{AccessNames, ControllerPermissions};

use crate::certificates::CertificateOptions;

#[derive(Args, Debug)]
pub(crate) struct RbacOptions {
    #[command(flatten)]
    manifests: ConfigManifests,
    /// Namespace of the controller [default: the namespace of the configuration]
    #[arg(long, value_name = "NAMESPACE")]
    namespace: Option<String>,
    /// ServiceAccount of the controller
    #[arg(long, value_name = "NAME", default_value = "haptic")]
    service_account: String,
    /// Name of the Role; the ClusterRole and Roles in other namespaces get the namespace as a suffix
    #[arg(long, value_name = "NAME", default_value = "haptic")]
    name: String,
    /// ValidatingWebhookConfiguration that the controller copies, as for `haptic run` [default: no webhook]
    #[arg(long, value_name = "NAME")]
    webhook_token_for: Option<String>,
    #[command(flatten)]
    certificates: CertificateOptions,
    #[command(flatten)]
    output: OutputOption,
}

// === impl RbacOptions ===

impl RbacOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let (objects, warnings) = self.manifests.read()?;
        offline::print_findings(&warnings);
        let names = AccessNames {
            namespace: self.namespace,
            service_account: self.service_account,
            name: self.name,
            certificates: self.certificates.names()?,
            webhook_token_for: self.webhook_token_for,
        };
        let access = ControllerPermissions::from_objects(&objects, names).map_err(NegativeResult::from)?;
        self.output
            .print(&output::to_json_list(&access.manifests()), || access.yaml())?;
        Ok(ExitCode::SUCCESS)
    }
}
