//! Writes to the agent's standard output and error without ever blocking the caller.
//!
//! A thread per stream does the blocking writes. While its reader is slow, lines wait in a bounded queue. Lines that do
//! not fit are dropped and counted.

use std::{
    fs::File,
    io::{self, Write as _},
    os::fd::{AsFd as _, OwnedFd},
    sync::{Arc, OnceLock},
    time::Duration,
};

use parking_lot::{Condvar, Mutex};
use prometheus_client::metrics::counter::Counter;
use rustix::event::{PollFd, PollFlags, poll};

/// Capacity of each queue, in bytes. The thread holds up to as much again while it writes.
const QUEUE_BYTES: usize = 2 << 20;
/// The largest write that a pipe never interleaves with another. Both streams may be the same pipe.
const ATOMIC_BYTES: usize = 4096;
/// Time that each stream's reader gets to take the remaining lines before the process exits.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// The process's standard output and error. Cheap to clone. Its threads run until the process exits.
#[derive(Clone, Debug)]
pub struct Console {
    pub stdout: LineQueue,
    pub stderr: LineQueue,
}

/// The lines that wait to be written to one stream.
#[derive(Clone, Debug)]
pub struct LineQueue(Arc<OutputQueue>);

#[derive(Debug, Default)]
struct OutputQueue {
    state: Mutex<QueueState>,
    changed: Condvar,
    dropped: OnceLock<Counter>,
}

#[derive(Debug, Default)]
struct QueueState {
    queued: Vec<u8>,
    writing: bool,
}

// === impl Console ===

impl Console {
    pub fn open() -> io::Result<Self> {
        Ok(Self {
            stdout: LineQueue::spawn("stdout", io::stdout().as_fd().try_clone_to_owned()?)?,
            stderr: LineQueue::spawn("stderr", io::stderr().as_fd().try_clone_to_owned()?)?,
        })
    }

    /// Waits briefly for the queued lines to be written.
    pub fn flush(&self) {
        for LineQueue(shared) in [&self.stdout, &self.stderr] {
            let is_busy = |state: &mut QueueState| state.writing || !state.queued.is_empty();
            shared
                .changed
                .wait_while_for(&mut shared.state.lock(), is_busy, FLUSH_TIMEOUT);
        }
    }
}

// === impl LineQueue ===

impl LineQueue {
    fn spawn(name: &str, stream: OwnedFd) -> io::Result<Self> {
        let shared = Arc::new(OutputQueue::default());
        let queue = Self(shared.clone());
        std::thread::Builder::new()
            .name(name.to_owned())
            .spawn(move || shared.write_forever(&File::from(stream)))?;
        Ok(queue)
    }

    /// Queues whole lines, each with its newline, and drops those that do not fit.
    pub fn push(&self, lines: &[u8]) {
        let mut state = self.0.state.lock();
        let (fitting, rest) = lines.split_at(whole_lines(lines, QUEUE_BYTES - state.queued.len()));
        state.queued.extend_from_slice(fitting);
        drop(state);
        self.0.changed.notify_all();
        self.0.count_dropped(rest);
    }

    pub(crate) fn count_drops_in(&self, counter: Counter) {
        self.0.dropped.get_or_init(|| counter);
    }
}

// === impl OutputQueue ===

impl OutputQueue {
    fn write_forever(&self, stream: &File) {
        loop {
            let mut state = self.state.lock();
            state.writing = false;
            self.changed.notify_all();
            self.changed.wait_while(&mut state, |state| state.queued.is_empty());
            state.writing = true;
            let batch = std::mem::take(&mut state.queued);
            drop(state);
            let mut rest = batch.as_slice();
            while !rest.is_empty() {
                let end = match whole_lines(rest, ATOMIC_BYTES) {
                    0 => memchr::memchr(b'\n', rest).map_or(rest.len(), |newline| newline + 1),
                    end => end,
                };
                if write_all(stream, &rest[..end]).is_err() {
                    self.count_dropped(&rest[..end]);
                }
                rest = &rest[end..];
            }
        }
    }

    fn count_dropped(&self, lines: &[u8]) {
        if let Some(dropped) = self.dropped.get() {
            dropped.inc_by(memchr::memchr_iter(b'\n', lines).count() as u64);
        }
    }
}

/// Returns the length of the whole lines at the start of `lines` that fit into `limit` bytes.
fn whole_lines(lines: &[u8], limit: usize) -> usize {
    memchr::memrchr(b'\n', &lines[..lines.len().min(limit)]).map_or(0, |newline| newline + 1)
}

/// Writes everything, even if another process has made the stream non-blocking.
fn write_all(mut stream: &File, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        match stream.write(bytes) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => bytes = &bytes[written..],
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                rustix::io::retry_on_intr(|| poll(&mut [PollFd::new(stream, PollFlags::OUT)], None))?;
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
