//! Exclusive ownership of a Unix socket path.

use std::{
    fs::{self, File, TryLockError},
    io,
    os::{
        fd::OwnedFd,
        unix::{
            fs::{FileTypeExt as _, MetadataExt as _},
            net::UnixListener as StdListener,
        },
    },
    path::{Path, PathBuf},
};

use rustix::{
    fs::{Mode, OFlags},
    io::Errno,
    net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType},
};
use thiserror::Error;
use tokio::net::UnixListener;

/// Length of the kernel's accept queue.
const BACKLOG: i32 = 128;

/// Only the owner may connect.
const MODE: Mode = Mode::from_raw_mode(0o600);

/// A listening Unix socket. Dropping it removes the socket file, unless the file has been replaced.
#[derive(Debug)]
pub struct Socket {
    listener: StdListener,
    socket_file: SocketFile,
}

/// The socket file and the lock on its path.
#[derive(Debug)]
pub(super) struct SocketFile {
    path: PathBuf,
    /// Device and inode.
    identity: (u64, u64),
    /// Excludes other servers from the same path. The lock file is never removed, because that would be racy.
    _lock: File,
}

#[derive(Debug, Error)]
pub enum SocketError {
    #[error("{} exists and is not a socket; choose another path, or remove the file", .0.display())]
    NotASocket(PathBuf),
    #[error("{} is in use by another process; stop that process or choose another path", .0.display())]
    InUse(PathBuf),
    #[error("{action} {}", path.display())]
    Io {
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
}

// === impl Socket ===

impl Socket {
    /// Listens on `path`, with owner-only permissions from the start, and locks `PATH.lock`.
    ///
    /// Replaces a stale socket. Fails if the path is a live socket or any other kind of file.
    pub fn bind(path: &Path) -> Result<Self, SocketError> {
        let failed = |action| {
            move |source: io::Error| SocketError::Io {
                action,
                path: path.to_owned(),
                source,
            }
        };
        let lock = lock(path)?;
        let address =
            SocketAddrUnix::new(path).map_err(|errno| failed("building the socket address for")(errno.into()))?;
        remove_stale(path, &address)?;
        let socket = unbound().map_err(failed("creating the socket"))?;
        // The mode of an unbound socket is an upper bound for the mode of its file.
        rustix::fs::fchmod(&socket, MODE).map_err(|errno| failed("setting permissions on")(errno.into()))?;
        rustix::net::bind(&socket, &address).map_err(|errno| failed("creating the socket")(errno.into()))?;
        let file = fs::symlink_metadata(path).map_err(failed("reading metadata of"))?;
        let socket_file = SocketFile {
            path: path.to_owned(),
            identity: (file.dev(), file.ino()),
            _lock: lock,
        };
        rustix::net::listen(&socket, BACKLOG).map_err(|errno| failed("listening on")(errno.into()))?;
        Ok(Self {
            listener: StdListener::from(socket),
            socket_file,
        })
    }

    /// Registers the listener with the current Tokio runtime.
    pub(super) fn listen(self) -> Result<(UnixListener, SocketFile), SocketError> {
        let Self { listener, socket_file } = self;
        match UnixListener::from_std(listener) {
            Ok(listener) => Ok((listener, socket_file)),
            Err(source) => Err(SocketError::Io {
                action: "listening on",
                path: socket_file.path.clone(),
                source,
            }),
        }
    }
}

fn unbound() -> io::Result<OwnedFd> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    Ok(rustix::net::socket_with(
        AddressFamily::UNIX,
        SocketType::STREAM,
        flags,
        None,
    )?)
}

/// Locks the path, so that two servers cannot both replace the same stale socket.
fn lock(path: &Path) -> Result<File, SocketError> {
    let mut name = path.as_os_str().to_owned();
    name.push(".lock");
    let name = PathBuf::from(name);
    let flags = OFlags::CREATE | OFlags::RDWR | OFlags::CLOEXEC | OFlags::NOFOLLOW;
    let lock = rustix::fs::open(&name, flags, MODE).map(File::from);
    let lock = lock.map_err(|errno| SocketError::Io {
        action: "opening",
        path: name.clone(),
        source: errno.into(),
    })?;
    match lock.try_lock() {
        Ok(()) => Ok(lock),
        Err(TryLockError::WouldBlock) => Err(SocketError::InUse(path.to_owned())),
        Err(TryLockError::Error(source)) => Err(SocketError::Io {
            action: "locking",
            path: name,
            source,
        }),
    }
}

fn remove_stale(path: &Path, address: &SocketAddrUnix) -> Result<(), SocketError> {
    let failed = |action| {
        move |source: io::Error| SocketError::Io {
            action,
            path: path.to_owned(),
            source,
        }
    };
    match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(failed("reading metadata of")(error)),
        Ok(file) if !file.file_type().is_socket() => return Err(SocketError::NotASocket(path.to_owned())),
        Ok(_) => {}
    }
    let probe = unbound().map_err(failed("creating a socket to probe"))?;
    match rustix::net::connect(&probe, address) {
        Err(Errno::CONNREFUSED) => fs::remove_file(path).map_err(failed("removing the stale socket")),
        // A full backlog or a socket of another type also indicates a live server.
        Ok(()) | Err(Errno::AGAIN | Errno::PROTOTYPE) => Err(SocketError::InUse(path.to_owned())),
        Err(Errno::NOENT) => Ok(()),
        Err(errno) => Err(failed("probing the socket")(errno.into())),
    }
}

// === impl SocketFile ===

impl Drop for SocketFile {
    fn drop(&mut self) {
        let ours = fs::symlink_metadata(&self.path).is_ok_and(|file| (file.dev(), file.ino()) == self.identity);
        if ours && let Err(error) = fs::remove_file(&self.path) {
            tracing::warn!(path = %self.path.display(), %error, "failed to remove the socket");
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::os::unix::{fs::PermissionsExt as _, net::UnixStream};

    use super::*;

    #[test]
    fn only_the_owner_may_connect() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("v1.sock");
        let socket = Socket::bind(&path).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o7777, 0o600);
        UnixStream::connect(&path).unwrap();
        drop(socket);
        assert!(!path.exists());
    }

    #[test]
    fn a_stale_socket_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("v1.sock");
        drop(StdListener::bind(&path).unwrap());
        assert!(path.exists(), "the standard library does not remove the file");
        let _socket = Socket::bind(&path).unwrap();
        UnixStream::connect(&path).unwrap();
    }

    #[test]
    fn a_live_socket_is_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("v1.sock");
        let other = StdListener::bind(&path).unwrap();
        assert!(matches!(Socket::bind(&path), Err(SocketError::InUse(_))));
        drop(other);
        let first = Socket::bind(&path).unwrap();
        assert!(matches!(Socket::bind(&path), Err(SocketError::InUse(_))));
        UnixStream::connect(&path).unwrap();
        drop(first);
        Socket::bind(&path).unwrap();
    }

    #[test]
    fn other_files_are_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("notes");
        fs::write(&path, "precious").unwrap();
        assert!(matches!(Socket::bind(&path), Err(SocketError::NotASocket(_))));
        // A symlink to a stale socket does not count as a socket.
        let link = dir.path().join("link");
        let target = dir.path().join("target.sock");
        drop(StdListener::bind(&target).unwrap());
        std::os::unix::fs::symlink(&target, &link).unwrap();
        assert!(matches!(Socket::bind(&link), Err(SocketError::NotASocket(_))));
        assert_eq!(fs::read_to_string(&path).unwrap(), "precious");
        assert!(target.exists());
    }

    #[test]
    fn drop_keeps_a_file_that_replaced_the_socket() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("v1.sock");
        let socket = Socket::bind(&path).unwrap();
        fs::remove_file(&path).unwrap();
        fs::write(&path, "someone else's").unwrap();
        drop(socket);
        assert_eq!(fs::read_to_string(&path).unwrap(), "someone else's");
    }

    #[test]
    fn io_error_names_the_path() {
        let error = Socket::bind(Path::new("/nowhere/at/all.sock")).unwrap_err().to_string();
        assert_eq!(error, "opening /nowhere/at/all.sock.lock");
    }
}
