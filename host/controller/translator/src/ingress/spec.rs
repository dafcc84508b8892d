//! The spec of an Ingress. A field whose wrong type affects only one path or certificate accepts any value.

use std::collections::BTreeSet;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Value, json};

use crate::{
    services::PortReference,
    translation::{Parsed, Result, non_empty, to_text},
};

/// The fields of an Ingress that routes depend on.
#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Spec {
    pub(super) ingress_class_name: Option<TextField>,
    pub(super) rules: Vec<Rule>,
    pub(super) default_backend: Option<IngressBackend>,
    pub(super) tls: Vec<Tls>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Rule {
    pub(super) host: Option<TextField>,
    http: Http,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
struct Http {
    paths: Vec<Path>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Path {
    #[serde(rename = "path")]
    written: Option<TextField>,
    #[serde(rename = "pathType")]
    pub(super) kind: PathKind,
    pub(crate) backend: IngressBackend,
}

#[derive(Clone, Copy, Default, PartialEq, Deserialize)]
#[serde(from = "TextField")]
pub(super) enum PathKind {
    Exact,
    Prefix,
    ImplementationSpecific,
    #[default]
    Unknown,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(from = "Value", rename_all = "lowercase")]
pub(crate) enum IngressBackend {
    /// It has no field.
    #[default]
    Empty,
    Service(ServiceRef),
    /// It names a resource, or a Service without a name.
    Unsupported,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct ServiceRef {
    pub(crate) name: String,
    #[serde(default, serialize_with = "serialize_port", deserialize_with = "deserialize_port")]
    pub(crate) port: PortReference,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Tls {
    pub(super) hosts: TlsHosts,
    pub(super) secret_name: Option<TextField>,
}

#[derive(Clone, Deserialize)]
#[serde(from = "Value")]
pub(super) enum TlsHosts {
    List(Vec<TextField>),
    /// The JSON of a value that is not a list.
    WrongType(String),
}

/// A field that must be a string.
#[derive(Clone, Deserialize)]
#[serde(from = "Value")]
pub(super) enum TextField {
    Text(String),
    /// The JSON of any other value.
    WrongType(String),
}

/// Reads a `ServiceBackendPort`. Its name has precedence over its number.
fn read_port(port: &Value) -> PortReference {
    let name = port.get("name").filter(|name| !name.is_null() && *name != "");
    let given = name.unwrap_or(&port["number"]);
    if given.is_null() {
        return PortReference::Missing;
    }

    given
        .as_i64()
        .map_or_else(|| PortReference::Name(to_text(given)), PortReference::Number)
}

fn deserialize_port<'de, D: Deserializer<'de>>(deserializer: D) -> std::result::Result<PortReference, D::Error> {
    Ok(read_port(&Value::deserialize(deserializer)?))
}

/// Writes a `ServiceBackendPort`.
fn serialize_port<S: Serializer>(port: &PortReference, serializer: S) -> std::result::Result<S::Ok, S::Error> {
    match port {
        PortReference::Missing => serializer.serialize_none(),
        PortReference::Number(number) => json!({ "number": number }).serialize(serializer),
        PortReference::Name(name) => json!({ "name": name }).serialize(serializer),
    }
}

// === impl Spec ===

impl Spec {
    /// Returns the spec of the unit's Ingress, or the error that fails the unit.
    pub(crate) fn read(Parsed(spec): Parsed<Self>) -> Result<Self> {
        Ok(spec.map_err(|error| format!("spec: {error}"))?)
    }

    pub(crate) fn class_name(&self) -> Option<&str> {
        self.ingress_class_name.as_ref()?.as_str()
    }

    /// Returns the host of each rule, which is empty for a rule without one.
    pub(crate) fn hosts(&self) -> impl Iterator<Item = &str> {
        self.rules.iter().map(Rule::host)
    }

    /// Returns the hosts that the entries of `tls` list.
    pub(crate) fn tls_hosts(&self) -> impl Iterator<Item = &str> {
        self.tls.iter().flat_map(Tls::hosts)
    }

    pub(crate) fn paths(&self) -> impl Iterator<Item = &Path> {
        self.rules.iter().flat_map(Rule::paths)
    }

    pub(crate) fn services(&self) -> impl Iterator<Item = &ServiceRef> {
        self.paths()
            .map(|path| &path.backend)
            .chain(&self.default_backend)
            .filter_map(IngressBackend::service)
    }

    /// Returns the distinct hosts that have rules or the default backend.
    pub(crate) fn served_hosts(&self) -> Vec<String> {
        if self.rules.is_empty() && self.has_default_backend() {
            return vec![String::new()];
        }

        let mut seen = BTreeSet::new();
        let distinct = self.hosts().filter(|host| seen.insert(*host));
        distinct.map(str::to_owned).collect()
    }

    pub(crate) fn has_default_backend(&self) -> bool {
        !matches!(self.default_backend, None | Some(IngressBackend::Empty))
    }

    pub(crate) fn has_tls(&self) -> bool {
        !self.tls.is_empty()
    }

    /// Returns each path with the host of its rule.
    pub(crate) fn host_paths(&self) -> impl Iterator<Item = (&str, &Path)> {
        self.rules
            .iter()
            .flat_map(|rule| rule.paths().iter().map(|path| (rule.host(), path)))
    }

    /// Returns the hosts of the rules that have one.
    pub(super) fn named_hosts(&self) -> impl Iterator<Item = &str> {
        self.hosts().filter(|host| !host.is_empty())
    }

    /// Counts the hosts of all TLS entries. An entry without hosts has those of all rules.
    pub(super) fn count_certificate_hosts(&self) -> usize {
        let counts = self.tls.iter().map(|tls| match tls.hosts().count() {
            0 => self.rules.len(),
            listed => listed,
        });
        counts.sum()
    }

    /// Returns each entry of `tls` with its hosts, which are those of the rules unless it lists any.
    pub(super) fn certificates(&self) -> impl Iterator<Item = (&Tls, Vec<&str>)> {
        self.tls.iter().map(|tls| {
            let listed = non_empty(tls.hosts().collect());
            (tls, listed.unwrap_or_else(|| self.named_hosts().collect()))
        })
    }
}

// === impl Rule ===

impl Rule {
    /// Returns the host. One that is not a string is an invalid name.
    pub(super) fn host(&self) -> &str {
        match &self.host {
            None => "",
            Some(TextField::Text(host)) => host,
            Some(TextField::WrongType(_)) => "(not a string)",
        }
    }

    pub(super) fn paths(&self) -> &[Path] {
        &self.http.paths
    }
}

// === impl Path ===

impl Path {
    pub(crate) fn written(&self) -> Option<String> {
        self.written.as_ref().map(|path| path.written().to_owned())
    }

    /// Returns whether ingress-nginx makes two locations of the path: one as it is, and one with a slash appended.
    pub(crate) fn is_split_by_nginx(&self) -> bool {
        self.kind == PathKind::Prefix && !self.text().ends_with('/')
    }

    /// Returns the path as it is written, or its default.
    pub(crate) fn text(&self) -> &str {
        let written = self.written.as_ref().map(TextField::written);
        written.filter(|text| !text.is_empty()).unwrap_or("/")
    }
}

// === impl PathKind ===

impl From<TextField> for PathKind {
    fn from(field: TextField) -> Self {
        match field.as_str() {
            Some("Exact") => Self::Exact,
            Some("Prefix") => Self::Prefix,
            Some("ImplementationSpecific") => Self::ImplementationSpecific,
            _ => Self::Unknown,
        }
    }
}

// === impl IngressBackend ===

impl IngressBackend {
    pub(crate) fn service(&self) -> Option<&ServiceRef> {
        match self {
            Self::Service(service) => Some(service),
            Self::Empty | Self::Unsupported => None,
        }
    }
}

impl From<Value> for IngressBackend {
    fn from(backend: Value) -> Self {
        if backend.as_object().is_none_or(serde_json::Map::is_empty) {
            return Self::Empty;
        }

        let service = &backend["service"];
        let Some(name) = service["name"].as_str() else {
            return Self::Unsupported;
        };
        Self::Service(ServiceRef {
            name: name.to_owned(),
            port: read_port(&service["port"]),
        })
    }
}

// === impl Tls ===

impl Tls {
    /// Returns the name of the Secret as it is written, unless it is empty.
    pub(super) fn secret(&self) -> Option<&str> {
        Some(self.secret_name.as_ref()?.written()).filter(|name| !name.is_empty())
    }

    fn hosts(&self) -> impl Iterator<Item = &str> {
        self.hosts.items().iter().filter_map(TextField::as_str)
    }
}

// === impl TlsHosts ===

impl TlsHosts {
    pub(super) fn items(&self) -> &[TextField] {
        match self {
            Self::List(hosts) => hosts,
            Self::WrongType(_) => &[],
        }
    }

    /// Returns each host as it is written, whatever its type.
    pub(super) fn written(&self) -> Vec<&str> {
        match self {
            Self::List(hosts) => hosts.iter().map(TextField::written).collect(),
            Self::WrongType(json) => vec![json],
        }
    }
}

impl Default for TlsHosts {
    fn default() -> Self {
        Self::List(Vec::new())
    }
}

impl From<Value> for TlsHosts {
    fn from(hosts: Value) -> Self {
        match hosts {
            Value::Null => Self::default(),
            Value::Array(hosts) => Self::List(hosts.into_iter().map(TextField::from).collect()),
            other => Self::WrongType(other.to_string()),
        }
    }
}

// === impl TextField ===

impl TextField {
    pub(super) fn as_str(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            Self::WrongType(_) => None,
        }
    }

    pub(super) fn written(&self) -> &str {
        let (Self::Text(text) | Self::WrongType(text)) = self;
        text
    }
}

impl From<Value> for TextField {
    fn from(value: Value) -> Self {
        match value {
            Value::String(text) => Self::Text(text),
            other => Self::WrongType(other.to_string()),
        }
    }
}
