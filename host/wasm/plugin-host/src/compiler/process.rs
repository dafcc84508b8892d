//! The parent side of the compiler process.
//!
//! The parent sets the memory and CPU limits before it sends any input, and the child reads the whole module before it
//! starts compiling. See [`super::service`] for how the child sandboxes itself.
//!
//! The child, `haptic compile-plugin`, needs no privileges, no writable directory and no system call that ordinary
//! containers deny. If it crashes or does not start, the plugin's reason is `CompilerFailed`.

use std::{
    ffi::OsString,
    io::{self, Read},
    os::{
        fd::AsFd,
        unix::process::{CommandExt as _, ExitStatusExt as _},
    },
    path::PathBuf,
    process::{Child, Command, ExitStatus, Stdio},
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    process::{Pid, PidfdFlags, Resource, Rlimit, Signal, pidfd_open, prlimit},
};

use crate::{
    compiler::{CompileError, CompileFailure, CompileLimits, service::ResponseTag},
    report::printable,
};

/// Maximum size of the child's output. An image is two to three times the size of its module.
const MAX_OUTPUT_BYTES: usize = 4 * crate::MAX_MODULE_BYTES;

/// Each thread holds its own compilation state, so too many threads would push a legitimate module over the memory
/// limit.
const MAX_THREADS: usize = 8;

/// Maximum amount of the child's stderr to keep.
const MAX_STDERR_BYTES: usize = 400;

/// Interval at which the exit of a child without a pidfd is polled.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The message that the standard library prints before aborting on a failed allocation.
const OUT_OF_MEMORY: &str = "memory allocation of";

/// Compiles in a child process, which must run the same build of haptic.
#[derive(Debug)]
pub struct CompilerProcess {
    program: PathBuf,
    arguments: Vec<OsString>,
    limits: CompileLimits,
    /// Serializes compilations, because each one uses every CPU and there may not be enough memory for two.
    compile_lock: Mutex<()>,
}

/// A child process that is killed and reaped on drop.
struct ChildGuard(Child);

/// The input still to be written to the child, and its output so far.
struct ChildIo<'a> {
    remaining: &'a [u8],
    stdout: Vec<u8>,
    stderr: Vec<u8>,
}

// === impl CompilerProcess ===

impl CompilerProcess {
    /// Creates a compiler. Running `program` with `arguments` must call [`crate::compile_for_parent`] in the same build
    /// of haptic.
    pub fn new(program: PathBuf, arguments: Vec<OsString>, limits: CompileLimits) -> Self {
        Self {
            program,
            arguments,
            limits,
            compile_lock: Mutex::default(),
        }
    }

    pub(super) fn image(&self, component: &[u8], processor_time: Option<Duration>) -> Result<Vec<u8>, CompileError> {
        let _guard = self.compile_lock.lock();
        let memory_bytes = haptic_util::cgroup::memory_budget().map_or(self.limits.memory_bytes, |remaining| {
            self.limits.memory_bytes.min(remaining)
        });
        let limits = CompileLimits {
            memory_bytes,
            ..processor_time.map_or(self.limits, |time| self.limits.with_processor_time(time))
        };
        let mut child_io = ChildIo {
            remaining: component,
            stdout: Vec::new(),
            stderr: Vec::new(),
        };
        let exit_status = self.run(limits, &mut child_io).map_err(CompileError::Failed)?;
        child_io.into_image(exit_status, limits)
    }

    /// Runs the child and returns its exit status, or `None` if it was killed at the deadline.
    fn run(&self, limits: CompileLimits, child_io: &mut ChildIo<'_>) -> Result<Option<ExitStatus>, CompileFailure> {
        let deadline = Instant::now() + limits.time;
        let start = |source| CompileFailure::Start {
            program: self.program.clone(),
            source,
        };
        let mut running = ChildGuard(self.command().spawn().map_err(start)?);
        limit(&running.0, limits).map_err(start)?;
        if !child_io
            .exchange(&mut running.0, deadline)
            .map_err(CompileFailure::Pipe)?
        {
            return Ok(None);
        }
        running.wait_until(deadline).map_err(CompileFailure::Pipe)
    }

    fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        // The child cannot open files, so it cannot read its CPU quota itself.
        let threads = haptic_util::cgroup::threads().min(MAX_THREADS);
        command
            .arg0("haptic")
            .args(&self.arguments)
            .env_clear()
            .env("RAYON_NUM_THREADS", threads.to_string())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }
}

fn limit(child: &Child, limits: CompileLimits) -> io::Result<()> {
    let seconds = limits.processor_time.as_secs().max(1);
    let bounds = [
        // Limit writable memory instead of address space, which is free to reserve.
        (Resource::Data, limits.memory_bytes, limits.memory_bytes),
        // The soft limit raises SIGXCPU, which identifies the cause unambiguously.
        (Resource::Cpu, seconds, seconds + 1),
    ];
    for (resource, current, maximum) in bounds {
        let bound = Rlimit {
            current: Some(current),
            maximum: Some(maximum),
        };
        prlimit(Some(Pid::from_child(child)), resource, bound)?;
    }
    Ok(())
}

/// Waits until any descriptor is ready. Returns `false` at the deadline.
fn wait(descriptors: &mut [PollFd<'_>], deadline: Instant) -> io::Result<bool> {
    loop {
        let remaining = deadline.saturating_duration_since(Instant::now());
        let timeout = Timespec {
            tv_sec: remaining.as_secs().cast_signed(),
            tv_nsec: i64::from(remaining.subsec_nanos()),
        };
        match poll(descriptors, Some(&timeout)) {
            Err(rustix::io::Errno::INTR) => {}
            ready => return Ok(ready? > 0),
        }
    }
}

/// Reads available data, keeping at most `max_bytes` in total. Returns `false` at EOF.
fn drain(pipe: &mut impl Read, buffer: &mut Vec<u8>, max_bytes: usize) -> io::Result<bool> {
    let mut piece = [0; 16 << 10];
    match pipe.read(&mut piece) {
        Ok(0) => Ok(false),
        Ok(count) => {
            buffer.extend_from_slice(&piece[..count.min(max_bytes.saturating_sub(buffer.len()))]);
            Ok(true)
        }
        Err(error) if is_retryable(&error) => Ok(true),
        Err(error) => Err(error),
    }
}

fn is_retryable(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted)
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

// === impl ChildIo ===

impl ChildIo<'_> {
    /// Writes and reads until the child closes its pipes. Returns `false` at the deadline.
    fn exchange(&mut self, child: &mut Child, deadline: Instant) -> io::Result<bool> {
        let mut input = child.stdin.take();
        let mut output = child.stdout.take();
        let mut errors = child.stderr.take();
        let pipes = [
            input.as_ref().map(AsFd::as_fd),
            output.as_ref().map(AsFd::as_fd),
            errors.as_ref().map(AsFd::as_fd),
        ];
        for pipe in pipes.into_iter().flatten() {
            rustix::io::ioctl_fionbio(pipe, true)?;
        }
        while output.is_some() || errors.is_some() {
            let mut awaited = Vec::with_capacity(3);
            awaited.extend(input.as_ref().map(|pipe| PollFd::new(pipe, PollFlags::OUT)));
            awaited.extend(output.as_ref().map(|pipe| PollFd::new(pipe, PollFlags::IN)));
            awaited.extend(errors.as_ref().map(|pipe| PollFd::new(pipe, PollFlags::IN)));
            if !wait(&mut awaited, deadline)? || Instant::now() >= deadline {
                return Ok(false);
            }
            if let Some(pipe) = &mut input
                && !self.feed(pipe)
            {
                input = None;
            }
            if let Some(pipe) = &mut output
                && !drain(pipe, &mut self.stdout, MAX_OUTPUT_BYTES)?
            {
                output = None;
            }
            if self.stdout.len() == MAX_OUTPUT_BYTES {
                return Err(io::Error::other(format!(
                    "its output reached the limit of {MAX_OUTPUT_BYTES} bytes"
                )));
            }
            if let Some(pipe) = &mut errors
                && !drain(pipe, &mut self.stderr, MAX_STDERR_BYTES)?
            {
                errors = None;
            }
        }
        Ok(true)
    }

    /// Writes as much input as the pipe accepts. Returns whether input remains and the pipe is still open.
    fn feed(&mut self, pipe: &mut impl io::Write) -> bool {
        match pipe.write(self.remaining) {
            Ok(count) => self.remaining = &self.remaining[count..],
            Err(error) if is_retryable(&error) => {}
            // The child exited without reading everything. Its exit status gives the reason.
            Err(_) => return false,
        }
        !self.remaining.is_empty()
    }

    fn into_image(mut self, exit_status: Option<ExitStatus>, limits: CompileLimits) -> Result<Vec<u8>, CompileError> {
        let Some(status) = exit_status else {
            return Err(CompileError::Failed(CompileFailure::Time {
                limit_ms: millis(limits.time),
            }));
        };
        let memory = || {
            Err(CompileError::Failed(CompileFailure::Memory {
                limit_bytes: limits.memory_bytes,
            }))
        };
        if status.success() {
            let body = self.stdout.split_off(1.min(self.stdout.len()));
            match self.stdout.first().copied().and_then(ResponseTag::from_byte) {
                Some(ResponseTag::Image) => return Ok(body),
                Some(ResponseTag::OutOfMemory) => return memory(),
                Some(ResponseTag::Rejected) => {
                    let stderr = String::from_utf8_lossy(&body).into_owned();
                    return Err(CompileError::Rejected(wasmtime::Error::msg(stderr)));
                }
                None => {}
            }
        }
        let stderr = String::from_utf8_lossy(&self.stderr);
        let signal = status.signal();
        if signal == Some(Signal::ABORT.as_raw()) && stderr.contains(OUT_OF_MEMORY) {
            return memory();
        }
        if signal == Some(Signal::XCPU.as_raw()) {
            let limit_ms = millis(limits.processor_time);
            return Err(CompileError::Failed(CompileFailure::ProcessorTime { limit_ms }));
        }
        let stderr = printable(stderr.trim(), MAX_STDERR_BYTES);
        let how = if stderr.is_empty() {
            status.to_string()
        } else {
            format!("{status}: {stderr}")
        };
        Err(CompileError::Failed(CompileFailure::Died { how }))
    }
}

// === impl ChildGuard ===

impl ChildGuard {
    /// Waits for the child to exit. Returns `None` at the deadline.
    fn wait_until(&mut self, deadline: Instant) -> io::Result<Option<ExitStatus>> {
        // Older versions of gVisor and some seccomp profiles have no `pidfd_open`.
        let pidfd = pidfd_open(Pid::from_child(&self.0), PidfdFlags::empty()).ok();
        loop {
            let status = self.0.try_wait()?;
            if status.is_some() || Instant::now() >= deadline {
                return Ok(status);
            }
            match &pidfd {
                Some(pidfd) => wait(&mut [PollFd::new(pidfd, PollFlags::IN)], deadline)?,
                None => wait(&mut [], deadline.min(Instant::now() + EXIT_POLL_INTERVAL))?,
            };
        }
    }
}

impl Drop for ChildGuard {
    fn drop(&mut self) {
        // Both calls are no-ops if the child was already reaped.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
