//! Adds security fixes to older versions of the libraries.
//!
//! Each fix is a separate library, called a guard. It therefore also protects exported and edited copies, and does not
//! change their digests.

use haptic_api::LibraryEdition;

use crate::bundled::{BundledLibrary, ENGINE_GUARD, Library, SCRIPTS_GUARD, SHORT_BODIES_GUARD};

/// The forwarding guard's snippet with the `use_backend` rules.
const GUARD: &str = "routed/99-may-forward";
/// The forwarding guard's snippet in the hook `filters`. The rules listed in `plain_rules` may skip it.
pub(super) const FILTER: &str = "filters/79-may-forward";
/// A snippet that every older version of `routing` has.
const SIGNATURE: &str = "routed/60-filters";
/// A snippet that every older version of `ingress` has.
const INGRESS_SIGNATURE: &str = "units/50-ingress";
/// The snippets with which the current backends and hops close a connection after a body that ends early.
const LAST_RULES: &str = "_last-rules";
const SHORT_BODIES: &str = "_short-bodies";

/// Prepends the guard that protects older rules against a user's `http-request allow`. Does nothing if `libraries`
/// already have the guard or do not include `routing`.
pub(super) fn add_forwarding_guard(mut libraries: Vec<Library>, edition: LibraryEdition) -> Vec<Library> {
    let has = |name: &str| libraries.iter().any(|(_, library)| library.spec.template_snippets.contains_key(name));
    if has(SIGNATURE) && !has(GUARD) {
        let guard = if edition == LibraryEdition::CURRENT { &ENGINE_GUARD } else { &SCRIPTS_GUARD };
        libraries.insert(0, guard.library());
    }
    libraries
}

/// Prepends the guard that closes the connection after a truncated request body, unless the backends and hops in
/// `libraries` already have that rule.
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
