//! HAProxy's file tree: staging, hard-linked backups, renames with the configuration last, and restores.

mod patch_cache;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    io::Write as _,
    ops::Bound,
    os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
};

use bytes::Bytes;
use haptic_agent_api::{ApplyManifest, ManifestFile};
use haptic_model::{CONFIG_PATH, Digest, FileKind, FilePath};
use rustix::fs::{CWD, RenameFlags, renameat_with};

use crate::{
    AgentError,
    record::{Before, Journal, Record, tree_digest},
    tree::patch_cache::{PatchCache, Patched},
};

/// The file set on disk, with its staging and backup directories on the same file system.
#[derive(Debug)]
pub(crate) struct Tree {
    base: PathBuf,
    stage: PathBuf,
    backup: PathBuf,
    /// The digest of every file in the set, as last written or hashed.
    pub(crate) files: BTreeMap<FilePath, Digest>,
    next_backup: u64,
    released: Vec<u64>,
    patches: PatchCache,
}

/// The files that an apply writes and removes.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    /// Files to write, with the configuration last.
    pub(crate) written: Vec<FileWrite>,
    pub(crate) removed: Vec<FilePath>,
}

#[derive(Debug)]
pub(crate) struct FileWrite {
    pub(crate) path: FilePath,
    pub(crate) kind: FileKind,
    sensitive: bool,
    pub(crate) digest: Digest,
    /// Already verified against `digest`.
    content: Content,
}

#[derive(Debug)]
enum Content {
    Full(Bytes),
    Patched(Patched),
}

/// File content that is missing or does not match the manifest.
#[derive(Debug)]
pub(crate) enum ContentError {
    /// The controller must send the full content of these paths.
    Missing(Vec<FilePath>),
    /// The uploaded content of this path does not match its digest.
    Digest(FilePath),
}

// === impl Tree ===

impl Tree {
    /// Creates the directories, empties the staging area and hashes every file.
    pub(crate) fn open(base: &Path) -> Result<Self, AgentError> {
        let agent_dir = base.join(".haptic");
        let (stage, backup) = (agent_dir.join("stage"), agent_dir.join("backup"));
        if stage.exists() {
            fs::remove_dir_all(&stage).map_err(file_error("empty", &stage))?;
        }
        for directory in [&stage, &backup] {
            fs::create_dir_all(directory).map_err(file_error("create", directory))?;
        }
        let mut tree = Self {
            base: base.to_owned(),
            stage,
            backup,
            files: BTreeMap::new(),
            next_backup: 0,
            released: Vec::new(),
            patches: PatchCache::default(),
        };
        tree.files = tree.hash()?;
        Ok(tree)
    }

    pub(crate) fn base(&self) -> &Path {
        &self.base
    }

    pub(crate) fn digest(&self) -> Digest {
        tree_digest(&self.files)
    }

    /// Reads and hashes every file of the tree.
    pub(crate) fn hash(&self) -> Result<BTreeMap<FilePath, Digest>, AgentError> {
        let mut files = BTreeMap::new();
        let mut directories = vec![(self.base.clone(), String::new())];
        while let Some((directory, prefix)) = directories.pop() {
            let entries = match fs::read_dir(&directory) {
                Err(error) if directory != self.base && is_inaccessible(&error) => continue,
                listed => listed.map_err(file_error("list", &directory))?,
            };
            for entry in entries {
                let entry = entry.map_err(file_error("list", &directory))?;
                let kind = entry.file_type().map_err(file_error("stat", &entry.path()))?;
                let name = format!("{prefix}{}", entry.file_name().to_string_lossy());
                // Names that are not valid in a file set, including dot files, do not belong to the agent.
                let Ok(path) = FilePath::new(&name) else { continue };
                if kind.is_dir() {
                    directories.push((entry.path(), format!("{name}/")));
                } else if kind.is_file() {
                    let content = match fs::read(entry.path()) {
                        Err(error) if is_inaccessible(&error) => continue,
                        read => read.map_err(file_error("read", &entry.path()))?,
                    };
                    files.insert(path, Digest::of(&content));
                }
            }
        }
        Ok(files)
    }

    /// Deletes backups that no journal references, and continues numbering after the highest one that remains.
    pub(crate) fn sweep_backups(&mut self, record: &Record) -> Result<(), AgentError> {
        let needed: BTreeSet<u64> = record.undo.backups().chain(record.to_lkg.backups()).collect();
        self.next_backup = needed.last().map_or(0, |last| last + 1);
        for entry in fs::read_dir(&self.backup).map_err(file_error("list", &self.backup))? {
            let entry = entry.map_err(file_error("list", &self.backup))?;
            let number = entry.file_name().to_str().and_then(|name| name.parse().ok());
            if number.is_none_or(|number: u64| !needed.contains(&number)) {
                fs::remove_file(entry.path()).map_err(file_error("remove", &entry.path()))?;
            }
        }
        Ok(())
    }

    /// Computes the changes needed to match a manifest, without writing anything. Only content that is needed is
    /// verified.
    pub(crate) fn compare(
        &mut self,
        manifest: &ApplyManifest,
        parts: &BTreeMap<FilePath, Bytes>,
    ) -> Result<Changes, ContentError> {
        let mut changes = Changes::default();
        let mut missing = Vec::new();
        for file in manifest.listed_files() {
            if self.files.get(&file.path) == Some(&file.digest) {
                continue;
            }
            let Some(part) = parts.get(&file.path) else {
                missing.push(file.path.clone());
                continue;
            };
            match self.content(file, part) {
                Ok(content) => {
                    changes.written.push(FileWrite {
                        path: file.path.clone(),
                        kind: file.kind,
                        sensitive: file.sensitive,
                        digest: file.digest,
                        content,
                    });
                }
                Err(ContentError::Missing(paths)) => missing.extend(paths),
                Err(error) => return Err(error),
            }
        }
        changes.written.sort_by_key(FileWrite::is_config);
        if !missing.is_empty() {
            return Err(ContentError::Missing(missing));
        }
        changes.removed = match &manifest.delta {
            Some(delta) => delta.removed.iter().filter(|path| self.files.contains_key(*path)).cloned().collect(),
            None => {
                let named: BTreeSet<_> = manifest.files.iter().map(|file| &file.path).collect();
                self.files.keys().filter(|path| !named.contains(path)).cloned().collect()
            }
        };
        Ok(changes)
    }

    fn content(&mut self, file: &ManifestFile, part: &Bytes) -> Result<Content, ContentError> {
        let content = match &file.patch {
            None => Some(Content::Full(part.clone())),
            Some(patch) if self.files.get(&file.path) == Some(&patch.base) => {
                self.patches.patch(&self.base, &file.path, patch, part).map(Content::Patched)
            }
            Some(_) => None,
        };
        content.filter(|content| content.matches(file)).ok_or_else(|| match file.patch {
            None => ContentError::Digest(file.path.clone()),
            // The file on disk is not the base that the sender assumed, so request the full content.
            Some(_) => ContentError::Missing(vec![file.path.clone()]),
        })
    }

    /// Keeps the patched files of `changes` in memory for their next patch. Call this once they are in the tree.
    pub(crate) fn cache_patched(&mut self, changes: Changes) {
        self.patches.retain_current(&self.files);
        for written in changes.written {
            if let Content::Patched(patched) = written.content {
                self.patches.insert(&self.base, written.path, patched);
            }
        }
    }

    /// Makes those of the files that already exist readable only by their owner.
    pub(crate) fn restrict(&self, paths: &[FilePath]) -> Result<(), AgentError> {
        for path in paths.iter().filter(|path| self.files.contains_key(*path)) {
            let path = self.base.join(path.as_str());
            match fs::set_permissions(&path, fs::Permissions::from_mode(0o600)) {
                // The next drift check restores a missing file.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                result => result.map_err(file_error("restrict", &path))?,
            }
        }
        Ok(())
    }

    /// Writes the new content to the staging area, numbered by its position in `changes`.
    pub(crate) fn stage(&self, changes: &Changes) -> Result<(), AgentError> {
        for (number, written) in changes.written.iter().enumerate() {
            let content = &written.content;
            let path = self.staged(number);
            let mode = match written.kind {
                _ if written.sensitive => 0o600,
                // These files hold private keys or are stored alongside them.
                FileKind::Cert | FileKind::Ca | FileKind::Crl => 0o600,
                FileKind::Config | FileKind::Map | FileKind::CrtList | FileKind::General => 0o644,
            };
            let file = fs::OpenOptions::new().write(true).create(true).truncate(true).mode(mode).open(&path);
            file.and_then(|mut file| file.write_all(content.bytes())).map_err(file_error("write", &path))?;
        }
        Ok(())
    }

    /// Hard-links every file that `changes` replaces or removes into the backup directory and adds it to `journal`,
    /// unless the journal already has that path.
    pub(crate) fn back_up(&mut self, changes: &Changes, journal: &mut Journal) -> Result<(), AgentError> {
        let changed = changes.written.iter().map(|written| &written.path).chain(&changes.removed);
        for path in changed.filter(|path| !journal.entries.contains_key(*path)).cloned().collect::<Vec<_>>() {
            let before = if self.files.contains_key(&path) {
                let number = self.next_backup;
                self.next_backup += 1;
                let target = self.base.join(path.as_str());
                fs::hard_link(&target, self.backup_path(number)).map_err(file_error("back up", &target))?;
                Before::Kept(number)
            } else {
                Before::Absent
            };
            journal.entries.insert(path, before);
        }
        Ok(())
    }

    /// Moves one staged file into the tree.
    pub(crate) fn put(&mut self, number: usize, written: &FileWrite) -> Result<(), AgentError> {
        let target = self.base.join(written.path.as_str());
        create_parent(&target)?;
        let staged = self.staged(number);
        // `replace` can leave an empty file after a power loss. That is safe only for the configuration: HAProxy does
        // not start with an empty one, but would start with an empty deny list.
        let moved = if written.is_config() { replace(&staged, &target) } else { fs::rename(&staged, &target) };
        moved.map_err(file_error("replace", &target))?;
        self.files.insert(written.path.clone(), written.digest);
        Ok(())
    }

    pub(crate) fn remove(&mut self, path: &FilePath) -> Result<(), AgentError> {
        let target = self.base.join(path.as_str());
        remove_if_exists(&target)?;
        self.files.remove(path);
        Ok(())
    }

    /// Restores the files in a journal. It can be repeated after a crash, because the backups are kept until they are
    /// released.
    pub(crate) fn restore(&mut self, journal: &Journal) -> Result<(), AgentError> {
        for (path, before) in &journal.entries {
            let target = self.base.join(path.as_str());
            match before {
                Before::Absent => {
                    remove_if_exists(&target)?;
                    self.files.remove(path);
                }
                Before::Kept(number) => {
                    let backup_path = self.backup_path(*number);
                    let link = self.stage.join("restore");
                    remove_if_exists(&link)?;
                    create_parent(&target)?;
                    fs::hard_link(&backup_path, &link).map_err(file_error("link", &backup_path))?;
                    fs::rename(&link, &target).map_err(file_error("restore", &target))?;
                    // Renaming onto another hard link of the same file is a no-op that leaves the source in place.
                    remove_if_exists(&link)?;
                    let content = fs::read(&target).map_err(file_error("read", &target))?;
                    self.files.insert(path.clone(), Digest::of(&content));
                }
            }
        }
        Ok(())
    }

    /// Returns the total size of a journal's backups.
    pub(crate) fn backup_bytes(&self, journal: &Journal) -> u64 {
        journal.backups().filter_map(|number| fs::metadata(self.backup_path(number)).ok()).map(|file| file.len()).sum()
    }

    /// Marks backups for deletion by [`Self::delete_released`].
    pub(crate) fn release(&mut self, backups: impl Iterator<Item = u64>) {
        self.released.extend(backups);
    }

    /// Deletes the released backups. This is a separate step because deleting a large file takes a millisecond, which
    /// would delay the apply.
    pub(crate) fn delete_released(&mut self) -> Result<(), AgentError> {
        for number in std::mem::take(&mut self.released) {
            remove_if_exists(&self.backup_path(number))?;
        }
        Ok(())
    }

    fn staged(&self, number: usize) -> PathBuf {
        self.stage.join(number.to_string())
    }

    fn backup_path(&self, number: u64) -> PathBuf {
        self.backup.join(number.to_string())
    }
}

// === impl Content ===

impl Content {
    fn bytes(&self) -> &[u8] {
        match self {
            Self::Full(content) => content,
            Self::Patched(patched) => &patched.content,
        }
    }

    fn matches(&self, file: &ManifestFile) -> bool {
        let digest = match self {
            Self::Full(content) => Digest::of(content),
            Self::Patched(patched) => patched.digest,
        };
        self.bytes().len() as u64 == file.size && digest == file.digest
    }
}

// === impl FileWrite ===

impl FileWrite {
    pub(crate) fn bytes(&self) -> &[u8] {
        self.content.bytes()
    }

    pub(crate) fn is_config(&self) -> bool {
        self.path.as_str() == CONFIG_PATH
    }
}

// === impl Changes ===

impl Changes {
    pub(crate) fn is_empty(&self) -> bool {
        self.written.is_empty() && self.removed.is_empty()
    }

    /// Returns the digest that the tree will have after these changes.
    pub(crate) fn resulting_digest(&self, files: &BTreeMap<FilePath, Digest>) -> Digest {
        let written = self.written.iter().map(|written| (&written.path, Some(&written.digest)));
        let changes: BTreeMap<_, _> = self.removed.iter().map(|path| (path, None)).chain(written).collect();
        let mut merged = Vec::with_capacity(files.len() + self.written.len());
        let mut start = Bound::Unbounded;
        for (path, digest) in changes {
            merged.extend(files.range::<FilePath, _>((start, Bound::Excluded(path))));
            merged.extend(digest.map(|digest| (path, digest)));
            start = Bound::Excluded(path);
        }
        merged.extend(files.range::<FilePath, _>((start, Bound::Unbounded)));
        tree_digest(merged)
    }
}

/// Atomically replaces a file that is rewritten frequently.
///
/// When a file is renamed over another, ext4 flushes it to disk immediately (`auto_da_alloc`), which amounts to 75 MB/s
/// under continuous change with 5,000 routes. `RENAME_EXCHANGE` is equally atomic and avoids the flush, but the file
/// may be empty after a power loss.
pub(crate) fn replace(new: &Path, target: &Path) -> io::Result<()> {
    match renameat_with(CWD, new, CWD, target, RenameFlags::EXCHANGE) {
        Ok(()) => fs::remove_file(new),
        // The target does not exist yet, or the file system does not support `RENAME_EXCHANGE`.
        Err(_) => fs::rename(new, target),
    }
}

/// Returns whether a file counts as absent. HAProxy cannot read what the agent cannot, so such a file is rewritten if
/// it belongs to the set and ignored otherwise.
fn is_inaccessible(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied)
}

fn create_parent(target: &Path) -> Result<(), AgentError> {
    match target.parent() {
        Some(parent) if !parent.is_dir() => fs::create_dir_all(parent).map_err(file_error("create", parent)),
        _ => Ok(()),
    }
}

fn remove_if_exists(path: &Path) -> Result<(), AgentError> {
    match fs::remove_file(path) {
        Err(source) if source.kind() != io::ErrorKind::NotFound => Err(file_error("remove", path)(source)),
        _ => Ok(()),
    }
}

pub(crate) fn file_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> AgentError {
    let path = path.to_owned();
    move |source| AgentError::File { action, path, source }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use rustix::thread::{CapabilitySet, CapabilitySets, capabilities, set_capabilities};

    use super::*;

    #[test]
    fn resulting_digest_is_that_of_the_changed_tree() {
        let path = |name: &str| FilePath::new(name).unwrap();
        let (old, new) = (Digest::of(b"old"), Digest::of(b"new"));
        let written = ["z", "d", "a", "e"].map(|name| FileWrite {
            path: path(name),
            kind: FileKind::General,
            sensitive: false,
            digest: new,
            content: Content::Full(Bytes::new()),
        });
        let changes = Changes { written: written.into(), removed: vec![path("c")] };
        let before = BTreeMap::from(["b", "c", "d", "f"].map(|name| (path(name), old)));
        let after = [("a", new), ("b", old), ("d", new), ("e", new), ("f", old), ("z", new)];
        let after = BTreeMap::from(after.map(|(name, digest)| (path(name), digest)));
        assert_eq!(changes.resulting_digest(&before), tree_digest(&after));
    }

    #[test]
    fn treats_unreadable_files_as_absent() {
        let base = tempfile::tempdir().unwrap();
        fs::write(base.path().join(CONFIG_PATH), "global").unwrap();
        fs::write(base.path().join("file"), "").unwrap();
        fs::create_dir(base.path().join("folder")).unwrap();
        for name in ["file", "folder"] {
            fs::set_permissions(base.path().join(name), fs::Permissions::from_mode(0o000)).unwrap();
        }
        // Drop this thread's capabilities, because root could read the files.
        let before = capabilities(None).unwrap();
        set_capabilities(None, CapabilitySets { effective: CapabilitySet::empty(), ..before }).unwrap();
        let tree = Tree::open(base.path());
        set_capabilities(None, before).unwrap();
        assert_eq!(tree.unwrap().files.keys().map(FilePath::as_str).collect::<Vec<_>>(), [CONFIG_PATH]);
    }
}
