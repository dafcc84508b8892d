//! The label selectors of Kubernetes, for objects that are read as JSON.

use serde_json::Value;

use crate::json::{items, text};

/// Returns whether the labels satisfy the selector's `matchLabels` and `matchExpressions`.
pub fn selects(selector: &Value, labels: &Value) -> bool {
    let holds = |expression: &Value| {
        let label = &labels[text(&expression["key"])];
        match text(&expression["operator"]) {
            "In" => items(&expression["values"]).contains(label),
            "NotIn" => !items(&expression["values"]).contains(label),
            "DoesNotExist" => label.is_null(),
            _ => !label.is_null(),
        }
    };

    let mut wanted = selector["matchLabels"].as_object().into_iter().flatten();
    wanted.all(|(name, value)| labels[name] == *value) && items(&selector["matchExpressions"]).iter().all(holds)
}
