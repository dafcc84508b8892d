//! Reads the libraries' tables of annotations.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::case::{text, yaml_files};

/// One row of a table.
pub(super) struct Key {
    /// The full key under each of the vocabulary's prefixes, the main one first.
    pub(super) names: Vec<String>,
    pub(super) row: Value,
}

pub(super) const NATIVE_PREFIX: &str = "haptic.rs/";

/// Returns the field of a RoutePolicy for a native key.
pub(super) fn field_name(key: &str) -> Option<String> {
    let mut words = key.strip_prefix(NATIVE_PREFIX)?.split('-');
    let first = words.next()?.to_owned();
    words.try_fold(first, |field, word| {
        Some(field + &word.get(..1)?.to_uppercase() + word.get(1..)?)
    })
}

pub(super) fn keys() -> Result<Vec<Key>> {
    let mut keys = Vec::new();
    for path in yaml_files("charts/libraries")? {
        let yaml = fs::read_to_string(&path)?;
        if !yaml.contains("annotation_vocabularies:") {
            continue;
        }
        let library: Value = serde_norway::from_str(&yaml).with_context(|| format!("read {}", path.display()))?;
        let vocabularies = library["spec"]["extraContext"]["annotation_vocabularies"].as_object();
        for (vocabulary, table) in vocabularies.into_iter().flatten() {
            let prefixes = ["prefixes", "fallback_prefixes"]
                .iter()
                .filter_map(|field| table[field].as_array());
            let prefixes: Vec<_> = prefixes.flatten().map(text).collect();
            ensure!(
                !prefixes.is_empty(),
                "the vocabulary {vocabulary} in {} has no prefix",
                path.display()
            );
            for (name, row) in table["keys"].as_object().into_iter().flatten() {
                let names = prefixes.iter().map(|prefix| format!("{prefix}{name}")).collect();
                keys.push(Key {
                    names,
                    row: row.clone(),
                });
            }
        }
    }
    Ok(keys)
}
