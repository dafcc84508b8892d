//! Tests for reading, listing, writing and deleting individual objects.

use anyhow::{Context as _, Result};
use haptic_kubernetes::{
    ApiError, DeletePreconditions, Deletion, FIELD_MANAGER, ListContent, MAX_REQUEST_BYTES, Objects,
};
use http::Method;
use serde_json::{Value, json};

use crate::cluster::TestEnv;

fn config_maps(env: &TestEnv) -> Objects {
    Objects::in_namespace(&env.api(), "v1", "configmaps", &env.namespace)
}

fn config_map(name: &str, data: &Value) -> Value {
    json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": name, "labels": { "set": "x" } }, "data": data })
}

fn identity(object: &Value) -> DeletePreconditions {
    let field = |pointer: &str| {
        object
            .pointer(pointer)
            .and_then(Value::as_str)
            .unwrap_or_default()
            .to_owned()
    };
    DeletePreconditions {
        uid: field("/metadata/uid"),
        resource_version: Some(field("/metadata/resourceVersion")),
    }
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn apply_creates_updates_takes_over_and_removes_fields() -> Result<()> {
    let env = TestEnv::new().await?;
    let objects = config_maps(&env);
    assert_eq!(objects.get("a").await?, None);
    let created = objects
        .apply("a", &config_map("a", &json!({ "one": "1", "two": "2" })))
        .await?;
    assert_eq!(created["metadata"]["managedFields"][0]["manager"], FIELD_MANAGER);
    env.patch_config_map("a", &json!({ "data": { "one": "theirs", "three": "3" } }))
        .await?;
    let changed = objects.apply("a", &config_map("a", &json!({ "one": "1" }))).await?;
    assert_eq!(changed["data"], json!({ "one": "1", "three": "3" }));
    assert_eq!(
        objects.get("a").await?.context("the object is missing")?["metadata"]["uid"],
        created["metadata"]["uid"]
    );
    let again = objects.apply("a", &config_map("a", &json!({ "one": "1" }))).await?;
    assert_eq!(
        again["metadata"]["resourceVersion"], changed["metadata"]["resourceVersion"],
        "nothing was written"
    );
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn duplicate_create_and_stale_merge_conflict() -> Result<()> {
    let env = TestEnv::new().await?;
    let objects = config_maps(&env);
    let created = objects.create(&config_map("a", &json!({ "one": "1" }))).await?;
    let twice = objects.create(&config_map("a", &json!({}))).await;
    assert!(twice.is_err_and(|error| error.is_conflict()));
    let version = &created["metadata"]["resourceVersion"];
    let patch = json!({ "metadata": { "resourceVersion": version }, "data": { "one": null, "two": "2" } });
    let merged = objects.merge("a", &patch).await?;
    assert_eq!(merged["data"], json!({ "two": "2" }));
    assert!(objects.merge("a", &patch).await.is_err_and(|error| error.is_conflict()));
    assert!(
        objects
            .merge("b", &json!({}))
            .await
            .is_err_and(|error| error.is_not_found())
    );
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn replace_overwrites_object_and_checks_version() -> Result<()> {
    let env = TestEnv::new().await?;
    let objects = config_maps(&env);
    let mut created = objects.create(&config_map("a", &json!({ "one": "1" }))).await?;
    created["data"] = json!({ "two": "2" });
    let replaced = objects.replace("a", &created).await?;
    assert_eq!(
        (&replaced["data"], &replaced["metadata"]["labels"]),
        (&json!({ "two": "2" }), &json!({ "set": "x" }))
    );
    assert!(
        objects
            .replace("a", &created)
            .await
            .is_err_and(|error| error.is_conflict())
    );
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn strategic_merge_changes_only_the_named_element() -> Result<()> {
    let env = TestEnv::new().await?;
    let configurations = Objects::in_cluster(
        &env.api(),
        "admissionregistration.k8s.io/v1",
        "validatingwebhookconfigurations",
    );
    let webhook = |name: &str| {
        json!({
            "name": name, "admissionReviewVersions": ["v1"], "sideEffects": "None",
            "clientConfig": { "service": { "namespace": env.namespace, "name": "haptic", "path": "/validate" } },
        })
    };
    let name = format!("{}-elements", env.namespace);
    let webhooks = [webhook("a.haptic.rs"), webhook("b.haptic.rs")];
    let created = configurations
        .create(&json!({ "metadata": { "name": name }, "webhooks": webhooks }))
        .await?;
    let changed = json!([{ "name": "b.haptic.rs", "clientConfig": { "service": { "path": "/other" } } }]);
    let version = &created["metadata"]["resourceVersion"];
    let patch = json!({ "metadata": { "resourceVersion": version }, "webhooks": changed });
    let merged = configurations.strategic_merge(&name, &patch).await?;
    assert_eq!(merged["webhooks"][0], created["webhooks"][0]);
    let service = &merged["webhooks"][1]["clientConfig"]["service"];
    assert_eq!(
        (&service["path"], &service["name"]),
        (&json!("/other"), &json!("haptic"))
    );
    assert!(
        configurations
            .strategic_merge(&name, &patch)
            .await
            .is_err_and(|error| error.is_conflict())
    );
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn status_patch_leaves_spec_unchanged() -> Result<()> {
    let env = TestEnv::new().await?;
    let ingresses = Objects::in_namespace(&env.api(), "networking.k8s.io/v1", "ingresses", &env.namespace);
    let spec = json!({ "defaultBackend": { "service": { "name": "web", "port": { "number": 80 } } } });
    ingresses
        .create(&json!({ "metadata": { "name": "web" }, "spec": spec }))
        .await?;
    let status = json!({ "loadBalancer": { "ingress": [{ "ip": "192.0.2.1" }] } });
    let patch = json!({ "status": status, "spec": { "ingressClassName": "other" } });
    let written = ingresses.merge_status("web", &patch).await?;
    assert_eq!((&written["status"], &written["spec"]), (&status, &spec));
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn delete_checks_uid_and_version() -> Result<()> {
    let env = TestEnv::new().await?;
    let objects = config_maps(&env);
    let first = objects.create(&config_map("a", &json!({}))).await?;
    let changed = env.patch_config_map("a", &json!({ "data": { "one": "1" } })).await?;
    assert!(
        objects
            .delete("a", &identity(&first))
            .await
            .is_err_and(|error| error.is_conflict())
    );
    assert_eq!(objects.delete("a", &identity(&changed)).await?, Deletion::Done);
    assert_eq!(objects.delete("a", &identity(&changed)).await?, Deletion::NotFound);
    objects.create(&config_map("a", &json!({}))).await?;
    let another = DeletePreconditions {
        resource_version: None,
        ..identity(&changed)
    };
    assert!(
        objects
            .delete("a", &another)
            .await
            .is_err_and(|error| error.is_conflict())
    );
    assert!(objects.get("a").await?.is_some());
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn list_filters_by_label_and_reads_all_pages() -> Result<()> {
    let env = TestEnv::new().await?;
    for number in 0..7 {
        config_maps(&env)
            .create(&config_map(&format!("a{number}"), &json!({ "one": "1" })))
            .await?;
    }
    env.create_config_map("other", "1").await?;
    let limits = haptic_kubernetes::Limits {
        page: 3,
        ..haptic_kubernetes::Limits::default()
    };
    let api = haptic_kubernetes::Api::new(env.client.clone(), limits);
    let objects = Objects::in_namespace(&api, "v1", "configmaps", &env.namespace);
    let whole = objects.list("set=x", ListContent::Whole).await?;
    let names: Vec<_> = whole
        .iter()
        .filter_map(|object| object["metadata"]["name"].as_str())
        .collect();
    assert_eq!(names, ["a0", "a1", "a2", "a3", "a4", "a5", "a6"]);
    assert_eq!(whole[0]["data"]["one"], "1");
    let metadata = objects.list("set=x", ListContent::Metadata).await?;
    assert_eq!((metadata.len(), metadata[0].get("data")), (7, None));
    assert!(metadata[0]["metadata"]["uid"].is_string());
    assert_eq!(objects.list("set=y", ListContent::Whole).await?, [Value::Null; 0]);
    let everywhere = Objects::in_cluster(&api, "v1", "configmaps")
        .list("set=x", ListContent::Metadata)
        .await?;
    assert!(everywhere.len() >= 7);
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn names_cannot_address_other_objects() -> Result<()> {
    let env = TestEnv::new().await?;
    env.send(
        Method::POST,
        &env.path("api/v1", "secrets"),
        &json!({ "metadata": { "name": "key" } }),
    )
    .await?;
    let objects = config_maps(&env);
    for name in ["../secrets/key", "..%2Fsecrets%2Fkey", "key?x=y"] {
        match objects.get(name).await {
            Ok(found) => assert_eq!(found, None, "{name}"),
            Err(ApiError::Rejected(_)) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn oversized_request_is_not_sent() -> Result<()> {
    let env = TestEnv::new().await?;
    let object = config_map("a", &json!({ "one": "x".repeat(MAX_REQUEST_BYTES) }));
    let rejected = config_maps(&env).create(&object).await;
    assert!(rejected.is_err_and(|error| error.is_too_large()));
    Ok(())
}
