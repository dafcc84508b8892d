//! `haptic exceptions`.

use std::{path::PathBuf, process::ExitCode, time::Duration};

use anyhow::Context as _;
use clap::Args;
use haptic_command::{
    exceptions,
    failure::{self, NegativeResult},
    offline::{self, HaproxyChoice, Loaded, Manifests},
    output::{self, OutputOption},
};
use haptic_kubernetes::ClusterAccess;
use haptic_model::MinorVersion;
use haptic_pipeline::rules::Violation;

use crate::{preflight::live::ClusterReader, stored_state};

/// Print the existing violations of the rules as exceptions, to add to the configuration.
///
/// A new rule is rejected while it would skip an active route. This prints `routeRules.exceptions` with the exceptions
/// that the configuration has, and a new one for each violation. Each is as narrow as a host and a match, so that its
/// object cannot add a path. Those of other plugins are printed below `validators`; copy each list into its entry.
///
/// For a cluster, run `helm template haptic charts/haptic --namespace haptic --values mine.yaml > release.yaml`, then
/// `haptic exceptions release.yaml --kubeconfig ~/.kube/config > exceptions.yaml`. With --kubeconfig or --state, a
/// violation that the installation skips gets a warning instead of an exception.
///
/// Exit codes: 0 = the list is complete, 1 = the configuration does not render, 2 = the command could not run.
#[derive(Args, Debug)]
pub(crate) struct ExceptionsOptions {
    #[command(flatten)]
    manifests: Manifests,
    /// Also read the objects from the cluster in this kubeconfig
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Kubeconfig context [default: the current context]
    #[arg(long, requires = "kubeconfig", value_name = "NAME")]
    context: Option<String>,
    /// Timeout for reading the objects from the cluster, in seconds
    #[arg(long, requires = "kubeconfig", value_name = "SECONDS", default_value_t = 60)]
    patience: u64,
    /// State directory of the `haptic run` that serves these manifests
    #[arg(long, conflicts_with = "kubeconfig", value_name = "DIR")]
    state: Option<PathBuf>,
    /// Add exceptions only for this rule; can be repeated [default: every rule]
    #[arg(long = "rule", value_name = "NAME")]
    rules: Vec<String>,
    #[command(flatten)]
    haproxy: HaproxyChoice,
    /// Target HAProxy version, e.g. 3.2 [default: the version of the installed HAProxy]
    #[arg(long, value_name = "MAJOR.MINOR")]
    haproxy_version: Option<MinorVersion>,
    #[command(flatten)]
    output: OutputOption,
}

impl ExceptionsOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let loaded = self.manifests.load()?.map_err(NegativeResult::from)?;
        // An unreadable manifest may have violations, or the policy that prevents one.
        if failure::has_errors(&loaded.findings) {
            return Err(NegativeResult::from(loaded.findings).into());
        }

        let mut violations = self.find_violations(&loaded)?;
        if !self.rules.is_empty() {
            violations.retain(|violation| {
                violation
                    .scope
                    .rule
                    .as_ref()
                    .is_some_and(|rule| self.rules.contains(rule))
            });
        }

        let values = exceptions::values(&loaded.candidate, &violations);
        let text = match &values {
            Some(values) => haptic_api::yaml::write(values).context("writing the exceptions")?,
            None => "# No violation needs an exception.\n".to_owned(),
        };
        self.output
            .print(&values.unwrap_or_else(|| serde_json::json!({})), || text)?;
        offline::print_findings(&exceptions::omissions(&violations));
        Ok(ExitCode::SUCCESS)
    }

    fn find_violations(&self, loaded: &Loaded) -> anyhow::Result<Vec<Violation>> {
        let haproxy = match self.haproxy_version {
            Some(version) => version,
            None => self.haproxy.find()?.minor,
        };
        let mut prepared = loaded
            .prepare(&offline::plugin_loader()?)
            .map_err(NegativeResult::from)?;

        if let Some(state) = &self.state {
            prepared.decisions = stored_state::from_directory(state)?;
        }
        if let Some(kubeconfig) = self.kubeconfig.clone() {
            let _progress = output::progress("reading the cluster's objects");
            let reader = ClusterReader {
                access: ClusterAccess::Kubeconfig {
                    path: kubeconfig,
                    context: self.context.clone(),
                },
                timeout: Duration::from_secs(self.patience),
            };
            let inventory = reader.read(&mut prepared, &loaded.candidate)?;
            if !inventory.unreadable.is_empty() {
                return Err(NegativeResult::from(inventory.unreadable).into());
            }
            offline::print_findings(&inventory.installation.unreadable);
        }

        let _progress = output::progress("rendering");
        let violations = prepared.violations(haproxy);
        Ok(violations.map_err(|errors| NegativeResult::from(loaded.complete_findings(&prepared, errors)))?)
    }
}
