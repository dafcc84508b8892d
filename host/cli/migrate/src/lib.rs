//! `haptic migrate`.

mod affected;
mod analysis;
mod backends;
pub mod compare;
mod control_characters;
mod controller;
pub mod convert;
mod custom_resources;
mod difference;
mod extensions;
mod findings;
mod firewall;
mod firewall_coverage;
mod gateways;
mod haproxy;
mod haproxy_settings;
mod hosts;
mod ingress;
mod input;
mod migration;
mod object_source;
mod objects;
mod pattern;
mod placeholders;
mod render;
mod report;
mod selection;
mod served;
mod settings;
mod text;
mod vocabulary;

use std::process::ExitCode;

use clap::{Args, ValueEnum};
use haptic_command::{
    failure::{self, UnusableInput},
    offline, output,
};

use self::{
    migration::Migration,
    object_source::{ObjectSource, ReadScope},
    text::CommonDifferences,
};

/// Report how haptic would serve the Ingresses of ingress-nginx or another controller, and print the chart values.
///
/// This renders the Ingresses with the bundled libraries and the settings from the controller's ConfigMap and flags, and
/// names the requests that haptic would answer differently. It needs no configuration and no HAProxy, and writes nothing
/// to the cluster. It also reports the policies and `ExtensionRef` filters of other Gateway API implementations.
///
/// To use a dump instead of a cluster, run `kubectl get
/// ingresses,ingressclasses,namespaces,services,secrets,configmaps,deployments,daemonsets -A -o yaml > all.yaml` and then
/// `haptic migrate all.yaml`. Only the Ingresses are required. For Gateway API, add the Gateways, routes and policies.
///
/// If the dump has a `values.haptic.yaml` or a configuration with route rules, the values have the exceptions for the
/// routes that violate them.
///
/// Exit codes: 0 = everything works or differs as reported, 1 = something is unsupported, closed or could not be
/// checked, 2 = the command could not run.
#[derive(Args, Debug)]
pub struct MigrateOptions {
    #[command(flatten)]
    source: ObjectSource,
    /// Output format
    #[arg(long, short, value_enum, value_name = "FORMAT", default_value_t = ReportFormat::Text)]
    output: ReportFormat,
    /// Also print the differences that every installation of the controller has
    #[arg(long)]
    all_differences: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum ReportFormat {
    /// The report, followed by the chart values
    Text,
    /// The same as one JSON object
    Json,
    /// Only the chart values
    Values,
}

// === impl MigrateOptions ===

impl MigrateOptions {
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let input = self.source.read(ReadScope::Ingresses)?;
        let report = self.source.select(&input).and_then(Migration::analyse);
        // The missing objects are probably in the invalid file, so the error of the analysis would mislead.
        let is_misleading = report.is_err() && failure::has_errors(&input.findings);
        // If a file could not be opened, the values may lack the global access control.
        let is_unsafe = matches!(self.output, ReportFormat::Values)
            && input.findings.iter().any(haptic_command::input::is_unopened);
        if is_misleading || is_unsafe {
            return Err(UnusableInput(input.findings).into());
        }
        // The other formats include these findings.
        if report.is_err() || matches!(self.output, ReportFormat::Values) {
            offline::print_findings(&input.findings);
        }
        let report = report?;
        output::print(&match self.output {
            ReportFormat::Text if self.all_differences => text::report(&report, CommonDifferences::Printed)?,
            ReportFormat::Text => text::report(&report, CommonDifferences::Counted)?,
            ReportFormat::Json => text::json(&report)?,
            ReportFormat::Values => text::values(&report)?,
        });
        if !report.passes() && matches!(self.output, ReportFormat::Values) && !failure::has_errors(&input.findings) {
            output::print_error("error: something is unsupported or could not be checked; run with --output text");
        }
        Ok(failure::exit_code(&input.findings, report.passes()))
    }
}
