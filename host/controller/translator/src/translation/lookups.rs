//! The lookups that a translation requests. The function `translate` or a snippet `_lookup-KIND` performs them.
//!
//! A lookup without a result yet returns null, so that one attempt can request many. Keys and certificates stay in the
//! templates, and only facts about them are returned.

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use crate::{Result, Stop, Translation, parse, without_nulls};

/// A kind of lookup, the name of a resource or collection, a key, and the path of the wanted field.
#[derive(Clone, Serialize)]
pub struct Query(&'static str, String, Value, Vec<Value>);

/// The CA certificates in a Secret or ConfigMap.
#[derive(Deserialize)]
pub struct Authority {
    pub has_certificates: bool,
    /// Why `ca.crt` is not usable.
    pub error: Option<String>,
    pub revocations: Revocations,
}

/// The state of the key `ca.crl`.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Revocations {
    Absent,
    Valid,
    Invalid,
}

/// A TLS Secret that exists.
#[derive(Deserialize)]
pub struct KeyPair {
    pub error: Option<String>,
}

/// A certificate that the unit has declared.
#[derive(Deserialize)]
pub struct Certificate {
    pub path: String,
    pub names: Vec<String>,
}

// === impl Query ===

impl Query {
    /// Requests one object of a watched resource.
    pub fn object(resource: &str, key: &[&str]) -> Self {
        Self::new("object", resource, json!(key))
    }

    /// Requests the objects whose index starts with `key`.
    pub fn objects(resource: &str, key: &[&str]) -> Self {
        Self::new("objects", resource, json!(key))
    }

    /// Requests the emitted values whose key starts with `key`.
    pub fn collected(collection: &str, key: Value) -> Self {
        Self::new("collected", collection, key)
    }

    pub fn first(collection: &str, key: Value) -> Self {
        Self::new("first", collection, key)
    }

    pub fn count(collection: &str, key: Value) -> Self {
        Self::new("count", collection, key)
    }

    pub fn keys(collection: &str, key: Value) -> Self {
        Self::new("keys", collection, key)
    }

    pub fn setting(name: &str) -> Self {
        Self::new("setting", name, json!([]))
    }

    /// Requests the keys of a setting that is a map.
    pub fn setting_keys(name: &str) -> Self {
        Self::new("setting-keys", name, json!([]))
    }

    /// Requests the words that a hook prints.
    pub fn hook(name: &str) -> Self {
        Self::new("hook", name, json!([]))
    }

    /// Requests the result of another filter for a value and its arguments. It is null if the filter does not exist.
    pub fn filter(name: &str, value_and_arguments: Value) -> Self {
        Self::new("filter", name, value_and_arguments)
    }

    /// Requests the value of a translating filter of another plugin. Its calls belong to the same unit.
    pub fn translation(filter: &str, input: &impl Serialize) -> Self {
        Self::new("translation", filter, json!([json!(input).to_string()]))
    }

    /// Requests an [`Authority`], which is null if the object does not exist.
    pub fn authority(resource: &str, namespace: &str, name: &str) -> Self {
        Self::new("authority", resource, json!([namespace, name]))
    }

    /// Requests a [`KeyPair`], which is null if the Secret does not exist.
    pub fn key_pair(namespace: &str, name: &str) -> Self {
        Self::new("key-pair", "secrets", json!([namespace, name]))
    }

    /// Declares a [`Certificate`]. It is null after a finding about `field`. Call [`Translation::wait`] first.
    pub fn certificate(field: &str, namespace: &str, name: &str) -> Self {
        Self::new("certificate", field, json!([namespace, name]))
    }

    /// Declares a check of the request host. The result is the route model's check, or why there is none.
    pub fn check(definition: &Value) -> Self {
        Self::new("check", "", json!([definition.to_string()]))
    }

    /// Requests the value of a YAML text. It is null after a finding about `field`.
    pub fn yaml(field: &str, text: &str) -> Self {
        Self::new("yaml", field, json!([text]))
    }

    /// Requests the annotation tables, reduced to the rows for these key names.
    pub fn tables(names: &[String]) -> Self {
        Self::new("tables", "", json!(names))
    }

    /// Requests whether a tenant's text may be printed as configuration. It is null after a finding about `field`.
    pub fn raw_text(field: &str) -> Self {
        Self::new("raw-text", field, json!([]))
    }

    /// Requests only one field of each result.
    #[must_use]
    pub fn field(self, path: &[&str]) -> Self {
        Self(self.0, self.1, self.2, path.iter().map(|name| json!(name)).collect())
    }

    /// Requests a lookup of another kind.
    pub fn new(kind: &'static str, name: &str, key: Value) -> Self {
        Self(kind, name.to_owned(), key, Vec::new())
    }
}

// === impl Translation ===

impl Translation {
    /// Returns the result of a lookup, or null while it is missing.
    pub fn value(&mut self, query: Query) -> Value {
        let text = json!(query).to_string();
        if let Some(found) = self.results.get(&text) {
            return found.clone();
        }
        self.missing.insert(text, query);
        Value::Null
    }

    /// Returns the typed result of a lookup, or the default if it is null or missing.
    pub fn get<T: DeserializeOwned + Default>(&mut self, query: Query) -> Result<T> {
        let name = query.1.clone();
        match without_nulls(self.value(query)) {
            Value::Null => Ok(T::default()),
            value => parse(&value).map_err(|error| format!("cannot read from {name}: {error}").into()),
        }
    }

    /// Stops the attempt if a lookup has no result yet, so that the next steps do not run on placeholder values.
    pub fn wait(&self) -> Result<()> {
        if self.missing.is_empty() { Ok(()) } else { Err(Stop::Waiting) }
    }
}
