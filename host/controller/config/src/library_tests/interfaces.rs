//! Tests of the choice between the interfaces of the request engine, and of the guard for older rules.

use haptic_api::LibraryEdition::{V1, V2, V3};
use haptic_editions::{BUNDLED_LIBRARIES, BundledLibrary, snippet_to_override};
use haptic_haproxy::engine::{EngineFailure, EnginePart};
use serde_json::{Value, json};

use super::{edition, exported, load, load_without_engine, select, snippet};
use crate::Candidate;

const RELEASE: &str = "175f22b6";
const LOADED: &str = "base routing route-policies ingress-nginx";
const REWRITTEN: [&str; 2] = ["routing", "route-policies"];
const GUARD: &str = "routed/99-may-forward";

fn current(name: &str) -> &'static BundledLibrary {
    BundledLibrary::find(name).unwrap()
}

fn first(name: &str) -> &'static BundledLibrary {
    current(name).for_interface(1).unwrap()
}

fn second(name: &str) -> &'static BundledLibrary {
    current(name).for_interface(2).unwrap()
}

/// Returns whether the candidate has all templates of the library.
fn has_templates(candidate: &Candidate, library: &BundledLibrary) -> bool {
    let found = &candidate.templates;
    let wanted = library.spec();
    let has_snippet = |name: &str, text: &str| found.snippets.get(name).is_some_and(|snippet| *snippet.source == *text);
    let has_file = |name: &str, text: &str| found.files.get(name).is_some_and(|file| *file.template.source == *text);
    wanted.template_snippets.iter().all(|(name, snippet)| has_snippet(name, &snippet.template))
        && wanted.files.iter().all(|(name, file)| has_file(name, &file.template))
}

fn has_rules(candidate: &Candidate, version: fn(&str) -> &'static BundledLibrary) -> bool {
    REWRITTEN.into_iter().all(|name| has_templates(candidate, version(name)))
}

fn edited(mut library: Value) -> Value {
    library["spec"]["templateSnippets"]["frontend/41-edited"] = json!({ "template": "# edited" });
    library
}

fn old_agent() -> EngineFailure {
    EngineFailure::new(EnginePart::Interface(2), "the reason")
}

fn load_for(failure: &EngineFailure, copies: &[Value], spec: Value) -> Candidate {
    select(LOADED, copies, spec).candidate_for(&|| Some(failure.clone())).unwrap()
}

fn only_warning(candidate: &Candidate) -> &str {
    assert_eq!(candidate.warnings.len(), 1, "{:?}", candidate.warnings);
    &candidate.warnings[0].message
}

#[test]
fn first_interface_is_in_use_until_the_last_old_agent_is_gone() {
    for spec in [json!({}), json!({ "templating": { "libraryEdition": "v3" } })] {
        let candidate = load_for(&old_agent(), &[], spec.clone());
        assert!(edition(&candidate) == V3 && has_rules(&candidate, first));
        assert!(only_warning(&candidate).contains("the reason"));
        let engine = candidate.engine.unwrap();
        assert!(engine.is_outdated(None) && !engine.is_outdated(Some(&old_agent())));

        let candidate = load(LOADED, &[], spec).unwrap();
        assert!(has_rules(&candidate, current) && candidate.warnings.is_empty());
        assert!(candidate.engine.unwrap().is_outdated(Some(&old_agent())));
    }
}

#[test]
fn own_main_template_allows_the_first_interface() {
    let spec = json!({ "templating": { "libraryEdition": "v3" }, "haproxyConfig": { "template": "global" } });
    let candidate = select("ingress-nginx", &[], spec).candidate_for(&|| Some(old_agent())).unwrap();
    assert!(has_rules(&candidate, first) && candidate.engine.unwrap().is_outdated(None));
}

#[test]
fn mixed_pods_get_the_oldest_rules_that_the_configuration_allows() {
    let mut mixed = old_agent();
    mixed.missing.insert(EnginePart::Module);
    let candidate = load_for(&mixed, &[], json!({}));
    assert_eq!(edition(&candidate), V2);
    assert!(candidate.engine.unwrap().is_outdated(Some(&old_agent())));
    assert!(has_rules(&load_for(&mixed, &[], json!({ "templating": { "libraryEdition": "v3" } })), first));
}

#[test]
fn unedited_copies_of_the_rules_get_the_text_that_the_pods_can_run() {
    for copies in [REWRITTEN.map(|name| exported(RELEASE, name)), REWRITTEN.map(|name| current(name).object().value())]
    {
        let candidate = load(LOADED, &copies, json!({})).unwrap();
        assert!(has_rules(&candidate, current) && candidate.warnings.is_empty(), "{:?}", candidate.warnings);
        assert!(has_rules(&load_for(&old_agent(), &copies, json!({})), first));
    }
}

#[test]
fn other_copies_of_the_last_release_select_the_first_interface() {
    for copy in [exported(RELEASE, "base"), edited(exported(RELEASE, "base"))] {
        let candidate = load(LOADED, &[copy, exported(RELEASE, "routing")], json!({})).unwrap();
        assert!(has_rules(&candidate, first) && only_warning(&candidate).contains("0.3.0"));
        assert!(!candidate.engine.unwrap().is_outdated(Some(&old_agent())));
    }
    let without_rules = load("base ingress", &[exported(RELEASE, "base")], json!({})).unwrap();
    assert_eq!(without_rules.warnings, vec![]);
}

#[test]
fn private_snippet_that_has_changed_selects_the_first_interface() {
    let older: Vec<_> =
        BUNDLED_LIBRARIES.iter().flat_map(|library| [V1, V2].map(|edition| library.in_edition(edition))).collect();
    let in_older_edition = |name: &str| older.iter().any(|library| library.snippet(name).is_some());
    for library in REWRITTEN {
        for (name, text) in first(library).spec().template_snippets.iter().filter(|(name, _)| !in_older_edition(name)) {
            assert_eq!(snippet_to_override(current(library), name), Some(text.template.as_str()));
            if REWRITTEN.into_iter().any(|library| second(library).snippet(name) == Some(text.template.as_str())) {
                continue;
            }
            let including = snippet("units/70-mine", &format!("{{% include '{name}' %}}"));
            for spec in [snippet(name, ""), including] {
                let candidate = load(LOADED, &[], spec.clone()).unwrap();
                assert!(only_warning(&candidate).contains(name), "{name}");
                assert!(!candidate.engine.unwrap().is_outdated(Some(&old_agent())), "{name}");
                assert_eq!(edition(&load_without_engine(LOADED, &[], spec)), V3, "{name}");
            }
        }
    }
}

#[test]
fn templates_for_the_second_interface_are_never_mixed_with_the_first() {
    let script = json!({ "files": { "request-engine.lua": { "template": "assert(module.newest_interface)" } } });
    let copy = edited(exported("3de99fa8", "routing"));
    for (cause, mut copies, spec) in [("edited copy", vec![copy], json!({})), ("request-engine.lua", vec![], script)] {
        let candidate = load_for(&old_agent(), &copies, spec.clone());
        assert!(has_templates(&candidate, second("route-policies")), "{cause}");
        assert!([cause, "the reason"].iter().all(|text| candidate.warnings[0].message.contains(text)), "{cause}");
        assert!(!candidate.engine.unwrap().is_outdated(None), "{cause}");

        copies.push(exported(RELEASE, "base"));
        let findings = load(LOADED, &copies, spec).unwrap_err();
        assert!([cause, "0.3.0"].iter().all(|part| findings[0].message.contains(part)), "{findings:?}");
    }
}

#[test]
fn pods_of_0_4_get_the_second_interface_and_mixed_pods_the_oldest() {
    let mut failure = EngineFailure::new(EnginePart::Interface(3), "the reason");
    let candidate = load_for(&failure, &[], json!({}));
    assert!(LOADED.split(' ').all(|name| has_templates(&candidate, second(name))));
    assert!(only_warning(&candidate).contains("the rules for interface 2 are in use"));
    let engine = candidate.engine.unwrap();
    assert!(engine.is_outdated(None) && engine.is_outdated(Some(&old_agent())) && !engine.is_outdated(Some(&failure)));

    failure.missing.insert(EnginePart::Interface(2));
    let candidate = load_for(&failure, &[], json!({}));
    assert!(has_rules(&candidate, first) && has_templates(&candidate, second("base")));
}

#[test]
fn edits_of_templates_from_0_4_select_the_second_interface() {
    let script = json!({ "files": { "request-engine.lua": { "template": "assert(module.newest_interface)" } } });
    for (cause, copies, spec) in [
        ("0.4.0", vec![edited(exported("3de99fa8", "ingress-nginx"))], json!({})),
        ("_needs-lookup", vec![], snippet("_needs-lookup", "")),
        ("request-engine.lua", vec![], script),
    ] {
        let candidate = load(LOADED, &copies, spec).unwrap();
        assert!(["base", "route-policies"].iter().all(|name| has_templates(&candidate, second(name))), "{cause}");
        assert!([cause, "interface 2"].iter().all(|text| only_warning(&candidate).contains(text)), "{cause}");
    }
    let unchanged = load("base ssl routing", &[edited(exported("3de99fa8", "ssl"))], json!({})).unwrap();
    assert!(has_templates(&unchanged, current("routing")) && unchanged.warnings.is_empty());
}

#[test]
fn an_edited_copy_of_the_current_rules_is_never_mixed_with_older_ones() {
    let copy = edited(current("routing").object().value());
    let candidate =
        load_for(&EngineFailure::new(EnginePart::Interface(3), "the reason"), std::slice::from_ref(&copy), json!({}));
    assert!(has_templates(&candidate, current("base")) && only_warning(&candidate).contains("edited copy"));
    let findings = load(LOADED, &[copy, edited(exported("3de99fa8", "base"))], json!({})).unwrap_err();
    assert!(["interface 3", "0.4.0"].iter().all(|text| findings[0].message.contains(text)), "{findings:?}");
}

#[test]
fn every_older_text_of_routing_gets_a_guard() {
    let named = |edition: &str| json!({ "templating": { "libraryEdition": edition } });
    for (copies, spec) in [
        (vec![], named("v1")),
        (vec![], named("v2")),
        (vec![exported("b5dcb922", "routing")], json!({})),
        (vec![edited(exported(RELEASE, "routing"))], json!({})),
    ] {
        assert!(load(LOADED, &copies, spec).unwrap().templates.snippets.contains_key(GUARD));
    }
    assert!(!load("base ingress", &[], named("v2")).unwrap().templates.snippets.contains_key(GUARD));
    let second = load(LOADED, &[], named("v2")).unwrap();
    assert!(second.templates.snippets.contains_key("filters/00-native"), "the guard has removed the plain rules");
}

#[test]
fn unedited_copies_of_0_4_get_the_current_templates() {
    for names in ["base ingress", "base ingress routing route-policies"] {
        let copies: Vec<_> = names.split(' ').map(|name| exported("3de99fa8", name)).collect();
        let candidate = load(names, &copies, json!({})).unwrap();
        assert!(names.split(' ').all(|name| has_templates(&candidate, current(name))), "{names}");
        assert_eq!(candidate.warnings, []);
    }
}

#[test]
fn only_older_backends_get_the_guard_against_short_bodies() {
    let is_guarded = |copies: &[Value], spec| {
        let candidate = load("base ingress routing", copies, spec).unwrap();
        candidate.templates.snippets.contains_key("frontend/01-short-bodies")
    };
    assert!(!is_guarded(&[], json!({})));
    for edition in ["v1", "v2"] {
        assert!(is_guarded(&[], json!({ "templating": { "libraryEdition": edition } })), "{edition}");
    }
    for release in ["735fefbb", "b5dcb922", RELEASE, "3de99fa8"] {
        for name in ["ingress", "routing"] {
            assert!(is_guarded(&[edited(exported(release, name))], json!({})), "{name} of {release}");
        }
    }
}
