//! Tests for API version selection, and for resources that appear and disappear.

use anyhow::{Context as _, Result};
use haptic_api as api;
use haptic_kubernetes::{ApiError, Discovery, Effect, Limits};
use http::Method;
use serde_json::{Value, json};

use crate::{
    cluster::{TestEnv, settings},
    fault_proxy::{Fault, FaultProxy},
    test_source::{TestSource, spec, watch_request},
};

/// Returns a CRD for `widgets` that serves these versions and stores the last one.
fn definition(group: &str, versions: &[&str]) -> Value {
    let version = |name: &&str| {
        json!({
            "name": name, "served": true, "storage": Some(name) == versions.last(),
            "schema": { "openAPIV3Schema": { "type": "object", "x-kubernetes-preserve-unknown-fields": true } },
        })
    };
    json!({
        "metadata": { "name": format!("widgets.{group}") },
        "spec": {
            "group": group, "scope": "Namespaced", "names": { "plural": "widgets", "kind": "Widget" },
            "versions": versions.iter().map(version).collect::<Vec<_>>(),
        },
    })
}

const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

fn widgets(group: &str, optional: bool) -> api::WatchedResource {
    api::WatchedResource {
        api_versions: vec![format!("{group}/v2"), format!("{group}/v1")],
        api_version: None,
        optional,
        ..spec("", "widgets", "")
    }
}

/// Creates a widget, retrying until the CRD is established.
async fn create_widget(env: &TestEnv, group: &str, name: &str) -> Result<()> {
    let path = env.path(&format!("apis/{group}/v1"), "widgets");
    let object =
        json!({ "apiVersion": format!("{group}/v1"), "kind": "Widget", "metadata": { "name": name }, "size": 3 });
    let created = async {
        while env.send(Method::POST, &path, &object).await.is_err() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(crate::test_source::TIMEOUT, created)
        .await
        .context("the server does not accept widgets")
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn resolves_first_served_version_and_reports_missing_resource() -> Result<()> {
    let env = TestEnv::new().await?;
    let discovery = Discovery::new(env.api());
    let several = api::WatchedResource {
        api_version: None,
        api_versions: ["gone.example.com/v1", "networking.k8s.io/v9", "networking.k8s.io/v1"]
            .map(str::to_owned)
            .into(),
        ..spec("", "ingresses", "")
    };
    let served = discovery
        .resolve(&watch_request(&several))
        .await?
        .context("the resource is not served")?;
    assert_eq!(
        (&*served.api_version, &*served.kind, served.namespaced),
        ("networking.k8s.io/v1", "Ingress", true)
    );
    let cluster_wide = discovery
        .resolve(&watch_request(&spec("v1", "nodes", "")))
        .await?
        .context("the resource is not served")?;
    assert!(!cluster_wide.namespaced);
    let subresource = discovery.resolve(&watch_request(&spec("v1", "pods/status", ""))).await;
    assert!(
        matches!(subresource, Err(ApiError::Unwatchable { .. })),
        "{subresource:?}"
    );
    let missing = discovery
        .require(&watch_request(&spec("v1", "gateways", "")))
        .await
        .unwrap_err();
    assert_eq!(
        missing.to_string(),
        "no version of `gateways` is served (v1); check the spelling, install its CRD, or set `optional: true`"
    );
    Ok(())
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn optional_resource_appears_changes_version_and_disappears() -> Result<()> {
    let env = TestEnv::new().await?;
    let group = format!("{}.example.com", env.namespace);
    let mut watched = TestSource::start(env.api(), vec![watch_request(&widgets(&group, true))], settings());
    let first = watched.next().await?;
    assert!(
        first.synced && first.changes.is_empty(),
        "an absent resource syncs immediately: {first:?}"
    );
    assert!(watched.state("widgets", |_| true).await?.is_absent());

    env.send(Method::POST, DEFINITIONS, &definition(&group, &["v1"]))
        .await?;
    create_widget(&env, &group, "a").await?;
    watched.until(|watched| watched.names("widgets") == ["a"]).await?;
    let state = watched.state("widgets", |state| state.served().is_some()).await?;
    assert_eq!(
        *state.served().context("the resource is not served")?.api_version,
        format!("{group}/v1")
    );

    let path = format!("{DEFINITIONS}/widgets.{group}");
    env.send(
        Method::PATCH,
        &path,
        &json!({ "spec": definition(&group, &["v2", "v1"])["spec"] }),
    )
    .await?;
    let update = watched.next().await?;
    let [(_, effect)] = &*update.changes else {
        panic!("the object changes its version once: {update:?}")
    };
    assert_eq!(*effect, Effect::Changed);
    let (_, object) = watched.objects.first_key_value().context("the object is gone")?;
    assert_eq!(
        (*object.api_version).to_owned(),
        format!("{group}/v2"),
        "the preferred version is served now"
    );
    assert_eq!(object.value()["size"], 3);

    env.delete(&path).await?;
    watched.until(|watched| watched.objects.is_empty()).await?;
    watched
        .state("widgets", haptic_kubernetes::ResourceState::is_absent)
        .await?;

    env.send(Method::POST, DEFINITIONS, &definition(&group, &["v1"]))
        .await?;
    create_widget(&env, &group, "b").await?;
    watched.until(|watched| watched.names("widgets") == ["b"]).await?;
    env.delete(&path).await
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn reports_missing_required_resource_until_it_appears() -> Result<()> {
    let env = TestEnv::new().await?;
    let group = format!("{}.example.com", env.namespace);
    let all = vec![
        watch_request(&widgets(&group, false)),
        crate::test_source::config_maps(&env.namespace),
    ];
    let mut watched = TestSource::start(env.api(), all, settings());
    let update = watched.next().await?;
    assert_eq!(
        (&*update.resource, update.synced),
        ("configmaps", true),
        "other resources must not wait for it"
    );
    let state = watched.state("widgets", |state| state.api_error().is_some()).await?;
    assert!(!state.is_synced() && !state.is_absent());
    let error = state.api_error().context("expected a watch error")?.to_string();
    assert_eq!(
        error,
        format!(
            "no version of `widgets` is served ({group}/v2, {group}/v1); check the spelling, install its CRD, or set `optional: true`"
        )
    );
    env.send(Method::POST, DEFINITIONS, &definition(&group, &["v1"]))
        .await?;
    let update = watched.next().await?;
    assert_eq!((&*update.resource, update.synced), ("widgets", true));
    assert!(
        watched
            .state("widgets", |state| state.api_error().is_none())
            .await?
            .is_synced()
    );
    env.delete(&format!("{DEFINITIONS}/widgets.{group}")).await
}

#[tokio::test]
#[ignore = "make test-cluster"]
async fn resource_recreated_with_another_scope_leaves_no_stale_objects() -> Result<()> {
    let env = TestEnv::new().await?;
    let group = format!("{}.example.com", env.namespace);
    let path = format!("{DEFINITIONS}/widgets.{group}");
    env.send(Method::POST, DEFINITIONS, &definition(&group, &["v1"]))
        .await?;
    create_widget(&env, &group, "a").await?;
    let namespaced = api::WatchedResource {
        namespaces: vec![env.namespace.clone()],
        ..widgets(&group, false)
    };
    let proxy = FaultProxy::start(env.client.clone()).await?;
    let mut watched = TestSource::synced(
        proxy.api(Limits::default()).await?,
        vec![watch_request(&namespaced)],
        settings(),
    )
    .await?;
    assert_eq!(watched.names("widgets"), ["a"]);

    // Break the watch, so that the object's deletion is never reported.
    let objects = |request_line: &str| request_line.contains("/widgets");
    proxy.rule(move |request_line| objects(request_line).then_some(Fault::Broken));
    proxy.cut();
    env.delete(&path).await?;
    let gone = async { while env.send(Method::GET, &path, &Value::Null).await.is_ok() {} };
    tokio::time::timeout(crate::test_source::TIMEOUT, gone)
        .await
        .context("the CRD was not deleted")?;
    watched
        .state("widgets", |state| {
            matches!(state.api_error().map(|error| &**error), Some(ApiError::Missing { .. }))
        })
        .await?;
    assert_eq!(
        watched.names("widgets"),
        ["a"],
        "objects of a required resource are kept"
    );

    let mut cluster_wide = definition(&group, &["v1"]);
    cluster_wide["spec"]["scope"] = "Cluster".into();
    env.send(Method::POST, DEFINITIONS, &cluster_wide).await?;
    watched
        .state("widgets", |state| {
            state.served().is_some_and(|served| !served.namespaced)
        })
        .await?;
    watched.until(|watched| watched.names("widgets").is_empty()).await?;
    proxy.heal();
    let object = json!({ "apiVersion": format!("{group}/v1"), "kind": "Widget", "metadata": { "name": "b" } });
    env.send(Method::POST, &format!("/apis/{group}/v1/widgets"), &object)
        .await?;
    watched.until(|watched| watched.names("widgets") == ["b"]).await?;
    env.delete(&path).await
}
