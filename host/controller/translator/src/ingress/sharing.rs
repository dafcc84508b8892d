//! The paths that the snippet `_ingress-sharing` compares between namespaces.

use std::collections::BTreeSet;

use crate::translation::{Collection, Metadata, Result, Translation};
use route_model::text;
use serde::Serialize;

use super::{Ingress, Spec, declarations::EXTRA_HOSTS};

/// The paths of all Ingresses, by domain, first label, each segment and `/`.
const PATHS: Collection<Vec<String>, SharedPath<'static>> = Collection::new("ingress-paths");

/// The keys of [`PATHS`] that each Ingress is compared with, by its namespace and name.
const OWN_PATHS: Collection<(String, String), OwnPaths<'static>> = Collection::new("ingress-own-paths");

const MAX_SEGMENTS: usize = 8;

/// The age of an Ingress, the keys above its paths, and the keys below them. Each key comes with its route, and a key
/// below also with the start of its paths.
#[derive(Serialize)]
struct OwnPaths<'a>(
    &'a str,
    Vec<(Vec<&'a str>, String)>,
    Vec<(Vec<&'a str>, String, String)>,
);

/// A path of an Ingress.
#[derive(Serialize)]
struct SharedPath<'a> {
    route: &'a str,
    prefix: Option<&'a str>,
    start: &'a str,
    namespace: &'a str,
    name: &'a str,
    age: &'a str,
}

/// Returns a key for each host. A wildcard's key is a prefix of the keys of the hosts that it covers.
pub(super) fn host_keys<'a>(spec: &'a Spec, extra_hosts: impl Iterator<Item = &'a String>) -> Vec<Vec<String>> {
    let hosts: BTreeSet<_> = spec
        .hosts()
        .chain(extra_hosts.map(String::as_str))
        .filter(|host| !host.is_empty())
        .collect();
    let key = |host: &str| match host.split_once('.').unwrap_or((host, "")) {
        ("*", domain) => vec![domain.to_owned()],
        (label, domain) => vec![domain.to_owned(), label.to_owned()],
    };
    hosts.into_iter().map(key).collect()
}

/// Emits each path under the key `DOMAIN, LABEL, SEGMENT…, /`. It also emits the keys of the paths that contain the
/// Ingress's paths or lie below them. The comparison reads only those keys, so it stays cheap on a host with many
/// tenants.
pub(crate) fn publish_shared_paths(translation: &mut Translation, Ingress { metadata, spec }: Ingress) -> Result<()> {
    let spec = Spec::read(&spec)?;
    let extra_hosts = EXTRA_HOSTS.all(translation, (&metadata.namespace, &metadata.name))?;

    let own = spec
        .host_paths()
        .map(|(host, path)| (host, path.text(), path.path_type == "Exact"));
    let paths = own
        .chain(extra_hosts.iter().map(|host| (&**host, "/".to_owned(), false)))
        .filter(|(host, ..)| !host.is_empty());
    let age = metadata.age();
    let mut above = Vec::new();
    let mut below = Vec::new();
    let paths: Vec<_> = paths.collect();
    for &(host, ref text, is_exact) in &paths {
        let (label, domain) = host.split_once('.').unwrap_or((host, ""));
        let segments = whole_segments(text);
        let key = |label, depth: usize| [&[domain, label], &segments[..depth], &["/"]].concat();
        let stem: String = segments.iter().flat_map(|segment| ["/", segment]).collect();
        let route = format!("{host}{}", if stem.is_empty() { "/" } else { &stem });
        let start = stem + "/";
        let Metadata { namespace, name, .. } = &metadata;
        let prefix = (!is_exact).then_some(&*route);
        let entry = SharedPath {
            route: &route,
            prefix,
            start: &start,
            namespace,
            name,
            age: &age,
        };
        PATHS.emit(translation, key(label, segments.len()), &entry);
        above.extend((0..segments.len() + usize::from(is_exact)).map(|depth| (key(label, depth), route.clone())));
        if label != "*" {
            above.extend((0..=segments.len()).map(|depth| (key("*", depth), route.clone())));
        }
        if !is_exact {
            let key = if label == "*" {
                vec![domain]
            } else {
                [&[domain, label], &segments[..]].concat()
            };
            below.push((key, route, start));
        }
    }
    OWN_PATHS.emit(
        translation,
        (&metadata.namespace, &metadata.name),
        &OwnPaths(&age, above, below),
    );
    Ok(())
}

/// Returns the literal segments at the start of a path. The last may be only the start of one.
fn whole_segments(path: &str) -> Vec<&str> {
    let mut segments = Vec::new();
    for segment in path.strip_prefix('/').unwrap_or_default().split('/').take(MAX_SEGMENTS) {
        let literal = text::word_prefix(segment, "._~%@:-");
        segments.extend((!literal.is_empty()).then_some(literal));
        if literal.is_empty() || literal != segment {
            break;
        }
    }
    segments
}
