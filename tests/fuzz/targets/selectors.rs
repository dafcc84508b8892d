//! Parses arbitrary text as label and field selectors. A parsed selector must never drop a requirement.

#![no_main]

#[allow(dead_code, reason = "the target uses only part of the modules")]
#[path = "../../../host/controller/store/src"]
mod store {
    pub mod jsonpath;
    pub mod selector;
}

use serde_json::json;
use store::{
    jsonpath::JsonPath,
    selector::{FieldSelector, LabelSelector},
};

libfuzzer_sys::fuzz_target!(|text: &str| {
    let object = json!({ "metadata": { "labels": { "a": "b" } }, "a": "b" });
    if let Ok(selector) = text.parse::<LabelSelector>() {
        let sent = selector.to_string();
        assert_eq!(
            sent.parse::<LabelSelector>().ok(),
            Some(selector),
            "the API server would receive a different selector"
        );
    }
    for combined in [
        format!("{text},absent=1"),
        format!("absent=1,{text}"),
        format!("absent=1{text}"),
    ] {
        if let Ok(selector) = combined.parse::<LabelSelector>() {
            assert!(
                !selector.matches(&object),
                "a label requirement was lost in `{combined}`"
            );
        }
        if let Ok(selector) = combined.parse::<FieldSelector>() {
            assert!(
                !selector.matches(&object),
                "a field requirement was lost in `{combined}`"
            );
            assert!(
                selector
                    .server_requirements()
                    .all(|(path, requirement)| requirement.starts_with(&path))
            );
        }
    }
});
