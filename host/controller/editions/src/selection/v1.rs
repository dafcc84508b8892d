//! Finds the templates that need the first edition, in which templates parse annotations and Gateway API.
//!
//! A snippet that has the same name in v1 and v2 has the same variables and macros in both, or is listed in
//! [`V2_MARKERS`].

use haptic_api::{LibraryEdition, yaml::Step};
use haptic_render::usage::Usage;

use super::{
    find_original,
    own::{EditionRequirement, UserLayer, entries, loaded, path},
    v2,
};
use crate::bundled::{BUNDLED_LIBRARIES, BundledLibrary, Library};

/// The name prefix of the snippets that v1 includes by a computed name. Users may have added their own.
pub(crate) const FORMS: &str = "annotation-form/";
/// The alternative to each v1 snippet in later editions, by name prefix.
const REPLACEMENTS: [(&[&str], &str); 4] = [
    (&["annotation-parts/", "global/"], "spec.requires"),
    (&["routing-macros"], "declare_route in the snippet `route-declarations`"),
    (&["route-declarations"], "another name for your snippet"),
    (&[FORMS, "annotations-", "ingress-nginx", "haproxy"], TABLES),
];
const TABLES: &str = "the built-in forms in the setting annotation_vocabularies";
/// Pairs of a snippet name prefix and a text that only the v2 version of such a snippet contains.
const V2_MARKERS: [(&str, &str); 3] =
    [("ingress", "_ingress-routes"), ("route-declarations", "macro declare_route("), ("gateway-", "run_stage")];
/// The snippets that need the translation of the paths, which only `ingress` provides.
const PATH_SNIPPETS: [&str; 2] = ["ingress-rules", "ingress-path"];
/// The libraries that declare no routes.
const WITHOUT_ROUTES: [&str; 3] = ["base", "ssl", "metrics"];

/// The first edition of the loaded libraries.
struct V1Libraries(Vec<&'static BundledLibrary>);

pub(super) fn find_requirements<'a>(
    libraries: &[Library],
    layers: &[UserLayer<'a>],
    named: Option<LibraryEdition>,
) -> Vec<EditionRequirement<'a>> {
    let declares_routes = |library: &BundledLibrary| !WITHOUT_ROUTES.contains(&library.name);
    let is_replaceable = |library: &Library| {
        find_original(library).is_some_and(declares_routes) || super::is_current(library) && super::is_edited(library)
    };
    // Copies from the same release work together without changes.
    if named != Some(LibraryEdition::V1) && !libraries.iter().any(is_replaceable) {
        return Vec::new();
    }
    let loaded = V1Libraries(loaded(libraries, LibraryEdition::V1));
    let mut requirements = Vec::new();
    for layer in layers.iter().filter(|layer| layer.library.and_then(find_original).is_none()) {
        let mut uses = [loaded.retired_uses(layer), loaded.older_uses(layer)].concat();
        let mut reported_paths = Vec::new();
        uses.truncate(if layer.original().is_some() { 1 } else { uses.len() });
        for (path, name) in uses {
            if !reported_paths.contains(&path) {
                reported_paths.push(path.clone());
                let cause = format!("later editions lack this version of `{name}`");
                requirements.push(EditionRequirement {
                    edition: LibraryEdition::V1,
                    layer: layer.raw,
                    remedy: remedy_for(&path, &name),
                    path,
                    cause,
                });
            }
        }
    }
    requirements
}

fn remedy_for(location: &[Step], name: &str) -> String {
    let listed = REPLACEMENTS.iter().find(|(starts, _)| starts.iter().any(|start| name.starts_with(start)));
    let replacement =
        if location.starts_with(&path(&["extraContext"])) { Some(TABLES) } else { listed.map(|pair| pair.1) };
    replacement.map_or_else(|| v2::remedy_for(name), |replacement| format!("use {replacement}"))
}

/// Returns the macros of a snippet, each as `NAME(`.
fn macros(text: &str) -> impl Iterator<Item = &str> {
    text.split("{% macro ").skip(1).filter_map(|rest| rest.split_inclusive('(').next())
}

impl V1Libraries {
    fn snippet(&self, edition: LibraryEdition, name: &str) -> Option<&'static str> {
        self.0.iter().find_map(|library| library.in_edition(edition).snippet(name))
    }

    /// Returns the field path and the name for each snippet that the layer replaces, includes or extends, and that v2
    /// lacks.
    fn retired_uses(&self, layer: &UserLayer<'_>) -> Vec<(Vec<Step>, String)> {
        let reads_annotations = self.0.iter().any(|library| library.name == "annotations");
        let is_retired = |name: &str| {
            let is_lost = |library: &&BundledLibrary| {
                library.snippet(name).is_some() && library.in_edition(LibraryEdition::V2).snippet(name).is_none()
            };
            (reads_annotations && name.starts_with(FORMS)) || self.0.iter().any(is_lost)
        };
        let replaced = layer.snippets().map(|(name, _)| (path(&["templateSnippets", name]), name.to_owned()));

        // An annotation table can name a user's snippet in `finish`, which combines the table's keys.
        let tables = entries(&layer.spec["extraContext"]["annotation_vocabularies"]).filter(|_| reads_annotations);
        let finishing = tables.filter_map(|(name, table)| {
            let is_own = |snippet: &&str| {
                !BUNDLED_LIBRARIES.iter().any(|known| known.text().contains(&format!("finish: {snippet}\n")))
            };
            let snippet = table["finish"].as_str().filter(is_own)?;
            Some((path(&["extraContext", "annotation_vocabularies", name, "finish"]), snippet.to_owned()))
        });
        replaced.chain(layer.references()).filter(|(_, name)| is_retired(name)).chain(finishing).collect()
    }

    /// Returns the snippets of a layer that depend on the first edition's version of a snippet.
    fn older_uses(&self, layer: &UserLayer<'_>) -> Vec<(Vec<Step>, String)> {
        let later = |name: &str| self.snippet(LibraryEdition::V2, name);
        let uses = layer.snippets().filter_map(|(name, text)| {
            let has_changed = |used: &&str| {
                let Some(later) = later(used).filter(|_| !used.starts_with('_')) else { return false };
                let mut older = macros(self.snippet(LibraryEdition::V1, used).unwrap_or_default());
                PATH_SNIPPETS.contains(used)
                    || older.any(|signature| text.contains(signature) && !macros(later).any(|kept| kept == signature))
            };
            let changed = match later(name) {
                Some(later) => {
                    let lacks = |(start, marker): &(&str, &str)| {
                        name.starts_with(start) && later.contains(marker) && !text.contains(marker)
                    };
                    V2_MARKERS.iter().any(lacks).then_some(name)
                }
                None => Usage::scan(text).snippets.into_iter().find(has_changed),
            };
            Some((path(&["templateSnippets", name]), changed?.to_owned()))
        });
        uses.collect()
    }
}
