//! Separates what the bundled libraries contribute to a configuration from what the user wrote.

use std::sync::Arc;

use haptic_api::{HAProxyTemplateLibrarySpec, yaml::Step};
use haptic_editions::{BundledLibrary, is_guard};
use haptic_store::RawObject;
use serde_json::{Map, Value};

use super::merge_values;

#[derive(Default)]
pub(crate) struct Layers {
    /// The bundled libraries, including the chart's objects and exported copies of any release.
    pub(crate) bundled: LayerGroup,
    /// The user's libraries, and the configuration.
    pub(crate) own: LayerGroup,
}

/// Some layers in load order, with their merged settings.
#[derive(Default)]
pub(crate) struct LayerGroup {
    objects: Vec<Arc<RawObject>>,
    pub(crate) settings: Map<String, Value>,
    pub(crate) schemas: Map<String, Value>,
}

// === impl Layers ===

impl Layers {
    pub(crate) fn add_library(&mut self, raw: &Arc<RawObject>, spec: &HAProxyTemplateLibrarySpec) {
        // A user's library may be older than the bundled one of its name, in which case they have no snippet in common.
        let is_bundled = BundledLibrary::find(&raw.name).is_some_and(|library| {
            let mut names = spec.template_snippets.keys();
            // A library that is only a table of settings has no snippets.
            (spec.template_snippets.is_empty() && spec.requires == library.spec().requires && spec.requires.is_some())
                || names.any(|name| library.versions().iter().any(|version| version.snippet(name).is_some()))
        });
        let group = if is_bundled || is_guard(raw) { &mut self.bundled } else { &mut self.own };
        group.add(raw, &spec.extra_context);
        group.schemas.extend(spec.extra_context_schema.clone());
    }
}

// === impl LayerGroup ===

impl LayerGroup {
    pub(crate) fn add(&mut self, raw: &Arc<RawObject>, settings: &Map<String, Value>) {
        self.objects.push(Arc::clone(raw));
        merge_values(&mut self.settings, settings.clone());
    }

    pub(crate) fn contains(&self, raw: &Arc<RawObject>) -> bool {
        self.objects.iter().any(|object| Arc::ptr_eq(object, raw))
    }

    /// Returns whether a layer has this display name.
    pub(crate) fn has_name(&self, name: &str) -> bool {
        self.objects.iter().any(|object| object.reference().to_string() == name)
    }

    /// Returns the last layer that has a value at `path`, and that value.
    pub(crate) fn last_with(&self, path: &[Step]) -> Option<(&Arc<RawObject>, Value)> {
        self.objects.iter().rev().find_map(|raw| Some((raw, value_at(raw, path)?)))
    }
}

pub(crate) fn value_at(raw: &RawObject, path: &[Step]) -> Option<Value> {
    let value = raw.value();
    let found = path.iter().try_fold(&value, |value, step| match step {
        Step::Field(name) => value.get(name),
        Step::Item(index) => value.get(index),
    });
    found.cloned()
}

pub(crate) fn setting_path(name: &str) -> Vec<Step> {
    ["spec", "extraContext", name].map(|field| Step::Field(field.to_owned())).into()
}
