#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_kubernetes::kinds::decode;
use haptic_model::SourceLocation;
use serde_json::json;

use super::*;

fn ingress(name: &str, version: &str) -> RawObject {
    let object = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
        "metadata": { "name": name, "namespace": "shop", "resourceVersion": version },
    });
    RawObject::new(
        &object,
        "shop",
        SourceLocation {
            file: "".into(),
            line: 0,
            column: 0,
        },
    )
    .unwrap()
}

#[test]
fn only_the_exact_written_version_is_an_own_write() {
    let writes = OwnWrites::default();
    assert!(!writes.contains(&ingress("a", "5")));
    writes.record(ingress("a", "4").key(), "5");
    assert!(writes.contains(&ingress("a", "5")));
    assert!(!writes.contains(&ingress("a", "6")), "another client wrote later");
    assert!(!writes.contains(&ingress("b", "5")));
    writes.record(ingress("a", "6").key(), "7");
    assert!(writes.contains(&ingress("a", "7")));
}

#[test]
fn remembers_a_bounded_number_of_writes() {
    let writes = OwnWrites::default();
    for number in 0..=CAPACITY {
        writes.record(ingress(&format!("i{number}"), "1").key(), "2");
    }
    let known = writes.0.lock();
    assert_eq!((known.versions.len(), known.order.len()), (CAPACITY, CAPACITY));
    drop(known);
    assert!(!writes.contains(&ingress("i0", "2")), "the oldest write is evicted");
    assert!(writes.contains(&ingress("i1", "2")));
}

#[test]
fn recognises_the_watch_event_of_a_recorded_write() {
    let response = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress",
        "metadata": { "namespace": "shop", "name": "web", "resourceVersion": "7" },
    });
    let own_writes = OwnWrites::default();
    record(&own_writes, &decode(&response).unwrap());
    let source = SourceLocation {
        file: "watch".into(),
        line: 0,
        column: 0,
    };
    let raw = |version: &str| {
        let mut object = response.clone();
        object["metadata"]["resourceVersion"] = json!(version);
        RawObject::new(&object, "shop", source.clone()).unwrap()
    };
    assert!(own_writes.contains(&raw("7")));
    assert!(!own_writes.contains(&raw("8")));
}
