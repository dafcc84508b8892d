#![allow(clippy::unwrap_used, reason = "tests")]

use haptic_api::PluginReason;
use haptic_config::{Candidate, ConfigObjects, testing::raw};
use serde_json::{Value, json};

use super::*;
use crate::{PluginLoader, create_fetcher};

/// Returns a candidate whose plugin has these data files, beside an object named `files`.
fn candidate(data: &Value, kind: &str, content: &Value) -> Candidate {
    let config = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyTemplateConfig",
        "metadata": { "namespace": "default", "name": "test" },
        "spec": {
            "watchedResources": { "services": { "apiVersion": "v1", "resources": "services" } },
            "haproxyConfig": { "template": "global\n" },
            "plugins": [{ "name": "guard" }],
        },
    });
    let plugin = json!({
        "apiVersion": "haptic.rs/v1alpha1", "kind": "HAProxyPlugin",
        "metadata": { "namespace": "default", "name": "guard" },
        "spec": { "module": { "builtin": { "name": "guard" } }, "request": { "data": data } },
    });
    let metadata = json!({ "namespace": "default", "name": "files" });
    let files = json!({ "apiVersion": "v1", "kind": kind, "metadata": metadata, "data": content });
    ConfigObjects::select([config, plugin, files].iter().map(raw))
        .candidate()
        .unwrap()
}

/// Returns a candidate with the files `a` and `b`.
fn with_files(a: &str, b: &str) -> Candidate {
    let file = |name: &str, content: &str| {
        let sha256 = Digest::compute(content.as_bytes()).to_string();
        json!({ "name": name, "sha256": sha256, "configMap": { "name": "files", "key": name } })
    };
    candidate(
        &json!([file("a", a), file("b", b)]),
        "ConfigMap",
        &json!({ "a": a, "b": b }),
    )
}

/// Returns the contents for a handler that cannot use `bad`, and the reasons of the files that have an error.
fn loaded(modules: &Modules, candidate: &Candidate) -> Result<(Vec<Bytes>, Vec<PluginReason>), PluginReason> {
    let check = |files: &DataFiles| {
        if files.values().any(|file| file.content == "bad") {
            return Err(PluginError::new(
                PluginReason::StartFailed,
                "unusable".to_owned(),
                "fix it",
            ));
        }
        Ok(())
    };
    let (files, states) = load(modules, &candidate.plugins[0], &candidate.attached, check);
    let contents = files
        .map_err(|error| error.reason)?
        .into_values()
        .map(|file| file.content)
        .collect();
    Ok((
        contents,
        states
            .iter()
            .filter_map(DataState::error)
            .map(|error| error.reason)
            .collect(),
    ))
}

#[test]
fn an_unusable_file_replaces_nothing_and_holds_back_no_other() {
    let directory = tempfile::tempdir().unwrap();
    let modules = create_fetcher(directory.path()).unwrap();
    let first = with_files("bad", "b1");
    assert_eq!(loaded(&modules, &first).unwrap().0, ["bad", "b1"]);
    assert!(
        !modules
            .cache()
            .unwrap()
            .has_last_good(&PluginLoader::data_slots(&first)[0])
    );
    assert_eq!(loaded(&modules, &with_files("a1", "b1")).unwrap().1, []);
    let (contents, reasons) = loaded(&modules, &with_files("bad", "b2")).unwrap();
    assert_eq!(contents, ["a1", "b2"]);
    assert_eq!(reasons, [PluginReason::StartFailed]);
}

#[test]
fn the_last_good_version_replaces_one_that_cannot_be_fetched() {
    let directory = tempfile::tempdir().unwrap();
    let modules = create_fetcher(directory.path()).unwrap();
    let data = json!([{ "name": "a", "http": { "url": "http://files.invalid/" }, "refresh": "1h", "credentialsSecret": "files" }]);
    let pending = candidate(&data, "Secret", &json!({ "token": "dG9rZW4K" }));
    let without_password = candidate(&data, "Secret", &json!({ "username": "YW5u" }));
    assert_eq!(PluginLoader::wanted(&pending).len(), 1);
    assert_eq!(loaded(&modules, &pending), Err(PluginReason::Fetching));

    loaded(&modules, &with_files("a1", "b1")).unwrap();
    assert_eq!(loaded(&modules, &pending).unwrap().0, ["a1"]);
    let (contents, reasons) = loaded(&modules, &without_password).unwrap();
    assert_eq!(contents, ["a1"]);
    assert_eq!(reasons, [PluginReason::InvalidPullSecret]);
}
