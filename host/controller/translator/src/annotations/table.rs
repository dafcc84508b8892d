//! The tables of the setting `annotation_vocabularies`, and which of them reads a key.
//!
//! A table's `finish` selects the step that combines keys which depend on each other. Its `defaults` are typed options.

use std::{collections::BTreeMap, sync::Arc};

use route_options::Key;
use serde::Deserialize;
use serde_json::Value;

use super::{fields::PREFIX, list_source::ListSource};
use crate::{
    options::OptionMap,
    translation::{Result, Setting, Translation},
};

const VOCABULARIES: Setting<Vocabularies> = Setting::new("annotation_vocabularies");

/// The prefix that two controllers share.
const LEGACY_PREFIX: &str = "ingress.kubernetes.io/";
const NO_PREFIX: &str = "/";

/// The tables, by the name of their library.
pub(crate) type Vocabularies = BTreeMap<String, Table>;

/// The library's schema for the setting rejects unknown fields.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Table {
    rank: i64,
    prefixes: Vec<String>,
    fallback_prefixes: Vec<String>,
    pub(crate) defaults: OptionMap,
    pub(super) finish: Option<FinishStep>,
    pub(super) keys: BTreeMap<String, Key>,
}

/// The step that combines keys which depend on each other.
#[derive(Clone, Copy, Deserialize)]
pub(super) enum FinishStep {
    #[serde(rename = "ingress-nginx-options")]
    IngressNginx,
    #[serde(rename = "haproxytech-options")]
    Haproxytech,
    #[serde(rename = "haproxy-ingress-options")]
    HaproxyIngress,
}

pub(super) struct Annotation<'a> {
    pub(super) key: &'a str,
    pub(super) prefix: &'a str,
    pub(super) name: &'a str,
    /// The value as a text. That of a list is only for findings and limits, and is empty if the list is.
    pub(super) text: String,
    /// The items, if the value is a list from a RoutePolicy.
    pub(super) items: Option<&'a [Value]>,
}

/// Returns the tables, which all units of a configuration share.
pub(crate) fn vocabularies(translation: &mut Translation) -> Result<Arc<Vocabularies>> {
    VOCABULARIES.get(translation)
}

/// Returns the names of the native keys.
pub(super) fn native_names(tables: &Vocabularies) -> impl Iterator<Item = &str> {
    let native = tables.values().filter(|table| table.is_native());
    native.flat_map(|table| table.keys.keys()).map(String::as_str)
}

/// Returns the row of a native key.
pub(super) fn native_key<'a>(tables: &'a Vocabularies, name: &str) -> Option<&'a Key> {
    let mut native = tables.values().filter(|table| table.is_native());
    native.find_map(|table| table.keys.get(name))
}

/// Returns the annotations that a table may read, and the shadowed keys, each with the key that applies instead. A key
/// with the legacy prefix or none is shadowed by the same name under a table's main prefix.
pub(super) fn candidates<'a>(
    annotations: &'a OptionMap,
    tables: &[&Table],
) -> (Vec<Annotation<'a>>, BTreeMap<String, String>) {
    let mut found = Vec::new();
    let mut shadowed = BTreeMap::new();
    for (key, value) in annotations.iter().collect::<BTreeMap<_, _>>() {
        let (prefix, name) = split(key);
        if name == key
            && !tables
                .iter()
                .any(|table| table.reads(NO_PREFIX, None) && table.keys.contains_key(key))
        {
            continue;
        }
        let mut twins = tables
            .iter()
            .flat_map(|table| &table.prefixes)
            .map(|prefix| format!("{prefix}{name}"));
        if [LEGACY_PREFIX, NO_PREFIX].contains(&prefix)
            && let Some(twin) = twins.find(|twin| twin != key && annotations.contains_key(twin))
        {
            shadowed.insert(key.clone(), twin);
        } else {
            let items = value.as_array().filter(|_| prefix == PREFIX).map(Vec::as_slice);
            let text = if matches!(items, Some([])) {
                String::new()
            } else {
                crate::translation::to_text(value)
            };
            found.push(Annotation {
                key,
                prefix,
                name,
                text,
                items,
            });
        }
    }
    (found, shadowed)
}

/// Returns the rank of the table that reads the legacy prefix: the table that knows the most keys under that prefix.
/// The first one wins a tie.
pub(super) fn fallback_rank(annotations: &[Annotation<'_>], tables: &[&Table]) -> Option<i64> {
    let known = |table: &&&Table| {
        let shared = annotations
            .iter()
            .filter(|annotation| annotation.prefix != NO_PREFIX && table.falls_back_to(annotation.prefix));
        shared
            .filter(|annotation| table.keys.contains_key(annotation.name))
            .count()
    };
    tables
        .iter()
        .rev()
        .max_by_key(known)
        .filter(|table| known(table) > 0)
        .map(|table| table.rank)
}

/// Returns the prefix and the name of a key.
pub(super) fn split(key: &str) -> (&str, &str) {
    key.rfind('/').map_or((NO_PREFIX, key), |slash| key.split_at(slash + 1))
}

// === impl Annotation ===

impl Annotation<'_> {
    /// Returns the value for a finding. The items of a list appear without JSON's brackets and quotes.
    pub(super) fn as_written(&self) -> String {
        match self.items {
            Some(items) => items
                .iter()
                .map(crate::translation::to_text)
                .collect::<Vec<_>>()
                .join(", "),
            None => self.text.trim().to_owned(),
        }
    }

    pub(super) fn list(&self) -> ListSource<'_> {
        match self.items {
            Some(items) => ListSource::Items(items),
            None => ListSource::Text(self.text.trim()),
        }
    }
}

// === impl Table ===

impl Table {
    /// Creates a table that only names its keys.
    pub fn new(rank: i64, prefixes: Vec<String>, fallback_prefixes: Vec<String>, keys: BTreeMap<String, Key>) -> Self {
        Self {
            rank,
            prefixes,
            fallback_prefixes,
            keys,
            ..Self::default()
        }
    }

    /// Returns whether the key with this name restricts access.
    pub(crate) fn restricts(&self, name: &str) -> bool {
        self.keys.get(name).is_some_and(|row| row.access)
    }

    pub(super) fn rank(&self) -> i64 {
        self.rank
    }

    /// Returns whether a key has one of the table's prefixes.
    pub(crate) fn matches_prefix(&self, key: &str) -> bool {
        let (prefix, _) = split(key);
        self.prefixes.iter().any(|own| own == prefix) || self.falls_back_to(prefix)
    }

    /// Returns whether a key restricts access, if the table reads it from Services.
    pub(crate) fn service_key_restricts(&self, key: &str) -> Option<bool> {
        let row = self.row(key)?;
        (!row.service.is_null() && row.service != false).then_some(row.access)
    }

    fn row(&self, key: &str) -> Option<&Key> {
        self.keys.get(split(key).1).filter(|_| self.matches_prefix(key))
    }

    pub(super) fn is_native(&self) -> bool {
        self.rank == 0
    }

    /// Returns the prefix that findings name.
    pub(super) fn prefix(&self) -> &str {
        self.prefixes.first().map_or("", String::as_str)
    }

    pub(super) fn reads(&self, prefix: &str, fallback_rank: Option<i64>) -> bool {
        self.prefixes.iter().any(|own| own == prefix)
            || (self.falls_back_to(prefix) && (prefix == NO_PREFIX || fallback_rank == Some(self.rank)))
    }

    fn falls_back_to(&self, prefix: &str) -> bool {
        self.fallback_prefixes.iter().any(|own| own == prefix)
    }
}
