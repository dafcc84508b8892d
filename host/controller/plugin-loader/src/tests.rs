#![allow(clippy::unwrap_used, reason = "tests")]

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use bytes::Bytes;
use haptic_api::{ConditionStatus, PluginConditionType, PluginReason};
use haptic_config::{Candidate, ConfigObjects, testing::raw};
use haptic_model::Digest;
use haptic_plugin_fetch::{FetchBackoff, Fetcher, Limits, Modules, Transport};
use haptic_plugin_host::PluginHost;
use haptic_plugin_metadata::{Metadata, Schema};
use haptic_store::{RawChange, RawKey};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::{PluginLoader, Verification, described, module::Module};

fn loader() -> PluginLoader {
    let fetcher = Fetcher::new(Transport::new(Limits::default()).unwrap(), None);
    let builtin = BTreeMap::from([("junk".to_owned(), Bytes::from_static(b"not wasm"))]);
    PluginLoader::new(
        Arc::new(PluginHost::new(None).unwrap()),
        builtin,
        Modules::new(fetcher, FetchBackoff::default()),
    )
}

fn config(plugins: &[&str]) -> Value {
    let plugins: Vec<_> = plugins.iter().map(|name| json!({ "name": name })).collect();
    json!({
        "apiVersion": "haptic.rs/v1alpha1",
        "kind": "HAProxyTemplateConfig",
        "metadata": { "namespace": "default", "name": "test" },
        "spec": {
            "watchedResources": { "services": { "apiVersion": "v1", "resources": "services" } },
            "haproxyConfig": { "template": "global\n" },
            "plugins": plugins,
        },
    })
}

/// Builds a plugin named `guard` with the source `module`, pinned to the digest of `bytes`.
fn plugin(module: &Value, bytes: &[u8], policy: &str) -> Value {
    json!({
        "apiVersion": "haptic.rs/v1alpha1",
        "kind": "HAProxyPlugin",
        "metadata": { "namespace": "default", "name": "guard", "generation": 7 },
        "spec": { "module": module, "sha256": Digest::compute(bytes).to_string(), "failurePolicy": policy },
    })
}

fn objects(values: &[Value]) -> ConfigObjects {
    ConfigObjects::select(values.iter().map(raw))
}

fn candidate(values: &[Value]) -> Candidate {
    objects(values).candidate().unwrap()
}

/// Loads the candidate and returns the type, reason and message of the first false condition.
fn failed_condition(candidate: &Candidate) -> (PluginConditionType, PluginReason, String) {
    let mut result = loader().load(candidate);
    let findings = result.set.err().unwrap();
    assert!(
        findings[0].to_string().contains("plugin `guard` cannot be loaded"),
        "{findings:?}"
    );
    let state = result.states.remove(0);
    assert_eq!(state.generation, Some(7));
    let conditions = state.conditions();
    let ready = conditions.last().unwrap();
    assert_eq!(
        (ready.kind, ready.status),
        (PluginConditionType::Ready, ConditionStatus::False)
    );
    assert!(ready.message.contains("next step"), "{}", ready.message);
    let first = conditions
        .iter()
        .find(|found| found.status == ConditionStatus::False)
        .unwrap();
    assert_eq!(first.reason, ready.reason);
    (first.kind, first.reason, first.message.clone())
}

#[test]
fn config_map_module_must_exist_and_match_pin() {
    let guard = plugin(
        &json!({ "configMap": { "name": "modules", "key": "m.wasm" } }),
        b"a module",
        "Fail",
    );
    let map = |field: &str, bytes: &[u8]| {
        json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "namespace": "default", "name": "modules" },
            field: { "m.wasm": BASE64_STANDARD.encode(bytes) },
        })
    };
    let with = |map: Value| failed_condition(&candidate(&[config(&["guard"]), guard.clone(), map]));
    let (kind, reason, _) = failed_condition(&candidate(&[config(&["guard"]), guard.clone()]));
    assert_eq!((kind, reason), (PluginConditionType::Fetched, PluginReason::NotFound));
    let (_, reason, message) = with(map("data", b"a module"));
    assert!(
        reason == PluginReason::NotFound && message.contains("binaryData"),
        "{message}"
    );
    let (kind, reason, _) = with(map("binaryData", b"other bytes"));
    assert_eq!(
        (kind, reason),
        (PluginConditionType::Verified, PluginReason::DigestMismatch)
    );
    // These bytes match the pin, so they are compiled, but they are not a component.
    let (kind, reason, _) = with(map("binaryData", b"a module"));
    assert_eq!(
        (kind, reason),
        (PluginConditionType::Compiled, PluginReason::NotAComponent)
    );
    let mut other_namespace = map("binaryData", b"a module");
    other_namespace["metadata"]["namespace"] = json!("other");
    assert_eq!(
        with(other_namespace).1,
        PluginReason::NotFound,
        "only the plugin's namespace is searched"
    );
}

#[test]
fn rejects_invalid_pull_secret_without_leaking_it() {
    let oci = json!({ "oci": { "image": "127.0.0.1:1/acme/guard:1", "pullSecret": "pull" } });
    let guard = plugin(&oci, b"a module", "Fail");
    let secret = |kind: &str, text: &str| {
        json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": { "namespace": "default", "name": "pull" },
            "type": kind, "data": { ".dockerconfigjson": BASE64_STANDARD.encode(text) },
        })
    };
    let with = |secret: Value| failed_condition(&candidate(&[config(&["guard"]), guard.clone(), secret]));
    assert_eq!(
        failed_condition(&candidate(&[config(&["guard"]), guard.clone()])).1,
        PluginReason::InvalidPullSecret
    );
    for secret in [
        secret("Opaque", "{}"),
        secret("kubernetes.io/dockerconfigjson", "hunter2"),
    ] {
        let (_, reason, message) = with(secret);
        assert_eq!(reason, PluginReason::InvalidPullSecret);
        assert!(!message.contains("hunter2"), "{message}");
    }
}

/// Decoding already rejects such a plugin, but the loader must not rely on that.
#[test]
fn rejects_cosign_key_for_non_oci_module() {
    let modules = [
        json!({ "builtin": { "name": "junk" } }),
        json!({ "configMap": { "name": "modules", "key": "m.wasm" } }),
        json!({ "file": { "path": "/m.wasm" } }),
        json!({ "http": { "url": "http://127.0.0.1:1/m.wasm" } }),
    ];
    for module in modules {
        let map = json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "namespace": "default", "name": "modules" },
            "binaryData": { "m.wasm": BASE64_STANDARD.encode(b"not wasm") },
        });
        let mut candidate = candidate(&[config(&["guard"]), plugin(&module, b"not wasm", "Fail"), map]);
        candidate.plugins[0].plugin.spec.cosign_key = Some("a key".to_owned());
        let (kind, reason, _) = failed_condition(&candidate);
        assert_eq!(
            (kind, reason),
            (PluginConditionType::Verified, PluginReason::SignatureMissing),
            "{module}"
        );
        assert_ne!(
            loader().load(&candidate).states[0].verification,
            Verification::PinAndSignature,
            "{module}"
        );
        assert!(PluginLoader::wanted(&candidate).is_empty(), "{module}");
    }
}

/// The list of modules to fetch is computed in async code, which must not block.
#[test]
fn listing_remote_modules_does_not_decode_local_ones() {
    let http = json!({ "http": { "url": "http://127.0.0.1:1/m.wasm" } });
    assert_eq!(
        PluginLoader::wanted(&candidate(&[config(&["guard"]), plugin(&http, b"", "Fail")])).len(),
        1
    );
    let map = json!({ "configMap": { "name": "modules", "key": "m.wasm" } });
    // The ConfigMap is not even looked up, so its absence is an error only for the load.
    let candidate = candidate(&[config(&["guard"]), plugin(&map, b"", "Fail")]);
    assert!(matches!(
        Module::remote(&candidate.plugins[0], &candidate.attached),
        Ok(None)
    ));
    assert_eq!(failed_condition(&candidate).1, PluginReason::NotFound);
}

#[test]
fn change_to_referenced_object_affects_configuration() {
    let map = json!({ "configMap": { "name": "modules", "key": "m.wasm" } });
    let objects = objects(&[config(&["guard"]), plugin(&map, b"a module", "Fail")]);
    let key = |kind: &str, name: &str| RawKey {
        group: "".into(),
        kind: kind.into(),
        namespace: "default".into(),
        name: name.into(),
    };
    assert!(objects.is_affected_by(&RawChange::Delete(key("ConfigMap", "modules"))));
    assert!(!objects.is_affected_by(&RawChange::Delete(key("ConfigMap", "others"))));
    assert!(!objects.is_affected_by(&RawChange::Delete(key("Secret", "modules"))));
}

#[test]
fn skips_missing_optional_plugin_with_warning() {
    let guard = plugin(&json!({ "builtin": { "name": "absent" } }), b"", "Ignore");
    let result = loader().load(&candidate(&[config(&["guard"]), guard]));
    assert_eq!(result.set.unwrap().plugins().count(), 0);
    let warning = result.warnings[0].to_string();
    for expected in [
        "`guard` is skipped",
        "its checks do not run",
        "NotFound",
        "available: junk",
        "next step",
    ] {
        assert!(warning.contains(expected), "{warning}");
    }
    assert_eq!(result.states.len(), 1);
}

#[tokio::test]
async fn module_is_missing_until_fetched() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("m.wasm");
    let guard = plugin(
        &json!({ "file": { "path": path.to_str().unwrap() } }),
        b"a module",
        "Fail",
    );
    let candidate = candidate(&[config(&["guard"]), guard]);
    let loader = loader();
    let mut states = loader.load(&candidate).states;
    let reason = |state: &super::PluginState| state.progress.clone().unwrap_err().reason;
    assert_eq!(reason(&states[0]), PluginReason::Fetching);
    assert_eq!(states[0].conditions()[0].status, ConditionStatus::Unknown);

    loader.fetch_once(&candidate).await;
    assert!(!loader.refresh_states(&mut states));
    assert_eq!(reason(&states[0]), PluginReason::NotFound);
    tokio::fs::write(&path, b"a module").await.unwrap();
    let running = tokio::spawn(loader.modules().clone().run());
    loader
        .request_modules(&candidate, Instant::now() + Duration::from_secs(20))
        .await;
    let arrived = async {
        let mut changed = loader.modules().changed();
        while !loader.refresh_states(&mut states) {
            changed.changed().await.unwrap();
        }
    };
    tokio::time::timeout(Duration::from_secs(20), arrived).await.unwrap();
    // The module has arrived but is not a component.
    let states = loader.load(&candidate).states;
    assert_eq!(reason(&states[0]), PluginReason::NotAComponent);
    assert!(states[0].missing.is_none());
    running.abort();
}

#[test]
fn conditions_become_true_in_order() {
    let guard = plugin(&json!({ "builtin": { "name": "junk" } }), b"not wasm", "Fail");
    let result = loader().load(&candidate(&[config(&["guard"]), guard]));
    let conditions = result.states[0].conditions();
    let found: Vec<_> = conditions
        .iter()
        .map(|found| (found.kind, found.status, found.reason))
        .collect();
    assert_eq!(
        found,
        [
            (
                PluginConditionType::Fetched,
                ConditionStatus::True,
                PluginReason::BuiltIn
            ),
            (
                PluginConditionType::Verified,
                ConditionStatus::True,
                PluginReason::BuiltIn
            ),
            (
                PluginConditionType::Compiled,
                ConditionStatus::False,
                PluginReason::NotAComponent
            ),
            (
                PluginConditionType::Ready,
                ConditionStatus::False,
                PluginReason::NotAComponent
            ),
        ]
    );
}

/// Returns the settings and the warnings for a module's manifest and the `spec` of its HAProxyPlugin.
fn described(manifest: Value, mut spec: Value) -> (haptic_plugin_host::PluginSettings, Vec<String>) {
    spec["module"] = json!({});
    let spec = serde_json::from_value(spec).unwrap();
    let metadata = Metadata {
        manifest: serde_json::from_value(manifest).unwrap(),
        ..Metadata::default()
    };

    let requirements = described::Requirements::default();
    let shortfalls = described::shortfalls(&spec, &metadata, requirements.ceiling).into_iter();
    let settings = described::settings(&spec, &metadata, requirements).unwrap();
    (settings, shortfalls.map(|shortfall| shortfall.message).collect())
}

#[test]
fn the_limits_of_a_module_are_defaults_up_to_the_ceiling() {
    for (stated, set, expected_ms, is_lowered) in [
        (None, None, 100, false),
        (Some("5s"), None, 5000, false),
        (Some("5s"), Some("1s"), 1000, false),
        (Some("1m"), None, 10_000, true),
        (Some("1m"), Some("30s"), 30_000, false),
    ] {
        let limits = |timeout: Option<&str>| json!({ "limits": { "timeout": timeout } });
        let (settings, warnings) = described(limits(stated), limits(set));
        assert_eq!(settings.limits.timeout.as_millis(), expected_ms, "{stated:?} {set:?}");
        assert_eq!(!warnings.is_empty(), is_lowered, "{warnings:?}");
    }
}

#[test]
fn a_missing_grant_is_named() {
    let needs = json!({ "request": { "grants": { "clock": true, "state": true } } });
    let (_, warnings) = described(needs, json!({ "request": { "grants": { "clock": true } } }));
    assert!(warnings[0].ends_with(": grants.state"), "{warnings:?}");
}

#[test]
fn only_the_operator_raises_the_time_for_compilation() {
    let raised = json!({ "compileTime": "5m" });
    assert_eq!(described(raised.clone(), json!({})).0.compile_time, None);
    assert_eq!(
        described(json!({}), raised).0.compile_time,
        Some(Duration::from_mins(5))
    );
}

#[test]
fn the_schema_rejects_a_config_before_the_module_is_compiled() {
    let schema = json!({ "type": "object", "properties": { "limit": { "type": "integer" } } });
    let metadata = Metadata {
        config_schema: Some(Schema::parse(schema.to_string().as_bytes()).unwrap()),
        ..Metadata::default()
    };
    let module = metadata.embed(b"not wasm").unwrap();
    let map = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "namespace": "default", "name": "modules" },
        "binaryData": { "m.wasm": BASE64_STANDARD.encode(&module) },
    });
    let mut guard = plugin(
        &json!({ "configMap": { "name": "modules", "key": "m.wasm" } }),
        &module,
        "Fail",
    );
    guard["spec"]["config"] = json!({ "limit": "10s" });

    let (_, reason, message) = failed_condition(&candidate(&[config(&["guard"]), guard, map]));
    assert_eq!(reason, PluginReason::ConfigRefused);
    assert!(message.contains("config.limit must be"), "{message}");
}
