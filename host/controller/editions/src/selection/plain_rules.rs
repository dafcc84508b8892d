//! Removes edition v2's plain rules if the user has customized something that they bypass.
//!
//! Plain rules handle a request with native HAProxy rules, and skip the Lua scripts and the hook `filters`. An override
//! or an older copy of a script or filter would then have no effect.

use std::collections::BTreeMap;

use haptic_api::LibraryEdition;
use haptic_render::{FileTemplate, Template};

use super::guard;
use crate::bundled::{BundledLibrary, edition_libraries};

const PLAIN_SNIPPETS: [&str; 5] =
    ["filters/00-early-policy", "filters/00-native", "filters/64-native", "routed/00-native-weights", "_own-pattern"];
/// The name prefixes of the snippets that the plain rules can skip.
const SKIPPED_SNIPPETS: [&str; 3] = ["filters/", "routed/60-filters", "routed/00-select-target"];
const LIBRARIES_WITH_SCRIPTS: [&str; 4] = ["routing", "route-policies", "route-access", "route-rules"];

pub fn remove_plain_rules(
    edition: LibraryEdition,
    snippets: &mut BTreeMap<String, Template>,
    files: &BTreeMap<String, FileTemplate>,
) {
    if edition == LibraryEdition::CURRENT {
        return;
    }
    let bundled = edition_libraries(edition);
    let is_bundled = |name: &str, template: &Template| {
        bundled.iter().any(|library| library.snippet(name) == Some(&*template.source))
    };
    let has_own_script = |library: &BundledLibrary| {
        let spec = library.spec();
        let mut loaders = spec.template_snippets.iter().filter(|(_, snippet)| snippet.template.contains("lua-load"));
        loaders.any(|(name, original)| snippets.get(name).is_some_and(|snippet| original.template != *snippet.source))
            || spec
                .files
                .iter()
                .any(|(name, original)| files.get(name).is_some_and(|file| original.template != *file.template.source))
    };
    let is_skipped = |name: &str| name != guard::FILTER && SKIPPED_SNIPPETS.iter().any(|start| name.starts_with(start));
    if PLAIN_SNIPPETS.iter().any(|name| snippets.contains_key(*name))
        && (snippets.iter().any(|(name, template)| is_skipped(name) && !is_bundled(name, template))
            || bundled.iter().filter(|library| LIBRARIES_WITH_SCRIPTS.contains(&library.name)).any(has_own_script))
    {
        snippets.retain(|name, template| !(PLAIN_SNIPPETS.contains(&name.as_str()) && is_bundled(name, template)));
    }
}
