//! Maps a request to the input of a validator contract.

use std::collections::BTreeMap;

use bytes::Bytes;
use haptic_model::{
    CONFIG_PATH, File, FileKind, FilePath, FileSet,
    traits::{Contract, Now},
};
use haptic_plugin_host::ValidatorRequest;

use crate::{RequestError, RequestFile, RequestFileKind, ValidationRequest};

/// The files of a request, arranged for one contract.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    AuxiliaryFile {
        file: File,
        /// Sorted by path.
        data_files: Vec<File>,
    },
    /// `haproxy.cfg` and all other files.
    RenderedOutput { files: FileSet },
}

// === impl ValidationRequest ===

impl ValidationRequest {
    /// Splits the files into the one to validate and its data files.
    ///
    /// An auxiliary-file validator checks the only file that is not marked as data. A rendered-output validator checks
    /// `haproxy.cfg` and receives all other files, whether marked as data or not. If `haproxy.cfg` is marked as data,
    /// there is nothing to check.
    ///
    /// # Panics
    ///
    /// Panics if `contract` is the template filter contract, which this protocol does not support.
    pub fn subject(self, contract: Contract) -> Result<Subject, RequestError> {
        let mut to_check: Option<FilePath> = None;
        let mut files = BTreeMap::new();
        for (index, RequestFile { path, content, kind }) in self.files.into_iter().enumerate() {
            let path = FilePath::new(&path).map_err(|source| RequestError::Path { index, source })?;
            if files.contains_key(&path) {
                return Err(RequestError::DuplicatePath {
                    index,
                    path: path.to_string(),
                });
            }
            let is_config = path.as_str() == CONFIG_PATH;
            let is_data = kind == Some(RequestFileKind::Data);
            match contract {
                Contract::RenderedOutput if is_config && !is_data => to_check = Some(path.clone()),
                Contract::RenderedOutput => {}
                Contract::AuxiliaryFile if is_data => {}
                Contract::AuxiliaryFile => {
                    if let Some(first) = &to_check {
                        let first = first.to_string();
                        let second = path.to_string();
                        return Err(RequestError::SeveralToCheck { first, second });
                    }
                    to_check = Some(path.clone());
                }
                Contract::TemplateFilter | Contract::Request => panic!("protocol v1 supports only validators"),
            }
            let kind = if is_config { FileKind::Config } else { FileKind::General };
            files.insert(path.clone(), File::new(path, kind, content));
        }
        match (contract, to_check) {
            (Contract::RenderedOutput, Some(_)) => Ok(Subject::RenderedOutput {
                files: files.into_iter().collect(),
            }),
            (Contract::RenderedOutput, None) => Err(RequestError::NoConfig),
            (_, Some(path)) => {
                let file = files.remove(&path).expect("the file was inserted above");
                Ok(Subject::AuxiliaryFile {
                    file,
                    data_files: files.values().cloned().collect(),
                })
            }
            (_, None) => Err(RequestError::NothingToCheck),
        }
    }
}

// === impl Subject ===

impl Subject {
    /// Returns the content of the validated file.
    pub fn content(&self) -> &Bytes {
        match self {
            Self::AuxiliaryFile { file, .. } => file.content.bytes(),
            Self::RenderedOutput { files } => files[CONFIG_PATH].content.bytes(),
        }
    }

    /// Returns a copy in which the validated file has different content.
    #[must_use]
    pub fn with_content(&self, content: impl Into<Bytes>) -> Self {
        let mut changed = self.clone();
        let replaced = |file: &File| File::new(file.path.clone(), file.kind, content.into());
        match &mut changed {
            Self::AuxiliaryFile { file, .. } => *file = replaced(file),
            Self::RenderedOutput { files } => {
                let config = replaced(&files[CONFIG_PATH]);
                files.insert(config.path.clone(), config);
            }
        }
        changed
    }

    /// Returns the data files that accompany the validated file.
    pub fn data(&self) -> Vec<&File> {
        match self {
            Self::AuxiliaryFile { data_files, .. } => data_files.iter().collect(),
            Self::RenderedOutput { files } => files
                .values()
                .filter(|file| file.path.as_str() != CONFIG_PATH)
                .collect(),
        }
    }

    /// Returns a copy whose data files are filtered and mapped by `keep`.
    #[must_use]
    pub fn with_data(&self, keep: impl Fn(&File) -> Option<File>) -> Self {
        let mut changed = self.clone();
        match &mut changed {
            Self::AuxiliaryFile { data_files, .. } => *data_files = data_files.iter().filter_map(keep).collect(),
            Self::RenderedOutput { files } => {
                let changed = files.values().filter_map(|file| {
                    if file.path.as_str() == CONFIG_PATH {
                        Some(file.clone())
                    } else {
                        keep(file)
                    }
                });
                *files = changed.map(|file| (file.path.clone(), file)).collect();
            }
        }
        changed
    }

    /// Looks up the validated file or a data file by path.
    pub fn file(&self, path: &str) -> Option<&File> {
        match self {
            Self::AuxiliaryFile { file, data_files } => std::iter::once(file)
                .chain(data_files)
                .find(|file| file.path.as_str() == path),
            Self::RenderedOutput { files } => files.get(path),
        }
    }

    /// Builds the plugin request. The protocol carries no time, so the server supplies `now`.
    pub fn validator_request(&self, now: Now) -> ValidatorRequest<'_> {
        match self {
            Self::AuxiliaryFile { file, data_files } => ValidatorRequest::AuxiliaryFile {
                file,
                data_files: data_files.iter().collect(),
                now,
            },
            Self::RenderedOutput { files } => ValidatorRequest::RenderedOutput { files, now },
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn request(files: &[(&str, bool)]) -> ValidationRequest {
        let file = |&(path, is_data): &(&str, bool)| RequestFile {
            path: path.to_owned(),
            content: path.to_uppercase(),
            kind: is_data.then_some(RequestFileKind::Data),
        };
        ValidationRequest {
            protocol_version: 1,
            files: files.iter().map(file).collect(),
            staged_root: None,
        }
    }

    #[test]
    fn auxiliary_file_is_the_only_non_data_file() {
        let subject = request(&[("z", true), ("m", false), ("a", true)])
            .subject(Contract::AuxiliaryFile)
            .unwrap();
        let Subject::AuxiliaryFile { file, data_files } = subject else {
            panic!("{subject:?}")
        };
        assert_eq!((file.path.as_str(), &file.content[..]), ("m", &b"M"[..]));
        assert_eq!(
            data_files.iter().map(|file| file.path.as_str()).collect::<Vec<_>>(),
            ["a", "z"]
        );
    }

    #[test]
    fn rendered_output_includes_all_files() {
        let files = [("maps/b.map", false), ("haproxy.cfg", false), ("a", true)];
        let subject = request(&files).subject(Contract::RenderedOutput).unwrap();
        let Subject::RenderedOutput { files } = &subject else {
            panic!("{subject:?}")
        };
        assert_eq!(
            files.keys().map(FilePath::as_str).collect::<Vec<_>>(),
            ["a", "haproxy.cfg", "maps/b.map"]
        );
        assert_eq!(subject.validator_request(Now(0)).path(), "haproxy.cfg");
    }

    #[test]
    fn rejects_invalid_file_list_with_a_hint() {
        for (contract, files, expected) in [
            (
                Contract::AuxiliaryFile,
                &[("a", true)][..],
                "the request contains only data files",
            ),
            (
                Contract::AuxiliaryFile,
                &[("a", false), ("b", false)],
                "more than one file to check, `a` and `b`",
            ),
            (
                Contract::AuxiliaryFile,
                &[("a", false), ("a", true)],
                "files[1]: `a` appears twice in the request",
            ),
            (
                Contract::AuxiliaryFile,
                &[("a", false), ("../b", true)],
                "files[1]: invalid file path `../b`",
            ),
            (Contract::RenderedOutput, &[("a", false)], "no `haproxy.cfg` to check"),
            (
                Contract::RenderedOutput,
                &[("haproxy.cfg", true)],
                "no `haproxy.cfg` to check",
            ),
        ] {
            let error = request(files).subject(contract).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
