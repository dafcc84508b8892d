#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_kubernetes::kinds::to_json;
use serde_json::json;

use super::*;
use crate::update::StatusPatch;

fn set(plan: &str) -> PublishedSet {
    PublishedSet {
        plan: plan.to_owned(),
        generation: Some(1),
        ..PublishedSet::default()
    }
}

fn entry(name: &str, plan: &str) -> PodDeploymentStatus {
    PodDeploymentStatus {
        pod_name: name.to_owned(),
        applied_plan: Some(plan.to_owned()),
        running_plan: Some(plan.to_owned()),
        ..PodDeploymentStatus::default()
    }
}

fn condition<'a>(status: &'a HAProxyCfgStatus, kind: &str) -> (&'a str, &'a str) {
    let found = status
        .conditions
        .iter()
        .find(|condition| condition.type_ == kind)
        .unwrap();
    (&found.status, &found.reason)
}

/// Returns the status fields that would be written for the newest set.
fn changes(set: &PublishedSet, entries: &[PodDeploymentStatus], now: Timestamp) -> Option<Value> {
    let patch = StatusPatch::between(set.stored_status(), &set.status(entries, Recency::Newest, now)?)?;
    Some(to_json(&patch)["status"].take())
}

#[test]
fn newest_set_lists_every_pod_and_older_sets_only_their_own() {
    let entries = [entry("a", "new"), entry("b", "old")];
    let newest = set("new").status(&entries, Recency::Newest, Timestamp(0)).unwrap();
    assert_eq!(newest.deployed_to_pods.len(), 2);
    assert_eq!(condition(&newest, "Synced"), ("False", "PodsDiffer"));
    let older = set("old").status(&entries, Recency::Older, Timestamp(0)).unwrap();
    assert_eq!(older.deployed_to_pods.len(), 1);
    assert_eq!(condition(&older, "Synced"), ("False", "Superseded"));
    assert_eq!(set("gone").status(&entries, Recency::Older, Timestamp(0)), None);
    let settled = set("new").status(&entries[..1], Recency::Newest, Timestamp(0)).unwrap();
    assert_eq!(condition(&settled, "Synced"), ("True", "AllPodsServe"));
    assert_eq!(condition(&settled, "Published"), ("True", "Complete"));
}

#[test]
fn writes_only_changed_fields_and_clears_stale_ones() {
    let mut set = set("new");
    let failing = PodDeploymentStatus {
        last_error: Some("no".to_owned()),
        consecutive_errors: 1,
        ..entry("a", "new")
    };
    let status = set.status(&[failing], Recency::Newest, Timestamp(0)).unwrap();
    set.written(&json!({ "metadata": { "generation": 1 }, "status": status }))
        .unwrap();
    let status = changes(&set, &[entry("a", "new")], Timestamp(0)).unwrap();
    assert_eq!(status["deployedToPods"][0].get("lastError"), None);
    assert_eq!(status.get("auxiliaryFiles"), None, "unchanged fields are omitted");
    let mut object = json!({ "metadata": { "generation": 1 }, "status": set.status });
    object["status"]
        .as_object_mut()
        .unwrap()
        .extend(status.as_object().unwrap().clone());
    set.written(&object).unwrap();
    assert_eq!(changes(&set, &[entry("a", "new")], Timestamp(9)), None);
    let empty = changes(&set, &[], Timestamp(9)).unwrap();
    assert_eq!(empty["deployedToPods"], json!([]));
}

#[test]
fn reports_oversized_files_in_a_condition() {
    let withheld = vec![
        WithheldFile {
            path: "maps/huge.map".to_owned(),
            reason: WithheldReason::TooLarge,
        },
        WithheldFile {
            path: "certs/a.pem".to_owned(),
            reason: WithheldReason::Certificate,
        },
    ];
    let set = PublishedSet { withheld, ..set("new") };
    let status = set.status(&[], Recency::Newest, Timestamp(0)).unwrap();
    assert_eq!(condition(&status, "Published"), ("False", "TooLarge"));
    let message = &status.conditions[1].message;
    assert!(
        message.contains("maps/huge.map") && !message.contains("a.pem"),
        "{message}"
    );
}

#[test]
fn counts_thousands_of_certificates_without_listing_them_all() {
    let file = |path: String, reason| WithheldFile { path, reason };
    let mut withheld: Vec<_> = (0..5_000)
        .map(|number| file(format!("certs/{number}.pem"), WithheldReason::Certificate))
        .collect();
    withheld.push(file("general/key.txt".to_owned(), WithheldReason::PrivateKey));
    let status = PublishedSet { withheld, ..set("new") }
        .status(&[], Recency::Newest, Timestamp(0))
        .unwrap();
    assert!(to_json(&status).to_string().len() < 50_000);
    assert_eq!(
        status.withheld_files[0].path, "general/key.txt",
        "unexpected files come first"
    );
    let message = &status.conditions[1].message;
    assert!(message.contains("5001 are withheld"), "{message}");
}

#[test]
fn uses_the_most_recent_status_of_a_previous_leader() {
    let published = |created: &str, plan: &str| PublishedSet {
        created: Some(created.parse().unwrap()),
        status: HAProxyCfgStatus {
            deployed_to_pods: vec![entry("a", plan)],
            ..HAProxyCfgStatus::default()
        },
        ..PublishedSet::default()
    };
    let known = previous_pod_statuses(
        [
            published("2026-02-01T00:00:00Z", "new"),
            published("2026-01-01T00:00:00Z", "old"),
        ]
        .iter(),
    );
    assert_eq!(known["a"].applied_plan.as_deref(), Some("new"));
}

#[test]
fn superseded_status_loses_whatever_its_creation_time() {
    let stored = |plan: &str, recency, created: &str, consecutive_errors| {
        let entries = [PodDeploymentStatus {
            consecutive_errors,
            ..entry("a", "old")
        }];
        let status = set(plan).status(&entries, recency, Timestamp(0)).unwrap();
        PublishedSet {
            created: Some(created.parse().unwrap()),
            status,
            ..set(plan)
        }
    };
    let newest = stored("new", Recency::Newest, "2026-01-01T00:00:01Z", 1);
    for created in ["2026-01-01T00:00:00Z", "2026-01-01T00:00:01Z", "2026-01-01T00:00:02Z"] {
        let older = stored("old", Recency::Older, created, 0);
        for sets in [[&newest, &older], [&older, &newest]] {
            assert_eq!(
                previous_pod_statuses(sets.into_iter())["a"].consecutive_errors,
                1,
                "{created}"
            );
        }
    }
}

#[test]
fn malformed_status_field_does_not_hide_the_referenced_files() {
    let set = PublishedSet::from_object(&json!({
        "metadata": { "name": "shop-cfg-1" },
        "spec": { "path": "haproxy.cfg", "plan": "old", "content": "", "checksum": "" },
        "status": {
            "withheldFiles": [{ "path": "a", "reason": "FromANewerRelease" }],
            "auxiliaryFiles": { "mapFiles": [{ "kind": "HAProxyMapFile", "name": "shop-map-1", "namespace": "shop" }] },
        },
    }))
    .unwrap();
    assert_eq!(
        set.files,
        [Key {
            kind: MAP_FILE,
            name: "shop-map-1".into()
        }]
        .into()
    );
    assert_eq!((set.plan.as_str(), set.withheld.len()), ("old", 0));
}
