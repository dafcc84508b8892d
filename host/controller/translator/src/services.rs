//! Services and their EndpointSlices.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

use crate::translation::{Resource, Result, Translation};

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ServiceSpec {
    #[serde(rename = "type")]
    pub(crate) kind: String,
    pub(crate) ports: Vec<ServicePort>,
    #[serde(rename = "clusterIP")]
    pub(crate) cluster_ip: String,
    pub(crate) external_name: String,
    pub(crate) ip_families: Vec<String>,
    pub(crate) traffic_distribution: String,
    pub(crate) selector: BTreeMap<String, String>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ServicePort {
    pub(crate) name: String,
    /// 0 if it is not set.
    pub(crate) port: i64,
    pub(crate) target_port: PortReference,
    pub(crate) protocol: String,
    pub(crate) app_protocol: Option<String>,
}

/// A port as a route or a Service names it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(untagged, expecting = "a port must be a number or a name")]
pub(crate) enum PortReference {
    #[default]
    Missing,
    Number(i64),
    Name(String),
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct EndpointSlice {
    pub(crate) address_type: String,
    pub(crate) ports: Vec<SlicePort>,
    pub(crate) endpoints: Vec<Endpoint>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct SlicePort {
    pub(crate) name: String,
    pub(crate) port: Option<i64>,
    pub(crate) protocol: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Endpoint {
    pub(crate) addresses: Vec<String>,
    pub(crate) conditions: Conditions,
    pub(crate) target_ref: Named,
    pub(crate) hints: Option<Hints>,
    pub(crate) zone: String,
    pub(crate) node_name: String,
}

#[derive(Clone, Copy, Default, Deserialize)]
pub(crate) struct Conditions {
    pub(crate) ready: Option<bool>,
    pub(crate) serving: Option<bool>,
    pub(crate) terminating: Option<bool>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Hints {
    pub(crate) for_zones: Vec<Named>,
    pub(crate) for_nodes: Vec<Named>,
}

/// A pod, a zone or a node.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Named {
    pub(crate) name: String,
}

// === impl ServiceSpec ===

impl ServiceSpec {
    /// Returns `None` only if the Service does not exist.
    pub(crate) fn read(translation: &mut Translation, namespace: &str, name: &str) -> Result<Option<Self>> {
        let key = [namespace, name];
        match translation.spec(Resource::Services, &key)? {
            Some(spec) => Ok(Some(spec)),
            None => Ok(translation.exists(Resource::Services, &key)?.then(Self::default)),
        }
    }

    pub(crate) fn is_external(&self) -> bool {
        self.kind == "ExternalName"
    }

    pub(crate) fn external_host(&self) -> Option<String> {
        let name = self.external_name.strip_suffix('.').unwrap_or(&self.external_name);
        self.is_external().then(|| name.to_lowercase())
    }

    pub(crate) fn tcp_ports(&self) -> impl Iterator<Item = &ServicePort> {
        self.ports
            .iter()
            .filter(|port| port.protocol != "UDP" && port.protocol != "SCTP")
    }
}

// === impl ServicePort ===

impl ServicePort {
    pub(crate) fn is(&self, wanted: &PortReference) -> bool {
        match wanted {
            PortReference::Missing => false,
            PortReference::Number(number) => self.port == *number,
            PortReference::Name(name) => !name.is_empty() && self.name == *name,
        }
    }
}

// === impl PortReference ===

impl fmt::Display for PortReference {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing => formatter.write_str("null"),
            Self::Number(number) => number.fmt(formatter),
            Self::Name(name) => formatter.write_str(name),
        }
    }
}

impl From<u64> for PortReference {
    fn from(number: u64) -> Self {
        Self::Number(i64::try_from(number).unwrap_or(i64::MAX))
    }
}

// === impl EndpointSlice ===

impl EndpointSlice {
    pub(crate) fn read_all(translation: &mut Translation, namespace: &str, service: &str) -> Result<Vec<Self>> {
        translation.objects(Resource::EndpointSlices, &[namespace, service])
    }

    pub(crate) fn has_ready_endpoint(&self) -> bool {
        self.endpoints.iter().any(Endpoint::is_ready)
    }
}

// === impl Endpoint ===

impl Endpoint {
    pub(crate) fn is_ready(&self) -> bool {
        self.conditions.ready != Some(false)
    }
}
