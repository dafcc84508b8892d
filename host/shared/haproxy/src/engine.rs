//! Provides the request engine, a Lua C module, to HAProxy.
//!
//! The module must match the CPU and C library of the machine, so it is part of the binary and not of a file set.
//!
//! If the agent's run directory is mounted `noexec`, HAProxy loads the module from the agent's memory, through
//! `/proc/PID/fd`. The controller's `haproxy -c` inherits a sealed copy in memory, so it needs `/proc` but no
//! executable directory.

use std::{
    fmt,
    fs::{self, File},
    io::{self, Write as _},
    os::fd::{AsRawFd as _, RawFd},
    path::{Path, PathBuf},
    sync::OnceLock,
};

use haptic_model::FileSet;
use haptic_util::AtomicFile;
use rustix::{
    fs::{MemfdFlags, SealFlags, fcntl_add_seals, memfd_create},
    io::Errno,
};

/// The version of the calls between the libraries' script and the module.
pub const INTERFACE: u32 = 3;
/// The script that loads the module. A file set that has it does not load without the module.
pub const SCRIPT_PATH: &str = "general/request-engine.lua";
/// The name of the module's file. Without [`PATH_VARIABLE`], the script loads it from the working directory.
pub const FILE_NAME: &str = "request-engine.so";
/// The environment variable with the path of the module.
pub const PATH_VARIABLE: &str = "HAPTIC_REQUEST_ENGINE";
/// The environment variable with the interface and the digest of the module.
pub const BUILD_VARIABLE: &str = "HAPTIC_REQUEST_ENGINE_BUILD";

/// The content of the module.
pub struct EngineModule {
    pub(crate) content: &'static [u8],
    memory: OnceLock<File>,
}

/// Returns whether HAProxy needs the module to load `files`.
pub fn is_needed_by(files: &FileSet) -> bool {
    files.contains_key(SCRIPT_PATH)
}

// === impl EngineModule ===

impl EngineModule {
    pub const fn new(content: &'static [u8]) -> Self {
        Self {
            content,
            memory: OnceLock::new(),
        }
    }

    /// Writes the module to `directory`, unless it is there. A worker that has mapped an earlier file keeps that one.
    pub fn write_to(&self, directory: &Path) -> io::Result<PathBuf> {
        let path = directory.join(FILE_NAME);
        if !fs::read(&path).is_ok_and(|current| current == self.content) {
            AtomicFile::new(&path).write(self.content)?;
        }
        Ok(path)
    }

    /// Returns the descriptor of a copy in memory, which every child process inherits and none can change.
    pub(crate) fn descriptor(&self) -> io::Result<RawFd> {
        if let Some(file) = self.memory.get() {
            return Ok(file.as_raw_fd());
        }
        // Mapping a library needs no execute permission. Linux before 6.3 lacks the flag that removes it.
        let mut file = File::from(
            match memfd_create(FILE_NAME, MemfdFlags::ALLOW_SEALING | MemfdFlags::NOEXEC_SEAL) {
                Err(Errno::INVAL) => memfd_create(FILE_NAME, MemfdFlags::ALLOW_SEALING),
                created => created,
            }?,
        );
        file.write_all(self.content)?;
        fcntl_add_seals(
            &file,
            SealFlags::SEAL | SealFlags::SHRINK | SealFlags::GROW | SealFlags::WRITE,
        )?;
        Ok(self.memory.get_or_init(|| file).as_raw_fd())
    }
}

impl fmt::Debug for EngineModule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "EngineModule({} bytes)", self.content.len())
    }
}
