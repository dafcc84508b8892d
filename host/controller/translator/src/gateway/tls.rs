//! The field `spec.tls` of a Gateway.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{
    gateway::objects::{Reference, read},
    translation::{Parsed, Result},
};

const INSECURE_FALLBACK: &str = "AllowInsecureFallback";

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct GatewayTls {
    pub(super) frontend: FrontendTls,
    pub(super) backend: BackendTls,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct BackendTls {
    pub(super) client_certificate_ref: Parsed<Option<Reference>>,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct FrontendTls {
    default: PortTls,
    per_port: Vec<PortOverride>,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct PortOverride {
    port: Option<u64>,
    tls: PortTls,
}

/// The validation of the client certificates on a port.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct PortTls {
    /// The unit of each port parses it, so that an error costs only that port.
    validation: Value,
}

// === impl FrontendTls ===

impl FrontendTls {
    pub(super) fn for_port(&self, port: u64) -> &PortTls {
        self.override_for(port).unwrap_or(&self.default)
    }

    /// Returns whether an entry of `perPort`, as opposed to the default, requires client certificates on a port.
    pub(super) fn requires_clients_on(&self, port: u64) -> bool {
        let mode = self.override_for(port).and_then(PortTls::mode);
        mode.is_some_and(|mode| mode != INSECURE_FALLBACK)
    }

    /// Returns whether any port accepts clients without a valid certificate.
    pub(super) fn has_insecure_fallback(&self) -> bool {
        let overrides = self.per_port.iter().map(|entry| &entry.tls);
        overrides
            .chain([&self.default])
            .any(|tls| tls.mode() == Some(INSECURE_FALLBACK))
    }

    fn override_for(&self, port: u64) -> Option<&PortTls> {
        let entry = self.per_port.iter().find(|entry| entry.port == Some(port))?;
        Some(&entry.tls)
    }
}

// === impl PortTls ===

impl PortTls {
    /// Returns `None` if clients are not validated.
    pub(super) fn mode(&self) -> Option<&str> {
        if self.validation.is_null() || self.validation.as_object().is_some_and(Map::is_empty) {
            return None;
        }

        let mode = self.validation["mode"].as_str().filter(|mode| !mode.is_empty());
        Some(mode.unwrap_or("AllowValidOnly"))
    }

    pub(super) fn ca_references(&self) -> Result<Vec<Reference>> {
        read("caCertificateRefs", &self.validation["caCertificateRefs"])
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::gateway::{claims::claim_for_gateway, tests::run};

    #[test]
    fn a_gateway_is_not_served_without_a_validation_that_has_the_wrong_form() {
        let tls = json!({ "validation": { "caCertificateRefs": [{ "kind": "ConfigMap", "name": "ca" }] } });
        for (per_port, is_served) in [
            (json!([{ "port": 443, "tls": tls }]), true),
            (json!([{ "port": "443", "tls": tls }]), false),
            (json!({ "port": 443, "tls": tls }), false),
        ] {
            let gateway = json!({ "spec": { "tls": { "frontend": { "perPort": per_port } } } });
            assert_eq!(
                run(claim_for_gateway, &gateway, &json!({})).has_succeeded,
                is_served,
                "{per_port}"
            );
        }
    }
}
