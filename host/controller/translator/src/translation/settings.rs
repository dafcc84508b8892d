//! The settings that several stages read.

use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use super::{Query, Result, Translation};

impl Translation<'_> {
    /// Returns a key of `extraContext`, or the default if no loaded library has it.
    pub(crate) fn setting<T: DeserializeOwned + Default>(&mut self, name: &str) -> Result<T> {
        self.get(Query::setting(name))
    }

    /// Returns the number of tables of annotations. It is 0 without the library `annotations`.
    pub(crate) fn count_vocabularies(&mut self) -> Result<usize> {
        Ok(self
            .get::<Vec<String>>(Query::setting_keys("annotation_vocabularies"))?
            .len())
    }

    pub(crate) fn default_annotations(&mut self) -> Map<String, Value> {
        match self.value(Query::setting("default_annotations")) {
            Value::Object(annotations) => annotations,
            _ => Map::new(),
        }
    }

    /// Returns whether even an Ingress without annotations has options.
    pub(crate) fn has_options_for_all(&mut self) -> Result<bool> {
        Ok(self.count_vocabularies()? > 1 || !self.default_annotations().is_empty())
    }

    /// Returns the keys of the annotations that other libraries implement.
    pub(crate) fn claimed_annotations(&mut self) -> Result<Vec<String>> {
        if self.get(Query::is_blank("handled-annotations"))? {
            return Ok(Vec::new());
        }

        self.get(Query::new("claimed-annotations", "", json!([])))
    }

    pub(crate) fn own_namespace(&mut self) -> Result<String> {
        self.get(Query::installation("namespace"))
    }
}
