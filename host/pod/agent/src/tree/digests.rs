//! The digests of the files in the tree, and the digest of the whole tree.

use std::{collections::BTreeMap, ops::Deref};

use haptic_model::{Digest, FilePath, Framer, SetHash};

/// The digest of each file by its path.
#[derive(Debug, Default)]
pub(crate) struct FileDigests {
    files: BTreeMap<FilePath, Digest>,
    hash: SetHash,
}

impl FileDigests {
    /// Records the digest of a file, or its removal.
    pub(super) fn set(&mut self, path: &FilePath, digest: Option<Digest>) {
        exchange(&mut self.hash, path, self.files.get(path).copied(), digest);
        set(&mut self.files, path, digest);
    }

    pub(super) fn replace(&mut self, files: BTreeMap<FilePath, Digest>) {
        for (path, digest) in self.files.iter().filter(|(path, _)| !files.contains_key(*path)) {
            exchange(&mut self.hash, path, Some(*digest), None);
        }
        for (path, digest) in &files {
            exchange(&mut self.hash, path, self.files.get(path).copied(), Some(*digest));
        }
        self.files = files;
    }

    /// Returns the digest that the tree has after these changes, each of which names another path.
    pub(super) fn digest_after(&self, changes: &[(&FilePath, Option<Digest>)]) -> Digest {
        let mut hash = self.hash.clone();
        let mut count = self.files.len();
        for &(path, new) in changes {
            let old = self.files.get(path).copied();
            exchange(&mut hash, path, old, new);
            count = count + usize::from(new.is_some()) - usize::from(old.is_some());
        }
        if count > SetHash::MAX_LISTED {
            return hash.digest();
        }
        let mut files = self.files.clone();
        for &(path, digest) in changes {
            set(&mut files, path, digest);
        }
        list_digest(&files)
    }
}

impl Deref for FileDigests {
    type Target = BTreeMap<FilePath, Digest>;

    fn deref(&self) -> &Self::Target {
        &self.files
    }
}

/// Hashes the list of all paths and digests.
pub(super) fn list_digest(files: &BTreeMap<FilePath, Digest>) -> Digest {
    let mut framer = Framer::default();
    for (path, digest) in files {
        framer.field(path.as_str()).field(digest.as_bytes());
    }
    framer.finish()
}

fn set(files: &mut BTreeMap<FilePath, Digest>, path: &FilePath, digest: Option<Digest>) {
    match digest {
        Some(digest) => files.insert(path.clone(), digest),
        None => files.remove(path),
    };
}

fn exchange(hash: &mut SetHash, path: &FilePath, old: Option<Digest>, new: Option<Digest>) {
    let member = |digest: Digest| {
        let mut framer = Framer::default();
        framer.field(path.as_str()).field(digest.as_bytes());
        framer.finish()
    };
    if old != new {
        if let Some(old) = old {
            hash.remove(member(old));
        }
        if let Some(new) = new {
            hash.insert(member(new));
        }
    }
}

#[cfg(test)]
mod tests {
    use haptic_model::count_hashed_bytes;

    use super::*;

    #[test]
    fn predicts_the_digest_of_the_changed_tree_without_hashing_a_long_list() {
        let path = |number: usize| FilePath::new(&number.to_string()).unwrap();
        let old = Digest::compute(b"old");
        let new = Digest::compute(b"new");
        let hashed = [5, SetHash::MAX_LISTED, 200, 900].map(|size| {
            let mut before = FileDigests::default();
            let mut after = FileDigests::default();
            before.replace((2..size + 2).map(|number| (path(number), old)).collect());
            let paths = [0, 1, 2, 3].map(path);
            let changes: Vec<_> = paths.iter().zip([Some(new), Some(new), None, Some(new)]).collect();
            let (predicted, hashed) = count_hashed_bytes(|| before.digest_after(&changes));
            assert_ne!(predicted, before.digest_after(&[]));
            for (path, digest) in changes {
                before.set(path, digest);
            }
            after.replace([(path(2), old), (path(3), old)].into());
            after.replace(before.files.clone());
            assert_eq!([before.digest_after(&[]), after.digest_after(&[])], [predicted; 2]);
            hashed
        });
        assert_eq!(hashed[2], hashed[3]);
    }
}
