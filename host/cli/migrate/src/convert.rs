//! `haptic migrate convert`. The crate `haptic-convert` writes the objects, and this module renders both forms.

mod classes;
mod cluster;
mod document;
mod effects;
mod supporting_objects;
mod unchecked;

use std::{
    collections::{BTreeMap, BTreeSet},
    process::ExitCode,
};

use anyhow::Context as _;
use clap::Args;
use haptic_command::{
    failure::{self, UnusableInput},
    foreign_policies::PolicyPurpose,
    offline,
    output::{self, OutputOption},
};
use haptic_convert::{
    DeletionOrder, ExistingObject, Fidelity, InputIngress, ObjectName, Remarks, TargetInstallation, envoy,
};
use haptic_model::{Finding, FindingCode, ObjectRef};
use haptic_store::RawObject;
use haptic_translator::IngressOutline;
use haptic_util::json::items;
use serde_json::{Value, json};

use self::{cluster::Simulation, document::ConversionDocument, supporting_objects::SupportingObjects};
use super::{
    findings::{CLOSED, LESS_PROTECTED, is_rejection},
    ingress::ParsedIngress,
    input::MigrationInput,
    migration::{Migration, ReplacementConfig},
    object_source::{ObjectSource, ReadScope, namespaced_name},
    objects::{object_name, split_name},
    render::{PreviewRender, PreviewRenderer},
};

/// Write Gateway API objects and RoutePolicies for Ingresses, and show the requests that they handle differently.
///
/// This prints a Gateway, ListenerSets, HTTPRoutes, GRPCRoutes, ReferenceGrants and RoutePolicies as YAML. It renders the
/// input before, during and after the move, and runs requests for every path through the request engine. Comments name each
/// request whose decision differs, and everything that is not converted or not checked. An Ingress is left as it is if a
/// restricted request would pass. Without --class, only the Ingresses that haptic serves are converted.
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
    /// Use standard fields wherever they come close to an option, and report the differences
    #[arg(long)]
    prefer_standard: bool,
    /// Also convert the Ingresses of a host that is safe only if the one that a comment names is deleted last
    #[arg(long)]
    ordered: bool,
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
        let input = self.source.read(ReadScope::WithConfiguration)?;
        // An invalid file may have the Ingress that protects a path.
        if failure::has_errors(&input.findings) {
            return Err(UnusableInput(input.findings).into());
        }
        offline::print_findings(&input.findings);
        let custom: Vec<_> = input.custom().map(RawObject::value).collect();
        let (namespace, name) = split_name(&self.gateway).context("--gateway is not NAMESPACE/NAME")?;
        let mut installation = TargetInstallation {
            gateway: ObjectName::new(namespace, name),
            gateway_class: self.gateway_class.clone(),
            settings: Value::Null,
            service_ports: input
                .objects_by_kind("Service")
                .map(|service| (object_name(service), service.value()["spec"]["ports"].take()))
                .collect(),
            existing: input.custom().map(existing).collect(),
            fidelity: if self.prefer_standard {
                Fidelity::PreferStandard
            } else {
                Fidelity::Exact
            },
            deletion: if self.ordered {
                DeletionOrder::AsNoted
            } else {
                DeletionOrder::AnyOrder
            },
        };
        let advise = |kind: &str, spec: &Value| PolicyPurpose::from_spec(kind, spec).advice();
        let mut document = ConversionDocument {
            converted: envoy::convert(&custom, &installation, advise),
            ..ConversionDocument::default()
        };
        if input.objects_by_kind("Ingress").next().is_some() {
            let mut migration = self.source.select(&input)?;
            if !migration.selection.ingresses.is_empty() {
                self.convert(&mut migration, &mut installation, &mut document)?;
            }
        }
        anyhow::ensure!(
            !document.converted.is_empty(),
            "found no Ingress and no policy to convert; check the path or --context"
        );
        output::print(&if self.output.is_json() {
            document.json()?
        } else {
            document.yaml()?
        });
        output::print_error(&document.summary());
        Ok(failure::exit_code(&input.findings, document.has_no_difference()))
    }

    fn convert(
        &self,
        migration: &mut Migration<'_>,
        installation: &mut TargetInstallation,
        document: &mut ConversionDocument,
    ) -> anyhow::Result<()> {
        let selected = classes::select(migration, &self.source.classes, document)?;
        let (mut preview, mut context, more_findings) = configuration(migration, document)?;
        let mut shared = items(&context["shared_gateways"]).to_vec();
        if !shared.contains(&json!(self.gateway)) {
            let note = format!(
                "First set the chart value gateway.enabled, and add {} to gateway.shared.",
                self.gateway
            );
            document.notes.push(note);
            shared.push(json!(self.gateway));
        }
        context["shared_gateways"] = shared.into();
        let input = migration.input;
        let served = &migration.selection.ingresses;
        // The simulation has all policies, because the output may replace some.
        preview.policies.clear();
        preview.placeholders.cover_partial_input();
        let supporting_objects = SupportingObjects::new(input, served, installation, &mut context);
        let mut simulation = Simulation::new(preview, context, &supporting_objects, input, served, installation)?;
        let before = simulation.before();
        installation.settings = SETTINGS
            .into_iter()
            .map(|name| (name, before.prepared.renderer.setting(name)))
            .collect();
        let mut findings: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for finding in before.findings.iter().chain(&more_findings) {
            findings.entry(finding.object.clone()).or_default().push(finding);
        }

        let outlines = outlines(before);
        let mut ingresses = Vec::new();
        for ingress in served {
            let reference = ingress.object.reference();
            let outline = outlines.get(&reference).copied();
            let own_findings = findings.get(&Some(reference)).map_or(&[][..], Vec::as_slice);
            ingresses.push(read_ingress(ingress, &selected, outline, own_findings));
        }

        let conversion = haptic_convert::convert(ingresses, installation, &mut simulation)?;
        document.unchecked.extend(unchecked::kinds(input));
        document
            .unchecked
            .extend(unchecked::objects("Secrets", simulation.missing_secrets()));
        document
            .unchecked
            .extend(unchecked::objects("Services", &supporting_objects.missing_services));
        document.notes.extend(simulation.plugin_failures);
        document.requests = conversion.requests;
        document.converted.splice(..0, conversion.converted);
        Ok(())
    }
}

/// Returns the configuration for the Ingresses, its settings, and the findings that do not come from a render.
fn configuration(
    migration: &mut Migration<'_>,
    document: &mut ConversionDocument,
) -> anyhow::Result<(PreviewRenderer, Value, Vec<Finding>)> {
    let MigrationInput { configuration, .. } = migration.input;
    let Some(config) = configuration.configs.first() else {
        let ReplacementConfig {
            preview,
            settings,
            mut findings,
            vocabularies,
            ..
        } = migration.derive_config()?;
        findings.retain(|finding| finding.reason() == LESS_PROTECTED);
        let note = "These objects need the chart values that `haptic migrate` prints for the same input.";
        document.notes.push(note.to_owned());
        let is_unread = match vocabularies.nginx_prefix() {
            Some(_) => migration.controller.config_map.is_none(),
            None => migration.installations.is_empty(),
        };
        if is_unread {
            let part = "the settings, because the ConfigMap of the controller was not read, and neither was an HAProxyTemplateConfig";
            document.unchecked.push(part.to_owned());
        }
        return Ok((preview, settings.context(), findings));
    };
    let mut spec = config.value()["spec"].take();
    if spec["templateSnippets"]
        .as_object()
        .is_some_and(|snippets| !snippets.is_empty())
        || !configuration.libraries.is_empty()
    {
        document
            .unchecked
            .push("the HAProxy rules of your own templates; review those for Ingresses".to_owned());
    }
    let preview = PreviewRenderer::new(
        migration.input,
        &migration.selection,
        configuration.clone(),
        offline::plugin_loader()?,
    )?;
    Ok((
        preview,
        spec["extraContext"].take(),
        migration.gateways.findings(&migration.selection.ingresses),
    ))
}

fn existing(object: &RawObject) -> ExistingObject {
    ExistingObject {
        kind: object.kind.to_string(),
        name: object_name(object),
        manifest: object.value(),
    }
}

/// Returns the outline of each Ingress that the render has not skipped.
fn outlines(render: &PreviewRender) -> BTreeMap<&ObjectRef, &IngressOutline> {
    let reports = render.rendered.reports.iter();
    reports
        .filter_map(|report| Some((report.object.as_ref()?, report.get()?)))
        .collect()
}

fn read_ingress(
    ingress: &ParsedIngress,
    selected: &BTreeSet<ObjectName>,
    outline: Option<&IngressOutline>,
    findings: &[&Finding],
) -> InputIngress {
    let name = object_name(&ingress.object);
    let mut remarks = Remarks::default();
    let mut is_unprotected = false;
    // The cause of a closed route can be a warning, such as that about a missing Secret.
    let is_closed = findings.iter().any(|finding| finding.reason() == CLOSED);
    for finding in findings {
        if is_rejection(finding) || (is_closed && finding.code == FindingCode::UnresolvedReference) {
            let hint = finding.hint.as_ref().map_or_default(|hint| format!("; {hint}"));
            remarks.unconverted.insert(format!("{}{hint}", finding.message));
        } else if ["IgnoredAnnotation", "InvalidValue"].contains(&finding.reason()) {
            remarks.notes.insert(finding.message.clone());
        }
        is_unprotected |= finding.reason() == LESS_PROTECTED;
    }
    let mut hosts = ingress.hosts();
    hosts.extend(hosts.is_empty().then_some(""));
    InputIngress {
        is_selected: selected.contains(&name),
        name,
        is_namespace_implied: ingress.object.is_namespace_implied,
        metadata: ingress.object.value()["metadata"].take(),
        hosts: hosts.into_iter().map(str::to_owned).collect(),
        annotations: ingress.annotations.clone(),
        outline: outline.map(|IngressOutline(outline)| outline.clone()),
        is_unprotected,
        remarks,
    }
}
