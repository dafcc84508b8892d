//! `haptic doctor`.

mod cluster;
mod machine;
mod providers;

use std::{env, path::PathBuf, process::ExitCode};

use anyhow::Context as _;
use clap::Args;
use haptic_command::{
    exit, failure,
    offline::HaproxyChoice,
    output::{self, OutputOption},
};
use haptic_kubernetes::ClusterAccess;
use serde::Serialize;

/// Check this machine or an installation in a cluster, with a next step for each problem.
///
/// By default, this checks HAProxy's version and features, the sandbox for `haproxy -c`, the request engine, and the
/// built-in plugins.
///
/// With --cluster or --kubeconfig, it checks the CRDs, each configuration's conditions, the pods, the controller's
/// permissions, the certificates and the admission webhook. It changes nothing in the cluster.
///
/// With --providers, it fetches the discovery document and the keys of each JWT and OIDC policy, compares them with the
/// policy, and prints the redirect URIs to register.
///
/// Exit codes: 0 = no check failed, 1 = a check failed, 2 = the command could not run.
#[derive(Args, Debug)]
#[command(group = clap::ArgGroup::new("target").multiple(true).args(["cluster", "kubeconfig"]).conflicts_with("haproxy"))]
pub(crate) struct DoctorOptions {
    #[command(flatten)]
    haproxy: HaproxyChoice,
    /// Check the cluster in KUBECONFIG or ~/.kube/config instead of this machine
    #[arg(long)]
    cluster: bool,
    /// Check the cluster in this kubeconfig
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Kubeconfig context [default: the current context]
    #[arg(long, requires = "target", value_name = "NAME")]
    context: Option<String>,
    /// Check only the installation in this namespace [default: all]
    #[arg(long, short, requires = "target", value_name = "NAMESPACE")]
    namespace: Option<String>,
    /// Check the identity providers of the policies in these manifests, or in the base or state directory of a running haptic
    #[arg(long, num_args = 1.., conflicts_with = "target", value_name = "PATH")]
    providers: Vec<PathBuf>,
    /// Check only the provider of this RoutePolicy or Ingress
    #[arg(long, requires = "providers", value_name = "NAMESPACE/NAME")]
    policy: Option<String>,
    #[command(flatten)]
    output: OutputOption,
    /// Same as `--output json`
    #[arg(long)]
    json: bool,
}

/// The results of all checks so far.
#[derive(Default, Serialize)]
struct Report {
    checks: Vec<DoctorCheck>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct DoctorCheck {
    topic: &'static str,
    status: Status,
    message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    next_step: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Status {
    Ok,
    Warning,
    Failed,
}

// === impl DoctorOptions ===

impl DoctorOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let mut report = Report::default();
        let progress = output::progress("checking");
        if self.cluster || self.kubeconfig.is_some() {
            let paths = match self.kubeconfig {
                Some(path) => vec![path],
                None => default_kubeconfigs().context("found no kubeconfig; use --kubeconfig")?,
            };
            let access = ClusterAccess::KubeconfigList {
                paths,
                context: self.context,
            };
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(cluster::check(&access, self.namespace.as_deref(), &mut report));
        } else if !self.providers.is_empty() {
            providers::check(self.providers, self.policy.as_deref(), &self.haproxy, &mut report)?;
        } else {
            machine::check(&self.haproxy, &mut report);
        }
        drop(progress);
        if self.json {
            output::print_json(&report)
        } else {
            self.output.print(&report, || report.text())
        }?;
        Ok(if report.count(Status::Failed) == 0 {
            ExitCode::SUCCESS
        } else {
            ExitCode::from(exit::NEGATIVE_RESULT)
        })
    }
}

/// Returns the existing files in `KUBECONFIG`, or `~/.kube/config` if it is not set.
pub(crate) fn default_kubeconfigs() -> Option<Vec<PathBuf>> {
    let Some(list) = env::var_os("KUBECONFIG").filter(|list| !list.is_empty()) else {
        return Some(vec![env::home_dir()?.join(".kube/config")]);
    };

    let paths: Vec<_> = env::split_paths(&list).filter(|path| path.exists()).collect();
    (!paths.is_empty()).then_some(paths)
}

// === impl Report ===

impl Report {
    fn ok(&mut self, topic: &'static str, message: impl Into<String>) {
        self.checks.push(DoctorCheck {
            topic,
            status: Status::Ok,
            message: message.into(),
            next_step: None,
        });
    }

    fn warn(&mut self, topic: &'static str, message: impl Into<String>, next_step: impl Into<String>) {
        let next_step = Some(next_step.into());
        self.checks.push(DoctorCheck {
            topic,
            status: Status::Warning,
            message: message.into(),
            next_step,
        });
    }

    fn fail(&mut self, topic: &'static str, message: impl Into<String>, next_step: impl Into<String>) {
        let next_step = Some(next_step.into());
        let message = failure::without_repeats(&message.into());
        self.checks.push(DoctorCheck {
            topic,
            status: Status::Failed,
            message,
            next_step,
        });
    }

    fn count(&self, status: Status) -> usize {
        self.checks.iter().filter(|check| check.status == status).count()
    }

    fn text(&self) -> String {
        let mut text = String::new();
        for check in &self.checks {
            let mark = match check.status {
                Status::Ok => "ok  ",
                Status::Warning => "warn",
                Status::Failed => "FAIL",
            };
            // Messages quote objects of the cluster.
            text += &format!(
                "{mark} {}: {}\n",
                check.topic,
                check.message.replace(char::is_control, " ")
            );
            if let Some(next_step) = &check.next_step {
                text += &format!("     next step: {next_step}\n");
            }
        }
        let warnings = self.count(Status::Warning);
        let failed = self.count(Status::Failed);
        text + &format!(
            "checks: {}, warnings: {warnings}, failed: {failed}\n",
            self.checks.len()
        )
    }
}
