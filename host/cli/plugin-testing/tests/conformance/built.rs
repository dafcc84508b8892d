//! Test fixtures: components built by the same scripts that `make` uses, and projects for them.

use std::{
    fs::{self},
    path::PathBuf,
};

use haptic_plugin_testing::{Project, Status, TestReport, TestRunOptions, Thoroughness, run};
pub(crate) use haptic_test_support::modules::{guest, plugin};
use haptic_test_support::{repository, scratch_path};
use serde_json::{Value, json};
use tempfile::TempDir;

pub(crate) fn root() -> PathBuf {
    repository()
}

/// Returns options for a quick run with a compilation cache shared between tests.
pub(crate) fn quick() -> TestRunOptions {
    let cache = scratch_path("conformance");
    TestRunOptions {
        thoroughness: Thoroughness::Quick,
        cache_dir: Some(cache),
        ..TestRunOptions::default()
    }
}

/// Returns options that run only the cases and checks matching `filter`.
pub(crate) fn only(filter: &str) -> TestRunOptions {
    TestRunOptions {
        filter: Some(filter.to_owned()),
        ..quick()
    }
}

/// A temporary project for the `fallible` guest, with at most one bug enabled.
pub(crate) struct TestProject {
    pub(crate) path: TempDir,
    config: Value,
}

// === impl TestProject ===

impl TestProject {
    /// Creates the project with the cases that the checks start from.
    pub(crate) fn new(error: Option<&str>) -> Self {
        let config = error.map_or_else(|| json!({}), |error| json!({ "mistake": error, "weight": 1 }));
        let project_dir = Self {
            path: tempfile::tempdir().unwrap(),
            config,
        };
        let manifest = format!(
            "name: fallible\nlanguage: rust\nlimits: {{ timeout: 400ms }}\nconfig: {}\n",
            project_dir.config
        );
        project_dir.write("plugin.yaml", manifest);
        let file = "maps/a.map";
        let case = |name: &str, content: &str, data: &[(&str, &str)]| {
            project_dir.write(&format!("cases/{name}/files/{file}"), content);
            for (path, content) in data {
                project_dir.write(&format!("cases/{name}/files/{path}"), content);
            }
            let case = json!({ "description": name, "config": project_dir.config, "file": file, "now": 1_700_000_000 });
            project_dir.write(&format!("cases/{name}/case.json"), case.to_string());
        };
        case("good", "a 1\nb 2\n", &[("maps/b.map", "c 3\n")]);
        case("bad", "a 1\r\nb none\r\n\r\na 2\n", &[]);
        let calls = json!([
            { "filter": "join", "value": ["a", "b"] },
            { "filter": "join", "value": ["a", "b"], "positional": ["-"] },
            { "filter": "join", "value": ["a", "b"], "named": { "with": "+" } },
        ]);
        let case = json!({ "description": "lists", "config": project_dir.config, "calls": calls });
        project_dir.write("cases/lists/case.json", case.to_string());
        project_dir
    }

    pub(crate) fn write(&self, path: &str, content: impl AsRef<[u8]>) {
        let path = self.path.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }

    pub(crate) fn read(&self, path: &str) -> String {
        fs::read_to_string(self.path.path().join(path)).unwrap()
    }

    pub(crate) fn project(&self) -> Project {
        Project::open_with_module(self.path.path(), &guest("fallible")).unwrap()
    }

    /// Blesses the cases, then runs the project.
    pub(crate) fn run_blessed(&self, options: &TestRunOptions) -> TestReport {
        let blessed = run(&self.project(), &TestRunOptions { bless: true, ..quick() }).unwrap();
        assert!(blessed.passed(), "{}", haptic_plugin_testing::text(&blessed));
        run(&self.project(), options).unwrap()
    }
}

/// Returns the status and message of the named case or check.
pub(crate) fn check_result(report: &TestReport, name: &str) -> (Status, String) {
    let result = report.results.iter().find(|result| result.name == name).unwrap();
    (result.status, result.says.clone())
}
