#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_api as api;
use haptic_store::{Store, WatchedResource};
use serde_json::json;

use super::*;

fn pinned(
    name: &str,
    versions: &[&str],
    version: &str,
    change: impl Fn(&mut api::WatchedResource),
) -> ResolvedResource {
    let mut spec = api::WatchedResource {
        api_versions: versions.iter().map(|version| (*version).to_owned()).collect(),
        resources: "widgets".to_owned(),
        enable_validation_webhook: true,
        ..api::WatchedResource::default()
    };
    change(&mut spec);
    ResolvedResource {
        resource: WatchedResource::new(name, &spec, &[]).unwrap(),
        api_version: version.into(),
    }
}

fn widgets() -> RegisteredResources {
    let versions = ["example.com/v1", "example.com/v1beta1"];
    RegisteredResources::new(vec![
        pinned("all", &versions, "example.com/v1", |_| {}),
        pinned("red", &versions, "example.com/v1", |spec| {
            spec.label_selector = Some("color=red".to_owned());
            spec.enable_validation_webhook = false;
        }),
        pinned("others", &["example.org/v1"], "example.org/v1", |spec| {
            spec.enable_validation_webhook = false;
        }),
    ])
}

fn request(change: Value) -> AdmissionRequest {
    let mut request = json!({
        "uid": "u-1", "name": "w", "namespace": "shop", "operation": "CREATE",
        "kind": { "group": "example.com", "version": "v1", "kind": "Widget" },
        "resource": { "group": "example.com", "version": "v1", "resource": "widgets" },
        "object": {
            "apiVersion": "example.com/v1", "kind": "Widget", "metadata": { "name": "w", "namespace": "shop" },
        },
    });
    for (name, value) in change.as_object().unwrap() {
        request[name] = value.clone();
    }
    serde_json::from_value(request).unwrap()
}

fn request_with_version(version: &str) -> AdmissionRequest {
    request(json!({
        "kind": { "group": "example.com", "version": version, "kind": "Widget" },
        "object": {
            "apiVersion": format!("example.com/{version}"), "kind": "Widget",
            "metadata": { "name": "w", "namespace": "shop", "labels": { "color": "red" } },
        },
    }))
}

#[test]
fn every_alias_of_the_kind_gets_the_proposal_in_its_own_version() {
    for (version, other) in [("v1", false), ("v1beta1", true), ("v2", true)] {
        let proposed = widgets().propose(&request_with_version(version)).unwrap();
        assert_eq!(proposed.other_version, other, "{version}");
        let resources: Vec<_> = proposed.proposal.changes.iter().map(|(name, _)| &**name).collect();
        assert_eq!(resources, ["all", "red"]);
        let mut store = Store::new(widgets().0.iter().map(|pinned| pinned.resource.clone()).collect());
        let overlay = store.overlay(&proposed.proposal.changes).unwrap();
        for name in ["all", "red"] {
            let found = overlay.snapshot.list(name).unwrap();
            let value = serde_json::to_value(found[0].as_value()).unwrap();
            assert_eq!(value["apiVersion"], "example.com/v1", "templates read one version");
        }
    }
}

#[test]
fn metric_labels_come_from_a_fixed_set() {
    let label = |request: &AdmissionRequest| widgets().label(request);
    assert_eq!(label(&request(json!({}))).as_deref(), Some("example.com/v1/Widget"));
    assert_eq!(
        label(&request_with_version("v9")).as_deref(),
        Some("example.com/v1/Widget"),
        "the label ignores the request's version"
    );
    let request_for_group = |group: &str| request(json!({ "resource": { "group": group, "resource": "widgets" } }));
    assert_eq!(
        label(&request_for_group("example.org")),
        None,
        "watched, but admission is disabled"
    );
    assert_eq!(label(&request_for_group("example.net")), None, "not watched");
    let invented = request(json!({ "kind": { "group": "example.com", "version": "v1", "kind": "Invented" } }));
    assert_eq!(label(&invented), None);
}

#[test]
fn deletion_removes_the_object_from_every_alias() {
    let deleted = widgets()
        .propose(&request(json!({ "operation": "DELETE", "object": null })))
        .unwrap();
    assert_eq!(deleted.proposal.object, ObjectRef::new("Widget", "shop", "w"));
    let mut store = Store::new(widgets().0.iter().map(|pinned| pinned.resource.clone()).collect());
    let created = widgets().propose(&request_with_version("v1")).unwrap();
    for (name, change) in &created.proposal.changes {
        store.apply(name, std::slice::from_ref(change)).unwrap();
    }
    assert_eq!(store.snapshot().len(), 2);
    assert!(store.overlay(&deleted.proposal.changes).unwrap().snapshot.is_empty());
}

#[test]
fn object_with_generate_name_gets_a_unique_name() {
    let generated = json!({ "name": "", "object": {
        "apiVersion": "example.com/v1", "kind": "Widget", "metadata": { "generateName": "w-", "namespace": "shop" },
    } });
    let proposed = widgets().propose(&request(generated)).unwrap();
    assert_eq!(&*proposed.proposal.object.name, "w-u-1");
}

#[test]
fn rejects_a_write_without_a_valid_object() {
    assert!(matches!(
        widgets().propose(&request(json!({ "object": null }))),
        Err(ProposalError::NoObject)
    ));
    assert!(matches!(
        widgets().propose(&request(json!({ "object": { "kind": "x" } }))),
        Err(ProposalError::NoIdentity)
    ));
}

#[test]
fn object_that_is_not_a_json_object_is_an_error() {
    for object in [json!("text"), json!([1]), json!(7)] {
        let proposed = widgets().propose(&request(json!({ "object": object })));
        assert!(matches!(proposed, Err(ProposalError::NoIdentity)), "{object}");
    }
}
