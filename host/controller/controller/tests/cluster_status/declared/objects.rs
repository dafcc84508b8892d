//! Tests `resource()` against the API server.

use anyhow::Result;
use http::Method;
use serde_json::{Value, json};

use super::Widgets;
use crate::scene::{eventually, name};

const UNIT: &str = r#"{% if item.spec.broken %}{{ fail("it is broken") }}{% endif %}
{% if item.spec.data %}
{{ resource({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": item.metadata.name}, "data": item.spec.data}) }}
{% endif %}
{% if item.spec.gizmo %}
{{ resource({"apiVersion": group ~ "/v1", "kind": "Gizmo", "metadata": {"name": item.metadata.name} }) }}
{% endif %}"#;

fn owned(group: &str) -> Value {
    json!({
        "configmaps": { "apiVersion": "v1", "resources": "configmaps" },
        "gizmos": { "apiVersion": format!("{group}/v1"), "resources": "gizmos", "optional": true },
    })
}

/// Waits until a ConfigMap has this data, which is `null` if it does not exist, and returns it.
async fn config_map(widgets: &Widgets, wanted: &str, data: Value) -> Result<Value> {
    eventually(&format!("the ConfigMap {wanted} has {data}"), || async {
        let all = widgets.fixture.list("api/v1", "configmaps").await?;
        let found = all.into_iter().find(|found| name(found) == wanted).unwrap_or_default();
        Ok((found["data"] == data).then_some(found))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn objects_are_applied_repaired_kept_and_pruned() -> Result<()> {
    let widgets = Widgets::new(UNIT, owned).await?;
    for name in ["changed", "deleted", "failing"] {
        widgets.create(name, json!({ "data": { "a": "1", "b": "2" } })).await?;
    }
    // Without pods, there is no acknowledgement to wait for.
    let term = widgets.fixture.lead(&[]);
    term.rendered(&widgets.render(1).await?);
    widgets
        .expect_requests("configmaps", &[("list", 1), ("get", 3), ("patch", 3)])
        .await?;
    let failing = config_map(&widgets, "failing", json!({ "a": "1", "b": "2" })).await?;
    assert_eq!(
        failing["metadata"]["ownerReferences"][0]["uid"],
        *widgets.fixture.owner.uid
    );

    widgets
        .patch("changed", json!({ "spec": { "data": { "b": null } } }))
        .await?;
    term.rendered(&widgets.render(2).await?);
    config_map(&widgets, "changed", json!({ "a": "1" })).await?;
    widgets
        .fixture
        .room
        .patch_config_map("changed", &json!({ "data": { "a": "drifted" } }))
        .await?;
    term.resync();
    config_map(&widgets, "changed", json!({ "a": "1" })).await?;
    widgets
        .expect_requests("configmaps", &[("list", 2), ("get", 4), ("patch", 5)])
        .await?;
    term.end().await?;

    // The new leader has never seen the failing unit declare its object.
    widgets.patch("failing", json!({ "spec": { "broken": true } })).await?;
    widgets.fixture.room.delete(&widgets.path("deleted")).await?;
    let term = widgets.fixture.lead(&["p"]);
    term.deploy(&widgets.render(1).await?, &["p"]);
    config_map(&widgets, "deleted", Value::Null).await?;
    widgets
        .expect_requests("configmaps", &[("list", 3), ("get", 4), ("patch", 5), ("delete", 1)])
        .await?;
    assert_eq!(
        widgets.fixture.object("api/v1", "configmaps", "failing").await?["metadata"],
        failing["metadata"]
    );

    widgets.fixture.room.delete(&widgets.path("failing")).await?;
    term.deploy(&widgets.render(2).await?, &["p"]);
    config_map(&widgets, "failing", Value::Null).await?;
    term.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn foreign_rejected_and_unserved_objects_are_reported() -> Result<()> {
    let widgets = Widgets::new(UNIT, owned).await?;
    let foreign = widgets.fixture.room.create_config_map("foreign", "theirs").await?;
    widgets
        .create("foreign", json!({ "data": { "value": "ours" } }))
        .await?;
    widgets
        .create("rejected", json!({ "data": { "not a key": "1" } }))
        .await?;
    widgets.create("unserved", json!({ "gizmo": true })).await?;
    widgets.create("valid", json!({ "data": { "a": "1" } })).await?;
    let term = widgets.fixture.lead(&["p"]);
    term.deploy(&widgets.render(1).await?, &["p"]);
    config_map(&widgets, "valid", json!({ "a": "1" })).await?;
    for (name, expected) in [
        ("foreign", "does not own it"),
        ("rejected", "not a key"),
        ("unserved", "does not serve"),
    ] {
        let note = widgets.write_failure(name).await?;
        assert!(note.contains(expected), "{note}");
    }
    widgets.install("Gizmo").await?;
    eventually("the Gizmo exists", || async {
        Ok(widgets.fixture.list(&widgets.api(), "gizmos").await?.pop())
    })
    .await?;

    for name in ["foreign", "valid"] {
        widgets.fixture.room.delete(&widgets.path(name)).await?;
    }
    term.deploy(&widgets.render(2).await?, &["p"]);
    config_map(&widgets, "valid", Value::Null).await?;
    term.end().await?;
    assert_eq!(
        widgets.fixture.object("api/v1", "configmaps", "foreign").await?,
        foreign
    );
    Ok(())
}

/// The writer relies on this to never overwrite an object that appears between its read and its apply.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn apply_with_an_unused_resource_version_only_creates() -> Result<()> {
    let room = crate::cluster::TestEnv::new().await?;
    let object =
        json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "a", "resourceVersion": "1" } });
    let path = format!("{}/a", room.path("api/v1", "configmaps"));
    room.apply(&format!("{path}?fieldManager=one&force=true"), &object)
        .await?;
    let created = room.send(Method::GET, &path, &Value::Null).await?;
    let error = room
        .apply(&format!("{path}?fieldManager=two&force=true"), &object)
        .await
        .unwrap_err();
    assert!(error.to_string().contains("409"), "{error}");
    assert_eq!(room.send(Method::GET, &path, &Value::Null).await?, created);
    Ok(())
}
