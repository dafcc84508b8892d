//! `haptic webhook-configuration`.

use std::{fs, path::PathBuf, process::ExitCode};

use anyhow::Context as _;
use clap::{Args, ValueEnum};
use haptic_command::{
    failure::NegativeResult,
    input::ConfigManifests,
    offline,
    output::{self, OutputOption},
};
use haptic_controller::cluster::{self, WebhookConfiguration, WebhookNames};

#[derive(Args, Debug)]
pub(crate) struct WebhookConfigurationOptions {
    #[command(flatten)]
    manifests: ConfigManifests,
    /// Namespace of the controller, which is exempt from the webhook [default: the namespace of the configuration]
    #[arg(long, value_name = "NAMESPACE")]
    namespace: Option<String>,
    /// Name of the ValidatingWebhookConfiguration; its empty copy is NAME-token [default: haptic-NAMESPACE]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Service whose port 443 targets --webhook-listen
    #[arg(long, value_name = "NAME", default_value = "haptic-webhook")]
    service: String,
    /// How the API server handles a write when the webhook is unavailable
    #[arg(long, value_enum, ignore_case = true, default_value = "fail")]
    failure_policy: FailurePolicy,
    /// CA of the webhook certificate (PEM) [default: the caBundle is managed externally]
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    #[command(flatten)]
    output: OutputOption,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum FailurePolicy {
    /// Deny the write
    Fail,
    /// Allow the write
    Ignore,
}

// === impl WebhookConfigurationOptions ===

impl WebhookConfigurationOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let ca_bundle = match &self.ca_file {
            Some(path) => Some(fs::read(path).with_context(|| format!("reading the CA {}", path.display()))?),
            None => None,
        };
        let (objects, warnings) = self.manifests.read()?;
        offline::print_findings(&warnings);
        let names = WebhookNames {
            namespace: self.namespace,
            name: self.name,
            service: self.service,
            failure_policy: match self.failure_policy {
                FailurePolicy::Fail => cluster::FailurePolicy::Fail,
                FailurePolicy::Ignore => cluster::FailurePolicy::Ignore,
            },
            ca_bundle,
        };
        let configuration = WebhookConfiguration::from_objects(&objects, names).map_err(NegativeResult::from)?;
        self.output
            .print(&output::to_json_list(&configuration.manifests()), || {
                configuration.yaml()
            })?;
        Ok(ExitCode::SUCCESS)
    }
}
