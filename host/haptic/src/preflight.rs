//! `haptic preflight`.

mod live;

use std::{path::PathBuf, process::ExitCode, time::Duration};

use anyhow::Context as _;
use clap::{ArgGroup, Args};
use haptic_model::{CONFIG_PATH, Finding};
use haptic_pipeline::{check::Cancellation, execute::Output};
use haptic_store::{DirectorySource, Scan};

use crate::{
    exit,
    offline::{self, HaproxyChoice, Loaded},
    output,
    preflight::live::{ClusterReader, ResourceLine},
    rbac::ConfigManifests,
};

/// Test a configuration against existing cluster objects before installing it.
///
/// Run `helm template haptic charts/haptic --values mine.yaml > release.yaml`, then `haptic preflight --config-file
/// release.yaml --kubeconfig ~/.kube/config`. This reads the watched resources as the kubeconfig's user, renders them,
/// and runs every validator and `haproxy -c`. It writes nothing to the cluster.
///
/// To use a dump instead, run `kubectl get ingresses,services,endpointslices,secrets -A -o yaml > DIR/all.yaml` and
/// pass `--resources DIR`.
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
}

// === impl PreflightOptions ===

impl PreflightOptions {
    pub(crate) fn run(self) -> anyhow::Result<ExitCode> {
        let Some(objects) = self.manifests.read()? else { return Ok(ExitCode::from(exit::CHECK_FAILED)) };
        let mut candidate = match objects.candidate() {
            Ok(candidate) => candidate,
            Err(findings) => return Ok(rejected(&findings)),
        };
        candidate.templates.write_access.installation.standalone = false;
        let (binary, checkers) = self.haproxy.checkers()?;
        let haproxy = binary.minor;
        let Scan { changes: objects, findings, .. } = read_dump(&self.resources)?;
        let loaded = Loaded { objects, candidate, findings };
        let mut prepared = match loaded.prepare(&offline::plugin_loader()?) {
            Ok(prepared) => prepared,
            Err(findings) => return Ok(rejected(&offline::merged(loaded.findings, findings))),
        };
        let mut missing = Vec::new();
        let lines = match self.kubeconfig {
            Some(kubeconfig) => {
                let _progress = output::progress("reading the cluster's objects");
                let live =
                    ClusterReader { kubeconfig, context: self.context, timeout: Duration::from_secs(self.patience) };
                let (lines, findings) = live.read(&prepared.resources, &mut prepared.store)?;
                missing = findings;
                lines
            }
            None => prepared.resources.iter().map(|spec| ResourceLine::of_dump(spec, &prepared.store)).collect(),
        };
        output::print(&format!(
            "checking with HAProxy {}\n{}",
            binary.version,
            lines.iter().map(ToString::to_string).collect::<String>()
        ));
        if !missing.is_empty() {
            return Ok(rejected(&missing));
        }
        let progress = output::progress("rendering and checking the configuration");
        let mut memo = prepared.fetch_urls(haproxy, Some(&checkers));
        let located = |findings| loaded.complete_findings(&prepared, findings);
        let strict = prepared.pipeline().execute_strict(
            &prepared.store.snapshot(),
            haproxy,
            &checkers,
            offline::now(),
            &mut memo,
            &Cancellation::default(),
        );
        drop(progress);
        match strict {
            Err(error) => Ok(rejected(&located(error.findings))),
            Ok(output) => {
                output::print(&summary(&output));
                let mut findings = output.findings;
                findings.extend(output.rejected.into_iter().map(|rejected| rejected.finding));
                Ok(offline::report(&located(findings)))
            }
        }
    }
}

/// Reads the dumped objects, if any paths are given.
fn read_dump(resources: &[PathBuf]) -> anyhow::Result<Scan> {
    Ok(DirectorySource::open(resources.iter().cloned()).context("opening the dumped objects")?.scan())
}

fn summary(output: &Output) -> String {
    let rendered = &output.rendered;
    let size = rendered.files.get(CONFIG_PATH).map_or(0, |config| config.content.len());
    let skipped = rendered.failed_units.len() + output.rejected.len();
    format!(
        "output: {} backends, {} files, {size} bytes of haproxy.cfg; {skipped} units skipped\n",
        rendered.plan.backends.len(),
        rendered.files.len() - 1,
    )
}

fn rejected(findings: &[Finding]) -> ExitCode {
    offline::print_findings(findings);
    ExitCode::from(exit::CHECK_FAILED)
}
