//! Writes a file set to a temporary directory, with the same layout as in production.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

use haptic_model::{CONFIG_PATH, FileSet};
use rustix::fs::{Access, AtFlags, CWD};
use tempfile::TempDir;

use crate::config_check::{ConfigCheckError, PodContents, fallback, prelude, stand_ins::StandIns};

/// A temporary directory that is removed recursively on drop.
pub(super) struct Tree(TempDir);

/// Returns the directory for temporary trees. It prefers tmpfs, because a check only reads what was just written.
pub(super) fn scratch_directory() -> PathBuf {
    let memory = PathBuf::from("/dev/shm");
    let writable = rustix::fs::accessat(CWD, &memory, Access::WRITE_OK, AtFlags::empty()).is_ok();
    if writable { memory } else { std::env::temp_dir() }
}

// === impl Tree ===

impl Tree {
    /// Falls back to the temporary directory if `scratch` is full: a container's `/dev/shm` holds only 64 MiB.
    pub(super) fn write(scratch: &Path, files: &FileSet) -> Result<Self, ConfigCheckError> {
        match Self::write_in(scratch, scratch, files) {
            Err(ConfigCheckError::Tree { source, .. }) if source.kind() == io::ErrorKind::StorageFull => {
                let scratch = std::env::temp_dir();
                Self::write_in(&scratch, &scratch, files)
            }
            written => written,
        }
    }

    /// Writes into the directory `scratch`, whose path for HAProxy is `seen_as`.
    pub(super) fn write_in(scratch: &Path, seen_as: &Path, files: &FileSet) -> Result<Self, ConfigCheckError> {
        let failed = |path: &Path, source: io::Error| ConfigCheckError::Tree {
            path: path.to_owned(),
            source,
        };
        let directory = tempfile::Builder::new()
            .prefix("haptic-check-")
            .tempdir_in(scratch)
            .map_err(|source| failed(scratch, source))?;
        let root = directory.path();
        let certificate = fallback::certificate().map_err(ConfigCheckError::FallbackCertificate)?;
        let pod = PodContents::from_files(files);
        let inside = seen_as.join(root.file_name().unwrap_or_default());
        let mut stand_ins = StandIns::new(&pod, &inside, certificate);
        let mut created = BTreeSet::new();
        for (name, file) in files {
            let path = root.join(name.as_str());
            if let Some((parent, _)) = name.as_str().rsplit_once('/')
                && created.insert(parent)
            {
                fs::create_dir_all(root.join(parent)).map_err(|source| failed(&path, source))?;
            }
            let replaced = (name.as_str() == CONFIG_PATH)
                .then(|| stand_ins.replace(&String::from_utf8_lossy(&file.content)).into_bytes());
            let content = replaced.as_deref().unwrap_or(&file.content);
            fs::write(&path, content).map_err(|source| failed(&path, source))?;
        }
        stand_ins
            .files
            .insert(fallback::FILE_NAME.to_owned(), certificate.to_owned());
        stand_ins.files.insert(
            prelude::FILE_NAME.to_owned(),
            format!("global\n{}{}", pod.variable_lines(), prelude::text(root, files)),
        );
        for (name, content) in stand_ins.files {
            let path = root.join(name);
            fs::write(&path, content).map_err(|source| failed(&path, source))?;
        }
        Ok(Self(directory))
    }

    pub(super) fn path(&self) -> &Path {
        self.0.path()
    }
}
