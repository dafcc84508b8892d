//! The hooks, snippets and filters of the configuration that a translation runs.

use haptic_model::translation::Items;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{PartLabel, Result, Translation, annotation_field, decode};

impl Translation<'_> {
    /// Returns whether a hook or a snippet can print nothing.
    pub(crate) fn is_blank(&mut self, name: &str) -> Result<bool> {
        Ok(self.host.is_blank(name)?)
    }

    pub(crate) fn hook_words(&mut self, name: &str) -> Result<Vec<String>> {
        if self.is_blank(name)? {
            return Ok(Vec::new());
        }
        Ok(self
            .host
            .hook_text(name)?
            .split_whitespace()
            .map(str::to_owned)
            .collect())
    }

    /// Returns the keys of the annotations that other libraries implement.
    pub(crate) fn claimed_annotations(&mut self) -> Result<Vec<String>> {
        if self.is_blank("handled-annotations")? {
            return Ok(Vec::new());
        }
        self.evaluate("_handled-annotations", json!({}))
    }

    /// Prints a snippet, which sees `item` and these variables.
    pub(crate) fn include(&mut self, snippet: &str, variables: Value) -> Result<()> {
        Ok(self.host.include(snippet, &variables)?)
    }

    /// Returns the value that such a snippet passes to `returns`.
    pub(crate) fn evaluate<T: DeserializeOwned>(&mut self, snippet: &str, variables: Value) -> Result<T> {
        let text = self.host.evaluate(snippet, &variables)?;
        Ok(decode(text.as_deref().unwrap_or("null")).map_err(|error| format!("{snippet} has returned {error}"))?)
    }

    pub(crate) fn render_each(&mut self, snippet: &str, items: Items) -> Result<()> {
        Ok(self.host.render_each(snippet, items)?)
    }

    /// Returns the candidate that a misspelt name probably means.
    pub(crate) fn closest_name<T: serde::Serialize>(&mut self, name: &str, candidates: &[T]) -> Result<Option<String>> {
        self.filter("closest_name", &[name.into(), json!(candidates)])
    }

    pub(crate) fn matches_pattern(&mut self, text: &str, pattern: &str) -> Result<bool> {
        Ok(self.filter("regex_match", &[text.into(), pattern.into()])? == Some(true))
    }

    /// Returns the digest as hex.
    pub(crate) fn hmac_sha256(&mut self, text: &str, key: &str) -> Result<String> {
        Ok(self
            .filter("hmac_sha256", &[text.into(), key.into()])?
            .unwrap_or_default())
    }

    /// Parses the YAML of an annotation. The result is `None` after a finding.
    pub(crate) fn parse_yaml(&mut self, annotation: &str, text: &str) -> Result<Option<Value>> {
        let label = PartLabel::new(format!("annotation {annotation}")).at(annotation_field(annotation));
        self.try_part(label, |translation| {
            Ok(translation.filter("fromyaml", &[text.into()])?.unwrap_or_default())
        })
    }

    /// Fails unless the configuration allows the filter `raw`.
    pub(crate) fn require_raw_text(&mut self) -> Result<()> {
        self.filter::<String>("raw", &["".into()]).map(drop)
    }

    /// Runs the plugin `nginx` on a snippet. The result is `None` if the plugin is not loaded.
    pub(crate) fn translate_nginx_snippet<T: DeserializeOwned>(&mut self, arguments: &[Value]) -> Result<Option<T>> {
        self.filter("nginx_snippet", arguments)
    }

    fn filter<T: DeserializeOwned>(&mut self, name: &str, arguments: &[Value]) -> Result<Option<T>> {
        let parsed = self.host.filter(name, arguments)?.map(|text| decode(&text));
        Ok(parsed
            .transpose()
            .map_err(|error| format!("the filter {name} has returned {error}"))?)
    }
}
