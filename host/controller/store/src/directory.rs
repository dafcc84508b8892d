//! Loads objects from manifests in directories, files and streams.
//!
//! A scan returns all objects and the changes since the previous scan. It rereads only files whose stamp (time, size,
//! inode) changed. [`DirectorySource::rescan`] checks only the notified paths.
//!
//! An invalid object keeps its last valid version. While a file has a document that cannot be identified, none of its
//! objects are deleted. Removing a file deletes its objects, but an unreadable or emptied file does not. With
//! [`DirectorySource::with_last_good`] this also holds across restarts.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    fs::File,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use haptic_model::{Finding, FindingCode, Severity};
use imbl::OrdMap;
use thiserror::Error;

use crate::{RawChange, RawKey, RawObject};

mod chart_values;
mod documents;
mod encoding;
mod last_good;
mod library;
mod manifest;
mod streams;
mod tree;
mod watch;

pub use chart_values::VALUES_FILE;
pub use library::template_file;
pub use manifest::{SkippedContent, SkippedManifest, default_namespace};
pub use tree::{LIBRARY_MANIFEST, library_manifest};
pub use watch::{Notified, WatchDirectoryError, Watcher};

use last_good::LastGood;
pub use last_good::recorded_manifests;
use manifest::Parsed;
use tree::{FileStamp, Read};

/// A source that reads all manifests in a set of directory trees.
pub struct DirectorySource {
    roots: Vec<PathBuf>,
    files: BTreeMap<FileId, FileState>,
    /// Findings about directories and symlinks, by path.
    walk_findings: BTreeMap<FileId, Finding>,
    /// All declarations of each object, with the winning one first.
    claims: HashMap<RawKey, Vec<(Location, Arc<RawObject>)>>,
    contested: BTreeSet<RawKey>,
    objects: RawObjects,
    last_good: Option<LastGood>,
    /// Whether the records in `last_good` have been loaded.
    is_restored: bool,
    /// The errors of the paths that [`Scan::unknown`] lists. `None` once a scan has had none.
    unknown: Option<BTreeMap<FileId, Finding>>,
}

/// Objects by their key. Clones share the content.
pub type RawObjects = OrdMap<RawKey, Arc<RawObject>>;

/// The state after a scan, and the changes since the previous one.
#[derive(Clone, Debug, Default)]
pub struct Scan {
    pub objects: RawObjects,
    /// The changes since the previous scan. The first scan reports every object.
    pub changes: Vec<RawChange>,
    /// All current findings, sorted.
    pub findings: Vec<Finding>,
    /// The manifests that have no object because of an error. An object may keep an earlier version of one.
    pub skipped: Vec<Arc<SkippedManifest>>,
    /// The errors of the paths that could not be read or parsed from the first scan on, and have no last valid version.
    /// Any object may be missing until this is empty. It then stays empty.
    pub unknown: Vec<Finding>,
}

#[derive(Debug, Error)]
#[error("failed to open `{path}`; check that the manifests exist and are readable")]
pub struct OpenDirectoryError {
    pub path: PathBuf,
    #[source]
    source: io::Error,
}

/// A file, identified by its root's index and its path. Files in earlier roots sort first and therefore win.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct FileId {
    root: usize,
    path: Arc<Path>,
}

/// The location of a declaration: the file, and the index among its objects.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Location {
    file: FileId,
    position: usize,
}

#[derive(Default)]
struct FileState {
    stamp: Option<FileStamp>,
    objects: Vec<Arc<RawObject>>,
    findings: Vec<Finding>,
    skipped: Vec<Arc<SkippedManifest>>,
    /// Whether the file's record in [`LastGood`] matches `objects`.
    is_saved: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ReadPolicy<'a> {
    /// Skip the file if its stamp is unchanged.
    IfStampChanged,
    /// Read the file regardless of its stamp, because a notification named it.
    Always,
    /// Read a file that changed in place only if it resolves to one of these paths. Any other may be open for writing, and incomplete.
    IfNewOrLinkedTo(&'a [PathBuf]),
}

/// The name of a file that keeps its directory from being read for manifests, such as the state directory.
pub const SKIP_MARKER: &str = ".haptic-skip";

/// Returns the valid objects of a manifest that is not in a file. `name` is its name in findings.
pub fn parse_manifest(name: &str, text: &str) -> Vec<RawObject> {
    manifest::parse(&name.into(), text).objects
}

/// Returns the decoded text of the manifest that a finding names, for an excerpt.
pub fn manifest_text(file: &str) -> Option<String> {
    let path = Path::new(file);
    let is_snippet = path
        .extension()
        .is_some_and(|extension| extension == library::SNIPPET_EXTENSION);
    match (tree::is_manifest(path) || is_snippet || streams::content(path).is_some()).then(|| tree::read(path))? {
        Read::Text { text, .. } => Some(text),
        Read::Gone | Read::Failed { .. } => None,
    }
}

// === impl DirectorySource ===

impl DirectorySource {
    /// Creates a source on directories and files, without reading them yet. `-` and pipes are read now, and only once.
    /// If several paths declare the same object, the earliest one wins. A path inside an earlier directory is read only
    /// once.
    pub fn open(paths: impl IntoIterator<Item = impl Into<PathBuf>>) -> Result<Self, OpenDirectoryError> {
        let mut roots: Vec<PathBuf> = Vec::new();
        let mut real: Vec<PathBuf> = Vec::new();
        for path in paths {
            let path: PathBuf = path.into();
            let failed = |source| OpenDirectoryError {
                path: path.clone(),
                source,
            };
            if let Some(name) = streams::capture(&path).map_err(failed)? {
                roots.extend((!roots.contains(&name)).then_some(name));
                continue;
            }
            let canonical = path.canonicalize().map_err(failed)?;
            let is_file = canonical.is_file();
            if is_file {
                File::open(&canonical).map(drop)
            } else {
                canonical.read_dir().map(drop)
            }
            .map_err(failed)?;
            // A directory does not cover a file that its walk would skip.
            let is_walked = !is_file || (tree::is_manifest(&path) && !path.file_name().is_some_and(tree::is_skipped));
            if !real
                .iter()
                .any(|known| canonical == *known || (is_walked && canonical.starts_with(known)))
            {
                real.push(canonical);
                roots.push(path);
            }
        }
        Ok(Self {
            roots,
            files: BTreeMap::new(),
            walk_findings: BTreeMap::new(),
            claims: HashMap::new(),
            contested: BTreeSet::new(),
            objects: OrdMap::new(),
            last_good: None,
            is_restored: false,
            unknown: Some(BTreeMap::new()),
        })
    }

    /// Saves the last valid objects of every file in `directory`. The first scan restores them from there.
    #[must_use]
    pub fn with_last_good(self, directory: PathBuf) -> Self {
        Self {
            last_good: Some(LastGood::new(directory)),
            ..self
        }
    }

    /// Checks every file for changes.
    pub fn scan(&mut self) -> Scan {
        let mut touched = BTreeSet::new();
        if !std::mem::replace(&mut self.is_restored, true) {
            self.restore(&mut touched);
        }
        for (root, path) in self.roots.clone().into_iter().enumerate() {
            self.scan_path(
                &FileId {
                    root,
                    path: path.into(),
                },
                ReadPolicy::IfStampChanged,
                &mut touched,
            );
        }
        self.resolve_touched(touched)
    }

    /// Checks only the notified paths for changes.
    pub fn rescan(&mut self, notified: &Notified) -> Scan {
        let Notified::Paths(paths) = notified else {
            return self.scan();
        };
        let mut locations = Vec::new();
        let mut outside = Vec::new();
        for path in paths {
            let Some((root, below)) = self.locate(path) else {
                // The path is beside a file that is a root, or it is the target of a symlink. A replaced symlink or
                // directory may change any file.
                if path.symlink_metadata().is_ok_and(|metadata| !metadata.is_file()) {
                    return self.scan();
                }
                outside.push(path.canonicalize().unwrap_or_else(|_| path.clone()));
                continue;
            };
            // The kubelet updates a mounted ConfigMap or Secret by renaming this symlink.
            if below.ends_with("..data") {
                return self.scan();
            }
            if !below.iter().any(tree::is_skipped) {
                locations.extend(self.affected_by(root, below));
            }
        }
        let mut touched = BTreeSet::new();
        for location in &locations {
            self.scan_path(location, ReadPolicy::Always, &mut touched);
        }
        for root in (0..self.roots.len()).filter(|_| !outside.is_empty()) {
            self.scan_path(
                &self.file_id(root, Path::new("")),
                ReadPolicy::IfNewOrLinkedTo(&outside),
                &mut touched,
            );
        }
        self.resolve_touched(touched)
    }

    /// Returns the root that contains a notified path, and the rest of the path. Notified paths are absolute, even if
    /// the root is not.
    fn locate<'a>(&self, path: &'a Path) -> Option<(usize, &'a Path)> {
        let below = |root: &PathBuf| path.strip_prefix(std::path::absolute(root).ok()?).ok();
        self.roots
            .iter()
            .enumerate()
            .find_map(|(index, root)| Some((index, below(root)?)))
    }

    /// Returns the paths to scan after a change. The files of a library directory are all part of its manifest.
    fn affected_by(&self, root: usize, below: &Path) -> Vec<FileId> {
        let manifests =
            |directory: &Path| tree::LIBRARY_MANIFESTS.map(|name| self.file_id(root, &directory.join(name)));
        let is_library = |directory: &&Path| manifests(directory).iter().any(|manifest| manifest.path.exists());
        let former = below
            .parent()
            .filter(|_| tree::LIBRARY_MANIFESTS.iter().any(|name| below.ends_with(name)));
        match below.ancestors().filter(is_library).last().or(former) {
            Some(directory) => manifests(directory)
                .into_iter()
                .chain([self.file_id(root, directory)])
                .collect(),
            None => vec![self.file_id(root, below)],
        }
    }

    fn file_id(&self, root: usize, below: &Path) -> FileId {
        // Joining an empty path would append a slash, which the path of a file must not have.
        let path = if below.as_os_str().is_empty() {
            self.roots[root].clone()
        } else {
            self.roots[root].join(below)
        };
        FileId {
            root,
            path: path.into(),
        }
    }

    /// Starts watching the directories. Scan once afterwards, so that no change is missed.
    pub fn watch(&self) -> Result<Watcher, WatchDirectoryError> {
        let targets = self.files.keys().filter_map(|file| {
            let target = file.path.canonicalize().ok()?;
            let parent = target.parent()?.to_owned();
            (!self
                .roots
                .iter()
                .any(|root| root.canonicalize().is_ok_and(|root| parent.starts_with(root))))
            .then_some(parent)
        });
        // Editors replace a file by renaming another, which only the watch of its directory sees.
        let files = self.roots.iter().filter(|root| root.is_file());
        let both = files
            .flat_map(|file| [std::path::absolute(file), file.canonicalize()])
            .flatten();
        let parents = both.filter_map(|file| file.parent().map(Path::to_owned));
        let directories: Vec<_> = self.roots.iter().filter(|root| root.is_dir()).cloned().collect();
        // A second watch would replace the recursive one.
        let is_watched = |parent: &PathBuf| {
            let inside = |root: &PathBuf| Some(parent.canonicalize().ok()?.starts_with(root.canonicalize().ok()?));
            directories.iter().any(|root| inside(root) == Some(true))
        };
        Watcher::start(
            &directories,
            &targets.chain(parents.filter(|parent| !is_watched(parent))).collect(),
        )
    }

    /// Scans a file, or a directory recursively.
    fn scan_path(&mut self, location: &FileId, policy: ReadPolicy<'_>, touched: &mut BTreeSet<RawKey>) {
        let below = |id: &FileId| id.root == location.root && id.path.starts_with(&location.path);
        let is_root = *self.roots[location.root] == *location.path;
        let walk = tree::walk(&self.roots[location.root], &location.path);
        let mut known: BTreeSet<FileId> = self
            .files
            .range(location.clone()..)
            .map(|(id, _)| id)
            .take_while(|id| below(id))
            .cloned()
            .collect();
        let stale: Vec<FileId> = self
            .walk_findings
            .range(location.clone()..)
            .map(|(id, _)| id)
            .take_while(|id| below(id))
            .cloned()
            .collect();
        for id in stale {
            self.walk_findings.remove(&id);
            self.mark_known(&id);
        }
        for (path, mut problem) in walk.problems {
            let id = FileId {
                root: location.root,
                path: path.into(),
            };
            if problem.keeps_last_good || (is_root && id.path == location.path) {
                let kept = known.extract_if(.., |file| file.path.starts_with(&id.path));
                let count = kept.map(|file| self.files[&file].objects.len()).sum();
                note_kept(&mut problem.finding, count);
                // Only root can read that directory of a file system, and it has no manifests.
                if count == 0 && !id.path.ends_with("lost+found") {
                    self.mark_unknown(&id, &problem.finding);
                }
            }
            self.walk_findings.insert(id, problem.finding);
        }
        for (path, stamp) in walk.files {
            let id = FileId {
                root: location.root,
                path: path.into(),
            };
            known.remove(&id);
            let previous = self.files.get(&id).and_then(|file| file.stamp);
            let is_due = match (policy, previous) {
                (ReadPolicy::Always, _) if id.path == location.path => true,
                (ReadPolicy::IfNewOrLinkedTo(targets), Some(previous)) if previous.is_same_file(&stamp) => {
                    previous != stamp && id.path.canonicalize().is_ok_and(|real| targets.contains(&real))
                }
                _ => previous != Some(stamp),
            };
            if is_due {
                self.read(&id, touched);
            }
        }
        for removed in known {
            self.forget(&removed, touched);
        }
    }

    /// Loads the saved objects, as if the previous process had never stopped.
    fn restore(&mut self, touched: &mut BTreeSet<RawKey>) {
        let records = self.last_good.as_ref().map(|last_good| last_good.restore(&self.roots));
        for (id, objects) in records.unwrap_or_default() {
            self.claim(&id, &objects, touched);
            self.files.insert(
                id,
                FileState {
                    objects,
                    is_saved: true,
                    ..FileState::default()
                },
            );
        }
    }

    fn read(&mut self, id: &FileId, touched: &mut BTreeSet<RawKey>) {
        let display_path: Arc<str> = id.path.to_string_lossy().into();
        let has_objects = self.files.get(id).is_some_and(|file| !file.objects.is_empty());
        let (stamp, parsed) = match tree::read(&id.path) {
            Read::Text { stamp, text } if has_objects && manifest::is_blank(&text) => {
                (Some(stamp), Parsed::emptied(&display_path))
            }
            Read::Text { stamp, text } if tree::is_library_manifest(&id.path) => (
                Some(stamp),
                library::pack(&id.path, manifest::parse(&display_path, &text)),
            ),
            Read::Text { stamp, text } => (Some(stamp), manifest::parse(&display_path, &text)),
            Read::Gone => return self.forget(id, touched),
            Read::Failed {
                stamp,
                message,
                hint,
                line,
            } => {
                let finding =
                    Finding::error(FindingCode::InvalidManifest, message).at(Arc::clone(&display_path), line, 0);
                (stamp, Parsed::unreadable(finding.hint(hint)))
            }
        };

        let was_unknown = self.mark_known(id);
        let has_history = !was_unknown && self.files.contains_key(id);
        let is_unknown = parsed.is_unreadable && !has_history && self.mark_unknown(id, &parsed.findings[0]);

        let previous = self.files.remove(id).unwrap_or_default();
        let mut state = FileState {
            stamp,
            ..previous.updated(parsed)
        };
        if let Some(last_good) = self
            .last_good
            .as_ref()
            .filter(|_| !state.is_saved && !is_unknown && streams::content(&id.path).is_none())
        {
            match last_good.save(&id.path, &state.objects) {
                Ok(()) => state.is_saved = true,
                Err(error) => {
                    let message = format!("cannot save the file's valid objects for a restart: {error}");
                    let finding = Finding::warning(FindingCode::InvalidManifest, message).at(display_path, 0, 0);
                    state
                        .findings
                        .push(finding.hint("make sure that the state directory is writable and has free space"));
                }
            }
        }
        self.release(id, &previous.objects, touched);
        self.claim(id, &state.objects, touched);
        self.files.insert(id.clone(), state);
    }

    /// Records that a path has unknown content. Returns false if the source is past its start, and tolerates that.
    fn mark_unknown(&mut self, id: &FileId, error: &Finding) -> bool {
        let Some(unknown) = &mut self.unknown else { return false };
        unknown.insert(id.clone(), error.clone());
        true
    }

    /// Returns whether the path had unknown content.
    fn mark_known(&mut self, id: &FileId) -> bool {
        self.unknown
            .as_mut()
            .is_some_and(|unknown| unknown.remove(id).is_some())
    }

    fn forget(&mut self, id: &FileId, touched: &mut BTreeSet<RawKey>) {
        self.mark_known(id);
        if let Some(state) = self.files.remove(id) {
            self.release(id, &state.objects, touched);
            if let Some(last_good) = &self.last_good {
                last_good.forget(&id.path);
            }
        }
    }

    fn claim(&mut self, id: &FileId, objects: &[Arc<RawObject>], touched: &mut BTreeSet<RawKey>) {
        for (position, object) in objects.iter().enumerate() {
            let key = object.key();
            let location = Location {
                file: id.clone(),
                position,
            };
            let locations = self.claims.entry(key.clone()).or_insert_with(|| Vec::with_capacity(1));

            // Any manifest takes precedence over a class from a values file.
            let rank = (chart_values::is_chart_class(object), &location);
            let index = locations.partition_point(|(other, rival)| (chart_values::is_chart_class(rival), other) < rank);
            locations.insert(index, (location, Arc::clone(object)));
            touched.insert(key);
        }
    }

    fn release(&mut self, id: &FileId, objects: &[Arc<RawObject>], touched: &mut BTreeSet<RawKey>) {
        for (position, object) in objects.iter().enumerate() {
            let key = object.key();
            if let Some(locations) = self.claims.get_mut(&key) {
                locations.retain(|(location, _)| location.file != *id || location.position != position);
            }
            touched.insert(key);
        }
    }

    /// Determines the winning declaration of every touched object.
    fn resolve_touched(&mut self, touched: BTreeSet<RawKey>) -> Scan {
        let mut changes = Vec::new();
        for key in touched {
            let locations = self.claims.get(&key);
            if locations.is_some_and(|locations| locations.len() > 1) {
                self.contested.insert(key.clone());
            } else {
                self.contested.remove(&key);
            }
            match locations
                .and_then(|locations| locations.first())
                .map(|(_, object)| object)
            {
                Some(winner) => {
                    if self.objects.get(&key).is_none_or(|object| !Arc::ptr_eq(object, winner)) {
                        changes.push(RawChange::Upsert(Arc::clone(winner)));
                        self.objects.insert(key, Arc::clone(winner));
                    }
                }
                None => {
                    self.claims.remove(&key);
                    if self.objects.remove(&key).is_some() {
                        changes.push(RawChange::Delete(key));
                    }
                }
            }
        }

        self.unknown.take_if(|unknown| unknown.is_empty());
        Scan {
            objects: self.objects.clone(),
            changes,
            findings: self.findings(),
            skipped: self.files.values().flat_map(|file| &file.skipped).cloned().collect(),
            unknown: self.unknown.iter().flat_map(BTreeMap::values).cloned().collect(),
        }
    }

    fn findings(&self) -> Vec<Finding> {
        let files = self.files.values().flat_map(|file| file.findings.iter().cloned());
        let mut findings: Vec<Finding> = files.chain(self.walk_findings.values().cloned()).collect();
        for key in &self.contested {
            let mut locations = self.claims[key].iter().map(|(_, object)| object);
            let Some(winner) = locations.next() else { continue };
            for loser in locations {
                if chart_values::is_chart_class(loser) && chart_values::is_same_class(loser, winner) {
                    continue;
                }

                let message = format!(
                    "this declaration is ignored because the object is also declared in {}",
                    winner.source
                );
                let source = &loser.source;
                findings.push(
                    Finding::warning(FindingCode::DuplicateObject, message)
                        .about(Some(loser.reference()))
                        .at(Arc::clone(&source.file), source.line, source.column)
                        .hint("remove or rename one of the two"),
                );
            }
        }
        findings.sort_by(|a, b| (&a.location, a).cmp(&(&b.location, b)));
        findings
    }
}

// === impl FileState ===

impl FileState {
    /// Returns the state after reparsing the file. Objects that are now broken keep their last valid version.
    fn updated(&self, parsed: Parsed) -> Self {
        let Parsed {
            objects,
            mut findings,
            rejected,
            has_unidentified,
            skipped,
            is_unreadable: _,
        } = parsed;
        // Iterate in reverse, because the first of two declarations wins.
        let previous: HashMap<RawKey, &Arc<RawObject>> =
            self.objects.iter().rev().map(|old| (old.key(), old)).collect();
        let reuse = |object: RawObject| match previous.get(&object.key()) {
            Some(old) if old.is_same(&object) => Arc::clone(old),
            _ => Arc::new(object),
        };
        let mut objects: Vec<Arc<RawObject>> = objects.into_iter().map(reuse).collect();
        let valid = objects.len();
        if has_unidentified || !rejected.is_empty() {
            let present: HashSet<RawKey> = objects.iter().map(|object| object.key()).collect();
            let is_kept = |key: RawKey| !present.contains(&key) && (has_unidentified || rejected.contains(&key));
            objects.extend(self.objects.iter().filter(|old| is_kept(old.key())).cloned());
        }
        if let Some(error) = findings.iter_mut().find(|finding| finding.severity == Severity::Error) {
            note_kept(error, objects.len() - valid);
        }
        let is_unchanged = objects.len() == self.objects.len()
            && objects
                .iter()
                .zip(&self.objects)
                .all(|(new, old)| new.json() == old.json() && new.source == old.source);
        Self {
            stamp: self.stamp,
            objects,
            findings,
            skipped: skipped.into_iter().map(Arc::new).collect(),
            is_saved: self.is_saved && is_unchanged,
        }
    }
}

/// Appends to an error the number of objects that keep their last valid version.
fn note_kept(error: &mut Finding, count: usize) {
    match count {
        0 => {}
        1 => error.message.push_str("; 1 object keeps its last valid version"),
        _ => error
            .message
            .push_str(&format!("; {count} objects keep their last valid version")),
    }
}

#[cfg(test)]
mod tests;
