//! Finds the user's templates and copies that require an older interface of the request engine, and those that conflict
//! with one. The rules for interfaces 1 and 2 are those of releases 0.3.0 and 0.4.0, with security fixes.

use std::sync::Arc;

use haptic_api::{LibraryEdition, yaml::Step};
use haptic_haproxy::engine::{INTERFACE, NEWEST_INTERFACE, interface_of_script};

use super::{
    engine::script_name,
    find_original, guard, has_current_templates, is_edited,
    own::{EditionRequirement, UserLayer, entries, loaded, path},
    replace,
    v2::{INCLUDABLE_SNIPPETS, REPLACEABLE_SNIPPETS, remedy_for},
};
use crate::bundled::{BundledLibrary, Library};

/// The annotation that records a library's engine interface. Libraries have it since 0.4.0.
const ANNOTATION: &str = "haptic.rs/engine-interface";
/// The release that introduced each older interface, starting with interface 1.
const RELEASES: [&str; 2] = ["0.3.0", "0.4.0"];

/// The loaded bundled libraries whose templates depend on the engine interface.
pub(super) struct InterfaceLibraries {
    libraries: Vec<&'static BundledLibrary>,
}

/// A field of a user's object that works only with the rules for one interface.
pub(super) struct InterfaceRequirement<'a> {
    pub(super) interface: u32,
    pub(super) requirement: EditionRequirement<'a>,
}

/// A snippet or file that a user's template replaces or uses.
struct TemplateUse {
    path: Vec<Step>,
    name: String,
    verb: &'static str,
}

/// Replaces the bundled libraries and their unedited copies with their versions for an interface. The copies thereby
/// also get security fixes.
pub(super) fn switch_to_interface(libraries: &[Library], interface: u32) -> Vec<Library> {
    let replaced = libraries.iter().map(|library| {
        let Some(current) = find_replacement(library) else { return library.clone() };
        match current.for_interface(interface) {
            Some(frozen) => replace(library, frozen),
            None if is_bundled(library) || has_current_templates(library) => library.clone(),
            None => replace(library, current),
        }
    });
    guard::add_forwarding_guard(replaced.collect(), LibraryEdition::CURRENT)
}

/// Returns the bundled library whose templates can replace those of this one. Most copies from 0.3.0 lack settings that
/// later templates read.
fn find_replacement(library: &Library) -> Option<&'static BundledLibrary> {
    let has_settings = |original: &&BundledLibrary| {
        annotated_interface(library).is_some() || ["routing", "route-policies"].contains(&original.name)
    };
    let original =
        find_original(library).filter(has_settings).filter(|_| is_bundled(library) || !is_edited(library))?;
    Some(original.in_edition(LibraryEdition::CURRENT))
}

/// Returns whether a library comes from the binary. `base` looks edited if a user's main template has replaced its own.
fn is_bundled((raw, _): &Library) -> bool {
    BundledLibrary::find(&raw.name).is_some_and(|bundled| Arc::ptr_eq(bundled.object(), raw))
}

fn annotated_interface((raw, _): &Library) -> Option<u32> {
    raw.value()["metadata"]["annotations"][ANNOTATION].as_str()?.parse().ok()
}

/// Returns the interface of the layer's replacement for the engine's Lua script, if it has one.
fn script_interface(layer: &UserLayer<'_>) -> Option<u32> {
    layer.spec["files"][script_name()]["template"].as_str().map(interface_of_script)
}

fn private_uses(layer: &UserLayer<'_>) -> Vec<TemplateUse> {
    let mut uses = Vec::new();
    for field in ["templateSnippets", "files"] {
        for (name, _) in entries(&layer.spec[field]).filter(|(name, _)| !REPLACEABLE_SNIPPETS.contains(&name.as_str()))
        {
            uses.push(TemplateUse { path: path(&[field, name.as_str()]), name: name.clone(), verb: "replaced" });
        }
    }
    let is_public = |name: &str| INCLUDABLE_SNIPPETS.contains(&name) || REPLACEABLE_SNIPPETS.contains(&name);
    let used = layer.references().into_iter().filter(|(_, name)| !is_public(name));
    uses.extend(used.map(|(path, name)| TemplateUse { path, name, verb: "used" }));
    uses
}

// === impl InterfaceLibraries ===

impl InterfaceLibraries {
    pub(super) fn new(libraries: &[Library]) -> Self {
        let mut libraries = loaded(libraries, LibraryEdition::CURRENT);
        libraries.retain(|library| library.for_interface(INTERFACE).is_some());
        Self { libraries }
    }

    /// Returns whether the rules for an older interface have this snippet or file.
    pub(super) fn has_older(&self, name: &str) -> bool {
        (INTERFACE..NEWEST_INTERFACE).any(|interface| self.text(interface, name).is_some())
    }

    /// Returns the oldest interface whose successor changes or removes this snippet or file.
    pub(super) fn interface_before_change(&self, name: &str) -> Option<u32> {
        (INTERFACE..NEWEST_INTERFACE).find(|interface| {
            self.text(*interface, name).is_some_and(|text| self.text(interface + 1, name) != Some(text))
        })
    }

    /// Finds the copies and templates that require an older interface. `current` holds the libraries of the current
    /// edition, including copies.
    pub(super) fn find_requirements<'a>(
        &self,
        current: &[&'a Library],
        layers: &[UserLayer<'a>],
    ) -> Vec<InterfaceRequirement<'a>> {
        let edition = LibraryEdition::CURRENT;
        let mut requirements = Vec::new();
        for &library in current {
            let Some(interface) = self.required_interface(library) else { continue };
            let Some((_, release)) = (INTERFACE..).zip(RELEASES).find(|(own, _)| *own == interface) else { continue };
            let cause = format!("this library is a copy from {release}");
            let remedy = "use the bundled library, or export it again".to_owned();
            requirements.push(InterfaceRequirement {
                interface,
                requirement: EditionRequirement { edition, layer: &library.0, path: path(&[]), cause, remedy },
            });
        }
        for layer in layers {
            let mut reported_paths = Vec::new();
            for TemplateUse { path, name, verb } in private_uses(layer) {
                let interface =
                    if name == script_name() { script_interface(layer) } else { self.interface_before_change(&name) };
                let Some(interface) = interface.filter(|interface| *interface < NEWEST_INTERFACE) else { continue };
                if self.has_older(&name) && !reported_paths.contains(&path) {
                    reported_paths.push(path.clone());
                    let cause = format!("`{name}` is {verb}");
                    let requirement =
                        EditionRequirement { edition, layer: layer.raw, path, cause, remedy: remedy_for(&name) };
                    requirements.push(InterfaceRequirement { interface, requirement });
                }
            }
        }
        requirements
    }

    /// Returns the reason why the configuration cannot use this older interface, if there is one.
    pub(super) fn find_conflict(
        &self,
        interface: u32,
        current: &[&Library],
        layers: &[UserLayer<'_>],
    ) -> Option<String> {
        for library in current.iter().filter(|library| !is_bundled(library) && is_edited(library)) {
            // A copy that is not tied to one interface works with the rules for interface 2, even if it is annotated
            // with a later one.
            let oldest = self.required_interface(library).or(annotated_interface(library).map(|own| own.min(2)));
            if let Some(oldest) = oldest.filter(|oldest| *oldest > interface) {
                return Some(format!("{} is an edited copy for interface {oldest}", library.0.reference()));
            }
        }
        if let Some(later) = layers.iter().filter_map(script_interface).find(|own| *own > interface) {
            return Some(format!("`{}` is replaced with a script for interface {later}", script_name()));
        }
        let mut lacking =
            layers.iter().flat_map(private_uses).filter(|used| self.text(interface, &used.name).is_none());
        lacking.find_map(|used| {
            let later = (interface + 1..=NEWEST_INTERFACE).find(|later| self.text(*later, &used.name).is_some())?;
            Some(format!("only the rules for interface {later} have `{}`", used.name))
        })
    }

    /// Returns the interface that a copy requires. Returns `None` if bundled templates replace the copy's, or if it
    /// works with several interfaces.
    fn required_interface(&self, library: &Library) -> Option<u32> {
        if has_current_templates(library) || find_replacement(library).is_some() {
            return None;
        }
        let Some(annotated) = annotated_interface(library) else { return Some(INTERFACE) };
        self.libraries.iter().any(|bundled| bundled.is_original_of(library)).then_some(annotated)
    }

    /// Returns the text of a snippet or file in the rules for an interface.
    fn text(&self, interface: u32, name: &str) -> Option<&'static str> {
        self.libraries.iter().find_map(|current| {
            let library = current.for_interface(interface).unwrap_or(current);
            let file = || library.has_file(name).then(|| library.spec().files[name].template.as_str());
            library.snippet(name).or_else(file)
        })
    }
}
