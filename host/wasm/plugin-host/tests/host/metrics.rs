//! Tests the Prometheus metrics of plugins.

use std::{fmt::Debug, str::FromStr};

use haptic_model::traits::{FilterCall, OutputValidators as _, TemplateFilters as _};
use prometheus_client::{encoding::text, registry::Registry};
use serde_json::json;
use tempfile::TempDir;

use crate::{
    built::{LIMITS, NOW, check_file, files, guest, host, plugin_set, settings, short_timeout},
    wat,
};

fn scrape(registry: &Registry) -> String {
    let mut scraped = String::new();
    text::encode(&mut scraped, registry).unwrap();
    scraped
}

/// Returns the value of the only line that starts with `series`.
fn value<T: FromStr<Err: Debug>>(scraped: &str, series: &str) -> T {
    let mut lines = scraped
        .lines()
        .filter_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
    let value = lines.next().unwrap_or_else(|| panic!("no `{series}` in\n{scraped}"));
    assert_eq!(lines.next(), None, "{series} appears twice");
    value.parse().unwrap()
}

#[test]
fn exports_calls_failures_and_costs_per_plugin() {
    let host = host();
    let mut registry = Registry::default();
    registry.register_collector(Box::new(host.metrics()));
    assert_eq!(
        scrape(&registry).lines().filter(|line| !line.starts_with('#')).count(),
        0
    );

    let load = |name: &str, config| host.load(name, &guest("fault"), None, &settings(config)).unwrap();
    let hog = load("hog", json!({ "on_call": "memory-hog", "filters": ["hog"] }));
    let talker = load("talker", json!({ "on_call": "many-notes", "filters": ["talk"] }));
    let reporter = load(
        "reviewer",
        json!({ "on_call": "answer", "answer": { "verdict": "error", "errors": [[1, 1]] }, "filters": ["reviewer"] }),
    );
    let set = plugin_set([hog, talker, reporter]);
    check_all(&set);
    let mut session = set.session();
    for (filter, value) in [("talk", "1"), ("talk", "2"), ("hog", "\"now\"")] {
        let _ = session.call(FilterCall {
            filter,
            value,
            positional: &[],
            named: &[],
        });
    }

    let scraped = scrape(&registry);
    let auxiliary = |plugin: &str| format!("plugin=\"{plugin}\",contract=\"auxiliary-file\"");
    let calls = |plugin: &str, verdict: &str| {
        value::<u64>(
            &scraped,
            &format!(
                "haptic_plugin_calls_total{{{},verdict=\"{verdict}\"}}",
                auxiliary(plugin)
            ),
        )
    };
    assert_eq!(
        (
            calls("hog", "failed"),
            calls("talker", "valid"),
            calls("reviewer", "error")
        ),
        (1, 1, 1)
    );
    let filters = "plugin=\"talker\",contract=\"template-filter\"";
    assert_eq!(
        value::<u64>(
            &scraped,
            &format!("haptic_plugin_calls_total{{{filters},verdict=\"answered\"}}")
        ),
        2
    );
    let failures = format!(
        "haptic_plugin_failures_total{{{},reason=\"memory_limit\"}}",
        auxiliary("hog")
    );
    assert_eq!(value::<u64>(&scraped, &failures), 1);
    assert_eq!(
        value::<u64>(
            &scraped,
            &format!("haptic_plugin_call_duration_seconds_count{{{filters}}}")
        ),
        2
    );
    let last = format!("haptic_plugin_call_duration_seconds_bucket{{le=\"+Inf\",{filters}}}");
    assert_eq!(value::<u64>(&scraped, &last), 2);
    assert!(
        value::<f64>(
            &scraped,
            &format!("haptic_plugin_call_duration_seconds_sum{{{filters}}}")
        ) > 0.0
    );
    let peak: u64 = value(&scraped, "haptic_plugin_memory_peak_bytes{plugin=\"hog\"}");
    assert!((8 << 20..=LIMITS.memory_bytes).contains(&peak), "{peak}");
    // Only 20 of the call's 5000 log messages are written.
    assert_eq!(
        value::<u64>(&scraped, "haptic_plugin_notes_dropped_total{plugin=\"talker\"}"),
        4980
    );
    assert_eq!(
        value::<u64>(
            &scraped,
            "haptic_plugin_loads_total{plugin=\"hog\",module=\"compiled\"}"
        ),
        1
    );
    assert_eq!(
        value::<u64>(
            &scraped,
            "haptic_plugin_loads_total{plugin=\"talker\",module=\"shared\"}"
        ),
        1
    );
    assert!(value::<f64>(&scraped, "haptic_plugin_load_seconds{plugin=\"hog\"}") > 0.0);
}

fn check_all(set: &haptic_plugin_host::PluginSet) {
    let reports = set.validate_auxiliary(&files([("general/a", "one\n")]), NOW);
    assert_eq!(reports.len(), 3);
}

#[test]
fn exports_load_failures_by_reason() {
    let host = host();
    let mut registry = Registry::default();
    registry.register_collector(Box::new(host.metrics()));
    let load = |name: &str, bytes: &[u8], config| host.load(name, bytes, None, &short_timeout(config)).unwrap_err();
    load("broken", b"\0asm\x0d\0\x01", json!({}));
    load("foreign", &guest("foreign-import"), json!({}));
    load("looping", &wat::component("loop-in-start"), json!({}));
    load("looping", &wat::component("loop-in-start"), json!({}));
    load("misconfigured", &guest("fault"), json!({ "unknown": 1 }));
    let scraped = scrape(&registry);
    for (plugin, reason, times) in [
        ("broken", "not_a_component", 1),
        ("foreign", "foreign_imports", 1),
        ("looping", "timeout", 2),
        ("misconfigured", "config", 1),
    ] {
        let series = format!("haptic_plugin_load_failures_total{{plugin=\"{plugin}\",reason=\"{reason}\"}}");
        assert_eq!(value::<u64>(&scraped, &series), times);
    }
}

#[test]
fn counts_cache_loads_and_keeps_counters_across_reloads() {
    let cache = TempDir::new().unwrap();
    let load = |host: &haptic_plugin_host::PluginHost| {
        host.load("honest", &wat::component("honest"), None, &settings(json!({})))
            .unwrap()
    };
    load(&haptic_plugin_host::PluginHost::new(Some(cache.path().to_owned())).unwrap());
    let host = haptic_plugin_host::PluginHost::new(Some(cache.path().to_owned())).unwrap();
    let mut registry = Registry::default();
    registry.register_collector(Box::new(host.metrics()));
    for _ in 0..2 {
        check_file(&plugin_set([load(&host)]), "general/a", "one\n");
    }
    let scraped = scrape(&registry);
    assert_eq!(
        value::<u64>(
            &scraped,
            "haptic_plugin_loads_total{plugin=\"honest\",module=\"cache\"}"
        ),
        2
    );
    let calls = "haptic_plugin_calls_total{plugin=\"honest\",contract=\"auxiliary-file\",verdict=\"valid\"}";
    assert_eq!(value::<u64>(&scraped, calls), 2);
}

#[test]
fn rate_limits_log_messages_across_calls() {
    let host = host();
    let config = json!({ "on_call": "many-notes" });
    let plugin = host.load("talker", &guest("fault"), None, &settings(config)).unwrap();
    let set = plugin_set([plugin.clone()]);
    let calls: u64 = 40;
    let started = std::time::Instant::now();
    for _ in 0..calls {
        check_file(&set, "general/a", "one\n");
    }
    // The limit is a burst of 100, then five per second. Each call on its own would write 20.
    let allowed = 100 + 5 * started.elapsed().as_secs() + 5;
    let written = calls * 5000 - plugin.counter().dropped_notes;
    assert!(written >= 100 && written <= allowed, "{written} of at most {allowed}");
}
