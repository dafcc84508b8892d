#![allow(clippy::unwrap_used, reason = "tests")]

use serde_json::json;

use super::*;

fn find(path: &str, value: &Value) -> Vec<Value> {
    path.parse::<JsonPath>()
        .unwrap()
        .find(value)
        .into_iter()
        .cloned()
        .collect()
}

#[test]
fn parses_every_kubernetes_notation() {
    let object = json!({
        "metadata": { "name": "a", "labels": { "kubernetes.io/service-name": "shop" } },
        "spec": { "ports": [{ "port": 80 }, { "port": 443 }] },
    });
    for path in [
        "metadata.labels['kubernetes.io/service-name']",
        "metadata.labels[\"kubernetes.io/service-name\"]",
        "metadata.labels.kubernetes\\.io/service-name",
        "{.metadata.labels.kubernetes\\.io/service-name}",
        "{ .metadata.labels['kubernetes.io/service-name'] }",
        "$.metadata.labels['kubernetes.io/service-name']",
        "$['metadata']['labels']['kubernetes.io/service-name']",
        ".metadata.labels.['kubernetes.io/service-name']",
    ] {
        assert_eq!(find(path, &object), [json!("shop")], "{path}");
    }
    assert_eq!(find("spec.ports[0].port", &object), [json!(80)]);
    assert_eq!(find("spec.ports[-1].port", &object), [json!(443)]);
    assert_eq!(find("spec.ports[*].port", &object), [json!(80), json!(443)]);
    assert_eq!(find("spec.ports[7].port", &object), [] as [Value; 0]);
    assert_eq!(find("metadata.name.inner", &object), [] as [Value; 0]);
}

#[test]
fn rejects_invalid_and_unsupported_paths() {
    for path in [
        "",
        "$",
        "{}",
        "{.a",
        "a..b",
        "a.",
        "a[",
        "a['b",
        "a['b'",
        "a[?(@.b=='c')]",
        "a[0:2]",
        "a b",
        "$..a",
        "a[b]",
        "a]",
        "a\\",
        "['a']b",
    ] {
        assert!(path.parse::<JsonPath>().is_err(), "{path}");
    }
}

#[test]
fn removes_fields_items_and_wildcard_matches() {
    let remove = |path: &str| {
        let mut value = json!({ "a": { "b": 1, "c": [{ "d": 1, "e": 2 }, { "d": 3 }] } });
        path.parse::<JsonPath>().unwrap().remove(&mut value);
        value
    };
    assert_eq!(remove("a.b"), json!({ "a": { "c": [{ "d": 1, "e": 2 }, { "d": 3 }] } }));
    assert_eq!(remove("a.c[*].d"), json!({ "a": { "b": 1, "c": [{ "e": 2 }, {}] } }));
    assert_eq!(remove("a.c[0]"), json!({ "a": { "b": 1, "c": [{ "d": 3 }] } }));
    assert_eq!(
        remove("a.x.y"),
        json!({ "a": { "b": 1, "c": [{ "d": 1, "e": 2 }, { "d": 3 }] } })
    );
}
