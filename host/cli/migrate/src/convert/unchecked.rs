//! Names the parts of a cluster that the input lacks.

use std::collections::BTreeSet;

use crate::input::MigrationInput;

/// The number of objects that one comment names.
const MAX_NAMES: usize = 10;

/// Returns the kinds that were not read. A dump does not show whether a cluster has none of a kind.
pub(super) fn kinds(input: &MigrationInput) -> Vec<String> {
    let lacks = |kinds: &[&str]| input.is_dump && input.custom().all(|object| !kinds.contains(&&*object.kind));
    let mut parts: Vec<_> = input
        .custom
        .unread
        .iter()
        .map(|resource| format!("{resource}, which could not be listed"))
        .collect();
    if lacks(&["RoutePolicy"]) {
        parts.push(
            "RoutePolicies, which were not read; one that targets an Ingress applies to its routes too".to_owned(),
        );
    }
    if lacks(&["Gateway", "HTTPRoute", "GRPCRoute"]) {
        parts.push(
            "existing Gateways and routes, which were not read; the output replaces those with its names".to_owned(),
        );
    } else if lacks(&["HTTPRoute", "GRPCRoute"]) {
        parts.push("existing routes, which were not read; an older one for the same host and path wins".to_owned());
    }
    parts
}

pub(super) fn objects(kinds: &str, missing: &BTreeSet<String>) -> Option<String> {
    let mut names: Vec<_> = missing.iter().take(MAX_NAMES).cloned().collect();
    names.extend((missing.len() > MAX_NAMES).then(|| format!("and {} more", missing.len() - MAX_NAMES)));
    (!names.is_empty()).then(|| format!("the {kinds} that were not read: {}", names.join(", ")))
}
