//! Tests of which libraries and plugins a configuration loads.
#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_api::HAProxyTemplateConfigSpec;
use haptic_model::Finding;
use serde_json::{Value, json};

use super::{BUNDLED_LIBRARIES, BundledLibrary, Candidate, ConfigObjects, requirements::Dependencies};
use crate::testing::raw;

fn manifest(kind: &str, name: &str, spec: Value) -> Value {
    json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": kind, "metadata": { "name": name }, "spec": spec })
}

fn load(names: &str, objects: &[Value], mut spec: Value) -> Result<Candidate, Vec<Finding>> {
    let is_bundled = |name: &str| objects.iter().all(|object| object["metadata"]["name"] != name);
    spec["libraryRefs"] = names.split(' ').map(|name| json!({ "name": name, "bundled": is_bundled(name) })).collect();
    let config = manifest("HAProxyTemplateConfig", "test", spec);
    ConfigObjects::select(objects.iter().chain([&config]).map(raw)).candidate()
}

fn snippet(name: &str, text: &str) -> Value {
    json!({ "templateSnippets": { name: { "template": text } } })
}

fn is_frozen(candidate: &Candidate) -> bool {
    candidate.templates.snippets.contains_key("routing-macros")
}

#[test]
fn every_library_of_the_chart_is_bundled() {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/../../charts/libraries");
    assert_eq!(std::fs::read_dir(directory).unwrap().count(), BUNDLED_LIBRARIES.len());
    for library in &BUNDLED_LIBRARIES {
        assert_eq!([&*library.object().name, &*library.frozen().object().name], [library.name; 2]);
    }
}

#[test]
fn requirements_load_once_and_before_their_library() {
    let parts = "ingress routing route-policies route-access route-rules annotation-routes annotations";
    for (listed, loaded) in [
        ("base ingress", "base ingress builtin:routes".to_owned()),
        ("base annotations", format!("base {parts} builtin:routes")),
        ("base ingress-nginx haproxytech", format!("base {parts} ingress-nginx haproxytech builtin:routes")),
        ("base annotations haproxy-ingress", format!("base {parts} haproxy-ingress builtin:routes")),
        ("ingress-nginx", format!("base ssl {parts} ingress-nginx builtin:routes builtin:nginx")),
        (
            "haproxytech gateway",
            format!(
                "base ssl {parts} haproxytech gateway-listeners gateway-routes gateway builtin:routes builtin:gateway-api"
            ),
        ),
    ] {
        let listed: Vec<_> = listed.split(' ').map(|name| BundledLibrary::find(name).unwrap().library()).collect();
        let dependencies = Dependencies::new(&HAProxyTemplateConfigSpec::default(), &listed);
        let libraries = dependencies.libraries(&listed).unwrap();
        let plugins = dependencies.plugins(&libraries, &[]);
        let objects = libraries.iter().map(|(raw, _)| raw).chain(plugins.iter().map(|plugin| &plugin.raw));
        assert_eq!(objects.map(|raw| &*raw.name).collect::<Vec<_>>().join(" "), loaded);
    }
}

#[test]
fn an_own_main_template_or_a_renamed_copy_meets_a_requirement() {
    let own = load("ingress", &[], json!({ "haproxyConfig": { "template": "global" } })).unwrap();
    assert!(!own.templates.snippets.contains_key("frontend/50-routing"));
    let mut copy = BundledLibrary::find("ingress").unwrap().object().value();
    copy["metadata"]["name"] = "mine".into();
    let renamed = load("base mine tcp", &[copy], json!({})).unwrap();
    assert!(renamed.templates.snippets["ingress"].name.contains("mine"));
}

#[test]
fn an_unknown_requirement_is_an_error() {
    let spec = json!({ "revision": "1", "requires": { "libraries": ["ingres"] } });
    let findings = load("base mine", &[manifest("HAProxyTemplateLibrary", "mine", spec)], json!({})).unwrap_err();
    assert!(findings[0].message.contains("`ingres`"), "{findings:?}");
}

#[test]
fn every_use_of_a_retired_snippet_selects_the_frozen_libraries() {
    let table = json!({ "rank": 5, "prefixes": ["mine/"], "keys": {}, "finish": "mine" });
    let mut uses = vec![
        ("routing-macros", snippet("units/70-mine", "{% from 'routing-macros' import route_target %}")),
        ("ingress", snippet("ingress", "{% include 'ingress-rules' %}")),
        ("ingress-path", snippet("units/70-mine", "{% from 'ingress-path' import route %}")),
        ("ingress-annotations", snippet("mine", "{% from 'ingress-annotations' import timeout %}{{ timeout('a') }}")),
        ("gateway-own-ports", snippet("gateway-own-ports", "{{ emit('gateway-pod-ports') }}")),
        ("annotation-form/mine", snippet("annotation-form/mine", "")),
        ("mine", json!({ "extraContext": { "annotation_vocabularies": { "mine": table } } })),
    ];
    uses.extend(BUNDLED_LIBRARIES.iter().filter_map(|it| it.retired().last()).map(|name| (name, snippet(name, ""))));
    for (name, spec) in uses {
        let candidate = load("ingress-nginx haproxytech haproxy-ingress gateway", &[], spec).unwrap();
        assert!(is_frozen(&candidate), "{name}");
        assert!(candidate.warnings[0].message.contains(&format!("`{name}`")), "{:?}", candidate.warnings);
    }
}

#[test]
fn other_overrides_keep_the_current_libraries() {
    for (name, warnings) in [("ingress-names", 0), ("frontend/50-routing", 0), ("_ingress-filters", 1)] {
        let candidate = load("annotations", &[], snippet(name, "")).unwrap();
        assert_eq!((is_frozen(&candidate), candidate.warnings.len()), (false, warnings), "{name}");
    }
    // The library that had this snippet is not loaded, so the name is the user's own.
    assert!(!is_frozen(&load("annotations", &[], snippet("gateway-filters", "")).unwrap()));
}

fn exported(release: &str, name: &str) -> Value {
    let path = format!("{}/../../tests/compatibility/{release}/libraries/{name}.yaml", env!("CARGO_MANIFEST_DIR"));
    haptic_store::parse_manifest("copy.yaml", &std::fs::read_to_string(path).unwrap()).pop().unwrap().value()
}

#[test]
fn the_frozen_libraries_replace_the_copies_of_the_last_release() {
    let names = BUNDLED_LIBRARIES.each_ref().map(|library| library.name);
    let texts = |copies: &[Value]| {
        let templates = load(&names.join(" "), copies, snippet("annotation-form/mine", "")).unwrap().templates;
        let all = templates.snippets.into_values().chain(templates.files.into_values().map(|file| file.template));
        all.chain([templates.config]).map(|template| template.source).collect::<Vec<_>>()
    };
    let is_replaced = texts(&names.map(|name| exported("b5dcb922", name))) == texts(&[]);
    assert!(is_replaced, "a copy has kept its templates");
}

#[test]
fn an_older_copy_of_ingress_gets_what_closes_unenforced_routes() {
    for release in ["64ddbf7", "735fefbb"] {
        let copies = ["ingress", "base"].map(|name| exported(release, name));
        for (names, copies) in [("base ingress annotations", &copies[..1]), ("base ingress", &copies[..])] {
            let candidate = load(names, copies, json!({})).unwrap();
            assert!(candidate.templates.snippets.contains_key("units/47-unenforced-ingresses"), "{release}: {names}");
            assert!(candidate.watched.contains_key("haptic_routepolicies"), "{release}: {names}");
        }
    }
}
