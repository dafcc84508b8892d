//! Checks that `crds/` matches the Rust types.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::{collections::BTreeSet, env, fs, path::Path};

use haptic_test_support::repository_path;
use serde_json::Value;

#[test]
fn crds_directory_matches_generated_manifests() {
    let directory = repository_path("crds");
    let manifests = haptic_api::manifests();
    if env::var_os("HAPTIC_BLESS").is_some() {
        fs::create_dir_all(&directory).unwrap();
        for (file, text) in &manifests {
            fs::write(directory.join(file), text).unwrap();
        }
    }
    for (file, text) in &manifests {
        let found = fs::read_to_string(directory.join(file)).unwrap_or_default();
        assert!(
            found == *text,
            "crds/{file} does not match the types in host/shared/api; run the tests with HAPTIC_BLESS=1 and review the diff"
        );
    }
}

/// Checks those requirements for structural schemas that a wrong derive could violate.
#[test]
fn every_schema_is_structural() {
    fn walk(schema: &Value, path: &str) {
        let Some(fields) = schema.as_object() else { return };
        assert!(!fields.contains_key("$ref"), "{path} has a reference");
        assert!(
            !(fields.contains_key("properties") && fields.contains_key("additionalProperties")),
            "{path} has both properties and additionalProperties"
        );
        let free = schema["x-kubernetes-preserve-unknown-fields"] == true;
        let mixed = schema["x-kubernetes-int-or-string"] == true;
        assert!(
            fields.contains_key("type") || free || mixed,
            "{path} has no type: {schema}"
        );
        if schema["type"] == "integer" {
            assert!(
                matches!(schema["format"].as_str(), None | Some("int32" | "int64")),
                "{path}: {}",
                schema["format"]
            );
        }
        for (name, inner) in schema["properties"].as_object().into_iter().flatten() {
            walk(inner, &format!("{path}.{name}"));
        }
        for part in ["items", "additionalProperties"] {
            if let Some(inner) = fields.get(part) {
                walk(inner, &format!("{path}[]"));
            }
        }
    }
    for crd in haptic_api::crds() {
        let crd = serde_json::to_value(&crd).unwrap();
        let kind = crd["spec"]["names"]["kind"].as_str().unwrap();
        assert_eq!(crd["spec"]["group"], "haptic.rs");
        assert_eq!(crd["spec"]["scope"], "Namespaced");
        let version = &crd["spec"]["versions"][0];
        assert_eq!(version["name"], "v1alpha1");
        assert!(version["subresources"]["status"].is_object(), "{kind}");
        assert!(
            version["additionalPrinterColumns"]
                .as_array()
                .is_some_and(|columns| columns.len() > 1),
            "{kind}"
        );
        assert!(
            crd["spec"]["names"]["shortNames"]
                .as_array()
                .is_some_and(|names| !names.is_empty()),
            "{kind}"
        );
        walk(&version["schema"]["openAPIV3Schema"], kind);
    }
}

/// Finds fields that the schema accepts and that nothing reads or writes.
#[test]
fn every_field_is_used_by_another_crate_or_documented_as_unsupported() {
    fn read_sources(directory: &Path, words: &mut BTreeSet<String>) {
        for path in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
            let name = path.file_name().unwrap().to_string_lossy();
            if matches!(name.trim_end_matches(".rs"), "tests" | "testing") {
                continue;
            }
            if path.is_dir() {
                read_sources(&path, words);
            } else if name.ends_with(".rs") {
                let text = fs::read_to_string(&path).unwrap();
                let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
                let found = code.flat_map(|line| line.split(|c: char| !c.is_ascii_alphanumeric() && c != '_'));
                words.extend(found.map(|word| word.replace('_', "").to_lowercase()));
            }
        }
    }
    fn find_unused(schema: &Value, path: &str, words: &BTreeSet<String>, unused: &mut Vec<String>) {
        for (name, inner) in schema["properties"].as_object().into_iter().flatten() {
            let path = format!("{path}.{name}");
            let description = inner["description"].as_str().unwrap_or_default();
            if description.starts_with("Not supported: ") || description.starts_with("Not used: ") {
                continue;
            }
            if !words.contains(&name.to_lowercase()) {
                unused.push(path.clone());
            }
            find_unused(inner, &path, words, unused);
        }
        for inner in ["items", "additionalProperties"]
            .iter()
            .filter_map(|part| schema.get(part))
        {
            find_unused(inner, path, words, unused);
        }
    }
    let mut words = BTreeSet::new();
    read_sources(&repository_path("host/haptic/src"), &mut words);
    let crates = [
        "admin",
        "admission",
        "certificates",
        "config",
        "controller",
        "explain",
        "http-sources",
        "kubernetes",
        "pipeline",
        "plugin-loader",
        "stages",
        "status",
        "store",
    ];
    for name in crates {
        read_sources(&repository_path(format!("host/controller/{name}/src")), &mut words);
    }
    let mut unused = Vec::new();
    for crd in haptic_api::crds() {
        let crd = serde_json::to_value(&crd).unwrap();
        let schema = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        find_unused(
            schema,
            crd["spec"]["names"]["kind"].as_str().unwrap(),
            &words,
            &mut unused,
        );
    }
    assert!(
        unused.is_empty(),
        "use these fields, or start their description with `Not supported: `: {unused:#?}"
    );
}
