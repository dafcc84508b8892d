//! The names of ExternalName Services. HAProxy's resolver has no search domains.

use route_model::text;

use super::{Backend, Outage};
use crate::{
    destinations,
    services::ServiceSpec,
    translation::{Detail, Finding, Reason, Resource, Result, Setting, Stop, Translation, settings::EXTERNAL_NAMES},
};

const DNS_SERVERS: Setting<Vec<String>> = Setting::new("dns_servers");

/// Qualifies a short name as a pod's DNS search list would, if it certainly names a Service, and warns if it only
/// might. A Service in another namespace is not enough, because a tenant could then hijack a public name by creating
/// one.
pub(super) fn complete(
    translation: &mut Translation,
    backend: &Backend,
    service: &ServiceSpec,
    host: String,
) -> Result<String> {
    if service.external_name.ends_with('.') || !is_valid(&host) {
        return Ok(host);
    }

    let domain = &EXTERNAL_NAMES.get(translation)?.cluster_domain;
    if host.rsplit_once('.').is_some_and(|(_, last)| last == "svc") {
        return Ok(format!("{host}.{domain}"));
    }

    let qualified = if host.contains('.') {
        host.clone()
    } else {
        format!("{host}.{}", backend.namespace)
    };
    let mut labels = qualified.rsplit('.');
    let namespace = labels.next().unwrap_or_default();
    let name = labels.next().unwrap_or_default();
    let exists = translation.exists(Resource::Services, &[namespace, name])?;
    let full_name = format!("{qualified}.svc.{domain}");
    if exists && namespace == backend.namespace {
        return Ok(full_name);
    }
    if exists || namespace == backend.namespace {
        let message = format!(
            "the externalName {host} of {} is resolved without search domains",
            backend.label()
        );
        let hint = format!("write {full_name} for a Service, or end any other name with a dot");
        translation.warn(&Finding::warning(Reason::UnresolvedReference, &message, &hint));
    }
    Ok(host)
}

/// Rejects an invalid name, and reports one that leads into another namespace without permission.
pub(super) fn check(translation: &mut Translation, backend: &Backend, host: &str) -> Result<Option<Outage>> {
    let settings = EXTERNAL_NAMES.get(translation)?;
    let has_own_dns = !DNS_SERVERS.get(translation)?.is_empty();
    let inside = |kind| host.strip_suffix(&format!(".{kind}.{}", settings.cluster_domain));
    let owner = inside("svc")
        .or(inside("pod"))
        .and_then(|labels| labels.rsplit('.').next());
    if owner.is_some_and(|owner| owner != backend.namespace) && !settings.cross_namespace && !has_own_dns {
        let message = format!("{} is an ExternalName for another namespace: {host}", backend.label());
        let hint = "set extraContext.external_names.cross_namespace; until then clients get 503";
        let finding = Finding::warning(Reason::UnresolvedReference, &message, hint);
        translation.warn(&finding.with_detail(Detail::OtherNamespace));
        return Ok(Some(Outage("ExternalNameNotAllowed", message)));
    }
    if !is_valid(host) {
        return Err(Stop::invalid(
            format!("the externalName of {} is not a DNS name", backend.label()),
            "fix the Service",
        ));
    }
    if !is_trusted(translation, backend, host)?
        && let Some(finding) = destinations::check(translation, &backend.label(), host)?
    {
        translation.warn(&finding);
        return Ok(Some(Outage("ExternalNameNotAllowed", finding.message)));
    }
    Ok(None)
}

/// Returns whether a permitted name may lead to a private address: that of the operator's Service, or the name of a
/// Service that has endpoints. Another ExternalName could lead anywhere.
pub(super) fn is_trusted(translation: &mut Translation, backend: &Backend, host: &str) -> Result<bool> {
    if translation.own_namespace()? == backend.namespace {
        return Ok(true);
    }

    let settings = EXTERNAL_NAMES.get(translation)?;
    let suffix = format!(".svc.{}", settings.cluster_domain);
    let mut labels = host
        .strip_suffix(&suffix)
        .into_iter()
        .flat_map(|labels| labels.rsplit('.'));
    let (Some(namespace), Some(name)) = (labels.next(), labels.next()) else {
        return Ok(false);
    };
    if namespace != backend.namespace && !settings.cross_namespace {
        return Ok(false);
    }

    Ok(ServiceSpec::read(translation, namespace, name)?.is_some_and(|service| !service.is_external()))
}

fn is_valid(host: &str) -> bool {
    text::is_lower_word(host, 1..=253, "._-") && !host.starts_with(['.', '-'])
}
