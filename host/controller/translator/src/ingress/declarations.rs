//! Declares the backends, map entries and certificates of one Ingress. An error costs only its part.

mod admission;
mod outline;
mod routes;
mod tls;

use std::collections::BTreeMap;

use haptic_model::translation::Action;
use serde_json::json;

use self::{
    admission::{AllowedFeatures, AppliedAnnotations, IngressAnnotations, check_printable},
    routes::RouteBuilder,
};
use super::{
    Ingress, Spec,
    facts::NamespaceHosts,
    guards::{CloseCondition, IngressPathCloser, closed_routes},
    owners, plan, sharing,
};
use crate::{
    annotations::labels,
    backends::rules::BackendRules,
    entries::Encoder,
    policies::ingress::{AppliedPolicies, Reporting},
    translation::{Collection, Metadata, Result, Translation},
};

/// The aliases and redirecting names of each Ingress, by its namespace and name.
pub(super) const EXTRA_HOSTS: Collection<(String, String), String> = Collection::new("_ingress-extra-hosts");

/// The Ingresses by the keys of their hosts, to find those that several namespaces share.
pub(crate) const HOST_USERS: &str = "_ingress-host-users";

pub(crate) fn declare(translation: &mut Translation, ingress: Ingress) -> Result<()> {
    let Ingress {
        mut metadata,
        spec: mut given_spec,
    } = ingress;
    let untrusted_tenants: bool = translation.setting("untrusted_tenants")?;
    if untrusted_tenants {
        given_spec = owners::remove_foreign_hosts(translation, &metadata, &given_spec)?;
    }
    let spec = &Spec::read(&given_spec)?;

    labels::report(translation, &metadata)?;
    let own_annotations = metadata.take_annotations();
    let metadata = &metadata;
    let has_annotations = !own_annotations.is_empty();
    let policies = AppliedPolicies::read(translation, metadata, own_annotations, Reporting::Findings)?;

    let has_facts = translation.count_vocabularies()? > 0;
    let hosts = &if has_facts {
        NamespaceHosts::read(translation, &metadata.namespace, spec)?
    } else {
        NamespaceHosts::for_namespace(&metadata.namespace)
    };
    let closer = IngressPathCloser {
        spec,
        hosts,
        annotations: &policies.annotations,
        default_annotations: &translation.default_annotations(),
        has_facts,
        normalize_paths: translation.setting("normalize_paths")?,
    };

    let allowed = AllowedFeatures {
        passthrough: translation.setting("tls_passthrough")?,
        directives: !untrusted_tenants,
    };
    let has_options = has_annotations || policies.exist || hosts.has_facts() || translation.has_options_for_all()?;
    let mut applied = AppliedAnnotations::default();
    if has_options {
        let annotations = IngressAnnotations::read(translation, metadata, &closer, &policies)?;
        applied = annotations.apply(translation, &closer, allowed)?;
    }

    let needs_outline: bool = translation.setting("_ingress_outlines")?;
    let own_options = needs_outline.then(|| {
        applied
            .context
            .as_mut()
            .map(plan::PlanContext::keep_options)
            .unwrap_or_default()
    });
    let mut plan = plan::build(
        translation,
        metadata,
        spec,
        hosts,
        applied.context.take(),
        allowed.directives,
    )?;
    if applied.is_closed && plan.annotated.is_none() {
        closer.close(translation, CloseCondition::Now)?;
        translation.warn(&closed_routes());
    }

    translation.spend_names(spec.count_certificate_hosts())?;
    translation.spend_copies(plan.paths.len(), &applied.backend)?;
    let certificates = tls::certificates(&closer, &applied, plan.annotated.as_ref());
    if let Some(own_options) = own_options {
        let outline = outline::build(translation, &plan, &applied, &own_options, &certificates)?;
        translation.include("_ingress-outline", json!({ "outline": outline }))?;
    }

    let extra_hosts = plan
        .annotated
        .as_mut()
        .map(|annotated| std::mem::take(&mut annotated.extra_hosts));
    let extra_hosts = extra_hosts.unwrap_or_default();
    if !untrusted_tenants && !applied.is_canary {
        publish_hosts(translation, metadata, spec, &extra_hosts)?;
    }

    let mut routes = RouteBuilder::new(metadata, &applied, Encoder::for_ingress(closer.normalize_paths));
    routes.add_plan(translation, plan)?;
    if let Some(backend) = &applied.passthrough {
        tls::report_unused(translation, spec, closer.annotations);
        routes.add_passthrough(spec, backend);
    } else if allowed.passthrough && !applied.is_canary {
        tls::claim_connections(translation, spec);
    }

    // These rules apply to every path, so an error in them fails the whole Ingress.
    check_printable(
        translation,
        &BackendRules::for_backend(&applied.backend, applied.haproxy),
    )?;
    routes.declare(translation)?;
    for certificate in &certificates {
        certificate.declare(translation, &given_spec, &extra_hosts, &applied)?;
    }
    Ok(())
}

/// Emits the hosts of an Ingress, so that later stages can compare it with other namespaces' Ingresses for them.
fn publish_hosts(
    translation: &mut Translation,
    metadata: &Metadata,
    spec: &Spec,
    extra_hosts: &BTreeMap<String, String>,
) -> Result<()> {
    for key in &sharing::host_keys(spec, extra_hosts.keys()) {
        translation.perform(Action::EmitItem {
            collection: HOST_USERS,
            key,
        })?;
    }
    for host in extra_hosts.keys() {
        EXTRA_HOSTS.emit(translation, (&metadata.namespace, &metadata.name), host);
    }
    Ok(())
}
