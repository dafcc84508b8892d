//! Adds an option to the current libraries, as a later release would, and renders it with the older editions.
//!
//! The libraries are registered once in a process, so this test has a binary of its own.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::{collections::BTreeMap, fs};

use haptic_config::ConfigObjects;
use haptic_editions::{BUNDLED_LIBRARIES, BundledLibrary};
use haptic_model::{MinorVersion, Rendered};
use haptic_pipeline::testing::{LOADER, raw};
use haptic_render::{Inputs, Memo, Quarantined, Renderer};
use haptic_store::Store;
use haptic_test_support::repository_path;
use serde_json::{Value, json};

/// The rows to add to the native table. The second sets an option that the older editions enforce only for ingress-nginx.
const NEW_ROWS: [&str; 2] = [
    "future-login: {form: text, access: true, text: Requires a login.}",
    "future-key: {option: nginx-whitelist, form: text, access: true, text: Requires a login.}",
];

fn register_libraries_with_new_rows() {
    let read = |library: &BundledLibrary| {
        let mut text = fs::read_to_string(repository_path(format!("charts/libraries/{}.yaml", library.name))).unwrap();
        if library.name == "annotations" {
            let first_row = "\n          allow-list:\n";
            assert!(text.contains(first_row), "the native table has another layout");
            text = text.replacen(first_row, &format!("\n          {}{first_row}", NEW_ROWS.join("\n          ")), 1);
        }
        (library.name, &*text.leak())
    };
    BundledLibrary::register(BUNDLED_LIBRARIES.iter().map(read).collect::<Vec<_>>().leak());
}

fn ingress(name: &str, annotations: Value) -> Value {
    let path = json!({ "path": "/", "pathType": "Prefix", "backend": { "service": { "name": "web", "port": { "number": 80 } } } });
    json!({
        "metadata": { "name": name, "namespace": name, "annotations": annotations },
        "spec": { "ingressClassName": "haptic", "rules": [{ "host": format!("{name}.test"), "http": { "paths": [path] } }] },
    })
}

/// Returns a RoutePolicy for the Ingress `name`.
fn policy(name: &str, field: &str, value: Value) -> Value {
    let target = json!({ "group": "networking.k8s.io", "kind": "Ingress", "name": name });
    json!({ "metadata": { "name": name, "namespace": name }, "spec": { "targetRefs": [target], field: value } })
}

fn render(edition: &str, ingresses: Vec<Value>, policies: Vec<Value>) -> Rendered {
    let config = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyTemplateConfig", "metadata": { "name": "test" },
        "spec": { "libraryRefs": [{ "name": "annotations", "bundled": true }], "templating": { "libraryEdition": edition } },
    });
    let candidate = ConfigObjects::select([raw(&config)]).candidate().unwrap();
    let class = json!({ "metadata": { "name": "haptic" }, "spec": { "controller": "haptic.rs/ingress" } });
    let services = ingresses.iter().map(|ingress| {
        json!({ "metadata": { "name": "web", "namespace": ingress["metadata"]["namespace"] }, "spec": { "ports": [{ "port": 80 }] } })
    });
    let objects = [
        ("services", services.collect()),
        ("ingressclasses", vec![class]),
        ("ingresses", ingresses),
        ("haptic_routepolicies", policies),
    ];
    let objects = BTreeMap::from(objects.map(|(resource, objects)| (resource.to_owned(), objects)));
    let (snapshot, findings) = Store::fixture(candidate.resources().unwrap(), &objects);
    assert_eq!(findings, []);
    let renderer = Renderer::compile(candidate.templates.clone(), LOADER.load(&candidate).set.unwrap()).unwrap();
    let inputs = Inputs { snapshot, quarantined: Quarantined::default(), haproxy: MinorVersion::new(3, 4) };
    renderer.render(&inputs, &mut Memo::default()).unwrap()
}

/// Returns the lines of all maps whose key starts with a host.
fn entries(rendered: &Rendered, host: &str) -> Vec<String> {
    let maps = rendered.files.iter().filter(|(path, _)| path.as_str().starts_with("maps/"));
    let text: String = maps.map(|(_, file)| String::from_utf8(file.content.to_vec()).unwrap()).collect();
    text.lines().filter(|line| line.starts_with(&format!("{host}/"))).map(str::to_owned).collect()
}

#[test]
fn a_new_restriction_closes_its_route_in_each_older_edition() {
    register_libraries_with_new_rows();
    for edition in ["v1", "v2"] {
        let ingresses = vec![
            ingress("open", json!({})),
            ingress("option", json!({ "haptic.rs/future-login": "required" })),
            ingress("key", json!({ "haptic.rs/future-key": "required" })),
            ingress("new-field", json!({})),
            ingress("old-field", json!({})),
        ];
        let policies = vec![
            policy("new-field", "futureLogin", json!("required")),
            policy("old-field", "allowList", json!(["10.0.0.0/8"])),
        ];
        let rendered = render(edition, ingresses, policies);
        // The first edition enforces no RoutePolicy.
        let expected =
            [("open", false), ("option", true), ("key", true), ("new-field", true), ("old-field", edition == "v1")];
        for (name, is_closed) in expected {
            let entries = entries(&rendered, &format!("{name}.test"));
            assert!(!entries.is_empty(), "{edition}: {name} has no route");
            assert!(entries.iter().all(|entry| entry.contains("haptic-closed") == is_closed), "{edition}: {entries:?}");
            let has_finding = rendered
                .findings
                .iter()
                .any(|finding| finding.object.as_ref().is_some_and(|object| *object.name == *name));
            assert_eq!(has_finding, is_closed, "{edition}: {name}: {:?}", rendered.findings);
        }
    }
}
