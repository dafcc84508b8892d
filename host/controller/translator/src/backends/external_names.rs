//! The names of ExternalName Services. HAProxy's resolver has no search domains.

use crate::translation::{Finding, Query, Reason, Result, Stop, Translation, to_text};
use route_model::text;

use super::{Backend, Outage, ServiceSpec};
use crate::destinations;

/// Qualifies a short name as a pod's DNS search list would, if it certainly names a Service, and warns if it only
/// might. A Service in another namespace is not enough, because a tenant could then hijack a public name by creating
/// one.
pub(super) fn complete(
    translation: &mut Translation,
    backend: &Backend,
    service: &ServiceSpec,
    host: String,
) -> String {
    let is_absolute = service.external_name.as_ref().is_some_and(|name| name.ends_with('.'));
    if is_absolute || !is_valid(&host) {
        return host;
    }
    let domain = to_text(&translation.value(Query::setting("external_names"))["cluster_domain"]);
    if host.rsplit_once('.').is_some_and(|(_, last)| last == "svc") {
        return format!("{host}.{domain}");
    }
    let qualified = if host.contains('.') {
        host.clone()
    } else {
        format!("{host}.{}", backend.namespace)
    };
    let mut labels = qualified.rsplit('.');
    let namespace = labels.next().unwrap_or_default();
    let name = labels.next().unwrap_or_default();
    let exists = !translation
        .value(Query::object("services", &[namespace, name]).field(&["spec"]))
        .is_null();
    let full_name = format!("{qualified}.svc.{domain}");
    if exists && namespace == backend.namespace {
        return full_name;
    }
    if exists || namespace == backend.namespace {
        let message = format!(
            "the externalName {host} of {} is resolved without search domains",
            backend.label()
        );
        let hint = format!("write {full_name} for a Service, or end any other name with a dot");
        translation.warn(&Finding::warning(Reason::UnresolvedReference, &message, &hint));
    }
    host
}

/// Rejects an invalid name, and reports one that leads into another namespace without permission.
pub(super) fn check(translation: &mut Translation, backend: &Backend, host: &str) -> Result<Option<Outage>> {
    let settings = translation.value(Query::setting("external_names"));
    let has_own_dns = translation.value(Query::setting("dns_servers")).get(0).is_some();
    let inside = |kind| host.strip_suffix(&format!(".{kind}.{}", to_text(&settings["cluster_domain"])));
    let owner = inside("svc")
        .or(inside("pod"))
        .and_then(|labels| labels.rsplit('.').next());
    if owner.is_some_and(|owner| owner != backend.namespace) && settings["cross_namespace"] != true && !has_own_dns {
        let message = format!("{} is an ExternalName for another namespace: {host}", backend.label());
        let hint = "set extraContext.external_names.cross_namespace; until then clients get 503";
        translation.warn(&Finding::warning(Reason::UnresolvedReference, &message, hint));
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

    let settings = translation.value(Query::setting("external_names"));
    let suffix = format!(".svc.{}", to_text(&settings["cluster_domain"]));
    let mut labels = host
        .strip_suffix(&suffix)
        .into_iter()
        .flat_map(|labels| labels.rsplit('.'));
    let (Some(namespace), Some(name)) = (labels.next(), labels.next()) else {
        return Ok(false);
    };
    if namespace != backend.namespace && settings["cross_namespace"] != true {
        return Ok(false);
    }

    let spec = translation.value(Query::object("services", &[namespace, name]).field(&["spec"]));
    Ok(!spec.is_null() && spec["type"] != "ExternalName")
}

fn is_valid(host: &str) -> bool {
    text::is_lower_word(host, 1..=253, "._-") && !host.starts_with(['.', '-'])
}
