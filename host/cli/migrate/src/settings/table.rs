//! The tables that describe the global settings of each kind of controller.

use haptic_config::BundledLibrary;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::form::SettingForm;
use crate::{
    input::{boolean, table},
    vocabulary::{AffectedObjects, SupportClass},
};

/// The rows for one kind of controller, and the schemas of the settings that they refer to.
pub(crate) struct SettingsTable {
    pub(super) rows: Vec<SettingRow>,
    pub(super) schemas: Map<String, Value>,
}

/// A row of the table. `table.yaml` describes the fields.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SettingRow {
    keys: Vec<String>,
    #[serde(default)]
    pub(super) settings: Vec<String>,
    pub(super) annotation: Option<String>,
    #[serde(default)]
    pub(super) form: SettingForm,
    #[serde(default)]
    pub(super) class: SupportClass,
    pub(super) note: Option<String>,
    #[serde(default)]
    same: Vec<String>,
    pub(super) separator: Option<char>,
    pub(super) chart: Option<String>,
    pub(super) snippet: Option<RowSnippet>,
    #[serde(default)]
    pub(super) affects: AffectedObjects,
}

/// An entry of `config.templateSnippets`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RowSnippet {
    pub(super) name: String,
    /// Without it, the setting's value is the template.
    pub(super) template: Option<String>,
}

// === impl SettingRow ===

impl SettingRow {
    pub(super) fn has(&self, key: &str) -> bool {
        self.keys.iter().any(|pattern| match pattern.split_once('*') {
            Some((start, end)) => key.starts_with(start) && key.ends_with(end),
            None => pattern == key,
        })
    }

    pub(super) fn is_same(&self, text: &str) -> bool {
        self.same
            .iter()
            .any(|same| same == text || (boolean(same).is_some() && boolean(same) == boolean(text)))
    }
}

// === impl SettingsTable ===

impl SettingsTable {
    pub(crate) fn haproxy() -> Self {
        Self::new(include_str!("haproxy.yaml"))
    }

    pub(super) fn nginx() -> Self {
        Self::new(include_str!("table.yaml"))
    }

    fn new(yaml: &str) -> Self {
        let libraries = ["base", "ssl", "tcp", "ingress-nginx"]
            .into_iter()
            .filter_map(BundledLibrary::find);
        let schemas = libraries.filter_map(|library| {
            library.object().value()["spec"]["extraContextSchema"]
                .as_object()
                .cloned()
        });
        Self {
            rows: table(yaml),
            schemas: schemas.flatten().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_of_the_table_has_one_reachable_row_with_existing_targets() {
        [SettingsTable::nginx(), SettingsTable::haproxy()]
            .into_iter()
            .for_each(check);
    }

    fn check(SettingsTable { rows: table, schemas }: SettingsTable) {
        let read_keys = |library: &str, vocabulary: &str| {
            let manifest = BundledLibrary::find(library)
                .expect("the library is bundled")
                .object()
                .value();
            manifest["spec"]["extraContext"]["annotation_vocabularies"][vocabulary]["keys"].clone()
        };
        let native = read_keys("annotations", "haptic");
        let nginx = read_keys("ingress-nginx", "ingress-nginx");
        for (index, row) in table.iter().enumerate() {
            for key in &row.keys {
                assert_eq!(
                    table.iter().position(|other| other.has(key)),
                    Some(index),
                    "{key} is hidden"
                );
                assert!(
                    row.class == SupportClass::Supported || row.note.is_some(),
                    "{key} has no note"
                );
                for path in &row.settings {
                    let template = row.snippet.as_ref().and_then(|snippet| snippet.template.as_deref());
                    let exists = |name| {
                        schemas.contains_key(name)
                            || name == "annotation_vocabularies"
                            || template.is_some_and(|text| text.contains(name))
                    };
                    assert!(path.split('.').next().is_some_and(exists), "{key}: {path}");
                }
                let entry = row
                    .annotation
                    .as_deref()
                    .map(|name| match name.strip_prefix("haptic.rs/") {
                        Some(name) => &native[name],
                        None if name == "same" => &nginx[key.trim_start_matches("global-")],
                        None => &nginx[name],
                    });
                assert!(entry.is_none_or(Value::is_object), "{key} names no annotation");
            }
        }
    }
}
