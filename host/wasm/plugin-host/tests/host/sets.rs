//! Tests which files each plugin receives, and the order of the reports.

use std::sync::Arc;

use haptic_model::traits::{OutputValidators as _, TemplateFilters as _};
use haptic_plugin_host::{InvalidPluginSet, LoadedPlugin, PluginSet, PluginUse, ValidatorScope};
use serde_json::json;

use crate::built::{NOW, files, guest, plugin, settings, shared_host};

fn named(name: &str, config: serde_json::Value) -> Arc<LoadedPlugin> {
    shared_host()
        .load(name, &guest("fault"), None, &settings(config))
        .unwrap()
}

fn scope(files: &[&str], data_files: &[&str]) -> ValidatorScope {
    let owned = |globs: &[&str]| globs.iter().map(|glob| (*glob).to_owned()).collect();
    ValidatorScope {
        files: owned(files),
        data_files: owned(data_files),
        ..ValidatorScope::default()
    }
}

fn validated_files(set: &PluginSet) -> Vec<(String, String)> {
    let files = files([
        ("general/a.http", ""),
        ("general/b.http", ""),
        ("general/sub/c.http", ""),
        ("haproxy.cfg", "global\n"),
        ("maps/d.map", ""),
    ]);
    let reports = set.validate_auxiliary(&files, NOW);
    assert!(reports.iter().all(|report| report.failure.is_none()), "{reports:?}");
    reports
        .into_iter()
        .map(|report| (report.plugin.to_string(), report.path))
        .collect()
}

#[test]
fn orders_reports_by_plugin_then_scope_then_path() {
    let set = PluginSet::new(vec![
        PluginUse {
            plugin: named("z", json!({ "filters": [] })),
            validators: vec![scope(&["maps/*"], &[]), scope(&["general/*.http"], &[])],
        },
        PluginUse {
            plugin: named("a", json!({ "filters": [] })),
            validators: vec![scope(&["general/**"], &[])],
        },
    ])
    .unwrap();
    let expected = [
        ("z", "maps/d.map"),
        ("z", "general/a.http"),
        ("z", "general/b.http"),
        ("a", "general/a.http"),
        ("a", "general/b.http"),
        ("a", "general/sub/c.http"),
    ];
    let expected = expected.map(|(plugin, path)| (plugin.to_owned(), path.to_owned()));
    assert_eq!(validated_files(&set), expected);
    assert_eq!(
        validated_files(&set),
        expected,
        "an identical request is validated again"
    );
    assert_eq!(set.counters()["z"].calls, 6);
}

#[test]
fn data_glob_takes_precedence_and_haproxy_cfg_is_never_auxiliary() {
    let used = vec![scope(&["**"], &["general/**"])];
    let set = PluginSet::new(vec![PluginUse {
        plugin: named("a", json!({})),
        validators: used,
    }])
    .unwrap();
    assert_eq!(validated_files(&set), [("a".to_owned(), "maps/d.map".to_owned())]);
}

#[test]
fn plugin_without_a_scope_provides_only_filters() {
    let set = PluginSet::new(vec![PluginUse {
        plugin: named("a", json!({})),
        validators: Vec::new(),
    }])
    .unwrap();
    assert_eq!(validated_files(&set), []);
    assert_eq!(set.validate_output(&files([("haproxy.cfg", "")]), NOW), []);
    assert_eq!(set.declared()[0].name, "echo");
}

#[test]
fn an_audit_blocks_nothing() {
    for fault in [
        json!({ "on_call": "answer", "answer": { "verdict": "error", "errors": [[1, 1]] } }),
        json!({ "on_call": "panic" }),
    ] {
        for is_audit in [false, true] {
            let validators = vec![ValidatorScope {
                modes: modes(is_audit),
                ..scope(&["general/*"], &[])
            }];
            let set = PluginSet::new(vec![PluginUse {
                plugin: named("a", fault.clone()),
                validators,
            }])
            .unwrap();
            let files = files([("haproxy.cfg", "global\n"), ("general/a", "one\n")]);
            let report = set.validate_auxiliary(&files, NOW).remove(0);
            assert_eq!(report.is_blocking(), !is_audit, "{report:?}");
            assert!(
                !is_audit || report.failure.is_some() || !report.warnings.is_empty(),
                "{report:?}"
            );

            // The pipeline turns the errors of an audited rule into warnings.
            let mut report = set.validate_output(&files, NOW).remove(0);
            report.errors.retain(|_| !is_audit);
            assert_eq!(report.is_blocking(), !is_audit, "{report:?}");
            assert_eq!(set.rules()[0].modes, modes(is_audit));
        }
    }
}

#[test]
fn only_a_validator_that_reads_routes_gets_their_list() {
    let plugin = shared_host()
        .load("login", &guest("require-login"), None, &settings(json!({})))
        .unwrap();
    for reads_routes in [false, true] {
        let validators = vec![ValidatorScope {
            reads_routes,
            ..ValidatorScope::default()
        }];
        let set = PluginSet::new(vec![PluginUse {
            plugin: Arc::clone(&plugin),
            validators,
        }])
        .unwrap();
        let report = set
            .validate_output(&files([("haproxy.cfg", ""), (haptic_model::ROUTES_PATH, "")]), NOW)
            .remove(0);
        assert_eq!(
            (set.reads_routes(), report.failure.is_none()),
            (reads_routes, reads_routes),
            "{report:?}"
        );
    }
}

#[test]
fn rejects_invalid_sets() {
    let fault = named("a", json!({}));
    let plugin_use = |plugin: &Arc<LoadedPlugin>, validators: &[ValidatorScope]| PluginUse {
        plugin: Arc::clone(plugin),
        validators: validators.to_vec(),
    };
    let set_error = |uses| PluginSet::new(uses).err().unwrap();
    assert!(matches!(
        set_error(vec![plugin_use(&fault, &[scope(&["["], &[])])]),
        InvalidPluginSet::Glob { .. }
    ));
    assert!(matches!(
        set_error(vec![plugin_use(&fault, &[]), plugin_use(&fault, &[])]),
        InvalidPluginSet::DuplicatePlugin { .. }
    ));
    let scopes = [false, true].map(|is_audit| ValidatorScope {
        modes: modes(is_audit),
        ..ValidatorScope::default()
    });
    assert!(matches!(
        set_error(vec![plugin_use(&fault, &scopes)]),
        InvalidPluginSet::MixedModes { .. }
    ));
    let other = named("b", json!({}));
    assert!(matches!(
        set_error(vec![plugin_use(&fault, &[]), plugin_use(&other, &[])]),
        InvalidPluginSet::DuplicateFilter { .. }
    ));
    let network = shared_host()
        .load("network", &plugin("network"), None, &settings(json!({})))
        .unwrap();
    let error = set_error(vec![plugin_use(&network, &[scope(&["**"], &[])])]);
    assert!(matches!(error, InvalidPluginSet::NoValidator { .. }), "{error}");
}

fn modes(is_audit: bool) -> haptic_model::RuleModes {
    use haptic_model::traits::Enforcement::{Audit, Enforce};
    haptic_model::RuleModes {
        default: if is_audit { Audit } else { Enforce },
        ..haptic_model::RuleModes::default()
    }
}
