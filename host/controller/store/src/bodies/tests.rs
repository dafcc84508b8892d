#![allow(clippy::unwrap_used, reason = "tests")]

use std::sync::atomic::{AtomicUsize, Ordering};

use haptic_api as api;
use serde_json::json;

use super::*;
use crate::{Extent, RawChange, RawObject, Read, ReadError, Store, Transcript};

/// A fake API server that counts its requests.
#[derive(Debug, Default)]
struct FakeServer {
    objects: Mutex<BTreeMap<String, Value>>,
    down: Mutex<bool>,
    requests: AtomicUsize,
}

impl FakeServer {
    fn put(&self, name: &str, version: &str, data: &str) {
        let object = json!({
            "apiVersion": "v1", "kind": "Secret", "data": data,
            "metadata": { "namespace": "shop", "name": name, "resourceVersion": version },
        });
        self.objects.lock().insert(name.to_owned(), object);
    }

    fn requests(&self) -> usize {
        self.requests.load(Ordering::Relaxed)
    }
}

impl BodyReader for FakeServer {
    fn read(&self, resource: &WatchedResource, object: &ObjectRef) -> Result<Option<Value>, UnreadableBody> {
        assert_eq!(resource.resources, "secrets");
        self.requests.fetch_add(1, Ordering::Relaxed);
        if *self.down.lock() {
            return Err(UnreadableBody("the server is down".to_owned()));
        }
        Ok(self.objects.lock().get(&*object.name).cloned())
    }
}

fn spec(index_by: &[&str], fields: Option<&str>) -> Result<WatchedResource, Vec<haptic_model::Finding>> {
    let spec = api::WatchedResource {
        api_version: Some("v1".to_owned()),
        resources: "secrets".to_owned(),
        index_by: index_by.iter().map(|path| (*path).to_owned()).collect(),
        field_selector: fields.map(str::to_owned),
        store: api::StorePolicy::OnDemand,
        ..api::WatchedResource::default()
    };
    WatchedResource::new("secrets", &spec, &[])
}

fn store(server: &Arc<FakeServer>) -> Store {
    Store::on_demand(
        vec![spec(&[], None).unwrap()],
        Arc::clone(server) as Arc<dyn BodyReader>,
    )
}

/// Applies an event from a metadata watch.
fn apply_metadata(store: &mut Store, name: &str, version: &str) {
    let metadata = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "namespace": "shop", "name": name } });
    let raw = RawObject::transcribed(Transcript {
        api_version: "v1".into(),
        kind: "Secret".into(),
        namespace: "shop".into(),
        name: name.into(),
        resource_version: version.into(),
        extent: Extent::Metadata,
        json: metadata.to_string().into(),
    });
    store.apply("secrets", &[RawChange::Upsert(Arc::new(raw))]).unwrap();
}

fn data(store: &Store, name: &str) -> Result<Option<String>, ReadError> {
    let found = store.snapshot().get_single("secrets", &["shop", name])?;
    Ok(found.map(|object| object.as_value().get_attr("data").unwrap().to_string()))
}

#[test]
fn reads_each_object_version_once() {
    let server = Arc::new(FakeServer::default());
    let mut store = store(&server);
    server.put("a", "1", "old");
    apply_metadata(&mut store, "a", "1");
    assert_eq!(server.requests(), 0, "nothing has read the object yet");
    assert_eq!(data(&store, "a").unwrap().as_deref(), Some("old"));
    assert_eq!(data(&store, "a").unwrap().as_deref(), Some("old"));
    assert_eq!(server.requests(), 1);

    let read = Read::Fetch {
        resource: "secrets".into(),
        keys: ["shop".into(), "a".into()].into(),
    };
    let before = store.snapshot().stamp(&read);
    server.put("a", "2", "new");
    apply_metadata(&mut store, "a", "2");
    assert_ne!(
        store.snapshot().stamp(&read),
        before,
        "the content changed although the metadata did not"
    );
    assert_eq!(data(&store, "a").unwrap().as_deref(), Some("new"));
    assert_eq!(server.requests(), 2);
}

#[test]
fn does_not_cache_a_body_that_is_newer_than_the_watch() {
    let server = Arc::new(FakeServer::default());
    let mut store = store(&server);
    server.put("a", "2", "newer");
    apply_metadata(&mut store, "a", "1");
    assert_eq!(data(&store, "a").unwrap().as_deref(), Some("newer"));
    assert_eq!(data(&store, "a").unwrap().as_deref(), Some("newer"));
    assert_eq!(server.requests(), 2);
}

#[test]
fn failed_read_is_an_error_and_not_an_empty_result() {
    let server = Arc::new(FakeServer::default());
    let mut store = store(&server);
    apply_metadata(&mut store, "a", "1");
    *server.down.lock() = true;
    let error = data(&store, "a").unwrap_err().to_string();
    assert!(
        error.contains("Secret shop/a") && error.contains("the server is down"),
        "{error}"
    );
    assert!(store.snapshot().list("secrets").is_err());
    *server.down.lock() = false;
    assert_eq!(
        data(&store, "a").unwrap(),
        None,
        "the server reports the object as deleted"
    );
    assert_eq!(data(&store, "b").unwrap(), None);
    assert_eq!(server.requests(), 3, "an unknown object is not requested");
}

#[test]
fn list_returns_complete_objects_in_order() {
    let server = Arc::new(FakeServer::default());
    let mut store = store(&server);
    for name in ["b", "a", "c"] {
        server.put(name, "1", name);
        apply_metadata(&mut store, name, "1");
    }
    assert_eq!(store.snapshot().count("secrets"), 3);
    assert_eq!(server.requests(), 0, "counting needs no requests");
    let listed = store.snapshot().list("secrets").unwrap();
    let texts: Vec<_> = listed
        .iter()
        .map(|object| object.as_value().get_attr("data").unwrap().to_string())
        .collect();
    assert_eq!(texts, ["a", "b", "c"]);
}

#[test]
fn evicts_least_recently_used_object() {
    let server = Arc::new(FakeServer::default());
    let mut store = store(&server);
    for number in 0..=CAPACITY {
        let name = format!("secret-{number}");
        server.put(&name, "1", &name);
        apply_metadata(&mut store, &name, "1");
        data(&store, &name).unwrap();
        data(&store, "secret-0").unwrap();
    }
    let requests = server.requests();
    assert_eq!(requests, CAPACITY + 1);
    data(&store, "secret-0").unwrap();
    data(&store, &format!("secret-{CAPACITY}")).unwrap();
    assert_eq!(server.requests(), requests, "both were used recently");
    data(&store, "secret-1").unwrap();
    assert_eq!(server.requests(), requests + 1, "the object was evicted");
}

#[test]
fn rejects_index_keys_and_selectors_outside_of_metadata() {
    let findings = spec(&["spec.class"], Some("type=kubernetes.io/tls")).unwrap_err();
    let texts: Vec<_> = findings.iter().map(ToString::to_string).collect();
    assert!(
        texts[0].contains("watched resource `secrets`, indexBy: `spec.class` is not a metadata field"),
        "{texts:?}"
    );
    assert!(
        texts[1].contains("fieldSelector: `type` is not a metadata field"),
        "{texts:?}"
    );
    assert!(
        spec(
            &["metadata.namespace", "metadata.labels['a.b/c']"],
            Some("metadata.name!=x")
        )
        .is_ok()
    );
}
