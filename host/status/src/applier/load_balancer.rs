//! The load balancer status of an Ingress.
//!
//! A merge patch replaces the whole list of entries, including those of other controllers. The `k8s-openapi` types
//! would drop the fields that a newer Kubernetes version adds to them, so these types keep all other fields as JSON.

use std::{net::IpAddr, sync::Arc};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The `status` of an Ingress.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct IngressStatus {
    pub(super) load_balancer: LoadBalancer,
}

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct LoadBalancer {
    pub(super) ingress: Vec<LoadBalancerEntry>,
}

/// One address in `status.loadBalancer.ingress`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct LoadBalancerEntry {
    #[serde(skip_serializing_if = "Option::is_none")]
    ip: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hostname: Option<String>,
    #[serde(flatten)]
    other_fields: Map<String, Value>,
}

// === impl LoadBalancerEntry ===

impl LoadBalancerEntry {
    /// Builds the entry for an IP address or a hostname.
    pub(super) fn new(address: &str) -> Self {
        match address.parse::<IpAddr>() {
            Ok(_) => Self { ip: Some(address.to_owned()), ..Self::default() },
            Err(_) => Self { hostname: Some(address.to_owned()), ..Self::default() },
        }
    }

    pub(super) fn address(&self) -> Option<Arc<str>> {
        ip_or_hostname(self.ip.as_deref(), self.hostname.as_deref())
    }
}

/// Returns the address of a load balancer entry: its IP, or else its hostname.
pub(super) fn ip_or_hostname(ip: Option<&str>, hostname: Option<&str>) -> Option<Arc<str>> {
    [ip, hostname].into_iter().flatten().find(|address| !address.is_empty()).map(Arc::from)
}

#[cfg(test)]
mod tests;
