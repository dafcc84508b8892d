//! The on-disk cache of compiled images.
//!
//! Wasmtime executes an image without validating it, so the cache must only return images that this host wrote. The
//! directory and its key are owner-only, and each image has a MAC over the module digest, the engine's compatibility
//! hash and the image. On any mismatch, the module is recompiled and the image replaced.
//!
//! The MAC is keyed BLAKE3, because HMAC-SHA256 would account for a third of the load time.

use std::{
    fs::{self, DirBuilder, File},
    hash::{DefaultHasher, Hash as _, Hasher as _},
    io::{self, Read as _},
    os::unix::fs::{DirBuilderExt as _, MetadataExt as _},
    path::{Path, PathBuf},
};

use haptic_model::{Digest, Framer};
use haptic_util::AtomicFile;
use thiserror::Error;
use wasmtime::{Engine, component::Component};

use crate::image::TrustedImage;

const KEY_BYTES: usize = 32;
const MAC_BYTES: usize = blake3::OUT_LEN;
const KEY_FILE: &str = "key";
const IMAGE_SUFFIX: &str = ".image";

/// Maximum number of images. The oldest are evicted. An image is two to three times the size of its module.
const MAX_IMAGES: usize = 64;

/// Separates these MACs from any other use of the key.
const MAC_CONTEXT: &[u8] = b"haptic compiled plugin image v2";

/// A directory of compiled images.
pub(crate) struct Cache {
    dir: PathBuf,
    key: [u8; KEY_BYTES],
    /// Equal for engines whose images are interchangeable.
    compatibility: u64,
}

#[derive(Debug, Error)]
pub enum CacheError {
    #[error("{action} {path} for compiled plugins")]
    Io {
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    #[error(
        "{path} for compiled plugins must be owned by the user that runs haptic and be inaccessible to others; \
         remove it, or run `chmod {mode} {path}`"
    )]
    Exposed { path: PathBuf, mode: &'static str },
    #[error("{path} is not a valid {KEY_BYTES}-byte key for compiled plugins; remove it to generate a new one")]
    Key { path: PathBuf },
}

/// The reason for a cache miss.
#[derive(Debug)]
enum CacheMiss {
    Absent,
    Io(io::Error),
    Mac,
    Runtime(wasmtime::Error),
}

// === impl Cache ===

impl Cache {
    /// Opens the directory `compiled` under `root`. Creates it with a new key on first use.
    pub(crate) fn open(root: &Path, engine: &Engine) -> Result<Self, CacheError> {
        let dir = root.join("compiled");
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&dir)
            .map_err(|source| CacheError::Io {
                action: "creating the directory",
                path: dir.clone(),
                source,
            })?;
        check_private(&dir, "700")?;
        let key = key(&dir)?;
        let mut hasher = DefaultHasher::new();
        engine.precompile_compatibility_hash().hash(&mut hasher);
        Ok(Self {
            dir,
            key,
            compatibility: hasher.finish(),
        })
    }

    /// Returns the module's compiled image, if it is cached and its MAC verifies.
    pub(crate) fn get(&self, engine: &Engine, module: &Digest) -> Option<Component> {
        match self.read(engine, module) {
            Ok(component) => Some(component),
            Err(CacheMiss::Absent) => None,
            Err(miss) => {
                tracing::warn!(module = %module, reason = %miss, "ignoring cached plugin image; recompiling");
                None
            }
        }
    }

    /// Stores an image. A failure is only logged, because it just costs a compilation at the next start.
    pub(crate) fn put(&self, module: &Digest, image: &[u8]) {
        if let Err(error) = self.write(module, image).and_then(|()| self.prune()) {
            tracing::warn!(module = %module, %error, "failed to cache compiled plugin image");
        }
    }

    /// Returns the path of a module's image.
    pub(crate) fn image_path(&self, module: &Digest) -> PathBuf {
        let mut framer = Framer::default();
        framer.field(module.as_bytes()).field(self.compatibility.to_be_bytes());
        self.dir.join(format!("{}{IMAGE_SUFFIX}", framer.finish()))
    }

    fn read(&self, engine: &Engine, module: &Digest) -> Result<Component, CacheMiss> {
        let bytes = match fs::read(self.image_path(module)) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(CacheMiss::Absent),
            Err(error) => return Err(CacheMiss::Io(error)),
        };
        let (mac, image) = bytes.split_first_chunk::<MAC_BYTES>().ok_or(CacheMiss::Mac)?;
        // `blake3::Hash` compares in constant time.
        if self.mac(module, image) != *mac {
            return Err(CacheMiss::Mac);
        }
        TrustedImage::assume_trusted(image)
            .component(engine)
            .map_err(CacheMiss::Runtime)
    }

    fn write(&self, module: &Digest, image: &[u8]) -> io::Result<()> {
        AtomicFile::new(self.image_path(module))
            .owner_only()
            .write_with(|file| {
                file.write_all(self.mac(module, image).as_bytes())?;
                file.write_all(image)
            })
    }

    fn prune(&self) -> io::Result<()> {
        let mut images = Vec::new();
        for entry in fs::read_dir(&self.dir)? {
            let entry = entry?;
            if entry.file_name().to_string_lossy().ends_with(IMAGE_SUFFIX) {
                let modified = unless_removed(entry.metadata().and_then(|metadata| metadata.modified()))?;
                images.extend(modified.map(|modified| (modified, entry.path())));
            }
        }
        images.sort();
        for (_, path) in images.iter().rev().skip(MAX_IMAGES) {
            unless_removed(fs::remove_file(path))?;
        }
        Ok(())
    }

    fn mac(&self, module: &Digest, image: &[u8]) -> blake3::Hash {
        // Every input except the image has a fixed length, so the concatenation is unambiguous.
        let mut mac = blake3::Hasher::new_keyed(&self.key);
        mac.update(MAC_CONTEXT)
            .update(module.as_bytes())
            .update(&self.compatibility.to_be_bytes())
            .update(image);
        mac.finalize()
    }
}

/// Reads the key, creating it on first use. Concurrent threads and processes agree on one key.
fn key(dir: &Path) -> Result<[u8; KEY_BYTES], CacheError> {
    let path = dir.join(KEY_FILE);
    let io = |action| {
        let path = path.clone();
        move |source| CacheError::Io { action, path, source }
    };
    if !path.try_exists().map_err(io("checking for the key"))? {
        let mut key = [0; KEY_BYTES];
        File::open("/dev/urandom")
            .and_then(|mut random| random.read_exact(&mut key))
            .map_err(io("generating the key"))?;
        AtomicFile::new(&path)
            .owner_only()
            .write_if_absent(&key)
            .map_err(io("writing the key"))?;
    }
    check_private(&path, "600")?;
    let bytes = fs::read(&path).map_err(io("reading the key"))?;
    bytes.try_into().map_err(|_| CacheError::Key { path: path.clone() })
}

/// Ignores the error for a file that another process has evicted.
fn unless_removed<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Checks that only the current user can access `path`.
fn check_private(path: &Path, mode: &'static str) -> Result<(), CacheError> {
    let metadata = fs::symlink_metadata(path).map_err(|source| CacheError::Io {
        action: "reading metadata of",
        path: path.to_owned(),
        source,
    })?;
    let user = rustix::process::geteuid().as_raw();
    if metadata.is_symlink() || metadata.uid() != user || metadata.mode() & 0o077 != 0 {
        return Err(CacheError::Exposed {
            path: path.to_owned(),
            mode,
        });
    }
    Ok(())
}

// === impl CacheMiss ===

impl std::fmt::Display for CacheMiss {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Absent => f.write_str("the image is not cached"),
            Self::Io(error) => write!(f, "the image cannot be read: {error}"),
            Self::Mac => f.write_str("the image was not written by this host, or has been modified"),
            Self::Runtime(error) => write!(f, "the runtime rejected the image: {}", error.root_cause()),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::{sync::Barrier, thread};

    use super::*;

    #[test]
    fn threads_that_open_an_empty_cache_agree_on_one_key() {
        const THREADS: usize = 8;
        for _ in 0..100 {
            let directory = tempfile::tempdir().unwrap();
            let start = Barrier::new(THREADS);
            let open = || {
                start.wait();
                key(directory.path()).unwrap()
            };
            let keys = thread::scope(|scope| {
                [(); THREADS]
                    .map(|()| scope.spawn(open))
                    .map(|thread| thread.join().unwrap())
            });
            assert_eq!(keys, [keys[0]; THREADS]);
            assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
        }
    }
}
