//! Test cases written by the plugin author, in the format that the SDK's unit tests also use.
//!
//! Each directory under `cases/` holds a `case.json` (with `files/` or `manifests/`), a protocol v1
//! `transcript.json`, or both. Defaults match the unit tests: the config is `{}` and `now` is 0.

mod expected;
mod files;
mod requests;
mod run;
mod transcript;

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use bytes::Bytes;
use haptic_model::{
    CONFIG_PATH, File, FileKind, FilePath, InvalidFilePath, ROUTES_PATH,
    traits::{Contract, Now},
};
use haptic_protocol_v1::Subject;
use haptic_util::{ErrorChain, join};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use thiserror::Error;

use crate::case::expected::ExpectedResult;

pub(crate) use files::CaseFiles;
pub use files::{FindOwner, RenderedManifests};
pub(crate) use requests::RequestDocument;
pub(crate) use run::Expectations;
pub(crate) use transcript::Transcript;

/// One test case of a plugin.
#[derive(Clone, Debug)]
pub struct Case {
    /// The directory name. A transcript that shares its directory with a `case.json` gets the suffix ` (transcript)`.
    pub name: String,
    path: PathBuf,
    kind: CaseKind,
}

/// A directory under `cases/` that is not a valid case.
#[derive(Clone, Debug)]
pub struct UnreadableCase {
    /// The directory name.
    pub name: String,
    /// The error, with the file that caused it.
    pub error: String,
}

#[derive(Clone, Debug)]
pub(crate) enum CaseKind {
    Document {
        document: Box<CaseDocument>,
        files: CaseFiles,
    },
    Transcript(Transcript),
    Requests(Box<RequestDocument>),
}

/// A `case.json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct CaseDocument {
    #[serde(default)]
    description: String,
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub(crate) config: Value,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    file: Option<String>,
    #[serde(default)]
    pub(crate) now: u64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) calls: Vec<Call>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    expect: Option<ExpectedResult>,
    /// HAProxy's own verdict on the file. Only other test suites read it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    haproxy: Option<Value>,
}

/// One call of a filter.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Call {
    pub(crate) filter: String,
    pub(crate) value: Value,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) positional: Vec<Value>,
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub(crate) named: Map<String, Value>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    expect: Option<ExpectedResult>,
}

/// An error reading or writing a case.
#[derive(Debug, Error)]
pub enum CaseError {
    #[error("listing {path}")]
    List { path: PathBuf, source: io::Error },
    #[error("reading {path}")]
    Read { path: PathBuf, source: io::Error },
    #[error("writing {path}")]
    Write { path: PathBuf, source: io::Error },
    #[error("{path}")]
    Decode { path: PathBuf, source: serde_json::Error },
    #[error("{path}: {what}")]
    Invalid { path: PathBuf, what: String },
    #[error("{path}")]
    FilePath { path: PathBuf, source: InvalidFilePath },
    #[error(
        "{path} contains neither a case.json nor a transcript.json; add one, or move the directory out of `cases/`"
    )]
    Empty { path: PathBuf },
}

/// Reads all cases in a directory, sorted by name. A missing directory has no cases.
pub(crate) fn read_all(dir: &Path) -> Result<(Vec<Case>, Vec<UnreadableCase>), CaseError> {
    let mut cases = Vec::new();
    let mut unreadable = Vec::new();
    let paths = if dir.is_dir() { list(dir)? } else { Vec::new() };
    for path in paths.into_iter().filter(|path| path.is_dir()) {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        match read(&name, path) {
            Ok(read) => cases.extend(read),
            Err(error) => unreadable.push(UnreadableCase {
                name,
                error: ErrorChain(&error).to_string(),
            }),
        }
    }
    Ok((cases, unreadable))
}

/// Reads the `case.json` and the `transcript.json` of one directory.
fn read(name: &str, path: PathBuf) -> Result<Vec<Case>, CaseError> {
    let mut cases = Vec::new();
    let document = path.join("case.json");
    if document.is_file() {
        let text = read_text(&document)?;
        let kind = if RequestDocument::accepts_format(&text) {
            CaseKind::Requests(Box::new(parse_requests(&document, &text)?))
        } else {
            CaseKind::Document {
                document: Box::new(parse_document(&document, &text)?),
                files: CaseFiles::read(&path)?,
            }
        };
        cases.push(Case {
            name: name.to_owned(),
            path: document,
            kind,
        });
    }
    let transcript = path.join("transcript.json");
    if transcript.is_file() {
        let name = if cases.is_empty() {
            name.to_owned()
        } else {
            format!("{name} (transcript)")
        };
        let kind = CaseKind::Transcript(Transcript::read(&transcript)?);
        cases.push(Case {
            name,
            path: transcript,
            kind,
        });
    }
    if cases.is_empty() {
        Err(CaseError::Empty { path })
    } else {
        Ok(cases)
    }
}

// === impl Case ===

impl Case {
    /// Returns the plugin config of the case, or `None` for a transcript.
    pub(crate) fn config(&self) -> Option<&Value> {
        match &self.kind {
            CaseKind::Document { document, .. } => Some(&document.config),
            CaseKind::Requests(document) => Some(&document.config),
            CaseKind::Transcript(_) => None,
        }
    }

    pub(crate) fn kind(&self) -> &CaseKind {
        &self.kind
    }

    pub(crate) fn render_manifests(
        &mut self,
        render: impl Fn(&Path) -> Result<RenderedManifests, String>,
    ) -> Result<(), String> {
        if let CaseKind::Document { files, .. } = &mut self.kind
            && let CaseFiles::Manifests(directory) = &*files
        {
            let rendered = render(directory)?;
            *files = CaseFiles::Rendered(rendered);
        }
        Ok(())
    }

    /// Selects the exported contract that the case tests.
    pub(crate) fn contract(&self, exported: &[Contract]) -> Result<Contract, String> {
        let wanted = match &self.kind {
            CaseKind::Document { document, .. } if !document.calls.is_empty() => Contract::TemplateFilter,
            CaseKind::Document { document, files } => match &document.file {
                Some(file) if file == CONFIG_PATH => Contract::RenderedOutput,
                None if files.get().is_none_or(|files| files.contains_key(CONFIG_PATH)) => Contract::RenderedOutput,
                _ => Contract::AuxiliaryFile,
            },
            CaseKind::Transcript(transcript) if transcript.has_config() => Contract::RenderedOutput,
            CaseKind::Transcript(_) => Contract::AuxiliaryFile,
            CaseKind::Requests(_) => Contract::Request,
        };
        if exported.contains(&wanted) {
            return Ok(wanted);
        }
        // The file name only matters if the plugin exports both validators. A single validator receives any file.
        let validators: Vec<Contract> = exported
            .iter()
            .copied()
            .filter(|contract| contract.is_validator())
            .collect();
        match (wanted, validators.as_slice()) {
            (Contract::TemplateFilter | Contract::Request, _) | (_, []) => Err(format!(
                "the case needs a {wanted}, which the plugin does not export; move the case to a plugin that does"
            )),
            (_, [only, ..]) => Ok(*only),
        }
    }
}

// === impl CaseDocument ===

impl CaseDocument {
    /// Builds the validator's input from the files of the case.
    pub(crate) fn subject(&self, source: &CaseFiles, contract: Contract) -> Result<Subject, String> {
        let files = source
            .get()
            .ok_or("the manifests are not rendered; run the case with `haptic plugin test`")?;
        let path = match (&self.file, contract) {
            (Some(file), _) => file.as_str(),
            (None, Contract::RenderedOutput) => CONFIG_PATH,
            (None, _) if source.rendered().is_some() => {
                return Err("`file` must name the rendered file to validate".to_owned());
            }
            (None, _) => return Err("`file` must name the file in `files/` to validate".to_owned()),
        };
        let Some(file) = files.get(path) else {
            return Err(match source.rendered() {
                Some(_) => format!(
                    "`{path}` is not rendered; set `file` to one of {}",
                    join(files.keys(), ", ")
                ),
                None => format!("`{path}` is not in `files/`; add it, or set `file` to another file"),
            });
        };
        if contract == Contract::RenderedOutput {
            if path != CONFIG_PATH {
                return Err(format!(
                    "a rendered-output validator checks `{CONFIG_PATH}`, not `{path}`; correct `file`"
                ));
            }
            return Ok(Subject::RenderedOutput { files: files.clone() });
        }
        let data_files = files
            .values()
            .filter(|other| ![path, ROUTES_PATH].contains(&other.path.as_str()));
        Ok(Subject::AuxiliaryFile {
            file: file.clone(),
            data_files: data_files.cloned().collect(),
        })
    }

    pub(crate) fn clock(&self) -> Now {
        Now(self.now)
    }
}

pub(crate) fn file(path: &FilePath, content: &Bytes) -> File {
    let kind = if path.as_str() == CONFIG_PATH {
        FileKind::Config
    } else {
        FileKind::General
    };
    File::new(path.clone(), kind, content.clone())
}

fn parse_requests(path: &Path, text: &str) -> Result<RequestDocument, CaseError> {
    let document: RequestDocument = serde_json::from_str(text).map_err(|source| CaseError::Decode {
        path: path.to_owned(),
        source,
    })?;
    document.check().map_err(|what| CaseError::Invalid {
        path: path.to_owned(),
        what,
    })?;
    Ok(document)
}

fn parse_document(path: &Path, text: &str) -> Result<CaseDocument, CaseError> {
    let document: CaseDocument = serde_json::from_str(text).map_err(|source| CaseError::Decode {
        path: path.to_owned(),
        source,
    })?;
    let invalid = |description: String| CaseError::Invalid {
        path: path.to_owned(),
        what: description,
    };
    if let Some(expect) = &document.expect {
        expect.check(expected::ExpectationLevel::Case).map_err(invalid)?;
        if !document.calls.is_empty() {
            return Err(invalid(
                "a case with `calls` must set `expect` on each call, not on the case".to_owned(),
            ));
        }
    }
    for (index, call) in document.calls.iter().enumerate() {
        if let Some(expect) = &call.expect {
            expect
                .check(expected::ExpectationLevel::Call)
                .map_err(|description| invalid(format!("call {}: {description}", index + 1)))?;
        }
    }
    Ok(document)
}

/// Reads UTF-8, or UTF-16 with a byte order mark.
pub fn read_file(path: &Path) -> io::Result<String> {
    let bytes = fs::read(path)?;
    match encoding_rs::UTF_8.decode(&bytes) {
        (text, _, false) => Ok(text.into_owned()),
        (_, encoding, true) => Err(io::Error::other(format!("the file is not {} text", encoding.name()))),
    }
}

fn read_text(path: &Path) -> Result<String, CaseError> {
    read_file(path).map_err(|source| CaseError::Read {
        path: path.to_owned(),
        source,
    })
}

fn write_text(path: &Path, text: &str) -> Result<(), CaseError> {
    fs::write(path, text).map_err(|source| CaseError::Write {
        path: path.to_owned(),
        source,
    })
}

/// Lists a directory in sorted order, so that runs are deterministic.
fn list(dir: &Path) -> Result<Vec<PathBuf>, CaseError> {
    let error = |source| CaseError::List {
        path: dir.to_owned(),
        source,
    };
    let mut paths = Vec::new();
    for entry in fs::read_dir(dir).map_err(error)? {
        paths.push(entry.map_err(error)?.path());
    }
    paths.sort();
    Ok(paths)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_byte_order_mark_selects_the_encoding_and_other_bytes_are_named() -> std::io::Result<()> {
        let file = tempfile::NamedTempFile::new()?;
        for bytes in [&b"\xef\xbb\xbf{}"[..], b"\xff\xfe{\0}\0", b"{}"] {
            std::fs::write(&file, bytes)?;
            assert_eq!(super::read_file(file.path())?, "{}");
        }

        std::fs::write(&file, b"\"B\xfcro\"")?;
        assert!(super::read_file(file.path()).is_err_and(|error| error.to_string().contains("not UTF-8")));
        Ok(())
    }
}
