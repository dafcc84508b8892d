//! HAProxy's file tree: staging, hard-linked backups, renames with the configuration last, and restores.

mod digests;
mod patch_cache;
mod reversals;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    io::Write as _,
    os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
};

use bytes::Bytes;
use haptic_agent_api::{ApplyManifest, ManifestFile, PatchRange};
use haptic_model::{CONFIG_PATH, Content, Digest, FileKind, FilePath, Splice};
use rustix::fs::{CWD, RenameFlags, renameat_with};

use crate::{
    AgentError,
    record::{Journal, PreviousFile, Record},
    tree::{
        digests::{FileDigests, list_digest},
        patch_cache::PatchCache,
        reversals::Reversals,
    },
};

/// The number of bytes that are collected from chunks for one system call.
const WRITE_BYTES: usize = 256 << 10;

/// The file set on disk, with its staging and backup directories on the same file system.
#[derive(Debug)]
pub(crate) struct Tree {
    base: PathBuf,
    stage: PathBuf,
    backup: PathBuf,
    /// The digest of every file in the set, as last written or hashed.
    pub(crate) files: FileDigests,
    next_backup: u64,
    released: Vec<u64>,
    patches: PatchCache,
    reversals: Reversals,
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
    /// Already verified against the manifest.
    content: Content,
    /// The content that was patched, unless the file was sent whole.
    base: Option<Content>,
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
        let stage = agent_dir.join("stage");
        let backup = agent_dir.join("backup");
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
            files: FileDigests::default(),
            next_backup: 0,
            released: Vec::new(),
            patches: PatchCache::default(),
            reversals: Reversals::default(),
        };
        tree.rehash()?;
        Ok(tree)
    }

    pub(crate) fn base(&self) -> &Path {
        &self.base
    }

    /// Returns the digest that the tree will have after these changes.
    pub(crate) fn digest_after(&self, changes: &Changes) -> Digest {
        let written = changes
            .written
            .iter()
            .map(|written| (&written.path, Some(written.digest)));
        self.files.digest_after(
            &changes
                .removed
                .iter()
                .map(|path| (path, None))
                .chain(written)
                .collect::<Vec<_>>(),
        )
    }

    /// Returns whether this is the tree's digest. Earlier releases recorded a list of SHA-256 digests at any size.
    pub(crate) fn has_digest(&self, digest: Digest) -> bool {
        self.files.digest_after(&[]) == digest
            || self
                .hash(|content| Digest::compute(&content))
                .is_ok_and(|files| list_digest(&files) == digest)
    }

    /// Reads and hashes every file of the tree.
    pub(crate) fn rehash(&mut self) -> Result<(), AgentError> {
        let files = self.hash(|content| Content::from(Bytes::from(content)).digest())?;
        self.files.replace(files);
        Ok(())
    }

    fn hash(&self, digest: impl Fn(Vec<u8>) -> Digest) -> Result<BTreeMap<FilePath, Digest>, AgentError> {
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
                    files.insert(path, digest(content));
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
        &self,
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
                if !self.has_by_sha256(file) {
                    missing.push(file.path.clone());
                }
                continue;
            };
            match self.content(file, part) {
                Ok(written) if self.files.get(&file.path) == Some(&written.digest) => {}
                Ok(written) => changes.written.push(written),
                // An interrupted late write has already put the file in place.
                Err(ContentError::Missing(_)) if self.has_by_sha256(file) => {}
                Err(ContentError::Missing(paths)) => missing.extend(paths),
                Err(error) => return Err(error),
            }
        }
        changes.written.sort_by_key(FileWrite::is_config);
        if !missing.is_empty() {
            return Err(ContentError::Missing(missing));
        }
        changes.removed = match &manifest.delta {
            Some(delta) => delta
                .removed
                .iter()
                .filter(|path| self.files.contains_key(*path))
                .cloned()
                .collect(),
            None => {
                let named: BTreeSet<_> = manifest.files.iter().map(|file| &file.path).collect();
                self.files
                    .keys()
                    .filter(|path| !named.contains(path))
                    .cloned()
                    .collect()
            }
        };
        Ok(changes)
    }

    /// Returns whether a large file is on disk already, although the manifest has its SHA-256.
    fn has_by_sha256(&self, file: &ManifestFile) -> bool {
        file.size >= Content::LARGE_BYTES as u64
            && self.patches.read(&self.base, &file.path).is_ok_and(|content| {
                self.files.get(&file.path) == Some(&content.digest()) && content.sha256() == file.digest
            })
    }

    fn content(&self, file: &ManifestFile, part: &Bytes) -> Result<FileWrite, ContentError> {
        let verified = |content: Content, base: Option<Content>| {
            let digest = content.digest();
            let ManifestFile {
                path, kind, sensitive, ..
            } = file;
            (content.len() as u64 == file.size && is_named(&content, digest, file.digest)).then(|| FileWrite {
                path: path.clone(),
                kind: *kind,
                sensitive: *sensitive,
                digest,
                content,
                base,
            })
        };
        let Some(patch) = file.patch else {
            return verified(part.clone().into(), None).ok_or_else(|| ContentError::Digest(file.path.clone()));
        };
        let patched = || {
            let digest = *self.files.get(&file.path)?;
            let base = self.patches.read(&self.base, &file.path).ok()?;
            let base = Some(base).filter(|base| is_named(base, digest, patch.base))?;
            verified(base.spliced(&splices(file, part)?)?, Some(base))
        };
        // The file on disk is not the base that the sender assumed, so request the full content.
        patched().ok_or_else(|| ContentError::Missing(vec![file.path.clone()]))
    }

    /// Keeps the patched files of `changes` in memory for their next patch. Call this once they are in the tree.
    pub(crate) fn cache_patched(&mut self, changes: &Changes) {
        self.patches.retain_current(&self.files);
        for written in changes.written.iter().filter(|written| written.base.is_some()) {
            self.patches.insert(&self.base, &written.path, &written.content);
        }
    }

    /// Makes those of the files that already exist readable only by their owner.
    pub(crate) fn restrict(&self, paths: &[FilePath]) -> Result<(), AgentError> {
        for path in paths.iter().filter(|path| self.files.contains_key(*path)) {
            let path = self.base.join(path.as_str());
            match fs::set_permissions(&path, fs::Permissions::from_mode(0o600)) {
                // The next drift comparison restores a missing file.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                result => result.map_err(file_error("restrict", &path))?,
            }
        }
        Ok(())
    }

    /// Writes the new content to the staging area, numbered by its position in `changes`.
    pub(crate) fn stage(&self, changes: &Changes) -> Result<(), AgentError> {
        self.stage_job(changes)()
    }

    /// Returns the work of [`Self::stage`], which may run on another thread.
    pub(crate) fn stage_job(&self, changes: &Changes) -> impl FnOnce() -> Result<(), AgentError> + use<> {
        let numbered = changes.written.iter().enumerate();
        let files: Vec<_> = numbered
            .map(|(number, file)| (self.staged(number), file.mode(), file.content.clone()))
            .collect();
        move || {
            let written = files
                .iter()
                .try_for_each(|(path, mode, content)| write_file(path, *mode, content));
            if written.is_err() {
                // Leftovers would keep a full disk full.
                for (path, ..) in &files {
                    let _ = fs::remove_file(path);
                }
            }
            written
        }
    }

    /// Returns whether the file system has ample space for so many bytes.
    pub(crate) fn has_space(&self, bytes: usize) -> bool {
        rustix::fs::statvfs(&self.stage)
            .is_ok_and(|disk| disk.f_bavail.saturating_mul(disk.f_frsize) / 4 > bytes as u64)
    }

    /// Hard-links every file that `changes` replaces or removes into the backup directory and adds it to `journal`,
    /// unless the journal already has that path.
    pub(crate) fn back_up(&mut self, changes: &Changes, journal: &mut Journal) -> Result<(), AgentError> {
        let written = changes.written.iter().map(|written| (&written.path, Some(written)));
        for (path, written) in written.chain(changes.removed.iter().map(|path| (path, None))) {
            if journal.entries.contains_key(path) {
                continue;
            }
            let before = if self.files.contains_key(path) {
                let number = self.next_backup;
                self.next_backup += 1;
                let target = self.base.join(path.as_str());
                fs::hard_link(&target, self.backup_path(number)).map_err(file_error("back up", &target))?;
                if let Some(FileWrite {
                    base: Some(base),
                    content,
                    ..
                }) = written.filter(|file| file.content.is_large())
                {
                    self.reversals
                        .candidates
                        .insert(number, (base.clone(), content.clone()));
                }
                PreviousFile::Kept(number)
            } else {
                PreviousFile::Absent
            };
            journal.entries.insert(path.clone(), before);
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
        let moved = if written.is_config() {
            replace(&staged, &target)
        } else {
            fs::rename(&staged, &target)
        };
        moved.map_err(file_error("replace", &target))?;
        self.files.set(&written.path, Some(written.digest));
        Ok(())
    }

    pub(crate) fn remove(&mut self, path: &FilePath) -> Result<(), AgentError> {
        let target = self.base.join(path.as_str());
        remove_if_exists(&target)?;
        self.files.set(path, None);
        Ok(())
    }

    /// Restores the files in a journal. It can be repeated after a crash, because the backups are kept until they are
    /// released.
    pub(crate) fn restore(&mut self, journal: &Journal) -> Result<(), AgentError> {
        for (path, before) in &journal.entries {
            let target = self.base.join(path.as_str());
            match before {
                PreviousFile::Absent => {
                    remove_if_exists(&target)?;
                    self.files.set(path, None);
                }
                PreviousFile::Kept(number) => {
                    let backup_path = self.backup_path(*number);
                    let link = self.stage.join("restore");
                    remove_if_exists(&link)?;
                    create_parent(&target)?;
                    fs::hard_link(&backup_path, &link).map_err(file_error("link", &backup_path))?;
                    fs::rename(&link, &target).map_err(file_error("restore", &target))?;
                    // Renaming onto another hard link of the same file is a no-op that leaves the source in place.
                    remove_if_exists(&link)?;
                    let content = patch_cache::read(&target).map_err(file_error("read", &target))?;
                    self.files.set(path, Some(content.digest()));
                }
            }
        }
        Ok(())
    }

    /// Returns the total size of backups.
    pub(crate) fn backup_bytes(&self, backups: impl Iterator<Item = u64>) -> u64 {
        backups
            .filter_map(|number| fs::metadata(self.backup_path(number)).ok())
            .map(|file| file.len())
            .sum()
    }

    /// Marks backups for deletion by [`Self::delete_released`].
    pub(crate) fn release(&mut self, backups: impl Iterator<Item = u64>) {
        for number in backups {
            self.reversals.forget(number);
            self.released.push(number);
        }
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

// === impl FileWrite ===

impl FileWrite {
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.content
    }

    fn mode(&self) -> u32 {
        match self.kind {
            _ if self.sensitive => 0o600,
            // These files hold private keys or are stored alongside them.
            FileKind::Cert | FileKind::Ca | FileKind::Crl => 0o600,
            FileKind::Config | FileKind::Map | FileKind::CrtList | FileKind::General => 0o644,
        }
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

    /// Moves the patched files that no runtime command for single entries reads into changes of their own, if `is_wanted`
    /// accepts their total size. These come last, so they must include a changed configuration.
    pub(crate) fn split_patched(&mut self, is_wanted: impl FnOnce(usize) -> bool) -> Option<Self> {
        let is_moved = |written: &FileWrite| {
            written.base.is_some() && matches!(written.kind, FileKind::Config | FileKind::Map | FileKind::CrtList)
        };
        let bytes = self
            .written
            .iter()
            .filter(|file| is_moved(file))
            .map(|file| file.content.len())
            .sum();
        (self.written.iter().all(|file| is_moved(file) || !file.is_config()) && is_wanted(bytes)).then(|| Self {
            written: self.written.extract_if(.., |file| is_moved(file)).collect(),
            removed: Vec::new(),
        })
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

pub(crate) fn write_file(path: &Path, mode: u32, content: &Content) -> Result<(), AgentError> {
    let create = || {
        fs::OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(mode)
            .open(path)
    };
    let file = match create() {
        // The leftover of a failed apply would keep its own permissions.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => fs::remove_file(path).and_then(|()| create()),
        created => created,
    };
    let written = file.and_then(|file| {
        let mut file = io::BufWriter::with_capacity(content.len().min(WRITE_BYTES), file);
        content.chunks().try_for_each(|chunk| file.write_all(chunk))?;
        file.flush()
    });
    written.map_err(file_error("write", path))
}

/// Returns whether the digest `named` from a manifest identifies `content`, whose own digest is `digest`. A large file
/// may also be identified by its SHA-256.
fn is_named(content: &Content, digest: Digest, named: Digest) -> bool {
    digest == named || (content.is_large() && content.sha256() == named)
}

/// Returns the splices of a patch, or `None` if it does not fit its part.
fn splices(file: &ManifestFile, part: &Bytes) -> Option<Vec<Splice>> {
    let mut rest = part.clone();
    let splice = |range: PatchRange| {
        let start = usize::try_from(range.offset).ok()?;
        let length = usize::try_from(range.length).ok()?;
        let end = start.checked_add(usize::try_from(range.replaced).ok()?)?;
        (length <= rest.len()).then(|| Splice {
            range: start..end,
            text: rest.split_to(length),
        })
    };
    file.ranges().map(splice).collect()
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

    use rustix::thread::{CapabilitySet, CapabilitySets, capabilities, set_capabilities};

    use super::*;

    #[test]
    fn accepts_the_digest_that_an_earlier_release_recorded() {
        let base = tempfile::tempdir().unwrap();
        let mut framer = haptic_model::Framer::default();
        for number in 100..300 {
            let content = vec![b'x'; if number == 100 { Content::LARGE_BYTES } else { 1 }];
            fs::write(base.path().join(number.to_string()), &content).unwrap();
            framer
                .field(number.to_string())
                .field(Digest::compute(&content).as_bytes());
        }
        let tree = Tree::open(base.path()).unwrap();
        let recorded = framer.finish();
        assert!(tree.has_digest(recorded) && !tree.has_digest(Digest::compute(b"")));
    }

    #[test]
    fn rejects_a_patch_that_reaches_past_the_end_of_the_file() {
        let base = tempfile::tempdir().unwrap();
        fs::write(base.path().join("file"), "short").unwrap();
        let tree = Tree::open(base.path()).unwrap();
        for (offset, replaced) in [(5, 0), (6, 0), (5, 1), (u64::MAX, 0), (u64::MAX, 1), (1, u64::MAX)] {
            let file = ManifestFile {
                path: FilePath::new("file").unwrap(),
                digest: Digest::compute(b"shortnew"),
                size: 8,
                kind: FileKind::General,
                sensitive: false,
                patch: Some(haptic_agent_api::FilePatch {
                    base: Digest::compute(b"short"),
                    offset,
                    replaced,
                    length: 3,
                }),
                further_ranges: Vec::new(),
            };
            let is_valid = (offset, replaced) == (5, 0);
            assert_eq!(
                tree.content(&file, &"new".into()).is_ok(),
                is_valid,
                "{replaced} bytes at {offset}"
            );
        }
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
        set_capabilities(
            None,
            CapabilitySets {
                effective: CapabilitySet::empty(),
                ..before
            },
        )
        .unwrap();
        let tree = Tree::open(base.path());
        set_capabilities(None, before).unwrap();
        assert_eq!(
            tree.unwrap().files.keys().map(FilePath::as_str).collect::<Vec<_>>(),
            [CONFIG_PATH]
        );
    }
}
