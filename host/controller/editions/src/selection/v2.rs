//! Finds the templates that need the second edition, in which nearly every snippet and script is public.

use haptic_api::{HAProxyTemplateLibrarySpec, LibraryEdition, yaml::Step};
use haptic_render::usage::Usage;

use super::{
    interface::InterfaceLibraries,
    own::{EditionRequirement, UserLayer, entries, loaded, path},
};
use crate::bundled::{BUNDLED_LIBRARIES, BundledLibrary, Library};

/// The snippets of the current edition that a configuration may replace or include.
pub const REPLACEABLE_SNIPPETS: [&str; 8] = [
    "defaults/20-error-pages",
    "defaults/25-header-case",
    "global/20-header-case",
    "global/45-ciphers",
    "global/50-ssl",
    "ingress-backend-rules",
    "ingress-classes",
    "ingress-retries",
];
/// The snippets of the current edition that a configuration may include or import, but not replace.
pub const INCLUDABLE_SNIPPETS: [&str; 6] = [
    "frontend/00-accept-proxy",
    "log-macros",
    "route-declarations",
    "route-policies-backend",
    "routing-backend",
    "service-servers",
];

/// The hook that older editions lack.
const NEWER_HOOK: &str = "ingress-backend-lines";

/// The current edition's alternative to each older template, by name prefix. The first match applies.
const REPLACEMENTS: [(&[&str], &str); 9] = [
    (
        &["ingress-annotations", "ingress-backend", "ingress-policy", "ingress-protocol"],
        "the snippet `ingress-backend-rules`, or the setting default_annotations",
    ),
    (&["ingress-unhandled"], "a snippet in the hook `handled-annotations`"),
    (&["access-log", "frontend/00-access-log", "log-macros"], "the setting access_log"),
    (&["gateway-http-frontend"], "a snippet in the hook `frontend-gateway`"),
    (&["frontends/50-https", "tls-passthrough"], "a snippet in the hook `frontend-https`"),
    (&["frontend-macros", "routing-listeners"], "the result of `hook(\"frontend\")` as it is"),
    (&["route-declarations"], "its calls as they are, from a snippet in the hook `units`"),
    (&["ingress", "annotat", "gateway", "tcp-"], "declare_route and declare_backend, in a snippet of the hook `units`"),
    (&["rout"], "a snippet in the hook `routed` or `filters`, or a request plugin"),
];

/// Returns the bundled text that an override of this snippet would replace. Overriding a private snippet selects an
/// older edition or interface, so the text comes from that version.
pub fn snippet_to_override(library: &BundledLibrary, name: &str) -> Option<&'static str> {
    let [current, v2, v1] = library.editions();
    if REPLACEABLE_SNIPPETS.contains(&name) {
        return [current, v2, v1].into_iter().find_map(|edition| edition.snippet(name));
    }
    [v2, v1].into_iter().chain(library.interfaces()).find_map(|version| version.snippet(name))
}

pub(super) fn find_requirements<'a>(
    libraries: &[Library],
    layers: &[UserLayer<'a>],
    named: Option<LibraryEdition>,
) -> Vec<EditionRequirement<'a>> {
    let loaded = loaded(libraries, LibraryEdition::V2);
    let mut requirements = Vec::new();
    let is_private = |name: &str| {
        !REPLACEABLE_SNIPPETS.contains(&name) && loaded.iter().any(|library| library.snippet(name).is_some())
    };
    // A snippet that the user both defines and uses is not an override, even if a later edition has added one with the
    // same name.
    let is_taken = |name: &str| {
        layers.iter().flat_map(UserLayer::snippets).any(|(own, _)| own == name)
            && loaded.iter().all(|library| library.snippet(name).is_none())
            && loaded.iter().flat_map(|library| library.interfaces()).any(|later| later.snippet(name).is_some())
    };
    for layer in layers.iter().filter(|_| !loaded.is_empty()) {
        let mut add = |path, cause, remedy| {
            requirements.push(EditionRequirement {
                edition: LibraryEdition::V2,
                layer: layer.raw,
                path,
                cause,
                remedy,
            });
        };
        if let Some(original) = layer.original().filter(|_| layer.snippets().any(|(name, _)| is_private(name))) {
            let cause = format!("this library has snippets of `{}` from an earlier release", original.name);
            add(path(&[]), cause, "use the bundled library, or export it again".to_owned());
            continue;
        }
        let snippets =
            layer.snippets().filter(|(name, _)| is_private(name)).map(|(name, _)| ["templateSnippets", name]);
        let files =
            entries(&layer.spec["files"]).filter(|(name, _)| loaded.iter().any(|library| library.has_file(name)));
        let mut replaced = Vec::new();
        for location @ [_, name] in snippets.chain(files.map(|(name, _)| ["files", name.as_str()])) {
            replaced.push(path(&location));
            add(path(&location), format!("`{name}` is replaced"), remedy_for(name));
        }
        // A user's main template may have been written for v2, so it selects v2 unless `libraryEdition` names the
        // current edition.
        if !layer.spec["haproxyConfig"].is_null() && named != Some(LibraryEdition::CURRENT) {
            replaced.push(path(&["haproxyConfig"]));
            let remedy = "set spec.templating.libraryEdition to v3, or use the library base with snippets in its hooks";
            add(path(&["haproxyConfig"]), "the main template is replaced".to_owned(), remedy.to_owned());
        }
        for (path, name) in layer.references() {
            if !replaced.contains(&path) && !INCLUDABLE_SNIPPETS.contains(&name.as_str()) && is_private(&name) {
                add(path, format!("`{name}` is used"), remedy_for(&name));
            } else if is_taken(&name) {
                add(path, format!("later editions have their own `{name}`"), "rename your snippet".to_owned());
            }
        }
        let has_checks = loaded.iter().any(|library| library.name == "route-access");
        for (path, text) in layer.templates().filter(|(path, _)| !replaced.contains(path)) {
            let usage = Usage::scan(text);
            if usage.snippets.contains("route-declarations") && text.contains("encode_route") {
                add(path, "the macro `encode_route` is used".to_owned(), "use declare_route".to_owned());
            } else if let Some([cause, remedy]) = spoe_conflict(&path, text, &usage, layers).filter(|_| has_checks) {
                add(path, cause.to_owned(), remedy.to_owned());
            }
        }
    }
    requirements
}

/// Returns a user's snippet that only the current edition includes. An older edition would skip its rules, which may
/// restrict access.
pub(super) fn newer_override<'a>(layers: &'a [UserLayer<'_>], current: &[&Library]) -> Option<&'a str> {
    let is_newer = |name: &&str| {
        REPLACEABLE_SNIPPETS.contains(name)
            && current.iter().any(|(_, library)| library.spec.template_snippets.contains_key(*name))
            && BUNDLED_LIBRARIES.iter().all(|library| library.in_edition(LibraryEdition::V2).snippet(name).is_none())
            && layers.iter().flat_map(UserLayer::references).all(|(_, used)| used != *name)
    };
    let calls_hook =
        || layers.iter().flat_map(UserLayer::templates).any(|(_, text)| Usage::scan(text).hooks.contains(NEWER_HOOK));
    let is_in_newer_hook =
        |name: &str| name.split_once('/').is_some_and(|(hook, _)| hook == NEWER_HOOK) && !calls_hook();
    layers
        .iter()
        .flat_map(UserLayer::snippets)
        .map(|(name, _)| name)
        .find(|name| is_newer(name) || is_in_newer_hook(name))
}

/// Returns a snippet or file that the user's templates replace or use, and that the current edition has but v2 lacks.
pub(super) fn missing_template(
    layers: &[UserLayer<'_>],
    current: &[&Library],
    interfaces: &InterfaceLibraries,
) -> Option<String> {
    let is_missing = |name: &String| {
        let has = |spec: &HAProxyTemplateLibrarySpec| {
            spec.template_snippets.contains_key(name) || spec.files.contains_key(name)
        };
        let older = || BUNDLED_LIBRARIES.iter().map(|library| library.in_edition(LibraryEdition::V2));
        (current.iter().any(|(_, library)| has(&library.spec)) || interfaces.has_older(name))
            && older().all(|library| library.snippet(name).is_none() && !library.has_file(name))
    };
    let replaced = layers.iter().flat_map(|layer| ["templateSnippets", "files"].map(|field| &layer.spec[field]));
    let used = layers.iter().flat_map(UserLayer::references).map(|(_, name)| name);
    replaced.flat_map(entries).map(|(name, _)| name.clone()).chain(used).find(is_missing)
}

/// Returns the cause and the remedy if HAProxy would reject a user's section in combination with the SPOE filter for
/// request checks. The current libraries make only their own sections compatible with that filter.
fn spoe_conflict(path: &[Step], text: &str, usage: &Usage<'_>, layers: &[UserLayer<'_>]) -> Option<[&'static str; 2]> {
    let has = |text: &str, words: &str| {
        text.lines().any(|line| line.split_whitespace().collect::<Vec<_>>().join(" ").starts_with(words))
    };
    let anywhere = |words| layers.iter().flat_map(UserLayer::templates).any(|(_, text)| has(text, words));
    let is_implicit = |(rule, filter)| anywhere(rule) && !anywhere(filter);
    let filters = [("compression algo", "filter comp"), ("http-request cache-use", "filter cache")];
    let is_global = matches!(path.last(), Some(Step::Field(name)) if name.starts_with("global/"));
    if !is_global && has(text, "default-path") && !has(text, "default-path current") {
        Some(["a section sets `default-path`", "use `default-path current`"])
    } else if usage.hooks.contains("frontend") && filters.into_iter().any(is_implicit) {
        Some(["a frontend of your own may compress or cache without a `filter` line", "add that line"])
    } else {
        None
    }
}

pub(super) fn remedy_for(name: &str) -> String {
    let listed = REPLACEMENTS.iter().find(|(starts, _)| starts.iter().any(|start| name.starts_with(start)));
    match (listed, name.split_once('/')) {
        (Some((_, replacement)), _) => format!("use {replacement}"),
        (None, Some((hook, _))) => format!("use a setting, or a snippet with a name of your own in the hook `{hook}`"),
        (None, None) => "use a hook or a public snippet".to_owned(),
    }
}
