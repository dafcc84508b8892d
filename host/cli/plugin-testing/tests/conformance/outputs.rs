//! Report formats and benchmarks of a real run.

use std::fs;

use haptic_plugin_host::RUNTIME;
use haptic_plugin_testing::{BenchError, BenchOptions, Project, bench, junit, text};

use crate::built::{TestProject, guest, only, plugin, root};

#[test]
fn all_output_formats_agree() {
    let report = TestProject::new(None).run_blessed(&only("co"));
    let text = text(&report);
    let json = serde_json::to_value(&report).unwrap();
    let junit = junit(&report).unwrap();
    let names: Vec<&str> = report.results.iter().map(|result| result.name.as_str()).collect();
    assert_eq!(
        names,
        ["config-unknown-field", "config-wrong-types", "control-characters"]
    );
    for name in names {
        assert!(text.contains(&format!("ok    {name}")) && junit.contains(&format!("<testcase name=\"{name}\"")));
        assert!(
            json["results"]
                .as_array()
                .unwrap()
                .iter()
                .any(|result| result["name"] == name)
        );
    }
    assert_eq!(json["module"]["sha256"].as_str().unwrap().len(), 64);
}

#[test]
#[ignore = "make test-tools"]
fn bench_measures_compile_load_start_and_calls() {
    let project_dir = root().join("plugins/validators/error-file");
    let project = Project::open_with_module(&project_dir, &plugin("error-file")).unwrap();
    let scratch = tempfile::tempdir().unwrap();
    let options = BenchOptions {
        input: None,
        scratch: scratch.path().to_owned(),
        cache_dir: None,
    };
    let costs = bench(&project, &options).unwrap();
    let rows: Vec<&str> = costs.rows.iter().map(|row| row.what.as_str()).collect();
    let expected = [
        "compile",
        "load from the cache",
        "start, auxiliary file",
        "check a file, 1 KiB",
        "check a file, 100 KiB",
        "check a file, 1 MiB",
        "check a file, 5 MiB",
    ];
    assert_eq!(rows, expected);
    for row in &costs.rows {
        assert!(
            row.runs >= 3 && !row.median.is_zero() && row.median <= row.p99,
            "{row:?}"
        );
    }
    let call_rows = &costs.rows[3..];
    assert!(
        call_rows
            .iter()
            .all(|row| row.memory_bytes > Some(0) && row.ended.is_some()),
        "{call_rows:?}"
    );
    assert_eq!(
        call_rows[3].ended.as_deref(),
        Some("error"),
        "5 MiB of repeated content is not a single HTTP response"
    );
    assert!(costs.text().contains("check a file, 5 MiB"));

    let input = scratch.path().join("input");
    fs::write(&input, "HTTP/1.0 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n").unwrap();
    let scratch = tempfile::tempdir().unwrap();
    let options = BenchOptions {
        input: Some(input),
        scratch: scratch.path().to_owned(),
        cache_dir: None,
    };
    let costs = bench(&project, &options).unwrap();
    let last = costs.rows.last().unwrap();
    assert_eq!(
        (last.what.as_str(), last.ended.as_deref()),
        ("check a file, 55 B", Some("valid"))
    );
}

#[test]
#[ignore = "make test-tools"]
fn bench_measures_each_filter_once() {
    let project_dir = TestProject::new(None);
    let scratch = tempfile::tempdir().unwrap();
    let options = BenchOptions {
        input: None,
        scratch: scratch.path().to_owned(),
        cache_dir: None,
    };
    let project = Project {
        cases: Vec::new(),
        ..project_dir.project()
    };
    let costs = bench(&project, &options).unwrap();
    let filters: Vec<_> = costs
        .rows
        .iter()
        .filter(|row| row.what.starts_with("filter "))
        .collect();
    let [row] = filters[..] else { panic!("{}", costs.text()) };
    assert_eq!(
        (row.what.as_str(), row.ended.as_deref()),
        ("filter join (a generic call)", Some("answered"))
    );
    assert!(row.memory_bytes.is_some());
}

#[test]
#[ignore = "make test-tools"]
fn bench_input_requires_a_validator() {
    let scratch = tempfile::tempdir().unwrap();
    let project = Project::from_module(&plugin("network"));
    let options = BenchOptions {
        input: Some(guest("fallible")),
        scratch: scratch.path().to_owned(),
        cache_dir: None,
    };
    assert!(matches!(bench(&project, &options), Err(BenchError::NoValidator)));
}

#[test]
fn runtime_version_matches_cargo_lock() {
    let lock = fs::read_to_string(root().join("Cargo.lock")).unwrap();
    let (_, after) = lock.split_once("name = \"wasmtime\"\nversion = \"").unwrap();
    let (version, _) = after.split_once('"').unwrap();
    assert_eq!(RUNTIME, format!("wasmtime {version}"));
}
