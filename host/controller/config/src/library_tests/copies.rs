//! Tests of exported copies of the bundled libraries.

use std::{collections::BTreeSet, env, fs, sync::Arc};

use haptic_test_support::{
    releases::{self, RELEASES},
    repository_path,
};
use serde_json::{Value, json};

use super::{error, load, manifest};
use crate::{BUNDLED_LIBRARIES, BundledLibrary, Library, copies::content_digest};

pub(super) fn released_libraries(release: &str) -> Vec<Library> {
    let mut libraries = Vec::new();
    for entry in fs::read_dir(releases::fixture(release, "libraries")).unwrap() {
        let text = fs::read_to_string(entry.unwrap().path()).unwrap();
        let raw = haptic_store::parse_manifest("copy.yaml", &text).pop().unwrap();
        let library = raw.decode().unwrap();
        libraries.push((Arc::new(raw), library));
    }
    libraries
}

fn exported(name: &str) -> Value {
    haptic_store::parse_yaml(&BundledLibrary::find(name).unwrap().export()).unwrap()
}

fn edited(mut copy: Value) -> Value {
    copy["spec"]["extraContext"]["edited"] = true.into();
    copy
}

#[test]
fn the_digests_of_copies_are_those_of_the_recorded_releases() {
    let mut lines = BTreeSet::new();
    for (raw, library) in RELEASES.into_iter().flat_map(released_libraries) {
        lines.insert(format!("{} {}\n", content_digest(&library.spec), raw.name));
    }
    let expected: String = lines.into_iter().collect();

    let path = repository_path("host/controller/config/src/copies/released.txt");
    if env::var_os("HAPTIC_BLESS").is_some() {
        fs::write(&path, &expected).unwrap();
    }
    assert_eq!(
        fs::read_to_string(path).unwrap(),
        expected,
        "run this test with HAPTIC_BLESS=1"
    );
}

#[test]
fn unedited_copies_of_every_release_load_the_bundled_libraries() {
    for release in RELEASES {
        let copies: Vec<_> = released_libraries(release)
            .into_iter()
            .map(|(raw, _)| raw.value())
            .collect();
        let is_copied = |name: &&str| copies.iter().any(|copy| copy["metadata"]["name"] == *name);
        let names: Vec<_> = BUNDLED_LIBRARIES
            .iter()
            .map(|library| library.name)
            .filter(is_copied)
            .collect();

        let from_copies = load(&names.join(" "), &copies, json!({})).unwrap();
        let bundled = load(&names.join(" "), &[], json!({})).unwrap();
        assert!(
            format!("{:?}", from_copies.templates) == format!("{:?}", bundled.templates),
            "{release}"
        );
        assert_eq!(
            (from_copies.watched, from_copies.warnings),
            (bundled.watched, vec![]),
            "{release}"
        );
    }
}

#[test]
fn an_edited_copy_of_another_release_is_rejected() {
    for release in RELEASES {
        for (raw, _) in released_libraries(release)
            .iter()
            .filter(|(raw, _)| ["base", "ingress"].contains(&&*raw.name))
        {
            let message = error(&raw.name, &[edited(raw.value())], json!({}));
            assert!(
                message.contains("edited copy") && message.contains("library export"),
                "{release}: {message}"
            );
        }
    }

    let mut copy = edited(exported("base"));
    copy["metadata"]["annotations"]["haptic.rs/copy-of"] = "base@0.0.1".into();
    assert!(error("base", &[copy.clone()], json!({})).contains("release 0.0.1"));
    copy["metadata"] = json!({ "name": "mine" });
    assert!(error("mine", &[copy], json!({})).contains("edited copy"));
}

#[test]
fn an_edited_export_of_this_release_loads_and_meets_requirements() {
    let mut copy = exported("ingress");
    copy["metadata"]["name"] = "mine".into();
    copy["spec"]["templateSnippets"]["_backend-rules"]["template"] = "# edited".into();

    let candidate = load("mine tcp", &[copy], json!({})).unwrap();
    assert_eq!(&*candidate.templates.snippets["_backend-rules"].source, "# edited");
    assert_eq!(candidate.warnings, []);
}

#[test]
fn an_export_has_the_same_content_and_marks_what_is_private() {
    for library in &BUNDLED_LIBRARIES {
        assert_eq!(
            exported(library.name)["spec"],
            library.object().value()["spec"],
            "{}",
            library.name
        );
        assert_eq!(
            library.export().lines().count(),
            library.text().lines().count(),
            "{}",
            library.name
        );
    }

    let text = BundledLibrary::find("base").unwrap().export();
    assert!(text.contains("\n    routed/30-hsts: # Private"));
    assert!(text.contains("\n    log-macros: # Your templates can include"));
    assert!(text.contains("\n    defaults/20-error-pages:\n"));
}

#[test]
fn an_own_library_may_have_the_name_of_a_bundled_one() {
    let spec = json!({ "revision": "1", "templateSnippets": { "frontends/60-mine": { "template": "" } } });
    let candidate = load(
        "base metrics",
        &[manifest("HAProxyTemplateLibrary", "metrics", spec)],
        json!({}),
    )
    .unwrap();
    assert!(candidate.templates.snippets.contains_key("frontends/60-mine"));
}
