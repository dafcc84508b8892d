#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_store::{Extent, Transcript};

use super::*;

fn object(name: &str, version: &str, content: &str) -> RawObject {
    raw_object("networking.k8s.io/v1", name, version, content)
}

fn raw_object(api_version: &str, name: &str, version: &str, content: &str) -> RawObject {
    RawObject::transcribed(Transcript {
        api_version: api_version.into(),
        kind: "Ingress".into(),
        namespace: "shop".into(),
        name: name.into(),
        resource_version: version.into(),
        extent: Extent::Whole,
        json: format!("{{\"metadata\":{{\"name\":\"{name}\"}},\"spec\":\"{content}\"}}").into(),
    })
}

fn upsert(name: &str, version: &str, content: &str) -> WatchEvent {
    WatchEvent::Upsert(Arc::new(object(name, version, content)))
}

fn deletion(name: &str, version: &str) -> WatchEvent {
    WatchEvent::Delete(object(name, "", "").key(), version.into())
}

fn list(cache: &mut WatchCache, version: &str, objects: Vec<RawObject>) -> Result<Vec<String>, ApiError> {
    let mut listing = PendingList::default();
    for object in objects {
        listing.add(object, cache);
    }
    cache.check_list_version(&version.into())?;
    Ok(describe(cache.replace(listing, &version.into())))
}

fn describe(changes: Changes) -> Vec<String> {
    let mut describe: Vec<_> = changes
        .into_iter()
        .map(|(change, effect)| match change {
            RawChange::Upsert(object) => format!("{effect:?} {} {}", object.name, object.value()["spec"]),
            RawChange::Delete(key) => format!("{effect:?} {} of `{}`", key.name, key.group),
        })
        .collect();
    describe.sort();
    describe
}

#[test]
fn complete_list_yields_differences_from_cache() {
    let mut cache = WatchCache::default();
    let first = list(&mut cache, "10", vec![object("a", "1", "x"), object("b", "2", "x")]);
    assert_eq!(first.unwrap(), [r#"Added a "x""#, r#"Added b "x""#]);
    let same = list(&mut cache, "20", vec![object("b", "15", "x"), object("a", "1", "x")]);
    assert!(same.unwrap().is_empty(), "a new resource version alone is not a change");
    let other = list(&mut cache, "30", vec![object("b", "25", "y"), object("c", "26", "x")]);
    assert_eq!(
        other.unwrap(),
        [r#"Added c "x""#, r#"Changed b "y""#, "Removed a of `networking.k8s.io`"]
    );
    assert_eq!(cache.version().as_str(), "30");
}

#[test]
fn accepts_empty_list_and_rejects_older_list() {
    let mut cache = WatchCache::default();
    list(&mut cache, "10", vec![object("a", "1", "x")]).unwrap();
    assert!(matches!(list(&mut cache, "9", vec![]), Err(ApiError::StaleList { .. })));
    assert_eq!(cache.version().as_str(), "10");
    assert_eq!(
        list(&mut cache, "10", vec![]).unwrap(),
        ["Removed a of `networking.k8s.io`"]
    );
    assert!(cache.clear().is_empty());
}

#[test]
fn rejects_list_older_than_last_event() {
    let mut cache = WatchCache::default();
    list(&mut cache, "10", vec![]).unwrap();
    cache.apply_events(vec![upsert("a", "12", "x"), WatchEvent::Advance("15".into())]);
    assert!(
        list(&mut cache, "14", vec![]).is_err(),
        "the list may predate the event"
    );
    assert_eq!(list(&mut cache, "15", vec![]).unwrap().len(), 1);
}

#[test]
fn list_drops_unchanged_objects() {
    let mut cache = WatchCache::default();
    list(&mut cache, "10", vec![object("a", "1", "x")]).unwrap();
    let mut listing = PendingList::default();
    listing.add(object("a", "11", "x"), &cache);
    listing.add(object("b", "11", "x"), &cache);
    let kept: Vec<_> = listing
        .0
        .values()
        .filter_map(|listed| listed.new.as_ref())
        .map(|object| &*object.name)
        .collect();
    assert_eq!(kept, ["b"], "the store must not parse an unchanged object again");
}

#[test]
fn applies_events_in_order_and_skips_old_ones() {
    let mut cache = WatchCache::default();
    list(&mut cache, "10", vec![object("a", "5", "x")]).unwrap();
    let events = vec![
        upsert("b", "11", "x"),
        upsert("b", "12", "y"),
        deletion("a", "13"),
        upsert("c", "14", "x"),
    ];
    let first_changes = describe(cache.apply_events(events));
    assert_eq!(
        first_changes,
        [
            r#"Added b "x""#,
            r#"Added c "x""#,
            r#"Changed b "y""#,
            "Removed a of `networking.k8s.io`"
        ]
    );
    let replayed = vec![
        upsert("a", "5", "x"),
        upsert("b", "11", "x"),
        deletion("c", "9"),
        WatchEvent::Advance("8".into()),
    ];
    assert!(
        cache.apply_events(replayed).is_empty(),
        "a lagging server replays old events"
    );
    assert_eq!(cache.version().as_str(), "14");
    assert!(
        cache.apply_events(vec![upsert("b", "15", "y")]).is_empty(),
        "a write that leaves the content equal is not a change"
    );
    assert!(cache.apply_events(vec![deletion("unknown", "16")]).is_empty());
    assert_eq!(cache.version().as_str(), "16");
}

#[test]
fn accepts_unordered_versions_in_arrival_order() {
    let mut cache = WatchCache::default();
    list(&mut cache, "opaque-b", vec![object("a", "z", "x")]).unwrap();
    assert_eq!(list(&mut cache, "opaque-a", vec![]).unwrap().len(), 1);
    assert_eq!(cache.apply_events(vec![upsert("a", "y", "x")]).len(), 1);
    assert_eq!(cache.version().as_str(), "y");
}

#[test]
fn same_name_in_another_group_is_another_object() {
    let mut cache = WatchCache::default();
    list(&mut cache, "10", vec![object("a", "5", "x")]).unwrap();
    let moved = list(&mut cache, "11", vec![raw_object("extensions/v1beta1", "a", "5", "z")]).unwrap();
    assert_eq!(moved, [r#"Changed a "z""#, "Removed a of `networking.k8s.io`"]);
    assert_eq!(describe(cache.clear()), ["Removed a of `extensions`"]);
}

#[test]
fn new_version_is_a_change_for_metadata_only_objects() {
    let event = |version: &str, extent: Extent| {
        let raw = RawObject::transcribed(Transcript {
            api_version: "v1".into(),
            kind: "Secret".into(),
            namespace: "shop".into(),
            name: "tls".into(),
            resource_version: version.into(),
            extent,
            json: r#"{"metadata":{"name":"tls"}}"#.into(),
        });
        WatchEvent::Upsert(Arc::new(raw))
    };
    for (extent, changes) in [(Extent::Whole, 0), (Extent::Metadata, 1)] {
        let mut cache = WatchCache::default();
        assert_eq!(cache.apply_events(vec![event("1", extent)]).len(), 1);
        assert_eq!(
            cache.apply_events(vec![event("2", extent)]).len(),
            changes,
            "{extent:?}"
        );
    }
}
