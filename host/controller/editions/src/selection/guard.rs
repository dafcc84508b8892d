//! Adds security fixes to the texts of the libraries that lack them.
//!
//! Each guard is a layer of its own, so it also covers exported and edited copies, and their digests stay the same.

use haptic_api::LibraryEdition;

use crate::bundled::{BundledLibrary, ENGINE_GUARD, Library, SCRIPTS_GUARD, SHORT_BODIES_GUARD};

/// The snippet with the guard's `use_backend` rules.
const GUARD: &str = "routed/99-may-forward";
/// The guard's snippet in the hook `filters`. The plain rules may skip it.
pub(super) const FILTER: &str = "filters/79-may-forward";
/// A snippet that every older text of `routing` has.
const SIGNATURE: &str = "routed/60-filters";
/// The same for `ingress`.
const INGRESS_SIGNATURE: &str = "units/50-ingress";
/// The snippets with which the current backends and hops close a connection after a body that ends early.
const LAST_RULES: &str = "_last-rules";
const SHORT_BODIES: &str = "_short-bodies";

/// Puts the guard against a user's `http-request allow` before `libraries`, which have older rules, unless they have one or need none.
pub(super) fn add_forwarding_guard(mut libraries: Vec<Library>, edition: LibraryEdition) -> Vec<Library> {
    let has = |name: &str| libraries.iter().any(|(_, library)| library.spec.template_snippets.contains_key(name));
    if has(SIGNATURE) && !has(GUARD) {
        let guard = if edition == LibraryEdition::CURRENT { &ENGINE_GUARD } else { &SCRIPTS_GUARD };
        libraries.insert(0, guard.library());
    }
    libraries
}

/// Puts the guard against requests whose body ends early before `libraries`, unless their backends have its rule.
pub(super) fn guard_short_bodies(libraries: &mut Vec<Library>) {
    let text = |name: &str| {
        let snippet = libraries.iter().rev().find_map(|(_, library)| library.spec.template_snippets.get(name));
        snippet.map(|snippet| snippet.template.as_str())
    };
    let mut fixed_versions = BundledLibrary::find("ingress").into_iter().flat_map(BundledLibrary::interfaces);
    let has_older_backends = text(INGRESS_SIGNATURE).is_some()
        && fixed_versions.all(|ingress| ingress.snippet(LAST_RULES) != text(LAST_RULES));
    let has_older_hops = text(SIGNATURE).is_some() && text(SHORT_BODIES).is_none();
    if has_older_backends || has_older_hops {
        libraries.insert(0, SHORT_BODIES_GUARD.library());
    }
}
