//! Finds the Service of oauth2-proxy for haproxy-ingress's key `oauth`: the one that serves a path in the Ingress's
//! namespace. Only a Service in that namespace may authenticate its clients.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{AnnotationInput, Origin, table::split};
use crate::{
    ingress::Spec,
    translation::{
        Collection, Metadata, Parsed, Resource, Result, Translation, settings::DEFAULT_ANNOTATIONS, to_text,
    },
};

pub(super) const DEFAULT_PATH: &str = "/oauth2";

/// The paths that the Ingresses of a namespace need, by namespace.
pub(crate) const REQUESTED_PATHS: Collection<(String,), String> = Collection::new("_oauth-paths");

/// The result for each of those paths, by namespace and path.
const PROXIES: Collection<(String, String), Proxy> = Collection::new("_oauth-proxies");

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

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Proxy {
    /// `NAME:PORT`, or `None` if no Ingress has the path.
    service: Option<String>,
}

/// Emits the path that an Ingress with the key `oauth` needs.
pub(crate) fn request(translation: &mut Translation, ingress: RequestingIngress) -> Result<()> {
    let Parsed(Ok(metadata)) = ingress.metadata else {
        return Ok(());
    };
    if !metadata.annotations().any(|(key, _)| split(key).1 == "oauth") {
        return Ok(());
    }

    let defaults = DEFAULT_ANNOTATIONS.get(translation)?;
    let mut annotations = metadata.annotations().chain(defaults.iter());
    let path = match annotations.find(|(key, _)| split(key).1 == "oauth-uri-prefix") {
        Some((_, value)) => to_text(value),
        None => DEFAULT_PATH.to_owned(),
    };
    REQUESTED_PATHS.emit(translation, (&metadata.namespace,), path.trim().trim_end_matches('/'));
    Ok(())
}

/// Emits the Services for the requested paths of a namespace, so that its Ingresses are read only once.
pub(crate) fn publish(translation: &mut Translation, (namespace,): (String,)) -> Result<()> {
    let mut paths = REQUESTED_PATHS.all(translation, (&namespace,))?;
    paths.sort();
    paths.dedup();

    let mut services = services_by_path(translation, &namespace)?;
    for path in paths {
        let service = services.remove(&path);
        PROXIES.emit(translation, (&namespace, &path), &Proxy { service });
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
    if input.origin != Origin::Defaults
        && let Some(proxy) = PROXIES.first(translation, (&input.namespace, path))?
    {
        return Ok(proxy.service);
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
