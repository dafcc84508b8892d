#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_api as api;
use haptic_store::WatchedResource;

use super::*;

fn request(resources: &str, kind: Option<&str>) -> WatchRequest {
    let spec = api::WatchedResource {
        api_versions: vec!["example.com/v2".to_owned(), "example.com/v1".to_owned()],
        resources: resources.to_owned(),
        kind: kind.map(str::to_owned),
        ..api::WatchedResource::default()
    };
    WatchRequest::whole(WatchedResource::new("things", &spec, &[]).unwrap())
}

fn resource(name: &str, kind: &str, verbs: &[&str]) -> APIResource {
    APIResource {
        name: name.to_owned(),
        kind: kind.to_owned(),
        namespaced: true,
        verbs: verbs.iter().map(|&verb| verb.to_owned()).collect(),
        ..APIResource::default()
    }
}

#[test]
fn irregular_plural_error_suggests_the_kind() {
    let found = resource("foos", "BigFoo", &["list", "watch"]);
    let error = request("foos", None)
        .check("example.com/v1", found.clone())
        .unwrap_err();
    assert_eq!(
        error.to_string(),
        "`foos` of example.com/v1 has the kind BigFoo, but a kind that matches the plural name is expected; set \
         `kind: BigFoo`"
    );
    let served = request("foos", Some("BigFoo")).check("example.com/v1", found).unwrap();
    assert_eq!((&*served.kind, served.group()), ("BigFoo", "example.com"));
    assert_eq!(served.path(Some("a")), "/apis/example.com/v1/namespaces/a/foos");
}

#[test]
fn rejects_resource_that_cannot_be_watched() {
    let error = request("foos", None)
        .check("example.com/v1", resource("foos", "Foo", &["get", "list"]))
        .unwrap_err();
    assert_eq!(
        error.to_string(),
        "`foos` of example.com/v1 cannot be watched; watch another resource"
    );
    request("foos", None)
        .check("example.com/v1", resource("foos", "Foo", &[]))
        .unwrap();
}

#[test]
fn missing_resource_error_lists_the_versions() {
    let missing = request("foos", None).missing();
    assert_eq!(
        missing.to_string(),
        "no version of `foos` is served (example.com/v2, example.com/v1); check the spelling, install its CRD, or set `optional: true`"
    );
    assert_eq!(group_path("v1"), "/api/v1");
}
