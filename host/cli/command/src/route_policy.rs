//! The CRD of RoutePolicy. The libraries implement the kind, so its fields come from the declarations of the options.

mod fields;

use haptic_config::BundledLibrary;
use serde_json::Value;

pub const KIND: &str = "RoutePolicy";
pub const API_VERSION: &str = "haptic.rs/v1alpha1";

/// The JSON pointer from the definition to the schema of `spec`.
pub(crate) const SPEC_SCHEMA: &str = "/spec/versions/0/schema/openAPIV3Schema/properties/spec";

/// Returns the CustomResourceDefinition.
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
