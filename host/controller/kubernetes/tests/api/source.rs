//! Tests for lists and watches against a healthy server.

use anyhow::{Context as _, Result};
use haptic_api as api;
use haptic_kubernetes::Limits;
use haptic_store::{RawChange, Store, WatchedResource};
use http::{Method, StatusCode};
use serde_json::{Value, json};

use crate::{
    cluster::{TestEnv, settings},
    fault_proxy::{Fault, FaultProxy},
    test_source::{TestSource, config_maps, metadata, spec, summary, watch_request},
};

#[tokio::test]
#[ignore = "make test-cluster"]
async fn delivers_a_complete_list_and_then_each_change() -> Result<()> {
    let env = TestEnv::new().await?;
    for name in ["a", "b"] {
        env.create_config_map(name, "1").await?;
    }
    let mut watched = TestSource::start(env.api(), vec![config_maps(&env.namespace)], settings());
    let first = watched.next().await?;
    assert_eq!(
        (summary(&first), first.synced),
        (vec!["Added a".to_owned(), "Added b".to_owned()], true)
    );
    env.create_config_map("c", "1").await?;
    assert_eq!(watched.summary().await?, ["Added c"]);
    env.patch_config_map("a", &json!({ "data": { "value": "2" } })).await?;
    assert_eq!(watched.summary().await?, ["Changed a"]);
    env.patch_config_map("b", &json!({ "metadata": { "labels": { "test": "no" } } }))
        .await?;
    assert_eq!(
        watched.summary().await?,
        ["Removed b"],
        "the object no longer matches the selector"
    );
    env.delete_config_map("c").await?;
    assert_eq!(watched.summary().await?, ["Removed c"]);
    let object = &watched.objects[&("configmaps".to_owned(), "a".to_owned())];
    let value = object.value();
    assert_eq!(
        (value["apiVersion"].as_str(), value["kind"].as_str()),
        (Some("v1"), Some("ConfigMap"))
    );
    assert_eq!(value["data"]["value"], "2");
    assert!(value.pointer("/metadata/managedFields").is_none() && value.pointer("/metadata/uid").is_some());
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn empty_list_completes_the_sync() -> Result<()> {
    let env = TestEnv::new().await?;
    let mut watched = TestSource::start(env.api(), vec![config_maps(&env.namespace)], settings());
    let first = watched.next().await?;
    assert!(first.synced && first.changes.is_empty());
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn paginates_when_streaming_lists_are_unsupported() -> Result<()> {
    let env = TestEnv::new().await?;
    for name in ["a", "b", "c", "d", "e"] {
        env.create_config_map(name, "1").await?;
    }
    let proxy = FaultProxy::start(env.client.clone()).await?;
    proxy.rule(|request_line| {
        request_line
            .contains("sendInitialEvents")
            .then_some(Fault::Status(StatusCode::UNPROCESSABLE_ENTITY, None))
    });
    let api = proxy
        .api(Limits {
            page: 2,
            ..Limits::default()
        })
        .await?;
    let mut watched = TestSource::start(api, vec![config_maps(&env.namespace)], settings());
    let first = watched.next().await?;
    assert_eq!((first.changes.len(), first.synced), (5, true));
    assert_eq!(proxy.recorded(&["limit=2"]).len(), 3);
    env.create_config_map("f", "1").await?;
    assert_eq!(watched.summary().await?, ["Added f"]);
    assert_eq!(
        proxy.recorded(&["sendInitialEvents"]).len(),
        1,
        "streaming is not tried again"
    );
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn store_evaluates_field_selectors_that_the_server_rejects() -> Result<()> {
    let env = TestEnv::new().await?;
    env.create_config_map("a", "1").await?;
    env.create_config_map("b", "2").await?;
    env.create_config_map("c", "1").await?;
    let selection = Some("data.value=1,metadata.name!=c,metadata.name!=kube-root-ca.crt".to_owned());
    let spec = api::WatchedResource {
        field_selector: selection,
        ..spec("v1", "configmaps", &env.namespace)
    };
    let mut watched = TestSource::synced(env.api(), vec![watch_request(&spec)], settings()).await?;
    let names = watched.names("configmaps");
    assert!(
        names.contains(&"b") && !names.contains(&"c"),
        "the server filters by name but not by data: {names:?}"
    );
    env.create_config_map("d", "1").await?;
    assert_eq!(watched.summary().await?, ["Added d"]);
    let mut store = Store::new(vec![WatchedResource::new("configmaps", &spec, &[]).unwrap()]);
    let changes: Vec<RawChange> = watched.objects.values().cloned().map(RawChange::Upsert).collect();
    let stored = store.apply("configmaps", &changes)?;
    let stored: Vec<_> = stored.objects.iter().map(|object| &*object.name).collect();
    assert_eq!(stored, ["a", "d"]);
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn lists_each_namespace_and_syncs_after_the_last() -> Result<()> {
    let one = TestEnv::new().await?;
    let two = TestEnv::new().await?;
    let other = TestEnv::new().await?;
    one.create_config_map("a", "1").await?;
    two.create_config_map("b", "1").await?;
    other.create_config_map("c", "1").await?;
    let spec = api::WatchedResource {
        namespaces: vec![one.namespace.clone(), two.namespace.clone()],
        label_selector: Some("test=yes".to_owned()),
        ..spec("v1", "configmaps", "")
    };
    let mut watched = TestSource::start(one.api(), vec![watch_request(&spec)], settings());
    let first = watched.next().await?;
    let second = watched.next().await?;
    assert!(!first.synced && second.synced, "{first:?} {second:?}");
    assert_eq!(watched.names("configmaps"), ["a", "b"]);
    other.delete_config_map("c").await?;
    two.delete_config_map("b").await?;
    assert_eq!(watched.summary().await?, ["Removed b"]);
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn metadata_watch_omits_the_body() -> Result<()> {
    let env = TestEnv::new().await?;
    env.create_config_map("a", "secret").await?;
    let spec = api::WatchedResource {
        label_selector: Some("test=yes".to_owned()),
        ..spec("v1", "configmaps", &env.namespace)
    };
    let mut watched = TestSource::synced(env.api(), vec![metadata(&spec)], settings()).await?;
    env.create_config_map("b", "secret").await?;
    assert_eq!(watched.summary().await?, ["Added b"]);
    for object in watched.objects.values() {
        let value = object.value();
        assert_eq!(
            (&*object.kind, value["kind"].as_str()),
            ("ConfigMap", Some("ConfigMap"))
        );
        assert_eq!(value["metadata"]["labels"]["test"], "yes");
        assert!(value.get("data").is_none());
    }
    // A change outside of the metadata produces no update.
    env.patch_config_map("a", &json!({ "data": { "value": "other" } }))
        .await?;
    env.create_config_map("c", "1").await?;
    assert_eq!(watched.summary().await?, ["Added c"]);
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn ignored_status_write_is_not_a_change() -> Result<()> {
    let env = TestEnv::new().await?;
    let path = env.path("apis/networking.k8s.io/v1", "ingresses");
    let ingress = json!({
        "metadata": { "name": "shop" },
        "spec": { "rules": [{ "host": "shop.example.com" }] },
    });
    env.send(Method::POST, &path, &ingress).await?;
    let spec = api::WatchedResource {
        ignore_fields: vec!["status".to_owned()],
        ..spec("networking.k8s.io/v1", "ingresses", &env.namespace)
    };
    let mut store = Store::new(vec![WatchedResource::new("ingresses", &spec, &[]).unwrap()]);
    let mut watched = TestSource::start(env.api(), vec![watch_request(&spec)], settings());
    let mut apply = async |watched: &mut TestSource| -> Result<bool> {
        let update = watched.next().await?;
        let changes: Vec<RawChange> = update.changes.into_iter().map(|(change, _)| change).collect();
        Ok(!store.apply(&update.resource, &changes)?.is_empty())
    };
    assert!(apply(&mut watched).await?);
    let status = json!({ "status": { "loadBalancer": { "ingress": [{ "ip": "192.0.2.1" }] } } });
    env.send(Method::PATCH, &format!("{path}/shop/status"), &status).await?;
    assert!(!apply(&mut watched).await?, "only the status and the version differ");
    let host = json!({ "metadata": { "labels": { "a": "b" } } });
    env.send(Method::PATCH, &format!("{path}/shop"), &host).await?;
    assert!(apply(&mut watched).await?);
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn managed_fields_change_is_not_delivered() -> Result<()> {
    let env = TestEnv::new().await?;
    env.create_config_map("a", "1").await?;
    let mut watched = TestSource::synced(env.api(), vec![config_maps(&env.namespace)], settings()).await?;
    // Add a second owner for the same value, which changes only managedFields and the version.
    let object =
        json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "a" }, "data": { "value": "1" } });
    let path = format!("{}/a?fieldManager=other&force=true", env.path("api/v1", "configmaps"));
    let before: Value = env.send(Method::GET, &path, &Value::Null).await?;
    let after = env.apply(&path, &object).await?;
    let version = |object: &Value| object["metadata"]["resourceVersion"].clone();
    assert_ne!(
        version(&before),
        version(&after),
        "the apply must have written the object"
    );
    env.create_config_map("b", "1").await?;
    assert_eq!(watched.summary().await?, ["Added b"]);
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn adds_and_removes_resources_while_running() -> Result<()> {
    let env = TestEnv::new().await?;
    env.create_config_map("a", "1").await?;
    let mut watched = TestSource::synced(env.api(), vec![config_maps(&env.namespace)], settings()).await?;
    watched
        .source
        .watch(watch_request(&spec("v1", "services", &env.namespace)));
    let update = watched.next().await?;
    assert_eq!((&*update.resource, update.synced), ("services", true));
    watched.source.unwatch("configmaps");
    assert!(!watched.source.states().borrow().contains_key("configmaps"));
    env.create_config_map("b", "1").await?;
    let service = json!({ "metadata": { "name": "s" }, "spec": { "clusterIP": "None", "ports": [{ "port": 80 }] } });
    env.send(Method::POST, &env.path("api/v1", "services"), &service)
        .await
        .context("create a Service")?;
    assert_eq!(watched.summary().await?, ["Added s"]);
    Ok(())
}
