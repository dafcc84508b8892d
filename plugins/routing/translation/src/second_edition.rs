//! Detects calls from the second edition of the libraries, whose private templates users may replace.

use serde_json::json;

use crate::{Query, Result, Translation};

/// Returns whether a filter's value comes from that edition's macro, which passes a list where later ones pass a map.
pub(crate) fn is_caller(value: &str) -> bool {
    value.starts_with('[')
}

impl Translation {
    /// Returns whether a user's override of a template lacks a feature. That is the case in the second edition if no
    /// template whose name starts with `name` matches `pattern`.
    pub fn is_overridden(&mut self, name: &str, pattern: &str) -> Result<bool> {
        if !self.is_second_edition {
            return Ok(false);
        }
        let matching: Vec<String> = self.get(Query::new("templates", pattern, json!([])))?;
        Ok(!matching.iter().any(|template| template.starts_with(name)))
    }
}
