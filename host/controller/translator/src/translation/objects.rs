//! The parts that all Kubernetes objects have.

use serde::{Deserialize, Deserializer, de::DeserializeOwned};
use serde_json::{Map, Value, value::RawValue};

use super::decode_set_fields;

/// The prefixes of the annotations of other ingress controllers.
const CONTROLLER_PREFIXES: [&str; 6] = [
    "nginx.ingress.kubernetes.io",
    "ingress.kubernetes.io",
    "haproxy.org",
    "haproxy.com",
    "haproxy-ingress.github.io",
    "haproxy-haptic.org",
];

#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Metadata {
    pub(crate) namespace: String,
    pub(crate) name: String,
    creation_timestamp: Option<String>,
    annotations: Option<Map<String, Value>>,
    pub(crate) labels: Value,
}

/// A part of an object, or why it has the wrong form. The rest of the object is read in either case.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Parsed<T>(pub(crate) Result<T, String>);

// === impl Parsed ===

impl<T> Parsed<T> {
    pub(crate) fn get(&self) -> Result<&T, String> {
        self.0.as_ref().map_err(Clone::clone)
    }
}

impl<T: Default> Default for Parsed<T> {
    fn default() -> Self {
        Self(Ok(T::default()))
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Parsed<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = Box::<RawValue>::deserialize(deserializer)?;
        Ok(Self(decode_set_fields(text.get())))
    }
}

// === impl Metadata ===

impl Metadata {
    /// Returns `NAMESPACE/NAME`.
    pub(crate) fn id(&self) -> String {
        format!("{}/{}", self.namespace, self.name)
    }

    pub(crate) fn creation_time(&self) -> Option<&str> {
        self.creation_timestamp.as_deref()
    }

    /// Returns a text that sorts by age. An object without a timestamp is the newest.
    pub(crate) fn created(&self) -> &str {
        self.creation_timestamp.as_deref().unwrap_or("~")
    }

    /// Returns a text that sorts by age, and then by namespace.
    pub(crate) fn age(&self) -> String {
        [self.created(), &self.namespace].concat()
    }

    pub(crate) fn annotations(&self) -> impl Iterator<Item = (&String, &Value)> {
        self.annotations.iter().flatten()
    }

    pub(crate) fn label_keys(&self) -> impl Iterator<Item = &str> {
        self.labels
            .as_object()
            .into_iter()
            .flat_map(Map::keys)
            .map(String::as_str)
    }

    pub(crate) fn take_annotations(&mut self) -> Map<String, Value> {
        self.annotations.take().unwrap_or_default()
    }

    pub(crate) fn annotation(&self, key: &str) -> Option<&Value> {
        self.annotations.as_ref()?.get(key)
    }
}

/// Returns the name of an annotation under the prefix of another ingress controller.
pub(crate) fn controller_key_name(key: &str) -> Option<&str> {
    key.split_once('/')
        .filter(|(prefix, _)| CONTROLLER_PREFIXES.contains(prefix))
        .map(|(_, name)| name)
}

/// Returns a string as it is, and any other value as JSON.
pub(crate) fn to_text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Removes the fields that are null, which in a Kubernetes object means that they are not set.
pub(crate) fn without_nulls(value: Value) -> Value {
    match value {
        Value::Array(items) => items.into_iter().map(without_nulls).collect(),
        Value::Object(fields) => fields
            .into_iter()
            .filter(|(_, field)| !field.is_null())
            .map(|(name, field)| (name, without_nulls(field)))
            .collect(),
        scalar => scalar,
    }
}
