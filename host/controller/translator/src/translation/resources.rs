//! Reads watched objects into typed values. A value of another type fails the unit, and never counts as absent.

use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{DeserializeOwned, Error as _},
};

use super::{Result, Stop, Translation, decode_set_fields};

/// A resource that the bundled libraries watch. In JSON, it is the name of the watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Resource {
    BackendTlsPolicies,
    ConfigMaps,
    CustomResourceDefinitions,
    EndpointSlices,
    GatewayClasses,
    Gateways,
    GrpcRoutes,
    HttpRoutes,
    IngressClasses,
    Ingresses,
    ListenerSets,
    Namespaces,
    ReferenceGrants,
    RoutePolicies,
    Secrets,
    Services,
    TcpRoutes,
    TlsRoutes,
}

/// Each resource in the order of the variants, with the name of its watch and its kind.
const NAMES: [(Resource, &str, &str); 18] = [
    (Resource::BackendTlsPolicies, "backendtlspolicies", "BackendTLSPolicy"),
    (Resource::ConfigMaps, "configmaps", "ConfigMap"),
    (
        Resource::CustomResourceDefinitions,
        "customresourcedefinitions",
        "CustomResourceDefinition",
    ),
    (Resource::EndpointSlices, "endpointslices", "EndpointSlice"),
    (Resource::GatewayClasses, "gatewayclasses", "GatewayClass"),
    (Resource::Gateways, "gateways", "Gateway"),
    (Resource::GrpcRoutes, "grpcroutes", "GRPCRoute"),
    (Resource::HttpRoutes, "httproutes", "HTTPRoute"),
    (Resource::IngressClasses, "ingressclasses", "IngressClass"),
    (Resource::Ingresses, "ingresses", "Ingress"),
    (Resource::ListenerSets, "listenersets", "ListenerSet"),
    (Resource::Namespaces, "namespaces", "Namespace"),
    (Resource::ReferenceGrants, "referencegrants", "ReferenceGrant"),
    (Resource::RoutePolicies, "haptic_routepolicies", "RoutePolicy"),
    (Resource::Secrets, "secrets", "Secret"),
    (Resource::Services, "services", "Service"),
    (Resource::TcpRoutes, "tcproutes", "TCPRoute"),
    (Resource::TlsRoutes, "tlsroutes", "TLSRoute"),
];

fn unreadable(subject: &str, error: &str) -> Stop {
    format!("cannot read {subject}: {error}").into()
}

// === impl Resource ===

impl Resource {
    pub(crate) const fn name(self) -> &'static str {
        NAMES[self as usize].1
    }

    pub(crate) const fn kind(self) -> &'static str {
        NAMES[self as usize].2
    }

    /// Finds a resource by its kind or by the name of its watch.
    pub(crate) fn find(text: &str) -> Option<Self> {
        let (resource, ..) = NAMES.iter().find(|(_, name, kind)| text == *name || text == *kind)?;
        Some(*resource)
    }

    fn parse<T: DeserializeOwned>(self, key: &[&str], text: &str) -> Result<T> {
        decode_set_fields(text).map_err(|error| unreadable(&format!("{} {}", self.kind(), key.join("/")), &error))
    }
}

impl Serialize for Resource {
    fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for Resource {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        Self::find(&name).ok_or_else(|| D::Error::custom(format!("unknown resource `{name}`")))
    }
}

// === impl Translation ===

impl Translation<'_> {
    pub(crate) fn is_watched(&mut self, resource: Resource) -> Result<bool> {
        Ok(self.host.is_watched(resource.name())?)
    }

    pub(crate) fn exists(&mut self, resource: Resource, key: &[&str]) -> Result<bool> {
        Ok(self.host.object(resource.name(), key, &["metadata", "name"])?.is_some())
    }

    pub(crate) fn object<T: DeserializeOwned>(&mut self, resource: Resource, key: &[&str]) -> Result<Option<T>> {
        self.object_field(resource, key, &[])
    }

    pub(crate) fn spec<T: DeserializeOwned>(&mut self, resource: Resource, key: &[&str]) -> Result<Option<T>> {
        self.object_field(resource, key, &["spec"])
    }

    /// Returns one field, so that the rest of the object costs nothing.
    pub(crate) fn object_field<T: DeserializeOwned>(
        &mut self,
        resource: Resource,
        key: &[&str],
        path: &[&str],
    ) -> Result<Option<T>> {
        let text = self.host.object(resource.name(), key, path)?;
        text.map(|text| resource.parse(key, &text)).transpose()
    }

    /// Returns the keys of a map in an object, without its values.
    pub(crate) fn object_keys(&mut self, resource: Resource, key: &[&str], path: &[&str]) -> Result<Vec<String>> {
        Ok(self.host.object_keys(resource.name(), key, path)?)
    }

    /// Returns the objects whose index starts with `prefix`. The unit depends on all of them, so a prefix that is only a
    /// namespace makes its work grow with that namespace. Use a collection then.
    pub(crate) fn objects<T: DeserializeOwned>(&mut self, resource: Resource, prefix: &[&str]) -> Result<Vec<T>> {
        let texts = self.host.objects(resource.name(), prefix, &[])?;
        texts.iter().map(|text| resource.parse(prefix, text)).collect()
    }

    /// Returns a field of the unit's item.
    pub(crate) fn item_field<T: DeserializeOwned>(&mut self, path: &[&str]) -> Result<Option<T>> {
        let parsed = self.host.item(path)?.map(|text| decode_set_fields(&text));
        parsed.transpose().map_err(|error| unreadable(&path.join("."), &error))
    }

    /// Returns one field of each element of a list in the unit's item. It is null for an element without that field.
    pub(crate) fn item_fields<T: DeserializeOwned>(&mut self, list: &[&str], field: &str) -> Result<Vec<T>> {
        let texts = self.host.item_fields(list, field)?;
        let parsed: std::result::Result<_, _> = texts.iter().map(|text| decode_set_fields(text)).collect();
        parsed.map_err(|error: String| unreadable(&list.join("."), &error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_resource_has_its_own_names() {
        for (resource, name, kind) in NAMES {
            assert_eq!((resource.name(), resource.kind()), (name, kind));
        }
    }
}
