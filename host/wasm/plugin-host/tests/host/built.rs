//! Test fixtures: components built by the same scripts that `make` uses.

use std::{
    fs::{self},
    sync::{
        Arc, LazyLock,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use haptic_model::{
    FileKind, FilePath, FileSet,
    traits::{Now, OutputValidators as _, PluginReport},
};
use haptic_plugin_host::{Limits, LoadedPlugin, PluginHost, PluginSet, PluginSettings, PluginUse, ValidatorScope};
use haptic_test_support::modules;
use serde_json::Value;

pub(crate) const NOW: Now = Now(1_700_000_000);

/// A timeout that only an endless loop reaches, even on a busy machine. The other limits are small enough to test.
pub(crate) const LIMITS: Limits = Limits {
    timeout: Duration::from_secs(20),
    memory_bytes: 16 << 20,
    output_bytes: 1 << 20,
    input_bytes: 4 << 20,
};

/// Limits for guests that never return.
pub(crate) const SHORT_TIMEOUT: Limits = Limits {
    timeout: Duration::from_millis(500),
    ..LIMITS
};

/// The CPU time that a guest may use past its timeout before it is stopped.
pub(crate) const SLACK: Duration = Duration::from_secs(3);

/// A host shared by all tests that do not test the host itself, so that `fault` is compiled once.
static SHARED: LazyLock<(PluginHost, Arc<LoadedPlugin>)> = LazyLock::new(|| {
    let host = host();
    let fault = host
        .load("shared", &guest("fault"), None, &settings(Value::Null))
        .unwrap();
    (host, fault)
});

/// Reads a first-party plugin.
pub(crate) fn plugin(name: &str) -> Vec<u8> {
    fs::read(modules::plugin(name)).unwrap()
}

/// Reads a test guest.
pub(crate) fn guest(name: &str) -> Vec<u8> {
    fs::read(modules::guest(name)).unwrap()
}

pub(crate) fn host() -> PluginHost {
    PluginHost::new(None).unwrap()
}

pub(crate) fn shared_host() -> &'static PluginHost {
    &SHARED.0
}

/// Returns a unique plugin name, so that the test has its own counters.
pub(crate) fn unique(name: &str) -> String {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    format!("{name}-{}", NEXT.fetch_add(1, Ordering::Relaxed))
}

/// Loads the `fault` guest under a unique name.
pub(crate) fn load_fault(name: &str, settings: &PluginSettings) -> Arc<LoadedPlugin> {
    shared_host()
        .load(&unique(name), &guest("fault"), None, settings)
        .unwrap()
}

pub(crate) fn short_timeout(config: Value) -> PluginSettings {
    PluginSettings {
        config,
        limits: SHORT_TIMEOUT,
        ..PluginSettings::default()
    }
}

pub(crate) fn settings(config: Value) -> PluginSettings {
    PluginSettings {
        config,
        limits: LIMITS,
        ..PluginSettings::default()
    }
}

/// Builds a set in which each plugin validates every file.
pub(crate) fn plugin_set(plugins: impl IntoIterator<Item = Arc<LoadedPlugin>>) -> PluginSet {
    let everything = || ValidatorScope {
        files: vec!["**".to_owned()],
        ..ValidatorScope::default()
    };
    let uses = plugins.into_iter().map(|plugin| PluginUse {
        plugin,
        validators: vec![everything()],
    });
    PluginSet::new(uses.collect()).unwrap()
}

pub(crate) fn files<'a>(files: impl IntoIterator<Item = (&'a str, &'a str)>) -> FileSet {
    files
        .into_iter()
        .map(|(path, content)| {
            let path = FilePath::new(path).unwrap();
            let kind = if path.as_str() == "haproxy.cfg" {
                FileKind::Config
            } else {
                FileKind::General
            };
            (path.clone(), haptic_model::File::new(path, kind, content.to_owned()))
        })
        .collect()
}

/// Validates one auxiliary file and returns the only report.
pub(crate) fn check_file(set: &PluginSet, path: &str, content: &str) -> PluginReport {
    let mut reports = set.validate_auxiliary(&files([(path, content)]), NOW);
    assert_eq!(reports.len(), 1, "{reports:?}");
    reports.remove(0)
}
