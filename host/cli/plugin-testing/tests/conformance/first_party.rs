//! Runs the cases and conformance checks of every first-party plugin.

use std::{fs, time::Duration};

use haptic_plugin_metadata::{Metadata, call_limits};
use haptic_plugin_testing::{Project, Status, run, text};

use crate::built::{plugin, quick, root};

#[test]
#[ignore = "make test-tools"]
fn every_first_party_plugin_passes() {
    let dirs =
        ["filters", "handlers", "validators"].map(|group| fs::read_dir(root().join("plugins").join(group)).unwrap());
    let dirs = dirs.into_iter().flatten().map(|entry| entry.unwrap().path());
    let mut dirs: Vec<_> = dirs.filter(|path| path.join("cases").is_dir()).collect();
    dirs.sort();
    assert!(dirs.len() >= 3, "{dirs:?}");
    let mut failures = Vec::new();
    for dir in dirs {
        let name = dir.file_name().unwrap().to_str().unwrap();
        let module = plugin(name);
        if !module.is_file() {
            failures.push(format!("{name}: plugins/build.sh did not build {name}.wasm"));
            continue;
        }
        let mut project = Project::open_with_module(&dir, &module).unwrap();
        // Deadlines are wall-clock time and tests run in parallel, so relax the timeout. `make bench` measures call
        // times.
        project.limits.timeout = project.limits.timeout.max(Duration::from_secs(2));
        assert!(!project.cases.is_empty());
        let report = run(&project, &quick()).unwrap();
        // First-party plugins serve as examples, so config warnings count as failures.
        let is_failure = |result: &haptic_plugin_testing::PluginTestResult| {
            result.status == Status::Failed || (result.status == Status::Warned && result.name.starts_with("config"))
        };
        if report.results.iter().any(is_failure) {
            failures.push(text(&report));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

/// The default timeout is too short for a large input or a busy node, and a validator that is stopped blocks the render.
#[test]
#[ignore = "make test"]
fn validators_and_costly_filters_state_a_timeout() {
    let timeout = |name: &str| {
        let metadata = Metadata::read(&fs::read(plugin(name)).unwrap()).unwrap();
        call_limits(metadata.manifest.limits).timeout
    };

    for entry in fs::read_dir(root().join("plugins/validators")).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        assert_eq!(timeout(&name), Duration::from_secs(10), "{name}");
    }
    assert_eq!(timeout("password"), Duration::from_secs(4));
}
