//! Finds the Service of oauth2-proxy for haproxy-ingress's key `oauth`: the one that serves a path in the Ingress's
//! namespace. Only a Service in that namespace may authenticate its clients.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::{AnnotationInput, Origin, table::split};
use crate::{
    ingress::{Ingress, Spec},
    translation::{Collection, Metadata, Parsed, Resource, Result, Translation},
};

pub(super) const DEFAULT_PATH: &str = "/oauth2";

/// The set of the namespaces in which an Ingress has the key.
pub(crate) const NAMESPACES: Collection<(String,), bool> = Collection::new("_oauth-namespaces");

/// The Services in those namespaces as `NAME:PORT`, by namespace, path and the name of the Ingress.
const SERVICES: Collection<(String, String, String), String> = Collection::new("_oauth-services");

/// An Ingress, of which each unit reads one part. Its own unit reports its errors.
#[derive(Deserialize)]
pub(crate) struct RequestingIngress {
    #[serde(default)]
    metadata: Parsed<Metadata>,
}

#[derive(Deserialize)]
struct ServingIngress {
    #[serde(default)]
    spec: Parsed<Spec>,
}

/// Requests the paths of a namespace if the Ingress has the key `oauth`.
#[expect(clippy::unnecessary_wraps, reason = "every step returns a result")]
pub(crate) fn request(translation: &mut Translation, ingress: RequestingIngress) -> Result<()> {
    if let Parsed(Ok(metadata)) = ingress.metadata
        && metadata.annotations().any(|(key, _)| split(key).1 == "oauth")
    {
        NAMESPACES.insert(translation, (&metadata.namespace,));
    }
    Ok(())
}

/// Emits the Services of an Ingress, if its namespace has requested them.
#[expect(clippy::unnecessary_wraps, reason = "every step returns a result")]
pub(crate) fn publish(translation: &mut Translation, Ingress { metadata, spec }: Ingress) -> Result<()> {
    if NAMESPACES.contains(translation, (&metadata.namespace,)) {
        for (path, service) in spec.0.iter().flat_map(path_services) {
            SERVICES.emit(translation, (&metadata.namespace, &path, &metadata.name), &service);
        }
    }
    Ok(())
}

/// Returns the Service for a path as `NAME:PORT`. The Ingress's own paths come first.
pub(super) fn find_service(
    translation: &mut Translation,
    input: &AnnotationInput,
    path: &str,
) -> Result<Option<String>> {
    if let Some((_, service)) = path_services(&input.spec).find(|(own, _)| own == path) {
        return Ok(Some(service));
    }
    if input.origin != Origin::Defaults && NAMESPACES.contains(translation, (&input.namespace,)) {
        return SERVICES.first(translation, (&input.namespace, path));
    }

    // No unit requests the paths of the defaults, or of the keys of a Service.
    Ok(services_by_path(translation, &input.namespace)?.remove(path))
}

/// Returns the Service of the first Ingress that has each path.
fn services_by_path(translation: &mut Translation, namespace: &str) -> Result<BTreeMap<String, String>> {
    let mut services = BTreeMap::new();
    for ingress in translation.objects::<ServingIngress>(Resource::Ingresses, &[namespace])? {
        for (path, service) in ingress.spec.0.iter().flat_map(path_services) {
            services.entry(path).or_insert(service);
        }
    }
    Ok(services)
}

/// Returns each path without its final slashes, and its Service.
fn path_services(spec: &Spec) -> impl Iterator<Item = (String, String)> {
    spec.paths().filter_map(|path| {
        let service = path.backend.service()?;
        let text = path.written().unwrap_or_default().trim_end_matches('/').to_owned();
        Some((text, format!("{}:{}", service.name, service.port)))
    })
}
