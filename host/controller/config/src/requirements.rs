//! Loads the bundled libraries and built-in plugins that the listed libraries require.

use std::{collections::BTreeSet, sync::Arc};

use haptic_api::{
    FieldError, HAProxyTemplateConfigSpec, HAProxyTemplateLibrarySpec, LibraryEdition, Requirements, yaml::Step,
};
use haptic_editions::{BundledLibrary, Library};
use haptic_model::{Finding, SourceLocation};
use haptic_store::{RawObject, config_error};
use serde_json::json;

use super::NamedPlugin;

/// The resolver for `spec.requires` and `spec.recommends`.
pub(crate) struct Dependencies {
    /// Whether the configuration or a listed library has a main template. Its author then selects all optional parts.
    has_main_template: bool,
    /// Whether the configuration names the current edition, whose libraries need the snippets and settings of `base`.
    names_current_edition: bool,
}

// === impl Dependencies ===

impl Dependencies {
    pub(crate) fn new(config: &HAProxyTemplateConfigSpec, listed: &[Library]) -> Self {
        let in_library = listed.iter().any(|(_, library)| library.spec.haproxy_config.is_some());
        Self {
            has_main_template: in_library || config.haproxy_config.is_some(),
            names_current_edition: config.templating.library_edition == Some(LibraryEdition::CURRENT),
        }
    }

    /// Returns the listed libraries, each after the bundled ones that it needs and that are not listed.
    pub(crate) fn libraries(&self, listed: &[Library]) -> Result<Vec<Library>, Vec<Finding>> {
        let mut all = Vec::new();
        listed.iter().try_for_each(|library| self.push(library.clone(), listed, &mut all))?;
        Ok(all)
    }

    /// Returns the built-in plugins that the libraries need and that are not listed.
    pub(crate) fn plugins(&self, libraries: &[Library], listed: &[NamedPlugin]) -> Vec<NamedPlugin> {
        let modules = listed.iter().filter_map(|named| named.plugin.spec.module.builtin.as_ref());
        let mut loaded: BTreeSet<_> = modules.map(|module| &module.name).collect();
        let mut plugins = Vec::new();
        for (raw, library) in libraries {
            let names = self.wanted(&library.spec).flat_map(|(_, wanted)| &wanted.plugins);
            plugins.extend(names.filter(|name| loaded.insert(name)).map(|name| builtin_plugin(name, Some(raw))));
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

    fn push(&self, library: Library, listed: &[Library], all: &mut Vec<Library>) -> Result<(), Vec<Finding>> {
        for (field, wanted) in self.wanted(&library.1.spec) {
            for name in &wanted.libraries {
                if listed.iter().chain(&*all).any(|(raw, _)| *raw.name == **name) {
                    continue;
                }
                let bundled = BundledLibrary::find(name).ok_or_else(|| vec![missing(&library.0, field, name)])?;
                let is_replaced = self.has_main_template && bundled.spec().haproxy_config.is_some();
                if (!is_replaced || self.names_current_edition)
                    && !listed.iter().any(|other| bundled.is_original_of(other))
                {
                    let (raw, mut required) = bundled.library();
                    required.spec.haproxy_config.take_if(|_| is_replaced);
                    self.push((raw, required), listed, all)?;
                }
            }
        }
        all.push(library);
        Ok(())
    }
}

fn missing(library: &RawObject, field: &str, name: &str) -> Finding {
    let error = FieldError {
        path: ["spec", field, "libraries"].map(|field| Step::Field(field.to_owned())).into(),
        message: format!("spec.{field} names the library `{name}`, which is missing"),
        hint: Some(format!("add it to libraryRefs, or use a bundled library: {}", BundledLibrary::names())),
    };
    config_error(library, error)
}

/// Returns a built-in plugin. Its errors point to the `library` that requires it.
pub fn builtin_plugin(name: &str, library: Option<&RawObject>) -> NamedPlugin {
    // One call may handle a whole object, so the limits are above the defaults.
    let spec =
        json!({ "module": { "builtin": { "name": name } }, "limits": { "timeout": "2s", "outputBytes": "16Mi" } });
    // No object can have a name with a colon.
    let metadata = json!({ "name": format!("builtin:{name}") });
    let value =
        json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyPlugin", "metadata": metadata, "spec": spec });
    let (namespace, source) = library
        .map_or(("default", SourceLocation { file: "".into(), line: 0, column: 0 }), |raw| {
            (&*raw.namespace, raw.source.clone())
        });
    let raw = RawObject::new(&value, namespace, source).expect("the manifest has a name");
    let plugin = serde_json::from_value(value).expect("the manifest is valid");
    NamedPlugin { plugin, directory: ".".into(), raw: Arc::new(raw) }
}
