//! Writes the statuses and owned objects that templates declare as files, one per object, and removes stale files.
//!
//! The files are `statuses/RESOURCE/NAMESPACE/NAME.yaml` and `resources/RESOURCE/NAMESPACE/NAME.yaml`. They are also
//! the only state: transition times and the objects of skipped units survive a restart in them.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

use haptic_model::{Digest, ObjectKey};
use haptic_pipeline::{
    clock::Timestamp,
    declared::{Progress, annotated_manifest, merged_status, skipped_unit, with_transition_times},
};
use haptic_util::AtomicFile;
use serde_json::Value;

use crate::standalone::status::files;

const STATUSES: &str = "statuses";
const RESOURCES: &str = "resources";
/// The longest part of a path that leaves room for the extension within a file name.
const MAX_SEGMENT_BYTES: usize = 240;

#[derive(Clone)]
pub(super) struct DeclaredFiles {
    directory: PathBuf,
    /// The declarations that the files show. `None` at the start and after an error, when every file is compared.
    written: Option<Progress>,
    /// The files of objects that stay because their unit is skipped.
    kept: BTreeSet<PathBuf>,
    has_failed: bool,
}

impl DeclaredFiles {
    pub(super) fn new(directory: PathBuf) -> Self {
        Self {
            directory,
            written: None,
            kept: BTreeSet::new(),
            has_failed: false,
        }
    }

    /// Updates the files. The first of consecutive failures is logged.
    pub(super) async fn write(&mut self, progress: Progress, now: Timestamp) {
        let mut files = self.clone();
        self.written = None;
        let update = tokio::task::spawn_blocking(move || files.update(progress, now).map(|()| files));
        match update.await.unwrap_or_else(|error| Err(error.into())) {
            Ok(files) => {
                *self = Self {
                    has_failed: false,
                    ..files
                }
            }
            Err(_) if self.has_failed => {}
            Err(error) => {
                self.has_failed = true;
                let directory = self.directory.display();
                tracing::warn!(%error, %directory, "failed to write the statuses and objects of the templates");
            }
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        self.has_failed
    }

    /// Continues after an error, so that one bad file does not block the others, and returns the first error.
    fn update(&mut self, progress: Progress, now: Timestamp) -> io::Result<()> {
        let mut stale_statuses = BTreeSet::new();
        let mut stale_objects = std::mem::take(&mut self.kept);
        if self.written.is_none() {
            find_files(&self.directory.join(STATUSES), &mut stale_statuses)?;
            find_files(&self.directory.join(RESOURCES), &mut stale_objects)?;
        }
        let earlier = self.written.take().unwrap_or_default();
        let mut result = Ok(());
        for key in progress
            .statuses_changed_since(&earlier)
            .into_iter()
            .collect::<BTreeSet<_>>()
        {
            let path = self.path(STATUSES, &key);
            let Some(declared) = progress.newest.statuses.get(&key) else {
                stale_statuses.insert(path);
                continue;
            };
            stale_statuses.remove(&path);
            let previous = read(&path).as_object().cloned().unwrap_or_default();
            let fields = merged_status(declared, &progress.applying(&key, declared, &previous));
            result = result.and(replace(
                &path,
                Value::Object(with_transition_times(&fields, &previous, now)),
            ));
        }
        for key in progress.newest.objects_changed_since(&earlier.newest) {
            let path = self.path(RESOURCES, &key);
            let Some(declared) = progress.newest.objects.get(&key) else {
                stale_objects.insert(path);
                continue;
            };
            stale_objects.remove(&path);
            result = result.and(replace(&path, annotated_manifest(declared)));
        }
        let is_kept = |path: &PathBuf| skipped_unit(&progress.newest, &read(path)).is_some();
        (self.kept, stale_objects) = stale_objects.into_iter().partition(is_kept);
        for path in stale_statuses.iter().chain(&stale_objects) {
            result = result.and(self.remove(path));
        }
        self.written = Some(progress);
        result
    }

    fn path(&self, root: &str, key: &ObjectKey) -> PathBuf {
        let directory = self
            .directory
            .join(root)
            .join(segment(&key.resource))
            .join(segment(&key.namespace));
        directory.join(format!("{}.yaml", segment(&key.name)))
    }

    /// Removes a file, and the directories that it leaves empty.
    fn remove(&self, path: &Path) -> io::Result<()> {
        match fs::remove_file(path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        for parent in path.ancestors().skip(1).take_while(|parent| *parent != self.directory) {
            if fs::remove_dir(parent).is_err() {
                break;
            }
        }
        Ok(())
    }
}

/// Turns a name into one part of a path. No API server has validated the names in a manifest directory.
fn segment(name: &str) -> String {
    let mut segment = String::new();
    for (index, byte) in name.bytes().enumerate() {
        if byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_') || (byte == b'.' && index > 0) {
            segment.push(char::from(byte));
        } else {
            segment.push_str(&format!("%{byte:02X}"));
        }
    }
    if segment.len() > MAX_SEGMENT_BYTES {
        segment.replace_range(
            MAX_SEGMENT_BYTES / 2..,
            &format!("%{}", Digest::compute(name.as_bytes())),
        );
    }
    segment
}

fn find_files(directory: &Path, found: &mut BTreeSet<PathBuf>) -> io::Result<()> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    for entry in entries {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            find_files(&entry.path(), found)?;
        } else {
            found.insert(entry.path());
        }
    }
    Ok(())
}

/// Reads a file that was written earlier. A missing or damaged one is `null`, and is replaced.
fn read(path: &Path) -> Value {
    fs::read(path)
        .ok()
        .and_then(|text| haptic_util::yaml::decode(&text).ok())
        .unwrap_or_default()
}

fn replace(path: &Path, mut document: Value) -> io::Result<()> {
    if read(path) == document {
        return Ok(());
    }
    document.sort_all_objects();
    let text = haptic_api::yaml::write(&document).map_err(io::Error::other)?;
    files::replace(path, text.as_bytes(), |path| {
        let file = AtomicFile::new(path);
        if document["kind"] == "Secret" {
            file.owner_only()
        } else {
            file
        }
    })
}
