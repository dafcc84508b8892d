//! Separates what the bundled libraries contribute to a configuration from what the user wrote.

use std::sync::Arc;

use haptic_api::yaml::Step;
use haptic_store::RawObject;
use serde_json::{Map, Value};

use crate::{copies::LoadedLibrary, merge_values};

#[derive(Default)]
pub(crate) struct Layers {
    /// The bundled libraries, including edited copies.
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
    pub(crate) fn add_library(&mut self, LoadedLibrary { raw, spec, original }: &LoadedLibrary) {
        let group = if original.is_some() {
            &mut self.bundled
        } else {
            &mut self.own
        };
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

    /// Returns the last layer that has a value at `path`, and that value.
    pub(crate) fn last_with(&self, path: &[Step]) -> Option<(&Arc<RawObject>, Value)> {
        self.objects
            .iter()
            .rev()
            .find_map(|raw| Some((raw, value_at(raw, path)?)))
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
    ["spec", "extraContext", name]
        .map(|field| Step::Field(field.to_owned()))
        .into()
}
