//! Applies file patches. The content of large patched files stays in memory, so that the next patch neither reads the
//! file nor hashes the bytes before the change.

use std::{collections::BTreeMap, fs, os::unix::fs::MetadataExt as _, path::Path};

use haptic_agent_api::FilePatch;
use haptic_model::{Checkpoints, Digest, FilePath};

/// Smaller files are cheap to read and hash.
const MIN_FILE_BYTES: usize = 64 << 10;
/// Maximum memory for all cached files.
const MAX_BYTES: usize = 16 << 20;
/// Spare capacity of a growing file. Doubling it would waste the cache.
const SPARE_BYTES: usize = 64 << 10;

#[derive(Debug, Default)]
pub(super) struct PatchCache {
    files: BTreeMap<FilePath, (Stamp, Patched)>,
}

/// The content of a file after a patch.
#[derive(Debug)]
pub(super) struct Patched {
    pub(super) content: Vec<u8>,
    pub(super) digest: Digest,
    checkpoints: Checkpoints,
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
    /// Patches the content of `path` in memory. Returns `None` if the file is missing or too short.
    pub(super) fn patch(&mut self, base: &Path, path: &FilePath, patch: &FilePatch, part: &[u8]) -> Option<Patched> {
        let file = base.join(path.as_str());
        let (mut content, mut checkpoints) = match self.files.remove(path) {
            Some((stamp, cached)) if cached.digest == patch.base && Stamp::of(&file).as_ref() == Some(&stamp) => {
                (cached.content, cached.checkpoints)
            }
            _ => (fs::read(&file).ok()?, Checkpoints::default()),
        };
        let offset = usize::try_from(patch.offset).ok()?;
        let rest = offset.checked_add(usize::try_from(patch.replaced).ok()?)?;
        let before = content.len();
        let after = before.checked_sub(rest)? + offset + part.len();
        if after > content.capacity() {
            content.reserve_exact(after - before + SPARE_BYTES.min(after / 8));
        }
        content.resize(before.max(after), 0);
        content.copy_within(rest..before, offset + part.len());
        content[offset..offset + part.len()].copy_from_slice(part);
        content.truncate(after);
        let digest = Digest::resume(&content, offset, &mut checkpoints);
        Some(Patched { content, digest, checkpoints })
    }

    /// Caches the content that was just written to `path`, if it is large and fits.
    pub(super) fn insert(&mut self, base: &Path, path: FilePath, patched: Patched) {
        let used: usize = self.files.values().map(|(_, cached)| cached.content.capacity()).sum();
        if patched.content.len() >= MIN_FILE_BYTES
            && used + patched.content.capacity() <= MAX_BYTES
            && let Some(stamp) = Stamp::of(&base.join(path.as_str()))
        {
            self.files.insert(path, (stamp, patched));
        }
    }

    /// Drops the content of files that were replaced or removed.
    pub(super) fn retain_current(&mut self, digests: &BTreeMap<FilePath, Digest>) {
        self.files.retain(|path, (_, cached)| digests.get(path) == Some(&cached.digest));
    }
}

// === impl Stamp ===

impl Stamp {
    fn of(file: &Path) -> Option<Self> {
        let metadata = fs::metadata(file).ok()?;
        Some(Self { inode: metadata.ino(), size: metadata.len(), modified: metadata.modified().ok()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_a_large_file_again_only_after_an_external_write() {
        let base = tempfile::tempdir().unwrap();
        let (path, file) = (FilePath::new("large").unwrap(), base.path().join("large"));
        let mut expected: Vec<u8> = b"haptic ".iter().copied().cycle().take(3 * MIN_FILE_BYTES).collect();
        fs::write(&file, &expected).unwrap();
        let mut cache = PatchCache::default();
        for (offset, replaced, part) in [(100_000, 2, "longer"), (150_000, 900, ""), (0, 1, "x"), (70_000, 0, "new")] {
            let (digest, length) = (Digest::of(&expected), part.len() as u64);
            let patch = FilePatch { base: digest, offset: offset as u64, replaced: replaced as u64, length };
            expected = [&expected[..offset], part.as_bytes(), &expected[offset + replaced..]].concat();
            let patched = cache.patch(base.path(), &path, &patch, part.as_bytes()).unwrap();
            assert_eq!((patched.digest, Digest::of(&patched.content)), (Digest::of(&expected), Digest::of(&expected)));
            // The file keeps its first content, so the next result is right only if it comes from the cache.
            cache.insert(base.path(), path.clone(), patched);
        }
        fs::write(&file, "theirs").unwrap();
        let patch = FilePatch { base: Digest::of(&expected), offset: 0, replaced: 0, length: 0 };
        assert_eq!(cache.patch(base.path(), &path, &patch, b"").unwrap().content, b"theirs");
    }

    #[test]
    fn hashes_a_cached_file_only_from_the_change_on() {
        let hashed = |size: usize| {
            let (base, path) = (tempfile::tempdir().unwrap(), FilePath::new("large").unwrap());
            let content = vec![b'x'; size];
            fs::write(base.path().join("large"), &content).unwrap();
            let patch = FilePatch { base: Digest::of(&content), offset: size as u64 - 100, replaced: 1, length: 1 };
            let mut cache = PatchCache::default();
            let first = cache.patch(base.path(), &path, &patch, b"x").unwrap();
            cache.insert(base.path(), path.clone(), first);
            haptic_model::count_hashed_bytes(|| cache.patch(base.path(), &path, &patch, b"y").unwrap()).1
        };
        assert_eq!(hashed(2 * MIN_FILE_BYTES), hashed(20 * MIN_FILE_BYTES));
    }

    #[test]
    fn rejects_a_patch_that_reaches_past_the_end_of_the_file() {
        let base = tempfile::tempdir().unwrap();
        fs::write(base.path().join("file"), "short").unwrap();
        for (offset, replaced) in [(6, 0), (5, 1), (u64::MAX, 0), (u64::MAX, 1), (1, u64::MAX)] {
            let patch = FilePatch { base: Digest::of(b"short"), offset, replaced, length: 3 };
            let patched = PatchCache::default().patch(base.path(), &FilePath::new("file").unwrap(), &patch, b"new");
            assert!(patched.is_none(), "{replaced} bytes at {offset}");
        }
    }
}
