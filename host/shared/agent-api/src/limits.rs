//! The limits that a file set must meet before an agent accepts it.
//!
//! The agent enforces them on every apply. The controller runs [`check`] on every render, so that `haptic validate`,
//! admission and deployment agree.

use std::{collections::BTreeSet, fmt};

use haptic_model::{CONFIG_PATH, FilePath, FileSet, FileSummary};

use crate::{MAX_FILES, MAX_SET_BYTES};

/// A limit that a file set exceeds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LimitError {
    /// The set has more than [`MAX_FILES`] files.
    TooManyFiles {
        /// Number of files in the set.
        count: usize,
        /// The first file over the limit.
        file: FilePath,
    },
    /// The files have more than [`MAX_SET_BYTES`] bytes in total.
    TooLarge {
        /// Size of the set.
        bytes: u64,
        /// The largest file.
        file: FilePath,
        /// Size of the largest file.
        file_bytes: u64,
    },
    /// Two files have the same path.
    Duplicate(FilePath),
    /// One file's path is a directory in another's.
    FileIsDirectory {
        /// The path that is used both ways.
        directory: String,
        /// The file inside it.
        file: FilePath,
    },
    /// The set has no `haproxy.cfg`.
    NoConfig,
}

/// Checks a rendered file set against every limit that deployment enforces.
///
/// # Errors
///
/// Returns the first limit that the set exceeds.
pub fn check(files: &FileSet) -> Result<(), LimitError> {
    let sizes = || files.iter().map(|(path, file)| (path, file.content.len() as u64));
    if is_sorted_and_valid(sizes()) {
        return Ok(());
    }
    let sizes: Vec<_> = sizes().collect();
    check_sizes(sizes.iter().copied())
}

/// Returns whether [`check`] passes for the files of a summary, without visiting them.
pub fn are_met(summary: &FileSummary) -> bool {
    summary.files().len() <= MAX_FILES
        && summary.bytes() <= MAX_SET_BYTES as u64
        && !summary.has_nested_path()
        && summary.files().contains_key(CONFIG_PATH)
}

/// Runs [`check`] on paths and sizes alone, as an apply manifest lists them.
///
/// # Errors
///
/// Returns the first limit that the set exceeds.
pub fn check_sizes<'a, I>(files: I) -> Result<(), LimitError>
where
    I: ExactSizeIterator<Item = (&'a FilePath, u64)> + Clone,
{
    if is_sorted_and_valid(files.clone()) {
        return Ok(());
    }
    if let Some((file, _)) = files.clone().nth(MAX_FILES) {
        return Err(LimitError::TooManyFiles {
            count: files.len(),
            file: file.clone(),
        });
    }
    let bytes = files.clone().fold(0_u64, |sum, (_, size)| sum.saturating_add(size));
    if bytes > MAX_SET_BYTES as u64
        && let Some((file, file_bytes)) = files.clone().max_by_key(|(_, size)| *size)
    {
        return Err(LimitError::TooLarge {
            bytes,
            file: file.clone(),
            file_bytes,
        });
    }
    let mut paths = BTreeSet::new();
    if let Some((path, _)) = files.clone().find(|(path, _)| !paths.insert(path.as_str())) {
        return Err(LimitError::Duplicate(path.clone()));
    }
    for (file, _) in files {
        let mut directories = file.as_str().match_indices('/').map(|(end, _)| &file.as_str()[..end]);
        if let Some(directory) = directories.find(|directory| paths.contains(directory)) {
            return Err(LimitError::FileIsDirectory {
                directory: directory.to_owned(),
                file: file.clone(),
            });
        }
    }
    if paths.contains(CONFIG_PATH) {
        Ok(())
    } else {
        Err(LimitError::NoConfig)
    }
}

/// Returns whether the files are sorted and meet every limit, in one pass and without allocating.
fn is_sorted_and_valid<'a>(files: impl Iterator<Item = (&'a FilePath, u64)>) -> bool {
    // A stack with the lengths of the paths that are prefixes of `previous`. Only these can be a later path's directory.
    let mut prefixes = [0; FilePath::MAX_BYTES];
    let mut depth = 0;
    let mut previous = "";
    let mut bytes = 0_u64;
    let mut has_config = false;
    for (index, (path, size)) in files.enumerate() {
        let path = path.as_str();
        if index == MAX_FILES || path <= previous {
            return false;
        }
        while depth > 0 && !path.starts_with(&previous[..prefixes[depth - 1]]) {
            depth -= 1;
        }
        if depth > 0 && path[prefixes[depth - 1]..].starts_with('/') {
            return false;
        }
        prefixes[depth] = path.len();
        depth += 1;
        previous = path;
        bytes = bytes.saturating_add(size);
        has_config |= path == CONFIG_PATH;
    }
    has_config && bytes <= MAX_SET_BYTES as u64
}

// === impl LimitError ===

impl LimitError {
    /// Returns the next step for the user.
    pub fn hint(&self) -> &'static str {
        match self {
            Self::TooManyFiles { .. } => "let routes share a certificate, or move some of them to another installation",
            Self::TooLarge { .. } => "shrink the largest files, or move some routes to another installation",
            Self::Duplicate(_) | Self::FileIsDirectory { .. } => "rename one of the two files",
            Self::NoConfig => "set spec.haproxyConfig",
        }
    }
}

impl fmt::Display for LimitError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooManyFiles { count, file } => {
                write!(
                    f,
                    "the set has {count} files, over the limit of {MAX_FILES}; `{file}` is the first over it"
                )
            }
            Self::TooLarge {
                bytes,
                file,
                file_bytes,
            } => write!(
                f,
                "the set has {bytes} bytes, over the limit of {} MiB; its largest file is `{file}` with {file_bytes} bytes",
                MAX_SET_BYTES >> 20
            ),
            Self::Duplicate(file) => write!(f, "file `{file}` is listed twice"),
            Self::FileIsDirectory { directory, file } => {
                write!(f, "`{directory}` is a file and the directory of `{file}`")
            }
            Self::NoConfig => write!(f, "the set has no `{CONFIG_PATH}`"),
        }
    }
}

impl std::error::Error for LimitError {}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use haptic_model::{Digest, File, FileKind};

    use super::*;
    use crate::{FilePatch, MAX_BODY_BYTES, ManifestFile};

    fn path(text: &str) -> FilePath {
        FilePath::new(text).unwrap()
    }

    fn set(names: impl IntoIterator<Item = String>) -> FileSet {
        let names = names.into_iter().chain([CONFIG_PATH.to_owned()]);
        names
            .map(|name| (path(&name), File::new(path(&name), FileKind::General, "")))
            .collect()
    }

    #[test]
    fn error_names_the_first_file_over_the_limit() {
        let numbered = |count| set((0..count).map(|number| format!("ssl/{number:05}.pem")));
        assert_eq!(check(&numbered(MAX_FILES - 1)), Ok(()));
        let file = path(&format!("ssl/{}.pem", MAX_FILES - 1));
        assert_eq!(
            check(&numbered(MAX_FILES)),
            Err(LimitError::TooManyFiles {
                count: MAX_FILES + 1,
                file
            })
        );
    }

    #[test]
    fn error_names_the_largest_file_of_an_oversized_set() {
        let config = path(CONFIG_PATH);
        let file = path("maps/large.map");
        let file_bytes = MAX_SET_BYTES as u64;
        assert_eq!(check_sizes([(&config, 0), (&file, file_bytes)].into_iter()), Ok(()));
        let error = check_sizes([(&config, 1), (&file, file_bytes)].into_iter());
        assert_eq!(
            error,
            Err(LimitError::TooLarge {
                bytes: file_bytes + 1,
                file,
                file_bytes
            })
        );
    }

    #[test]
    fn a_path_cannot_be_both_file_and_directory() {
        let error = check(&set(["general/a", "general/a.b", "general/a/b/c"].map(str::to_owned)));
        assert_eq!(
            error,
            Err(LimitError::FileIsDirectory {
                directory: "general/a".into(),
                file: path("general/a/b/c")
            })
        );
    }

    #[test]
    fn single_pass_agrees_with_the_full_check() {
        let names = ["a", "a-b", "a.b", "a.b/c", "a/b", "a/b.c", "a/b/c", "ab", CONFIG_PATH].map(path);
        for subset in 0..1_u32 << names.len() {
            let chosen = names.iter().enumerate().filter(|(bit, _)| subset & (1 << bit) != 0);
            let files: Vec<_> = chosen.map(|(_, name)| (name, 1)).collect();
            let unsorted = check_sizes(files.iter().rev().copied());
            assert_eq!(
                is_sorted_and_valid(files.iter().copied()),
                unsorted.is_ok(),
                "{files:?}"
            );
        }
    }

    #[test]
    fn the_largest_set_fits_one_apply_body() {
        let digest = Digest::compute(b"");
        let patch = Some(FilePatch {
            base: digest,
            offset: u64::MAX,
            replaced: u64::MAX,
            length: u64::MAX,
        });
        let path = path(&"a".repeat(FilePath::MAX_BYTES));
        let entry = ManifestFile {
            path,
            digest,
            size: u64::MAX,
            kind: FileKind::General,
            sensitive: true,
            patch,
            further_ranges: Vec::new(),
        };
        // Each file is listed once in `files` and once in `parts`.
        let per_file = serde_json::to_vec(&entry).unwrap().len() + FilePath::MAX_BYTES + 4;
        assert!(MAX_SET_BYTES + MAX_FILES * per_file < MAX_BODY_BYTES);
    }
}
