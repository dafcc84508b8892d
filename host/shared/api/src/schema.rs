//! Schema fragments that cannot be derived.

use schemars::{Schema, SchemaGenerator, json_schema};

/// Returns the schema of an object with arbitrary fields.
pub(crate) fn free_object(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true })
}

/// Returns the schema of an arbitrary JSON value.
pub(crate) fn free_value(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "x-kubernetes-preserve-unknown-fields": true })
}

/// Returns the schema of test fixtures: lists of Kubernetes objects, keyed by watched resource name.
pub(crate) fn fixtures(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "additionalProperties": {
            "type": "array",
            "items": { "type": "object", "x-kubernetes-preserve-unknown-fields": true },
        },
    })
}

/// A list of Kubernetes objects of any kind.
pub(crate) fn manifests(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({ "type": "array", "items": { "type": "object", "x-kubernetes-preserve-unknown-fields": true } })
}
