//! Limits the tables of annotations to the options that an older edition enforces.
//!
//! The tables are settings, so they stay those of the current libraries and of the user. An older edition would ignore a newer
//! option without a finding, and serve a route that the option should restrict. So each has a fixed list of its options, and every
//! other bundled option is too new for it.

use std::collections::{BTreeMap, BTreeSet};

use haptic_api::LibraryEdition;
use haptic_render::Template;
use serde_json::{Map, Value};

use crate::{
    bundled::{BUNDLED_LIBRARIES, BundledLibrary, edition_libraries},
    selection::FORMS,
};

const TABLES: &str = "annotation_vocabularies";
/// The table of the `haptic.rs/` annotations.
const NATIVE_TABLE: &str = "haptic";
/// The snippet that reads the tables in the first edition.
const FIRST_EDITION_READER: &str = "annotations-read";
const FIRST_EDITION_OPTIONS: &str = include_str!("../options/v1.txt");
const SECOND_EDITION_OPTIONS: &str = include_str!("../options/v2.txt");

/// The place of a row in the setting [`TABLES`].
#[derive(Clone, Copy)]
struct RowName<'a> {
    table: &'a str,
    key: &'a str,
}

/// The options that an edition enforces.
struct EnforcedOptions {
    /// The options that each table may set, beside those of the native table.
    by_table: BTreeMap<&'static str, BTreeSet<&'static str>>,
    /// All options of the current libraries. Any other one belongs to the user's own templates.
    bundled: BTreeSet<&'static str>,
}

/// Marks the rows that the merged templates cannot enforce, so that they get a finding and close the routes that they restrict.
pub fn limit_options(
    edition: LibraryEdition,
    snippets: &BTreeMap<String, Template>,
    settings: &mut Map<String, Value>,
) {
    if edition == LibraryEdition::V2 {
        limit_to_second_edition(settings);
    }
    // Exported copies of one release can have the reader without selecting an edition.
    if snippets.contains_key(FIRST_EDITION_READER) {
        limit_to_first_edition(snippets, settings);
    }
}

fn limit_to_second_edition(settings: &mut Map<String, Value>) {
    let enforced = EnforcedOptions::parse(SECOND_EDITION_OPTIONS);
    for (_, row) in rows_mut(settings).filter(|(name, row)| enforced.lacks(*name, row)) {
        // A route works without a backend's option, also if it is a default during an upgrade.
        row["class"] = if row["reload"] == true { "no-effect" } else { "unsupported" }.into();
        row["text"] = "use edition v3 of the libraries; see `haptic docs editions`".into();
    }
}

/// Replaces each row that is too new with the first edition's. Without such a row, its key has no effect, and the filter
/// `haptic_unenforced_keys` closes the routes if the key restricts access.
fn limit_to_first_edition(snippets: &BTreeMap<String, Template>, settings: &mut Map<String, Value>) {
    let enforced = EnforcedOptions::parse(FIRST_EDITION_OPTIONS);
    let is_too_new = |name: RowName<'_>, row: &Value| {
        // A row with an unknown form would fail the whole render.
        let lacks_form = row["form"].as_str().is_some_and(|form| !snippets.contains_key(&format!("{FORMS}{form}")));
        (lacks_form && row_option(name.key, row).is_some()) || enforced.lacks(name, row)
    };
    for (name, row) in rows_mut(settings).filter(|(name, row)| is_too_new(*name, row)) {
        match find_row(edition_libraries(LibraryEdition::V1), name).filter(|older| !is_too_new(name, older)) {
            Some(older) => row.clone_from(older),
            // The filter does not see Services, but the reader closes the paths for an unsupported restriction.
            None if row.get("service").is_some() => row["class"] = "unsupported".into(),
            None => row["class"] = "no-effect".into(),
        }
    }
}

fn rows_mut(settings: &mut Map<String, Value>) -> impl Iterator<Item = (RowName<'_>, &mut Value)> {
    let tables = settings.get_mut(TABLES).and_then(Value::as_object_mut).into_iter().flatten();
    tables.flat_map(|(table, definition)| {
        let rows = definition.get_mut("keys").and_then(Value::as_object_mut).into_iter().flatten();
        rows.map(move |(key, row)| (RowName { table, key }, row))
    })
}

fn find_row(libraries: &'static [BundledLibrary], name: RowName<'_>) -> Option<&'static Value> {
    libraries.iter().find_map(|library| library.spec().extra_context.get(TABLES)?[name.table]["keys"].get(name.key))
}

/// Returns the option that a row sets, unless its class says that it sets none.
fn row_option<'a>(key: &'a str, row: &'a Value) -> Option<&'a str> {
    let is_read = row.is_object() && !matches!(row["class"].as_str(), Some("no-effect" | "unsupported"));
    is_read.then(|| row["option"].as_str().unwrap_or(key))
}

fn bundled_options() -> BTreeSet<&'static str> {
    let settings = BUNDLED_LIBRARIES.iter().filter_map(|library| library.spec().extra_context.get(TABLES)?.as_object());
    let rows = settings.flat_map(Map::values).filter_map(|table| table["keys"].as_object()).flatten();
    rows.filter_map(|(key, row)| row_option(key, row)).collect()
}

// === impl EnforcedOptions ===

impl EnforcedOptions {
    /// Parses lines of the form `TABLE: OPTION…`.
    fn parse(list: &'static str) -> Self {
        let mut by_table = BTreeMap::<_, BTreeSet<_>>::new();
        for (table, options) in
            list.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once(':'))
        {
            by_table.entry(table).or_default().extend(options.split_whitespace());
        }
        Self { by_table, bundled: bundled_options() }
    }

    /// Returns whether a row sets a bundled option that the edition does not enforce for it.
    fn lacks(&self, name: RowName<'_>, row: &Value) -> bool {
        let Some(option) = row_option(name.key, row).filter(|option| self.bundled.contains(option)) else {
            return false;
        };
        let is_listed = |table: &str| self.by_table.get(table).is_some_and(|options| options.contains(option));
        let bundled_option = find_row(&BUNDLED_LIBRARIES, name).and_then(|bundled| row_option(name.key, bundled));
        if bundled_option == Some(option) {
            !is_listed(NATIVE_TABLE) && !is_listed(name.table)
        } else {
            // A row of the user's may set whatever the edition enforces for any table.
            !self.by_table.keys().any(|table| is_listed(table))
        }
    }
}
