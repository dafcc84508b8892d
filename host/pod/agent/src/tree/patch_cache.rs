//! Keeps the content of large patched files in memory, so that the next patch neither reads nor hashes the rest of them.

use std::{collections::BTreeMap, fs, io, os::unix::fs::MetadataExt as _, path::Path};

use bytes::Bytes;
use haptic_model::{Content, Digest, FilePath};

/// Maximum memory for all cached files.
const MAX_BYTES: usize = 16 << 20;

#[derive(Debug, Default)]
pub(super) struct PatchCache {
    files: BTreeMap<FilePath, (Stamp, Content)>,
}

/// The metadata that reveals a write by another process. It excludes the change time, which a backup's link updates.
#[derive(Debug, PartialEq, Eq)]
struct Stamp {
    inode: u64,
    size: u64,
    modified: std::time::SystemTime,
}

// === impl PatchCache ===

impl PatchCache {
    /// Returns the content that `path` has on disk.
    pub(super) fn read(&self, base: &Path, path: &FilePath) -> io::Result<Content> {
        let file = base.join(path.as_str());
        match self.files.get(path) {
            Some((stamp, cached)) if Stamp::from_file(&file).as_ref() == Some(stamp) => Ok(cached.clone()),
            _ => read(&file),
        }
    }

    /// Caches the content that was just written to `path`, if it is large and fits.
    pub(super) fn insert(&mut self, base: &Path, path: &FilePath, content: &Content) {
        let used: usize = self.files.values().map(|(_, cached)| cached.len()).sum();
        if content.is_large()
            && used + content.len() <= MAX_BYTES
            && let Some(stamp) = Stamp::from_file(&base.join(path.as_str()))
        {
            self.files.insert(path.clone(), (stamp, content.clone()));
        }
    }

    /// Drops the content of files that were replaced or removed.
    pub(super) fn retain_current(&mut self, digests: &BTreeMap<FilePath, Digest>) {
        self.files
            .retain(|path, (_, cached)| digests.get(path) == Some(&cached.digest()));
    }
}

pub(super) fn read(file: &Path) -> io::Result<Content> {
    fs::read(file).map(|content| Bytes::from(content).into())
}

// === impl Stamp ===

impl Stamp {
    fn from_file(file: &Path) -> Option<Self> {
        let metadata = fs::metadata(file).ok()?;
        Some(Self {
            inode: metadata.ino(),
            size: metadata.len(),
            modified: metadata.modified().ok()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use haptic_model::count_hashed_bytes;

    use super::*;

    #[test]
    fn reads_a_large_file_again_only_after_an_external_write() {
        let base = tempfile::tempdir().unwrap();
        let path = FilePath::new("large").unwrap();
        let file = base.path().join("large");
        fs::write(&file, vec![b'x'; Content::LARGE_BYTES]).unwrap();
        let mut cache = PatchCache::default();
        let content = cache.read(base.path(), &path).unwrap();
        cache.insert(base.path(), &path, &content);
        let (cached, hashed) = count_hashed_bytes(|| cache.read(base.path(), &path).unwrap());
        assert_eq!((cached.digest(), hashed), (content.digest(), 0));
        fs::write(&file, "theirs").unwrap();
        assert_eq!(cache.read(base.path(), &path).unwrap(), "theirs");
    }
}
