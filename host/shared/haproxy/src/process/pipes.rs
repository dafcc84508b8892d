//! The named pipes that carry HAProxy's standard output and error.
//!
//! Both ends are opened for reading and writing, in non-blocking mode. HAProxy therefore counts as a reader of its own
//! pipes: without an agent it gets no SIGPIPE, and drops lines once a pipe is full. The next agent opens the same pipes
//! and continues with their content.

use std::{
    fs::{File, OpenOptions},
    io,
    os::unix::fs::{FileTypeExt as _, OpenOptionsExt as _},
    path::Path,
};

use rustix::{
    fs::{CWD, Mode, mkfifoat},
    io::Errno,
};
use tracing::info;

/// Capacity of each pipe, in bytes. It is the most that Linux grants an unprivileged process by default.
pub const PIPE_BYTES: usize = 1 << 20;

/// Open descriptors of both pipes.
#[derive(Debug)]
pub struct OutputPipes {
    pub stdout: File,
    pub stderr: File,
}

/// Opens the pipe at `path`, and creates it if it is missing.
pub(super) fn open(path: &Path) -> io::Result<File> {
    match mkfifoat(CWD, path, Mode::RUSR | Mode::WUSR) {
        Ok(()) | Err(Errno::EXIST) => {}
        Err(error) => return Err(error.into()),
    }
    let pipe = OpenOptions::new()
        .read(true)
        .write(true)
        .custom_flags(libc::O_NONBLOCK)
        .open(path)?;
    if !pipe.metadata()?.file_type().is_fifo() {
        return Err(io::Error::other("the file is not a named pipe; remove it"));
    }
    if let Err(error) = rustix::pipe::fcntl_setpipe_size(&pipe, PIPE_BYTES) {
        info!(
            path = %path.display(), %error,
            "could not enlarge the log pipe; if HAProxy drops lines, raise fs.pipe-max-size and fs.pipe-user-pages-soft"
        );
    }
    Ok(pipe)
}
