//! Adds the parts that are missing from a user's older copies of `base`, `ingress` and `routing`.
//!
//! The other libraries of editions v1 and v2 include snippets and read settings of these three, and a copy from an
//! earlier release may lack them.

use haptic_api::{HAProxyTemplateLibrarySpec, LibraryEdition};

use crate::bundled::{BundledLibrary, Library, unchanged};

/// A bundled library that other libraries depend on.
struct CoreLibrary {
    name: &'static str,
    /// A snippet that every release of the library has. Its presence shows that the library or a copy is loaded.
    signature: &'static str,
    /// The hook snippets that access control needs. Other hook snippets are not restored, because the user may have
    /// removed them on purpose.
    hooks: &'static [&'static str],
    /// A snippet whose presence shows that a copy is complete for edition v2. If this is set, missing snippets always
    /// come from edition v1.
    v2_marker: Option<&'static str>,
}

const CORE_LIBRARIES: [CoreLibrary; 3] = [
    CoreLibrary {
        name: "base",
        signature: "frontend/10-forwarded",
        hooks: &["frontend/00-client", "frontend/51-routed"],
        v2_marker: None,
    },
    CoreLibrary {
        name: "ingress",
        signature: "units/50-ingress",
        hooks: &[
            "backends/40-ingress-closed",
            "routed/10-closed-paths",
            "units/39-unenforced-policies",
            "units/45-ingress-override",
            "units/46-ingress-host-owners",
            "units/47-unenforced-ingresses",
            "units/60-unenforced-routes",
        ],
        v2_marker: Some("_ingress-routes"),
    },
    CoreLibrary { name: "routing", signature: "routing-macros", hooks: &["global/89-route-checks"], v2_marker: None },
];
/// The snippet that adds the sections which the first release's main template lacks.
const SECTIONS: &str = "sections/99-older-main-template";
/// The only watched resource that is added to a copy, because each one needs an RBAC permission.
const POLICIES: &str = "haptic_routepolicies";

/// Prepends a library with the missing parts of each incomplete copy to `libraries`.
pub(super) fn add_missing_parts(libraries: Vec<Library>, edition: LibraryEdition) -> Vec<Library> {
    let specs: Vec<_> = libraries.iter().map(|(_, library)| &library.spec).collect();
    let missing = |edition| {
        CORE_LIBRARIES.iter().filter_map(|core_library| core_library.missing_from(&specs, edition)).collect::<Vec<_>>()
    };
    let mut all = missing(edition);
    let builds_on_others = |library| {
        unchanged(edition, library).is_some_and(|bundled| bundled.name != "metrics" && bundled.has_editions())
    };
    if !all.is_empty() && !libraries.iter().any(builds_on_others) {
        // Copies from the same release work together without additions. An older `ingress` is still completed, because
        // it would ignore access control that was added later.
        let has_older_ingress = all.iter().any(|(raw, _)| *raw.name == *"ingress");
        all = if has_older_ingress { missing(LibraryEdition::V1) } else { Vec::new() };
    }
    all.extend(libraries);
    all
}

impl CoreLibrary {
    fn missing_from(&self, loaded: &[&HAProxyTemplateLibrarySpec], edition: LibraryEdition) -> Option<Library> {
        let has_snippet = |name: &str| loaded.iter().any(|spec| spec.template_snippets.contains_key(name));
        if !has_snippet(self.signature)
            || (edition == LibraryEdition::V2 && self.v2_marker.is_some_and(has_snippet))
            || self.hooks.iter().all(|hook| has_snippet(hook))
        {
            return None;
        }
        let edition = if self.v2_marker.is_some() { LibraryEdition::V1 } else { edition };
        let (raw, mut library) = BundledLibrary::find(self.name)?.in_edition(edition).library();
        let HAProxyTemplateLibrarySpec {
            mut template_snippets, mut files, extra_context, extra_context_schema, ..
        } = library.spec;
        let is_needed = |name: &str| !name.contains('/') || name == SECTIONS || self.hooks.contains(&name);
        template_snippets.retain(|name, _| is_needed(name) && !has_snippet(name));
        files.retain(|name, _| !loaded.iter().any(|spec| spec.files.contains_key(name)));
        // Add no default or schema for a setting that a loaded library has, so that its valid values stay valid.
        let is_new = |name: &String| !loaded.iter().any(|spec| spec.extra_context.contains_key(name));
        // The added snippets close routes whose policies the copy cannot enforce. They need the RoutePolicy watch and
        // the current plugins.
        let current = BundledLibrary::find(self.name)?.spec();
        let mut watched_resources = current.watched_resources.clone();
        let is_watched = |name: &str| loaded.iter().any(|spec| spec.watched_resources.contains_key(name));
        watched_resources.retain(|name, _| name == POLICIES && !is_watched(name));
        library.spec = HAProxyTemplateLibrarySpec {
            requires: current.requires.clone(),
            watched_resources,
            template_snippets,
            files,
            extra_context: extra_context.into_iter().filter(|(name, _)| is_new(name)).collect(),
            extra_context_schema: extra_context_schema.into_iter().filter(|(name, _)| is_new(name)).collect(),
            ..HAProxyTemplateLibrarySpec::default()
        };
        Some((raw, library))
    }
}
