//! The protocol with which a filter reads a render.
//!
//! A filter is pure, so it returns the lookups that it still needs. The host performs them, and calls the filter again.

use std::collections::{BTreeMap, BTreeSet};

use haptic_plugin_sdk::FilterError;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

/// One attempt to compute a filter's value.
pub(crate) struct Translation {
    /// The results of earlier lookups, by the JSON of their query.
    results: BTreeMap<String, Value>,
    missing: BTreeMap<String, Value>,
}

/// A kind of lookup, a name and a key.
pub(crate) struct Query(Value);

/// The attempt has no value, because the host must perform the missing lookups first.
pub(crate) struct Waiting;

pub(crate) type Result<T> = std::result::Result<T, Waiting>;

#[derive(Deserialize)]
struct Request<I> {
    input: I,
    found: Vec<(Value, Value)>,
}

#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum Response<T> {
    Lookups(Vec<Value>),
    Value(T),
}

/// Lists the filters of the plugin. Each is wrapped in [`translating`] or [`direct`].
macro_rules! filters {
    ($($name:literal => $wrapper:ident($function:path): $doc:literal,)*) => {
        &[$(haptic_plugin_sdk::Filter::with_json_text($name, $doc, |_, text, arguments| {
            arguments.bind([]).and_then(|[]| $crate::translation::$wrapper($function, text))
        })),*]
    };
}
pub(crate) use filters;

/// Runs a filter that makes lookups.
pub(crate) fn translating<I: DeserializeOwned, O: Serialize>(
    function: fn(&mut Translation, I) -> Result<O>,
    text: &str,
) -> std::result::Result<String, FilterError> {
    let Request { input, found } = decode(text)?;
    let results = found
        .into_iter()
        .map(|(query, result)| (query.to_string(), result))
        .collect();
    let mut translation = Translation {
        results,
        missing: BTreeMap::new(),
    };

    let response = match function(&mut translation, input) {
        Ok(value) if translation.missing.is_empty() => Response::Value(value),
        _ => Response::Lookups(translation.missing.into_values().collect()),
    };
    encode(&response)
}

/// Runs a filter that needs no lookups.
pub(crate) fn direct<I: DeserializeOwned, O: Serialize>(
    function: fn(I) -> O,
    text: &str,
) -> std::result::Result<String, FilterError> {
    encode(&function(decode(text)?))
}

/// Removes duplicates, ignoring case. The first occurrence stays.
pub(crate) fn distinct(mut texts: Vec<String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    texts.retain(|text| seen.insert(text.to_ascii_lowercase()));
    texts
}

fn decode<T: DeserializeOwned>(text: &str) -> std::result::Result<T, FilterError> {
    serde_json::from_str(text).map_err(|error| FilterError::refused(error.to_string()))
}

fn encode<T: Serialize>(value: &T) -> std::result::Result<String, FilterError> {
    serde_json::to_string(value).map_err(|error| FilterError::failed(format!("cannot encode the result: {error}")))
}

// === impl Query ===

impl Query {
    pub(crate) fn new(kind: &str, name: &str, key: Value) -> Self {
        Self(json!([kind, name, key, []]))
    }

    pub(crate) fn setting(name: &str) -> Self {
        Self::new("setting", name, json!([]))
    }
}

// === impl Translation ===

impl Translation {
    /// Returns the result of a lookup, or null while it is missing.
    pub(crate) fn value(&mut self, Query(query): Query) -> Value {
        let text = query.to_string();
        if let Some(found) = self.results.get(&text) {
            return found.clone();
        }
        self.missing.insert(text, query);
        Value::Null
    }

    /// Returns the typed result of a lookup, or `None` if it is null or missing.
    pub(crate) fn get<T: DeserializeOwned>(&mut self, query: Query) -> Option<T> {
        serde_json::from_value(self.value(query)).ok()
    }

    /// Stops the attempt if a lookup has no result yet, so that the next steps do not run on placeholder values.
    pub(crate) fn wait(&self) -> Result<()> {
        if self.missing.is_empty() { Ok(()) } else { Err(Waiting) }
    }
}
