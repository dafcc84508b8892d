//! Walks directory trees and reads manifest files.

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs::{self, File, Metadata},
    hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher},
    io::{self, Read as _},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use haptic_model::{Finding, FindingCode};

use super::{SKIP_MARKER, encoding, streams};

/// The size limit for a manifest file, in bytes.
pub(super) const MAX_FILE_BYTES: u64 = 8 << 20;

/// The name of the manifest that makes its directory the source of a template library.
pub const LIBRARY_MANIFEST: &str = "library.haptic.yaml";
pub(super) const LIBRARY_MANIFESTS: [&str; 2] = [LIBRARY_MANIFEST, "library.haptic.yml"];
/// The limit for the files and directories of a library. It also stops a walk through a cycle of symlinks.
const MAX_LIBRARY_ENTRIES: usize = 4096;

/// The metadata used to detect changes to a file. It includes the ctime, because tools may set the mtime back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct FileStamp {
    modified: (i64, i64),
    changed: (i64, i64),
    size: u64,
    inode: (u64, u64),
    /// For a library's manifest, a hash of the names and stamps of its other files.
    templates: u64,
}

/// The manifests and problems found under a path.
#[derive(Default)]
pub(super) struct Walk {
    pub(super) files: BTreeMap<PathBuf, FileStamp>,
    pub(super) problems: BTreeMap<PathBuf, Problem>,
}

pub(super) struct Problem {
    pub(super) finding: Finding,
    /// Whether the files may still exist, in which case their objects are not deleted.
    pub(super) keeps_last_good: bool,
}

pub(super) enum Read {
    Text {
        stamp: FileStamp,
        text: String,
    },
    Gone,
    Failed {
        stamp: Option<FileStamp>,
        message: String,
        hint: &'static str,
        line: u32,
    },
}

/// Finds every manifest at or under `path`, which must be inside `root`. Follows symlinks.
pub(super) fn walk(root: &Path, path: &Path) -> Walk {
    let mut walk = Walk::default();
    let mut ancestors = Vec::new();
    if streams::content(path).is_some() {
        walk.files.insert(path.to_owned(), FileStamp::default());
        return walk;
    }
    if path.ancestors().take_while(|above| *above != root).any(is_marked) {
        return walk;
    }
    if path != root {
        // A symlink may point to any ancestor directory.
        let between = path.ancestors().skip(1).take_while(|above| above.starts_with(root));
        ancestors.extend(
            between
                .filter_map(|above| fs::metadata(above).ok())
                .map(|above| identity(&above)),
        );
    }
    walk.visit(path, path == root, &mut ancestors);
    walk
}

/// Reads and decodes a manifest file.
pub(super) fn read(path: &Path) -> Read {
    match try_read(path) {
        Ok(read) => read,
        Err(error) if error.kind() == io::ErrorKind::NotFound => Read::Gone,
        Err(error) => Read::Failed {
            stamp: None,
            message: format!("failed to read the file: {error}"),
            hint: "make the file readable",
            line: 0,
        },
    }
}

/// Returns true for hidden files and directories, and for editors' temporary files.
pub(super) fn is_skipped(name: &OsStr) -> bool {
    let name = name.as_encoded_bytes();
    name.starts_with(b".") || name.starts_with(b"#") || name.ends_with(b"~")
}

/// Returns the path of a directory's library manifest, which may not exist.
pub fn library_manifest(directory: &Path) -> PathBuf {
    let existing = LIBRARY_MANIFESTS
        .map(|name| directory.join(name))
        .into_iter()
        .find(|path| path.is_file() && is_library_manifest(path));
    existing.unwrap_or_else(|| directory.join(LIBRARY_MANIFEST))
}

/// Without templates beside it, a `.yml` file is an ordinary manifest, as it is in 0.2.0.
pub(super) fn is_library_manifest(path: &Path) -> bool {
    let [yaml, yml] = LIBRARY_MANIFESTS;
    path.ends_with(yaml) || (path.ends_with(yml) && super::library::has_templates(path))
}

/// Returns the files beside and below a library's manifest, by relative path, without its documentation. Of its tests,
/// it returns only the manifests directly in `tests`.
pub(super) fn library_files(manifest: &Path) -> io::Result<BTreeMap<PathBuf, FileStamp>> {
    let is_template = |path: &Path| {
        let is_document = path.iter().count() == 1 && path.extension().is_some_and(|extension| extension == "md");
        let is_test_data = path.parent() == Some(Path::new("tests"))
            && !(is_manifest(path) && manifest.with_file_name(path).is_file());
        !is_document && !is_test_data && path != Path::new("LICENSE") && Some(path.as_os_str()) != manifest.file_name()
    };
    let mut files = BTreeMap::new();
    let mut pending = vec![PathBuf::new()];
    let mut entries = 0;
    while let Some(directory) = pending.pop() {
        for entry in manifest.with_file_name(".").join(&directory).read_dir()? {
            let entry = entry?;
            let path = directory.join(entry.file_name());
            if is_skipped(&entry.file_name()) || !is_template(&path) {
                continue;
            }
            entries += 1;
            if entries > MAX_LIBRARY_ENTRIES {
                return Err(io::Error::other(format!(
                    "it has more than {MAX_LIBRARY_ENTRIES} files"
                )));
            }
            let metadata = fs::metadata(entry.path());
            match metadata.map_err(|error| io::Error::other(format!("{}: {error}", path.display())))? {
                metadata if metadata.is_dir() => pending.push(path),
                metadata => drop(files.insert(path, FileStamp::from_metadata(&metadata))),
            }
        }
    }
    Ok(files)
}

// === impl Walk ===

impl Walk {
    fn visit(&mut self, path: &Path, is_root: bool, ancestors: &mut Vec<(u64, u64)>) {
        let metadata = match fs::metadata(path) {
            Ok(metadata) => metadata,
            Err(error) => return self.report_stat_error(path, is_root, &error),
        };
        if metadata.is_file() {
            if is_root || is_manifest(path) {
                self.files
                    .insert(path.to_owned(), FileStamp::for_manifest(path, &metadata));
            }
        } else if metadata.is_dir() && (is_root || !is_marked(path)) {
            if library_manifest(path).is_file() {
                return self.visit(&library_manifest(path), false, ancestors);
            }
            let id = identity(&metadata);
            if ancestors.contains(&id) {
                let message = "skipping symlink that points to one of its parent directories";
                self.problem(path, message, "remove the link", false);
                return;
            }
            ancestors.push(id);
            match entries(path) {
                Ok(entries) => entries.iter().for_each(|entry| self.visit(entry, false, ancestors)),
                Err(error) if error.kind() == io::ErrorKind::NotFound && !is_root => {}
                Err(error) => {
                    let message = format!("failed to read the directory: {error}");
                    self.problem(path, message, "make the directory readable", true);
                }
            }
            ancestors.pop();
        }
    }

    fn report_stat_error(&mut self, path: &Path, is_root: bool, error: &io::Error) {
        let is_link = path.symlink_metadata().is_ok_and(|link| link.is_symlink());
        if is_root {
            let kind = if is_manifest(path) { "file" } else { "directory" };
            self.problem(
                path,
                format!("failed to read the {kind}: {error}"),
                &format!("restore the {kind}"),
                true,
            );
        } else if error.raw_os_error() == Some(ELOOP) {
            self.problem(path, "skipping symlink that points to itself", "remove the link", false);
        } else if error.kind() == io::ErrorKind::NotFound {
            // Dangling symlinks are ignored unless they are named like a manifest.
            if is_link && is_manifest(path) {
                self.problem(
                    path,
                    "the symlink points to a file that does not exist",
                    "remove the link",
                    false,
                );
            }
        } else {
            let message = format!("failed to access the path: {error}");
            self.problem(path, message, "make the path readable", true);
        }
    }

    fn problem(&mut self, path: &Path, message: impl Into<String>, hint: &str, keeps_last_good: bool) {
        let display_path = path.to_string_lossy().into_owned();
        let finding = Finding::error(FindingCode::InvalidManifest, message)
            .at(display_path, 0, 0)
            .hint(hint);
        self.problems.insert(
            path.to_owned(),
            Problem {
                finding,
                keeps_last_good,
            },
        );
    }
}

// === impl FileStamp ===

impl FileStamp {
    pub(super) fn is_same_file(&self, other: &Self) -> bool {
        self.inode == other.inode
    }

    fn for_manifest(path: &Path, metadata: &Metadata) -> Self {
        if !is_library_manifest(path) {
            return Self::from_metadata(metadata);
        }
        let templates = BuildHasherDefault::<DefaultHasher>::default().hash_one(library_files(path).ok());
        Self {
            templates,
            ..Self::from_metadata(metadata)
        }
    }

    fn from_metadata(metadata: &Metadata) -> Self {
        Self {
            modified: (metadata.mtime(), metadata.mtime_nsec()),
            changed: (metadata.ctime(), metadata.ctime_nsec()),
            size: metadata.size(),
            inode: identity(metadata),
            templates: 0,
        }
    }
}

/// "Too many levels of symbolic links". The number is the same on every Linux architecture that HAProxy is built for.
const ELOOP: i32 = 40;

fn entries(path: &Path) -> io::Result<Vec<PathBuf>> {
    let mut entries = Vec::new();
    for entry in path.read_dir()? {
        let entry = entry?;
        let wanted = !is_skipped(&entry.file_name())
            // Avoid a `stat` of files that are not manifests. A symlink may point to a directory.
            && (is_manifest(&entry.path()) || entry.file_type().is_ok_and(|kind| !kind.is_file()));
        if wanted {
            entries.push(entry.path());
        }
    }
    entries.sort();
    Ok(entries)
}

fn try_read(path: &Path) -> io::Result<Read> {
    if let Some(bytes) = streams::content(path) {
        return Ok(decode(FileStamp::default(), bytes.to_vec()));
    }
    // Opening a FIFO would block until it has a writer.
    if !fs::metadata(path)?.is_file() {
        return Ok(Read::Gone);
    }
    let file = File::open(path)?;
    let stamp = FileStamp::for_manifest(path, &file.metadata()?);
    let mut bytes = Vec::new();
    if stamp.size <= MAX_FILE_BYTES {
        file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)?;
    }
    Ok(decode(stamp, bytes))
}

fn decode(stamp: FileStamp, bytes: Vec<u8>) -> Read {
    let size = stamp.size.max(bytes.len() as u64);
    if size > MAX_FILE_BYTES {
        let message = format!("the file has {size} bytes, which exceeds the limit of {MAX_FILE_BYTES}");
        return Read::Failed {
            stamp: Some(stamp),
            message,
            hint: "split the file",
            line: 0,
        };
    }
    match encoding::decode(bytes) {
        Ok(text) => Read::Text { stamp, text },
        Err(error) => Read::Failed {
            stamp: Some(stamp),
            message: error.to_string(),
            hint: "save the file as plain UTF-8 text, with LF or CRLF line ends",
            line: error.line,
        },
    }
}

fn is_marked(directory: &Path) -> bool {
    directory.join(SKIP_MARKER).exists()
}

pub(super) fn is_manifest(path: &Path) -> bool {
    path.extension().is_some_and(|extension| {
        ["yaml", "yml", "json"]
            .iter()
            .any(|known| extension.eq_ignore_ascii_case(known))
    })
}

fn identity(metadata: &Metadata) -> (u64, u64) {
    (metadata.dev(), metadata.ino())
}
