use std::sync::Arc;

use haptic_model::{DeclaredStatus, ObjectKey, ObjectRef, StatusLayer, StatusPhase, StatusSubject};
use haptic_store::WatchedResource;
use serde_json::{Value, json};

use crate::{
    clock::Timestamp,
    declared::{Fields, Progress, SharedList, StatusKind, merge_patch, merged_status, with_declared, without_own},
};

const NOW: &str = "1970-01-01T00:01:00Z";
const EARLIER: &str = "1970-01-01T00:00:00Z";

fn fields(value: Value) -> Fields {
    serde_json::from_value(value).unwrap()
}

fn declared(generation: i64, layers: &[(StatusPhase, Value)]) -> DeclaredStatus {
    let object = ObjectRef::new("Thing", "n", "a");
    let layer = |(phase, value): &(StatusPhase, Value)| StatusLayer {
        phase: *phase,
        fields: Arc::new(fields(value.clone())),
    };
    DeclaredStatus {
        subject: StatusSubject {
            object,
            api_version: "v1".into(),
            uid: Some("1".into()),
            generation: Some(generation),
        },
        layers: layers.iter().map(layer).collect(),
    }
}

fn kind() -> StatusKind {
    let spec = haptic_api::WatchedResource {
        api_version: Some("v1".to_owned()),
        resources: "things".to_owned(),
        ..Default::default()
    };
    StatusKind {
        resource: WatchedResource::new("things", &spec, &[]).unwrap(),
        shared_lists: vec![SharedList {
            list: "parents".to_owned(),
            field: "by".to_owned(),
            value: "us".to_owned(),
            setting: None,
        }],
        own_conditions: vec!["Own".to_owned()],
    }
}

fn condition(kind: &str, status: &str) -> Value {
    json!({ "type": kind, "status": status })
}

fn since(kind: &str, status: &str, time: &str) -> Value {
    json!({ "type": kind, "status": status, "lastTransitionTime": time })
}

#[test]
fn layers_merge_maps_conditions_and_entries_and_replace_other_lists() {
    let first = json!({
        "map": { "a": 1 }, "plain": [1, 2], "conditions": [condition("A", "True"), condition("B", "False")],
        "named": [{ "name": "x", "count": 1, "conditions": [condition("A", "True")] }],
        "parents": [{ "ref": 1, "conditions": [condition("A", "True")] }],
    });
    let second = json!({
        "map": { "b": 2 }, "plain": [3], "conditions": [condition("B", "True")],
        "named": [{ "name": "x", "count": 2 }],
        "parents": [{ "ref": 2, "conditions": [] }, { "ref": 1, "conditions": [condition("B", "True")] }],
    });
    let status = declared(
        1,
        &[(StatusPhase::Rendered, first.clone()), (StatusPhase::Deployed, second)],
    );
    let both = [condition("A", "True"), condition("B", "True")];
    let expected = json!({
        "map": { "a": 1, "b": 2 }, "plain": [3], "conditions": both,
        "named": [{ "name": "x", "count": 2, "conditions": [condition("A", "True")] }],
        "parents": [{ "ref": 1, "conditions": both }, { "ref": 2, "conditions": [] }],
    });
    assert_eq!(merged_status(&status, &[true, true]), fields(expected));
    assert_eq!(merged_status(&status, &[true, false]), fields(first));
}

#[test]
fn foreign_entries_conditions_and_fields_survive_and_times_follow_transitions() {
    let foreign = json!({ "by": "them", "ref": { "name": "a" }, "conditions": [since("Own", "True", EARLIER)] });
    let live = fields(json!({
        "other": 1, "replaced": { "old": 1 }, "removed": 1,
        "conditions": [since("Theirs", "True", EARLIER), since("Own", "True", EARLIER), since("A", "True", EARLIER)],
        "parents": [
            // The API server added the default for `kind`.
            { "by": "us", "ref": { "name": "a", "kind": "K" }, "conditions": [since("A", "True", EARLIER), since("Own", "True", EARLIER)] },
            foreign,
            { "by": "us", "ref": { "name": "gone" }, "conditions": [] },
        ],
    }));
    let declared = fields(json!({
        "replaced": { "new": 1 }, "removed": null, "conditions": [condition("A", "False")],
        "parents": [{ "by": "us", "ref": { "name": "a" }, "conditions": [condition("A", "True")] }],
    }));
    let status = with_declared(&kind(), &declared, &live, Timestamp(60));
    let expected = json!({
        "other": 1, "replaced": { "new": 1 },
        "conditions": [since("Theirs", "True", EARLIER), since("A", "False", NOW)],
        "parents": [{ "by": "us", "ref": { "name": "a" }, "conditions": [since("A", "True", EARLIER)] }, foreign],
    });
    assert_eq!(status, fields(expected));
    let patch = merge_patch(&live, &status);
    assert_eq!(
        (&patch["replaced"], &patch["removed"]),
        (&json!({ "old": null, "new": 1 }), &Value::Null)
    );
    assert!(!patch.contains_key("other"));
    assert!(merge_patch(&status, &with_declared(&kind(), &declared, &status, Timestamp(120))).is_empty());
}

#[test]
fn undeclared_object_loses_only_what_haptic_wrote() {
    let live =
        fields(json!({ "conditions": [condition("Own", "True")], "parents": [{ "by": "them" }, { "by": "us" }] }));
    let theirs = json!({ "conditions": [condition("Own", "True")], "parents": [{ "by": "them" }] });
    assert_eq!(without_own(&kind(), &live, &[], |_| false), fields(theirs));
    assert_eq!(without_own(&kind(), &live, &[], |_| true)["conditions"], json!([]));
    assert!(without_own(&kind(), &Fields::new(), &[], |_| true).is_empty());
}

#[test]
fn deployed_layer_applies_when_acknowledged_or_inherited_from_an_earlier_leader() {
    let key = ObjectKey::new(&"things".into(), &ObjectRef::new("Thing", "n", "a"));
    let ready = (
        StatusPhase::Deployed,
        json!({ "conditions": [condition("Ready", "True")] }),
    );
    let status = |generation, count: u32| {
        declared(
            generation,
            &[(StatusPhase::Rendered, json!({ "count": count })), ready.clone()],
        )
    };
    let mut progress = Progress::default();
    let live = fields(json!({ "conditions": [since("Ready", "True", EARLIER)] }));
    assert_eq!(progress.applying(&key, &status(1, 1), &Fields::new()), [true, false]);
    assert_eq!(progress.applying(&key, &status(1, 1), &live), [true, true]);

    progress
        .deployed
        .get_or_insert_default()
        .statuses
        .insert(key.clone(), Arc::new(status(1, 1)));
    assert_eq!(progress.applying(&key, &status(1, 2), &Fields::new()), [true, true]);
    assert_eq!(progress.applying(&key, &status(2, 1), &live), [true, false]);
}
