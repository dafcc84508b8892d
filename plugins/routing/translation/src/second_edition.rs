//! Detects calls from the second edition of the libraries, whose private templates users may replace.

use serde_json::json;

use crate::{Query, Result, Translation};

/// Returns whether a filter's value comes from that edition's macro, which passes a list where later ones pass a map.
pub(crate) fn is_caller(value: &str) -> bool {
    value.starts_with('[')
}

impl Translation {
    /// Returns whether an override lacks a feature, because no template whose name starts with `name` matches.
    pub fn is_overridden(&mut self, name: &str, pattern: &str) -> Result<bool> {
        if !self.is_second_edition {
            return Ok(false);
        }
        let matching: Vec<String> = self.get(Query::new("templates", pattern, json!([])))?;
        Ok(!matching.iter().any(|template| template.starts_with(name)))
    }
}
