//! Finds unknown fields in Gateway API objects. Their values are left to the templates, which report them in the
//! object's status as the specification requires.

use std::{collections::BTreeMap, sync::LazyLock};

use serde_json::{Map, Value, json};

use crate::yaml;

/// The group and the slash of the kinds' `apiVersion`.
pub(super) const GROUP_PREFIX: &str = "gateway.networking.k8s.io/";

/// The release that `gateway.yaml` describes.
pub(super) const VERSION: &str = "1.7";

/// The schema of each kind. It has only `properties`.
static KINDS: LazyLock<BTreeMap<String, Value>> = LazyLock::new(|| {
    let mut documents = yaml::read(include_str!("gateway.yaml")).expect("the table is valid YAML");
    let kinds = documents.remove(0).into_value();
    kinds
        .as_object()
        .into_iter()
        .flatten()
        .map(|(kind, spec)| (kind.clone(), root_schema(spec)))
        .collect()
});

fn root_schema(spec: &Value) -> Value {
    let metadata = json!({ "annotations": null, "labels": null, "name": null, "namespace": null });
    let mut root =
        schema(&json!({ "apiVersion": null, "kind": null, "metadata": metadata, "spec": spec, "status": null }));

    // The metadata is validated as for every kind. Its fields are listed only to explain misplaced ones.
    root["properties"]["metadata"]["x-kubernetes-preserve-unknown-fields"] = Value::Bool(true);
    root
}

fn schema(fields: &Value) -> Value {
    let Some(fields) = fields.as_object() else {
        return json!({});
    };
    json!({ "properties": fields.iter().map(|(name, inner)| (name.clone(), schema(inner))).collect::<Map<_, _>>() })
}

/// Returns the kind that differs from the unknown kind `name` by case or by one character.
pub(super) fn misspelt_kind(name: &str) -> Option<&'static str> {
    if KINDS.contains_key(name) {
        return None;
    }

    let name = name.to_lowercase();
    let mut kinds = KINDS.keys().map(String::as_str);
    kinds.find(|kind| strsim::damerau_levenshtein(&name, &kind.to_lowercase()) <= 1)
}

pub(super) fn for_kind(name: &str) -> Option<&'static Value> {
    KINDS.get(name)
}
