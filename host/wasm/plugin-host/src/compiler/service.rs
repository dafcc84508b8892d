//! The child side of the compiler process. It sandboxes itself, reads a module and writes an image.

use std::{
    fs,
    io::{self, Read as _, Write as _},
};

use landlock::{
    ABI, Access as _, AccessFs, AccessNet, CompatLevel, Compatible as _, Ruleset, RulesetAttr as _, RulesetError, Scope,
};
use rustix::process::{Resource, Rlimit, Signal, set_parent_process_death_signal, setrlimit};

/// The first byte on standard output, which identifies the rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum ResponseTag {
    Image = b'I',
    /// Followed by the compiler's error message.
    Rejected = b'R',
    /// Nothing follows.
    OutOfMemory = b'M',
}

/// Runs the child side of a [`crate::CompilerProcess`]: reads a component from standard input and writes its image to
/// standard output. Blocks, and fails on a pipe error.
///
/// It first gives up access to files, the network and other processes, so the process must not be used for anything
/// else.
pub fn compile_for_parent() -> io::Result<()> {
    confine()?;
    let mut component = Vec::new();
    let (tag, body) = match io::stdin().lock().read_to_end(&mut component) {
        Ok(_) => match haptic_wasm_engine::compile(haptic_wasm_engine::config(), &component) {
            Ok(image) => (ResponseTag::Image, image),
            Err(error) if error.is::<wasmtime::OutOfMemory>() => (ResponseTag::OutOfMemory, Vec::new()),
            Err(error) => (ResponseTag::Rejected, format!("{error:#}").into_bytes()),
        },
        // The module itself may not fit into the memory limit.
        Err(error) if error.kind() == io::ErrorKind::OutOfMemory => (ResponseTag::OutOfMemory, Vec::new()),
        Err(error) => return Err(error),
    };
    let mut output = io::stdout().lock();
    output.write_all(&[tag as u8])?;
    output.write_all(&body)?;
    output.flush()
}

/// Restricts this process to memory, threads and its existing descriptors. The parent limits memory and time. Even
/// without Landlock, the descriptor limit prevents opening files and sockets.
fn confine() -> io::Result<()> {
    set_parent_process_death_signal(Some(Signal::KILL))?;
    // Make this process the OOM killer's first choice.
    let _ = fs::write("/proc/self/oom_score_adj", "1000");
    let _ = apply_landlock();
    for (resource, max) in [
        (Resource::Nofile, 3),
        (Resource::Fsize, 0),
        (Resource::Core, 0),
        (Resource::Memlock, 0),
    ] {
        setrlimit(
            resource,
            Rlimit {
                current: Some(max),
                maximum: Some(max),
            },
        )?;
    }
    Ok(())
}

/// Uses Landlock to deny file access, network connections and signals to other processes.
fn apply_landlock() -> Result<(), RulesetError> {
    let abi = ABI::V6;
    Ruleset::default()
        .set_compatibility(CompatLevel::BestEffort)
        .handle_access(AccessFs::from_all(abi))?
        .handle_access(AccessNet::from_all(abi))?
        .scope(Scope::from_all(abi))?
        .create()?
        .restrict_self()?;
    Ok(())
}

// === impl ResponseTag ===

impl ResponseTag {
    pub(super) fn from_byte(byte: u8) -> Option<Self> {
        [Self::Image, Self::Rejected, Self::OutOfMemory]
            .into_iter()
            .find(|tag| *tag as u8 == byte)
    }
}
