//! Compiles a component to an image of machine code.
//!
//! The cost of compilation depends on untrusted input, and it cannot be interrupted. The controller therefore compiles
//! in a child process ([`CompilerProcess`]) that has resource limits and receives only the module. The compiler's
//! memory is also released when that process exits. Short-lived tools can compile in process.

mod process;
mod service;

use std::{io, path::PathBuf, time::Duration};

use thiserror::Error;

pub use self::{process::CompilerProcess, service::compile_for_parent};

/// The compilation strategy.
#[derive(Debug, Default)]
pub enum Compiler {
    /// Compile in this process, without time or memory limits.
    #[default]
    InProcess,
    /// Compile each module in its own child process, one at a time.
    Process(CompilerProcess),
}

/// Resource limits for compiling one module.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompileLimits {
    /// Writable memory, capped at three quarters of what the cgroup has available. Default: 1 GiB. A Python plugin
    /// needs a third of that.
    pub memory_bytes: u64,
    /// CPU time across all threads. Default: 60 s, several times what a Python plugin needs.
    pub processor_time: Duration,
    /// Wall-clock time, with allowance for a busy machine. Default: 5 min.
    pub time: Duration,
}

/// A compilation failure that does not prove the module invalid.
#[derive(Debug, Error)]
pub enum CompileFailure {
    #[error("failed to start the plugin compiler process {}; it will be retried on the next change", program.display())]
    Start { program: PathBuf, source: io::Error },
    #[error("communicating with the plugin compiler process")]
    Pipe(#[source] io::Error),
    #[error(
        "compilation needs more than {limit_bytes} bytes of memory; make the plugin smaller, or give haptic more \
         memory"
    )]
    Memory { limit_bytes: u64 },
    #[error("compilation needs more than {limit_ms} ms of CPU time; make the plugin smaller, or raise `compileTime`")]
    ProcessorTime { limit_ms: u64 },
    #[error("compilation takes more than {limit_ms} ms; make the plugin smaller, or give haptic more CPU")]
    Time { limit_ms: u64 },
    #[error("the compiler process exited unexpectedly ({how}); report this as a bug and include the module")]
    Died { how: String },
}

/// The reason compilation produced no image.
#[derive(Debug)]
pub(crate) enum CompileError {
    /// The compiler rejected the component.
    Rejected(wasmtime::Error),
    Failed(CompileFailure),
}

// === impl Compiler ===

impl Compiler {
    /// Compiles a component to an image. Blocks, for seconds if the component is large.
    ///
    /// `processor_time` replaces that of the compiler's limits.
    pub(crate) fn image(&self, component: &[u8], processor_time: Option<Duration>) -> Result<Vec<u8>, CompileError> {
        match self {
            Self::InProcess => {
                haptic_wasm_engine::compile(haptic_wasm_engine::config(), component).map_err(CompileError::Rejected)
            }
            Self::Process(process) => process.image(component, processor_time),
        }
    }
}

// === impl CompileLimits ===

impl CompileLimits {
    /// Returns the limits with another CPU time, and as much more wall-clock time as a busy machine needs for it.
    fn with_processor_time(self, processor_time: Duration) -> Self {
        const WALL_CLOCK_FACTOR: u32 = 5;

        let processor_time = processor_time.min(Duration::from_hours(1));
        Self {
            processor_time,
            time: self.time.max(processor_time * WALL_CLOCK_FACTOR),
            ..self
        }
    }
}

impl Default for CompileLimits {
    fn default() -> Self {
        Self {
            memory_bytes: 1 << 30,
            processor_time: Duration::from_mins(1),
            time: Duration::from_mins(5),
        }
    }
}

impl CompileFailure {
    /// Returns whether compilation exceeded a resource limit.
    pub fn is_cost(&self) -> bool {
        matches!(
            self,
            Self::Memory { .. } | Self::ProcessorTime { .. } | Self::Time { .. }
        )
    }
}
