//! Tests when owned objects are deleted, created again and repaired.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use haptic_pipeline::compiled::ActiveConfig;
use http::Method;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::Widgets;
use crate::scene::{Fixture, LEASE, Term, compiled, eventually, name, render_resource};

const UNIT: &str = r#"{% if item.spec.served %}
{{ resource({"apiVersion": "v1", "kind": "Service", "metadata": {"name": item.metadata.name},
  "spec": {"selector": {"app": "haproxy"}, "ports": [{"port": 80}]} }) }}
{% elif item.spec.kept %}{{ keep_resources("widget", item) }}{% endif %}"#;

fn owned(_: &str) -> Value {
    json!({ "services": { "apiVersion": "v1", "resources": "services" } })
}

/// Creates Widgets and starts a term. Returns it with their Services.
async fn serve<const N: usize>(names: [&str; N]) -> Result<(Widgets, Term, Vec<Value>)> {
    let widgets = Widgets::new(UNIT, owned).await?;
    for name in names {
        widgets.create(name, json!({ "served": true })).await?;
    }
    let term = widgets.fixture.lead(&[]);
    term.rendered(&widgets.render(1).await?);
    let services = until_services(&widgets, &names).await?;
    Ok((widgets, term, services))
}

/// Waits until exactly these Services exist.
async fn until_services(widgets: &Widgets, names: &[&str]) -> Result<Vec<Value>> {
    eventually(&format!("the Services are {names:?}"), || async {
        let all = widgets.fixture.list("api/v1", "services").await?;
        Ok((all.iter().map(name).collect::<Vec<_>>() == names).then_some(all))
    })
    .await
}

async fn until_service(widgets: &Widgets, pointer: &str, expected: &Value) -> Result<Value> {
    eventually(&format!("the Service has {expected} at {pointer}"), || async {
        let service = widgets.fixture.object("api/v1", "services", "a").await?;
        Ok((service.pointer(pointer) == Some(expected)).then_some(service))
    })
    .await
}

fn service_path(widgets: &Widgets) -> String {
    format!("{}/a", widgets.fixture.room.path("api/v1", "services"))
}

/// Replaces the active configuration with one that has these fields and renders nothing.
fn reconfigure(widgets: &mut Widgets, mut spec: Value) -> Result<()> {
    spec["haproxyConfig"] = json!({ "template": "global\n" });
    spec["watchedResources"] = owned("");
    let metadata = json!({ "name": "shop", "namespace": widgets.fixture.room.namespace });
    let config = json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyTemplateConfig", "metadata": metadata, "spec": spec });
    widgets.fixture.compiled = ActiveConfig::new(Arc::new(compiled(&config)?));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn leader_with_a_lagging_watch_prunes_only_what_the_api_server_confirms() -> Result<()> {
    let (widgets, term, services) = serve(["gone", "outdated", "unseen", "withdrawn"]).await?;
    term.end().await?;
    widgets.fixture.room.delete(&widgets.path("gone")).await?;
    let withdrawn = widgets
        .patch("withdrawn", json!({ "spec": { "served": false } }))
        .await?;
    let outdated = widgets
        .patch("outdated", json!({ "spec": { "served": false } }))
        .await?;
    widgets.patch("outdated", json!({ "spec": { "served": true } })).await?;

    let term = widgets.fixture.lead(&[]);
    term.rendered(&widgets.render_only(1, &[outdated, withdrawn]));
    for name in ["outdated", "unseen"] {
        widgets
            .event(&format!(
                "current version of Widget {}/{name}",
                widgets.fixture.room.namespace
            ))
            .await?;
    }
    assert_eq!(until_services(&widgets, &["outdated", "unseen"]).await?, services[1..3]);

    // The watch never delivers the Widget, so no render changes.
    widgets.fixture.room.delete(&widgets.path("unseen")).await?;
    assert_eq!(until_services(&widgets, &["outdated"]).await?, services[1..2]);
    term.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn kept_object_stays_until_its_source_is_deleted() -> Result<()> {
    let (widgets, term, services) = serve(["kept", "withdrawn"]).await?;
    widgets
        .patch("kept", json!({ "spec": { "served": false, "kept": true } }))
        .await?;
    widgets
        .patch("withdrawn", json!({ "spec": { "served": false } }))
        .await?;
    term.rendered(&widgets.render(2).await?);
    let expected = [("list", 1), ("get", 4), ("patch", 2), ("delete", 1)];
    widgets.expect_requests("services", &expected).await?;
    assert_eq!(until_services(&widgets, &["kept"]).await?, services[..1]);

    widgets.fixture.room.delete(&widgets.path("kept")).await?;
    term.rendered(&widgets.render(3).await?);
    until_services(&widgets, &[]).await?;
    term.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn objects_that_leave_the_configuration_stay_and_are_reported() -> Result<()> {
    let (mut widgets, term, services) = serve(["a"]).await?;
    term.end().await?;
    let mut watched = services[0].clone();
    watched["apiVersion"] = json!("v1");
    watched["kind"] = json!("Service");
    let label = services[0]["metadata"]["labels"]["haptic.rs/owner"]
        .as_str()
        .context("the Service has the label")?;
    for (spec, text) in [
        (json!({ "ownedResources": owned("") }), "not watched"),
        (json!({}), label),
    ] {
        reconfigure(&mut widgets, spec)?;
        let term = widgets.fixture.lead(&[]);
        term.rendered(&render_resource(
            &widgets.fixture.compiled.get(),
            "services",
            1,
            std::slice::from_ref(&watched),
        ));
        assert_eq!(widgets.event(text).await?["regarding"]["kind"], "HAProxyTemplateConfig");
        term.end().await?;
    }
    assert_eq!(until_services(&widgets, &["a"]).await?, services);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn object_that_only_the_configuration_owns_is_adopted_and_outlasts_it() -> Result<()> {
    let (widgets, term, services) = serve(["a"]).await?;
    term.end().await?;
    let room = &widgets.fixture.room;
    let metadata = &services[0]["metadata"];
    let released = json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {
            "name": "a", "labels": metadata["labels"], "annotations": metadata["annotations"],
            "ownerReferences": [metadata["ownerReferences"][0]],
        },
        "spec": { "selector": { "app": "haproxy" }, "ports": [{ "port": 80 }] },
    });
    let path = format!("{}?fieldManager=haptic:{}/shop", service_path(&widgets), room.namespace);
    room.apply(&path, &released).await?;
    until_service(
        &widgets,
        "/metadata/ownerReferences",
        &released["metadata"]["ownerReferences"],
    )
    .await?;

    let term = widgets.fixture.lead(&[]);
    term.rendered(&widgets.render(1).await?);
    until_service(&widgets, "/metadata/ownerReferences/1/kind", &json!("Lease")).await?;
    term.end().await?;

    // The garbage collector removes the reference to an owner that is gone.
    room.delete(&format!(
        "{}/shop",
        room.path("apis/haptic.rs/v1alpha1", "haproxytemplateconfigs")
    ))
    .await?;
    let service = until_service(&widgets, "/metadata/ownerReferences/0/kind", &json!("Lease")).await?;
    assert_eq!(
        (&service["metadata"]["uid"], &service["spec"]),
        (&metadata["uid"], &services[0]["spec"])
    );
    room.delete(&format!(
        "{}/{LEASE}",
        room.path("apis/coordination.k8s.io/v1", "leases")
    ))
    .await?;
    until_services(&widgets, &[]).await.map(drop)
}

/// Argo CD does not manage Leases, so its uninstallation leaves the one that the controller created.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn object_is_deleted_with_the_configuration_and_the_workload_although_the_lease_stays() -> Result<()> {
    let (widgets, term, services) = serve(["a"]).await?;
    term.end().await?;
    let room = &widgets.fixture.room;
    // The ReplicaSet adopts the leader's pod, which is never scheduled.
    let labels = json!({ "app": "haptic" });
    let spec = json!({ "nodeSelector": labels, "containers": [{ "name": "haptic", "image": "haptic" }] });
    let pod = json!({ "metadata": { "name": "haptic-0", "labels": labels }, "spec": spec });
    let pods = room.path("api/v1", "pods");
    eventually("the pod is created", || async {
        room.send(Method::POST, &pods, &pod).await.map(Some)
    })
    .await?;
    let template = json!({ "metadata": { "labels": labels }, "spec": spec });
    let workload = json!({
        "metadata": { "name": "haptic" }, "spec": { "selector": { "matchLabels": labels }, "template": template },
    });
    let workloads = room.path("apis/apps/v1", "replicasets");
    room.send(Method::POST, &workloads, &workload).await?;
    eventually("the pod is adopted", || async {
        let pod = widgets.fixture.object("api/v1", "pods", "haptic-0").await?;
        Ok(pod.pointer("/metadata/ownerReferences/0").cloned())
    })
    .await?;

    let term = widgets.fixture.lead(&[]);
    term.rendered(&widgets.render(1).await?);
    until_service(&widgets, "/metadata/ownerReferences/1/kind", &json!("ReplicaSet")).await?;
    term.end().await?;
    room.delete(&format!(
        "{}/shop",
        room.path("apis/haptic.rs/v1alpha1", "haproxytemplateconfigs")
    ))
    .await?;
    let service = until_service(&widgets, "/metadata/ownerReferences/0/kind", &json!("ReplicaSet")).await?;
    assert_eq!(service["metadata"]["uid"], services[0]["metadata"]["uid"]);
    room.delete(&format!("{workloads}/haptic")).await?;
    until_services(&widgets, &[]).await?;
    widgets
        .fixture
        .object("apis/coordination.k8s.io/v1", "leases", LEASE)
        .await
        .map(drop)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn key_that_is_added_to_a_selector_is_removed() -> Result<()> {
    let (widgets, term, services) = serve(["a"]).await?;
    let patch = json!({ "metadata": { "labels": { "theirs": "1" } }, "spec": { "selector": { "extra": "1" } } });
    widgets
        .fixture
        .room
        .send(Method::PATCH, &service_path(&widgets), &patch)
        .await?;
    term.resync();
    let repaired = until_service(&widgets, "/spec", &services[0]["spec"]).await?;
    assert_eq!(repaired["metadata"]["labels"]["theirs"], "1");
    widgets
        .expect_requests("services", &[("list", 2), ("get", 1), ("patch", 2)])
        .await?;

    // An object without drift needs no write.
    term.resync();
    widgets
        .expect_requests("services", &[("list", 3), ("get", 1), ("patch", 2)])
        .await?;
    widgets.create("b", json!({ "served": true })).await?;
    term.rendered(&widgets.render(2).await?);
    widgets
        .expect_requests("services", &[("list", 3), ("get", 2), ("patch", 3)])
        .await?;
    term.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-cluster"]
async fn object_that_keeps_being_deleted_returns_with_backoff() -> Result<()> {
    let (widgets, term, mut services) = serve(["a"]).await?;
    let compiled = widgets.fixture.compiled.get();
    let mut seq = 1;
    let mut delay = Fixture::write_settings().backoff.initial * 4;
    for round in 0..6 {
        services[0]["apiVersion"] = json!("v1");
        services[0]["kind"] = json!("Service");
        // The new Widget's Service shows that the writer has taken the snapshot with the Service.
        let marker = format!("marker-{round}");
        widgets.create(&marker, json!({ "served": true })).await?;
        render_resource(&compiled, "services", 0, &services[..1]);
        term.rendered(&widgets.render(seq + 1).await?);
        eventually("the marker", || async {
            widgets.fixture.object("api/v1", "services", &marker).await.map(Some)
        })
        .await?;

        widgets.fixture.room.delete(&service_path(&widgets)).await?;
        let deleted = Instant::now();
        seq += 2;
        term.rendered(&render_resource(&compiled, "services", seq, &[]));
        services[0] = until_service(&widgets, "/metadata/name", &json!("a")).await?;
        if round > 0 {
            assert!(deleted.elapsed() >= delay, "round {round}: {:?}", deleted.elapsed());
            delay *= 2;
        }
    }
    assert_eq!(widgets.event("keeps deleting").await?["regarding"]["name"], "a");
    term.end().await
}
