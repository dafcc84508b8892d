//! The Wasm modules that checks use, in files that are named by their digests.
//!
//! `DIGEST.image` has the machine code of a module, followed by a checksum of the code and the digest.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use haptic_model::{Digest, Framer};
use haptic_util::AtomicFile;
use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::warn;

use crate::{AgentError, tree::file_error};

/// Time for which an uploaded module waits for the apply that uses it.
const UPLOAD_GRACE: Duration = Duration::from_mins(2);

const IMAGE_EXTENSION: &str = "image";

#[derive(Debug)]
pub(crate) struct ModuleStore {
    directory: PathBuf,
    /// The stored modules, with the time of the upload until a check uses them.
    modules: Mutex<BTreeMap<Digest, Option<Instant>>>,
}

fn is_image_of_module(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == IMAGE_EXTENSION) && path.with_extension("").is_file()
}

fn checksum(module: Digest, image: &[u8]) -> Digest {
    let mut framer = Framer::default();
    framer.field(module.as_bytes()).field(image);
    framer.finish()
}

// === impl ModuleStore ===

impl ModuleStore {
    pub(super) fn open(directory: PathBuf) -> Result<Self, AgentError> {
        fs::create_dir_all(&directory).map_err(file_error("create", &directory))?;
        let mut modules = BTreeMap::new();
        for entry in fs::read_dir(&directory)
            .map_err(file_error("list", &directory))?
            .flatten()
        {
            if let Ok(digest) = entry.file_name().to_string_lossy().parse() {
                modules.insert(digest, None);
            } else if !is_image_of_module(&entry.path()) {
                // An interrupted upload left it.
                let _ = fs::remove_file(entry.path());
            }
        }
        Ok(Self {
            directory,
            modules: Mutex::new(modules),
        })
    }

    pub(crate) fn contains(&self, digest: Digest) -> bool {
        self.modules.lock().contains_key(&digest)
    }

    /// Verifies and stores a module. This is a blocking call.
    pub(crate) fn put(&self, digest: Digest, module: &[u8]) -> Result<(), AgentError> {
        if Digest::compute(module) != digest {
            return Err(AgentError::ModuleDigest(digest));
        }
        let path = self.path(digest);
        AtomicFile::new(&path)
            .write(module)
            .map_err(file_error("write", &path))?;
        self.modules.lock().insert(digest, Some(Instant::now()));
        Ok(())
    }

    /// Reads and verifies a module. A damaged one is removed, so that the controller sends it again. This is a blocking
    /// call.
    pub(super) fn read(&self, digest: Digest) -> Option<Vec<u8>> {
        let module = fs::read(self.path(digest))
            .ok()
            .filter(|module| Digest::compute(module) == digest);
        if module.is_none() && self.modules.lock().remove(&digest).is_some() {
            warn!(module = digest.short(), "a stored module is missing or damaged");
            self.remove_file(digest);
        }
        module
    }

    /// Stores the machine code of a module. This is a blocking call.
    pub(crate) fn put_image(&self, digest: Digest, image: &[u8]) -> Result<(), AgentError> {
        let path = self.path(digest).with_extension(IMAGE_EXTENSION);
        let written = AtomicFile::new(&path).owner_only().write_with(|file| {
            file.write_all(image)?;
            file.write_all(checksum(digest, image).as_bytes())
        });
        written.map_err(file_error("write", &path))
    }

    /// Returns the machine code of a module, unless it is missing or damaged. This is a blocking call.
    pub(super) fn read_image(&self, digest: Digest) -> Option<Vec<u8>> {
        let mut image = fs::read(self.path(digest).with_extension(IMAGE_EXTENSION)).ok()?;
        let stored = image.split_off(image.len().checked_sub(digest.as_bytes().len())?);
        (stored == checksum(digest, &image).as_bytes()).then_some(image)
    }

    /// Records that checks use a module, so that it is removed as soon as they are.
    pub(crate) fn mark_used(&self, digest: Digest) {
        self.modules
            .lock()
            .entry(digest)
            .and_modify(|uploaded| *uploaded = None);
    }

    pub(crate) fn has_unused(&self, is_used: impl Fn(Digest) -> bool) -> bool {
        !self.modules.lock().keys().copied().all(is_used)
    }

    pub(crate) fn remove_unused(&self, is_used: impl Fn(Digest) -> bool) {
        self.modules.lock().retain(|digest, uploaded| {
            let is_kept = is_used(*digest) || uploaded.is_some_and(|at| at.elapsed() < UPLOAD_GRACE);
            if !is_kept {
                self.remove_file(*digest);
            }
            is_kept
        });
    }

    fn remove_file(&self, digest: Digest) {
        // The next agent finds a file that remains.
        let _ = fs::remove_file(self.path(digest).with_extension(IMAGE_EXTENSION));
        let _ = fs::remove_file(self.path(digest));
    }

    fn path(&self, digest: Digest) -> PathBuf {
        self.directory.join(digest.to_string())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn image_survives_a_restart_and_counts_only_intact_and_for_its_module() {
        let directory = tempfile::tempdir().unwrap();
        let open = || ModuleStore::open(directory.path().to_owned()).unwrap();
        let store = open();
        let digest = Digest::compute(b"module");
        let other = Digest::compute(b"other");
        store.put_image(digest, b"code").unwrap();
        store.put(digest, b"module").unwrap();
        assert_eq!(open().read_image(digest).unwrap(), b"code");

        let [own, foreign] = [digest, other].map(|digest| store.path(digest).with_extension(IMAGE_EXTENSION));
        fs::copy(&own, foreign).unwrap();
        fs::write(&own, &fs::read(&own).unwrap()[1..]).unwrap();
        assert_eq!([store.read_image(digest), store.read_image(other)], [None, None]);

        open().remove_unused(|_| false);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
    }
}
