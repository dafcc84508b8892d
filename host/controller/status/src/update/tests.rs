#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_api::HAProxyPluginStatus;
use haptic_kubernetes::{kinds::PLUGIN, testing::FakeApi};
use serde_json::json;

use super::*;

const PATH: &str = "/apis/haptic.rs/v1alpha1/namespaces/shop/haproxyplugins/auth";

async fn set_generation(server: &FakeApi) -> Result<(), ApiError> {
    let desired = |object: &StatusObject<HAProxyPluginStatus>| {
        Some(HAProxyPluginStatus {
            observed_generation: Some(2),
            ..object.status.clone()
        })
    };
    update_status(
        &PLUGIN.objects(&server.api, "shop"),
        "auth",
        None,
        &OwnWrites::default(),
        desired,
    )
    .await
}

#[test]
fn patch_has_only_changed_fields_and_clears_removed_ones() {
    let desired = HAProxyPluginStatus {
        observed_generation: Some(1),
        ..HAProxyPluginStatus::default()
    };
    let current = HAProxyPluginStatus {
        contracts: vec!["filter".to_owned()],
        sha256: Some("00".to_owned()),
        ..desired.clone()
    };
    assert!(StatusPatch::between(&current, &current).is_none());
    let patch = to_json(&StatusPatch::between(&current, &desired).unwrap());
    assert_eq!(patch, json!({ "status": { "contracts": [], "sha256": null } }));
}

#[tokio::test]
async fn writes_once_despite_an_invalid_spec_and_keeps_unknown_fields() {
    let server = FakeApi::start().await;
    server.put(PATH, &json!({ "spec": { "module": 7 }, "status": { "future": true } }));
    set_generation(&server).await.unwrap();
    set_generation(&server).await.unwrap();
    assert_eq!(
        server.get(PATH)["status"],
        json!({ "future": true, "observedGeneration": 2 })
    );
    assert_eq!(server.writes("/status"), 1);
}

#[tokio::test]
async fn malformed_status_is_an_error_and_is_not_overwritten() {
    let server = FakeApi::start().await;
    server.put(PATH, &json!({ "status": { "conditions": "none" } }));
    assert!(matches!(
        set_generation(&server).await,
        Err(ApiError::MalformedResponse(_))
    ));
    assert_eq!(server.writes("/status"), 0);
}
