//! Finds what needs the current edition's rules for interface 1 of the request engine, which are those of 0.3.0 with
//! security fixes, and what cannot work with them.

use std::sync::Arc;

use haptic_api::{LibraryEdition, yaml::Step};
use haptic_haproxy::engine::NEWEST_INTERFACE_FIELD;

use super::{
    engine::script_name,
    guard, has_current_templates, is_edited, original_of,
    own::{Need, OwnLayer, entries, loaded, path},
    replace,
    v2::{INCLUDABLE_SNIPPETS, remedy_for},
};
use crate::bundled::{BundledLibrary, Library};

/// The annotation of the libraries since 0.4.0.
const ANNOTATION: &str = "haptic.rs/engine-interface";

/// The loaded libraries that have a text for each interface.
pub(super) struct Interfaces {
    current: Vec<&'static BundledLibrary>,
    first: Vec<&'static BundledLibrary>,
}

/// A name that a user's template replaces or uses.
struct TemplateUse {
    path: Vec<Step>,
    name: String,
    verb: &'static str,
}

/// Puts the rules for interface 1 in the place of the bundled libraries that have such, and of their unedited copies.
pub(super) fn with_first(libraries: &[Library]) -> Vec<Library> {
    let libraries = with_current(libraries);
    let replaced = libraries.iter().map(|library| {
        let first = replaceable(library).and_then(BundledLibrary::for_first_interface);
        first.map_or_else(|| library.clone(), |first| replace(library, first))
    });
    guard::guarded(replaced.collect(), LibraryEdition::CURRENT)
}

/// Puts the current templates in the place of their unedited copies, so that these get security fixes.
pub(super) fn with_current(libraries: &[Library]) -> Vec<Library> {
    let replaced = libraries.iter().map(|library| {
        let current = replaceable(library).filter(|_| !has_current_templates(library));
        current.map_or_else(|| library.clone(), |current| replace(library, current))
    });
    replaced.collect()
}

/// Returns the bundled library whose templates can replace those of this unedited copy. Most copies from 0.3.0 lack
/// settings that the current templates read.
fn replaceable(library: &Library) -> Option<&'static BundledLibrary> {
    let has_settings = |original: &&BundledLibrary| has_annotation(library) || original.for_first_interface().is_some();
    let original = original_of(library).filter(has_settings).filter(|_| !is_edited(library))?;
    Some(original.in_edition(LibraryEdition::CURRENT))
}

/// Returns whether a library comes from the binary. `base` looks edited if a user's main template has replaced its own.
fn is_bundled((raw, _): &Library) -> bool {
    BundledLibrary::find(&raw.name).is_some_and(|bundled| Arc::ptr_eq(bundled.object(), raw))
}

fn has_annotation((raw, _): &Library) -> bool {
    !raw.value()["metadata"]["annotations"][ANNOTATION].is_null()
}

/// Returns whether a layer replaces the engine's script with one for the newest interface.
fn has_newest_script(layer: &OwnLayer<'_>) -> bool {
    layer.spec["files"][script_name()]["template"].as_str().is_some_and(|text| text.contains(NEWEST_INTERFACE_FIELD))
}

fn private_uses(layer: &OwnLayer<'_>) -> Vec<TemplateUse> {
    let mut uses = Vec::new();
    for field in ["templateSnippets", "files"] {
        for (name, _) in entries(&layer.spec[field]) {
            uses.push(TemplateUse { path: path(&[field, name.as_str()]), name: name.clone(), verb: "replaced" });
        }
    }
    let used = layer.references().into_iter().filter(|(_, name)| !INCLUDABLE_SNIPPETS.contains(&name.as_str()));
    uses.extend(used.map(|(path, name)| TemplateUse { path, name, verb: "used" }));
    uses
}

/// Returns the text of a snippet or file.
fn text_in(libraries: &[&'static BundledLibrary], name: &str) -> Option<&'static str> {
    libraries.iter().find_map(|library| {
        let file = || library.has_file(name).then(|| library.spec().files[name].template.as_str());
        library.snippet(name).or_else(file)
    })
}

// === impl Interfaces ===

impl Interfaces {
    pub(super) fn of(libraries: &[Library]) -> Self {
        let loaded = loaded(libraries, LibraryEdition::CURRENT).into_iter();
        let (current, first) = loaded.filter_map(|it| Some((it, it.for_first_interface()?))).unzip();
        Self { current, first }
    }

    /// Returns whether the rules for interface 1 have this snippet or file.
    pub(super) fn first_has(&self, name: &str) -> bool {
        text_in(&self.first, name).is_some()
    }

    /// Returns whether the current rules have changed or removed this snippet or file.
    pub(super) fn has_changed(&self, name: &str) -> bool {
        text_in(&self.first, name).is_some_and(|first| text_in(&self.current, name) != Some(first))
    }

    /// Returns the reasons for interface 1. `current` are the libraries of the current edition, and their copies.
    pub(super) fn needs<'a>(&self, current: &[&'a Library], layers: &[OwnLayer<'a>]) -> Vec<Need<'a>> {
        let (edition, mut needs) = (LibraryEdition::CURRENT, Vec::new());
        for &library in current {
            if !has_current_templates(library) && !has_annotation(library) && replaceable(library).is_none() {
                let cause = "this library is a copy from 0.3.0".to_owned();
                let remedy = "use the bundled library, or export it again".to_owned();
                needs.push(Need { edition, layer: &library.0, path: path(&[]), cause, remedy });
            }
        }
        for layer in layers {
            let newest_script = has_newest_script(layer).then(|| path(&["files", script_name()]));
            let mut places = Vec::from_iter(newest_script);
            for TemplateUse { path, name, verb } in private_uses(layer) {
                if self.has_changed(&name) && !places.contains(&path) {
                    places.push(path.clone());
                    let (cause, remedy) = (format!("`{name}` is {verb}"), remedy_for(&name));
                    needs.push(Need { edition, layer: layer.raw, path, cause, remedy });
                }
            }
        }
        needs
    }

    /// Returns why the rules for interface 1 cannot replace the current ones.
    pub(super) fn obstacle(&self, current: &[&Library], layers: &[OwnLayer<'_>]) -> Option<String> {
        let mut copies = current.iter().filter(|library| !is_bundled(library));
        if let Some((raw, _)) = copies.find(|library| is_edited(library) && has_annotation(library)) {
            return Some(format!("{} is an edited copy for interface 2", raw.reference()));
        }
        if layers.iter().any(has_newest_script) {
            return Some(format!("`{}` is replaced with a script for interface 2", script_name()));
        }
        let is_new = |it: &TemplateUse| text_in(&self.current, &it.name).is_some() && !self.first_has(&it.name);
        let new = layers.iter().flat_map(private_uses).find(is_new)?;
        Some(format!("only the rules for interface 2 have `{}`", new.name))
    }
}
