//! Checks the `haproxy -c` results recorded in first-party validator cases against every supported HAProxy version.
//!
//! A `case.json` records them as `"haproxy": { "accepts": BOOL, "says": TEXT }`. The case needs a `haproxy.cfg`, next
//! to it or under `files/`, that loads the other files by relative path. `says` is a substring of HAProxy's output, and
//! `"silent": true` means that it prints no warning or error. If versions differ, a field can be an object keyed by
//! the version from which its value applies.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
    process::Command,
    thread,
};

use haptic_test_support::{repository_path, tools};
use serde::Deserialize;
use serde_json::Value;

const VERSIONS: [&str; 3] = ["3.0", "3.2", "3.4"];

/// The fields of a case that this test reads.
#[derive(Deserialize)]
struct Case {
    expect: Option<Value>,
    haproxy: Option<ExpectedVerdict>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ExpectedVerdict {
    accepts: PerVersion<bool>,
    #[serde(default)]
    says: PerVersion<String>,
    #[serde(default)]
    silent: PerVersion<bool>,
}

/// One value for all versions, or one per version.
#[derive(Deserialize)]
#[serde(untagged)]
enum PerVersion<T> {
    All(T),
    Each(BTreeMap<String, T>),
}

/// A validator case that records HAProxy's verdict.
struct VerdictCase {
    plugin: String,
    dir: PathBuf,
    verdict: ExpectedVerdict,
    /// Whether the plugin reports a finding.
    finds: bool,
}

#[test]
#[ignore = "make test-proxy"]
fn recorded_verdicts_match_haproxy() {
    let (_, verdict_cases) = cases();
    let check = |version: &str| -> Vec<String> {
        let binary = tools::haproxy(version);
        let version = &branch_of(&binary);
        verdict_cases
            .iter()
            .filter_map(|case| case.differs(version, &binary))
            .collect()
    };
    let mismatches: Vec<String> = thread::scope(|scope| {
        let runs = VERSIONS.map(|version| scope.spawn(move || check(version)));
        runs.into_iter().flat_map(|run| run.join().unwrap()).collect()
    });
    assert!(
        mismatches.is_empty(),
        "{} verdicts differ:\n{}",
        mismatches.len(),
        mismatches.join("\n")
    );
}

#[test]
fn every_validator_finds_something_that_haproxy_accepts() {
    let (validators, verdict_cases) = cases();
    let accepted = |case: &&VerdictCase| {
        case.finds
            && VERSIONS
                .iter()
                .all(|version| *case.verdict.accepts.for_version(version))
    };
    let covered: BTreeSet<&str> = verdict_cases
        .iter()
        .filter(accepted)
        .map(|case| case.plugin.as_str())
        .collect();
    let missing: Vec<&String> = validators
        .iter()
        .filter(|plugin| !covered.contains(plugin.as_str()))
        .collect();
    assert!(
        missing.is_empty(),
        "{missing:?} have no case with a finding in files that HAProxy accepts"
    );
}

/// Returns a version such as `3.5`. With `TEST_HAPROXY`, it differs from the one in the binary's name.
fn branch_of(haproxy: &Path) -> String {
    let output = Command::new(haproxy).arg("-v").output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    let version = text.strip_prefix("HAProxy version ").unwrap();
    version.split(['.', '-']).take(2).collect::<Vec<_>>().join(".")
}

/// Returns the names of all plugins with validator cases, and the cases that record HAProxy's verdict.
fn cases() -> (BTreeSet<String>, Vec<VerdictCase>) {
    let root = repository_path("plugins/validators");
    let mut validators = BTreeSet::new();
    let mut verdict_cases = Vec::new();
    for plugin in subdirs(&root)
        .into_iter()
        .filter(|plugin| plugin.join("cases").is_dir())
    {
        let name = plugin.file_name().unwrap().to_str().unwrap().to_owned();
        for dir in subdirs(&plugin.join("cases")) {
            let path = dir.join("case.json");
            let text = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
            let case: Case = serde_json::from_str(&text).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
            let expect = case.expect.unwrap_or_default();
            if expect.get("result").is_none() {
                continue;
            }
            validators.insert(name.clone());
            if let Some(verdict) = case.haproxy {
                let finds = expect["result"] != "valid";
                verdict_cases.push(VerdictCase {
                    plugin: name.clone(),
                    dir,
                    verdict,
                    finds,
                });
            }
        }
    }
    (validators, verdict_cases)
}

fn subdirs(parent: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(parent).unwrap_or_else(|error| panic!("{}: {error}", parent.display()));
    let mut subdirs: Vec<PathBuf> = entries
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.is_dir())
        .collect();
    subdirs.sort();
    subdirs
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

// === impl VerdictCase ===

impl VerdictCase {
    /// Runs `haproxy -c` and describes any mismatch with the recorded verdict.
    fn differs(&self, version: &str, haproxy: &Path) -> Option<String> {
        let work_dir = tempfile::tempdir().unwrap();
        copy(&self.dir.join("files"), work_dir.path()).unwrap();
        let config = self.dir.join("haproxy.cfg");
        if config.exists() {
            fs::copy(config, work_dir.path().join("haproxy.cfg")).unwrap();
        }
        let output = Command::new(haproxy)
            .args(["-c", "-f", "haproxy.cfg"])
            // Some cases refer to variables that must be unset.
            .env_clear()
            .current_dir(work_dir.path())
            .output()
            .unwrap_or_else(|error| panic!("running {}: {error}", haproxy.display()));
        let stderr = String::from_utf8_lossy(&output.stderr);
        let accepts = output.status.success();
        let ExpectedVerdict {
            accepts: expected,
            says,
            silent,
        } = &self.verdict;
        let expected = *expected.for_version(version);
        let expected_text = says.for_version(version);
        let silent = *silent.for_version(version);
        let is_silent = !["[ALERT]", "[WARNING]"].iter().any(|level| stderr.contains(level));
        let agrees = accepts == expected && stderr.contains(expected_text.as_str()) && (is_silent || !silent);
        (!agrees).then(|| {
            let dir = self.dir.display();
            format!(
                "{dir}: HAProxy {version} accepts: {accepts}; expected accepts: {expected}, silent: {silent}, \
                 output containing `{expected_text}`; actual output:\n{stderr}"
            )
        })
    }
}

// === impl PerVersion ===

impl<T: Default> Default for PerVersion<T> {
    fn default() -> Self {
        Self::All(T::default())
    }
}

impl<T> PerVersion<T> {
    fn for_version(&self, version: &str) -> &T {
        match self {
            Self::All(value) => value,
            Self::Each(values) => {
                let newest = values.iter().rfind(|(since, _)| since.as_str() <= version);
                let (_, value) = newest.unwrap_or_else(|| panic!("the case has no verdict for HAProxy {version}"));
                value
            }
        }
    }
}
