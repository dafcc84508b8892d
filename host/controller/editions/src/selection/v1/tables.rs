//! Limits the tables of annotations to what the first edition implements.
//!
//! The tables are settings, so they stay those of the current libraries and of the user. A row with a newer form would
//! fail the whole render, and one with a newer option would be ignored without a finding.

use std::collections::{BTreeMap, BTreeSet};

use haptic_api::LibraryEdition;
use haptic_render::Template;
use serde_json::{Map, Value};

use super::{BUNDLED_LIBRARIES, BundledLibrary, FORMS, entries};
use crate::bundled::edition_libraries;

pub(in crate::selection) const TABLES: &str = "annotation_vocabularies";
/// The snippet that reads the tables in the first edition.
const READER: &str = "annotations-read";

/// Replaces each row that is too new with the first edition's. Without such a row, its key has no effect, and the filter
/// `haptic_unenforced_keys` closes the routes if the key restricts access.
pub fn limit_tables(snippets: &BTreeMap<String, Template>, settings: &mut Map<String, Value>) {
    if !snippets.contains_key(READER) {
        return;
    }
    let first = edition_libraries(LibraryEdition::V1);
    let newer = &table_options(BUNDLED_LIBRARIES.iter()) - &table_options(first.iter());
    let is_too_new = |key: &str, row: &Value| {
        let lacks_form = row["form"].as_str().is_some_and(|form| !snippets.contains_key(&format!("{FORMS}{form}")));
        // The first edition has these options, but translates them only for the keys of ingress-nginx.
        let is_native_snippet = key.starts_with("nginx-") && key.ends_with("-snippet");
        row_option(key, row).is_some_and(|option| lacks_form || is_native_snippet || newer.contains(option))
    };
    for (name, table) in settings.get_mut(TABLES).and_then(Value::as_object_mut).into_iter().flatten() {
        let older = first.iter().find_map(|library| library.spec().extra_context.get(TABLES)?.get(name));
        let rows = table.get_mut("keys").and_then(Value::as_object_mut).into_iter().flatten();
        for (key, row) in rows.filter(|(key, row)| is_too_new(key, row)) {
            match older.and_then(|table| table["keys"].get(key)).filter(|row| !is_too_new(key, row)) {
                Some(older) => row.clone_from(older),
                // The filter does not see Services, but the reader closes the paths for an unsupported restriction.
                None if row.get("service").is_some() => row["class"] = "unsupported".into(),
                None => row["class"] = "no-effect".into(),
            }
        }
    }
}

pub(in crate::selection) fn table_options(
    libraries: impl Iterator<Item = &'static BundledLibrary>,
) -> BTreeSet<&'static str> {
    let tables = libraries.filter_map(|library| library.spec().extra_context.get(TABLES)).flat_map(entries);
    tables.flat_map(|(_, table)| entries(&table["keys"])).filter_map(|(key, row)| row_option(key, row)).collect()
}

/// Returns the option that a row sets, unless its class says that it sets none.
pub(in crate::selection) fn row_option<'a>(key: &'a str, row: &'a Value) -> Option<&'a str> {
    let is_read = row.is_object() && !matches!(row["class"].as_str(), Some("no-effect" | "unsupported"));
    is_read.then(|| row["option"].as_str().unwrap_or(key))
}
