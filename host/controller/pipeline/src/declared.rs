//! Computes the statuses and manifests to write from the declarations of a render. Both modes, `haptic render` and the
//! template tests use it.

mod layers;
mod live;
mod managed;

use std::collections::BTreeMap;

use haptic_model::{Declarations, DeclaredObject, DeclaredStatus, ObjectKey, ObjectRef, StatusLayer, StatusPhase};
pub use haptic_render::{Installation, OwnedKind, SharedList, StatusKind, WriteAccess};
pub use live::{merge_patch, with_declared, with_transition_times, without_own};
pub use managed::{is_applied_by, is_only_writer, status_writers};
use serde_json::{Map, Value};

/// The annotation that names the unit that declared an object: `SNIPPET/KIND/NAMESPACE/NAME` if its item is an object.
pub const UNIT_ANNOTATION: &str = "haptic.rs/unit";

/// The fields of a status.
pub type Fields = Map<String, Value>;

/// The newest declarations, and those that every pod has acknowledged.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    pub newest: Declarations,
    /// `None` until the pods have acknowledged a render of this leader.
    pub deployed: Option<Declarations>,
}

// === impl Progress ===

impl Progress {
    /// Returns the keys whose status may differ from that of `earlier`. A key can appear twice.
    pub fn statuses_changed_since(&self, earlier: &Self) -> Vec<ObjectKey> {
        let mut keys = self.newest.statuses_changed_since(&earlier.newest);
        match (&earlier.deployed, &self.deployed) {
            (Some(before), Some(now)) => keys.extend(now.statuses_changed_since(before)),
            (None, None) => {}
            _ => keys.extend(self.newest.statuses.keys().cloned()),
        }
        keys
    }

    /// Returns for each layer of `declared` whether it applies.
    ///
    /// Until the first acknowledgement, a `deployed` layer applies if `live` already has it. A failover or a restart
    /// would otherwise withdraw it from every object.
    pub fn applying(&self, key: &ObjectKey, declared: &DeclaredStatus, live: &Fields) -> Vec<bool> {
        let applies = |layer: &StatusLayer| match &self.deployed {
            _ if layer.phase != StatusPhase::Deployed => true,
            Some(deployed) => deployed
                .statuses
                .get(key)
                .is_some_and(|deployed| deployed.subject == declared.subject && deployed.layers.contains(layer)),
            None => layers::is_part_of(&layer.fields, live),
        };
        declared.layers.iter().map(applies).collect()
    }
}

/// Merges the layers that apply.
pub fn merged_status(declared: &DeclaredStatus, applying: &[bool]) -> Fields {
    let mut fields = Fields::new();
    for (layer, _) in declared.layers.iter().zip(applying).filter(|(_, applies)| **applies) {
        layers::overlay(&mut fields, &layer.fields);
    }
    fields
}

/// Returns every status as it is after a deployment, by `RESOURCE/NAMESPACE/NAME` and with sorted fields.
pub fn deployed_statuses(declarations: &Declarations) -> BTreeMap<String, Value> {
    let status = |declared: &DeclaredStatus| {
        let mut fields = merged_status(declared, &vec![true; declared.layers.len()]);
        fields.retain(|_, value| !value.is_null());
        sorted(Value::Object(fields))
    };
    declarations
        .statuses
        .iter()
        .map(|(key, declared)| (key.to_string(), status(declared)))
        .collect()
}

/// Returns every owned object by `RESOURCE/NAMESPACE/NAME`, with sorted fields and without the values of Secrets.
pub fn printable_objects(declarations: &Declarations) -> BTreeMap<String, Value> {
    let printable = |declared: &DeclaredObject| {
        let mut manifest = (*declared.manifest).clone();
        for field in ["data", "stringData"]
            .into_iter()
            .filter(|_| &*declared.object.kind == "Secret")
        {
            let values = manifest.get_mut(field).and_then(Value::as_object_mut);
            values
                .into_iter()
                .flat_map(Map::values_mut)
                .for_each(|value| *value = "<redacted>".into());
        }
        sorted(manifest)
    };
    declarations
        .objects
        .iter()
        .map(|(key, declared)| (key.to_string(), printable(declared)))
        .collect()
}

/// Returns the manifest with the annotation that protects it from pruning while its unit is skipped.
pub fn annotated_manifest(declared: &DeclaredObject) -> Value {
    let mut manifest = (*declared.manifest).clone();
    if let Some(unit) = &declared.unit {
        manifest["metadata"]["annotations"][UNIT_ANNOTATION] = Value::from(&**unit);
    }
    manifest
}

/// Returns the unit that declared an existing object, if that unit is now skipped.
pub fn skipped_unit<'a>(declarations: &Declarations, object: &'a Value) -> Option<&'a str> {
    let unit = object["metadata"]["annotations"][UNIT_ANNOTATION].as_str();
    unit.filter(|unit| declarations.skipped_units.contains(*unit))
}

/// Returns the object for which a unit declared an existing object, if the unit's item was an object.
pub fn declared_for(object: &Value) -> Option<ObjectRef> {
    let unit = object["metadata"]["annotations"][UNIT_ANNOTATION].as_str()?;
    let [name, namespace, kind, _snippet] = unit.rsplitn(4, '/').collect::<Vec<_>>().try_into().ok()?;
    let is_kind = kind.starts_with(|c: char| c.is_ascii_uppercase()) && kind.chars().all(|c| c.is_ascii_alphanumeric());
    // The key of a unit for a collected key ends with a JSON list.
    (is_kind && !name.ends_with(']')).then(|| ObjectRef::new(kind, namespace, name))
}

/// Returns whether `live` has every field of `declared`. The API server adds defaults and omits empty values.
pub fn is_subset(declared: &Value, live: &Value) -> bool {
    match (declared, live) {
        (Value::Object(fields), Value::Object(_) | Value::Null) => {
            fields.iter().all(|(name, value)| is_subset(value, &live[name]))
        }
        (Value::Array(items), Value::Array(live)) => {
            items.len() == live.len() && items.iter().zip(live).all(|(item, live)| is_subset(item, live))
        }
        (Value::Array(items), Value::Null) => items.is_empty(),
        _ => declared == live,
    }
}

fn sorted(mut value: Value) -> Value {
    value.sort_all_objects();
    value
}

#[cfg(test)]
mod tests;
