//! Follows the log file of an adopted HAProxy whose output is not a pipe, and frees the space of what it has read.

use std::{
    fs::{File, OpenOptions},
    os::unix::fs::FileExt as _,
    path::Path,
};

use rustix::fs::{FallocateFlags, fallocate};
use tracing::warn;

pub(super) struct LogFile {
    file: File,
    offset: u64,
}

// === impl LogFile ===

impl LogFile {
    /// Opens the file at its end.
    pub(super) fn open(path: &Path) -> Option<Self> {
        let opened = OpenOptions::new().read(true).write(true).open(path);
        opened
            .and_then(|file| Ok(Self { offset: file.metadata()?.len(), file }))
            .inspect_err(|error| {
                warn!(path = %path.display(), %error, "could not open HAProxy's log file; restart HAProxy to read its log");
            })
            .ok()
    }

    /// Returns the next whole lines, or `None` at the end of the file.
    pub(super) fn read_lines<'a>(&mut self, buffer: &'a mut [u8]) -> Option<&'a [u8]> {
        let read = self.file.read_at(buffer, self.offset).ok()?;
        let whole = memchr::memrchr(b'\n', &buffer[..read]).map(|newline| newline + 1);
        let length = whole.or((read == buffer.len()).then_some(read))?;
        self.offset += length as u64;
        // HAProxy keeps its own offset, so the file stays as long either way. Truncating can lose unread lines.
        if fallocate(
            &self.file,
            FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE,
            0,
            self.offset,
        )
        .is_err()
            && let Ok(metadata) = self.file.metadata()
            && self.file.set_len(0).is_ok()
        {
            self.offset = metadata.len();
        }
        Some(&buffer[..length])
    }
}
