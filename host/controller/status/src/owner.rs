//! Ownership of the objects that are garbage-collected with the configuration.

use haptic_kubernetes::kinds::CONFIG;
use haptic_model::ObjectRef;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};

use crate::config_state::ConfigOwner;

/// Returns the metadata of an object that is garbage-collected with the configuration.
pub fn owned_metadata(owner: &ConfigOwner, name: String) -> ObjectMeta {
    let reference = OwnerReference {
        api_version: CONFIG.api_version.to_owned(),
        kind: CONFIG.name.to_owned(),
        name: owner.name.to_string(),
        uid: owner.uid.to_string(),
        ..OwnerReference::default()
    };
    ObjectMeta {
        name: Some(name),
        namespace: Some(owner.namespace.to_string()),
        owner_references: Some(vec![reference]),
        ..ObjectMeta::default()
    }
}

/// Returns the configuration as the object of a finding.
pub fn config_reference(owner: &ConfigOwner) -> ObjectRef {
    ObjectRef {
        kind: CONFIG.name.into(),
        namespace: owner.namespace.clone(),
        name: owner.name.clone(),
    }
}

/// Returns whether the object has an owner reference to the configuration.
pub fn is_owned_by(metadata: &ObjectMeta, owner: &ConfigOwner) -> bool {
    metadata
        .owner_references
        .iter()
        .flatten()
        .any(|reference| *reference.uid == *owner.uid)
}
