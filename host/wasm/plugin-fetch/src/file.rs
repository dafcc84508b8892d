//! Size-limited reads of untrusted files.

use std::{
    fs::{self, File},
    io::{self, Read as _},
    path::Path,
};

#[derive(Debug)]
pub(crate) enum ReadError {
    /// A directory, pipe or device.
    NotAFile,
    TooLarge,
    Failed(io::Error),
}

/// Reads a whole file of at most `limit` bytes. The limit applies regardless of the size in the file's metadata.
pub(crate) fn read_at_most(path: &Path, limit: u64) -> Result<Vec<u8>, ReadError> {
    // Opening a FIFO would block until a writer appears.
    if !fs::metadata(path)?.is_file() {
        return Err(ReadError::NotAFile);
    }
    let file = File::open(path)?;
    let reported_size = file.metadata()?.len();
    if reported_size > limit {
        return Err(ReadError::TooLarge);
    }
    let mut bytes = Vec::with_capacity(usize::try_from(reported_size).unwrap_or_default());
    file.take(limit.saturating_add(1)).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > limit {
        Err(ReadError::TooLarge)
    } else {
        Ok(bytes)
    }
}

// === impl ReadError ===

impl From<io::Error> for ReadError {
    fn from(error: io::Error) -> Self {
        Self::Failed(error)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn reads_up_to_the_limit() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("m");
        fs::write(&path, b"0123").unwrap();
        assert_eq!(read_at_most(&path, 4).unwrap(), b"0123");
        assert!(matches!(read_at_most(&path, 3), Err(ReadError::TooLarge)));
        assert!(matches!(read_at_most(dir.path(), 4), Err(ReadError::NotAFile)));
        assert!(matches!(
            read_at_most(&dir.path().join("absent"), 4),
            Err(ReadError::Failed(_))
        ));
    }

    /// Files in /proc report a size of 0, which simulates a file that grows after its size was checked.
    #[test]
    fn enforces_limit_when_file_exceeds_its_reported_size() {
        let path = Path::new("/proc/self/maps");
        assert_eq!(fs::metadata(path).unwrap().len(), 0);
        assert!(matches!(read_at_most(path, 16), Err(ReadError::TooLarge)));
    }
}
