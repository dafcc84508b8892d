//! Tests of which libraries and plugins a configuration loads.
#![allow(clippy::unwrap_used, reason = "tests")]

mod copies;
mod names;

use haptic_api::HAProxyTemplateConfigSpec;
use haptic_model::{Finding, MinorVersion};
use haptic_test_support::repository_path;
use serde_json::{Value, json};

use crate::{
    BUNDLED_LIBRARIES, BundledLibrary, Candidate, ConfigObjects, copies::LoadedLibrary, requirements::Dependencies,
    testing::raw,
};

const ALL: &str = "ingress-nginx haproxytech haproxy-ingress gateway tcp metrics";

fn manifest(kind: &str, name: &str, spec: Value) -> Value {
    json!({ "apiVersion": "haptic.rs/v1alpha1", "kind": kind, "metadata": { "name": name }, "spec": spec })
}

fn load(names: &str, objects: &[Value], mut spec: Value) -> Result<Candidate, Vec<Finding>> {
    let is_bundled = |name: &str| objects.iter().all(|object| object["metadata"]["name"] != name);
    spec["libraryRefs"] = names
        .split(' ')
        .map(|name| json!({ "name": name, "bundled": is_bundled(name) }))
        .collect();
    let config = manifest("HAProxyTemplateConfig", "test", spec);
    ConfigObjects::select(objects.iter().chain([&config]).map(raw)).candidate()
}

fn snippet(name: &str, text: &str) -> Value {
    json!({ "templateSnippets": { name: { "template": text } } })
}

/// Returns the only error of a configuration, with its hint.
fn error(names: &str, objects: &[Value], spec: Value) -> String {
    let findings = load(names, objects, spec)
        .map(|candidate| candidate.warnings)
        .unwrap_err();
    let [finding] = &findings[..] else {
        panic!("{findings:#?}")
    };
    finding.to_string()
}

#[test]
fn every_library_of_the_chart_is_bundled() {
    let directory = repository_path("charts/libraries");
    assert_eq!(std::fs::read_dir(directory).unwrap().count(), BUNDLED_LIBRARIES.len());
    for library in &BUNDLED_LIBRARIES {
        assert_eq!(&*library.object().name, library.name);
        assert!(
            !library.text().contains("find_templates"),
            "{} searches other templates",
            library.name
        );
    }
}

#[test]
fn requirements_load_once_and_before_their_library() {
    let parts = "ingress routing route-policies route-access route-rules annotation-routes annotations";
    for (listed, loaded) in [
        ("base", "base routing".to_owned()),
        ("base ssl metrics", "base ssl metrics routing".to_owned()),
        ("base ingress", format!("base {parts}")),
        ("service-servers", "service-servers".to_owned()),
        (
            "base routing",
            "base routing ingress route-policies route-access route-rules annotation-routes annotations".to_owned(),
        ),
        ("base annotations", format!("base {parts}")),
        (
            "base ingress-nginx haproxytech",
            format!("base {parts} ingress-nginx haproxytech"),
        ),
        (
            "base annotations haproxy-ingress",
            format!("base {parts} haproxy-ingress"),
        ),
        ("ingress-nginx", format!("base ssl {parts} ingress-nginx builtin:nginx")),
        (
            "haproxytech gateway",
            format!("base ssl {parts} haproxytech gateway-listeners gateway-routes gateway"),
        ),
    ] {
        let listed: Vec<_> = listed
            .split(' ')
            .map(|name| LoadedLibrary::from_bundled(BundledLibrary::find(name).unwrap()))
            .collect();
        let config = raw(&manifest("HAProxyTemplateConfig", "test", json!({})));
        let dependencies = Dependencies::new(&config, &HAProxyTemplateConfigSpec::default(), &listed);
        let libraries = dependencies.libraries(&listed).unwrap();
        let plugins = dependencies.plugins(&libraries, &[]);
        let objects = libraries
            .iter()
            .map(|library| &library.raw)
            .chain(plugins.iter().map(|plugin| &plugin.raw));
        assert_eq!(objects.map(|raw| &*raw.name).collect::<Vec<_>>().join(" "), loaded);
    }
}

#[test]
fn the_bundled_routing_always_has_the_native_options() {
    for name in ["ingress", "routing", "gateway", "tcp"] {
        let settings = load(name, &[], json!({})).unwrap().templates.extra_context;
        assert!(settings["annotation_vocabularies"]["haptic"].is_object(), "{name}");
    }
}

#[test]
fn an_own_library_overrides_those_that_ingress_loads() {
    let spec = json!({ "revision": "1", "extraContext": { "affinity_cookie_key": "mine" } });
    let objects = [manifest("HAProxyTemplateLibrary", "mine", spec)];
    for names in ["base ingress mine", "mine base ingress"] {
        let settings = load(names, &objects, json!({})).unwrap().templates.extra_context;
        assert_eq!(settings["affinity_cookie_key"], "mine", "{names}");
    }
}

#[test]
fn an_own_main_template_needs_the_engine_only_for_the_bundled_frontend() {
    for (names, main, expected) in [
        ("service-servers", "{{ hook('frontend') }}", false),
        ("base", "{% from 'log-macros' import log_target %}", false),
        ("base", "{{ hook('frontend') }}", true),
    ] {
        let spec = json!({ "haproxyConfig": { "template": main } });
        let files = load(names, &[], spec).unwrap().templates.files;
        assert_eq!(files.contains_key("request-engine.lua"), expected, "{names}: {main}");
    }
}

#[test]
fn an_own_main_template_keeps_the_snippets_of_required_libraries() {
    let own = load("ingress", &[], json!({ "haproxyConfig": { "template": "global" } })).unwrap();
    assert_eq!(&*own.templates.config.source, "global");
    assert!(own.templates.snippets.contains_key("frontend/50-routing"));
}

#[test]
fn an_unknown_requirement_is_an_error() {
    let spec = json!({ "revision": "1", "requires": { "libraries": ["ingres"] } });
    let findings = load(
        "base mine",
        &[manifest("HAProxyTemplateLibrary", "mine", spec)],
        json!({}),
    )
    .unwrap_err();
    assert!(findings[0].message.contains("`ingres`"), "{findings:?}");
}

#[test]
fn only_the_current_edition_can_be_named() {
    let spec = |edition| json!({ "templating": { "libraryEdition": edition } });
    assert_eq!(load("annotations", &[], spec("v3")).unwrap().warnings, []);
    for edition in ["v1", "v2"] {
        assert!(error("annotations", &[], spec(edition)).contains("libraryEdition"));
    }
}

#[test]
fn every_library_but_service_servers_needs_haproxy_3_2() {
    for name in "base ssl ingress annotations".split(' ').chain(ALL.split(' ')) {
        let candidate = load(name, &[], json!({})).unwrap();
        assert_eq!(candidate.check_haproxy_version(MinorVersion::new(3, 2)), Ok(()));
        let findings = candidate.check_haproxy_version(MinorVersion::new(3, 0)).unwrap_err();
        assert!(
            findings[0].message.contains("needs HAProxy 3.2"),
            "{name}: {findings:?}"
        );
    }

    let own = load(
        "service-servers",
        &[],
        json!({ "haproxyConfig": { "template": "global" } }),
    )
    .unwrap();
    assert_eq!(own.min_haproxy(), None);
}

#[test]
fn a_value_of_the_wrong_type_is_an_error_whoever_reads_or_declares_it() {
    let schemas = BUNDLED_LIBRARIES
        .iter()
        .flat_map(|library| &library.spec().extra_context_schema);
    for (name, schema) in schemas {
        let wrong = if schema["type"] == "boolean" {
            json!("true")
        } else {
            json!(1.5)
        };
        let own = json!({ "revision": "1", "extraContextSchema": { name: {} } });
        let mut spec = snippet("frontend/40-mine", &format!("{{% if {name} %}}{{% endif %}}"));
        spec["extraContext"] = json!({ name: wrong });

        let message = error(
            &format!("{ALL} mine"),
            &[manifest("HAProxyTemplateLibrary", "mine", own)],
            spec,
        );
        assert!(message.contains(&format!("spec.extraContext.{name} ")), "{message}");
    }
}

#[test]
fn lines_that_break_beside_an_spoe_filter_are_errors() {
    let frontend = "frontend a\n{{ hook('frontend') }}\n";
    for (cause, spec) in [
        (
            "default-path",
            snippet("sections/mine", "global\n  default-path  config"),
        ),
        (
            "compression algo",
            snippet("frontends/mine", &format!("{frontend}compression algo gzip")),
        ),
        (
            "cache-use",
            snippet("frontends/mine", &format!("{frontend}http-request cache-use a")),
        ),
    ] {
        assert!(error("annotations", &[], spec.clone()).contains(cause), "{cause}");
        assert!(load("base", &[], spec).is_ok(), "{cause}: this library has no filter");
    }

    let mut in_a_backend = snippet(
        "frontends/mine",
        &format!("{frontend}backend b\nhttp-request cache-use a"),
    );
    in_a_backend["templateSnippets"]["route-backend/cache"] = json!({ "template": "http-request cache-use a" });
    for spec in [
        in_a_backend,
        snippet("global/mine", "default-path config"),
        snippet("frontend/21-mine", "compression algo gzip"),
    ] {
        assert!(load("annotations", &[], spec.clone()).is_ok(), "{spec}");
    }
}

/// A configuration that release 0.6 has retained runs with the bundled libraries, and drops those line breaks.
#[test]
fn no_bundled_template_depends_on_the_line_break_after_a_tag_without_a_marker() {
    let templates = load(ALL, &[], json!({})).unwrap().templates;
    let snippets = templates.snippets.values().chain([&templates.config]);
    let all = snippets.chain(templates.files.values().map(|file| &file.template));
    let texts = all.map(|template| template.source.to_string()).collect();

    let changed = crate::changed_lines::find(&templates, &texts);
    let joined = changed.iter().filter(|line| line.change == crate::LineChange::Joined);
    let lines: Vec<_> = joined
        .map(|line| format!("{:?} {}", line.warning().location, line.text))
        .collect();
    assert!(lines.is_empty(), "{lines:#?}");
}
