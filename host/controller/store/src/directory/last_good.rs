//! Persists the last valid objects of every manifest file, so that a broken file loses no objects across a restart.
//!
//! Each file has one record, named after the digest of its absolute path. The first line is a JSON [`Header`]. Every
//! further line is `LINE COLUMN JSON` of one object. Records can contain Secrets, so only their owner can read them.

use std::{
    fs::{self, DirBuilder},
    io,
    os::unix::fs::DirBuilderExt as _,
    path::{self, Path, PathBuf},
    sync::Arc,
};

use haptic_model::{Digest, SourceLocation};
use haptic_util::AtomicFile;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tracing::warn;

use super::FileId;
use crate::RawObject;

/// A directory of records.
pub(super) struct LastGood {
    directory: PathBuf,
}

#[derive(Deserialize, Serialize)]
struct Header {
    /// The absolute path of the manifest.
    path: PathBuf,
    /// The number of objects, used to detect truncation.
    objects: usize,
}

type Record = (FileId, Vec<Arc<RawObject>>);

/// Returns the manifests of which a directory has records, without changing it.
pub fn recorded_manifests(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in directory.read_dir()? {
        let record = fs::read_to_string(entry?.path())?;
        let header = serde_json::from_str::<Header>(record.lines().next().unwrap_or_default());
        paths.extend(header.map(|header| header.path));
    }
    paths.sort();
    Ok(paths)
}

// === impl LastGood ===

impl LastGood {
    pub(super) fn new(directory: PathBuf) -> Self {
        Self { directory }
    }

    /// Reads the records of files under `roots`, and removes damaged records and those of other files.
    pub(super) fn restore(&self, roots: &[PathBuf]) -> Vec<Record> {
        let entries = match self.directory.read_dir() {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Vec::new(),
            Err(error) => {
                warn!(%error, directory = %self.directory.display(), "cannot restore the last valid objects");
                return Vec::new();
            }
        };
        let mut records = Vec::new();
        // Ignore files that `save` did not write.
        let is_record = |path: &PathBuf| {
            path.file_name()
                .and_then(|name| name.to_str()?.parse::<Digest>().ok())
                .is_some()
        };
        for path in entries.flatten().map(|entry| entry.path()).filter(is_record) {
            match read_record(&path, roots) {
                Ok(Some(record)) => records.push(record),
                Ok(None) => remove(&path),
                Err(error) => {
                    warn!(%error, path = %path.display(), "discarding a damaged record of last valid objects");
                    remove(&path);
                }
            }
        }
        records
    }

    /// Replaces the record of `manifest` atomically.
    pub(super) fn save(&self, manifest: &Path, objects: &[Arc<RawObject>]) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.directory)?;
        let header = Header {
            path: path::absolute(manifest)?,
            objects: objects.len(),
        };
        AtomicFile::new(self.record_path(manifest)?)
            .single_writer()
            .owner_only()
            .write_with(|file| {
                serde_json::to_writer(&mut *file, &header)?;
                for object in objects {
                    write!(
                        file,
                        "\n{} {} {}",
                        object.source.line,
                        object.source.column,
                        object.json()
                    )?;
                }
                Ok(())
            })
    }

    pub(super) fn forget(&self, manifest: &Path) {
        if let Ok(record) = self.record_path(manifest) {
            remove(&record);
        }
    }

    fn record_path(&self, manifest: &Path) -> io::Result<PathBuf> {
        let digest = Digest::compute(path::absolute(manifest)?.as_os_str().as_encoded_bytes());
        Ok(self.directory.join(digest.to_string()))
    }
}

/// Reads a record. Returns `None` if its manifest is not under any of `roots`.
fn read_record(record: &Path, roots: &[PathBuf]) -> io::Result<Option<Record>> {
    let text = fs::read_to_string(record)?;
    let mut lines = text.lines();
    // Use a fixed message, because the parser's could quote a Secret.
    let damaged = || io::Error::new(io::ErrorKind::InvalidData, "the record is incomplete");
    let header: Header = lines
        .next()
        .and_then(|line| serde_json::from_str(line).ok())
        .ok_or_else(damaged)?;
    let id = roots.iter().enumerate().find_map(|(index, root)| {
        let below = header.path.strip_prefix(path::absolute(root).ok()?).ok()?;
        Some(FileId {
            root: index,
            path: root.join(below).into(),
        })
    });
    let Some(id) = id else { return Ok(None) };
    let file: Arc<str> = id.path.to_string_lossy().into();
    let objects: Option<Vec<_>> = lines.map(|line| read_object(&file, line).map(Arc::new)).collect();
    objects
        .filter(|objects| objects.len() == header.objects)
        .map(|objects| Some((id, objects)))
        .ok_or_else(damaged)
}

fn read_object(file: &Arc<str>, text: &str) -> Option<RawObject> {
    let mut parts = text.splitn(3, ' ');
    let line = parts.next()?.parse().ok()?;
    let column = parts.next()?.parse().ok()?;
    let value: Value = serde_json::from_str(parts.next()?).ok()?;
    let namespace = value
        .pointer("/metadata/namespace")
        .and_then(Value::as_str)
        .unwrap_or_default();
    RawObject::new(
        &value,
        namespace,
        SourceLocation {
            file: Arc::clone(file),
            line,
            column,
        },
    )
}

fn remove(record: &Path) {
    if let Err(error) = fs::remove_file(record)
        && error.kind() != io::ErrorKind::NotFound
    {
        warn!(%error, path = %record.display(), "cannot remove a record of last valid objects");
    }
}
