//! `haptic preflight`.

mod installed;
pub(crate) mod live;

use std::{collections::BTreeSet, fmt, path::PathBuf, process::ExitCode, time::Duration};

use clap::{ArgGroup, Args};
use haptic_command::{
    VerifiedServer, exceptions,
    failure::{self, NegativeResult},
    ignored_class,
    input::{self, ConfigManifests},
    missing_values,
    offline::{self, HaproxyChoice, Loaded, Prepared},
    output::{self, OutputOption},
};
use haptic_config::ConfigObjects;
use haptic_kubernetes::ClusterAccess;
use haptic_model::{CONFIG_PATH, Finding, FindingCode, MinorVersion, translation};
use haptic_pipeline::{
    config_check::{Cancellation, ConfigCheckers},
    execute::Output,
    load_gate,
};
use haptic_render::LastGood;
use haptic_store::{RawChange, Scan};
use serde::Serialize;

use crate::preflight::{
    installed::{Installation, Upgrade},
    live::{ClusterReader, Inventory, ResourceLine},
};

/// Test a configuration against existing cluster objects before installing it.
///
/// Run `helm template haptic charts/haptic --namespace haptic --values mine.yaml > release.yaml`, then `haptic preflight
/// release.yaml --kubeconfig ~/.kube/config`. This reads the watched resources as the kubeconfig's user, renders them,
/// and runs every validator and `haproxy -c`. It writes nothing to the cluster.
///
/// If a configuration with the same name and namespace is installed, a warning lists the settings that would change. An
/// HAProxy pod whose image tag names a version that is too old for the libraries is an error.
///
/// The output lists the `https` URLs and ExternalNames whose certificates the system's CAs must verify. It also has the
/// settings that shared hosts and private destinations need, and the exceptions for violated rules. An upgrade
/// without them is an error.
///
/// To use a dump instead, pass `--resources DIR` with the output of
/// `kubectl get ingresses,ingressclasses,namespaces,services,endpointslices,secrets,configmaps -A -o yaml`. Before an
/// upgrade, also dump `haproxytemplateconfigs`, `routepolicies` and `pods`.
///
/// Exit codes: 0 = every object would be served, 1 = the configuration would be rejected or an object skipped, 2 = the
/// command could not run.
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("objects").required(true).args(["resources", "kubeconfig"]))]
pub(crate) struct PreflightOptions {
    #[command(flatten)]
    manifests: ConfigManifests,
    /// Directory or file of dumped objects; can be repeated
    #[arg(long, value_name = "DIR", num_args = 1..)]
    resources: Vec<PathBuf>,
    /// Read the objects from the cluster in this kubeconfig
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Kubeconfig context [default: the current context]
    #[arg(long, requires = "kubeconfig", value_name = "NAME")]
    context: Option<String>,
    /// Timeout for reading the objects from the cluster, in seconds
    #[arg(long, requires = "kubeconfig", value_name = "SECONDS", default_value_t = 60)]
    patience: u64,
    #[command(flatten)]
    haproxy: HaproxyChoice,
    #[command(flatten)]
    output: OutputOption,
}

#[derive(Serialize)]
struct Report<'a> {
    valid: bool,
    haproxy: &'a str,
    /// The kind, namespace and name of the configuration.
    config: &'a str,
    /// Whether an installed configuration with that name was found.
    installed: bool,
    resources: Vec<ResourceLine>,
    /// `None` if there is no render.
    output: Option<OutputSize>,
    /// The URLs and names that the system's CAs verify, each with the object that uses it.
    verified: BTreeSet<String>,
    /// The settings that keep the requests which isolation would take from routes.
    #[serde(rename = "missingValues")]
    missing_values: Option<serde_json::Value>,
    /// The values with an exception for each violation that the installation does not skip.
    exceptions: Option<serde_json::Value>,
    findings: &'a [Finding],
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct OutputSize {
    backends: usize,
    /// The number of files besides haproxy.cfg.
    files: usize,
    config_bytes: usize,
    skipped_units: usize,
}

// === impl PreflightOptions ===

impl PreflightOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let release = self.manifests.scan()?;
        let classes = classes(&release);
        let warnings = release.findings;
        let mut candidate = ConfigObjects::select(release.objects.values().cloned())
            .candidate()
            .map_err(|errors| NegativeResult::from(offline::merged(warnings.clone(), errors)))?;
        candidate.templates.write_access.installation.standalone = false;
        if let Some(settings) = candidate.templates.extra_context.as_object_mut() {
            settings.insert(VerifiedServer::SETTING.to_owned(), true.into());
        }
        missing_values::request(&mut candidate);

        let (binary, checkers) = self.haproxy.checkers()?;
        load_gate::check_haproxy(&candidate, binary.minor, &checkers)
            .map_err(|errors| NegativeResult::from(offline::merged(warnings.clone(), errors)))?;

        let Scan {
            changes: objects,
            findings,
            ..
        } = input::scan(&self.resources)?;
        let loaded = Loaded {
            objects,
            candidate,
            findings: offline::merged(warnings, findings),
            decisions: LastGood::default(),
        };
        let prepared = loaded.prepare(&offline::plugin_loader()?);
        let mut prepared =
            prepared.map_err(|errors| NegativeResult::from(offline::merged(loaded.findings.clone(), errors)))?;

        let upgrade = Upgrade::new(&loaded.candidate);
        let inventory = if let Some(kubeconfig) = self.kubeconfig {
            let _progress = output::progress("reading the cluster's objects");
            let live = ClusterReader {
                access: ClusterAccess::Kubeconfig {
                    path: kubeconfig,
                    context: self.context,
                },
                timeout: Duration::from_secs(self.patience),
            };
            live.read(&mut prepared, &loaded.candidate)?
        } else {
            Inventory {
                lines: prepared
                    .resources
                    .iter()
                    .map(|spec| ResourceLine::from_dump(spec, &prepared.store))
                    .collect(),
                unreadable: Vec::new(),
                installation: Installation::from_dump(loaded.objects_for(&prepared).all(), &upgrade),
            }
        };
        prepared.store.sync(&classes);

        let mut reports = Vec::new();
        let (size, findings) = if inventory.unreadable.is_empty() {
            let (size, findings) = render(&mut prepared, binary.minor, &checkers, &mut reports);
            (size, loaded.complete_findings(&prepared, findings))
        } else {
            (None, offline::merged(loaded.findings.clone(), inventory.unreadable))
        };
        let mut findings = offline::merged(findings, upgrade.findings(&inventory.installation));
        let verified = verified_servers(&reports);
        let missing_values = missing_values::find(&reports);
        if missing_values.is_some() && inventory.installation.lacks_isolation() {
            let message =
                "the upgrade would be rejected, because isolating the tenants would take requests from routes";
            let hint = "review the printed values, and add them";
            findings.push(Finding::error(FindingCode::ConfigInvalid, message).hint(hint));
        }

        let mut exceptions = None;
        if findings
            .iter()
            .any(|finding| finding.code == FindingCode::RefusedByValidator)
        {
            // The errors of a render that fails are among the findings.
            let violations = prepared.violations(binary.minor).unwrap_or_default();
            exceptions = exceptions::values(&loaded.candidate, &violations);
        }

        let valid = size.is_some() && !failure::has_errors(&findings);
        let report = Report {
            valid,
            haproxy: &binary.version,
            config: &loaded.candidate.name,
            installed: inventory.installation.exists(),
            resources: inventory.lines,
            output: size,
            verified,
            missing_values,
            exceptions,
            findings: &findings,
        };
        self.output.print(&report, || report.to_string())?;
        offline::print_findings(&findings);
        Ok(failure::exit_code(&findings, valid))
    }
}

/// Returns the classes that the release would create or change. They decide which routes it serves.
fn classes(release: &Scan) -> Vec<RawChange> {
    release
        .objects
        .values()
        .filter(|object| matches!(&*object.kind, "IngressClass" | "GatewayClass"))
        .cloned()
        .map(RawChange::Upsert)
        .collect()
}

/// Renders the store's objects, and runs every validator and `haproxy -c`.
fn render(
    prepared: &mut Prepared,
    haproxy: MinorVersion,
    checkers: &ConfigCheckers,
    reports: &mut Vec<translation::Report>,
) -> (Option<OutputSize>, Vec<Finding>) {
    let _progress = output::progress("rendering and checking the configuration");
    let mut memo = prepared.fetch_urls(haproxy, Some(checkers));
    let snapshot = prepared.store.snapshot();
    let cancelled = Cancellation::default();

    match prepared
        .pipeline()
        .execute_strict(&snapshot, haproxy, checkers, offline::now(), &mut memo, &cancelled)
    {
        Err(error) => (None, error.findings),
        Ok(output) => {
            reports.clone_from(&output.rendered.reports);
            let size = OutputSize::measure(&output);
            let mut findings = output.findings_with_rejections();
            findings.extend(ignored_class::summaries(
                &prepared.renderer,
                &snapshot,
                &output.rendered,
            ));
            (Some(size), findings)
        }
    }
}

fn verified_servers(reports: &[translation::Report]) -> BTreeSet<String> {
    let servers = reports.iter().filter_map(|report| {
        let VerifiedServer(server) = report.get()?;
        Some(
            report
                .object
                .as_ref()
                .map_or_else(|| server.clone(), |object| format!("{object}: {server}")),
        )
    });
    servers.collect()
}

// === impl Report ===

impl fmt::Display for Report<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "checking with HAProxy {}", self.haproxy)?;
        let comparison = if self.installed {
            "compared with the installed one"
        } else {
            "no installed one was found"
        };
        writeln!(f, "{}: {comparison}", self.config)?;
        self.resources.iter().try_for_each(|line| line.fmt(f))?;
        if !self.verified.is_empty() {
            writeln!(f, "these servers need a certificate from one of the system's CAs:")?;
            self.verified.iter().try_for_each(|server| writeln!(f, "  {server}"))?;
        }
        if let Some(settings) = &self.missing_values {
            writeln!(
                f,
                "these values keep the shared hosts and the destinations that may be private:"
            )?;
            let values = serde_json::json!({ "config": { "extraContext": settings } });
            write!(f, "{}", haptic_api::yaml::write(&values).map_err(|_| fmt::Error)?)?;
        }
        if let Some(values) = &self.exceptions {
            writeln!(f, "these values accept the existing violations of the rules:")?;
            write!(f, "{}", haptic_api::yaml::write(values).map_err(|_| fmt::Error)?)?;
        }
        let Some(OutputSize {
            backends,
            files,
            config_bytes,
            skipped_units,
        }) = self.output
        else {
            return Ok(());
        };
        writeln!(
            f,
            "output: {backends} backends, {files} files, {config_bytes} bytes of haproxy.cfg; {skipped_units} units skipped"
        )
    }
}

// === impl OutputSize ===

impl OutputSize {
    fn measure(output: &Output) -> Self {
        let rendered = &output.rendered;
        Self {
            backends: rendered.plan.backends.len(),
            files: rendered.files.len() - 1,
            config_bytes: rendered.files.get(CONFIG_PATH).map_or(0, |config| config.content.len()),
            skipped_units: rendered.failed_units.len()
                + output
                    .rejected
                    .iter()
                    .map(|rejected| &rejected.unit)
                    .collect::<BTreeSet<_>>()
                    .len(),
        }
    }
}
