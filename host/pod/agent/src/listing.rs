//! The paths and sizes of the set that the latest apply wrote. They let the agent check a delta against the limits of
//! the whole set.

use std::{collections::BTreeMap, ops::Bound};

use haptic_agent_api::{
    ApplyManifest, FileDelta, MAX_FILES, MAX_SET_BYTES,
    limits::{LimitError, check_sizes},
};
use haptic_model::{CONFIG_PATH, FilePath};

use crate::record::KnownSet;

#[derive(Debug, Default)]
pub(crate) struct Listing {
    /// The set that is listed. `None` before the first apply, and after one that failed while writing.
    pub(crate) set: Option<KnownSet>,
    sizes: BTreeMap<FilePath, u64>,
    bytes: u64,
}

// === impl Listing ===

impl Listing {
    pub(crate) fn files(&self) -> usize {
        self.sizes.len()
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Checks the set that results from `delta` against the limits. Only a doubtful delta is checked file by file.
    pub(crate) fn check(&self, delta: &FileDelta) -> Result<(), LimitError> {
        let changed = || delta.changed.iter().map(|file| (&file.path, file.size));
        let mut named = BTreeMap::new();
        let mut files = self.files();
        let mut bytes = self.bytes;
        for path in changed().map(|(path, _)| path).chain(&delta.removed) {
            if named.insert(path.as_str(), self.sizes.contains_key(path)).is_some() {
                return Err(LimitError::Duplicate(path.clone()));
            }
            if let Some(size) = self.sizes.get(path) {
                files -= 1;
                bytes -= size;
            }
        }
        let may_collide = |path: &str| {
            let mut directories = path.match_indices('/').map(|(end, _)| &path[..end]);
            directories.any(|directory| self.sizes.contains_key(directory) || named.contains_key(directory))
                || self.is_directory(path)
        };
        let is_valid = files + delta.changed.len() <= MAX_FILES
            && changed().fold(bytes, |sum, (_, size)| sum.saturating_add(size)) <= MAX_SET_BYTES as u64
            && delta.removed.iter().all(|path| path.as_str() != CONFIG_PATH)
            && named.iter().all(|(path, existed)| *existed || !may_collide(path));
        if is_valid {
            return Ok(());
        }
        let kept = self.sizes.iter().filter(|(path, _)| !named.contains_key(path.as_str()));
        let mut all: Vec<_> = kept.map(|(path, size)| (path, *size)).chain(changed()).collect();
        all.sort_unstable();
        check_sizes(all.iter().copied())
    }

    /// Records the files of a manifest that met the limits and was written as `set`.
    pub(crate) fn update(&mut self, manifest: &ApplyManifest, set: KnownSet) {
        match &manifest.delta {
            Some(delta) => {
                for path in &delta.removed {
                    self.bytes -= self.sizes.remove(path).unwrap_or(0);
                }
            }
            None => *self = Self::default(),
        }
        for file in manifest.listed_files() {
            self.bytes += file.size;
            self.bytes -= self.sizes.insert(file.path.clone(), file.size).unwrap_or(0);
        }
        self.set = Some(set);
    }

    fn is_directory(&self, path: &str) -> bool {
        let prefix = format!("{path}/");
        let mut following = self
            .sizes
            .range::<str, _>((Bound::Included(prefix.as_str()), Bound::Unbounded));
        following
            .next()
            .is_some_and(|(file, _)| file.as_str().starts_with(&prefix))
    }
}

#[cfg(test)]
mod tests {
    use haptic_agent_api::ManifestFile;
    use haptic_model::{Digest, FileKind};

    use super::*;

    fn path(text: &str) -> FilePath {
        FilePath::new(text).unwrap()
    }

    fn check(changed: &[(&str, u64)], removed: &[&str]) -> Result<(), LimitError> {
        let sizes = [CONFIG_PATH, "maps/a.map", "note"].map(|name| (path(name), 10)).into();
        let changed = changed.iter().map(|(name, size)| ManifestFile {
            path: path(name),
            digest: Digest::compute(b""),
            size: *size,
            kind: FileKind::General,
            sensitive: false,
            patch: None,
            further_ranges: Vec::new(),
        });
        let delta = FileDelta {
            changed: changed.collect(),
            removed: removed.iter().copied().map(path).collect(),
        };
        Listing {
            set: None,
            sizes,
            bytes: 30,
        }
        .check(&delta)
    }

    #[test]
    fn delta_is_checked_against_the_limits_of_the_whole_set() {
        let room = MAX_SET_BYTES as u64 - 20;
        assert_eq!(check(&[("note", room)], &[]), Ok(()));
        assert!(matches!(
            check(&[("note", room + 1)], &[]),
            Err(LimitError::TooLarge { .. })
        ));
        assert_eq!(check(&[], &[CONFIG_PATH]), Err(LimitError::NoConfig));
        assert_eq!(
            check(&[("note", 1)], &["note"]),
            Err(LimitError::Duplicate(path("note")))
        );
        for changed in [&[("maps", 1)][..], &[("note/a", 1)], &[("new", 1), ("new/a", 1)]] {
            assert!(
                matches!(check(changed, &[]), Err(LimitError::FileIsDirectory { .. })),
                "{changed:?}"
            );
        }
        assert_eq!(check(&[("note/a", 1)], &["note"]), Ok(()));

        let names: Vec<_> = (2..MAX_FILES).map(|number| format!("f{number}")).collect();
        let many: Vec<_> = names.iter().map(|name| (name.as_str(), 0)).collect();
        assert!(matches!(check(&many, &[]), Err(LimitError::TooManyFiles { .. })));
    }
}
