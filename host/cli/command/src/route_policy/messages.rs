//! Replaces each pattern of a schema with a CEL rule. For a pattern, the API server's message is the regular expression.

use serde_json::{Map, Value, json};

/// The annotation that describes the values of a pattern. It is not part of the published schema.
pub(super) const EXPECTED: &str = "x-expected";
/// The API server needs limits to estimate the cost of a rule. The parser accepts 32,768 characters in all.
const MAX_CHARACTERS: u64 = 32_768;
const MAX_ITEM_CHARACTERS: u64 = 300;
const MAX_ITEMS: u64 = 2048;
/// For the items of a longer list, a rule would exceed the API server's cost limit. They keep their pattern.
const MAX_ITEMS_WITH_RULE: u64 = 4096;

pub(super) fn replace_patterns(schema: &mut Value) {
    let Some(fields) = schema.as_object_mut() else { return };
    let is_long = fields
        .get("maxItems")
        .and_then(Value::as_u64)
        .is_some_and(|count| count > MAX_ITEMS_WITH_RULE);
    if let Some(items) = fields.get_mut("items") {
        if is_long && let Some(items) = items.as_object_mut() {
            items.remove(EXPECTED);
        }
        let has_pattern = items["pattern"].is_string();
        if has_pattern && items["maxLength"].is_null() {
            items["maxLength"] = MAX_ITEM_CHARACTERS.into();
        }
        replace_patterns(items);
        if has_pattern {
            fields.entry("maxItems").or_insert(MAX_ITEMS.into());
        }
    }
    fields
        .get_mut("properties")
        .and_then(Value::as_object_mut)
        .into_iter()
        .flat_map(Map::values_mut)
        .for_each(replace_patterns);
    let Some(Value::String(expected)) = fields.remove(EXPECTED) else {
        return;
    };
    let Some(Value::String(pattern)) = fields.remove("pattern") else {
        return;
    };
    let number = if fields.contains_key("x-kubernetes-int-or-string") {
        "type(self) == int || "
    } else {
        ""
    };
    let rule =
        json!({ "rule": format!("{number}self.matches(r'''{pattern}''')"), "message": format!("must be {expected}") });
    fields.entry("maxLength").or_insert(MAX_CHARACTERS.into());
    if let Value::Array(rules) = fields.entry("x-kubernetes-validations").or_insert(json!([])) {
        rules.insert(0, rule);
    }
}
