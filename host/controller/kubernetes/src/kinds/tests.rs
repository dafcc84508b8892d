#![allow(clippy::unwrap_used, reason = "tests")]

use serde_json::json;

use super::*;

#[test]
fn malformed_object_is_an_error_that_names_it() {
    let service = json!({ "metadata": { "name": "edge" }, "spec": { "externalIPs": 7 } });
    let error = decode::<k8s_openapi::api::core::v1::Service>(&service).unwrap_err();
    assert!(matches!(error, ApiError::MalformedResponse(MalformedResponse::Schema { name, .. }) if name == "edge"));
    assert_eq!(
        decode_metadata(&service).unwrap().name.as_deref(),
        Some("edge"),
        "the spec is not decoded"
    );
}
