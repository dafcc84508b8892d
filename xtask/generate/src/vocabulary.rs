//! Reads the libraries' tables of annotations.

use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Map, Value};

use crate::libraries::libraries;

pub(crate) const CLASSES: [&str; 4] = ["supported", "approximated", "no-effect", "unsupported"];

/// The table of one library.
pub(crate) struct Vocabulary {
    pub(crate) library: String,
    pub(crate) definition: Value,
    /// The forms that the library defines.
    pub(crate) forms: Map<String, Value>,
}

/// Returns the vocabularies by rank, so the native one is first.
pub(crate) fn vocabularies(root: &Path) -> Result<Vec<Vocabulary>> {
    let mut all = Vec::new();
    for library in libraries(root)? {
        let context = &library["spec"]["extraContext"];
        for definition in context["annotation_vocabularies"]
            .as_object()
            .into_iter()
            .flat_map(Map::values)
        {
            all.push(Vocabulary {
                library: library["metadata"]["name"]
                    .as_str()
                    .context("the library has no name")?
                    .to_owned(),
                definition: definition.clone(),
                forms: context["annotation_forms"].as_object().cloned().unwrap_or_default(),
            });
        }
    }
    all.sort_by_key(|vocabulary| vocabulary.definition["rank"].as_i64());
    ensure!(
        all.first().is_some_and(Vocabulary::is_native),
        "the native table must rank first"
    );
    Ok(all)
}

pub(crate) fn class(entry: &Value) -> &str {
    entry["class"].as_str().unwrap_or("supported")
}

/// Returns whether the library reads the value of a key.
pub(crate) fn is_implemented(entry: &Value) -> bool {
    matches!(class(entry), "supported" | "approximated")
}

// === impl Vocabulary ===

impl Vocabulary {
    pub(crate) fn is_native(&self) -> bool {
        self.library == "annotations"
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.definition["keys"]
            .as_object()
            .into_iter()
            .flatten()
            .map(|(key, entry)| (key.as_str(), entry))
    }
}

#[cfg(test)]
mod tests {
    use haptic_test_support::repository;

    use super::*;
    use crate::schema::text;

    #[test]
    fn every_entry_is_complete() -> Result<()> {
        let vocabularies = vocabularies(&repository())?;
        let mut errors = Vec::new();
        for vocabulary in &vocabularies {
            // A vocabulary must work without the other foreign ones.
            let has_form = |form: &str| vocabulary.forms.contains_key(form) || vocabularies[0].forms.contains_key(form);
            for (key, entry) in vocabulary.keys() {
                let has_text = |field: &str| !text(&entry[field]).is_empty();
                let is_approximated = class(entry) == "approximated";
                let parsers = ["form", "values", "pattern"]
                    .iter()
                    .filter(|field| !entry[**field].is_null())
                    .count();
                let rules = [
                    (has_text("text"), "needs a text"),
                    (CLASSES.contains(&class(entry)), "has an unknown class"),
                    (has_text("difference") || !is_approximated, "needs a difference"),
                    (
                        !has_text("difference") || is_approximated,
                        "has a difference but is not approximated",
                    ),
                    (
                        !is_implemented(entry) || parsers == 1,
                        "needs exactly one of form, values and pattern",
                    ),
                    (entry["form"].as_str().is_none_or(has_form), "has an unknown form"),
                    (
                        !has_text("pattern") || has_text("expected"),
                        "needs `expected` for its pattern",
                    ),
                ];
                let broken = rules.iter().filter(|(holds, _)| !holds);
                errors.extend(broken.map(|(_, message)| format!("{}: {key} {message}", vocabulary.library)));
            }
        }
        assert!(errors.is_empty(), "{errors:#?}");
        Ok(())
    }
}
