//! The CRD of RoutePolicy. The libraries implement the kind, so its fields come from the declarations of the options.

mod fields;
mod messages;

use haptic_config::BundledLibrary;
use serde_json::Value;

pub const KIND: &str = "RoutePolicy";
pub const API_VERSION: &str = "haptic.rs/v1alpha1";

/// The JSON pointer from the definition to the schema of `spec`.
pub(crate) const SPEC_SCHEMA: &str = "/spec/versions/0/schema/openAPIV3Schema/properties/spec";

/// Returns the definition for the API server.
pub fn published() -> Value {
    let mut definition = definition();
    messages::replace_patterns(definition.pointer_mut(SPEC_SCHEMA).expect("the definition has a spec"));
    definition
}

/// Returns the definition with patterns, which haptic can check without CEL.
pub fn definition() -> Value {
    let mut documents = haptic_api::yaml::read(include_str!("route_policy/definition.yaml")).expect("the file is YAML");
    let mut definition = documents.remove(0).into_value();
    let library = BundledLibrary::find("annotations")
        .expect("the library is bundled")
        .object()
        .value();
    let spec = definition.pointer_mut(SPEC_SCHEMA).expect("the definition has a spec");
    for (name, schema) in fields::all(&library["spec"]["extraContext"]["annotation_forms"]) {
        spec["properties"][name] = schema;
    }
    definition
}
