//! Fixtures for the tests of this crate and of the crates above it.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::sync::Arc;

use haptic_model::SourceLocation;
use haptic_store::RawObject;
use serde_json::Value;

pub fn raw(value: &Value) -> Arc<RawObject> {
    let namespace = value
        .pointer("/metadata/namespace")
        .and_then(Value::as_str)
        .unwrap_or_default();
    let source = SourceLocation {
        file: "test.yaml".into(),
        line: 1,
        column: 1,
    };
    Arc::new(RawObject::new(value, namespace, source).unwrap())
}
