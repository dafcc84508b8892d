//! Replaces a file by writing a temporary file beside it and renaming that.

use std::{
    fs::{self, OpenOptions, Permissions},
    hash::{BuildHasher as _, RandomState},
    io::{self, BufWriter, Write},
    os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _},
    path::PathBuf,
};

const OWNER_ONLY: u32 = 0o600;

/// A file whose readers see either its old or its new content, even if the writing process is killed.
///
/// Nothing is synced to disk, so the new content may not survive a power loss.
#[derive(Debug)]
#[must_use]
pub struct AtomicFile {
    path: PathBuf,
    temporary: PathBuf,
    mode: u32,
    ignore_umask: bool,
}

impl AtomicFile {
    /// Prepares to replace `path`. The temporary name is unique, so several writers can share the directory.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        let path = path.into();
        // A process ID would not be unique: containers that share a volume have the same one.
        let temporary = path.with_file_name(format!(".{:016x}.new", RandomState::new().hash_one(())));
        Self {
            path,
            temporary,
            mode: 0o666,
            ignore_umask: false,
        }
    }

    /// Uses a fixed temporary name, so that crashes leave at most one file behind. The directory must have only one
    /// writer at a time.
    pub fn single_writer(self) -> Self {
        Self {
            temporary: self.path.with_file_name(".new"),
            ..self
        }
    }

    /// Sets the permissions, to which the umask applies.
    pub fn mode(self, mode: u32) -> Self {
        Self {
            mode,
            ignore_umask: false,
            ..self
        }
    }

    /// Sets the permissions to exactly 0600. Other users never have access, not even to the temporary file.
    pub fn owner_only(self) -> Self {
        Self {
            mode: OWNER_ONLY,
            ignore_umask: true,
            ..self
        }
    }

    pub fn write(self, content: &[u8]) -> io::Result<()> {
        self.write_with(|file| file.write_all(content))
    }

    /// Creates the file unless it exists. Of several concurrent writers, the first one wins.
    pub fn write_if_absent(self, content: &[u8]) -> io::Result<()> {
        let result = self.stage(|file| file.write_all(content)).and_then(|()| {
            match fs::hard_link(&self.temporary, &self.path) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
                linked => linked,
            }
        });
        let _ = fs::remove_file(&self.temporary);
        result
    }

    /// Writes on a blocking thread.
    pub async fn write_async(self, content: Vec<u8>) -> io::Result<()> {
        tokio::task::spawn_blocking(move || self.write(&content)).await?
    }

    /// Replaces the file with the output of `write`. On error, the file is unchanged.
    pub fn write_with(self, write: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> io::Result<()> {
        self.stage(write)
            .and_then(|()| fs::rename(&self.temporary, &self.path))
            .inspect_err(|_| {
                let _ = fs::remove_file(&self.temporary);
            })
    }

    fn stage(&self, write: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> io::Result<()> {
        // A leftover file would keep its own permissions. If it cannot be removed, `create_new` reports that.
        let _ = fs::remove_file(&self.temporary);
        let file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(self.mode)
            .open(&self.temporary)?;
        if self.ignore_umask {
            file.set_permissions(Permissions::from_mode(self.mode))?;
        }
        let mut file = BufWriter::new(file);
        write(&mut file)?;
        file.flush()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn failed_write_keeps_the_old_content_and_leaves_nothing_behind() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        AtomicFile::new(&path).write(b"old").unwrap();
        let failing = |file: &mut dyn Write| file.write_all(b"half").and(Err(io::Error::other("disk full")));
        assert!(AtomicFile::new(&path).write_with(failing).is_err());
        assert_eq!(fs::read(&path).unwrap(), b"old");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }

    #[test]
    fn leftover_of_a_crash_is_replaced_and_does_not_widen_the_permissions() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        let file = AtomicFile::new(&path).single_writer().owner_only();
        fs::write(&file.temporary, "a longer leftover").unwrap();
        file.write(b"new").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, OWNER_ONLY);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }
}
