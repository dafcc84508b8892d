//! The input of the units, and the fields of Gateways and ListenerSets.

use std::sync::Arc;

use serde::{
    Deserialize, Serialize,
    de::{DeserializeOwned, IgnoredAny},
};
use serde_json::{Map, Value};

use crate::{
    gateway::{permissions::AllowedNamespaces, sharing::SharingSettings, tls::GatewayTls},
    isolation::Isolation,
    stages::UnitItem,
    translation::{
        KeyPart, Metadata, Parsed, Result, Setting, Translation, decode_set_fields, parse,
        settings::{DEFAULT_ANNOTATIONS, GATEWAY_CONTROLLER, UNENFORCED_ACCESS_CONTROL, UnenforcedAccess},
        without_nulls,
    },
};

pub(crate) const GROUP: &str = "gateway.networking.k8s.io";

const BIND_ADDRESS: Setting<Option<String>> = Setting::new("bind_address");
const HTTP3: Setting<Http3> = Setting::new("http3");

/// The argument of a unit's function.
pub(crate) struct GatewayInput<T> {
    /// The unit's object or key, without the fields that are null.
    pub(crate) item: T,
    pub(crate) settings: Arc<GatewaySettings>,
}

pub(crate) struct GatewaySettings {
    /// The namespace of the installation.
    pub(crate) namespace: String,
    pub(crate) controller: String,
    pub(crate) bind_address: Option<String>,
    pub(crate) untrusted_tenants: bool,
    pub(crate) unenforced_access_control: UnenforcedAccess,
    /// Whether the setting `default_annotations` applies.
    pub(crate) has_defaults: bool,
    pub(crate) http3: bool,
    pub(crate) sharing: SharingSettings,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Http3 {
    enabled: bool,
}

/// An object with those fields of its spec that a step reads.
#[derive(Default, Deserialize)]
#[serde(default, bound = "S: DeserializeOwned + Default")]
pub(crate) struct ApiObject<S = IgnoredAny> {
    pub(crate) kind: String,
    metadata: Parsed<Metadata>,
    spec: Parsed<S>,
}

/// The spec of a ListenerSet. Its Gateway is known even if its listeners have the wrong form.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ListenerSetSpec {
    pub(crate) parent_ref: Parsed<Reference>,
    pub(crate) listeners: Parsed<Vec<Listener>>,
}

/// The spec of a Gateway, or of a ListenerSet in a step that treats both alike.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct GatewaySpec {
    pub(crate) gateway_class_name: String,
    pub(crate) parent_ref: Reference,
    pub(crate) listeners: Vec<Listener>,
    pub(crate) addresses: Vec<Address>,
    pub(crate) allowed_listeners: Allowed,
    pub(crate) infrastructure: Infrastructure,
    pub(crate) tls: GatewayTls,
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

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Infrastructure {
    pub(crate) labels: Map<String, Value>,
    pub(crate) annotations: Map<String, Value>,
    pub(crate) parameters_ref: Map<String, Value>,
}

/// A reference to a parent, a backend, a certificate or a target.
#[derive(Clone, Default, Deserialize)]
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

impl<T> GatewayInput<T> {
    pub(crate) fn new(translation: &mut Translation, item: T) -> Result<Self> {
        let settings = GatewaySettings::read(translation)?;
        Ok(Self { item, settings })
    }
}

impl<T: DeserializeOwned> UnitItem for GatewayInput<T> {
    fn read(translation: &mut Translation, item: &str) -> Result<Self> {
        Self::new(translation, decode_set_fields(item)?)
    }
}

// === impl ApiObject ===

impl<S> ApiObject<S> {
    pub(crate) fn metadata(&self) -> Result<&Metadata> {
        required("metadata", &self.metadata)
    }

    pub(crate) fn spec(&self) -> Result<&S> {
        required("spec", &self.spec)
    }

    /// Returns `None` for a spec of the wrong form.
    pub(crate) fn valid_spec(&self) -> Option<&S> {
        self.spec.0.as_ref().ok()
    }
}

/// Returns a part of an object. If it has the wrong form, the error starts with `field`.
pub(crate) fn required<'a, T>(field: &str, part: &'a Parsed<T>) -> Result<&'a T> {
    Ok(part.get().map_err(|error| format!("{field}: {error}"))?)
}

/// Returns the elements of a list that have the right form.
pub(crate) fn valid_items<T>(list: &Parsed<Vec<Parsed<T>>>) -> impl Iterator<Item = &T> {
    list.0.iter().flatten().flat_map(|element| &element.0)
}

// === impl GatewaySettings ===

impl GatewaySettings {
    /// Returns the settings, which are parsed once for each configuration.
    pub(crate) fn read(translation: &mut Translation) -> Result<Arc<Self>> {
        const NAME: &str = "gateway";
        if let Some(known) = translation.host.parsed_settings().get(NAME) {
            return Ok(known);
        }

        let settings = Arc::new(Self {
            namespace: translation.own_namespace()?,
            controller: GATEWAY_CONTROLLER.value(translation)?,
            bind_address: BIND_ADDRESS.value(translation)?,
            untrusted_tenants: Isolation::read(translation)? == Isolation::Strict,
            unenforced_access_control: UNENFORCED_ACCESS_CONTROL.value(translation)?,
            has_defaults: !DEFAULT_ANNOTATIONS.get(translation)?.is_empty(),
            http3: HTTP3.get(translation)?.enabled,
            sharing: SharingSettings::read(translation)?,
        });
        translation.host.parsed_settings().insert(NAME, Arc::clone(&settings));
        Ok(settings)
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
    /// Returns the port if it is a valid one.
    pub(crate) fn port_number(&self) -> Option<u64> {
        self.port.as_u64().filter(|port| (1..=65_535).contains(port))
    }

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
    /// Returns the field `namespaces`, which is `default` without its field `from`.
    pub(crate) fn namespaces(&self, default: AllowedNamespaces) -> AllowedNamespaces {
        let Some(from) = self.namespaces.get("from") else {
            return default;
        };

        match from.as_str() {
            Some("All") => AllowedNamespaces::All,
            Some("Same") => AllowedNamespaces::Same,
            Some("None") => AllowedNamespaces::None,
            Some("Selector") => match self
                .namespaces
                .get("selector")
                .filter(|selector| selector.is_object())
                .map(parse)
            {
                Some(Ok(selector)) => AllowedNamespaces::Selector { selector },
                _ => AllowedNamespaces::Invalid,
            },
            _ => AllowedNamespaces::Invalid,
        }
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
