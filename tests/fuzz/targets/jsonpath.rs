//! Parses arbitrary text as a JSONPath, and uses it as the name of a field.
//!
//! Every name must be quotable, and `remove` must remove exactly what `find` finds.

#![no_main]

#[allow(dead_code, reason = "the target uses only part of the module")]
#[path = "../../../host/controller/store/src"]
mod store {
    pub mod jsonpath;
}

use serde_json::{Value, json};
use store::jsonpath::JsonPath;

libfuzzer_sys::fuzz_target!(|text: &str| {
    let quoted = format!("a['{}']", text.replace('\\', "\\\\").replace('\'', "\\'"));
    let path: JsonPath = quoted.parse().expect("every name can be quoted");
    assert_eq!(
        path.find(&json!({ "a": { text: 1, format!("{text}x"): 2 } })),
        [&json!(1)]
    );

    let Ok(path) = text.parse::<JsonPath>() else { return };
    assert_eq!(path.to_string().parse::<JsonPath>().ok().as_ref(), Some(&path));
    let mut object =
        json!({ "a": { "a": [1, { "a": 2, "b": [3] }], "b": 4, "a.b": 5, "*": 6 }, "b": [[7, 8], { "a": 9 }] });
    let found = path.find(&object);
    assert!(!path.is_single() || found.len() <= 1);
    let remaining = count(&object) - found.into_iter().map(count).sum::<usize>();
    path.remove(&mut object);
    assert_eq!(
        count(&object),
        remaining,
        "`remove` must remove exactly what `find` finds"
    );
});

fn count(value: &Value) -> usize {
    1 + match value {
        Value::Array(items) => items.iter().map(count).sum(),
        Value::Object(fields) => fields.values().map(count).sum(),
        _ => 0,
    }
}
