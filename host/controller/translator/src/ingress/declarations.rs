//! Declares the backends, map entries and certificates of one Ingress. An error costs only its part.

mod admission;
pub(crate) mod outline;
mod passthrough;
mod routes;
mod tls;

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
    annotations::{self, enclosing, unenforced::has_known_prefix},
    backends::rules::BackendRules,
    isolation::Isolation,
    options::OptionMap,
    policies::ingress::{AppliedPolicies, Reporting},
    translation::{
        Result, Translation,
        settings::{DEFAULT_ANNOTATIONS, NORMALIZE_PATHS, TLS_PASSTHROUGH},
    },
};

pub(crate) fn declare(translation: &mut Translation, Ingress { metadata, spec }: Ingress) -> Result<()> {
    let isolation = Isolation::read(translation)?;
    let mut spec = Spec::read(spec)?;
    let has_no_paths = spec.paths().next().is_none();
    let mut foreign = ForeignNames::default();
    if isolation != Isolation::Off {
        foreign = ForeignNames::read(translation, &metadata, &spec)?;
        owners::foreign::remove(translation, &foreign, &mut spec, isolation)?;
    }
    let spec = &spec;

    let enclosing_keys = enclosing::read_for_ingress(translation, &metadata, spec)?;
    let own_annotations: OptionMap = metadata
        .annotations()
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect();
    let metadata = &metadata;
    let has_annotations = !own_annotations.is_empty() || metadata.label_keys().any(has_known_prefix);
    let policies = AppliedPolicies::read(translation, metadata, own_annotations, Reporting::Findings)?;

    let hosts = &NamespaceHosts::read(translation, &metadata.namespace, spec)?;
    let default_annotations = DEFAULT_ANNOTATIONS.get(translation)?;
    let closer = IngressPathCloser {
        route: &metadata.id(),
        spec,
        hosts,
        annotations: &policies.annotations,
        default_annotations: &default_annotations,
        normalize_paths: NORMALIZE_PATHS.value(translation)?,
    };

    let allowed = AllowedFeatures {
        passthrough: TLS_PASSTHROUGH.value(translation)?,
        directives: isolation != Isolation::Strict,
    };
    let has_options = has_annotations
        || !enclosing_keys.is_empty()
        || policies.exist
        || hosts.has_facts()
        || annotations::has_options_for_all(translation)?;
    let mut applied = AppliedAnnotations::default();
    if has_options {
        let annotations = IngressAnnotations::read(translation, metadata, &closer, &policies)?;
        applied = annotations.apply(translation, &metadata.labels, &enclosing_keys, &closer, allowed)?;
    }

    let needs_outline = outline::IS_REQUESTED.value(translation)?;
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

        // The paths declare some of the closer's entries again, which conflict unless their values are equal.
        for path in &mut plan.paths {
            closer.route.clone_into(&mut path.route.name);
        }
    }

    translation.spend_names(spec.count_certificate_hosts())?;
    translation.spend_copies(plan.paths.len(), &applied.backend)?;
    let certificates = tls::certificates(&metadata.namespace, spec, &applied, plan.annotated.as_ref());
    if let Some(own_options) = own_options {
        let outline = outline::build(translation, &plan, &applied, &own_options, &certificates)?;
        translation.report(outline);
    }

    let extra_hosts = plan
        .annotated
        .as_mut()
        .map(|annotated| std::mem::take(&mut annotated.extra_hosts));
    let extra_hosts = extra_hosts.unwrap_or_default();

    let mut routes = RouteBuilder::new(translation, metadata, &applied)?;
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
    tls::declare(translation, metadata, spec, &certificates, &extra_hosts, &applied)?;

    // Any other Ingress is served if one of its lines is.
    let keeps_paths = spec.paths().next().is_some();
    if (applied.is_canary && keeps_paths) || (has_no_paths && !spec.has_default_backend()) {
        translation.host.accept()?;
    }
    Ok(())
}
