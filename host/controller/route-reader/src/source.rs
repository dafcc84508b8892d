//! The parts of a render that its routes depend on.

use std::sync::Arc;

use haptic_model::{BackendRecord, BindRecord};
use serde_json::Value;

/// A render with its settings and objects. A sensitive map counts as missing.
pub trait RenderSource {
    fn has_map(&self, map: &str) -> bool;

    fn has_entries(&self, map: &str) -> bool;

    /// Returns the entries of a map that match `text`, in the order of their lines.
    fn entries(&self, map: &str, by: EntryMatch, text: &str) -> Vec<FoundEntry>;

    fn backend(&self, name: &str) -> Option<Arc<BackendRecord>>;

    fn binds(&self) -> &[BindRecord];

    /// Returns whether haproxy.cfg contains the text.
    fn config_contains(&self, text: &str) -> bool;

    /// Returns null if the setting does not exist.
    fn setting(&self, name: &str) -> Value;

    /// Returns each object of a kind that has a text at this path, as `NAMESPACE/NAME` or `NAME`, with that text.
    fn field_by_object(&self, kind: &str, path: &[&str]) -> Vec<(String, String)>;
}

/// The comparison of a map's entries with a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EntryMatch {
    KeyEquals,
    KeyStartsWith,
    KeyEndsWith,
    /// The key is a prefix of the text.
    KeyIsPrefix,
    ValueEquals,
}

/// An entry with its place in a map.
#[derive(Clone, Debug)]
pub struct FoundEntry {
    pub map: String,
    /// 1-based.
    pub line: u32,
    pub key: String,
    pub value: String,
}
