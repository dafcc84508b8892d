//! `haptic migrate convert`. The crate `haptic-convert` writes the objects, and this module renders both forms.

mod cluster;
mod document;
mod effects;

use std::{
    collections::{BTreeMap, BTreeSet},
    process::ExitCode,
    sync::Arc,
};

use anyhow::Context as _;
use clap::Args;
use haptic_command::{
    failure::{self, UnusableInput},
    foreign_policies::Purpose,
    offline,
    output::{self, OutputOption},
};
use haptic_convert::{Converted, Converter, Form, Ingress, Installation, ObjectName, Remarks, envoy};
use haptic_model::{Finding, FindingCode};
use haptic_pipeline::explain::RouteTracer;
use haptic_store::RawObject;
use haptic_util::json::items;
use serde_json::{Value, json};

use self::{cluster::Cluster, document::Document, effects::Inspector};
use super::{
    Current, ObjectSource, Replacement, Scope,
    input::{MigrationInput, object, split_name},
    namespaced_name,
    render::{Preview, Rendering},
    report, selection,
};

/// Write Gateway API objects and RoutePolicies for Ingresses, and show the requests that they handle differently.
///
/// This prints a Gateway, ListenerSets, HTTPRoutes, GRPCRoutes, ReferenceGrants and RoutePolicies as YAML. It renders the
/// Ingresses and the result, and runs requests for every path through the request engine. Comments name each request
/// whose decision differs, and everything that is not converted. A rule whose access control is not converted is closed.
/// The SecurityPolicies and BackendTrafficPolicies of Envoy Gateway become RoutePolicies too.
///
/// The settings come from the HAProxyTemplateConfig in the input, or else from the ConfigMap and flags of the current
/// controller. Include the Services if an Ingress names a port. Nothing is written to the cluster.
///
/// Exit codes: 0 = everything is converted and no request differs, 1 = see the comments, 2 = the command could not run.
#[derive(Args, Debug)]
pub struct ConvertOptions {
    #[command(flatten)]
    source: ObjectSource,
    /// Gateway that shares the address of the Ingresses; it is written unless the input has it
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = namespaced_name, default_value = "haptic/haptic")]
    gateway: String,
    /// GatewayClass of the written Gateways
    #[arg(long, value_name = "NAME", default_value = "haptic")]
    gateway_class: String,
    #[command(flatten)]
    output: OutputOption,
}

/// The settings that the converter reads.
const SETTINGS: [&str; 6] = [
    "annotation_vocabularies",
    "hsts",
    "https_redirect",
    "proxy_protocol_sources",
    "public_https_port",
    "trusted_proxies",
];

impl ConvertOptions {
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let input = self.source.read(Scope::WithConfiguration)?;
        // An invalid file may have the Ingress that protects a path.
        if failure::has_errors(&input.findings) {
            return Err(UnusableInput(input.findings).into());
        }
        offline::print_findings(&input.findings);
        let custom: Vec<_> = input.custom().map(RawObject::value).collect();
        let (namespace, name) = split_name(&self.gateway).context("--gateway is not NAMESPACE/NAME")?;
        let mut installation = Installation {
            gateway: ObjectName::new(namespace, name),
            gateway_class: self.gateway_class.clone(),
            settings: Value::Null,
            service_ports: input
                .of_kind("Service")
                .map(|it| (name_of(it), it.value()["spec"]["ports"].take()))
                .collect(),
            existing: input.custom().map(|it| (it.kind.to_string(), name_of(it))).collect(),
        };
        let advise = |kind: &str, spec: &Value| Purpose::of(kind, spec).advice();
        let mut document =
            Document { converted: envoy::convert(&custom, &installation, advise), ..Document::default() };
        if input.of_kind("Ingress").next().is_some() {
            let mut current = self.source.select(&input)?;
            if !current.selection.ingresses.is_empty() {
                self.convert(&mut current, &mut installation, &mut document)?;
            }
        }
        anyhow::ensure!(!document.converted.is_empty(), "found no Ingress and no policy; check the path or --context");
        output::print(&if self.output.is_json() { document.json()? } else { document.yaml()? });
        output::print_error(&document.summary());
        Ok(failure::exit_code(&input.findings, document.is_exact()))
    }

    fn convert(
        &self,
        current: &mut Current<'_>,
        installation: &mut Installation,
        document: &mut Document,
    ) -> anyhow::Result<()> {
        let (mut preview, mut context, more_findings) = configuration(current, &mut document.notes)?;
        let (input, selected) = (current.input, &current.selection.ingresses);
        if !items(&context["shared_gateways"]).iter().any(|gateway| *gateway == *self.gateway) {
            document.notes.push(format!(
                "First set the chart value gateway.enabled, and add {} to gateway.shared.",
                self.gateway
            ));
        }
        context["shared_gateways"] = json!([self.gateway]);
        let cluster = Cluster::new(input, selected, installation, &mut context);
        let ingresses = selected.iter().map(|ingress| Arc::clone(&ingress.object));
        context["_ingress_outlines"] = true.into();
        let before = preview.render(&context, &cluster.with(ingresses))?;
        let mut failures: BTreeSet<_> = plugin_failures(&before).collect();
        installation.settings =
            SETTINGS.into_iter().map(|name| (name, before.prepared.renderer.setting(name))).collect();
        let mut findings: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for finding in before.findings.iter().chain(&more_findings) {
            findings.entry(finding.object.clone()).or_default().push(finding);
        }
        let read = |ingress: &selection::Ingress| {
            read_ingress(ingress, &before, findings.get(&Some(ingress.object.reference())).map_or(&[], Vec::as_slice))
        };
        let ingresses = selected.iter().map(read).collect::<anyhow::Result<_>>()?;
        let mut converter = Converter::new(ingresses, installation).context("reading the routes of the Ingresses")?;
        let tracer = RouteTracer::new(&preview.loader);
        let old = Inspector::new(&before, &tracer, &cluster);
        let known: BTreeSet<_> = before.findings.iter().map(|finding| &finding.message).collect();
        let output = loop {
            let output = converter.output();
            let after = preview.render(&context, &cluster.with(output.objects().filter_map(object)))?;
            let (new, _progress) = (Inspector::new(&after, &tracer, &cluster), output::progress("comparing requests"));
            let about = |finding: &Finding| {
                let object = finding.object.as_ref()?;
                Some((
                    object.kind.to_string(),
                    ObjectName::new(&object.namespace, &object.name),
                    finding.message.clone(),
                ))
            };
            let findings: Vec<_> =
                after.findings.iter().filter(|it| !known.contains(&it.message)).filter_map(about).collect();
            let effects =
                |form, probes| if form == Form::Ingresses { old.effects(probes) } else { new.effects(probes) };
            if let Some(requests) = converter.compare(&output, &findings, effects)? {
                document.requests = requests;
                failures.extend(plugin_failures(&after));
                break output;
            }
        };
        document.notes.extend(failures);
        let converted: Vec<Converted> = converter.finish(output);
        document.converted.splice(..0, converted);
        Ok(())
    }
}

/// Returns a note for each plugin that a render has skipped, because loading it or a call failed.
fn plugin_failures(rendering: &Rendering) -> impl Iterator<Item = String> {
    let calls = rendering.findings.iter().filter(|finding| finding.object.is_none());
    let failures = rendering.prepared.warnings.iter().chain(calls).filter(|it| it.code == FindingCode::PluginFailed);
    failures.map(|finding| format!("In this run, {}.", finding.message))
}

/// Returns the configuration that serves the Ingresses, its settings, and the findings that no render has.
fn configuration(current: &mut Current<'_>, notes: &mut Vec<String>) -> anyhow::Result<(Preview, Value, Vec<Finding>)> {
    let MigrationInput { configuration, .. } = current.input;
    let Some(config) = configuration.configs.first() else {
        let Replacement { preview, settings, mut findings, vocabularies, .. } = current.replace()?;
        vocabularies.check()?;
        findings.retain(|finding| finding.reason() == report::LESS_PROTECTED);
        notes.push("These objects need the chart values that `haptic migrate` prints for the same input.".to_owned());
        return Ok((preview, settings.context(), findings));
    };
    let mut spec = config.value()["spec"].take();
    if spec["templateSnippets"].as_object().is_some_and(|snippets| !snippets.is_empty())
        || !configuration.libraries.is_empty()
    {
        notes.push(
            "The check does not run the HAProxy rules of your own templates. Review those that concern Ingresses."
                .to_owned(),
        );
    }
    let preview = Preview::new(current.input, &current.selection, configuration.clone(), offline::plugin_loader()?)?;
    Ok((preview, spec["extraContext"].take(), current.gateways.findings(&current.selection)))
}

fn read_ingress(ingress: &selection::Ingress, before: &Rendering, findings: &[&Finding]) -> anyhow::Result<Ingress> {
    let name = name_of(&ingress.object);
    let file = before.rendered.files.get(format!("general/outline_{}_{}", name.namespace, name.name).as_str());
    let outline = file.map(|file| serde_json::from_slice(&file.content)).transpose()?;
    let mut remarks = Remarks::default();
    let mut is_unprotected = false;
    // The cause of a closed route can be a warning, such as that about a missing Secret.
    let is_closed = findings.iter().any(|finding| finding.reason() == report::CLOSED);
    for finding in findings {
        if report::is_rejection(finding) || (is_closed && finding.code == FindingCode::UnresolvedReference) {
            let hint = finding.hint.as_ref().map(|hint| format!("; {hint}")).unwrap_or_default();
            remarks.unconverted.insert(format!("{}{hint}", finding.message));
        } else if ["IgnoredAnnotation", "InvalidValue"].contains(&finding.reason()) {
            remarks.notes.insert(finding.message.clone());
        }
        is_unprotected |= finding.reason() == report::LESS_PROTECTED;
    }
    Ok(Ingress {
        name,
        created: ingress.created.clone(),
        annotations: ingress.annotations.clone(),
        outline,
        is_unprotected,
        remarks,
    })
}

fn name_of(object: &RawObject) -> ObjectName {
    ObjectName::new(&object.namespace, &object.name)
}
