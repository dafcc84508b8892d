//! Loads the bundled libraries and built-in plugins that the listed libraries require.

use std::{collections::BTreeSet, sync::Arc};

use haptic_api::{FieldError, HAProxyTemplateConfigSpec, HAProxyTemplateLibrarySpec, Requirements, yaml::Step};
use haptic_model::Finding;
use haptic_store::{RawObject, config_error};
use serde_json::json;

use crate::{
    BundledLibrary, NamedPlugin,
    copies::LoadedLibrary,
    own_templates::{self, OwnTemplate},
};

/// The library that has the request engine.
const ENGINE: &str = "routing";
/// The libraries for routes and their options, in load order. They use each other's snippets, which `requires` cannot
/// express, so each of them loads all others.
const ROUTE_LIBRARIES: [&str; 7] = [
    "ingress",
    ENGINE,
    "route-policies",
    "route-access",
    "route-rules",
    "annotation-routes",
    "annotations",
];
/// The hooks in which a bundled snippet calls the engine.
const ENGINE_HOOKS: [&str; 4] = ["frontend", "frontends", "haptic-http", "routed"];

/// The resolver for `spec.requires` and `spec.recommends`.
pub(crate) struct Dependencies {
    /// Whether the configuration or a listed library has a main template. Its author then selects all optional parts.
    has_main_template: bool,
    /// Whether a main template renders the HTTP frontend of `base`, if that library is loaded.
    renders_frontend: bool,
}

// === impl Dependencies ===

impl Dependencies {
    pub(crate) fn new(raw: &RawObject, config: &HAProxyTemplateConfigSpec, listed: &[LoadedLibrary]) -> Self {
        let last_main = listed.iter().rfind(|library| library.spec.haproxy_config.is_some());
        let has_own_main =
            config.haproxy_config.is_some() || last_main.is_some_and(|library| library.original.is_none());

        Self {
            has_main_template: last_main.is_some() || config.haproxy_config.is_some(),
            renders_frontend: !has_own_main || own_templates::list(listed, raw, config).iter().any(may_call_engine),
        }
    }

    /// Returns the listed libraries, each after the bundled ones that it needs and that are not listed.
    pub(crate) fn libraries(&self, listed: &[LoadedLibrary]) -> Result<Vec<LoadedLibrary>, Vec<Finding>> {
        let mut all = Vec::new();
        listed
            .iter()
            .try_for_each(|library| self.push(library.clone(), listed, &mut all))?;

        // A user's library must come later, so that it overrides the added ones.
        let first_own = all.iter().position(|library| !library.is_unedited());
        let position = first_own.unwrap_or(all.len());
        let implied = self.implied_libraries(&all);
        all.splice(position..position, implied);
        Ok(all)
    }

    /// Returns the parts of the bundled routing that `loaded` lacks.
    fn implied_libraries(&self, loaded: &[LoadedLibrary]) -> Vec<LoadedLibrary> {
        if !is_loaded("base", loaded) {
            return Vec::new();
        }

        // `base` alone gets no library with a watch, so it needs no permission and serves no Ingress.
        let needed: &[&str] = if ROUTE_LIBRARIES.iter().any(|name| is_loaded(name, loaded)) {
            &ROUTE_LIBRARIES
        } else if self.renders_frontend {
            &[ENGINE]
        } else {
            &[]
        };

        needed
            .iter()
            .filter(|name| !is_loaded(name, loaded))
            .map(|name| BundledLibrary::find(name).expect("the library is bundled"))
            .map(LoadedLibrary::from_bundled)
            .collect()
    }

    /// Returns the built-in plugins that the libraries need and that are not listed.
    pub(crate) fn plugins(&self, libraries: &[LoadedLibrary], listed: &[NamedPlugin]) -> Vec<NamedPlugin> {
        let modules = listed
            .iter()
            .filter_map(|named| named.plugin.spec.module.builtin.as_ref());
        let mut loaded: BTreeSet<_> = modules.map(|module| &module.name).collect();
        let mut plugins = Vec::new();
        for LoadedLibrary { raw, spec, .. } in libraries {
            let names = self.wanted(spec).flat_map(|(_, wanted)| &wanted.plugins);
            plugins.extend(
                names
                    .filter(|name| loaded.insert(name))
                    .map(|name| builtin_plugin(name, raw)),
            );
        }
        plugins
    }

    fn wanted<'a>(
        &self,
        spec: &'a HAProxyTemplateLibrarySpec,
    ) -> impl Iterator<Item = (&'static str, &'a Requirements)> + use<'a> {
        let recommended = spec.recommends.as_ref().filter(|_| !self.has_main_template);
        let both = [("requires", spec.requires.as_ref()), ("recommends", recommended)];
        both.into_iter().filter_map(|(field, wanted)| Some((field, wanted?)))
    }

    fn push(
        &self,
        library: LoadedLibrary,
        listed: &[LoadedLibrary],
        all: &mut Vec<LoadedLibrary>,
    ) -> Result<(), Vec<Finding>> {
        for (field, wanted) in self.wanted(&library.spec) {
            for name in &wanted.libraries {
                if listed.iter().chain(&*all).any(|other| other.provides(name)) {
                    continue;
                }

                let bundled = BundledLibrary::find(name).ok_or_else(|| vec![missing(&library.raw, field, name)])?;
                let mut required = LoadedLibrary::from_bundled(bundled);
                if self.has_main_template {
                    required.spec.haproxy_config = None;
                }
                self.push(required, listed, all)?;
            }
        }
        all.push(library);
        Ok(())
    }
}

/// Returns whether a bundled library or its copy is loaded. A user's library of the same name does not count.
fn is_loaded(name: &str, libraries: &[LoadedLibrary]) -> bool {
    let mut originals = libraries.iter().filter_map(|library| library.original);
    originals.any(|original| original.name == name)
}

fn may_call_engine(template: &OwnTemplate<'_>) -> bool {
    template.usage.computes_hook || ENGINE_HOOKS.iter().any(|hook| template.usage.hooks.contains(hook))
}

fn missing(library: &RawObject, field: &str, name: &str) -> Finding {
    let error = FieldError {
        path: ["spec", field, "libraries"]
            .map(|field| Step::Field(field.to_owned()))
            .into(),
        message: format!("spec.{field} names the library `{name}`, which is missing"),
        hint: Some(format!(
            "add it to libraryRefs, or use a bundled library: {}",
            BundledLibrary::names()
        )),
    };
    config_error(library, error)
}

/// Returns a built-in plugin. Its errors point to the `library` that requires it.
fn builtin_plugin(name: &str, library: &RawObject) -> NamedPlugin {
    // One call may handle a whole object, so the limits are above the defaults.
    let spec =
        json!({ "module": { "builtin": { "name": name } }, "limits": { "timeout": "2s", "outputBytes": "16Mi" } });
    // No object can have a name with a colon.
    let metadata = json!({ "name": format!("builtin:{name}") });
    let value =
        json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyPlugin", "metadata": metadata, "spec": spec });
    let raw = RawObject::new(&value, &library.namespace, library.source.clone()).expect("the manifest has a name");
    let plugin = serde_json::from_value(value).expect("the manifest is valid");
    NamedPlugin {
        plugin,
        directory: ".".into(),
        raw: Arc::new(raw),
    }
}
