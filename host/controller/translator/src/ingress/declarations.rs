//! Declares the backends, map entries and certificates of one Ingress. An error costs only its part.

mod admission;
mod outline;
mod routes;
mod tls;

use serde_json::json;

use self::{
    admission::{AllowedFeatures, AppliedAnnotations, IngressAnnotations, check_printable},
    routes::RouteBuilder,
};
use super::{
    Ingress, Spec,
    facts::NamespaceHosts,
    guards::{CloseCondition, IngressPathCloser, closed_routes},
    owners::{self, foreign::ForeignNames},
    plan,
};
use crate::{
    annotations::{enclosing, unenforced::has_known_prefix},
    backends::rules::BackendRules,
    entries::Encoder,
    isolation::Isolation,
    listed,
    options::OptionMap,
    policies::ingress::{AppliedPolicies, Reporting},
    translation::{Result, Translation},
};

pub(crate) fn declare(translation: &mut Translation, ingress: Ingress) -> Result<()> {
    let Ingress {
        metadata,
        spec: mut given_spec,
    } = ingress;
    let isolation = Isolation::read(translation)?;
    let mut spec = Spec::read(&given_spec)?;
    let mut foreign = ForeignNames::default();
    if isolation != Isolation::Off {
        foreign = ForeignNames::read(translation, &metadata, &spec)?;
        if let Some(own) = owners::foreign::remove(translation, &foreign, &given_spec, &spec, isolation)? {
            spec = Spec::read(&own)?;
            given_spec = own;
        }
    }
    let spec = &spec;

    let enclosing_keys = enclosing::read_for_ingress(translation, &metadata, &given_spec)?;
    let own_annotations: OptionMap = metadata
        .annotations()
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect();
    let metadata = &metadata;
    let has_annotations = !own_annotations.is_empty() || metadata.label_keys().any(has_known_prefix);
    let policies = AppliedPolicies::read(translation, metadata, own_annotations, Reporting::Findings)?;

    let has_facts = translation.count_vocabularies()? > 0;
    let hosts = &if has_facts {
        NamespaceHosts::read(translation, &metadata.namespace, spec)?
    } else {
        NamespaceHosts::for_namespace(&metadata.namespace)
    };
    let closer = IngressPathCloser {
        route: &format!("{}/{}", metadata.namespace, metadata.name),
        spec,
        hosts,
        annotations: &policies.annotations,
        default_annotations: &translation.default_annotations(),
        has_facts,
        normalize_paths: translation.setting("normalize_paths")?,
    };

    let allowed = AllowedFeatures {
        passthrough: translation.setting("tls_passthrough")?,
        directives: isolation != Isolation::Strict,
    };
    let has_options = has_annotations
        || !enclosing_keys.is_empty()
        || policies.exist
        || hosts.has_facts()
        || translation.has_options_for_all()?;
    let mut applied = AppliedAnnotations::default();
    if has_options {
        let annotations = IngressAnnotations::read(translation, metadata, &closer, &policies)?;
        applied = annotations.apply(translation, &metadata.labels, &enclosing_keys, &closer, allowed)?;
    }

    let needs_outline: bool = translation.setting("_ingress_outlines")?;
    let own_options = needs_outline.then(|| applied.context.as_mut().map_or_default(plan::PlanContext::keep_options));
    let may_serve_unknown_hosts = has_options
        && isolation != Isolation::Strict
        && spec.has_default_backend()
        && owners::may_serve_unknown_hosts(translation, &metadata.namespace)?;
    let mut plan = plan::build(
        translation,
        metadata,
        spec,
        hosts,
        applied.context.take(),
        may_serve_unknown_hosts,
    )?;
    if let Some(annotated) = &mut plan.annotated {
        foreign.limit_implicit_routes(&mut annotated.routes);
    }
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

    let mut routes = RouteBuilder::new(metadata, &applied, Encoder::for_ingress(closer.normalize_paths));
    if listed::is_requested(translation)? {
        routes.listed_options = Some(listed::basic_options(closer.annotations));
    }
    routes.add_plan(translation, plan)?;
    if let Some(backend) = &applied.passthrough {
        tls::report_unused(translation, spec, closer.annotations);
        let mut is_closed = false;
        for path in spec.paths() {
            is_closed |= routes.is_closed_by_service(translation, &path.backend)?;
        }
        if !is_closed {
            routes.add_passthrough(spec, backend);
        }
    } else if allowed.passthrough && !applied.is_canary {
        tls::claim_connections(translation, spec, &foreign.granted);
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
