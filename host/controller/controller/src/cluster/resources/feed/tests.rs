#![allow(clippy::unwrap_used, reason = "tests")]

use std::time::Duration;

use haptic_kubernetes::{ClusterAccess, Jitter, Limits, connect};
use haptic_pipeline::testing::{compile, raw};
use haptic_stages::events::EventKind;
use serde_json::json;

use super::*;

#[tokio::test]
async fn own_write_does_not_hide_a_change_in_a_list() {
    let service = |version: &str, port: u16| {
        raw(&json!({
            "apiVersion": "v1", "kind": "Service", "spec": { "ports": [{ "port": port }] },
            "metadata": { "namespace": "shop", "name": "web", "resourceVersion": version },
        }))
    };
    let access = ClusterAccess::Plain {
        url: "http://127.0.0.1:1".to_owned(),
    };
    let api = Api::new(
        connect(&access, Duration::from_secs(1)).await.unwrap(),
        Limits::default(),
    );
    let retained = RetainedObjects::new(&api, "edge", "main-retained-objects".to_owned(), &[]);
    let source = Source::start(api, [], SourceSettings::new(Jitter::new(|| 0.0)));
    let mut feed = ResourceFeed {
        skipped_namespaces: BTreeSet::new(),
        source,
        watcher: ResourceWatcher::default(),
        unsynced: BTreeSet::new(),
        hidden: BTreeSet::new(),
        retained,
    };
    let compiled = compile("global");
    let mut store = compiled.store.lock();
    let own_writes = OwnWrites::default();
    let bus = EventBus::new();
    let mut events = bus.observe("test", &[EventKind::ResourceIndexUpdated]);
    bus.start();
    for (version, listed) in [("5", false), ("6", true)] {
        let object = service(version, version.parse().unwrap());
        own_writes.record(object.key(), version);
        let changes = vec![(RawChange::Upsert(object), Effect::Changed)];
        let update = Update {
            resource: "services".into(),
            changes,
            listed,
            synced: false,
        };
        let changed = apply(&mut store, &update);
        feed.announce(&bus, &update, &changed, &own_writes);
        assert_eq!(events.try_next().is_some(), listed, "version {version}");
    }
}
