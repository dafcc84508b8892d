//! The lookups in a render. `host/controller/pipeline/src/lookups.rs` performs them.

use crate::translation::{Query, Translation};
use request_engine::{EngineError, GroupRanges};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct MapEntry {
    pub(crate) map: String,
    pub(crate) line: u32,
    pub(crate) key: String,
    pub(crate) value: String,
}

#[derive(Deserialize, Serialize)]
pub(crate) struct Backend {
    pub(crate) name: String,
    servers: Value,
    pub(crate) total: usize,
    #[serde(skip_serializing)]
    pub(crate) enabled: usize,
    #[serde(skip_serializing)]
    pub(crate) mode: String,
}

pub(crate) struct RenderLookups<'a>(pub(crate) &'a mut Translation);

impl RenderLookups<'_> {
    pub(crate) fn has_map(&mut self, map: &str) -> bool {
        self.0.value(Query::new("has-map", map, json!([]))) == true
    }

    pub(crate) fn has_entries(&mut self, map: &str) -> bool {
        self.0.value(Query::new("has-entries", map, json!([]))) == true
    }

    /// Returns the frontends whose name has this start, with their ports.
    pub(crate) fn binds(&mut self, start: &str) -> Vec<(String, u16)> {
        self.0.get(Query::new("binds", start, json!([]))).unwrap_or_default()
    }

    pub(crate) fn config_contains(&mut self, text: &str) -> bool {
        self.0.value(Query::new("config-contains", text, json!([]))) == true
    }

    /// Returns each object of a kind that has a text at this path, as `NAMESPACE/NAME` or `NAME`, with that text.
    pub(crate) fn field_by_object(&mut self, kind: &str, path: &[&str]) -> Vec<(String, String)> {
        self.0
            .get(Query::new("field-of-all", kind, json!(path)))
            .unwrap_or_default()
    }

    pub(crate) fn setting(&mut self, name: &str) -> Value {
        self.0.value(Query::setting(name))
    }

    /// Matches with PCRE2, which only the host has. Each character of the lookup's key stands for one byte.
    pub(crate) fn search(&mut self, pattern: &str, subject: &[u8]) -> Result<Option<GroupRanges>, EngineError> {
        let subject: String = subject.iter().copied().map(char::from).collect();
        match self.0.value(Query::new("pcre", pattern, json!([subject]))) {
            result if result == "limit" => Err(EngineError::Backtracking),
            result => serde_json::from_value(result).map_err(|_| EngineError::InvalidPattern),
        }
    }

    pub(crate) fn entry(&mut self, map: &str, key: &str) -> Option<MapEntry> {
        self.entries("key-equals", map, key).into_iter().next()
    }

    /// Returns the entries whose key is a prefix of `text`. The first is the one that `map_beg` selects.
    pub(crate) fn prefixes(&mut self, map: &str, text: &str) -> Vec<MapEntry> {
        let mut entries = self.entries("key-begins", map, text);
        entries.sort_by_key(|entry| std::cmp::Reverse(entry.key.len()));
        entries
    }

    pub(crate) fn ending_with(&mut self, map: &str, end: &str) -> Vec<MapEntry> {
        self.entries("key-ends-with", map, end)
    }

    pub(crate) fn starting_with(&mut self, map: &str, start: &str) -> Vec<MapEntry> {
        self.entries("key-starts-with", map, start)
    }

    pub(crate) fn with_value(&mut self, map: &str, value: &str) -> Vec<MapEntry> {
        self.entries("value-equals", map, value)
    }

    pub(crate) fn backend(&mut self, name: &str) -> Option<Backend> {
        self.0.get(Query::new("backend", name, json!([])))
    }

    fn entries(&mut self, kind: &'static str, map: &str, text: &str) -> Vec<MapEntry> {
        self.0.get(Query::new(kind, map, json!([text]))).unwrap_or_default()
    }
}
