//! The Kubernetes kinds that the controller accesses directly, and the conversion between their types and the JSON that
//! [`Objects`] sends and receives.

use haptic_kubernetes::{Api, ApiError, MalformedResponse, Objects};
use haptic_model::ObjectRef;
use haptic_store::RawKey;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use serde::{
    Deserialize, Serialize,
    de::{DeserializeOwned, IgnoredAny},
};
use serde_json::Value;

use crate::{cluster::own_writes::OwnWrites, status::config_state::ConfigOwner};

/// A kind and its API resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Kind {
    pub(super) api_version: &'static str,
    pub(super) name: &'static str,
    pub(super) resources: &'static str,
}

/// An object of any kind without its spec. The spec is skipped because an invalid one must not prevent the status write
/// that reports it.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct StatusObject<S> {
    #[serde(default)]
    api_version: String,
    #[serde(default)]
    kind: String,
    #[serde(default)]
    pub(super) metadata: ObjectMeta,
    #[serde(default)]
    pub(super) status: S,
}

pub(super) const CONFIG: Kind = own("HAProxyTemplateConfig", "haproxytemplateconfigs");
pub(super) const PLUGIN: Kind = own("HAProxyPlugin", "haproxyplugins");
pub(super) const CFG: Kind = own("HAProxyCfg", "haproxycfgs");
pub(super) const MAP_FILE: Kind = own("HAProxyMapFile", "haproxymapfiles");
pub(super) const GENERAL_FILE: Kind = own("HAProxyGeneralFile", "haproxygeneralfiles");
pub(super) const CRT_LIST_FILE: Kind = own("HAProxyCRTListFile", "haproxycrtlistfiles");
pub(super) const INGRESS: Kind = Kind { api_version: "networking.k8s.io/v1", name: "Ingress", resources: "ingresses" };
pub(super) const SERVICE: Kind = Kind { api_version: "v1", name: "Service", resources: "services" };
pub(super) const SECRET: Kind = Kind { api_version: "v1", name: "Secret", resources: "secrets" };
pub(super) const POD: Kind = Kind { api_version: "v1", name: "Pod", resources: "pods" };
pub(super) const LEASE: Kind = Kind { api_version: "coordination.k8s.io/v1", name: "Lease", resources: "leases" };
pub(super) const EVENT: Kind = Kind { api_version: "events.k8s.io/v1", name: "Event", resources: "events" };

/// The namespace for Events about cluster-scoped objects.
pub(super) const CLUSTER_EVENT_NAMESPACE: &str = "default";

const fn own(name: &'static str, resources: &'static str) -> Kind {
    Kind { api_version: "haptic.rs/v1alpha1", name, resources }
}

// === impl Kind ===

impl Kind {
    pub(super) fn objects(self, api: &Api, namespace: &str) -> Objects {
        Objects::in_namespace(api, self.api_version, self.resources, namespace)
    }
}

/// Decodes an object that the API server returned. The error names the object.
pub(super) fn decode<T: DeserializeOwned>(object: &Value) -> Result<T, ApiError> {
    T::deserialize(object).map_err(|source| {
        let name = object["metadata"]["name"].as_str().unwrap_or_default().to_owned();
        MalformedResponse::Schema { name, source }.into()
    })
}

/// Decodes only the metadata of an object of any kind.
pub(super) fn decode_metadata(object: &Value) -> Result<ObjectMeta, ApiError> {
    decode::<StatusObject<IgnoredAny>>(object).map(|object| object.metadata)
}

/// Encodes an object or a patch as a request body.
pub(super) fn to_json(object: &impl Serialize) -> Value {
    serde_json::to_value(object).expect("Kubernetes objects are plain data")
}

/// Returns the metadata of an object that is garbage-collected with the configuration.
pub(super) fn owned_metadata(owner: &ConfigOwner, name: String) -> ObjectMeta {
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
pub(super) fn config_reference(owner: &ConfigOwner) -> ObjectRef {
    ObjectRef { kind: CONFIG.name.into(), namespace: owner.namespace.clone(), name: owner.name.clone() }
}

/// Returns whether the object has an owner reference to the configuration.
pub(super) fn is_owned_by(metadata: &ObjectMeta, owner: &ConfigOwner) -> bool {
    metadata.owner_references.iter().flatten().any(|reference| *reference.uid == *owner.uid)
}

/// Records this version of the object as haptic's own write.
pub(super) fn record(own_writes: &OwnWrites, object: &StatusObject<IgnoredAny>) {
    let StatusObject { api_version, kind, metadata, .. } = object;
    let Some(version) = &metadata.resource_version else { return };
    let key = RawKey {
        group: api_version.split_once('/').map_or("", |(group, _)| group).into(),
        kind: kind.as_str().into(),
        namespace: metadata.namespace.as_deref().unwrap_or_default().into(),
        name: metadata.name.as_deref().unwrap_or_default().into(),
    };
    own_writes.record(key, version);
}

#[cfg(test)]
mod tests;
