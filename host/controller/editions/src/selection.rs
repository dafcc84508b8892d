//! Chooses the edition of the bundled libraries. It is the newest edition that HAProxy can load and that has every
//! snippet and file that the user's templates replace, include or import.
//!
//! An edition is a released set of the bundled libraries. Within the current edition, the libraries also have one
//! version for each *interface*, which is a version of the calls from HAProxy's rules to the request engine. A *copy*
//! is a bundled library that the user has exported and loads as an object of their own.

mod copies;
mod engine;
mod guard;
mod interface;
mod own;
mod plain_rules;
mod released;
mod v1;
mod v2;

use std::collections::BTreeMap;

use haptic_api::{FieldError, FileTemplate, HAProxyTemplateLibrarySpec, LibraryEdition};
use haptic_haproxy::engine::{EngineFailure, INTERFACE, NEWEST_INTERFACE};
use haptic_model::Finding;
use haptic_store::{RawObject, config_error, config_warning};

pub(crate) use self::v1::FORMS;
pub use self::{
    engine::EngineUse,
    plain_rules::remove_plain_rules,
    v2::{INCLUDABLE_SNIPPETS, REPLACEABLE_SNIPPETS, snippet_to_override},
};
use self::{
    engine::{RuleOptions, RuleSet},
    interface::InterfaceLibraries,
    own::{EditionRequirement, UserLayer, path},
};
use crate::bundled::{BundledLibrary, Library, unchanged};

/// The annotation that records the edition from which a library was exported.
const ANNOTATION: &str = "haptic.rs/library-edition";
const FIELD: [&str; 2] = ["templating", "libraryEdition"];

pub struct Selection {
    pub edition: LibraryEdition,
    pub libraries: Vec<Library>,
    /// Warnings that explain the use of an older edition or interface, or that report replaced private snippets.
    pub warnings: Vec<Finding>,
    pub engine: Option<EngineUse>,
}

/// A configuration and its libraries, divided into the current edition's libraries and the user's templates.
#[derive(Clone, Copy)]
struct ConfigLayers<'a> {
    config: &'a RawObject,
    libraries: &'a [Library],
    /// The subset of `libraries` that belongs to the current edition.
    current: &'a [&'a Library],
    /// The other libraries, and the configuration.
    layers: &'a [UserLayer<'a>],
}

/// Chooses the edition, and replaces the bundled libraries and their unedited copies with that edition's versions.
/// `named` is the value of `spec.templating.libraryEdition`.
pub fn select(
    config: &RawObject,
    named: Option<LibraryEdition>,
    libraries: &[Library],
    engine_failure: &dyn Fn() -> Option<EngineFailure>,
) -> Result<Selection, Vec<Finding>> {
    let mut selection = select_edition(config, named, libraries, engine_failure)?;
    guard::guard_short_bodies(&mut selection.libraries);
    Ok(selection)
}

fn select_edition(
    config: &RawObject,
    named: Option<LibraryEdition>,
    libraries: &[Library],
    engine_failure: &dyn Fn() -> Option<EngineFailure>,
) -> Result<Selection, Vec<Finding>> {
    let (current, own): (Vec<_>, Vec<_>) = libraries.iter().partition(|library| is_current(library));
    let layers: Vec<_> = own.into_iter().map(UserLayer::from_library).chain([UserLayer::from_config(config)]).collect();
    let mut requirements = v2::find_requirements(libraries, &layers, named);
    requirements.extend(v1::find_requirements(libraries, &layers, named));
    let needed = requirements.iter().map(|requirement| requirement.edition).min().unwrap_or(LibraryEdition::CURRENT);
    requirements.retain(|requirement| requirement.edition == needed);
    let edition = named.unwrap_or(needed);
    if edition > needed {
        let summary =
            format!("spec.templating.libraryEdition is {}, but edition {} is needed", edition.name(), needed.name());
        return Err(requirements
            .iter()
            .map(|requirement| config_error(requirement.layer, requirement.describe(&summary)))
            .collect());
    }
    if edition < needed {
        let cause = "spec.templating.libraryEdition names it".to_owned();
        let remedy = "remove the field".to_owned();
        requirements = vec![EditionRequirement { edition, layer: config, path: path(&FIELD), cause, remedy }];
    }
    if edition == LibraryEdition::CURRENT {
        let sources = ConfigLayers { config, libraries, current: &current, layers: &layers };
        return select_rules(sources, named, engine_failure);
    }
    if let Some(conflict) = find_downgrade_conflict(&layers, &current) {
        let summary = format!("{conflict}, but {} is needed", edition.name());
        return Err(requirements
            .iter()
            .map(|requirement| config_error(requirement.layer, requirement.describe(&summary)))
            .collect());
    }
    let summary =
        format!("the bundled libraries of edition {} are in use, which get only security fixes", edition.name());
    let warnings = requirements
        .iter()
        .map(|requirement| config_warning(requirement.layer, requirement.describe(&summary)))
        .collect();
    Ok(Selection { edition, libraries: switch_to_edition(libraries, edition), warnings, engine: None })
}

/// Chooses the engine interface for a configuration whose templates work with the current edition. Falls back to
/// edition v2 if the request engine is unavailable and the templates allow it.
fn select_rules(
    sources: ConfigLayers<'_>,
    named: Option<LibraryEdition>,
    engine_failure: &dyn Fn() -> Option<EngineFailure>,
) -> Result<Selection, Vec<Finding>> {
    let ConfigLayers { config, libraries, current, layers } = sources;
    let interfaces = InterfaceLibraries::new(libraries);
    let mut requirements = interfaces.find_requirements(current, layers);
    let preferred_interface =
        requirements.iter().map(|requirement| requirement.interface).min().unwrap_or(NEWEST_INTERFACE);
    requirements.retain(|requirement| requirement.interface == preferred_interface);
    let requirements: Vec<_> = requirements.into_iter().map(|requirement| requirement.requirement).collect();
    if !engine::is_loaded_by(current) {
        // The rules without the engine are the same for the interfaces 1 and 2.
        let libraries = interface::switch_to_interface(libraries, preferred_interface);
        let overrides = layers.iter().flat_map(|layer| private_overrides(layer, current, &|_| false));
        return Ok(Selection {
            edition: LibraryEdition::CURRENT,
            libraries,
            warnings: overrides.collect(),
            engine: None,
        });
    }
    let conflict = |interface| Some((interface, interfaces.find_conflict(interface, current, layers)?));
    let interface_conflicts: BTreeMap<_, _> = (INTERFACE..NEWEST_INTERFACE).filter_map(conflict).collect();
    if let Some(conflict) = interface_conflicts.get(&preferred_interface) {
        let summary =
            format!("{conflict}, but the rules for interface {preferred_interface} of the request engine are needed");
        return Err(requirements
            .iter()
            .map(|requirement| config_error(requirement.layer, requirement.describe(&summary)))
            .collect());
    }
    let v2_conflict = named
        .map(|named| format!("spec.templating.libraryEdition is {}", named.name()))
        .or_else(|| find_downgrade_conflict(layers, current))
        .or_else(|| v2::missing_template(layers, current, &interfaces).map(|name| describe_current_only(&name)));
    let options = RuleOptions { preferred_interface, interface_conflicts, v2_conflict };
    let engine = EngineUse::new(config, options, engine_failure());

    let (edition, libraries) = match engine.rules() {
        RuleSet::Interface(interface) => {
            (LibraryEdition::CURRENT, interface::switch_to_interface(libraries, interface))
        }
        RuleSet::SecondEdition => (LibraryEdition::V2, switch_to_edition(libraries, LibraryEdition::V2)),
    };
    let mut warnings = Vec::from_iter(engine.initial_warning());
    if edition == LibraryEdition::CURRENT {
        let summary = format!(
            "the rules for interface {preferred_interface} of the request engine are in use, which get only security fixes"
        );
        warnings.extend(
            requirements.iter().map(|requirement| config_warning(requirement.layer, requirement.describe(&summary))),
        );
        // An override that selects an older interface has the warning above.
        let has_warning = |name: &str| interfaces.interface_before_change(name) == Some(preferred_interface);
        warnings.extend(layers.iter().flat_map(|layer| private_overrides(layer, current, &has_warning)));
    }
    Ok(Selection { edition, libraries, warnings, engine: Some(engine) })
}

/// Returns the reason why the configuration cannot use an older edition, if there is one.
fn find_downgrade_conflict(layers: &[UserLayer<'_>], current: &[&Library]) -> Option<String> {
    let edited = current.iter().find(|library| is_edited(library));
    let edited = edited.map(|(raw, _)| format!("{} is an edited copy of the current edition", raw.reference()));
    edited.or_else(|| v2::newer_override(layers, current).map(describe_current_only))
}

fn describe_current_only(name: &str) -> String {
    format!("only the current edition has `{name}`")
}

/// Replaces the bundled libraries and their unedited copies with their versions from an older edition.
fn switch_to_edition(libraries: &[Library], edition: LibraryEdition) -> Vec<Library> {
    let replaced = libraries.iter().map(|library| match find_original(library) {
        Some(original) if is_current(library) || edition == LibraryEdition::V1 => {
            replace(library, original.in_edition(edition))
        }
        _ => library.clone(),
    });
    guard::add_forwarding_guard(copies::add_missing_parts(replaced.collect(), edition), edition)
}

/// Returns whether a library belongs to the current edition, because it is unedited or its annotation names that
/// edition.
fn is_current(library: &Library) -> bool {
    let named = || library.0.value()["metadata"]["annotations"][ANNOTATION] == LibraryEdition::CURRENT.name();
    !is_edited(library) || named()
}

/// Returns whether a library's templates differ from those of every release of the current edition. Added files are
/// ignored.
fn is_edited(library: &Library) -> bool {
    !released::is_released_v3_copy(library) && !has_current_templates(library)
}

/// Returns whether a library has the same templates as a bundled library of this release. Added files are ignored.
fn has_current_templates(library: &Library) -> bool {
    let own = &library.1.spec;
    unchanged(LibraryEdition::CURRENT, library).map(BundledLibrary::spec).is_some_and(|bundled| {
        bundled.haproxy_config == own.haproxy_config
            && bundled.files.iter().all(|(name, file)| has_file(own, name, file))
    })
}

fn has_file(spec: &HAProxyTemplateLibrarySpec, name: &str, file: &FileTemplate) -> bool {
    spec.files.get(name).is_some_and(|own| own.template == file.template)
}

/// Returns the bundled library that has the same snippets as this one. Copies from edition v1 are not recognized.
fn find_original(library: &Library) -> Option<&'static BundledLibrary> {
    let older = || unchanged(LibraryEdition::V2, library).or_else(|| released::find_original(library));
    unchanged(LibraryEdition::CURRENT, library).or_else(older)
}

/// Returns the library with the templates of `replacement`. An exported copy keeps its own settings, watches and added
/// files.
fn replace((_, library): &Library, replacement: &BundledLibrary) -> Library {
    let mut library = library.clone();
    let spec = &mut library.spec;
    let known = || replacement.versions().into_iter().map(BundledLibrary::spec);
    spec.template_snippets.clone_from(&replacement.spec().template_snippets);
    let has_released_main = spec.haproxy_config.as_ref().is_some_and(|main| released::has_text(&main.template));
    if has_released_main || known().any(|known_spec| known_spec.haproxy_config == spec.haproxy_config) {
        spec.haproxy_config.clone_from(&replacement.spec().haproxy_config);
    }
    spec.files.retain(|name, file| {
        !known().any(|known_spec| has_file(known_spec, name, file)) && !released::has_text(&file.template)
    });
    for (name, file) in &replacement.spec().files {
        spec.files.entry(name.clone()).or_insert_with(|| file.clone());
    }
    (replacement.object().clone(), library)
}

fn private_overrides(layer: &UserLayer<'_>, current: &[&Library], has_warning: &dyn Fn(&str) -> bool) -> Vec<Finding> {
    let private = layer.snippets().filter(|(name, _)| !REPLACEABLE_SNIPPETS.contains(name) && !has_warning(name));
    let warnings = private.filter_map(|(name, _)| {
        let (owner, _) = current.iter().find(|(_, library)| library.spec.template_snippets.contains_key(name))?;
        let message = format!("`{name}` replaces a private snippet of the library {}", owner.name);
        let hint = Some("it may change in any release; `haptic docs reference/snippets` lists the public ones".into());
        Some(config_warning(layer.raw, FieldError { path: path(&["templateSnippets", name]), message, hint }))
    });
    warnings.collect()
}
