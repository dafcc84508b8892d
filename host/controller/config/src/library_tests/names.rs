//! Tests of the names that a user's templates and settings may have.

use std::collections::BTreeSet;

use haptic_test_support::releases::RELEASES;
use serde_json::json;

use super::{ALL, copies::released_libraries, error, load, manifest, snippet};
use crate::{Access, BUNDLED_LIBRARIES, BundledLibrary, INCLUDABLE_SNIPPETS, REPLACEABLE_SNIPPETS};

#[test]
fn replacing_a_private_snippet_or_file_is_an_error_that_names_it() {
    for library in &BUNDLED_LIBRARIES {
        let loaded = if library.name == "base" {
            "base".to_owned()
        } else {
            format!("base {}", library.name)
        };
        let names = library.spec().template_snippets.keys();
        for name in names.filter(|name| Access::for_snippet(name) != Access::Replace) {
            assert!(
                error(&loaded, &[], snippet(name, "")).contains(&format!("`{name}`")),
                "{name}"
            );
        }
        for name in library.spec().files.keys() {
            assert!(
                error(&loaded, &[], json!({ "files": { name: { "template": "" } } })).contains(name),
                "{name}"
            );
        }
    }
}

#[test]
fn the_error_names_what_to_use_instead() {
    for (name, alternative) in [
        ("routed/30-hsts", "hook `routed`"),
        ("frontend/20-responses", "hook `frontend`"),
        ("frontends/50-https", "bind_options"),
        ("frontends/70-tcp", "hook `frontend-tcp`"),
        ("_backend-rules", "hook `route-backend`"),
        ("access-log", "setting access_log"),
    ] {
        let message = error(ALL, &[], snippet(name, ""));
        assert!(message.contains(alternative), "{message}");
    }
}

#[test]
fn a_library_cannot_take_a_private_name_in_either_order() {
    let mut spec = snippet("routed/60-filters", "");
    spec["revision"] = "1".into();
    let mine = [manifest("HAProxyTemplateLibrary", "mine", spec)];
    for names in ["mine annotations", "annotations mine"] {
        assert!(error(names, &mine, json!({})).contains("`routed/60-filters`"));
    }
}

#[test]
fn using_a_private_snippet_is_an_error() {
    for (name, text) in [
        ("_backend-rules", "{% include '_backend-rules' %}"),
        ("_reasons", "{% from '_reasons' import set_reason %}"),
        ("_reasons", "{% set name = '_reasons' %}{% include name %}"),
        (
            "ingress",
            "{% from 'ingress-classes' import each_ingress %}{{ each_ingress('ingress') }}",
        ),
        (
            "_backend-rules",
            "{% for name in ['rules'] %}{% include '_backend-' ~ name ignore missing %}{% endfor %}",
        ),
    ] {
        assert!(
            error("annotations", &[], snippet("units/70-mine", text)).contains(&format!("`{name}`")),
            "{text}"
        );
    }
}

#[test]
fn a_snippet_that_nothing_renders_gets_a_warning() {
    let candidate = load(ALL, &[], snippet("ingress-policy", "")).unwrap();

    let [warning] = &candidate.warnings[..] else {
        panic!("{:#?}", candidate.warnings)
    };
    assert!(warning.message.contains("`ingress-policy`"), "{warning}");
}

#[test]
fn hooks_public_snippets_and_own_names_load_without_findings() {
    let text = |name| {
        BUNDLED_LIBRARIES
            .iter()
            .find_map(|library| library.snippet(name))
            .unwrap()
    };
    let main = &BundledLibrary::find("base").unwrap().spec().haproxy_config;
    let mut own_macros = snippet("routing-macros", "{% macro team() %}shop{% endmacro %}");
    own_macros["templateSnippets"]["frontend/40-team"] =
        json!({ "template": "{% from 'routing-macros' import team %}" });
    let mut specs = vec![
        json!({ "haproxyConfig": main }),
        own_macros,
        snippet(
            "filters/65-policy",
            "{# {% include '_backend' %} #}{{ 'ingress' }}{{ collected('gateway-port') }}",
        ),
        snippet("frontend-tcp/mine", ""),
        snippet("route-backend/mine", ""),
    ];
    specs.extend(REPLACEABLE_SNIPPETS.map(|name| snippet(name, text(name))));
    specs.extend(INCLUDABLE_SNIPPETS.map(|name| snippet("units/70-mine", &format!("{{% include '{name}' %}}"))));

    for spec in specs {
        assert_eq!(
            load(ALL, &[], spec.clone()).map(|candidate| candidate.warnings),
            Ok(vec![]),
            "{spec}"
        );
    }
    assert!(
        load("annotations", &[], snippet("frontends/70-tcp", "")).is_ok(),
        "its library is not loaded"
    );
}

#[test]
fn a_setting_cannot_have_the_name_of_a_built_in_or_a_private_variable() {
    for name in ["emit", "hook", "resources", "http", "_lacks_ingresses"] {
        let message = error("annotations", &[], json!({ "extraContext": { name: true } }));
        assert!(message.contains(&format!("spec.extraContext.{name} ")), "{message}");
    }
}

/// A user may already have chosen any other name.
#[test]
fn new_bundled_names_are_recognizable() {
    let mut released = BTreeSet::new();
    for (_, library) in released_libraries(RELEASES[RELEASES.len() - 1]) {
        released.extend(
            library
                .spec
                .template_snippets
                .into_keys()
                .chain(library.spec.files.into_keys()),
        );
    }

    for library in &BUNDLED_LIBRARIES {
        let spec = library.spec();
        for name in spec.template_snippets.keys().chain(spec.files.keys()) {
            assert!(
                released.contains(name) || name.contains("haptic") || name.starts_with('_'),
                "rename `{name}`"
            );
        }
        assert!(
            !spec.extra_context.contains_key("own"),
            "the key `own` belongs to users"
        );
    }
}
