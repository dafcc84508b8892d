//! The input of every unit, and the fields of Gateways and ListenerSets.

use crate::translation::{KeyPart, Metadata, Query, Result, Translation, parse, without_nulls};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Map, Value};

use crate::gateway::sharing::SharingSettings;

pub(crate) const GROUP: &str = "gateway.networking.k8s.io";

pub(crate) struct GatewayInput {
    /// The unit's object or key.
    pub(crate) item: Value,
    pub(crate) settings: GatewaySettings,
}

pub(crate) struct GatewaySettings {
    /// The namespace of the installation.
    pub(crate) namespace: String,
    pub(crate) controller: String,
    pub(crate) bind_address: Option<String>,
    pub(crate) untrusted_tenants: bool,
    pub(crate) unenforced_access_control: String,
    /// Whether the setting `default_annotations` applies.
    pub(crate) has_defaults: bool,
    pub(crate) http3: bool,
    pub(crate) sharing: SharingSettings,
}

/// The spec of a Gateway or a ListenerSet.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct GatewaySpec {
    pub(crate) gateway_class_name: String,
    pub(crate) parent_ref: Reference,
    pub(crate) listeners: Vec<Listener>,
    pub(crate) addresses: Vec<Address>,
    pub(crate) allowed_listeners: Allowed,
    pub(crate) infrastructure: Infrastructure,
    pub(crate) tls: Value,
    pub(crate) default_scope: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Listener {
    pub(crate) name: String,
    pub(crate) protocol: String,
    pub(crate) port: Value,
    pub(crate) hostname: String,
    pub(crate) tls: ListenerTls,
    pub(crate) allowed_routes: Allowed,
    pub(crate) filters: Map<String, Value>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ListenerTls {
    pub(crate) mode: String,
    pub(crate) certificate_refs: Vec<Reference>,
    pub(crate) options: Map<String, Value>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Allowed {
    namespaces: Map<String, Value>,
    pub(crate) kinds: Vec<Reference>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Address {
    #[serde(rename = "type")]
    pub(crate) kind: String,
    pub(crate) value: String,
    pub(crate) routability: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Infrastructure {
    pub(crate) labels: Map<String, Value>,
    pub(crate) annotations: Map<String, Value>,
    pub(crate) parameters_ref: Map<String, Value>,
}

/// A reference to a parent, a backend, a certificate or a target.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Reference {
    pub(crate) group: Option<String>,
    pub(crate) kind: String,
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) section_name: String,
    pub(crate) port: Value,
}

/// The protocols whose listeners can share a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ProtocolFamily {
    Http,
    Tls,
    Tcp,
}

/// What a listener does with a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ListenerMode {
    Http,
    Https,
    Tcp,
    Passthrough,
    Terminate,
}

// === impl GatewayInput ===

impl GatewayInput {
    pub(crate) fn read(translation: &mut Translation, item: Value) -> Result<Self> {
        let settings = GatewaySettings {
            namespace: translation.own_namespace()?,
            controller: translation.setting("gateway_controller")?,
            bind_address: translation.setting("bind_address")?,
            untrusted_tenants: translation.setting("untrusted_tenants")?,
            unenforced_access_control: translation.setting("unenforced_access_control")?,
            has_defaults: !translation.default_annotations().is_empty() && translation.count_vocabularies()? > 0,
            http3: translation.get(Query::setting("http3").field(&["enabled"]))?,
            sharing: SharingSettings::read(translation)?,
        };
        Ok(Self { item, settings })
    }

    pub(crate) fn kind(&self) -> &str {
        self.item["kind"].as_str().unwrap_or_default()
    }

    pub(crate) fn metadata(&self) -> Result<Metadata> {
        Ok(parse(&self.item["metadata"]).map_err(|error| format!("metadata: {error}"))?)
    }

    pub(crate) fn spec<T: DeserializeOwned + Default>(&self) -> Result<T> {
        read("spec", &self.item["spec"])
    }
}

/// Parses a field of an object. A field that is not set has its default.
pub(crate) fn read<T: DeserializeOwned + Default>(field: &str, value: &Value) -> Result<T> {
    if value.is_null() {
        return Ok(T::default());
    }
    Ok(parse(&without_nulls(value.clone())).map_err(|error| format!("{field}: {error}"))?)
}

pub(crate) fn or_default<'a>(text: &'a str, default: &'a str) -> &'a str {
    if text.is_empty() { default } else { text }
}

pub(crate) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

// === impl Listener ===

impl Listener {
    pub(crate) fn family(&self) -> Option<ProtocolFamily> {
        match self.protocol.as_str() {
            "HTTP" => Some(ProtocolFamily::Http),
            "HTTPS" | "TLS" => Some(ProtocolFamily::Tls),
            "TCP" => Some(ProtocolFamily::Tcp),
            _ => None,
        }
    }

    pub(crate) fn mode(&self) -> ListenerMode {
        match self.protocol.as_str() {
            "HTTP" => ListenerMode::Http,
            "HTTPS" => ListenerMode::Https,
            "TCP" => ListenerMode::Tcp,
            _ if self.tls.mode == "Passthrough" => ListenerMode::Passthrough,
            _ => ListenerMode::Terminate,
        }
    }
}

// === impl Allowed ===

impl Allowed {
    /// Returns the field `namespaces`, with a default for its field `from`.
    pub(crate) fn namespaces(&self, default: &str) -> Value {
        let mut namespaces = self.namespaces.clone();
        namespaces.entry("from").or_insert(default.into());
        namespaces.into()
    }
}

// === impl Reference ===

impl Reference {
    pub(crate) fn is_core(&self) -> bool {
        self.group.as_ref().is_none_or(String::is_empty)
    }

    pub(crate) fn is_gateway_api(&self) -> bool {
        self.group.as_ref().is_none_or(|group| group == GROUP)
    }

    pub(crate) fn kind_or<'a>(&'a self, default: &'a str) -> &'a str {
        or_default(&self.kind, default)
    }

    pub(crate) fn namespace_or<'a>(&'a self, own: &'a str) -> &'a str {
        or_default(&self.namespace, own)
    }
}

// === impl ProtocolFamily ===

impl KeyPart<Self> for ProtocolFamily {}

// === impl ListenerMode ===

impl KeyPart<Self> for ListenerMode {}

impl ListenerMode {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Https => "https",
            Self::Tcp => "tcp",
            Self::Passthrough => "passthrough",
            Self::Terminate => "terminate",
        }
    }

    pub(crate) fn terminates_tls(self) -> bool {
        matches!(self, Self::Https | Self::Terminate)
    }
}
