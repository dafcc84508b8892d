//! A list of load balancer addresses in an object's status.
//!
//! A merge patch replaces the whole list of entries, including those of other controllers. The `k8s-openapi` types
//! would drop the fields that a newer Kubernetes version adds to them, so these types keep all other fields as JSON.

use std::{net::IpAddr, sync::Arc};

use haptic_config::AddressList;
use haptic_kubernetes::kinds::to_json;
use haptic_store::Object;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The API resource and the field of an address list.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ListLocation {
    pub(super) api_version: String,
    pub(super) resources: String,
    /// The path below `status`.
    pub(super) fields: Vec<String>,
}

/// One address in the list.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct LoadBalancerEntry {
    #[serde(skip_serializing_if = "Option::is_none")]
    ip: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hostname: Option<String>,
    #[serde(flatten)]
    other_fields: Map<String, Value>,
}

// === impl ListLocation ===

impl ListLocation {
    /// Takes the API version from one of the watched objects, because a watch may list several.
    pub(super) fn new(list: &AddressList, object: &Arc<Object>) -> Option<Self> {
        let api_version = object.as_value().get_attr("apiVersion").ok()?.as_str()?.to_owned();
        Some(Self {
            api_version,
            resources: list.resources.clone(),
            fields: list.fields.clone(),
        })
    }

    pub(super) fn stored_entries(&self, object: &Arc<Object>) -> serde_json::Result<Vec<LoadBalancerEntry>> {
        self.entries(&serde_json::to_value(object.as_value().get_attr("status").ok())?)
    }

    pub(super) fn entries(&self, status: &Value) -> serde_json::Result<Vec<LoadBalancerEntry>> {
        Option::deserialize(self.fields.iter().fold(status, |value, field| &value[field]))
            .map(Option::unwrap_or_default)
    }

    /// Returns `status` with other entries.
    pub(super) fn replace(&self, status: &Value, entries: &[LoadBalancerEntry]) -> Value {
        let mut status = status.clone();
        let list = self.fields.iter().fold(&mut status, |value, field| {
            if !value.is_object() {
                *value = Value::Null;
            }
            &mut value[field]
        });
        *list = to_json(&entries);
        status
    }
}

// === impl LoadBalancerEntry ===

impl LoadBalancerEntry {
    /// Builds the entry for an IP address or a hostname.
    pub(super) fn new(address: &str) -> Self {
        match address.parse::<IpAddr>() {
            Ok(_) => Self {
                ip: Some(address.to_owned()),
                ..Self::default()
            },
            Err(_) => Self {
                hostname: Some(address.to_owned()),
                ..Self::default()
            },
        }
    }

    pub(super) fn address(&self) -> Option<Arc<str>> {
        ip_or_hostname(self.ip.as_deref(), self.hostname.as_deref())
    }
}

/// Returns the address of a load balancer entry: its IP, or else its hostname.
pub(super) fn ip_or_hostname(ip: Option<&str>, hostname: Option<&str>) -> Option<Arc<str>> {
    [ip, hostname]
        .into_iter()
        .flatten()
        .find(|address| !address.is_empty())
        .map(Arc::from)
}

#[cfg(test)]
mod tests;
