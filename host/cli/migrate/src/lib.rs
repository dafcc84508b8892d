//! `haptic migrate`.

mod analysis;
mod backends;
pub mod compare;
mod controller;
pub mod convert;
mod custom_resources;
mod difference;
mod gateways;
mod haproxy;
mod hosts;
mod input;
mod pattern;
mod placeholders;
mod protection;
mod render;
mod report;
mod selection;
mod served;
mod settings;
mod text;
mod vocabulary;

use std::{path::PathBuf, process::ExitCode, time::Duration};

use clap::{ArgGroup, Args, ValueEnum};
use haptic_command::{
    failure::{self, UnusableInput},
    offline, output,
};
use haptic_kubernetes::Access;
use haptic_model::Finding;
use serde_json::json;

use self::{
    analysis::Analysis,
    controller::Controller,
    gateways::Gateways,
    haproxy::Installations,
    input::MigrationInput,
    protection::Protection,
    render::Preview,
    report::{IngressReport, Report},
    selection::Selection,
    served::Served,
    settings::GlobalSettings,
    vocabulary::Vocabularies,
};

/// Report how haptic would serve the Ingresses of ingress-nginx or another controller, and print the chart values.
///
/// This renders the Ingresses with the bundled libraries and the settings from the controller's ConfigMap and flags, and
/// names the requests that haptic would answer differently. It needs no configuration and no HAProxy, and writes nothing
/// to the cluster. It also reports the policies and `ExtensionRef` filters of other Gateway API implementations.
///
/// To use a dump instead of a cluster, run `kubectl get
/// ingresses,ingressclasses,services,secrets,configmaps,deployments,daemonsets -A -o yaml > all.yaml` and then
/// `haptic migrate all.yaml`. Only the Ingresses are required. For Gateway API, add the Gateways, routes and policies.
///
/// Exit codes: 0 = everything works or differs as reported, 1 = something is unsupported, closed or could not be
/// checked, 2 = the command could not run.
#[derive(Args, Debug)]
pub struct MigrateOptions {
    #[command(flatten)]
    source: ObjectSource,
    /// Output format
    #[arg(long, short, value_enum, value_name = "FORMAT", default_value_t = Format::Text)]
    output: Format,
}

#[derive(Args, Debug)]
#[command(group = ArgGroup::new("objects").required(true).args(["paths", "resources", "kubeconfig"]))]
struct ObjectSource {
    /// Directory or file of dumped objects, or `-` for standard input
    #[arg(value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// Same as PATH
    #[arg(long, value_name = "PATH", num_args = 1..)]
    resources: Vec<PathBuf>,
    /// Read the objects from the cluster in this kubeconfig
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Kubeconfig context [default: the current context]
    #[arg(long, requires = "kubeconfig", value_name = "NAME")]
    context: Option<String>,
    /// Check only the Ingresses and Gateways of this class; can be repeated [default: every class]
    #[arg(long = "class", value_name = "NAME")]
    classes: Vec<String>,
    /// ConfigMap of the controller [default: found by the controller's flags, or by its labels or name]
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = namespaced_name)]
    configmap: Option<String>,
}

/// The selected objects, and the controllers that serve them now.
struct Current<'a> {
    input: &'a MigrationInput,
    installations: Installations,
    controller: Controller,
    gateways: Gateways<'a>,
    selection: Selection,
}

/// The settings with which haptic would replace those controllers, and their render.
struct Replacement {
    protection: Protection,
    vocabularies: Vocabularies,
    settings: GlobalSettings,
    preview: Preview,
    findings: Vec<Finding>,
    notes: Vec<String>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Format {
    /// The report, followed by the chart values
    Text,
    /// The same as one JSON object
    Json,
    /// Only the chart values
    Values,
}

/// What is read from a cluster.
#[derive(Clone, Copy, PartialEq)]
enum Scope {
    Ingresses,
    /// Also the configuration of haptic.
    WithConfiguration,
}

const CONNECT_TIMEOUT: Duration = Duration::from_mins(1);

// === impl MigrateOptions ===

impl MigrateOptions {
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let input = self.source.read(Scope::Ingresses)?;
        let report = self.source.select(&input).and_then(Current::analyse);
        // What the analysis lacks is probably in the invalid file, so its error would mislead.
        let is_misleading = report.is_err() && failure::has_errors(&input.findings);
        // Values that lack a file may lack the global access control.
        let is_unsafe =
            matches!(self.output, Format::Values) && input.findings.iter().any(haptic_command::input::is_unopened);
        if is_misleading || is_unsafe {
            return Err(UnusableInput(input.findings).into());
        }
        // The other formats include these findings.
        if report.is_err() || matches!(self.output, Format::Values) {
            offline::print_findings(&input.findings);
        }
        let report = report?;
        output::print(&match self.output {
            Format::Text => text::report(&report)?,
            Format::Json => text::json(&report)?,
            Format::Values => text::values(&report)?,
        });
        if !report.passes() && matches!(self.output, Format::Values) && !failure::has_errors(&input.findings) {
            output::print_error("error: something is unsupported or could not be checked; run with --output text");
        }
        Ok(failure::exit_code(&input.findings, report.passes()))
    }
}

// === impl ObjectSource ===

impl ObjectSource {
    fn read(&self, scope: Scope) -> anyhow::Result<MigrationInput> {
        let _progress = output::progress("reading the objects");
        let Some(path) = self.kubeconfig.clone() else {
            return MigrationInput::from_dump(&[&self.paths[..], &self.resources].concat());
        };
        let access = Access::Kubeconfig { path, context: self.context.clone() };
        let namespace = self.configmap.as_deref().and_then(|name| name.split('/').next());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let mut input = runtime.block_on(MigrationInput::from_cluster(&access, CONNECT_TIMEOUT, namespace))?;
        runtime.block_on(input.list_custom(&access, CONNECT_TIMEOUT))?;
        if scope == Scope::WithConfiguration {
            runtime.block_on(input.list_configuration(&access, CONNECT_TIMEOUT))?;
        }
        Ok(input)
    }

    fn select<'a>(&self, input: &'a MigrationInput) -> anyhow::Result<Current<'a>> {
        let installations = Installations::find(input, &self.classes, self.configmap.as_deref());
        let config_map = self.configmap.as_deref().filter(|name| !installations.has_config_map(name));
        let controller = Controller::find(input, &self.classes, config_map)?;
        let gateways = Gateways::select(input, &self.classes);
        let selection = Selection::new(input, &self.classes, &controller, &gateways)?;
        Ok(Current { input, installations, controller, gateways, selection })
    }
}

// === impl Current ===

impl Current<'_> {
    fn analyse(mut self) -> anyhow::Result<Report> {
        if self.selection.ingresses.is_empty() {
            let findings = [self.gateways.findings(&self.selection), self.input.findings.clone()].concat();
            let values =
                json!({ "libraries": ["base", "ssl", "ingress", "annotations"], "gateway": { "enabled": true } });
            return Ok(Report::new(
                Controller::default(),
                vec![],
                vec![],
                vec![],
                &findings,
                self.gateways.notes(),
                values,
            ));
        }
        let Replacement { protection, vocabularies, settings, mut findings, mut notes, .. } = self.replace()?;
        let Self { input, mut controller, gateways, selection, .. } = self;
        notes.extend(gateways.notes());
        let served = Served::all(input, &selection, &controller, &protection, &vocabularies);
        let Analysis { general, by_ingress } = Analysis::new(&served, &settings.reports, &mut findings);

        let (reports, mut findings) = IngressReport::all(&selection, findings, by_ingress, &vocabularies);
        findings.extend(input.findings.iter().cloned());
        let values = settings.chart_values(&vocabularies, selection.chart_values(input, &controller, &mut notes));
        protection.describe(&mut controller);
        vocabularies.check()?;
        Ok(Report::new(controller, settings.reports, reports, general, &findings, notes, values))
    }

    fn replace(&mut self) -> anyhow::Result<Replacement> {
        let input = self.input;
        let selection = &self.selection;
        let controller = &mut self.controller;
        let protection = Protection::new(input, &self.installations, selection)?;
        let loader = haptic_command::offline::plugin_loader()?;
        let library_of = |ingress| protection.find_library(ingress, selection, controller);
        let known: Vec<_> = selection.ingresses.iter().map(library_of).collect();
        let vocabularies = Vocabularies::used_by(input, selection, controller, &known, &loader);
        if vocabularies.nginx_prefix().is_none() {
            // An ingress-nginx in the same cluster serves none of these Ingresses.
            *controller = Controller::default();
        }
        let mut notes = report::missing_input(input, controller, &vocabularies);
        let mut settings = GlobalSettings::translate(input, controller, &vocabularies);
        protection.carry(input, &mut settings, &vocabularies, &mut notes);
        let mut preview = Preview::new(input, selection, render::configuration(&vocabularies), loader)?;

        if let Some(probe) = settings.probe() {
            let findings = preview.render(&settings.context_without_annotations(), &[probe])?.findings;
            settings.apply_probe(&findings, &vocabularies);
        }
        settings.allow_passthrough(selection, controller, &vocabularies, &mut notes);
        let ingresses: Vec<_> = selection.ingresses.iter().map(|ingress| ingress.object.clone()).collect();
        let mut findings = preview.render(&settings.context(), &ingresses)?.findings;
        // A route that was closed for one reference may have further ones.
        while settings.share_references(&findings, controller, &mut notes) {
            findings = preview.render(&settings.context(), &ingresses)?.findings;
        }
        findings.extend(protection.findings(selection, &settings, &vocabularies));
        findings.extend(self.gateways.findings(selection));
        Ok(Replacement { protection, vocabularies, settings, preview, findings, notes })
    }
}

fn namespaced_name(text: &str) -> Result<String, &'static str> {
    input::split_name(text).map(|_| text.to_owned()).ok_or("expected NAMESPACE/NAME")
}
