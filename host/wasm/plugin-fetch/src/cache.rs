//! An on-disk module cache, keyed by digest.
//!
//! The digest is verified on every read, so a modified file counts as a miss. Signatures are stored next to the module,
//! and the caller must verify them again. A [`DataSlot`] is a small file with the digest of a data file.

use std::{
    fs::{self, Permissions},
    io,
    os::unix::fs::{DirBuilderExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
    time::SystemTime,
};

use bytes::Bytes;
use haptic_model::{Digest, File, FileKind, FilePath, Framer};
use haptic_util::AtomicFile;
use thiserror::Error;

use crate::{ImageReference, MAX_DATA_BYTES, cosign::SignedManifest, file::read_at_most};

/// Maximum total size of cached modules that are not currently in use.
const MAX_UNUSED_BYTES: u64 = 512 << 20;

/// Maximum size of a signatures file.
const MAX_SIGNATURES_BYTES: u64 = 64 << 20;

const SLOT_EXTENSION: &str = "last-good";

/// A data file of a plugin, whatever its source and version. The cache records its last good version.
#[derive(Clone, Debug)]
pub struct DataSlot {
    pub plugin: String,
    id: Digest,
}

/// A directory of cached modules. All methods block.
#[derive(Clone, Debug)]
pub struct Cache {
    dir: PathBuf,
}

#[derive(Debug, Error)]
#[error("{action} {path}")]
pub struct CacheError {
    action: &'static str,
    path: PathBuf,
    #[source]
    source: io::Error,
}

// === impl DataSlot ===

impl DataSlot {
    pub fn new(namespace: &str, plugin: &str, file: &str) -> Self {
        let mut framer = Framer::default();
        framer.field(namespace).field(plugin).field(file);
        Self {
            plugin: plugin.to_owned(),
            id: framer.finish(),
        }
    }

    fn file_name(&self) -> String {
        format!("{}.{SLOT_EXTENSION}", self.id)
    }
}

// === impl Cache ===

impl Cache {
    /// Creates the directory with owner-only permissions.
    pub fn open(dir: &Path) -> Result<Self, CacheError> {
        let failed = |action| {
            move |source| CacheError {
                action,
                path: dir.to_owned(),
                source,
            }
        };
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(dir)
            .map_err(failed("creating the directory"))?;
        fs::set_permissions(dir, Permissions::from_mode(0o700)).map_err(failed("setting permissions on"))?;
        Ok(Self { dir: dir.to_owned() })
    }

    /// Reads a module and verifies its digest. On a mismatch, removes the file and returns `None`.
    pub fn module(&self, digest: Digest) -> Option<Bytes> {
        let path = self.module_path(digest);
        let bytes = read_at_most(&path, MAX_DATA_BYTES).ok()?;
        if Digest::compute(&bytes) == digest {
            return Some(Bytes::from(bytes));
        }
        tracing::warn!(path = %path.display(), "cached module does not match its digest; removing it and fetching it again");
        let _ = fs::remove_file(&path);
        None
    }

    pub fn store_module(&self, bytes: &[u8]) -> Result<(), CacheError> {
        replace(&self.module_path(Digest::compute(bytes)), bytes)
    }

    /// Returns the last good version of a data file, and its digest.
    pub fn last_good(&self, slot: &DataSlot) -> Option<(Digest, Bytes)> {
        let digest = read_slot(&self.dir.join(slot.file_name()))?;
        Some((digest, self.module(digest)?))
    }

    pub fn has_last_good(&self, slot: &DataSlot) -> bool {
        self.dir.join(slot.file_name()).exists()
    }

    /// Stores `content`, which has `digest`, as the last good version. Returns the digest of the one that it replaces.
    pub fn set_last_good(&self, slot: &DataSlot, digest: Digest, content: &[u8]) -> Result<Option<Digest>, CacheError> {
        if !self.module_path(digest).exists() {
            replace(&self.module_path(digest), content)?;
        }
        let path = self.dir.join(slot.file_name());
        let previous = read_slot(&path);
        if previous == Some(digest) {
            return Ok(None);
        }
        replace(&path, digest.to_string().as_bytes())?;
        Ok(previous)
    }

    /// Removes a version of a data file, unless it is the last good one of any slot.
    pub fn discard(&self, digest: Digest) {
        let Ok(entries) = fs::read_dir(&self.dir) else { return };
        let paths = entries.flatten().map(|entry| entry.path());
        let mut slots = paths.filter(|path| path.extension().is_some_and(|extension| extension == SLOT_EXTENSION));
        if !slots.any(|path| read_slot(&path) == Some(digest)) {
            // Pruning removes a file that stays.
            let _ = fs::remove_file(self.module_path(digest));
        }
    }

    /// Returns the files that another cache needs for a last good version, if it gets the digests `exported` anyway.
    pub fn export_last_good(&self, slot: &DataSlot, exported: &[Digest]) -> Vec<File> {
        let (Some((digest, content)), Ok(path)) = (self.last_good(slot), FilePath::new(&slot.file_name())) else {
            return Vec::new();
        };
        let mut files = if exported.contains(&digest) {
            Vec::new()
        } else {
            self.export(digest, content, None)
        };
        files.push(File::new(path, FileKind::General, Bytes::from(digest.to_string())));
        files
    }

    /// Reads the stored signatures without verifying them.
    pub(crate) fn signatures(&self, module: Digest, image: &ImageReference) -> Option<SignedManifest> {
        let text = read_at_most(&self.signatures_path(module, image), MAX_SIGNATURES_BYTES).ok()?;
        serde_json::from_slice(&text).ok()
    }

    pub(crate) fn store_signatures(
        &self,
        module: Digest,
        image: &ImageReference,
        signed: &SignedManifest,
    ) -> Result<(), CacheError> {
        let text = serde_json::to_vec(signed).expect("signatures serialize to JSON");
        replace(&self.signatures_path(module, image), &text)
    }

    /// Returns a module and its signatures as the files that another cache needs to have them.
    pub(crate) fn export(&self, digest: Digest, module: Bytes, image: Option<&ImageReference>) -> Vec<File> {
        let signatures = image.and_then(|image| {
            let path = self.signatures_path(digest, image);
            read_at_most(&path, MAX_SIGNATURES_BYTES)
                .ok()
                .map(|text| (path, Bytes::from(text)))
        });
        let file = |(path, content): (PathBuf, Bytes)| {
            Some(File::new(
                FilePath::new(path.file_name()?.to_str()?).ok()?,
                FileKind::General,
                content,
            ))
        };
        signatures
            .into_iter()
            .chain([(self.module_path(digest), module)])
            .filter_map(file)
            .collect()
    }

    pub(crate) fn import(&self, file: &File) -> Result<(), CacheError> {
        replace(&self.dir.join(file.path.as_str()), &file.content)
    }

    /// Removes unused files, oldest first, until they fit in [`MAX_UNUSED_BYTES`].
    pub(crate) fn prune(&self, in_use: &[Digest]) {
        let in_use: Vec<String> = in_use.iter().map(ToString::to_string).collect();
        let Ok(entries) = fs::read_dir(&self.dir) else { return };
        let mut unused: Vec<(SystemTime, u64, PathBuf)> = entries
            .filter_map(|entry| {
                let entry = entry.ok()?;
                let name = entry.file_name();
                let is_in_use = in_use
                    .iter()
                    .any(|in_use| name.to_string_lossy().starts_with(in_use.as_str()));
                let metadata = entry
                    .metadata()
                    .ok()
                    .filter(|metadata| metadata.is_file() && !is_in_use)?;
                Some((metadata.modified().ok()?, metadata.len(), entry.path()))
            })
            .collect();
        unused.sort();
        let mut total: u64 = unused.iter().map(|(_, size, _)| size).sum();
        for (_, size, path) in unused {
            if total <= MAX_UNUSED_BYTES {
                break;
            }
            let _ = fs::remove_file(&path);
            total -= size;
        }
    }

    fn module_path(&self, digest: Digest) -> PathBuf {
        self.dir.join(format!("{digest}.wasm"))
    }

    /// The path includes the image, because two images may contain the same module with different signatures.
    fn signatures_path(&self, module: Digest, image: &ImageReference) -> PathBuf {
        let image = Digest::compute(image.to_string().as_bytes());
        self.dir.join(format!("{module}.{}.signatures.json", image.short()))
    }
}

fn read_slot(path: &Path) -> Option<Digest> {
    String::from_utf8(read_at_most(path, 64).ok()?).ok()?.parse().ok()
}

fn replace(path: &Path, bytes: &[u8]) -> Result<(), CacheError> {
    let written = AtomicFile::new(path).owner_only().write(bytes);
    written.map_err(|source| CacheError {
        action: "writing the cache file",
        path: path.to_owned(),
        source,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn discards_modified_module() {
        let dir = tempfile::tempdir().unwrap();
        let cache = Cache::open(&dir.path().join("modules")).unwrap();
        let digest = Digest::compute(b"module");
        assert_eq!(cache.module(digest), None);
        cache.store_module(b"module").unwrap();
        assert_eq!(cache.module(digest).as_deref(), Some(&b"module"[..]));
        let path = cache.module_path(digest);
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        fs::write(&path, b"mOdule").unwrap();
        assert_eq!(cache.module(digest), None);
        assert!(!path.exists(), "the modified file is removed");
    }

    #[test]
    fn a_replaced_version_is_discarded_only_if_no_slot_has_it() {
        let dir = tempfile::tempdir().unwrap();
        let cache = Cache::open(dir.path()).unwrap();
        let slots = ["a", "b"].map(|plugin| DataSlot::new("haptic", plugin, "list"));
        let old = Digest::compute(b"old");
        let new = Digest::compute(b"new");
        for slot in &slots {
            assert_eq!(cache.set_last_good(slot, old, b"old").unwrap(), None);
        }
        for (slot, is_kept) in slots.iter().zip([true, false]) {
            assert_eq!(cache.set_last_good(slot, new, b"new").unwrap(), Some(old));
            cache.discard(old);
            assert_eq!(cache.module(old).is_some(), is_kept);
            assert_eq!(cache.last_good(slot).unwrap().0, new);
        }
    }

    #[test]
    fn directory_at_module_path_is_a_miss() {
        let dir = tempfile::tempdir().unwrap();
        let cache = Cache::open(dir.path()).unwrap();
        fs::create_dir(cache.module_path(Digest::compute(b"m"))).unwrap();
        assert_eq!(cache.module(Digest::compute(b"m")), None);
        assert!(cache.store_module(b"m").is_err());
    }

    #[test]
    fn prune_keeps_used_modules_and_limits_the_rest() {
        let dir = tempfile::tempdir().unwrap();
        let cache = Cache::open(dir.path()).unwrap();
        cache.store_module(b"wanted").unwrap();
        for name in 0..4 {
            // Sparse files use no disk space.
            let file = fs::File::create(dir.path().join(format!("{name}.wasm"))).unwrap();
            file.set_len(MAX_UNUSED_BYTES / 2).unwrap();
        }
        cache.prune(&[Digest::compute(b"wanted")]);
        assert!(cache.module(Digest::compute(b"wanted")).is_some());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 3);
    }
}
