#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_api as api;

use super::*;

fn resource(optional: bool) -> WatchedResource {
    let spec = api::WatchedResource {
        api_version: Some("example.com/v1".to_owned()),
        resources: "things".to_owned(),
        optional,
        ..api::WatchedResource::default()
    };
    WatchedResource::new("things", &spec, &[]).unwrap()
}

fn served(version: &str) -> ServedResource {
    let api_version = format!("example.com/{version}").into();
    ServedResource {
        api_version,
        resources: "things".into(),
        kind: "Thing".into(),
        namespaced: true,
    }
}

#[test]
fn reports_each_change_once() {
    let mut resolution = Resolution(BTreeMap::from([("things".into(), Some(served("v1")))]));
    let mut changed = |optional, served| resolution.update(&resource(optional), served);
    assert!(!changed(true, Some(served("v1"))));
    assert!(changed(true, Some(served("v2"))));
    assert!(!changed(true, Some(served("v2"))), "already reported");
    assert!(!changed(false, None), "a required resource keeps its last good objects");
    assert!(changed(true, None));
    assert!(changed(true, Some(served("v2"))), "the resource is served again");
}
