//! Everything that the snippet `ingress` declares for one Ingress, with or without annotations.

mod admission;
mod outline;
mod routes;
mod tls;

use std::collections::BTreeMap;

use crate::translation::{Collection, Metadata, Result, Translation};
use serde::{Deserialize, Serialize};

use self::{
    admission::{AppliedAnnotations, IngressAnnotations},
    routes::{Part, RouteBuilder, UsedBackend},
    tls::Certificate,
};
use super::{
    Spec,
    facts::{HostFacts, NamespaceHosts},
    guards::{CloseCondition, IngressPathCloser, closed_routes},
    plan, sharing,
};
use crate::{backends::rules::BackendRules, entries::Encoder, is_default, options::OptionMap};

/// The aliases and redirecting names of each Ingress, by its namespace and name.
const EXTRA_HOSTS: Collection<(String, String), String> = Collection::new("_ingress-extra-hosts");

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "independent settings")]
pub(crate) struct DeclarationInput {
    metadata: Metadata,
    spec: Option<Spec>,
    /// The facts about the host of each rule. `None` without the library `annotations`.
    facts: Option<Vec<HostFacts>>,
    /// `None` if no annotation, default, policy or fact concerns the Ingress.
    annotations: Option<IngressAnnotations>,
    normalize_paths: bool,
    untrusted_tenants: bool,
    tls_passthrough: bool,
    needs_outline: bool,
}

#[derive(Serialize)]
pub(crate) struct Declarations {
    /// The rules that all backends have. If they cannot be printed, the whole Ingress fails.
    #[serde(skip_serializing_if = "is_default")]
    rules: BackendRules,
    backends: Vec<UsedBackend>,
    parts: Vec<Part>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    certificates: Vec<Certificate>,
    /// The aliases and redirecting names, each with the host whose certificate it needs.
    #[serde(skip_serializing_if = "is_default")]
    extra_hosts: BTreeMap<String, String>,
    /// One key for each host, which is used to detect hosts that several namespaces share.
    host_keys: Vec<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    outline: Option<serde_json::Value>,
}

pub(crate) fn translate(translation: &mut Translation, input: DeclarationInput) -> Result<Declarations> {
    let DeclarationInput { ref metadata, normalize_paths, untrusted_tenants, tls_passthrough, .. } = input;
    let spec = &input.spec.unwrap_or_default();
    let has_facts = input.facts.is_some();
    let hosts = &NamespaceHosts::new(&metadata.namespace, spec, input.facts.unwrap_or_default());
    let mut given = input.annotations;
    let [annotations, default_annotations]: &[OptionMap; 2] =
        &given.as_mut().map(IngressAnnotations::take_texts).unwrap_or_default();
    let path_closer = IngressPathCloser { spec, hosts, annotations, default_annotations, has_facts, normalize_paths };
    let mut applied = match given {
        Some(given) => given.apply(
            translation,
            &path_closer,
            admission::AllowedFeatures { passthrough: tls_passthrough, directives: !untrusted_tenants },
        )?,
        None => AppliedAnnotations::default(),
    };
    let own =
        input.needs_outline.then(|| applied.context.as_mut().map(plan::PlanContext::keep_options).unwrap_or_default());
    let mut plan = plan::build(translation, metadata, spec, hosts, applied.context.take(), !untrusted_tenants)?;
    if applied.is_closed && plan.annotated.is_none() {
        path_closer.close(translation, CloseCondition::Now)?;
        translation.warn(&closed_routes());
    }
    translation.spend_names(spec.count_certificate_hosts())?;
    translation.spend_copies(plan.paths.len(), &applied.backend)?;
    let certificates = tls::certificates(&path_closer, &applied, plan.annotated.as_ref());
    let outline = own.map(|own| outline::build(translation, &plan, &applied, &own, &certificates)).transpose()?;
    let extra_hosts =
        plan.annotated.as_mut().map(|annotated| std::mem::take(&mut annotated.extra_hosts)).unwrap_or_default();
    let is_compared = !untrusted_tenants && !applied.is_canary;
    let host_keys = if is_compared { sharing::host_keys(spec, extra_hosts.keys()) } else { Vec::new() };
    for host in extra_hosts.keys().filter(|_| is_compared) {
        EXTRA_HOSTS.emit(translation, (&metadata.namespace, &metadata.name), host);
    }
    let mut builder = RouteBuilder::new(metadata, &applied, Encoder::for_ingress(normalize_paths));
    builder.add_plan(translation, plan)?;
    if let Some(backend) = &applied.passthrough {
        tls::report_unused(translation, spec, annotations);
        builder.add_passthrough(spec, backend);
    } else if tls_passthrough && !applied.is_canary {
        tls::claim_connections(translation, spec);
    }
    let rules = BackendRules::for_backend(&applied.backend, applied.haproxy);
    let RouteBuilder { backends, parts, .. } = builder;
    Ok(Declarations { rules, backends, parts, certificates, extra_hosts, host_keys, outline })
}
