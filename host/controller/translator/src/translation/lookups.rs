//! The lookups of a translation. The render performs them, or a snippet `_lookup-KIND` does.
//!
//! Keys and certificates stay in the templates, and only facts about them are returned.

use haptic_model::translation::Lookup;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};

use super::{Result, Translation, parse, without_nulls};

/// The kinds of lookups that can be repeated without changing anything.
const READS: [&str; 21] = [
    "remains",
    "recall",
    "reservation",
    "decide",
    "predates-decisions",
    "object-keys",
    "item",
    "item-list",
    "is-blank",
    "is-watched",
    "key-count",
    "haproxy",
    "installation",
    "object",
    "objects",
    "collected",
    "first",
    "count",
    "keys",
    "setting",
    "setting-keys",
];

#[derive(Clone)]
pub(crate) struct Query(Lookup);

/// The CA certificates in a Secret or ConfigMap.
#[derive(Deserialize)]
pub(crate) struct Authority {
    pub(crate) has_certificates: bool,
    /// Why `ca.crt` is not usable.
    pub(crate) error: Option<String>,
    pub(crate) revocations: Revocations,
}

/// The state of the key `ca.crl`.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Revocations {
    Absent,
    Valid,
    Invalid,
}

/// A TLS Secret that exists.
#[derive(Deserialize)]
pub(crate) struct KeyPair {
    pub(crate) error: Option<String>,
}

/// A certificate that the unit has declared.
#[derive(Deserialize)]
pub(crate) struct Certificate {
    pub(crate) path: String,
    pub(crate) names: Vec<String>,
}

// === impl Query ===

impl Query {
    /// Requests one object of a watched resource.
    pub(crate) fn object(resource: &str, key: &[&str]) -> Self {
        Self::new("object", resource, json!(key))
    }

    /// Requests the objects whose index starts with `key`.
    pub(crate) fn objects(resource: &str, key: &[&str]) -> Self {
        Self::new("objects", resource, json!(key))
    }

    /// Turns the request for a map in one object into that for its keys.
    #[must_use]
    pub(crate) fn keys(self) -> Self {
        Self(Lookup {
            kind: "object-keys",
            ..self.0
        })
    }

    /// Requests whether the last render was one of a release that kept no decisions.
    pub(crate) fn predates_decisions() -> Self {
        Self::new("predates-decisions", "", json!([]))
    }

    /// Requests the hosts on which the unit's object has accepted routes. It is null unless a validator rejects one.
    pub(crate) fn remains() -> Self {
        Self::new("remains", "", json!([]))
    }

    /// Requests a field of the unit's item.
    pub(crate) fn item(path: &[&str]) -> Self {
        Self::new("item", "", json!([])).field(path)
    }

    /// Requests one field of each element of a list in the unit's item.
    pub(crate) fn item_list(list: &[&str], field: &str) -> Self {
        Self::new("item-list", "", json!(list)).field(&[field])
    }

    pub(crate) fn is_watched(resource: &str) -> Self {
        Self::new("is-watched", resource, json!([]))
    }

    /// Requests whether a hook or a snippet can print nothing.
    pub(crate) fn is_blank(name: &str) -> Self {
        Self::new("is-blank", name, json!([]))
    }

    /// Requests the major and the minor version of HAProxy.
    pub(crate) fn haproxy_version() -> Self {
        Self::new("haproxy", "", json!([]))
    }

    /// Requests a field of the template variable `installation`.
    pub(crate) fn installation(field: &str) -> Self {
        Self::new("installation", "", json!([])).field(&[field])
    }

    pub(crate) fn setting(name: &str) -> Self {
        Self::new("setting", name, json!([]))
    }

    /// Requests the keys of a setting that is a map.
    pub(crate) fn setting_keys(name: &str) -> Self {
        Self::new("setting-keys", name, json!([]))
    }

    /// Requests the words that a hook prints.
    pub(crate) fn hook(name: &str) -> Self {
        Self::new("hook", name, json!([]))
    }

    /// Requests the result of another filter for a value and its arguments. It is null if the filter does not exist.
    pub(crate) fn filter(name: &str, value_and_arguments: Value) -> Self {
        Self::new("filter", name, value_and_arguments)
    }

    /// Requests an [`Authority`], which is null if the object does not exist.
    pub(crate) fn authority(resource: &str, namespace: &str, name: &str) -> Self {
        Self::new("authority", resource, json!([namespace, name]))
    }

    /// Requests a [`KeyPair`], which is null if the Secret does not exist.
    pub(crate) fn key_pair(namespace: &str, name: &str) -> Self {
        Self::new("key-pair", "secrets", json!([namespace, name]))
    }

    /// Declares a [`Certificate`]. It is null after a finding about `field`.
    pub(crate) fn certificate(field: &str, namespace: &str, name: &str) -> Self {
        Self::new("certificate", field, json!([namespace, name]))
    }

    /// Declares a check of the request host. The result is the route model's check, or why there is none.
    pub(crate) fn check(definition: &Value) -> Self {
        Self::new("check", "", json!([definition.to_string()]))
    }

    /// Requests the value of a YAML text. It is null after a finding about `field`.
    pub(crate) fn yaml(field: &str, text: &str) -> Self {
        Self::new("yaml", field, json!([text]))
    }

    /// Requests the annotation tables, reduced to the rows for these key names.
    pub(crate) fn tables(names: &[String]) -> Self {
        Self::new("tables", "", json!(names))
    }

    /// Requests whether a tenant's text may be printed as configuration. It is null after a finding about `field`.
    pub(crate) fn raw_text(field: &str) -> Self {
        Self::new("raw-text", field, json!([]))
    }

    /// Requests only one field of each result.
    #[must_use]
    pub(crate) fn field(self, path: &[&str]) -> Self {
        let path = path.iter().map(|name| (*name).to_owned()).collect();
        Self(Lookup { path, ..self.0 })
    }

    /// Requests a lookup of another kind.
    pub(crate) fn new(kind: &'static str, name: &str, key: Value) -> Self {
        let key = match key {
            Value::Array(parts) => parts,
            part => vec![part],
        };
        Self(Lookup {
            kind,
            name: name.to_owned(),
            key,
            path: Vec::new(),
        })
    }
}

// === impl Translation ===

impl Translation<'_> {
    /// Returns the result of a lookup. It is null if there is none, or if the unit has failed.
    pub(crate) fn value(&mut self, query: Query) -> Value {
        self.look_up(&query.0).unwrap_or_default()
    }

    /// Returns the typed result of a lookup, or the default if there is none.
    pub(crate) fn get<T: DeserializeOwned + Default>(&mut self, Query(lookup): Query) -> Result<T> {
        match without_nulls(self.look_up(&lookup)?) {
            Value::Null => Ok(T::default()),
            value => parse(&value).map_err(|error| format!("cannot read from {}: {error}", lookup.name).into()),
        }
    }

    /// Records the unit's decision, which later renders and processes can recall.
    pub(crate) fn decide(&mut self, key: &str, value: &str) {
        self.value(Query::new("decide", key, json!([value])));
    }

    /// Records a decision that holds only until its reservation ends. The unit then runs again.
    pub(crate) fn reserve(&mut self, key: &str, value: &str) {
        self.value(Query::new("decide", key, json!([value, true])));
    }

    /// Returns when the reservation of a decision ends, which starts now unless it has one. `None` if it has ended.
    pub(crate) fn reservation_end(&mut self, key: &str) -> Result<Option<String>> {
        self.get(Query::new("reservation", key, json!([])))
    }

    /// Returns a decision of the last render. The unit does not run again when only that changes.
    pub(crate) fn recall(&mut self, key: &str) -> Result<Option<String>> {
        self.get(Query::new("recall", key, json!([])))
    }

    fn look_up(&mut self, lookup: &Lookup) -> Result<Value> {
        if READS.contains(&lookup.kind) {
            return Ok(self.host.lookup(lookup)?);
        }
        if let Some(known) = self.results.get(lookup) {
            return Ok(known.clone());
        }

        let found = self.host.lookup(lookup)?;
        self.results.insert(lookup.clone(), found.clone());
        Ok(found)
    }
}
