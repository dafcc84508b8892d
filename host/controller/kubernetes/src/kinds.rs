//! The Kubernetes kinds that the controller accesses directly, and the conversion between their types and the JSON that
//! [`Objects`] sends and receives.

use haptic_api as api;
use haptic_model::Finding;
use haptic_store::WatchedResource;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{
    Deserialize, Serialize,
    de::{DeserializeOwned, IgnoredAny},
};
use serde_json::Value;

use crate::{Api, ApiError, MalformedResponse, Objects};

/// A kind and its API resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Kind {
    pub api_version: &'static str,
    pub name: &'static str,
    pub resources: &'static str,
}

/// An object of any kind without its spec. The spec is skipped because an invalid one must not prevent the status write
/// that reports it.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StatusObject<S> {
    #[serde(default)]
    pub api_version: String,
    #[serde(default)]
    pub kind: String,
    #[serde(default)]
    pub metadata: ObjectMeta,
    #[serde(default)]
    pub status: S,
}

pub const CONFIG: Kind = own("HAProxyTemplateConfig", "haproxytemplateconfigs");
pub const LIBRARY: Kind = own("HAProxyTemplateLibrary", "haproxytemplatelibraries");
pub const PLUGIN: Kind = own("HAProxyPlugin", "haproxyplugins");
pub const CFG: Kind = own("HAProxyCfg", "haproxycfgs");
pub const MAP_FILE: Kind = own("HAProxyMapFile", "haproxymapfiles");
pub const GENERAL_FILE: Kind = own("HAProxyGeneralFile", "haproxygeneralfiles");
pub const CRT_LIST_FILE: Kind = own("HAProxyCRTListFile", "haproxycrtlistfiles");
pub const SERVICE: Kind = Kind {
    api_version: "v1",
    name: "Service",
    resources: "services",
};
pub const SECRET: Kind = Kind {
    api_version: "v1",
    name: "Secret",
    resources: "secrets",
};
pub const POD: Kind = Kind {
    api_version: "v1",
    name: "Pod",
    resources: "pods",
};
pub const NODE: Kind = Kind {
    api_version: "v1",
    name: "Node",
    resources: "nodes",
};
pub const LEASE: Kind = Kind {
    api_version: "coordination.k8s.io/v1",
    name: "Lease",
    resources: "leases",
};
pub const EVENT: Kind = Kind {
    api_version: "events.k8s.io/v1",
    name: "Event",
    resources: "events",
};

/// The namespace for Events about cluster-scoped objects.
pub const CLUSTER_EVENT_NAMESPACE: &str = "default";

const fn own(name: &'static str, resources: &'static str) -> Kind {
    Kind {
        api_version: "haptic.rs/v1alpha1",
        name,
        resources,
    }
}

// === impl Kind ===

impl Kind {
    pub fn objects(self, api: &Api, namespace: &str) -> Objects {
        Objects::in_namespace(api, self.api_version, self.resources, namespace)
    }
}

/// Decodes an object that the API server returned. The error names the object.
pub fn decode<T: DeserializeOwned>(object: &Value) -> Result<T, ApiError> {
    T::deserialize(object).map_err(|source| {
        let name = object["metadata"]["name"].as_str().unwrap_or_default().to_owned();
        MalformedResponse::Schema { name, source }.into()
    })
}

/// Decodes only the metadata of an object of any kind.
pub fn decode_metadata(object: &Value) -> Result<ObjectMeta, ApiError> {
    decode::<StatusObject<IgnoredAny>>(object).map(|object| object.metadata)
}

/// Encodes an object or a patch as a request body.
pub fn to_json(object: &impl Serialize) -> Value {
    serde_json::to_value(object).expect("Kubernetes objects are plain data")
}

/// Builds a watch for one named object, or for all objects of the kind in the namespace.
pub fn watched(
    name: &str,
    version: &str,
    resources: &str,
    kind: &str,
    namespace: &str,
    object: Option<&str>,
) -> Result<WatchedResource, Vec<Finding>> {
    let spec = api::WatchedResource {
        api_version: Some(version.to_owned()),
        resources: resources.to_owned(),
        kind: Some(kind.to_owned()),
        namespaces: vec![namespace.to_owned()],
        field_selector: object.map(|object| format!("metadata.name={object}")),
        ..api::WatchedResource::default()
    };
    WatchedResource::new(name, &spec, &[])
}

#[cfg(test)]
mod tests;
