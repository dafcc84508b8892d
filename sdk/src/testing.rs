//! Helpers for testing a plugin locally, on in-memory files or on directories of test cases.
//!
//! Reports are checked against the contract, as haptic checks them. A path that was not in the request, or a position
//! outside its file, fails with [`TestError::Contract`].
//!
//! A [`Handler`] runs a request handler on requests from [`request()`], and [`check_request_cases`] runs its cases.
//!
//! # Cases
//!
//! [`check_auxiliary_file_cases`], [`check_rendered_output_cases`] and [`check_filter_cases`] run each subdirectory of
//! a directory as a case. A case has a `case.json` and, for validators, the rendered files under `files/`. A validator
//! case looks like this:
//!
//! ```json
//! {
//!   "description": "what this case shows",
//!   "config": {},
//!   "file": "general/errors/503.http",
//!   "now": 0,
//!   "expect": { "result": "valid", "warnings": [], "errors": [] }
//! }
//! ```
//!
//! For an auxiliary-file validator, `file` is the file to check, and all other files are data files. For a
//! rendered-output validator, it is `haproxy.cfg`. A filter case has `calls` instead:
//!
//! ```json
//! {
//!   "description": "what this case shows",
//!   "calls": [ { "filter": "ip_version", "value": "::1", "expect": { "answer": 6 } } ]
//! }
//! ```
//!
//! A validator case can also record HAProxy's own result for the same files, as `"haproxy": { "accepts": true, "says":
//! "…" }`, with a `haproxy.cfg` next to `case.json`. That field is for tools that run HAProxy; this module preserves it
//! but does not check it.
//!
//! A case with `manifests/` is skipped, because only `haptic plugin test` can render it.
//!
//! A `transcript.json`, with or without a `case.json`, contains one recorded protocol v1 exchange or a list of them:
//!
//! ```json
//! {
//!   "request": { "protocol_version": 1, "files": [ { "path": "a.map", "content": "…" } ] },
//!   "response": { "protocol_version": 1, "result": "valid", "warnings": [], "errors": [] }
//! }
//! ```
//!
//! The file without a `kind` is checked. Files with `"kind": "data"` are its data files.
//!
//! Set `HAPTIC_BLESS=1` to update the expectations instead of comparing them. Review the diff as you would review code.

pub(crate) mod handler;
mod request_cases;
mod transcript;

use std::{
    fmt, fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;

pub use self::{
    handler::{Handler, request, response},
    request_cases::check_request_cases,
};
use crate::{
    Arguments, AuxiliaryFile, AuxiliaryFileValidator, File, FilterError, Finding, PluginError, RenderedOutput,
    RenderedOutputValidator, Report, TemplateFilters, Verdict, glue,
};

/// The reason a validator did not produce a valid report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TestError {
    /// The validator rejected its config.
    Config(String),
    /// The validator returned a [`PluginError`].
    Plugin(PluginError),
    /// The report violates the contract.
    Contract(String),
}

/// The result of running a validator case or a filter case.
enum Outcome {
    Report(Result<Report, TestError>),
    Calls(Vec<Expected>),
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct Case {
    description: String,
    #[serde(default, skip_serializing_if = "Value::is_null")]
    config: Value,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    file: Option<String>,
    #[serde(default)]
    now: u64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    calls: Vec<Call>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    expect: Option<Expected>,
    /// HAProxy's own result, which other tools check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    haproxy: Option<Value>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Call {
    filter: String,
    value: Value,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    positional: Vec<Value>,
    #[serde(default, skip_serializing_if = "serde_json::Map::is_empty")]
    named: serde_json::Map<String, Value>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    expect: Option<Expected>,
}

/// The expected result of a case.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Expected {
    Report {
        result: Verdict,
        warnings: Vec<Finding>,
        errors: Vec<Finding>,
    },
    ConfigRefused {
        config_refused: String,
    },
    Answer {
        answer: Value,
    },
    Refused {
        refused: String,
    },
    Failed {
        failed: String,
    },
}

/// Creates an in-memory file.
pub fn file(path: &str, content: impl Into<Vec<u8>>) -> File {
    File::in_memory(path, content)
}

/// Creates a request to check `file`, with no data files and `now` set to 0.
pub fn auxiliary_file(file: File) -> AuxiliaryFile {
    AuxiliaryFile {
        file,
        data_files: Vec::new(),
        now: 0,
    }
}

/// Creates a request to check a render that consists only of this `haproxy.cfg`, with `now` set to 0.
pub fn rendered_output(config: impl Into<Vec<u8>>) -> RenderedOutput {
    RenderedOutput {
        config: file("haproxy.cfg", config),
        files: Vec::new(),
        now: 0,
    }
}

/// Creates a request with this [route list](crate::routes) and an empty `haproxy.cfg`, with `now` set to 0.
pub fn routes(list: impl Into<Vec<u8>>) -> RenderedOutput {
    RenderedOutput {
        files: vec![file(crate::routes::PATH, list)],
        ..rendered_output("")
    }
}

/// Creates the validator from `config`, runs it, and checks the report against the contract.
pub fn validate_auxiliary_file<V: AuxiliaryFileValidator>(
    config: Value,
    request: &AuxiliaryFile,
) -> Result<Report, TestError> {
    let report = instantiate(config, V::new)?
        .validate(request)
        .map_err(TestError::Plugin)?;
    check_contract(report, std::iter::once(&request.file).chain(&request.data_files))
}

/// Creates the validator from `config`, runs it, and checks the report against the contract.
pub fn validate_rendered_output<V: RenderedOutputValidator>(
    config: Value,
    request: &RenderedOutput,
) -> Result<Report, TestError> {
    let report = instantiate(config, V::new)?
        .validate(request)
        .map_err(TestError::Plugin)?;
    check_contract(report, std::iter::once(&request.config).chain(&request.files))
}

/// Creates the filters from `config` and calls one. A rejected config is returned as [`FilterError::Failed`].
pub fn call_filter<T: TemplateFilters>(
    config: Value,
    name: &str,
    value: Value,
    positional: &[Value],
    named: &[(&str, Value)],
) -> Result<Value, FilterError> {
    let filters = instantiate(config, T::new).map_err(|error| FilterError::failed(error.to_string()))?;
    let named = named
        .iter()
        .map(|(name, value)| ((*name).to_owned(), value.clone()))
        .collect();
    glue::apply(&filters, name, value, Arguments::new(positional.to_vec(), named))
}

/// Runs the cases of an auxiliary-file validator.
///
/// # Panics
///
/// Panics if a case fails or cannot be read, or if there are no cases.
pub fn check_auxiliary_file_cases<V: AuxiliaryFileValidator>(cases: impl AsRef<Path>) {
    check_cases(cases.as_ref(), |case, mut files| {
        let path = case
            .file
            .as_deref()
            .expect("the case must set `file` to the file to check");
        let index = files
            .iter()
            .position(|file| file.path() == path)
            .expect("`file` must exist under `files/`");
        let request = AuxiliaryFile {
            file: files.remove(index),
            data_files: files,
            now: case.now,
        };
        Outcome::Report(validate_auxiliary_file::<V>(case.config.clone(), &request))
    });
}

/// Runs the cases of a rendered-output validator.
///
/// # Panics
///
/// Panics if a case fails or cannot be read, or if there are no cases.
pub fn check_rendered_output_cases<V: RenderedOutputValidator>(cases: impl AsRef<Path>) {
    check_cases(cases.as_ref(), |case, mut files| {
        let path = case.file.as_deref().unwrap_or("haproxy.cfg");
        let index = files
            .iter()
            .position(|file| file.path() == path)
            .expect("`haproxy.cfg` must exist under `files/`");
        let request = RenderedOutput {
            config: files.remove(index),
            files,
            now: case.now,
        };
        Outcome::Report(validate_rendered_output::<V>(case.config.clone(), &request))
    });
}

/// Runs the cases of template filters.
///
/// # Panics
///
/// Panics if a case fails or cannot be read, or if there are no cases.
pub fn check_filter_cases<T: TemplateFilters>(cases: impl AsRef<Path>) {
    check_cases(cases.as_ref(), |case, _| {
        let call = |call: &Call| {
            let named: Vec<_> = call
                .named
                .iter()
                .map(|(name, value)| (name.as_str(), value.clone()))
                .collect();
            let value = call.value.clone();
            match call_filter::<T>(case.config.clone(), &call.filter, value, &call.positional, &named) {
                Ok(response) => Expected::Answer { answer: response },
                Err(FilterError::Refused(rejected)) => Expected::Refused { refused: rejected },
                Err(FilterError::Failed(failed)) => Expected::Failed { failed },
            }
        };
        Outcome::Calls(case.calls.iter().map(call).collect())
    });
}

fn instantiate<T, C: DeserializeOwned>(
    config: Value,
    new: impl FnOnce(C) -> Result<T, String>,
) -> Result<T, TestError> {
    let config = if config.is_null() {
        Value::Object(serde_json::Map::new())
    } else {
        config
    };
    let config = glue::parse_config(&config.to_string()).map_err(TestError::Config)?;
    new(config).map_err(TestError::Config)
}

fn check_contract<'a>(report: Report, files: impl Iterator<Item = &'a File>) -> Result<Report, TestError> {
    let files: Vec<&File> = files.collect();
    for Finding {
        path,
        line,
        column,
        message,
    } in report.errors().iter().chain(report.warnings())
    {
        let violation = |description: String| {
            Err(TestError::Contract(format!(
                "{path}:{line}:{column}: {message}: {description}"
            )))
        };
        if message.trim().is_empty() {
            return violation("the message is empty".to_owned());
        }
        let Some(file) = files.iter().find(|file| file.path() == path) else {
            return violation("the path was not in the request".to_owned());
        };
        if *line == 0 {
            if *column != 0 {
                return violation("the finding has a column but no line".to_owned());
            }
            continue;
        }
        let content = file.read_all();
        let Some(text) = content.split(|byte| *byte == b'\n').nth(*line as usize - 1) else {
            return violation("the line is not in the file".to_owned());
        };
        if *column as usize > text.len() + 1 {
            return violation(format!(
                "the column is past the end of the line, which has {} bytes",
                text.len()
            ));
        }
    }
    Ok(report)
}

fn check_cases(cases: &Path, run: impl Fn(&Case, Vec<File>) -> Outcome) {
    let mut directories: Vec<PathBuf> = fs::read_dir(cases)
        .unwrap_or_else(|error| panic!("reading the cases in {}: {error}", cases.display()))
        .map(|entry| entry.expect("the cases directory is readable").path())
        .filter(|path| path.is_dir())
        .collect();
    directories.sort();
    assert!(!directories.is_empty(), "there are no cases in {}", cases.display());
    let bless = std::env::var_os("HAPTIC_BLESS").is_some_and(|value| value == "1");
    let failures: Vec<String> = directories
        .iter()
        .filter_map(|directory| check_directory(directory, bless, &run))
        .collect();
    assert!(
        failures.is_empty(),
        "{} of {} cases failed:\n{}",
        failures.len(),
        directories.len(),
        failures.join("\n")
    );
}

/// Runs the case and the transcript in a directory. Returns a description of any failures.
fn check_directory(directory: &Path, bless: bool, run: &impl Fn(&Case, Vec<File>) -> Outcome) -> Option<String> {
    if directory.join("manifests").is_dir() {
        // The test harness would hide the output of `eprintln!`.
        let _ = writeln!(
            io::stderr(),
            "skipped {}: only `haptic plugin test` renders manifests",
            directory.display()
        );
        return None;
    }
    let transcript = directory.join("transcript.json");
    if !transcript.is_file() {
        return check_case(directory, bless, run);
    }
    let place = transcript.display().to_string();
    let text = fs::read_to_string(&transcript).unwrap_or_else(|error| panic!("reading {place}: {error}"));
    let case = directory
        .join("case.json")
        .is_file()
        .then(|| check_case(directory, bless, run))
        .flatten();
    let failures: Vec<String> = case.into_iter().chain(transcript::check(&place, &text, run)).collect();
    (!failures.is_empty()).then(|| failures.join("\n"))
}

/// Runs one case. Returns a description of any failures.
fn check_case(directory: &Path, bless: bool, run: &impl Fn(&Case, Vec<File>) -> Outcome) -> Option<String> {
    let path = directory.join("case.json");
    let text = fs::read_to_string(&path).unwrap_or_else(|error| panic!("reading {}: {error}", path.display()));
    let mut case: Case =
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("reading {}: {error}", path.display()));
    let mut files = Vec::new();
    let root = directory.join("files");
    if root.is_dir() {
        collect(&root, &root, &mut files);
        files.sort_by(|a, b| a.path().cmp(b.path()));
    }
    let mut failures = Vec::new();
    let mut compare = |place: String, expect: &mut Option<Expected>, actual: Expected| {
        if bless {
            *expect = Some(actual);
        } else if expect.as_ref() != Some(&actual) {
            failures.push(format!("{place}\n  expected {expect:?}\n  but got  {actual:?}"));
        }
    };
    match run(&case, files) {
        Outcome::Report(outcome) => {
            let actual = match outcome {
                Ok(report) => {
                    let result = report.verdict();
                    let (warnings, errors) = report.into_findings();
                    Expected::Report {
                        result,
                        warnings,
                        errors,
                    }
                }
                Err(TestError::Config(config_refused)) => Expected::ConfigRefused { config_refused },
                Err(TestError::Plugin(error)) => Expected::Failed {
                    failed: error.to_string(),
                },
                Err(TestError::Contract(message)) => return Some(format!("{}: {message}", directory.display())),
            };
            compare(directory.display().to_string(), &mut case.expect, actual);
        }
        Outcome::Calls(results) => {
            for (index, (call, actual)) in case.calls.iter_mut().zip(results).enumerate() {
                let place = format!("{}: call {} of `{}`", directory.display(), index + 1, call.filter);
                compare(place, &mut call.expect, actual);
            }
        }
    }
    if bless {
        let text = serde_json::to_string_pretty(&case).expect("a case is serializable") + "\n";
        fs::write(&path, text).unwrap_or_else(|error| panic!("writing {}: {error}", path.display()));
    }
    (!failures.is_empty()).then(|| failures.join("\n"))
}

fn collect(root: &Path, directory: &Path, files: &mut Vec<File>) {
    for entry in fs::read_dir(directory).expect("the case directory is readable") {
        let path = entry.expect("the case directory is readable").path();
        if path.is_dir() {
            collect(root, &path, files);
            continue;
        }
        let name = path
            .strip_prefix(root)
            .expect("the path is under the root")
            .to_str()
            .expect("the path is valid UTF-8");
        files.push(file(name, fs::read(&path).expect("the case file is readable")));
    }
}

// === impl Case ===

impl Case {
    fn from_exchange(config: Value, file: String, now: u64) -> Self {
        let description = String::new();
        Self {
            description,
            config,
            file: Some(file),
            now,
            calls: Vec::new(),
            expect: None,
            haproxy: None,
        }
    }
}

// === impl TestError ===

impl fmt::Display for TestError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Config(message) => write!(f, "the plugin rejected its config: {message}"),
            Self::Plugin(error) => write!(f, "the plugin failed: {error}"),
            Self::Contract(message) => write!(f, "the plugin violated its contract: {message}"),
        }
    }
}

impl std::error::Error for TestError {}
