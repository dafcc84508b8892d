//! Tests of which libraries and plugins a configuration loads.
#![allow(clippy::unwrap_used, reason = "tests")]

mod interfaces;

use haptic_api::{
    HAProxyTemplateConfigSpec,
    LibraryEdition::{self, V1, V2, V3},
};
use haptic_editions::{BUNDLED_LIBRARIES, BundledLibrary, INCLUDABLE_SNIPPETS, REPLACEABLE_SNIPPETS};
use haptic_haproxy::engine::{EngineFailure, EnginePart};
use haptic_model::Finding;
use haptic_test_support::{releases, repository_path};
use serde_json::{Value, json};

use super::{Candidate, ConfigObjects, requirements::Dependencies};
use crate::testing::raw;

const ALL: &str = "ingress-nginx haproxytech haproxy-ingress gateway tcp metrics";

fn manifest(kind: &str, name: &str, spec: Value) -> Value {
    json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": kind, "metadata": { "name": name }, "spec": spec })
}

fn load(names: &str, objects: &[Value], spec: Value) -> Result<Candidate, Vec<Finding>> {
    select(names, objects, spec).candidate()
}

fn select(names: &str, objects: &[Value], mut spec: Value) -> ConfigObjects {
    let is_bundled = |name: &str| objects.iter().all(|object| object["metadata"]["name"] != name);
    spec["libraryRefs"] = names.split(' ').map(|name| json!({ "name": name, "bundled": is_bundled(name) })).collect();
    let config = manifest("HAProxyTemplateConfig", "test", spec);
    ConfigObjects::select(objects.iter().chain([&config]).map(raw))
}

fn snippet(name: &str, text: &str) -> Value {
    json!({ "templateSnippets": { name: { "template": text } } })
}

fn edition(candidate: &Candidate) -> LibraryEdition {
    let marks = [("routing-macros", V1), ("_ingress-routes", V2)];
    marks
        .into_iter()
        .find(|(name, _)| candidate.templates.snippets.contains_key(*name))
        .map_or(V3, |(_, edition)| edition)
}

#[test]
fn every_library_of_the_chart_is_bundled() {
    let directory = repository_path("charts/libraries");
    assert_eq!(std::fs::read_dir(directory).unwrap().count(), BUNDLED_LIBRARIES.len());
    for library in &BUNDLED_LIBRARIES {
        assert_eq!(library.editions().map(|version| &*version.object().name), [library.name; 3]);
        assert_eq!(library.object().value()["metadata"]["annotations"]["haptic.rs/library-edition"], V3.name());
        assert!(!library.text().contains("find_templates"), "{} searches other templates", library.name);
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
fn rules_that_an_older_edition_would_skip_are_an_error() {
    let mut spec = snippet("ingress-backend-rules", "http-request deny");
    spec["templateSnippets"]["ingress-policy"] = json!({ "template": "" });
    let findings = load("base ingress", &[], spec.clone()).unwrap_err();
    assert!(
        ["`ingress-backend-rules`", "`ingress-policy`"].iter().all(|snippet| findings[0].message.contains(snippet))
    );

    spec["templateSnippets"]["ingress-policy"]["template"] = "{% include 'ingress-backend-rules' %}".into();
    assert_eq!(edition(&load("base ingress", &[], spec).unwrap()), V2);
}

#[test]
fn an_unknown_requirement_is_an_error() {
    let spec = json!({ "revision": "1", "requires": { "libraries": ["ingres"] } });
    let findings = load("base mine", &[manifest("HAProxyTemplateLibrary", "mine", spec)], json!({})).unwrap_err();
    assert!(findings[0].message.contains("`ingres`"), "{findings:?}");
}

#[test]
fn every_use_of_a_retired_snippet_selects_the_first_edition() {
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
    for [_, second, first] in BUNDLED_LIBRARIES.iter().map(BundledLibrary::editions) {
        let retired = first.spec().template_snippets.keys().rfind(|name| second.snippet(name).is_none());
        uses.extend(retired.map(|name| (name.as_str(), snippet(name, ""))));
    }
    for (name, spec) in uses {
        let candidate = load("ingress-nginx haproxytech haproxy-ingress gateway", &[], spec).unwrap();
        assert_eq!(edition(&candidate), V1, "{name}");
        assert!(candidate.warnings[0].message.contains(&format!("`{name}`")), "{:?}", candidate.warnings);
    }
}

#[test]
fn every_use_of_a_private_template_selects_the_second_edition_with_a_reason() {
    let own = |text| snippet("units/70-mine", text);
    for (cause, spec) in [
        ("`ingress-names`", snippet("ingress-names", "")),
        ("`frontend/50-routing`", snippet("frontend/50-routing", "{% include '_route-lookup' %}")),
        ("`log-macros`", snippet("log-macros", "")),
        ("`routing.lua`", json!({ "files": { "routing.lua": { "template": "" } } })),
        ("main template", json!({ "haproxyConfig": { "template": "global" } })),
        ("`ingress-names`", own("{% from 'ingress-names' import shortened %}")),
        ("`ingress-tls`", own("{% for name in ['tls'] %}{% include 'ingress-' ~ name %}{% endfor %}")),
        ("`ingress-tls`", own("{% set name = 'ingress-tls' %}{% include name %}")),
        ("`ingress`", own("{% from 'ingress-classes' import each_ingress %}{{ each_ingress('ingress') }}")),
        ("`encode_route`", own("{% from 'route-declarations' import encode_route %}")),
        ("`default-path`", snippet("sections/mine", "global\n  default-path  config")),
        ("`filter`", snippet("frontends/mine", "frontend a\n{{ hook('frontend') }}\ncompression algo gzip")),
        (
            "`_backend`",
            json!({ "templateSnippets": { "_backend": { "template": "" }, "units/a": { "template": "{% include '_backend' %}" } } }),
        ),
        ("names it", json!({ "templating": { "libraryEdition": "v2" } })),
    ] {
        let candidate = load("base annotations", &[], spec).unwrap();
        assert_eq!(edition(&candidate), V2, "{cause}");
        let [warning] = &candidate.warnings[..] else { panic!("{cause}: {:?}", candidate.warnings) };
        assert!(warning.message.contains("edition v2") && warning.message.contains(cause), "{warning:?}");
    }
}

#[test]
fn hooks_and_public_snippets_keep_the_current_edition() {
    let text = |name| BUNDLED_LIBRARIES.iter().find_map(|library| library.snippet(name)).unwrap();
    let mut specs = vec![
        snippet("filters/50-mine", "{# {% include 'ingress-path' %} #}{{ 'ingress' }}{{ collected('gateway-port') }}"),
        snippet("frontends/mine", "frontend a\n{{ hook('frontend') }}"),
        snippet("frontend/21-mine", "compression algo gzip"),
        snippet("global/mine", "default-path config"),
    ];
    specs.extend(REPLACEABLE_SNIPPETS.map(|name| snippet(name, text(name))));
    specs.extend(INCLUDABLE_SNIPPETS.map(|name| snippet("units/70-mine", &format!("{{% include '{name}' %}}"))));
    for spec in specs {
        let candidate = load(ALL, &[], spec.clone()).unwrap();
        assert_eq!((edition(&candidate), candidate.warnings), (V3, vec![]), "{spec}");
    }
    let private = load("annotations", &[], snippet("_backend", "")).unwrap();
    assert_eq!((edition(&private), private.warnings.len()), (V3, 1));
    // The library that had this snippet is not loaded, so the name is the user's own.
    assert_eq!(edition(&load("annotations", &[], snippet("gateway-filters", "")).unwrap()), V3);
}

#[test]
fn named_edition_applies_unless_a_template_needs_an_older_one() {
    for (named, expected) in [("v1", Some(V1)), ("v2", Some(V2)), ("v3", None)] {
        let mut spec = snippet("frontend/10-forwarded", "");
        spec["templating"] = json!({ "libraryEdition": named });
        assert_eq!(load("annotations", &[], spec).ok().as_ref().map(edition), expected);
    }
}

#[test]
fn edited_copy_keeps_its_edition_and_is_never_mixed_with_another() {
    let mut copy = BundledLibrary::find("base").unwrap().object().value();
    copy["spec"]["templateSnippets"]["frontend/10-forwarded"]["template"] = "# edited".into();
    let copies = [copy];
    let candidate = load("base annotations", &copies, json!({})).unwrap();
    assert_eq!((edition(&candidate), candidate.warnings), (V3, vec![]));
    assert!(load("base annotations", &copies, snippet("ingress-names", "")).is_err());
    for name in ["base", "ingress", "route-access"] {
        let candidate = load(&format!("{name} annotations"), &[exported("b5dcb922", name)], json!({})).unwrap();
        assert_eq!((edition(&candidate), candidate.warnings.len()), (V2, 1), "{name}");
    }
}

fn load_without_engine(names: &str, objects: &[Value], spec: Value) -> Candidate {
    select(names, objects, spec).candidate_for(&|| Some(EngineFailure::new(EnginePart::Module, "the reason"))).unwrap()
}

#[test]
fn second_edition_replaces_only_libraries_that_need_an_unavailable_engine() {
    for (names, spec, expected) in [
        ("base annotations", json!({}), (V2, 1)),
        ("gateway", snippet("filters/50-mine", ""), (V2, 1)),
        ("base ssl ingress tcp metrics", json!({}), (V3, 0)),
    ] {
        let candidate = load_without_engine(names, &[], spec);
        assert_eq!((edition(&candidate), candidate.warnings.len()), expected, "{names}");
        assert!(
            candidate.warnings.iter().all(|warning| warning.message.contains("the reason")),
            "{:?}",
            candidate.warnings
        );
        assert!(!candidate.templates.files.contains_key("request-engine.lua"), "{names}");
        let other = EngineFailure::new(EnginePart::Module, "another reason");
        assert!(candidate.engine.is_none_or(|engine| engine.is_outdated(None) && !engine.is_outdated(Some(&other))));
    }
    let older = load_without_engine("annotations", &[], json!({ "files": { "routing.lua": { "template": "" } } }));
    assert!(edition(&older) == V2 && older.engine.is_none(), "an override has selected the edition");
}

#[test]
fn configuration_that_needs_the_current_edition_keeps_it_without_the_engine() {
    let mut copy = BundledLibrary::find("base").unwrap().object().value();
    copy["spec"]["templateSnippets"]["frontend/10-forwarded"]["template"] = "# edited".into();
    for (cause, copies, spec) in [
        ("libraryEdition", vec![], json!({ "templating": { "libraryEdition": "v3" } })),
        ("`ingress-backend-rules`", vec![], snippet("ingress-backend-rules", "http-request deny")),
        ("`_backend`", vec![], snippet("_backend", "")),
        ("`_backend`", vec![], snippet("units/70-mine", "{% include '_backend' %}")),
        ("`request-engine.lua`", vec![], json!({ "files": { "request-engine.lua": { "template": "" } } })),
        ("edited copy", vec![copy], json!({})),
    ] {
        let candidate = load_without_engine("base annotations", &copies, spec);
        assert_eq!(edition(&candidate), V3, "{cause}");
        let message = &candidate.warnings[0].message;
        assert!(message.contains(cause) && message.contains("the reason"), "{message}");
        assert!(!candidate.engine.unwrap().is_outdated(None), "{cause}");
    }
}

fn exported(release: &str, name: &str) -> Value {
    let path = releases::fixture(release, "libraries").join(format!("{name}.yaml"));
    haptic_store::parse_manifest("copy.yaml", &std::fs::read_to_string(path).unwrap()).pop().unwrap().value()
}

#[test]
fn the_first_edition_replaces_the_copies_of_the_last_release() {
    let names: Vec<_> =
        BUNDLED_LIBRARIES.iter().filter(|library| library.has_editions()).map(|library| library.name).collect();
    let texts = |copies: &[Value]| {
        let templates = load(&names.join(" "), copies, snippet("annotation-form/mine", "")).unwrap().templates;
        let all = templates.snippets.into_values().chain(templates.files.into_values().map(|file| file.template));
        all.chain([templates.config]).map(|template| template.source).collect::<Vec<_>>()
    };
    let is_replaced = texts(&names.iter().map(|name| exported("b5dcb922", name)).collect::<Vec<_>>()) == texts(&[]);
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
